//! How a probed Service, Ingress or route is doing, from its agents' reports and the workloads behind it.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::{
    probe::{CONFIRMATION, Failure, REPORT_DELAY},
    timing::{MINUTE, STEADY},
    verdict::{Condition, Evidence, Link, Tally, Verdict},
};

/// The longest wait for a workload to show the failure of a target that leads to it. Kubernetes needs
/// almost as long to notice a dead node.
const MAX_LAG: Millis = MINUTE;

/// The longest wait while Kubernetes is busy with other dead nodes.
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
    /// A workload that is down, by the name of its service.
    Down(ArcStr),
    /// A workload that serves, with how long it may take until a failure of it is noticed.
    Serving {
        lag: Millis,
    },
}

/// What is known of a target at one moment.
#[derive(Debug, Clone, Default)]
pub struct Target {
    /// The checks that fail for all its agents.
    pub failing: Vec<FailingCheck>,
    /// A hash of these agents; `None` if there are none.
    pub agents: Option<u64>,
    /// Whether it has none because the hub has no room to hand it to them.
    pub is_left_out: bool,
    pub are_nodes_being_lost: bool,
    /// The longest interval of its checks.
    pub interval: Millis,
    /// Until when a check may fail that has never passed, because the target is new.
    pub starts_until: Millis,
    /// When the API server last came back. Until then, agents could not withdraw a report.
    pub outage_ended: Option<Millis>,
}

/// A check of a target that fails for all its agents.
#[derive(Debug, Clone)]
pub struct FailingCheck {
    /// What the agents report.
    pub failure: Failure,
    /// What the check's requests lead to, which may explain the failure.
    pub backend: Backend,
    /// What they pass on the way, such as an ingress controller.
    pub entrance: Backend,
}

/// The verdict on a target. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tracker {
    pub verdict: Verdict,
    /// The services whose outages explain all its failures.
    pub follows: Vec<ArcStr>,
    /// Whether it has failed by itself, and until when it does not count as recovered from that.
    held_until: Option<Millis>,
    /// The last [`Target::agents`].
    agents: Option<u64>,
    /// The wait of each failing check, by its id.
    waits: BTreeMap<ArcStr, Wait>,
}

/// The wait for a backend to show the failure of a check, which is often a mere symptom.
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

impl FailingCheck {
    /// Of the entrance and the backend, the one for which the check has to wait.
    fn suspect(&self) -> Backend {
        use Backend::{Down, Serving, Starting, Unknown};
        match (&self.entrance, &self.backend) {
            (Down(_), _) => self.entrance.clone(),
            (_, backend) if matches!(backend, Down(_)) || !self.failure.may_be_proxys() => {
                backend.clone()
            }
            (Starting, _) | (Serving { .. }, Unknown) => self.entrance.clone(),
            (Serving { lag }, Serving { lag: other }) => Serving { lag: *lag.max(other) },
            (_, backend) => backend.clone(),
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
            // A dead node would explain the failure, and Kubernetes is slow to notice one.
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

impl Tracker {
    /// Whether the next verdict depends on this one.
    pub fn is_open(&self) -> bool {
        self.verdict.condition != Condition::Fine || !self.waits.is_empty()
    }

    /// The next verdict on a target.
    pub fn judge(mut self, target: &Target, now: Millis) -> Self {
        let mut last_waits = std::mem::take(&mut self.waits);
        let mut first_own = None;
        let mut first_following = None;
        let mut follows = Vec::new();
        for check in &target.failing {
            let last_wait = last_waits.remove(&check.failure.check);
            if self.follow_check(check, last_wait, target, now) {
                first_own.get_or_insert(check);
            } else if let Backend::Down(service) = check.suspect() {
                first_following.get_or_insert(check);
                follows.push(service);
            }
        }
        // With a failure of its own, the target does not merely join the incident of a workload.
        if first_own.is_some() {
            follows.clear();
        }
        self.follows = follows;
        self.hold(first_own.is_some(), target, now);
        self.conclude(first_own.or(first_following), target, now);
        self
    }

    /// Goes on with the wait of a failing check, or begins one. Returns whether the failure is the target's own.
    fn follow_check(
        &mut self,
        check: &FailingCheck,
        last_wait: Option<Wait>,
        target: &Target,
        now: Millis,
    ) -> bool {
        let (failure, backend) = (&check.failure, &check.suspect());
        let wait = last_wait.unwrap_or(Wait { since: now, explained: None });
        let wait = self.waits.entry(failure.check.clone()).or_insert(wait);
        wait.explained = wait.explained.max(target.outage_ended);
        let is_within_grace = !failure.has_passed && now < target.starts_until;
        // Kubernetes marks only a few lost nodes a second, and may not have come to those of the backend.
        let awaits_node = target.are_nodes_being_lost
            && self.held_until.is_none()
            && failure.is_silence()
            && matches!(backend, Backend::Serving { .. })
            && (now - wait.since).abs() < MAX_BACKLOG;
        wait.is_over(failure, backend, now) && !is_within_grace && !awaits_node
    }

    /// Keeps a target that has failed by itself down until its recovery is believed.
    fn hold(&mut self, fails_by_itself: bool, target: &Target, now: Millis) {
        let last_agents = std::mem::replace(&mut self.agents, target.agents);
        if self.held_until.is_none() && !fails_by_itself {
            return;
        }
        let longest = now + target.interval + MINUTE;
        let has_other_agents = last_agents.is_some() && last_agents != target.agents;
        let until = if has_other_agents || target.agents.is_none() {
            // Reports list only failures. So an agent that has just taken a target over is as silent as after a
            // recovery.
            longest
        } else if target.failing.is_empty() {
            self.held_until.map_or(now, |until| until.min(longest))
        } else {
            now + STEADY
        };
        self.held_until = (now < until).then_some(until);
    }

    /// Replaces the verdict, in which the target counts as one pod. `cause` is the check for which it is down, if any.
    fn conclude(&mut self, cause: Option<&FailingCheck>, target: &Target, now: Millis) {
        let was_fine = self.verdict.condition == Condition::Fine;
        // The wait for what is behind it was part of the outage.
        let waited = cause.and_then(|check| self.waits.get(&check.failure.check));
        let began = waited.map_or(now, |wait| wait.since.min(now));
        let since = if was_fine { began } else { self.verdict.since };
        let pods = Tally { wanted: 1, ..Tally::default() };
        if let Some(check) = cause {
            self.verdict = Verdict {
                condition: Condition::Down,
                since,
                evidence: evidence(check),
                pods: Tally { failing: 1, ..pods },
                ..Verdict::default()
            };
        } else if self.held_until.is_some() {
            self.verdict.is_recovering = true;
            self.verdict.pods = Tally { failing: 1, ..pods };
        } else if target.is_left_out {
            let cause = "no agent probes it, because the Leases of its agents are full".into();
            let evidence = Evidence { cause, failing: 1, ..Evidence::default() };
            let condition = Condition::Degraded;
            self.verdict = Verdict { condition, since, evidence, pods, ..Verdict::default() };
        } else if target.failing.is_empty() {
            self.verdict = Verdict { pods: Tally { serving: 1, ..pods }, ..Verdict::default() };
        } else {
            // All its failures are still being waited out.
            self.verdict = Verdict { pods: Tally { starting: 1, ..pods }, ..Verdict::default() };
        }
    }
}

fn evidence(check: &FailingCheck) -> Evidence {
    let FailingCheck { failure, backend, entrance } = check;
    let dead_end = failure.dead_address().map(|address| format!("nothing answers at {address}"));
    let in_front = match entrance {
        Backend::Down(service) | Backend::DownWithoutPage(service) => {
            Some(format!("{service} in front of it is down"))
        }
        Backend::ScaledToZero(service) => Some(format!("{service} in front of it wants no pod")),
        Backend::NoEndpoints(service) => {
            Some(format!("the Service {service} in front of it has no endpoints"))
        }
        Backend::Serving { .. } | Backend::Unknown | Backend::Starting => dead_end,
    };
    let behind = match backend {
        Backend::Down(service) | Backend::DownWithoutPage(service) => {
            format!("; {service} behind it is down")
        }
        Backend::ScaledToZero(service) => format!("; {service} behind it wants no pod"),
        Backend::NoEndpoints(service) => format!("; the Service {service} has no endpoints"),
        Backend::Serving { .. } => "; pods behind it serve".to_owned(),
        Backend::Unknown | Backend::Starting => String::new(),
    };
    let mut cause = failure.describe();
    if let Some(in_front) = &in_front {
        cause.extend(["; ", in_front]);
    }
    // Targets that cannot get past the same entrance are one outage.
    let link =
        in_front.map(|words| Link { group: words.as_str().into(), summary: Some(words.into()) });
    Evidence { cause: cause + &behind, failing: 1, is_reported: true, link, ..Evidence::default() }
}
