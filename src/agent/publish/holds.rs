//! Feeds the policy that decides what consumers see, and reports its decisions.

use std::{
    cell::RefCell,
    collections::HashMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::time::Instant;
use tracing::{info, warn};

use super::{
    Publisher,
    census::{Census, zone},
};
use crate::{
    agent::{
        key, rows,
        survey::{self, Surveyor},
    },
    definition::type_word,
    judge::{
        Verdict,
        policy::{
            Decision, Evidence, Groups, Held, HeldBy, Input, Policy, damping, guard,
            survey::Context,
        },
        self_health::{Confidence, SelfHealth},
    },
    model::{
        Cause, CheckKey, InstanceId, Outcome, Publication, Reason, Status, Transition,
        clock::{self, Timestamp},
    },
    monitor::{
        checks::{self, CheckTable},
        events::Event,
        state::Stats,
    },
    probe::{Passive, Protocol},
    store::{CheckRef, Tables, row::Check},
};

/// The policy that decides what is held back from consumers, with the state it needs.
#[derive(Debug)]
pub(in crate::agent) struct Holds {
    state: Mutex<State>,
    self_health: SelfHealth,
    /// Whether all clients are on this host, so that no network can keep back their heartbeats.
    has_local_clients: AtomicBool,
    /// When the policy's clock was at [`PAST`].
    began: Instant,
    /// Whether it decides on shared checks, for which the instances of all nodes count.
    is_of_cluster: bool,
}

/// The policy's time at the start. Changes from before the start have times too, up to this long ago.
const PAST: Duration = Duration::from_secs(86_400);

/// The most held checks that are probed ahead of their schedule in one review.
const MAX_OVERDUE: usize = 100;

#[derive(Debug)]
pub(super) struct State {
    policy: Policy,
    census: Census,
    surveyor: RefCell<Surveyor>,
}

/// A decision of the policy, to be reported once it has been written.
#[derive(Debug)]
pub(in crate::agent) struct Report {
    transition: Transition,
    limit: Option<guard::Limit>,
}

/// A check whose status is to be published, with its current row.
#[derive(Debug, Clone, Copy)]
pub(in crate::agent) struct Candidate<'a> {
    pub(in crate::agent) check: &'a checks::Check,
    pub(in crate::agent) stats: &'a Stats,
    pub(in crate::agent) row: &'a Check,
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

impl Default for Holds {
    fn default() -> Self {
        let policy = Policy::new(guard::Config::default(), damping::Config::default());
        Self {
            state: Mutex::new(State {
                policy,
                census: Census::default(),
                surveyor: RefCell::default(),
            }),
            self_health: SelfHealth::default(),
            has_local_clients: AtomicBool::new(false),
            began: Instant::now(),
            is_of_cluster: false,
        }
    }
}

impl Holds {
    pub(in crate::agent) fn of_cluster(self) -> Self {
        Self { is_of_cluster: true, ..self }
    }

    pub(in crate::agent) const fn self_health(&self) -> &SelfHealth {
        &self.self_health
    }

    /// The period within which failures count as simultaneous.
    pub(in crate::agent) fn window(&self) -> Duration {
        self.lock().policy.window()
    }

    /// Counts an instance that any daemon has just published as critical by this row, if that rests on
    /// an observation.
    pub(in crate::agent) fn count_out(&self, id: InstanceId, tables: &Tables, row: &Check) {
        let is_seen = !row.run.is_empty() && *row.kind != *type_word(Protocol::Alias);
        let Some(instance) = tables.instance(&row.node, &row.service).filter(|_| is_seen) else {
            return;
        };
        let Ok(service) = instance.name.clone().try_into() else { return };
        let groups = Groups { service: Some(service), zone: zone(&instance.meta).cloned() };
        self.lock().policy.recall(self.now(), [(id, groups)], false);
    }

    /// Stops counting an instance as published critical.
    pub(in crate::agent) fn discount(&self, id: &InstanceId) {
        self.lock().policy.discount(id);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Duration {
        PAST + self.began.elapsed()
    }

    /// Starts a round of decisions.
    pub(in crate::agent) fn begin(&self) {
        let mut state = self.lock();
        state.policy.begin(self.now(), self.self_health.confidence());
        state.surveyor.get_mut().begin();
    }

    /// Held checks to probe now, because only their next result is missing for a decision.
    pub(in crate::agent) fn overdue(&self) -> Vec<CheckKey> {
        self.lock().policy.overdue(self.now(), MAX_OVERDUE)
    }

    /// The checks whose decisions have to be reviewed as time passes.
    pub(in crate::agent) fn pending(&self) -> Vec<CheckKey> {
        self.lock().policy.pending()
    }

    /// Whether no decision has to be reviewed.
    pub(super) fn is_idle(&self) -> bool {
        self.lock().policy.is_idle()
    }

    /// Whether nothing should be deregistered for being critical, because observations are
    /// unreliable.
    pub(in crate::agent) fn is_unreliable(&self) -> bool {
        self.lock().policy.is_guarding() || self.self_health.confidence() == Confidence::Doubtful
    }

    /// Restores what was published and held back before a restart. Otherwise a restart would allow
    /// more instances to be taken out.
    pub(in crate::agent) fn recall(&self, tables: &Tables, node: &str) {
        let mut state = self.lock();
        let window = state.policy.window();
        let now = clock::now();
        let is_holding = tables.each_check_on(node).any(rows::is_guarded);
        let outs = tables.each_check_on(node).filter_map(|row| {
            let is_late = is_holding || now.since(row.since()) < window;
            // Maintenance is not an observation, and an alias repeats a check that is counted
            // itself.
            let is_seen = !row.run.is_empty() && *row.kind != *type_word(Protocol::Alias);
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
    pub(in crate::agent) fn relive(&self, events: &[Arc<Event>]) {
        let (now, wall) = (self.now(), clock::now());
        let mut state = self.lock();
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
    pub(in crate::agent) fn forget(&self, key: &CheckKey) {
        self.lock().policy.forget(self.now(), key);
    }

    /// Forgets instances that no longer exist.
    pub(in crate::agent) fn forget_instances(&self, is_gone: impl Fn(&InstanceId) -> bool) {
        self.lock().policy.bury(is_gone);
    }

    /// Decides what is published for a check, given its current row.
    pub(in crate::agent) fn decide(
        &self,
        tables: &Tables,
        check_table: &CheckTable,
        Candidate { check, stats, row }: Candidate<'_>,
        reports: &mut Vec<Report>,
    ) -> Decision {
        let mut groups = groups(check, row);
        if self.is_of_cluster {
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
        let mut state = self.lock();
        let State { policy, census, surveyor } = &mut *state;
        let crowd =
            || census.crowd(&groups, tables, (!self.is_of_cluster).then_some(row.node.as_str()));
        let now = self.now();
        let context = Context {
            path: survey::path(check),
            failed_at: survey::failed_at(now, check, stats),
            survey: &|| surveyor.borrow_mut().survey(now, check_table),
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
}

impl Publisher {
    /// Sets the limits of the guard and the damping.
    pub(in crate::agent) fn configure_holds(&self, guard: guard::Config, damping: damping::Config) {
        self.shared_holds.lock().policy.configure(guard.clone(), damping.clone());
        self.holds.lock().policy.configure(guard, damping);
    }

    /// Whether all clients are on this host. Then a missed heartbeat is published at once, however
    /// many there are: it was not lost on the way.
    pub(in crate::agent) fn set_local_clients(&self, is_so: bool) {
        self.holds.has_local_clients.store(is_so, Relaxed);
    }

    /// How consumers see all checks that are held back or flapping.
    pub(in crate::agent) fn standings(&self) -> HashMap<CheckKey, Standing> {
        let keys = self.holds.pending().into_iter().chain(self.shared_holds.pending());
        keys.filter_map(|key| Some((key.clone(), self.standing(&key)?))).collect()
    }

    /// How consumers see a check; `None` if there is no such check.
    pub(in crate::agent) fn standing(&self, of: &CheckKey) -> Option<Standing> {
        let check = self.check_table.check(of)?;
        let holds = if check.slot.is_shared() { &self.shared_holds } else { &self.holds };
        let published = if let Some(row) = self.shared_row(&check) {
            rows::published(row.status)
        } else {
            let tables = self.store.read();
            let row = tables.check_ref(&self.node, &check.public_id())?;
            (key(row).as_ref() == Some(of)).then(|| rows::published(row.status))?
        };
        let now = holds.now();
        let standing = holds.lock().policy.standing(now, of);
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
        Some(Standing {
            published,
            held: standing.held.map(wall_held),
            penalty: standing.penalty,
            is_flapping: standing.is_flapping,
        })
    }

    /// The row in the catalog of a check that is shared.
    fn shared_row(&self, check: &checks::Check) -> Option<Check> {
        Some(self.shared.get()?.row_of(check)?.0)
    }

    /// The published status of an instance.
    pub(in crate::agent) fn published(&self, view: &checks::InstanceView) -> Status {
        if view.maintenance.is_some() {
            return Status::Maintenance;
        }
        crate::judge::worst(view.checks.iter().map(|check| {
            if let Some(row) = self.shared_row(check).filter(|row| row.judged) {
                return status(rows::published(row.status));
            }
            let tables = self.store.read();
            let row = tables.check_ref(&self.node, &check.public_id());
            row.and_then(rows::verdict).map_or(Status::Unknown, status)
        }))
    }

    /// Reports decisions of the policy as log messages, events and metrics.
    pub(in crate::agent) fn report_holds(&self, reports: Vec<Report>) {
        for Report { transition, limit } in reports {
            let Cause::Publication { what, detail } = &transition.cause else { continue };
            match what {
                Publication::Held => {
                    let limit = limit.map_or("", guard::Limit::as_str);
                    self.metrics.guard_holds.with_label_values(&[limit]).inc();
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
            self.events.push(transition);
        }
        let [own, shared] = [&self.holds, &self.shared_holds].map(|it| it.lock().policy.counts());
        let guarded = own.guarded + shared.guarded;
        let gauge = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        let held = |by: HeldBy| self.metrics.published_held.with_label_values(&[by.as_str()]);
        held(HeldBy::Guard).set(gauge(guarded));
        held(HeldBy::Damping).set(gauge(own.damped + shared.damped));
        self.metrics.checks_flapping.set(gauge(own.flapping + shared.flapping));
        self.metrics.guard_active.set(i64::from(guarded > 0));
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

pub(in crate::agent) const fn status(verdict: Verdict) -> Status {
    match verdict {
        Verdict::Unknown => Status::Unknown,
        Verdict::Passing => Status::Passing,
        Verdict::Warning => Status::Warning,
        Verdict::Critical => Status::Critical,
    }
}

/// Holds that take the daemon's self-health into account.
pub(in crate::agent) fn trusting(self_health: SelfHealth) -> Holds {
    Holds { self_health, ..Holds::default() }
}
