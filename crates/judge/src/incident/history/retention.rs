//! Closes incidents and forgets old ones, so that the history is bounded in time and in size.

use std::{collections::HashSet, mem, sync::Arc};

use rollcall_model::Millis;

use super::History;
use crate::{incident::record::Incident, page::timing::RELAPSE};

/// For how many days after its end an outage is kept: thirteen whole months besides the present one.
pub const KEPT_DAYS: Millis = 430;

/// The same for an incident that has only been a ticket.
const TICKET_DAYS: Millis = 30;

const DAY: Millis = 86_400_000;

/// Most closed incidents. The oldest are dropped.
const MAX_CLOSED: usize = 1000;

/// Of too many, tickets are dropped first as long as there are more than so many.
const MIN_TICKETS: usize = 200;

/// Most services in all closed incidents together. The oldest incidents are dropped.
const MAX_CLOSED_SERVICES: usize = 10_000;

/// Most remarks in all their journals together.
const MAX_CLOSED_REMARKS: usize = 20_000;

/// Most services that a closed incident keeps.
const MAX_SERVICES: usize = 100;

/// Most services that an active incident keeps although they can have no relapse any more.
const MAX_PAST_SERVICES: usize = 500;

impl History {
    /// Closes the incidents that can have no relapse any more.
    pub(super) fn close_ended(&mut self, now: Millis) {
        let past = self.active.extract_if(.., |incident| is_past_relapse(incident.ended, now));
        for incident in past.collect::<Vec<_>>() {
            self.close(incident);
        }
    }

    pub(super) fn close(&mut self, mut incident: Incident) {
        // The services that explain most are kept: those that follow no dependency, and then the earliest.
        let mut services: Vec<_> = mem::take(&mut incident.services).into_iter().collect();
        services.sort_by_key(|(_, member)| (member.dependency.is_some(), member.since));
        incident.omitted += services.len().saturating_sub(MAX_SERVICES);
        incident.services = services.into_iter().take(MAX_SERVICES).collect();
        incident.is_closed = true;
        self.closed.push(Arc::new(incident));
    }

    /// Takes in the closed incidents of this daemon's `own` history. A hub passes on only the others.
    pub fn keep_past_of(&mut self, own: &Self, now: Millis) {
        let known: HashSet<_> = self.incidents().flat_map(Incident::ids).collect();
        let is_missing = |incident: &Incident| !known.contains(incident.id.as_str());
        let closed = own.closed.iter().filter(|incident| is_missing(incident));
        let closed: Vec<_> = closed.cloned().collect();
        // The leader may have closed one a moment before this daemon would have.
        let is_due = |incident: &&Incident| is_past_relapse(incident.ended, now);
        let due = own.active.iter().filter(is_due).filter(|incident| is_missing(incident));
        let due: Vec<_> = due.cloned().collect();
        self.closed.splice(..0, closed);
        for incident in due {
            self.close(incident);
        }
    }

    /// Forgets the closed incidents that are too old, and the oldest of too many.
    pub(super) fn forget_old(&mut self, now: Millis) {
        self.closed.retain(|incident| {
            let is_within = |days: Millis| incident.ended >= Some(now - days * DAY);
            is_within(TICKET_DAYS) || (is_within(KEPT_DAYS) && !is_ticket(incident))
        });
        while self.has_too_many_closed() {
            let tickets = || (0..self.closed.len()).filter(|at| is_ticket(&self.closed[*at]));
            let surplus_ticket = tickets().next().filter(|_| tickets().count() > MIN_TICKETS);
            self.closed.remove(surplus_ticket.unwrap_or(0));
        }
    }

    fn has_too_many_closed(&self) -> bool {
        let sum = |size: fn(&Incident) -> usize| {
            self.closed.iter().map(|incident| size(incident)).sum::<usize>()
        };
        self.closed.len() > MAX_CLOSED
            || sum(|incident| incident.services.len()) > MAX_CLOSED_SERVICES
            || sum(|incident| incident.journal.len()) > MAX_CLOSED_REMARKS
    }
}

/// Whether the verdict has paged for none of the services of an incident.
fn is_ticket(incident: &Incident) -> bool {
    !incident.services.values().any(|member| member.description.health().pages())
}

/// Keeps an incident that never ends from growing with every service that has ever been in it. Of the services that
/// can have no relapse any more, the first and the latest stay, and those that others still follow.
pub(super) fn forget_past_services(incident: &mut Incident, now: Millis) {
    if incident.services.len() <= MAX_PAST_SERVICES {
        return;
    }
    let (past, present): (Vec<_>, Vec<_>) =
        incident.services.iter().partition(|(_, member)| is_past_relapse(member.ended, now));
    let followed: HashSet<_> =
        present.iter().filter_map(|(_, member)| member.dependency.as_ref()).collect();
    let unfollowed = past.into_iter().filter(|(name, _)| !followed.contains(name));
    let mut by_age: Vec<_> =
        unfollowed.map(|(name, member)| (member.since, name.clone())).collect();
    by_age.sort_unstable();

    let surplus = by_age.len().saturating_sub(MAX_PAST_SERVICES);
    // As many of the first stay as the incident can keep once it is closed.
    for (_, name) in by_age.iter().skip(MAX_SERVICES).take(surplus) {
        incident.services.remove(name);
    }
    incident.omitted += surplus;
}

/// Whether a failure has ended so long ago that a further one would be a new outage.
fn is_past_relapse(ended: Option<Millis>, now: Millis) -> bool {
    ended.is_some_and(|ended| now >= ended + RELAPSE)
}
