//! The state that all handlers share.

use super::{
    auth::{gate::Gate, rule::Rules},
    blocking::{ResponseCache, Waiters},
    fired::Fired,
    idempotency,
    limits::Limits,
    offload::Offload,
    overload::Limiter,
    places::HttpPlaces,
    public::{Queue, cache::Caches},
    revisions::Revisions,
    unknown_keys::UnknownKeys,
    view::DaemonView,
};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// The state shared by all handlers.
#[derive(Debug)]
pub(super) struct App {
    pub(super) view: DaemonView,
    pub(super) gate: Gate,
    pub(super) limiter: Limiter,
    pub(super) waiters: Waiters,
    pub(super) places: HttpPlaces,
    pub(super) cache: ResponseCache,
    pub(super) public_caches: Caches,
    pub(super) public_queue: Queue,
    pub(super) offload: Offload,
    pub(super) fired: Fired,
    pub(super) revisions: Arc<Revisions>,
    pub(super) answers: Arc<idempotency::Answers>,
    pub(super) unknown_keys: UnknownKeys,
    pub(super) stop: CancellationToken,
}

impl App {
    pub(super) fn new(
        view: DaemonView,
        rules: Rules,
        limits: &Limits,
        stop: CancellationToken,
    ) -> Self {
        Self {
            waiters: Waiters::new(limits, &view.metrics),
            gate: Gate::new(view.access.clone(), view.node_name.clone(), rules),
            limiter: Limiter::new(limits, &view.metrics),
            view,
            places: HttpPlaces::default(),
            cache: ResponseCache::default(),
            public_caches: Caches::default(),
            public_queue: Queue::default(),
            offload: Offload::default(),
            fired: Fired::default(),
            revisions: Arc::default(),
            answers: Arc::default(),
            unknown_keys: UnknownKeys::default(),
            stop,
        }
    }

    /// The name of our data centre.
    pub(super) fn datacenter(&self) -> &str {
        &self.view.datacenters.own
    }
}
