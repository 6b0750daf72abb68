//! Takes heartbeats from clients to the [`super::Engine`], and to the disk.

use std::{sync::Arc, time::Duration};

use tokio::{sync::mpsc, time::Instant};

use rollcall_model::CheckKey;
use rollcall_probe::Passive;
use rollcall_store::{WriteError, row::Health};

use super::Heartbeat;
use crate::{
    LocalNode, Reconciler,
    notes::{forget_output, keep_output},
    output,
    publish::Publisher,
    refused::Refused,
    rows::key,
    ttl_clock::TtlClock,
};

/// Most heartbeats that may be queued. Further senders wait until there is room.
const DEPTH: usize = 1024;

/// The way in for pushed results.
#[derive(Debug)]
pub struct Heartbeats {
    local: LocalNode,
    reconciler: Arc<Reconciler>,
    publisher: Arc<Publisher>,
    ttl_clock: Arc<TtlClock>,
    pub(crate) queue: mpsc::Sender<Heartbeat>,
}

impl Heartbeats {
    pub(crate) fn new(
        local: &LocalNode,
        reconciler: &Arc<Reconciler>,
        publisher: &Arc<Publisher>,
        ttl_clock: &Arc<TtlClock>,
    ) -> (Self, mpsc::Receiver<Heartbeat>) {
        let (queue, receiver) = mpsc::channel(DEPTH);
        let (reconciler, publisher) = (Arc::clone(reconciler), Arc::clone(publisher));
        let (local, ttl_clock) = (local.clone(), Arc::clone(ttl_clock));
        (Self { local, reconciler, publisher, ttl_clock, queue }, receiver)
    }

    /// Records a pushed result. Returns once it is on disk.
    pub async fn record(&self, id: &str, status: Health, output: &str) -> Result<(), Refused> {
        self.push(id, Some(status), output).await
    }

    /// Records that a heartbeat has not come when it was due. Returns once that is on disk.
    pub(crate) async fn miss(&self, id: &str, output: &str) -> Result<(), Refused> {
        self.push(id, None, output).await
    }

    async fn push(&self, id: &str, reported: Option<Health>, output: &str) -> Result<(), Refused> {
        let status = reported.unwrap_or(Health::Critical);
        let untimed = || Refused::NoTtl(id.to_owned());
        let (key, service, origin, output) = {
            let tables = self.local.store.read();
            let existing = tables
                .check_ref(&self.local.node, id)
                .filter(|existing| existing.origin.is_local());
            let existing = existing.ok_or_else(|| Refused::UnknownCheck(id.to_owned()))?;
            let output = output::bounded(output, output::max_output(existing));
            (
                key(existing).ok_or_else(untimed)?,
                existing.service().clone(),
                existing.origin,
                output,
            )
        };
        if self.local.check_table.check(&key).is_none() {
            self.reconciler.awake(&service, origin).await;
        }
        let ttl = self.ttl(&key).ok_or_else(untimed)?;
        // The command to run the check must arrive before its heartbeat.
        self.local.check_table.sent().await;
        let (heartbeat, taken) = Heartbeat::new(key.clone(), status, output);
        let heartbeat = Heartbeat { is_missed: reported.is_none(), ..heartbeat };
        let gone = || Refused::UnknownCheck(id.to_owned());
        self.queue.send(heartbeat).await.map_err(|_| gone())?;
        taken.await.map_err(|_| gone())?;
        let is_published = {
            let tables = self.local.store.read();
            tables
                .check_ref(&self.local.node, id)
                .is_none_or(|existing| existing.judged && existing.status == status)
        };
        if !is_published {
            let published = self.publisher.publish_now(vec![key.clone()]).await;
            published.map_err(|(write_error, _)| Refused::Forgettable(write_error))?;
        }
        self.store(id, &key, ttl).await.map_err(Refused::Forgettable)
    }

    /// Takes the hint that the sender of a check's heartbeats is gone. Unless there has been one since
    /// `last`, the check expires within [`super::GRACE`].
    pub fn suspect(&self, id: &str, last: Instant) {
        let Some(key) = self.local.store.read().check_ref(&self.local.node, id).and_then(key)
        else {
            return;
        };
        let hint = Heartbeat { gone_since: Some(last), ..Heartbeat::renewal(key) };
        // If there is no room, the check expires at its usual time.
        drop(self.queue.try_send(hint));
    }

    /// The time to live of a check; `None` if it has none.
    fn ttl(&self, key: &CheckKey) -> Option<Duration> {
        match self.local.check_table.check(key)?.definition.probe.pushed()? {
            Passive::Ttl(ttl) => Some(ttl),
            Passive::Alias(_) => None,
        }
    }

    /// Restarts the time to live of checks that have been registered again.
    pub(crate) async fn renew(&self, ids: &[String]) {
        let keys: Vec<_> = {
            let tables = self.local.store.read();
            ids.iter().filter_map(|id| key(tables.check_ref(&self.local.node, id)?)).collect()
        };
        for key in keys {
            if self.ttl(&key).is_some() {
                // The command to run the check must arrive before its renewal.
                self.local.check_table.sent().await;
                // The channel closes only when the daemon stops.
                drop(self.queue.send(Heartbeat::renewal(key)).await);
            }
        }
    }

    /// Stores a heartbeat: what the check says now, unless its row shows that already, and when it was
    /// heard of, if its time to live is long. Returns once everything this has changed or relied on
    /// is on disk.
    async fn store(&self, id: &str, key: &CheckKey, ttl: Duration) -> Result<(), WriteError> {
        let written = self.local.store.write(|tx| {
            let row = tx.check(&self.local.node, id);
            // Read here, since there may have been later heartbeats.
            let output = self
                .local
                .check_table
                .check(key)
                .and_then(|check| self.publisher.output(&check, &check.slot.read()));
            if let (Some(row), Some(output)) = (row, output) {
                // An equal note may still be on its way to the disk. Replacing it makes this a change
                // of its own, which is waited for.
                forget_output(tx, id);
                if row.text() != output {
                    keep_output(tx, id, &output);
                }
            }
            self.ttl_clock.store(tx, id, ttl);
            Ok(())
        });
        written.await
    }
}
