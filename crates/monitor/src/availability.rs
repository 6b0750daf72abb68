//! The availability of each service. The web page, the status page, badges, the metrics and reports all read it here.
//!
//! Time in which the verdict on a service pages counts as down, by the share that fails. The ledger has that for the last
//! 30 days, with the `outages` behind it. Days that are over go to the `archive`, and a `report` reads both.
//!
//! Times are counted in the seconds for which the daemon has been running ([`uptime`]), so that time
//! without a daemon is neither up nor down, and a restart adds nothing to the [`history`] of any service.
//!
//! A history takes at most 1.2 KB, and outlives its service's last instance by 30 days.

use std::{collections::BTreeMap, io, path::Path, sync::Arc, time::Duration};

use tokio_util::sync::CancellationToken;

use rollcall_judge::incident::{Loss, Millis};
use rollcall_model::{
    ServiceName,
    clock::{self, Timestamp},
    sync::Mutex,
};
use rollcall_runtime::housekeeping;

mod archive;
mod file;
mod history;
mod outages;
mod report;
#[cfg(test)]
mod tests;
mod uptime;

use self::{
    archive::{Archive, Day},
    history::{History, Point},
    outages::{Losing, Outages},
    uptime::{HOUR, Uptime},
};
pub use self::{
    archive::{ServiceInfo, ServiceInfos},
    outages::Outage,
    report::{Report, ServiceReport},
};
use crate::{checks::CheckTable, incidents::IncidentState};

/// Of how many services without instances the history is kept, in case they come back.
const MAX_ABSENT: usize = 10_000;

/// How often the running time is counted.
const TICK: Duration = Duration::from_secs(1);

/// How often the file is written. After a crash, the time since is unknown.
const SAVE_EVERY: Duration = Duration::from_secs(60);

/// By how many seconds a loss is dated back at most.
const MAX_BACKDATING: u32 = 600;

/// How long after its end a day is archived. No loss can be dated back into it then.
const ARCHIVE_AFTER: Millis = 15 * 60_000;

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

/// The seconds in which a service has had a verdict, and the part of them that counts against it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Times {
    pub observed: u32,
    pub down: u32,
}

/// The availability of all services. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Availability(Arc<Mutex<Ledger>>);

#[derive(Debug, Default)]
struct Ledger {
    uptime: Uptime,
    services: BTreeMap<ServiceName, History>,
    /// The running time when this process started, and the totals then. Its counters begin there: a crash sets the totals
    /// back, which Prometheus would take for a counter that has begun anew and has grown by all of them.
    started: u32,
    at_start: BTreeMap<ServiceName, Point>,
    outages: Outages,
    /// Whether `outages` is complete. Releases up to 0.4.0 have kept only incidents.
    has_outages: bool,
    /// When the daemon first counted.
    began: Option<Millis>,
    /// `None` without a data directory.
    archive: Option<Archive>,
    /// The running time up to which the days have their files.
    archived: u32,
}

/// The labels and objectives that services have now.
pub fn infos(check_table: &CheckTable, present: &IncidentState) -> ServiceInfos {
    let mut infos = ServiceInfos::new();
    for (service, profile) in present.profiles.iter() {
        infos.entry(service.clone()).or_default().labels = profile.labels.clone();
    }
    for (service, objective) in check_table.objectives() {
        let highest = &mut infos.entry(service.shared()).or_default().objective;
        *highest = Some(highest.map_or(objective, |known| known.max(objective)));
    }
    infos
}

impl Ledger {
    /// Whether the daemon has run on a day at a time that the day's file lacks.
    fn has_unarchived_time(&self, day: Day) -> bool {
        let hours = day.hours();
        self.uptime.at(hours.end) > self.uptime.at(hours.start).max(self.archived)
    }

    /// The first day that is due for the archive.
    fn next_to_archive(&self, now: Timestamp) -> Option<Day> {
        let days = self.uptime.hours().iter().map(|(hour, _)| Day::of(hour * HOUR * 1000));
        let mut over = days.take_while(|day| day.period().end + ARCHIVE_AFTER <= now.millis());
        over.find(|day| self.has_unarchived_time(*day))
    }

    /// Stops counting for the services that are not present, and forgets the oldest of too many.
    fn follow_absent(&mut self, edges: &[u32]) {
        let mut absent = Vec::new();
        for (service, history) in
            self.services.iter_mut().filter(|(_, history)| !history.is_present)
        {
            history.enter(None, self.uptime.seconds(), edges);
            absent.push((history.changed(), service.clone()));
        }
        absent.sort_unstable();
        for (_, service) in &absent[..absent.len().saturating_sub(MAX_ABSENT)] {
            self.services.remove(service);
            self.at_start.remove(service);
        }
    }
}

impl Availability {
    /// Continues from the files in a data directory. Blocks.
    pub(super) fn load(&self, directory: &Path) {
        let archive = Archive::in_data_directory(directory);
        let mut ledger = file::load(&file::at(directory));
        let days = if ledger.archived == 0 { archive.days() } else { Vec::new() };
        // The ledger has been lost, or an earlier release has saved it meanwhile. The files know those days better.
        if let Some((first, last)) = days.first().zip(days.last()) {
            ledger.archived = ledger.uptime.at(last.hours().end);
            ledger.began = Some(first.period().start);
        }
        *self.0.lock() = Ledger { archive: Some(archive), ..ledger };
    }

    /// Counts the running time, and saves the files in a data directory, until `stop`.
    pub(super) async fn keep(
        &self,
        directory: &Path,
        infos: impl Fn() -> ServiceInfos + Clone + Send + 'static,
        stop: &CancellationToken,
    ) {
        let counting = async {
            loop {
                let is_empty = self.0.lock().services.is_empty();
                housekeeping::tick(if is_empty { housekeeping::IDLE } else { TICK }).await;
                self.advance(clock::now());
            }
        };
        let (file, own) = (file::at(directory), self.clone());
        let saving = file.save_every(SAVE_EVERY, stop, move |to| {
            let archived = own.archive(clock::now(), infos);
            file::save(&own, to).and(archived)
        });
        tokio::join!(stop.run_until_cancelled(counting), saving);
    }

    /// Writes the days that are over to the archive. Blocks.
    fn archive(&self, now: Timestamp, infos: impl Fn() -> ServiceInfos) -> io::Result<()> {
        loop {
            let ledger = self.0.lock();
            let due = ledger.next_to_archive(now).filter(|_| ledger.has_outages);
            let Some((day, archive)) = due.zip(ledger.archive.clone()) else { return Ok(()) };
            // Samples wait for the ledger, so it is held neither for the check table nor for the disk.
            drop(ledger);
            let infos = infos();
            let record = self.0.lock().record_of(day, &infos);
            if !record.services.is_empty() {
                archive.write(day, &record)?;
            }
            let ledger = &mut *self.0.lock();
            ledger.archived = ledger.uptime.at(day.hours().end);
        }
    }

    /// Counts the time since the last call, in which all services stayed as they were.
    pub fn advance(&self, now: Timestamp) {
        let Ledger { uptime, services, at_start, outages, began, .. } = &mut *self.0.lock();
        began.get_or_insert(now.millis());
        if uptime.advance(now) {
            let oldest = uptime.oldest();
            services.retain(|_, history| history.is_present || history.changed() > oldest);
            at_start.retain(|service, _| services.contains_key(service));
            for history in services.values_mut() {
                history.forget_before(oldest);
            }
            if uptime.is_full() {
                outages.forget_before(uptime.first_hour().unwrap_or_default());
            }
        }
    }

    /// Takes these as the losses from now on, and all other services as absent. A service whose time does not count has
    /// none, and one that is up has the default.
    pub(crate) fn record(
        &self,
        now: Timestamp,
        losses: Vec<(ServiceName, Option<Loss>)>,
        incidents: &IncidentState,
    ) {
        let ledger = &mut *self.0.lock();
        if !std::mem::replace(&mut ledger.has_outages, true) {
            ledger.outages = Outages::of_incidents(&incidents.history);
        }
        let at = ledger.uptime.seconds();
        let present = losses.len();
        let edges = ledger.uptime.edges();
        for history in ledger.services.values_mut() {
            history.is_present = false;
        }
        for (service, loss) in losses {
            let history =
                ledger.services.entry(service.clone()).or_insert_with(|| History::new(at));
            history.is_present = true;
            let Some(Loss { percent: percent @ 1.., since }) = loss else {
                history.enter(loss.map(|loss| loss.percent), at, &edges);
                continue;
            };
            let late = now.since(Timestamp::from_millis(since)).as_secs();
            let began = at.saturating_sub(u32::try_from(late).unwrap_or(u32::MAX));
            let earliest = at.saturating_sub(MAX_BACKDATING).max(ledger.started);
            let from = history.start_of(percent, began, at).max(earliest);
            history.enter(Some(percent), from, &edges);
            let losing = Losing {
                since: now.millis() - Millis::from(at - from) * 1000,
                down_before: history.at(from).down,
                failure: incidents.services.failure(service.as_str()),
            };
            ledger.outages.follow(service.shared(), losing);
        }
        if ledger.services.len() > present {
            ledger.follow_absent(&edges);
        }
        ledger.outages.update(now.millis(), |service| {
            let history = ledger.services.get(&service.parse::<ServiceName>().ok()?)?;
            Some((history.at(at).down, history.loss() > Some(0)))
        });
    }

    /// The times of the present services since this process started. Both only grow.
    pub fn counters(&self) -> Vec<(ServiceName, Times)> {
        let ledger = self.0.lock();
        let present = ledger.services.iter().filter(|(_, history)| history.is_present);
        let counter = |(service, history): (&ServiceName, &History)| {
            let start = ledger.at_start.get(service).copied().unwrap_or_default();
            (service.clone(), history.at(ledger.uptime.seconds()).since(start))
        };
        present.map(counter).collect()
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
