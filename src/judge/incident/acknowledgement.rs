//! Somebody has said that they are dealing with an incident. That holds until the incident gets worse.
//!
//! It names services and a time, since the daemons of a cluster may know one incident by different ids.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{
    record::{Incident, Member},
    sample::Failing,
};
use crate::{judge::service::Counts, model::Millis};

/// Most services by which its incident is recognised.
const MAX_SERVICES: usize = 16;

/// Most parts of a service whose failure is remembered.
const MAX_PARTS: usize = 100;

/// It is stored: a new field needs a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Acknowledgement {
    pub(crate) by: String,
    pub(crate) note: String,
    pub(crate) at: Millis,
    /// Some of the services that failed by themselves.
    services: Vec<ArcStr>,
}

impl Acknowledgement {
    pub(crate) fn new(incident: &Incident, by: String, note: String, now: Millis) -> Self {
        // The clock of the daemon that has seen the failure may be ahead.
        let at = incident.roots().fold(now.max(incident.began), |at, it| at.max(it.1.worsened));
        let ongoing = incident.roots().filter(|(_, member)| member.ended.is_none());
        let services = ongoing.map(|(name, _)| name.clone()).take(MAX_SERVICES).collect();
        Self { by, note, at, services }
    }

    /// Whether it was given for this incident, which may have got worse since.
    pub(crate) fn is_about(&self, incident: &Incident) -> bool {
        let members = self.services.iter().filter_map(|name| incident.services.get(name));
        let mut roots = members.filter(|it| it.dependency.is_none());
        incident.began <= self.at && roots.any(|it| it.ended.is_none_or(|ended| ended >= self.at))
    }

    pub(crate) fn holds_for(&self, incident: &Incident) -> bool {
        self.is_about(incident) && incident.roots().all(|(_, member)| member.worsened <= self.at)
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
    pub(super) fn follow_worsening(&mut self, failing: &Failing, counts: Counts, now: Millis) {
        let has_further = failing.count > self.failing;
        let has_spread = has_further && failing.count > self.peak && failing.errors.is_none();
        if has_spread || !self.tracker.has_just_been_down(now) {
            // The time of the failure is the same for a daemon that only learns of it later.
            let is_new = self.description.facts.is_empty();
            let is_dated = failing.judged.is_none() && (has_further || is_new);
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
        self.was_intermittent |= counts.errors().is_some();
        // Errors themselves make instances critical for a moment.
        if self.was_intermittent && counts.serving() == 0 && failing.has_lasted(now) {
            (self.was_intermittent, self.worsened) = (false, self.worsened.max(failing.latest));
        }
    }
}
