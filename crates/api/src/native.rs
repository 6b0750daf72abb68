//! The native JSON API: services with all their details, explanations of checks, and events.
//!
//! Its types define the wire format and are also read by our own command line; domain types are
//! deliberately not serialisable. Fields may be added, but renaming or removing one requires a new
//! path.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use axum::{
    Json,
    extract::{Path, State},
    response::{IntoResponse as _, Response},
};
use serde::{Deserialize, Serialize};

use rollcall_agent::Standing;
use rollcall_judge as judge;
use rollcall_model::{CheckKey, Outcome, Status};
use rollcall_monitor::checks::{self, InstanceView};

use super::{
    auth::{Caller, rule},
    consul,
    error::{ApiError, ApiResult},
    params::Params,
    request::ApiRequest,
    route::{Routes, get, put, put_or_post},
    state::App,
};

pub mod acknowledgement;
mod events;
mod explain;
pub mod gate;
pub mod incidents;
pub mod maintenance;
pub mod mutes;
pub mod notify;
mod probe;
pub mod replay;
pub mod report;
pub mod self_health;
mod snapshot;
pub mod status_messages;
pub mod tag_expiry;
mod workload;

pub use events::{Event, Missed};
pub(crate) use explain::page::PageExplanation;
pub use explain::{Ahead, Explanation, Holding, Observed, Published, Thresholds};
pub use explain::{Explained, service::MAX_CHECKS as MAX_EXPLAINED};
use probe::code;
pub use probe::{Attempt, Certificate, Probe, Report};
pub use workload::Workload;

/// The publication state of checks that are held back or flapping.
type Standings = HashMap<CheckKey, Standing>;

/// The path of all services.
pub const SERVICES: &str = "/v1/rollcall/services";

/// The path of the events.
pub const EVENTS: &str = "/v1/rollcall/events";

/// The path of the daemon's assessment of itself.
pub const SELF: &str = "/v1/rollcall/self";

/// The path of a backup of the registry.
pub const SNAPSHOT: &str = "/v1/rollcall/snapshot";

/// The path for registering an instance, unless its id belongs to another owner.
pub const REGISTER: &str = "/v1/rollcall/register";

/// The path prefix for explaining a check; its id follows.
pub const EXPLAIN: &str = "/v1/rollcall/explain/";

/// The path prefix for probing the target of a check now; its id follows.
pub const PROBE: &str = "/v1/rollcall/probe/";

/// The path for restoring an instance that was deregistered for being critical.
const UNDO: &str = "/v1/rollcall/undo/{*id}";

/// The path for probing a check, or all checks of an instance, at once.
const RECHECK: &str = "/v1/rollcall/recheck/{*id}";

/// A service with its instances.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Service {
    /// Its name.
    pub name: String,
    /// The best status of its instances: a service is up while one of them is.
    pub status: String,
    /// Its instances by id.
    pub instances: Vec<Instance>,
}

/// An item of the list of services.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listed {
    #[serde(flatten)]
    pub service: Service,
    /// What a hub has found of its instances.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<Workload>,
}

/// An instance with its checks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Instance {
    /// Its id.
    pub id: String,
    /// `host:port`.
    pub address: String,
    /// The worst status of its checks.
    pub status: String,
    /// Why it is in maintenance, alone or with the whole node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<String>,
    /// Its tags.
    pub tags: Vec<String>,
    /// Its metadata.
    pub meta: BTreeMap<String, String>,
    /// Its checks by id.
    pub checks: Vec<Check>,
}

/// A check of an instance with its current state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Check {
    /// Its id within the service.
    pub id: String,
    /// How it is probed, such as `http`, `tcp` or `grpc`.
    pub protocol: String,
    /// The target, such as `http://10.0.0.1:8080/healthz`.
    pub target: String,
    /// `unknown`, `passing`, `warning`, `critical` or `maintenance`.
    pub status: String,
    /// When it changed to this status (RFC 3339); absent if it has never changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    /// When the last probe started (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_probe: Option<String>,
    /// How long the last probe took.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency_seconds: Option<f64>,
    /// Why the last probe did not succeed, in one word.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Human-readable details of the last result. For a check that runs a program, its output, even
    /// on success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The code in the target's last response: an HTTP status or a gRPC serving status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// Number of consecutive failed probes up to now.
    pub consecutive_failures: u32,
    /// Whether the last result is too old to rely on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
    /// The published status, if it is held back from following the observed one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published: Option<String>,
    /// Whether the check keeps changing its status.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub flapping: bool,
    /// When the target's certificate expires (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_expiry: Option<String>,
    /// Time from one probe to the next.
    pub interval_seconds: f64,
}

/// The routes of this API.
pub(super) fn routes() -> Routes {
    Routes::new()
        .route(SERVICES, get(rule::READ_CHECKS, services))
        .route(EVENTS, get(rule::READ_CHECKS, events::list))
        .route(
            gate::PATH,
            get(rule::READ_SERVICES, gate::ask).on(
                http::Method::POST,
                rule::READ_SERVICES.changing_nothing(),
                gate::webhook,
            ),
        )
        .route(incidents::PATH, get(rule::READ_SERVICES, incidents::list))
        .route(&format!("{}/{{id}}", incidents::PATH), get(rule::READ_SERVICES, incidents::show))
        .route(&format!("{}/{{id}}/acknowledgement", incidents::PATH), acknowledgement::methods())
        .route(&format!("{}/{{id}}/notes", incidents::PATH), acknowledgement::notes())
        .route(report::PATH, get(rule::READ_SERVICES, report::show))
        .route(replay::PATH, get(rule::READ_SERVICES, replay::run))
        .route(tag_expiry::PATH, get(rule::READ_SERVICES, tag_expiry::list))
        .route(SELF, get(rule::READ_OPERATOR, self_health::show))
        .route(SNAPSHOT, get(rule::ADMIN, snapshot::save))
        .route(REGISTER, put(rule::WRITE_SERVICES, consul::register::owned))
        .route(&format!("{EXPLAIN}{{*id}}"), get(rule::READ_CHECKS, explain::explain))
        .route(&format!("{PROBE}{{*id}}"), put_or_post(rule::PROBE.changing_nothing(), probe::now))
        .route(UNDO, put(rule::WRITE_SERVICES.logged(), consul::register::undo))
        .route(RECHECK, put(rule::PROBE, recheck))
        .merge(maintenance::routes())
        .merge(mutes::routes())
        .merge(notify::routes())
        .merge(status_messages::routes())
}

/// Probes checks at once, outside their schedule; the results count as usual. Answers with the
/// names of these checks.
async fn recheck(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<Json<Vec<String>>> {
    let found = explain::find::to_probe(&asked.app.view, &asked.caller, &id)?;
    let mut rechecked = Vec::new();
    for check in found {
        if asked.app.view.check_table.recheck(&check.key()).await {
            rechecked.push(check.key().to_string());
        }
    }
    if rechecked.is_empty() {
        return Err(ApiError::bad(format!(
            "{id:?} cannot be probed: its results are reported to rollcall"
        )));
    }
    Ok(Json(rechecked))
}

async fn services(State(app): State<Arc<App>>, caller: Caller, params: Params) -> Response {
    let mut listed = match params.get("service") {
        Some(name) => app.view.check_table.service(name),
        None => app.view.check_table.list(),
    };
    listed.retain(|InstanceView { instance, .. }| {
        caller.reads_observed(&app.view, instance.service.as_str(), instance.id.as_str())
    });
    let services =
        group(&listed, &app.view.agent.publisher.standings()).into_iter().map(|service| {
            let find = |it: &Instance| Workload::find(&app.view, &service.name, &it.id);
            Listed { workloads: service.instances.iter().filter_map(find).collect(), service }
        });
    let services: Vec<_> = services.collect();
    app.view.agent.flushed().await;
    Json(services).into_response()
}

/// Groups instances by service. They must be sorted by service.
fn group(listed: &[InstanceView], standings: &Standings) -> Vec<Service> {
    let same = |a: &InstanceView, b: &InstanceView| a.instance.service == b.instance.service;
    listed
        .chunk_by(same)
        .map(|group| Service {
            name: group[0].instance.service.to_string(),
            status: best(group).to_string(),
            instances: group.iter().map(|listed| Instance::of(listed, standings)).collect(),
        })
        .collect()
}

/// The status of a service: passing or warning if an instance is, else unknown if none has a
/// verdict yet, else the worst.
fn best(group: &[InstanceView]) -> Status {
    let statuses = || group.iter().map(InstanceView::status);
    [Status::Passing, Status::Warning]
        .into_iter()
        .find(|wanted| statuses().any(|status| status == *wanted))
        .unwrap_or_else(|| judge::worst(statuses()))
}

impl Instance {
    fn of(listed: &InstanceView, standings: &Standings) -> Self {
        let instance = &listed.instance;
        Self {
            id: instance.id.to_string(),
            address: instance.endpoint.to_string(),
            status: listed.status().to_string(),
            maintenance: listed.maintenance.as_ref().map(ToString::to_string),
            tags: instance.tags.iter().map(ToString::to_string).collect(),
            meta: instance.meta.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect(),
            checks: listed.checks.iter().map(|check| Check::of(check, standings)).collect(),
        }
    }
}

impl Check {
    fn of(check: &checks::Check, standings: &Standings) -> Self {
        let stats = check.slot.read();
        let standing = standings.get(&check.key());
        Self {
            id: check.definition.id.to_string(),
            protocol: check.definition.probe.probe_type().to_string(),
            target: check.target.url(),
            status: stats.status.to_string(),
            since: stats.changed.map(|at| at.to_string()),
            last_probe: stats.last_started.map(|at| at.to_string()),
            latency_seconds: stats.last_started.map(|_| stats.last_duration.as_secs_f64()),
            reason: stats.last_outcome.and_then(Outcome::reason).map(|reason| reason.to_string()),
            detail: stats.detail.map(Into::into),
            code: code(stats.answer),
            consecutive_failures: stats.streak.failures(),
            stale: stats.stale,
            published: standing
                .filter(|standing| standing.held.is_some())
                .map(|standing| standing.published.to_string()),
            flapping: standing.is_some_and(|standing| standing.is_flapping),
            certificate_expiry: stats.certificate_expiry.map(|at| at.to_string()),
            interval_seconds: check.definition.schedule.interval.as_secs_f64(),
        }
    }
}
