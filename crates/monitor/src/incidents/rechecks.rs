//! Makes the probes that the page of a service waits for: of its own instances, of those that share their
//! place, and of its declared dependencies and dependents. Also makes those that show whether a recovery lasts, and
//! whether a failure was one of many.

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use tokio::time::{Instant, sleep};

use rollcall_judge::{
    incident::{Awaited, ServiceFailure, ServiceStates},
    page::{
        Page,
        timing::{PROBE, RECOVERY, TOGETHER, duration, has_passed},
    },
};
use rollcall_model::{
    Outcome, Reason, Status,
    clock::{self, Timestamp},
};

use super::{Incidents, TICK};
use crate::checks::{Check, CheckTable};

/// The shortest time between two probes of a dependency or dependent, however many services fail.
const PAUSE: Duration = Duration::from_secs(10);

/// Follow-ups come at most so many times in an interval. At the default interval, that finds one bad
/// back end of three within half a minute.
const FOLLOW_UPS_PER_INTERVAL: u32 = 10;

/// Most follow-ups of one service in a [`TICK`]. It gets no more for having more instances.
const FOLLOW_UPS_PER_TICK: usize = 2;

/// Most instances at the place of a failure that are probed at a time, and most services whose recovery or errors are.
const MAX_NEIGHBOURS: usize = 100;

/// Most checks of a dependency or dependent that are probed.
const MAX_HEALTHY: usize = 16;

/// Most failing checks of a service that are probed. A verdict that has just tipped needs few recoveries
/// to tip back.
const MAX_FAILING: usize = 100;

/// When extra probes were last asked for, by the name of a service or the id of an instance.
type ProbedAt = HashMap<ArcStr, Instant>;

/// What has had extra probes so recently that it gets no more for the moment.
#[derive(Default)]
struct Recent {
    /// The services whose passing instances were probed because of a failure: their own, or a related service's.
    services: ProbedAt,
    /// The instances at the place of a failure.
    neighbours: ProbedAt,
    /// The services whose recovery is watched.
    recovered: ProbedAt,
    /// The services that get follow-ups.
    undecided: ProbedAt,
}

/// Asks for the probes that each state of the incidents waits for. Never returns.
pub async fn run(incidents: &Incidents, check_table: &CheckTable) {
    let mut changes = incidents.changes();
    let mut before = Arc::<ServiceStates>::default();
    let mut recent = Recent::default();
    loop {
        let pause = recent.pause();
        tokio::select! {
            biased;
            Ok(()) = changes.changed() => {}
            // A probe that says nothing changes nothing, and is made again.
            () = sleep(pause), if recent.may_repeat() => {}
        }
        recent.services.retain(|_, at| at.elapsed() < PAUSE);
        recent.neighbours.retain(|_, at| at.elapsed() < duration(PROBE));
        let services = Arc::clone(&incidents.present().services);
        let mut due = of_recovered(&services, &mut recent.recovered, check_table);
        let follow_ups = of_undecided(incidents, &mut recent.undecided, check_table);
        for (name, ServiceFailure { awaited, .. }) in services.failures() {
            // A page asks for each round of probes by a later moment, so that no round is made twice.
            let last_round = before.failure(name).and_then(|last| last.awaited.failing_since);
            if awaited.failing_since > last_round {
                due.extend(failing_checks(check_table, name));
            }
            recent.add_awaited(name, awaited, check_table, &mut due);
        }
        before = services;
        probe_all(check_table, &follow_ups, &due).await;
    }
}

impl Recent {
    /// Whether probes may fall due again although the incidents do not change.
    fn may_repeat(&self) -> bool {
        !self.neighbours.is_empty() || !self.recovered.is_empty() || !self.undecided.is_empty()
    }

    /// How long to wait before looking for such probes.
    fn pause(&self) -> Duration {
        if self.undecided.is_empty() && self.neighbours.is_empty() { duration(PROBE) } else { TICK }
    }

    /// Adds to `due` the checks that may show the cause or the extent of a service's failure, unless they are recent.
    fn add_awaited(
        &mut self,
        service: &ArcStr,
        awaited: &Awaited,
        check_table: &CheckTable,
        due: &mut Vec<Arc<Check>>,
    ) {
        for id in &awaited.neighbours {
            if self.neighbours.len() < MAX_NEIGHBOURS && !self.neighbours.contains_key(id) {
                self.neighbours.insert(id.clone(), Instant::now());
                due.extend(quickest_checks(check_table, id));
            }
        }
        if awaited.passing && !self.services.contains_key(service) {
            self.services.insert(service.clone(), Instant::now());
            due.extend(passing_checks(check_table, service));
        }
        for related in awaited.dependencies.iter().chain(&awaited.dependents) {
            if let Entry::Vacant(entry) = self.services.entry(related.clone()) {
                entry.insert(Instant::now());
                let healthy =
                    checks_with(check_table, related, &[Status::Passing, Status::Warning]);
                due.extend(healthy.into_iter().take(MAX_HEALTHY));
            }
        }
    }
}

async fn probe_all(check_table: &CheckTable, follow_ups: &[Arc<Check>], rechecks: &[Arc<Check>]) {
    for check in follow_ups {
        check_table.follow_up(&check.key()).await;
    }
    for check in rechecks {
        check_table.recheck(&check.key()).await;
    }
}

/// The checks to probe so that one lucky probe of an overloaded service does not pass for its recovery. That ends with
/// the first failure, so such a service gets only a few more probes in its whole outage.
fn of_recovered(
    services: &ServiceStates,
    probed: &mut ProbedAt,
    check_table: &CheckTable,
) -> Vec<Arc<Check>> {
    probed.retain(|_, at| at.elapsed() < duration(PROBE));
    let now = clock::now().millis();
    let mut due = Vec::new();
    for (name, known) in services.all() {
        let is_watched = matches!(known.page, Page::Closing { .. })
            && !known.is_recovery_in_doubt
            && known.recovered.is_some_and(|at| !has_passed(at, RECOVERY - PROBE, now));
        if is_watched && probed.len() < MAX_NEIGHBOURS && !probed.contains_key(name) {
            probed.insert(name.clone(), Instant::now());
            let passing = passing_checks(check_table, name);
            due.extend(passing.filter(|check| has_rested(check, duration(PROBE))));
        }
    }
    due
}

/// Whether a check's last probe was long enough ago for a further one, if that is asked once in each
/// `period`. A long interval may have been chosen because the target allows no more.
fn has_rested(check: &Check, period: Duration) -> bool {
    let pause = check.definition.schedule.interval / FOLLOW_UPS_PER_INTERVAL;
    let is_nearest = |last| clock::now().since(last) + period / 2 >= pause;
    pause <= period || check.slot.last_started().is_none_or(is_nearest)
}

/// The checks to probe so that errors, and their end, are found in seconds instead of minutes.
fn of_undecided(
    incidents: &Incidents,
    probed: &mut ProbedAt,
    check_table: &CheckTable,
) -> Vec<Arc<Check>> {
    // An agent has few targets of most services, and decides on no page.
    if incidents.is_partial {
        return Vec::new();
    }
    probed.retain(|_, at| at.elapsed() < TICK);
    let mut due = Vec::new();
    for (name, known) in incidents.present().services.all() {
        let is_wanted = known.undecided_check.is_some() || known.is_under_suspicion;
        if !is_wanted || probed.len() >= MAX_NEIGHBOURS || probed.contains_key(name) {
            continue;
        }
        probed.insert(name.clone(), Instant::now());
        let is_meant = |check: &Check| {
            known.is_under_suspicion
                || known.undecided_check.as_deref() == Some(check.definition.id.as_str())
        };
        let mut checks =
            checks_with(check_table, name, &[Status::Passing, Status::Warning, Status::Critical]);
        checks.retain(|check| {
            is_meant(check)
                && allows_extra_probes(check)
                && is_ready(check)
                && has_rested(check, TICK)
        });
        checks.sort_by_cached_key(|check| check.slot.last_started());
        due.extend(checks.into_iter().take(FOLLOW_UPS_PER_TICK));
    }
    due
}

/// Whether a check may get a follow-up. While a failure is being confirmed, or the target has asked for a pause, the
/// schedule knows better. A target that has only just turned critical may have had bad luck.
fn is_ready(check: &Check) -> bool {
    let stats = check.slot.read_numbers();
    let is_recent = |at: Timestamp| !has_passed(at.millis(), TOGETHER, clock::now().millis());
    match stats.last_outcome {
        Some(Outcome::Success) => true,
        Some(Outcome::Failure(_)) => {
            stats.status == Status::Critical && stats.changed.is_some_and(is_recent)
        }
        Some(Outcome::Warning(reason)) => reason == Reason::TimeoutResponse,
        Some(Outcome::Inconclusive(_)) | None => false,
    }
}

/// Whether a check allows extra probes, and is not about to run anyway. A rare one may be costly.
fn allows_extra_probes(check: &Check) -> bool {
    let schedule = &check.definition.schedule;
    check.definition.is_frequent()
        && schedule.pace.confirm_probes > 0
        && schedule.interval > duration(PROBE)
}

/// The critical checks of a service, beginning with the one whose last probe is the oldest.
fn failing_checks(check_table: &CheckTable, service: &str) -> impl Iterator<Item = Arc<Check>> {
    let mut critical = checks_with(check_table, service, &[Status::Critical]);
    critical.sort_by_cached_key(|check| check.slot.last_started());
    critical.into_iter().take(MAX_FAILING)
}

/// Some passing checks of a service that allow extra probes.
fn passing_checks(check_table: &CheckTable, service: &str) -> impl Iterator<Item = Arc<Check>> {
    let all = checks_with(check_table, service, &[Status::Passing, Status::Warning]);
    all.into_iter().filter(|check| allows_extra_probes(check)).take(MAX_HEALTHY)
}

fn checks_with(check_table: &CheckTable, service: &str, statuses: &[Status]) -> Vec<Arc<Check>> {
    let checks = check_table.service(service).into_iter().flat_map(|view| view.checks);
    checks.filter(|check| statuses.contains(&check.slot.status())).collect()
}

/// The frequent checks of an instance, or else any one: a rare check may be costly for its target.
fn quickest_checks(check_table: &CheckTable, instance: &str) -> Vec<Arc<Check>> {
    let mut checks = check_table.instance(instance).map(|view| view.checks).unwrap_or_default();
    checks.retain(|check| check.definition.probe.pushed().is_none());
    checks.sort_by_key(|check| check.definition.schedule.interval);
    let frequent = checks.iter().filter(|check| check.definition.is_frequent()).count();
    checks.truncate(frequent.max(1));
    checks
}
