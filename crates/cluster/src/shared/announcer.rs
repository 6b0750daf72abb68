//! Keeps the keys that live as long as this daemon's lease: its readiness, calls, votes and candidacies.
//!
//! Only the latest value of a key is written, and all are written again under a new lease.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use tokio::{sync::Notify, time::sleep};
use tracing::debug;

use rollcall_model::sync::Mutex;
use rollcall_outbound::etcd::{op, pb};

use crate::Cluster;

/// Most keys and bytes in one transaction, well within etcd's defaults.
const MAX_KEYS: usize = 100;
const MAX_BYTES: usize = 512 << 10;

/// The pause after a transaction, in which further changes gather.
const GATHER: Duration = Duration::from_millis(10);

const RETRY: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct Announcer {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    values: HashMap<String, Vec<u8>>,
    unwritten: BTreeSet<String>,
}

impl Announcer {
    /// Has a key written, or deleted with `None`.
    pub(super) fn set(&self, key: String, value: Option<Vec<u8>>) {
        let mut state = self.state.lock();
        if state.values.get(&key) == value.as_ref() {
            return;
        }
        match value {
            Some(value) => state.values.insert(key.clone(), value),
            None => state.values.remove(&key),
        };
        state.unwritten.insert(key);
        self.changed.notify_one();
    }

    /// Has a key written or deleted again, since etcd has it otherwise.
    pub(super) fn repeat(&self, key: String) {
        self.state.lock().unwritten.insert(key);
        self.changed.notify_one();
    }

    /// Never returns.
    pub(super) async fn run(&self, cluster: &Cluster) {
        let mut incarnation = cluster.members.incarnation();
        let mut last_lease = None;
        loop {
            let lease = incarnation.borrow_and_update().as_ref().map(|own| own.lease);
            if lease.is_some() && lease != last_lease {
                last_lease = lease;
                self.repeat_all();
            }
            let (keys, success) = lease.map(|lease| self.take(lease)).unwrap_or_default();
            if keys.is_empty() {
                tokio::select! {
                    () = self.changed.notified() => {}
                    Ok(()) = incarnation.changed() => {}
                }
                continue;
            }
            let request = pb::TxnRequest { success, ..pb::TxnRequest::default() };
            let written = cluster.client.txn(request).await;
            if let Err(error) = &written {
                debug!(%error, "Calls and votes not written; will retry");
                self.state.lock().unwritten.extend(keys);
                // Rule files that do not know of a full etcd see no other sign of it.
                cluster.metrics.sync_errors.inc_by(error.is_full().into());
            }
            sleep(if written.is_ok() { GATHER } else { RETRY }).await;
        }
    }

    /// Has all keys written again, since they have gone with a lease.
    pub(super) fn repeat_all(&self) {
        let state = &mut *self.state.lock();
        state.unwritten.extend(state.values.keys().cloned());
    }

    /// Takes the keys of one transaction, with its operations.
    pub(super) fn take(&self, lease: i64) -> (Vec<String>, Vec<pb::RequestOp>) {
        let mut state = self.state.lock();
        let (mut keys, mut ops, mut bytes) = (Vec::new(), Vec::new(), 0);
        while keys.len() < MAX_KEYS
            && bytes < MAX_BYTES
            && let Some(key) = state.unwritten.pop_first()
        {
            let value = state.values.get(&key);
            bytes += value.map_or(0, Vec::len);
            ops.push(match value {
                Some(value) => op::put_leased(key.as_str(), value.clone(), lease),
                None => op::delete(key.as_str()),
            });
            keys.push(key);
        }
        (keys, ops)
    }
}
