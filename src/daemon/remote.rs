//! Keeps track of the remote configuration: which version is on offer, and the last good copy.
//!
//! [`fetch`] brings versions, and the reloader applies them. The copy keeps its signature, so it is
//! verified again at a start, and tells the serial number that a new version must exceed.

mod fetch;

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use rollcall_runtime::{files, tasks::Tasks};

use super::{
    config::remote::{RemoteConfig, document::Document},
    core::Core,
};

/// The copy's name in the data directory.
const COPY: &str = "remote-config.yml";

/// The remote configuration of a daemon.
#[derive(Debug)]
pub(super) struct Remote {
    settings: RemoteConfig,
    copy: PathBuf,
    /// What was fetched last. It also changes after an attempt that has failed.
    fetched: watch::Receiver<Option<Bytes>>,
    /// The version that was looked at last.
    offered: Option<Bytes>,
    /// The newest version that has been in force.
    accepted: Option<Arc<Document>>,
    /// Whether `offered` is not in force.
    pub(super) is_refused: bool,
    /// The version in force, while the copy is another.
    unsaved: Option<Bytes>,
}

impl Remote {
    /// Reads the copy, which is then the version on offer.
    pub(super) async fn open(settings: RemoteConfig, data_dir: &Path) -> Self {
        let copy = data_dir.join(COPY);
        let offered = match tokio::fs::read(&copy).await {
            Ok(bytes) => Some(Bytes::from(bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                warn!(%error, "Cannot read the copy of the remote configuration");
                None
            }
        };
        let accepted = offered.as_ref().map(|bytes| Document::open(bytes, &settings.public_keys));
        let accepted = accepted.and_then(Result::ok).map(Arc::new);
        let (fetched, is_refused) = (watch::channel(None).1, offered.is_some());
        Self { settings, copy, fetched, offered, accepted, is_refused, unsaved: None }
    }

    /// Starts to fetch.
    pub(super) fn start(&mut self, core: &Core, stop: &CancellationToken, tasks: &mut Tasks) {
        let fetcher = fetch::Fetcher::new(core.metrics.clone());
        self.fetched = fetcher.subscribe();
        let fetching = fetcher.run(self.settings.clone(), core.outbound.clone());
        tasks.spawn_until(stop, "remote configuration", fetching);
    }

    /// Waits for an attempt to fetch, and tells whether it has brought another version. Cancel-safe.
    pub(super) async fn next_attempt(&mut self) -> Option<bool> {
        self.fetched.changed().await.ok()?;
        let fetched = self.fetched.borrow_and_update().clone();
        let is_new = fetched.is_some() && fetched != self.offered;
        if is_new {
            (self.offered, self.is_refused) = (fetched, true);
        }
        Some(is_new)
    }

    /// The version on offer, if its signature and its serial number are in order.
    pub(super) fn candidate(&self) -> Result<Arc<Document>, String> {
        let bytes = self.offered.as_deref().unwrap_or_default();
        let document = Document::open(bytes, &self.settings.public_keys)?;
        if let Some(accepted) = &self.accepted {
            document.check_follows(accepted)?;
        }
        Ok(Arc::new(document))
    }

    /// Notes that the candidate is valid, and keeps it for the next start.
    pub(super) async fn accept(&mut self, document: Arc<Document>) {
        info!(serial = document.serial, "Remote configuration accepted");
        self.is_refused = false;
        // The same text may come with another signature, which the next start may need.
        let saved = tokio::fs::read(&self.copy).await.ok();
        self.unsaved = self.offered.clone().filter(|bytes| saved.as_deref() != Some(&**bytes));
        if let Err(error) = self.save().await {
            warn!(%error, "Cannot save a copy of the remote configuration; will retry");
        }
        self.accepted = Some(document);
    }

    pub(super) const fn is_unsaved(&self) -> bool {
        self.unsaved.is_some()
    }

    /// Makes the version in force the copy, unless it is.
    pub(super) async fn save(&mut self) -> io::Result<()> {
        if let Some(bytes) = &self.unsaved {
            files::replace(self.copy.clone(), bytes.to_vec()).await?;
            self.unsaved = None;
        }
        Ok(())
    }
}
