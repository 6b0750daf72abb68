//! The keys under which a receiver knows the incidents of a cluster.
//!
//! An incident is named after the first failure that a daemon sees, and one that joins later or samples
//! at another moment may see another. With a key of its own, a new leader would page again and never
//! resolve the first page. So the leader proclaims its open keys, and the others take them as aliases.
//! A key that matches no incident of the new leader is an *orphan*, and is ended when its services recover.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use rollcall_judge::incident::{History, Incident};
use rollcall_model::clock;
use rollcall_monitor::notices::Topic;

use super::{
    message::{Event, Message},
    view::FailureKey,
};

/// For how long the keys of a former leader can become aliases: a first message may still be waiting
/// to settle. Orphans are ended only after that.
const MATCHING: Duration = Duration::from_secs(30);

/// What a leader proclaims. It is stored in etcd: a new field needs a default.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct OpenKeys {
    /// The keys that the receiver takes to be open, each with its [`Message::fallback_end`].
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    open: BTreeMap<String, Arc<Message>>,
    /// The notices that the leader has told of.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) notices: BTreeSet<Topic>,
}

/// The receiver's keys for this daemon's incidents, and the keys that another daemon has left open.
#[derive(Debug, Default)]
pub(super) struct Aliases {
    /// The aliases by this daemon's own key.
    all: BTreeMap<String, Alias>,
    /// What another daemon has last proclaimed as the leader.
    leaders: OpenKeys,
    /// When another daemon was last seen to lead.
    heard: Option<Instant>,
}

#[derive(Debug)]
struct Alias {
    /// The key for the receiver.
    key: String,
    /// The last message about the incident.
    last: Arc<Message>,
    /// When the last message fell due.
    since: Instant,
    /// Whether this daemon sends under the key, and so has to end it.
    is_fixed: bool,
}

impl Alias {
    fn is_open(&self) -> bool {
        !self.last.event.is_last()
    }

    fn is_merged(&self) -> bool {
        self.last.event == Event::Merged
    }
}

impl Aliases {
    /// Takes note of a message of this daemon. It `is_sent` if it is in the outbox already.
    pub(super) fn note(&mut self, message: &Arc<Message>, is_sent: bool) {
        let before = self.all.remove(&message.key);
        // The leader may tell of a relapse under another key.
        let stays_fixed = before.as_ref().is_some_and(|alias| alias.is_fixed && alias.is_open());
        let alias = Alias {
            key: before.map_or_else(|| message.receivers_key().to_owned(), |alias| alias.key),
            last: Arc::clone(message),
            since: Instant::now(),
            is_fixed: stays_fixed || is_sent || message.bookkeeping.began_without_etcd,
        };
        self.all.insert(message.key.clone(), alias);
    }

    /// Takes over the keys of the leader, if that is another daemon.
    pub(super) fn follow(&mut self, leaders: Option<OpenKeys>, history: &History) {
        if let Some(leaders) = leaders {
            self.leaders = leaders;
            self.heard = Some(Instant::now());
        }
        if !self.is_matching() {
            return;
        }
        let unmatched = self.all.iter().filter(|(_, alias)| {
            !alias.is_fixed && alias.is_open() && !self.leaders.open.contains_key(&alias.key)
        });
        let own_keys: Vec<_> = unmatched.map(|(own, _)| own.clone()).collect();
        for own in own_keys {
            if let Some(key) = self.find(&own, history) {
                self.assign(&own, &key);
            }
        }
    }

    /// Whether the keys of the last leader can still become aliases.
    fn is_matching(&self) -> bool {
        self.heard.is_some_and(|at| at.elapsed() < MATCHING)
    }

    /// The leader's key for an incident. No key stands for two, since the end of one would resolve the
    /// other. But of incidents that merge, the leader may have kept another than this daemon.
    fn find(&self, own: &str, history: &History) -> Option<String> {
        let mut free = self.not_held(|alias| alias.is_fixed || !alias.is_merged()).peekable();
        // Without a free key, the search through the history is spared.
        free.peek()?;
        let ids = [own, self.all.get(own)?.last.incident.as_str()];
        let is_own = |incident: &&Incident| incident.ids().any(|id| ids.contains(&id));
        let failing = failing(history.incidents().filter(is_own));
        free.find(|(_, end)| is_about(end, &failing)).map(|(key, _)| key.clone())
    }

    /// Gives an incident a key. One that has merged into it and had that key gets its former one.
    fn assign(&mut self, own: &str, key: &str) {
        let Some(alias) = self.all.get_mut(own) else { return };
        let former = std::mem::replace(&mut alias.key, key.to_owned());
        for merged in self.all.values_mut().filter(|alias| alias.is_merged() && alias.key == key) {
            merged.key.clone_from(&former);
        }
    }

    /// The leader's keys, without that of any alias that `holds` its key.
    fn not_held(
        &self,
        holds: fn(&Alias) -> bool,
    ) -> impl Iterator<Item = (&String, &Arc<Message>)> {
        let held: HashSet<_> =
            self.all.values().filter(|alias| holds(alias)).map(|alias| &alias.key).collect();
        self.leaders.open.iter().filter(move |(key, _)| !held.contains(key))
    }

    /// The keys that a former leader has left open and that match no incident here, each with its end.
    fn orphans(&self) -> impl Iterator<Item = (&String, &Arc<Message>)> {
        self.not_held(|alias| alias.is_fixed || alias.is_open())
    }

    fn has_orphans(&self) -> bool {
        self.orphans().next().is_some()
    }

    /// The ends of the orphans whose services no longer fail. They count as sent from here on.
    pub(super) fn end_orphans(&mut self, history: &History) -> Vec<Arc<Message>> {
        if self.is_matching() || !self.has_orphans() {
            return Vec::new();
        }
        let failing = failing(history.incidents());
        let over = self.orphans().filter(|(_, end)| !is_about(end, &failing));
        let over: Vec<_> = over.map(|(key, _)| key.clone()).collect();
        let ends = over.iter().filter_map(|key| self.leaders.open.remove(key));
        ends.map(|end| Arc::unwrap_or_clone(end).due_at(clock::now().millis()).into()).collect()
    }

    /// The message with the key for the receiver. That key stays once a message `is_sent`.
    pub(super) fn apply(&mut self, message: &Arc<Message>, is_sent: bool) -> Arc<Message> {
        let mut message = Arc::clone(message);
        if let Some(alias) = self.all.get_mut(&message.key) {
            if alias.key != message.receivers_key() {
                Arc::make_mut(&mut message).bookkeeping.alias = Some(alias.key.clone());
            }
            if is_sent {
                // This daemon ends the key from here on, so it must not become an orphan.
                alias.is_fixed = true;
                self.leaders.open.remove(&alias.key);
            }
        }
        message
    }

    /// Forgets the incidents that have ended longer ago than this.
    pub(super) fn forget(&mut self, age: Duration) {
        self.all.retain(|_, alias| alias.is_open() || alias.since.elapsed() < age);
    }

    /// What this daemon proclaims while it leads.
    pub(super) fn open_keys(&self, notices: BTreeSet<Topic>) -> OpenKeys {
        let own = self.all.values().filter(|alias| alias.is_open());
        let own =
            own.map(|alias| (alias.key.clone(), Arc::new(alias.last.fallback_end(&alias.key))));
        let orphans = self.orphans().map(|(key, end)| (key.clone(), Arc::clone(end)));
        OpenKeys { open: own.chain(orphans).collect(), notices }
    }
}

/// The services that fail in these incidents.
fn failing<'a>(incidents: impl Iterator<Item = &'a Incident>) -> HashSet<FailureKey> {
    let members = incidents.flat_map(|incident| &incident.services);
    let ongoing = members.filter(|(_, member)| member.ended.is_none());
    ongoing.map(|(name, _)| FailureKey::of(name, false)).collect()
}

/// Whether a message tells of any of the `failing` services.
fn is_about(message: &Message, failing: &HashSet<FailureKey>) -> bool {
    message.bookkeeping.troubles.iter().any(|trouble| failing.contains(trouble))
}
