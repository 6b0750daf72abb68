//! Has all nodes, workloads and targets judged, in that order.
//!
//! A verdict is *settled* if it would be the same in the far future. Such a workload is judged again only when its
//! objects or a node change, and while all are settled the hub judges nothing.

use std::{
    cell::OnceCell,
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashSet},
    mem,
    sync::Arc,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::Millis,
    quote::without_quotes,
    workload::{
        self, Condition, Controller, Kind, Memory, Tally, Verdict,
        node::{self, Nodes},
        warning::Warning,
    },
};
use rollcall_monitor::{
    hub::{Report, Reports, Subject},
    profiles::LabelKeys,
};

use super::{
    configured,
    networks::{self, Networks},
    node_leases::NodeLease,
    planner::Division,
    pods::Owned,
    selections::Selections,
    services::Service,
    summary::{Key, Machine, Owner},
    targets::{self, Probed},
    ties::Surroundings,
    workloads::{Workloads, is_listed, kind_of},
};
use crate::{agents::Agent, namespaces::Namespaces, service::Shared};

/// How long kubelets and agents get to reach an API server that has come back.
const RECONNECT: Millis = 60_000;

/// A moment at which every wait is over.
const FAR_FUTURE: Millis = Millis::MAX / 4;

/// All objects at one moment.
#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) pods: Vec<Arc<Owned>>,
    pub(super) owners: Vec<Arc<Owner>>,
    pub(super) nodes: Vec<Arc<Machine>>,
    pub(super) namespaces: Namespaces,
    /// The labels that reports may give a configured service.
    pub(super) label_keys: LabelKeys,
    pub(super) services: Vec<Arc<Service>>,
    pub(super) are_services_unknown: bool,
    pub(super) shared: Vec<Arc<Shared>>,
    /// Those of them that are probed, once the work has been divided.
    pub(super) targets: Vec<Probed>,
    pub(super) division: Division,
    /// The configured instances that fail, by id, once the reports have been read.
    pub(super) configured: BTreeMap<ArcStr, configured::Failing>,
    pub(super) network: networks::Failures,
    pub(super) warnings: BTreeMap<Key, Warning>,
    pub(super) agents: Vec<Arc<Agent>>,
    pub(super) leases: Vec<Arc<NodeLease>>,
}

/// What the objects are judged with.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setting {
    pub(super) grace: Millis,
    /// Whether the pods are all there are, so that a controller without any is short of them.
    pub(super) sees_all: bool,
    /// Whether reports may quote other people.
    pub(super) quotes: bool,
    /// When the API server last came back.
    pub(super) outage_ended: Option<Millis>,
    pub(super) now: Millis,
}

/// The last verdicts. They are a part of the state that a successor reads.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Verdicts {
    /// By the id of the instance.
    workloads: BTreeMap<ArcStr, Memory>,
    nodes: Nodes,
    #[serde(default)]
    targets: targets::Memories,
    #[serde(default)]
    selections: Selections,
    #[serde(default)]
    configured: configured::Services,
    #[serde(default)]
    networks: Networks,
    /// The workloads of other owners that are not fine. They are judged even while they have no pod.
    #[serde(skip)]
    awaited: BTreeSet<Key>,
    /// Whether the next verdicts are the first in this cluster.
    #[serde(skip)]
    is_installation: bool,
    #[serde(skip)]
    judged: BTreeMap<Key, Judged>,
    /// The [`Setting::outage_ended`] of the last verdicts.
    #[serde(skip)]
    outage_ended: Option<Millis>,
    #[serde(skip)]
    is_settled: bool,
}

/// What a workload was last judged by.
#[derive(Debug, Clone, PartialEq)]
struct Judged {
    subject: Arc<Subject>,
    controller: Controller,
    pods: Vec<Arc<Owned>>,
    is_settled: bool,
}

impl Setting {
    pub(super) fn is_after_outage(&self) -> bool {
        self.outage_ended.is_some_and(|it| (self.now - it).abs() < RECONNECT)
    }
}

impl Verdicts {
    pub fn at_installation() -> Self {
        Self { is_installation: true, ..Self::default() }
    }

    /// Those that a successor has to know.
    pub fn open(&self) -> Self {
        let workloads = self.workloads.iter().filter(|it| it.1.is_open());
        let nodes = self.nodes.0.iter().filter(|it| it.1.condition != node::Condition::Ready);
        Self {
            workloads: workloads.map(|(id, it)| (id.clone(), it.clone())).collect(),
            nodes: Nodes(nodes.map(|(name, it)| (name.clone(), it.clone())).collect()),
            targets: self.targets.clone(),
            selections: self.selections.open(),
            configured: self.configured.open(),
            networks: self.networks.open(),
            ..Self::default()
        }
    }

    pub(super) fn drop_tickets(&mut self) {
        self.workloads.retain(|_, it| it.is_outage());
    }

    /// Takes over what another hub has told people.
    pub fn adopt(&mut self, told: Self) {
        self.is_installation = false;
        self.is_settled &= told == Self::default();
        for judged in self.judged.values_mut() {
            judged.is_settled &=
                told.nodes.0.is_empty() && !told.workloads.contains_key(judged.subject.id.as_str());
        }
        self.selections.adopt(told.selections);
        self.configured.adopt(told.configured);
        self.networks.adopt(told.networks);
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
        if time != 0 {
            self.workloads.values_mut().for_each(|it| it.skip(time));
            self.unsettle();
        }
    }

    /// Has everything judged again.
    pub(super) fn unsettle(&mut self) {
        self.is_settled = false;
        self.judged.values_mut().for_each(|it| it.is_settled = false);
    }

    pub(super) const fn is_settled(&self) -> bool {
        self.is_settled
    }

    pub(super) fn judge(&mut self, objects: &Objects, setting: Setting) -> Reports {
        let (now, awaited) = (setting.now, mem::take(&mut self.awaited));
        self.is_settled = !setting.is_after_outage();
        if mem::replace(&mut self.outage_ended, setting.outage_ended) != setting.outage_ended {
            self.unsettle();
        }
        let mut all = self.judge_nodes(objects, setting);
        let workloads = Workloads::sort(objects, &awaited, setting.sees_all);
        let changed = self.judge_workloads(&workloads, setting);
        self.selections.judge(objects, &workloads, &changed, now);
        self.networks.judge(objects, &self.nodes, setting);
        all.extend(self.explain(&workloads, now));
        let of_targets = targets::judge(
            &mut self.targets,
            (objects, &self.selections),
            (&workloads, &self.workloads),
            &all,
            (setting, self.nodes.are_being_lost(now)),
        );
        all.extend(of_targets);
        all.extend(self.configured.judge(objects, setting));
        self.is_installation = false;
        self.is_settled &= self.judged.values().all(|it| it.is_settled)
            && self.awaited == awaited
            && self.targets.is_empty()
            && self.selections.is_settled()
            && self.configured.is_settled()
            && self.networks.is_settled();
        for Report { verdict, .. } in all.iter_mut().filter(|_| !setting.quotes) {
            verdict.evidence.cause = without_quotes(&verdict.evidence.cause);
        }
        all.iter_mut().filter(|it| it.subject.profile.never_pages).for_each(make_ticket);
        by_service(all)
    }

    fn judge_nodes(&mut self, objects: &Objects, setting: Setting) -> Vec<Report> {
        let (last, mut reports) = (mem::take(&mut self.nodes), Vec::new());
        let (is_after_outage, is_installation) = (setting.is_after_outage(), self.is_installation);
        let at = |now| node::Setting { is_after_outage, is_installation, now };
        for Machine { name, node, .. } in objects.nodes.iter().map(Arc::as_ref) {
            let (id, kind) = (format!("{name}.node"), ArcStr::from("Node"));
            let Some(subject) = Subject::new(&id, &id, [kind, ArcStr::new(), name.clone()]) else {
                continue;
            };
            let memory = node::Memory::judge(last.0.get(name).cloned(), node, at(setting.now));
            self.is_settled &=
                node::Memory::judge(Some(memory.clone()), node, at(FAR_FUTURE)) == memory;
            let report = Report::new(Arc::new(subject), memory.verdict(name));
            reports.push(Report { node: Some(memory.condition), ..report });
            self.nodes.0.insert(name.clone(), memory);
        }
        if self.nodes != last {
            self.unsettle();
        }
        reports
    }

    /// Returns those whose objects have changed, or are gone.
    fn judge_workloads(&mut self, workloads: &Workloads<'_>, setting: Setting) -> BTreeSet<Key> {
        let Setting { grace, outage_ended, now, .. } = setting;
        let (nodes, is_installation) = (&self.nodes, self.is_installation);
        let at = |now| workload::Setting { nodes, grace, is_installation, outage_ended, now };
        let gone = self.judged.extract_if(.., |key, _| !workloads.all.contains_key(key));
        let (mut changed, mut ids): (BTreeSet<_>, _) =
            (gone.map(|it| it.0).collect(), HashSet::new());
        for (&key, workload) in &workloads.all {
            let (last, controller) = (self.judged.get(key), &workload.controller);
            let subject = workloads.subject(key, workload, last.map(|it| &it.subject));
            // Kinds may differ only in case.
            let Some(subject) = subject.filter(|it| ids.insert(it.id.shared())) else {
                self.judged.remove(key);
                continue;
            };
            let owned = || workload.pods.iter().copied();
            let same = last.filter(|it| {
                it.subject == subject && it.controller == *controller && are_same(&it.pods, owned())
            });
            match same {
                Some(same) if same.is_settled => continue,
                Some(_) => {}
                None => drop(changed.insert(key.clone())),
            }
            let pods: Vec<_> = owned().map(|it| &it.pod).collect();
            let memory = Memory::judge(
                self.workloads.remove(subject.id.as_str()),
                controller,
                &pods,
                at(now),
            );
            let is_settled = !memory.awaits_needs(now)
                && Memory::judge(Some(memory.clone()), controller, &pods, at(FAR_FUTURE)) == memory;
            self.workloads.insert(subject.id.shared(), memory);
            let (controller, pods) = (controller.clone(), owned().cloned().collect());
            self.judged.insert(key.clone(), Judged { subject, controller, pods, is_settled });
        }
        self.workloads.retain(|id, _| ids.contains(id));
        changed
    }

    /// The reports on all workloads and networks. The cause of one may name the outage of another.
    fn explain(&mut self, workloads: &Workloads<'_>, now: Millis) -> Vec<Report> {
        let Self { workloads: verdicts, targets, selections, networks, judged, .. } = &*self;
        let named = OnceCell::new();
        let around = Surroundings { workloads, verdicts, targets, selections, networks, named };
        let new = judged.iter().filter(|(_, it)| {
            !it.is_settled
                && verdicts.get(it.subject.id.as_str()).is_some_and(|it| it.awaits_needs(now))
        });
        let mut ties: BTreeMap<_, _> =
            new.map(|(key, _)| (key.clone(), around.ties_of(key))).collect();
        let dns = around.dns_outage().map(|it| it.0);
        let mut reports: Vec<_> = networks.reports(dns.as_deref()).collect();
        let each = self.judged.iter().filter_map(|(key, Judged { subject, .. })| {
            let ties = ties.remove(key).unwrap_or_default();
            let verdict = self.workloads.get_mut(subject.id.as_str())?.explained(ties);
            if verdict.condition != Condition::Fine
                && kind_of(key) == Kind::Replicas
                && !is_listed(key)
            {
                self.awaited.insert(key.clone());
            }
            Some(Report::new(Arc::clone(subject), verdict))
        });
        reports.extend(each);
        reports
    }
}

/// Quick for the summaries that a cache has kept.
pub(super) fn are_same<'a, T: PartialEq + 'a>(
    last: &[Arc<T>],
    now: impl IntoIterator<Item = &'a Arc<T>, IntoIter: ExactSizeIterator>,
) -> bool {
    let now = now.into_iter();
    last.len() == now.len() && last.iter().zip(now).all(|(a, b)| Arc::ptr_eq(a, b) || a == b)
}

/// Makes a report at most degraded. The memory keeps the whole verdict, so a change of severity takes effect at once.
fn make_ticket(Report { verdict, follows, .. }: &mut Report) {
    // The outage that explains it has a ticket or a page of its own.
    if !mem::take(follows).is_empty() {
        let pods = Tally { wanted: 1, starting: 1, ..Tally::default() };
        *verdict = Verdict { pods, ..Verdict::default() };
    }
    verdict.condition = verdict.condition.min(Condition::Degraded);
    (verdict.is_exempt, verdict.is_interrupted) = (true, false);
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
