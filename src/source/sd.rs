//! Instances from lists in the formats of Prometheus' `file_sd` and `http_sd`, and from etcd.
//!
//! What cannot be read keeps its last contents, also over a restart: an outage of the list must not
//! end the probing of what is on it.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use tokio::{
    sync::watch,
    time::{MissedTickBehavior, interval},
};
use tracing::{info, warn};

pub(crate) mod etcd;
mod group;
mod read;
#[cfg(test)]
mod tests;

pub(crate) use self::group::Template;
use self::{group::Group, read::Reader};
use super::{
    Change, Differ, Discovered, SourceId,
    sharding::{self, Sharding},
};
use crate::{
    model::clock,
    outbound::http::Destination,
    runtime::{
        files,
        metrics::{self, outbound::Outbound},
    },
};

/// The groups of targets by the file or key that they are from; those from a URL have an empty key.
type Contents = BTreeMap<String, Vec<Group>>;

/// A validated entry of `discovery`.
#[derive(Debug, Clone, PartialEq)]
pub struct List {
    pub(crate) origin: Origin,
    pub(crate) refresh: Duration,
    pub(crate) template: Template,
}

/// Where a list comes from.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Origin {
    /// Paths, which may have wildcards.
    Files(Vec<String>),
    Url(Box<Destination>),
    Etcd(Box<etcd::Prefix>),
}

impl List {
    /// Makes the id of its source, which lives as long as the process: call it once.
    pub(crate) fn source(&self) -> SourceId {
        SourceId(format!("sd-{}", self.template.name).leak())
    }
}

/// The task that follows one list.
#[derive(Debug)]
pub(crate) struct Follower {
    pub(crate) list: List,
    pub(crate) source: SourceId,
    /// The file that keeps the last contents.
    pub(crate) cache: PathBuf,
    /// This daemon's share of the instances, if it shares them with others.
    pub(crate) sharding: Option<watch::Receiver<Option<Sharding>>>,
    /// Turns true once there has been a list, or an attempt to get one.
    pub(crate) listed: watch::Sender<bool>,
    pub(crate) metrics: metrics::Daemon,
    pub(crate) outbound: Outbound,
}

impl Follower {
    /// Runs for ever. `apply` returns whether a change has been stored.
    pub(crate) async fn run<F: Future<Output = bool>>(mut self, apply: impl Fn(Change) -> F) {
        let mut reader = Reader::new(&self.list, &self.outbound);
        let cached = tokio::fs::read(&self.cache).await.ok();
        let cached: Option<Contents> = cached.and_then(|json| serde_json::from_slice(&json).ok());
        // So that a list that has never been read raises the alert too.
        self.note_success();
        let (mut differ, mut problem) = (Differ::default(), None);
        let mut is_stored = match &cached {
            Some(contents) => self.publish(contents, &mut differ, &apply).await,
            None => false,
        };
        let mut contents = cached.unwrap_or_default();
        let mut ticks = interval(self.list.refresh);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_due = tokio::select! {
                _ = ticks.tick() => true,
                () = reader.changed() => true,
                Some(()) = resharded(self.sharding.as_mut()) => false,
            };
            if is_due {
                let (new, failure) = reader.read(&contents).await;
                self.report(failure, &mut problem);
                if new != contents {
                    (contents, is_stored) = (new, false);
                    self.save(&contents).await;
                }
            } else {
                is_stored = false;
            }
            if !is_stored {
                is_stored = self.publish(&contents, &mut differ, &apply).await;
            }
        }
    }

    async fn publish<F: Future<Output = bool>>(
        &mut self,
        contents: &Contents,
        differ: &mut Differ,
        apply: &impl Fn(Change) -> F,
    ) -> bool {
        let source = self.source;
        let (mut all, problems) = self.list.template.apply(source, contents.values().flatten());
        if let Some(first) = problems.first() {
            warn!(source = source.0, count = problems.len(), first, "Invalid targets are left out");
        }
        if let Some(sharding) = &mut self.sharding {
            all = sharding::share(&all, sharding.borrow_and_update().as_ref());
        }
        let found = all.into_iter().map(|registration| Discovered {
            registration,
            graces: Vec::new(),
            revision: 0,
        });
        let mut is_stored = true;
        for change in differ.changes_or_reset(found.collect()) {
            is_stored &= apply(change).await;
        }
        if !is_stored {
            differ.forget();
        }
        self.listed.send_replace(true);
        is_stored
    }

    /// Counts a refresh, and logs its problem unless that is the same as `last`.
    fn report(&self, problem: Option<String>, last: &mut Option<String>) {
        let source = self.source.0;
        let result = if problem.is_some() { "failure" } else { "success" };
        self.metrics.discovery_refreshes.with_label_values(&[source, result]).inc();
        match &problem {
            None => self.note_success(),
            Some(error) if problem != *last => {
                warn!(source, error, "Cannot read the list of targets; keeping the last one");
            }
            Some(_) => {}
        }
        if problem.is_none() && last.is_some() {
            info!(source, "The list of targets can be read again");
        }
        *last = problem;
    }

    fn note_success(&self) {
        let last = self.metrics.discovery_last_success.with_label_values(&[self.source.0]);
        last.set(clock::now().seconds());
    }

    async fn save(&self, contents: &Contents) {
        let json = serde_json::to_vec(contents).expect("maps of strings are JSON");
        if let Err(error) = files::replace(self.cache.clone(), json).await {
            warn!(source = self.source.0, %error, "Cannot save the list of targets");
        }
    }
}

async fn resharded(sharding: Option<&mut watch::Receiver<Option<Sharding>>>) -> Option<()> {
    sharding?.changed().await.ok()
}
