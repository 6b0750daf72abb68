//! The transitions that a service's recorded results give with other thresholds.

use axum::Json;
use serde::{Deserialize, Serialize};
use tokio::{sync::Semaphore, task::spawn_blocking};

use rollcall_judge::ThresholdError;
use rollcall_model::{Reason, ServiceName, Status};
use rollcall_monitor::recording::{
    Entry, Input,
    replay::{self, Overrides},
};

use crate::{
    auth::{Level, Resource},
    error::{ApiError, ApiResult},
    params::Params,
    request::ApiRequest,
    state::App,
};

pub const PATH: &str = "/v1/rollcall/replay";

/// The most transitions that are listed of a run.
const MOST_LISTED: usize = 10_000;

/// Limits the copies of recordings that exist at once.
static TURNS: Semaphore = Semaphore::const_new(2);

/// Two runs over the same results.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub service: String,
    pub results: usize,
    /// When the first of them started (RFC 3339).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    /// With the thresholds that the checks had.
    pub real: Run,
    pub replayed: Run,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Run {
    pub transition_count: usize,
    /// Transitions to critical that results have caused.
    pub outages: usize,
    /// Summed over the checks.
    pub critical_seconds: f64,
    /// Of the outages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub median_detection_seconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_detection_seconds: Option<f64>,
    /// The latest, oldest first.
    pub transitions: Vec<Transition>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Transition {
    pub at: String,
    pub instance: String,
    pub check: String,
    pub from: String,
    pub to: String,
    pub reason: String,
    /// The time since the first result of the row started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detection_seconds: Option<f64>,
}

pub(super) async fn run(asked: ApiRequest) -> ApiResult<Json<Report>> {
    let ApiRequest { app, caller, params, .. } = asked;
    let service = params.get("service").unwrap_or_default().parse::<ServiceName>();
    let service = service.map_err(|error| ApiError::bad(format!("invalid `service`: {error}")))?;
    caller.require(Level::Read, Resource::Services, service.as_str())?;
    let (overrides, name) = (overrides(&params)?, service.to_string());
    let report = with_entries(&app, &service, move |mut entries| {
        entries.retain(|Entry { subject, .. }| {
            params.get("instance").is_none_or(|id| id == subject.key.instance.as_str())
                && params.get("check").is_none_or(|id| id == subject.key.check.as_str())
        });
        Ok::<_, ThresholdError>(Report {
            service: name,
            results: entries.iter().filter(|one| matches!(one.input, Input::Result(_))).count(),
            since: entries.first().map(|entry| entry.started.to_string()),
            real: Run::of(&replay::replay(&entries, Overrides::default())?),
            replayed: Run::of(&replay::replay(&entries, overrides)?),
        })
    });
    report.await?.map(Json).map_err(|error| ApiError::bad(error.to_string()))
}

fn overrides(params: &Params) -> ApiResult<Overrides> {
    let mut overrides = Overrides::default();
    for (name, text) in params.iter() {
        let threshold = match name {
            "success_before_passing" => &mut overrides.passing,
            "failures_before_warning" => &mut overrides.warning,
            "failures_before_critical" => &mut overrides.critical,
            "service" | "instance" | "check" | "token" => continue,
            _ => return Err(ApiError::bad(format!("unknown parameter {name:?}"))),
        };
        let invalid = |_| ApiError::bad(format!("`{name}` must be a number of at least 1"));
        *threshold = Some(text.parse().map_err(invalid)?);
    }
    Ok(overrides)
}

/// Works on the recording of a service, aside from the threads that answer requests.
pub(super) async fn with_entries<T: Send + 'static>(
    app: &App,
    service: &ServiceName,
    work: impl FnOnce(Vec<Entry>) -> T + Send + 'static,
) -> ApiResult<T> {
    let turn = TURNS.acquire().await;
    let entries = app.view.check_table.recorder().entries(service).ok_or_else(|| {
        let name = service.as_str();
        let text = format!("{name:?} is not recorded; add it to `recording.services`");
        ApiError::not_found(text)
    })?;
    let done = spawn_blocking(move || {
        let _turn = turn;
        work(entries)
    });
    done.await.map_err(|error| ApiError::failed(&error))
}

impl Run {
    fn of(replay: &replay::Replay<'_>) -> Self {
        let all = &replay.transitions;
        let outages = || {
            let changes = all.iter().filter(|one| one.change.from != Status::Maintenance);
            changes.filter(|one| one.change.to == Status::Critical)
        };
        let mut times: Vec<_> = outages().filter_map(|one| one.detection).collect();
        times.sort_unstable();
        let seconds = |at: usize| times.get(at).map(std::time::Duration::as_secs_f64);
        let listed = &all[all.len().saturating_sub(MOST_LISTED)..];
        Self {
            transition_count: all.len(),
            outages: outages().count(),
            critical_seconds: replay.critical_for.as_secs_f64(),
            median_detection_seconds: seconds(times.len() / 2),
            max_detection_seconds: seconds(times.len().saturating_sub(1)),
            transitions: listed.iter().map(Transition::of).collect(),
        }
    }
}

impl Transition {
    fn of(replay::Transition { entry, change, detection }: &replay::Transition<'_>) -> Self {
        let reason = match entry.input {
            Input::Result(outcome) => outcome.reason().map_or("ok", Reason::as_str),
            Input::Maintenance(_) | Input::Reinstated => "operator",
        };
        Self {
            at: entry.ended().to_string(),
            instance: entry.subject.key.instance.to_string(),
            check: entry.subject.key.check.to_string(),
            from: change.from.to_string(),
            to: change.to.to_string(),
            reason: reason.to_owned(),
            detection_seconds: detection.map(|time| time.as_secs_f64()),
        }
    }
}
