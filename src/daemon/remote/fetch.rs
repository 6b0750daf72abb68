//! Fetches the remote configuration again and again: from a URL, a key in Consul or a key in etcd.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::{info, warn};

use crate::{
    daemon::config::remote::{Origin, RemoteConfig},
    model::clock,
    outbound::{
        etcd::{Follow, Update},
        http::{
            Client, Error, TIMEOUT,
            exchange::{Call, read_body},
        },
    },
    runtime::metrics::{self, outbound::Outbound},
};

/// The label `source` in the metrics of discovery, whose alert tells that fetching fails.
const SOURCE: &str = "remote-config";

/// The least time between two blocking queries, and between two attempts that fail.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(5);

const NO_KEY: &str = "the key does not exist";

/// What is escaped in the path of a key.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');

/// The task that fetches.
#[derive(Debug)]
pub(super) struct Fetcher {
    fetched: watch::Sender<Option<Bytes>>,
    /// Why the last attempt has failed.
    problem: Option<String>,
    metrics: metrics::Daemon,
}

impl Fetcher {
    pub(super) fn new(metrics: metrics::Daemon) -> Self {
        Self { fetched: watch::Sender::new(None), problem: None, metrics }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Bytes>> {
        self.fetched.subscribe()
    }

    /// Runs for ever.
    pub(super) async fn run(mut self, settings: RemoteConfig, outbound: Outbound) {
        // So that a remote that has never answered raises the alert too.
        self.note_success();
        let refresh = settings.refresh.get();
        loop {
            match settings.origin() {
                Ok(Origin::Url(to)) => self.poll(&Client::new(to, &outbound), refresh).await,
                Ok(Origin::Consul(to, key)) => {
                    self.query(&Client::new(to, &outbound), &key, refresh).await;
                }
                Ok(Origin::Etcd(client, key)) => self.watch(client.follow_key(key), refresh).await,
                // A file has gone since the settings were validated.
                Err(problem) => self.report(Err(problem)),
            }
            sleep(refresh).await;
        }
    }

    async fn poll(&mut self, client: &Client, refresh: Duration) {
        loop {
            let response = client.send(Method::GET, HeaderMap::new(), Bytes::new()).await;
            let body = response.map(http::Response::into_body);
            self.report(body.map_err(|error| format!("{}: {error}", client.name())));
            sleep(refresh).await;
        }
    }

    /// Follows a key by blocking queries.
    async fn query(&mut self, client: &Client, key: &str, wait: Duration) {
        let key = utf8_percent_encode(key.trim_start_matches('/'), ESCAPED).to_string();
        let (mut index, longest) = (0, wait + wait / 16 + TIMEOUT);
        loop {
            let start = Instant::now();
            let path = format!("/v1/kv/{key}?raw&index={index}&wait={}ms", wait.as_millis());
            let read = read_key(client, Call::get(path, longest));
            let (next, value) = match timeout(longest + TIMEOUT, read).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(error)) => (0, Err(error.to_string())),
                Err(_) => (0, Err("the answer does not end".to_owned())),
            };
            // An index goes back when the store is restored.
            index = if next < index { 0 } else { next };
            self.report(value.map_err(|problem| format!("{}: {problem}", client.name())));
            sleep_until(start + if next == 0 { PAUSE_AFTER_FAILURE.min(wait) } else { PAUSE })
                .await;
        }
    }

    async fn watch(&mut self, mut follow: Follow, refresh: Duration) {
        let (mut value, mut problem) = (None, Some("etcd has not answered yet".to_owned()));
        loop {
            // Silence is reported too: it shows that the value is still the current one.
            if let Ok(update) = timeout(refresh, follow.next()).await {
                problem = None;
                match update {
                    Update::Listed(mut all) => {
                        value = all.kvs.pop().map(|kv| Bytes::from(kv.value));
                    }
                    Update::Changed { mut events, .. } => {
                        let put = events.pop().filter(|event| !event.is_delete());
                        value = put.and_then(|event| event.kv).map(|kv| Bytes::from(kv.value));
                    }
                    Update::CutOff(error) => problem = Some(error.to_string()),
                    Update::Resumed => {}
                }
            }
            let found = value.clone().ok_or_else(|| NO_KEY.to_owned());
            self.report(problem.clone().map_or(found, Err));
        }
    }

    /// Passes the outcome of an attempt on, counts it, and logs a problem unless it is the last one.
    fn report(&mut self, outcome: Result<Bytes, String>) {
        let result = if outcome.is_ok() { "success" } else { "failure" };
        self.metrics.discovery_refreshes.with_label_values(&[SOURCE, result]).inc();
        match outcome {
            Ok(bytes) => {
                self.note_success();
                if self.problem.take().is_some() {
                    info!("The remote configuration can be fetched again");
                }
                self.fetched.send_replace(Some(bytes));
            }
            Err(error) => {
                if self.problem.as_ref() != Some(&error) {
                    warn!(source = SOURCE, error, "Cannot fetch the remote configuration");
                }
                self.problem = Some(error);
                self.fetched.send_modify(|_| {});
            }
        }
    }

    fn note_success(&self) {
        self.metrics
            .discovery_last_success
            .with_label_values(&[SOURCE])
            .set(clock::now().seconds());
    }
}

/// The index of an answer, or 0, and the value or why there is none.
async fn read_key(client: &Client, call: Call) -> Result<(u64, Result<Bytes, String>), Error> {
    let response = client.exchange(call).await.map_err(|unanswered| unanswered.error)?;
    let (head, body) = read_body(response).await?.into_parts();
    let index = head.headers.get("x-consul-index").and_then(|it| it.to_str().ok()?.parse().ok());
    Ok(match head.status {
        StatusCode::OK => (index.unwrap_or(0), Ok(body)),
        StatusCode::NOT_FOUND => (index.unwrap_or(0), Err(NO_KEY.to_owned())),
        status => (0, Err(format!("the server answered {status}"))),
    })
}
