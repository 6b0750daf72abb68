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
use crate::{error_rate::NOTABLE, service::Health};

/// Stands for a name that is not known.
pub const ANONYMOUS: &str = "anonymous";

/// Most services by which its incident is recognised.
const MAX_SERVICES: usize = 16;

/// Most parts of a service whose failure is remembered.
const MAX_PARTS: usize = 100;

/// A person's word that they deal with an outage. It is stored: a new field needs a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// Who has given it, or [`ANONYMOUS`].
    pub by: String,
    pub note: String,
    /// When it was given. It does not cover what gets worse after that.
    pub at: Millis,
    /// For a whole incident, some of the services that failed by themselves, by which that is recognised.
    services: Vec<ArcStr>,
    /// For a part of an incident, all the services that it covers. `services` is then empty, so releases that know only
    /// whole incidents take it to be about none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub only: BTreeSet<ArcStr>,
    /// Present if it is only a note for the record, which covers no service. Notes are stored and shared as
    /// acknowledgements are, until each daemon has copied them into its journal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) noted: Option<Noted>,
}

/// The incident that a note is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Noted {
    pub(super) incident: String,
    /// Some of the services that failed by themselves.
    pub(super) services: Vec<ArcStr>,
    /// A moment at which the first of them failed.
    during: Millis,
}

impl Noted {
    /// Whether an incident with another id is the same.
    pub(super) fn fits(&self, incident: &Incident) -> bool {
        self.services.first().is_some_and(|name| incident.services.contains_key(name))
            && (incident.began..=incident.ended.unwrap_or(Millis::MAX)).contains(&self.during)
    }
}

/// The acknowledgements that hold for services of one incident.
///
/// Its methods take a `part` of that incident: the [restriction](Incident::restricted) to what one receiver hears of,
/// or else the whole.
#[derive(Debug)]
pub struct Coverage<'a> {
    incident: &'a Incident,
    /// The oldest comes first.
    holding: Vec<&'a Acknowledgement>,
}

impl Acknowledgement {
    /// An acknowledgement of a whole incident.
    pub fn new(incident: &Incident, by: String, note: String, now: Millis) -> Self {
        // The clock of the daemon that has seen the failure may be ahead, and what is known by now must be covered.
        let worsenings = incident.roots().map(|(_, member)| member.worsened);
        let at = worsenings.fold(now.max(incident.began), Millis::max);
        let ongoing = incident.roots().filter(|(_, member)| member.ended.is_none());
        let services = ongoing.map(|(name, _)| name.clone()).take(MAX_SERVICES).collect();
        Self { by, note, at, services, only: BTreeSet::new(), noted: None }
    }

    /// A note about a whole incident or a [part](Incident::restricted) of one, which may have ended.
    pub fn note(incident: &Incident, by: String, note: String, now: Millis) -> Self {
        let roots: Vec<_> = incident.roots().take(MAX_SERVICES).collect();
        let middle = |member: &Member| member.since.midpoint(member.ended.unwrap_or(now));
        let noted = Noted {
            incident: incident.id.clone(),
            during: roots.first().map_or(now, |(_, member)| middle(member)),
            services: roots.into_iter().map(|(name, _)| name.clone()).collect(),
        };
        Self { by, note, at: now, services: Vec::new(), only: BTreeSet::new(), noted: Some(noted) }
    }

    /// Some of the services for which it was given.
    pub(super) fn named_services(&self) -> Vec<ArcStr> {
        self.services.iter().chain(&self.only).take(MAX_SERVICES).cloned().collect()
    }

    /// This acknowledgement for `only` these of the incident's services.
    pub fn narrowed(self, incident: &Incident, only: BTreeSet<ArcStr>) -> Self {
        let members = only.iter().filter_map(|name| incident.services.get(name));
        let at = members.map(|member| member.worsened).fold(self.at, Millis::max);
        Self { at, services: Vec::new(), only, ..self }
    }

    pub const fn is_for_whole(&self) -> bool {
        !self.services.is_empty()
    }

    /// Whether the same person seems to have given both. People without a name differ only in their notes.
    pub fn has_author_of(&self, other: &Self) -> bool {
        self.by == other.by && (self.by != ANONYMOUS || self.note == other.note)
    }

    /// A number that tells it apart from all others.
    pub fn key(&self) -> u64 {
        hash::check(&self.by, &format!("{} {}", self.at, self.note))
    }

    /// Whether it was given for this incident, which may have got worse since.
    pub fn is_about(&self, incident: &Incident) -> bool {
        // A service that has turned out to follow a dependency does not stand for the whole of that outage.
        let is_root = |name: &&ArcStr| incident.chain_of(name).next().is_none();
        let named = self.services.iter().filter(is_root).chain(&self.only);
        let mut members = named.filter_map(|name| self.member(incident, name));
        members.any(|member| member.ended.is_none_or(|ended| ended >= self.at))
    }

    /// Whether it covers any service of the incident.
    pub fn holds_for(&self, incident: &Incident) -> bool {
        let is_as_before = if self.is_for_whole() {
            incident.roots().all(|(_, member)| self.has_seen_worst_of(member))
        } else {
            self.only.iter().any(|name| self.covers(incident, name))
        };
        self.is_about(incident) && is_as_before
    }

    /// Whether it covers a service of an incident that it [holds for](Self::holds_for).
    pub fn covers(&self, incident: &Incident, service: &str) -> bool {
        if !self.is_for_whole() {
            return self.only.contains(service)
                && self
                    .member(incident, service)
                    .is_some_and(|member| self.has_seen_worst_of(member));
        }
        let Some(member) = incident.services.get(service) else { return false };
        // A dependent that has failed since, or got worse, is not covered: its people may not hear of the dependency,
        // and nobody has spoken for them.
        member.dependency.is_none() || (member.since <= self.at && self.has_seen_worst_of(member))
    }

    /// Whether a member has not got worse since this was given.
    const fn has_seen_worst_of(&self, member: &Member) -> bool {
        member.worsened <= self.at
    }

    /// The part of a service in an incident, unless that is a later outage than the one acknowledged.
    fn member<'a>(&self, incident: &'a Incident, service: &str) -> Option<&'a Member> {
        let member = incident.services.get(service)?;
        if incident.began <= self.at {
            return Some(member);
        }
        // The incident is newer, but the service may have come to it from the acknowledged one. Its failure is the
        // same while it follows only other people's services.
        let is_continued = member.dependency.is_some()
            && member.earlier.is_some_and(|earlier| earlier.since <= self.at)
            && !incident.chain_of(service).any(|dependency| self.only.contains(dependency));
        is_continued.then_some(member)
    }
}

impl<'a> Coverage<'a> {
    pub fn of(incident: &'a Incident, all: &'a [Acknowledgement]) -> Self {
        let mut holding: Vec<_> =
            all.iter().filter(|acknowledgement| acknowledgement.holds_for(incident)).collect();
        holding.sort_by_key(|acknowledgement| acknowledgement.at);
        Self { incident, holding }
    }

    /// The acknowledgements that cover any service of a part, the oldest first.
    pub fn touching(&self, part: &Incident) -> impl Iterator<Item = &'a Acknowledgement> {
        let touches = |acknowledgement: &&Acknowledgement| {
            part.services.keys().any(|name| acknowledgement.covers(self.incident, name))
        };
        self.holding.iter().copied().filter(touches)
    }

    /// Whether somebody deals with a service of a part, or with a dependency there that it follows.
    pub fn includes(&self, part: &Incident, service: &ArcStr) -> bool {
        // Most incidents have no acknowledgement, and a chain may be long.
        if self.holding.is_empty() {
            return false;
        }
        std::iter::once(service).chain(part.chain_of(service)).any(|name| self.covers(name))
    }

    /// The services of a part which page, and with which nobody deals.
    pub fn gaps<'p>(&self, part: &'p Incident) -> impl Iterator<Item = &'p ArcStr> {
        let paging = part.services.iter().filter(|(_, member)| member.tracker.is_due());
        paging.map(|(name, _)| name).filter(move |name| !self.includes(part, name))
    }

    /// Whether a part is acknowledged: somebody deals with it, and no service that pages is left out.
    pub fn is_complete(&self, part: &Incident) -> bool {
        self.touching(part).next().is_some() && self.gaps(part).next().is_none()
    }

    fn covers(&self, service: &str) -> bool {
        self.holding.iter().any(|acknowledgement| acknowledgement.covers(self.incident, service))
    }
}

impl Member {
    /// Notes when a service whose verdict pages has got worse, which ends the acknowledgements from before. Call it
    /// before the sample is applied to the member.
    ///
    /// Worse means that it did not page just before, that more of its instances or parts fail than ever, or that its
    /// intermittent errors have become an outage.
    pub(super) fn follow_worsening(&mut self, failing: &Failing, health: Health, now: Millis) {
        let has_further = failing.count > self.failing;
        // Errors themselves make instances critical for a moment, so with them the count says nothing.
        let has_spread = has_further && failing.count > self.peak && failing.errors.is_none();
        // A dependent that brings its page from another incident is no worse for having moved.
        let has_paged = self.tracker.has_just_been_down(now)
            || (self.dependency.is_some() && self.earlier_page().is_some());
        if has_spread || !has_paged {
            self.worsened = self.time_of_worsening(failing).unwrap_or(now);
        }

        let parts_before = self.parts.len();
        for part in &failing.parts {
            if self.parts.len() < MAX_PARTS && !self.parts.contains(part) {
                self.parts.push(part.clone());
            }
        }
        // The first parts are the failure itself.
        if parts_before > 0 && self.parts.len() > parts_before {
            self.worsened = now;
        }

        // Errors that are nearly an outage look like one now and then.
        let had_errors = self.description.errors.is_some_and(|percent| percent + NOTABLE <= 100);
        if had_errors && health.is_down() {
            self.worsened = self.worsened.max(failing.latest);
        }
    }

    /// When the failure began that has just made the service worse, if the sample tells. Unlike the time of the sample,
    /// that is the same for a daemon that only learns of the failure later.
    fn time_of_worsening(&self, failing: &Failing) -> Option<Millis> {
        // A stated verdict says when the failure began, but not when it got worse.
        if failing.stated_cause.is_some() {
            return None;
        }
        let has_further = failing.count > self.failing;
        let is_new = self.description.facts.is_empty();
        let began = failing.tipped_at();
        ((has_further || is_new) && began > self.worsened).then_some(began)
    }
}
