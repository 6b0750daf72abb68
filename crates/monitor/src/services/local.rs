//! The instances of the check table, as a population.

use std::{net::SocketAddr, sync::Arc};

use arcstr::ArcStr;
use tokio_util::task::TaskTracker;

use rollcall_judge::{
    error_rate::Errors,
    incident::{Millis, Neighbour, Place, Symptom, Trace, sample::Failure},
    service::State,
};
use rollcall_model::{
    Outcome, Status,
    clock::{self, Timestamp},
    compact::Pairs,
    hash,
    sync::Mutex,
};
use rollcall_probe::{Endpoint, Host, http::reported_components};

use super::population::{Population, Subject};
use crate::checks::{Changes, Check, CheckTable, InstanceRef, discovered};

/// The instances that this daemon checks.
#[derive(Debug)]
pub struct Local {
    pub(super) check_table: Arc<CheckTable>,
    changes: Mutex<Changes>,
    unread_sources: TaskTracker,
}

impl Local {
    pub fn new(check_table: Arc<CheckTable>) -> Self {
        let changes = Mutex::new(check_table.changes());
        Self { check_table, changes, unread_sources: TaskTracker::new() }
    }

    /// Makes it incomplete while there is a token for a source that has not been read.
    pub fn awaiting(self, unread_sources: TaskTracker) -> Self {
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

pub struct Held<'a>(pub InstanceRef<'a>);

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

    fn as_neighbour(&self) -> Option<Neighbour> {
        let mut all = self.0.checks().iter().map(|it| &it.definition);
        all.clone().find(|it| it.probe.pushed().is_none())?;
        let is_costly = !all.any(|it| it.is_frequent() && it.schedule.pace.confirm_probes > 0);
        let results = self.0.checks().iter().map(|it| it.slot.read_numbers());
        let void = results.filter(|it| matches!(it.last_outcome, Some(Outcome::Inconclusive(_))));
        let last_inconclusive = void.filter_map(|it| it.last_started).max().map(Timestamp::millis);
        Some(Neighbour { id: self.0.id().shared(), is_costly, last_inconclusive })
    }

    fn places(&self) -> Vec<Place> {
        self.0.checks().iter().flat_map(|it| places(it)).collect()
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
        let is_known = !matches!(host, Host::Ip(ip) if ip.is_unspecified());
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

/// What the last probes of a check have met.
fn places(check: &Check) -> Vec<Place> {
    let Some(Endpoint { host, port }) = check.target.destination() else { return Vec::new() };
    let (name, address) = match host {
        _ if check.definition.probe.pushed().is_some() => return Vec::new(),
        Host::Ip(ip) if ip.is_unspecified() => return Vec::new(),
        Host::Ip(ip) => (None, Some(SocketAddr::new(*ip, *port))),
        Host::Name(name) => (Some(name.as_str()), None),
    };
    let may_say_more = name.is_some() || check.slot.read_numbers().chain_expiry.is_some();
    let attempts = if may_say_more { check.slot.attempts() } else { Vec::new() };
    let peer = address.or_else(|| attempts.iter().rev().find_map(|it| it.peer));
    let certificate = attempts.iter().rev().find_map(|it| it.certificate.as_deref());
    Place::of_probe(name, peer, certificate).collect()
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
    // A heartbeat has no reason but its output.
    let reason = probe.pushed().is_none().then_some(reason);
    let components = reported_components(probe.probe_type().as_str(), &detail);
    let mut symptom = Symptom::of(reason, stats.answer, !components.is_empty());
    if symptom == Symptom::Certificate && stats.chain_expiry.is_some_and(|at| at <= clock::now()) {
        symptom = Symptom::Expiry;
    }
    Some(Failure {
        trace: reason.map(|_| Trace { symptom, places: places(check), since }),
        last_failed: stats.last_started.map(Timestamp::millis),
        last_report: last_passed.filter(|_| stats.streak.failures() == 1),
        reason,
        components,
        detail,
        ..failure
    })
}
