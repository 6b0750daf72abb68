//! An outbox on disk: one JSON file in the data directory for each receiver.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize, de::IgnoredAny};
use tokio::time::Instant;

use rollcall_model::hash;
use rollcall_runtime::{files::StateFile, tasks::blocking};

use super::{Notification, Outbox};

pub(super) const VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Saved<N> {
    pub(super) serial: u64,
    settled: Vec<Arc<N>>,
    waiting: Vec<Arc<N>>,
}

/// How many notifications of a file wait, and how many subjects its receiver takes to be open.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    pub(crate) waiting: usize,
    pub(crate) open: usize,
}

/// The file of the receiver with this URL, which may be secret. `nth` tells equal URLs apart.
pub(crate) fn file_name(kind: &str, url: &str, nth: usize) -> String {
    format!("{kind}-{:016x}.json", hash::check(url, &nth.to_string()))
}

impl Backlog {
    /// Blocks.
    pub(crate) fn of(path: &Path) -> Self {
        let count =
            |it: Saved<IgnoredAny>| Ok(Self { waiting: it.waiting.len(), open: it.settled.len() });
        StateFile::new(path.to_owned(), VERSION).load(count).unwrap_or_default()
    }
}

/// Moves an outbox to a receiver's new address. Returns how many notifications wait. Blocks.
pub(crate) fn hand_over<N: Notification>(from: &Path, to: PathBuf) -> io::Result<usize> {
    let saved = StateFile::new(from.to_owned(), VERSION).load(Ok);
    let Some(Saved::<N> { serial, settled, waiting }) = saved else { return Ok(0) };
    let settled = settled.iter().filter_map(|it| it.for_new_address().map(Arc::new)).collect();
    let count = waiting.len();
    StateFile::new(to, VERSION).save(Saved { serial, settled, waiting })?;
    fs::remove_file(from).map(|()| count)
}

impl<N: Notification> Saved<N> {
    pub(super) fn of(outbox: &Outbox<N>) -> Self {
        let (settled, waiting) = outbox.contents();
        Self { serial: outbox.serial(), settled, waiting }
    }
}

/// Without a file that can be used, the receiver is told the present state.
pub(super) async fn load<N: Notification>(file: StateFile) -> Outbox<N> {
    let mut outbox = Outbox::default();
    if let Some(Saved::<N> { serial, settled, waiting }) = blocking(move || file.load(Ok)).await {
        for notification in &settled {
            outbox.assume(notification);
        }
        for notification in waiting.into_iter().filter(|it| it.is_saved()) {
            outbox.push(notification, Instant::now());
        }
        outbox.skip_to(serial);
    }
    outbox
}
