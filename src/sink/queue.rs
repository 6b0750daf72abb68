//! The notifications that wait for one receiver, and their delivery.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::runtime::{
    metrics::{outbound::Notifications, set_count},
    outbound::Error,
};

/// The pause after a delivery has failed with all its retries.
const PAUSE: Duration = Duration::from_secs(1);

/// How long a daemon that stops goes on delivering.
const DRAIN: Duration = Duration::from_secs(1);

/// Which end of a full queue gives way.
#[derive(Debug, Clone, Copy)]
pub(super) enum Overflow {
    DropFirst,
    DropLast,
}

/// Takes notifications.
pub(super) trait Receiver<V>: Sync {
    /// Maximum number of notifications in one request.
    const BATCH: usize;

    fn name(&self) -> &str;

    fn send(&self, batch: &[V]) -> impl Future<Output = Result<(), Error>> + Send;
}

/// Notifications in the order of their keys. A later one replaces one with the same key.
#[derive(Debug)]
pub(super) struct Queue<K, V> {
    waiting: Mutex<BTreeMap<K, V>>,
    capacity: usize,
    overflow: Overflow,
    filled: Notify,
    pub(super) metrics: Notifications,
}

impl<K: Ord, V> Queue<K, V> {
    pub(super) fn new(capacity: usize, overflow: Overflow, metrics: Notifications) -> Self {
        set_count(&metrics.queue_capacity, capacity);
        Self { waiting: Mutex::default(), capacity, overflow, filled: Notify::new(), metrics }
    }

    /// Adds notifications all at once, so that they can travel together.
    pub(super) fn extend(&self, notifications: impl IntoIterator<Item = (K, V)>) {
        self.change(|waiting| waiting.extend(notifications));
        self.filled.notify_one();
    }

    /// Delivers until `stop`, and a moment longer for what is left.
    pub(super) async fn deliver<R: Receiver<V>>(&self, receiver: &R, stop: &CancellationToken) {
        let delivering = async {
            let mut is_failing = false;
            loop {
                match self.deliver_batch(receiver).await {
                    None if stop.is_cancelled() => return,
                    None => drop(stop.run_until_cancelled(self.filled.notified()).await),
                    Some(Ok(())) if is_failing => {
                        info!(receiver = receiver.name(), "Notifications are delivered again");
                        is_failing = false;
                    }
                    Some(Ok(())) => {}
                    Some(Err(error)) => {
                        if !std::mem::replace(&mut is_failing, true) {
                            warn!(receiver = receiver.name(), %error, "Cannot deliver notifications");
                        }
                        if error.is_transient() {
                            sleep(PAUSE).await;
                        }
                    }
                }
            }
        };
        let mut delivering = std::pin::pin!(delivering);
        if stop.run_until_cancelled(&mut delivering).await.is_none() {
            drop(timeout(DRAIN, delivering).await);
        }
    }

    /// Sends the first notifications, if there are any. What the receiver refuses is dropped; what
    /// it may take later is kept.
    async fn deliver_batch<R: Receiver<V>>(&self, receiver: &R) -> Option<Result<(), Error>> {
        let (keys, batch): (Vec<K>, Vec<V>) = self
            .change(|waiting| std::iter::from_fn(|| waiting.pop_first()).take(R::BATCH).unzip());
        if batch.is_empty() {
            return None;
        }
        let (started, count) = (Instant::now(), batch.len() as u64);
        let result = receiver.send(&batch).await;
        match &result {
            Ok(()) => {
                self.metrics.sent.inc_by(count);
                self.metrics.latency.observe(started.elapsed().as_secs_f64());
            }
            Err(error) if error.is_transient() => {
                self.metrics.errors.inc_by(count);
                self.change(|waiting| {
                    for (key, notification) in keys.into_iter().zip(batch) {
                        waiting.entry(key).or_insert(notification);
                    }
                });
            }
            Err(_) => {
                self.metrics.errors.inc_by(count);
                self.metrics.dropped.inc_by(count);
            }
        }
        Some(result)
    }

    fn change<T>(&self, change: impl FnOnce(&mut BTreeMap<K, V>) -> T) -> T {
        let mut waiting = self.waiting();
        let result = change(&mut waiting);
        while waiting.len() > self.capacity {
            match self.overflow {
                Overflow::DropFirst => waiting.pop_first(),
                Overflow::DropLast => waiting.pop_last(),
            };
            self.metrics.dropped.inc();
        }
        set_count(&self.metrics.queue_length, waiting.len());
        result
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<K, V>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use http::StatusCode;

    use super::*;
    use crate::runtime::metrics::{Daemon, outbound::Outbound};

    /// Takes 100 ms for a batch; fails with the given statuses, then accepts.
    #[derive(Default)]
    struct Fake {
        failures: Mutex<VecDeque<u16>>,
        accepted: Mutex<Vec<String>>,
    }

    impl Receiver<char> for Fake {
        const BATCH: usize = 2;

        fn name(&self) -> &'static str {
            "fake"
        }

        async fn send(&self, batch: &[char]) -> Result<(), Error> {
            sleep(Duration::from_millis(100)).await;
            if let Some(code) = self.failures.lock().unwrap().pop_front() {
                let status = StatusCode::from_u16(code).unwrap();
                return Err(Error::Status { status, retry_after: None });
            }
            self.accepted.lock().unwrap().push(batch.iter().collect());
            Ok(())
        }
    }

    fn queue(overflow: Overflow) -> Queue<u8, char> {
        let queue = Queue::new(3, overflow, Outbound::register(&Daemon::new()).notifications("a"));
        queue.extend([(1, 'a'), (2, 'b'), (3, 'c')]);
        queue
    }

    /// The batches accepted within ten seconds, if `later` arrives during the first request.
    async fn delivered(
        queue: &Queue<u8, char>,
        failures: &[u16],
        later: (u8, char),
    ) -> Vec<String> {
        let fake = Fake { failures: Mutex::new(failures.to_vec().into()), ..Fake::default() };
        let stop = CancellationToken::new();
        tokio::join!(queue.deliver(&fake, &stop), async {
            sleep(Duration::from_millis(50)).await;
            queue.extend([later]);
            sleep(Duration::from_secs(10)).await;
            stop.cancel();
        });
        fake.accepted.into_inner().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn what_failed_is_sent_again_in_order_unless_it_has_been_replaced() {
        let queue = queue(Overflow::DropFirst);
        assert_eq!(delivered(&queue, &[503, 503], (1, 'A')).await, ["Ab", "c"]);
        let metrics = &queue.metrics;
        assert_eq!((metrics.sent.get(), metrics.errors.get(), metrics.dropped.get()), (3, 4, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_refused_does_not_block_the_rest() {
        let queue = queue(Overflow::DropFirst);
        assert_eq!(delivered(&queue, &[400], (4, 'd')).await, ["cd"]);
        assert_eq!(queue.metrics.dropped.get(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_queue_gives_way_at_one_end() {
        for (overflow, kept) in [(Overflow::DropFirst, "bcd"), (Overflow::DropLast, "abc")] {
            let queue = queue(overflow);
            assert_eq!(delivered(&queue, &[503], (4, 'd')).await.concat(), kept);
            assert_eq!(queue.metrics.dropped.get(), 1);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_delivers_what_is_left_but_does_not_wait_for_a_dead_receiver() {
        let stop = CancellationToken::new();
        stop.cancel();
        let fake = Fake::default();
        queue(Overflow::DropFirst).deliver(&fake, &stop).await;
        assert_eq!(*fake.accepted.lock().unwrap(), ["ab", "c"]);
        let dead = Fake { failures: Mutex::new([503; 100].into()), ..Fake::default() };
        let start = Instant::now();
        queue(Overflow::DropFirst).deliver(&dead, &stop).await;
        assert_eq!(start.elapsed(), DRAIN);
    }
}
