//! Limits on what is kept between probes: connections, spare sockets and TLS sessions.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// A number of slots, shared by all clones.
#[derive(Debug, Clone)]
pub(super) struct Permits {
    taken: Arc<AtomicUsize>,
    most: usize,
}

/// One of the [`Permits`]; free again when dropped.
#[derive(Debug)]
pub(super) struct Permit(Arc<AtomicUsize>);

impl Permits {
    pub(super) fn new(most: usize) -> Self {
        Self { taken: Arc::default(), most }
    }

    /// Takes a slot, unless all are taken.
    pub(super) fn take(&self) -> Option<Permit> {
        let one_more = |taken| (taken < self.most).then_some(taken + 1);
        // Relaxed, because no other memory depends on the count.
        let taken = self.taken.fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_more);
        taken.is_ok().then(|| Permit(Arc::clone(&self.taken)))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
