//! Judges what the agents find of DNS and of the path through a Service.
//!
//! A path that fails on most nodes is an outage of the cluster, and otherwise one of each such node. Agents report a
//! failure at once, so that it can explain the workloads that follow it. It is an outage only when it has lasted.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::workload::{
    Condition, Evidence, Link, MINUTE, Need, STEADY, Tally, Verdict,
    node::{Mark, Nodes},
};
use rollcall_model::Millis;
use rollcall_monitor::{
    hub::{Report, Subject},
    node_report::Path,
};

use super::verdicts::{Objects, Setting};

/// The [`Link::group`] of these outages, of what follows them, and of the pods behind the cluster's DNS.
pub(super) const GROUP: ArcStr = arcstr::literal!("the network");

/// How long a failure must be reported. By then, all agents have looked, and one that was unlucky has said so.
const CONFIRMATION: Millis = 2 * STEADY;

/// Since when each path fails for the agent of a node.
pub(super) type Failures = BTreeMap<(Path, ArcStr), Millis>;

/// A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Networks {
    /// By the name of the service. One that has recovered stays, so that its end reads as a recovery.
    outages: BTreeMap<ArcStr, Outage>,
    /// The failures on nodes that are ready and meant to stay.
    #[serde(skip)]
    suspicions: BTreeMap<(Path, ArcStr), Suspicion>,
    /// How many such nodes have an agent.
    #[serde(skip)]
    nodes: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Outage {
    /// `None` for the cluster.
    node: Option<ArcStr>,
    verdict: Verdict,
    /// Since when it has not been reported, while it is still down.
    absent: Option<Millis>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Suspicion {
    since: Millis,
    /// When it is an outage.
    due: Millis,
    /// Whether it may be long over, so that it explains nothing before then.
    is_old: bool,
}

const fn service_of(path: Path) -> &'static str {
    match path {
        Path::Services => Subject::CLUSTER_SERVICES,
        Path::Dns => Subject::CLUSTER_DNS,
    }
}

/// What fails, and what pods cannot do then.
const fn words(path: Path) -> (&'static str, &'static str) {
    match path {
        Path::Services => ("Service network", "connect through Services"),
        Path::Dns => ("DNS", "resolve names"),
    }
}

impl Networks {
    pub(super) fn judge(&mut self, objects: &Objects, nodes: &Nodes, setting: Setting) {
        let now = setting.now;
        self.follow(objects, nodes, setting);
        let mut causes = BTreeMap::new();
        for &path in Path::ALL {
            let due = self.of(path).filter(|it| now >= it.1.due).count();
            let was_down = self.is_down(service_of(path));
            if self.is_most(if was_down { self.of(path).count() } else { due }) {
                causes.insert(service_of(path).into(), (None, self.evidence_of_cluster(path)));
            }
            // Nodes recover one by one.
            if was_down {
                let own = self.suspicions.iter_mut().filter(|it| it.0.0 == path);
                own.for_each(|(_, it)| it.due = now + CONFIRMATION);
            }
        }
        for node in objects.network.keys().map(|it| &it.1) {
            let service = arcstr::format!("{node}.network");
            let counts = |path: &&Path| {
                let key = (**path, node.clone());
                let is_due = self.suspicions.get(&key).is_some_and(|it| now >= it.due);
                (is_due && !self.is_wide(**path))
                    || (self.is_down(&service) && objects.network.contains_key(&key))
            };
            let unable: Vec<_> = Path::ALL.iter().filter(counts).map(|it| words(*it).1).collect();
            if !unable.is_empty() {
                let cause = format!("{node} is Ready, but its pods cannot {}", unable.join(" or "));
                causes.insert(
                    service,
                    (Some(node.clone()), Evidence { cause, failing: 1, ..Evidence::default() }),
                );
            }
        }
        for (service, (node, _)) in &causes {
            self.outages.entry(service.clone()).or_default().node.clone_from(node);
        }
        self.outages.retain(|_, it| it.node.as_ref().is_none_or(|name| nodes.0.contains_key(name)));
        for (service, outage) in &mut self.outages {
            outage.follow(causes.remove(service).map(|it| it.1), now);
        }
    }

    fn follow(&mut self, objects: &Objects, nodes: &Nodes, setting: Setting) {
        let Setting { now, outage_ended, .. } = setting;
        let last = std::mem::take(&mut self.suspicions);
        self.nodes = 0;
        if objects.network.is_empty() {
            return;
        }
        let staying = objects.nodes.iter().filter(|it| it.node.mark == Mark::None);
        let staying: BTreeSet<_> =
            staying.map(|it| &it.name).filter(|it| nodes.is_ready(it)).collect();
        for (key, &since) in objects.network.iter().filter(|it| staying.contains(&it.0.1)) {
            // The agent of a node that has just returned may not have probed again yet.
            let is_old = last.get(key).map_or(now - since > CONFIRMATION, |it| it.is_old);
            let wait = if is_old { MINUTE } else { CONFIRMATION };
            let due = last.get(key).map_or(now + wait, |it| it.due.min(now + MINUTE));
            // Without the API server, they could not withdraw a report.
            let due = due.max(outage_ended.map_or(due, |it| it + MINUTE));
            self.suspicions
                .insert(key.clone(), Suspicion { since, due, is_old: is_old && now < due });
        }
        let ready = objects.agents.iter().filter(|it| it.is_ready).map(|it| &it.node);
        let all =
            ready.filter(|it| staying.contains(it)).chain(self.suspicions.keys().map(|it| &it.1));
        self.nodes = all.collect::<BTreeSet<_>>().len();
    }

    fn of(&self, path: Path) -> impl Iterator<Item = (&ArcStr, &Suspicion)> {
        self.suspicions.iter().filter(move |it| it.0.0 == path).map(|(key, it)| (&key.1, it))
    }

    fn is_most(&self, count: usize) -> bool {
        2 * count > self.nodes
    }

    fn is_wide(&self, path: Path) -> bool {
        self.is_most(self.of(path).count())
    }

    fn is_down(&self, service: &str) -> bool {
        self.outages.get(service).is_some_and(|it| it.verdict.condition == Condition::Down)
    }

    /// It counts the nodes, so that an incident keeps its worst moment.
    fn evidence_of_cluster(&self, path: Path) -> Evidence {
        let ((what, unable), failing) = (words(path), self.of(path).count());
        let nodes = match (failing, self.nodes) {
            (1, 1) => "the only node".to_owned(),
            (count, all) if count == all => format!("all {all} nodes"),
            (count, all) => format!("{count} of {all} nodes"),
        };
        let cause = format!("the cluster's {what} fails; pods on {nodes} cannot {unable}");
        Evidence { cause, failing, ..Evidence::default() }
    }

    /// The first path that fails for pods on one of these nodes.
    pub(super) fn need(&self, nodes: &BTreeSet<&ArcStr>) -> Option<Need> {
        Path::ALL.iter().find_map(|&path| {
            let (is_wide, what) = (self.is_wide(path), words(path).0);
            let own =
                self.of(path).filter(|(node, it)| !it.is_old && (is_wide || nodes.contains(node)));
            let (node, Suspicion { since, .. }) = own.min_by_key(|it| it.1.since)?;
            let whose = if is_wide { "the cluster" } else { node };
            let statement = format!("{whose}'s {what} went down");
            let link = Link { group: GROUP, summary: Some(statement.as_str().into()) };
            Some(Need { statement, link, out_since: *since })
        })
    }

    /// The `dns` workload is given while nothing of it serves.
    pub(super) fn reports(&self, dns: Option<&str>) -> impl Iterator<Item = Report> {
        let origin = self.is_down(Subject::CLUSTER_SERVICES).then_some(Subject::CLUSTER_SERVICES);
        let origin = dns.or(origin).map(|it| arcstr::format!("{it} went down"));
        self.outages.iter().filter_map(move |(service, Outage { node, verdict, .. })| {
            let names =
                [Subject::NETWORK.into(), ArcStr::new(), node.as_ref().unwrap_or(service).clone()];
            let subject = Subject { is_target: true, ..Subject::new(service, service, names)? };
            let (mut verdict, summary) =
                (verdict.clone(), origin.clone().filter(|_| service == Subject::CLUSTER_DNS));
            verdict.evidence.link = Some(Link { group: GROUP, summary });
            Some(Report::new(Arc::new(subject), verdict))
        })
    }

    pub(super) fn is_settled(&self) -> bool {
        self.suspicions.is_empty() && self.outages.keys().all(|it| !self.is_down(it))
    }

    /// Those that a successor has to know.
    pub(super) fn open(&self) -> Self {
        let open = self.outages.iter().filter(|it| self.is_down(it.0));
        Self {
            outages: open.map(|(name, it)| (name.clone(), it.clone())).collect(),
            ..Self::default()
        }
    }

    pub(super) fn adopt(&mut self, told: Self) {
        self.outages.extend(told.outages);
    }
}

impl Outage {
    /// It has `evidence` while it is reported.
    fn follow(&mut self, evidence: Option<Evidence>, now: Millis) {
        let (was_down, pods) =
            (self.verdict.condition == Condition::Down, Tally { wanted: 1, ..Tally::default() });
        self.absent = (was_down && evidence.is_none()).then(|| self.absent.unwrap_or(now));
        match (evidence, self.absent) {
            (Some(evidence), _) => {
                self.verdict = Verdict {
                    condition: Condition::Down,
                    since: if was_down { self.verdict.since } else { now },
                    evidence,
                    pods: Tally { failing: 1, ..pods },
                    ..Verdict::default()
                };
            }
            (None, Some(at)) if (now - at).abs() < STEADY => self.verdict.is_recovering = true,
            (None, _) => {
                self.verdict = Verdict { pods: Tally { serving: 1, ..pods }, ..Verdict::default() };
            }
        }
    }
}
