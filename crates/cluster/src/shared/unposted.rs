//! Keeps transitions in etcd from their commit until the webhooks have got them.
//!
//! An entry is put by the transaction that commits its transitions, and deleted a moment later. If the
//! lease of its daemon ends first, another daemon adopts it and makes the same posts.

use std::{sync::Arc, time::Duration};

use futures_util::StreamExt as _;
use serde::{Deserialize, Serialize};
use tokio::{
    sync::mpsc::{Sender, channel},
    time::{sleep, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use rollcall_model::{Status, Transition};
use rollcall_monitor::{
    events::{Event, Log, Stored},
    posts::Origin,
};
use rollcall_outbound::etcd::{self, compare, op, pb};

use super::{
    SharedChecks,
    board::{Board, decode, encode},
};
use crate::member::Membership;

/// How long an entry waits for a webhook that fails. By then its posts are in the outbox on disk.
const KEPT: Duration = Duration::from_secs(10);

/// The pause before it is tried again to adopt entries.
const RETRY: Duration = Duration::from_secs(1);

/// The value of an entry.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Value {
    /// That of the daemon which is to post the transitions.
    lease: i64,
    transitions: Vec<Stored>,
}

/// An entry on its way to etcd.
#[derive(Debug)]
pub(super) struct Entry {
    key: String,
    value: Vec<u8>,
    events: Vec<Event>,
}

impl Entry {
    fn new(key: String, lease: i64, events: Vec<Event>) -> Self {
        let value = encode(&Value { lease, transitions: events.iter().map(Stored::of).collect() });
        Self { key, value, events }
    }

    pub(super) fn put(&self) -> pb::RequestOp {
        op::put(self.key.as_str(), self.value.clone())
    }
}

#[derive(Debug, Clone)]
pub(super) struct Unposted {
    shared: Arc<SharedChecks>,
    members: Membership,
    events: Log,
    /// The keys of entries, with what tells that they have been posted. Senders wait for room.
    to_delete: Sender<(String, CancellationToken)>,
}

impl Unposted {
    /// Also returns the task that deletes and adopts entries, which never ends.
    pub(super) fn new(
        shared: Arc<SharedChecks>,
        members: Membership,
        events: Log,
    ) -> (Self, impl Future<Output = ()>) {
        let (to_delete, entries) = channel(16);
        let unposted = Self { shared, members, events, to_delete };
        let this = unposted.clone();
        let task = async move {
            let delete = |(key, posted)| delete(Arc::clone(&this.shared), key, posted);
            let deleting = ReceiverStream::new(entries).for_each_concurrent(None, delete);
            tokio::join!(deleting, this.adopt_all());
        };
        (unposted, task)
    }

    /// The entry for the transitions of the write with this receipt; `None` if nothing is to be posted.
    pub(super) fn prepare<'a>(
        &self,
        receipt: &str,
        transitions: impl Iterator<Item = &'a Transition>,
    ) -> Option<Entry> {
        let posts = Some(&self.shared.posts).filter(|posts| posts.has_webhooks())?;
        let events: Vec<_> = transitions
            .filter(|it| (it.from, it.to) != (Status::Unknown, Status::Passing))
            .map(|it| Event { sequence: posts.reserve(self.events.last()), transition: it.clone() })
            .collect();
        let key = self.shared.context.keys.unposted(receipt);
        (!events.is_empty()).then(|| Entry::new(key, self.lease().unwrap_or_default(), events))
    }

    /// Has an entry posted that is in etcd. If that was `found_later` than by the answer to the write,
    /// another daemon may have adopted it.
    pub(super) async fn committed(&self, entry: Entry, found_later: bool) {
        if found_later && !self.shared.has_value(&entry.key, &entry.value).await {
            self.shared.posts.offer(entry.events, Origin::Ceded);
        } else {
            self.post(entry, Origin::Own).await;
        }
    }

    async fn post(&self, entry: Entry, origin: Origin) {
        let posted = self.shared.posts.offer(entry.events, origin);
        drop(self.to_delete.send((entry.key, posted)).await);
    }

    fn lease(&self) -> Option<i64> {
        self.members.incarnation().borrow().as_ref().map(|own| own.lease)
    }

    /// Looks for entries to adopt whenever a daemon has come or gone. Never returns.
    async fn adopt_all(&self) {
        let (mut board, mut seen) = (self.shared.board.subscribe(), None);
        loop {
            let is_due = |board: &Board| board.is_current && Some(board.daemons_changed) != seen;
            let version = board.wait_for(is_due).await.map(|board| board.daemons_changed).ok();
            if let Some(lease) = self.lease().filter(|_| self.shared.posts.has_webhooks()) {
                match self.adopt(lease).await {
                    Ok(()) => seen = version,
                    Err(error) => {
                        debug!(%error, "Transitions of other daemons not read; will retry");
                    }
                }
            }
            if seen != version {
                sleep(RETRY).await;
            }
        }
    }

    /// Adopts the entries whose leases have ended, oldest first.
    async fn adopt(&self, lease: i64) -> Result<(), etcd::Error> {
        let key = self.shared.context.keys.unposted("").into_bytes();
        let all = pb::RangeRequest { range_end: etcd::prefix_end(&key), key, ..Default::default() };
        let mut found = self.shared.client.range(all).await?.kvs;
        found.sort_unstable_by_key(|kv| kv.create_revision);
        for kv in found {
            let value = decode::<Value>(&kv);
            if !self.shared.board.borrow().has_ended(value.lease, kv.mod_revision) {
                continue;
            }
            let events = value.transitions.into_iter().filter_map(Stored::read).collect();
            let entry = Entry::new(String::from_utf8_lossy(&kv.key).into(), lease, events);
            let (compare, success) =
                (vec![compare::mod_revision(kv.key, kv.mod_revision)], vec![entry.put()]);
            let request = pb::TxnRequest { compare, success, failure: Vec::new() };
            let is_adopted = match self.shared.client.txn(request).await {
                Ok(response) => response.succeeded,
                Err(_) if self.shared.has_value(&entry.key, &entry.value).await => true,
                Err(error) => return Err(error),
            };
            if is_adopted {
                info!(count = entry.events.len(), "Posting the last transitions of a lost daemon");
                self.post(entry, Origin::Adopted).await;
            }
        }
        Ok(())
    }
}

/// Deletes an entry once it has been posted, or has waited long enough.
async fn delete(shared: Arc<SharedChecks>, key: String, posted: CancellationToken) {
    _ = timeout(KEPT, posted.cancelled()).await;
    shared.announcer.repeat(key);
}
