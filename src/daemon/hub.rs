//! Starts the parts of a daemon that is the hub of a Kubernetes cluster.

use std::sync::Arc;

use kube::Client;
use tokio::sync::watch;

mod leadership;
mod maintenance;

use rollcall_agent::workloads;
use rollcall_kubernetes::hub::{Hub, keeper::Annotation, lease::Election, state::Store};
use rollcall_monitor::hub::{Handle, SOURCE};
use rollcall_runtime::{metrics::kubernetes::Kubernetes as Metrics, tasks::Tasks};
use rollcall_source::{SourceId, feed::Feed, kubernetes::HubConfig};

use self::leadership::Leadership;
use super::{config::Settings, sources::Sources, stops};

/// What only a hub has.
pub(super) struct Setup<'a> {
    pub(super) own: &'a HubConfig,
    pub(super) published: Handle,
    pub(super) client: Client,
    /// The other replicas answer at the same port as this one.
    pub(super) port: Option<u16>,
}

pub(super) fn start(
    sources: &mut Sources<'_>,
    config: &Settings,
    setup: Setup<'_>,
    tasks: &mut Tasks,
) {
    let Setup { own, published, client, port } = setup;
    let (core, feed) = (sources.core, Feed::new(SourceId(SOURCE)));
    let (metrics, contact) = (Metrics::register_for_hub(&core.metrics), watch::Sender::default());
    let hub = Hub {
        config: config.kubernetes.clone(),
        own: own.clone(),
        client: client.clone(),
        metrics: metrics.clone(),
        check_table: Arc::clone(&core.check_table),
        published: published.clone(),
        verdicts: Arc::default(),
        contact: contact.subscribe(),
        subjects: watch::Sender::default(),
        listed: feed.listed.subscribe(),
    };
    let store = Store::new(client.clone(), &own.name);
    let replica = maintenance::Replica::new(core, store.clone(), published.clone());
    tasks.spawn_until(&sources.stop, "shared maintenance", replica.run());
    core.incidents.share_through(|list| Annotation::new(store.clone(), list));
    let (name, identity) = (own.name.clone(), config.node_name.clone());
    let election = Election { client, name, identity, port, metrics, contact };
    let leadership = Leadership::new(core, &config.data_dir, store, &hub);
    tasks.spawn(stops::LEADERSHIP, Box::pin(leadership.run(election, core.readiness.subscribe())));
    sources.follow(feed, hub.source(), tasks);
    tasks.spawn_until(
        &sources.stop,
        "workloads",
        workloads::follow(Arc::clone(&core.agent), published),
    );
    tasks.spawn_until(&sources.stop, "kubernetes", hub.run());
}
