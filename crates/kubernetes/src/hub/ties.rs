//! Finds what a workload that has just failed needs, and whether others need it.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, HashSet},
};

use arcstr::ArcStr;

use rollcall_judge::workload::{Condition, Link, Memory, Need, Ties};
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
    /// By the id of the instance.
    pub(super) verdicts: &'a BTreeMap<ArcStr, Memory>,
    pub(super) targets: &'a targets::Memories,
    pub(super) selections: &'a Selections,
    pub(super) networks: &'a Networks,
    /// The workloads that others name.
    pub(super) named: OnceCell<HashSet<&'a Key>>,
}

impl<'a> Surroundings<'a> {
    pub(super) fn ties_of(&self, key: &Key) -> Ties {
        let Some(workload) = self.workloads.all.get(key) else { return Ties::default() };
        if self.dns().any(|it| it == key) {
            return Ties { needs: Vec::new(), group: Some(networks::GROUP) };
        }
        let is_other = |it: &(&Reference, &Service)| {
            self.workloads.behind(it.0.service).all(|behind| behind.0 != key)
        };
        let services: Vec<_> = self.named_by(workload).filter(is_other).collect();
        let mut needs: Vec<_> = services.iter().filter_map(|it| self.need(it.0, it.1)).collect();
        let out = workload.pods.iter().filter(|it| !it.is_ready() || !it.pod.failures.is_empty());
        needs.extend(self.networks.need(&out.filter_map(|it| it.pod.node.as_ref()).collect()));
        needs.extend(self.dns_outage().map(|(_, out_since)| {
            let statement = "the cluster's DNS went down";
            let link = Link { group: networks::GROUP, summary: Some(statement.into()) };
            Need { statement: statement.to_owned(), link, out_since }
        }));
        let is_tied = !services.is_empty() || self.named().contains(key);
        Ties { needs, group: is_tied.then(|| key.service().into()) }
    }

    /// The workload behind the cluster's DNS, and since when nothing of it serves.
    pub(super) fn dns_outage(&self) -> Option<(ArcStr, Millis)> {
        self.outage_of(self.dns())
    }

    fn dns(&self) -> impl Iterator<Item = &'a Key> {
        let workloads = self.workloads;
        workloads.dns.iter().flat_map(move |it| workloads.behind(*it)).map(|it| it.0)
    }

    /// The Services that the newest pod of a workload names.
    fn named_by(
        &self,
        workload: &Workload<'a>,
    ) -> impl Iterator<Item = (&'a Reference, &'a Service)> + use<'a> {
        let (workloads, newest) =
            (self.workloads, workload.pods.iter().max_by_key(|it| it.pod.created));
        let references = newest.copied().into_iter().flat_map(|it| &it.references);
        references.filter_map(move |it| Some((it, workloads.service(it.service)?)))
    }

    fn named(&self) -> &HashSet<&'a Key> {
        self.named.get_or_init(|| {
            let mut namers = BTreeMap::<u64, Vec<&Key>>::new();
            for (key, workload) in &self.workloads.all {
                for (reference, _) in self.named_by(workload) {
                    namers.entry(reference.service).or_default().push(key);
                }
            }
            let each = namers.iter().flat_map(|(service, namers)| {
                let behind = self.workloads.behind(*service).map(|it| it.0);
                behind.filter(move |key| namers.iter().any(|it| it != key))
            });
            each.collect()
        })
    }

    fn need(&self, reference: &Reference, service: &Service) -> Option<Need> {
        let name = format!("{}.{}", service.name, service.namespace);
        let (behind, own) = (self.workloads.behind(reference.service), format!("{name}.svc"));
        let probed = self.targets.get(&*own).filter(|it| it.follows.is_empty());
        let lost = self.selections.lost_since(reference.service);
        let down = probed.map(|it| &it.verdict).filter(|it| it.condition == Condition::Down);
        let of_service = lost.or(down.map(|it| it.since)).map(|since| (own.into(), since));
        let (group, out_since) = self.outage_of(behind.map(|it| it.0)).or(of_service)?;
        let by = reference.variable.as_ref();
        let by = by.map_or_else(|| "an argument".to_owned(), |it| format!("its {it}"));
        let link = Link { group, summary: Some(arcstr::format!("{name} went down")) };
        Some(Need { statement: format!("{by} names {name}, which went down"), link, out_since })
    }

    /// The last of some workloads to have ceased to serve, and when, if all have.
    fn outage_of<'k>(&self, all: impl Iterator<Item = &'k Key>) -> Option<(ArcStr, Millis)> {
        let each = all.map(|key| Some((self.verdicts.get(&*key.id())?.out_since()?, key)));
        let (since, key) = each.collect::<Option<Vec<_>>>()?.into_iter().max()?;
        Some((key.service().into(), since))
    }
}
