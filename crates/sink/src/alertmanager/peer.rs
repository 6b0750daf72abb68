//! One Alertmanager, with an outbox of its own, so that a dead one does not delay the others.
//!
//! Its name may have an address for each of several replicas. They share no alerts, so all get every post.

use std::{
    collections::VecDeque,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};
use tracing::warn;

use rollcall_model::{
    clock::{self, Timestamp},
    sync::Mutex,
};
use rollcall_outbound::http::{Client, Error, date};
use rollcall_runtime::metrics::outbound::Outbound as Metrics;

use super::{
    alert::{Alert, Timing},
    orphans::{self, Listed},
    reachability::Reachability,
};
use crate::delivery::{self, Delivery, Notification as _, Receiver};

/// How soon an Alertmanager that has failed is contacted again.
const RETRY: Duration = Duration::from_secs(10);

/// Most ends that are kept for a replica that has missed them.
const MAX_ENDS: usize = 1000;

#[derive(Debug)]
pub(super) struct Peer {
    client: Client,
    pub(super) delivery: Delivery<Alert>,
    timing: Timing,
    is_accepting: AtomicBool,
    reachability: Reachability,
    may_be_cut_off: AtomicBool,
    /// Whether a replica has missed the last post.
    is_partial: AtomicBool,
    /// The latest ends, in the order in which they were posted.
    ends: Mutex<VecDeque<PostedEnd>>,
    /// Wakes [`Self::contact`] ahead of its time.
    contact_due: Notify,
    /// Ends a request that repeats an alert about a shared check.
    withdrawn: Notify,
    /// By how many milliseconds its clock is ahead. It judges `endsAt` by that clock.
    skew_ms: AtomicI64,
}

/// The end of an alert, kept for a replica that may have missed it.
#[derive(Debug)]
struct PostedEnd {
    at: Instant,
    alert: Arc<Alert>,
}

impl Peer {
    pub(super) async fn open(
        client: Client,
        timing: Timing,
        folder: &Path,
        metrics: &Metrics,
    ) -> Self {
        // The name is another if the same URL is listed twice.
        let url = format!("{} {}", client.url(), client.name());
        let file = folder.join(delivery::file_name("alertmanager", &url, 0));
        let delivery =
            Delivery::open(client.name(), file, metrics.notifications(client.name())).await;
        Self {
            client,
            delivery,
            timing,
            is_accepting: false.into(),
            reachability: Reachability::new(),
            may_be_cut_off: false.into(),
            is_partial: false.into(),
            ends: Mutex::default(),
            contact_due: Notify::new(),
            withdrawn: Notify::new(),
            skew_ms: 0.into(),
        }
    }

    /// Whether it has accepted the last request.
    pub(super) fn is_accepting(&self) -> bool {
        self.is_accepting.load(Relaxed)
    }

    /// While this daemon `may_be_cut_off`, drops the repetitions of alerts about shared checks that would
    /// not arrive at once, whether they wait or are under way. Call it after adding alerts.
    pub(super) fn follow_etcd(&self, may_be_cut_off: bool) {
        let was_cut_off = self.may_be_cut_off.swap(may_be_cut_off, Relaxed);
        if may_be_cut_off && !was_cut_off {
            self.contact_due.notify_waiters();
        }
        if may_be_cut_off && !self.reachability.is_reachable() {
            self.delivery.withdraw_repetitions(|alert| alert.is_shared);
            self.withdrawn.notify_waiters();
        }
    }

    /// Returns when a batch has to be given up.
    async fn withdrawal(&self, batch: &[Arc<Alert>]) {
        loop {
            self.withdrawn.notified().await;
            let outbox = self.delivery.outbox();
            let mut firing = batch.iter().filter(|alert| alert.is_shared && !alert.is_end());
            if firing.any(|alert| outbox.has_accepted(&alert.subject())) {
                return;
            }
        }
    }

    /// Posts an empty list now and then, so that a wrong URL, password or clock shows before the
    /// first outage does, and a partition before the next repetition.
    pub(super) async fn contact(&self) {
        let mut is_failing = false;
        loop {
            let result = self.send(&[]).await;
            if let Err(error) = &result {
                self.delivery.metrics.errors.inc();
                if !is_failing {
                    warn!(receiver = self.client.name(), %error, "Alertmanager does not take alerts");
                }
            }
            is_failing = result.is_err();
            let is_missed = is_failing || self.is_partial.load(Relaxed);
            let longest = if is_missed { RETRY } else { Duration::MAX };
            _ = timeout(self.timing.resend_interval.min(longest), self.contact_due.notified())
                .await;
        }
    }

    /// The alerts of hubs that one of its replicas holds, and that nobody has repeated for so long.
    pub(super) async fn orphans(&self, silence: Duration) -> Vec<Listed> {
        let now = Timestamp::from_millis(clock::now().millis() + self.skew_ms.load(Relaxed));
        let answers = self.client.get_from_all(orphans::FILTER).await;
        let lists =
            answers.iter().filter_map(|body| serde_json::from_slice::<Vec<Listed>>(body).ok());
        lists.flatten().filter(|alert| alert.is_orphan(silence, now)).collect()
    }

    /// Sends the ends again that a replica has missed, or it would go on paging. It gets the alerts that fire with
    /// their next repetition.
    fn catch_up(&self, missed_since: Option<Instant>, posted: &[Arc<Alert>]) {
        let mut ends = self.ends.lock();
        if let Some(since) = missed_since {
            let first = ends.partition_point(|end| end.at < since);
            let mut missed: Vec<_> = ends.drain(first..).map(|end| end.alert).collect();
            // An alert that has begun again must not be ended.
            missed.retain(|end| self.delivery.outbox().latest(&end.subject()).is_none());
            self.delivery.extend(missed);
        }
        let new = posted.iter().filter(|alert| alert.is_end() && alert.has_one_sender());
        ends.extend(new.map(|alert| PostedEnd { at: Instant::now(), alert: Arc::clone(alert) }));
        let excess = ends.len().saturating_sub(MAX_ENDS);
        ends.drain(..excess);
    }

    /// Posts once. Returns whether the answer has shown that the times were wrong.
    async fn post(&self, batch: &[Arc<Alert>]) -> Result<bool, Error> {
        self.client.ready().await;
        let sent = clock::now();
        let used = self.skew_ms.load(Relaxed);
        let alerts: Vec<_> = batch
            .iter()
            .map(|alert| alert.postable(sent, alert.valid_for(self.timing), used))
            .collect();
        let body = serde_json::to_vec(&alerts).expect("maps of strings are JSON");
        let posted = self.reachability.observe(self.client.post_json_to_all(body)).await?;
        self.catch_up(posted.missed_since, batch);
        let was_partial = self.is_partial.swap(posted.is_partial, Relaxed);
        if posted.is_partial && !was_partial {
            warn!(receiver = self.client.name(), "A replica of Alertmanager does not take alerts");
            self.contact_due.notify_waiters();
        }
        let Some(date) = date(posted.answer.headers()) else { return Ok(false) };
        let found = skew(used, sent, clock::now(), date);
        if self.skew_ms.swap(found, Relaxed) != found && found != 0 {
            let receiver = self.client.name();
            let ahead_seconds = found / 1000;
            warn!(receiver, ahead_seconds, "Alertmanager's clock differs; alerts get its time");
        }
        Ok(found != used)
    }
}

impl Receiver<Alert> for Peer {
    async fn send(&self, batch: &[Arc<Alert>]) -> Result<(), Error> {
        let posting = async {
            // The alerts had the wrong times for its clock, so they are sent again with the right ones.
            if self.post(batch).await? && !batch.is_empty() {
                self.post(batch).await?;
            }
            Ok(())
        };
        let result = tokio::select! {
            biased;
            // As if nothing had been sent, so that the other alerts of the batch go on at once.
            () = self.withdrawal(batch) => Err(Error::Connect("given up while etcd is away".into())),
            result = posting => result,
        };
        self.is_accepting.store(result.is_ok(), Relaxed);
        result
    }
}

/// By how many milliseconds a server's clock is ahead, if it gave this `date` to a request that was
/// under way between two moments. The `known` value stays as long as it can be true.
fn skew(known: i64, sent: Timestamp, answered: Timestamp, date: Timestamp) -> i64 {
    // A date is cut to whole seconds, and servers renew it only now and then.
    const SLACK_MS: i64 = 1000;
    let least = date.millis() - answered.millis();
    let most = date.millis() + 1000 - sent.millis();
    let can_be = |skew: &i64| (least - SLACK_MS..=most + SLACK_MS).contains(skew);
    // Too little makes an alert end a moment early; too much would delay its resolution.
    [0, known].into_iter().find(can_be).unwrap_or(least)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_differs_only_if_the_time_of_the_request_cannot_explain_its_date() {
        let at = Timestamp::from_seconds;
        for (known, answered, date, expected) in [
            (0, 1000, 1000, 0),
            (0, 1009, 1001, 0),
            (0, 1000, 1300, 300_000),
            (0, 1000, 700, -300_000),
            (300_400, 1000, 1300, 300_400),
            (300_000, 1000, 1000, 0),
        ] {
            assert_eq!(skew(known, at(1000), at(answered), at(date)), expected, "{known} {date}");
        }
    }
}
