//! Traces: which probes and requests get a span, and the export of spans by OTLP.
//!
//! A span is made after the fact, from times that are measured anyway. Only its ids are chosen
//! beforehand, so that the target can be told them. Without an endpoint there is no [`Tracer`].

use std::{
    borrow::Cow,
    num::NonZeroU32,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use http::HeaderMap;
use opentelemetry::{
    InstrumentationScope, KeyValue,
    propagation::TextMapPropagator as _,
    trace::{SpanContext, SpanKind, Status, TraceContextExt as _, TraceFlags, TraceState},
};
use opentelemetry_http::HeaderExtractor;
use opentelemetry_sdk::{
    propagation::TraceContextPropagator,
    trace::{SpanData, SpanEvents, SpanLinks},
};
use prometheus::IntCounter;
use tokio::sync::mpsc;

mod config;
mod export;

use rollcall_model::{clock::Timestamp, share::Share};
use rollcall_probe::http::Ids;
use rollcall_runtime::build;

use self::config::Settings;
pub use self::{
    config::{Config, Transport},
    export::start,
};

/// Decides what is traced, and queues spans for export. Clones share the limits and the queue.
#[derive(Debug, Clone)]
pub struct Tracer(Arc<SpanQueue>);

#[derive(Debug)]
struct SpanQueue {
    share: Share,
    ordinary: DefaultDirectRateLimiter,
    failures: DefaultDirectRateLimiter,
    /// When it is full, new spans are dropped.
    queue: mpsc::Sender<Vec<SpanData>>,
    dropped: IntCounter,
}

/// The span of a caller, from its `traceparent`.
#[derive(Debug, Clone)]
pub struct Parent(SpanContext);

/// A probe or request that has ended.
#[derive(Debug)]
pub struct Span {
    pub ids: Ids,
    pub parent: Option<Parent>,
    pub name: String,
    pub kind: SpanKind,
    pub started: Timestamp,
    pub took: Duration,
    pub attributes: Vec<KeyValue>,
    pub error: Option<String>,
    /// They become child spans, one after the other.
    pub phases: Vec<(&'static str, Duration)>,
}

impl Parent {
    pub fn of(headers: &HeaderMap) -> Option<Self> {
        let context = TraceContextPropagator::new().extract(&HeaderExtractor(headers));
        Some(context.span().span_context().clone()).filter(SpanContext::is_valid).map(Self)
    }

    fn trace(&self) -> u128 {
        u128::from_be_bytes(self.0.trace_id().to_bytes())
    }
}

impl Tracer {
    fn new(settings: &Settings, queue: mpsc::Sender<Vec<SpanData>>, dropped: IntCounter) -> Self {
        let limiter = |rate: NonZeroU32| RateLimiter::direct(Quota::per_second(rate));
        Self(Arc::new(SpanQueue {
            share: settings.sample,
            ordinary: limiter(settings.max_per_second),
            failures: limiter(settings.max_failures_per_second),
            queue,
            dropped,
        }))
    }

    /// The ids of a span, if there is to be one: as the caller has decided or else by chance, and
    /// within the rate.
    #[doc(hidden)]
    pub fn sample(&self, parent: Option<&Parent>) -> Option<Ids> {
        const SCALE: usize = 1_000_000_000;
        let by_chance = || rand::random_range(0..SCALE) < self.0.share.of(SCALE);
        let is_chosen = parent.map_or_else(by_chance, |parent| parent.0.is_sampled());
        (is_chosen && self.0.ordinary.check().is_ok()).then(|| ids(parent))
    }

    /// The same for what has failed or is likely to. Failures have a rate of their own.
    #[doc(hidden)]
    pub fn sample_failure(&self, parent: Option<&Parent>) -> Option<Ids> {
        self.0.failures.check().is_ok().then(|| ids(parent))
    }

    /// Queues a span for export; never waits.
    #[doc(hidden)]
    pub fn record(&self, span: Span) {
        let spans = span.into_data();
        let count = spans.len() as u64;
        if self.0.queue.try_send(spans).is_err() {
            self.0.dropped.inc_by(count);
        }
    }
}

fn ids(parent: Option<&Parent>) -> Ids {
    Ids::sampled(parent.map(Parent::trace))
}

impl Span {
    fn into_data(self) -> Vec<SpanData> {
        let parent = self.parent.map(|parent| parent.0);
        let state = parent.as_ref().map_or(TraceState::NONE, |it| it.trace_state().clone());
        let context = |ids: Ids| {
            let (trace, span) = (ids.trace_id().into(), ids.span_id().into());
            SpanContext::new(trace, span, TraceFlags::SAMPLED, false, state.clone())
        };
        let start_time = UNIX_EPOCH + self.started.since(Timestamp::default());
        let scope = InstrumentationScope::builder("rollcall").with_version(build::VERSION);
        let mut whole = SpanData {
            span_context: context(self.ids),
            parent_span_id: parent.as_ref().unwrap_or(&SpanContext::NONE).span_id(),
            parent_span_is_remote: parent.is_some(),
            span_kind: self.kind,
            name: self.name.into(),
            start_time,
            end_time: start_time + self.took,
            attributes: Vec::new(),
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status: Status::Unset,
            instrumentation_scope: scope.build(),
        };
        let mut spans = Vec::new();
        let mut start_time = whole.start_time;
        for (name, took) in self.phases {
            spans.push(SpanData {
                span_context: context(Ids::sampled(Some(self.ids.trace_id()))),
                parent_span_id: whole.span_context.span_id(),
                parent_span_is_remote: false,
                span_kind: SpanKind::Internal,
                name: Cow::Borrowed(name),
                start_time,
                end_time: start_time + took,
                ..whole.clone()
            });
            start_time += took;
        }
        whole.attributes = self.attributes;
        whole.status = self.error.map_or(Status::Unset, Status::error);
        spans.push(whole);
        spans
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tracer(percent: u8, rate: u32) -> Tracer {
        let config = Config {
            endpoint: Some("http://collector".into()),
            sample: Some(Share::percent(percent)),
            max_per_second: rate.try_into().unwrap(),
            ..Config::default()
        };
        let settings = config.resolve(&|_| None).unwrap().unwrap();
        Tracer::new(&settings, mpsc::channel(1).0, IntCounter::new("dropped", "Dropped.").unwrap())
    }

    fn parent(flags: &str) -> Option<Parent> {
        let value = format!("00-000000000000000000000000000000ab-00000000000000cd-{flags}");
        let name = http::HeaderName::from_static("traceparent");
        Parent::of(&HeaderMap::from_iter([(name, value.parse().unwrap())]))
    }

    #[test]
    fn a_share_is_sampled() {
        let tracer = tracer(10, 1_000_000);
        let sampled = (0..10_000).filter(|_| tracer.sample(None).is_some()).count();
        assert!((800..1200).contains(&sampled), "{sampled}");
    }

    #[test]
    fn failures_are_traced_when_the_rate_of_the_others_is_used_up() {
        let tracer = tracer(100, 1);
        assert!((0..100).filter(|_| tracer.sample(None).is_some()).count() < 50);
        assert!(tracer.sample_failure(None).is_some());
    }

    #[test]
    fn a_caller_decides_for_its_own_trace() {
        assert_eq!(
            tracer(0, 1).sample(parent("01").as_ref()).map(|ids| ids.trace_id()),
            Some(0xab)
        );
        assert_eq!(tracer(100, 1).sample(parent("00").as_ref()), None);
        assert!(parent("nonsense").is_none());
    }
}
