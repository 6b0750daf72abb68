//! Topics: the parts of the store whose changes readers wait for.
//!
//! Every query depends on one or more topics. The index of a topic is that of the last change that
//! may have affected the answer to such a query. It never decreases, and waiting for it never
//! misses a change.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Bound::{Included, Unbounded},
};

use arcstr::ArcStr;
use futures_util::future::select_all;
use tokio::sync::watch;

use rollcall_model::sync::Mutex;

/// A part of the store with its own index.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Topic {
    /// The records of nodes.
    Nodes,
    /// A node's record and its instances, by its name in lower case.
    Node(ArcStr),
    /// The checks of a node and of its instances, by its name in lower case.
    NodeChecks(ArcStr),
    /// The names of all services with their tags.
    Services,
    /// All nodes and instances, without their checks.
    Catalog,
    /// A service's instances and everything that affects their health, by its name in lower case.
    Service(ArcStr),
    /// The checks of a service's instances, by its name in lower case.
    ServiceChecks(ArcStr),
    /// All checks.
    Checks,
    /// A key-value pair, by its key.
    Pair(ArcStr),
    /// All pairs whose keys have this prefix.
    Prefix(ArcStr),
    /// All sessions.
    Sessions,
    /// The network coordinates of all nodes.
    Coordinates,
}

/// Wakes listeners when their topics change.
#[derive(Debug, Default)]
pub(super) struct Topics(Mutex<Waiting>);

#[derive(Debug, Default)]
struct Waiting {
    /// All but prefixes.
    topics: HashMap<Topic, watch::Sender<()>, foldhash::fast::RandomState>,
    prefixes: BTreeMap<ArcStr, watch::Sender<()>>,
    /// The number of topics at which those without listeners are removed.
    sweep_at: usize,
}

/// Waits for changes of some topics since it was created.
#[derive(Debug)]
pub struct Listener(Vec<watch::Receiver<()>>);

impl Topics {
    /// Listens to these topics, from now on.
    pub(super) fn listen(&self, topics: &[Topic]) -> Listener {
        let mut waiting = self.0.lock();
        waiting.sweep();
        Listener(topics.iter().map(|topic| waiting.receiver(topic)).collect())
    }

    /// Wakes everyone listening to any of these topics.
    pub(super) fn wake<'a>(&self, touched: impl IntoIterator<Item = &'a Topic>) {
        let waiting = self.0.lock();
        if waiting.len() == 0 {
            return;
        }
        for topic in touched {
            if let Some(sender) = waiting.topics.get(topic) {
                sender.send_replace(());
            }
            if let Topic::Pair(key) = topic {
                waiting.wake_prefixes(key);
            }
        }
    }

    /// Wakes every listener.
    pub(super) fn wake_all(&self) {
        let waiting = self.0.lock();
        for sender in waiting.topics.values().chain(waiting.prefixes.values()) {
            sender.send_replace(());
        }
    }
}

impl Waiting {
    fn len(&self) -> usize {
        self.topics.len() + self.prefixes.len()
    }

    fn receiver(&mut self, topic: &Topic) -> watch::Receiver<()> {
        let sender = if let Topic::Prefix(prefix) = topic {
            self.prefixes.entry(prefix.clone()).or_default()
        } else {
            self.topics.entry(topic.clone()).or_default()
        };
        sender.subscribe()
    }

    /// Wakes those listening to a prefix of this key. Looks only at prefixes that somebody listens to,
    /// from the longest to the shortest, since a key can be very long.
    fn wake_prefixes(&self, key: &str) {
        let mut rest = key;
        while let Some((prefix, sender)) =
            self.prefixes.range::<str, _>((Unbounded, Included(rest))).next_back()
        {
            let same = prefix.bytes().zip(rest.bytes()).take_while(|(a, b)| a == b).count();
            let is_prefix = same == prefix.len();
            if is_prefix {
                sender.send_replace(());
            }
            // Any other prefix of the key is no longer than what both have in common.
            let Some(longest) = same.checked_sub(usize::from(is_prefix)) else { return };
            let end = (0..=longest).rev().find(|end| rest.is_char_boundary(*end));
            rest = &rest[..end.unwrap_or(0)];
        }
    }

    fn sweep(&mut self) {
        const FEW: usize = 1024;
        if self.len() < self.sweep_at.max(FEW) {
            return;
        }
        self.topics.retain(|_, sender| sender.receiver_count() > 0);
        self.prefixes.retain(|_, sender| sender.receiver_count() > 0);
        self.sweep_at = 2 * self.len();
    }
}

impl Listener {
    /// Waits until one of the topics has changed since this listener was created or last returned.
    pub async fn changed(&mut self) {
        if self.0.is_empty() {
            return std::future::pending().await;
        }
        let waits = self.0.iter_mut().map(|receiver| Box::pin(receiver.changed()));
        // A sender that has receivers is only dropped with the store.
        drop(select_all(waits).await.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_prefix_that_is_listened_to_hears_of_a_key_and_no_other() {
        let topics = Topics::default();
        let prefixes = ["", "a", "a/", "a/b", "a/b/ü", "a/b/üx", "a/bc", "a0", "b", "a/b/ü/d"];
        let mut listeners = prefixes.map(|prefix| topics.listen(&[Topic::Prefix(prefix.into())]));
        for key in ["a/b/ü/c", "a/b", "", "b", "c", "a/b/u"] {
            topics.wake([&Topic::Pair(key.into())]);
            for (prefix, listener) in prefixes.iter().zip(&mut listeners) {
                let was_woken = listener.0[0].has_changed().unwrap();
                listener.0[0].mark_unchanged();
                assert_eq!(was_woken, key.starts_with(prefix), "{key:?} {prefix:?}");
            }
        }
    }

    #[test]
    fn a_long_key_costs_no_more_than_it_is_long() {
        let topics = Topics::default();
        let key = "x".repeat(4 << 20);
        let mut listener = topics.listen(&[Topic::Prefix("x".into()), Topic::Prefix("y".into())]);
        topics.wake([&Topic::Pair(key.into())]);
        assert!(listener.0[0].has_changed().unwrap());
        assert!(!listener.0.remove(1).has_changed().unwrap());
    }
}
