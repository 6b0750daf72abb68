//! Idempotent writes: a repeated request gets the original response and is not executed again.
//!
//! A client that has not seen the response to a write repeats it with the same identifier: an
//! `Idempotency-Key`, which stands for exactly one request, or, for registrations, an
//! `X-Request-Id`. Some clients send one such id with everything that belongs together, so it stands
//! for the latest write that had it: what was registered, deregistered and registered again is
//! there. A write that has started is completed even if the client disconnects, and a
//! repetition then waits for its result.
//!
//! Keys are kept apart by identity, or without `auth` by token.

use std::{
    collections::{HashMap, VecDeque},
    hash::{BuildHasher as _, RandomState},
    sync::Arc,
    time::Duration,
};

use axum::{
    body::{Body, to_bytes},
    extract::{FromRequest as _, Request},
    response::{IntoResponse as _, Response},
    routing::Route,
};
use bytes::Bytes;
use futures_util::{
    FutureExt as _, TryFutureExt as _,
    future::{BoxFuture, ready},
};
use http::{HeaderName, HeaderValue, Method, StatusCode, header};
use http_body::Body as _;
use tokio::{sync::watch, time::Instant};
use tower::Service as _;

use rollcall_model::sync::Mutex;
use rollcall_runtime::tasks;

use super::{
    auth::{self, Caller, Denied, gate::Gate},
    error::{ApiError, ApiResult},
    owner::token,
    params::Params,
};

/// How long a response is remembered.
const LIFE: Duration = Duration::from_secs(300);

/// Maximum number of remembered responses; the oldest are dropped.
const MAX_ANSWERS: usize = 10_000;

/// Maximum size of all remembered bodies, in bytes; the oldest are dropped.
const MAX_BYTES: usize = 16 << 20;

/// Maximum size of a remembered body, in bytes.
const MAX_BODY: u64 = 64 << 10;

/// Maximum length of an identifier, in bytes.
const MAX_NAME: usize = 255;

pub(super) const KEY: HeaderName = HeaderName::from_static("idempotency-key");
const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");

/// What identifies a request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Name {
    /// Stands for the caller, or without access control for its token; zero if it has none.
    token: u64,
    text: Box<[u8]>,
    /// Whether it may stand for a single request only.
    is_key: bool,
}

/// A response that can be replayed.
#[derive(Debug)]
struct Answer {
    status: StatusCode,
    kind: Option<HeaderValue>,
    body: Bytes,
}

impl Answer {
    fn response(&self) -> Response {
        let mut response = (self.status, self.body.clone()).into_response();
        let headers = response.headers_mut();
        headers.remove(header::CONTENT_TYPE);
        headers.extend(self.kind.clone().map(|kind| (header::CONTENT_TYPE, kind)));
        headers.insert(REPLAYED, HeaderValue::from_static("true"));
        response
    }
}

/// Remembered responses, and requests in progress.
#[derive(Debug, Default)]
pub(super) struct Answers {
    cache: Mutex<ReplayCache>,
    hasher: RandomState,
}

#[derive(Debug, Default)]
struct ReplayCache {
    entries: HashMap<Name, Entry>,
    /// Answered requests, oldest first.
    order: VecDeque<(Instant, Name)>,
    bytes: usize,
}

#[derive(Debug)]
struct Entry {
    /// A hash of the request.
    request: u64,
    state: Stage,
}

#[derive(Debug)]
enum Stage {
    /// In progress; the sender is dropped when the request ends.
    Running(watch::Receiver<()>),
    Done(Arc<Answer>),
}

/// How to proceed with a request.
enum Begun {
    /// It is the first with its identifier: execute it.
    First(Running),
    /// The first is still in progress: wait for it.
    Wait(watch::Receiver<()>),
    /// The first has been answered: replay its response.
    Again(Arc<Answer>),
    /// The identifier belongs to a different request.
    Taken,
}

/// A request in progress. Dropping it ends the request and remembers its response, if there is one
/// to replay.
#[derive(Debug)]
struct Running {
    answers: Arc<Answers>,
    name: Name,
    /// A hash of the request.
    request: u64,
    answer: Option<Arc<Answer>>,
    _ended: watch::Sender<()>,
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut cache = self.answers.cache.lock();
        // Another request may have taken over the name.
        if cache.entries.get(&self.name).is_some_and(|entry| entry.request == self.request) {
            match self.answer.take() {
                Some(answer) => cache.insert(&self.name, answer),
                None => cache.forget(&self.name),
            }
        }
    }
}

impl Running {
    /// Records the response, if it may be replayed.
    async fn answered(mut self, response: Response) -> Response {
        let (status, size) = (response.status(), response.body().size_hint().exact());
        // A repetition may succeed where these have failed, so they are not replayed.
        let is_final = !status.is_server_error() && status != StatusCode::TOO_MANY_REQUESTS;
        // The permission may be granted before the next attempt.
        let is_denied = response.extensions().get::<Denied>().is_some();
        if !is_final || is_denied || size.is_none_or(|size| size > MAX_BODY) {
            return response;
        }
        let (head, body) = response.into_parts();
        let Ok(body) = to_bytes(body, usize::MAX).await else {
            return StatusCode::INTERNAL_SERVER_ERROR.into_response();
        };
        let kind = head.headers.get(header::CONTENT_TYPE).cloned();
        self.answer = Some(Arc::new(Answer { status, kind, body: body.clone() }));
        Response::from_parts(head, Body::from(body))
    }
}

impl Answers {
    fn begin(self: &Arc<Self>, name: &Name, request: u64) -> Begun {
        let mut cache = self.cache.lock();
        cache.forget_before(Instant::now());
        match cache.entries.get(name) {
            Some(entry) if entry.request != request && name.is_key => return Begun::Taken,
            Some(entry) if entry.request != request => cache.forget(name),
            Some(Entry { state: Stage::Done(answer), .. }) => {
                return Begun::Again(Arc::clone(answer));
            }
            Some(Entry { state: Stage::Running(ended), .. }) => return Begun::Wait(ended.clone()),
            None => {}
        }
        let (ended, end) = watch::channel(());
        cache.entries.insert(name.clone(), Entry { request, state: Stage::Running(end) });
        let (answers, name) = (Arc::clone(self), name.clone());
        Begun::First(Running { answers, name, request, answer: None, _ended: ended })
    }
}

impl ReplayCache {
    fn insert(&mut self, name: &Name, answer: Arc<Answer>) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        self.bytes += answer.body.len();
        entry.state = Stage::Done(answer);
        self.order.push_back((Instant::now(), name.clone()));
        while self.order.len() > MAX_ANSWERS || self.bytes > MAX_BYTES {
            self.forget_oldest();
        }
    }

    fn forget_before(&mut self, now: Instant) {
        while self.order.front().is_some_and(|(at, _)| now.duration_since(*at) >= LIFE) {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        if let Some((_, name)) = self.order.pop_front() {
            self.forget(&name);
        }
    }

    fn forget(&mut self, name: &Name) {
        if let Some(Entry { state: Stage::Done(answer), .. }) = self.entries.remove(name) {
            self.bytes -= answer.body.len();
        }
    }
}

/// Answers a request. A write with an identifier is only executed once. The future is boxed here,
/// where it begins: as a part of others it would be copied from one to the next.
pub(super) fn idempotent<'a>(
    answers: &'a Arc<Answers>,
    gate: &Gate,
    registrations: &[&str],
    request: Request,
    route: Route,
) -> BoxFuture<'a, Response> {
    if !gate.may_write(&request) {
        return run(route, request).boxed();
    }
    match name(&request) {
        Ok(None) => tasks::finish(write(route, request)).boxed(),
        Ok(Some(name)) if name.is_key || is_registration(&request, registrations) => {
            once(answers, name, request, route).unwrap_or_else(ApiError::into_response).boxed()
        }
        Ok(Some(name)) => {
            // The id now stands for this write, so the same registration must run again.
            answers.cache.lock().forget(&name);
            tasks::finish(write(route, request)).boxed()
        }
        Err(api_error) => ready(api_error.into_response()).boxed(),
    }
}

fn run(mut route: Route, request: Request) -> impl Future<Output = Response> + Send {
    route.call(request).map(|Ok(response)| response)
}

/// Runs a request that may change something, within the permissions of its caller.
fn write(route: Route, request: Request) -> impl Future<Output = Response> + Send {
    auth::gate::confined(Caller::of(request.extensions()), run(route, request))
}

fn is_registration(request: &Request, registrations: &[&str]) -> bool {
    request.method() == Method::PUT && registrations.contains(&request.uri().path())
}

/// The identifier of a request, if it has one.
fn name(request: &Request) -> ApiResult<Option<Name>> {
    let headers = request.headers();
    let fits = |text: &&HeaderValue| (1..=MAX_NAME).contains(&text.len());
    let name = |text: &HeaderValue, is_key| {
        let owner = Caller::of(request.extensions()).owner();
        let token = owner.unwrap_or_else(|| token(&Params::parse(request.uri().query()), headers));
        Some(Name { token, text: text.as_bytes().into(), is_key })
    };
    if let Some(key) = headers.get(KEY) {
        let key = Some(key).filter(fits).ok_or_else(|| {
            ApiError::bad(format!("Idempotency-Key must have 1 to {MAX_NAME} characters"))
        })?;
        return Ok(name(key, true));
    }
    Ok(headers.get(REQUEST_ID).filter(fits).and_then(|id| name(id, false)))
}

/// Executes a request, or replays its response.
async fn once(answers: &Arc<Answers>, name: Name, request: Request, route: Route) -> ApiResult {
    let (head, body) = request.into_parts();
    let body = match Bytes::from_request(Request::from_parts(head.clone(), body), &()).await {
        Ok(body) => body,
        Err(rejection) => return Ok(rejection.into_response()),
    };
    let place = head.uri.path_and_query().map(http::uri::PathAndQuery::as_str);
    let hash = answers.hasher.hash_one((&head.method, place, &body));
    let running = loop {
        match answers.begin(&name, hash) {
            Begun::First(running) => break running,
            // This returns when the first request ends, whatever its result.
            Begun::Wait(mut ended) => drop(ended.changed().await),
            Begun::Again(answer) => return Ok(answer.response()),
            Begun::Taken => {
                let text = "this Idempotency-Key was used for a different request less than 5 \
                            minutes ago; use a new key for each request";
                return Err(ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, text));
            }
        }
    };
    // The body was read for the hash.
    let request = Request::from_parts(head, Body::from(body));
    Ok(tasks::finish(async move { running.answered(write(route, request).await).await }).await)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(answers: &Arc<Answers>, text: &str, size: usize) {
        let Begun::First(mut running) = answers.begin(&name(text), 0) else { panic!("{text}") };
        let body = vec![b'x'; size].into();
        running.answer = Some(Arc::new(Answer { status: StatusCode::OK, kind: None, body }));
    }

    fn name(text: &str) -> Name {
        Name { token: 0, text: text.as_bytes().into(), is_key: true }
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_answers_go_when_there_are_too_many() {
        let answers = Arc::new(Answers::default());
        let Begun::First(_running) = answers.begin(&name("running"), 0) else { panic!() };
        for n in 0..=MAX_ANSWERS {
            answer(&answers, &n.to_string(), 1);
        }
        assert!(matches!(answers.begin(&name("1"), 0), Begun::Again(_)));
        assert!(matches!(answers.begin(&name("running"), 0), Begun::Wait(_)));
        assert!(matches!(answers.begin(&name("0"), 0), Begun::First(_)));
        let cache = answers.cache.lock();
        assert_eq!((cache.order.len(), cache.bytes), (MAX_ANSWERS, MAX_ANSWERS));
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_answers_go_when_they_are_too_large() {
        let answers = Arc::new(Answers::default());
        for text in ["a", "b", "c"] {
            answer(&answers, text, MAX_BYTES / 2);
        }
        assert!(matches!(answers.begin(&name("b"), 0), Begun::Again(_)));
        assert!(matches!(answers.begin(&name("a"), 0), Begun::First(_)));
        assert_eq!(answers.cache.lock().bytes, MAX_BYTES);
    }
}
