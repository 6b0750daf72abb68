//! Operations on keys within a transaction.

use std::sync::Arc;

use arcstr::ArcStr;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Deserializer, de::Error as _};

use rollcall_store::{Index, Tx, kv::Entry, row};

use crate::{
    auth::{Caller, Denied, Level, Resource},
    consul::kv::KvPair,
    offload::Shown,
};

/// Most bytes of keys and values that the `get-tree` operations of a transaction return together.
/// Otherwise a small transaction could ask for the whole store a hundred times.
pub(super) const MAX_RETURNED: usize = 64 << 20;

/// What a pair takes in the response besides its key and value.
const FRAME: usize = 128;

/// A pair that an operation returns.
#[derive(Debug)]
pub(super) struct Found {
    pair: Arc<row::Pair>,
    /// Whether the value is returned, too.
    is_whole: bool,
}

impl Found {
    fn whole(pair: &Arc<row::Pair>) -> Self {
        Self { pair: Arc::clone(pair), is_whole: true }
    }

    fn without_value(pair: &Arc<row::Pair>) -> Self {
        Self { pair: Arc::clone(pair), is_whole: false }
    }

    pub(super) fn restamp(&mut self, actual: impl Fn(Index) -> Index) {
        let row::Stamp { create, modify } = self.pair.stamp;
        let stamp = row::Stamp { create: actual(create), modify: actual(modify) };
        if stamp != self.pair.stamp {
            Arc::make_mut(&mut self.pair).stamp = stamp;
        }
    }
}

impl Shown for Found {
    fn size(&self) -> usize {
        if self.is_whole { self.pair.size() } else { FRAME + self.pair.key.len() }
    }
}

impl From<&Found> for KvPair {
    fn from(found: &Found) -> Self {
        if found.is_whole { Self::from(&*found.pair) } else { Self::without_value(&found.pair) }
    }
}

/// An operation on a key.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Op {
    verb: String,
    key: ArcStr,
    #[serde(deserialize_with = "base64")]
    value: Arc<[u8]>,
    flags: u64,
    index: u64,
    session: ArcStr,
}

/// Decodes base64 as Go does: many encoders break it into lines.
fn base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<[u8]>, D::Error> {
    let mut text = String::deserialize(deserializer)?;
    text.retain(|c| !matches!(c, '\r' | '\n'));
    STANDARD.decode(text).map(Into::into).map_err(D::Error::custom)
}

impl Op {
    /// Whether the operation only reads.
    pub(super) fn is_read(&self) -> bool {
        matches!(
            &*self.verb,
            "get"
                | "get-or-empty"
                | "get-tree"
                | "check-index"
                | "check-session"
                | "check-not-exists"
        )
    }

    /// Requires the permission for the operation. `get-tree` leaves out what may not be read.
    pub(super) fn require(&self, caller: &Caller) -> Result<(), Denied> {
        match &*self.verb {
            "get-tree" => Ok(()),
            "delete-tree" => caller.require_all(Level::Write, Resource::Keys, &self.key),
            _ if self.is_read() => caller.require(Level::Read, Resource::Keys, &self.key),
            _ => caller.require(Level::Write, Resource::Keys, &self.key),
        }
    }

    /// Applies the operation. Returns the resulting pairs, or why the operation failed.
    pub(super) fn apply(
        &self,
        tx: &mut Tx<'_>,
        caller: &Caller,
        room: &mut usize,
    ) -> Result<Vec<Found>, String> {
        let verb = &*self.verb;
        if self.key.is_empty() && !matches!(verb, "get-tree" | "delete-tree") {
            return Err("Must provide key".to_owned());
        }
        match verb {
            "set" | "cas" | "lock" | "unlock" => self.put(tx),
            "delete" | "delete-tree" | "delete-cas" => self.delete(tx).map(|()| Vec::new()),
            "get-tree" => self.read_tree(tx, caller, room),
            _ if self.is_read() => self.read(tx),
            _ => Err(format!("unknown KV verb {verb:?}")),
        }
    }

    fn put(&self, tx: &mut Tx<'_>) -> Result<Vec<Found>, String> {
        let Self { key, session, .. } = self;
        tx.admit_key(key).map_err(|exceeded| exceeded.to_string())?;
        let entry = Entry { key: key.clone(), value: Arc::clone(&self.value), flags: self.flags };
        let (done, failed) = match &*self.verb {
            "cas" => (tx.cas(entry, self.index), format!("set key {key:?}, index is stale")),
            "lock" if tx.delayed_until(key).is_some() => {
                (false, format!("lock key {key:?} due to lock delay"))
            }
            "lock" => {
                let done = tx.acquire(entry, session).map_err(|error| error.to_string())?;
                (done, format!("lock key {key:?}, lock is already held"))
            }
            "unlock" => {
                let why = "lock isn't held, or is held by another session";
                (tx.release(entry, session), format!("unlock key {key:?}, {why}"))
            }
            _ => {
                tx.set(entry);
                (true, String::new())
            }
        };
        if !done {
            return Err(format!("failed to {failed}"));
        }
        Ok(tx.pair(key).map(Found::without_value).into_iter().collect())
    }

    fn delete(&self, tx: &mut Tx<'_>) -> Result<(), String> {
        let key = &self.key;
        match &*self.verb {
            "delete-tree" => tx.delete_tree(key),
            "delete-cas" if !tx.delete_cas(key, self.index) => {
                return Err(format!("failed to delete key {key:?}, index is stale"));
            }
            "delete-cas" => {}
            _ => drop(tx.delete(row::Key::Pair(key.clone()))),
        }
        Ok(())
    }

    fn read_tree(
        &self,
        tx: &Tx<'_>,
        caller: &Caller,
        room: &mut usize,
    ) -> Result<Vec<Found>, String> {
        let mut found = Vec::new();
        for pair in tx.pairs(&self.key).filter(|pair| caller.reads(Resource::Keys, &pair.key)) {
            let size = pair.key.len() + pair.value.len() + FRAME;
            let left = room.checked_sub(size).ok_or_else(|| {
                let most = MAX_RETURNED >> 20;
                format!("a transaction returns at most {most} MiB; read these keys with ?recurse")
            })?;
            *room = left;
            found.push(Found::whole(pair));
        }
        Ok(found)
    }

    fn read(&self, tx: &Tx<'_>) -> Result<Vec<Found>, String> {
        let key = &self.key;
        match (&*self.verb, tx.pair(key)) {
            ("get" | "get-or-empty", Some(pair)) => Ok(vec![Found::whole(pair)]),
            ("get-or-empty", None) => {
                let empty = row::Pair { key: key.clone(), ..row::Pair::default() };
                Ok(vec![Found::whole(&Arc::new(empty))])
            }
            ("check-not-exists", None) => Ok(Vec::new()),
            ("check-not-exists", Some(_)) => Err(format!("key {key:?} exists")),
            ("get", None) => Err(format!("key {key:?} doesn't exist")),
            ("check-index", None) => {
                Err(format!("failed to check index, key {key:?} doesn't exist"))
            }
            (_, None) => Err(format!("failed to check session, key {key:?} doesn't exist")),
            ("check-index", Some(pair)) if pair.stamp.modify != self.index => {
                let (at, index) = (pair.stamp.modify, self.index);
                let what = format!("current modify index {at} != {index}");
                Err(format!("failed index check for key {key:?}, {what}"))
            }
            ("check-session", Some(pair)) if pair.session != self.session => {
                let what = format!("current session {:?} != {:?}", pair.session, self.session);
                Err(format!("failed session check for key {key:?}, {what}"))
            }
            (_, Some(pair)) => Ok(vec![Found::without_value(pair)]),
        }
    }
}
