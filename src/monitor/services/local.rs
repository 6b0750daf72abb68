//! The instances of the check table, as a population.

use std::sync::Arc;

use arcstr::ArcStr;
use tokio_util::task::TaskTracker;

use super::population::{Population, Subject};
use crate::{
    judge::{
        error_rate::Errors,
        incident::{Millis, sample::Failure},
        service::State,
    },
    model::{
        Outcome, Status,
        clock::{self, Timestamp},
        compact::Pairs,
        hash,
        sync::Mutex,
    },
    monitor::checks::{Changes, Check, CheckTable, InstanceRef, discovered},
    probe::http::reported_components,
};

/// The instances that this daemon checks.
#[derive(Debug)]
pub(crate) struct Local {
    pub(super) check_table: Arc<CheckTable>,
    changes: Mutex<Changes>,
    unread_sources: TaskTracker,
}

impl Local {
    pub(crate) fn new(check_table: Arc<CheckTable>) -> Self {
        let changes = Mutex::new(check_table.changes());
        Self { check_table, changes, unread_sources: TaskTracker::new() }
    }

    /// Makes it incomplete while there is a token for a source that has not been read.
    pub(crate) fn awaiting(self, unread_sources: TaskTracker) -> Self {
        Self { unread_sources, ..self }
    }
}

impl Population for Local {
    fn begin_sample(&self) {
        self.changes.lock().look();
    }

    fn each(&self, look: &mut dyn FnMut(&dyn Subject)) {
        let mut visit = self.check_table.visit();
        while visit.advance(|instance| look(&Held(instance))) {}
    }

    fn has_changed(&self) -> bool {
        self.changes.lock().are_there()
    }

    fn changes(&self) -> Option<Changes> {
        Some(self.check_table.changes())
    }

    fn errors(&self, earlier: &[Errors]) -> Vec<Errors> {
        self.check_table.errors(earlier)
    }

    fn is_incomplete(&self) -> bool {
        !self.unread_sources.is_empty()
    }

    fn is_first_run(&self) -> bool {
        self.check_table.is_first_run()
    }
}

pub(crate) struct Held<'a>(pub(crate) InstanceRef<'a>);

impl Subject for Held<'_> {
    fn service(&self) -> ArcStr {
        self.0.service().shared()
    }

    fn key(&self) -> u64 {
        hash::check(self.0.service().as_str(), self.0.id().as_str())
    }

    fn has_passed(&self) -> Option<bool> {
        Some(self.0.checks().iter().all(|it| it.slot.read_numbers().last_success.is_some()))
    }

    fn probed_id(&self) -> Option<ArcStr> {
        let is_probed = self.0.checks().iter().any(|it| it.definition.probe.pushed().is_none());
        is_probed.then(|| self.0.id().shared())
    }

    fn meta(&self) -> &Pairs {
        self.0.meta()
    }

    fn tags(&self) -> Vec<ArcStr> {
        self.0.to_instance().tags.iter().map(|tag| tag.as_str().into()).collect()
    }

    fn state(&self, for_operators: bool) -> State {
        self.0.contribution(for_operators)
    }

    fn follows_node(&self) -> bool {
        self.0.failing_node().is_some()
    }

    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>) {
        let host = self.0.to_instance().endpoint.host;
        // Where a scheduled job runs is not known.
        let is_known = !matches!(host, crate::probe::Host::Ip(ip) if ip.is_unspecified());
        (is_known.then(|| host.to_string().into()), None)
    }

    fn failure(&self) -> Option<Failure> {
        let of = |all: &[Arc<Check>]| all.iter().filter_map(|it| failure(it)).reduce(Failure::with);
        let found = of(self.0.checks()).or_else(|| of(self.0.failing_node()?))?;
        Some(Failure { instance: self.0.id().shared(), ..found })
    }

    fn each_check(&self, look: &mut dyn FnMut(ArcStr, State, Millis)) {
        for check in self.0.checks() {
            let changed = check.slot.read_numbers().changed.unwrap_or_default();
            look(check.definition.id.shared(), check.slot.contribution(true), changed.millis());
        }
    }

    fn last_passed(&self) -> Option<Millis> {
        let (mut latest, mut earliest) = (None, None);
        for check in self.0.checks() {
            let stats = check.slot.read_numbers();
            if matches!(stats.last_outcome, Some(Outcome::Failure(_))) {
                return None;
            }
            latest = latest.max(stats.last_success);
            // A process that hangs still passes its TCP check, while another waits for its timeout.
            if check.definition.is_frequent() {
                earliest = earliest.into_iter().chain(stats.last_success).min();
            }
        }
        earliest.or(latest).map(Timestamp::millis)
    }
}

fn failure(check: &Check) -> Option<Failure> {
    let stats = Some(check.slot.read()).filter(|stats| stats.status == Status::Critical)?;
    let since = stats.changed.unwrap_or_else(clock::now).millis();
    let is_unconfirmed = !check.slot.is_shared()
        && !check.definition.is_job()
        && (stats.probes == stats.inconclusive || stats.last_outcome == Some(Outcome::Success));
    let last_passed = stats.last_success.map(Timestamp::millis);
    let failure = Failure {
        since,
        stamp: since,
        last_passed,
        is_unconfirmed,
        is_left_to_hub: discovered::is_reported(&check.meta)
            || discovered::is_left_to_hub(&check.meta, check.definition.id.as_str()),
        ..Failure::default()
    };
    let Some(Outcome::Failure(reason)) = stats.last_outcome else {
        let is_recovering =
            matches!(stats.last_outcome, Some(Outcome::Success | Outcome::Warning(_)));
        return Some(Failure { is_undescribed: true, is_recovering, ..failure });
    };
    let detail = stats.detail.map(String::from).unwrap_or_default();
    let probe = &check.definition.probe;
    Some(Failure {
        last_failed: stats.last_started.map(Timestamp::millis),
        last_report: last_passed.filter(|_| stats.streak.failures() == 1),
        // A heartbeat has no reason but its output.
        reason: probe.pushed().is_none().then_some(reason),
        components: reported_components(probe.probe_type().as_str(), &detail),
        detail,
        ..failure
    })
}
