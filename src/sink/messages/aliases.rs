//! The keys under which a receiver knows the incidents of a cluster.
//!
//! An incident is named after the first failure that a daemon sees, and one that joins later or samples
//! at another moment may see another. With a key of its own, a new leader would page again and never
//! resolve the first page. So the leader proclaims its open keys, and the others take them as aliases.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{
    message::{Event, Message},
    view::Trouble,
};
use crate::judge::incident::History;

/// Most troubles by which an incident is recognised.
const MAX_TROUBLES: usize = 16;

/// For how long the keys of a former leader count: a first message may still be waiting to settle.
const HEARD: Duration = Duration::from_secs(30);

/// What a leader proclaims. It is stored in etcd: a new field needs a default.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct OpenKeys {
    /// The keys that the receiver takes to be open, each with what it is about.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    open: BTreeMap<String, Vec<Trouble>>,
}

#[derive(Debug, Default)]
pub(super) struct Aliases {
    /// By this daemon's own key.
    all: BTreeMap<String, Alias>,
    /// What another daemon has last proclaimed, and when it was last seen to lead.
    heard: Option<(OpenKeys, Instant)>,
}

#[derive(Debug)]
struct Alias {
    /// The key for the receiver.
    key: String,
    troubles: Vec<Trouble>,
    /// Whether this daemon sends under it, and so has to end it.
    is_fixed: bool,
    ended: Option<Instant>,
    /// Whether it has ended by becoming a part of another incident.
    is_merged: bool,
}

impl Aliases {
    /// Takes note of a message of this daemon. It `is_sent` if it is in the outbox already.
    pub(super) fn note(&mut self, message: &Message, is_sent: bool) {
        let alias = self.all.entry(message.key.clone()).or_insert_with(|| Alias {
            key: message.receivers_key().to_owned(),
            troubles: Vec::new(),
            is_fixed: false,
            ended: None,
            is_merged: false,
        });
        alias.is_merged = message.event == Event::Merged;
        if message.event.is_last() {
            alias.ended = Some(Instant::now());
            return;
        }
        let is_relapse = alias.ended.take().is_some();
        alias.is_fixed = (alias.is_fixed && !is_relapse) || is_sent || message.memory.is_alone;
        alias.troubles = message.memory.troubles.iter().take(MAX_TROUBLES).copied().collect();
    }

    /// Takes over the keys of the leader, if that is another daemon.
    pub(super) fn follow(&mut self, leaders: Option<OpenKeys>, history: &History) {
        let before = self.heard.take().filter(|(_, at)| at.elapsed() < HEARD);
        let Some((keys, at)) = leaders.map(|keys| (keys, Instant::now())).or(before) else {
            return;
        };
        let unmatched = self.all.iter().filter(|(_, alias)| {
            !alias.is_fixed && alias.ended.is_none() && !keys.open.contains_key(&alias.key)
        });
        for own in unmatched.map(|(own, _)| own.clone()).collect::<Vec<_>>() {
            if let Some(key) = self.find(&own, &keys, history) {
                self.assign(&own, key);
            }
        }
        self.heard = Some((keys, at));
    }

    /// The leader's key for an incident. No key stands for two, since the end of one would resolve the
    /// other. But of incidents that merge, the leader may have kept another than this daemon.
    fn find<'a>(&self, own: &str, keys: &'a OpenKeys, history: &History) -> Option<&'a str> {
        let holders = self.all.values().filter(|alias| alias.is_fixed || !alias.is_merged);
        let taken: HashSet<_> = holders.map(|alias| &alias.key).collect();
        let mut free = keys.open.iter().filter(|(key, _)| !taken.contains(key)).peekable();
        free.peek()?;
        let incident = history.incidents().find(|incident| incident.is_known_as(own))?;
        let failing = incident.services.iter().filter(|(_, member)| member.ended.is_none());
        let failing: HashSet<_> = failing.map(|(name, _)| Trouble::of(name, false)).collect();
        let (key, _) = free.find(|(_, troubles)| troubles.iter().any(|it| failing.contains(it)))?;
        Some(key)
    }

    /// Gives an incident a key. One that has merged into it and had that key gets its former one.
    fn assign(&mut self, own: &str, key: &str) {
        let Some(alias) = self.all.get_mut(own) else { return };
        let former = std::mem::replace(&mut alias.key, key.to_owned());
        for merged in self.all.values_mut().filter(|alias| alias.is_merged && alias.key == key) {
            merged.key.clone_from(&former);
        }
    }

    /// The message with the key for the receiver. That key stays once a message `is_sent`.
    pub(super) fn apply(&mut self, message: &Arc<Message>, is_sent: bool) -> Arc<Message> {
        let mut message = Arc::clone(message);
        if let Some(alias) = self.all.get_mut(&message.key) {
            alias.is_fixed |= is_sent;
            if alias.key != message.receivers_key() {
                Arc::make_mut(&mut message).memory.alias = Some(alias.key.clone());
            }
        }
        message
    }

    /// Forgets the incidents that have ended longer ago than this.
    pub(super) fn forget(&mut self, age: Duration) {
        self.all.retain(|_, alias| alias.ended.is_none_or(|ended| ended.elapsed() < age));
    }

    pub(super) fn open_keys(&self) -> OpenKeys {
        let open = self.all.values().filter(|alias| alias.ended.is_none());
        OpenKeys { open: open.map(|alias| (alias.key.clone(), alias.troubles.clone())).collect() }
    }
}
