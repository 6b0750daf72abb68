//! Puts the catalog of a rig into a real etcd. With `ROLLCALL_TEST_CATALOG=etcd` every rig has one,
//! so that the same tests hold for both kinds of store.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    thread,
};

use axum::middleware::{Next, from_fn};

use rollcall_cluster::{self as cluster, Cluster, Connection};
use rollcall_outbound::etcd::{self, testing::Etcd};
use rollcall_store::{CheckRef, etcd::testing::Replica};

use super::*;

thread_local! {
    /// One for each test, so that its revisions have no gaps.
    static ETCD: Etcd = quick_etcd();
}

/// One member that elects itself at once.
pub(super) fn quick_etcd() -> Etcd {
    Etcd::start_with(1, &["--heartbeat-interval=10", "--election-timeout=100"])
}

/// The part of a rig that is in a cluster.
pub(super) struct Member {
    pub(super) replica: Replica,
    config: cluster::Config,
    /// The index before the first write.
    origin: u64,
    tasks: Mutex<Option<Tasks>>,
}

impl Member {
    pub(super) fn new(etcd: &Etcd, replica: Replica, prefix: &str) -> Self {
        let etcd = etcd::Config { endpoints: etcd.endpoints(), ..Default::default() };
        let config = cluster::Config { etcd, prefix: prefix.to_owned(), ..Default::default() };
        let origin = replica.store.read().index();
        Self { replica, config, origin, tasks: Mutex::default() }
    }

    /// An empty catalog, if the environment asks for etcd.
    pub(super) fn if_asked() -> Option<Self> {
        static RIGS: AtomicUsize = AtomicUsize::new(0);
        assert_eq!(std::env::var_os("ROLLCALL_TEST_CATALOG")?, "etcd");
        let prefix = format!("/{}/", RIGS.fetch_add(1, Relaxed));
        Some(ETCD.with(|etcd| Self::new(etcd, Replica::new(etcd, &prefix), &prefix)))
    }
}

impl Rig {
    /// Makes the agent, which has started, a member of its cluster if it has one.
    pub(super) fn join(&mut self) {
        let Some(shared) = &self.shared else { return };
        let Replica { client, store, stop, .. } = &shared.replica;
        let config = Arc::new(shared.config.clone());
        let connection = Connection { config, client: client.clone(), catalog: Arc::clone(store) };
        let (view, http) = (&mut self.view, (Ipv4Addr::LOCALHOST, 8500).into());
        let cluster = Cluster::new(connection, &view.store, &view.node_name, http, &view.metrics);
        let (cluster, stop) = (view.cluster.insert(cluster).clone(), stop.clone());
        let tasks = shared.replica.block_on(async move {
            let mut tasks = Tasks::default();
            cluster.start(&mut tasks, &stop).unwrap();
            while cluster.catalog.read().node(cluster.members.name()).is_none() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            tasks
        });
        *shared.tasks.lock().unwrap() = Some(tasks);
    }

    /// Blocks until the catalog shows what the agent has done.
    pub(super) fn settle(&self) {
        if let Some((shared, cluster)) = self.shared.as_ref().zip(self.view.cluster.as_ref()) {
            let cluster = cluster.clone();
            let local = Arc::clone(&self.view.store);
            shared.replica.block_on(async move {
                cluster.synced().await;
                // Outputs follow within a second, unless they are cut.
                let began = tokio::time::Instant::now();
                while lacks_outputs(&cluster.catalog, &local) && began.elapsed().as_secs() < 2 {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            });
            shared.replica.activity.wait_idle();
        }
    }

    /// The index of the write with this number in a bare rig; with 0, that of an empty catalog.
    pub(super) fn at(&self, write: u64) -> u64 {
        (self.shared.as_ref().map_or(0, |shared| shared.origin) + write).max(1)
    }

    /// Keeps paused time from advancing while a request waits for etcd, which takes real time.
    pub(super) fn holding_time(&self, router: Router) -> Router {
        let Some(shared) = &self.shared else { return router };
        let activity = shared.replica.activity.clone();
        let blocked = self.view.metrics.blocking_queries.clone();
        let open = Arc::new(AtomicUsize::new(0));
        router.layer(from_fn(move |request: Request<Body>, next: Next| {
            let (blocked, open, activity) = (blocked.clone(), Arc::clone(&open), activity.clone());
            async move {
                let (_request, is_done) = Open::new(&open);
                let (before, may_block) = (blocked.get(), request.method() == Method::GET);
                // Time stands still while a blocking task runs. Of many requests, a few suffice.
                if open.load(Relaxed) <= 8 {
                    tokio::task::spawn_blocking(move || {
                        for _ in 0..2000 {
                            if is_done.load(Relaxed) || (may_block && blocked.get() > before) {
                                break;
                            }
                            thread::sleep(Duration::from_millis(1));
                        }
                    });
                }
                let response = next.run(request).await;
                activity.wait_idle();
                response
            }
        }))
    }
}

fn lacks_outputs(catalog: &Store, local: &Store) -> bool {
    let checks: Vec<_> = local.read().each_check().map(CheckRef::unpack).collect();
    checks.iter().any(|own| {
        let copy = catalog.read().check(&own.node, &own.id);
        copy.is_some_and(|copy| (&copy.output, copy.judged) != (&own.output, own.judged))
    })
}

/// Counts a request until it is dropped.
struct Open(Arc<AtomicUsize>, Arc<AtomicBool>);

impl Open {
    fn new(count: &Arc<AtomicUsize>) -> (Self, Arc<AtomicBool>) {
        let is_done = Arc::new(AtomicBool::new(false));
        count.fetch_add(1, Relaxed);
        (Self(Arc::clone(count), Arc::clone(&is_done)), is_done)
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
        self.1.store(true, Relaxed);
    }
}
