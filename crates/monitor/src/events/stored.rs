//! An event as JSON, in the data directory and in etcd.

use std::{net::SocketAddr, time::Duration};

use serde::{Deserialize, Serialize};

use rollcall_model::{
    Answer, Cause, CheckKey, Observation, Outcome, Phase, Phases, Publication, Reason, Registered,
    Serving, Status, Transition, clock::Timestamp,
};

use super::Event;

/// A transition as stored.
#[derive(Debug, Serialize, Deserialize)]
pub struct Stored {
    sequence: u64,
    service: String,
    instance: String,
    check: String,
    from: String,
    to: String,
    at: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    operator: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    probe: Option<Probe>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    registered: Option<(String, String)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    published: Option<(String, String)>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Probe {
    consecutive: u32,
    started: i64,
    nanos: u64,
    outcome: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    http: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    grpc: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    peer: Option<SocketAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    detail: Option<Box<str>>,
    #[serde(default)]
    phases: Vec<u64>,
}

impl Stored {
    pub fn of(event: &Event) -> Self {
        let transition = &event.transition;
        let (mut operator, mut probe, mut registered, mut published) = (None, None, None, None);
        match &transition.cause {
            Cause::Probe { observation, consecutive } => {
                probe = Some(Probe::of(observation, *consecutive));
            }
            Cause::Operator { reason } => operator = Some(reason.to_string()),
            Cause::Registration { what, detail } => {
                registered = Some((what.to_string(), detail.to_string()));
            }
            Cause::Publication { what, detail } => {
                published = Some((what.to_string(), detail.to_string()));
            }
        }
        Self {
            sequence: event.sequence,
            service: transition.service.to_string(),
            instance: transition.key.instance.to_string(),
            check: transition.key.check.to_string(),
            from: transition.from.to_string(),
            to: transition.to.to_string(),
            at: transition.at.millis(),
            operator,
            probe,
            registered,
            published,
        }
    }

    /// Decodes the event; `None` if this version does not understand it.
    pub fn read(self) -> Option<Event> {
        let cause = match (self.probe, self.registered, self.published) {
            (Some(probe), ..) => probe.read()?,
            (None, Some((what, detail)), _) => {
                Cause::Registration { what: Registered::named(&what)?, detail: detail.into() }
            }
            (None, None, Some((what, detail))) => {
                Cause::Publication { what: Publication::named(&what)?, detail: detail.into() }
            }
            (None, None, None) => {
                Cause::Operator { reason: self.operator.unwrap_or_default().into() }
            }
        };
        let transition = Transition {
            service: self.service.parse().ok()?,
            key: CheckKey {
                instance: self.instance.parse().ok()?,
                check: self.check.parse().ok()?,
            },
            from: Status::named(&self.from)?,
            to: Status::named(&self.to)?,
            at: Timestamp::from_millis(self.at),
            cause,
        };
        Some(Event { sequence: self.sequence, transition })
    }
}

impl Probe {
    fn of(observation: &Observation, consecutive: u32) -> Self {
        let (outcome, reason) = match observation.outcome {
            Outcome::Success => ("success", None),
            Outcome::Warning(reason) => ("warning", Some(reason)),
            Outcome::Failure(reason) => ("failure", Some(reason)),
            Outcome::Inconclusive(reason) => ("inconclusive", Some(reason)),
        };
        let (http, grpc) = match observation.answer {
            Answer::None => (None, None),
            Answer::Http(code) => (Some(code), None),
            Answer::Grpc(serving) => (None, Some(serving.to_string())),
        };
        let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        Self {
            consecutive,
            started: observation.started.millis(),
            nanos: nanos(observation.duration),
            outcome: outcome.to_owned(),
            reason: reason.map(|reason| reason.to_string()),
            http,
            grpc,
            peer: observation.peer,
            detail: observation.detail.clone(),
            phases: Phase::ALL.iter().map(|p| nanos(observation.phases.get(*p))).collect(),
        }
    }

    fn read(self) -> Option<Cause> {
        let reason = || Reason::named(self.reason.as_deref()?);
        let mut phases = Phases::default();
        for (phase, nanos) in Phase::ALL.iter().zip(&self.phases) {
            phases.add(*phase, Duration::from_nanos(*nanos));
        }
        let outcome = match &*self.outcome {
            "success" => Outcome::Success,
            "warning" => Outcome::Warning(reason()?),
            "inconclusive" => Outcome::Inconclusive(reason()?),
            _ => Outcome::Failure(reason()?),
        };
        let (started, took) =
            (Timestamp::from_millis(self.started), Duration::from_nanos(self.nanos));
        let observation = Observation {
            phases,
            answer: match (self.http, self.grpc.as_deref()) {
                (Some(code), _) => Answer::Http(code),
                (None, Some(word)) => Serving::named(word).map_or(Answer::None, Answer::Grpc),
                (None, None) => Answer::None,
            },
            peer: self.peer,
            detail: self.detail.clone(),
            ..Observation::new(started, took, outcome)
        };
        Some(Cause::Probe { observation: Box::new(observation), consecutive: self.consecutive })
    }
}
