//! Explains a check: everything known about it, in one response.
//!
//! The observed state comes from the check's slot, the published one from the store, the history
//! from the event log, and what would change the verdict from the judge itself. Whatever keeps a
//! status from following the probes reports this in [`holding`].

use axum::{Json, extract::Path};
use serde::{Deserialize, Serialize};

use rollcall_judge::{Machine, Maintenance, Step};
use rollcall_model::{
    Reason,
    clock::{self, Timestamp},
};
use rollcall_monitor::{checks, state::Stats};
use rollcall_store::row;

use super::{
    Event, Workload,
    probe::{Attempt, code},
};
use crate::{auth::Resource, error::ApiResult, request::ApiRequest, view::DaemonView};

pub(super) mod find;
mod holding;
pub(super) mod page;
pub(super) mod service;
mod shared;

pub use holding::Holding;

/// Maximum number of transitions shown per check.
const MAX_TRANSITIONS: usize = 10;

/// Everything known about a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Explanation {
    /// `instance:check`.
    pub id: String,
    /// The id in the Consul API, if it is different.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consul_id: Option<String>,
    /// The service.
    pub service: String,
    /// The instance.
    pub instance: String,
    /// The check.
    pub check: String,
    /// How it is probed, such as `http`, `tcp` or `grpc`.
    pub protocol: String,
    /// The target, such as `http://10.0.0.1:8080/healthz`.
    pub target: String,
    /// Time from one probe to the next.
    pub interval_seconds: f64,
    /// The longest a probe may take.
    pub timeout_seconds: f64,
    /// What this daemon observes.
    pub observed: Observed,
    /// What is published to consumers; absent if nothing is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published: Option<Published>,
    /// How many consecutive results change the verdict.
    pub thresholds: Thresholds,
    /// The verdicts that further results would lead to, in the order in which they would be
    /// reached.
    pub ahead: Vec<Ahead>,
    /// When the next probe starts (RFC 3339), if one is planned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_probe: Option<String>,
    /// Time until the next probe; zero if it is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_probe_seconds: Option<f64>,
    /// Why it starts then: `schedule`, `back_off`, `confirm`, `asked`, `tripwire` or `operator`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_probe_reason: Option<String>,
    /// What keeps the published status from following the probes, or makes it doubtful.
    pub holding: Vec<Holding>,
    /// The last probes, oldest first.
    pub attempts: Vec<Attempt>,
    /// The last changes of status, oldest first.
    pub transitions: Vec<Event>,
}

/// An item of the response.
#[derive(Debug, Serialize, Deserialize)]
pub struct Explained {
    #[serde(flatten)]
    pub check: Explanation,
    /// That of its service, if the service was asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<page::PageExplanation>,
    /// What a hub has found of its instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<Workload>,
}

/// The observed state of a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Observed {
    /// `unknown`, `passing`, `warning`, `critical` or `maintenance`.
    pub status: String,
    /// When it changed to this status (RFC 3339); absent if it has never changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    /// The verdict of the probes alone.
    pub verdict: String,
    /// Number of consecutive successes up to now.
    pub consecutive_successes: u32,
    /// Number of consecutive failures up to now.
    pub consecutive_failures: u32,
    /// Why the last probe did not succeed, in one word.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Human-readable details of the last result, in full.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The code in the target's last response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// When the certificate presented in the last probe expires (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_expiry: Option<String>,
    /// Whether the last result is too old to rely on.
    pub stale: bool,
    /// Finished probes since the daemon started.
    pub probes: u64,
    /// Number of these probes that failed.
    pub failures: u64,
    /// Number of these probes that were inconclusive, because of a fault on our side.
    pub inconclusive: u64,
    /// How often the status has changed.
    pub changes: u32,
}

/// The published state of a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Published {
    /// `passing`, `warning` or `critical`.
    pub status: String,
    /// Since when (RFC 3339).
    pub since: String,
    /// Whether any result has affected the status. If not, it is the one from the registration.
    pub judged: bool,
    /// The output published with the status.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
}

/// How many consecutive results change the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Thresholds {
    /// Consecutive successes before the verdict is passing.
    pub success_before_passing: u32,
    /// Consecutive failures before the verdict is warning.
    pub failures_before_warning: u32,
    /// Consecutive failures before the verdict is critical.
    pub failures_before_critical: u32,
}

/// A verdict that further results would lead to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ahead {
    /// The verdict.
    pub status: String,
    /// What leads to it: `failure` or `success`.
    pub result: String,
    /// How many more of them are needed in a row.
    pub more: u32,
}

/// `GET /v1/rollcall/explain/:id`: explains the check with this id, or the checks of an instance or of a
/// service.
pub(super) async fn explain(
    Path(id): Path<String>,
    asked: ApiRequest,
) -> ApiResult<Json<Vec<Explained>>> {
    let ApiRequest { app, caller, .. } = asked;
    let page = page::PageExplanation::of(&app.view, &id, |it| caller.reads(Resource::Services, it));
    let item = |check: Explanation| Explained {
        page: page.clone().filter(|_| check.service == id),
        workload: Workload::find(&app.view, &check.service, &check.instance),
        check,
    };
    let answer = |all: Vec<Explanation>| Json(all.into_iter().map(item).collect());
    if let Some(explained) = shared::elsewhere(&app.view, &caller, &id)? {
        return Ok(answer(explained));
    }
    let now = clock::now();
    let explained = match find::checks(&app.view, &caller, &id) {
        Ok(found) => found.iter().map(|check| Explanation::of(&app.view, check, now)).collect(),
        Err(error) => service::explain(&app.view, &caller, &id, now).ok_or(error)?,
    };
    app.view.agent.flushed().await;
    Ok(answer(explained))
}

/// A check with its state at one moment.
struct Case<'a> {
    view: &'a DaemonView,
    check: &'a checks::Check,
    stats: Stats,
    row: Option<row::Check>,
    now: Timestamp,
}

impl Case<'_> {
    /// The judge's state. Maintenance only hides it; results are still counted underneath.
    const fn machine(&self) -> Machine {
        Machine::restore(self.stats.verdict, self.stats.streak, Maintenance::Off)
    }
}

impl Explanation {
    pub(crate) fn of(view: &DaemonView, check: &checks::Check, now: Timestamp) -> Self {
        let stats = check.slot.read();
        let row = match view.shared.as_deref().filter(|_| check.slot.is_shared()) {
            Some(shared) => shared.row_of(check).map(|(row, _)| row),
            None => view.store.read().check(view.agent.node(), &check.public_id()),
        };
        let case = Case { view, check, stats, row, now };
        let (stats, schedule) = (&case.stats, &check.definition.schedule);
        let next = stats.next_run.filter(|_| check.definition.probe.probe_type().is_probed());
        Self {
            id: check.key().to_string(),
            consul_id: check.consul_id().map(String::from),
            service: check.service.to_string(),
            instance: check.instance.to_string(),
            check: check.definition.id.to_string(),
            protocol: check.definition.probe.probe_type().to_string(),
            target: check.target.url(),
            interval_seconds: schedule.interval.as_secs_f64(),
            timeout_seconds: schedule.timeout.as_secs_f64(),
            observed: Observed::of(stats),
            published: case.row.as_ref().map(Published::of),
            thresholds: Thresholds::of(&check.definition.thresholds),
            ahead: ahead(&case),
            next_probe: next.map(|at| at.to_string()),
            next_probe_seconds: next.map(|at| at.since(now).as_secs_f64()),
            next_probe_reason: next.map(|_| stats.next_turn.to_string()),
            holding: [shared::votes(view, case.row.as_ref()), holding::all(&case)].concat(),
            attempts: check.slot.attempts().iter().map(Attempt::of).collect(),
            transitions: transitions(&case),
        }
    }
}

fn ahead(case: &Case<'_>) -> Vec<Ahead> {
    let ahead = case.machine().ahead(&case.check.definition.thresholds);
    ahead.into_iter().map(Ahead::of).collect()
}

fn transitions(case: &Case<'_>) -> Vec<Event> {
    let latest = case.view.events.latest_of(&case.check.key(), MAX_TRANSITIONS);
    latest.iter().map(|event| Event::of(event)).collect()
}

impl Observed {
    fn of(stats: &Stats) -> Self {
        let reason = stats.last_outcome.and_then(rollcall_model::Outcome::reason);
        Self {
            status: stats.status.to_string(),
            since: stats.changed.map(|at| at.to_string()),
            verdict: stats.verdict.to_string(),
            consecutive_successes: stats.streak.successes(),
            consecutive_failures: stats.streak.failures(),
            reason: reason.map(Reason::as_str).map(str::to_owned),
            detail: stats.detail.as_deref().map(str::to_owned),
            code: code(stats.answer),
            certificate_expiry: stats.certificate_expiry.map(|at| at.to_string()),
            stale: stats.stale,
            probes: stats.probes,
            failures: stats.failures,
            inconclusive: stats.inconclusive,
            changes: stats.changes,
        }
    }
}

impl Published {
    fn of(row: &row::Check) -> Self {
        Self {
            status: row.status().to_owned(),
            since: row.since().to_string(),
            judged: row.judged,
            output: row.output.to_string(),
        }
    }
}

impl Thresholds {
    const fn of(thresholds: &rollcall_judge::Thresholds) -> Self {
        Self {
            success_before_passing: thresholds.success_before_passing(),
            failures_before_warning: thresholds.failures_before_warning(),
            failures_before_critical: thresholds.failures_before_critical(),
        }
    }
}

impl Ahead {
    fn of(step: Step) -> Self {
        Self { status: step.to.to_string(), result: step.turn.to_string(), more: step.more }
    }
}
