//! Access control around the handlers of the HTTP API.

use std::{net::IpAddr, sync::Arc};

use arcstr::ArcStr;
use axum::{
    body::Body,
    extract::{MatchedPath, Request},
    response::{IntoResponse as _, Response},
};
use futures_util::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, Either, ready},
    stream,
};
use http::{HeaderName, HeaderValue, Method, StatusCode, header};
use http_body::Body as _;

use rollcall_store::{WriteError, with_veto};

use super::{
    Access, AuditLine, Caller, Denied, Level, audit,
    browser::{Site, is_browser},
    rule::{PUBLIC, Rule, Rules},
};
use crate::{error::ApiError, peer::Peer};

static DEFAULT_POLICY: HeaderName = HeaderName::from_static("x-consul-default-acl-policy");

/// Makes a browser ask its user for a token.
const CHALLENGE: HeaderValue = HeaderValue::from_static("Basic realm=\"rollcall\"");

/// Enforces the rules of a router's routes.
#[derive(Debug)]
pub(crate) struct Gate {
    access: Access,
    node: ArcStr,
    rules: Rules,
}

/// What has to be known of a request to refuse it, once its handler has taken it.
struct RequestSummary {
    caller: Caller,
    client: Option<IpAddr>,
    method: Method,
    route: MatchedPath,
    is_browser: bool,
}

impl Gate {
    pub(crate) fn new(access: Access, node: ArcStr, rules: Rules) -> Self {
        Self { access, node, rules }
    }

    /// Puts the [`Caller`] into a request's extensions, if access control is on.
    pub(crate) fn identify(&self, request: &mut Request) {
        let (query, headers) = (request.uri().query(), request.headers());
        if let Some(caller) = self.access.identify(query, headers, request.extensions()) {
            request.extensions_mut().insert(caller);
        }
    }

    /// Answers an identified request with `handle`, if the rule of its route allows it.
    pub(crate) fn pass<'a>(
        &'a self,
        request: Request,
        handle: impl FnOnce(Request) -> BoxFuture<'a, Response>,
    ) -> BoxFuture<'a, Response> {
        let Some((asked, rule)) = self.guarded(&request) else { return handle(request) };
        if let Err(denied) = self.admit(&asked, rule, &request) {
            return self.turn_away(asked, request, denied).boxed();
        }
        if rule.is_logged {
            AuditLine::of(request.method(), request.uri(), request.extensions())
                .write(audit::Details::default());
        }
        self.attend(asked, rule, handle(request)).boxed()
    }

    /// Whether a handler takes the request. If none does, it has not been checked.
    pub(crate) fn has_rule(&self, request: &Request) -> bool {
        self.rule(request).is_some()
    }

    /// Whether a request may change something.
    pub(crate) fn may_write(&self, request: &Request) -> bool {
        [Method::PUT, Method::POST, Method::DELETE].contains(request.method())
            && !self.rule(request).is_some_and(|rule| rule.changes_nothing)
    }

    fn rule(&self, request: &Request) -> Option<Rule> {
        self.rules.of(request.extensions().get::<MatchedPath>()?.as_str(), request.method())
    }

    /// The request and its rule, unless there is nothing to check.
    fn guarded(&self, request: &Request) -> Option<(RequestSummary, Rule)> {
        let extensions = request.extensions();
        let (caller, is_browser) = (Caller::of(extensions), is_browser(request.headers()));
        if !caller.is_checked() && !is_browser {
            return None;
        }
        // Unknown paths and methods have no handler.
        let (route, method) = (extensions.get::<MatchedPath>()?, request.method());
        let rule = self.rules.of(route.as_str(), method).filter(|rule| *rule != PUBLIC)?;
        let client = extensions.get::<Peer>().map(|peer| peer.0);
        let (method, route) = (method.clone(), route.clone());
        Some((RequestSummary { caller, client, method, route, is_browser }, rule))
    }

    fn admit(&self, asked: &RequestSummary, rule: Rule, request: &Request) -> Result<(), Refusal> {
        if asked.is_browser {
            let allowed = self.access.0.hosts.load();
            let is_read = asked.method.is_safe() && rule.level == Level::Read;
            let site = Site { node: &self.node, allowed: &allowed };
            site.admit(request.headers(), is_read).map_err(Refusal::Site)?;
        }
        rule.admit(&asked.caller, &self.node).map_err(Refusal::Caller)
    }

    /// Refuses a request whose body has not been read.
    async fn turn_away(
        &self,
        asked: RequestSummary,
        request: Request,
        refusal: Refusal,
    ) -> Response {
        let has_body = !request.body().is_end_stream();
        drop(request);
        let mut response = self.refuse(&asked, refusal).await;
        if has_body {
            response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    /// Waits for the handler, until the caller is revoked. A write is not cut off: it fails by itself
    /// if it has not happened by then.
    async fn attend(
        &self,
        asked: RequestSummary,
        rule: Rule,
        work: BoxFuture<'_, Response>,
    ) -> Response {
        let is_read = asked.method.is_safe() || rule.changes_nothing;
        let mut response = tokio::select! {
            biased;
            response = work => response,
            () = asked.caller.revoked(), if is_read => {
                ApiError::from(Denied::revoked()).into_response()
            }
        };
        if let Some(denied) = response.extensions_mut().remove::<Denied>() {
            return Box::pin(self.refuse(&asked, Refusal::Caller(denied))).await;
        }
        if !asked.caller.is_checked() {
            return response;
        }
        if let Some(policy) = response.headers_mut().get_mut(&DEFAULT_POLICY) {
            *policy = HeaderValue::from_static("deny");
        }
        // Only a stream can outlast the permissions that it began with.
        if response.body().size_hint().exact().is_some() {
            return response;
        }
        response.map(|body| until_revoked(body, asked.caller))
    }

    async fn refuse(&self, asked: &RequestSummary, refusal: Refusal) -> Response {
        let (Refusal::Site(denied) | Refusal::Caller(denied)) = &refusal;
        // Not the path, which may hold anything, even a token.
        let request = format!("{} {}", asked.method, asked.route.as_str());
        if self.access.refuse((&asked.caller, asked.client), &request, denied).await {
            return ApiError::too_many(audit::DELAY).into_response();
        }
        let mut response = ApiError::from(denied.clone()).into_response();
        let is_nameless = matches!(refusal, Refusal::Caller(_)) && asked.caller.name().is_none();
        // A browser asks its user for credentials only after a 401 with a challenge.
        if asked.is_browser && is_nameless {
            *response.status_mut() = StatusCode::UNAUTHORIZED;
            response.headers_mut().insert(header::WWW_AUTHENTICATE, CHALLENGE);
        }
        response
    }
}

/// What a request is refused for.
enum Refusal {
    /// The site that it comes from or is meant for, whoever sends it.
    Site(Denied),
    /// Its caller's permissions.
    Caller(Denied),
}

/// A body that breaks off when the caller is revoked, so that it is not taken for complete.
fn until_revoked(body: Body, caller: Caller) -> Body {
    let waiting = caller.clone();
    let pieces = body.into_data_stream().take_until(async move { waiting.revoked().await });
    let end = stream::once(async move { caller.is_revoked() });
    let end =
        end.filter_map(|is_cut| ready(is_cut.then(|| Err(axum::Error::new(Denied::revoked())))));
    Body::from_stream(pieces.chain(end))
}

/// Does the work of a request, whose transactions fail if they change a row that the caller may not
/// write.
pub(crate) fn confined<F: Future>(caller: Caller, work: F) -> impl Future<Output = F::Output> {
    if !caller.is_checked() {
        return Either::Left(work);
    }
    Either::Right(with_veto(
        Box::new(move |tables, changes| {
            caller.require_changes(tables, changes).map_err(|denied| WriteError(Arc::new(denied)))
        }),
        work,
    ))
}
