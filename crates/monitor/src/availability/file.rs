//! `availability.json` in the data directory.

use std::{collections::BTreeMap, fmt, io, path::Path, sync::MutexGuard};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error as _, MapAccess, Visitor},
};

use rollcall_judge::incident::Millis;
use rollcall_model::ServiceName;
use rollcall_runtime::files::StateFile;

use super::{Availability, History, Ledger, Outage, Uptime, history::Point};

const DISORDER: &str = "its times are out of order";

#[derive(Serialize, Deserialize)]
struct Saved<Services> {
    /// The daemon's running time in seconds.
    uptime: u32,
    /// Hours since the Unix epoch, each with the running time at its start.
    hours: Vec<(i64, u32)>,
    services: Services,
    /// Releases up to 0.4.0 have stored none of the rest.
    #[serde(default)]
    outages: Option<Vec<Outage>>,
    /// See [`Ledger`].
    #[serde(default)]
    archived: u32,
    #[serde(default)]
    began: Option<Millis>,
}

#[derive(Serialize, Deserialize)]
struct Service {
    /// Whether it is up or down since the last point; `null` for neither.
    up: Option<bool>,
    /// The percentage that counts as down since then, if the service has lost only a part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    loss: Option<u8>,
    /// The running time, and the seconds up and down until then.
    points: Vec<[u32; 3]>,
}

/// Writes one service after the other, without a copy of all.
struct Services<'a>(MutexGuard<'a, Ledger>);

impl Serialize for Services<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.services.iter().map(|(name, history)| {
            let points = history.points().map(|Point { at, up, down }| [at, up, down]).collect();
            let up = history.loss().map(|percent| percent < 100);
            let loss = history.loss().filter(|percent| (1..100).contains(percent));
            (name.as_str(), Service { up, loss, points })
        }))
    }
}

pub(super) fn at(directory: &Path) -> StateFile {
    StateFile::new(directory.join("availability.json"), 1)
}

pub(super) fn save(availability: &Availability, file: &StateFile) -> io::Result<()> {
    let ledger = availability.0.lock();
    let (uptime, hours) = (ledger.uptime.seconds(), ledger.uptime.hours().to_vec());
    let outages = ledger.has_outages.then(|| ledger.outages.all().cloned().collect());
    let Ledger { archived, began, .. } = *ledger;
    file.save(Saved { uptime, hours, outages, archived, began, services: Services(ledger) })
}

pub(super) fn load(file: &StateFile) -> Ledger {
    let restore =
        |Saved { uptime, hours, services: Histories(services), outages, archived, began }| {
            let uptime = Uptime::restore(uptime, hours)
                .filter(|_| services.values().all(|history| history.changed() <= uptime))
                .ok_or_else(|| io::Error::other(DISORDER))?;
            let started = uptime.seconds();
            Ok(Ledger {
                began: began.or_else(|| uptime.first_hour()),
                uptime,
                started,
                at_start: services
                    .iter()
                    .map(|(name, history)| (name.clone(), history.at(started)))
                    .collect(),
                services,
                has_outages: outages.is_some(),
                outages: outages.unwrap_or_default().into(),
                archived,
                archive: None,
            })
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
        while let Some((name, Service { up, loss, points })) =
            map.next_entry::<String, Service>()?
        {
            let loss = up.map(|is_up| if is_up { loss.unwrap_or(0) } else { 100 });
            let points: Vec<_> =
                points.into_iter().map(|[at, up, down]| Point { at, up, down }).collect();
            let history = History::restore(&points, loss);
            let history = history.ok_or_else(|| A::Error::custom(DISORDER))?;
            self.0.insert(name.parse::<ServiceName>().map_err(A::Error::custom)?, history);
        }
        Ok(self)
    }
}
