//! One Alertmanager, with a queue of its own, so that a dead one does not delay the others.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::alert::{Alert, Labels};
use crate::{
    model::clock,
    runtime::{
        metrics::outbound::Outbound as Metrics,
        outbound::{Client, Error},
    },
    sink::queue::{Overflow, Queue, Receiver},
};

/// How many alerts may wait; beyond that, those about single targets are dropped first.
const CAPACITY: usize = 100_000;

#[derive(Debug)]
pub(super) struct Peer {
    client: Client,
    queue: Queue<Labels, Arc<Alert>>,
    valid_for: Duration,
    is_accepting: AtomicBool,
}

impl Peer {
    pub(super) fn new(client: Client, valid_for: Duration, metrics: &Metrics) -> Self {
        let queue = Queue::new(CAPACITY, Overflow::DropLast, metrics.notifications(client.name()));
        Self { client, queue, valid_for, is_accepting: AtomicBool::new(false) }
    }

    pub(super) fn enqueue(&self, alerts: &[Arc<Alert>]) {
        if !alerts.is_empty() {
            self.queue.extend(alerts.iter().map(|one| (Arc::clone(&one.labels), Arc::clone(one))));
        }
    }

    pub(super) async fn deliver(&self, stop: &CancellationToken) {
        self.queue.deliver(self, stop).await;
    }

    /// Whether it has accepted the last request.
    pub(super) fn is_accepting(&self) -> bool {
        self.is_accepting.load(Relaxed)
    }

    /// Posts an empty list now and then, so that a wrong URL or password shows before the first
    /// outage does.
    pub(super) async fn contact(&self, every: Duration) {
        let mut is_failing = false;
        loop {
            let result = self.send(&[]).await;
            if let Err(error) = &result {
                self.queue.metrics.errors.inc();
                if !is_failing {
                    warn!(receiver = self.name(), %error, "Alertmanager does not take alerts");
                }
            }
            is_failing = result.is_err();
            sleep(every).await;
        }
    }
}

impl Receiver<Arc<Alert>> for Peer {
    const BATCH: usize = 256;

    fn name(&self) -> &str {
        self.client.name()
    }

    async fn send(&self, batch: &[Arc<Alert>]) -> Result<(), Error> {
        self.client.ready().await;
        let expiry = clock::now().after(self.valid_for);
        let alerts: Vec<_> = batch.iter().map(|alert| alert.postable(expiry)).collect();
        let body = serde_json::to_vec(&alerts).expect("maps of strings are JSON");
        let result = self.client.post_json(body).await;
        self.is_accepting.store(result.is_ok(), Relaxed);
        result
    }
}
