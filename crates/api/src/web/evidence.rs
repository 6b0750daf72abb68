//! Probes and transitions in words.

use rollcall_model::{Publication, Registered, clock::Timestamp};
use rollcall_probe::ProbeType;

use super::{
    chart,
    format::{self, Moment},
};
use crate::native::{Event, Probe};

/// A change of status with its evidence.
#[derive(Debug)]
pub(super) struct Transition {
    pub(super) at: Moment,
    pub(super) event: Event,
    /// What happened, if the event is no change of the observed status.
    pub(super) remark: Option<Remark>,
    /// `connection_refused · 3 in a row · 10.0.0.1:80 · took 0.20 ms`.
    pub(super) evidence: String,
}

/// An event about the registration, or about what consumers are told.
#[derive(Debug)]
pub(super) struct Remark {
    /// A status that has the right icon.
    pub(super) like: &'static str,
    pub(super) text: String,
}

impl Remark {
    fn of(event: &Event) -> Option<Self> {
        let (word, to) = (event.reason.as_str(), &event.to);
        let publication = Publication::named(word).map(|what| match what {
            Publication::Held => ("warning", "failure held back".to_owned()),
            Publication::Damped => ("warning", "recovery held back".to_owned()),
            Publication::Released => ("unknown", format!("published as {to}")),
            Publication::Flapping => ("warning", "began to flap".to_owned()),
            Publication::Steady => ("unknown", "ceased to flap".to_owned()),
        });
        let registration = Registered::named(word).map(|what| match what {
            Registered::Conflict => ("warning", "replaced by another owner".to_owned()),
            Registered::Expired => ("warning", "deregistered".to_owned()),
            Registered::Restored => ("unknown", "registered again".to_owned()),
        });
        publication.or(registration).map(|(like, text)| Self { like, text })
    }
}

impl Transition {
    pub(super) fn new(event: Event, protocol: Option<ProbeType>, now: Timestamp) -> Self {
        let remark = Remark::of(&event);
        // The reason of a pushed result only stands in for one.
        let is_pushed = event.probe.as_ref().is_some_and(|probe| probe.duration_seconds <= 0.0);
        let has_reason = remark.is_none() && !(is_pushed && event.detail.is_some());
        let mut parts = Vec::from_iter(has_reason.then(|| event.reason.clone()));
        parts.extend(event.consecutive.filter(|n| *n > 1).map(|n| format!("{n} in a row")));
        if let Some(probe) = event.probe.as_ref().filter(|probe| probe.duration_seconds > 0.0) {
            parts.push(format!("took {}", format::latency(probe.duration_seconds)));
            parts.extend(facts(probe, protocol));
        }
        Self { at: Moment::parse(&event.at, now), evidence: parts.join(" · "), remark, event }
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
