//! The days that are over, for thirteen months: one small file for each in the folder `history`.
//!
//! The ledger reaches back only a month, and is in memory. So each day is written once, soon after its end, and is read
//! only for a report. Files are kept by number and not by age, so a clock that is wrongly ahead erases nothing.

use std::{
    collections::HashMap,
    fs::{self, DirBuilder, File},
    io::{self, BufReader, BufWriter},
    ops::Range,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use arcstr::ArcStr;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use jiff::{civil::Date, tz::TimeZone};
use serde::{Deserialize, Serialize};
use tracing::warn;

use rollcall_judge::incident::{KEPT_DAYS, Millis};
use rollcall_model::compact::Pairs;
use rollcall_runtime::files;

use super::{Ledger, outages::Outage, uptime::HOUR};

const VERSION: u32 = 1;

const EXTENSION: &str = ".json.gz";

/// Most bytes of all files together. The oldest are deleted.
pub(super) const MAX_SIZE: u64 = 60_000_000;

/// In milliseconds.
const DAY: Millis = 24 * HOUR * 1000;

/// A day of UTC, counted from the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Day(i64);

/// All that is kept of a day. It is stored: a new field needs a default.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct DayRecord {
    version: u32,
    pub(super) services: Vec<ServiceRecord>,
    /// Those that touch the day, as they were known at its end.
    pub(super) outages: Vec<Outage>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ServiceRecord {
    pub(super) name: ArcStr,
    #[serde(flatten)]
    pub(super) info: ServiceInfo,
    /// The seconds observed and down in each of the equal parts of the day.
    pub(super) sums: Vec<[u32; 2]>,
}

/// What a report says of a service besides its times.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ServiceInfo {
    #[serde(default, skip_serializing_if = "Pairs::is_empty")]
    pub labels: Pairs,
    /// The highest objective of its checks, if this daemon knows them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objective: Option<f64>,
}

/// By the name of their service.
pub type ServiceInfos = HashMap<ArcStr, ServiceInfo>;

/// The folder of the files.
#[derive(Debug, Clone)]
pub(super) struct Archive(PathBuf);

impl Day {
    pub(super) const fn of(at: Millis) -> Self {
        Self(at.div_euclid(DAY))
    }

    /// The first day that lies wholly after a period.
    pub(super) const fn after(period: &Range<Millis>) -> Self {
        Self(Self::of(period.end - 1).0 + 1)
    }

    /// The days that touch a period.
    pub(super) fn within(period: &Range<Millis>) -> impl Iterator<Item = Self> + use<> {
        (Self::of(period.start).0..=Self::of(period.end - 1).0).map(Self)
    }

    pub(super) const fn period(self) -> Range<Millis> {
        self.0 * DAY..(self.0 + 1) * DAY
    }

    /// Its first hour and that of the next day, counted from the Unix epoch.
    pub(super) const fn hours(self) -> Range<i64> {
        self.0 * 24..(self.0 + 1) * 24
    }

    pub(super) fn date(self) -> Date {
        let start = jiff::Timestamp::from_millisecond(self.period().start).unwrap_or_default();
        TimeZone::UTC.to_datetime(start).date()
    }

    fn named(file: &str) -> Option<Self> {
        let date: Date = file.strip_suffix(EXTENSION)?.parse().ok()?;
        Some(Self::of(date.to_zoned(TimeZone::UTC).ok()?.timestamp().as_millisecond()))
    }

    /// How many hours each of its sums has. In other time zones, a month begins within the days around its first.
    fn hours_per_sum(self) -> usize {
        let date = self.date();
        if date.day() == 1 || date == date.last_of_month() { 1 } else { 24 }
    }
}

impl Ledger {
    /// The record of a day, as far as the ledger has it.
    pub(super) fn record_of(&self, day: Day, infos: &ServiceInfos) -> DayRecord {
        let hours = day.hours();
        let hours = (hours.start..=hours.end).step_by(day.hours_per_sum());
        let edges: Vec<_> = hours.map(|hour| self.uptime.at(hour)).collect();
        let mut services = Vec::new();
        for (name, history) in &self.services {
            let sum = |pair: &[u32]| {
                let times = history.at(pair[1]).since(history.at(pair[0]));
                [times.observed, times.down]
            };
            let sums: Vec<_> = edges.windows(2).map(sum).collect();
            if sums.iter().any(|[observed, _]| *observed > 0) {
                let info = infos.get(name.as_str()).cloned().unwrap_or_default();
                services.push(ServiceRecord { name: name.shared(), info, sums });
            }
        }
        let outages = self.outages.all().filter(|outage| outage.overlaps(&day.period()));
        DayRecord { version: VERSION, services, outages: outages.cloned().collect() }
    }
}

impl Archive {
    pub(super) fn in_data_directory(directory: &Path) -> Self {
        Self(directory.join("history"))
    }

    fn path(&self, day: Day) -> PathBuf {
        self.0.join(format!("{}{EXTENSION}", day.date()))
    }

    /// Writes or replaces the file of a day, and deletes the oldest of too many. Blocks.
    pub(super) fn write(&self, day: Day, record: &DayRecord) -> io::Result<()> {
        // Not with its parents: a data directory that has been moved away must not come back empty.
        match DirBuilder::new().mode(0o700).create(&self.0) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let write = |file: &mut BufWriter<File>| {
            let mut encoder = BufWriter::new(GzEncoder::new(file, Compression::default()));
            serde_json::to_writer(&mut encoder, record)?;
            encoder.into_inner()?.try_finish()
        };
        files::replace_via(&self.path(day), &self.0.join("new"), write)
            .map_err(|(_, error)| error)?;
        self.delete_surplus()
    }

    /// The record of a day, if it has one. Blocks.
    pub(super) fn read(&self, day: Day) -> io::Result<Option<DayRecord>> {
        let file = match File::open(self.path(day)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            result => result?,
        };
        let record: DayRecord = serde_json::from_reader(BufReader::new(GzDecoder::new(file)))?;
        if record.version != VERSION {
            let text = format!("it has version {}; this release reads {VERSION}", record.version);
            return Err(io::Error::other(text));
        }
        Ok(Some(record))
    }

    /// The days that have a file, oldest first. Blocks.
    pub(super) fn days(&self) -> Vec<Day> {
        let entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let mut days: Vec<_> =
            entries.filter_map(|entry| Day::named(entry.file_name().to_str()?)).collect();
        days.sort_unstable();
        days
    }

    fn delete_surplus(&self) -> io::Result<()> {
        let mut size = 0;
        for (newer, day) in (0..).zip(self.days().into_iter().rev()) {
            let path = self.path(day);
            size += fs::metadata(&path)?.len();
            let is_old = newer >= KEPT_DAYS;
            if !is_old && size > MAX_SIZE {
                warn!(path = %path.display(), "Deleting a day of the history, which has grown too large");
            }
            if is_old || size > MAX_SIZE {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}
