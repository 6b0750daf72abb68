//! Probes and transitions in words.

use super::{
    chart,
    format::{self, Moment},
};
use crate::{
    api::native::{Event, Probe},
    model::clock::Timestamp,
    probe::ProbeType,
};

/// A change of status with its evidence.
#[derive(Debug)]
pub(super) struct Transition {
    pub(super) at: Moment,
    pub(super) event: Event,
    /// `connection_refused · 3 in a row · 10.0.0.1:80 · took 0.20 ms`.
    pub(super) evidence: String,
}

impl Transition {
    pub(super) fn new(event: Event, protocol: Option<ProbeType>, now: Timestamp) -> Self {
        let mut parts = vec![event.reason.clone()];
        parts.extend(event.consecutive.filter(|n| *n > 1).map(|n| format!("{n} in a row")));
        if let Some(probe) = event.probe.as_ref().filter(|probe| probe.duration_seconds > 0.0) {
            parts.push(format!("took {}", format::latency(probe.duration_seconds)));
            parts.extend(facts(probe, protocol));
        }
        Self { at: Moment::parse(&event.at, now), evidence: parts.join(" · "), event }
    }
}

/// The code, the address and, if the protocol is given, the phases of a probe.
pub(super) fn facts(probe: &Probe, protocol: Option<ProbeType>) -> Vec<String> {
    let mut facts: Vec<_> = probe.code.iter().map(|code| format!("code {code}")).collect();
    facts.extend(probe.peer.clone());
    if protocol.is_some() {
        let steps = chart::waterfall(probe, protocol).into_iter();
        facts.extend(steps.map(|step| format!("{} {}", step.name, step.took)));
    }
    facts
}
