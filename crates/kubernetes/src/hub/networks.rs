//! Judges what the agents find of DNS and of the path through a Service.
//!
//! A path that fails on most nodes is an outage of the cluster, and otherwise one of each such node. Agents report a
//! failure at once, so that it can explain the workloads that follow it. It is an outage only when it has lasted.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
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

use super::objects::{Context, Objects};

/// The [`Link::group`] of these outages, of what follows them, and of the pods behind the cluster's DNS.
pub(super) const GROUP: ArcStr = arcstr::literal!("the network");

/// How long a failure must be reported. By then, all agents have looked, and one that was unlucky has said so.
const CONFIRMATION: Millis = 2 * STEADY;

/// Since when each path fails for the agent of a node.
pub(super) type Failures = BTreeMap<NodePath, Millis>;

/// A path as the agent of one node checks it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodePath {
    pub(super) path: Path,
    pub(super) node: ArcStr,
}

/// The verdicts on the network. A successor of the hub reads them: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Networks {
    /// The outages by the name of their service. One that is over stays, so that its end reads as a recovery.
    outages: BTreeMap<ArcStr, Outage>,
    /// The failures on nodes that are ready and meant to stay.
    #[serde(skip)]
    suspicions: BTreeMap<NodePath, Suspicion>,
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

/// A reported failure, which is an outage once it has lasted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Suspicion {
    /// When it began, according to the agent.
    since: Millis,
    /// When it is an outage.
    due: Millis,
    /// Whether it may be long over, so that it explains nothing before then.
    is_old: bool,
}

/// An outage that the present reports show.
struct Finding {
    /// `None` for the cluster.
    node: Option<ArcStr>,
    evidence: Evidence,
}

/// How a cause speaks of a path.
struct Words {
    /// What fails.
    name: &'static str,
    /// What pods cannot do then.
    ability: &'static str,
}

const fn service_of(path: Path) -> &'static str {
    match path {
        Path::Services => Subject::CLUSTER_SERVICES,
        Path::Dns => Subject::CLUSTER_DNS,
    }
}

const fn words(path: Path) -> Words {
    match path {
        Path::Services => Words { name: "Service network", ability: "connect through Services" },
        Path::Dns => Words { name: "DNS", ability: "resolve names" },
    }
}

impl Networks {
    pub(super) fn judge(&mut self, objects: &Objects, nodes: &Nodes, context: Context) {
        let now = context.now;
        self.follow(objects, nodes, context);
        let mut findings = BTreeMap::<ArcStr, Finding>::new();
        for &path in Path::ALL {
            let was_down = self.is_down(service_of(path));
            // Only a failure that has lasted begins an outage, but any keeps it going.
            let failing =
                self.of(path).filter(|(_, suspicion)| was_down || now >= suspicion.due).count();
            if self.is_most(failing) {
                let finding = Finding { node: None, evidence: self.evidence_of_cluster(path) };
                findings.insert(service_of(path).into(), finding);
            }
            // Nodes recover one by one, and the last ones are not to become outages of their own.
            if was_down {
                self.postpone(path, now + CONFIRMATION);
            }
        }
        for NodePath { node, .. } in objects.network.keys() {
            let service = arcstr::format!("{node}.network");
            let was_down = self.is_down(&service);
            let counts = |path: Path| {
                let key = NodePath { path, node: node.clone() };
                let is_due =
                    self.suspicions.get(&key).is_some_and(|suspicion| now >= suspicion.due);
                (is_due && !self.is_wide(path)) || (was_down && objects.network.contains_key(&key))
            };
            let failing = Path::ALL.iter().copied().filter(|path| counts(*path));
            let lost: Vec<_> = failing.map(|path| words(path).ability).collect();
            if !lost.is_empty() {
                let cause = format!("{node} is Ready, but its pods cannot {}", lost.join(" or "));
                let evidence = Evidence { cause, failing: 1, ..Evidence::default() };
                findings.insert(service, Finding { node: Some(node.clone()), evidence });
            }
        }
        for (service, finding) in &findings {
            self.outages.entry(service.clone()).or_default().node.clone_from(&finding.node);
        }
        // The outage of a node goes with the node.
        let Nodes(known) = nodes;
        self.outages
            .retain(|_, outage| outage.node.as_ref().is_none_or(|node| known.contains_key(node)));
        for (service, outage) in &mut self.outages {
            outage.follow(findings.remove(service).map(|finding| finding.evidence), now);
        }
    }

    /// Renews the suspicions from the reports.
    fn follow(&mut self, objects: &Objects, nodes: &Nodes, context: Context) {
        let last = mem::take(&mut self.suspicions);
        self.nodes = 0;
        if objects.network.is_empty() {
            return;
        }
        let unmarked = objects.nodes.iter().filter(|machine| machine.node.mark == Mark::None);
        let staying: BTreeSet<_> =
            unmarked.map(|machine| &machine.name).filter(|name| nodes.is_ready(name)).collect();
        for (key, &since) in &objects.network {
            if staying.contains(&key.node) {
                let suspicion = Suspicion::next(last.get(key).copied(), since, context);
                self.suspicions.insert(key.clone(), suspicion);
            }
        }
        let ready = objects.agents.iter().filter(|agent| agent.is_ready).map(|agent| &agent.node);
        let reporting = self.suspicions.keys().map(|key| &key.node);
        let with_agent = ready.filter(|node| staying.contains(node)).chain(reporting);
        self.nodes = with_agent.collect::<BTreeSet<_>>().len();
    }

    /// Makes all failures of a path due at this moment.
    fn postpone(&mut self, path: Path, due: Millis) {
        for (key, suspicion) in &mut self.suspicions {
            if key.path == path {
                suspicion.due = due;
            }
        }
    }

    /// The failures of a path, by node.
    fn of(&self, path: Path) -> impl Iterator<Item = (&ArcStr, &Suspicion)> {
        let own = self.suspicions.iter().filter(move |(key, _)| key.path == path);
        own.map(|(key, suspicion)| (&key.node, suspicion))
    }

    fn is_most(&self, count: usize) -> bool {
        2 * count > self.nodes
    }

    /// Whether a path fails on most nodes, for however short a time.
    fn is_wide(&self, path: Path) -> bool {
        self.is_most(self.of(path).count())
    }

    fn is_down(&self, service: &str) -> bool {
        self.outages.get(service).is_some_and(Outage::is_down)
    }

    /// The evidence counts the failing nodes, so that an incident keeps its worst moment.
    fn evidence_of_cluster(&self, path: Path) -> Evidence {
        let Words { name, ability } = words(path);
        let failing = self.of(path).count();
        let nodes = match (failing, self.nodes) {
            (1, 1) => "the only node".to_owned(),
            (count, all) if count == all => format!("all {all} nodes"),
            (count, all) => format!("{count} of {all} nodes"),
        };
        let cause = format!("the cluster's {name} fails; pods on {nodes} cannot {ability}");
        Evidence { cause, failing, ..Evidence::default() }
    }

    /// The first path that fails for pods on one of these nodes.
    pub(super) fn need(&self, nodes: &BTreeSet<&ArcStr>) -> Option<Need> {
        Path::ALL.iter().find_map(|&path| {
            let is_wide = self.is_wide(path);
            let explaining = self
                .of(path)
                .filter(|(node, suspicion)| !suspicion.is_old && (is_wide || nodes.contains(node)));
            let (node, first) = explaining.min_by_key(|(_, suspicion)| suspicion.since)?;
            let whose = if is_wide { "the cluster" } else { node };
            let statement = format!("{whose}'s {} went down", words(path).name);
            let link = Link { group: GROUP, summary: Some(statement.as_str().into()) };
            Some(Need { statement, link, out_since: first.since, is_of_node: false })
        })
    }

    /// The reports on all outages. `dns` is the workload behind the cluster's DNS, while nothing of it serves.
    pub(super) fn reports(&self, dns: Option<&str>) -> impl Iterator<Item = Report> {
        // An outage of the cluster's DNS follows that of its pods, or else that of the path through Services.
        let services = self.is_down(Subject::CLUSTER_SERVICES).then_some(Subject::CLUSTER_SERVICES);
        let origin = dns.or(services).map(|origin| arcstr::format!("{origin} went down"));
        self.outages.iter().filter_map(move |(service, Outage { node, verdict, .. })| {
            let name = node.as_ref().unwrap_or(service).clone();
            let plain =
                Subject::new(service, service, Subject::NETWORK.into(), ArcStr::new(), name)?;
            let summary = if service == Subject::CLUSTER_DNS { origin.clone() } else { None };
            let mut verdict = verdict.clone();
            verdict.evidence.link = Some(Link { group: GROUP, summary });
            Some(Report::new(Arc::new(Subject { is_target: true, ..plain }), verdict))
        })
    }

    pub(super) fn is_settled(&self) -> bool {
        self.suspicions.is_empty() && !self.outages.values().any(Outage::is_down)
    }

    /// The outages that a successor has to know.
    pub(super) fn open(&self) -> Self {
        let open = self.outages.iter().filter(|(_, outage)| outage.is_down());
        Self {
            outages: open.map(|(service, outage)| (service.clone(), outage.clone())).collect(),
            ..Self::default()
        }
    }

    pub(super) fn adopt(&mut self, told: Self) {
        self.outages.extend(told.outages);
    }
}

impl Outage {
    fn is_down(&self) -> bool {
        self.verdict.condition == Condition::Down
    }

    /// Makes the next verdict. There is `evidence` while the outage is reported.
    fn follow(&mut self, evidence: Option<Evidence>, now: Millis) {
        let was_down = self.is_down();
        let pods = Tally { wanted: 1, ..Tally::default() };
        self.absent = (was_down && evidence.is_none()).then(|| self.absent.unwrap_or(now));
        if let Some(evidence) = evidence {
            self.verdict = Verdict {
                condition: Condition::Down,
                since: if was_down { self.verdict.since } else { now },
                evidence,
                pods: Tally { failing: 1, ..pods },
                ..Verdict::default()
            };
        } else if self.absent.is_some_and(|since| (now - since).abs() < STEADY) {
            self.verdict.is_recovering = true;
        } else {
            self.verdict = Verdict { pods: Tally { serving: 1, ..pods }, ..Verdict::default() };
        }
    }
}

impl Suspicion {
    /// The suspicion for a failure that is reported to have begun `since`. There is no `last` one when it is new.
    fn next(last: Option<Self>, since: Millis, context: Context) -> Self {
        let now = context.now;
        let mut next = match last {
            Some(last) => Self { since, due: last.due.min(now + MINUTE), is_old: last.is_old },
            // The agent of a node that has just returned may not have probed again yet.
            None if now - since > CONFIRMATION => Self { since, due: now + MINUTE, is_old: true },
            None => Self { since, due: now + CONFIRMATION, is_old: false },
        };
        // Without the API server, agents could not withdraw a report.
        if let Some(ended) = context.outage_ended {
            next.due = next.due.max(ended + MINUTE);
        }
        if now >= next.due {
            next.is_old = false;
        }
        next
    }
}
