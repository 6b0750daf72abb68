//! The memory that probes may take together for the large bodies that they keep.
//!
//! It is taken as a body arrives, since most are far below their limit. A probe that finds none left
//! does not wait, which would count as the target's time: it ends without a verdict.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use super::fault::Fault;
use crate::model::{Outcome, Reason};

/// Most bytes that the probes of one origin keep at once, beyond [`FREE`] each.
const MAX_BYTES: usize = 128 << 20;

/// What every probe may keep, so that large bodies cannot stop the probes of small ones.
pub(super) const FREE: usize = 64 << 10;

/// Why a probe has got no room.
pub(crate) const EXHAUSTED: &str = "too many large bodies are being read at once";

/// How many bytes are taken. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Budget(Arc<AtomicUsize>);

/// The part of a budget that one body has, until it is dropped.
#[derive(Debug, Default)]
pub(super) struct Reservation {
    budget: Budget,
    bytes: usize,
}

impl Budget {
    pub(super) fn reserve(&self) -> Reservation {
        Reservation { budget: self.clone(), bytes: 0 }
    }
}

impl Reservation {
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
