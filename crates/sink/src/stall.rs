//! Notices that a sink has not run for a while, as when the process was stopped or its machine paused.
//!
//! In a cluster, others may have taken over this daemon's work meanwhile. On waking it still has its old
//! statuses, and takes its catalog for current.

use std::{future::poll_fn, task::Poll, time::Duration};

use tokio::time::Instant;

/// Waking up later than this is a stall. It is well below a lease.
const MOST_LATE: Duration = Duration::from_secs(2);

/// After a stall, it takes so long until the catalog is current or known to be stale.
pub(super) const CATCH_UP: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Stall {
    expected: Option<Instant>,
    noticed: Option<Instant>,
}

impl Stall {
    /// Says by when [`Self::notice`] is going to be called.
    pub(super) const fn expect(&mut self, at: Instant) {
        self.expected = Some(at);
    }

    /// Returns whether it is called much later than expected.
    pub(super) fn notice(&mut self) -> bool {
        let is_late = self.is_late();
        self.expected = None;
        if is_late {
            self.noticed = Some(Instant::now());
        }
        is_late
    }

    fn is_late(&self) -> bool {
        self.expected.is_some_and(|at| at.elapsed() > MOST_LATE)
    }

    /// Returns if its task runs after a stall, whatever has woken it. It does not wake the task itself.
    pub(super) async fn ended(&self) {
        poll_fn(|_| if self.is_late() { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    /// Whether a stall has been noticed within [`CATCH_UP`].
    pub(super) fn is_recent(&self) -> bool {
        self.noticed.is_some_and(|at| at.elapsed() < CATCH_UP)
    }
}
