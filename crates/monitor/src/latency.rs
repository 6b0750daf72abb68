//! How long the probes of each service have taken, over the last 30 days.
//!
//! Probes add to the [`Pending`] sums of their class, and [`run`] moves these into the buckets of
//! their service once a minute. Only probes that passed count: the time of a refused connection or
//! of a timeout says nothing about the speed of a service.
//!
//! The history is saved every 15 minutes and at shutdown. The last hour is also kept by `minutes`, with the failed probes.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{task::yield_now, time::Instant};
use tokio_util::sync::CancellationToken;

use rollcall_model::{
    ServiceName,
    clock::{self, Timestamp},
    sync::Mutex,
};
use rollcall_runtime::{housekeeping, tasks::blocking};

use super::{
    availability::Window,
    checks::{CheckTable, InstanceRef},
};

mod file;
mod minutes;
#[cfg(test)]
mod tests;

use self::minutes::Hour;
pub use self::minutes::Minute;

/// Of how many services the latency is kept. Each takes at most 82 buckets of 24 bytes.
const MAX_SERVICES: usize = 10_000;

/// How often the sums of all classes are collected.
const COLLECT_EVERY: Duration = Duration::from_secs(60);

/// How often the file is written. A crash loses the probes since.
const SAVE_EVERY: Duration = Duration::from_secs(15 * 60);

/// The probes of a class that have passed since they were last collected, in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    probes: AtomicU64,
    total: AtomicU64,
    slowest: AtomicU64,
    /// The number of probes that have failed meanwhile.
    failures: AtomicU64,
}

/// A number of probes and their durations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Summary {
    pub probes: u64,
    pub(crate) total: Duration,
    pub slowest: Duration,
}

/// The latency of all services.
#[derive(Debug, Default)]
pub struct Latencies {
    services: Mutex<Services>,
    last_hours: Mutex<BTreeMap<ServiceName, Box<Hour>>>,
}

type Services = BTreeMap<ServiceName, History>;

/// For each of [`Window::ALL`], those of its buckets that have a probe, oldest first.
type History = [Vec<Bucket>; 3];

/// A [`Summary`] in microseconds, from an hour since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Bucket {
    hour: i32,
    probes: u64,
    total: u64,
    slowest: u32,
}

impl Pending {
    pub(crate) fn add(&self, nanos: u64) {
        self.total.fetch_add(nanos, Relaxed);
        // A new maximum is rare, and reading is cheaper than writing.
        if nanos > self.slowest.load(Relaxed) {
            self.slowest.fetch_max(nanos, Relaxed);
        }
        self.probes.fetch_add(1, Relaxed);
    }

    pub(crate) fn add_failure(&self) {
        self.failures.fetch_add(1, Relaxed);
    }

    fn take(&self) -> Option<Summary> {
        let take_time = |nanos: &AtomicU64| Duration::from_nanos(nanos.swap(0, Relaxed));
        (self.probes.load(Relaxed) > 0).then(|| Summary {
            probes: self.probes.swap(0, Relaxed),
            total: take_time(&self.total),
            slowest: take_time(&self.slowest),
        })
    }
}

impl Summary {
    /// The probes of both.
    pub fn with(self, other: Self) -> Self {
        Self {
            probes: self.probes.saturating_add(other.probes),
            total: self.total.saturating_add(other.total),
            slowest: self.slowest.max(other.slowest),
        }
    }

    /// `None` without a probe.
    pub fn mean(self) -> Option<Duration> {
        let nanos = self.total.as_nanos().checked_div(self.probes.into())?;
        Some(Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)))
    }
}

impl Bucket {
    fn new(hour: i32, Summary { probes, total, slowest }: Summary) -> Self {
        Self {
            hour,
            probes,
            total: u64::try_from(total.as_micros()).unwrap_or(u64::MAX),
            slowest: u32::try_from(slowest.as_micros()).unwrap_or(u32::MAX),
        }
    }

    fn summary(self) -> Summary {
        let [total, slowest] = [self.total, self.slowest.into()].map(Duration::from_micros);
        Summary { probes: self.probes, total, slowest }
    }
}

/// The first hour of each bucket of a window.
fn hours(window: Window, now: Timestamp) -> impl Iterator<Item = i32> {
    window.starts(now).map(|hour| i32::try_from(hour).unwrap_or(i32::MAX))
}

impl Latencies {
    /// Adds probes to the current bucket of each window.
    fn add(&self, service: &ServiceName, summary: Summary, now: Timestamp) {
        let mut services = self.services.lock();
        if services.len() >= MAX_SERVICES && !services.contains_key(service) {
            return;
        }
        let history = services.entry(service.clone()).or_default();
        for (buckets, window) in history.iter_mut().zip(Window::ALL) {
            let hour = hours(window, now).last().unwrap_or_default();
            match buckets.binary_search_by_key(&hour, |bucket| bucket.hour) {
                Ok(at) => buckets[at] = Bucket::new(hour, buckets[at].summary().with(summary)),
                Err(_) => begin(buckets, Bucket::new(hour, summary), window, now),
            }
        }
    }

    /// Drops the services without a probe for 30 days, or for 24 hours if their room is needed.
    fn forget(&self, now: Timestamp) {
        self.last_hours.lock().retain(|_, hour| !hour.is_empty(now));
        let mut services = self.services.lock();
        let window = if services.len() >= MAX_SERVICES { Window::Day } else { Window::Month };
        let first = hours(window, now).next().unwrap_or_default();
        services.retain(|_, [day, ..]| day.last().is_some_and(|latest| latest.hour >= first));
    }

    /// The buckets of a window with their starts, oldest first.
    pub fn buckets(
        &self,
        service: &ServiceName,
        window: Window,
        now: Timestamp,
    ) -> Vec<(Timestamp, Summary)> {
        let services = self.services.lock();
        let mut all = services.get(service).into_iter().flatten().zip(Window::ALL);
        let kept = all.find(|(_, of)| *of == window).map_or(&[][..], |(kept, _)| kept.as_slice());
        let bucket = |hour: i32| {
            let found = kept.iter().find(|bucket| bucket.hour == hour);
            let start = Timestamp::from_seconds(i64::from(hour) * 3600);
            (start, found.map(|bucket| bucket.summary()).unwrap_or_default())
        };
        hours(window, now).map(bucket).collect()
    }

    /// The last sixty minutes with their starts, oldest first. There are none if the service has had no probe.
    pub fn minutes(&self, service: &ServiceName, now: Timestamp) -> Vec<(Timestamp, Minute)> {
        self.last_hours.lock().get(service).map(|hour| hour.minutes(now)).unwrap_or_default()
    }

    /// Takes over what the classes of an instance have counted.
    pub fn collect(&self, instance: InstanceRef<'_>, now: Timestamp) {
        let checks = instance.checks().iter();
        for check in checks.filter(|check| check.definition.probe.probe_type().is_probed()) {
            let pending = &check.class.slot.latency;
            let passed = pending.take();
            let failed = pending.failures.swap(0, Relaxed);
            if passed.is_none() && failed == 0 {
                continue;
            }
            if let Some(summary) = passed {
                self.add(&check.service, summary, now);
            }
            let mut hours = self.last_hours.lock();
            if hours.len() < MAX_SERVICES || hours.contains_key(&check.service) {
                let hour = hours.entry(check.service.clone()).or_default();
                hour.add(passed.unwrap_or_default(), failed, now);
            }
        }
    }
}

/// Adds the current bucket of a window. Those ahead of a clock that was set back give way if there
/// is no room.
fn begin(buckets: &mut Vec<Bucket>, new: Bucket, window: Window, now: Timestamp) {
    let first = hours(window, now).next().unwrap_or_default();
    buckets.retain(|bucket| bucket.hour >= first);
    buckets.truncate(hours(window, now).count() - 1);
    buckets.reserve_exact(1);
    buckets.insert(buckets.partition_point(|bucket| bucket.hour < new.hour), new);
}

/// Continues the latencies that are saved in a data directory, until `stop`.
pub async fn run(check_table: Arc<CheckTable>, directory: PathBuf, stop: CancellationToken) {
    let (latencies, file) = (check_table.latencies(), file::at(&directory));
    let saved = blocking(move || file::load(&file::at(&directory))).await;
    latencies.services.lock().extend(saved);
    let mut saved_at = Instant::now();
    loop {
        let is_last = stop.run_until_cancelled(housekeeping::tick(COLLECT_EVERY)).await.is_none();
        let (now, mut visit) = (clock::now(), check_table.visit());
        while visit.advance(|instance| latencies.collect(instance, now)) {
            yield_now().await;
        }
        latencies.forget(now);
        if is_last || saved_at.elapsed() >= SAVE_EVERY {
            saved_at = Instant::now();
            let table = Arc::clone(&check_table);
            file.store(move |to| file::save(table.latencies(), to)).await;
        }
        if is_last {
            return;
        }
    }
}
