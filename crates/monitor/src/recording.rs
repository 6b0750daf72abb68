//! The single results of chosen services: kept for a replay or a release gate, or passed on to a gate
//! that is watching.
//!
//! A class remembers that nobody wants its results (`Extras`), so other checks never get here.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::sync::mpsc;

use rollcall_judge::{Machine, Maintenance, Thresholds};
use rollcall_model::{
    CheckKey, Outcome, ServiceName, Status,
    clock::Timestamp,
    compact::Pairs,
    pattern,
    section::{Flaw, Section},
    sync::Mutex,
};
use rollcall_probe::ProbeType;

use super::{
    checks::{Check, CheckTable},
    state::Extras,
};

pub mod file;
pub mod replay;
#[cfg(test)]
mod tests;

/// The upper limit of `max_results`.
pub(crate) const MOST_RESULTS: usize = 1_000_000;

/// How many gates may watch at once.
pub const MOST_WATCHES: usize = 64;

/// How many results may wait for a gate. Further ones are left out of its sample.
const WATCH_DEPTH: usize = 16_384;

/// So many bytes of tags and metadata count as one result.
const LABEL_BYTES: usize = 256;

/// Patterns add no recording beyond this number, since each may take megabytes.
const MOST_SERVICES: usize = 100;

/// Which results are kept for `rollcall replay` and `rollcall gate --last`. See
/// [Decisions](decisions.md#replay).
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Config {
    /// The services, by name or by a pattern such as `shop-*`; patterns add no service beyond the
    /// hundredth. A recording is deleted when its service leaves this list.
    pub services: Vec<String>,
    /// How many of the latest results to keep of each service, at most 1,000,000. One takes about 50
    /// bytes.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub max_results: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self { services: Vec::new(), max_results: 100_000 }
    }
}

/// A check as it was when it had a result.
#[derive(Debug, PartialEq, Eq)]
pub struct Subject {
    pub key: CheckKey,
    pub protocol: ProbeType,
    pub(crate) thresholds: Thresholds,
    pub tags: Arc<[ArcStr]>,
    pub meta: Arc<Pairs>,
}

/// What a judge was told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// A conclusive result.
    Result(Outcome),
    /// Maintenance has begun or ended, and the verdict stays.
    Maintenance(Maintenance),
    /// Maintenance has ended, and with it the verdict.
    Reinstated,
}

/// One input to the judge of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub subject: Arc<Subject>,
    pub started: Timestamp,
    micros: u32,
    pub input: Input,
    /// The judge before it.
    pub before: Machine,
}

/// The recordings and watches of all services.
#[derive(Debug, Default)]
pub struct Recorder(Mutex<Taps>);

#[derive(Debug, Default)]
struct Taps {
    config: Config,
    rings: HashMap<ServiceName, Ring>,
    watches: Vec<(ServiceName, mpsc::Sender<Entry>)>,
}

/// The latest entries of a service.
#[derive(Debug, Default)]
struct Ring {
    capacity: usize,
    /// Each with its weight: one, and more if it has brought many tags or much metadata.
    entries: VecDeque<(Entry, usize)>,
    weight: usize,
    /// The latest subject of each check, and how many entries the check has.
    subjects: HashMap<CheckKey, (Arc<Subject>, usize)>,
}

impl Subject {
    fn of(check: &Check) -> Self {
        Self {
            key: check.key(),
            protocol: check.target.probe_type(),
            thresholds: check.definition.thresholds,
            tags: Arc::clone(&check.tags),
            meta: Arc::clone(&check.meta),
        }
    }

    fn weight(&self) -> usize {
        let meta = self.meta.iter().flat_map(|(key, value)| [key, value]);
        self.tags.iter().chain(meta).map(ArcStr::len).sum::<usize>() / LABEL_BYTES
    }
}

impl Entry {
    /// Call it before the check's state has the judge's answer to the input.
    pub(super) fn new(check: &Check, started: Timestamp, duration: Duration, input: Input) -> Self {
        let stats = check.slot.read_numbers();
        let is_out = stats.status == Status::Maintenance;
        let maintenance = if is_out { Maintenance::On } else { Maintenance::Off };
        Self {
            subject: Arc::new(Subject::of(check)),
            started,
            micros: u32::try_from(duration.as_micros()).unwrap_or(u32::MAX),
            input,
            before: Machine::restore(stats.verdict, stats.streak, maintenance),
        }
    }

    pub fn duration(&self) -> Duration {
        Duration::from_micros(self.micros.into())
    }

    pub fn ended(&self) -> Timestamp {
        self.started.after(self.duration())
    }
}

impl Ring {
    fn push(&mut self, mut entry: Entry) {
        let mut weight = 1;
        let (known, count) = self
            .subjects
            .entry(entry.subject.key.clone())
            .or_insert_with(|| (Arc::clone(&entry.subject), 0));
        if *count > 0 && *known == entry.subject {
            entry.subject = Arc::clone(known);
        } else {
            *known = Arc::clone(&entry.subject);
            weight += known.weight();
        }
        *count += 1;
        self.weight += weight;
        self.entries.push_back((entry, weight));
        self.trim();
    }

    fn trim(&mut self) {
        while self.weight > self.capacity
            && let Some((Entry { subject, .. }, weight)) = self.entries.pop_front()
        {
            self.weight -= weight;
            match self.subjects.get_mut(&subject.key) {
                Some((_, count)) if *count > 1 => *count -= 1,
                Some(_) | None => drop(self.subjects.remove(&subject.key)),
            }
        }
    }
}

impl Taps {
    /// Begins the recording of a service, if a pattern asks for it.
    fn admit(&mut self, service: &ServiceName) {
        if self.rings.len() < MOST_SERVICES
            && !self.rings.contains_key(service)
            && pattern::any_matches(&self.config.services, service.as_str())
        {
            let ring = Ring { capacity: self.config.max_results, ..Ring::default() };
            self.rings.insert(service.clone(), ring);
        }
    }
}

impl Recorder {
    /// Takes the entry of a check, if its service is recorded or watched. If not, the class is left with
    /// the extras `otherwise`.
    pub(super) fn add(&self, check: &Check, otherwise: Extras, entry: impl FnOnce() -> Entry) {
        let taps = &mut *self.0.lock();
        taps.admit(&check.service);
        let Taps { rings, watches, .. } = taps;
        watches.retain(|(_, watch)| !watch.is_closed());
        let mut watches = watches.iter().filter(|(name, _)| *name == check.service).peekable();
        let ring = rings.get_mut(&check.service);
        if ring.is_none() && watches.peek().is_none() {
            // Under the lock, so that it cannot undo `wake`.
            check.class.slot.set_extras(otherwise);
            return;
        }
        let entry = entry();
        for (_, watch) in watches {
            drop(watch.try_send(entry.clone()));
        }
        if let Some(ring) = ring {
            ring.push(entry);
        }
    }

    /// The entries of a service, oldest first; `None` if it is not recorded.
    pub fn entries(&self, service: &ServiceName) -> Option<Vec<Entry>> {
        let taps = self.0.lock();
        Some(taps.rings.get(service)?.entries.iter().map(|(entry, _)| entry.clone()).collect())
    }

    fn services(&self) -> Vec<ServiceName> {
        self.0.lock().rings.keys().cloned().collect()
    }
}

impl CheckTable {
    /// Makes these the only services that are recorded.
    #[doc(hidden)]
    pub fn record(&self, config: &Config) {
        let present = self.services();
        {
            let taps = &mut *self.recorder().0.lock();
            taps.config = config.clone();
            taps.rings.retain(|name, _| pattern::any_matches(&config.services, name.as_str()));
            let named = config.services.iter().filter(|name| !pattern::has_wildcard(name));
            for service in named.filter_map(|name| name.parse().ok()) {
                taps.rings.entry(service).or_default();
            }
            for service in &present {
                taps.admit(service);
            }
            for ring in taps.rings.values_mut() {
                ring.capacity = config.max_results;
                ring.trim();
            }
        }
        let services = self.recorder().services();
        for service in &services {
            self.wake(service);
        }
    }

    /// Yields a service's entries from now on; `None` if there are too many watches.
    #[doc(hidden)]
    pub fn watch_results(&self, service: &ServiceName) -> Option<mpsc::Receiver<Entry>> {
        let (sender, receiver) = mpsc::channel(WATCH_DEPTH);
        {
            let watches = &mut self.recorder().0.lock().watches;
            watches.retain(|(_, watch)| !watch.is_closed());
            if watches.len() >= MOST_WATCHES {
                return None;
            }
            watches.push((service.clone(), sender));
        }
        self.wake(service);
        Some(receiver)
    }

    /// Has the results of a service offered to the recorder again.
    fn wake(&self, service: &ServiceName) {
        for check in self.service(service.as_str()).iter().flat_map(|view| &view.checks) {
            check.class.slot.set_extras(Extras::Recorder);
        }
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        let size = Flaw::error("max_results", "`max_results` must be between 1 and 1,000,000");
        let names = self.services.iter().filter_map(|name| {
            let error = name.parse::<ServiceName>().err()?;
            Some(Flaw::error("services", format!("invalid service name {name:?}: {error}")))
        });
        names.chain((!(1..=MOST_RESULTS).contains(&self.max_results)).then_some(size)).collect()
    }
}
