//! The verdict on every service, and the task that keeps it up to date.
//!
//! It samples a [`Population`] after each change, and passes the result on to incidents, availability and
//! the status page. Probes do no work for any of them.

use std::{
    collections::HashMap,
    path::Path,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use arcstr::ArcStr;
use futures_util::future::select;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

mod local;
mod newcomers;
pub mod population;
mod sampler;
#[cfg(test)]
mod tests;

use rollcall_judge::{
    incident::{Loss, Millis, ServiceFailure, ServiceStates, sample::Routing},
    page::timing::has_passed,
    service::{Condition, Health, Verdict},
};
use rollcall_model::{
    ServiceName,
    clock::{self, Timestamp},
    sync::Mutex,
};
use rollcall_runtime::{
    cpu::Stopwatch, housekeeping, metrics::incidents::IncidentMetrics, tasks::blocking,
};

pub use self::{
    local::{Held, Local},
    sampler::{MAX_NOTIFY_AFTER, NOTIFY_AFTER},
};
use self::{
    population::Population,
    sampler::{Context, Sampler, Snapshot},
};
use super::{
    availability::{Availability, ServiceInfos},
    incidents::{Incidents, Input, TICK},
    mutes::Windows,
    profiles::LabelKeys,
    status_page::{self, StatusPage},
};

/// How long new labels may take to arrive, from the catalog or from agents, after the receivers have changed for them.
const RELABELLING: Millis = 2 * 60_000;

/// The pause after a sample is this many times its CPU time, within these bounds.
const SHARE: u32 = 20;
const MIN_PAUSE: Duration = Duration::from_millis(250);
pub const MAX_PAUSE: Duration = Duration::from_secs(10);

/// How long sources, clients and probes have after a start to say what there is.
pub const STARTUP: Duration = Duration::from_secs(60);

/// The instances of a service at the last sample.
#[derive(Debug, Clone, Copy, Default)]
pub struct Service {
    pub health: Health,
    /// For the public, a certificate that is still valid passes, and an announced window is maintenance.
    public: Health,
    /// Whether the daemon has lost sight of some of them, or cannot know that it has all.
    pub is_out_of_sight: bool,
}

impl Service {
    pub(crate) fn public_verdict(&self) -> Verdict {
        let Self { health, public, is_out_of_sight } = self;
        if *is_out_of_sight { Verdict::default() } else { health.public_verdict(*public) }
    }

    /// What it loses of its availability, with its `failure` if it has one. `None` if its time does not count.
    fn loss(&self, failure: Option<&ServiceFailure>, now: Millis) -> Option<Loss> {
        let condition = self.public_verdict().condition;
        if matches!(condition, Condition::Unknown | Condition::Maintenance) {
            return None;
        }
        // A hub shows a workload without any pod as down before it is sure of an outage.
        let is_shown_down = condition == Condition::Down && self.health.is_down();
        let judged = failure.and_then(|failure| failure.loss);
        Some(match judged {
            _ if is_shown_down => {
                Loss { percent: 100, since: judged.map_or(now, |loss| loss.since) }
            }
            // The public is spared what fails in an announced window, and a certificate that is still valid.
            Some(loss) if self.public.pages() => {
                Loss { percent: loss.percent.min(self.public.failing_percent()), ..loss }
            }
            Some(_) | None => Loss::default(),
        })
    }
}

/// All services that have an instance, by name.
pub type Sampled = HashMap<ArcStr, Service, foldhash::fast::RandomState>;

/// What the daemon knows about services as a whole.
#[derive(Debug, Default)]
pub struct Services {
    sampled: ArcSwap<Sampled>,
    pub availability: Availability,
    pub status_page: status_page::State,
    sampler: Mutex<Sampler>,
    notify_after: Mutex<Duration>,
    label_keys: Mutex<LabelKeys>,
    routing: Mutex<RoutingKey>,
    is_partial: AtomicBool,
    pages_replace_tickets: AtomicBool,
    woken: Notify,
}

/// The way in which the configuration chooses receivers by labels.
#[derive(Debug, Clone, Copy, Default)]
struct RoutingKey {
    /// See [`Routing::key`].
    key: Option<u64>,
    /// When the key last changed.
    since: Millis,
}

/// What held when a sample began. Another is due once that is too long ago, or holds no more.
struct Basis {
    began: Instant,
    windows: Windows,
    label_keys: LabelKeys,
}

impl Services {
    pub fn sampled(&self) -> Arc<Sampled> {
        self.sampled.load_full()
    }

    /// The verdict for the public, which is unknown for a service without instances.
    pub fn public_verdict(&self, service: &str) -> Verdict {
        self.sampled.load().get(service).map(Service::public_verdict).unwrap_or_default()
    }

    /// Says that a status has changed, so that the next sample does not wait for a tick.
    pub fn wake(&self) {
        self.woken.notify_one();
    }

    pub fn configure(&self, status_page: StatusPage) {
        self.status_page.update(
            Some(Arc::new(status_page)),
            self,
            &ServiceStates::default(),
            clock::now(),
        );
    }

    /// Sets how long an outage must last before people are told, unless its service says otherwise.
    pub fn set_notify_after(&self, delay: Duration) {
        *self.notify_after.lock() = delay;
    }

    /// Sets which labels services have, and the [`Routing::key`] of the receivers that they choose.
    pub fn set_labels(&self, keys: LabelKeys, routing: Option<u64>) {
        *self.label_keys.lock() = keys;
        let mut known = self.routing.lock();
        if known.key != routing {
            *known = RoutingKey { key: routing, since: clock::now().millis() };
        }
    }

    /// Whether other daemons have further instances of its services, so that its pages wake nobody.
    pub fn is_partial(&self) -> bool {
        self.is_partial.load(Relaxed)
    }

    pub fn set_partial(&self, is_partial: bool) {
        self.is_partial.store(is_partial, Relaxed);
    }

    /// Whether the instances of a service that pages are to get no alerts of their own.
    pub fn pages_replace_tickets(&self) -> bool {
        self.pages_replace_tickets.load(Relaxed)
    }

    pub fn set_pages_replace_tickets(&self, is_wanted: bool) {
        self.pages_replace_tickets.store(is_wanted, Relaxed);
    }

    /// Continues from the files in a data directory.
    pub async fn load(self: &Arc<Self>, directory: &Path) {
        let services = Arc::clone(self);
        let directory = directory.to_owned();
        blocking(move || {
            services.availability.load(&directory);
            services.status_page.load(&directory);
        })
        .await;
    }

    /// Counts the running time, and saves the histories in a data directory, until `stop`. `infos` gives what is archived
    /// with each day.
    pub async fn keep(
        &self,
        directory: &Path,
        infos: impl Fn() -> ServiceInfos + Clone + Send + 'static,
        stop: &CancellationToken,
    ) {
        let saving = self.status_page.save(directory, stop);
        tokio::join!(biased; saving, self.availability.keep(directory, infos, stop));
    }

    /// Samples a population again and again. Never returns.
    pub async fn follow(
        self: &Arc<Self>,
        population: Arc<dyn Population>,
        incidents: &Incidents,
        metrics: &IncidentMetrics,
    ) {
        let started = Instant::now();
        loop {
            let basis = Basis {
                began: Instant::now(),
                windows: self.windows(incidents),
                label_keys: self.label_keys.lock().clone(),
            };
            let is_warming_up = started.elapsed() < STARTUP;
            let take_sample = {
                let services = Arc::clone(self);
                let population = Arc::clone(&population);
                let incidents = incidents.clone();
                let metrics = metrics.clone();
                move || {
                    let stopwatch = Stopwatch::start();
                    services.sample(&*population, &incidents, is_warming_up, &metrics);
                    stopwatch.stop()
                }
            };
            let cpu_time = blocking(take_sample).await;
            let record = {
                let services = Arc::clone(self);
                let incidents = incidents.clone();
                let now = clock::now();
                move || services.record(&incidents, now)
            };
            // The histories are written during the pause, so they delay no notification.
            let pause = sleep((cpu_time * SHARE).clamp(MIN_PAUSE, MAX_PAUSE));
            tokio::join!(pause, blocking(record));
            self.until_sample_is_due(&*population, incidents, &basis).await;
        }
    }

    /// Waits until the last sample, which was taken on this `basis`, may be out of date.
    async fn until_sample_is_due(
        &self,
        population: &dyn Population,
        incidents: &Incidents,
        basis: &Basis,
    ) {
        let present = incidents.present();
        // Another daemon's finding may make a page wait for this daemon's probes.
        let tick = if present.services.failures().next().is_none() { TICK } else { MIN_PAUSE };
        // Without services or incidents nothing falls due by time, so the daemon may sleep until there is a change.
        let is_idle = self.sampled.load().is_empty() && !present.history.is_active();
        let mut changes = population.changes().filter(|_| is_idle);
        while !population.has_changed()
            && !incidents.awaits_sample()
            && population.is_stale() == present.is_stale
            && self.windows(incidents) == basis.windows
            && *self.label_keys.lock() == basis.label_keys
            && basis.began.elapsed() < present.valid_for()
        {
            if let Some(changes) = &mut changes {
                housekeeping::idle(select(pin!(changes.wait()), pin!(incidents.adoption()))).await;
            } else {
                select(pin!(housekeeping::tick(tick)), pin!(self.woken.notified())).await;
            }
        }
    }

    /// Takes one sample, and derives the verdicts and the incidents from it. Blocks.
    pub fn sample(
        &self,
        population: &dyn Population,
        incidents: &Incidents,
        is_warming_up: bool,
        metrics: &IncidentMetrics,
    ) {
        let began = clock::now();
        let is_stale = population.is_stale();
        let label_keys = self.label_keys.lock().clone();
        let context = Context {
            label_keys: &label_keys,
            windows: &self.windows(incidents),
            history: &incidents.present().history,
            notify_after: *self.notify_after.lock(),
            now: began.millis(),
        };
        let Snapshot { services, mut sample, profiles } =
            self.sampler.lock().take(population, context);
        let RoutingKey { key, since } = *self.routing.lock();
        sample.routing = Routing { key, is_new: !has_passed(since, RELABELLING, began.millis()) };
        self.sampled.store(Arc::new(services));
        incidents.update(Input { sample, profiles, is_warming_up, is_stale }, metrics);
        incidents.set_sampled_at(began);
        population.publish(&incidents.present().services);
    }

    /// Adds the last sample to the availability and to the status page. Blocks.
    pub fn record(&self, incidents: &Incidents, now: Timestamp) {
        let sampled = self.sampled();
        let present = incidents.present();
        let losses = sampled.iter().filter_map(|(name, service)| {
            let loss = service.loss(present.services.failure(name), now.millis());
            Some((ServiceName::try_from(name.clone()).ok()?, loss))
        });
        self.availability.advance(now);
        self.availability.record(now, losses.collect(), &present);
        self.status_page.update(None, self, &present.services, now);
    }

    fn windows(&self, incidents: &Incidents) -> Windows {
        incidents.mutes.open(&self.status_page.page().config.maintenance_windows)
    }
}
