//! A value that is made from files, and made again when they change.
//!
//! There is no thread and no `inotify`: whoever asks for the value looks at the files, at most once
//! a second. That follows symbolic links, which is how Kubernetes swaps a mounted secret.

use std::{
    error::Error,
    fmt, fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use arc_swap::ArcSwap;
use tokio::time::Instant;

use rollcall_model::error::with_distinct_causes;

/// Minimum time between two looks at the files.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The last value that could be made from some files.
pub struct Watched<T> {
    paths: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, String> + Send + Sync>,
    value: ArcSwap<T>,
    seen: Mutex<Seen>,
}

struct Seen {
    at: Instant,
    /// Of the files that the value was made from.
    stamps: Vec<Option<Stamp>>,
    /// Why they cannot be loaded now, so that it is logged once.
    problem: Option<String>,
}

/// What differs once a file is written or replaced, or a directory's entries are.
#[derive(Debug, PartialEq, Eq)]
pub struct Version {
    inode: u64,
    len: u64,
    changed: (i64, i64),
}

impl Version {
    pub fn of(meta: &fs::Metadata) -> Self {
        Self { inode: meta.ino(), len: meta.len(), changed: (meta.ctime(), meta.ctime_nsec()) }
    }
}

/// The device of a file, and its version.
type Stamp = (u64, Version);

/// `None` if there is no such file, or if it is a pipe or device, which cannot be read twice.
fn stamp(path: &Path) -> Option<Stamp> {
    let meta = fs::metadata(path).ok().filter(|meta| meta.is_file() || meta.is_dir())?;
    Some((meta.dev(), Version::of(&meta)))
}

fn stamps(paths: &[PathBuf]) -> Vec<Option<Stamp>> {
    paths.iter().map(|path| stamp(path)).collect()
}

impl<T> Watched<T> {
    /// Makes the value with `load`, which reads `paths`. Only this first error is returned; later
    /// ones are logged, so they must not quote a secret.
    pub fn new<E: Error>(
        paths: Vec<PathBuf>,
        load: impl Fn() -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Self, E> {
        // Before loading, so that a change in between is seen.
        let seen = Mutex::new(Seen { at: Instant::now(), stamps: stamps(&paths), problem: None });
        let value = ArcSwap::from_pointee(load()?);
        let load = Box::new(move || load().map_err(|error| with_distinct_causes(&error)));
        Ok(Self { paths, load, value, seen })
    }

    /// The value, made again first if the files have changed: it is the same `Arc` until then.
    /// While they cannot be loaded, as when half of a pair is written, it is the last good one.
    pub fn get(&self) -> Arc<T> {
        // Nobody waits for a thread that is looking.
        if let Ok(mut seen) = self.seen.try_lock()
            && seen.at.elapsed() >= LOOK_EVERY
        {
            self.look(&mut seen);
        }
        self.value.load_full()
    }

    fn look(&self, seen: &mut Seen) {
        seen.at = Instant::now();
        let stamps = stamps(&self.paths);
        if stamps == seen.stamps {
            return;
        }
        // Opening a pipe for the second time would wait for a writer.
        let is_pipe = |(path, stamp): (&PathBuf, &Option<Stamp>)| stamp.is_none() && path.exists();
        let loaded = if self.paths.iter().zip(&stamps).any(is_pipe) {
            Err("one of them is not a regular file".to_owned())
        } else {
            (self.load)()
        };
        match loaded {
            Ok(value) => {
                self.value.store(Arc::new(value));
                (seen.stamps, seen.problem) = (stamps, None);
                tracing::info!(files = ?self.paths, "read changed files again");
            }
            // The old stamps stay, so the next look tries again.
            Err(problem) => self.report(seen, problem),
        }
    }

    fn report(&self, seen: &mut Seen, problem: String) {
        if seen.problem.as_ref() != Some(&problem) {
            tracing::warn!(
                files = ?self.paths,
                error = problem,
                "cannot use changed files; their last good contents stay in use"
            );
            seen.problem = Some(problem);
        }
    }
}

/// Leaves out the value, which may be a secret.
impl<T> fmt::Debug for Watched<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched").field("paths", &self.paths).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::{io, os::unix::fs::symlink};

    use tokio::time::advance;

    use super::*;

    /// The text of two files, which must be the same.
    fn pair(folder: &Path) -> io::Result<Watched<String>> {
        let (one, other) = (folder.join("one"), folder.join("other"));
        Watched::new(vec![one.clone(), other.clone()], move || {
            let text = fs::read_to_string(&one)?;
            let is_pair = text == fs::read_to_string(&other)?;
            is_pair.then_some(text).ok_or_else(|| io::Error::other("no pair"))
        })
    }

    fn write_pair(folder: &Path, text: &str) {
        fs::create_dir_all(folder).unwrap();
        for name in ["one", "other"] {
            fs::write(folder.join(name), text).unwrap();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn files_are_looked_at_once_a_second_and_loaded_if_changed() {
        let folder = tempfile::tempdir().unwrap();
        assert!(pair(folder.path()).is_err());
        write_pair(folder.path(), "old");
        let watched = pair(folder.path()).unwrap();
        let old = watched.get();
        advance(LOOK_EVERY).await;
        assert!(Arc::ptr_eq(&old, &watched.get()));
        write_pair(folder.path(), "newer");
        advance(LOOK_EVERY / 2).await;
        assert_eq!(*watched.get(), "old");
        advance(LOOK_EVERY / 2).await;
        assert_eq!(*watched.get(), "newer");
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_good_value_outlasts_half_a_pair_and_a_missing_file() {
        let folder = tempfile::tempdir().unwrap();
        write_pair(folder.path(), "old");
        let watched = pair(folder.path()).unwrap();
        fs::write(folder.path().join("one"), "newer").unwrap();
        advance(LOOK_EVERY).await;
        assert_eq!(*watched.get(), "old");
        fs::remove_file(folder.path().join("other")).unwrap();
        advance(LOOK_EVERY).await;
        assert_eq!(*watched.get(), "old");
        fs::write(folder.path().join("other"), "newer").unwrap();
        advance(LOOK_EVERY).await;
        assert_eq!(*watched.get(), "newer");
    }

    #[tokio::test(start_paused = true)]
    async fn a_secret_that_kubernetes_swaps_is_followed() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        write_pair(&at("..1"), "old");
        write_pair(&at("..2"), "new");
        symlink("..1", at("..data")).unwrap();
        symlink("..data/one", at("one")).unwrap();
        symlink("..data/other", at("other")).unwrap();
        let watched = pair(folder.path()).unwrap();
        symlink("..2", at("..data_tmp")).unwrap();
        fs::rename(at("..data_tmp"), at("..data")).unwrap();
        advance(LOOK_EVERY).await;
        assert_eq!(*watched.get(), "new");
    }
}
