//! Single probes requested through the API.
//!
//! The API does not know the network code; the daemon provides a function that probes. Its
//! observation is returned to the client and used for nothing else: it does not affect the check's
//! slot, judge or schedule.

use std::{fmt, pin::Pin, sync::Arc, time::Duration};

use tokio::sync::Semaphore;

use super::blackbox::config::Listener;
use crate::{
    model::Observation,
    probe::{Target, blackbox::Exporter},
};

/// Maximum number of these probes in flight.
const MOST: usize = 4;

/// A probe in flight.
pub type PendingProbe = Pin<Box<dyn Future<Output = Observation> + Send>>;

/// Probes a target and finishes within the given timeout.
type Ask = dyn Fn(Target, Duration) -> PendingProbe + Send + Sync;

/// Runs single probes. Clones share the limit on probes in flight.
#[derive(Clone)]
pub struct OnDemand {
    ask: Arc<Ask>,
    places: Arc<Semaphore>,
    /// For `listen.http` and for `listen.metrics`.
    exporters: Option<[Exporter; 2]>,
}

/// The maximum number of probes is already in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Busy;

impl OnDemand {
    /// Creates a handle that probes by calling `ask`.
    pub fn new(ask: impl Fn(Target, Duration) -> PendingProbe + Send + Sync + 'static) -> Self {
        Self { ask: Arc::new(ask), places: Arc::new(Semaphore::new(MOST)), exporters: None }
    }

    /// Also runs modules for `/probe`, whose requests are limited like any others.
    #[must_use]
    pub(crate) fn with_exporters(self, http: Exporter, metrics: Exporter) -> Self {
        Self { exporters: Some([http, metrics]), ..self }
    }

    pub(super) fn exporter(&self, listener: Listener) -> Option<&Exporter> {
        let [http, metrics] = self.exporters.as_ref()?;
        Some(if listener == Listener::Http { http } else { metrics })
    }

    /// Probes `target` once, over connections of its own.
    pub(super) async fn ask(
        &self,
        target: &Target,
        timeout: Duration,
    ) -> Result<Observation, Busy> {
        let _place = self.places.try_acquire().map_err(|_| Busy)?;
        // Use a separate target: the original's kept connection belongs to its prober thread, and
        // the state it compares successive probes with must not be affected.
        let target = Target::new(target.probe().detached(), target.endpoint().clone());
        Ok((self.ask)(target, timeout).await)
    }
}

impl fmt::Debug for OnDemand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Asking").field("places", &self.places).finish_non_exhaustive()
    }
}
