//! Finds what a workload that has just failed needs, and whether others need it.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet, HashSet},
};

use arcstr::ArcStr;

use rollcall_judge::workload::{Condition, Link, Need, Ties, Tracker};
use rollcall_model::Millis;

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
    /// The workloads that others name. They are looked for only when a workload has just failed.
    pub(super) named: OnceCell<HashSet<&'a Key>>,
}

/// The outage of something that a workload may need.
pub(super) struct Outage {
    /// The service of the workload or the Service that is out.
    pub(super) service: ArcStr,
    since: Millis,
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
        let mut mentions: Vec<_> = self.mentions_by(workload).collect();
        // A workload does not follow the Service that leads to itself.
        mentions.retain(|mention| {
            self.workloads.behind(mention.reference.service).all(|(behind, _)| behind != key)
        });
        let mut needs: Vec<_> = mentions.iter().filter_map(|mention| self.need(mention)).collect();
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
            needs.push(Need { statement: statement.to_owned(), link, out_since: outage.since });
        }
        let is_tied = !mentions.is_empty() || self.named().contains(key);
        Ties { needs, group: is_tied.then(|| key.service().into()) }
    }

    /// The outage of the workloads behind the cluster's DNS, while nothing of them serves.
    pub(super) fn dns_outage(&self) -> Option<Outage> {
        self.outage_of(self.dns())
    }

    /// The workloads behind the cluster's DNS.
    fn dns(&self) -> impl Iterator<Item = &'a Key> {
        let workloads = self.workloads;
        workloads.dns.iter().flat_map(move |service| workloads.behind(*service)).map(|(key, _)| key)
    }

    /// The Services that the newest pod of a workload names.
    fn mentions_by(&self, workload: &Workload<'a>) -> impl Iterator<Item = Mention<'a>> + use<'a> {
        let workloads = self.workloads;
        let newest = workload.pods.iter().max_by_key(|owned| owned.pod.created);
        let references = newest.copied().into_iter().flat_map(|owned| &owned.references);
        references.filter_map(move |reference| {
            Some(Mention { reference, service: workloads.service(reference.service)? })
        })
    }

    /// The workloads behind a Service that another workload names.
    fn named(&self) -> &HashSet<&'a Key> {
        self.named.get_or_init(|| {
            let mut namers = BTreeMap::<u64, Vec<&Key>>::new();
            for (key, workload) in &self.workloads.all {
                for mention in self.mentions_by(workload) {
                    namers.entry(mention.reference.service).or_default().push(key);
                }
            }
            let mut named = HashSet::new();
            for (service, namers) in &namers {
                for (key, _) in self.workloads.behind(*service) {
                    if namers.iter().any(|namer| *namer != key) {
                        named.insert(key);
                    }
                }
            }
            named
        })
    }

    /// `None` unless the Service is out: by the workloads behind it, or else by itself.
    fn need(&self, mention: &Mention<'_>) -> Option<Need> {
        let Mention { reference, service } = *mention;
        let name = format!("{}.{}", service.name, service.namespace);
        let behind = self.workloads.behind(reference.service).map(|(key, _)| key);
        let outage =
            self.outage_of(behind).or_else(|| self.own_outage(reference.service, &name))?;
        let by = match &reference.variable {
            Some(variable) => format!("its {variable}"),
            None => "an argument".to_owned(),
        };
        Some(Need {
            statement: format!("{by} names {name}, which went down"),
            link: Link {
                group: outage.service,
                summary: Some(arcstr::format!("{name} went down")),
            },
            out_since: outage.since,
        })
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
            let since = self.trackers.get(&*key.id())?.out_since()?;
            last = last.max(Some((since, key)));
        }
        let (since, key) = last?;
        Some(Outage { service: key.service().into(), since })
    }
}
