//! Somebody has said that they are dealing with an incident, or with some of its services. That holds until what it
//! covers gets worse.
//!
//! It names services and a time, since the daemons of a cluster may know one incident by different ids.

use std::collections::BTreeSet;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::{Millis, hash};

use super::{
    record::{Incident, Member},
    sample::Failing,
};
use crate::service::Health;

/// Stands for a name that is not known.
pub const ANONYMOUS: &str = "anonymous";

/// Most services by which its incident is recognised.
const MAX_SERVICES: usize = 16;

/// Most parts of a service whose failure is remembered.
const MAX_PARTS: usize = 100;

/// It is stored: a new field needs a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    pub by: String,
    pub note: String,
    pub at: Millis,
    /// If it is for a whole incident, some of the services that failed by themselves.
    services: Vec<ArcStr>,
    /// Otherwise all that it covers. Releases that know only whole incidents then take it to be about none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub only: BTreeSet<ArcStr>,
}

/// The acknowledgements that hold for services of one incident, the oldest first.
#[derive(Debug)]
pub struct Coverage<'a> {
    incident: &'a Incident,
    all: Vec<&'a Acknowledgement>,
}

impl Acknowledgement {
    /// For a whole incident.
    pub fn new(incident: &Incident, by: String, note: String, now: Millis) -> Self {
        // The clock of the daemon that has seen the failure may be ahead.
        let at = incident.roots().fold(now.max(incident.began), |at, it| at.max(it.1.worsened));
        let ongoing = incident.roots().filter(|(_, member)| member.ended.is_none());
        let services = ongoing.map(|(name, _)| name.clone()).take(MAX_SERVICES).collect();
        Self { by, note, at, services, only: BTreeSet::new() }
    }

    /// The same for only these of the incident's services.
    pub fn narrowed(self, incident: &Incident, only: BTreeSet<ArcStr>) -> Self {
        let members = only.iter().filter_map(|name| incident.services.get(name));
        let at = members.fold(self.at, |at, it| at.max(it.worsened));
        Self { at, services: Vec::new(), only, ..self }
    }

    pub const fn is_for_whole(&self) -> bool {
        !self.services.is_empty()
    }

    /// Whether the same person seems to have given both. Those without a name differ only in their notes.
    pub fn has_author_of(&self, other: &Self) -> bool {
        self.by == other.by && (self.by != ANONYMOUS || self.note == other.note)
    }

    /// Tells it apart from all others.
    pub fn key(&self) -> u64 {
        hash::check(&self.by, &format!("{} {}", self.at, self.note))
    }

    /// Whether it was given for this incident, which may have got worse since.
    pub fn is_about(&self, incident: &Incident) -> bool {
        let is_root = |name: &&ArcStr| incident.chain_of(name).next().is_none();
        let mut named = self.services.iter().filter(is_root).chain(&self.only);
        named.any(|name| {
            let member = self.member(incident, name);
            member.is_some_and(|it| it.ended.is_none_or(|ended| ended >= self.at))
        })
    }

    /// The part of a service in an incident, unless that is a later outage. The failure of a service that has come from
    /// another incident is the same while it follows only other people's services.
    fn member<'a>(&self, incident: &'a Incident, service: &str) -> Option<&'a Member> {
        let is_continued = |member: &Member| {
            member.dependency.is_some()
                && member.earlier.is_some_and(|it| it.since <= self.at)
                && !incident.chain_of(service).any(|it| self.only.contains(it))
        };
        incident.services.get(service).filter(|it| incident.began <= self.at || is_continued(it))
    }

    /// Whether it covers any service of the incident.
    pub fn holds_for(&self, incident: &Incident) -> bool {
        let is_as_before = if self.is_for_whole() {
            incident.roots().all(|(_, member)| member.worsened <= self.at)
        } else {
            self.only.iter().any(|name| self.covers(incident, name))
        };
        self.is_about(incident) && is_as_before
    }

    /// Whether it covers a service of an incident that it holds for. One for the whole does not cover a dependent that has
    /// failed since, or got worse: its people may not hear of the dependency, and nobody has spoken for them.
    pub fn covers(&self, incident: &Incident, service: &str) -> bool {
        let is_as_before = |it: &Member| it.worsened <= self.at;
        if self.is_for_whole() {
            let member = incident.services.get(service);
            member.is_some_and(|it| {
                it.dependency.is_none() || (it.since <= self.at && is_as_before(it))
            })
        } else {
            self.only.contains(service) && self.member(incident, service).is_some_and(is_as_before)
        }
    }
}

impl<'a> Coverage<'a> {
    pub fn of(incident: &'a Incident, all: &'a [Acknowledgement]) -> Self {
        let mut all: Vec<_> = all.iter().filter(|it| it.holds_for(incident)).collect();
        all.sort_by_key(|it| it.at);
        Self { incident, all }
    }

    /// Those that cover any service of a part of the incident.
    pub fn touching(&self, part: &Incident) -> impl Iterator<Item = &'a Acknowledgement> {
        let touches =
            |it: &&Acknowledgement| part.services.keys().any(|name| it.covers(self.incident, name));
        self.all.iter().copied().filter(touches)
    }

    /// Whether somebody deals with a service of that part, or with a dependency there that it follows.
    pub fn includes(&self, part: &Incident, service: &ArcStr) -> bool {
        let mut chain = std::iter::once(service).chain(part.chain_of(service));
        !self.all.is_empty()
            && chain.any(|name| self.all.iter().any(|it| it.covers(self.incident, name)))
    }

    /// The services of that part which page, and with which nobody deals.
    pub fn gaps<'p>(&self, part: &'p Incident) -> impl Iterator<Item = &'p ArcStr> {
        let paging = part.services.iter().filter(|(_, it)| it.tracker.is_due());
        paging.map(|(name, _)| name).filter(move |name| !self.includes(part, name))
    }

    /// Whether that part is acknowledged.
    pub fn is_complete(&self, part: &Incident) -> bool {
        self.touching(part).next().is_some() && self.gaps(part).next().is_none()
    }
}

impl Incident {
    /// The services that follow no dependency.
    fn roots(&self) -> impl Iterator<Item = (&ArcStr, &Member)> {
        self.services.iter().filter(|(_, member)| member.dependency.is_none())
    }
}

impl Member {
    /// Notes whether a service whose verdict pages has got worse: it did not page just before, more of its instances
    /// or parts fail than ever, or its errors have become an outage. Call it before the sample is applied.
    pub(super) fn follow_worsening(&mut self, failing: &Failing, health: Health, now: Millis) {
        let has_further = failing.count > self.failing;
        let has_spread = has_further && failing.count > self.peak && failing.errors.is_none();
        let has_paged = self.tracker.has_just_been_down(now)
            || (self.dependency.is_some() && self.earlier_page().is_some());
        if has_spread || !has_paged {
            // The time of the failure is the same for a daemon that only learns of it later.
            let is_new = self.description.facts.is_empty();
            // A stated verdict says when the failure began, but not when it got worse.
            let is_dated = failing.stated_cause.is_none() && (has_further || is_new);
            let dated = failing.errors.as_ref().map_or(failing.latest, |it| it.since);
            self.worsened = if is_dated && dated > self.worsened { dated } else { now };
        }
        let known = self.parts.len();
        for part in &failing.parts {
            if self.parts.len() < MAX_PARTS && !self.parts.contains(part) {
                self.parts.push(part.clone());
            }
        }
        if known > 0 && self.parts.len() > known {
            self.worsened = now;
        }
        self.was_intermittent |= health.errors().is_some();
        // Errors themselves make instances critical for a moment.
        if self.was_intermittent && health.serving() == 0 && failing.has_lasted(now) {
            (self.was_intermittent, self.worsened) = (false, self.worsened.max(failing.latest));
        }
    }
}
