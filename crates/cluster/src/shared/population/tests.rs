//! The pages that a daemon derives from the catalog and from its own checks.

use futures_util::FutureExt as _;
use tokio::{sync::mpsc, time::sleep};

use rollcall_agent::{LocalNode, Setup};
use rollcall_definition::external::EXTERNAL_NODE;
use rollcall_judge::{
    Machine,
    page::{Hold, Page},
};
use rollcall_model::{Observation, Outcome, Reason, clock::played};
use rollcall_monitor::{
    Monitor,
    checks::{CheckTable, CommandSenders, Source, checkpoint::Checkpoint},
    events::Log,
    incidents::Incidents,
    services::Services,
};
use rollcall_runtime::metrics::Daemon;
use rollcall_source::{SourceId, testing::discovered};
use rollcall_store::{
    Store, WriteError,
    row::{self, CheckShape, Health, Origin, Row, ServiceShape},
};

use super::*;
use crate::{Config, shared::Context};

const WEB: &str = "web.shop";

/// The daemon `n1`.
struct Rig {
    local: LocalNode,
    catalog: Catalog,
    services: Services,
    incidents: Incidents,
    _clock: played::Played,
}

impl Rig {
    fn new() -> Self {
        let senders = CommandSenders::probed(mpsc::channel(1).0);
        let local = LocalNode {
            node: "n1".into(),
            store: Arc::new(Store::in_memory()),
            check_table: Arc::new(CheckTable::new(Checkpoint::default(), senders)),
            metrics: Daemon::new(),
            events: Log::new(10),
        };
        let context = Context::new(&Config::default().into(), &local, &Setup::default());
        let shared = SharedChecks::without_etcd(context.into(), Store::in_memory().into());
        let (services, incidents, clock) =
            (Services::default(), Incidents::default(), played::begin(clock::now()));
        Self { local, catalog: Catalog::new(shared), services, incidents, _clock: clock }
    }

    fn put(&self, row: impl Into<Row> + Send) {
        let writing = self.catalog.shared.catalog.write(|tx| Ok::<_, WriteError>(tx.put(row)));
        writing.now_or_never().unwrap().unwrap();
    }

    /// Lists the instance `a` of a node, whose checks have had their statuses for so many seconds.
    fn list(&self, node: &str, checks: &[(&str, Health, i64)]) {
        self.put(row::Node { name: node.into(), ..row::Node::default() });
        let shape = ServiceShape {
            node: node.into(),
            name: WEB.into(),
            origin: Origin::Config,
            ..ServiceShape::default()
        };
        self.put(row::Service { id: "a".into(), shape: shape.into(), ..row::Service::default() });
        for (id, status, age) in checks {
            self.put(row::Check {
                service: "a".into(),
                ..check((node, id), Origin::Config, *status, *age)
            });
        }
    }

    /// Gives the daemon the instance `a`, whose check `tcp` fails.
    fn fail(&self) {
        let LocalNode { check_table, events, metrics, .. } = &self.local;
        check_table.put(discovered(SourceId("test"), "a", "").registration, Source::Config);
        let monitor = Monitor::new(Arc::clone(check_table), events.clone(), metrics.clone());
        let found = Observation::new(
            clock::now(),
            Duration::ZERO,
            Outcome::Failure(Reason::ConnectionRefused),
        );
        monitor.observe(&check_table.checks()[0], &mut Machine::default(), found);
    }

    /// The page of a service and the checks that it names, after a sample in each of so many seconds.
    async fn page_after(&self, seconds: u32, service: &str, is_warming_up: bool) -> (Page, String) {
        for _ in 0..seconds {
            sleep(Duration::from_secs(1)).await;
            self.services.sample(
                &self.catalog,
                &self.incidents,
                is_warming_up,
                &self.local.metrics.incidents,
            );
        }
        let page = self.incidents.present().services.get(service).cloned().unwrap_or_default();
        (page.page, page.targets.into_keys().collect::<Vec<_>>().join(" "))
    }
}

fn check((node, id): (&str, &str), origin: Origin, status: Health, age: i64) -> row::Check {
    let shape = CheckShape { node: node.into(), run: id.into(), origin, ..CheckShape::default() };
    let since = clock::now().millis() - age * 1000;
    row::Check {
        id: id.into(),
        status,
        judged: true,
        since,
        shape: shape.into(),
        ..row::Check::default()
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_names_the_check_that_has_failed_first_at_a_live_daemon() {
    for (age, dead_for, name) in
        [(1, None, "x"), (3, None, "y"), (3, Some(60), "y"), (3, Some(600), "x")]
    {
        let rig = Rig::new();
        rig.list("n1", &[("x", Health::Critical, 2), ("y", Health::Passing, 9)]);
        rig.list("n2", &[("x", Health::Passing, 9), ("y", Health::Critical, age)]);
        rig.list("n3", &[("x", Health::Passing, 9), ("y", Health::Passing, 9)]);
        if let Some(age) = dead_for {
            rig.put(check(("n2", ALIVE), Origin::Catalog, Health::Critical, age));
        }
        assert_eq!(rig.page_after(5, WEB, false).await, (Page::Open, name.into()), "{dead_for:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_that_the_catalog_lacks_for_three_seconds_pages_all_the_same() {
    let rig = Rig::new();
    rig.list("n1", &[("tcp", Health::Passing, 9)]);
    rig.fail();
    assert_eq!(rig.page_after(3, WEB, false).await.0, Page::Quiet);
    assert!(!rig.catalog.has_changed());
    sleep(Duration::from_secs(1)).await;
    assert!(rig.catalog.has_changed());
    assert_eq!(rig.page_after(1, WEB, false).await, (Page::Open, "tcp".into()));
}

#[tokio::test(start_paused = true)]
async fn a_daemon_that_starts_without_the_catalog_does_not_take_its_instances_for_all() {
    let rig = Rig::new();
    rig.catalog.shared.set_stale(true);
    rig.fail();
    let held = Page::Held { reason: Hold::Unconfirmed, until: None };
    assert_eq!(rig.page_after(10, WEB, true).await.0, held);
    assert_eq!(rig.page_after(1, WEB, false).await.0, Page::Open);
}

#[tokio::test(start_paused = true)]
async fn each_failing_check_of_a_node_pages_also_if_the_node_is_external() {
    let rig = Rig::new();
    for (node, disk) in [("n1", Health::Passing), ("n2", Health::Passing), ("n3", Health::Critical)]
    {
        rig.list(node, &[]);
        rig.put(check((node, "disk"), Origin::Config, disk, 1));
    }
    assert!(rig.page_after(2, NODE_INSTANCE, false).await.0.is_imminent(), "others may fail too");
    assert_eq!(rig.page_after(3, NODE_INSTANCE, false).await, (Page::Open, "disk".into()));
    let meta = Some([(EXTERNAL_NODE.into(), "true".into())].into_iter().collect());
    rig.put(row::Node { name: "router".into(), meta, ..row::Node::default() });
    let ssh = check(("router", "ssh"), Origin::Catalog, Health::Critical, 0);
    rig.put(row::Check { definition: r#"{"TCP":"127.0.0.1:22"}"#.into(), ..ssh });
    assert_eq!(rig.page_after(2, NODE_INSTANCE, false).await, (Page::Open, "disk ssh".into()));
}

#[tokio::test(start_paused = true)]
async fn instances_that_join_are_starting_unless_the_whole_cluster_is_new() {
    for (age, page) in [(5, Page::Open), (600, Page::Quiet)] {
        let rig = Rig::new();
        rig.list("n2", &[("x", Health::Passing, 1)]);
        rig.put(check(("n2", ALIVE), Origin::Catalog, Health::Passing, age));
        rig.page_after(1, WEB, true).await;
        rig.list("n1", &[("x", Health::Critical, 0)]);
        rig.list("n3", &[("x", Health::Critical, 0)]);
        assert_eq!(rig.page_after(5, WEB, true).await.0.is_imminent(), page == Page::Open);
        assert_eq!(rig.page_after(3, WEB, true).await.0, page);
    }
}
