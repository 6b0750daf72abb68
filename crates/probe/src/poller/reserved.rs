//! Sockets that wait for the next probe of the address and port that they were connected to.
//!
//! Such a target can predict the sequence numbers of its next probe, which it is about to receive
//! anyway, and of nobody else's: the separation that RFC 6528 is for.

use std::{hash::BuildHasher as _, net::SocketAddr, time::Duration};

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use tokio::time::Instant;

use crate::permits::Permit;

/// A waiting socket takes some 4 KiB of the kernel's memory, and saves some 10 µs. At this interval
/// that is 6 GiB for a core, about the ratio in which servers have them.
const LONGEST_INTERVAL: Duration = Duration::from_secs(15);

/// A socket that has waited so long is not needed any more.
const PATIENCE: Duration = LONGEST_INTERVAL.saturating_mul(2);

/// After so many further connections a socket is replaced, so that a sequence number that somebody
/// saw once does not tell those to come for ever.
pub(super) const MOST_REUSES: u8 = 100;

/// The time between two sweeps, and the most sockets that one closes: a millisecond's work.
const SWEEP_EVERY: Duration = Duration::from_secs(1);
const MOST_SWEPT: usize = 128;

/// Whether to reserve a socket that was used again so often, for a target with this interval.
pub(super) fn admits(reuses: u8, interval: Duration) -> bool {
    reuses < MOST_REUSES && interval <= LONGEST_INTERVAL
}

/// Sockets by their target. One with several checks may have several.
#[derive(Debug)]
pub(super) struct Reserved<S> {
    waiting: HashTable<Waiting<S>>,
    hasher: RandomState,
    swept: Instant,
}

#[derive(Debug)]
struct Waiting<S> {
    target: SocketAddr,
    socket: S,
    since: Instant,
    _permit: Permit,
}

impl<S> Reserved<S> {
    pub(super) fn new() -> Self {
        Self { waiting: HashTable::new(), hasher: RandomState::default(), swept: Instant::now() }
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn put(&mut self, target: SocketAddr, socket: S, permit: Permit) {
        let hash = |waiting: &Waiting<S>| self.hasher.hash_one(waiting.target);
        let waiting = Waiting { target, socket, since: Instant::now(), _permit: permit };
        self.waiting.insert_unique(hash(&waiting), waiting, hash);
    }

    pub(super) fn take(&mut self, target: SocketAddr) -> Option<S> {
        let hash = self.hasher.hash_one(target);
        let entry = self.waiting.find_entry(hash, |waiting| waiting.target == target).ok()?;
        Some(entry.remove().0.socket)
    }

    pub(super) fn take_any(&mut self) -> Option<S> {
        self.waiting.extract_if(|_| true).next().map(|waiting| waiting.socket)
    }

    /// Takes some of those that have waited too long, if a sweep is due.
    pub(super) fn sweep(&mut self) -> Vec<S> {
        if self.waiting.is_empty() || self.swept.elapsed() < SWEEP_EVERY {
            return Vec::new();
        }
        self.swept = Instant::now();
        let abandoned = self.waiting.extract_if(|waiting| self.swept - waiting.since > PATIENCE);
        abandoned.take(MOST_SWEPT).map(|waiting| waiting.socket).collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::permits::Permits;

    #[tokio::test(start_paused = true)]
    async fn those_that_wait_in_vain_are_swept_a_few_at_a_time_and_free_their_slots() {
        let target = |port| SocketAddr::from(([10, 0, 0, 1], port));
        let (mut reserved, permits) = (Reserved::new(), Permits::new(201));
        for port in 0..200 {
            reserved.put(target(port), port, permits.take().unwrap());
        }
        advance(PATIENCE).await;
        assert_eq!(reserved.sweep().len(), 0);
        reserved.put(target(7), 1007, permits.take().unwrap());
        assert!(permits.take().is_none());
        for swept in [128, 72, 0] {
            advance(SWEEP_EVERY).await;
            assert_eq!([reserved.sweep().len(), reserved.sweep().len()], [swept, 0]);
        }
        assert!(permits.take().is_some());
        assert_eq!([8, 7, 7].map(|port| reserved.take(target(port))), [None, Some(1007), None]);
    }
}
