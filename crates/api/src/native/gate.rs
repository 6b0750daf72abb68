//! The release gate.
//!
//! Argo Rollouts takes any status but 2xx for a broken measurement and reads the verdict from the body.
//! Flagger posts its parameters and reads only the status, so there the verdict decides it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::{Json, extract::State, response::IntoResponse as _};
use bytes::Bytes;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use rollcall_judge::canary_analysis::{self as analysis, Decision, Group, Sample, Samples};
use rollcall_model::{
    Status,
    clock::{self, Timestamp},
};
use rollcall_monitor::recording::{Entry, Input};

use self::question::{Question, Window};
use super::replay;
use crate::{
    auth::{Caller, Level, Resource},
    error::{ApiError, ApiResult},
    params::Params,
    request::ApiRequest,
    revisions::Revision,
    state::App,
};

mod question;

pub const PATH: &str = "/v1/rollcall/gate";

/// The answer of a gate.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub verdict: Verdict,
    /// Why, in a few words.
    pub reason: String,
    pub service: String,
    /// The period that the results cover.
    pub seconds: f64,
    pub checks: Vec<Comparison>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Go,
    Inconclusive,
    Rollback,
}

/// See [`analysis::Comparison`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Comparison {
    pub check: String,
    pub canary: Figures,
    pub baseline: Figures,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_difference: Option<Test>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_ratio: Option<Test>,
}

/// See [`analysis::Figures`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Figures {
    pub instances: usize,
    pub probes: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_rate: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_seconds: Option<f64>,
}

/// See [`analysis::Test`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Test {
    pub verdict: Verdict,
    pub estimate: f64,
    pub interval: [f64; 2],
    pub tolerated: f64,
}

/// What Flagger posts, as far as it matters.
#[derive(Debug, Deserialize)]
struct Webhook {
    name: Option<String>,
    namespace: Option<String>,
    /// Differs between revisions.
    checksum: Option<String>,
    metadata: Option<BTreeMap<String, String>>,
}

pub(super) async fn ask(State(app): State<Arc<App>>, caller: Caller, params: Params) -> ApiResult {
    let question = Question::parse(params.iter());
    answer(&app, &caller, question.map_err(ApiError::bad)?).await
}

pub(super) async fn webhook(asked: ApiRequest, body: Bytes) -> ApiResult {
    let Webhook { name, namespace, checksum, metadata } = serde_json::from_slice(&body)
        .map_err(|error| ApiError::bad(format!("not the body of Flagger's webhook: {error}")))?;
    let defaults = name.as_deref().map(|name| ("service", name)).into_iter();
    let metadata = metadata.iter().flatten().map(|(name, text)| (&**name, &**text));
    let all = defaults.chain([("expect", "go")]).chain(asked.params.iter()).chain(metadata);
    let mut question = Question::parse(all).map_err(ApiError::bad)?;
    let [namespace, checksum] = [namespace, checksum].map(Option::unwrap_or_default);
    question.revision = Some(Revision::new(&namespace, question.service.as_str(), &checksum));
    answer(&asked.app, &asked.caller, question).await
}

async fn answer(app: &App, caller: &Caller, question: Question) -> ApiResult {
    caller.require(Level::Read, Resource::Services, question.service.as_str())?;
    let expect = question.expect;
    let report = match question.window {
        Window::For(time) => {
            let _place = app.places.gates.take(caller)?;
            let samples = watch(app, &question, time).await?;
            Report::of(&question, &samples, time)
        }
        Window::Last(time) => {
            let (service, revisions) = (question.service.clone(), Arc::clone(&app.revisions));
            let compare = move |all: Vec<Entry>| {
                let began = question.revision.and_then(|revision| {
                    revisions.began(revision, clock::now(), last_down(&question, &all))
                });
                look_back(&question, &all, time, began)
            };
            replay::with_entries(app, &service, compare).await?
        }
    };
    if caller.is_revoked() {
        return Err(crate::auth::Denied::revoked().into());
    }
    let is_expected = expect.is_none_or(|expect| expect == report.verdict);
    let status = if is_expected { StatusCode::OK } else { StatusCode::PRECONDITION_FAILED };
    Ok((status, Json(report)).into_response())
}

/// Gathers the results that are to come.
async fn watch(app: &App, question: &Question, time: Duration) -> ApiResult<Samples> {
    let (service, check_table) = (&question.service, &app.view.check_table);
    if !check_table.has_service(service) {
        let text = format!("this daemon has no service {:?}", service.as_str());
        return Err(ApiError::not_found(text));
    }
    let entries = check_table.watch_results(service);
    let mut entries = entries.ok_or_else(|| ApiError::too_many(Duration::from_secs(10)))?;
    let (started, mut samples) = (Instant::now(), Samples::new(time));
    let mut end = std::pin::pin!(sleep(time));
    loop {
        tokio::select! {
            () = &mut end => return Ok(samples),
            () = app.stop.cancelled() => {
                return Err(ApiError::unavailable("the daemon is stopping"));
            }
            Some(entry) = entries.recv() => {
                if let Some(group) = question.group_of(&entry.subject) {
                    add(&mut samples, group, &entry, started.elapsed());
                }
            }
        }
    }
}

/// When the canary was last probed while it was critical, as it is without pods.
fn last_down(question: &Question, entries: &[Entry]) -> Option<Timestamp> {
    let down = entries.iter().filter(|entry| entry.before.status() == Status::Critical);
    let down = down.filter(|entry| question.group_of(&entry.subject) == Some(Group::Canary));
    down.map(Entry::ended).max()
}

/// Compares the results recorded `after` a moment, from the canary's first one on.
fn look_back(
    question: &Question,
    entries: &[Entry],
    time: Duration,
    after: Option<Timestamp>,
) -> Report {
    let now = clock::now();
    let recent = entries
        .iter()
        .filter(|entry| now.since(entry.ended()) <= time && Some(entry.ended()) > after);
    let grouped: Vec<_> =
        recent.filter_map(|entry| Some((question.group_of(&entry.subject)?, entry))).collect();
    let first = grouped.iter().position(|(group, _)| *group == Group::Canary);
    let grouped = &grouped[first.unwrap_or(0)..];
    let start = grouped.first().map_or(now, |(_, entry)| entry.ended());
    let time = now.since(start);
    let mut samples = Samples::new(time);
    for (group, entry) in grouped {
        add(&mut samples, *group, entry, entry.ended().since(start));
    }
    Report::of(question, &samples, time)
}

/// Adds an entry that came so long after the start of the period.
fn add(samples: &mut Samples, group: Group, entry: &Entry, at: Duration) {
    let (key, protocol) = (&entry.subject.key, entry.subject.protocol.as_str());
    // Nothing is known of the time before the first result, or of that in which the daemon was down.
    if entry.before.streak().since_gap().is_empty() {
        samples.interrupt(group, key);
    }
    match entry.input {
        Input::Result(outcome) if entry.before.status() != Status::Maintenance => {
            samples.add(group, Sample { key, protocol, at, outcome, duration: entry.duration() });
        }
        Input::Result(_) | Input::Maintenance(_) | Input::Reinstated => {
            samples.interrupt(group, key);
        }
    }
}

impl Report {
    fn of(question: &Question, samples: &Samples, time: Duration) -> Self {
        let compared = samples.compare(question.tolerance);
        let decision = analysis::decide(&compared);
        Self {
            verdict: decision.into(),
            reason: reason(&compared, decision),
            service: question.service.to_string(),
            seconds: time.as_secs_f64(),
            checks: compared.into_iter().map(Comparison::from).collect(),
        }
    }
}

fn reason(compared: &[analysis::Comparison], decision: Decision) -> String {
    if compared.iter().all(|one| one.canary.probes == 0) {
        return "no instance that matches the canary was probed".into();
    }
    if compared.iter().all(|one| one.baseline.probes == 0) {
        return "no instance that matches only the baseline was probed".into();
    }
    let tests = compared.iter().flat_map(|one| {
        [("error rate", one.errors), ("latency", one.latency)].map(|test| (&one.check, test))
    });
    let decisive = tests.filter(|(_, (_, test))| {
        test.map_or(Decision::Inconclusive, |test| test.decision) == decision
    });
    let names: Vec<_> = decisive.map(|(check, (what, _))| format!("{what} ({check})")).collect();
    match decision {
        Decision::Go => "the canary is within the tolerances".into(),
        Decision::Inconclusive => format!("too few or too uneven results for {}", names.join(", ")),
        Decision::Rollback => format!("the canary has a higher {}", names.join(" and ")),
    }
}

impl From<Decision> for Verdict {
    fn from(decision: Decision) -> Self {
        match decision {
            Decision::Go => Self::Go,
            Decision::Inconclusive => Self::Inconclusive,
            Decision::Rollback => Self::Rollback,
        }
    }
}

impl From<analysis::Comparison> for Comparison {
    fn from(compared: analysis::Comparison) -> Self {
        let figures = |analysis::Figures { instances, probes, error_rate, latency }| Figures {
            instances,
            probes,
            error_rate,
            latency_seconds: latency,
        };
        let test = |analysis::Test { estimate, low, high, tolerated, decision }| Test {
            verdict: decision.into(),
            estimate,
            interval: [low, high],
            tolerated,
        };
        Self {
            check: compared.check,
            canary: figures(compared.canary),
            baseline: figures(compared.baseline),
            error_difference: compared.errors.map(test),
            latency_ratio: compared.latency.map(test),
        }
    }
}
