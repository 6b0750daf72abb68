//! Repeats a request of a list or watch as client-go does: if the API server asks for that, or the
//! connection breaks.
//!
//! kube's watcher begins a list anew after any error, so a long list from a busy server would never
//! end. Its own retry policy knows nothing of broken connections.

use std::{error::Error, io, time::Duration};

use http::{Request, Response, StatusCode, header::RETRY_AFTER};
use http_body_util::BodyExt as _;
use kube::{Client, client::Body};
use tokio::time::{Instant, sleep};

/// For how long one request is repeated before its failure is reported.
const PATIENCE: Duration = Duration::from_secs(30);

/// The shortest wait before a repetition.
pub(super) const PAUSE: Duration = Duration::from_secs(1);

/// A client for requests without a body. It calls `watching` whenever the server accepts a watch.
pub(super) fn patient(
    client: Client,
    watching: impl Fn() + Clone + Send + Sync + 'static,
) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (client, watching, request) = (client.clone(), watching.clone(), request.map(drop));
        async move {
            let response = repeat(&client, &request).await?;
            if is_watch(&request) && response.status().is_success() {
                watching();
            }
            Ok::<_, kube::Error>(response)
        }
    });
    Client::new(service, namespace)
}

async fn repeat(client: &Client, request: &Request<()>) -> kube::Result<Response<Body>> {
    let began = Instant::now();
    loop {
        let result = attempt(client, request).await;
        let wait = match &result {
            Ok(response) => asked_wait(response),
            Err(error) => is_broken(error).then_some(PAUSE),
        };
        match wait {
            Some(wait) if began.elapsed() < PATIENCE => sleep(wait).await,
            Some(_) | None => return result,
        }
    }
}

/// A page of a list is read to its end here, so that one which breaks off is repeated too.
async fn attempt(client: &Client, request: &Request<()>) -> kube::Result<Response<Body>> {
    let response = client.send(request.clone().map(|()| Body::empty())).await?;
    if is_watch(request) {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    Ok(Response::from_parts(head, body.collect().await?.to_bytes().into()))
}

fn is_watch(request: &Request<()>) -> bool {
    request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair == "watch=true"))
}

/// After how long the server wants the request again, if it does.
fn asked_wait(response: &Response<Body>) -> Option<Duration> {
    let seconds = response.headers().get(RETRY_AFTER).and_then(|it| it.to_str().ok()?.parse().ok());
    let wait = seconds.map(|seconds| Duration::from_secs(seconds).clamp(PAUSE, PATIENCE));
    match response.status() {
        StatusCode::TOO_MANY_REQUESTS => wait.or(Some(PAUSE)),
        status => wait.filter(|_| status.is_server_error()),
    }
}

/// Whether a connection has ended early. One that is refused or silent is an outage.
fn is_broken(error: &(dyn Error + 'static)) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    std::iter::successors(Some(error), |cause| (*cause).source()).any(|cause| {
        let kind = cause.downcast_ref::<io::Error>().map(io::Error::kind);
        matches!(kind, Some(BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof))
            || cause.downcast_ref().is_some_and(hyper::Error::is_incomplete_message)
    })
}
