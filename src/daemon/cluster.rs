//! Makes the daemon a member of its cluster, and prepares a single daemon's data for that.

use std::{io, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use anyhow::{Context as _, bail};
use tokio::time::Instant;

use rollcall_cluster::{
    Cluster,
    join::{self, Keep, Moved},
};
use rollcall_runtime::tasks::Tasks;
use rollcall_store::row::Index;

use super::{BindError, DataDir, Fault, config::Settings, core::Core, restore, stops::Stops};

/// The files of the data directory from which a daemon goes on if it starts without etcd.
const CATALOG_FILE: &str = "catalog.copy";
const SHARE_FILE: &str = "share.json";

/// Call it once the agent has started. Does not wait for etcd.
pub(super) fn start(
    core: &mut Core,
    http: SocketAddr,
    data_dir: &Path,
    stops: &Stops,
    tasks: &mut Tasks,
) -> Result<(), Fault> {
    let (Some((connection, follower)), Some(shared)) = (core.connection.take(), &core.shared)
    else {
        return Ok(());
    };
    let (agent, stop) = (&*core.agent, &stops.listening);
    let follower = follower.saving_to(data_dir.join(CATALOG_FILE));
    tasks.spawn("mirror", Box::pin(follower.run(stop.clone())));
    let cluster = Cluster::new(connection, &core.store, agent.node(), http, &core.metrics);
    let cluster = &*core.cluster.insert(cluster);
    cluster.start(tasks, stop).map_err(Fault::Thread)?;
    let parts = (cluster, agent, Arc::clone(&core.maintenance), data_dir.join(SHARE_FILE));
    shared.start(parts, core.network.clone(), tasks, stop).map_err(Fault::Thread)
}

/// Gives the node a moment to appear in the catalog before the daemon is ready, so that its first
/// clients can create sessions. Probing has begun.
pub(super) async fn introduce(core: &Core) {
    if let Some(cluster) = &core.cluster {
        cluster.synced().await;
    }
}

/// Tells the cluster of a planned stop. Returns what is left of the grace period.
pub(super) async fn drain(core: &Core, grace: Duration) -> Duration {
    let Some(cluster) = &core.cluster else { return grace };
    let start = Instant::now();
    cluster.drain(grace).await;
    grace.saturating_sub(start.elapsed())
}

/// Refuses data that a member of a cluster would not show.
pub(super) fn admit(config: &Settings, data: DataDir) -> Result<DataDir, BindError> {
    if config.cluster.is_none() || join::unshared(&data.store.read()).is_empty() {
        return Ok(data);
    }
    let source = io::Error::other(
        "it has keys, sessions or catalog entries of a single daemon, which a member of a cluster \
         would not show; move them to the cluster by `rollcall cluster join`, with the options of \
         `rollcall run`",
    );
    Err(BindError::DataDir { path: config.data_dir.clone(), source })
}

/// Moves the data of a stopped daemon to its cluster, after handing a snapshot of it to `save`.
/// Returns what was moved and the former index; `None` if there is nothing to move.
pub(crate) async fn join_data(
    config: &Settings,
    keep: Option<Keep>,
    save: impl FnOnce(&[u8], Index) -> anyhow::Result<()>,
) -> anyhow::Result<Option<(Moved, Index)>> {
    let cluster = config.cluster.as_ref().context("the configuration has no `cluster`")?;
    if !config.data_dir.join(super::REGISTRY).exists() {
        bail!("{} has no registry; name the daemon's --data-dir", config.data_dir.display());
    }
    let proxies = config.outbound.proxies().map_err(anyhow::Error::msg)?;
    let data = DataDir::open(&config.data_dir)?;
    let moved = async {
        if join::unshared(&data.store.read()).is_empty() {
            return Ok(None);
        }
        let former = join::own_node(&data.store.read()).map(|node| node.name.to_string());
        if let Some(former) = former.filter(|name| *name != config.node_name) {
            bail!("the data is that of the node {former:?}; to rename it, start it alone first");
        }
        let (snapshot, seen) = data.store.backup()?;
        save(&snapshot, seen.index)?;
        Ok(Some((Box::pin(join::join(cluster, &proxies, &data.store, keep)).await?, seen.index)))
    };
    let moved = moved.await;
    drop(data);
    restore::give_to_owner(&config.data_dir)?;
    moved
}
