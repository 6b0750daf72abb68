//! Runs the watches, and turns what they know into the lists of an agent's sources.

use std::{collections::BTreeSet, convert::Infallible, error::Error, time::Duration};

use arcstr::ArcStr;
use futures_util::future::OptionFuture;
use k8s_openapi::api::core::v1 as core;
use kube::{Api, Client, runtime::watcher};
use tokio::{sync::watch, time::sleep};

use rollcall_model::clock::{self, Timestamp};
use rollcall_monitor::{checks::discovered::UID, node_report::Coverage};
use rollcall_runtime::metrics::{kubernetes::Kubernetes as Metrics, set_count};
use rollcall_source::{
    Discovered, SourceId,
    feed::{Reading, Source},
    kubernetes::{AGENTS, Config, PODS},
    sharding::Share,
};

use super::{
    assignment::{Assigner, Assignment},
    check,
    events::{self, Complaints, Problems},
    gate::Gated,
    identity::ClusterId,
    namespaces::{self, Namespace, Namespaces},
    pod::{Pod, Site},
    watch::{Cache, WATCH_SECONDS, Watch},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Makes a client of the cluster that the environment names. It does not connect yet.
pub async fn client() -> Result<(Client, ClusterId), Box<dyn Error + Send + Sync>> {
    let mut config = kube::Config::infer().await?;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(Duration::from_secs(WATCH_SECONDS.into()) + CONNECT_TIMEOUT);
    // Every caller has its own back-off, and reports its failures meanwhile.
    config.default_retry = false;
    let id = ClusterId::of(&config);
    Ok((config.try_into()?, id))
}

/// Discovers what the agent of one node probes.
pub struct Discovery {
    pub config: Config,
    pub client: Client,
    pub node: ArcStr,
    /// The port at which agents answer each other.
    pub peer_port: Option<u16>,
    pub metrics: Metrics,
    /// Gets this agent's share of the targets that belong to no node.
    pub sharding: watch::Sender<Option<Share>>,
    /// Gets the pods that have the readiness gate, after their instances have been applied.
    pub gated: watch::Sender<Vec<Gated>>,
    pub coverage: watch::Receiver<Coverage>,
    /// The UIDs of assigned instances that are not to be probed.
    pub deleted: watch::Receiver<BTreeSet<ArcStr>>,
    /// Gets the lists of the sources that are on.
    pub lists: Vec<(SourceId, watch::Sender<List>)>,
}

/// The instances of one source, and for that of the pods, those with the readiness gate.
type List = (Vec<Discovered>, Vec<Gated>);

/// One of the sources of a [`Discovery`].
#[derive(Debug)]
pub struct Objects {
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
    namespaces: watch::Receiver<Cache<Namespace>>,
    assignment: watch::Receiver<Option<Assignment>>,
    coverage: watch::Receiver<Coverage>,
    deleted: watch::Receiver<BTreeSet<ArcStr>>,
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
    pub fn source(&mut self, id: SourceId) -> Objects {
        let (sender, list) = watch::channel(List::default());
        self.lists.push((id, sender));
        Objects { list, gated: (Vec::new(), (id == PODS).then(|| self.gated.clone())) }
    }

    pub async fn run(self) -> Infallible {
        let (config, client) = (&self.config, &self.client);
        let metrics = &self.metrics;
        let (pods, of_pods) = Watch::new(PODS, |pod: &core::Pod| Pod::of(pod, config), metrics);
        let (sender, assignment) = watch::channel(None);
        let (node, peer_port) = (&self.node, self.peer_port);
        let of_namespaces = namespaces::metrics_of_agent(config, metrics);
        let (namespaces, namespaces_run) = namespaces::follow(config, client, &of_namespaces);
        let assigner = Assigner {
            config,
            client,
            metrics,
            node,
            peer_port,
            namespaces: namespaces.clone(),
            assignment: sender,
        };
        let selected = watcher::Config::default().labels(&config.label_selector);
        let on_node = selected.fields(&format!("spec.nodeName={}", self.node));
        let (complaints, queue) = Complaints::new(self.metrics.invalid_annotations.clone());
        // Boxed: each holds whole objects.
        let has_pods = config.sources().contains(&PODS);
        let pods_run = has_pods.then(|| Box::pin(of_pods.run(client, Api::all, on_node)));
        let (never, ..) = tokio::join!(
            self.reconcile(
                Caches {
                    pods,
                    namespaces,
                    assignment,
                    coverage: self.coverage.clone(),
                    deleted: self.deleted.clone()
                },
                complaints
            ),
            OptionFuture::from(pods_run),
            Box::pin(namespaces_run),
            assigner.run(),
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
                Ok(()) = caches.namespaces.changed() => {}
                Ok(()) = caches.assignment.changed() => {}
                Ok(()) = caches.coverage.changed() => {}
                Ok(()) = caches.deleted.changed() => {}
                () = sleep(wait.unwrap_or(Duration::MAX)) => {}
            }
        }
    }

    fn find(&self, caches: &mut Caches) -> Findings {
        let pods = caches.pods.borrow_and_update().list();
        let namespaces = Namespaces::of(&caches.namespaces.borrow_and_update(), &self.config);
        let coverage = *caches.coverage.borrow_and_update();
        let Some(assignment) = caches.assignment.borrow_and_update().clone() else {
            return Findings::default();
        };
        let Assignment { lists, problems, mut share, has_host_network } = assignment;
        if let Share::Judged { is_covered, .. } = &mut share {
            *is_covered = coverage == Coverage::All;
        }
        let mut findings = Findings { problems, ..Findings::default() };
        let deleted = caches.deleted.borrow_and_update();
        for (source, mut instances) in lists {
            instances.retain(|it| {
                it.registration.instance.meta.get(UID).is_none_or(|uid| !deleted.contains(uid))
            });
            if coverage == Coverage::All && source != AGENTS {
                instances = instances.into_iter().map(check::reported).collect();
            }
            findings.lists.push((source, (instances, Vec::new())));
        }
        // All agents see a Namespace, so they share these as they do targets.
        let invalid = namespaces
            .iter()
            .flat_map(Namespaces::all)
            .filter(|it| it.problems.is_some() && it.name.parse().is_ok_and(|id| share.has(&id)));
        findings.problems.extend(invalid.filter_map(|it| it.problems.clone()));
        publish(&self.sharding, Some(share));
        if let Some((pods, namespaces)) = pods.zip(namespaces) {
            let pods: Vec<_> = pods.iter().map(|it| it.within(&namespaces, &self.config)).collect();
            let site = Site { node: &self.node, has_host_network, coverage };
            self.find_pods(&pods, site, &mut findings);
        }
        findings
    }

    fn find_pods(&self, pods: &[Pod], site: Site<'_>, findings: &mut Findings) {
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
