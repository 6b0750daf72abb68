//! Fetches the remote configuration again and again: from a URL, a key in Consul or a key in etcd.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};

use rollcall_outbound::{
    Outbound, consul,
    etcd::{Follow, Update},
    http::{
        Client, Error, TIMEOUT,
        exchange::{Call, read_body},
    },
};
use rollcall_runtime::{metrics, refreshes::Refreshes};

use crate::daemon::config::remote::{Origin, RemoteConfig};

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
    refreshes: Refreshes,
}

impl Fetcher {
    pub(super) fn new(metrics: metrics::Daemon) -> Self {
        let refreshes = Refreshes::new("remote-config", "the remote configuration", metrics);
        Self { fetched: watch::Sender::new(None), refreshes }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Bytes>> {
        self.fetched.subscribe()
    }

    /// Runs for ever.
    pub(super) async fn run(mut self, settings: RemoteConfig, outbound: Outbound) {
        let refresh = settings.refresh.get();
        loop {
            match settings.origin(&outbound.proxies) {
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
            let read =
                read_key(client, consul::blocking_query(&format!("/v1/kv/{key}?raw"), index, wait));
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

    /// Passes the outcome of an attempt on. A failure wakes the reloader too, which may be waiting to start.
    fn report(&mut self, outcome: Result<Bytes, String>) {
        self.refreshes.report(outcome.as_ref().err().cloned());
        self.fetched.send_modify(|last| *last = outcome.ok().or(last.take()));
    }
}

/// The index of an answer, or 0, and the value or why there is none.
async fn read_key(client: &Client, call: Call) -> Result<(u64, Result<Bytes, String>), Error> {
    let response = client.exchange(call).await.map_err(|unanswered| unanswered.error)?;
    let (head, body) = read_body(response).await?.into_parts();
    let index = consul::index(&head.headers);
    Ok(match head.status {
        StatusCode::OK => (index.unwrap_or(0), Ok(body)),
        StatusCode::NOT_FOUND => (index.unwrap_or(0), Err(NO_KEY.to_owned())),
        status => (0, Err(format!("the server answered {status}"))),
    })
}
