//! Posts the changes of checks to a URL.
//!
//! An event is posted as it comes. Besides, what the receiver was told last is compared with the
//! present state, and any difference is posted too. That covers all that has no event: a removed
//! check, a stale one, events that came too fast, and whatever happened around a restart.
//!
//! A committed transition of a shared check has the same `sequence` whichever daemon posts it.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use serde_json::Value;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

mod change;
#[cfg(test)]
mod tests;

use rollcall_model::{
    Cause, CheckId, CheckKey, Outcome, Reason, ServiceName, Status, Transition, clock, pattern,
};
use rollcall_monitor::{
    checks::Check,
    events::{Event, Missed, Subscription},
    posts::{Inbox, Origin, Post, Posts},
};
use rollcall_outbound::http::{Client, Error};
use rollcall_runtime::{cpu::Stopwatch, metrics::outbound::Outbound as Metrics};

pub(super) use self::change::Change;
use self::change::{REMOVED, Subject};
use super::{
    Hook,
    delivery::{Delivery, Receiver},
    observed::{Condition, Evidence, Observed, Snapshot},
};

/// How often the receiver's knowledge is compared with the present state, if either has changed.
const REVIEW_EVERY: Duration = Duration::from_secs(1);

/// That takes at most one part in this many of the time.
const REVIEW_SHARE: u32 = 10;

/// The longest time between two reviews. One in which the process was stopped must not put off the next.
const REVIEW_AT_LATEST: Duration = Duration::from_secs(30);

/// An event of a shared check that is this old may have been overtaken by one of its next owner.
const DELAYED: Duration = Duration::from_secs(3);

/// For how long after lost events a difference of a shared check is taken for one of them.
const AFTER_LOSS: Duration = Duration::from_secs(30);

/// Makes the JSON object of an event.
pub(crate) type Encode = fn(&Event) -> Value;

/// The task of one webhook.
#[derive(Debug)]
pub struct Poster {
    observed: Arc<Observed>,
    /// Patterns of the only services whose changes are posted; all if there are none.
    services: Vec<String>,
    encode: Encode,
    posts: Arc<Posts>,
    delivery: Delivery<Change>,
}

/// What is remembered from one review to the next.
#[derive(Debug, Default)]
struct Review {
    /// What should be posted, if that is still so next time. Until then its event may come.
    differences: BTreeMap<Subject, &'static str>,
    /// Shared checks whose last post may have arrived after a newer one of another daemon.
    late: BTreeSet<Subject>,
    lost_events: Option<Instant>,
    /// Whether something has to be looked at again although nothing changes.
    is_open: bool,
}

/// Where a check is now.
enum Found {
    Here(Arc<Check>, Condition),
    /// Another daemon probes it.
    Elsewhere(Status),
    Gone,
    NotKnownYet,
}

/// The statuses in the catalog, by service.
type Catalog = HashMap<ServiceName, HashMap<(ArcStr, ArcStr), Status>>;

impl Poster {
    /// Continues with the receiver's `file`.
    pub async fn open(
        hook: &Hook,
        (name, metrics): (&str, &Metrics),
        file: PathBuf,
        observed: Arc<Observed>,
        encode: Encode,
    ) -> Self {
        let delivery = Delivery::open(name, file, metrics.notifications(name)).await;
        let posts = observed.cluster.as_ref().map(|cluster| cluster.posts()).unwrap_or_default();
        Self { observed, services: hook.config.services.clone(), encode, posts, delivery }
    }

    pub async fn run(self, client: Client, events: Subscription, stop: CancellationToken) {
        self.run_with(&client, events, &stop).await;
    }

    async fn run_with(
        &self,
        receiver: &impl Receiver<Change>,
        events: Subscription,
        stop: &CancellationToken,
    ) {
        let closed = CancellationToken::new();
        let following = async {
            self.follow(events, stop).await;
            closed.cancel();
        };
        tokio::join!(following, self.delivery.run(receiver, &closed));
    }

    async fn follow(&self, mut events: Subscription, stop: &CancellationToken) {
        let mut review = Review { is_open: true, ..Review::default() };
        let mut inbox = {
            let outbox = self.delivery.outbox();
            review.late.extend(outbox.subjects().filter(|it| outbox.is_waiting(it)).cloned());
            self.posts.subscribe(outbox.serial())
        };
        let mut changes = self.observed.check_table.changes();
        let (mut due, mut survey) = (Instant::now() + REVIEW_EVERY, Arc::default());
        loop {
            tokio::select! {
                Some(event) = events.next() => self.take(event, &mut inbox, &mut review),
                Some(post) = inbox.adopted() => self.take_post(post, &mut review),
                () = sleep_until(due) => {}
                () = stop.cancelled() => {}
            }
            while let Some(event) = events.try_next() {
                self.take(event, &mut inbox, &mut review);
            }
            if stop.is_cancelled() {
                return;
            }
            let began = Instant::now();
            if began < due {
                continue;
            }
            let (stopwatch, snapshot) = (Stopwatch::start(), self.observed.snapshot());
            if review.is_open || changes.are_there() || !Arc::ptr_eq(&survey, &snapshot.survey) {
                changes.look();
                self.review(&mut review, &snapshot);
                survey = snapshot.survey;
            }
            due = began + (stopwatch.stop() * REVIEW_SHARE).clamp(REVIEW_EVERY, REVIEW_AT_LATEST);
        }
    }

    /// Posts a change of the observed status, unless the receiver knows it.
    fn take(&self, event: Result<Arc<Event>, Missed>, inbox: &mut Inbox, review: &mut Review) {
        let Ok(event) = event else {
            (review.lost_events, review.is_open) = (Some(Instant::now()), true);
            return;
        };
        if let Some(post) = inbox.post_of(&event.transition) {
            return self.take_post(post, review);
        }
        let Transition { key, from, to, .. } = &event.transition;
        // A shared check that has left since is one whose id names a node.
        let is_shared = match self.observed.check_table.check(key) {
            Some(check) => check.slot.is_shared(),
            None => self.observed.cluster.is_some() && key.instance.as_str().contains('/'),
        };
        let is_late = is_shared && is_delayed(&event);
        let Some(subject) = self.admit(&event.transition, is_late, review) else { return };
        let posted = self.delivery.outbox().latest(&subject).cloned();
        // Other daemons may have posted about a shared check since this one did.
        if is_shared || posted.as_ref().is_none_or(|posted| posted.to != to.as_str()) {
            let mut body = (self.encode)(&event);
            if let Some(posted) = posted.filter(|posted| !is_shared && posted.to != from.as_str()) {
                body["from"] = posted.to.as_str().into();
            }
            self.delivery.outbox().skip_to(event.sequence.saturating_sub(1));
            self.post(subject, body, is_shared);
        }
    }

    fn take_post(&self, Post { event, origin, pending }: Post, review: &mut Review) {
        let is_late = match origin {
            Origin::Own => is_delayed(&event),
            Origin::Adopted => true,
            Origin::Ceded => return,
        };
        let Some(subject) = self.admit(&event.transition, is_late, review) else { return };
        let mut body = (self.encode)(&event);
        body["sequence"] = event.sequence.into();
        self.delivery.outbox().skip_to(event.sequence.saturating_sub(1));
        let change = Change::known(subject, event.transition.to.as_str().into(), true);
        let change = Change { body: body.to_string(), _pending: Some(pending), ..change };
        self.delivery.extend([Arc::new(change)]);
    }

    /// The subject of a transition, if the receiver is to hear of it. One that `is_late` may have been
    /// overtaken by a post of another daemon.
    fn admit(
        &self,
        transition: &Transition,
        is_late: bool,
        review: &mut Review,
    ) -> Option<Subject> {
        let Transition { service, key, from, to, cause, .. } = transition;
        if !matches!(cause, Cause::Probe { .. } | Cause::Operator { .. }) {
            return None;
        }
        let subject = Subject::new(service, key);
        // What has been announced is followed to its end, also if the filter has changed.
        if self.delivery.outbox().latest(&subject).is_none()
            && (!self.wants(service) || (*from, *to) == (Status::Unknown, Status::Passing))
        {
            return None;
        }
        review.differences.remove(&subject);
        if is_late {
            review.late.insert(subject.clone());
            review.is_open = true;
        } else {
            review.late.remove(&subject);
        }
        Some(subject)
    }

    fn wants(&self, service: &ServiceName) -> bool {
        self.services.is_empty() || pattern::any_matches(&self.services, service.as_str())
    }

    fn post(&self, subject: Subject, mut body: Value, is_shared: bool) {
        // Receivers tell repetitions by it, so a change that has no event needs one of its own.
        let sequence = self.posts.number_after(self.delivery.outbox().serial());
        self.delivery.outbox().skip_to(sequence - 1);
        body["sequence"] = sequence.into();
        let change =
            Change::known(subject, body["to"].as_str().unwrap_or_default().into(), is_shared);
        self.delivery.extend([Arc::new(Change { body: body.to_string(), ..change })]);
    }

    /// Compares all that the receiver knows, or should know, with the present state.
    fn review(&self, review: &mut Review, snapshot: &Snapshot) {
        let mut subjects: BTreeSet<_> = self.delivery.outbox().subjects().cloned().collect();
        let surveyed = snapshot.survey.iter().filter(|(_, check)| self.wants(&check.service));
        subjects.extend(surveyed.map(|(key, check)| Subject::new(&check.service, key)));
        subjects.extend(review.late.iter().cloned());
        review.lost_events.take_if(|at| at.elapsed() > AFTER_LOSS);
        let before = std::mem::take(&mut review.differences);
        review.is_open = snapshot.is_warming_up;
        let mut catalog = Catalog::new();
        for subject in subjects {
            let Some((service, key)) = subject.parse() else { continue };
            let posted = self.delivery.outbox().latest(&subject).cloned();
            let may_be_shared = posted.as_ref().is_none_or(|posted| posted.is_shared);
            let found = self.find((&service, &key), may_be_shared, snapshot, &mut catalog);
            let Some(to) = self.difference(&subject, posted.as_deref(), &found, review) else {
                continue;
            };
            if before.get(&subject) == Some(&to) {
                let from =
                    posted.as_ref().map_or(Status::Passing.as_str(), |posted| posted.to.as_str());
                let mut body = self.describe(service, key, &found);
                (body["from"], body["to"]) = (from.into(), to.into());
                let is_shared = match &found {
                    Found::Here(check, _) => check.slot.is_shared(),
                    Found::Elsewhere(_) | Found::Gone | Found::NotKnownYet => may_be_shared,
                };
                review.late.remove(&subject);
                self.post(subject, body, is_shared);
            } else {
                review.differences.insert(subject, to);
            }
            review.is_open = true;
        }
    }

    fn find(
        &self,
        (service, key): (&ServiceName, &CheckKey),
        may_be_shared: bool,
        snapshot: &Snapshot,
        catalog: &mut Catalog,
    ) -> Found {
        if let Some(check) =
            self.observed.check_table.check(key).filter(|it| it.service == *service)
        {
            let condition = snapshot.condition(&check);
            return Found::Here(check, condition);
        }
        let cluster = self.observed.cluster.as_ref().filter(|_| may_be_shared);
        if !snapshot.is_complete || cluster.is_some_and(|cluster| cluster.is_stale()) {
            return Found::NotKnownYet;
        }
        let Some(cluster) = cluster else { return Found::Gone };
        let statuses = catalog.entry(service.clone()).or_insert_with(|| {
            let all = cluster.of_service(service).into_iter();
            let id = |check: Option<CheckId>| check.map(|it| it.shared());
            all.map(|it| ((it.instance.shared(), id(it.check).unwrap_or_default()), it.status))
                .collect()
        });
        let status = |check| statuses.get(&(key.instance.shared(), check)).copied();
        match status(key.check.shared()).or_else(|| status(ArcStr::new())) {
            Some(Status::Unknown) => Found::NotKnownYet,
            Some(status) => Found::Elsewhere(status),
            None => Found::Gone,
        }
    }

    /// What has to be posted about a check, as its `to`.
    fn difference(
        &self,
        subject: &Subject,
        posted: Option<&Change>,
        found: &Found,
        review: &mut Review,
    ) -> Option<&'static str> {
        let (status, is_here) = match found {
            Found::Here(_, Condition { evidence: Evidence::Awaited, .. }) | Found::NotKnownYet => {
                review.is_open = true;
                return None;
            }
            Found::Gone => {
                review.late.remove(subject);
                return posted.map(|_| REMOVED);
            }
            Found::Here(_, Condition { evidence: Evidence::Overdue, .. }) => {
                (Status::Unknown, true)
            }
            Found::Here(_, condition) => (condition.status, true),
            Found::Elsewhere(status) => (*status, false),
        };
        let known = posted.map_or(Status::Passing.as_str(), |posted| posted.to.as_str());
        let (is_same, is_waiting) =
            (known == status.as_str(), self.delivery.outbox().is_waiting(subject));
        if !is_here && is_waiting {
            review.late.insert(subject.clone());
            review.is_open = true;
        } else if is_same && !is_waiting {
            review.late.remove(subject);
        }
        // The daemon that commits a transition of a shared check posts it, and no other.
        let is_ours = matches!(found, Found::Here(check, _) if !check.slot.is_shared())
            || review.late.contains(subject)
            || (is_here && review.lost_events.is_some())
            || [known, status.as_str()].contains(&Status::Unknown.as_str());
        if is_ours {
            let is_unconfirmed =
                matches!(found, Found::Here(_, Condition { evidence: Evidence::Unconfirmed, .. }));
            review.is_open |= is_unconfirmed || review.late.contains(subject);
            return (!is_same && !is_unconfirmed).then(|| status.as_str());
        }
        if is_waiting {
            review.is_open = true;
        } else if !(is_same && is_here) {
            // Whoever has the check when it is removed has to say so.
            let to = if is_here { status } else { Status::Passing }.as_str().into();
            self.delivery.assume(&Arc::new(Change::known(subject.clone(), to, true)));
        }
        None
    }

    /// The body for a change without an event, with the best evidence that there is.
    fn describe(&self, service: ServiceName, key: CheckKey, found: &Found) -> Value {
        let (mut at, mut last) = (clock::now(), None);
        let (reason, detail) = match found {
            Found::Here(check, Condition { evidence: Evidence::Overdue, status }) => {
                let stats = check.slot.read();
                let is_inconclusive = matches!(stats.last_outcome, Some(Outcome::Inconclusive(_)));
                let reason = if *status == Status::Unknown { "no_result" } else { "stale" };
                (reason, stats.detail.filter(|_| is_inconclusive).map(String::from))
            }
            Found::Here(check, Condition { status: Status::Maintenance, .. }) => {
                let view = self.observed.check_table.instance(check.instance.as_str());
                ("operator", view.and_then(|view| view.maintenance).map(|it| it.to_string()))
            }
            Found::Here(check, _) => {
                let stats = check.slot.read();
                at = stats.changed.unwrap_or(at);
                last = check.slot.attempts().pop().map(|last| (last, stats.streak.len()));
                let reason = stats.last_outcome.and_then(Outcome::reason);
                (reason.map_or("ok", Reason::as_str), stats.detail.map(String::from))
            }
            Found::Elsewhere(_) => ("catalog", Some("another daemon probes the check".to_owned())),
            Found::Gone | Found::NotKnownYet => (REMOVED, None),
        };
        let cause = match last {
            Some((last, consecutive)) => Cause::Probe { observation: last.into(), consecutive },
            None => Cause::Operator { reason: ArcStr::new() },
        };
        let (from, to) = (Status::Unknown, Status::Unknown);
        let transition = Transition { service, key, from, to, at, cause };
        let mut body = (self.encode)(&Event { sequence: 0, transition });
        body["reason"] = reason.into();
        match detail {
            Some(detail) => body["detail"] = detail.into(),
            None => drop(body.as_object_mut().map(|fields| fields.remove("detail"))),
        }
        body
    }
}

fn is_delayed(event: &Event) -> bool {
    clock::now().since(event.transition.at) > DELAYED
}

impl Receiver<Change> for Client {
    async fn send(&self, batch: &[Arc<Change>]) -> Result<(), Error> {
        for change in batch {
            self.post_json(change.body.clone().into_bytes()).await?;
        }
        Ok(())
    }
}
