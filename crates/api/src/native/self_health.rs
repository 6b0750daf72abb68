//! The daemon's assessment of itself.

use std::sync::Arc;

use axum::{Json, extract::State};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use rollcall_judge::self_health::{MAX_SCORE, Report, Seen, Symptom, Taken};
use rollcall_monitor::blind_spots::Statement;

use crate::state::App;

/// The daemon's assessment of itself, updated every second.
#[derive(Debug, Serialize)]
pub(super) struct Own {
    /// From 0, which is healthy, to `max_score`.
    score: u8,
    max_score: u8,
    /// The score from which the daemon abstains.
    abstain_at: u8,
    /// Whether failures are currently ignored.
    abstaining: bool,
    /// How long they have been ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    abstaining_seconds: Option<f64>,
    /// `doubtful`, `clear` or `confirmed`.
    confidence: &'static str,
    /// What is currently wrong.
    symptoms: Vec<&'static str>,
    /// Open files of the process, as a lower bound, and their limit.
    descriptors: Use,
    /// TCP sockets in the network namespace, and the ports available for outgoing connections.
    ports: Use,
    /// The daemon's probe of itself.
    canary: Reached,
    /// Probes of targets that are configured as always available.
    anchors: Vec<Reached>,
    /// The states in which an outage could go unnoticed or untold, once they have lasted a minute.
    blind_spots: Vec<BlindSpot>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct BlindSpot {
    cause: String,
    /// `warning` for a ticket, `critical` for a page.
    severity: String,
    /// What rollcall cannot see, and what it does meanwhile.
    pub text: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
}

impl From<Statement> for BlindSpot {
    fn from(it: Statement) -> Self {
        let (cause, severity) = (it.cause.as_str().to_owned(), it.severity().to_owned());
        Self { cause, severity, text: it.summary(), detail: it.detail }
    }
}

/// How much of a resource is in use.
#[derive(Debug, Serialize)]
struct Use {
    used: u64,
    /// Omitted if unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    max: Option<u64>,
}

/// The latest result of probing the canary or an anchor.
#[derive(Debug, Serialize)]
struct Reached {
    target: String,
    /// `unknown`, `answers` or `fails`.
    state: &'static str,
    latency_seconds: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<String>,
}

pub(super) async fn show(State(app): State<Arc<App>>) -> Json<Own> {
    let blind_spots = app.view.blind_spots();
    Json(Own::of(&app.view.self_health.report(Instant::now()), blind_spots))
}

impl Own {
    fn of(report: &Report, blind_spots: Vec<Statement>) -> Self {
        Self {
            score: report.score,
            max_score: MAX_SCORE,
            abstain_at: report.abstain_at,
            abstaining: report.abstaining.is_some(),
            abstaining_seconds: report.abstaining.map(|since| since.as_secs_f64()),
            confidence: report.confidence.as_str(),
            symptoms: report.symptoms.iter().map(Symptom::as_str).collect(),
            descriptors: Use::of(report.room.descriptors),
            ports: Use::of(report.room.ports),
            canary: Reached::of(&report.canary),
            anchors: report.anchors.iter().map(Reached::of).collect(),
            blind_spots: blind_spots.into_iter().map(BlindSpot::from).collect(),
        }
    }
}

impl Use {
    fn of(taken: Taken) -> Self {
        Self { used: taken.used, max: Some(taken.most).filter(|most| *most > 0) }
    }
}

impl Reached {
    fn of(seen: &Seen) -> Self {
        Self {
            target: seen.what.to_string(),
            state: seen.sight.as_str(),
            latency_seconds: seen.took.as_secs_f64(),
            detail: seen.detail.as_ref().map(ToString::to_string),
        }
    }
}
