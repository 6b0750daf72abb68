//! The keys in etcd by which daemons share checks, and this daemon's copy of them.
//!
//! One watch delivers them all, so whoever sees a claim has also seen the daemons that it was made for.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize, Serializer, de::DeserializeOwned};

use rollcall_judge::{
    error_rate::Errors,
    incident::{PlaceReport, Trace},
    quorum::Vote,
};
use rollcall_outbound::etcd::{Update, pb};

use super::slots::{Assignment, Holder, SLOTS, Slot};

/// The names of the keys.
#[derive(Debug, Clone)]
pub(super) struct Keys(pub(super) String);

impl Keys {
    pub(super) fn daemon(&self, name: &str) -> String {
        format!("{}daemons/{name}", self.0)
    }

    pub(super) fn claim(&self, slot: Slot) -> String {
        format!("{}claims/{slot}", self.0)
    }

    /// Names the daemon and the token of the slot's last status write.
    pub(super) fn write(&self, slot: Slot) -> String {
        format!("{}writes/{slot}", self.0)
    }

    /// Names the last status write of a daemon, which may not have got the answer.
    pub(super) fn receipt(&self, daemon: &str) -> String {
        format!("{}receipts/{daemon}", self.0)
    }

    /// Has the transitions of the write with this receipt, until they have been posted.
    pub(super) fn unposted(&self, receipt: &str) -> String {
        format!("{}unposted/{receipt}", self.0)
    }

    /// Put by every write that takes an instance out of service.
    pub(super) fn guard(&self) -> String {
        format!("{}guard", self.0)
    }

    pub(super) fn calls(&self, slot: Slot, owner: &str) -> String {
        format!("{}calls/{slot}/{owner}", self.0)
    }

    pub(super) fn votes(&self, slot: Slot, voter: &str) -> String {
        format!("{}votes/{slot}/{voter}", self.0)
    }

    pub(super) fn errors(&self, daemon: &str) -> String {
        format!("{}errors/{daemon}", self.0)
    }

    pub(super) fn report(&self, daemon: &str) -> String {
        format!("{}reports/{daemon}", self.0)
    }

    pub(super) fn candidate(&self, election: &str, daemon: &str) -> String {
        format!("{}candidates/{election}/{daemon}", self.0)
    }
}

/// A value as it is stored.
pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    #[derive(Serialize)]
    struct Versioned<T> {
        v: u8,
        #[serde(flatten)]
        value: T,
    }
    serde_json::to_vec(&Versioned { v: 1, value }).expect("structs are JSON")
}

/// A value that cannot be read counts as an empty one: its key is taken nevertheless.
pub(super) fn decode<T: DeserializeOwned + Default>(kv: &pb::KeyValue) -> T {
    serde_json::from_slice(&kv.value).unwrap_or_default()
}

/// A daemon that has read the catalog and its configuration, and can take slots.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Daemon {
    pub(super) zone: ArcStr,
    pub(super) draining: bool,
    /// A digest of the ids and targets of its configured shared checks.
    pub(super) configured: u64,
    #[serde(skip)]
    pub(super) lease: i64,
    #[serde(skip)]
    pub(super) revision: i64,
}

/// The ownership of a slot.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Claim {
    pub(super) daemon: ArcStr,
    /// Where the former owner has stopped.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) streaks: Vec<Progress>,
    #[serde(skip)]
    pub(super) lease: i64,
    /// The fencing token: the revision at which the claim was last written.
    #[serde(skip)]
    pub(super) token: i64,
}

/// The hash of a check, its signed streak, and when its last probe started in Unix milliseconds.
pub(super) type Progress = (u64, i32, i64);

/// The checks of a slot on which its owner asks for votes.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Calls {
    pub(super) voters: Vec<ArcStr>,
    pub(super) checks: Vec<Call>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Call {
    pub(super) node: ArcStr,
    /// Empty for a check of the node.
    pub(super) instance: ArcStr,
    /// Its id in the catalog.
    pub(super) check: ArcStr,
    /// Votes name it, so that none counts for a later failure.
    pub(super) round: u64,
    pub(super) vote: Vote,
    pub(super) reason: ArcStr,
}

/// A daemon's votes on the checks of a slot.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Votes {
    pub(super) votes: Vec<Ballot>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Ballot {
    pub(super) round: u64,
    pub(super) vote: Vote,
    /// Why the probe did not succeed, in one word.
    pub(super) reason: ArcStr,
}

/// The intermittent errors that a daemon has found in its own probes.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Found {
    pub(super) errors: Vec<Errors>,
}

/// What a daemon knows of present outages besides that which the catalog has.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Report {
    /// Its recent failures.
    pub(super) traces: Vec<TracedFailure>,
    /// Its other instances at the places of anybody's failures.
    pub(super) places: Vec<PlaceReport>,
    /// The services that page, by their group, which is empty if they have none.
    pub(super) pages: BTreeMap<ArcStr, Vec<ArcStr>>,
}

/// What the probes of a failing instance have met. It is stored as the array `[key, trace]`.
#[derive(Debug, Deserialize)]
#[serde(from = "(u64, Trace)")]
pub(super) struct TracedFailure {
    /// The key of the instance, which is the same at all daemons.
    pub(super) key: u64,
    pub(super) trace: Trace,
}

impl From<(u64, Trace)> for TracedFailure {
    fn from((key, trace): (u64, Trace)) -> Self {
        Self { key, trace }
    }
}

// `serde(into)` would clone every trace for every sample.
impl Serialize for TracedFailure {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.key, &self.trace).serialize(serializer)
    }
}

/// A daemon in an election.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) lease: i64,
    pub(super) proclamation: Arc<serde_json::Value>,
    /// The revision at which it became one.
    since: i64,
}

/// What is stored about one slot.
#[derive(Debug, Default)]
pub(super) struct Entry {
    pub(super) claim: Option<Claim>,
    /// By owner. There are two while a slot moves.
    pub(super) calls: BTreeMap<ArcStr, Calls>,
    votes: BTreeMap<ArcStr, HashMap<u64, Ballot>>,
    /// The [`Board::version`] at which calls or votes last changed.
    pub(super) changed: u64,
}

impl Entry {
    pub(super) fn ballot(&self, voter: &str, round: u64) -> Option<&Ballot> {
        self.votes.get(voter)?.get(&round)
    }

    pub(super) fn holder(&self, own: &str) -> Holder {
        match &self.claim {
            None => Holder::Nobody,
            Some(claim) if claim.daemon == own => Holder::This,
            Some(_) => Holder::Another,
        }
    }
}

/// The copy. It stays as it is while etcd is away.
#[derive(Debug)]
pub(super) struct Board {
    pub(super) is_listed: bool,
    pub(super) is_current: bool,
    /// The last revision of etcd that it has seen.
    pub(super) revision: i64,
    /// Counts its changes.
    pub(super) version: u64,
    /// The version at which the daemons last changed.
    pub(super) daemons_changed: u64,
    pub(super) daemons: BTreeMap<ArcStr, Daemon>,
    pub(super) assignment: Assignment,
    /// By `ELECTION/DAEMON`.
    pub(super) candidates: BTreeMap<ArcStr, Candidate>,
    /// Both by daemon, and the version at which either last changed.
    pub(super) reports: BTreeMap<ArcStr, Report>,
    pub(super) errors: BTreeMap<ArcStr, Found>,
    pub(super) findings_changed: u64,
    slots: Vec<Entry>,
}

impl Default for Board {
    fn default() -> Self {
        Self {
            is_listed: false,
            is_current: false,
            revision: 0,
            version: 0,
            daemons_changed: 0,
            daemons: BTreeMap::new(),
            assignment: Assignment::default(),
            candidates: BTreeMap::new(),
            reports: BTreeMap::new(),
            errors: BTreeMap::new(),
            findings_changed: 0,
            slots: (0..SLOTS).map(|_| Entry::default()).collect(),
        }
    }
}

impl Board {
    pub(super) fn slot(&self, slot: Slot) -> &Entry {
        &self.slots[slot.index()]
    }

    /// Whether every attempt to list has failed, and there has been one.
    pub(super) const fn is_unreachable(&self) -> bool {
        !self.is_listed && self.version > 0
    }

    /// Whether the lease has ended with which a daemon wrote something at this revision.
    pub(super) fn has_ended(&self, lease: i64, revision: i64) -> bool {
        self.revision >= revision && self.daemons.values().all(|daemon| daemon.lease != lease)
    }

    pub(super) fn zone(&self, daemon: &str) -> ArcStr {
        self.daemons.get(daemon).map(|daemon| daemon.zone.clone()).unwrap_or_default()
    }

    /// The oldest candidate in an election.
    pub(super) fn leader(&self, election: &str) -> Option<&Candidate> {
        let prefix = ArcStr::from(format!("{election}/"));
        let all = self.candidates.range(prefix.clone()..);
        let all = all.take_while(|(key, _)| key.starts_with(prefix.as_str()));
        all.map(|(_, candidate)| candidate).min_by_key(|candidate| candidate.since)
    }

    /// Applies what the watch has delivered. Returns whether anybody has to look.
    pub(super) fn apply(&mut self, keys: &Keys, update: &Update) -> bool {
        let version = self.version + 1;
        self.version = version;
        let is_news = match update {
            Update::Listed(listing) => {
                *self = Self {
                    version,
                    daemons_changed: version,
                    findings_changed: version,
                    ..Self::default()
                };
                (self.is_listed, self.is_current, self.revision) = (true, true, listing.revision);
                self.slots.iter_mut().for_each(|entry| entry.changed = version);
                for kv in &listing.kvs {
                    self.set(keys, kv, true);
                }
                true
            }
            Update::Changed { revision, events } => {
                self.revision = *revision;
                let mut is_news = false;
                for event in events {
                    let set =
                        event.kv.as_ref().and_then(|kv| self.set(keys, kv, !event.is_delete()));
                    is_news |= set.is_some();
                }
                is_news
            }
            Update::CutOff(_) => std::mem::replace(&mut self.is_current, false),
            Update::Resumed => !std::mem::replace(&mut self.is_current, true),
        };
        if self.daemons_changed == version {
            let active = self.daemons.iter().filter(|(_, daemon)| !daemon.draining);
            self.assignment =
                Assignment::new(active.map(|(name, daemon)| (name.clone(), daemon.zone.clone())));
        }
        is_news
    }

    /// Takes in one key; `None` if it is not copied.
    fn set(&mut self, keys: &Keys, kv: &pb::KeyValue, exists: bool) -> Option<()> {
        let key = str::from_utf8(&kv.key).ok()?.strip_prefix(&keys.0)?;
        let (kind, rest) = key.split_once('/')?;
        let (lease, revision) = (kv.lease, kv.mod_revision);
        if kind == "daemons" {
            self.daemons_changed = self.version;
            put(&mut self.daemons, rest, exists.then(|| Daemon { lease, revision, ..decode(kv) }));
            return Some(());
        }
        if kind == "candidates" {
            let new = || Candidate { lease, proclamation: decode(kv), since: kv.create_revision };
            put(&mut self.candidates, rest, exists.then(new));
            return Some(());
        }
        if kind == "errors" {
            self.findings_changed = self.version;
            put(&mut self.errors, rest, exists.then(|| decode(kv)));
            return Some(());
        }
        if kind == "reports" {
            self.findings_changed = self.version;
            put(&mut self.reports, rest, exists.then(|| decode(kv)));
            return Some(());
        }
        let (slot, daemon) = rest.split_once('/').unwrap_or((rest, ""));
        let entry = &mut self.slots[Slot::parse(slot)?.index()];
        match kind {
            "claims" => {
                entry.claim = exists.then(|| Claim { lease, token: revision, ..decode(kv) });
            }
            "calls" => put(&mut entry.calls, daemon, exists.then(|| decode(kv))),
            "votes" => {
                let votes = exists.then(|| decode::<Votes>(kv).votes.into_iter());
                let votes = votes.map(|votes| votes.map(|ballot| (ballot.round, ballot)).collect());
                put(&mut entry.votes, daemon, votes);
            }
            _ => return None,
        }
        if kind != "claims" {
            entry.changed = self.version;
        }
        Some(())
    }
}

fn put<T>(map: &mut BTreeMap<ArcStr, T>, key: &str, value: Option<T>) {
    match value {
        Some(value) => map.insert(key.into(), value),
        None => map.remove(key),
    };
}
