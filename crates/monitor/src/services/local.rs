//! The instances of the check table, as a population.

use std::{net::SocketAddr, sync::Arc};

use arcstr::ArcStr;
use tokio_util::task::TaskTracker;

use rollcall_judge::{
    error_rate::Errors,
    incident::{
        Millis, Neighbour, Place, Symptom, Trace,
        sample::{Component, Failure},
    },
    service::State,
};
use rollcall_model::{
    Outcome, Status,
    clock::{self, Timestamp},
    compact::Pairs,
    hash,
    sync::Mutex,
};
use rollcall_probe::{
    Endpoint, Host,
    http::{reported_components, with_plain_message},
};

use super::population::{Population, Subject};
use crate::{
    checks::{ChangeLog, Changes, Check, CheckTable, Definition, InstanceRef, discovered},
    state::Stats,
};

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
        while visit.advance(|instance| look(&Held { instance })) {}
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

    fn change_log(&self) -> Option<&ChangeLog> {
        Some(self.check_table.change_log())
    }

    fn is_incomplete(&self) -> bool {
        !self.unread_sources.is_empty()
    }

    fn is_first_run(&self) -> bool {
        self.check_table.is_first_run()
    }
}

/// An instance that the check table holds, as a subject.
pub struct Held<'a> {
    pub instance: InstanceRef<'a>,
}

impl Subject for Held<'_> {
    fn service(&self) -> ArcStr {
        self.instance.service().shared()
    }

    fn key(&self) -> u64 {
        hash::check(self.instance.service().as_str(), self.instance.id().as_str())
    }

    fn has_passed(&self) -> Option<bool> {
        let checks = self.instance.checks();
        Some(checks.iter().all(|check| check.slot.read_numbers().last_success.is_some()))
    }

    fn as_neighbour(&self) -> Option<Neighbour> {
        let checks = self.instance.checks();
        // A result that is pushed cannot be asked for.
        if checks.iter().all(|check| check.definition.probe.pushed().is_some()) {
            return None;
        }
        let allows_extra_probes = checks.iter().any(|check| {
            check.definition.is_frequent() && check.definition.schedule.pace.confirm_probes > 0
        });
        let last_inconclusive = checks
            .iter()
            .map(|check| check.slot.read_numbers())
            .filter(|stats| matches!(stats.last_outcome, Some(Outcome::Inconclusive(_))))
            .filter_map(|stats| stats.last_started)
            .max();
        Some(Neighbour {
            id: self.instance.id().shared(),
            is_costly: !allows_extra_probes,
            last_inconclusive: last_inconclusive.map(Timestamp::millis),
        })
    }

    fn places(&self) -> Vec<Place> {
        self.instance.checks().iter().flat_map(|check| places(check)).collect()
    }

    fn meta(&self) -> &Pairs {
        self.instance.meta()
    }

    fn tags(&self) -> Vec<ArcStr> {
        self.instance.to_instance().tags.iter().map(|tag| tag.as_str().into()).collect()
    }

    fn state(&self, for_operators: bool) -> State {
        self.instance.contribution(for_operators)
    }

    fn follows_node(&self) -> bool {
        self.instance.failing_node().is_some()
    }

    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>) {
        let host = self.instance.to_instance().endpoint.host;
        // Where a scheduled job runs is not known.
        let is_known = !matches!(host, Host::Ip(ip) if ip.is_unspecified());
        (is_known.then(|| host.to_string().into()), None)
    }

    fn failure(&self) -> Option<Failure> {
        let of = |checks: &[Arc<Check>]| {
            checks.iter().filter_map(|check| failure(check)).reduce(Failure::with)
        };
        let found = of(self.instance.checks()).or_else(|| of(self.instance.failing_node()?))?;
        Some(Failure { instance: self.instance.id().shared(), ..found })
    }

    fn each_check(&self, look: &mut dyn FnMut(ArcStr, State, Millis)) {
        for check in self.instance.checks() {
            let changed = check.slot.read_numbers().changed.unwrap_or_default();
            look(check.definition.id.shared(), check.slot.contribution(true), changed.millis());
        }
    }

    fn last_passed(&self) -> Option<Millis> {
        let mut latest: Option<Timestamp> = None;
        let mut earliest_frequent: Option<Timestamp> = None;
        for check in self.instance.checks() {
            let stats = check.slot.read_numbers();
            if matches!(stats.last_outcome, Some(Outcome::Failure(_))) {
                return None;
            }
            latest = latest.max(stats.last_success);
            // A process that hangs still passes its TCP check, while another waits for its timeout.
            if check.definition.is_frequent()
                && let Some(passed) = stats.last_success
                && earliest_frequent.is_none_or(|earliest| passed < earliest)
            {
                earliest_frequent = Some(passed);
            }
        }
        earliest_frequent.or(latest).map(Timestamp::millis)
    }
}

/// What the last probes of a check have met.
fn places(check: &Check) -> Vec<Place> {
    let Some(Endpoint { host, port }) = check.target.destination() else { return Vec::new() };
    if check.definition.probe.pushed().is_some() {
        return Vec::new();
    }
    let (name, address) = match host {
        Host::Ip(ip) if ip.is_unspecified() => return Vec::new(),
        Host::Ip(ip) => (None, Some(SocketAddr::new(*ip, *port))),
        Host::Name(name) => (Some(name.as_str()), None),
    };
    // The attempts only add the address that a name has led to, and the certificate.
    let may_say_more = name.is_some() || check.slot.read_numbers().chain_expiry.is_some();
    let attempts = if may_say_more { check.slot.attempts() } else { Vec::new() };
    let peer = address.or_else(|| attempts.iter().rev().find_map(|attempt| attempt.peer));
    let certificate = attempts.iter().rev().find_map(|attempt| attempt.certificate.as_deref());
    Place::of_probe(name, peer, certificate).collect()
}

/// About when a critical check failed its first probe: an interval after its last success, unless a tripwire was sooner.
/// `None` if there was a pause after that success, as for maintenance.
fn first_failed(check: &Check, stats: &Stats) -> Option<Timestamp> {
    let Definition { probe, schedule, thresholds, .. } = &*check.definition;
    let critical = stats.changed.filter(|_| probe.pushed().is_none())?;
    let next_probe = stats.last_success?.after(schedule.interval).min(critical);
    let longest = (schedule.interval + schedule.timeout) * thresholds.failures_before_critical();
    (critical.since(next_probe) <= longest).then_some(next_probe)
}

/// How a check fails; `None` unless it is critical.
fn failure(check: &Check) -> Option<Failure> {
    let stats = check.slot.read();
    if stats.status != Status::Critical {
        return None;
    }
    let since = stats.changed.unwrap_or_else(clock::now).millis();
    let is_unconfirmed = !check.slot.is_shared()
        && !check.definition.is_job()
        && (stats.probes == stats.inconclusive || stats.last_outcome == Some(Outcome::Success));
    let last_passed = stats.last_success.map(Timestamp::millis);
    let failure = Failure {
        first_failed: first_failed(check, &stats).map(Timestamp::millis),
        since,
        stamp: since,
        last_passed,
        is_heartbeat: check.definition.probe.pushed().is_some(),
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
    let detail = with_plain_message(stats.detail.as_deref().unwrap_or_default());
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
        components: components.into_iter().map(Component::from).collect(),
        detail,
        ..failure
    })
}
