//! Detects prober threads that hang: each loop records the time of its latest iteration.
//!
//! A loop that hangs (in a deadlock, or a system call that never returns) stops probing without
//! ending, so nobody would notice. The watchdog checks this before it reports to systemd.

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::time::Instant;

use rollcall_model::clock::Anchor;

use super::plan::{Micros, micros};

/// The longest time between iterations of a loop, even if nothing is due.
pub(super) const ROUND: Duration = Duration::from_secs(5);

/// A loop without an iteration for this long is considered hung.
const HUNG: Duration = Duration::from_secs(15);

/// The time of a loop's latest iteration.
#[derive(Debug, Clone, Default)]
pub(super) struct Beat(Arc<AtomicI64>);

impl Beat {
    /// Records an iteration.
    pub(super) fn at(&self, now: Micros) {
        self.0.store(now, Relaxed);
    }
}

/// The latest iterations of all loops.
#[derive(Debug, Clone)]
pub struct Pulse {
    anchor: Anchor,
    beats: Vec<Beat>,
}

impl Pulse {
    /// Creates the pulse of `loops` loops, whose time is measured from `anchor`.
    pub(super) fn new(anchor: Anchor, loops: usize) -> Self {
        Self { anchor, beats: (0..loops).map(|_| Beat::default()).collect() }
    }

    /// The beat of each loop.
    pub(super) fn beats(&self) -> &[Beat] {
        &self.beats
    }

    /// Whether every loop has had an iteration recently.
    pub fn is_felt(&self) -> bool {
        let now = micros(Instant::now().saturating_duration_since(self.anchor.instant()));
        self.beats.iter().all(|beat| now - beat.0.load(Relaxed) <= micros(HUNG))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_model::clock::Timestamp;

    #[tokio::test(start_paused = true)]
    async fn one_loop_that_hangs_is_enough() {
        let pulse = Pulse::new(Anchor::new(Instant::now(), Timestamp::from_seconds(1)), 2);
        assert!(pulse.is_felt());
        tokio::time::advance(HUNG + ROUND).await;
        assert!(!pulse.is_felt());
        pulse.beats()[0].at(micros(HUNG));
        assert!(!pulse.is_felt());
        pulse.beats()[1].at(micros(HUNG));
        assert!(pulse.is_felt());
    }
}
