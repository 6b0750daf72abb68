//! As much of etcd as owners need: keys with revisions and leases, transactions, and the catalog.

use std::collections::{BTreeMap, HashMap};

use futures_util::FutureExt as _;
use tokio::time::Instant;

use rollcall_outbound::etcd::pb::{
    self,
    compare::{CompareResult, TargetUnion},
    event::EventType,
    request_op::Request,
};
use rollcall_store::{Store, WriteError, etcd::Fence, row::Node};

use super::super::write::{Batch, Edit, Outcome};

pub(super) struct Etcd {
    pub(super) keys: BTreeMap<Vec<u8>, pb::KeyValue>,
    /// The events of each revision; the first is revision 1.
    pub(super) events: Vec<Vec<pb::Event>>,
    /// When each lease ends.
    pub(super) leases: BTreeMap<i64, Instant>,
    pub(super) catalog: Store,
    /// The writes to the catalog, for mirrors to repeat.
    pub(super) writes: Vec<Vec<Edit>>,
    /// The keys that fences put, with the catalog's index as their revision.
    beside: HashMap<Vec<u8>, i64>,
}

/// A catalog before any owner has written to it.
pub(super) fn catalog() -> Store {
    let (store, node) = (Store::in_memory(), Node { name: "any".into(), ..Node::default() });
    store.write(|tx| Ok::<_, WriteError>(tx.put(node))).now_or_never().unwrap().unwrap();
    store
}

pub(super) fn apply(catalog: &Store, edits: &[Edit]) -> Result<(), Outcome> {
    let mut batch = Batch::default();
    batch.edits = edits.to_vec();
    catalog.write(|tx| batch.apply(tx)).now_or_never().unwrap()
}

impl Etcd {
    pub(super) fn new() -> Self {
        let (keys, events, leases, writes, beside) = Default::default();
        Self { keys, events, leases, catalog: catalog(), writes, beside }
    }

    pub(super) fn revision(&self) -> i64 {
        self.events.len().try_into().unwrap()
    }

    fn holds(&self, compare: &pb::Compare) -> bool {
        let kv = self.keys.get(&compare.key);
        let (found, expected) = if let Some(TargetUnion::Lease(lease)) = compare.target_union {
            (kv.map(|kv| kv.lease), lease)
        } else if let Some(TargetUnion::ModRevision(revision)) = compare.target_union {
            (kv.map(|kv| kv.mod_revision).or(self.beside.get(&compare.key).copied()), revision)
        } else {
            panic!("{compare:?}")
        };
        let found = found.unwrap_or(0);
        if compare.result() == CompareResult::Less { found < expected } else { found == expected }
    }

    /// The revision, if the transaction is applied.
    pub(super) fn txn(&mut self, compares: &[pb::Compare], ops: Vec<pb::RequestOp>) -> Option<i64> {
        let ops: Vec<_> = ops.into_iter().filter_map(|op| op.request).collect();
        let has_lease = |op: &Request| !matches!(op, Request::RequestPut(put) if !self.leases.contains_key(&put.lease));
        if !(compares.iter().all(|compare| self.holds(compare)) && ops.iter().all(has_lease)) {
            return None;
        }
        let (mod_revision, mut events) = (self.revision() + 1, Vec::new());
        for op in ops {
            let blank = pb::KeyValue { mod_revision, ..Default::default() };
            if let Request::RequestPut(pb::PutRequest { key, value, lease, .. }) = op {
                let kv = pb::KeyValue { key, value, lease, ..blank };
                self.keys.insert(kv.key.clone(), kv.clone());
                events.push(pb::Event { r#type: EventType::Put.into(), kv: Some(kv) });
            } else if let Request::RequestDeleteRange(pb::DeleteRangeRequest { key, .. }) = op {
                self.keys.remove(&key);
                let kv = Some(pb::KeyValue { key, ..blank });
                events.push(pb::Event { r#type: EventType::Delete.into(), kv });
            }
        }
        self.events.push(events);
        Some(mod_revision)
    }

    pub(super) fn write(&mut self, batch: &Batch, fence: &Fence) -> Outcome {
        if !fence.compares.iter().all(|compare| self.holds(compare)) {
            return Outcome::Overtaken;
        }
        if let Err(outcome) = apply(&self.catalog, &batch.edits) {
            return outcome;
        }
        self.writes.push(batch.edits.clone());
        for op in &fence.ops {
            let Some(Request::RequestPut(put)) = &op.request else { panic!("{op:?}") };
            self.beside.insert(put.key.clone(), self.catalog.read().index().cast_signed());
        }
        Outcome::Committed
    }

    /// Ends the leases that are over, with their keys.
    pub(super) fn expire(&mut self) {
        self.leases.retain(|_, end| *end > Instant::now());
        let gone = self.keys.values().filter(|kv| !self.leases.contains_key(&kv.lease));
        let ops: Vec<_> =
            gone.map(|kv| rollcall_outbound::etcd::op::delete(kv.key.clone())).collect();
        if !ops.is_empty() {
            self.txn(&[], ops);
        }
    }
}
