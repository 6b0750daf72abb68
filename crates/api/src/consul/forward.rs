//! Forwards requests for other data centres, so that handlers only see those for this one.
//!
//! A request must meet the rule of its route here, and is then judged there by its own token. This
//! daemon adds no credentials, and its client certificate gives a forwarded request no role.

use std::{net::Ipv4Addr, time::Duration};

use axum::{
    body::{Body, Bytes},
    extract::{FromRequest as _, Request},
    response::{IntoResponse as _, Response},
};
use futures_util::{FutureExt as _, future::BoxFuture};
use http::{HeaderMap, HeaderValue, StatusCode, request::Parts};
use serde::Deserialize;

use rollcall_outbound::{datacenters::FORWARDED, http::exchange::Call};

use super::codec::decode;
use crate::{
    auth::Caller,
    error::{ApiError, ApiResult},
    params::Params,
    peer::Peer,
    state::App,
};

/// The beginnings of the routes that concern a data centre, as opposed to an agent.
const ROUTES: [&str; 9] = [
    "/v1/catalog/",
    "/v1/coordinate/",
    "/v1/event/",
    "/v1/health/",
    "/v1/kv",
    "/v1/rollcall/sd",
    "/v1/session/",
    "/v1/status/",
    "/v1/txn",
];

/// Those among them that are the same everywhere.
const GLOBAL: [&str; 2] = ["/v1/catalog/datacenters", "/v1/coordinate/datacenters"];

/// The routes whose body may name the data centre.
const NAMED_IN_BODY: [&str; 2] = ["/v1/catalog/register", "/v1/catalog/deregister"];

const REQUEST_HEADERS: [&str; 6] = [
    "accept-encoding",
    "authorization",
    "cache-control",
    "idempotency-key",
    "x-consul-token",
    "x-request-id",
];

/// Besides those that begin with `x-consul-`.
const RESPONSE_HEADERS: [&str; 8] = [
    "age",
    "content-encoding",
    "content-length",
    "content-type",
    "idempotent-replayed",
    "retry-after",
    "vary",
    "x-cache",
];

/// The value of [`FORWARDED`] that asks for a token to be checked.
const NEEDS_AUTH: &str = "auth";

/// How long an answer may take, beyond the wait of a blocking query.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Answers a request to `route` by `local`, unless it is for another data centre.
pub(crate) fn or_local<'a>(
    app: &'a App,
    route: &str,
    request: Request,
    local: impl FnOnce(Request) -> BoxFuture<'a, Response> + Send + 'a,
) -> BoxFuture<'a, Response> {
    let query = request.uri().query().unwrap_or_default();
    let named = url::form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "dc");
    let named = named.map(|(_, value)| value.into_owned()).filter(|value| !value.is_empty());
    let may_be_named = named.is_some()
        || !app.view.datacenters.others.is_empty() && NAMED_IN_BODY.contains(&route);
    let is_concerned = may_be_named
        && ROUTES.iter().any(|start| route.starts_with(start))
        && !GLOBAL.contains(&route)
        && app.gate.has_rule(&request);
    if !is_concerned {
        return local(request);
    }
    let answer = async move {
        let own = app.datacenter();
        let (name, request) = match named {
            Some(name) => (name, request),
            None => named_in_body(request).await?,
        };
        let is_unchecked = request.headers().get(FORWARDED).is_some_and(|by| by == NEEDS_AUTH)
            && !Caller::of(request.extensions()).is_checked();
        if is_unchecked {
            let text = format!(
                "Permission denied: forwarded from a data centre with `auth` to {own}, which has none"
            );
            return Err(ApiError::new(StatusCode::FORBIDDEN, text).closing());
        }
        if name.is_empty() || name == own {
            return Ok(local(request).await);
        }
        forward(app, &name, request).await
    };
    answer.map(|answer: ApiResult| answer.into_response()).boxed()
}

/// The data centre in the body, if any, and the same request. An invalid body is for the handler.
async fn named_in_body(request: Request) -> ApiResult<(String, Request)> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Named {
        datacenter: String,
    }
    let (head, body) = read(request).await?;
    let name = decode::<Named>(&body).unwrap_or_default().datacenter;
    Ok((name, Request::from_parts(head, body.into())))
}

/// Reads the body, within the limit of its route.
async fn read(request: Request) -> ApiResult<(Parts, Bytes)> {
    let (head, body) = request.into_parts();
    let body = Bytes::from_request(Request::from_parts(head.clone(), body), &()).await;
    Ok((head, body.map_err(|refusal| ApiError::new(refusal.status(), refusal.body_text()))?))
}

async fn forward(app: &App, name: &str, request: Request) -> ApiResult {
    let (head, body) = read(request).await?;
    let remote = app.view.datacenters.others.get(name);
    // A request is forwarded only once, so that it cannot loop between data centres.
    let remote = remote.filter(|_| !head.headers.contains_key(FORWARDED));
    let remote = remote.ok_or_else(|| ApiError::internal("No path to datacenter"))?;
    let params = Params::parse(head.uri.query());
    let is_read = head.method.is_safe();
    let (mut timeout, mut permit) = (TIMEOUT, None);
    if is_read && params.number("index")? > 0 {
        let wait = params.wait(0)?;
        timeout += wait + wait / 16;
        let client = head.extensions.get::<Peer>().map(|peer| peer.0);
        let client = client.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        permit = Some(app.waiters.enter(client, &Caller::of(&head.extensions))?);
    }
    let mut headers = only(&head.headers, |name| REQUEST_HEADERS.contains(&name));
    if Caller::of(&head.extensions).is_checked() {
        headers.insert(FORWARDED, HeaderValue::from_static(NEEDS_AUTH));
    }
    // In front, since the first one counts and the body may be all that names it.
    let path = format!("{}?dc={name}&{}", head.uri.path(), head.uri.query().unwrap_or_default());
    let answer = tokio::select! {
        answer = remote.ask(Call { method: head.method, path, headers, body, timeout }) => answer,
        () = app.stop.cancelled(), if permit.is_some() => None,
    };
    let answer =
        answer.ok_or_else(|| ApiError::internal("Remote DC has no server currently reachable"))?;
    let is_passed = |name: &str| name.starts_with("x-consul-") || RESPONSE_HEADERS.contains(&name);
    let (status, headers) = (answer.status(), only(answer.headers(), is_passed));
    let mut response = (status, Body::new(answer.into_body())).into_response();
    *response.headers_mut() = headers;
    Ok(response)
}

fn only(headers: &HeaderMap, is_kept: impl Fn(&str) -> bool) -> HeaderMap {
    let kept = headers.iter().filter(|(name, _)| is_kept(name.as_str()));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}
