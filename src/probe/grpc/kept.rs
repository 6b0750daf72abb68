//! Connections between two probes: which are kept, how many, and for how long.
//!
//! A kept connection holds a file descriptor for as long as its target exists, so their number has
//! its own limit. If there is no free slot, each probe opens and closes a connection of its own,
//! which costs more but gives the same result.

use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicUsize, Ordering},
};

use super::{call::Connection, channel::Channel, watch::Watch};

/// Slots for kept connections, shared by all clones.
#[derive(Debug, Clone)]
pub(in crate::probe) struct Places {
    taken: Arc<AtomicUsize>,
    most: usize,
}

/// One of the [`Places`]; free again when dropped.
#[derive(Debug)]
pub(in crate::probe) struct Place(Arc<AtomicUsize>);

/// A connection with its slot.
#[derive(Debug)]
pub(super) enum Held {
    Connection(Box<(Connection, Place)>),
    /// For a target that is watched.
    Channel(Box<(Channel, Place)>),
}

/// The kept connection of one target.
#[derive(Debug, Default)]
pub(in crate::probe) struct Kept {
    held: Mutex<Option<Held>>,
    /// What the target reports by itself, if it is watched.
    watch: Option<Arc<Watch>>,
}

impl Places {
    pub(in crate::probe) fn new(most: usize) -> Self {
        Self { taken: Arc::default(), most }
    }

    /// Takes a slot, unless all are taken.
    pub(in crate::probe) fn take(&self) -> Option<Place> {
        let one_more = |taken| (taken < self.most).then_some(taken + 1);
        // Relaxed, because no other memory depends on the count.
        let taken = self.taken.fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_more);
        taken.is_ok().then(|| Place(Arc::clone(&self.taken)))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Kept {
    /// No connection yet, for a target that may be watched between probes.
    pub(in crate::probe) fn of(watches: bool) -> Self {
        Self { watch: watches.then(Arc::default), ..Self::default() }
    }

    pub(super) fn watch(&self) -> Option<&Arc<Watch>> {
        self.watch.as_ref()
    }

    /// Whether the target is watched and, as far as is known, reports changes.
    pub(in crate::probe) fn tells(&self) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.tells())
    }

    /// Waits until the target does (`tells`) or does not report changes; forever if it is not
    /// watched.
    pub(in crate::probe) async fn until_it_tells(&self, tells: bool) {
        match &self.watch {
            Some(watch) => watch.until(tells).await,
            None => std::future::pending().await,
        }
    }

    /// Waits until the target reports a change by itself; forever if it is not watched.
    pub(in crate::probe) async fn woken(&self) {
        match &self.watch {
            Some(watch) => watch.news().await,
            None => std::future::pending().await,
        }
    }

    pub(super) fn take(&self) -> Option<Held> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    pub(super) fn put(&self, held: Held) {
        *self.held.lock().unwrap_or_else(PoisonError::into_inner) = Some(held);
    }
}
