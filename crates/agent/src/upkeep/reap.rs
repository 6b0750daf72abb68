//! Deregisters instances that have been critical for too long.
//!
//! Consul allows definitions to ask for this. A daemon that is wrong must not empty a service, so
//! there are limits:
//!
//! - They are deregistered only while another instance of their service, on any node, is healthy.
//!   Otherwise the cause may not be the instances, and somebody has to look. A service therefore
//!   keeps its last instance. The share of the dead does not matter: those of a service that takes a
//!   new id at each start soon outnumber the living.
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

use rollcall_judge::{Change, Verdict};
use rollcall_model::{
    Registered, Status,
    clock::{self, Ages, Timestamp},
};
use rollcall_runtime::housekeeping;
use rollcall_store::{CheckRef, Checked, Key, Store, Tables, WriteError, folded, row::Health};

use super::StaleMarker;
use crate::{
    Agent, LocalNode, Reconciler, maintain::is_out, publish::Publisher, rows::key, sidecar,
};

/// How often instances are examined, as in Consul.
const EVERY: Duration = Duration::from_secs(30);

/// Most instances that one round deregisters. Each waits for the disk, and a stop waits for the round.
const MAX_PER_ROUND: usize = 1000;

/// How long a deregistered instance can be restored.
const RESTORABLE_FOR: Duration = Duration::from_secs(86_400);

/// Most that can be restored, unless more have gone within [`ALWAYS_RESTORABLE_FOR`]. The oldest are forgotten.
const MAX_RESTORABLE: usize = 10_000;

/// How long a deregistered instance can be restored however many have gone.
const ALWAYS_RESTORABLE_FOR: Duration = Duration::from_secs(600);

/// The ids of overdue instances, the longest critical first, by the name of their service in lower case.
type Overdue = BTreeMap<String, Vec<ArcStr>>;

/// Deregisters instances that have been critical for too long.
#[derive(Debug)]
pub struct Reaper {
    local: LocalNode,
    /// Has the instances of other nodes.
    catalog: Arc<Store>,
    reconciler: Arc<Reconciler>,
    publisher: Arc<Publisher>,
    stale: Arc<StaleMarker>,
}

impl Reaper {
    pub fn new(agent: &Agent, catalog: Arc<Store>) -> Self {
        Self {
            local: agent.local.clone(),
            catalog,
            reconciler: Arc::clone(&agent.reconciler),
            publisher: Arc::clone(&agent.publisher),
            stale: Arc::clone(&agent.stale),
        }
    }

    /// A round that has begun is finished at `stop`, so that every deregistration is reported.
    pub async fn run(self, stop: CancellationToken) {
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
    pub(crate) async fn reap_once(
        &self,
        started: Timestamp,
        ages: &Ages,
    ) -> Result<(), WriteError> {
        let (overdue, forgotten) = {
            let tables = self.local.store.read();
            let observed = |check: CheckRef<'_>| self.critical_since(check, ages);
            (overdue(&tables, &self.local.node, started, ages, observed), forgotten(&tables, ages))
        };
        let (due, held): (Overdue, Overdue) =
            overdue.into_iter().partition(|(service, _)| self.may_deregister_from(service));
        self.report_held(held.values().map(Vec::len).sum());
        self.local
            .store
            .write(|tx| {
                for id in forgotten {
                    tx.delete(Key::Tombstone(id));
                }
                Ok::<_, WriteError>(())
            })
            .await?;
        let due = due.iter().flat_map(|(service, ids)| ids.iter().map(move |id| (service, id)));
        for (service, id) in due.take(MAX_PER_ROUND).collect::<Vec<_>>() {
            // Each of them waits for the disk, and everything may change in the meantime.
            if self.may_deregister_from(service) {
                self.expire(id, started, ages).await?;
            }
        }
        Ok(())
    }

    fn report_held(&self, held: usize) {
        let held = i64::try_from(held).unwrap_or(i64::MAX);
        if held > self.local.metrics.deregistrations_held.get() {
            warn!(
                held,
                "Instances have been critical long enough to be deregistered, but are kept because \
                 their service has no healthy instance or the results are in doubt; check the \
                 network and this node, or deregister them"
            );
        }
        self.local.metrics.deregistrations_held.set(held);
    }

    /// Whether the daemon trusts its results, and the service has a healthy instance.
    fn may_deregister_from(&self, service: &str) -> bool {
        let has_healthy = |store: &Store, is_on_own_node: bool| {
            let tables = store.read();
            tables.checked_service(service).any(|instance| {
                instance.row.node.eq_ignore_ascii_case(&self.local.node) == is_on_own_node
                    && is_healthy(&tables, instance)
            })
        };
        // The catalog may be behind on the own node, and show an instance as healthy that has died.
        !self.publisher.holds.is_unreliable()
            && (has_healthy(&self.local.store, true)
                || (!self.catalog.is_stale() && has_healthy(&self.catalog, false)))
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
                if !is_due || is_out(tx, &self.local.node, id) {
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

fn overdue(
    tables: &Tables,
    node: &str,
    started: Timestamp,
    ages: &Ages,
    critical_since: impl Fn(CheckRef<'_>) -> Option<Timestamp>,
) -> Overdue {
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
    let sorted = |(service, mut instances): (Cow<'_, str>, Vec<(Timestamp, &ArcStr)>)| {
        instances.sort_unstable();
        (service.into_owned(), instances.into_iter().map(|(_, id)| id.clone()).collect())
    };
    due.into_iter().map(sorted).collect()
}

/// The deregistered instances that can no longer be restored.
fn forgotten(tables: &Tables, ages: &Ages) -> Vec<ArcStr> {
    let with_age =
        tables.tombstones().map(|it| (ages.of(Timestamp::from_millis(it.at)), &it.service.id));
    let mut all: Vec<_> = with_age.collect();
    all.sort_unstable();
    let kept_for =
        |rank| if rank < MAX_RESTORABLE { RESTORABLE_FOR } else { ALWAYS_RESTORABLE_FOR };
    let old = all.into_iter().enumerate().filter(|(rank, (age, _))| *age >= kept_for(*rank));
    old.map(|(_, (_, id))| id.clone()).collect()
}

/// Whether clients are sent to an instance, and present results are the reason.
fn is_healthy(tables: &Tables, instance: &Checked) -> bool {
    instance.checks().chain(tables.node_checks(&instance.row.node)).all(|check| {
        // A check that a daemon has yet to run only has the status that it was registered with.
        let has_result = check.judged || check.run.is_empty();
        let remarks = check.remarks();
        matches!(check.status, Health::Passing | Health::Warning)
            && has_result
            && !remarks.stale
            && !remarks.held
    })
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
    use rollcall_store::row::{
        Check, CheckShape, Node, Origin, Remarks, Service, ServiceShape, Tombstone,
    };

    const HOUR: i64 = 3_600_000;

    /// In minutes.
    const LONG_AGO: i64 = 60_000;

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

    /// The overdue instances of `web`, for a daemon that started so many minutes ago.
    fn overdue_ids(
        store: &Store,
        minutes: i64,
        ages: &Ages,
        seen: fn(CheckRef<'_>) -> Option<Timestamp>,
    ) -> Vec<ArcStr> {
        let started = Timestamp::from_millis(-minutes * 60_000);
        overdue(&store.read(), "n", started, ages, seen).remove("web").unwrap_or_default()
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
    async fn only_a_present_result_shows_that_an_instance_is_healthy() {
        let plain = Remarks::default();
        for (status, judged, remarks, expected) in [
            (Health::Passing, true, plain, true),
            (Health::Warning, true, plain, true),
            (Health::Critical, true, plain, false),
            (Health::Passing, false, plain, false),
            (Health::Passing, true, Remarks { stale: true, ..plain }, false),
            (Health::Passing, true, Remarks { held: true, ..plain }, false),
        ] {
            let store = web(1, &[]).await;
            let row = store.read().check("n", "service:web-0").unwrap().run_as("page".into());
            let row = Check { status, judged, ..row }.with_output("output".into(), remarks);
            store.write(|tx| Ok::<_, WriteError>(tx.put(row))).await.unwrap();
            let tables = store.read();
            let instance = tables.checked_service("web").next().unwrap();
            assert_eq!(is_healthy(&tables, instance), expected, "{status:?} {judged} {remarks:?}");
        }
    }

    #[tokio::test]
    async fn what_is_observed_to_be_well_or_has_not_had_its_time_does_not_go() {
        let store = web(10, &[2, 0]).await;
        let ids = |seen| overdue_ids(&store, LONG_AGO, &ages(), seen);
        assert_eq!(ids(|_| None), [""; 0]);
        assert_eq!(ids(|_| Some(Timestamp::from_millis(-HOUR / 2))), [""; 0]);
        assert_eq!(ids(seen), ["web-0"]);
    }

    #[tokio::test]
    async fn the_longest_critical_goes_first_and_our_absence_does_not_count() {
        let store = web(10, &[2, 7, 3]).await;
        assert_eq!(overdue_ids(&store, 600, &ages(), seen), ["web-1", "web-2", "web-0"]);
        assert_eq!(overdue_ids(&store, 30, &ages(), seen), [""; 0]);
    }

    #[tokio::test]
    async fn a_clock_that_is_set_makes_nobody_critical_for_longer() {
        let store = web(10, &[2]).await;
        let round = |ages: &Ages| overdue_ids(&store, LONG_AGO, ages, seen).len();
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
