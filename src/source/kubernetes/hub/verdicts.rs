//! Sorts pods into workloads, and has all workloads and nodes judged.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{
    pods::Owned,
    summary::{Key, Owner},
};
use crate::{
    judge::{
        incident::Millis,
        workload::{
            self, Condition, Controller, Kind, Memory,
            node::{self, Node, Nodes},
            pod::Pod,
        },
    },
    monitor::hub::{Report, Reports, Subject},
};

/// How long kubelets get to reach an API server that has come back.
const RECONNECT: Millis = 60_000;

/// All objects at one moment.
#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) pods: Vec<Arc<Owned>>,
    pub(super) owners: Vec<Arc<Owner>>,
    pub(super) nodes: Vec<Arc<(ArcStr, Node)>>,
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
    /// The workloads of other owners that are not fine. They are judged even while they have no pod.
    #[serde(skip)]
    awaited: BTreeSet<Key>,
    /// Whether the next verdicts are the first in this cluster.
    #[serde(skip)]
    is_installation: bool,
}

#[derive(Debug)]
struct Workload<'a> {
    controller: Controller,
    depends_on: Option<&'a String>,
    pods: Vec<&'a Pod>,
    is_watched: bool,
}

impl Verdicts {
    pub(crate) fn at_installation() -> Self {
        Self { is_installation: true, ..Self::default() }
    }

    /// Those that a successor has to know.
    pub(crate) fn open(&self) -> Self {
        let workloads =
            self.workloads.iter().filter(|it| it.1.verdict.condition != Condition::Fine);
        let nodes = self.nodes.0.iter().filter(|it| it.1.condition != node::Condition::Ready);
        Self {
            workloads: workloads.map(|(id, it)| (id.clone(), it.clone())).collect(),
            nodes: Nodes(nodes.map(|(name, it)| (name.clone(), it.clone())).collect()),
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
    }

    /// Takes a time in which nothing was seen off all clocks.
    pub(super) fn skip(&mut self, time: Millis) {
        self.workloads.values_mut().for_each(|it| it.skip(time));
    }

    pub(super) fn judge(&mut self, objects: &Objects, setting: Setting) -> Reports {
        let Setting { grace, sees_all, outage_ended, now } = setting;
        let is_after_outage = outage_ended.is_some_and(|it| (now - it).abs() < RECONNECT);
        let Self { mut workloads, mut nodes, awaited, is_installation } = mem::take(self);
        let mut reports = Reports::new();
        let mut add = |report: Report| {
            reports.entry(report.subject.service.shared()).or_default().push(report);
        };
        for (name, node) in objects.nodes.iter().map(Arc::as_ref) {
            let Some(subject) = node_subject(name) else { continue };
            let setting = node::Setting { is_after_outage, is_installation, now };
            let memory = node::Memory::judge(nodes.0.remove(name), node, setting);
            add(Report { subject, verdict: memory.verdict(name), node: Some(memory.condition) });
            self.nodes.0.insert(name.clone(), memory);
        }
        for (key, Workload { controller, depends_on, pods, .. }) in
            sort(objects, &awaited, sees_all)
        {
            // Kinds may differ only in case.
            let is_free = |it: &Arc<Subject>| !self.workloads.contains_key(it.id.as_str());
            let Some(subject) = subject(key, depends_on).filter(is_free) else { continue };
            let setting =
                workload::Setting { nodes: &self.nodes, grace, is_installation, outage_ended, now };
            let last = workloads.remove(subject.id.as_str());
            let memory = Memory::judge(last, &controller, &pods, setting);
            let (id, verdict) = (subject.id.shared(), memory.verdict.clone());
            if verdict.condition != Condition::Fine
                && kind_of(key) == Kind::Replicas
                && !is_listed(key)
            {
                self.awaited.insert(key.clone());
            }
            add(Report { subject, verdict, node: None });
            self.workloads.insert(id, memory);
        }
        for of_service in reports.values_mut() {
            of_service
                .sort_by_key(|it| (Reverse(it.verdict.condition), it.verdict.is_scaled_to_zero));
        }
        reports
    }
}

/// The workloads that are watched.
fn sort<'a>(
    objects: &'a Objects,
    awaited: &'a BTreeSet<Key>,
    sees_all: bool,
) -> impl Iterator<Item = (&'a Key, Workload<'a>)> {
    let (mut all, mut owners) = (BTreeMap::<&Key, Workload<'_>>::new(), BTreeMap::new());
    for owner in &objects.owners {
        owners.insert(&owner.key, owner);
        let known = all.entry(&owner.workload).or_insert_with(|| Workload {
            controller: owner.controller.clone(),
            depends_on: owner.depends_on.as_ref(),
            pods: Vec::new(),
            is_watched: false,
        });
        known.is_watched |= owner.is_watched && sees_all;
        let ended = |it: &Controller| it.run.as_ref().map(|run| run.ended);
        if ended(&owner.controller) > ended(&known.controller) {
            known.controller = owner.controller.clone();
        }
    }
    for owned in &objects.pods {
        let owner = owners.get(&owned.owner);
        let workload = all.entry(owner.map_or(&owned.owner, |it| &it.workload));
        let workload = workload.or_insert_with(|| unlisted(owned));
        workload.is_watched |=
            owner.map_or(owned.is_watched && !owned.has_ended, |it| it.is_watched);
        workload.controller.created = workload.controller.created.min(owned.pod.created);
        workload.controller.is_deleted &= owner.is_some() || owned.pod.is_ending;
        workload.pods.push(&owned.pod);
    }
    for key in awaited {
        let controller = Controller::default();
        all.entry(key).or_insert(Workload {
            controller,
            depends_on: None,
            pods: Vec::new(),
            is_watched: true,
        });
    }
    all.into_iter().filter(|(_, it)| it.is_watched)
}

/// Whether the hub would have the owner of this workload if it existed.
fn is_listed(key: &Key) -> bool {
    ["Deployment", "StatefulSet"].contains(&&*key.kind)
}

fn kind_of(key: &Key) -> Kind {
    match &*key.kind {
        "StaticPod" | "DaemonSet" => Kind::PerNode,
        "Pod" => Kind::BarePod,
        "Job" | "CronJob" => Kind::Job,
        _ => Kind::Replicas,
    }
}

/// The workload of a pod whose owner is of another kind, or is gone.
fn unlisted(owned: &Owned) -> Workload<'_> {
    let kind = Some(kind_of(&owned.owner)).filter(|it| *it != Kind::BarePod || !owned.opts_in);
    let (kind, created) = (kind.unwrap_or(Kind::Replicas), owned.pod.created);
    // Other programs have kinds of the same names, so it is deleted only if its pods are too.
    let is_deleted = is_listed(&owned.owner);
    Workload {
        controller: Controller { kind, created, is_deleted, ..Controller::default() },
        depends_on: owned.depends_on.as_ref(),
        pods: Vec::new(),
        is_watched: false,
    }
}

fn subject(
    Key { namespace, name, kind }: &Key,
    depends_on: Option<&String>,
) -> Option<Arc<Subject>> {
    Some(Arc::new(Subject {
        id: format!("{name}.{namespace}.{}", kind.to_ascii_lowercase()).parse().ok()?,
        service: format!("{name}.{namespace}").parse().ok()?,
        kind: kind.clone(),
        namespace: namespace.clone(),
        name: name.clone(),
        depends_on: depends_on.cloned(),
    }))
}

fn node_subject(name: &ArcStr) -> Option<Arc<Subject>> {
    let id = format!("{name}.node");
    Some(Arc::new(Subject {
        id: id.parse().ok()?,
        service: id.parse().ok()?,
        kind: arcstr::literal!("Node"),
        namespace: ArcStr::new(),
        name: name.clone(),
        depends_on: None,
    }))
}
