//! Starts the parts of a daemon that is the agent of a Kubernetes node.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Fault, core::Core, sources::Sources};
use crate::{
    daemon::config::Config,
    runtime::{metrics::kubernetes::Kubernetes as Metrics, tasks::Tasks},
    sink::readiness_gate::ReadinessGate,
    source::kubernetes::discovery::{self, Discovery},
};

/// Starts discovery once the configuration has been applied, and the readiness gate if it is on.
pub(super) async fn start(
    core: &Core,
    config: &Config,
    peer_port: Option<u16>,
    stop: &CancellationToken,
    tasks: &mut Tasks,
) -> Result<Sources, Fault> {
    let client = discovery::client().await.map_err(|error| Fault::Failed {
        name: "kubernetes",
        said: format!("`kubernetes.enabled` is set, but no cluster was found: {error}"),
    })?;
    if peer_port.is_none() && config.kubernetes.peers > 0 {
        warn!("Other agents are not probed, because `listen.metrics` is off");
    }
    let (node, metrics) = (core.agent.node().clone(), Metrics::register(&core.metrics));
    let (gated, gated_pods) = watch::channel(Vec::new());
    if config.kubernetes.readiness_gate {
        let gate = ReadinessGate {
            pods: client.clone(),
            node: node.clone(),
            store: Arc::clone(&core.store),
            check_table: Arc::clone(&core.check_table),
            metrics: metrics.clone(),
        };
        let gate = stop.clone().run_until_cancelled_owned(gate.run(gated_pods));
        tasks.spawn("readiness gate", async { _ = gate.await });
    }
    let discovery = Discovery {
        config: config.kubernetes.clone(),
        client,
        node,
        peer_port,
        metrics,
        sharding: watch::Sender::default(),
        gated,
        listed: watch::Sender::default(),
    };
    let sources = Sources {
        sharding: Some(discovery.sharding.subscribe()),
        listed: vec![discovery.listed.subscribe()],
    };
    let agent = Arc::clone(&core.agent);
    let discovery = discovery.run(move |source, change| {
        let agent = Arc::clone(&agent);
        async move { agent.apply(source, change).await.is_ok() }
    });
    let discovery = stop.clone().run_until_cancelled_owned(Box::pin(discovery));
    tasks.spawn("kubernetes", async { _ = discovery.await });
    Ok(sources)
}
