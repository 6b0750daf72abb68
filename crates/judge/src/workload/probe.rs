//! What an agent has reported of a check, and how far it is believed.

use std::net::SocketAddr;

use arcstr::ArcStr;

use rollcall_model::{Millis, Reason};

use super::{pod::Readiness, timing::MINUTE};
use crate::{
    quote::quoted,
    reason::{is_response, with_reason},
};

/// How long an agent may hold back the news of a recovery.
pub(super) const REPORT_DELAY: Millis = 10_000;

/// How long it takes to confirm a failure, and to pass it on.
pub(super) const CONFIRMATION: Millis = 5000;

/// What a check is to kubelet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    /// The check decides whether the container is ready.
    Readiness,
    /// The container is restarted if it fails.
    Liveness,
    /// Nothing: kubelet does not make this probe.
    #[default]
    Other,
}

/// A critical check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Failure {
    /// For kubelet's probes, the name of the container.
    pub check: ArcStr,
    pub role: Role,
    pub interval: Millis,
    pub since: Millis,
    pub reason: Option<Reason>,
    /// The status of an HTTP response.
    pub code: Option<u16>,
    /// Whether it has ever passed for this agent.
    pub has_passed: bool,
    /// The names of the components that the response calls failing, separated by commas.
    pub components: ArcStr,
    /// Where the host of an Ingress or a route has led.
    pub address: Option<SocketAddr>,
}

/// Whether a network policy could cause this failure.
pub const fn is_unconnected(reason: Reason) -> bool {
    matches!(reason, Reason::ConnectionRefused | Reason::TimeoutConnect | Reason::Unreachable)
}

impl Failure {
    fn has_responded(&self) -> bool {
        self.reason.is_some_and(is_response)
    }

    /// Whether a request to a pod on a dead node would fail so, directly or through a proxy.
    pub(super) const fn is_silence(&self) -> bool {
        use Reason::{TimeoutConnect, TimeoutResponse, Unreachable};
        matches!(self.reason, Some(TimeoutConnect | TimeoutResponse | Unreachable))
            || matches!(self.code, Some(502 | 504))
    }

    /// Whether a proxy that has ceased to work would cause it, also behind a load balancer.
    pub(super) fn may_be_proxys(&self) -> bool {
        !self.has_responded() || matches!(self.code, Some(502..=504))
    }

    /// Its address, if no connection could be made there.
    pub(super) fn dead_address(&self) -> Option<SocketAddr> {
        self.address.filter(|_| self.reason.is_some_and(is_unconnected))
    }

    /// The failure that says most of a pod, among those that are believed.
    ///
    /// kubelet gets through where a network policy, a mesh or a list of allowed addresses stops an agent. So if one of
    /// kubelet's own probes gets no response, failures without a response count only once kubelet agrees.
    pub fn of_pod(all: &[Self], readiness: Readiness) -> Option<&Self> {
        let believed = all.iter().filter(|failure| failure.is_believed(all, readiness));
        believed.min_by_key(|failure| (!failure.has_responded(), failure.since))
    }

    /// Whether it is the pod's failure, rather than a sign that the agent is kept out. `all` are those of the pod.
    fn is_believed(&self, all: &[Self], readiness: Readiness) -> bool {
        // A copy of kubelet's probe that has never passed may never get through.
        if self.role != Role::Other && !self.has_passed {
            return false;
        }
        if self.has_responded() {
            return true;
        }
        let mut stopped = all.iter().filter(|other| other.may_be_stopped(readiness));
        // What has always stopped one probe does not explain the failure of another that has passed.
        !stopped.any(|other| other.has_passed || !self.has_passed)
    }

    /// Whether it is one of kubelet's probes, and gets no response although kubelet seems to. kubelet agrees with a
    /// failure by calling the pod unready soon after that began.
    fn may_be_stopped(&self, readiness: Readiness) -> bool {
        let kubelet_agrees = match readiness {
            Readiness::Lost { since } => since - self.since <= MINUTE,
            Readiness::Never | Readiness::Ready { .. } => false,
        };
        self.role != Role::Other && !self.has_responded() && !kubelet_agrees
    }

    /// Whether a further probe has yet to show that it lasts: the pod has become ready since, or may only have
    /// paused, or its container may have ended without kubelet's having said so yet.
    pub(super) fn is_in_doubt(&self, ready_since: Millis, now: Millis) -> bool {
        (self.since <= ready_since || !self.has_responded())
            && now - self.since.max(ready_since) < self.interval + REPORT_DELAY
    }

    pub(super) fn describe(&self) -> String {
        let Self { check, role, reason, code, components, .. } = self;
        let mut how = match (reason, code) {
            (Some(Reason::Status), Some(code)) => format!(" with status {code}"),
            _ => with_reason(*reason),
        };
        if !components.is_empty() {
            how.extend([", and reports a failing component", &quoted(components)]);
        }
        match role {
            Role::Readiness => format!("the readiness probe of container {check} fails{how}"),
            Role::Liveness => format!("the liveness probe of container {check} fails{how}"),
            Role::Other => format!("the check {check} fails{how}"),
        }
    }
}
