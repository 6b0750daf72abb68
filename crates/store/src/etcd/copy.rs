//! Keeps a copy of a mirror in a file, for a daemon that starts while etcd is away.
//!
//! The file is a line with a [`Label`], followed by a [backup](crate::backup). It is read only
//! after etcd has failed to answer, and the first list from etcd replaces all its rows.
//!
//! It is saved two seconds after a change, or less often if the catalog is large.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use rollcall_model::clock::{self, Timestamp};
use rollcall_runtime::files;

use super::Mirror;
use crate::{Store, Tables, backup::Backup, tables::Trace};

/// The least time between two saves.
const PAUSE: Duration = Duration::from_secs(2);

/// Encoding takes at most one part in this many of the time.
const SHARE: u32 = 50;

/// A larger copy is not saved again at a stop, which has two seconds for all tasks.
const MAX_BYTES_AT_STOP: usize = 2 << 20;

/// What the rows are.
#[derive(Debug, Serialize, Deserialize)]
struct Label {
    /// Their prefix in etcd.
    prefix: String,
    /// When they were last known to be current, in Unix milliseconds.
    current_ms: i64,
}

/// The rows in the file and their age; `None` if it has none that can be used.
pub(super) async fn load(mirror: &Mirror, path: &Path) -> Option<(Tables, Duration)> {
    let (file, prefix) = (path.to_owned(), mirror.keys.catalog.clone());
    match spawn_blocking(move || decode(&fs::read(file)?, &prefix)).await.ok()? {
        Ok((tables, age)) => {
            let (index, age_seconds) = (tables.index(), age.as_secs());
            warn!(index, age_seconds, "Serving the saved catalog until etcd answers");
            Some((tables, age))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            warn!(path = %path.display(), %error, "Cannot use the saved catalog");
            None
        }
    }
}

fn decode(file: &[u8], prefix: &str) -> io::Result<(Tables, Duration)> {
    let mut parts = file.splitn(2, |byte| *byte == b'\n');
    let label: Label = serde_json::from_slice(parts.next().unwrap_or_default())?;
    if label.prefix != prefix {
        return Err(io::Error::other("it was saved with another `cluster.prefix`"));
    }
    let backup = Backup::verify(parts.next().unwrap_or_default()).map_err(io::Error::other)?;
    let (mut tables, mut trace) = (Tables::default(), Trace::default());
    tables.begin_at(backup.header.index);
    for row in backup.rows() {
        tables.apply(backup.header.index, &row.key(), Some(row), &mut trace);
        trace.clear();
    }
    tables.is_saved_copy = true;
    Ok((tables, clock::now().since(Timestamp::from_millis(label.current_ms))))
}

/// Saves the mirror after it has changed or become stale, and a last time at `stop`.
pub(super) async fn keep(
    store: &Arc<Store>,
    mirror: &Mirror,
    path: &Path,
    stop: &CancellationToken,
) {
    let (mut saved, mut pause, mut bytes, mut has_failed) = (None, PAUSE, 0, false);
    let mut is_last = false;
    while !is_last {
        // A save that is under way at the stop may lack the last changes, so another follows it.
        is_last = stop.run_until_cancelled(sleep(pause)).await.is_none();
        if is_last && bytes > MAX_BYTES_AT_STOP {
            return;
        }
        let state = Some((store.read().index(), store.is_stale()));
        let Some(age) = mirror.age_of_listed().filter(|_| state != saved) else { continue };
        let current_ms = clock::now().millis() - i64::try_from(age.as_millis()).unwrap_or(0);
        let label = Label { prefix: mirror.keys.catalog.clone(), current_ms };
        let result = save(Arc::clone(store), label, path.to_owned()).await;
        match (&result, has_failed) {
            (Err(error), false) => warn!(%error, "Cannot save the catalog; retrying"),
            (Ok(_), true) => info!("The catalog is saved again"),
            (Ok(_), false) | (Err(_), true) => {}
        }
        has_failed = result.is_err();
        if let Ok((size, took)) = result {
            (saved, bytes, pause) = (state, size, PAUSE.max(took * SHARE));
        }
    }
}

/// Returns the size of the backup, and how long it took to encode.
async fn save(store: Arc<Store>, label: Label, path: PathBuf) -> io::Result<(usize, Duration)> {
    let write = move || -> io::Result<(usize, Duration)> {
        let began = Instant::now();
        let (backup, _) = store.backup()?;
        let took = began.elapsed();
        let written = files::replace_via(&path, &path.with_extension("new"), |to| {
            serde_json::to_writer(&mut *to, &label)?;
            to.write_all(b"\n")?;
            to.write_all(&backup)
        });
        written.map(|()| (backup.len(), took)).map_err(|(_, error)| error)
    };
    spawn_blocking(write).await?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{WriteError, row::Pair};

    #[tokio::test]
    async fn a_copy_has_the_rows_and_their_age_unless_it_is_damaged_or_of_another_cluster() {
        let (store, folder) = (Arc::new(Store::in_memory()), tempfile::tempdir().unwrap());
        for key in ["a", "b"] {
            let pair = Pair { key: key.into(), value: b"\n".as_slice().into(), ..Pair::default() };
            store.write(|tx| Ok::<_, WriteError>(tx.put(pair))).await.unwrap();
        }
        let label = Label { prefix: "/p/".into(), current_ms: clock::now().millis() - 60_000 };
        let path = folder.path().join("copy");
        save(Arc::clone(&store), label, path.clone()).await.unwrap();
        let file = fs::read(path).unwrap();

        let (tables, age) = decode(&file, "/p/").unwrap();
        assert!(tables.is_saved_copy() && age.as_secs() >= 59, "{age:?}");
        assert_eq!(tables.index(), store.read().index());
        assert!(tables.pairs("").eq(store.read().pairs("")));
        assert!(decode(&file, "/q/").unwrap_err().to_string().contains("another"));
        for length in 0..file.len() {
            assert!(decode(&file[..length], "/p/").is_err(), "cut at {length}");
        }
    }
}
