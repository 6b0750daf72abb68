//! Starts the parts of a daemon that is the agent of a Kubernetes node.

use std::{collections::BTreeSet, sync::Arc};

use arcstr::ArcStr;
use kube::Client;
use tokio::sync::watch;
use tracing::warn;

use rollcall_api::Readiness;
use rollcall_kubernetes::{
    deletions::Deletions,
    discovery::{self, Discovery},
    readiness_gate::ReadinessGate,
    report::{self, Reporter},
};
use rollcall_monitor::node_report::Coverage;
use rollcall_runtime::{metrics::kubernetes::Kubernetes as Metrics, tasks::Tasks};
use rollcall_source::feed::Feed;

use super::{Fault, hub, sources::Sources};
use crate::daemon::config::Settings;

/// Starts discovery once the configuration has been applied, and the readiness gate and reports if they are on.
pub(super) async fn start(
    sources: &mut Sources<'_>,
    config: &Settings,
    peer_port: Option<u16>,
    tasks: &mut Tasks,
) -> Result<(), Fault> {
    let core = sources.core;
    let (client, cluster) = discovery::client().await.map_err(|error| Fault::Failed {
        name: "kubernetes",
        said: format!("`kubernetes.enabled` is set, but no cluster was found: {error}"),
    })?;
    if let (Some(own), Some(published)) = (&config.kubernetes.hub, core.hub.clone()) {
        published.change(|hub| hub.id = cluster.hub(&own.name));
        hub::start(sources, config, hub::Setup { own, published, client, port: peer_port }, tasks);
        return Ok(());
    }
    if peer_port.is_none() && config.kubernetes.peers > 0 {
        warn!("Other agents are not probed, because `listen.metrics` is off");
    }
    let (node, metrics) = (core.agent.node().clone(), Metrics::register(&core.metrics));
    if config.kubernetes.has_hub {
        metrics.expect_hub();
    }
    let (gated, gated_pods) = watch::channel(Vec::new());
    if config.kubernetes.readiness_gate {
        let gate = ReadinessGate {
            pods: client.clone(),
            node: node.clone(),
            store: Arc::clone(&core.store),
            check_table: Arc::clone(&core.check_table),
            metrics: metrics.clone(),
        };
        tasks.spawn_until(&sources.stop, "readiness gate", gate.run(gated_pods));
    }
    let coverage = watch::Sender::new(match config.kubernetes.report_lease {
        Some(_) => Coverage::All,
        None if config.kubernetes.has_hub => Coverage::KubeletsProbes,
        None => Coverage::None,
    });
    if let Some(lease) = config.kubernetes.report_lease.clone() {
        let reporter = Reporter {
            client: client.clone(),
            lease,
            hub_lease: config.kubernetes.hub_lease.clone(),
            label_keys: config.kubernetes.label_keys.clone(),
            check_table: Arc::clone(&core.check_table),
            metrics: metrics.clone(),
            coverage: coverage.clone(),
        };
        let passing = reporter.pass_on_notices(core.notices.subscribe());
        tasks.spawn_until(&sources.stop, "notices", passing);
        let readiness = core.readiness.subscribe();
        let paths = report::paths::probes::of_pod(config.kubernetes.local_service.clone()).await;
        let reporting = reporter.run(paths, move || *readiness.borrow() == Readiness::Ready);
        tasks.spawn_until(&sources.stop, "reports", reporting);
    }
    let mut discovery = Discovery {
        config: config.kubernetes.clone(),
        deleted: follow_deletions(sources, config, &client, tasks),
        client,
        node,
        peer_port,
        metrics,
        sharding: watch::Sender::default(),
        gated,
        coverage: coverage.subscribe(),
        lists: Vec::new(),
    };
    sources.sharding = Some(discovery.sharding.subscribe());
    for id in config.kubernetes.sources() {
        sources.follow(Feed::new(id), discovery.source(id), tasks);
    }
    tasks.spawn_until(&sources.stop, "kubernetes", discovery.run());
    Ok(())
}

/// The UIDs of what was deleted while no hub runs. Only an agent that gets its work from a hub can miss that.
fn follow_deletions(
    sources: &Sources<'_>,
    config: &Settings,
    client: &Client,
    tasks: &mut Tasks,
) -> watch::Receiver<BTreeSet<ArcStr>> {
    let (deleted, reader) = watch::channel(BTreeSet::new());
    if let Some(hub_lease) = config.kubernetes.hub_lease.clone() {
        let (client, check_table) = (client.clone(), Arc::clone(&sources.core.check_table));
        let deletions = Deletions { client, hub_lease, check_table, deleted };
        tasks.spawn_until(&sources.stop, "deletions", Box::pin(deletions.run()));
    }
    reader
}
