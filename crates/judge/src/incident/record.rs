//! What is kept of an incident. These types are also the format of its file: a new field needs a default.

use std::{collections::BTreeMap, sync::Arc};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::{Millis, closed_set, compact::Pairs};

use super::{
    fact::{Fact, Kind},
    firing::Firing,
    why::Why,
};
use crate::{
    error_rate::Errors,
    page::Tracker,
    service::{Counts, Health, Share},
};

/// Most entries of a timeline. The first and the latest are kept.
const MAX_TIMELINE: usize = 100;

/// Most former ids of an incident.
const MAX_MERGED: usize = 100;

/// One outage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// The id follows from its first failure, so daemons that see the same failures agree on it.
    pub id: String,
    /// The ids of the incidents that have turned out to be this one.
    pub merged: Vec<String>,
    pub began: Millis,
    /// Since when nothing fails. Until the incident is closed, a relapse takes that back.
    pub ended: Option<Millis>,
    pub is_closed: bool,
    /// How often it has gone on after an end.
    pub relapses: u32,
    pub services: BTreeMap<ArcStr, Member>,
    /// How many services are left out, because their failure is long over or it has been closed.
    pub omitted: usize,
    /// What has happened to its services, oldest first.
    pub timeline: Vec<Entry>,
    /// What else is known of it, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) journal: Vec<Remark>,
    /// The incident as it had ended before its latest relapse, while that may yet turn out to be another outage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) before_relapse: Option<Arc<Self>>,
    /// When it was noticed, which may be long after it began.
    pub(crate) opened: Millis,
    /// Whether it takes the failures for which there would be too many incidents.
    pub is_widespread: bool,
    /// Whether the failures that it so takes are only warnings. A service that begins to page leaves it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) takes_warnings: bool,
    /// Present if one common cause explains all its services that follow no dependency.
    pub(super) place: Option<PlaceEvidence>,
}

/// The statement about a place, and how much it is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PlaceEvidence {
    pub(super) text: String,
    /// How many instances failed there at the worst moment.
    pub(super) instances: usize,
    /// How many services it explains, without their dependents.
    pub(super) services: usize,
}

/// The part of a service in an incident.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// When it last began to fail.
    pub since: Millis,
    /// When it recovered, was removed, or moved to another incident; `None` while it fails in this one.
    pub ended: Option<Millis>,
    /// How many instances fail now.
    pub failing: usize,
    /// The most instances that have failed at once.
    pub peak: usize,
    /// The declared dependency whose outage it belongs to. Only this may fold a notification into
    /// another; services without it are in one incident by inference.
    pub dependency: Option<ArcStr>,
    /// The dependency that has recovered without it.
    pub outlasted: Option<ArcStr>,
    /// Present if its failure has begun in another incident, behind a dependency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<Earlier>,
    /// The widest common cause with which it has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common_cause: Option<CauseSummary>,
    pub description: Description,
    /// The worst description that one of its errors, or of a relapse, has replaced. It may be put back at the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) worst: Option<Box<Description>>,
    /// The description with which it began, while it fails in another way. Its words are put back at the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) onset: Option<Box<Description>>,
    /// The [gist](Why::gist) of each way of failing that the journal has been given.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) findings: Vec<u32>,
    /// The line of its cause that says what had changed before it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) change: Option<ArcStr>,
    /// The time of the latest change that the journal has been given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_change: Option<Millis>,
    /// The state of its page.
    #[serde(flatten)]
    pub tracker: Tracker,
    /// Present while its page is open or closing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) firing: Option<Firing>,
    /// When it last began to page, or lost more instances than before. That ends an earlier acknowledgement.
    #[serde(default)]
    pub(super) worsened: Millis,
    /// Some of its parts that have failed, such as ports or nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) parts: Vec<ArcStr>,
    /// How long it must fail before people are told.
    #[serde(default)]
    pub(super) delay: Millis,
    /// Its intermittent errors as they were found, so that they go on after a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) errors: Option<Errors>,
    /// Its labels, which decide who is told, so they stay as they are while its page fires.
    #[serde(default, skip_serializing_if = "Pairs::is_empty")]
    pub labels: Pairs,
    /// The [`Routing::key`](super::sample::Routing::key) for which the labels were read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) routing: Option<u64>,
}

/// A common cause as one of its services keeps it. It is stored as an array.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(ArcStr, usize)", into = "(ArcStr, usize)")]
pub struct CauseSummary {
    /// The cause in a few words, which name none of the services that it explains.
    pub(super) text: ArcStr,
    /// How many instances failed when it was found.
    pub(super) instances: usize,
}

/// What a service has been through before it came to its present incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Earlier {
    /// When it began to fail.
    pub(crate) since: Millis,
    /// When its page opened, until it ceases to page.
    pub(super) paged_since: Option<Millis>,
}

/// A service at the worst moment of its latest failure.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a service")]
pub struct Description {
    /// How many instances failed. It is zero for intermittent errors.
    pub failing: usize,
    /// How many instances there were, without those in maintenance.
    pub total: usize,
    /// The first of the failing instances.
    pub instances: Vec<ArcStr>,
    /// What one of their probes found.
    pub detail: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<Why>,
    /// The percentage of intermittent errors, if these were the worst.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub errors: Option<u8>,
    /// Whether its verdict did not page, whatever the numbers here say: it was stated, or only few instances erred.
    #[serde(rename = "is_minor", default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_ticket: bool,
    /// Whether its probes have only exceeded their `critical_latency`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_slow: bool,
    /// Whether the service is a lost node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_node: bool,
    /// Whether it is known to have gone down just after something that it uses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_affected: bool,
    /// Whether its newest revision fails in another way than an older one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_failed_fix: bool,
    /// Where to look next, according to a stated cause.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub hint: String,
    /// Its share of the cause of its incident.
    pub(super) facts: Vec<Fact>,
}

impl Member {
    /// Whether the outage of another explains it, be that declared or inferred.
    pub const fn follows_another(&self) -> bool {
        self.dependency.is_some() || self.description.is_affected
    }

    /// When people may first have been told of its latest failure.
    pub fn told_since(&self) -> Millis {
        (self.failing_since() + self.delay).min(self.paged_since().unwrap_or(Millis::MAX))
    }

    /// When its latest failure began, in this incident or in another.
    pub fn failing_since(&self) -> Millis {
        self.earlier.map_or(self.since, |earlier| earlier.since)
    }

    /// When it began to page, in this incident or in another, while it does so.
    pub fn paged_since(&self) -> Option<Millis> {
        self.earlier_page().or_else(|| self.firing.as_ref().map(|firing| firing.since))
    }

    /// When it began to page in the incident that it has come from, if it has not ceased to since.
    pub(super) fn earlier_page(&self) -> Option<Millis> {
        self.earlier?.paged_since
    }

    /// Whether a pager has its page open.
    pub(super) fn is_firing(&self) -> bool {
        self.tracker.page().is_firing()
    }

    /// Begins a failure, which may be a relapse. An earlier one is kept only to be put back at the end.
    pub(super) fn begin_failure(&mut self, since: Millis, outlasted: Option<ArcStr>) {
        // A relapse does not begin before the failure ahead of it has ended.
        self.since = since.max(self.ended.unwrap_or(since));
        self.ended = None;
        self.outlasted = outlasted;
        self.earlier = None;
        self.common_cause = None;
        self.worst = self.description.health().pages().then(|| Box::new(self.description.clone()));
        if self.description.why.is_some() && !self.description.is_stated() {
            self.onset = Some(Box::new(self.description.clone()));
        }
        self.description.failing = 0;
        self.description.errors = None;
        self.description.why = None;
        self.description.facts.clear();
    }

    /// Goes on with the failure that it has had in another incident.
    pub(super) fn continue_from(&mut self, former: Self) {
        self.earlier =
            Some(Earlier { since: former.failing_since(), paged_since: former.paged_since() });
        self.labels = former.labels;
        self.routing = former.routing;
        // If it still follows a dependency, it is no worse for having moved, and so keeps its acknowledgement.
        if self.dependency.is_some() {
            self.worsened = former.worsened;
            self.peak = self.peak.max(former.peak);
            self.parts = former.parts;
        }
    }
}

impl From<(ArcStr, usize)> for CauseSummary {
    fn from((text, instances): (ArcStr, usize)) -> Self {
        Self { text, instances }
    }
}

impl From<CauseSummary> for (ArcStr, usize) {
    fn from(summary: CauseSummary) -> Self {
        (summary.text, summary.instances)
    }
}

impl Description {
    /// How the service was doing at that moment.
    pub fn health(&self) -> Health {
        let errors = self.errors.map(|percent| Share { percent, serving: self.total });
        let counts =
            Counts::failing_of(self.failing, self.total).with_errors(errors.unwrap_or_default());
        if self.is_ticket { Health::Stated { pages: false, counts } } else { counts.into() }
    }

    /// Whether it comes from a stated verdict. Only the kind of its fact is stored of that.
    pub(super) fn is_stated(&self) -> bool {
        self.facts.iter().any(|fact| fact.kind == Kind::Kubernetes)
    }
}

/// Something that happened to a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub at: Millis,
    pub service: ArcStr,
    pub step: Step,
}

closed_set! {
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub Step {
        Failed = "failed",
        Recovered = "recovered",
        /// Nothing fails and nothing passes: its instances are gone or in maintenance.
        Removed = "removed",
        /// The service still fails, in another incident.
        Moved = "moved",
    }
}

closed_set! {
    /// What a remark is about. The API shows these names.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub Topic {
        /// A probe has found a failure that the service had not had in this incident.
        Found = "found",
        Changed = "changed",
        /// The page of the service has opened.
        Paged = "paged",
        /// A receiver has accepted a page or a ticket.
        Notified = "notified",
        Acknowledged = "acknowledged",
        Noted = "noted",
    }
}

/// An entry of an incident's journal. It is stored: a new field needs a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remark {
    pub at: Millis,
    pub topic: Topic,
    /// The services that it is about. Only those who may see all of them are shown it.
    pub services: Vec<ArcStr>,
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub text: ArcStr,
}

impl Incident {
    /// Its own id, and then its former ones.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.id).chain(&self.merged).map(String::as_str)
    }

    /// Whether it has or had this id.
    pub fn is_known_as(&self, id: &str) -> bool {
        self.ids().any(|own| own == id)
    }

    /// The incident as far as it concerns the services that are `shown`; `None` if it concerns none.
    pub fn restricted(&self, shown: impl Fn(&str) -> bool) -> Option<Self> {
        if !self.services.keys().any(|name| shown(name)) {
            return None;
        }
        let services = self.services.iter().filter(|(name, _)| shown(name));
        let remarks = self.journal.iter();
        let remarks = remarks.filter(|remark| remark.services.iter().all(|name| shown(name)));
        let mut part = Self {
            journal: remarks.cloned().collect(),
            before_relapse: None,
            services: services.map(|(name, member)| (name.clone(), member.clone())).collect(),
            timeline: self.timeline.iter().filter(|entry| shown(&entry.service)).cloned().collect(),
            id: self.id.clone(),
            merged: self.merged.clone(),
            place: self.place.clone(),
            ..*self
        };
        for member in part.services.values_mut() {
            member.dependency.take_if(|name| !shown(name));
            member.outlasted.take_if(|name| !shown(name));
        }
        // These two count services that are not shown.
        if part.services.len() < self.services.len() {
            part.place = None;
            part.omitted = 0;
        }
        Some(part)
    }

    /// The dependencies whose outage a service belongs to, beginning with its own.
    pub fn chain_of(&self, service: &str) -> impl Iterator<Item = &ArcStr> {
        let next = |name: &str| self.services.get(name)?.dependency.as_ref();
        // Parts that have ended can form a cycle, if the dependencies have been changed since.
        std::iter::successors(next(service), move |name| next(name)).take(self.services.len())
    }

    /// When the last of its services ceased to fail, if all have.
    pub fn last_end(&self) -> Option<Millis> {
        let mut last = None;
        for member in self.services.values() {
            last = last.max(Some(member.ended?));
        }
        last
    }

    /// The members that still fail.
    pub(super) fn ongoing(&self) -> impl Iterator<Item = (&ArcStr, &Member)> {
        self.services.iter().filter(|(_, member)| member.ended.is_none())
    }

    /// The members that follow no dependency, whether they still fail or not.
    pub(super) fn roots(&self) -> impl Iterator<Item = (&ArcStr, &Member)> {
        self.services.iter().filter(|(_, member)| member.dependency.is_none())
    }

    /// Adds an entry to the timeline. One that is full loses its middle.
    pub(super) fn note(&mut self, entry: Entry) {
        let at = self.timeline.partition_point(|earlier| earlier.at <= entry.at);
        self.timeline.insert(at, entry);
        if self.timeline.len() > MAX_TIMELINE {
            self.timeline.remove(MAX_TIMELINE / 2);
        }
    }

    /// Ends the part of a service.
    pub(super) fn end(&mut self, service: &ArcStr, step: Step, now: Millis) {
        if let Some(member) = self.services.get_mut(service) {
            member.ended = Some(now);
            member.failing = 0;
            member.errors = None;
            member.recall_worst();
            member.recall_onset();
            member.tracker.end(now);
            self.note(Entry { at: now, service: service.clone(), step });
        }
    }

    /// Whether it began before this failure. Ids decide a tie, so that all daemons decide alike.
    pub(super) fn precedes(&self, began: Millis, id: &str) -> bool {
        !self.id.is_empty() && (self.began, self.id.as_str()) <= (began, id)
    }

    /// Whether a pager has the page of any of its services open.
    pub(super) fn is_firing(&self) -> bool {
        self.services.values().any(Member::is_firing)
    }

    /// Makes it one with an incident of this beginning and id. The earlier of the two gives both, and the other id
    /// becomes a former one. The given id `is_told` if a pager knows it.
    pub(super) fn merge(&mut self, began: Millis, id: String, is_told: bool) {
        let is_earlier = !self.precedes(began, &id);
        let former = if is_earlier {
            self.began = began;
            std::mem::replace(&mut self.id, id)
        } else {
            id
        };
        // An incident that has just been opened has had no id.
        if former.is_empty() {
            return;
        }
        // Too many former ids are cut off at the end, so those that people may know go to the front.
        let index = if is_earlier || is_told { 0 } else { self.merged.len() };
        self.merged.insert(index, former);
        self.merged.truncate(MAX_MERGED);
    }

    /// Takes over the services, the past and the ids of another incident, which `is_told` if a pager knows of it.
    pub(super) fn absorb(&mut self, other: Self, is_told: bool) {
        for (name, member) in other.services {
            // Of a service that is in both, the part that goes on counts.
            if member.ended.is_none() || !self.services.contains_key(&name) {
                self.services.insert(name, member);
            }
        }
        for entry in other.timeline {
            self.note(entry);
        }
        for remark in other.journal {
            self.add_remark(remark);
        }
        self.before_relapse = self.before_relapse.take().or(other.before_relapse);
        // With the latest possible beginning, these stay former ids.
        for id in other.merged.into_iter().rev() {
            self.merge(Millis::MAX, id, is_told);
        }
        self.merge(other.began, other.id, is_told);
    }
}
