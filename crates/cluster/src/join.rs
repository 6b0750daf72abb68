//! Moves what a single daemon has stored, and what in a cluster belongs to no daemon, into the catalog:
//! keys, sessions, and everything that was registered through the catalog's API.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, bail};
use arcstr::ArcStr;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use rollcall_agent::rows;
use rollcall_model::duration::Period;
use rollcall_outbound::proxy::Proxies;
use rollcall_runtime::{metrics, tasks::Tasks};
use rollcall_store::{
    Key, Row, Store, Tables, Tx, WriteError,
    etcd::Failure,
    row::{Index, Node, Pair},
};

use super::{
    Cluster, Config, Connection,
    sync::{is_agents_check, is_agents_service},
};

/// For this long after the move the node counts as alive, so that its sessions last until the daemon
/// has been started.
const LEASE: Period = Period::from_secs(60);

/// How long it waits for etcd, and for the next part of the node to be written.
const PATIENCE: Duration = Duration::from_secs(15);

/// Maximum number of instances, keys or the like in a transaction.
const BATCH: usize = 60;

/// Which of two different rows with the same name stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Keep {
    /// What the cluster has.
    Cluster,
    /// What the data directory has.
    Local,
}

/// The result of a move.
#[derive(Debug)]
pub struct Moved {
    pub keys: Vec<Key>,
    /// How many rows both sides had with different contents.
    pub conflicts: usize,
    /// The index of the catalog afterwards.
    pub index: Index,
}

/// The node of the daemon that has written this store.
pub fn own_node(tables: &Tables) -> Option<&Arc<Node>> {
    tables.node_by_id(&tables.note(rows::NODE_ID)?.text)
}

/// The rows that a member of a cluster would not show. Those in one group are written together, and
/// no group comes before one that it depends on.
pub fn unshared(tables: &Tables) -> Vec<Vec<Row>> {
    let own = own_node(tables).map(|node| &node.name);
    let mut groups = Vec::new();
    for node in tables.nodes() {
        let is_foreign = own != Some(&node.name);
        let checks = |id: &str| -> Vec<Row> {
            let checks = tables.checks_of(&node.name, id);
            let foreign = checks.filter(|row| is_foreign || !is_agents_check(*row));
            foreign.map(|row| row.unpack().into()).collect()
        };
        let row = is_foreign.then(|| Row::Node(Arc::clone(node)));
        groups.push(row.into_iter().chain(checks("")).collect::<Vec<_>>());
        for service in tables.each_instance_on(&node.name) {
            let row = (is_foreign || !is_agents_service(service)).then(|| service.clone().into());
            let group: Vec<Row> = row.into_iter().chain(checks(&service.id)).collect();
            groups.extend(Some(group).filter(|group| !group.is_empty()));
        }
    }
    groups.retain(|group| !group.is_empty());
    let singles = (tables.coordinates().cloned().map(Row::Coordinate))
        .chain(tables.sessions().cloned().map(Row::Session))
        .chain(tables.pairs("").cloned().map(Row::Pair));
    groups.extend(singles.map(|row| vec![row]));
    groups
}

/// Copies the own node and the [`unshared`] rows to the cluster, and then deletes the latter here.
/// If it is interrupted, it can be run again.
pub async fn join(
    config: &Config,
    proxies: &Proxies,
    local: &Arc<Store>,
    keep: Option<Keep>,
) -> anyhow::Result<Moved> {
    let node = own_node(&local.read()).cloned().context("no daemon has run with this data")?;
    let opened = Connection::open(Config { lease: LEASE, ..config.clone() }, proxies);
    let (connection, follower) = opened.map_err(anyhow::Error::msg)?;
    connection.client.get(config.prefix()).await.context("cannot reach etcd")?;
    let catalog = Arc::clone(&connection.catalog);
    let (mut tasks, stop) = (Tasks::default(), CancellationToken::new());
    tasks.spawn("mirror", Box::pin(follower.run(stop.clone())));
    read_catalog(&catalog).await?;
    let mut groups = unshared(&local.read());
    let keys: Vec<Key> = groups.iter().flatten().map(Row::key).collect();
    let conflicts = resolve(&catalog.read(), &mut groups, keep)?;

    let nowhere = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0);
    let cluster = Cluster::new(connection, local, &node.name, nowhere, &metrics::Daemon::new());
    // As a member that gets no shared checks.
    cluster.members.drain(Duration::ZERO).await;
    cluster.start(&mut tasks, &stop)?;
    let copied = Box::pin(copy(&cluster, &groups)).await;
    stop.cancel();
    while tasks.next_ended().await.is_some() {}
    copied?;
    let deleted = local.write(|tx| {
        for key in keys.iter().rev() {
            tx.delete(key.clone());
        }
        Ok::<_, WriteError>(())
    });
    deleted.await?;
    let index = cluster.catalog.read().index();
    Ok(Moved { keys, conflicts, index })
}

/// Waits until the mirror is fresh. The list may take any time, but the write that follows it never
/// succeeds if the user may only read, or if etcd is out of space.
async fn read_catalog(catalog: &Store) -> anyhow::Result<()> {
    let mut was_listed = false;
    while timeout(PATIENCE, catalog.fresh()).await.is_err() {
        if was_listed && let Err(error) = catalog.catch_up().await {
            bail!("cannot write to etcd: {}; nothing was changed", error.cause());
        }
        was_listed = !catalog.is_blank();
    }
    Ok(())
}

/// Counts the rows that the catalog has with other contents, and leaves them out if those stay.
fn resolve(catalog: &Tables, groups: &mut [Vec<Row>], keep: Option<Keep>) -> anyhow::Result<usize> {
    let differs =
        |row: &Row| catalog.row(&row.key()).is_some_and(|other| other.stamped(row.stamp()) != *row);
    let conflicts: Vec<_> =
        groups.iter().flatten().filter(|row| differs(row)).map(Row::key).collect();
    match keep {
        None if !conflicts.is_empty() => bail!(
            "the cluster has other contents for {}{}; nothing was changed. Choose with `--keep \
             cluster` or `--keep local`",
            conflicts.iter().take(10).map(describe).collect::<Vec<_>>().join(", "),
            if conflicts.len() > 10 {
                format!(" and {} more", conflicts.len() - 10)
            } else {
                String::new()
            },
        ),
        Some(Keep::Cluster) => {
            for group in groups {
                group.retain(|row| !differs(row));
            }
        }
        None | Some(Keep::Local) => {}
    }
    Ok(conflicts.len())
}

fn describe(key: &Key) -> String {
    match key {
        Key::Node(node) => format!("the node {node:?}"),
        Key::Service(node, id) => format!("the instance {id:?} on {node:?}"),
        Key::Check(node, id) => format!("the check {id:?} on {node:?}"),
        Key::Coordinate(node, _) => format!("the coordinate of {node:?}"),
        Key::Session(id) => format!("the session {id}"),
        Key::Pair(name) | Key::Tombstone(name) | Key::Note(name) => format!("the key {name:?}"),
    }
}

async fn copy(cluster: &Cluster, mut groups: &[Vec<Row>]) -> anyhow::Result<()> {
    let mut incarnation = cluster.members.incarnation();
    if timeout(PATIENCE, incarnation.wait_for(Option::is_some)).await.is_err() {
        bail!(
            "cannot become the member {:?}: another daemon has that name, or etcd refuses writes",
            cluster.members.name()
        );
    }
    let (mut progress, index) = (cluster.progress.subscribe(), cluster.local.read().index());
    let mut reached = 0;
    while timeout(PATIENCE, progress.wait_for(|now| now.index >= index)).await.is_err() {
        let count = cluster.catalog.read().each_instance_on(cluster.members.name()).count();
        if std::mem::replace(&mut reached, count) == count {
            bail!("cannot write this node to etcd");
        }
    }
    let mut size = BATCH;
    while !groups.is_empty() {
        let (batch, rest) = groups.split_at(size.min(groups.len()));
        let written = cluster.catalog.transact(|tx| {
            for row in batch.iter().flatten() {
                put(tx, row);
            }
            Ok::<_, WriteError>(())
        });
        match written.await {
            Ok(()) => (groups, size) = (rest, (size * 2).min(BATCH)),
            Err(error)
                if matches!(error.failure(), Some(Failure::TooLarge(_))) && batch.len() > 1 =>
            {
                size = batch.len() / 2;
            }
            Err(error) => {
                let first = batch.iter().flatten().next().map(|row| describe(&row.key()));
                bail!("cannot write {}: {}", first.unwrap_or_default(), error.cause());
            }
        }
    }
    Ok(())
}

/// A lock whose session has ended meanwhile is free.
fn put(tx: &mut Tx<'_>, row: &Row) {
    if let Row::Pair(pair) = row
        && !pair.session.is_empty()
        && tx.session(&pair.session).is_none()
    {
        tx.put(Pair { session: ArcStr::new(), ..Pair::clone(pair) });
    } else {
        tx.put(row.clone());
    }
}
