//! How long each service has been up and down, over the last 30 days.
//!
//! A [`sampler`] looks at the check table; probes do no work for this. Times are counted in the
//! seconds for which the daemon has been running ([`uptime`]), so that time without a daemon is
//! neither up nor down, and a restart adds nothing to the [`history`] of any service.
//!
//! Services are sampled a second after a change, at up to 50,000 instances a second. A history
//! takes at most 1.2 KB, and outlives its service's last instance by 30 days. It is saved once a
//! minute and at shutdown. A damaged file is renamed to `NAME.damaged-TIME`, and the history starts
//! anew.

use std::{
    collections::BTreeMap,
    ops::Index,
    sync::{Arc, MutexGuard},
};

use crate::{
    model::{ServiceName, Status, clock::Timestamp, sync::Mutex},
    monitor::checks::InstanceRef,
};

mod file;
mod history;
pub(crate) mod sampler;
#[cfg(test)]
mod tests;
mod uptime;

use history::History;
use uptime::{HOUR, Uptime};

/// Of how many services without instances the history is kept, in case they come back.
const MAX_ABSENT: usize = 10_000;

/// The state of a service as a whole, most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum Condition {
    /// No instance is usable, and one is critical.
    Down,
    /// An instance is usable, and one is critical, in warning or stays unknown.
    Degraded,
    /// No instance has a current verdict.
    #[default]
    Unknown,
    /// All instances are in maintenance.
    Maintenance,
    /// An instance is passing, and none is critical, in warning or stays unknown.
    Up,
}

impl Condition {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Down => "down",
            Self::Degraded => "degraded",
            Self::Unknown => "unknown",
            Self::Maintenance => "maintenance",
            Self::Up => "up",
        }
    }

    /// `None` if time in this condition counts neither as up nor as down.
    const fn is_available(self) -> Option<bool> {
        match self {
            Self::Up | Self::Degraded => Some(true),
            Self::Down => Some(false),
            Self::Unknown | Self::Maintenance => None,
        }
    }
}

/// Numbers of instances by status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Counts {
    by_status: [usize; Status::COUNT],
    /// Whether one of the unknown instances stays so, and is not merely new.
    stays_unknown: bool,
}

impl Counts {
    pub(crate) const fn add(&mut self, status: Status) {
        self.by_status[status.index()] += 1;
    }

    /// Adds an instance that this daemon observes. Returns its status.
    pub(crate) fn add_observed(&mut self, instance: InstanceRef<'_>) -> Status {
        self.add_as(instance, instance.current_status())
    }

    fn add_as(&mut self, instance: InstanceRef<'_>, status: Status) -> Status {
        self.add(status);
        self.stays_unknown |= status == Status::Unknown && instance.stays_unknown();
        status
    }

    pub(crate) fn total(&self) -> usize {
        self.by_status.iter().sum()
    }

    /// How many of the instances that count are not passing, in percent and rounded down.
    fn impaired(&self) -> u8 {
        let unknown = if self.stays_unknown { self[Status::Unknown] } else { 0 };
        let bad = self[Status::Critical] + self[Status::Warning] + unknown;
        u8::try_from(bad * 100 / (bad + self[Status::Passing]).max(1)).unwrap_or(100)
    }

    /// The condition of a service with these instances.
    pub(crate) fn condition(&self) -> Condition {
        let any = |status| self[status] > 0;
        if any(Status::Warning)
            || any(Status::Passing) && (any(Status::Critical) || self.stays_unknown)
        {
            Condition::Degraded
        } else if any(Status::Passing) {
            Condition::Up
        } else if any(Status::Critical) {
            Condition::Down
        } else if any(Status::Maintenance) && !any(Status::Unknown) {
            Condition::Maintenance
        } else {
            Condition::Unknown
        }
    }
}

impl Index<Status> for Counts {
    type Output = usize;

    fn index(&self, status: Status) -> &usize {
        &self.by_status[status.index()]
    }
}

/// A time span that ends now. It consists of buckets that are aligned to UTC, the last of which is
/// not over yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Window {
    /// 24 buckets of an hour.
    #[default]
    Day,
    /// 28 buckets of six hours.
    Week,
    /// 30 buckets of a day.
    Month,
}

impl Window {
    pub(crate) const ALL: [Self; 3] = [Self::Day, Self::Week, Self::Month];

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
pub(crate) struct Bucket {
    pub(crate) start: Timestamp,
    pub(crate) up: u32,
    pub(crate) down: u32,
    /// The daemon was not running, or the service was absent, in maintenance or without a verdict.
    pub(crate) unknown: u32,
}

/// For each service that is degraded, the percentage of its instances that are not passing.
pub(crate) type Impaired = BTreeMap<ServiceName, u8>;

/// The availability of all services.
#[derive(Debug, Default)]
pub(crate) struct Availability(Mutex<Ledger>);

#[derive(Debug, Default)]
struct Ledger {
    uptime: Uptime,
    services: BTreeMap<ServiceName, History>,
    impaired: Arc<Impaired>,
}

impl Availability {
    /// Counts the time since the last call, in which all services stayed as they were.
    pub(crate) fn advance(&self, now: Timestamp) {
        let Ledger { uptime, services, .. } = &mut *self.ledger();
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
        let Ledger { uptime, services, .. } = &mut *self.ledger();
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

    /// The condition of a service when it was last sampled; `None` if it had no instance.
    pub(crate) fn condition(&self, service: &ServiceName) -> Option<Condition> {
        let ledger = self.ledger();
        ledger.services.get(service).filter(|history| history.is_present).map(History::condition)
    }

    /// Every sample ends by replacing it.
    pub(crate) fn impaired(&self) -> Arc<Impaired> {
        Arc::clone(&self.ledger().impaired)
    }

    /// The services with this prefix that had an instance when they were last sampled, by name.
    pub(crate) fn services(&self, prefix: &str) -> Vec<ServiceName> {
        let ledger = self.ledger();
        let from = match prefix.parse::<ServiceName>() {
            Ok(first) => ledger.services.range(first..),
            Err(_) => ledger.services.range::<ServiceName, _>(..),
        };
        from.take_while(|(service, _)| service.as_str().starts_with(prefix))
            .filter(|(_, history)| history.is_present)
            .map(|(service, _)| service.clone())
            .collect()
    }

    /// The buckets of a window, oldest first.
    pub(crate) fn buckets(
        &self,
        service: &ServiceName,
        window: Window,
        now: Timestamp,
    ) -> Vec<Bucket> {
        let ledger = self.ledger();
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

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.0.lock()
    }
}
