//! `latency.json` in the data directory.

use std::{collections::BTreeMap, fs, io, path::Path};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize, de::IgnoredAny};
use tracing::error;

use super::{Bucket, History, Latencies, MAX_SERVICES, Services, hours};
use crate::{
    model::{ServiceName, clock::Timestamp},
    monitor::availability::Window,
    runtime::files,
};

pub(super) const NAME: &str = "latency.json";

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Saved<S> {
    version: u32,
    services: S,
}

/// By service, the buckets of 24 hours, 7 and 30 days. Each is its first hour since the Unix epoch,
/// the number of probes, and their total and longest time in microseconds.
type Rows = BTreeMap<ArcStr, [Vec<(i32, u64, u64, u32)>; 3]>;

/// Replaces the file, so that a crash leaves the old one or the new one. A daemon that has never
/// had a probe pass writes none.
pub(super) fn save(latencies: &Latencies, directory: &Path) -> io::Result<()> {
    let row = |it: &Bucket| (it.hour, it.probes, it.total, it.slowest);
    let rows = |(name, history): (&ServiceName, &History)| {
        (name.shared(), history.each_ref().map(|buckets| buckets.iter().map(row).collect()))
    };
    // A copy, so that no reader waits for the disk.
    let services: Rows = latencies.0.lock().iter().map(rows).collect();
    let path = directory.join(NAME);
    if services.is_empty() && !path.exists() {
        return Ok(());
    }
    let saved = Saved { version: VERSION, services };
    let write = |to: &mut io::BufWriter<_>| Ok(serde_json::to_writer(to, &saved)?);
    files::replace_via(&path, &path.with_extension("json.new"), write).map_err(|(_, error)| error)
}

/// Reads the file. One that cannot be used is set aside and reported, and the history starts anew.
pub(super) fn load(directory: &Path) -> Services {
    let path = directory.join(NAME);
    match read(&path) {
        Ok(services) => services,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Services::new(),
        Err(error) => {
            let moved_to = files::set_aside(&path).ok().map(|aside| aside.display().to_string());
            error!(path = %path.display(), %error, moved_to, "Starting without the saved latency");
            Services::new()
        }
    }
}

fn read(path: &Path) -> io::Result<Services> {
    let bytes = fs::read(path)?;
    // The version is read alone first, because another version may have another shape.
    let Saved::<Option<IgnoredAny>> { version, .. } = serde_json::from_slice(&bytes)?;
    if version != VERSION {
        let text = format!("it has version {version}; this release reads version {VERSION}");
        return Err(io::Error::other(text));
    }
    let Saved::<Rows> { services, .. } = serde_json::from_slice(&bytes)?;
    let bucket = |&(hour, probes, total, slowest): &(i32, u64, u64, u32)| Bucket {
        hour,
        probes,
        total,
        slowest,
    };
    let mut read = Services::new();
    for (name, rows) in services.into_iter().take(MAX_SERVICES) {
        let history: History = rows.map(|rows| rows.iter().map(bucket).collect());
        if !is_orderly(&history) {
            return Err(io::Error::other("its buckets are too many or out of order"));
        }
        read.insert(ServiceName::try_from(name).map_err(io::Error::other)?, history);
    }
    Ok(read)
}

fn is_orderly(history: &History) -> bool {
    history.iter().zip(Window::ALL).all(|(buckets, window)| {
        buckets.len() <= hours(window, Timestamp::default()).count()
            && buckets.is_sorted_by(|earlier, later| earlier.hour < later.hour)
    })
}
