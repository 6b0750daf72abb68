//! Has all nodes, workloads and targets judged, in that order.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{
    node_leases::NodeLease,
    pods::Owned,
    services::Service,
    summary::{Key, Machine, Owner},
    targets::{self, Probed},
    workloads::{Workloads, is_listed, kind_of},
};
use crate::{
    judge::{
        incident::Millis,
        workload::{
            self, Condition, Kind, Memory,
            node::{self, Nodes},
        },
    },
    monitor::hub::{Report, Reports, Subject},
    source::kubernetes::{agents::Agent, service::Shared},
};

/// How long kubelets and agents get to reach an API server that has come back.
const RECONNECT: Millis = 60_000;

/// All objects at one moment.
#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) pods: Vec<Arc<Owned>>,
    pub(super) owners: Vec<Arc<Owner>>,
    pub(super) nodes: Vec<Arc<Machine>>,
    pub(super) services: Vec<Arc<Service>>,
    pub(super) shared: Vec<Arc<Shared>>,
    /// Those of them that are probed, once the work has been divided.
    pub(super) targets: Vec<Probed>,
    pub(super) agents: Vec<Arc<Agent>>,
    pub(super) leases: Vec<Arc<NodeLease>>,
}

/// What the objects are judged with.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setting {
    pub(super) grace: Millis,
    /// Whether the pods are all there are, so that a controller without any is short of them.
    pub(super) sees_all: bool,
    /// When the API server last came back.
    pub(super) outage_ended: Option<Millis>,
    pub(super) now: Millis,
}

/// The last verdicts. They are a part of the state that a successor reads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Verdicts {
    /// By the id of the instance.
    workloads: BTreeMap<ArcStr, Memory>,
    nodes: Nodes,
    #[serde(default)]
    targets: targets::Memories,
    /// The workloads of other owners that are not fine. They are judged even while they have no pod.
    #[serde(skip)]
    awaited: BTreeSet<Key>,
    /// Whether the next verdicts are the first in this cluster.
    #[serde(skip)]
    is_installation: bool,
}

impl Setting {
    pub(super) fn is_after_outage(&self) -> bool {
        self.outage_ended.is_some_and(|it| (self.now - it).abs() < RECONNECT)
    }
}

impl Verdicts {
    pub(crate) fn at_installation() -> Self {
        Self { is_installation: true, ..Self::default() }
    }

    /// Those that a successor has to know.
    pub(crate) fn open(&self) -> Self {
        let workloads = self.workloads.iter().filter(|it| it.1.is_open());
        let nodes = self.nodes.0.iter().filter(|it| it.1.condition != node::Condition::Ready);
        Self {
            workloads: workloads.map(|(id, it)| (id.clone(), it.clone())).collect(),
            nodes: Nodes(nodes.map(|(name, it)| (name.clone(), it.clone())).collect()),
            targets: self.targets.clone(),
            ..Self::default()
        }
    }

    pub(super) fn drop_tickets(&mut self) {
        self.workloads.retain(|_, it| it.is_outage());
    }

    /// Takes over what another hub has told people.
    pub(crate) fn adopt(&mut self, told: Self) {
        self.is_installation = false;
        for (id, memory) in told.workloads {
            self.workloads.entry(id).or_default().adopt(memory);
        }
        for (name, memory) in told.nodes.0 {
            self.nodes.0.entry(name).or_default().adopt(memory);
        }
        let down = told.targets.into_iter().filter(|it| it.1.verdict.condition == Condition::Down);
        self.targets.extend(down);
    }

    /// Takes a time in which nothing was seen off all clocks.
    pub(super) fn skip(&mut self, time: Millis) {
        self.workloads.values_mut().for_each(|it| it.skip(time));
    }

    pub(super) fn judge(&mut self, objects: &Objects, setting: Setting) -> Reports {
        let Setting { grace, sees_all, outage_ended, now, .. } = setting;
        let Self { workloads: mut last, mut nodes, targets, awaited, is_installation } =
            mem::take(self);
        let (mut all, is_after_outage) = (Vec::new(), setting.is_after_outage());
        for Machine { name, node, .. } in objects.nodes.iter().map(Arc::as_ref) {
            let Some(subject) = node_subject(name) else { continue };
            let setting = node::Setting { is_after_outage, is_installation, now };
            let memory = node::Memory::judge(nodes.0.remove(name), node, setting);
            let report = Report::new(subject, memory.verdict(name));
            all.push(Report { node: Some(memory.condition), ..report });
            self.nodes.0.insert(name.clone(), memory);
        }
        let (workloads, mut judged) = (Workloads::sort(objects, &awaited, sees_all), Vec::new());
        for (&key, workload) in &workloads.all {
            // Kinds may differ only in case.
            let is_free = |it: &Arc<Subject>| !self.workloads.contains_key(it.id.as_str());
            let Some(subject) = workloads.subject(key, workload).filter(is_free) else { continue };
            let setting =
                workload::Setting { nodes: &self.nodes, grace, is_installation, outage_ended, now };
            let pods: Vec<_> = workload.pods.iter().map(|it| &it.pod).collect();
            let before = last.remove(subject.id.as_str());
            let memory = Memory::judge(before, &workload.controller, &pods, setting);
            if memory.verdict.condition != Condition::Fine
                && kind_of(key) == Kind::Replicas
                && !is_listed(key)
            {
                self.awaited.insert(key.clone());
            }
            let awaits_needs = memory.awaits_needs(now);
            self.workloads.insert(subject.id.shared(), memory);
            judged.push((key, subject, awaits_needs));
        }
        for (key, subject, awaits_needs) in judged {
            let needs =
                if awaits_needs { workloads.needs(key, &self.workloads) } else { Vec::new() };
            let verdict = self.workloads.get_mut(subject.id.as_str()).map(|it| it.explained(needs));
            all.extend(verdict.map(|it| Report::new(subject, it)));
        }
        self.targets = targets;
        all.extend(targets::judge(
            &mut self.targets,
            objects,
            (&workloads, &self.workloads),
            (setting, self.nodes.are_being_lost(now)),
        ));
        by_service(all)
    }
}

fn by_service(all: Vec<Report>) -> Reports {
    let mut reports = Reports::new();
    for report in all {
        reports.entry(report.subject.service.shared()).or_default().push(report);
    }
    for of_service in reports.values_mut() {
        of_service.sort_by_key(|it| (Reverse(it.verdict.condition), it.verdict.is_scaled_to_zero));
    }
    reports
}

fn node_subject(name: &ArcStr) -> Option<Arc<Subject>> {
    let id = format!("{name}.node");
    Some(Arc::new(Subject {
        id: id.parse().ok()?,
        service: id.parse().ok()?,
        kind: arcstr::literal!("Node"),
        namespace: ArcStr::new(),
        name: name.clone(),
        is_target: false,
        depends_on: None,
    }))
}
