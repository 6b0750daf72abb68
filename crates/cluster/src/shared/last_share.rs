//! Keeps the slots that this daemon probes in a file, for a start while etcd is away.

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use serde::{Deserialize, Serialize};
use tokio::{sync::watch, time::sleep};
use tracing::warn;

use rollcall_runtime::files;

use super::slots::Slot;

/// The least time between two saves, and the pause after one has failed.
const PAUSE: Duration = Duration::from_secs(1);

/// The file, for one cluster.
#[derive(Debug, Clone)]
pub(super) struct LastShare {
    pub(super) path: PathBuf,
    /// The cluster's prefix in etcd.
    pub(super) prefix: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct Saved {
    prefix: String,
    slots: Vec<String>,
}

impl LastShare {
    /// `None` if the file names no slots of this cluster.
    pub(super) async fn load(&self) -> Option<BTreeSet<Slot>> {
        let saved: Saved = files::read(&self.path).await?;
        let slots: Option<BTreeSet<_>> = saved.slots.iter().map(|it| Slot::parse(it)).collect();
        slots.filter(|slots| !slots.is_empty() && saved.prefix == self.prefix)
    }

    /// Saves each new share. Returns when its sender is gone.
    pub(super) async fn keep(self, mut share: watch::Receiver<BTreeSet<Slot>>) {
        let mut has_failed = false;
        while has_failed || share.changed().await.is_ok() {
            let slots = share.borrow_and_update().iter().map(Slot::to_string).collect();
            let json = serde_json::to_vec(&Saved { prefix: self.prefix.clone(), slots });
            let saved = files::replace(self.path.clone(), json.expect("strings are JSON")).await;
            if let (Err(error), false) = (&saved, has_failed) {
                warn!(%error, "Cannot save this daemon's share of the checks; retrying");
            }
            has_failed = saved.is_err();
            sleep(PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_share_is_read_back_unless_it_is_damaged_or_of_another_cluster() {
        let folder = tempfile::tempdir().unwrap();
        let file = LastShare { path: folder.path().join("share.json"), prefix: "/p/".into() };
        assert_eq!(file.load().await, None);
        let slots: BTreeSet<_> = Slot::all().step_by(3).collect();
        let (sender, share) = watch::channel(BTreeSet::new());
        sender.send_replace(slots.clone());
        drop(sender);
        file.clone().keep(share).await;
        assert_eq!(file.load().await, Some(slots));
        assert_eq!(LastShare { prefix: "/q/".into(), ..file.clone() }.load().await, None);
        for damaged in ["{", r#"{"prefix":"/p/","slots":["0001","ffff"]}"#] {
            std::fs::write(&file.path, damaged).unwrap();
            assert_eq!(file.load().await, None, "{damaged}");
        }
    }
}
