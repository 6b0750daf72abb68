//! The router of the HTTP API, and the daemon's own routes: health, readiness, reload and metrics.

use std::sync::Arc;

use axum::{
    Extension, Router,
    extract::State,
    response::{IntoResponse as _, Redirect, Response},
};
use http::{HeaderMap, Uri};
use tokio_util::sync::CancellationToken;

use rollcall_monitor::hub::{Hub, Role};
use rollcall_runtime::build;

use super::{
    auth::{
        Caller,
        rule::{ANY_ROLE, OPERATE, PUBLIC, READ_METRICS},
    },
    blackbox::{self, config::Listener},
    consul,
    error::{ApiError, ApiResult},
    exposition, heartbeat,
    limits::Limits,
    middleware, native,
    params::Params,
    request::ApiRequest,
    route::{Routes, get, put_or_post},
    state::App,
    view::{DaemonView, Readiness},
    web,
};

/// The whole HTTP API.
pub fn router(view: DaemonView, limits: &Limits, stop: CancellationToken) -> Router {
    let (routes, rules) = routes().into_parts();
    let app = Arc::new(App::new(view, rules, limits, stop));
    middleware::around(routes.fallback(unknown), &app).with_state(app)
}

/// All routes of the HTTP API.
pub(super) fn routes() -> Routes {
    monitoring_routes()
        .route("/", get(ANY_ROLE, index))
        .route("/-/reload", put_or_post(OPERATE, reload))
        .merge(blackbox::routes(Listener::Http))
        .merge(heartbeat::routes())
        .merge(native::routes())
        .merge(consul::routes())
        .merge(web::routes())
}

/// What `listen.metrics` serves.
pub fn monitoring_router(view: DaemonView, limits: &Limits, stop: CancellationToken) -> Router {
    let (routes, rules) =
        monitoring_routes().merge(blackbox::routes(Listener::Metrics)).into_parts();
    let app = Arc::new(App::new(view, rules, limits, stop));
    middleware::around(routes.fallback(not_monitoring), &app).with_state(app)
}

/// Leads from `/ui/` to the status page, if there is one; otherwise names what `listen.metrics` serves.
async fn not_monitoring(State(app): State<Arc<App>>, uri: Uri) -> Response {
    let has_page = app.view.services.status_page.page().config.is_enabled();
    match uri.path() {
        "/ui" if has_page => Redirect::to("ui/status/").into_response(),
        "/ui/" if has_page => Redirect::to("status/").into_response(),
        _ => {
            let has_probe =
                app.view.reload.blackbox.load().settings.listeners.contains(&Listener::Metrics);
            let page = if has_page { "the status page at /ui/status/, " } else { "" };
            let probe = if has_probe { "/probe, " } else { "" };
            let text =
                format!("this port serves only {page}{probe}/metrics, /-/healthy and /-/ready\n");
            ApiError::not_found(text).into_response()
        }
    }
}

/// What `heartbeat_listen` serves.
pub fn heartbeat_router(view: DaemonView, limits: &Limits, stop: CancellationToken) -> Router {
    let (routes, rules) = heartbeat::routes().into_parts();
    let app = Arc::new(App::new(view, rules, limits, stop));
    let text = "this port serves only /heartbeat/NAME/TOKEN\n";
    let routes = routes.fallback(async move || ApiError::not_found(text));
    middleware::around(routes, &app).with_state(app)
}

/// What `web_listen` serves. While access control is off, its callers may only read.
pub fn web_router(view: DaemonView, limits: &Limits, stop: CancellationToken) -> Router {
    let pages = web::routes().merge(web::public_routes());
    let pages = pages.route("/", get(PUBLIC, async || Redirect::to("ui/")));
    let (routes, rules) = pages.merge(health_routes()).into_parts();
    let app = Arc::new(App::new(view, rules, limits, stop));
    let text = "this port serves only the web page at /ui/, /-/healthy and /-/ready\n";
    let routes = routes.fallback(async move || ApiError::not_found(text));
    // Access control replaces this caller with the one that it identifies.
    middleware::around(routes, &app).layer(Extension(Caller::reader())).with_state(app)
}

/// The routes that change nothing and show nothing but metrics and the status page.
fn monitoring_routes() -> Routes {
    health_routes().route("/metrics", get(READ_METRICS, metrics)).merge(web::public_routes())
}

/// What kubelet and load balancers ask.
fn health_routes() -> Routes {
    Routes::new()
        .route("/-/healthy", get(PUBLIC, async || "rollcall is alive\n"))
        .route("/-/ready", get(PUBLIC, ready))
}

/// Redirects to the path without repeated slashes and dot segments, as Consul does: some clients add
/// a slash to an address that already ends with one.
async fn unknown(caller: Caller, uri: Uri) -> Response {
    let clean = cleaned(uri.path());
    if clean != uri.path() {
        // A token that grants something is never sent back.
        let is_secret = |pair: &str| caller.is_checked() && Params::parse(Some(pair)).has("token");
        let pairs = uri.query().into_iter().flat_map(|query| query.split('&'));
        let pairs: Vec<_> = pairs.filter(|pair| !is_secret(pair)).collect();
        let query = if pairs.is_empty() { String::new() } else { format!("?{}", pairs.join("&")) };
        return Redirect::temporary(&(clean + &query)).into_response();
    }
    let text = "no such endpoint; GET / lists them\n";
    ApiError::not_found(text).into_response()
}

fn cleaned(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    let end = if path.ends_with('/') && !parts.is_empty() { "/" } else { "" };
    format!("/{}{end}", parts.join("/"))
}

async fn index(State(app): State<Arc<App>>, headers: HeaderMap) -> Response {
    const PATHS: &[(&str, &str)] = &[
        ("/metrics", "metrics in Prometheus format"),
        ("/-/healthy", "liveness: 200 while the daemon is running"),
        ("/-/ready", "readiness: 200 if ready, otherwise 503"),
        ("/-/reload", "PUT or POST: reload the configuration"),
        (native::SERVICES, "all services, instances and checks"),
        ("/v1/rollcall/explain/ID", "why a check or an instance has its status"),
        ("/v1/rollcall/probe/ID", "PUT or POST: probe a target now, without affecting its status"),
        (native::EVENTS, "recent status changes; live with Accept: text/event-stream"),
        (native::incidents::PATH, "outages and their causes; ?open, ?service="),
        (native::SELF, "the daemon's own health: score, symptoms, resources, anchors"),
        (native::SNAPSHOT, "a backup of the registry, for `rollcall snapshot restore`"),
        (native::gate::PATH, "compares a canary with its baseline; POST: Flagger's webhook"),
        (native::replay::PATH, "recorded results of ?service= with other thresholds"),
        (native::tag_expiry::PATH, "tags and metadata that expire"),
        (native::maintenance::PATH, "what is in maintenance, and until when"),
        (native::status_messages::PATH, "the messages of the status page; POST: write one"),
        ("/v1/rollcall/sd", "instances as targets for Prometheus; ?service=, ?tag=, ?health="),
        ("/v1/health/service/NAME", "instances of a service; ?passing: only healthy ones"),
        ("/v1/health/checks/NAME", "checks of a service"),
        ("/v1/health/node/NODE", "checks of a node"),
        ("/v1/health/state/STATE", "checks by status: any, passing, warning, critical"),
        ("/v1/catalog/services", "names and tags of all services"),
        ("/v1/catalog/service/NAME", "instances of a service, without checks"),
        ("/v1/catalog/nodes", "all nodes"),
        ("/v1/catalog/node/NODE", "a node and its service instances"),
        ("/v1/catalog/register", "PUT: register an external node, service or check"),
        ("/v1/catalog/deregister", "PUT: deregister an external node, service or check"),
        ("/v1/agent/service/register", "PUT: register an instance with its checks"),
        ("/v1/agent/service/deregister/ID", "PUT: deregister an instance"),
        ("/v1/agent/check/register", "PUT: register a check"),
        ("/v1/agent/check/pass/ID", "PUT: report a TTL result; likewise warn/ID and fail/ID"),
        ("/v1/agent/checks", "checks registered with this agent"),
        ("/v1/agent/services", "instances registered with this agent"),
        ("/v1/agent/service/ID", "one instance"),
        ("/v1/agent/health/service/id/ID", "instance health as HTTP status: 200, 429, 503"),
        ("/v1/agent/self", "configuration and identity of this agent"),
        ("/v1/agent/members", "the daemons of the cluster"),
        ("/v1/agent/maintenance", "PUT ?enable=true|false&reason=: maintenance of the node"),
        ("/v1/agent/service/maintenance/ID", "PUT, likewise: maintenance of an instance"),
        ("/v1/kv/KEY", "GET, PUT, DELETE: key-value store; ?recurse, ?keys, ?cas=, ?acquire="),
        ("/v1/session/create", "PUT: create a session for locks; also renew/ID, destroy/ID"),
        ("/v1/txn", "PUT: several operations in one transaction"),
        ("/v1/event/list", "recent user events; PUT /v1/event/fire/NAME fires one"),
        ("/v1/agent/leave", "PUT: stop the daemon"),
        ("/v1/status/leader", "address of the leader, which is this node"),
    ];
    if let Some(page) = web::for_browser(&headers) {
        return page.into_response();
    }
    let DaemonView { node_name, started, .. } = &app.view;
    let head = format!("rollcall {} on {node_name}, up since {started}\n\n", build::VERSION);
    let lines = PATHS.iter().map(|(path, meaning)| format!("{path:<32} {meaning}\n"));
    (head + &lines.collect::<String>()).into_response()
}

async fn ready(State(app): State<Arc<App>>) -> Response {
    let unready = |text| ApiError::unavailable(text).into_response();
    let readiness = *app.view.readiness.borrow();
    let hub = app.view.hub().unwrap_or_default();
    if let Some(why) = hub.obstacle() {
        return ApiError::unavailable(format!("{why}\n")).into_response();
    }
    match readiness {
        Readiness::Ready => match app.view.cluster_obstacle() {
            Some(why) => ApiError::unavailable(format!("{why}\n")).into_response(),
            None if hub.role == Role::Leader => {
                format!("rollcall is ready{}\n", Hub::LEADS).into_response()
            }
            None => "rollcall is ready\n".into_response(),
        },
        Readiness::Recalling | Readiness::Resuming => {
            unready("starting: not all registered instances are probed yet\n")
        }
        Readiness::Starting => unready("starting: some instance sources have not been read yet\n"),
        Readiness::Stopping => unready("stopping\n"),
    }
}

async fn reload(State(app): State<Arc<App>>) -> ApiResult<String> {
    app.view.reload.reload().await.map_err(ApiError::internal)
}

async fn metrics(ApiRequest { app, peer, .. }: ApiRequest, headers: HeaderMap) -> Response {
    // What it tells of each target is read at once.
    let answer = exposition::answer(&app.view, peer, &headers);
    app.view.agent.flushed().await;
    answer
}
