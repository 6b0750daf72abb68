//! An outbox on disk: one JSON file in the data directory for each receiver.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use tokio::{task::spawn_blocking, time::Instant};
use tracing::error;

use super::{Notification, Outbox};
use crate::{model::hash, runtime::files};

const VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Saved<N> {
    version: u32,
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
        Self { version: VERSION, serial: outbox.serial(), settled, waiting }
    }

    pub(super) async fn write(self, path: &Path) -> io::Result<()> {
        let json = spawn_blocking(move || serde_json::to_vec(&self)).await??;
        files::replace(path.to_owned(), json).await
    }
}

/// A file that cannot be used is set aside: the receiver is then told the present state.
pub(super) async fn load<N: Notification>(path: &Path) -> Outbox<N> {
    let mut outbox = Outbox::default();
    match read::<N>(path).await {
        Ok(Saved { serial, settled, waiting, .. }) => {
            for notification in &settled {
                outbox.assume(notification);
            }
            for notification in waiting.into_iter().filter(|it| it.is_saved()) {
                outbox.push(notification, Instant::now());
            }
            outbox.skip_to(serial);
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            let moved_to = files::set_aside(path).ok().map(|aside| aside.display().to_string());
            error!(%error, moved_to, "Starting without the notifications that were waiting");
        }
    }
    outbox
}

async fn read<N: Notification>(path: &Path) -> io::Result<Saved<N>> {
    let saved: Saved<N> = serde_json::from_slice(&tokio::fs::read(path).await?)?;
    match saved.version {
        VERSION => Ok(saved),
        version => Err(io::Error::other(format!("it has the unknown version {version}"))),
    }
}
