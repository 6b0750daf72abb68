//! Instances of sources: who owns them, and when their failures count.

use rollcall_judge::Verdict;
use rollcall_model::Status;
use rollcall_monitor::checks::{Definition, grace::Grace};
use rollcall_source::{Change, Discovered, SourceId, testing::discovered};

use super::*;

const PODS: SourceId = SourceId("pods");
const SERVICES: SourceId = SourceId("services");
const TIMEOUT: Outcome = Outcome::Failure(Reason::TimeoutConnect);
const REFUSED: Outcome = Outcome::Failure(Reason::ConnectionRefused);

impl Rig {
    async fn with_sources(self, sources: &[SourceId]) -> Self {
        let store = Arc::clone(&self.store);
        self.end().await;
        let setup = Setup { sources: sources.to_vec(), ..Setup::default() };
        let rig = Self::set_up(store, "node-1", Checkpoint::default(), setup).await;
        rig.agent.resume().await;
        rig.agent.configure(Vec::new()).await;
        rig.without_guard()
    }

    async fn upsert(&self, uid: &str, grace: Option<Grace>) {
        let graces = grace.map(|grace| ("tcp".parse().unwrap(), grace)).into_iter().collect();
        let one = Discovered { graces, ..discovered(PODS, "a", uid) };
        self.agent.reconciler.apply(PODS, Change::Upsert(one)).await.unwrap();
    }

    /// The ids of the stored instances, which must be the ones that are probed.
    fn instances(&self) -> String {
        let tables = self.store.read();
        let rows = tables.instances_on("node-1").filter(|row| row.origin.is_local());
        let stored: String = rows.map(|row| &*row.id).collect();
        let probed = self.check_table.list();
        assert_eq!(probed.iter().map(|one| one.instance.id.as_str()).collect::<String>(), stored);
        stored
    }

    fn only_check(&self) -> Arc<rollcall_monitor::checks::Check> {
        self.check_table.check(&self.key("a:tcp")).unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn each_source_and_the_configuration_remove_only_their_own() {
    let rig = Rig::new().await.with_sources(&[PODS, SERVICES]).await;
    let list = |source, ids: &[&str]| {
        Change::Reset(ids.iter().map(|id| discovered(source, id, "1")).collect())
    };
    let mut configured = discovered(PODS, "f", "").registration;
    configured.instance.meta = Arc::default();
    rig.agent.reconciler.apply(PODS, list(PODS, &["a", "b"])).await.unwrap();
    rig.agent.reconciler.apply(SERVICES, list(SERVICES, &["s"])).await.unwrap();
    rig.agent.configure(vec![configured]).await;
    assert_eq!(rig.instances(), "abfs");
    rig.observe("a", "tcp", &[Outcome::Success]).await;
    rig.agent.reconciler.apply(PODS, list(PODS, &["a", "c"])).await.unwrap();
    rig.agent.reconciler.apply(PODS, Change::Remove("s".parse().unwrap())).await.unwrap();
    assert_eq!(rig.instances(), "acfs");
    assert_eq!(rig.only_check().slot.read().probes, 1);
    rig.agent.reconciler.apply(PODS, Change::Remove("c".parse().unwrap())).await.unwrap();
    rig.agent.configure(Vec::new()).await;
    assert_eq!(rig.instances(), "as");
}

#[tokio::test(start_paused = true)]
async fn after_a_restart_rows_wait_for_their_source_if_it_is_still_there() {
    let rig = Rig::new().await.with_sources(&[PODS]).await;
    rig.upsert("1", None).await;
    rig.observe("a", "tcp", &[Outcome::Success]).await;
    let rig = rig.restarted().await.with_sources(&[PODS]).await;
    assert_eq!(rig.row("a:tcp").status, Health::Passing);
    rig.upsert("1", None).await;
    assert_eq!(rig.only_check().slot.status(), Status::Passing);
    let rig = rig.restarted().await.with_sources(&[]).await;
    assert!(rig.store.read().instance("node-1", "a").is_none());
}

#[tokio::test(start_paused = true)]
async fn another_instance_under_the_same_id_starts_afresh() {
    for restarts in [false, true] {
        let mut rig = Rig::new().await.with_sources(&[PODS]).await;
        rig.upsert("1", None).await;
        rig.observe("a", "tcp", &[Outcome::Success]).await;
        if restarts {
            rig = rig.restarted().await.with_sources(&[PODS]).await;
        }
        rig.upsert("2", None).await;
        assert_eq!(rig.only_check().slot.status(), Status::Unknown);
        assert!(!rig.row("a:tcp").judged);
    }
}

#[tokio::test(start_paused = true)]
async fn a_grace_covers_its_failures_until_the_first_success() {
    let status = Outcome::Failure(Reason::Status);
    for (grace, outcomes, expected, is_unreachable) in [
        (Grace::Starting, &[REFUSED, status][..], Status::Unknown, false),
        (Grace::Starting, &[REFUSED, Outcome::Success, REFUSED], Status::Critical, false),
        (Grace::ProbePasses, &[], Status::Unknown, false),
        (Grace::ProbePasses, &[TIMEOUT, REFUSED], Status::Unknown, true),
        (Grace::ProbePasses, &[TIMEOUT, status], Status::Critical, false),
        (Grace::ProbePasses, &[TIMEOUT, Outcome::Success, TIMEOUT], Status::Critical, false),
        (Grace::PodReady, &[TIMEOUT], Status::Unknown, true),
        (Grace::PodReady, &[REFUSED], Status::Critical, false),
    ] {
        let rig = Rig::new().await.with_sources(&[PODS]).await;
        rig.upsert("1", Some(grace)).await;
        rig.observe("a", "tcp", outcomes).await;
        let check = rig.only_check();
        let found = (check.slot.status(), rig.check_table.graces().is_unreachable(&check));
        assert_eq!(found, (expected, is_unreachable), "{grace:?} {outcomes:?}");
        let counted = check.class.slot.read();
        let counted = counted.reasons.iter().chain(&counted.inconclusive).sum::<u64>();
        assert_eq!(counted, u64::from(expected == Status::Critical), "{grace:?} {outcomes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_was_never_reached_is_critical_only_while_kubelet_agrees() {
    let rig = Rig::new().await.with_sources(&[PODS]).await;
    for (grace, expected) in [
        (Some(Grace::ProbePasses), Status::Unknown),
        (None, Status::Critical),
        (Some(Grace::ProbePasses), Status::Unknown),
    ] {
        rig.upsert("1", grace).await;
        rig.observe("a", "tcp", &[TIMEOUT]).await;
        assert_eq!(rig.only_check().slot.status(), expected);
    }
    assert!(
        rig.only_check().slot.read().detail.unwrap().starts_with("ready for kubelet, but never")
    );
    rig.agent.reconciler.apply(PODS, Change::Reset(Vec::new())).await.unwrap();
    assert_eq!(rig.check_table.graces().keys(), []);
}

#[tokio::test(start_paused = true)]
async fn new_metadata_changes_neither_status_nor_maintenance() {
    for is_pushed in [false, true] {
        let rig = Rig::new().await.with_sources(&[PODS]).await;
        let upsert = async |team: &str| {
            let mut one = discovered(PODS, "a", "1");
            let meta = &mut one.registration.instance.meta;
            let pairs = meta.iter().map(|(key, value)| (key.clone(), value.clone()));
            *meta = Arc::new(pairs.chain([("team".into(), team.into())]).collect());
            if is_pushed {
                // As the hub's are.
                let (ttl, shown) = (Definition::ENDLESS, [Duration::from_secs(1); 2]);
                let pushed = Definition::of_ttl("tcp", "".into(), ttl, shown, Verdict::Unknown);
                one.registration.checks[0].definition = Arc::new(pushed);
            }
            rig.agent.reconciler.apply(PODS, Change::Upsert(one)).await.unwrap();
            rig.publish().await;
            let view = rig.check_table.instance("a").unwrap();
            assert_eq!(view.instance.meta["team"], team);
            view
        };
        upsert("shop").await;
        if is_pushed {
            rig.heartbeat("a:tcp", "critical", "down").await;
        } else {
            rig.observe("a", "tcp", &[REFUSED]).await;
        }
        let since = rig.only_check().slot.read().changed;
        wait(5.0).await;
        assert_eq!(upsert("data").await.status(), Status::Critical);
        assert_eq!(rig.only_check().slot.read().changed, since);
        rig.agent.maintain("a", Some("disk".into())).await.unwrap();
        assert_eq!(upsert("shop").await.maintenance.as_deref(), Some("disk"));
    }
}
