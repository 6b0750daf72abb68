//! Finds what a workload that has just failed needs, and whether others need it.
//!
//! `excuses` and `hosts` may have its verdict wait: for a dependency that is starting, or for others that name the same host.

use std::{
    cell::{OnceCell, RefCell},
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
};

use arcstr::ArcStr;

mod excuses;
mod hosts;

use rollcall_judge::workload::{Condition, Link, Need, Ties, Tracker, node::Nodes};
use rollcall_model::Millis;

use self::hosts::Hosts;
use super::{
    networks::{self, Networks},
    references::Reference,
    selections::Selections,
    services::Service,
    summary::Key,
    targets,
    workloads::{Workload, Workloads},
};

/// The cluster and the verdicts on it, at one moment.
pub(super) struct Surroundings<'a> {
    pub(super) workloads: &'a Workloads<'a>,
    /// The tracker of each workload, by the id of its instance.
    pub(super) trackers: &'a BTreeMap<ArcStr, Tracker>,
    pub(super) targets: &'a targets::Trackers,
    pub(super) selections: &'a Selections,
    pub(super) networks: &'a Networks,
    pub(super) nodes: &'a Nodes,
    /// Since when the agent of a node does not answer its peers.
    pub(super) silent_nodes: &'a BTreeMap<ArcStr, Millis>,
    pub(super) index: Index<'a>,
}

/// Who names what. That is looked for only when a workload has just failed.
#[derive(Default)]
pub(super) struct Index<'a> {
    /// The workloads that others name.
    named: OnceCell<HashSet<&'a Key>>,
    hosts: OnceCell<Hosts<'a>>,
    /// The workloads behind each Service. Finding them takes a look at all pods of its namespace.
    behind: RefCell<HashMap<u64, Vec<&'a Key>>>,
}

/// The outage of something that a workload may need.
pub(super) struct Outage {
    /// The service of the workload or the Service that is out.
    pub(super) service: ArcStr,
    since: Millis,
}

/// A node that is lost, or does not answer its peers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Silence<'a> {
    since: Millis,
    node: &'a ArcStr,
}

/// A Service that exists, with the place where a pod names it.
struct Mention<'a> {
    reference: &'a Reference,
    service: &'a Service,
}

impl<'a> Surroundings<'a> {
    pub(super) fn ties_of(&self, key: &Key) -> Ties {
        let Some(workload) = self.workloads.all.get(key) else { return Ties::default() };
        // The pods behind the cluster's DNS lead an outage of the network, and follow nothing.
        if self.dns().any(|dns| dns == key) {
            return Ties { needs: Vec::new(), group: Some(networks::GROUP) };
        }
        let mut needs = self.needs_in_cluster(key, workload);
        needs.extend(self.hosts().need(key));
        let is_tied = !self.mentions_of_others(key, workload).is_empty()
            || self.named().contains(key)
            || self.hosts().is_shared_by(key);
        Ties { needs, group: is_tied.then(|| key.service().into()) }
    }

    /// Whether the worse condition that a workload has just been found in has to wait.
    pub(super) fn withholds(&self, key: &'a Key, now: Millis) -> bool {
        self.is_excused(key, now) || self.hosts().is_gathering(key, now)
    }

    fn tracker(&self, key: &Key) -> Option<&'a Tracker> {
        self.trackers.get(&*key.id())
    }

    fn behind(&self, service: u64) -> Vec<&'a Key> {
        let workloads = self.workloads;
        let found = || workloads.behind(service).map(|(key, _)| key).collect();
        self.index.behind.borrow_mut().entry(service).or_insert_with(found).clone()
    }

    fn hosts(&self) -> &Hosts<'a> {
        self.index.hosts.get_or_init(|| Hosts::of(self))
    }

    /// Whether a rollout or an outage in the cluster explains that a workload has failed at that time.
    fn is_explained(&self, key: &Key, workload: &Workload<'a>, failed_at: Millis) -> bool {
        let declared = self.workloads.declared_by(workload);
        let mut declared = declared.into_iter().filter_map(|key| self.tracker(key));
        self.tracker(key).is_some_and(|own| own.has_explanation(failed_at))
            || declared.any(|tracker| tracker.has_faltered(failed_at))
            || self.needs_in_cluster(key, workload).iter().any(|need| need.explains(failed_at))
    }

    fn mentions_of_others(&self, key: &Key, workload: &Workload<'a>) -> Vec<Mention<'a>> {
        let mut mentions: Vec<_> = self.mentions_by(workload).collect();
        // A workload does not follow the Service that leads to itself.
        mentions.retain(|mention| !self.behind(mention.reference.service).contains(&key));
        mentions
    }

    fn needs_in_cluster(&self, key: &Key, workload: &Workload<'a>) -> Vec<Need> {
        let mentions = self.mentions_of_others(key, workload);
        let mut needs: Vec<_> = mentions.iter().flat_map(|mention| self.needs(mention)).collect();
        let failing = workload
            .pods
            .iter()
            .filter(|owned| !owned.is_ready() || !owned.pod.failures.is_empty());
        let nodes: BTreeSet<_> = failing.filter_map(|owned| owned.pod.node.as_ref()).collect();
        if let Some(need) = self.networks.need(&nodes) {
            needs.push(need);
        }
        if let Some(outage) = self.dns_outage() {
            let statement = "the cluster's DNS went down";
            let link = Link { group: networks::GROUP, summary: Some(statement.into()) };
            needs.push(Need {
                statement: statement.to_owned(),
                link,
                out_since: outage.since,
                is_of_node: false,
            });
        }
        needs
    }

    /// The outage of the workloads behind the cluster's DNS, while nothing of them serves.
    pub(super) fn dns_outage(&self) -> Option<Outage> {
        self.outage_of(self.dns())
    }

    /// The workloads behind the cluster's DNS.
    fn dns(&self) -> impl Iterator<Item = &'a Key> {
        self.workloads.dns.iter().flat_map(|service| self.behind(*service))
    }

    /// The Services that the newest pod of a workload names.
    fn mentions_by(&self, workload: &Workload<'a>) -> impl Iterator<Item = Mention<'a>> + use<'a> {
        let workloads = self.workloads;
        let references = workload.newest_pod().into_iter().flat_map(|owned| &owned.references);
        references.filter_map(move |reference| {
            Some(Mention { reference, service: workloads.service(reference.service)? })
        })
    }

    /// The workloads behind a Service that another workload names.
    fn named(&self) -> &HashSet<&'a Key> {
        self.index.named.get_or_init(|| {
            let mut namers = BTreeMap::<u64, Vec<&Key>>::new();
            for (key, workload) in &self.workloads.all {
                for mention in self.mentions_by(workload) {
                    namers.entry(mention.reference.service).or_default().push(key);
                }
            }
            let mut named = HashSet::new();
            for (service, namers) in &namers {
                for key in self.behind(*service) {
                    if namers.iter().any(|namer| *namer != key) {
                        named.insert(key);
                    }
                }
            }
            named
        })
    }

    /// What is out of a Service: the node of its pods, the workloads behind it, or else itself.
    fn needs(&self, mention: &Mention<'_>) -> Vec<Need> {
        let Mention { reference, service } = *mention;
        let name = format!("{}.{}", service.name, service.namespace);
        let by = place_of(reference.variable.as_ref());
        let behind = self.behind(reference.service).into_iter();
        let outage = self.outage_of(behind).or_else(|| self.own_outage(reference.service, &name));
        let of_node = self.silent_node_of(service).map(|Silence { since, node }| {
            // The workload may serve on, as when it has lost only its primary.
            let group = match &outage {
                Some(outage) => outage.service.clone(),
                None => arcstr::format!("{node}.node"),
            };
            let summary = arcstr::format!("{name} went down with node {node}");
            Need {
                statement: format!("{by} names {name}, whose node {node} fell silent"),
                link: Link { group, summary: Some(summary) },
                out_since: since,
                is_of_node: true,
            }
        });
        let own = outage.map(|outage| Need {
            statement: format!("{by} names {name}, which went down"),
            link: Link {
                group: outage.service,
                summary: Some(arcstr::format!("{name} went down")),
            },
            out_since: outage.since,
            is_of_node: false,
        });
        of_node.into_iter().chain(own).collect()
    }

    /// The first node with a pod of the Service that is lost or does not answer; `None` if a pod elsewhere is ready.
    fn silent_node_of(&self, service: &Service) -> Option<Silence<'a>> {
        let workloads = self.workloads;
        let pods = self.behind(service.key()).into_iter().flat_map(|key| &workloads.all[key].pods);
        let mut silences = Vec::new();
        for owned in pods.filter(|owned| service.selects(&owned.labels) && !owned.has_ended) {
            let Some(node) = &owned.pod.node else { continue };
            let noticed = [self.silent_nodes.get(node).copied(), self.nodes.lost_since(node)];
            match noticed.into_iter().flatten().min() {
                Some(since) => silences.push(Silence { since, node }),
                None if owned.is_ready() => return None,
                None => {}
            }
        }
        silences.into_iter().min()
    }

    /// The outage of a Service that has lost its pods, or that fails its probes although no workload explains that.
    fn own_outage(&self, key: u64, name: &str) -> Option<Outage> {
        let id = format!("{name}.svc");
        let down = self.targets.get(&*id).filter(|tracker| {
            tracker.follows.is_empty() && tracker.verdict.condition == Condition::Down
        });
        let since = self.selections.lost_since(key).or(down.map(|tracker| tracker.verdict.since))?;
        Some(Outage { service: id.into(), since })
    }

    /// The outage of the last of these workloads to have ceased to serve; `None` unless all have.
    fn outage_of<'k>(&self, keys: impl Iterator<Item = &'k Key>) -> Option<Outage> {
        let mut last: Option<(Millis, &Key)> = None;
        for key in keys {
            let since = self.tracker(key)?.out_since()?;
            last = last.max(Some((since, key)));
        }
        let (since, key) = last?;
        Some(Outage { service: key.service().into(), since })
    }
}

/// The words for the place where a pod names something.
fn place_of(variable: Option<&ArcStr>) -> String {
    variable.map_or_else(|| "an argument".to_owned(), |variable| format!("its {variable}"))
}
