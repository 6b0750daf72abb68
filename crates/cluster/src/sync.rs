//! Anti-entropy: makes the catalog show the own node as the local store has it.
//!
//! A change on either side marks its instance, which is then compared and written if it differs. Only
//! the latest state is ever written, so an outage of etcd ends with one write for each instance that
//! differs, however often it changed meanwhile.
//!
//! What is changed or removed at another daemon is restored, except for tags with
//! `EnableTagOverride`.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    mem,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use futures_util::FutureExt as _;
use tokio::time::{Instant, sleep_until};
use tracing::{error, warn};

mod entry;
#[cfg(test)]
mod tests;

use rollcall_store::{
    Change, Compacted, Deltas, Index, Key, Row, Subscription, WriteError,
    etcd::{Failure, Fence, Fenced},
    folded,
};

use self::entry::{Difference, Entry};
pub(super) use self::entry::{is_agents_check, is_agents_service};
use super::Cluster;

/// Maximum number of instances in a transaction.
const BATCH: usize = 60;

/// Changes of output alone get one transaction in this time, since those of all checks come at once.
const OUTPUT_PAUSE: Duration = Duration::from_secs(1);

/// The pause before it looks again whether the catalog can be written.
const RETRY: Duration = Duration::from_millis(200);

/// After this time without a way to write, nobody waits for the catalog.
const PATIENCE: Duration = Duration::from_millis(1500);

/// How far the catalog has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Progress {
    /// The mirror has the local store up to this index, but for outputs.
    pub(super) index: Index,
    pub(super) is_blocked: bool,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("{}", .0.cause())]
    Write(#[from] WriteError),
    #[error("this daemon has lost its member key")]
    Fenced,
    #[error("the local store has rolled a change back")]
    RolledBack,
}

#[derive(Debug)]
pub(super) struct Syncer<'a> {
    cluster: &'a Cluster,
    node: ArcStr,
    local: Subscription,
    catalog: Subscription,
    /// The index of the last local change that has been marked.
    index: Index,
    /// Whether everything is to be compared.
    is_unsure: bool,
    /// The ids of instances to compare; an empty one for the node.
    marked: BTreeSet<ArcStr>,
    /// Those that differ in their outputs, and those of them whose turn comes first.
    outputs: (BTreeSet<ArcStr>, Vec<ArcStr>),
    /// Those that were given tags here which the catalog does not have yet.
    retagged: HashSet<ArcStr>,
    /// The tags that were copied from the catalog, until their local change arrives.
    adopted: HashMap<ArcStr, Arc<[ArcStr]>>,
}

impl<'a> Syncer<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        Self {
            cluster,
            node: cluster.members.name().clone(),
            local: cluster.local.subscribe_now(),
            catalog: cluster.catalog.subscribe_now(),
            index: 0,
            is_unsure: true,
            marked: BTreeSet::new(),
            outputs: Default::default(),
            retagged: HashSet::new(),
            adopted: HashMap::new(),
        }
    }

    /// Never returns.
    pub(super) async fn run(mut self) {
        let mut outputs_due = Instant::now();
        let (mut stuck_since, mut is_reported) = (None, false);
        loop {
            while self.mark_next().now_or_never().is_some() {}
            let with_outputs = Instant::now() >= outputs_due && self.has_outputs();
            let result = match self.fence() {
                Some(fence) => Some(self.step(&fence, with_outputs).await),
                None => None,
            };
            self.cluster.metrics.pending.set(self.marked.len().try_into().unwrap_or(i64::MAX));
            if let Some(Err(error)) = &result {
                self.cluster.metrics.sync_errors.inc();
                if !mem::replace(&mut is_reported, true) {
                    warn!(%error, "Cannot write this node's instances to the catalog; retrying");
                }
            }
            if !matches!(result, Some(Ok(()))) {
                let is_blocked = stuck_since.get_or_insert_with(Instant::now).elapsed() >= PATIENCE;
                self.cluster.progress.send_modify(|progress| progress.is_blocked = is_blocked);
                self.is_unsure |= result.is_none();
                tokio::time::sleep(RETRY).await;
                continue;
            }
            (stuck_since, is_reported) = (None, false);
            self.cluster.progress.send_replace(Progress { index: self.index, is_blocked: false });
            if with_outputs {
                outputs_due = Instant::now() + OUTPUT_PAUSE;
            }
            let has_outputs = self.has_outputs();
            tokio::select! {
                () = self.mark_next() => {}
                () = sleep_until(outputs_due), if has_outputs => {}
            }
        }
    }

    fn has_outputs(&self) -> bool {
        !self.outputs.0.is_empty() || !self.outputs.1.is_empty()
    }

    /// `None` while the catalog cannot be written.
    fn fence(&self) -> Option<Fence> {
        let incarnation = self.cluster.members.incarnation().borrow().clone()?;
        let fence = Fence { compares: vec![incarnation.fence()], ops: Vec::new() };
        (!self.cluster.catalog.is_stale()).then_some(fence)
    }

    /// Waits for changes on either side, and marks what they are about.
    async fn mark_next(&mut self) {
        tokio::select! {
            deltas = self.local.next() => self.mark_local(deltas),
            deltas = self.catalog.next() => self.mark_catalog(deltas),
        }
    }

    fn mark_local(&mut self, deltas: Result<Deltas, Compacted>) {
        let Ok(deltas) = deltas else {
            (self.local, self.is_unsure) = (self.cluster.local.subscribe_now(), true);
            return;
        };
        for delta in deltas.iter() {
            self.index = self.index.max(delta.index);
            for change in &delta.changes {
                self.mark(change);
                self.note_tags(change);
            }
        }
    }

    fn mark_catalog(&mut self, deltas: Result<Deltas, Compacted>) {
        let Ok(deltas) = deltas else {
            (self.catalog, self.is_unsure) = (self.cluster.catalog.subscribe_now(), true);
            return;
        };
        for change in deltas.iter().flat_map(|delta| &delta.changes) {
            self.mark(change);
        }
    }

    fn mark(&mut self, change: &Change) {
        let (Key::Node(node) | Key::Service(node, _) | Key::Check(node, _)) = &change.key else {
            return;
        };
        if folded(node) != folded(&self.node) {
            return;
        }
        for row in change.before.iter().chain(&change.after) {
            self.marked.insert(if let Row::Service(service) = row {
                service.id.clone()
            } else if let Row::Check(check) = row {
                check.service.clone()
            } else {
                ArcStr::new()
            });
        }
    }

    fn note_tags(&mut self, change: &Change) {
        let Some(Row::Service(now)) = &change.after else { return };
        let is_same =
            matches!(&change.before, Some(Row::Service(before)) if before.tags == now.tags);
        if !is_same && self.adopted.remove(&now.id).is_none_or(|tags| tags != now.tags) {
            self.retagged.insert(now.id.clone());
        }
    }

    fn mark_all(&mut self) {
        self.marked.insert(ArcStr::new());
        self.index = self.index.max(self.cluster.local.read().index());
        for store in [&self.cluster.local, &self.cluster.catalog] {
            self.marked.extend(store.read().each_instance_on(&self.node).map(|row| row.id.clone()));
        }
    }

    /// Writes what is marked, and one batch of outputs if it is their turn.
    async fn step(&mut self, fence: &Fence, with_outputs: bool) -> Result<(), Error> {
        if mem::take(&mut self.is_unsure) {
            self.mark_all();
        }
        // The node comes last: it must not be alive again while its instances have old statuses.
        let ids = mem::take(&mut self.marked).into_iter().collect();
        self.copy_all(ids, Difference::Substance, fence).await?;
        if !with_outputs {
            return Ok(());
        }
        let (waiting, next) = &mut self.outputs;
        if next.is_empty() {
            next.extend(mem::take(waiting));
        }
        let ids = next.split_off(next.len().saturating_sub(BATCH));
        self.copy_all(ids, Difference::Output, fence).await
    }

    /// Copies in batches, the last id first. After a failure, the rest is marked again.
    async fn copy_all(
        &mut self,
        mut ids: Vec<ArcStr>,
        least: Difference,
        fence: &Fence,
    ) -> Result<(), Error> {
        let mut size = BATCH;
        while !ids.is_empty() {
            let start = ids.len().saturating_sub(size);
            match self.copy(&ids[start..], least, fence).await {
                Ok(()) => size = (size * 2).min(BATCH),
                Err(Error::Write(error))
                    if matches!(error.failure(), Some(Failure::TooLarge(_))) =>
                {
                    size = (ids.len() - start).div_ceil(2);
                    if ids.len() - start > 1 {
                        continue;
                    }
                    self.cluster.metrics.sync_errors.inc();
                    error!(instance = &*ids[start], "An instance is too large for etcd");
                }
                Err(error) => {
                    self.marked.extend(ids);
                    return Err(error);
                }
            }
            ids.truncate(start);
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Writes those of these instances that differ by at least so much, in one transaction.
    async fn copy(
        &mut self,
        ids: &[ArcStr],
        least: Difference,
        fence: &Fence,
    ) -> Result<(), Error> {
        let Cluster { local, catalog, .. } = self.cluster;
        let (node, wanted, seen) = {
            let tables = local.read();
            let entries = ids.iter().map(|id| Entry::read(&tables, &self.node, id).public());
            (tables.node(&self.node).cloned(), entries.collect::<Vec<_>>(), tables.seen())
        };
        let (Some(node), true) = (node.map(Row::Node), local.settled(seen).await) else {
            return Err(Error::RolledBack);
        };
        let mut entries = Vec::new();
        for mut entry in wanted {
            let existing = Entry::read(&catalog.read(), &self.node, &entry.id);
            if !self.retagged.contains(&entry.id)
                && let Some(tags) = entry.adopt_tags(existing.service.as_ref())
            {
                self.adopt(&entry.id, tags).await;
            }
            match entry.difference(&existing) {
                Difference::None => {}
                difference if difference >= least => entries.push(entry),
                Difference::Output | Difference::Substance => {
                    self.outputs.0.insert(entry.id);
                }
            }
        }
        let existing = catalog.read().row(&node.key());
        if !entries.is_empty() || existing.is_none_or(|row| row.stamped(node.stamp()) != node) {
            let name = &self.node;
            let written = catalog.transact_fenced(fence, |tx| {
                tx.put(node.clone());
                for entry in &entries {
                    entry.write(tx, name);
                }
                Ok::<_, WriteError>(())
            });
            if let Fenced::Lost = written.await? {
                return Err(Error::Fenced);
            }
        }
        for id in ids {
            self.retagged.remove(id);
        }
        Ok(())
    }

    /// Copies tags from the catalog, unless the instance has been registered again meanwhile.
    async fn adopt(&mut self, id: &ArcStr, tags: Arc<[ArcStr]>) {
        let (node, index) = (&self.node, self.index);
        let written = self.cluster.local.write(|tx| {
            let row = tx.instance(node, id).filter(|row| row.stamp.modify <= index).cloned();
            Ok::<_, WriteError>(row.is_some_and(|mut row| {
                Arc::make_mut(&mut row.shape).tags = Arc::clone(&tags);
                tx.put(row)
            }))
        });
        // Otherwise the catalog has them all the same.
        if matches!(written.await, Ok(true)) {
            self.adopted.insert(id.clone(), tags);
        }
    }
}
