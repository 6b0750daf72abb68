//! Follows the external nodes in the catalog of another Consul, and their checks.
//!
//! While Consul cannot be read the last list stays, also over a restart.

use std::{path::PathBuf, pin::pin, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream};
use tokio::{sync::watch, time::timeout};
use tracing::{info, warn};

mod api;
mod config;
mod list;
#[cfg(test)]
mod tests;

use self::list::{Converter, Listing};
pub(crate) use self::{
    api::Api,
    list::{Followed, HealthCheck},
};
#[doc(hidden)]
pub use crate::compat::moved::consul::*;
use crate::{
    definition::CheckTls,
    model::clock,
    runtime::{files, metrics},
    source::{Change, Differ, SourceId},
};
pub use config::Config;

pub(crate) const SOURCE: SourceId = SourceId("consul");

/// The wait before a list is applied again that could not be stored.
const RETRY: Duration = Duration::from_secs(5);

/// The task that follows Consul.
#[derive(Debug)]
pub(crate) struct Follower {
    pub(crate) api: Arc<Api>,
    /// The query that selects the nodes.
    pub(crate) selection: String,
    pub(crate) tls: CheckTls,
    /// The file that keeps the last list.
    pub(crate) cache: PathBuf,
    /// Turns true once there has been a list, or an attempt to get one.
    pub(crate) listed: watch::Sender<bool>,
    /// The checks that are probed, as Consul has shown them last; none until it has.
    pub(crate) followed: watch::Sender<Arc<[Followed]>>,
    pub(crate) metrics: metrics::Daemon,
}

/// The answer to one of the two blocking queries.
enum Update {
    Nodes(Result<Vec<list::Node>, String>),
    Checks(Result<Vec<HealthCheck>, String>),
}

/// What is known about one of them.
#[derive(Debug, Default)]
struct Progress {
    has_answered: bool,
    problem: Option<String>,
}

impl Follower {
    /// Runs for ever. `apply` returns whether a change has been stored.
    pub(crate) async fn run<F: Future<Output = bool>>(self, apply: impl Fn(Change) -> F) {
        let nodes = self.api.follow(format!("/v1/catalog/nodes?{}", self.selection));
        let checks = self.api.follow(format!("/v1/health/state/any?{}", self.selection));
        let mut updates =
            pin!(stream::select(nodes.map(Update::Nodes), checks.map(Update::Checks)));
        let cached = tokio::fs::read(&self.cache).await.ok();
        let cached: Option<Listing> = cached.and_then(|json| serde_json::from_slice(&json).ok());
        let (mut is_due, mut listing) = (cached.is_some(), cached.unwrap_or_default());
        let (mut converter, mut differ) = (Converter::new(self.tls.clone()), Differ::default());
        let (mut of_nodes, mut of_checks) = (Progress::default(), Progress::default());
        // So that a Consul that has never been read raises the alert too.
        self.note_success();
        loop {
            if is_due {
                let (found, followed) = converter.convert(&listing, clock::now());
                let changes = differ.changes_or_reset(found);
                let is_live = of_nodes.has_answered && of_checks.has_answered;
                if !changes.is_empty() {
                    self.save(&listing).await;
                }
                is_due = false;
                for change in changes {
                    is_due |= !apply(change).await;
                }
                if is_due {
                    differ.forget();
                } else if is_live {
                    self.followed.send_replace(followed.into());
                }
                self.listed.send_replace(true);
            }
            let is_new = match timeout(RETRY, updates.next()).await {
                Ok(Some(Update::Nodes(nodes))) => {
                    self.take(nodes, &mut listing.nodes, &mut of_nodes)
                }
                Ok(Some(Update::Checks(checks))) => {
                    self.take(checks, &mut listing.checks, &mut of_checks)
                }
                Ok(None) | Err(_) => continue,
            };
            is_due |= is_new && of_nodes.has_answered && of_checks.has_answered;
            if of_nodes.problem.is_none() && of_checks.problem.is_none() {
                self.note_success();
            }
        }
    }

    /// Counts an answer, and logs its problem unless that is the last one. Returns whether it is a list.
    fn take<T>(&self, answer: Result<T, String>, list: &mut T, progress: &mut Progress) -> bool {
        let (consul, result) =
            (self.api.name(), if answer.is_ok() { "success" } else { "failure" });
        self.metrics.discovery_refreshes.with_label_values(&[SOURCE.0, result]).inc();
        match answer {
            Ok(new) => {
                if progress.problem.take().is_some() {
                    info!(consul, "Consul's catalog can be read again");
                }
                (*list, progress.has_answered) = (new, true);
                true
            }
            Err(error) => {
                if progress.problem.as_ref() != Some(&error) {
                    warn!(consul, error, "Cannot read Consul's catalog; keeping the last list");
                }
                progress.problem = Some(error);
                self.listed.send_replace(true);
                false
            }
        }
    }

    fn note_success(&self) {
        let last = self.metrics.discovery_last_success.with_label_values(&[SOURCE.0]);
        last.set(clock::now().seconds());
    }

    async fn save(&self, listing: &Listing) {
        let json = serde_json::to_vec(listing).expect("what was JSON is JSON");
        if let Err(error) = files::replace(self.cache.clone(), json).await {
            warn!(%error, "Cannot save the list from Consul");
        }
    }
}
