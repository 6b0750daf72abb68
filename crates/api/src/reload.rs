//! Asks the daemon to reload, and holds the settings of the API that a reload replaces.

use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::sync::{mpsc, oneshot};

use rollcall_sink::{links::Links, recipients::Recipients, samples::Samples};

use super::blackbox::config::Config as Blackbox;

/// The result of a reload, for people: what has changed, or what is wrong.
pub type ReloadReport = Result<String, String>;

/// Number of reload requests that may be queued; further ones wait. A single reload picks up the
/// newest configuration, so a short queue is enough.
const RELOAD_DEPTH: usize = 4;

/// Asks the daemon to reload its configuration.
#[derive(Debug, Clone)]
pub struct ReloadHandle {
    requests: mpsc::Sender<ReloadRequest>,
    /// The settings and modules of `/probe`, as of the last reload.
    #[doc(hidden)]
    pub blackbox: Arc<ArcSwap<Blackbox>>,
    #[doc(hidden)]
    pub links: Arc<ArcSwap<Links>>,
    /// The receivers, also at a hub that stands by and does not run them.
    #[doc(hidden)]
    pub recipients: Arc<ArcSwap<Recipients>>,
    /// Empty until the daemon has read the receivers' files.
    #[doc(hidden)]
    pub samples: Arc<ArcSwapOption<Samples>>,
}

/// The daemon's end of the reload channel.
#[derive(Debug)]
pub struct ReloadRequests {
    requests: mpsc::Receiver<ReloadRequest>,
}

/// A reload request, whose sender waits for the report.
#[derive(Debug)]
pub struct ReloadRequest {
    answer: oneshot::Sender<ReloadReport>,
}

/// Creates the reload channel.
pub fn reload_channel() -> (ReloadHandle, ReloadRequests) {
    let (sender, receiver) = mpsc::channel(RELOAD_DEPTH);
    (
        ReloadHandle {
            requests: sender,
            blackbox: Arc::default(),
            links: Arc::default(),
            recipients: Arc::default(),
            samples: Arc::default(),
        },
        ReloadRequests { requests: receiver },
    )
}

impl ReloadHandle {
    /// Requests a reload and waits for its result.
    pub async fn reload(&self) -> ReloadReport {
        let gone = || "the daemon is stopping".to_owned();
        let (answer, report) = oneshot::channel();
        self.requests.send(ReloadRequest { answer }).await.map_err(|_| gone())?;
        report.await.unwrap_or_else(|_| Err(gone()))
    }
}

impl ReloadRequests {
    /// Waits for the next request; `None` once all handles are gone.
    pub async fn next(&mut self) -> Option<ReloadRequest> {
        self.requests.recv().await
    }
}

impl ReloadRequest {
    /// Sends the report to the requester, who may have stopped waiting.
    pub fn answer(self, report: ReloadReport) {
        drop(self.answer.send(report));
    }
}
