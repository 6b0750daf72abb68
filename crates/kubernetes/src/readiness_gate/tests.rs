//! When the gate is written, and that a workload keeps a ready pod however agents interleave.

use std::{cell::RefCell, sync::Mutex};

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus};
use serde_json::json;
use tokio::sync::mpsc;

use rollcall_monitor::checks::{CommandSenders, checkpoint::Checkpoint};
use rollcall_runtime::metrics::Daemon;
use rollcall_source::{SourceId, testing::discovered};
use rollcall_store::{
    WriteError,
    row::{Check, CheckShape, Node, Service, ServiceShape},
};

use super::*;

thread_local! {
    /// Draws the delays of requests, the same in every run.
    static DICE: RefCell<Xoshiro256PlusPlus> = RefCell::new(Xoshiro256PlusPlus::seed_from_u64(1));
}

/// The conditions of a workload's pods, behind requests that take their time.
#[derive(Default)]
struct Cluster {
    conditions: Mutex<Vec<Option<Condition>>>,
    writes: Mutex<Vec<Condition>>,
    is_away: Mutex<bool>,
    /// Requests take up to this many milliseconds before and after their effect.
    delay: u64,
}

impl Cluster {
    fn of(pods: usize, condition: Option<Condition>) -> Self {
        Self { conditions: Mutex::new(vec![condition; pods]), ..Self::default() }
    }

    fn pod(&self, index: usize) -> Pod {
        let condition = self.conditions.lock().unwrap()[index];
        let gate = condition.map(|condition| {
            let status = if condition.is_true() { "True" } else { "False" };
            json!({ "type": "rollcall.dev/ready", "status": status, "reason": condition.as_str() })
        });
        // kubelet is slow to follow the gate.
        let ready = json!({ "type": "Ready", "status": "True" });
        serde_json::from_value(json!({
            "metadata": { "name": index.to_string(), "uid": index.to_string(), "labels": { "app": "web" } },
            "spec": { "containers": [], "readinessGates": [{ "conditionType": "rollcall.dev/ready" }] },
            "status": { "conditions": gate.into_iter().chain([ready]).collect::<Vec<_>>() },
        }))
        .unwrap()
    }

    fn gated(&self, index: usize) -> Gated {
        Gated {
            checks: Checks::Running("pod".parse().unwrap()),
            ..Gated::of(&self.pod(index)).unwrap()
        }
    }

    fn ready(&self) -> usize {
        self.conditions.lock().unwrap().iter().flatten().filter(|it| it.is_true()).count()
    }

    fn take_writes(&self) -> Vec<Condition> {
        std::mem::take(&mut self.writes.lock().unwrap())
    }

    async fn request<T>(&self, effect: impl FnOnce() -> T) -> Result<T, Error> {
        let draw = || DICE.with_borrow_mut(|dice| dice.random_range(0..=self.delay));
        let pause = || sleep(Duration::from_millis(draw()));
        if *self.is_away.lock().unwrap() {
            tokio::time::timeout(Duration::ZERO, std::future::pending::<()>()).await?;
        }
        pause().await;
        let result = effect();
        pause().await;
        Ok(result)
    }
}

impl Pods for &Cluster {
    async fn set_condition(
        &self,
        pod: &Gated,
        to: Condition,
        _: &str,
        _: bool,
    ) -> Result<(), Error> {
        let effect = || {
            self.conditions.lock().unwrap()[pod.uid.parse::<usize>().unwrap()] = Some(to);
            self.writes.lock().unwrap().push(to);
        };
        self.request(effect).await
    }

    async fn has_stand_in(&self, pod: &Gated) -> Result<bool, Error> {
        let size = self.conditions.lock().unwrap().len();
        self.request(|| (0..size).any(|other| api::stands_in_for(&self.pod(other), pod))).await
    }
}

/// The gate of a node that has the instance `pod`.
fn gate(cluster: &Cluster) -> ReadinessGate<&Cluster> {
    let check_table =
        CheckTable::new(Checkpoint::default(), CommandSenders::probed(mpsc::channel(1).0));
    check_table.put(
        discovered(SourceId("test"), "pod", "").registration,
        rollcall_monitor::checks::Source::Config,
    );
    ReadinessGate {
        pods: cluster,
        node: "node".into(),
        store: Arc::new(Store::in_memory()),
        check_table: Arc::new(check_table),
        metrics: Metrics::register(&Daemon::new()),
    }
}

/// Publishes the status of the pod with this UID.
async fn publish(gate: &ReadinessGate<&Cluster>, uid: usize, status: Option<Health>) {
    let node = gate.node.clone();
    let written = gate.store.write(|tx| {
        tx.put(Node { name: node.clone(), ..Node::default() });
        tx.put(Service {
            id: "pod".into(),
            meta: Arc::new([(UID.into(), uid.to_string().into())].into()),
            shape: ServiceShape {
                node: node.clone(),
                name: "web".into(),
                ..ServiceShape::default()
            }
            .into(),
            ..Service::default()
        });
        tx.put(Check {
            id: "pod:tcp".into(),
            service: "pod".into(),
            status: status.unwrap_or(Health::Critical),
            judged: status.is_some(),
            shape: CheckShape { node: node.clone(), run: "tcp".into(), ..CheckShape::default() }
                .into(),
            ..Check::default()
        });
        Ok::<_, WriteError>(())
    });
    written.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_condition_follows_the_published_status_on_transitions_only() {
    use crate::gate::Condition::{Critical, Passing, Withdrawing};
    let cluster = Cluster::of(2, Some(Passing));
    cluster.conditions.lock().unwrap()[0] = None;
    let (gate, mut progress) = (gate(&cluster), Progress::default());
    let steps: [(usize, Option<Health>, &[Condition]); 7] = [
        (0, None, &[]),
        // The results of an earlier pod of the same name.
        (7, Some(Health::Passing), &[]),
        (0, Some(Health::Passing), &[Passing]),
        (0, Some(Health::Warning), &[]),
        (0, None, &[]),
        (0, Some(Health::Critical), &[Withdrawing, Critical]),
        (0, Some(Health::Passing), &[Passing]),
    ];
    for (step, (uid, status, writes)) in steps.into_iter().enumerate() {
        publish(&gate, uid, status).await;
        // The watch may be behind, or not.
        let before = cluster.gated(0);
        gate.reconcile(&before, &mut progress).await;
        gate.reconcile(&before, &mut progress).await;
        gate.reconcile(&cluster.gated(0), &mut progress).await;
        assert_eq!(cluster.take_writes(), writes, "step {step}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_without_checks_is_let_in() {
    let cluster = Cluster::of(1, None);
    let pod = Gated { checks: Checks::None, ..cluster.gated(0) };
    assert!(gate(&cluster).reconcile(&pod, &mut Progress::default()).await);
    assert_eq!(cluster.take_writes(), [Condition::NoChecks]);
}

#[tokio::test(start_paused = true)]
async fn an_update_that_fails_is_counted_and_repeated_later() {
    let cluster = Cluster::of(2, Some(Condition::Passing));
    let (gate, mut progress) = (gate(&cluster), Progress::default());
    publish(&gate, 0, Some(Health::Critical)).await;
    *cluster.is_away.lock().unwrap() = true;
    assert!(!gate.reconcile(&cluster.gated(0), &mut progress).await);
    assert_eq!(gate.metrics.gate_updates.with_label_values(&["failure"]).get(), 1);
    *cluster.is_away.lock().unwrap() = false;
    assert!(!gate.reconcile(&cluster.gated(0), &mut progress).await);
    assert_eq!(cluster.ready(), 2);
    sleep(Duration::from_millis(RETRY_MILLIS.end)).await;
    assert!(gate.reconcile(&cluster.gated(0), &mut progress).await);
    assert_eq!(cluster.ready(), 1);
}

#[tokio::test(start_paused = true)]
async fn of_pods_that_fail_together_exactly_one_stays() {
    for (pods, delay) in (1..=4).flat_map(|pods| {
        [0, 1, 5, 50]
            .repeat(rollcall_testing::size(1, 5))
            .into_iter()
            .map(move |delay| (pods, delay))
    }) {
        let cluster = Cluster { delay, ..Cluster::of(pods, Some(Condition::Passing)) };
        let agent = async |index| {
            let (gate, mut progress) = (gate(&cluster), Progress::default());
            publish(&gate, index, Some(Health::Critical)).await;
            for _ in 0..300 {
                gate.reconcile(&cluster.gated(index), &mut progress).await;
                assert!(cluster.ready() > 0);
                sleep(POLL).await;
            }
        };
        join_all((0..pods).map(agent)).await;
        assert_eq!(cluster.ready(), 1, "{pods} pods");
        assert!(cluster.conditions.lock().unwrap().contains(&Some(Condition::LastReadyPod)));
    }
}

#[tokio::test(start_paused = true)]
async fn late_echoes_change_nothing_but_a_foreign_write_is_undone() {
    use crate::gate::Condition::{Critical, Passing, Withdrawing};
    let cluster = Cluster::of(2, Some(Passing));
    let (gate, mut progress) = (gate(&cluster), Progress::default());
    publish(&gate, 0, Some(Health::Critical)).await;
    let steps: [(Condition, &[Condition]); 4] = [
        (Passing, &[Withdrawing, Critical]),
        (Withdrawing, &[]),
        (Critical, &[]),
        (Passing, &[Withdrawing, Critical]),
    ];
    for (seen, writes) in steps {
        gate.reconcile(&Gated { condition: Some(seen), ..cluster.gated(0) }, &mut progress).await;
        assert_eq!(cluster.take_writes(), writes, "{seen:?}");
    }
}

#[test]
fn silence_does_not_let_in_a_pod_that_an_earlier_agent_took_out() {
    let mut progress = Progress::default();
    assert!(progress.may_become(Condition::Unreachable));
    progress.observe(Some(Condition::Critical));
    assert!(!progress.may_become(Condition::Unreachable));
    assert!(progress.may_become(Condition::Passing));
    progress.was_critical = true;
    assert!(progress.may_become(Condition::Unreachable));
}

#[test]
fn a_pod_without_an_owner_stands_in_only_with_the_same_labels() {
    let cluster = Cluster::of(2, Some(Condition::Passing));
    let mut other = cluster.pod(1);
    assert!(api::stands_in_for(&other, &cluster.gated(0)));
    other.metadata.labels.get_or_insert_default().insert("role".into(), "backup".into());
    assert!(!api::stands_in_for(&other, &cluster.gated(0)));
}
