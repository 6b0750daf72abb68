//! How a probed Service, Ingress or route is doing, from its agents' reports and the workloads behind it.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{
    Condition, Evidence, MINUTE, Millis, STEADY, Tally, Verdict,
    probe::{CONFIRMATION, Failure, REPORT_DELAY},
};

/// The longest wait for a workload to show the failure of a target that leads to it. Kubernetes needs
/// almost as long to notice a dead node.
const MAX_LAG: Millis = MINUTE;

/// The same while it is busy with other dead nodes.
const MAX_BACKLOG: Millis = 5 * MINUTE;

/// What is behind a check. Of several workloads, the last in this order counts.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Backend {
    #[default]
    Unknown,
    /// A Service that selects no ready pod, and no workload that is watched.
    NoEndpoints(ArcStr),
    ScaledToZero(ArcStr),
    /// A service that is down, but never pages.
    DownWithoutPage(ArcStr),
    Starting,
    /// The name of its service.
    Down(ArcStr),
    /// With how long it may take until a failure of it is noticed.
    Serving {
        lag: Millis,
    },
}

/// What is known of a target at one moment.
#[derive(Debug, Clone, Default)]
pub struct Target {
    /// The checks that fail for all its agents.
    pub failing: Vec<(Failure, Backend)>,
    /// A hash of these agents; `None` if there are none.
    pub agents: Option<u64>,
    /// Whether it has none because the hub has no room to hand it to them.
    pub is_left_out: bool,
    pub are_nodes_being_lost: bool,
    /// The longest of its checks.
    pub interval: Millis,
    /// Until when a check may fail that has never passed, because the target is new.
    pub starts_until: Millis,
    /// When the API server last came back. Until then, agents could not withdraw a report.
    pub outage_ended: Option<Millis>,
}

/// The verdict on a target. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    pub verdict: Verdict,
    /// The services whose outages explain all its failures.
    pub follows: Vec<ArcStr>,
    /// Whether it has failed by itself, and until when it does not count as recovered from that.
    held_until: Option<Millis>,
    agents: Option<u64>,
    /// By the id of a failing check.
    waits: BTreeMap<ArcStr, Wait>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Wait {
    since: Millis,
    /// When the backend, or an outage of the API server, last explained the failure.
    explained: Option<Millis>,
}

impl Backend {
    /// A workload by its verdict. `serving` is the lag of its pods that get the requests, if any is ready.
    pub fn of(service: &ArcStr, verdict: &Verdict, serving: Option<Millis>) -> Self {
        match (verdict.condition, serving) {
            (Condition::Down, _) => Self::Down(service.clone()),
            (_, Some(lag)) if verdict.pods.serving > 0 => Self::Serving { lag },
            // Its pods are in maintenance, or their owner may be about to replace them.
            _ if verdict.is_scaled_to_zero => Self::Starting,
            _ if verdict.pods.starting > 0 || verdict.is_exempt => Self::Starting,
            (Condition::Fine | Condition::Degraded, _) => Self::Unknown,
        }
    }
}

impl Wait {
    /// Whether a failure is not the backend's, as far as that will ever be known.
    fn is_over(&mut self, failure: &Failure, backend: &Backend, now: Millis) -> bool {
        let lag = match backend {
            Backend::Down(_) | Backend::Starting => {
                self.explained = Some(now);
                return false;
            }
            Backend::Serving { .. } if failure.is_silence() => MAX_LAG,
            Backend::Serving { lag } => *lag,
            Backend::Unknown
            | Backend::NoEndpoints(_)
            | Backend::ScaledToZero(_)
            | Backend::DownWithoutPage(_) => 0,
        };
        // It may have been away for less time than the agents need to see it come back.
        let lag = lag.max(failure.interval).min(MAX_LAG) + CONFIRMATION;
        let settling = failure.interval + REPORT_DELAY + STEADY;
        (now - self.since).abs() >= lag
            && self.explained.is_none_or(|at| (now - at).abs() >= settling)
    }
}

impl Memory {
    /// Whether the next verdict depends on this one.
    pub fn is_open(&self) -> bool {
        self.verdict.condition != Condition::Fine || !self.waits.is_empty()
    }

    pub fn judge(mut self, target: &Target, now: Millis) -> Self {
        let mut waits = std::mem::take(&mut self.waits);
        let (mut own, mut following) = (None, Vec::new());
        for (failure, backend) in &target.failing {
            let wait = waits.remove(&failure.check).unwrap_or(Wait { since: now, explained: None });
            let wait = self.waits.entry(failure.check.clone()).or_insert(wait);
            wait.explained = wait.explained.max(target.outage_ended);
            let is_starting = !failure.has_passed && now < target.starts_until;
            let awaits_node = target.are_nodes_being_lost
                && self.held_until.is_none()
                && failure.is_silence()
                && matches!(backend, Backend::Serving { .. })
                && (now - wait.since).abs() < MAX_BACKLOG;
            if wait.is_over(failure, backend, now) && !is_starting && !awaits_node {
                own.get_or_insert((failure, backend));
            } else if let Backend::Down(service) = backend {
                following.push(((failure, backend), service.clone()));
            }
        }
        self.hold(own.is_some(), target, now);
        let found = own.or(following.first().map(|it| it.0));
        let explaining = following.into_iter().filter(|_| own.is_none());
        self.follows = explaining.map(|it| it.1).collect();
        let was_fine = self.verdict.condition == Condition::Fine;
        let since = if was_fine { now } else { self.verdict.since };
        let pods = Tally { wanted: 1, ..Tally::default() };
        let (down, condition) = (Tally { failing: 1, ..pods }, Condition::Down);
        self.verdict = match found {
            Some((failure, backend)) => {
                let evidence = evidence(failure, backend);
                Verdict { condition, since, evidence, pods: down, ..Verdict::default() }
            }
            None if self.held_until.is_some() => {
                Verdict { is_recovering: true, pods: down, ..self.verdict }
            }
            None if target.is_left_out => {
                let cause = "no agent probes it, because the Leases of its agents are full".into();
                let evidence = Evidence { cause, failing: 1, ..Evidence::default() };
                let condition = Condition::Degraded;
                Verdict { condition, since, evidence, pods, ..Verdict::default() }
            }
            None if target.failing.is_empty() => {
                Verdict { pods: Tally { serving: 1, ..pods }, ..Verdict::default() }
            }
            None => Verdict { pods: Tally { starting: 1, ..pods }, ..Verdict::default() },
        };
        self
    }

    /// Reports list only failures. So an agent that has just taken a target over is as silent as after a recovery.
    fn hold(&mut self, fails_by_itself: bool, target: &Target, now: Millis) {
        let before = std::mem::replace(&mut self.agents, target.agents);
        if self.held_until.is_none() && !fails_by_itself {
            return;
        }
        let longest = now + target.interval + MINUTE;
        let until = match self.held_until {
            _ if !target.failing.is_empty() => now + STEADY,
            Some(until) => until.min(longest),
            None => now,
        };
        let is_new = before.is_some() && before != target.agents;
        let until = if is_new || target.agents.is_none() { longest } else { until };
        self.held_until = Some(until).filter(|it| now < *it);
    }
}

fn evidence(failure: &Failure, backend: &Backend) -> Evidence {
    let behind = match backend {
        Backend::Down(service) | Backend::DownWithoutPage(service) => {
            format!("; {service} behind it is down")
        }
        Backend::ScaledToZero(service) => format!("; {service} behind it wants no pod"),
        Backend::NoEndpoints(service) => format!("; the Service {service} has no endpoints"),
        Backend::Serving { .. } => "; pods behind it serve".to_owned(),
        Backend::Unknown | Backend::Starting => String::new(),
    };
    let cause = failure.describe() + &behind;
    Evidence { cause, failing: 1, is_reported: true, ..Evidence::default() }
}
