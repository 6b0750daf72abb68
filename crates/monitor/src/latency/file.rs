//! `latency.json` in the data directory.

use std::{collections::BTreeMap, io, path::Path};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::{ServiceName, clock::Timestamp};
use rollcall_runtime::files::StateFile;

use super::{Bucket, History, Latencies, MAX_SERVICES, Services, hours};
use crate::availability::Window;

#[derive(Serialize, Deserialize)]
struct Saved {
    services: Rows,
}

/// By service, the buckets of 24 hours, 7 and 30 days. Each is its first hour since the Unix epoch,
/// the number of probes, and their total and longest time in microseconds.
type Rows = BTreeMap<ArcStr, [Vec<(i32, u64, u64, u32)>; 3]>;

pub(super) fn at(directory: &Path) -> StateFile {
    StateFile::new(directory.join("latency.json"), 1)
}

/// A daemon that has never had a probe pass writes no file.
pub(super) fn save(latencies: &Latencies, file: &StateFile) -> io::Result<()> {
    let row = |it: &Bucket| (it.hour, it.probes, it.total, it.slowest);
    let rows = |(name, history): (&ServiceName, &History)| {
        (name.shared(), history.each_ref().map(|buckets| buckets.iter().map(row).collect()))
    };
    // A copy, so that no reader waits for the disk.
    let services: Rows = latencies.services.lock().iter().map(rows).collect();
    if services.is_empty() && !file.path.exists() { Ok(()) } else { file.save(Saved { services }) }
}

pub(super) fn load(file: &StateFile) -> Services {
    file.load(restore).unwrap_or_default()
}

fn restore(Saved { services }: Saved) -> io::Result<Services> {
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
