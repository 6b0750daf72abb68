//! Agent commands: leave, reload, join, force-leave and streaming the log.

use std::{convert::Infallible, net::IpAddr, sync::Arc};

use axum::{
    body::Body,
    extract::{Path, State},
    response::IntoResponse as _,
};
use futures_util::{StreamExt as _, stream};
use http::{StatusCode, header};
use tracing::Level;

use rollcall_runtime::log::Form;
use rollcall_store::{Key, folded};

use crate::{
    auth::rule::{OPERATE, READ_OPERATOR},
    error::{ApiError, ApiResult},
    request::ApiRequest,
    route::{Routes, get, put},
    state::App,
};

pub(super) fn routes() -> Routes {
    Routes::new()
        .route("/v1/agent/force-leave/{*node}", put(OPERATE, force_leave))
        .or_missing("Missing node name")
        .route("/v1/agent/leave", put(OPERATE, leave))
        .route("/v1/agent/reload", put(OPERATE, reload))
        .route("/v1/agent/join/{*address}", put(OPERATE, join))
        .route("/v1/agent/monitor", get(READ_OPERATOR, monitor))
}

/// Stops the daemon, as a signal would. A cluster then removes its node.
async fn leave(State(app): State<Arc<App>>) {
    if let Some(cluster) = &app.view.cluster {
        cluster.members.leave();
    }
    app.view.leave.cancel();
}

async fn reload(State(app): State<Arc<App>>) -> ApiResult<()> {
    app.view.reload.reload().await.map(drop).map_err(ApiError::internal)
}

/// Succeeds only for our own address, since there are no other members to join.
async fn join(State(app): State<Arc<App>>, Path(address): Path<String>) -> ApiResult<()> {
    let own = app.view.node_address;
    let is_own = address.parse() == Ok(own)
        || address.parse().is_ok_and(|address: std::net::SocketAddr| address.ip() == own)
        || address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback() && own.is_loopback());
    if is_own { Ok(()) } else { Err(ApiError::internal("join is not supported")) }
}

/// Removes a node from the catalog, unless it is that of a living daemon.
async fn force_leave(State(app): State<Arc<App>>, Path(name): Path<String>) -> ApiResult<()> {
    let unknown = || ApiError::internal(format!("agent: No node found with name '{name}'"));
    if let Some(cluster) = &app.view.cluster {
        cluster.catalog.catch_up().await?;
        let node = cluster.catalog.read().node(&name).map(|node| node.name.clone());
        Box::pin(cluster.forget(&node.ok_or_else(unknown)?)).await?;
        return Ok(());
    }
    let own = &app.view.node_name;
    let written = app.view.store.write(|tx| {
        let Some(node) = tx.node(&name).map(|node| node.name.clone()) else {
            return Err(unknown());
        };
        if folded(&node) != folded(own) {
            tx.delete(Key::Node(node));
        }
        Ok(())
    });
    written.await
}

/// Parses the name of a log level in Consul's API.
fn level(word: &str) -> Option<Level> {
    Some(match &*word.to_ascii_lowercase() {
        "trace" => Level::TRACE,
        "debug" => Level::DEBUG,
        "info" => Level::INFO,
        "warn" => Level::WARN,
        "err" | "error" => Level::ERROR,
        _ => return None,
    })
}

/// Streams the log until the client disconnects or the daemon stops.
async fn monitor(asked: ApiRequest) -> ApiResult {
    let word = asked.params.get("loglevel").filter(|level| !level.is_empty()).unwrap_or("info");
    let Some(level) = level(word) else {
        return Err(ApiError::bad(format!("Unknown log level: {word}")));
    };
    let wants_json = asked.params.get("logjson").is_some_and(|v| !matches!(v, "false" | "0"));
    let form = if wants_json { Form::Json } else { Form::Text };
    let places = &asked.app.places;
    let places = if wants_json { &places.json_logs } else { &places.text_logs };
    let place = places.take(&asked.caller)?;
    let Some(listener) = asked.app.view.log.listen(level, form) else {
        let text = "too many clients are streaming the log; try again later";
        return Err(ApiError::new(StatusCode::TOO_MANY_REQUESTS, text));
    };
    let lines = stream::unfold((listener, place), async |(mut listener, place)| {
        Some((Ok::<_, Infallible>(listener.next().await), (listener, place)))
    });
    let lines = lines.take_until(asked.app.stop.clone().cancelled_owned());
    let kind = [(header::CONTENT_TYPE, "text/plain; charset=utf-8")];
    Ok((kind, Body::from_stream(lines)).into_response())
}
