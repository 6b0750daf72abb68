//! The memory that probes may take together for the large bodies that they keep.
//!
//! It is taken as a body arrives, since most are far below their limit. What counts is the capacity of
//! a body's buffer, not its length. A probe that finds no memory left does not wait, which would count
//! as the target's time: it ends without a verdict.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use rollcall_model::{Outcome, Reason};

use super::fault::Fault;

/// Most bytes that the probes of one origin keep at once, beyond [`FREE`] each.
pub(super) const MAX_BYTES: usize = 128 << 20;

/// What every probe may keep, so that large bodies cannot stop the probes of small ones.
pub(super) const FREE: usize = 64 << 10;

/// With less room than this in a buffer, a read is not worth a system call.
pub(super) const LEAST_ROOM: usize = 256;

/// The longest announced length for which a buffer is made before the body has arrived.
const MAX_ANNOUNCED: usize = 16 << 20;

/// Why a probe has got no room.
pub const EXHAUSTED: &str = "too many large bodies are being read at once";

/// How many bytes are taken. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Budget(Arc<AtomicUsize>);

/// The part of a budget that one body has, until it is dropped.
#[derive(Debug, Default)]
pub(super) struct Reservation {
    budget: Budget,
    bytes: usize,
}

/// What is known of the length of a body that is arriving.
#[derive(Debug, Clone, Copy)]
pub(super) struct Length {
    /// How much of it is kept at most.
    pub(super) limit: usize,
    pub(super) announced: Option<u64>,
}

impl Budget {
    pub(super) fn reserve(&self) -> Reservation {
        Reservation { budget: self.clone(), bytes: 0 }
    }
}

impl Reservation {
    /// Enlarges a body's buffer for `length` bytes and the read after them, and takes the memory for it.
    pub(super) fn enlarge(
        &mut self,
        buffer: &mut Vec<u8>,
        length: usize,
        whole: Length,
    ) -> Result<(), Fault> {
        if length <= FREE {
            return Ok(());
        }
        let mut capacity = buffer.capacity();
        if capacity < length + LEAST_ROOM {
            // The allocator keeps for a while what a buffer has outgrown, so it should grow only once.
            let announced = whole.announced.and_then(|length| usize::try_from(length).ok());
            let announced = announced.map(|length| length.min(MAX_ANNOUNCED));
            let wanted = announced.filter(|whole| *whole >= length).unwrap_or(2 * length);
            capacity = wanted.min(whole.limit).max(length) + LEAST_ROOM;
        }
        self.grow_to(capacity)?;
        buffer.reserve_exact(capacity - buffer.len());
        Ok(())
    }

    /// Makes room for a body of this length. A body that is alone has only its own limit.
    pub(super) fn grow_to(&mut self, length: usize) -> Result<(), Fault> {
        let more = length.saturating_sub(FREE + self.bytes);
        if more == 0 {
            return Ok(());
        }
        let take = |all: usize| (all + more <= MAX_BYTES || all == self.bytes).then(|| all + more);
        self.budget.0.fetch_update(Relaxed, Relaxed, take).map_err(|_| Fault::ours(EXHAUSTED))?;
        self.bytes += more;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.0.fetch_sub(self.bytes, Relaxed);
    }
}

/// Whether a probe has ended for lack of room.
pub(super) fn is_refusal(fault: &Fault) -> bool {
    fault.outcome == Outcome::Inconclusive(Reason::Internal) && fault.detail.contains(EXHAUSTED)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads 3 MiB in pieces of 32 KiB. Returns the capacities that the buffer has had beyond [`FREE`].
    fn capacities(announced: Option<u64>) -> Vec<usize> {
        let (budget, mut buffer, mut capacities) = (Budget::default(), Vec::new(), Vec::new());
        let mut reservation = budget.reserve();
        for length in (1..=96).map(|pieces| pieces << 15) {
            reservation.enlarge(&mut buffer, length, Length { limit: 4 << 20, announced }).unwrap();
            buffer.resize(length, 0);
            assert_eq!(budget.0.load(Relaxed), buffer.capacity().saturating_sub(FREE));
            capacities.extend((length > FREE).then_some(buffer.capacity() - LEAST_ROOM));
        }
        capacities.dedup();
        capacities
    }

    #[test]
    fn the_whole_buffer_counts_and_an_announced_body_gets_only_one() {
        assert_eq!(capacities(Some(3 << 20)), [3 << 20]);
        assert_eq!(capacities(Some(u64::MAX)), [4 << 20]);
        let doubled = capacities(None);
        assert!(doubled.len() <= 6 && doubled.last() <= Some(&(4 << 20)), "{doubled:?}");
    }

    #[test]
    fn large_bodies_share_the_budget_and_small_ones_need_none() {
        let budget = Budget::default();
        let (mut first, mut second) = (budget.reserve(), budget.reserve());
        assert!(first.grow_to(FREE + MAX_BYTES - 1).is_ok() && second.grow_to(FREE + 1).is_ok());
        assert!(is_refusal(&second.grow_to(FREE + 2).unwrap_err()));
        assert!(budget.reserve().grow_to(FREE).is_ok());
        drop(first);
        assert!(second.grow_to(2 * MAX_BYTES).is_ok(), "it is alone");
        assert!(budget.reserve().grow_to(FREE + 1).is_err());
        drop(second);
        assert_eq!(budget.0.load(Relaxed), 0);
    }
}
