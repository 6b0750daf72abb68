//! The probes in flight on a thread: plain ones in a shared table, all others as tasks.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures_util::FutureExt as _;
use tokio::{task::JoinSet, time::Instant};
use tracing::error;

use rollcall_model::Observation;
use rollcall_monitor::checks::Check;
use rollcall_outbound::traces::Tracer;
use rollcall_probe::{Poller, Prober, Target, Ticket, http::Ids};

use super::{
    super::{plan::Micros, row::FlightId},
    Departure, traced,
};

/// The most finished probes for which memory is kept.
const MAX_REUSED: usize = 256;

/// A probe in flight.
#[derive(Debug, Clone)]
pub(super) struct Flight {
    /// The row of the check when the probe started. The check may have moved since.
    pub(super) row: u32,
    pub(super) id: FlightId,
    pub(super) check: Arc<Check>,
    pub(super) started: Micros,
    pub(super) departure: Departure,
    pub(super) is_traced: bool,
}

impl Ticket for Flight {
    fn target(&self) -> &Target {
        &self.check.target
    }

    fn interval(&self) -> Duration {
        self.check.definition.schedule.interval
    }
}

/// A finished probe, with its observation unless it panicked.
pub(super) type Landing = (Flight, Option<Observation>);

/// The probes in flight.
#[derive(Debug)]
pub(super) struct Flights {
    /// The limit on their number. What they leave of it is for sockets that wait to be used again.
    most: usize,
    poller: Option<Poller<Flight>>,
    tasks: JoinSet<Landing>,
    /// Whether plain probes may have made progress.
    has_events: bool,
    landed: Vec<Landing>,
    tracer: Option<Tracer>,
}

impl Flights {
    pub(super) fn new(most: usize, tracer: Option<Tracer>) -> Self {
        Self {
            most,
            poller: None,
            tasks: JoinSet::new(),
            has_events: false,
            landed: Vec::new(),
            tracer,
        }
    }

    /// Prepares for plain probes. Call it on the prober thread, inside its runtime.
    pub(super) fn open<P: Prober>(&mut self, prober: &P) {
        self.poller = prober.plain().and_then(|poller| {
            poller
                .inspect_err(
                    |error| error!(%error, "Cannot create a poller; every probe uses a task"),
                )
                .ok()
        });
    }

    /// The number of probes in flight.
    pub(super) fn len(&self) -> usize {
        self.tasks.len() + self.landed.len() + self.poller.as_ref().map_or(0, Poller::len)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// When [`Flights::take_landed`] has to be called at the latest.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.poller.as_ref().and_then(Poller::next_deadline)
    }

    pub(super) fn start<P: Prober>(&mut self, prober: &P, flight: Flight, timeout: Duration) {
        if let Some(tracer) = &self.tracer
            && let Some(ids) = traced::sample(tracer, &flight.check)
        {
            return self.start_traced(prober, flight, timeout, ids);
        }
        let room = self.most.saturating_sub(self.len() + 1);
        let flight = match &mut self.poller {
            Some(poller) => {
                let started = poller.start(flight, timeout);
                poller.limit_spares(room);
                let Err(flight) = started else { return };
                flight
            }
            None => flight,
        };
        let prober = prober.clone();
        self.tasks.spawn(async move {
            let probe = AssertUnwindSafe(prober.probe(flight.target(), timeout)).catch_unwind();
            let observation = probe.await.ok();
            (flight, observation)
        });
    }

    /// A traced probe is a task: the poller sends prepared bytes, without ids.
    #[cold]
    fn start_traced<P: Prober>(&mut self, prober: &P, flight: Flight, timeout: Duration, ids: Ids) {
        let (prober, Some(tracer)) = (prober.clone(), self.tracer.clone()) else { return };
        self.tasks.spawn(async move {
            let probe = traced::probe(&prober, &tracer, ids, &flight.check, timeout);
            let observation = AssertUnwindSafe(probe).catch_unwind().await.ok();
            (Flight { is_traced: true, ..flight }, observation)
        });
    }

    /// Waits until a probe may have finished. Cancel safe.
    pub(super) async fn wait(&mut self) {
        tokio::select! {
            () = ready(self.poller.as_ref()) => self.has_events = true,
            // Panics are caught inside the tasks, and tasks are only aborted together with the
            // shard.
            Some(landed) = self.tasks.join_next() => self.landed.extend(landed.ok()),
        }
    }

    /// Has the next [`Flights::take_landed`] look for progress, although nobody has waited for it.
    pub(super) const fn expect_events(&mut self) {
        self.has_events = true;
    }

    /// Takes the probes that have finished.
    #[inline]
    pub(super) fn take_landed(&mut self) -> Vec<Landing> {
        while let Some(landed) = self.tasks.try_join_next() {
            self.landed.extend(landed.ok());
        }
        let has_events = std::mem::take(&mut self.has_events);
        if let Some(poller) = &mut self.poller {
            poller.sweep_spares();
            if has_events || poller.wants_a_turn() {
                poller.turn(&mut self.landed);
                for detour in poller.detours() {
                    self.tasks.spawn(detour.follow());
                }
            }
        }
        if let Some(tracer) = &self.tracer {
            for (flight, observation) in &mut self.landed {
                if let Some(observation) = observation.as_mut().filter(|_| !flight.is_traced) {
                    traced::catch_failure(tracer, &flight.check, observation);
                }
            }
        }
        // An empty list stays, with its memory.
        if self.landed.is_empty() { Vec::new() } else { std::mem::take(&mut self.landed) }
    }

    /// Keeps the memory of what [`Flights::take_landed`] has returned, unless that was a burst.
    #[inline]
    pub(super) fn reuse(&mut self, mut landed: Vec<Landing>) {
        if landed.capacity() <= MAX_REUSED && self.landed.is_empty() {
            landed.clear();
            self.landed = landed;
        }
    }
}

/// Waits until plain probes may have made progress; forever if there are none.
async fn ready(poller: Option<&Poller<Flight>>) {
    match poller {
        Some(poller) => poller.ready().await,
        None => std::future::pending().await,
    }
}
