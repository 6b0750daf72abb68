//! Puts a verdict into the terms of incidents and pages, which know nothing of Kubernetes.

use arcstr::ArcStr;

use super::{Condition, Evidence, Link, Verdict};
use crate::{
    incident::{Foundation, Reliance, Role, StatedCause, StatedFailure, StatedVerdict},
    page::timing::SCHEDULED_PROBE,
    service::{Counts, Health, State},
};

impl Verdict {
    /// The verdict as a sample takes it. `is_node` says whether it is about a node.
    pub fn stated(&self, is_node: bool) -> StatedVerdict {
        let health = self.health();
        let Evidence { cause, hint, has_failed_fix, pods, is_reported, .. } = &self.evidence;
        let failure = (health.failing() > 0).then(|| StatedFailure {
            since: self.since,
            cause: StatedCause {
                text: cause.clone(),
                hint: hint.clone(),
                has_failed_fix: *has_failed_fix,
            },
            instances: pods.clone(),
            rests_on: self.rests_on(is_node),
            is_recovering: self.is_recovering,
            // kubelet probes each pod on a schedule of its own.
            may_spread: health.pages() && health.serving() > 0,
            // Agents report only failures, and cannot be asked to probe a dependency at once.
            dependency_lag: if *is_reported { SCHEDULED_PROBE } else { 0 },
            is_symptom: false,
        });
        // A pod that is starting may be about to count as failing.
        let is_serving = health.serving() > 0 && self.pods.starting == 0;
        StatedVerdict { health, is_serving, failure }
    }

    /// The health by which it is shown, and its availability is measured. That does not wait for pods to start.
    pub fn shown_health(&self) -> Health {
        let wanted = self.pods.wanted;
        if self.is_interrupted { Counts::failing_of(wanted, wanted).into() } else { self.health() }
    }

    pub(super) fn health(&self) -> Health {
        if self.condition != Condition::Fine {
            let Evidence { serving, failing, .. } = self.evidence;
            let counts = Counts::failing_of(failing, failing + serving);
            return Health::Stated { pages: self.condition == Condition::Down, counts };
        }
        if self.pods.serving > 0 {
            return Counts::failing_of(0, self.pods.serving).into();
        }
        // Without a pod that serves, it counts as one instance, whose state says why that is fine.
        let state = if self.is_scaled_to_zero {
            State::Maintenance
        } else if self.pods.wanted > 0 {
            State::Starting
        } else {
            State::Passing
        };
        Counts::of(state).into()
    }

    fn rests_on(&self, is_node: bool) -> Vec<Reliance> {
        let user = |summary: Option<ArcStr>| Role::User { summary };
        let mut all = Vec::new();
        if let Some(node) = &self.evidence.node {
            let role = if is_node { Role::Provider } else { user(None) };
            all.push(Reliance { foundation: Foundation::Node(node.clone()), role });
        }
        if is_node {
            all.push(Reliance { foundation: Foundation::Nodes, role: user(None) });
        }
        if let Some(Link { group, summary }) = &self.evidence.link {
            let role = if summary.is_some() { user(summary.clone()) } else { Role::Provider };
            all.push(Reliance { foundation: Foundation::Service(group.clone()), role });
        }
        all
    }
}
