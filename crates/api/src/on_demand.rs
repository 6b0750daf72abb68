//! Single probes requested through the API.
//!
//! The API does not know the network code; the daemon provides a function that probes. Its
//! observation is returned to the client and used for nothing else: it does not affect the check's
//! slot, judge or schedule.

use std::{fmt, pin::Pin, sync::Arc, time::Duration};

use tokio::sync::Semaphore;

use rollcall_model::Observation;
use rollcall_probe::{
    Target,
    blackbox::{Exporter, Report, Request},
};

use super::blackbox::config::Listener;

/// Maximum number of these probes in flight.
pub(super) const MOST: usize = 4;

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
    module_runners: Option<[ModuleRunner; 2]>,
}

/// Runs the modules of `/probe`, within the egress policy of one listener.
#[derive(Debug, Clone)]
pub struct ModuleRunner(Exporter);

impl From<Exporter> for ModuleRunner {
    fn from(exporter: Exporter) -> Self {
        Self(exporter)
    }
}

impl ModuleRunner {
    /// Probes a target. An error means that the request contradicts its module.
    pub(super) async fn run(&self, request: Request<'_>) -> Result<Report, String> {
        self.0.probe(request).await
    }
}

/// The maximum number of probes is already in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Busy;

impl OnDemand {
    /// Creates a handle that probes by calling `ask`.
    pub fn new(ask: impl Fn(Target, Duration) -> PendingProbe + Send + Sync + 'static) -> Self {
        Self { ask: Arc::new(ask), places: Arc::new(Semaphore::new(MOST)), module_runners: None }
    }

    /// Also runs modules for `/probe`, whose requests are limited like any others.
    #[must_use]
    #[doc(hidden)]
    pub fn with_exporters(self, http: Exporter, metrics: Exporter) -> Self {
        Self { module_runners: Some([http.into(), metrics.into()]), ..self }
    }

    pub(super) fn module_runner(&self, listener: Listener) -> Option<&ModuleRunner> {
        let [http, metrics] = self.module_runners.as_ref()?;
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
