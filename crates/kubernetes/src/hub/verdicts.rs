//! Has all nodes, workloads and targets judged, in that order.
//!
//! A verdict is *settled* if it would be the same in the far future. Such a workload is judged again only when its
//! objects or a node change, and while all are settled the hub judges nothing.

use std::{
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
        self, Condition, Controller, Kind, Tally, Tracker, Verdict,
        node::{self, Nodes},
    },
};
use rollcall_monitor::hub::{Report, Reports, Subject};

use super::{
    configured,
    networks::Networks,
    objects::{Context, Objects, are_same},
    pods::Owned,
    selections::Selections,
    summary::{Key, Machine},
    targets,
    ties::{Index, Surroundings},
    workloads::{Workloads, is_listed, kind_of},
};

/// A moment at which every wait is over.
const FAR_FUTURE: Millis = Millis::MAX / 4;

/// The last verdicts. They are a part of the state that a successor reads.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Verdicts {
    /// The tracker of each workload, by the id of its instance.
    workloads: BTreeMap<ArcStr, Tracker>,
    nodes: Nodes,
    #[serde(default)]
    targets: targets::Trackers,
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
    /// The [`Context::outage_ended`] of the last verdicts.
    #[serde(skip)]
    outage_ended: Option<Millis>,
    /// Whether all verdicts are settled.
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

impl Verdicts {
    pub fn at_installation() -> Self {
        Self { is_installation: true, ..Self::default() }
    }

    /// The verdicts that a successor has to know.
    pub fn open(&self) -> Self {
        let Nodes(nodes) = &self.nodes;
        let workloads = self.workloads.iter().filter(|(_, tracker)| tracker.is_open());
        let nodes = nodes.iter().filter(|(_, tracker)| tracker.condition != node::Condition::Ready);
        Self {
            workloads: workloads.map(|(id, tracker)| (id.clone(), tracker.clone())).collect(),
            nodes: Nodes(nodes.map(|(name, tracker)| (name.clone(), tracker.clone())).collect()),
            targets: self.targets.clone(),
            selections: self.selections.open(),
            configured: self.configured.open(),
            networks: self.networks.open(),
            ..Self::default()
        }
    }

    /// Keeps only the workloads for which a successor would page if it did not know them.
    pub(super) fn drop_tickets(&mut self) {
        self.workloads.retain(|_, tracker| tracker.is_outage());
    }

    /// Takes over what another hub has told people.
    pub fn adopt(&mut self, told: Self) {
        self.is_installation = false;
        if told != Self::default() {
            self.is_settled = false;
        }
        let Nodes(told_nodes) = told.nodes;
        for judged in self.judged.values_mut() {
            // The verdict on a node may matter to any workload.
            if !told_nodes.is_empty() || told.workloads.contains_key(judged.subject.id.as_str()) {
                judged.is_settled = false;
            }
        }
        self.selections.adopt(told.selections);
        self.configured.adopt(told.configured);
        self.networks.adopt(told.networks);
        for (id, tracker) in told.workloads {
            self.workloads.entry(id).or_default().adopt(tracker);
        }
        let Nodes(nodes) = &mut self.nodes;
        for (name, tracker) in told_nodes {
            nodes.entry(name).or_default().adopt(tracker);
        }
        for (id, tracker) in told.targets {
            if tracker.verdict.condition == Condition::Down {
                self.targets.insert(id, tracker);
            }
        }
    }

    /// Takes a time in which nothing was seen off all clocks.
    pub(super) fn skip(&mut self, time: Millis) {
        if time == 0 {
            return;
        }
        for tracker in self.workloads.values_mut() {
            tracker.skip(time);
        }
        self.unsettle();
    }

    /// Has everything judged again.
    pub(super) fn unsettle(&mut self) {
        self.is_settled = false;
        for judged in self.judged.values_mut() {
            judged.is_settled = false;
        }
    }

    pub(super) const fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// Makes the next verdicts, and returns a report on each.
    pub(super) fn judge(&mut self, objects: &Objects, context: Context) -> Reports {
        let now = context.now;
        let awaited = mem::take(&mut self.awaited);
        // Each step below takes this back if one of its waits is running.
        self.is_settled = !context.is_after_outage();
        if self.outage_ended != context.outage_ended {
            self.outage_ended = context.outage_ended;
            self.unsettle();
        }
        let mut reports = self.judge_nodes(objects, context);
        let workloads = Workloads::sort(objects, &awaited, context.sees_all);
        let changed = self.judge_workloads(objects, &workloads, context);
        self.selections.judge(objects, &workloads, &changed, now);
        self.networks.judge(objects, &self.nodes, context);
        reports.extend(self.explain(objects, &workloads, now));
        let inputs = targets::Inputs {
            objects,
            selections: &self.selections,
            workloads: &workloads,
            workload_trackers: &self.workloads,
            are_nodes_being_lost: self.nodes.are_being_lost(now),
            context,
        };
        let of_targets = targets::judge(&mut self.targets, &inputs, &reports);
        reports.extend(of_targets);
        reports.extend(self.configured.judge(objects, context));
        self.is_installation = false;
        self.is_settled = self.is_settled
            && self.judged.values().all(|judged| judged.is_settled)
            && self.awaited == awaited
            && self.targets.is_empty()
            && self.selections.is_settled()
            && self.configured.is_settled()
            && self.networks.is_settled();
        for report in &mut reports {
            if !context.quotes {
                report.verdict.evidence.cause = without_quotes(&report.verdict.evidence.cause);
            }
            if report.subject.profile.never_pages {
                make_ticket(report);
            }
        }
        by_service(reports)
    }

    fn judge_nodes(&mut self, objects: &Objects, context: Context) -> Vec<Report> {
        let is_after_outage = context.is_after_outage();
        let is_installation = self.is_installation;
        let at = |now| node::Context { is_after_outage, is_installation, now };
        let Nodes(trackers) = &mut self.nodes;
        let last = mem::take(trackers);
        let mut reports = Vec::new();
        for Machine { name, node, .. } in objects.nodes.iter().map(Arc::as_ref) {
            let id = format!("{name}.node");
            let Some(subject) = Subject::new(&id, &id, "Node".into(), ArcStr::new(), name.clone())
            else {
                continue;
            };
            let tracker = node::Tracker::judge(last.get(name).cloned(), node, at(context.now));
            if node::Tracker::judge(Some(tracker.clone()), node, at(FAR_FUTURE)) != tracker {
                self.is_settled = false;
            }
            let report = Report::new(Arc::new(subject), tracker.verdict(name));
            reports.push(Report { node: Some(tracker.condition), ..report });
            trackers.insert(name.clone(), tracker);
        }
        // The state of a pod depends on the verdict on its node.
        if *trackers != last {
            self.unsettle();
        }
        reports
    }

    /// Returns the workloads whose objects have changed, or are gone.
    fn judge_workloads(
        &mut self,
        objects: &Objects,
        workloads: &Workloads<'_>,
        context: Context,
    ) -> BTreeSet<Key> {
        let Context { grace, outage_ended, now, .. } = context;
        let nodes = &self.nodes;
        let is_installation = self.is_installation;
        let at = |now| workload::Context { nodes, grace, is_installation, outage_ended, now };
        let gone = self.judged.extract_if(.., |key, _| !workloads.all.contains_key(key));
        let mut changed: BTreeSet<_> = gone.map(|(key, _)| key).collect();
        let mut ids = HashSet::new();
        // The workloads that may have to wait, each with its last tracker.
        let mut worsened = Vec::new();
        for (&key, workload) in &workloads.all {
            let controller = &workload.controller;
            let last = self.judged.get(key);
            let subject = workloads.subject(key, workload, last.map(|last| &last.subject));
            // Kinds may differ only in case, which gives two workloads one id. Only the first is judged.
            let Some(subject) = subject.filter(|subject| ids.insert(subject.id.shared())) else {
                self.judged.remove(key);
                continue;
            };
            let unchanged = last.filter(|last| {
                last.subject == subject
                    && last.controller == *controller
                    && are_same(&last.pods, workload.pods.iter().copied())
            });
            if unchanged.is_some_and(|last| last.is_settled) {
                continue;
            }
            if unchanged.is_none() {
                changed.insert(key.clone());
            }
            let pods: Vec<_> = workload.pods.iter().map(|owned| &owned.pod).collect();
            let last_tracker = self.workloads.remove(subject.id.as_str());
            let tracker = Tracker::judge(last_tracker.clone(), controller, &pods, at(now));
            if tracker.may_be_withheld(last_tracker.as_ref()) {
                worsened.push((key, last_tracker));
            }
            let is_settled = !tracker.awaits_needs(now)
                && Tracker::judge(Some(tracker.clone()), controller, &pods, at(FAR_FUTURE))
                    == tracker;
            self.workloads.insert(subject.id.shared(), tracker);
            let judged = Judged {
                subject,
                controller: controller.clone(),
                pods: workload.pods.iter().copied().cloned().collect(),
                is_settled,
            };
            self.judged.insert(key.clone(), judged);
        }
        self.workloads.retain(|id, _| ids.contains(id));

        // Only now is it known how all that they need is doing, so the order of their names does not matter.
        let surroundings = self.surroundings(objects, workloads);
        worsened.retain(|(key, _)| surroundings.withholds(key, now));
        drop(surroundings);
        for (key, last) in worsened {
            let Some(judged) = self.judged.get_mut(key) else { continue };
            let pods: Vec<_> = judged.pods.iter().map(|owned| &owned.pod).collect();
            let tracker = Tracker::withhold(last, &judged.controller, &pods, at(now));
            self.workloads.insert(judged.subject.id.shared(), tracker);
            judged.is_settled = false;
        }
        changed
    }

    fn surroundings<'a>(
        &'a self,
        objects: &'a Objects,
        workloads: &'a Workloads<'a>,
    ) -> Surroundings<'a> {
        Surroundings {
            workloads,
            trackers: &self.workloads,
            targets: &self.targets,
            selections: &self.selections,
            networks: &self.networks,
            nodes: &self.nodes,
            silent_nodes: &objects.silent_nodes,
            index: Index::default(),
        }
    }

    /// The reports on all workloads and networks. The cause of one may name the outage of another.
    fn explain(
        &mut self,
        objects: &Objects,
        workloads: &Workloads<'_>,
        now: Millis,
    ) -> Vec<Report> {
        let surroundings = self.surroundings(objects, workloads);
        // Finding ties reads all trackers, so it has to end before the first is changed.
        let mut ties = BTreeMap::new();
        for (key, Judged { subject, is_settled, .. }) in &self.judged {
            if !is_settled
                && let Some(tracker) = self.workloads.get(subject.id.as_str())
                && tracker.awaits_needs(now)
            {
                ties.insert(key, surroundings.ties_of(key));
            }
        }
        let dns = surroundings.dns_outage().map(|outage| outage.service);
        drop(surroundings);
        let mut reports: Vec<_> = self.networks.reports(dns.as_deref()).collect();
        for (key, Judged { subject, .. }) in &self.judged {
            let Some(tracker) = self.workloads.get_mut(subject.id.as_str()) else { continue };
            let verdict = tracker.explained(ties.remove(key).unwrap_or_default());
            // Only its pods show that such a workload exists, and losing the last one is no recovery.
            if verdict.condition != Condition::Fine
                && kind_of(key) == Kind::Replicas
                && !is_listed(key)
            {
                self.awaited.insert(key.clone());
            }
            reports.push(Report::new(Arc::clone(subject), verdict));
        }
        reports
    }
}

/// Makes a report at most degraded. The tracker keeps the whole verdict, so a change of severity takes effect at once.
fn make_ticket(Report { verdict, follows, .. }: &mut Report) {
    // The outage that explains it has a ticket or a page of its own.
    if !follows.is_empty() {
        follows.clear();
        let pods = Tally { wanted: 1, starting: 1, ..Tally::default() };
        *verdict = Verdict { pods, ..Verdict::default() };
    }
    verdict.condition = verdict.condition.min(Condition::Degraded);
    verdict.is_exempt = true;
    verdict.is_interrupted = false;
}

/// Groups reports by service. The worst of each comes first, and of equals one that is meant to have pods.
fn by_service(all: Vec<Report>) -> Reports {
    let mut reports = Reports::new();
    for report in all {
        reports.entry(report.subject.service.shared()).or_default().push(report);
    }
    for of_service in reports.values_mut() {
        of_service.sort_by_key(|Report { verdict, .. }| {
            (Reverse(verdict.condition), verdict.is_scaled_to_zero)
        });
    }
    reports
}
