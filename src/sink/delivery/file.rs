//! An outbox on disk: one JSON file in the data directory for each receiver.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Notification, Outbox};
use crate::{
    model::hash,
    runtime::{files::StateFile, tasks::blocking},
};

pub(super) const VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Saved<N> {
    pub(super) serial: u64,
    settled: Vec<Arc<N>>,
    waiting: Vec<Arc<N>>,
}

/// The file of the receiver with this URL, which may be secret. `nth` tells equal URLs apart.
pub(in crate::sink) fn path(folder: &Path, kind: &str, url: &str, nth: usize) -> PathBuf {
    folder.join(format!("{kind}-{:016x}.json", hash::check(url, &nth.to_string())))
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
