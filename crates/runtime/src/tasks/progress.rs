//! How far a task has come, for those who must not run ahead of it.

use std::time::Duration;

use tokio::{sync::watch, time::timeout};

/// The longest wait. A disk that hangs must not keep back answers too.
const PATIENCE: Duration = Duration::from_secs(1);

/// How many of the changes it was given a task has dealt with.
#[derive(Debug, Default)]
pub struct Progress(watch::Sender<u64>);

impl Progress {
    /// The progress of a task that does not run: nobody has to wait for it.
    pub fn idle() -> Self {
        Self(watch::Sender::new(u64::MAX))
    }

    /// Records that the first `count` changes have been dealt with, or that this has failed.
    pub fn reach(&self, count: u64) {
        self.0.send_replace(count);
    }

    /// Records that the task does not run any more.
    pub fn end(&self) {
        self.reach(u64::MAX);
    }

    /// Whether the first `count` changes have been dealt with.
    pub fn has_reached(&self, count: u64) -> bool {
        *self.0.borrow() >= count
    }

    /// Waits until the first `count` changes have been dealt with, but at most a second.
    pub async fn wait_for(&self, count: u64) {
        let mut reached = self.0.subscribe();
        drop(timeout(PATIENCE, reached.wait_for(|reached| *reached >= count)).await);
    }
}
