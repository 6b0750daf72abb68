//! The incidents of a daemon, and the task that keeps them up to date and on disk.
//!
//! They are derived by `judge::incident` from samples of a [`Population`]; probes know nothing of
//! them. Whoever tells people of incidents reads [`Incidents::present`], and waits on
//! [`Incidents::changes`].
//!
//! Each failing service has a `Standing` there. Direct alerts, messages and, by way of metrics, the
//! rules all take from it the cause and whether the alert is withheld.
//!
//! Outside a cluster, the checks of the node count as the service `_node`. Incidents are saved
//! within 5 seconds of a change. For a minute after a start, a service without a status does not
//! count as recovered.

use std::{
    collections::BTreeSet,
    panic::resume_unwind,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    sync::{Notify, watch},
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

mod file;
mod local;
pub(crate) mod population;
pub(crate) mod suspects;
#[cfg(test)]
mod tests;

pub(crate) use self::local::{Held, Local};
use self::population::Population;
use crate::{
    judge::incident::{History, Standings, dependencies::Problem},
    model::clock,
    monitor::mutes::Mutes,
    runtime::metrics::{incidents::IncidentMetrics, set_count},
};

/// How often the population is asked whether it has changed.
const TICK: Duration = Duration::from_secs(1);

/// How often one that has not is sampled, with and without incidents: these also change with time.
const WHILE_ACTIVE: Duration = Duration::from_secs(3);
const AT_REST: Duration = Duration::from_secs(30);

/// The pause after a sample is this many times its duration, but one stall must not cause a long one.
const SHARE: u32 = 20;
const MIN_PAUSE: Duration = Duration::from_millis(250);
pub(crate) const MAX_PAUSE: Duration = Duration::from_secs(10);

/// How long sources, clients and probes have after a start to say what there is.
const STARTUP: Duration = Duration::from_secs(60);

/// The shortest time between two writes of the file.
const SAVE_PAUSE: Duration = Duration::from_secs(5);

/// Most problems of dependencies that are shown.
const MAX_PROBLEMS: usize = 1000;

/// The incidents at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Present {
    pub(crate) history: Arc<History>,
    pub(crate) standings: Arc<Standings>,
    pub(crate) problems: Vec<Problem>,
    /// Whether failures may be missing, because not everything has been listed and probed yet.
    pub(crate) is_starting: bool,
    /// Whether what other daemons have found may be missing, because the catalog is out of date.
    pub(crate) is_stale: bool,
}

impl Present {
    /// For how long it can be relied on if no status changes.
    fn patience(&self) -> Duration {
        // A probe that passes again is no change, but is what these wait for.
        if self.standings.values().any(|it| it.is_unsettled || !it.suspects.is_empty()) {
            Duration::ZERO
        } else if self.history.is_active() {
            WHILE_ACTIVE
        } else {
            AT_REST
        }
    }
}

/// A handle to the incidents. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Incidents {
    present: watch::Sender<Arc<Present>>,
    pub(crate) mutes: Mutes,
    /// Whether there are services that this daemon cannot see, so that an unknown name is no problem.
    is_partial: bool,
    woken: Arc<Notify>,
    is_followed: Arc<AtomicBool>,
}

impl Incidents {
    pub(crate) fn new(mutes: Mutes, is_partial: bool) -> Self {
        Self { mutes, is_partial, ..Self::default() }
    }

    /// Whether a failure is going to show in a moment.
    pub(crate) fn is_followed(&self) -> bool {
        self.is_followed.load(Relaxed)
    }

    /// Says that a status has changed, so that the next sample does not wait for a tick.
    pub(crate) fn wake(&self) {
        self.woken.notify_one();
    }

    pub(crate) fn present(&self) -> Arc<Present> {
        Arc::clone(&self.present.borrow())
    }

    /// Tells whenever [`Self::present`] has changed. A slow reader skips states.
    pub(crate) fn changes(&self) -> watch::Receiver<Arc<Present>> {
        self.present.subscribe()
    }

    /// Continues from the incidents in a data directory.
    pub(crate) async fn load(&self, directory: &Path) {
        let directory = directory.to_owned();
        let history = Arc::new(blocking(move || file::load(&directory)).await);
        self.publish(Present { history, is_starting: true, ..Present::default() });
    }

    /// Writes every change to a data directory, until `stop`.
    pub(crate) async fn save(&self, directory: &Path, stop: &CancellationToken) {
        let mut changes = self.changes();
        let (mut saved, mut has_failed) = (Arc::clone(&changes.borrow().history), false);
        loop {
            let is_last = stop.is_cancelled();
            let history = Arc::clone(&changes.borrow_and_update().history);
            if !Arc::ptr_eq(&history, &saved) {
                let (copy, directory) = (Arc::clone(&history), directory.to_owned());
                let result = blocking(move || file::save(&copy, &directory)).await;
                match &result {
                    Ok(()) => saved = history,
                    Err(_) if has_failed => {}
                    Err(error) => warn!(%error, file = file::NAME, "Cannot save the incidents"),
                }
                has_failed = result.is_err();
                stop.run_until_cancelled(sleep(SAVE_PAUSE)).await;
            } else if !is_last {
                stop.run_until_cancelled(changes.changed()).await;
            }
            if is_last {
                return;
            }
        }
    }

    /// Samples a population again and again. Never returns.
    pub(crate) async fn follow(&self, population: Arc<dyn Population>, metrics: &IncidentMetrics) {
        let (mut first, mut logged, mut took_before) = (None, BTreeSet::new(), Duration::ZERO);
        self.is_followed.store(true, Relaxed);
        loop {
            let began = Instant::now();
            let is_starting = first.get_or_insert(began).elapsed() < STARTUP;
            let (own, population_now, metrics) =
                (self.clone(), Arc::clone(&population), metrics.clone());
            blocking(move || own.update(&*population_now, is_starting, &metrics)).await;
            let present = self.present();
            if !is_starting {
                for problem in present.problems.iter().filter(|it| !logged.contains(*it)) {
                    warn!(%problem, "A dependency is ignored");
                }
                logged = present.problems.iter().cloned().collect();
            }
            let patience = present.patience();
            // One slow sample says more about the machine than about the population.
            let took = std::mem::replace(&mut took_before, began.elapsed()).min(began.elapsed());
            sleep((took * SHARE).clamp(MIN_PAUSE, MAX_PAUSE)).await;
            while !population.has_changed()
                && population.is_stale() == present.is_stale
                && began.elapsed() < patience
            {
                drop(timeout(TICK, self.woken.notified()).await);
            }
        }
    }

    /// Takes one sample and applies it. It blocks for as long as that takes.
    pub(crate) fn update(
        &self,
        population: &dyn Population,
        is_starting: bool,
        metrics: &IncidentMetrics,
    ) {
        let before = Arc::clone(&self.present().history);
        let mut history = History::clone(&before);
        let is_stale = population.is_stale();
        let sample = population::sample(population, &self.mutes);
        let findings = history.observe(sample, clock::now().millis(), is_starting);
        let mut problems = findings.problems;
        problems.retain(|it| !(self.is_partial && matches!(it, Problem::Unknown(_))));
        metrics.opened.inc_by(findings.opened as u64);
        set_count(&metrics.open, history.incidents().filter(|it| it.ended.is_none()).count());
        let cycles = problems.iter().filter(|it| matches!(it, Problem::Cycle(_))).count();
        set_count(&metrics.cycles, cycles);
        set_count(&metrics.unknown, problems.len() - cycles);
        problems.truncate(MAX_PROBLEMS);
        let history = if history == *before { before } else { Arc::new(history) };
        self.publish(Present {
            history,
            standings: findings.standings.into(),
            problems,
            is_starting,
            is_stale,
        });
    }

    pub(crate) fn publish(&self, new: Present) {
        self.present.send_if_modified(|present| {
            let differs = **present != new;
            if differs {
                *present = Arc::new(new);
            }
            differs
        });
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    spawn_blocking(work).await.unwrap_or_else(|panicked| resume_unwind(panicked.into_panic()))
}
