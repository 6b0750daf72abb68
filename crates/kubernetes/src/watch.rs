//! Follows one kind of object, and keeps a summary of each that matters.
//!
//! A list replaces the last one only when it is complete, so neither a lost connection nor a list
//! that breaks off looks like a deletion. A watch that is interrupted is resumed without a new list.

use std::{
    collections::BTreeMap, error::Error as _, fmt::Debug, pin::pin, sync::Arc, time::Duration,
};

use futures_util::{Stream, StreamExt as _};
use kube::{
    Api, Client, Resource, ResourceExt as _,
    runtime::{
        utils::Backoff as _,
        watcher::{
            self, DefaultBackoff,
            Error::{
                InitialListFailed, NoResourceVersion, WatchError, WatchFailed, WatchStartFailed,
            },
            Event,
        },
    },
};
use prometheus::{IntCounter, IntGauge};
use serde::de::DeserializeOwned;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};
use tracing::{debug, info, warn};

use rollcall_model::clock;
use rollcall_runtime::metrics::kubernetes::Kubernetes as Metrics;
use rollcall_source::SourceId;

use super::retry;

/// After how many seconds the API server ends a watch, which then continues on a new request. A
/// server that has gone silent is noticed only when that time is over.
pub(super) const WATCH_SECONDS: u32 = 30;
const RENEWAL: Duration = Duration::from_secs(WATCH_SECONDS as u64);

/// Objects in a page of a list. A whole pod takes far more memory than its summary.
const PAGE_SIZE: u32 = 50;

/// The wait before an absent kind is asked for again, and a forbidden one. That ends before its ticket begins.
const ABSENT_WAIT: Duration = Duration::from_secs(300);
const FORBIDDEN_WAIT: Duration = Duration::from_secs(60);

/// How soon a hub tries again to reach the API server. It judges nothing until all its watches are back, and the usual
/// back-off, which spares the server the return of all agents at once, takes up to a minute.
const HUB_RETRY: Duration = Duration::from_secs(5);

/// What is known of one kind of object.
#[derive(Debug)]
pub(super) struct Cache<T> {
    /// The summaries by namespace and name; `None` until the first list.
    pub(super) objects: Option<BTreeMap<String, Arc<T>>>,
    /// Whether an attempt to list has failed.
    pub(super) has_failed: bool,
    /// Whether the cluster is known not to offer an optional kind.
    is_absent: bool,
    /// Whether changes arrive.
    is_watched: bool,
    /// What the API server has said, if it does not allow the list or the watch.
    refusal: Option<String>,
}

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self {
            objects: None,
            has_failed: false,
            is_absent: false,
            is_watched: false,
            refusal: None,
        }
    }
}

impl<T> Cache<T> {
    #[cfg(test)]
    pub(super) fn watched(objects: BTreeMap<String, Arc<T>>) -> Self {
        Self { objects: Some(objects), is_watched: true, ..Self::default() }
    }

    /// Whether it is up to date, and which permission is missing.
    pub(super) fn state(&self) -> (bool, Option<String>) {
        (self.is_watched && self.objects.is_some(), self.refusal.clone())
    }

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

/// Whether the watcher can go on from the last version that it has seen. It is not the version that
/// the server objects to then.
fn is_resumable(error: &watcher::Error) -> bool {
    match error {
        WatchError(status) | WatchStartFailed(kube::Error::Api(status)) => status.code == 429,
        WatchStartFailed(_) => true,
        WatchFailed(_) | InitialListFailed(_) | NoResourceVersion => false,
    }
}

/// Whether the request has not reached a server that answers.
const fn is_unanswered(error: &watcher::Error) -> bool {
    matches!(error, InitialListFailed(it) | WatchStartFailed(it) if !matches!(it, kube::Error::Api(_)))
}

/// What the server has said, if the error is a missing permission.
fn refusal(error: &watcher::Error) -> Option<String> {
    let (InitialListFailed(kube::Error::Api(status))
    | WatchStartFailed(kube::Error::Api(status))
    | WatchFailed(kube::Error::Api(status))
    | WatchError(status)) = error
    else {
        return None;
    };
    (status.code == 403).then(|| status.message.clone())
}

/// Changes what is known about a cache. Its objects are the same, so nobody is woken.
fn note<T>(cache: &watch::Sender<Cache<T>>, change: impl FnOnce(&mut Cache<T>)) {
    cache.send_if_modified(|cache| {
        change(cache);
        false
    });
}

fn set_up(metrics: &Metrics, SourceId(source): SourceId) {
    let up = metrics.discovery_up.with_label_values(&[source]);
    if up.get() == 0 {
        info!(source, "Following Kubernetes");
    }
    up.set(1);
}

/// Keeps a cache up to date.
pub(super) struct Watch<'a, T, F> {
    source: SourceId,
    summarise: F,
    cache: watch::Sender<Cache<T>>,
    metrics: &'a Metrics,
    is_optional: bool,
    is_of_hub: bool,
    page_size: u32,
    deleted: Option<mpsc::Sender<Arc<T>>>,
}

impl<'a, T: PartialEq + Send + Sync + 'static, F> Watch<'a, T, F> {
    /// Also returns the reader of its cache.
    pub(super) fn new(
        source: SourceId,
        summarise: F,
        metrics: &'a Metrics,
    ) -> (watch::Receiver<Cache<T>>, Self) {
        let (cache, reader) = watch::channel(Cache::default());
        (
            reader,
            Self {
                source,
                summarise,
                cache,
                metrics,
                is_optional: false,
                is_of_hub: false,
                page_size: PAGE_SIZE,
                deleted: None,
            },
        )
    }

    /// Like [`Self::new`], for a hub. It has memory for larger pages, and judges nothing while it reads a list again.
    pub(super) fn of_hub(
        source: SourceId,
        summarise: F,
        metrics: &'a Metrics,
    ) -> (watch::Receiver<Cache<T>>, Self) {
        let (reader, watch) = Self::new(source, summarise, metrics);
        (reader, Self { is_of_hub: true, page_size: 10 * PAGE_SIZE, ..watch })
    }

    /// Makes it no failure if the cluster lacks this kind, or has never allowed it to be listed. The
    /// list is empty then, and only `rollcall_kubernetes_forbidden` tells of a refusal.
    pub(super) fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// Passes on the last summary of each object that is deleted, which a reader of the cache may never have seen.
    pub(super) fn passing_on(self, deleted: mpsc::Sender<Arc<T>>) -> Self {
        Self { deleted: Some(deleted), ..self }
    }

    /// Lists, and watches for ever.
    pub(super) async fn run<K>(
        &self,
        client: &Client,
        api: fn(Client) -> Api<K>,
        config: watcher::Config,
    ) where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
        F: Fn(&K) -> Option<T>,
    {
        let config = config.timeout(WATCH_SECONDS).page_size(self.page_size);
        let (source, metrics, cache) = (self.source, self.metrics.clone(), self.cache.clone());
        // A watch that is resumed may have nothing to say for hours.
        let api = api(retry::patient(client.clone(), move || {
            set_up(&metrics, source);
            // Another part of the daemon may still be refused something else of this resource.
            if cache.borrow().refusal.is_some() {
                metrics.set_forbidden(&K::plural(&()), false);
            }
            note(&cache, |it| (it.is_watched, it.refusal) = (true, None));
        }));
        let restart = || Box::pin(watcher::watcher(api.clone(), config.clone()));
        let (mut events, mut backoff) = (restart(), DefaultBackoff::default());
        if !self.is_optional {
            // Its series exist from the start.
            self.up();
            self.failures();
        }
        loop {
            let began = Instant::now();
            let error = self.follow(&mut events).await;
            self.interrupt(&K::plural(&()), error.as_ref());
            if self.finds_absent(error.as_ref()) {
                events = restart();
                let is_forbidden = self.cache.borrow().refusal.is_some();
                sleep(if is_forbidden { FORBIDDEN_WAIT } else { ABSENT_WAIT }).await;
                continue;
            }
            if self.up().get() == 1 && began.elapsed() > RENEWAL {
                backoff.reset();
            }
            match &error {
                // Nothing is wrong unless it cannot be resumed.
                Some(WatchFailed(kube::Error::ReadEvents(_))) => {
                    sleep(retry::PAUSE).await;
                    continue;
                }
                // The server may forget where a watch was at any time.
                Some(WatchError(status) | WatchStartFailed(kube::Error::Api(status)))
                    if status.code == 410 => {}
                error => self.report(error.as_ref()),
            }
            if !error.as_ref().is_some_and(is_resumable) {
                events = restart();
            }
            if self.is_of_hub && error.as_ref().is_some_and(is_unanswered) {
                backoff.reset();
                sleep(HUB_RETRY).await;
            } else {
                sleep(backoff.next().unwrap_or(RENEWAL)).await;
            }
        }
    }

    /// Notes that changes no longer arrive, and whether that is for lack of a permission.
    fn interrupt(&self, resource: &str, error: Option<&watcher::Error>) {
        let is_unknown =
            matches!(error, Some(InitialListFailed(kube::Error::Api(it))) if it.code == 404);
        let known = self.cache.borrow().refusal.clone();
        let refusal = error.and_then(refusal).or(known.clone().filter(|_| !is_unknown));
        if refusal.is_some() || known.is_some() {
            self.metrics.set_forbidden(resource, refusal.is_some());
        }
        if let (Some(error), None, true) = (&refusal, known, self.is_optional) {
            warn!(resource, error, "May not list this kind of object");
        }
        note(&self.cache, |it| (it.is_watched, it.refusal) = (false, refusal));
    }

    /// Whether the kind is absent after this error. Only a list ends that.
    fn finds_absent(&self, error: Option<&watcher::Error>) -> bool {
        if self.cache.borrow().is_absent {
            return true;
        }
        let Some(InitialListFailed(kube::Error::Api(status))) = error else { return false };
        // A permission that is taken away must not look like a deletion.
        let is_new = self.cache.borrow().objects.is_none();
        if !self.is_optional || !(status.code == 404 || (status.code == 403 && is_new)) {
            return false;
        }
        debug!(source = self.source.0, status = status.code, "Kubernetes does not offer this kind");
        self.forget();
        self.cache.send_modify(|it| {
            (it.objects, it.is_absent, it.has_failed) = (Some(BTreeMap::new()), true, false);
        });
        true
    }

    /// Removes the series that say whether the kind is followed.
    pub(super) fn forget(&self) {
        let labels = [self.source.0];
        drop(self.metrics.discovery_up.remove_label_values(&labels));
        drop(self.metrics.daemon.discovery_last_success.remove_label_values(&labels));
    }

    fn up(&self) -> IntGauge {
        self.metrics.discovery_up.with_label_values(&[self.source.0])
    }

    fn failures(&self) -> IntCounter {
        self.metrics.daemon.discovery_refreshes.with_label_values(&[self.source.0, "failure"])
    }

    fn report(&self, error: Option<&watcher::Error>) {
        self.up().set(0);
        self.failures().inc();
        self.cache.send_modify(|cache| cache.has_failed = true);
        let (source, error) = (self.source.0, error.map(describe));
        warn!(source, error, "Cannot follow Kubernetes; going on with the last list");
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
        let key =
            |object: &K| [object.namespace().unwrap_or_default(), object.name_any()].join("/");
        let summary = |object: &K| (self.summarise)(object).map(Arc::new);
        let mut events = pin!(events);
        let mut listing = None::<BTreeMap<_, _>>;
        loop {
            match timeout(RENEWAL, events.next()).await {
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
                    self.cache.send_modify(|cache| {
                        (cache.objects, cache.is_absent) = (listing.take(), false);
                    });
                    daemon.discovery_refreshes.with_label_values(&[source, "success"]).inc();
                    set_up(self.metrics, self.source);
                }
                Ok(Some(Ok(Event::Apply(object)))) => {
                    self.set(key(&object), summary(&object).as_ref());
                }
                Ok(Some(Ok(Event::Delete(object)))) => {
                    if let Some(deleted) = &self.deleted
                        && let Some(last) = summary(&object)
                    {
                        drop(deleted.try_send(last));
                    }
                    self.set(key(&object), None);
                }
            }
            if listing.is_none() && self.up().get() == 1 {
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
            if objects.get(&key) == summary {
                return false;
            }
            match summary {
                Some(summary) => objects.insert(key, Arc::clone(summary)),
                None => objects.remove(&key),
            };
            true
        });
    }
}
