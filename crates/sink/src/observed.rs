//! The present state of the checks, as far as receivers are to be told of it.
//!
//! That is the observed status, with two exceptions. A failure from before a restart, or a status from
//! a shared check's former owner, is not news until a probe confirms it. And a check that stays unknown
//! or stale, or that its target keeps throttling, has no event, so a `survey` of all checks finds it. The survey also
//! finds the `notices`, and among them the `warnings`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::{sync::watch, time::Instant};

pub(super) mod notices;
mod survey;
mod warnings;

use rollcall_model::{CheckKey, Outcome, Reason, ServiceName, Status};
use rollcall_monitor::{
    authority::Authority,
    checks::{Check, CheckTable},
    cluster::ClusterChecks,
    notices::Latest,
    services::STARTUP,
    state::Stats,
};

/// The pause between two surveys.
pub(super) const SURVEY_EVERY: Duration = Duration::from_secs(5);

/// The checks that are not simply passing.
pub(super) type Survey = BTreeMap<CheckKey, Surveyed>;

/// What a survey has found about one check.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Surveyed {
    pub(super) service: ServiceName,
    /// Whether the check has long been without a result.
    is_overdue: bool,
}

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
        Self {
            check_table,
            cluster,
            authority: None,
            is_complete: watch::Sender::default(),
            survey: watch::Sender::default(),
            notices: watch::Sender::default(),
            started: Instant::now(),
        }
    }

    /// Adds the verdicts and the notices of an authority.
    pub fn with_authority(self, authority: Option<Arc<dyn Authority>>) -> Self {
        Self { authority, ..self }
    }

    /// Sets the channel into which the notices are put.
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

    /// Whether the cluster has a shared check of a service in `warning`.
    fn warns_in_cluster(&self, service: &str) -> bool {
        let (Some(cluster), Ok(service)) = (&self.cluster, service.parse()) else { return false };
        cluster.of_service(&service).iter().any(|check| check.status == Status::Warning)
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
}

/// Whether a check has no present result. A critical one never lacks it: no alert ends for lack of results.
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
        self.survey.get(&check.key()).is_some_and(|surveyed| surveyed.is_overdue)
    }

    /// The condition of a check for people, to whom a 429 is no result.
    pub(super) fn for_people(&self, check: &Check, condition: Condition) -> Condition {
        let is_warning =
            condition == Condition { status: Status::Warning, evidence: Evidence::Current };
        if !is_warning || !is_throttled(check, &check.slot.read_numbers()) {
            return condition;
        }
        let evidence = if self.is_overdue(check) { Evidence::Overdue } else { Evidence::Awaited };
        Condition { evidence, ..condition }
    }

    /// The status of a check as receivers may be told it, and what that rests on.
    pub(super) fn condition(&self, check: &Check) -> Condition {
        let (results, is_inherited) = check.slot.read_with_inheritance();
        // The status of a shared check is the cluster's, and has not waited for this daemon. Nor has a job's.
        let is_new = self.is_warming_up && !check.slot.is_shared() && !check.definition.is_job();
        let is_restored = is_new && results.probes == results.inconclusive;
        // A failure from before a restart is not news until a probe confirms it.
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
