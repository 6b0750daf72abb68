//! The incidents of a daemon, in memory and on disk.
//!
//! They are derived by `judge::incident` from the samples that `services` takes. Whoever tells people of
//! incidents reads [`Incidents::present`], and waits on [`Incidents::changes`].
//!
//! Direct alerts, messages and, by way of metrics, the rules all take from it the `ServiceState` of each service.
//!
//! The checks of nodes count as the service `_node`. Incidents are saved
//! within 5 seconds of a change. For a minute after a start, a service without a status does not
//! count as recovered.

use std::{path::Path, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::warn;

pub mod acknowledgements;
mod journal;
pub mod rechecks;
mod standby;

use rollcall_judge::{
    incident::{
        Acknowledgement, Coverage, History, Incident, Remark, Sample, ServiceState, ServiceStates,
        dependencies::Problem,
    },
    page::Page,
};
use rollcall_model::{
    clock::{self, Timestamp},
    sync::Mutex,
};
use rollcall_runtime::{
    files::StateFile,
    metrics::{incidents::IncidentMetrics, set_count},
    tasks::blocking,
};

use crate::{
    mutes::Mutes,
    profiles::{self, Profiles},
    shared_list::{SharedList as _, Storage},
};

/// How often the sampler and the senders look at what falls due by time.
pub const TICK: Duration = Duration::from_secs(1);

/// How often services are sampled if nothing changes and no page waits. Incidents change with time, and results grow
/// stale.
const WHILE_ACTIVE: Duration = Duration::from_secs(3);
const AT_REST: Duration = Duration::from_secs(30);

/// With a sample older than this, the sampler counts as stuck.
const MAX_SAMPLE_AGE: Duration = AT_REST.saturating_mul(4);

/// Most problems of dependencies that are shown.
const MAX_PROBLEMS: usize = 1000;

#[derive(Serialize, Deserialize)]
struct Saved<H> {
    history: H,
}

fn file(directory: &Path) -> StateFile {
    StateFile::new(directory.join("incidents.json"), 1)
}

/// The incidents at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IncidentState {
    pub history: Arc<History>,
    pub services: Arc<ServiceStates>,
    /// The profiles of all services. One whose page fires has the labels with which that began.
    pub profiles: Arc<Profiles>,
    pub problems: Vec<Problem>,
    pub acknowledgements: Arc<[Acknowledgement]>,
    /// Whether failures may be missing, because not everything has been listed and probed yet.
    pub is_warming_up: bool,
    /// Whether what other daemons have found may be missing, because the catalog is out of date.
    pub is_stale: bool,
    /// Whether it comes from a sample. Before the first, it has no pages.
    pub is_sampled: bool,
}

/// What [`Incidents::update`] derives the next [`IncidentState`] from.
pub(super) struct Input {
    pub(super) sample: Sample,
    /// The profiles of all services, with the labels that their instances have at present.
    pub(super) profiles: Profiles,
    /// See [`IncidentState::is_warming_up`].
    pub(super) is_warming_up: bool,
    /// See [`IncidentState::is_stale`].
    pub(super) is_stale: bool,
}

impl IncidentState {
    /// The acknowledgements that hold for services of a whole incident.
    pub fn coverage<'a>(&'a self, incident: &'a Incident) -> Coverage<'a> {
        Coverage::of(incident, &self.acknowledgements)
    }

    /// The latest acknowledgement of an incident, if all of them together cover all that pages in it.
    pub fn acknowledgement_of<'a>(&'a self, incident: &'a Incident) -> Option<&'a Acknowledgement> {
        let coverage = self.coverage(incident);
        coverage.touching(incident).last().filter(|_| coverage.is_complete(incident))
    }

    /// Whether a service without a page is known to need none.
    pub const fn has_all_pages(&self) -> bool {
        self.is_sampled && !self.is_warming_up && !self.is_stale
    }

    /// For how long it can be relied on if no status changes.
    pub(super) fn valid_for(&self) -> Duration {
        let mut failures = self.services.failures().map(|(_, failure)| failure);
        let is_closing =
            |(_, state): (_, &ServiceState)| matches!(state.page, Page::Closing { .. });
        // A probe that passes again is no change, but is what an unsettled failure waits for.
        if failures.clone().any(|failure| !failure.is_settled) {
            Duration::ZERO
        } else if failures.any(|failure| failure.excuses.is_delayed)
            || self.services.all().any(is_closing)
        {
            TICK
        } else if self.history.is_active() || !self.services.is_empty() {
            WHILE_ACTIVE
        } else {
            AT_REST
        }
    }
}

/// A handle to the incidents. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Incidents {
    present: watch::Sender<Arc<IncidentState>>,
    /// The incidents of another daemon, from which the next sample goes on.
    adopted: watch::Sender<Option<Arc<History>>>,
    /// The requests that wait for the leader's incidents. `None` unless this daemon is a hub.
    waiting: Arc<Mutex<Option<standby::Waiting>>>,
    /// When the last sample began. It is kept apart from `present`, since another sample is no change.
    sampled_at: Arc<Mutex<Option<Timestamp>>>,
    storage: Arc<Storage>,
    /// The notifications that go into the journals with the next sample.
    deliveries: Arc<Mutex<Vec<Remark>>>,
    pub mutes: Mutes,
    /// Whether there are services that this daemon cannot see, so that an unknown name is no problem.
    pub is_partial: bool,
}

impl Incidents {
    pub fn new(mutes: Mutes, is_partial: bool) -> Self {
        Self { mutes, is_partial, ..Self::default() }
    }

    pub fn present(&self) -> Arc<IncidentState> {
        Arc::clone(&self.present.borrow())
    }

    /// Whether the sampler is stuck, so that an outage would not show in [`Self::present`].
    pub fn is_outdated(&self) -> bool {
        self.sampled_at.lock().is_some_and(|at| clock::now().since(at) >= MAX_SAMPLE_AGE)
    }

    pub fn set_sampled_at(&self, began: Timestamp) {
        *self.sampled_at.lock() = Some(began);
    }

    /// Tells whenever [`Self::present`] has changed. A slow reader skips states.
    pub fn changes(&self) -> watch::Receiver<Arc<IncidentState>> {
        self.present.subscribe()
    }

    /// Continues from the incidents, acknowledgements and mutes in a data directory.
    pub async fn load(&self, directory: &Path) {
        let file = file(directory);
        let saved = blocking(move || file.load(|Saved { history }| Ok(history))).await;
        let history = Arc::new(saved.unwrap_or_default());
        self.publish(IncidentState { history, is_warming_up: true, ..IncidentState::default() });
        tokio::join!(self.load_list(directory), self.mutes.load_list(directory));
    }

    /// Replaces the incidents by those that another daemon has told people of, with the next sample.
    pub fn adopt(&self, history: Arc<History>) {
        self.adopted.send_replace(Some(history));
    }

    /// Waits until a sample has gone on from the incidents given to [`Self::adopt`].
    pub async fn adopted(&self) {
        drop(self.adopted.subscribe().wait_for(Option::is_none).await);
    }

    /// Waits until there are incidents to adopt.
    pub(super) async fn adoption(&self) {
        drop(self.adopted.subscribe().wait_for(Option::is_some).await);
    }

    pub(super) fn awaits_sample(&self) -> bool {
        self.adopted.borrow().is_some()
    }

    /// Writes every change to a data directory, until `stop`.
    pub async fn save(&self, directory: &Path, stop: &CancellationToken) {
        let save = |file: &StateFile, history: &History| file.save(Saved { history });
        file(directory).save_changes(self.changes(), stop, |state| &state.history, save).await;
    }

    /// Applies a sample. Blocks.
    pub(super) fn update(&self, input: Input, metrics: &IncidentMetrics) {
        let Input { sample, mut profiles, is_warming_up, is_stale } = input;
        let last = self.present();
        let adopted = self.adopted.borrow().clone();
        let mut history = History::clone(adopted.as_ref().unwrap_or(&last.history));
        let now = clock::now().millis();
        if adopted.is_some() {
            history.keep_past_of(&last.history, now);
        }
        for remark in std::mem::take(&mut *self.deliveries.lock()) {
            history.add_notification(remark);
        }
        let findings = history.observe(sample, now, is_warming_up);
        profiles::override_labels(&mut profiles, history.labels_of_pages());
        let mut problems = findings.problems;
        if self.is_partial {
            problems.retain(|problem| !matches!(problem, Problem::Unknown(_)));
        }
        metrics.opened.inc_by(findings.opened as u64);
        set_gauges(metrics, &history, &problems);
        problems.truncate(MAX_PROBLEMS);
        // Just after a start, a dependency may only not be listed yet.
        if !is_warming_up {
            warn_of_new_problems(&problems, &last);
        }
        // The file is written whenever the history is another allocation, so an equal one is not replaced.
        let history =
            if history == *last.history { Arc::clone(&last.history) } else { history.into() };
        self.publish_sampled(IncidentState {
            history,
            services: findings.services.into(),
            profiles: profiles.into(),
            problems,
            acknowledgements: Arc::default(),
            is_warming_up,
            is_stale,
            is_sampled: true,
        });
        self.adopted.send_if_modified(|pending| {
            // Incidents that were adopted while this sample was applied are left for the next.
            let is_applied = pending.is_some() && *pending == adopted;
            if is_applied {
                *pending = None;
            }
            is_applied
        });
    }

    /// Keeps the present acknowledgements, which may have changed while the sample was applied.
    fn publish_sampled(&self, mut new: IncidentState) {
        self.present.send_if_modified(|present| {
            new.acknowledgements = Arc::clone(&present.acknowledgements);
            new.transcribe();
            replace(present, new)
        });
    }

    pub fn publish(&self, new: IncidentState) {
        self.present.send_if_modified(|present| replace(present, new));
    }
}

fn set_gauges(metrics: &IncidentMetrics, history: &History, problems: &[Problem]) {
    let open = history.incidents().filter(|incident| incident.ended.is_none()).count();
    set_count(&metrics.open, open);
    let cycles = problems.iter().filter(|problem| matches!(problem, Problem::Cycle(_))).count();
    set_count(&metrics.cycles, cycles);
    set_count(&metrics.unknown, problems.len() - cycles);
}

/// Logs the problems that were not logged with the `last` state. While that was warming up, none were.
fn warn_of_new_problems(problems: &[Problem], last: &IncidentState) {
    let logged: &[Problem] = if last.is_warming_up { &[] } else { &last.problems };
    if problems == logged {
        return;
    }
    for problem in problems.iter().filter(|problem| !logged.contains(problem)) {
        warn!(%problem, "A dependency is ignored");
    }
}

/// Replaces the present state if the new one differs. Returns whether it does.
fn replace(present: &mut Arc<IncidentState>, new: IncidentState) -> bool {
    let differs = **present != new;
    if differs {
        *present = Arc::new(new);
    }
    differs
}
