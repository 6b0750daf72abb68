//! Which daemons form the cluster.
//!
//! Each daemon holds the key `members/alive/NAME` with a lease, and leaves a copy without a lease at
//! `members/known/NAME`. A daemon that is known and not alive has failed.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

mod absences;
mod failures;
pub(super) mod lease;

use rollcall_model::sync::Mutex;
use rollcall_outbound::etcd::{Client, Update, compare, pb};
use rollcall_runtime::metrics;
use rollcall_store::folded;

/// Whether a daemon takes on shared checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Active,
    /// It is about to stop.
    #[serde(other)]
    Draining,
}

/// A daemon of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub name: ArcStr,
    /// The UUID of its node.
    pub id: ArcStr,
    pub address: IpAddr,
    /// The port of its HTTP API.
    pub port: u16,
    pub zone: ArcStr,
    pub state: State,
    pub version: ArcStr,
    /// Whether it has stopped for good, so that its node is to be removed.
    #[serde(default, rename = "left")]
    pub has_left: bool,
    /// The lease of its key; zero if it has failed.
    #[serde(skip)]
    pub lease: i64,
}

impl Member {
    fn encode(&self) -> Vec<u8> {
        let mut value = serde_json::json!(self);
        value["v"] = 1.into();
        value.to_string().into_bytes()
    }
}

/// All daemons at one revision, each list sorted by name in lower case.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Members {
    /// The revision of the last change among them, or of the list; zero before the first list.
    pub revision: i64,
    pub alive: Vec<Member>,
    pub failed: Vec<Member>,
}

/// The time for which this daemon holds its member key with one lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Incarnation {
    pub(crate) lease: i64,
    pub(super) key: ArcStr,
}

impl Incarnation {
    /// Holds in etcd only as long as this incarnation lasts.
    pub(crate) fn fence(&self) -> pb::Compare {
        compare::lease(self.key.as_bytes(), self.lease)
    }
}

/// Delays a planned stop until it is dropped.
#[derive(Debug)]
pub(crate) struct StopGuard {
    _held: watch::Receiver<()>,
}

/// This daemon's membership and its view of the others. Clones share the same state.
#[derive(Debug, Clone)]
pub struct Membership(Arc<MembershipState>);

#[derive(Debug)]
struct MembershipState {
    own: Member,
    /// The prefix of all member keys.
    prefix: String,
    members: watch::Sender<Arc<Members>>,
    incarnation: watch::Sender<Option<Incarnation>>,
    contact: watch::Sender<lease::Contact>,
    exclusion: Mutex<Option<String>>,
    /// Each receiver is a [`StopGuard`].
    guards: watch::Sender<()>,
    draining: CancellationToken,
    is_leaving: AtomicBool,
}

impl Membership {
    pub(super) fn new(own: Member, prefix: &str) -> Self {
        Self(Arc::new(MembershipState {
            own,
            prefix: format!("{prefix}members/"),
            members: watch::Sender::default(),
            incarnation: watch::Sender::default(),
            contact: watch::Sender::default(),
            exclusion: Mutex::default(),
            guards: watch::Sender::default(),
            draining: CancellationToken::new(),
            is_leaving: AtomicBool::new(false),
        }))
    }

    /// The name of this daemon.
    pub fn name(&self) -> &ArcStr {
        &self.0.own.name
    }

    /// This daemon, as it describes itself now.
    pub fn own(&self) -> Member {
        let state = if self.0.draining.is_cancelled() { State::Draining } else { State::Active };
        Member { state, has_left: self.0.is_leaving.load(Relaxed), ..self.0.own.clone() }
    }

    /// All daemons. While etcd is away, they stay as they were last seen.
    pub fn watch(&self) -> watch::Receiver<Arc<Members>> {
        self.0.members.subscribe()
    }

    /// The incarnation of this daemon: `None` before it has joined, while its lease may have expired,
    /// and while another daemon has its name.
    pub(crate) fn incarnation(&self) -> watch::Receiver<Option<Incarnation>> {
        self.0.incarnation.subscribe()
    }

    /// Why this daemon is kept out: another has its name, or etcd refuses it or is full.
    pub fn exclusion(&self) -> Option<String> {
        self.0.exclusion.lock().clone()
    }

    pub(crate) fn hold_stop(&self) -> StopGuard {
        StopGuard { _held: self.0.guards.subscribe() }
    }

    /// Resolves when a planned stop begins.
    pub(crate) async fn draining(&self) {
        self.0.draining.cancelled().await;
    }

    /// Begins a planned stop, and waits for every [`StopGuard`]. Without an incarnation nothing can
    /// be handed over.
    pub(crate) async fn drain(&self, patience: Duration) {
        self.0.draining.cancel();
        let mut incarnation = self.incarnation();
        tokio::select! {
            () = self.0.guards.closed() => {}
            _ = incarnation.wait_for(Option::is_none) => {}
            () = tokio::time::sleep(patience) => warn!("Stopping before all shared checks are handed over"),
        }
    }

    /// Makes the coming stop final: the other daemons will remove this node.
    pub fn leave(&self) {
        self.0.is_leaving.store(true, Relaxed);
    }

    /// Whether this daemon has been in contact with etcd for so long that every other living daemon
    /// has had time to renew its lease, or to get another.
    fn is_steady(&self) -> bool {
        self.0.incarnation.borrow().is_some() && self.0.contact.borrow().is_steady(Instant::now())
    }

    fn alive_key(&self, name: &str) -> String {
        format!("{}alive/{}", self.0.prefix, folded(name))
    }

    fn known_key(&self, name: &str) -> String {
        format!("{}known/{}", self.0.prefix, folded(name))
    }

    /// Keeps the view of all daemons up to date. Never returns.
    pub(super) async fn follow(&self, client: &Client, metrics: &metrics::cluster::Cluster) {
        let mut follow = client.follow(self.0.prefix.as_bytes());
        let mut keys = Keys { prefix: self.0.prefix.len(), ..Keys::default() };
        loop {
            let Some(members) = keys.update(follow.next().await) else { continue };
            metrics.set_members(members.alive.len(), members.failed.len());
            let before = self.0.members.send_replace(Arc::new(members));
            log_changes(&before, &self.0.members.borrow());
        }
    }
}

fn log_changes(before: &Members, now: &Members) {
    let missing = |these: &Members, from: &Members| -> Vec<ArcStr> {
        let names = these.alive.iter().map(|member| member.name.clone());
        names.filter(|name| from.alive.iter().all(|other| other.name != *name)).collect()
    };
    for name in missing(now, before) {
        info!(member = &*name, "Member is alive");
    }
    for name in missing(before, now) {
        info!(member = &*name, "Member is gone");
    }
}

/// The member keys, by name in lower case.
#[derive(Debug, Default)]
struct Keys {
    /// The length of their prefix.
    prefix: usize,
    alive: BTreeMap<Vec<u8>, Member>,
    known: BTreeMap<Vec<u8>, Member>,
}

impl Keys {
    /// The members after an update; `None` if it tells nothing about them.
    fn update(&mut self, update: Update) -> Option<Members> {
        let revision = match update {
            Update::Listed(listing) => {
                *self = Self { prefix: self.prefix, ..Self::default() };
                for pair in &listing.kvs {
                    self.apply(pair);
                }
                listing.revision
            }
            Update::Changed { revision, events } => {
                for pair in events.iter().filter_map(|event| event.kv.as_ref()) {
                    self.apply(pair);
                }
                revision
            }
            Update::CutOff(_) | Update::Resumed => return None,
        };
        let failed = self.known.iter().filter(|(name, _)| !self.alive.contains_key(*name));
        let failed = failed.map(|(_, member)| member.clone()).collect();
        Some(Members { revision, alive: self.alive.values().cloned().collect(), failed })
    }

    /// A deleted key has no value, and so is no member.
    fn apply(&mut self, pair: &pb::KeyValue) {
        let key = pair.key.get(self.prefix..).unwrap_or_default();
        let (members, name) = match (key.strip_prefix(b"alive/"), key.strip_prefix(b"known/")) {
            (Some(name), _) => (&mut self.alive, name),
            (_, Some(name)) => (&mut self.known, name),
            _ => return,
        };
        match serde_json::from_slice::<Member>(&pair.value) {
            Ok(member) => members.insert(name.to_vec(), Member { lease: pair.lease, ..member }),
            Err(_) => members.remove(name),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_outbound::etcd::Listing;

    fn member(name: &str) -> Member {
        Member {
            name: name.into(),
            id: "id".into(),
            address: [10, 0, 0, 1].into(),
            port: 8500,
            zone: "a".into(),
            state: State::Active,
            version: "1".into(),
            has_left: false,
            lease: 0,
        }
    }

    fn pair(key: &str, value: Vec<u8>, lease: i64) -> pb::KeyValue {
        pb::KeyValue { key: key.into(), value, lease, ..pb::KeyValue::default() }
    }

    #[test]
    fn a_member_that_is_known_and_not_alive_has_failed() {
        let mut keys = Keys { prefix: 2, ..Keys::default() };
        let kvs = vec![
            pair("m/alive/a", member("A").encode(), 7),
            pair("m/alive/junk", b"{".to_vec(), 0),
            pair("m/known/a", member("A").encode(), 0),
            pair("m/known/b", member("b").encode(), 0),
        ];
        let listed = keys.update(Update::Listed(Listing { revision: 5, kvs })).unwrap();
        let alive = vec![Member { lease: 7, ..member("A") }];
        assert_eq!(listed, Members { revision: 5, alive, failed: vec![member("b")] });

        let deleted = pb::Event { r#type: 1, kv: Some(pair("m/alive/a", Vec::new(), 0)) };
        let changed = keys.update(Update::Changed { revision: 6, events: vec![deleted] }).unwrap();
        assert_eq!((changed.alive, changed.failed), (vec![], vec![member("A"), member("b")]));

        let empty = keys.update(Update::Listed(Listing { revision: 2, kvs: Vec::new() })).unwrap();
        assert_eq!(empty, Members { revision: 2, ..Members::default() });
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_waits_for_the_hand_over_only_while_there_can_be_one() {
        let membership = Membership::new(member("a"), "/");
        let (guard, start) = (membership.hold_stop(), Instant::now());
        let patience = Duration::from_secs(10);
        membership.drain(patience).await;
        assert_eq!((start.elapsed().as_secs(), membership.own().state), (0, State::Draining));
        membership.0.incarnation.send_replace(Some(Incarnation { lease: 1, key: "k".into() }));
        membership.drain(patience).await;
        assert_eq!(start.elapsed(), patience);
        drop(guard);
        membership.drain(patience).await;
        assert_eq!(start.elapsed(), patience);
    }
}
