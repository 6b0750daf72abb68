//! Records what a transaction reads, so that etcd can commit it only if none of that has changed.
//!
//! Every accessor of [`Tables`] that returns rows reports to [`Tables::noting`].

use std::sync::{Mutex, PoisonError};

use arcstr::ArcStr;

use super::Tables;
use crate::row::{Index, Key};

/// A row or a set of rows that was read, whether or not there is any.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Read {
    Row(Key),
    /// The instances and checks on a node.
    OnNode(ArcStr),
    /// The coordinates of a node.
    Coordinates(ArcStr),
    /// The checks of an instance on a node, or of the node itself if the id is empty.
    ChecksOf(ArcStr, ArcStr),
    /// The node that has an id.
    NodeWithId(ArcStr),
    /// The pairs with a prefix.
    Pairs(ArcStr),
    /// The notes with a prefix.
    Notes(ArcStr),
    /// The pairs that a session holds.
    HeldBy(ArcStr),
    /// The sessions that are bound to a check of a node, or to the node if the id is empty.
    BoundTo(ArcStr, ArcStr),
    /// Any other set.
    Everything,
}

/// The reads of the transaction in progress.
#[derive(Debug)]
pub(super) struct Recording {
    reads: Mutex<Vec<Read>>,
    /// The index of the last forgotten deletion at the start, which a rollback does not restore.
    forgotten: Index,
}

impl Tables {
    /// Starts to record reads, for a transaction that will be rolled back.
    pub(crate) fn start_recording(&mut self) {
        let forgotten = self.indexes.forgotten;
        self.recording = Some(Recording { reads: Mutex::default(), forgotten });
    }

    /// Whether reads are recorded, which means that the transaction is meant for etcd.
    pub(crate) const fn is_recording(&self) -> bool {
        self.recording.is_some()
    }

    /// Returns what was read, once each. Call it after the rollback.
    pub(crate) fn stop_recording(&mut self) -> Vec<Read> {
        let Some(Recording { reads, forgotten }) = self.recording.take() else { return Vec::new() };
        self.indexes.forgotten = forgotten;
        let mut reads = reads.into_inner().unwrap_or_else(PoisonError::into_inner);
        reads.sort_unstable();
        reads.dedup();
        reads
    }

    #[inline]
    pub(super) fn noting(&self, read: impl FnOnce() -> Read) {
        if let Some(recording) = &self.recording {
            recording.reads.lock().unwrap_or_else(PoisonError::into_inner).push(read());
        }
    }
}
