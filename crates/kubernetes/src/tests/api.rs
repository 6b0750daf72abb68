//! An API server without a network, for tests with paused time.

use std::{
    io,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::{Request, Response};
use http_body::Frame;
use http_body_util::StreamBody;
use kube::{Client, client::Body};
use serde_json::{Value, json};
use tokio::time::Instant;

#[derive(Debug, Clone)]
pub(crate) enum Answer {
    /// Objects at version 7, and the token of the next page.
    Page(Vec<Value>, &'static str),
    Object(Value),
    /// A status and its `Retry-After`, in plain text.
    Refusal(u16, Option<u32>),
    /// No response.
    Error(io::ErrorKind),
    /// A response whose connection is reset after this text.
    Cut(String),
    /// A response that stays open after this text.
    Open(String),
}

/// A watch that has nothing to say.
pub(crate) const QUIET: Answer = Answer::Open(String::new());

/// The requests so far, as `SECOND RESOURCE list|watch TOKEN|VERSION`.
pub(crate) type Log = Arc<Mutex<Vec<String>>>;

/// A client of a server that answers by the decoded URL.
pub(crate) fn serve(mut answer: impl FnMut(&str) -> Answer + Send + 'static) -> (Client, Log) {
    let (log, began) = (Log::default(), Instant::now());
    let written = Arc::clone(&log);
    let service = tower::service_fn(move |request: Request<Body>| {
        let (path, query) = (request.uri().path(), request.uri().query().unwrap_or_default());
        let pairs: Vec<_> = url::form_urlencoded::parse(query.as_bytes()).collect();
        let get = |key: &str| pairs.iter().find(|(name, _)| name == key).map(|(_, value)| &**value);
        let verb = if get("watch").is_some() { "watch" } else { "list" };
        let from = get("continue").or(get("resourceVersion")).unwrap_or("-");
        let (second, resource) = (began.elapsed().as_secs(), path.rsplit('/').next().unwrap());
        written.lock().unwrap().push(format!("{second} {resource} {verb} {from}"));
        let query: Vec<_> = pairs.iter().map(|(key, value)| format!("{key}={value}")).collect();
        std::future::ready(respond(answer(&format!("{path}?{}", query.join("&")))))
    });
    (Client::new(service, "rollcall"), log)
}

type Frames = stream::BoxStream<'static, io::Result<Frame<Bytes>>>;

fn respond(answer: Answer) -> io::Result<Response<StreamBody<Frames>>> {
    let text = |text: String| stream::iter([Ok(Frame::data(Bytes::from(text)))]);
    let mut head = Response::builder();
    let frames: Frames = match answer {
        Answer::Page(items, next) => {
            let metadata = json!({ "resourceVersion": "7", "continue": next });
            text(json!({ "metadata": metadata, "items": items }).to_string()).boxed()
        }
        Answer::Object(object) => text(object.to_string()).boxed(),
        Answer::Refusal(status, wait) => {
            head = head.status(status);
            if let Some(wait) = wait {
                head = head.header("Retry-After", wait);
            }
            text("no".to_owned()).boxed()
        }
        Answer::Error(kind) => return Err(kind.into()),
        Answer::Cut(first) => {
            text(first).chain(stream::iter([Err(io::ErrorKind::ConnectionReset.into())])).boxed()
        }
        Answer::Open(first) => text(first).chain(stream::pending()).boxed(),
    };
    Ok(head.body(StreamBody::new(frames)).unwrap())
}
