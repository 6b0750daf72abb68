//! The present state of the checks, as far as receivers are to be told of it.
//!
//! That is the observed status, with two exceptions. A failure from before a restart, or a status from
//! a shared check's former owner, is not news until a probe confirms it. And a check that stays unknown
//! or stale, or that its target keeps throttling, has no event, so a survey of all checks finds it. The survey also finds the `notices`.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;

pub(super) mod notices;

use rollcall_model::{CheckKey, Outcome, Reason, ServiceName, Status, clock};
use rollcall_monitor::{
    authority::Authority,
    blind_spots::Cause,
    checks::{Check, CheckTable},
    cluster::ClusterChecks,
    notices::{Latest, Notices},
    services::STARTUP,
    state::Stats,
};
use rollcall_runtime::{cpu::Stopwatch, housekeeping};

/// How long a check may be unknown or stale before that is told.
const MAX_SILENCE: Duration = Duration::from_secs(60);

/// How long a target may answer nothing but 429 before that is told.
const MAX_THROTTLED: Duration = Duration::from_secs(300);

/// The pause between two surveys.
pub(super) const SURVEY_EVERY: Duration = Duration::from_secs(5);

/// A survey uses at most one part in this many of a CPU.
const SHARE: u32 = 100;

/// The checks that are not simply passing, and whether they have long been without a result.
pub(super) type Survey = BTreeMap<CheckKey, (ServiceName, bool)>;

/// What all receivers are told about.
#[derive(Debug)]
pub struct Observed {
    pub check_table: Arc<CheckTable>,
    pub(super) cluster: Option<Arc<dyn ClusterChecks>>,
    pub(super) authority: Option<Arc<dyn Authority>>,
    /// Whether every source has listed; until then an absent check is not known to be gone.
    is_complete: watch::Sender<bool>,
    survey: watch::Sender<Arc<Survey>>,
    pub(super) notices: watch::Sender<Latest>,
    started: Instant,
}

/// [`Observed`] at one moment.
#[derive(Debug, Default)]
pub(super) struct Snapshot {
    pub(super) survey: Arc<Survey>,
    pub(super) is_warming_up: bool,
    pub(super) is_complete: bool,
    /// Whether what other daemons have found may be out of date.
    pub(super) is_catalog_stale: bool,
}

/// What can be said about a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Condition {
    pub(super) status: Status,
    pub(super) evidence: Evidence,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    Current,
    /// There is no recent result, but one may come at any moment.
    Awaited,
    /// There has been none for too long.
    Overdue,
    /// The check is shared, and another daemon may have seen and told of a later status.
    Unconfirmed,
}

impl Observed {
    pub fn new(check_table: Arc<CheckTable>, cluster: Option<Arc<dyn ClusterChecks>>) -> Self {
        let (is_complete, survey) = (watch::Sender::default(), watch::Sender::default());
        let notices = watch::Sender::default();
        Self {
            check_table,
            cluster,
            authority: None,
            is_complete,
            survey,
            notices,
            started: Instant::now(),
        }
    }

    /// Adds the verdicts and the notices of an authority.
    pub fn with_authority(self, authority: Option<Arc<dyn Authority>>) -> Self {
        Self { authority, ..self }
    }

    /// Has it put its notices into this channel.
    pub fn publishing(self, notices: watch::Sender<Latest>) -> Self {
        Self { notices, ..self }
    }

    /// Whether other daemons probe checks of a service, or that is not known.
    pub(super) fn is_shared(&self, service: &str) -> bool {
        let (Some(cluster), Ok(service)) = (&self.cluster, service.parse()) else { return false };
        cluster.is_stale()
            || cluster.runs_elsewhere(&service)
            || !cluster.of_service(&service).is_empty()
    }

    pub const fn is_in_cluster(&self) -> bool {
        self.cluster.is_some()
    }

    /// Whether all verdicts follow from the daemon's own checks.
    pub(super) const fn is_self_contained(&self) -> bool {
        self.cluster.is_none() && self.authority.is_none()
    }

    /// Says that every source has listed.
    pub fn complete(&self) {
        self.is_complete.send_replace(true);
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        Snapshot {
            survey: Arc::clone(&self.survey.borrow()),
            is_warming_up: self.started.elapsed() < STARTUP,
            is_complete: *self.is_complete.borrow(),
            is_catalog_stale: self.cluster.as_ref().is_some_and(|cluster| cluster.is_stale()),
        }
    }

    /// Surveys all checks until `stop`, and then withdraws the notices. Receivers that start later, as those of a hub
    /// that leads again, would tell of them although they may be over.
    pub async fn survey_until(&self, stop: &CancellationToken) {
        stop.run_until_cancelled(self.survey()).await;
        self.notices.send_replace(None);
    }

    /// Surveys all checks again and again. Never returns.
    pub(super) async fn survey(&self) {
        // With the number of results before, since one may come and go stale between two surveys.
        let mut without_result = HashMap::<(CheckKey, Option<u64>), Instant>::new();
        loop {
            let (mut survey, before) = (Survey::new(), std::mem::take(&mut without_result));
            let (mut found, is_complete) = (Notices::default(), *self.is_complete.borrow());
            let (mut stopwatch, now) = (Stopwatch::start(), clock::now());
            let cut_off = self.check_table.uplink().unchecked();
            for part in self.check_table.walk() {
                for check in part {
                    let stats = check.slot.read_numbers();
                    let mut is_overdue = None;
                    let results = Some(stats.probes - stats.inconclusive);
                    let silence = self.max_silence(&check, &stats).map(|most| (most, results));
                    let throttled =
                        || is_throttled(&check, &stats).then_some((MAX_THROTTLED, None));
                    if let Some((max_silence, results)) = silence.or_else(throttled) {
                        let key = (check.key(), results);
                        let since = before.get(&key).copied().unwrap_or_else(Instant::now);
                        without_result.insert(key, since);
                        is_overdue = Some(since.elapsed() >= max_silence);
                    }
                    let needs_notice =
                        is_overdue.map(|it| it && !cut_off.contains(check.service.as_str()));
                    notices::add(&mut found, (&check, &stats), needs_notice, now);
                    let is_overdue = is_overdue == Some(true);
                    if is_overdue || !matches!(stats.status, Status::Passing | Status::Unknown) {
                        survey.insert(check.key(), (check.service.clone(), is_overdue));
                    }
                }
                stopwatch.rest(SHARE).await;
                stopwatch = Stopwatch::start();
            }
            notices::add_cut(&mut found, cut_off);
            if **self.survey.borrow() != survey {
                self.survey.send_replace(Arc::new(survey));
            }
            let found = match &self.authority {
                Some(authority) => authority.notices().as_deref().cloned(),
                None => is_complete.then_some(found),
            };
            let found = self.with_blind_spots(found).map(Arc::new);
            if *self.notices.borrow() != found {
                self.notices.send_replace(found);
            }
            housekeeping::tick(SURVEY_EVERY).await;
        }
    }

    /// A blind spot does not wait until all checks are known: it may be the reason why they are not.
    fn with_blind_spots(&self, found: Option<Notices>) -> Option<Notices> {
        let is_known = found.is_some();
        let mut notices = found.unwrap_or(Notices { is_incomplete: true, ..Notices::default() });
        self.check_table.blind_spots().add_to(&mut notices);
        // One that was told before a restart takes a moment to show again. The daemons that an authority speaks for have
        // not restarted with it.
        if self.started.elapsed() < STARTUP && self.authority.is_none() {
            notices.lasting.extend([Cause::Abstaining, Cause::Resolver]);
        }
        (is_known || !notices.due.is_empty() || self.notices.borrow().is_some()).then_some(notices)
    }

    /// How long a check may go on without a result; `None` if it has one, or none can be expected.
    fn max_silence(&self, check: &Check, stats: &Stats) -> Option<Duration> {
        // The pods with a grace have alerts of their own.
        if !lacks_result(stats) || self.check_table.graces().has(check) {
            return None;
        }
        // A first heartbeat has its own deadline. After maintenance that begins anew, which must not
        // hide for long that the last one was missed.
        if check.definition.probe.pushed().is_some() {
            return (!stats.streak.is_empty()).then_some(MAX_SILENCE);
        }
        let schedule = &check.definition.schedule;
        Some(match stats.last_outcome {
            Some(Outcome::Inconclusive(_)) => MAX_SILENCE,
            // Probes that say something are on their way to a verdict.
            Some(_) if stats.status == Status::Unknown => return None,
            // Its first probe may be an interval away, also after a restart.
            _ if stats.probes == 0 => {
                MAX_SILENCE + schedule.initial_delay + schedule.interval + schedule.timeout
            }
            Some(_) | None => MAX_SILENCE,
        })
    }
}

/// A critical status never does: no alert ends for lack of results.
fn lacks_result(stats: &Stats) -> bool {
    match stats.status {
        Status::Unknown => true,
        Status::Passing | Status::Warning => stats.stale,
        Status::Critical | Status::Maintenance => false,
    }
}

/// Whether the target has answered 429. It then counts as serving, but says nothing of its health.
fn is_throttled(check: &Check, stats: &Stats) -> bool {
    stats.status == Status::Warning
        && stats.last_outcome == Some(Outcome::Warning(Reason::Status))
        && matches!(check.definition.probe.probe_type().as_str(), "http" | "websocket" | "steps")
}

impl Snapshot {
    fn is_overdue(&self, check: &Check) -> bool {
        self.survey.get(&check.key()).is_some_and(|(_, is_overdue)| *is_overdue)
    }

    /// The same condition for people, to whom a 429 is no result.
    pub(super) fn for_people(&self, check: &Check, condition: Condition) -> Condition {
        let is_warning =
            condition == Condition { status: Status::Warning, evidence: Evidence::Current };
        if !is_warning || !is_throttled(check, &check.slot.read_numbers()) {
            return condition;
        }
        let evidence = if self.is_overdue(check) { Evidence::Overdue } else { Evidence::Awaited };
        Condition { evidence, ..condition }
    }

    pub(super) fn condition(&self, check: &Check) -> Condition {
        let (results, is_inherited) = check.slot.read_with_inheritance();
        // The status of a shared check is the cluster's, and has not waited for this daemon. Nor has a job's.
        let is_new = self.is_warming_up && !check.slot.is_shared() && !check.definition.is_job();
        let is_restored = is_new && results.probes == results.inconclusive;
        let is_unconfirmed =
            is_restored || (is_new && results.last_outcome == Some(Outcome::Success));
        let is_failing = matches!(results.status, Status::Critical | Status::Warning);
        let status = if is_failing && is_unconfirmed { Status::Unknown } else { results.status };
        let evidence = match status {
            _ if lacks_result(&results) && self.is_overdue(check) => Evidence::Overdue,
            Status::Unknown => Evidence::Awaited,
            Status::Passing | Status::Warning | Status::Critical if is_inherited => {
                Evidence::Unconfirmed
            }
            Status::Passing | Status::Warning if results.stale || is_restored => Evidence::Awaited,
            Status::Passing | Status::Warning | Status::Critical | Status::Maintenance => {
                Evidence::Current
            }
        };
        Condition { status, evidence }
    }
}
