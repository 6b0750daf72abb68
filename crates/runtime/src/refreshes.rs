//! Reports how the attempts to read something from elsewhere go.

use tracing::{info, warn};

use rollcall_model::clock;

use super::metrics;

/// Counts attempts in the metrics of discovery, whose alert tells that they fail.
#[derive(Debug)]
pub struct Refreshes {
    source: &'static str,
    /// What is read, for the log.
    what: &'static str,
    metrics: metrics::Daemon,
    /// Why the last attempt has failed.
    problem: Option<String>,
}

impl Refreshes {
    pub fn new(source: &'static str, what: &'static str, metrics: metrics::Daemon) -> Self {
        let refreshes = Self { source, what, metrics, problem: None };
        // So that what has never been read raises the alert too.
        refreshes.note_success();
        refreshes
    }

    /// Counts an attempt, and logs its problem unless the last one had the same.
    pub fn report(&mut self, problem: Option<String>) {
        let Self { source, what, .. } = *self;
        let result = if problem.is_some() { "failure" } else { "success" };
        self.metrics.discovery_refreshes.with_label_values(&[source, result]).inc();
        match &problem {
            _ if problem == self.problem => {}
            Some(error) => warn!(source, error, "Cannot read {what}; keeping the last one"),
            None => info!(source, "Can read {what} again"),
        }
        if problem.is_none() {
            self.note_success();
        }
        self.problem = problem;
    }

    fn note_success(&self) {
        let last = self.metrics.discovery_last_success.with_label_values(&[self.source]);
        last.set(clock::now().seconds());
    }
}
