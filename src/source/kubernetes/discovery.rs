//! Runs the watches, and turns what they know into the lists of an agent's sources.

use std::{convert::Infallible, sync::Arc, time::Duration};

use arcstr::ArcStr;
use futures_util::future::OptionFuture;
use k8s_openapi::api::core::v1 as core;
use kube::{Api, Client, runtime::watcher};
use tokio::{sync::watch, time::sleep};

use super::{
    Config,
    agents::{self, Agent},
    check,
    config::{AGENTS, PODS},
    events::{self, Complaints, Problems},
    gate::Gated,
    pod::{Pod, Site},
    targets::{Lists, Targets},
    watch::{Cache, WATCH_SECONDS, Watch},
};
use crate::{
    model::clock::{self, Timestamp},
    runtime::metrics::{kubernetes::Kubernetes as Metrics, set_count},
    source::{
        Discovered, SourceId,
        feed::{Reading, Source},
        sharding::Sharding,
    },
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Makes a client of the cluster that the environment names. It does not connect yet.
pub(crate) async fn client() -> Result<Client, Box<dyn std::error::Error + Send + Sync>> {
    let mut config = kube::Config::infer().await?;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(Duration::from_secs(WATCH_SECONDS.into()) + CONNECT_TIMEOUT);
    // Every caller has its own back-off, and reports its failures meanwhile.
    config.default_retry = false;
    Ok(config.try_into()?)
}

/// Discovers what the agent of one node probes.
pub(crate) struct Discovery {
    pub(crate) config: Config,
    pub(crate) client: Client,
    pub(crate) node: ArcStr,
    /// The port at which agents answer each other.
    pub(crate) peer_port: Option<u16>,
    pub(crate) metrics: Metrics,
    /// Gets this agent's share of the targets that belong to no node.
    pub(crate) sharding: watch::Sender<Option<Sharding>>,
    /// Gets the pods that have the readiness gate, after their instances have been applied.
    pub(crate) gated: watch::Sender<Vec<Gated>>,
    /// Whether this agent's reports reach a hub.
    pub(crate) is_heard: watch::Receiver<bool>,
    /// Gets the lists of the sources that are on.
    pub(crate) lists: Vec<(SourceId, watch::Sender<List>)>,
}

/// The instances of one source, and for that of the pods, those with the readiness gate.
type List = (Vec<Discovered>, Vec<Gated>);

/// One of the sources of a [`Discovery`].
#[derive(Debug)]
pub(crate) struct Objects {
    list: watch::Receiver<List>,
    /// The pods with the gate among the last instances, and who gets them.
    gated: (Vec<Gated>, Option<watch::Sender<Vec<Gated>>>),
}

impl Source for Objects {
    /// The watches hold them, and the API server is their copy.
    type Contents = ();

    /// A node has few pods, and one that has changed is to be probed at once.
    const MOST_CHANGES: usize = usize::MAX;

    async fn changed(&mut self) {
        if self.list.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    async fn read(&mut self, (): &mut ()) -> Reading {
        Reading { is_new: false, is_due: true, problem: None }
    }

    fn instances(&mut self, (): &()) -> Vec<Discovered> {
        let (instances, gated) = self.list.borrow_and_update().clone();
        self.gated.0 = gated;
        instances
    }

    fn applied(&mut self, _is_stored: bool) {
        if let (gated, Some(gate)) = &mut self.gated {
            publish(gate, std::mem::take(gated));
        }
    }
}

struct Caches {
    pods: watch::Receiver<Cache<Pod>>,
    shared: watch::Receiver<Lists>,
    agents: watch::Receiver<Cache<Agent>>,
    is_heard: watch::Receiver<bool>,
}

/// What follows from the caches at one moment.
#[derive(Default)]
struct Findings {
    /// The instances of each source that has listed.
    lists: Vec<(SourceId, List)>,
    problems: Vec<Problems>,
    /// When this changes by itself.
    expires: Option<Timestamp>,
}

impl Discovery {
    /// Has a source's instances listed from the start of [`Discovery::run`].
    pub(crate) fn source(&mut self, id: SourceId) -> Objects {
        let (sender, list) = watch::channel(List::default());
        self.lists.push((id, sender));
        Objects { list, gated: (Vec::new(), (id == PODS).then(|| self.gated.clone())) }
    }

    pub(crate) async fn run(self) -> Infallible {
        let (config, client) = (&self.config, &self.client);
        let metrics = &self.metrics;
        let (pods, of_pods) = Watch::new(PODS, |pod: &core::Pod| Pod::of(pod, config), metrics);
        let (agents, of_agents) = Watch::new(AGENTS, Agent::of, metrics);
        let (lists, shared) = watch::channel(Lists::new());
        let selected = watcher::Config::default().labels(&config.label_selector);
        let on_node = selected.fields(&format!("spec.nodeName={}", self.node));
        let labelled = watcher::Config::default().labels(&config.agent_selector);
        let (complaints, queue) = Complaints::new(self.metrics.invalid_annotations.clone());
        // Boxed: each holds whole objects.
        let has_pods = config.sources().contains(&PODS);
        let pods_run = has_pods.then(|| Box::pin(of_pods.run(client, Api::all, on_node)));
        let (never, ..) = tokio::join!(
            self.reconcile(
                Caches { pods, shared, agents, is_heard: self.is_heard.clone() },
                complaints
            ),
            OptionFuture::from(pods_run),
            Box::pin(Targets { config, client, metrics, lists }.run()),
            Box::pin(of_agents.run(client, Api::default_namespaced, labelled)),
            Box::pin(events::send(client.clone(), &self.node, queue)),
        );
        never
    }

    /// Passes on what the caches say, whenever that may have changed.
    async fn reconcile(&self, mut caches: Caches, mut complaints: Complaints) -> Infallible {
        loop {
            let Findings { lists, problems, expires } = self.find(&mut caches);
            for (source, list) in lists {
                if let Some((_, sender)) = self.lists.iter().find(|(id, _)| *id == source) {
                    sender.send_replace(list);
                }
            }
            complaints.update(problems);
            let wait = expires.map(|at| at.since(clock::now()));
            tokio::select! {
                Ok(()) = caches.pods.changed() => {}
                Ok(()) = caches.shared.changed() => {}
                Ok(()) = caches.agents.changed() => {}
                Ok(()) = caches.is_heard.changed() => {}
                () = sleep(wait.unwrap_or(Duration::MAX)) => {}
            }
        }
    }

    fn find(&self, caches: &mut Caches) -> Findings {
        let mut findings = Findings::default();
        let (agents, has_failed) = {
            let cache = caches.agents.borrow_and_update();
            (cache.list(), cache.has_failed)
        };
        let pods = caches.pods.borrow_and_update().list();
        let shared = caches.shared.borrow_and_update().clone();
        let is_heard = *caches.is_heard.borrow_and_update();
        // Everything depends on the agents, but must not wait for ever if they cannot be listed.
        if agents.is_none() && !has_failed {
            return findings;
        }
        let known: Vec<&Agent> = agents.iter().flatten().map(Arc::as_ref).collect();
        set_count(&self.metrics.agents, known.iter().filter(|agent| agent.is_ready).count());
        if agents.is_some() {
            let peers = agents::peers(&known, &self.node, self.config.peers.into());
            let each =
                peers.iter().filter_map(|peer| agents::peer(peer, &self.node, self.peer_port?));
            findings.lists.push((AGENTS, (each.collect(), Vec::new())));
        }
        let sharding =
            agents::sharding(&known, &self.node, self.config.agents_per_target.get().into());
        let of_objects = Sharding { replicas: self.config.agents_per_object(), ..sharding.clone() };
        for (source, mut objects) in shared {
            objects.retain(|object| agents::owns(object, &known, &of_objects));
            // An agent that probes only for the hub's sake would repeat the Events.
            let flawed = objects.iter().filter(|it| it.problems.is_some());
            let flawed = flawed.filter(|it| agents::owns(it, &known, &sharding));
            findings.problems.extend(flawed.filter_map(|it| it.problems.clone()));
            let instances = objects.iter().filter_map(|object| object.instance.clone());
            let instances = instances.map(|it| if is_heard { check::reported(it) } else { it });
            findings.lists.push((SourceId(source), (instances.collect(), Vec::new())));
        }
        publish(&self.sharding, Some(sharding));
        if let Some(pods) = pods {
            let has_host_network =
                known.iter().any(|it| it.node == self.node && it.has_host_network);
            let site = Site { node: &self.node, has_host_network, is_heard };
            self.find_pods(&pods, site, &mut findings);
        }
        findings
    }

    fn find_pods(&self, pods: &[Arc<Pod>], site: Site<'_>, findings: &mut Findings) {
        let now = clock::now();
        let (mut instances, mut gated, mut starting) = (Vec::new(), Vec::new(), 0);
        for pod in pods {
            let plan = pod.plan(site, now);
            starting += usize::from(plan.is_starting && plan.instance.is_none());
            instances.extend(plan.instance);
            gated.extend(plan.gate);
            findings.problems.extend(pod.problems.clone());
            findings.expires = findings.expires.into_iter().chain(plan.expires).min();
        }
        let (probed, ignored) = (instances.len(), pods.len() - instances.len() - starting);
        for (state, count) in [("probed", probed), ("starting", starting), ("ignored", ignored)] {
            set_count(&self.metrics.pods.with_label_values(&[state]), count);
        }
        findings.lists.push((PODS, (instances, gated)));
    }
}

/// Wakes the readers only if the value differs.
fn publish<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| {
        let differs = *current != value;
        *current = value;
        differs
    });
}
