//! The latest results of `/probe`. Failures are kept for longer.

use std::collections::VecDeque;

use tracing::{debug, warn};

use rollcall_probe::blackbox::Report;

/// What `--log.prober` sets the level of.
pub const LOG_TARGET: &str = module_path!();

/// The latest results, and as many failures from before those.
#[derive(Debug)]
pub(super) struct History {
    limit: usize,
    next: u64,
    latest: VecDeque<(u64, Report)>,
    failures: VecDeque<(u64, Report)>,
}

impl History {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, next: 0, latest: VecDeque::new(), failures: VecDeque::new() }
    }

    pub(super) fn add(&mut self, report: Report) {
        let (module, probed) = (report.module.name(), report.target.as_str());
        if let Some(error) = &report.failure {
            warn!(module, probed, error = error.as_str(), "Probe failed");
        } else {
            debug!(module, probed, "Probe succeeded");
        }
        self.latest.push_back((self.next, report));
        self.next += 1;
        if self.latest.len() > self.limit {
            self.failures.extend(self.latest.pop_front().filter(|(_, it)| it.failure.is_some()));
        }
        if self.failures.len() > self.limit {
            self.failures.pop_front();
        }
    }

    /// The results with their numbers, the latest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &(u64, Report)> {
        self.failures.iter().chain(&self.latest).rev()
    }
}
