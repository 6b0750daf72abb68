//! A daemon as one of several that share a catalog in etcd.
//!
//! The agent keeps working on its local store, with or without etcd. [`member`] tells who is there,
//! and `sync` copies the rows of the own node to the catalog.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

mod config;
pub mod join;
pub mod keeper;
pub mod member;
pub mod shared;
mod sync;

use rollcall_outbound::{etcd, proxy::Proxies};
use rollcall_runtime::{build, metrics, tasks::Tasks};
use rollcall_store::{self as store, Store, etcd::Follower, row::Node};

pub use self::config::Config;
use self::member::{Member, Membership, State, lease::Holder};

/// The longest wait for local changes to reach the catalog.
const SYNC_WAIT: Duration = Duration::from_secs(2);

/// How often some daemon of the cluster tests etcd's space, and each that has found none.
const SPACE_TEST: Duration = Duration::from_secs(10);
const SPACE_RETEST: Duration = Duration::from_secs(2);

/// This daemon's part in a cluster. Clones share the same state.
#[derive(Debug, Clone)]
pub struct Cluster {
    pub(crate) config: Arc<Config>,
    pub(crate) client: etcd::Client,
    /// The mirror of the rows in etcd.
    pub catalog: Arc<Store>,
    pub members: Membership,
    local: Arc<Store>,
    metrics: metrics::cluster::Cluster,
    progress: watch::Sender<sync::Progress>,
}

/// The way to the catalog of a cluster.
#[derive(Debug, Clone)]
pub struct Connection {
    pub config: Arc<Config>,
    pub client: etcd::Client,
    pub catalog: Arc<Store>,
}

impl Connection {
    /// The catalog is empty and stale until the follower runs. Does not wait for etcd.
    pub fn open(config: Config, proxies: &Proxies) -> Result<(Self, Follower), String> {
        let client = etcd::Client::through(&config.etcd, proxies)?;
        let (catalog, follower) = store::etcd::open(client.clone(), &config.prefix());
        Ok((Self { config: Arc::new(config), client, catalog }, follower))
    }
}

impl Cluster {
    /// For the node in the `local` store, whose HTTP API listens at `http`.
    pub fn new(
        Connection { config, client, catalog }: Connection,
        local: &Arc<Store>,
        node: &str,
        http: SocketAddr,
        metrics: &metrics::Daemon,
    ) -> Self {
        let node = local.read().node(node).cloned().unwrap_or_default();
        Self {
            members: Membership::new(member(&node, &config, http), &config.prefix()),
            config,
            client,
            catalog,
            local: Arc::clone(local),
            metrics: metrics::cluster::Cluster::register(metrics),
            progress: watch::Sender::default(),
        }
    }

    /// Makes the daemon a member until `stop`. Does not wait for etcd.
    pub fn start(&self, tasks: &mut Tasks, stop: &CancellationToken) -> io::Result<()> {
        // With a thread and connections of its own, so that no load of the API costs the lease.
        let holder = Holder {
            membership: self.members.clone(),
            client: self.client.independent(),
            local: Arc::clone(&self.local),
            ttl: self.config.lease.get(),
            metrics: self.metrics.clone(),
        };
        let end = stop.clone();
        tasks.spawn_thread("lease", move || Box::pin(holder.run(end)))?;
        tasks.spawn_until(stop, "cluster", self.clone().run());
        Ok(())
    }

    /// Never returns.
    async fn run(self) {
        tokio::join!(
            Box::pin(self.members.follow(&self.client, &self.metrics)),
            Box::pin(self.detect_failures()),
            Box::pin(sync::Syncer::new(&self).run()),
            self.report_staleness(),
            Box::pin(self.watch_space()),
        );
    }

    async fn report_staleness(&self) {
        loop {
            self.metrics.stale.set(1);
            self.catalog.fresh().await;
            self.metrics.stale.set(0);
            self.catalog.stale().await;
        }
    }

    /// A full etcd keeps leases and watches going, so only a write shows it, and there may be none.
    async fn watch_space(&self) {
        let (key, mut changes) = (format!("{}space", self.config.prefix()), self.client.is_full());
        let mut was_full = false;
        loop {
            let is_full = *changes.borrow_and_update();
            self.metrics.etcd_full.set(is_full.into());
            match (std::mem::replace(&mut was_full, is_full), is_full) {
                (false, true) => {
                    error!("etcd is out of space; the catalog is frozen, probing goes on");
                }
                (true, false) => info!("etcd has space again"),
                _ => {}
            }
            // A test takes an entry in etcd's log, so the daemons share the work.
            let daemons =
                u32::try_from(self.members.watch().borrow().alive.len()).unwrap_or(u32::MAX);
            let at_rest =
                SPACE_TEST.saturating_mul(daemons.max(1)).mul_f64(rand::random_range(0.5..1.5));
            let pause = if is_full { SPACE_RETEST } else { at_rest };
            if timeout(pause, changes.changed()).await.is_err() {
                self.client.test_space(&key).await;
            }
        }
    }

    /// Why this daemon cannot serve the cluster's clients. An outage of etcd is no reason: no other
    /// daemon has a better catalog then.
    pub fn obstacle(&self) -> Option<String> {
        let excluded = self.members.exclusion().map(|why| format!("not in the cluster: {why}"));
        excluded.or_else(|| self.catalog.obstacle())
    }

    /// Waits until what the local store has now is in this daemon's mirror, unless etcd is away.
    pub async fn synced(&self) {
        if self.catalog.is_stale() && self.catalog.read().index() > 0 {
            return;
        }
        let (index, mut progress) = (self.local.read().index(), self.progress.subscribe());
        let is_over = |now: &sync::Progress| now.is_blocked || now.index >= index;
        drop(timeout(SYNC_WAIT, progress.wait_for(is_over)).await);
    }

    /// Begins a planned stop: hands the shared checks over, and writes what is pending.
    pub async fn drain(&self, patience: Duration) {
        tokio::join!(self.members.drain(patience), self.synced());
    }
}

fn member(node: &Node, config: &Config, http: SocketAddr) -> Member {
    Member {
        name: node.name.clone(),
        id: node.id.clone(),
        address: node.address.parse().unwrap_or(http.ip()),
        port: http.port(),
        zone: config.zone.as_str().into(),
        state: State::Active,
        version: build::VERSION.into(),
        has_left: false,
        lease: 0,
    }
}
