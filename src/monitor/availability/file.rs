//! `availability.json` in the data directory.

use std::{
    collections::BTreeMap,
    fmt, fs,
    io::{self, Write as _},
    path::Path,
};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error as _, MapAccess, Visitor},
};
use tracing::error;

use super::{Availability, Condition, History, Ledger, Uptime, history::Point};
use crate::{model::ServiceName, runtime::files};

pub(super) const NAME: &str = "availability.json";

const VERSION: u32 = 1;

const DISORDER: &str = "its times are out of order";

#[derive(Deserialize)]
struct Head {
    version: u32,
}

#[derive(Serialize, Deserialize)]
struct Saved<Services> {
    version: u32,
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
struct Services<'a>(&'a Ledger);

impl Serialize for Services<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.services.iter().map(|(name, history)| {
            let points = history.points().map(|Point { at, up, down }| [at, up, down]).collect();
            (name.as_str(), Service { up: history.condition().is_available(), points })
        }))
    }
}

/// Replaces the file, so that a crash leaves the old one or the new one.
pub(super) fn save(availability: &Availability, directory: &Path) -> io::Result<()> {
    // No reader waits for the disk.
    let bytes = {
        let ledger = availability.ledger();
        let (uptime, hours) = (ledger.uptime.seconds(), ledger.uptime.hours().to_vec());
        serde_json::to_vec(&Saved { version: VERSION, uptime, hours, services: Services(&ledger) })?
    };
    let path = directory.join(NAME);
    let write = |to: &mut io::BufWriter<_>| to.write_all(&bytes);
    files::replace_via(&path, &path.with_extension("json.new"), write).map_err(|(_, error)| error)
}

/// Reads the file. One that cannot be used is set aside and reported, and the history starts anew.
pub(super) fn load(directory: &Path) -> Ledger {
    let path = directory.join(NAME);
    match read(&path) {
        Ok(ledger) => ledger,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ledger::default(),
        Err(error) => {
            let moved_to = files::set_aside(&path).ok().map(|aside| aside.display().to_string());
            error!(path = %path.display(), %error, moved_to, "Starting without the saved availability");
            Ledger::default()
        }
    }
}

fn read(path: &Path) -> io::Result<Ledger> {
    let open = || fs::File::open(path).map(io::BufReader::new);
    // The version is read alone first, because another version may have another shape.
    let Head { version } = serde_json::from_reader(open()?)?;
    if version != VERSION {
        let text = format!("it has version {version}; this release reads version {VERSION}");
        return Err(io::Error::other(text));
    }
    let Saved::<Histories> { uptime, hours, services: Histories(services), .. } =
        serde_json::from_reader(open()?)?;
    let uptime = Uptime::restore(uptime, hours)
        .filter(|_| services.values().all(|history| history.changed() <= uptime))
        .ok_or_else(|| io::Error::other(DISORDER))?;
    Ok(Ledger { uptime, services, ..Ledger::default() })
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
