//! The files of the data directory: how they are replaced, kept private, and set aside if damaged.

use std::{
    fs::{self, File, Permissions},
    io::{self, BufReader, BufWriter, Write as _},
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{sync::watch, task::spawn_blocking, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use rollcall_model::clock;

use super::tasks::blocking;

/// The shortest time between two writes of a file that follows changes.
const SAVE_PAUSE: Duration = Duration::from_secs(5);

/// A JSON object with a `version`, which keeps some state over a restart. The daemon works without it.
#[derive(Debug, Clone)]
pub struct StateFile {
    pub path: PathBuf,
    version: u32,
    has_failed: Arc<AtomicBool>,
}

#[derive(Serialize)]
struct Versioned<T> {
    version: u32,
    #[serde(flatten)]
    fields: T,
}

#[derive(Deserialize)]
struct Head {
    version: u32,
}

impl StateFile {
    pub fn new(path: PathBuf, version: u32) -> Self {
        Self { path, version, has_failed: Arc::default() }
    }

    /// What `restore` makes of the fields, if the file exists. One that cannot be used is set aside and
    /// reported. Blocks.
    pub fn load<S: DeserializeOwned, T>(
        &self,
        restore: impl FnOnce(S) -> io::Result<T>,
    ) -> Option<T> {
        let report = |error: &io::Error| {
            if error.kind() != io::ErrorKind::NotFound {
                let moved_to = set_aside(&self.path).ok().map(|aside| aside.display().to_string());
                error!(path = %self.path.display(), %error, moved_to, "Starting without a state file");
            }
        };
        self.read().and_then(restore).inspect_err(report).ok()
    }

    fn read<S: DeserializeOwned>(&self) -> io::Result<S> {
        let open = || File::open(&self.path).map(BufReader::new);
        // The version is read alone first, because another version may have another shape.
        let Head { version } = serde_json::from_reader(open()?)?;
        if version != self.version {
            let text = format!("it has version {version}; this release reads {}", self.version);
            return Err(io::Error::other(text));
        }
        Ok(serde_json::from_reader(open()?)?)
    }

    /// Replaces the file. `fields` is dropped before the disk is waited for, so it may hold a lock. Blocks.
    pub fn save(&self, fields: impl Serialize) -> io::Result<()> {
        let bytes = serde_json::to_vec(&Versioned { version: self.version, fields })?;
        let beside = self.path.with_extension("json.new");
        replace_via(&self.path, &beside, |to| to.write_all(&bytes)).map_err(|(_, error)| error)
    }

    /// Calls `save` on a thread that may block, and logs the first failure of a series. Returns whether
    /// it has succeeded.
    pub async fn store(&self, save: impl FnOnce(&Self) -> io::Result<()> + Send + 'static) -> bool {
        let file = self.clone();
        let result = blocking(move || save(&file)).await;
        if let (false, Err(error)) = (self.has_failed.swap(result.is_err(), Relaxed), &result) {
            warn!(path = %self.path.display(), %error, "Cannot save a state file; will retry");
        }
        result.is_ok()
    }

    /// Calls `save` again and again until `stop`, and then once more.
    pub async fn save_every(
        &self,
        period: Duration,
        stop: &CancellationToken,
        save: impl FnOnce(&Self) -> io::Result<()> + Clone + Send + 'static,
    ) {
        while stop.run_until_cancelled(super::housekeeping::tick(period)).await.is_some() {
            self.store(save.clone()).await;
        }
        self.store(save).await;
    }

    /// Saves a part of a state whenever it has been replaced, until `stop`. The part that it has at first
    /// is taken to be saved.
    pub async fn save_changes<S, T: Send + Sync + 'static>(
        &self,
        mut changes: watch::Receiver<S>,
        stop: &CancellationToken,
        part: fn(&S) -> &Arc<T>,
        save: fn(&Self, &T) -> io::Result<()>,
    ) {
        let mut saved = Arc::clone(part(&changes.borrow()));
        loop {
            let is_last = stop.is_cancelled();
            let latest = Arc::clone(part(&changes.borrow_and_update()));
            if !Arc::ptr_eq(&latest, &saved) {
                let copy = Arc::clone(&latest);
                if self.store(move |file| save(file, &copy)).await {
                    saved = latest;
                }
                stop.run_until_cancelled(sleep(SAVE_PAUSE)).await;
            } else if !is_last {
                stop.run_until_cancelled(changes.changed()).await;
            }
            if is_last {
                return;
            }
        }
    }
}

/// The step at which replacing a file failed, and why.
pub(crate) type Failure = (&'static str, io::Error);

/// Reads a JSON file without a version, if there is one that can be used.
pub async fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    let read = tokio::fs::read(path).await.and_then(|json| Ok(serde_json::from_slice(&json)?));
    if let Some(error) = read.as_ref().err().filter(|it| it.kind() != io::ErrorKind::NotFound) {
        warn!(path = %path.display(), %error, "Starting without a state file");
    }
    read.ok()
}

/// Replaces a file so that a crash leaves either the old contents or the new.
pub async fn replace(path: PathBuf, contents: Vec<u8>) -> io::Result<()> {
    let write =
        move || replace_via(&path, &path.with_extension("new"), |to| to.write_all(&contents));
    spawn_blocking(write).await?.map_err(|(_, error)| error)
}

/// Like [`replace`], with what `write` writes to the temporary file `beside`. Blocks.
pub fn replace_via(
    path: &Path,
    beside: &Path,
    write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> Result<(), Failure> {
    let failed = |step| move |error| (step, error);
    let file = create(beside);
    let mut file = BufWriter::with_capacity(1 << 16, file.map_err(failed("create"))?);
    write(&mut file).and_then(|()| file.flush()).map_err(failed("write"))?;
    file.get_ref().sync_all().map_err(failed("sync"))?;
    fs::rename(beside, path).map_err(failed("rename"))?;
    // The new name is an entry of the folder, which a power cut could otherwise undo.
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = File::open(folder.unwrap_or(Path::new(".")));
    folder.and_then(|folder| folder.sync_all()).map_err(failed("sync"))
}

/// Creates or empties a file that only its owner may open. Blocks.
pub fn create(path: &Path) -> io::Result<File> {
    make_private(path);
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Closes a file to other users, if it exists and its file system has modes. Blocks.
pub fn make_private(path: &Path) {
    let is_open = |file: fs::Metadata| file.is_file() && file.permissions().mode() & 0o077 != 0;
    if fs::symlink_metadata(path).is_ok_and(is_open) {
        fs::set_permissions(path, Permissions::from_mode(0o600)).ok();
    }
}

/// Renames a JSON file that cannot be used, so that it is not overwritten. Returns its new path.
pub fn set_aside(path: &Path) -> io::Result<PathBuf> {
    let aside = path.with_extension(format!("json.damaged-{}", clock::now().millis()));
    fs::rename(path, &aside).map(|()| aside)
}
