//! Key-value pairs and locks.
//!
//! A pair is locked while it names a session: that session has acquired the key. Operations that
//! fail change nothing and return `false`.

use std::sync::Arc;

use arcstr::ArcStr;

use super::{
    row::{Index, Key, Pair, Stamp},
    tx::Tx,
};

/// A value to be stored under a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: ArcStr,
    /// The value.
    pub value: Arc<[u8]>,
    /// An arbitrary number that belongs to the client.
    pub flags: u64,
}

/// The session for acquiring a key does not exist.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSession {
    /// No session was given.
    #[error("missing session")]
    Missing,
    /// There is no session with this id.
    #[error("invalid session {0:?}")]
    Unknown(ArcStr),
}

impl Tx<'_> {
    /// Sets the value of a key, whether or not it is locked.
    pub fn set(&mut self, entry: Entry) {
        let now = self.pair_or_new(&entry.key);
        self.put(Pair { value: entry.value, flags: entry.flags, ..now });
    }

    /// Like [`Tx::set`], if the key was last changed at `index`, or does not exist and `index` is
    /// 0.
    pub fn cas(&mut self, entry: Entry, index: Index) -> bool {
        let is_so = self.modified_at(&entry.key) == index;
        if is_so {
            self.set(entry);
        }
        is_so
    }

    /// Acquires a key for a session, unless another session holds it or a lock delay is in effect.
    pub fn acquire(&mut self, entry: Entry, session: &str) -> Result<bool, InvalidSession> {
        let Some(session) = self.session(session) else {
            return Err(match session {
                "" => InvalidSession::Missing,
                unknown => InvalidSession::Unknown(unknown.into()),
            });
        };
        let session = session.id.clone();
        if self.delayed_until(&entry.key).is_some() {
            return Ok(false);
        }
        let now = self.pair_or_new(&entry.key);
        let lock_index = match &*now.session {
            "" => now.lock_index + 1,
            holder if *holder == *session => now.lock_index,
            _ => return Ok(false),
        };
        self.put(Pair { value: entry.value, flags: entry.flags, session, lock_index, ..now });
        Ok(true)
    }

    /// Releases a key if this session holds it.
    pub fn release(&mut self, entry: Entry, session: &str) -> bool {
        let holds = |pair: &&Arc<Pair>| !session.is_empty() && *pair.session == *session;
        let Some(existing) = self.pair(&entry.key).filter(holds) else { return false };
        let now = Pair::clone(existing);
        self.put(Pair { value: entry.value, flags: entry.flags, session: "".into(), ..now });
        true
    }

    /// Deletes a key if it was last changed at `index`. Also returns `true` if it does not exist.
    pub fn delete_cas(&mut self, key: &str, index: Index) -> bool {
        let Some(pair) = self.pair(key) else { return true };
        let is_so = pair.stamp.modify == index;
        if is_so {
            self.delete(Key::Pair(key.into()));
        }
        is_so
    }

    /// Deletes all keys with this prefix.
    pub fn delete_tree(&mut self, prefix: &str) {
        let keys: Vec<_> = self.pairs(prefix).map(|pair| pair.key.clone()).collect();
        for key in keys {
            self.delete(Key::Pair(key));
        }
    }

    fn pair_or_new(&self, key: &ArcStr) -> Pair {
        let new = || Pair { key: key.clone(), stamp: Stamp::default(), ..Pair::default() };
        self.pair(key).map_or_else(new, |pair| Pair::clone(pair))
    }

    /// The index of the last change to a key; 0 if it does not exist.
    fn modified_at(&self, key: &str) -> Index {
        self.pair(key).map_or(0, |pair| pair.stamp.modify)
    }
}
