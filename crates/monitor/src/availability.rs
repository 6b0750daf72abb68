//! How long each service has been up and down, over the last 30 days.
//!
//! Times are counted in the seconds for which the daemon has been running ([`uptime`]), so that time
//! without a daemon is neither up nor down, and a restart adds nothing to the [`history`] of any service.
//!
//! A history takes at most 1.2 KB, and outlives its service's last instance by 30 days.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use tokio_util::sync::CancellationToken;

use rollcall_judge::service::Condition;
use rollcall_model::{
    ServiceName,
    clock::{self, Timestamp},
    sync::Mutex,
};
use rollcall_runtime::housekeeping;

mod file;
mod history;
#[cfg(test)]
mod tests;
mod uptime;

use history::History;
use uptime::{HOUR, Uptime};

/// Of how many services without instances the history is kept, in case they come back.
const MAX_ABSENT: usize = 10_000;

/// How often the running time is counted.
const TICK: Duration = Duration::from_secs(1);

/// How often the file is written. After a crash, the time since is unknown.
const SAVE_EVERY: Duration = Duration::from_secs(60);

/// A time span that ends now. It consists of buckets that are aligned to UTC, the last of which is
/// not over yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Window {
    /// 24 buckets of an hour.
    #[default]
    Day,
    /// 28 buckets of six hours.
    Week,
    /// 30 buckets of a day.
    Month,
}

impl Window {
    pub const ALL: [Self; 3] = [Self::Day, Self::Week, Self::Month];

    /// The first hour of each bucket, counted from the Unix epoch.
    pub(super) fn starts(self, now: Timestamp) -> impl Iterator<Item = i64> {
        let (buckets, hours) = match self {
            Self::Day => (24, 1),
            Self::Week => (28, 6),
            Self::Month => (30, 24),
        };
        let current = now.millis().div_euclid(1000 * HOUR * hours);
        (current + 1 - buckets..=current).map(move |bucket| bucket * hours)
    }
}

/// How a service spent a time span, in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Bucket {
    pub start: Timestamp,
    pub up: u32,
    pub down: u32,
    /// The daemon was not running, or the service was absent, in maintenance or without a verdict.
    pub unknown: u32,
}

/// The availability of all services. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Availability(Arc<Mutex<Ledger>>);

#[derive(Debug, Default)]
struct Ledger {
    uptime: Uptime,
    services: BTreeMap<ServiceName, History>,
}

impl Availability {
    /// Continues from the file in a data directory. Blocks.
    pub(super) fn load(&self, directory: &Path) {
        *self.0.lock() = file::load(&file::at(directory));
    }

    /// Counts the running time, and saves the file in a data directory, until `stop`.
    pub(super) async fn keep(&self, directory: &Path, stop: &CancellationToken) {
        let counting = async {
            loop {
                let is_empty = self.0.lock().services.is_empty();
                housekeeping::tick(if is_empty { housekeeping::IDLE } else { TICK }).await;
                self.advance(clock::now());
            }
        };
        let (file, own) = (file::at(directory), self.clone());
        let saving = file.save_every(SAVE_EVERY, stop, move |to| file::save(&own, to));
        tokio::join!(stop.run_until_cancelled(counting), saving);
    }

    /// Counts the time since the last call, in which all services stayed as they were.
    pub fn advance(&self, now: Timestamp) {
        let Ledger { uptime, services, .. } = &mut *self.0.lock();
        if uptime.advance(now) {
            let oldest = uptime.oldest();
            services.retain(|_, history| history.is_present || history.changed() > oldest);
            for history in services.values_mut() {
                history.forget_before(oldest);
            }
        }
    }

    /// Takes these as the conditions from now on, and all other services as absent.
    pub(crate) fn record(&self, now: Timestamp, conditions: Vec<(ServiceName, Condition)>) {
        let Ledger { uptime, services, .. } = &mut *self.0.lock();
        let (at, present) = (uptime.seconds(), conditions.len());
        let starts = Window::ALL.into_iter().flat_map(|window| window.starts(now));
        let mut edges: Vec<_> = starts.map(|hour| uptime.at(hour)).collect();
        edges.sort_unstable();
        edges.dedup();
        for history in services.values_mut() {
            history.is_present = false;
        }
        for (service, condition) in conditions {
            let history = services.entry(service).or_insert_with(|| History::new(at));
            history.is_present = true;
            history.enter(condition, at, &edges);
        }
        if services.len() == present {
            return;
        }
        let mut absent = Vec::new();
        for (service, history) in services.iter_mut().filter(|(_, history)| !history.is_present) {
            history.enter(Condition::Unknown, at, &edges);
            absent.push((history.changed(), service.clone()));
        }
        absent.sort_unstable();
        for (_, service) in &absent[..absent.len().saturating_sub(MAX_ABSENT)] {
            services.remove(service);
        }
    }

    /// For how many seconds a service has ever been up or down. This clock stands while the daemon is
    /// away, and while the service is unknown.
    pub(super) fn observed(&self, service: &str) -> u32 {
        let ledger = self.0.lock();
        let history = service.parse::<ServiceName>().ok().and_then(|it| ledger.services.get(&it));
        let totals = history.map(|it| it.at(ledger.uptime.seconds())).unwrap_or_default();
        totals.up.saturating_add(totals.down)
    }

    /// The services with this prefix that had an instance when they were last sampled, by name.
    pub(crate) fn services(&self, prefix: &str) -> Vec<ServiceName> {
        let ledger = self.0.lock();
        let from = match prefix.parse::<ServiceName>() {
            Ok(first) => ledger.services.range(first..),
            Err(_) => ledger.services.range::<ServiceName, _>(..),
        };
        from.take_while(|(service, _)| service.as_str().starts_with(prefix))
            .filter(|(_, history)| history.is_present)
            .map(|(service, _)| service.clone())
            .collect()
    }

    /// When the history of a service begins, or without one that of the daemon, if that is within the
    /// window.
    pub fn counted_since(
        &self,
        service: Option<&ServiceName>,
        window: Window,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let ledger = self.0.lock();
        let first = match service {
            Some(service) => ledger.services.get(service)?.points().next()?.at,
            None => 0,
        };
        let start = Timestamp::from_seconds(window.starts(now).next()? * HOUR);
        ledger.uptime.time_of(first, now).filter(|since| *since > start)
    }

    /// The buckets of a window, oldest first.
    pub fn buckets(&self, service: &ServiceName, window: Window, now: Timestamp) -> Vec<Bucket> {
        let ledger = self.0.lock();
        let (uptime, history) = (&ledger.uptime, ledger.services.get(service));
        let edge = |wall, at| (wall, history.map(|history| history.at(at)).unwrap_or_default());
        let starts = window.starts(now);
        let mut edges: Vec<_> = starts
            .map(|hour| edge(Timestamp::from_seconds(hour * HOUR), uptime.at(hour)))
            .collect();
        edges.push(edge(now, uptime.seconds()));
        let pairs = edges.iter().zip(&edges[1..]);
        pairs
            .map(|(&(start, from), &(end, to))| {
                let (up, down) = (to.up.saturating_sub(from.up), to.down.saturating_sub(from.down));
                let length = u32::try_from(end.since(start).as_secs()).unwrap_or(u32::MAX);
                Bucket { start, up, down, unknown: length.saturating_sub(up).saturating_sub(down) }
            })
            .collect()
    }
}
