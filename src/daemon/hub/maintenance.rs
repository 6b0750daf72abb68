//! Gives both replicas of a hub the maintenance that operators ask of either, by a three-way merge.

use std::{collections::HashSet, sync::Arc, time::Duration};

use tokio::time::sleep;
use tracing::warn;

use rollcall_agent::upkeep::maintenance::{Planner, State, instance_of};
use rollcall_kubernetes::hub::{
    maintenance::Requests,
    state::{Error, Store},
};
use rollcall_monitor::hub::Handle;

use crate::daemon::core::Core;

const EVERY: Duration = Duration::from_secs(1);

pub(super) struct Replica {
    store: Store,
    planner: Arc<Planner>,
    published: Handle,
    /// What this replica had after the last round. Whatever differs, an operator has changed here since.
    base: Requests,
    /// Whether the requests for what was deleted while no hub ran have been dropped.
    is_pruned: bool,
}

impl Replica {
    pub(super) fn new(core: &Core, store: Store, published: Handle) -> Self {
        Self {
            store,
            planner: Arc::clone(&core.maintenance),
            published,
            // What a restarted container finds on its disk is no news.
            base: core.maintenance.requests(),
            is_pruned: false,
        }
    }

    pub(super) async fn run(mut self) {
        let mut has_failed = false;
        loop {
            match self.round().await {
                Ok(()) => has_failed = false,
                // The ConfigMap has changed meanwhile, and the next round merges again.
                Err(Error::Overtaken) => {}
                Err(_) if has_failed => {}
                Err(error) => {
                    warn!(%error, "Cannot share maintenance with the other replica; will retry");
                    has_failed = true;
                }
            }
            sleep(EVERY).await;
        }
    }

    async fn round(&mut self) -> Result<(), Error> {
        let shared = self.store.read_maintenance().await?;
        let own = self.planner.requests();
        let mut merged = merge(&self.base, &own, shared.clone());
        let hub = self.published.present();
        // What exists is known only once the hub has judged the cluster.
        let prunes = !self.is_pruned && hub.reports.is_some();
        if prunes {
            // The empty id stands for the node.
            let ids: HashSet<_> =
                hub.all().map(|report| report.subject.id.as_str()).chain([""]).collect();
            // A configured service is unknown until it fails.
            let may_exist = |id: &str| ids.contains(id) || id.ends_with(".configured");
            merged.retain(|key, _| may_exist(instance_of(key)));
        }
        if merged != shared {
            self.store.write_maintenance(&shared, &merged).await?;
        }
        if let Err(error) = self.planner.adopt(changes(&own, &merged).collect()).await {
            warn!(%error, "Cannot store the maintenance of the other replica");
        }
        self.base = merged;
        if prunes {
            self.is_pruned = true;
        }
        Ok(())
    }
}

/// What turns `old` into `new`.
fn changes<'a>(old: &'a Requests, new: &'a Requests) -> impl Iterator<Item = State> {
    let ended = old.keys().filter(|key| !new.contains_key(*key)).map(|key| (key.clone(), None));
    let set = new.iter().filter(|(key, text)| old.get(*key) != Some(text));
    ended.chain(set.map(|(key, text)| (key.clone(), Some(text.clone()))))
}

/// `shared`, with the changes from `base` to `own`.
fn merge(base: &Requests, own: &Requests, mut shared: Requests) -> Requests {
    for (key, text) in changes(base, own) {
        match text {
            Some(text) => shared.insert(key, text),
            None => shared.remove(&key),
        };
    }
    shared
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(all: &str) -> Requests {
        let pairs = all.split_whitespace().map(|it| it.split_once('=').unwrap());
        pairs.map(|(key, text)| (key.into(), text.into())).collect()
    }

    #[test]
    fn the_changes_of_both_replicas_are_kept() {
        for (base, own, shared, expected) in [
            ("", "", "a=1", "a=1"),
            ("", "a=1", "b=1", "a=1 b=1"),
            ("a=1", "", "a=1 b=1", "b=1"),
            ("a=1", "a=1", "", ""),
            ("a=1", "a=1", "a=2", "a=2"),
            ("a=1", "a=3", "a=2", "a=3"),
        ] {
            let merged = merge(&requests(base), &requests(own), requests(shared));
            assert_eq!(merged, requests(expected), "from {base:?} to {own:?}, into {shared:?}");
        }
    }
}
