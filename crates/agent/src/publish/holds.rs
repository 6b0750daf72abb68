//! Feeds the policy that decides what consumers see, and reports its decisions.

use std::{
    cell::RefCell,
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::time::Instant;
use tracing::{info, warn};

use rollcall_definition::consul_type;
use rollcall_judge::{
    Verdict,
    policy::{
        Decision, Evidence, Groups, Held, HeldBy, Input, Policy, damping, guard, survey::Context,
    },
    self_health::{Confidence, SelfHealth},
};
use rollcall_model::{
    Cause, CheckKey, InstanceId, Outcome, Publication, Reason, Status, Transition,
    clock::{self, Timestamp},
    sync::Mutex,
};
use rollcall_monitor::{checks, events::Event, state::Stats};
use rollcall_probe::{Passive, ProbeType};
use rollcall_store::{CheckRef, Tables, row::Check};

use super::census::{Census, zone};
use crate::{
    LocalNode, rows,
    survey::{self, Surveyor},
};

/// The policy that decides what is held back from consumers, with the state it needs.
#[derive(Debug)]
pub struct Holds {
    state: Mutex<State>,
    local: LocalNode,
    scope: Scope,
    /// Whether all clients are on this host, so that no network can keep back their heartbeats.
    has_local_clients: AtomicBool,
    /// When the policy's clock was at [`PAST`].
    began: Instant,
}

/// The instances of which the guard's limits are shares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Those on the node of a check.
    Node,
    /// Those on all nodes.
    Catalog,
}

/// The policy's time at the start. Changes from before the start have times too, up to this long ago.
const PAST: Duration = Duration::from_secs(86_400);

/// The most held checks that are probed ahead of their schedule in one review.
const MAX_OVERDUE: usize = 100;

#[derive(Debug)]
struct State {
    policy: Policy,
    self_health: SelfHealth,
    /// Its part of the gauges of guarded, damped and flapping checks.
    gauged: [i64; 3],
    census: Census,
    surveyor: RefCell<Surveyor>,
}

/// A decision of the policy, to be reported once it has been written.
#[derive(Debug)]
pub struct Report {
    transition: Transition,
    limit: Option<guard::Limit>,
}

/// A check whose status is to be published, with its current row.
#[derive(Debug, Clone, Copy)]
pub struct Candidate<'a> {
    pub check: &'a checks::Check,
    pub stats: &'a Stats,
    pub row: &'a Check,
}

/// How consumers see a check of this daemon.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Standing {
    /// The published status.
    pub published: Verdict,
    /// Why it differs from the observed status, if it is being held.
    pub held: Option<Hold>,
    /// The penalty for flapping: 1000 points for each change, decaying over time.
    pub penalty: f64,
    /// Whether it is flapping.
    pub is_flapping: bool,
}

/// A hold, in wall-clock time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold {
    /// What holds the status.
    pub by: HeldBy,
    /// The limit that was reached, if it is held by the guard.
    pub limit: Option<guard::Limit>,
    /// When the hold began.
    pub since: Timestamp,
    /// When it ends at the latest, provided that the check does not change.
    pub until: Timestamp,
}

impl Holds {
    pub fn new(scope: Scope, local: &LocalNode, self_health: SelfHealth) -> Self {
        let policy = Policy::new(guard::Config::default(), damping::Config::default());
        let (gauged, census, surveyor) = Default::default();
        Self {
            state: Mutex::new(State { policy, self_health, gauged, census, surveyor }),
            local: local.clone(),
            scope,
            has_local_clients: AtomicBool::new(false),
            began: Instant::now(),
        }
    }

    /// Sets the limits of the guard and the damping.
    pub fn configure(&self, guard: guard::Config, damping: damping::Config) {
        self.state.lock().policy.configure(guard, damping);
    }

    pub(crate) fn trust(&self, self_health: SelfHealth) {
        self.state.lock().self_health = self_health;
    }

    /// Whether all clients are on this host. Then a missed heartbeat is published at once, however
    /// many there are: it was not lost on the way.
    pub fn set_local_clients(&self, is_so: bool) {
        self.has_local_clients.store(is_so, Relaxed);
    }

    /// The period within which failures count as simultaneous.
    pub fn window(&self) -> Duration {
        self.state.lock().policy.window()
    }

    /// Counts an instance that any daemon has just published as critical by this row, if that rests on
    /// an observation.
    pub fn count_out(&self, id: InstanceId, tables: &Tables, row: &Check) {
        let is_seen = !row.run.is_empty() && *row.kind != *consul_type(ProbeType::Alias);
        let Some(instance) = tables.instance(&row.node, &row.service).filter(|_| is_seen) else {
            return;
        };
        let Ok(service) = instance.name.clone().try_into() else { return };
        let groups = Groups { service: Some(service), zone: zone(&instance.meta).cloned() };
        self.state.lock().policy.recall(self.now(), [(id, groups)], false);
    }

    /// Stops counting an instance as published critical.
    pub fn discount(&self, id: &InstanceId) {
        self.state.lock().policy.discount(id);
    }

    fn now(&self) -> Duration {
        PAST + self.began.elapsed()
    }

    /// Starts a round of decisions.
    pub fn begin(&self) {
        let state = &mut *self.state.lock();
        state.policy.begin(self.now(), state.self_health.confidence());
        state.surveyor.get_mut().begin();
    }

    /// Held checks to probe now, because only their next result is missing for a decision.
    pub fn overdue(&self) -> Vec<CheckKey> {
        self.state.lock().policy.overdue(self.now(), MAX_OVERDUE)
    }

    /// The checks whose decisions have to be reviewed as time passes.
    pub fn pending(&self) -> Vec<CheckKey> {
        self.state.lock().policy.pending()
    }

    /// Whether no decision has to be reviewed.
    pub(super) fn is_idle(&self) -> bool {
        self.state.lock().policy.is_idle()
    }

    /// Whether nothing should be deregistered for being critical, because observations are
    /// unreliable.
    pub(crate) fn is_unreliable(&self) -> bool {
        let state = self.state.lock();
        state.policy.is_guarding() || state.self_health.confidence() == Confidence::Doubtful
    }

    /// Restores what was published and held back before a restart. Otherwise a restart would allow
    /// more instances to be taken out.
    pub(crate) fn recall(&self, tables: &Tables, node: &str) {
        let mut state = self.state.lock();
        let window = state.policy.window();
        let now = clock::now();
        let is_holding = tables.each_check_on(node).any(rows::is_guarded);
        let outs = tables.each_check_on(node).filter_map(|row| {
            let is_late = is_holding || now.since(row.since()) < window;
            // Maintenance is not an observation, and an alias repeats a check that is counted
            // itself.
            let is_seen = !row.run.is_empty() && *row.kind != *consul_type(ProbeType::Alias);
            let is_out = is_late && is_seen && rows::verdict(row) == Some(Verdict::Critical);
            let instance = row.instance.filter(|_| is_out)?;
            let service = Some(instance.name.clone().try_into().ok()?);
            let groups = Groups { service, zone: zone(&instance.meta).cloned() };
            Some((instance.id.clone().try_into().ok()?, groups))
        });
        state.policy.recall(self.now(), outs, is_holding);
    }

    /// Restores how often checks have changed lately, from the events before a restart. Otherwise a
    /// restart would end all damping.
    pub(crate) fn relive(&self, events: &[Arc<Event>]) {
        let (now, wall) = (self.now(), clock::now());
        let mut state = self.state.lock();
        let mut latest = HashMap::new();
        for Transition { key, from, to, at, cause, .. } in events.iter().map(|e| &e.transition) {
            let Some(then) = now.checked_sub(wall.since(*at)) else { continue };
            let is_observed = matches!(cause, Cause::Probe { .. }) && *from != Status::Unknown;
            let is_critical = *to == Status::Critical;
            // A check that was held back continues from its published status after a restart, and
            // then changes to the observed one again.
            if is_observed
                && is_critical != (*from == Status::Critical)
                && latest.insert(key, is_critical) != Some(is_critical)
            {
                state.policy.relive(then, key, !is_critical, 0);
                state.policy.relive(then, key, is_critical, 1);
            }
        }
        for (key, is_critical) in latest {
            state.policy.relive(now, key, is_critical, 0);
        }
    }

    /// Forgets a check that no longer exists.
    pub fn forget(&self, key: &CheckKey) {
        self.state.lock().policy.forget(self.now(), key);
    }

    /// Forgets instances that no longer exist.
    pub fn forget_instances(&self, is_gone: impl Fn(&InstanceId) -> bool) {
        self.state.lock().policy.bury(is_gone);
    }

    /// Decides what is published for a check, given its current row.
    pub fn decide(
        &self,
        tables: &Tables,
        Candidate { check, stats, row }: Candidate<'_>,
        reports: &mut Vec<Report>,
    ) -> Decision {
        let mut groups = groups(check, row);
        if self.scope == Scope::Catalog {
            // An external node is one among many, not the host of all instances.
            groups.service = Some(check.service.clone());
        }
        let is_withheld = super::forecast::is_withheld(check, stats, row.status);
        let input = Input {
            key: &check.key(),
            place: &groups,
            observed: if is_withheld { Verdict::Passing } else { stats.verdict },
            published: rows::published(row.status),
            flips: check.slot.take_flips(),
            evidence: evidence(check, stats, self.has_local_clients.load(Relaxed)),
            is_out: is_out(tables, row),
        };
        let mut state = self.state.lock();
        let State { policy, census, surveyor, .. } = &mut *state;
        let crowd = || {
            census.crowd(&groups, tables, (self.scope == Scope::Node).then_some(row.node.as_str()))
        };
        let now = self.now();
        let context = Context {
            path: survey::path(check),
            failed_at: survey::failed_at(now, check, stats),
            survey: &|| surveyor.borrow_mut().survey(now, &self.local.check_table),
        };
        let decision = policy.decide_in(now, &input, context, crowd);
        let limit = policy.limit(&check.key());
        reports.extend(decision.told.iter().map(|(what, detail)| Report {
            transition: Transition {
                service: check.service.clone(),
                key: check.key(),
                from: status(input.published),
                to: status(decision.status),
                at: clock::now(),
                cause: Cause::Publication { what: *what, detail: detail.as_str().into() },
            },
            limit,
        }));
        decision
    }

    /// How consumers see a check whose row shows `published`.
    pub(super) fn standing(&self, of: &CheckKey, published: Verdict) -> Standing {
        let now = self.now();
        let standing = self.state.lock().policy.standing(now, of);
        let wall = clock::now().millis();
        let at = |moment: Duration| {
            let ahead = moment.saturating_sub(now).as_millis();
            let ago = now.saturating_sub(moment).as_millis();
            let millis = |time| i64::try_from(time).unwrap_or(i64::MAX);
            Timestamp::from_millis(wall.saturating_add(millis(ahead)).saturating_sub(millis(ago)))
        };
        let wall_held = |held: Held| Hold {
            by: held.by,
            limit: held.limit,
            since: at(held.since),
            until: at(held.until),
        };
        Standing {
            published,
            held: standing.held.map(wall_held),
            penalty: standing.penalty,
            is_flapping: standing.is_flapping,
        }
    }

    /// Reports decisions of the policy as log messages, events and metrics.
    pub fn report(&self, reports: Vec<Report>) {
        for Report { transition, limit } in reports {
            let Cause::Publication { what, detail } = &transition.cause else { continue };
            match what {
                Publication::Held => {
                    let limit = limit.map_or("", guard::Limit::as_str);
                    self.local.metrics.guard_holds.with_label_values(&[limit]).inc();
                    warn!(check = %transition.key, service = %transition.service, limit,
                          detail = &**detail, "Failure held back by the guard");
                }
                Publication::Damped
                | Publication::Released
                | Publication::Flapping
                | Publication::Steady => {
                    info!(check = %transition.key, service = %transition.service,
                          what = %what, detail = &**detail, "Publication");
                }
            }
            self.local.events.push(transition);
        }
        let (state, metrics) = (&mut *self.state.lock(), &self.local.metrics);
        let held = |by: HeldBy| metrics.published_held.with_label_values(&[by.as_str()]);
        let gauges = [held(HeldBy::Guard), held(HeldBy::Damping), metrics.checks_flapping.clone()];
        let counts = state.policy.counts();
        let counts = [counts.guarded, counts.damped, counts.flapping];
        // The holds of a delegate count in the same gauges.
        for ((gauge, count), gauged) in gauges.iter().zip(counts).zip(&mut state.gauged) {
            let count = i64::try_from(count).unwrap_or(i64::MAX);
            gauge.add(count - std::mem::replace(gauged, count));
        }
        metrics.guard_active.set(i64::from(gauges[0].get() > 0));
    }
}

/// The service and zone of a check's instance.
fn groups(check: &checks::Check, row: &Check) -> Groups {
    Groups {
        service: (!row.service.is_empty()).then(|| check.service.clone()),
        zone: zone(&check.meta).cloned(),
    }
}

/// Whether another check of the instance, or of its node, is published as critical.
fn is_out(tables: &Tables, row: &Check) -> bool {
    let is_critical = |other: CheckRef<'_>| {
        rows::published(other.status) == Verdict::Critical && other.id() != *row.id
    };
    let is_of_instance = !row.service.is_empty();
    let itself = !is_of_instance && rows::published(row.status) == Verdict::Critical;
    tables.failing_node_checks(&row.node) > usize::from(itself)
        || (is_of_instance && tables.instance_checks(&row.node, &row.service).any(is_critical))
}

/// The evidence for a check's last result. For pushed results, only silence is observed by this
/// daemon itself, and that of a client on the same host is as good as its word. An alias follows the
/// published status, which has been decided already.
fn evidence(check: &checks::Check, stats: &Stats, has_local_clients: bool) -> Evidence {
    let reason = stats.last_outcome.and_then(Outcome::reason);
    match check.definition.probe.pushed() {
        // It was probed before it got a time to live.
        Some(Passive::Ttl(_)) if stats.last_outcome.is_none() => Evidence::Nothing,
        Some(Passive::Ttl(_)) if reason == Some(Reason::TimeoutResponse) && !has_local_clients => {
            Evidence::Silence
        }
        Some(Passive::Ttl(_) | Passive::Alias(_)) => Evidence::Word,
        None => Evidence::of_last(reason),
    }
}

pub const fn status(verdict: Verdict) -> Status {
    match verdict {
        Verdict::Unknown => Status::Unknown,
        Verdict::Passing => Status::Passing,
        Verdict::Warning => Status::Warning,
        Verdict::Critical => Status::Critical,
    }
}
