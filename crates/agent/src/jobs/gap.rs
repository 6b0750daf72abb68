//! Notices that the daemon has not been running for a while, or that the clock has been set.

use std::time::Duration;

use nix::time::ClockId;
use tokio::time::Instant;

use rollcall_model::clock::{self, Timestamp};

/// A longer time between two rounds is a gap.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// What the clocks say at one moment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    pub(super) wall: Timestamp,
    steady: Instant,
    /// Unlike `steady`, it goes on while the host is suspended.
    since_boot: Duration,
}

/// Each with the time of the wall clock before it.
#[derive(Debug, Clone, Copy)]
pub(super) enum Gap {
    Absence(Timestamp),
    ClockSet(Timestamp),
}

impl Reading {
    pub(super) fn now() -> Self {
        let since_boot = ClockId::CLOCK_BOOTTIME.now().map(Duration::from).unwrap_or_default();
        Self { wall: clock::now(), steady: Instant::now(), since_boot }
    }

    pub(super) fn gap_since(self, earlier: Self) -> Option<Gap> {
        let passed =
            self.since_boot.saturating_sub(earlier.since_boot).max(self.steady - earlier.steady);
        if passed > LONGEST_PAUSE {
            return Some(Gap::Absence(earlier.wall));
        }
        let shown = self.wall.since(earlier.wall).max(earlier.wall.since(self.wall));
        (shown > LONGEST_PAUSE).then_some(Gap::ClockSet(earlier.wall))
    }
}
