//! A store whose rows live in etcd: the catalog of a cluster.
//!
//! Every daemon holds all rows in a mirror, which only the [`Follower`] changes. Stamps are etcd's
//! revisions. [`Store::transact`] runs a write on the mirror, rolls it back, and asks etcd to make
//! the same changes provided that nothing it has read has changed; if something has, it runs again.
//!
//! Every write also puts one key, the head. Its revision is the store's index, and reading it tells
//! how far a mirror must come to be current.
//!
//! On a conflict a write runs again for up to 5 s. A write that changes nothing only catches up and
//! runs again. A daemon that has just listed the rows cannot tell when each topic last changed, so
//! it puts the epoch key. From then on no daemon shows a lower index than that, except for a key
//! that exists.

use std::sync::Arc;

use tokio::sync::{Mutex, mpsc, watch};

use rollcall_outbound::etcd::{self, Client, pb};

use super::{Index, Store, Tables, WriteError};

mod commit;
mod copy;
mod draft;
mod follower;
mod freshness;
mod keys;
mod request;
mod sessions;
mod steps;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

pub(super) use self::sessions::end_sessions;
pub use self::{follower::Follower, steps::Removal};

/// How many locks the keys share by which this daemon's writers take turns.
const TURNS: usize = 1024;

/// How many requests to catch up may be queued; further ones wait.
const CATCH_UP_DEPTH: usize = 4096;

/// What a store has besides its rows if it mirrors etcd.
#[derive(Debug)]
pub(super) struct Mirror {
    client: Client,
    keys: keys::Keys,
    status: watch::Sender<freshness::Status>,
    catch_ups: mpsc::Sender<freshness::Request>,
    /// Writers of one row queue here, instead of making each other fail in etcd.
    turns: Box<[Mutex<()>]>,
}

/// Further conditions and operations for the etcd transaction of a write.
#[derive(Debug, Clone, Default)]
pub struct Fence {
    /// At most 64.
    pub compares: Vec<pb::Compare>,
    /// On keys outside the catalog.
    pub ops: Vec<pb::RequestOp>,
}

/// The result of a write behind a [`Fence`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fenced<T> {
    /// The write was made at this index, or had nothing to change at it.
    Held { value: T, index: Index },
    /// A comparison of the fence has failed, and nothing was written.
    Lost,
}

/// Why etcd has not confirmed a write. Only after `Unknown` may it have been made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("etcd is unavailable: {0}")]
    Unavailable(String),
    #[error("other writers keep changing what it depends on; try again")]
    Contended,
    #[error("it is too large for one etcd transaction: {0}")]
    TooLarge(String),
    #[error("etcd refuses it: {0}")]
    Refused(String),
    #[error("{0}")]
    Unknown(String),
}

/// A mirror was written to with [`Store::write`].
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("a mirror of etcd only takes transactions that can be repeated")]
pub(super) struct Mirrored;

impl From<etcd::Error> for Failure {
    fn from(error: etcd::Error) -> Self {
        match error {
            etcd::Error::Unavailable(why) => Self::Unavailable(why),
            etcd::Error::Unknown(why) => Self::Unknown(format!("etcd has not answered: {why}")),
            etcd::Error::TooLarge(why) => Self::TooLarge(why),
            etcd::Error::Refused(why) => Self::Refused(why),
            etcd::Error::Compacted | etcd::Error::LeaseNotFound => Self::Refused(error.to_string()),
        }
    }
}

impl WriteError {
    // Not `From`, with which callers of `Store::write` would have to name their error types.
    #[doc(hidden)]
    pub fn of(failure: Failure) -> Self {
        Self(Arc::new(failure))
    }

    /// What went wrong, if it was with etcd.
    #[doc(hidden)]
    pub fn failure(&self) -> Option<&Failure> {
        self.0.downcast_ref()
    }
}

/// Creates a mirror of the catalog under a prefix, which ends in a slash. It is empty and stale
/// until the follower has reached etcd.
pub fn open(client: Client, prefix: &str) -> (Arc<Store>, Follower) {
    let (catch_ups, requests) = mpsc::channel(CATCH_UP_DEPTH);
    let mirror = Mirror {
        client,
        keys: keys::Keys::new(prefix),
        status: watch::Sender::default(),
        catch_ups,
        turns: std::iter::repeat_with(Mutex::default).take(TURNS).collect(),
    };
    let store = Arc::new(Store { mirror: Some(mirror), ..Store::of(Tables::default(), false) });
    (Arc::clone(&store), Follower::new(store, requests))
}

impl Store {
    /// Whether this is a mirror of etcd.
    #[doc(hidden)]
    pub const fn is_mirror(&self) -> bool {
        self.mirror.is_some()
    }
}

/// A revision as an index. Revisions are not negative.
const fn index(revision: i64) -> Index {
    revision.unsigned_abs()
}

/// An index as a revision.
const fn revision(index: Index) -> i64 {
    index.cast_signed()
}
