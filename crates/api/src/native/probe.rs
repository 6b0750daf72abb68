//! Probe results in the wire format, and probes on request.

use std::{collections::BTreeMap, time::Duration};

use axum::{Json, extract::Path};
use serde::{Deserialize, Serialize};

use rollcall_model::{self as model, Answer, Observation, Outcome, Phase, Reason};
use rollcall_probe::Target;

use super::explain::find;
use crate::{
    error::{ApiError, ApiResult},
    on_demand::Busy,
    request::ApiRequest,
};

/// One probe.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Probe {
    /// When it started (RFC 3339).
    pub started: String,
    /// Time from its start to its outcome.
    pub duration_seconds: f64,
    /// The address that was probed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The code in the target's response: an HTTP status or a gRPC serving status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// How long each phase took, in seconds.
    pub phases: BTreeMap<String, f64>,
    /// When the target's certificate expires (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_expiry: Option<String>,
    /// Further details of the target's certificate, even if it was rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<Certificate>,
}

/// Details of a certificate other than its expiry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// Its subject, such as `CN=shop.example`.
    pub subject: String,
    /// Who signed it.
    pub issuer: String,
    /// Whether it is valid for the requested name.
    pub is_for_name: bool,
    /// When it becomes valid (RFC 3339).
    pub start: String,
    /// The earliest expiry on the certificate's path to an authority (RFC 3339).
    pub chain_expiry: String,
}

/// A probe and its outcome.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Attempt {
    /// `success`, `warning`, `failure` or `inconclusive`.
    pub outcome: String,
    /// Why it was not a plain success, in one word.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Human-readable details.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// How long after this probe the target wants to be probed again, if it said so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ask_again_seconds: Option<f64>,
    /// Timing and other details of the probe.
    #[serde(flatten)]
    pub probe: Probe,
}

/// The result of a probe on request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The target, such as `http://10.0.0.1:8080/healthz`.
    pub target: String,
    /// How it was probed: `http`, `tcp`, `grpc`, `udp`, `h2ping` or `exec`.
    pub protocol: String,
    /// The probe and its outcome.
    #[serde(flatten)]
    pub attempt: Attempt,
}

/// How long clients are told to wait when too many probes are in flight.
const BUSY: Duration = Duration::from_secs(1);

/// Most checks that an error offers to choose from.
const MAX_NAMED: usize = 20;

/// `PUT /v1/rollcall/probe/:id`: probes the target of a check once, as the check defines it and
/// from this daemon. The result is not recorded.
pub(super) async fn now(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<Json<Report>> {
    let found = find::to_probe(&asked.app.view, &asked.caller, &id)?;
    let [check] = &found[..] else {
        let ids: Vec<_> = found.iter().map(|check| check.key().to_string()).collect();
        let named = ids[..ids.len().min(MAX_NAMED)].join(", ");
        let text = format!("{id:?} has {} checks; choose one of them: {named}", ids.len());
        return Err(ApiError::bad(text));
    };
    let protocol = check.definition.probe.probe_type();
    if !protocol.is_probed() {
        let text = format!(
            "{} cannot be probed: results of {protocol} checks are reported to the daemon",
            check.key()
        );
        return Err(ApiError::bad(text));
    }
    let _place = asked.app.places.probes.take(&asked.caller)?;
    let probed =
        asked.app.view.on_demand.ask(&check.target, check.definition.schedule.timeout).await;
    let observation = probed.map_err(|Busy| ApiError::too_many(BUSY))?;
    Ok(Json(Report::of(&check.target, &observation)))
}

impl Probe {
    /// Converts an observation to the wire format. Phases that did not happen are left out.
    pub fn of(observation: &Observation) -> Self {
        let spent = Phase::ALL.iter().map(|phase| (phase, observation.phases.get(*phase)));
        Self {
            started: observation.started.to_string(),
            duration_seconds: observation.duration.as_secs_f64(),
            peer: observation.peer.map(|peer| peer.to_string()),
            code: code(observation.answer),
            phases: spent
                .filter(|(_, time)| !time.is_zero())
                .map(|(phase, time)| (phase.to_string(), time.as_secs_f64()))
                .collect(),
            certificate_expiry: observation.certificate_expiry().map(|at| at.to_string()),
            certificate: observation.certificate.as_deref().map(Certificate::of),
        }
    }
}

impl Certificate {
    fn of(stats: &model::Certificate) -> Self {
        Self {
            subject: stats.subject.to_string(),
            issuer: stats.issuer.to_string(),
            is_for_name: stats.is_for_name,
            start: stats.start.to_string(),
            chain_expiry: stats.chain_expiry.to_string(),
        }
    }
}

impl Attempt {
    /// Converts an observation, including its outcome, to the wire format.
    pub fn of(observation: &Observation) -> Self {
        Self {
            outcome: word(observation.outcome).to_owned(),
            reason: observation.outcome.reason().map(Reason::as_str).map(str::to_owned),
            detail: observation.detail.as_deref().map(str::to_owned),
            ask_again_seconds: observation.ask_again.map(|wait| wait.as_secs_f64()),
            probe: Probe::of(observation),
        }
    }
}

impl Report {
    /// Reports what a probe of a target has found.
    pub fn of(target: &Target, observation: &Observation) -> Self {
        Self {
            target: target.url(),
            protocol: target.probe_type().to_string(),
            attempt: Attempt::of(observation),
        }
    }
}

/// The word for an outcome.
const fn word(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Success => "success",
        Outcome::Warning(_) => "warning",
        Outcome::Failure(_) => "failure",
        Outcome::Inconclusive(_) => "inconclusive",
    }
}

/// The code in the target's response, if there is one.
pub(super) fn code(answer: Answer) -> Option<String> {
    match answer {
        Answer::None => None,
        Answer::Http(code) => Some(code.to_string()),
        Answer::Grpc(serving) => Some(serving.to_string()),
    }
}
