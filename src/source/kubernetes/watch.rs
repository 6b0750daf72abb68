//! Follows one kind of object, and keeps a summary of each that matters.
//!
//! A list replaces the last one only when it is complete, so neither a lost connection nor a list
//! that breaks off looks like a deletion.

use std::{
    collections::BTreeMap, error::Error as _, fmt::Debug, pin::pin, sync::Arc, time::Duration,
};

use futures_util::{Stream, StreamExt as _};
use kube::{
    Api, Resource, ResourceExt as _,
    runtime::{
        utils::Backoff as _,
        watcher::{self, DefaultBackoff, Event},
    },
};
use serde::de::DeserializeOwned;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use crate::{model::clock, runtime::metrics::kubernetes::Kubernetes as Metrics, source::SourceId};

/// After how many seconds the API server ends a watch, which then continues on a new request. A
/// server that has gone silent is noticed only when that time is over.
pub(super) const WATCH_SECONDS: u32 = 30;

/// Objects in a page of a list. A whole pod takes far more memory than its summary.
const PAGE_SIZE: u32 = 50;

/// What is known of one kind of object.
#[derive(Debug)]
pub(super) struct Cache<T> {
    /// The summaries by namespace and name; `None` until the first list.
    pub(super) objects: Option<BTreeMap<String, Arc<T>>>,
    /// Whether an attempt to list has failed.
    pub(super) has_failed: bool,
}

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self { objects: None, has_failed: false }
    }
}

impl<T> Cache<T> {
    pub(super) fn list(&self) -> Option<Vec<Arc<T>>> {
        self.objects.as_ref().map(|objects| objects.values().cloned().collect())
    }
}

/// An error with its innermost cause, which kube's own messages leave out.
fn describe(error: &watcher::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    let (text, cause) = (error.to_string(), causes.last().map(ToString::to_string));
    match cause {
        Some(cause) if !text.contains(&cause) => format!("{text}: {cause}"),
        Some(_) | None => text,
    }
}

/// Keeps a cache up to date.
pub(super) struct Watch<'a, T, F> {
    pub(super) source: SourceId,
    pub(super) summarise: F,
    pub(super) cache: watch::Sender<Cache<T>>,
    pub(super) metrics: &'a Metrics,
}

impl<T: PartialEq, F> Watch<'_, T, F> {
    /// Lists and watches for ever. After an error it lists again, which also shows when the API
    /// server is back: a watch that merely continues may have nothing to say for hours.
    pub(super) async fn run<K>(self, api: Api<K>, config: watcher::Config)
    where
        K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
        F: Fn(&K) -> Option<T>,
    {
        let config = config.timeout(WATCH_SECONDS).page_size(PAGE_SIZE);
        let (source, daemon) = (self.source.0, &self.metrics.daemon);
        let up = self.metrics.discovery_up.with_label_values(&[source]);
        let failures = daemon.discovery_refreshes.with_label_values(&[source, "failure"]);
        let mut backoff = DefaultBackoff::default();
        loop {
            let began = Instant::now();
            let error = self.follow(watcher::watcher(api.clone(), config.clone())).await;
            if up.get() == 1 && began.elapsed() > Duration::from_secs(WATCH_SECONDS.into()) {
                backoff.reset();
            }
            // The server may forget where a watch was at any time.
            if !matches!(&error, Some(watcher::Error::WatchError(status)) if status.code == 410) {
                up.set(0);
                failures.inc();
                self.cache.send_modify(|cache| cache.has_failed = true);
                let error = error.as_ref().map(describe);
                warn!(source, error, "Cannot follow Kubernetes; going on with the last list");
            }
            sleep(backoff.next().unwrap_or(Duration::from_secs(WATCH_SECONDS.into()))).await;
        }
    }

    /// Applies events until the first error.
    pub(super) async fn follow<K, E>(
        &self,
        events: impl Stream<Item = Result<Event<K>, E>>,
    ) -> Option<E>
    where
        K: Resource,
        F: Fn(&K) -> Option<T>,
    {
        let (source, daemon) = (self.source.0, &self.metrics.daemon);
        let up = self.metrics.discovery_up.with_label_values(&[source]);
        let key = |object: &K| {
            format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any())
        };
        let summary = |object: &K| (self.summarise)(object).map(Arc::new);
        let mut events = pin!(events);
        let mut listing = Some(BTreeMap::new());
        loop {
            match timeout(Duration::from_secs(WATCH_SECONDS.into()), events.next()).await {
                Err(_nothing_new) => {}
                Ok(None) => return None,
                Ok(Some(Err(error))) => return Some(error),
                Ok(Some(Ok(Event::Init))) => listing = Some(BTreeMap::new()),
                Ok(Some(Ok(Event::InitApply(object)))) => {
                    listing
                        .get_or_insert_default()
                        .extend(summary(&object).map(|it| (key(&object), it)));
                }
                Ok(Some(Ok(Event::InitDone))) => {
                    self.cache.send_modify(|cache| cache.objects = listing.take());
                    daemon.discovery_refreshes.with_label_values(&[source, "success"]).inc();
                    if up.get() == 0 {
                        info!(source, "Following Kubernetes");
                    }
                    up.set(1);
                }
                Ok(Some(Ok(Event::Apply(object)))) => {
                    self.set(key(&object), summary(&object).as_ref());
                }
                Ok(Some(Ok(Event::Delete(object)))) => self.set(key(&object), None),
            }
            if listing.is_none() {
                daemon
                    .discovery_last_success
                    .with_label_values(&[source])
                    .set(clock::now().seconds());
            }
        }
    }

    /// Wakes readers only if the summary differs: most changes of an object do not matter here.
    fn set(&self, key: String, summary: Option<&Arc<T>>) {
        self.cache.send_if_modified(|cache| {
            let Some(objects) = &mut cache.objects else { return false };
            let before = match summary {
                Some(summary) => objects.insert(key, Arc::clone(summary)),
                None => objects.remove(&key),
            };
            before.as_ref() != summary
        });
    }
}
