//! `availability.json` in the data directory.

use std::{collections::BTreeMap, fmt, io, path::Path, sync::MutexGuard};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error as _, MapAccess, Visitor},
};

use rollcall_model::ServiceName;
use rollcall_runtime::files::StateFile;

use super::{Availability, Condition, History, Ledger, Uptime, history::Point};

const DISORDER: &str = "its times are out of order";

#[derive(Serialize, Deserialize)]
struct Saved<Services> {
    /// The daemon's running time in seconds.
    uptime: u32,
    /// Hours since the Unix epoch, each with the running time at its start.
    hours: Vec<(i64, u32)>,
    services: Services,
}

#[derive(Serialize, Deserialize)]
struct Service {
    /// Whether it is up or down since the last point; `null` for neither.
    up: Option<bool>,
    /// The running time, and the seconds up and down until then.
    points: Vec<[u32; 3]>,
}

/// Writes one service after the other, without a copy of all.
struct Services<'a>(MutexGuard<'a, Ledger>);

impl Serialize for Services<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.services.iter().map(|(name, history)| {
            let points = history.points().map(|Point { at, up, down }| [at, up, down]).collect();
            (name.as_str(), Service { up: history.condition().is_available(), points })
        }))
    }
}

pub(super) fn at(directory: &Path) -> StateFile {
    StateFile::new(directory.join("availability.json"), 1)
}

pub(super) fn save(availability: &Availability, file: &StateFile) -> io::Result<()> {
    let ledger = availability.0.lock();
    let (uptime, hours) = (ledger.uptime.seconds(), ledger.uptime.hours().to_vec());
    file.save(Saved { uptime, hours, services: Services(ledger) })
}

pub(super) fn load(file: &StateFile) -> Ledger {
    let restore = |Saved { uptime, hours, services: Histories(services) }| {
        let uptime = Uptime::restore(uptime, hours)
            .filter(|_| services.values().all(|history| history.changed() <= uptime))
            .ok_or_else(|| io::Error::other(DISORDER))?;
        Ok(Ledger { uptime, services })
    };
    file.load(restore).unwrap_or_default()
}

/// Reads one service after the other. A copy of all would leave its memory scattered among them.
#[derive(Default)]
struct Histories(BTreeMap<ServiceName, History>);

impl<'de> Deserialize<'de> for Histories {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Histories {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("services by name")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, Service { up, points })) = map.next_entry::<String, Service>()? {
            let condition = match up {
                Some(true) => Condition::Up,
                Some(false) => Condition::Down,
                None => Condition::Unknown,
            };
            let points: Vec<_> =
                points.into_iter().map(|[at, up, down]| Point { at, up, down }).collect();
            let history = History::restore(&points, condition);
            let history = history.ok_or_else(|| A::Error::custom(DISORDER))?;
            self.0.insert(name.parse::<ServiceName>().map_err(A::Error::custom)?, history);
        }
        Ok(self)
    }
}
