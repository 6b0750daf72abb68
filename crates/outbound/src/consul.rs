//! Calls to Consul's HTTP API.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{Stream, stream};
use http::{HeaderMap, Method, Response, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::sleep;

use super::{
    Outbound,
    http::{
        Client, Destination, Error, TIMEOUT,
        exchange::{Call, read_body},
    },
};

/// How long a query blocks: less than load balancers leave a connection idle.
const WAIT: Duration = Duration::from_secs(30);

/// The pause after an answer. Any change of any check in Consul ends a blocking query.
const PAUSE: Duration = Duration::from_millis(500);

/// The pause after a failure.
const BACKOFF: Duration = Duration::from_secs(2);

/// A client for one Consul.
#[derive(Debug)]
pub struct Api(Client);

impl Api {
    pub fn new(mut destination: Destination, outbound: &Outbound) -> Self {
        destination.timeout = WAIT + 2 * TIMEOUT;
        Self(Client::new(destination, outbound))
    }

    /// Its name in metrics and logs.
    pub fn name(&self) -> &str {
        self.0.name()
    }

    /// Sends a document, or nothing for null. A transaction that is rolled back is no error.
    pub async fn put(&self, path: &str, body: &Value) -> Result<Response<Bytes>, Error> {
        let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
        self.send(Call { method: Method::PUT, body, ..Call::get(path.to_owned(), TIMEOUT) }).await
    }

    /// The answers to a query, which ends in a parameter: at once, and then whenever it may have changed.
    pub fn follow<T: DeserializeOwned>(
        self: Arc<Self>,
        path: String,
    ) -> impl Stream<Item = Result<T, String>> {
        stream::unfold((0, Duration::ZERO), move |(index, pause): (u64, Duration)| {
            let wait = if index == 0 { Duration::ZERO } else { WAIT };
            let (api, call) = (Arc::clone(&self), blocking_query(&path, index, wait));
            async move {
                sleep(pause).await;
                api.0.ready().await;
                // Each index replaces the last, also a lower one after a restore.
                Some(match api.get(call).await {
                    Ok((list, index)) => (Ok(list), (index, PAUSE)),
                    Err(error) => (Err(error), (0, BACKOFF)),
                })
            }
        })
    }

    /// An answer with its index.
    async fn get<T: DeserializeOwned>(&self, call: Call) -> Result<(T, u64), String> {
        let response = self.send(call).await.map_err(|error| error.to_string())?;
        let index = index(response.headers())
            .ok_or("the answer has no X-Consul-Index; is this Consul's API?")?;
        let list = serde_json::from_slice(response.body());
        Ok((list.map_err(|error| format!("invalid answer: {error}"))?, index.max(1)))
    }

    async fn send(&self, call: Call) -> Result<Response<Bytes>, Error> {
        let attempt = || async {
            let response = self.0.exchange(call.clone()).await.map_err(|failure| failure.error)?;
            match response.status() {
                StatusCode::OK | StatusCode::CONFLICT => read_body(response).await,
                status => Err(Error::Status { status, retry_after: None, reason: String::new() }),
            }
        };
        self.0.call(attempt).await
    }
}

/// A query, which ends in a parameter, that is answered when its index is beyond this one or after
/// `wait`; at once if the index is 0.
pub fn blocking_query(path: &str, index: u64, wait: Duration) -> Call {
    let blocking = (index > 0).then(|| format!("&index={index}&wait={}ms", wait.as_millis()));
    // Consul adds up to a sixteenth, to spread its answers.
    Call::get([path, &blocking.unwrap_or_default()].concat(), wait + wait / 16 + TIMEOUT)
}

/// The index of an answer.
pub fn index(headers: &HeaderMap) -> Option<u64> {
    headers.get("x-consul-index")?.to_str().ok()?.parse().ok()
}
