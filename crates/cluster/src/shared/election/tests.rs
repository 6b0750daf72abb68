//! Elections among members of a real etcd.

use std::sync::Arc;

use tokio::{sync::mpsc, time::sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use rollcall_agent::{LocalNode, Setup};
use rollcall_model::duration::Period;
use rollcall_monitor::{
    checks::{CheckTable, CommandSenders, checkpoint::Checkpoint},
    events::Log,
};
use rollcall_outbound::etcd::{self, testing::Etcd};
use rollcall_runtime::{metrics, tasks::Tasks};
use rollcall_store::{Store, WriteError, row::Node};

use super::*;
use crate::{Cluster, Config, Connection};

const CHAT: &str = "0000000000000012";
const PAGER: &str = "00000000000000ff";
const KEYS: &str = "/rollcall/v1/shared/candidates/";

/// A member that does nothing but campaign. It stops as planned when it is dropped.
struct Daemon {
    shared: Arc<SharedChecks>,
    members: Membership,
    stop: DropGuard,
    tasks: Tasks,
}

impl Daemon {
    async fn start(etcd: &Etcd, name: &str) -> Self {
        let etcd = etcd::Config { endpoints: etcd.endpoints(), ..Default::default() };
        // No stall of the machine may end a lease.
        let config = Config { etcd, lease: Period::from_secs(60), ..Config::default() };
        let (connection, _) =
            Connection::open(config, &rollcall_outbound::proxy::Proxies::default()).unwrap();
        let commands = CommandSenders::probed(mpsc::channel(1).0);
        let local = LocalNode {
            node: name.into(),
            store: Arc::new(Store::in_memory()),
            check_table: Arc::new(CheckTable::new(Checkpoint::default(), commands)),
            metrics: metrics::Daemon::new(),
            events: Log::new(1),
        };
        let node = Node { name: name.into(), ..Node::default() };
        local.store.write(|tx| Ok::<_, WriteError>(tx.put(node))).await.unwrap();
        let shared = Arc::new(SharedChecks::new(&connection, &local, &Setup::default()));
        let http = ([127, 0, 0, 1], 1).into();
        let cluster = Cluster::new(connection, &local.store, name, http, &local.metrics);
        let (mut tasks, stop) = (Tasks::default(), CancellationToken::new());
        cluster.start(&mut tasks, &stop).unwrap();
        tasks.spawn_until(&stop, "board", Arc::clone(&shared).keep_board(cluster.clone()));
        Self { shared, members: cluster.members, stop: stop.drop_guard(), tasks }
    }

    /// Returns once the key is on its board.
    async fn campaign(&self, name: &str) -> Box<dyn Candidacy> {
        let candidacy = self.shared.campaign(name);
        let key = format!("{name}/{}", self.members.name());
        until("it is a candidate", || self.shared.board.borrow().candidates.contains_key(&*key))
            .await;
        candidacy
    }

    fn lease(&self) -> i64 {
        self.members.incarnation().borrow().as_ref().map_or(0, |own| own.lease)
    }

    async fn stop(self) {
        let Self { stop, mut tasks, .. } = self;
        drop(stop);
        while tasks.next_ended().await.is_some() {}
    }
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_candidate_leads_until_it_withdraws_stops_or_loses_its_lease() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = Etcd::start(1);
    let [a, b, c, d] = ["a", "b", "c", "d"].map(|name| Daemon::start(&etcd, name));
    let (a, b, c, d) = tokio::join!(a, b, c, d);
    let (first, second) = (d.campaign(CHAT).await, c.campaign(CHAT).await);
    let (third, fourth) = (b.campaign(CHAT).await, a.campaign(CHAT).await);
    let (pager, twin) = (a.campaign(PAGER).await, a.campaign(PAGER).await);
    let all = || [&first, &second, &third, &fourth, &pager, &twin].map(|it| it.leads());
    until("each has one leader", || all() == [true, false, false, false, true, false]).await;

    drop((first, pager));
    assert!(twin.leads(), "a daemon keeps its key while it has any candidacy");
    until("the second leads", || second.leads()).await;
    assert!(!third.leads() && !fourth.leads());

    c.stop().await;
    until("the third leads", || third.leads()).await;
    assert!(!fourth.leads());

    let lost = b.lease();
    etcd.ctl(&["lease", "revoke", &format!("{lost:x}")]);
    until("the fourth leads", || fourth.leads() && !third.leads()).await;
    drop(fourth);
    until("the third is back", || third.leads() && b.lease() != lost).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_that_differ_from_the_candidacies_are_put_right() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = Etcd::start(1);
    let (a, b) = (Daemon::start(&etcd, "a").await, Daemon::start(&etcd, "b").await);
    let _pager = a.campaign(PAGER).await;
    // As after a restore from a backup.
    etcd.ctl(&["put", &format!("{KEYS}{CHAT}/a"), "{}", &format!("--lease={:x}", a.lease())]);
    etcd.ctl(&["del", &format!("{KEYS}{PAGER}/a")]);
    let chat = b.campaign(CHAT).await;
    let keys = || etcd.ctl(&["get", "--prefix", "--keys-only", KEYS]);
    let expected = [format!("{KEYS}{CHAT}/b"), format!("{KEYS}{PAGER}/a")];
    until("the keys are right", || keys().split_whitespace().eq(&expected) && chat.leads()).await;
    let rests = || {
        let before = etcd.revision();
        std::thread::sleep(Duration::from_millis(500));
        etcd.revision() == before
    };
    until("nothing is written any more", rests).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_lead_after_some_seconds_without_etcd_and_one_when_it_is_back() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let mut etcd = Etcd::start(1);
    let (a, b) = (Daemon::start(&etcd, "a").await, Daemon::start(&etcd, "b").await);
    let (first, second) = (a.campaign(CHAT).await, b.campaign(CHAT).await);
    until("one leads", || first.leads() && !second.leads()).await;
    let began = Instant::now();
    etcd.kill(0);
    let c = Daemon::start(&etcd, "c").await;
    let third = c.shared.campaign(CHAT);
    until("all lead", || {
        let others = [second.leads(), third.leads()];
        assert!(first.leads() && (others == [false; 2] || began.elapsed() > MAX_DOUBT));
        others == [true; 2]
    })
    .await;
    assert!(b.shared.campaign(PAGER).leads(), "a new candidate need not wait again");
    etcd.restart(0);
    until("one leads again", || first.leads() && !second.leads() && !third.leads()).await;
}
