//! What an agent probes besides its pods. It gets that from the hub, or else watches the whole cluster and takes its
//! share.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client, ResourceExt as _, runtime::watcher};
use tokio::{sync::watch, time::sleep};
use tracing::warn;

use rollcall_runtime::metrics::{kubernetes::Kubernetes as Metrics, set_count};
use rollcall_source::{
    Discovered, SourceId,
    kubernetes::{AGENTS, Config},
    sharding::Share,
};

use super::{
    agents::{self, Agent, Peer, Ring},
    events::Problems,
    namespaces::{Namespace, Namespaces},
    service::Shared,
    targets::{Lists, Targets},
    watch::{Cache, Watch},
    work::{ANNOTATION, Work},
};

/// The watch of an agent's Lease, which has metrics like a source.
const WORK: SourceId = SourceId("kubernetes-work");

/// How long a new agent waits for its first work, before it takes all configured instances.
const PATIENCE: Duration = Duration::from_secs(180);

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Assignment {
    /// The instances of each source that has listed, the peers among them.
    pub(super) lists: Vec<(SourceId, Vec<Discovered>)>,
    pub(super) problems: Vec<Problems>,
    pub(super) share: Share,
    /// Whether the agent's loopback is the node's.
    pub(super) has_host_network: bool,
}

pub(super) struct Assigner<'a> {
    pub(super) config: &'a Config,
    pub(super) client: &'a Client,
    pub(super) metrics: &'a Metrics,
    pub(super) node: &'a ArcStr,
    /// The port at which agents answer each other.
    pub(super) peer_port: Option<u16>,
    pub(super) namespaces: watch::Receiver<Cache<Namespace>>,
    /// `None` until the API server has answered, or has failed to.
    pub(super) assignment: watch::Sender<Option<Assignment>>,
}

impl Assigner<'_> {
    /// Never returns.
    pub(super) async fn run(self) {
        match &self.config.report_lease {
            Some(lease) => Box::pin(self.follow_hub(lease)).await,
            None => Box::pin(self.follow_cluster()).await,
        }
    }

    fn peers<'p>(&self, peers: impl IntoIterator<Item = &'p Peer>) -> Vec<Discovered> {
        peers.into_iter().filter_map(|it| it.instance(self.node, self.peer_port?)).collect()
    }

    async fn follow_hub(&self, lease: &str) {
        let unpack = |it: &Lease| {
            let work = Work::unpack(it.annotations().get(ANNOTATION)?);
            work.inspect_err(|error| warn!(lease, %error, "Cannot use the work from the hub")).ok()
        };
        let (mut cache, watch) = Watch::<Work, _>::new(WORK, unpack, self.metrics);
        let own = watcher::Config::default().fields(&format!("metadata.name={lease}"));
        let pass_on = async {
            let (mut work, mut is_overdue) = (None, false);
            let mut patience = Box::pin(sleep(PATIENCE));
            loop {
                tokio::select! {
                    Ok(()) = cache.changed() => {}
                    () = &mut patience, if !is_overdue && work.is_none() => is_overdue = true,
                }
                let listed = cache.borrow_and_update().list();
                // The last one stays if the Lease goes.
                work = listed.iter().flatten().next().cloned().or(work);
                let mut assignment = self.of_work(&work.clone().unwrap_or_default());
                // Nobody might probe them otherwise.
                if work.is_none() && (is_overdue || listed.is_none()) {
                    assignment.share = Share::All;
                }
                assignment.lists.retain(|_| listed.is_some());
                self.assignment.send_replace(Some(assignment));
            }
        };
        tokio::join!(watch.run(self.client, Api::default_namespaced, own), pass_on);
    }

    fn of_work(&self, work: &Work) -> Assignment {
        let list = |source: SourceId| {
            let own = work.targets.iter().filter(|it| it.source == source.0);
            (source, own.filter_map(|it| it.instance(source)).collect())
        };
        let (listed, configured) = (work.slots.clone(), work.reported_slots.clone());
        let share = if configured.is_empty() {
            Share::Slots(listed)
        } else {
            Share::Judged { listed, configured, is_covered: true }
        };
        let peers = (AGENTS, self.peers(&work.peers));
        Assignment {
            lists: self.config.shared_sources().map(list).chain([peers]).collect(),
            problems: work.problems.clone(),
            share,
            has_host_network: self.config.has_host_network,
        }
    }

    async fn follow_cluster(&self) {
        let Self { config, client, metrics, .. } = *self;
        let (mut agents, watch) = Watch::<Agent, _>::new(AGENTS, Agent::of, metrics);
        let (lists, mut shared) = watch::channel(Lists::new());
        let labelled = watcher::Config::default().labels(&config.agent_selector);
        let ready = metrics.register_agents();
        let pass_on = async {
            let mut namespaces = self.namespaces.clone();
            loop {
                tokio::select! {
                    Ok(()) = agents.changed() => {}
                    Ok(()) = shared.changed() => {}
                    Ok(()) = namespaces.changed() => {}
                }
                let known = Namespaces::of(&namespaces.borrow_and_update(), config);
                let (agents, shared) = (agents.borrow_and_update(), shared.borrow_and_update());
                // Everything depends on the agents, but must not wait for ever if they cannot be listed.
                if agents.objects.is_some() || agents.has_failed {
                    let all = agents.objects.iter().flat_map(|it| it.values());
                    set_count(&ready, all.filter(|it| it.is_ready).count());
                    let assignment = self.of_cluster(&agents, &shared, known.as_ref());
                    self.assignment.send_replace(Some(assignment));
                }
            }
        };
        tokio::join!(
            Box::pin(watch.run(client, Api::default_namespaced, labelled)),
            Box::pin(Targets { config, client, metrics, lists }.run()),
            pass_on,
        );
    }

    fn of_cluster(
        &self,
        agents: &Cache<Agent>,
        shared: &Lists,
        namespaces: Option<&Namespaces>,
    ) -> Assignment {
        let all = agents.objects.iter().flat_map(|it| it.values());
        let known: Vec<&Agent> = all.map(Arc::as_ref).collect();
        let (mut lists, mut problems) = (Vec::new(), Vec::new());
        if agents.objects.is_some() {
            let ring = Ring::new(known.iter().copied().filter(|it| it.address.is_some()));
            lists.push((AGENTS, self.peers(&ring.peers(self.node, self.config.peers.into()))));
        }
        let sharding =
            agents::sharding(&known, self.node, self.config.agents_per_target.get().into());
        for (source, objects) in shared {
            let Some(namespaces) = namespaces else { break };
            let own = objects.iter().filter(|it| agents::owns(it, &known, &sharding));
            let own: Vec<_> = own.filter_map(|it| Shared::within(it, namespaces)).collect();
            problems.extend(own.iter().filter_map(|it| it.problems.clone()));
            let instances = own.iter().filter_map(|it| it.instance.clone());
            lists.push((SourceId(source), instances.collect()));
        }
        let has_host_network = known.iter().any(|it| it.node == *self.node && it.has_host_network);
        Assignment { lists, problems, share: Share::Among(sharding), has_host_network }
    }
}
