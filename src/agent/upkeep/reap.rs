//! Deregisters instances that have been critical for too long.
//!
//! Consul allows definitions to ask for this. A daemon that is wrong must not empty a service, so
//! there are limits:
//!
//! - At most a tenth of a service's instances are deregistered in ten minutes, but always at least
//!   one.
//! - None are deregistered while more than half of them are critical: the cause is then unlikely to
//!   be the instances, and somebody has to look. A service therefore keeps its last instance.
//! - Instances in maintenance stay.
//! - Nothing is deregistered while the guard holds back failures or the daemon's self-health is poor.
//! - Only the observed status counts, not one that is kept critical because the check is flapping.
//! - When the wall clock is set, the time of all checks starts again.
//!
//! Deregistered instances can be restored for a day, unless there are too many.
//!
//! It looks every 30 s, and takes the longest critical first. Instances also stay if others wrote
//! them into the catalog, or if their check is stale or was never judged; a TTL check counts as
//! judged even without a heartbeat. The time also starts again when the daemon starts, the machine
//! resumes, the check gets another target, or maintenance ends.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::StaleMarker;
use crate::{
    agent::{
        Agent, LocalNode, Reconciler, maintain::is_out, publish::Publisher, rows::key, sidecar,
    },
    judge::{Change, Verdict},
    model::{
        Registered, Status,
        clock::{self, Ages, Timestamp},
    },
    runtime::housekeeping,
    store::{
        CheckRef, Checked, Key, Tables, WriteError, folded,
        row::{Health, Tombstone},
    },
};

/// How often instances are examined, as in Consul.
const EVERY: Duration = Duration::from_secs(30);

/// How long a deregistered instance can be restored.
const RESTORABLE_FOR: Duration = Duration::from_secs(86_400);

/// Most that can be restored, unless more have gone within [`WINDOW`]. The oldest are forgotten.
const MAX_RESTORABLE: usize = 10_000;

/// One in this many instances of a service may be deregistered per window.
const SHARE: usize = 10;

/// The window. The tombstones show what was deregistered in it, even after a restart.
const WINDOW: Duration = Duration::from_secs(600);

/// The actions of one round.
#[derive(Debug, Default, PartialEq, Eq)]
struct Round {
    /// Instances to deregister, by id.
    due: Vec<ArcStr>,
    /// The number of instances that are due but held back.
    held: usize,
    /// Deregistered instances that can no longer be restored.
    forgotten: Vec<ArcStr>,
}

/// Deregisters instances that have been critical for too long.
#[derive(Debug)]
pub(crate) struct Reaper {
    local: LocalNode,
    reconciler: Arc<Reconciler>,
    publisher: Arc<Publisher>,
    stale: Arc<StaleMarker>,
}

impl Reaper {
    pub(crate) fn of(agent: &Agent) -> Self {
        Self {
            local: agent.local.clone(),
            reconciler: Arc::clone(&agent.reconciler),
            publisher: Arc::clone(&agent.publisher),
            stale: Arc::clone(&agent.stale),
        }
    }

    /// A round that has begun is finished at `stop`, so that every deregistration is reported.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let started = clock::now();
        let mut ages = Ages::new(Instant::now(), started);
        let mut ticks = housekeeping::ticks(EVERY);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            if ages.look(Instant::now(), clock::now()) {
                warn!("The wall clock was changed; critical checks count as critical from now on");
            }
            if let Err(error) = self.reap_once(started, &ages).await {
                warn!(
                    error = &error as &dyn std::error::Error,
                    "Cannot deregister critical instances"
                );
            }
        }
    }

    /// Runs one round. Time before `started` does not count, since a recovery would have gone
    /// unnoticed while the daemon was not running.
    pub(in crate::agent) async fn reap_once(
        &self,
        started: Timestamp,
        ages: &Ages,
    ) -> Result<(), WriteError> {
        let round = {
            let tables = self.local.store.read();
            let observed = |check: CheckRef<'_>| self.critical_since(check, ages);
            plan(&tables, &self.local.node, started, ages, observed)
        };
        let round = if self.publisher.holds.is_unreliable() { round.paused() } else { round };
        let held = i64::try_from(round.held).unwrap_or(i64::MAX);
        if held > self.local.metrics.deregistrations_held.get() {
            warn!(
                held,
                "Instances have been critical long enough to be deregistered, but are kept because \
                 too much of their service is critical; check the network and this node, or \
                 deregister them"
            );
        }
        self.local.metrics.deregistrations_held.set(held);
        let forgotten = round.forgotten;
        self.local
            .store
            .write(|tx| {
                for id in forgotten {
                    tx.delete(Key::Tombstone(id));
                }
                Ok::<_, WriteError>(())
            })
            .await?;
        for id in round.due {
            // Each of them waits for the disk, and everything may change in the meantime.
            if self.publisher.holds.is_unreliable() {
                break;
            }
            self.expire(&id, started, ages).await?;
        }
        Ok(())
    }

    /// Since when a check has been observed as critical. `None` if it is not critical, or if its
    /// last result is stale, since it may have recovered.
    fn critical_since(&self, row: CheckRef<'_>, ages: &Ages) -> Option<Timestamp> {
        let Some(check) = key(row).and_then(|key| self.local.check_table.check(&key)) else {
            return Some(row.since());
        };
        let stats = check.slot.read_numbers();
        // The last change may also be the end of maintenance, or another target.
        let since = row.since().max(stats.changed.unwrap_or(row.since()));
        match stats.verdict {
            // Without a heartbeat, a pushed check keeps its registered status. One that has not
            // been probed yet may be fine.
            Verdict::Unknown => check.definition.probe.pushed().map(|_| since),
            Verdict::Critical if self.stale.is_stale(&check, ages) => None,
            Verdict::Critical => Some(since),
            Verdict::Passing | Verdict::Warning => None,
        }
    }

    /// Deregisters an instance and its proxy, if it has still been critical for too long.
    async fn expire(&self, id: &ArcStr, started: Timestamp, ages: &Ages) -> Result<(), WriteError> {
        let gone = self
            .local
            .store
            .write(|tx| {
                let Some(service) = tx.instance(&self.local.node, id).cloned() else {
                    return Ok(None);
                };
                let observed = |check: CheckRef<'_>| self.critical_since(check, ages);
                let is_overdue = |check: CheckRef<'_>| is_overdue(check, started, ages, observed);
                let is_due = tx.instance_checks(&self.local.node, id).any(is_overdue);
                if !is_due
                    || is_out(tx, &self.local.node, id)
                    || is_mostly_critical(tx, &service.name)
                {
                    return Ok(None);
                }
                let sidecar = sidecar::of(tx, &self.local.node, id);
                for id in [Some(&**id), sidecar.as_deref()].into_iter().flatten() {
                    self.reconciler.drop_with_tombstone(tx, id, ages.now());
                }
                Ok::<_, WriteError>(Some((service, sidecar)))
            })
            .await?;
        if let Some((service, sidecar)) = gone {
            info!(
                instance = &**id,
                service = &*service.name,
                "Deregistered after being critical for too long; `rollcall undo` restores it"
            );
            let detail = "critical for longer than its definition allows";
            let change = Change { from: Status::Critical, to: Status::Unknown };
            self.local.report(&service, change, Registered::Expired, detail);
            for id in [Some(&**id), sidecar.as_deref()].into_iter().flatten() {
                self.local.metrics.registrations.with_label_values(&["expire"]).inc();
                self.reconciler.schedule(id).await;
            }
        }
        Ok(())
    }
}

impl Round {
    /// The same round with everything held back.
    fn paused(self) -> Self {
        Self { held: self.held + self.due.len(), due: Vec::new(), ..self }
    }
}

fn plan(
    tables: &Tables,
    node: &str,
    started: Timestamp,
    ages: &Ages,
    critical_since: impl Fn(CheckRef<'_>) -> Option<Timestamp>,
) -> Round {
    let mut round = Round::default();
    let mut due: BTreeMap<Cow<'_, str>, Vec<(Timestamp, &ArcStr)>> = BTreeMap::new();
    let all = (tables.tally(node).expiring > 0).then(|| tables.each_checked_on(node));
    for instance in all.into_iter().flatten().filter(|one| one.row.origin.is_local()) {
        let (row, checks) = (&instance.row, instance.checks());
        let overdue = checks.filter(|check| is_overdue(*check, started, ages, &critical_since));
        let since = overdue.map(|check| check.since()).min();
        if let Some(since) = since.filter(|_| !is_out(tables, node, &row.id)) {
            due.entry(folded(&row.name)).or_default().push((since, &row.id));
        }
    }
    let lately = if due.is_empty() { BTreeMap::new() } else { deregistered(tables, node, ages) };
    for (name, mut instances) in due {
        if is_mostly_critical(tables, &name) {
            round.held += instances.len();
            continue;
        }
        let all = tables.service(&name).count();
        let Deregistered { gone, missing } = lately.get(&name).copied().unwrap_or_default();
        instances.sort_unstable();
        instances.truncate(((all + missing) / SHARE).max(1).saturating_sub(gone));
        round.due.extend(instances.into_iter().map(|(_, id)| id.clone()));
    }
    round.forgotten = forgotten(tables, ages);
    round
}

/// The deregistered instances that can no longer be restored. Those within the window always stay,
/// since they limit how many more may go.
fn forgotten(tables: &Tables, ages: &Ages) -> Vec<ArcStr> {
    let with_age =
        tables.tombstones().map(|it| (ages.of(Timestamp::from_millis(it.at)), &it.service.id));
    let mut all: Vec<_> = with_age.collect();
    all.sort_unstable();
    let kept_for = |rank| if rank < MAX_RESTORABLE { RESTORABLE_FOR } else { WINDOW };
    let old = all.into_iter().enumerate().filter(|(rank, (age, _))| *age >= kept_for(*rank));
    old.map(|(_, (_, id))| id.clone()).collect()
}

/// Whether more than half of a service's instances are critical, on all nodes together.
fn is_mostly_critical(tables: &Tables, service: &str) -> bool {
    let is_critical =
        |instance: &&Checked| instance.checks().any(|check| check.status == Health::Critical);
    let (all, critical) =
        (tables.service(service), tables.checked_service(service).filter(is_critical));
    critical.count() * 2 > all.count()
}

/// The instances of a service that were deregistered in the window.
#[derive(Debug, Clone, Copy, Default)]
struct Deregistered {
    gone: usize,
    /// How many of them have not been registered again.
    missing: usize,
}

/// What was deregistered in the window, by the name of the service in lower case.
fn deregistered<'a>(
    tables: &'a Tables,
    node: &str,
    ages: &Ages,
) -> BTreeMap<Cow<'a, str>, Deregistered> {
    let mut all = BTreeMap::<_, Deregistered>::new();
    let lately = tables.tombstones().filter(|one| ages.of(Timestamp::from_millis(one.at)) < WINDOW);
    for Tombstone { service, .. } in lately.map(|one| &**one) {
        let of_service = all.entry(folded(&service.name)).or_default();
        of_service.gone += 1;
        of_service.missing += usize::from(tables.instance(node, &service.id).is_none());
    }
    all
}

/// Whether a check has been critical for so long that its instance may be deregistered.
fn is_overdue(
    check: CheckRef<'_>,
    started: Timestamp,
    ages: &Ages,
    critical_since: impl Fn(CheckRef<'_>) -> Option<Timestamp>,
) -> bool {
    let after = Duration::from_secs(check.deregister_after.into());
    check.status == Health::Critical
        && !after.is_zero()
        && critical_since(check).is_some_and(|since| ages.of(since.max(started)) >= after)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::row::Check;
    use crate::store::{
        Store,
        row::{CheckShape, Node, Origin, Service, ServiceShape},
    };

    const HOUR: i64 = 3_600_000;

    /// A service `web` with this many instances. The first ones have been critical for the given
    /// numbers of hours.
    async fn web(instances: usize, critical: &[i64]) -> Store {
        let store = Store::in_memory();
        let written = store.write(|tx| {
            tx.put(Node { name: "n".into(), ..Node::default() });
            for n in 0..instances {
                let id: ArcStr = format!("web-{n}").into();
                let shape = ServiceShape {
                    node: "n".into(),
                    name: "web".into(),
                    origin: Origin::Agent,
                    ..ServiceShape::default()
                };
                tx.put(Service { id: id.clone(), shape: shape.into(), ..Service::default() });
                let shape = CheckShape {
                    node: "n".into(),
                    deregister_after: 3600,
                    ..CheckShape::default()
                };
                tx.put(Check {
                    id: format!("service:{id}").into(),
                    service: id,
                    status: critical.get(n).map_or(Health::Passing, |_| Health::Critical),
                    since: -critical.get(n).copied().unwrap_or(0) * HOUR,
                    shape: shape.into(),
                    ..Check::default()
                });
            }
            Ok::<_, WriteError>(())
        });
        written.await.unwrap();
        store
    }

    /// Treats the status in the row as the observed one.
    #[expect(clippy::unnecessary_wraps, reason = "of others it may be nothing")]
    fn seen(check: CheckRef<'_>) -> Option<Timestamp> {
        Some(check.since())
    }

    /// With the epoch as the current time.
    fn ages() -> Ages {
        Ages::new(Instant::now(), Timestamp::from_millis(0))
    }

    async fn planned(instances: usize, critical: &[i64]) -> (usize, usize) {
        let store = web(instances, critical).await;
        let long_ago = Timestamp::from_millis(-1000 * HOUR);
        let round = plan(&store.read(), "n", long_ago, &ages(), seen);
        (round.due.len(), round.held)
    }

    /// Adds tombstones of `web` instances that were deregistered this many minutes ago.
    async fn went(store: &Store, minutes: &[i64]) {
        let written = store.write(|tx| {
            for (n, minutes) in minutes.iter().enumerate() {
                let shape = ServiceShape { name: "Web".into(), ..ServiceShape::default() };
                let id = format!("gone-{n}").into();
                let service = Service { id, shape: shape.into(), ..Service::default() };
                let at = -minutes * 60_000;
                tx.put(Tombstone { service, at, ..Tombstone::default() });
            }
            Ok::<_, WriteError>(())
        });
        written.await.unwrap();
    }

    #[tokio::test]
    async fn no_more_than_a_tenth_of_a_service_goes_in_ten_minutes() {
        for (instances, critical, minutes, due) in [
            (9, 4, &[9][..], 0),
            (9, 4, &[10], 1),
            (2, 1, &[9], 0),
            (40, 12, &[1, 5, 9, 9], 0),
            (36, 12, &[1, 5, 9, 30], 0),
            (37, 12, &[1, 5, 9, 30], 1),
            (50, 12, &[1, 2], 3),
        ] {
            let store = web(instances, &vec![2; critical]).await;
            went(&store, minutes).await;
            let long_ago = Timestamp::from_millis(-1000 * HOUR);
            let round = plan(&store.read(), "n", long_ago, &ages(), seen);
            assert_eq!((round.due.len(), round.held), (due, 0), "{instances} {minutes:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_tombstones_go_after_a_day_or_if_there_are_too_many() {
        for (recent, expected) in [(0, 1), (MAX_RESTORABLE - 1, 2), (MAX_RESTORABLE + 5, 3)] {
            let store = Store::in_memory();
            went(&store, &[vec![11, 60, 24 * 60], vec![9; recent]].concat()).await;
            let ids = forgotten(&store.read(), &ages());
            assert_eq!(ids, ["gone-0", "gone-1", "gone-2"][3 - expected..], "{recent}");
        }
    }

    #[tokio::test]
    async fn no_more_than_a_tenth_of_a_service_goes_in_one_round() {
        assert_eq!(planned(2, &[1]).await, (1, 0), "always at least one");
        assert_eq!(planned(2, &[0]).await, (0, 0), "not before its time");
        assert_eq!(planned(10, &[2, 2, 2]).await, (1, 0), "one of ten");
        assert_eq!(planned(40, &[2; 12]).await, (4, 0), "four of forty");
    }

    #[tokio::test]
    async fn none_goes_while_more_than_half_is_critical() {
        assert_eq!(planned(1, &[5]).await, (0, 1), "one alone is all of its service");
        assert_eq!(planned(2, &[5, 5]).await, (0, 2));
        assert_eq!(planned(10, &[5; 6]).await, (0, 6));
        assert_eq!(planned(10, &[5, 0, 0, 0, 0, 0]).await, (0, 1), "the young count as critical");
        assert_eq!(planned(10, &[5; 5]).await, (1, 0), "half is not more than half");
    }

    #[tokio::test]
    async fn what_is_observed_to_be_well_does_not_go_and_nobody_while_there_is_doubt() {
        let store = web(10, &[2]).await;
        let round = |seen: fn(CheckRef<'_>) -> Option<Timestamp>| {
            let long_ago = Timestamp::from_millis(-1000 * HOUR);
            plan(&store.read(), "n", long_ago, &ages(), seen)
        };
        assert_eq!(round(|_| None), Round::default());
        assert_eq!(round(|_| Some(Timestamp::from_millis(-HOUR / 2))), Round::default());
        assert_eq!(round(seen).paused(), Round { held: 1, ..Round::default() });
    }

    #[tokio::test]
    async fn the_longest_critical_goes_first_and_our_absence_does_not_count() {
        let store = web(10, &[2, 7, 3]).await;
        let round = |started| plan(&store.read(), "n", started, &ages(), seen);
        assert_eq!(round(Timestamp::from_millis(-10 * HOUR)).due, ["web-1"]);
        assert_eq!(round(Timestamp::from_millis(-HOUR / 2)), Round::default());
    }

    #[tokio::test]
    async fn a_clock_that_is_set_makes_nobody_critical_for_longer() {
        let store = web(10, &[2]).await;
        let long_ago = Timestamp::from_millis(-1000 * HOUR);
        let round = |ages: &Ages| plan(&store.read(), "n", long_ago, ages, seen).due.len();
        let (start, hour) = (Instant::now(), Duration::from_secs(3600));
        let mut ages = Ages::new(start, Timestamp::from_millis(-HOUR * 3 / 2));
        assert_eq!(round(&ages), 0, "half an hour");
        ages.look(start, Timestamp::from_millis(30 * HOUR));
        assert_eq!(round(&ages), 0, "a jump is no time");
        ages.look(start + hour, Timestamp::from_millis(31 * HOUR));
        assert_eq!(round(&ages), 1, "an hour is");
        ages.look(start + hour, Timestamp::from_millis(-100 * HOUR));
        assert_eq!(round(&ages), 0);
        ages.look(start + hour * 2, Timestamp::from_millis(-99 * HOUR));
        assert_eq!(round(&ages), 1, "and not for ever, though its time is yet to come");
    }
}
