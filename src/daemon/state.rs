//! Loads the state of all checks at startup.

use std::{error::Error, panic::resume_unwind, path::Path};

use tracing::{error, warn};

use rollcall_monitor::checks::checkpoint::{self, Checkpoint};
use rollcall_store::Store;

use super::Fault;

/// The saved state, if the registry is empty: then nothing else tells what is in maintenance.
/// Otherwise it is needed only when checks are scheduled, and would delay the start.
pub(super) async fn needed_at_once(store: &Store, directory: &Path) -> Result<Checkpoint, Fault> {
    let is_empty = store.read().nodes().next().is_none();
    if !is_empty {
        return Ok(Checkpoint::default());
    }
    if Checkpoint::exists(directory) {
        warn!(
            data_dir = %directory.display(),
            "The registry is empty, although this data directory has been used before: \
             registrations, keys and sessions are lost; if that is not intended, stop rollcall and \
             restore the directory from a backup"
        );
    }
    load(directory).await
}

/// Loads the saved state from a data directory. Damaged state must not keep the daemon from
/// starting: it is set aside, reported, and ignored.
pub(super) async fn load(directory: &Path) -> Result<Checkpoint, Fault> {
    let directory = directory.to_owned();
    let loading = tokio::task::spawn_blocking(move || Checkpoint::load(&directory));
    match loading.await.unwrap_or_else(|panicked| resume_unwind(panicked.into_panic())) {
        Err(damaged @ checkpoint::Error::Damaged { .. }) => {
            error!(error = &damaged as &dyn Error, "Starting without the saved state");
            Ok(Checkpoint::default())
        }
        loaded => loaded.map_err(Fault::Saved),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_store::{WriteError, row::Node};

    #[tokio::test]
    async fn what_is_in_maintenance_is_known_at_once_although_the_registry_is_lost() {
        let folder = tempfile::tempdir().unwrap();
        let text = r#"{"version":1,"node_maintenance":"disk","maintenance":{},"checks":[]}"#;
        std::fs::write(folder.path().join("state.json"), text).unwrap();
        let (store, _store_writer) = Store::open(&folder.path().join("registry")).unwrap();
        let known = async || {
            let saved = needed_at_once(&store, folder.path()).await.unwrap();
            saved.maintenance().node.clone()
        };
        assert_eq!(known().await.as_deref(), Some("disk"));
        let written = store.write(|tx| {
            tx.put(Node { name: "node-1".into(), ..Node::default() });
            Ok::<_, WriteError>(())
        });
        written.await.unwrap();
        assert_eq!(known().await, None, "the registry knows better");
    }
}
