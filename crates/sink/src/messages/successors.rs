//! Finds the incident in which that of a message goes on for its receiver.
//!
//! When a dependency recovers and its dependent does not, the services behind that move to a new incident. For people
//! who own only those, it is still the same outage, so their messages go on under the same key.

use std::{
    collections::{HashMap, HashSet},
    iter,
};

use rollcall_judge::incident::{History, Incident, Millis};

use super::{message::Message, view::Audience};

#[derive(Debug, Default)]
pub(super) struct Successors<'a> {
    /// The present and former ids of all incidents.
    known: HashSet<&'a str>,
    /// The id of the incident that continues the receiver's part of another, by each id of that.
    next: HashMap<&'a str, &'a str>,
}

impl<'a> Successors<'a> {
    pub(super) fn find(history: &'a History, audience: &Audience) -> Self {
        let active = || history.incidents().filter(|it| !it.is_closed);
        let has_ended = |incident: &Incident, by: Millis| {
            let mut later =
                incident.services.iter().filter(|(_, it)| it.ended.is_none_or(|at| at > by));
            !later.any(|(name, _)| audience.has(incident, name))
        };
        let mut next = HashMap::new();
        for incident in active() {
            for (name, member) in audience.continued_in(incident) {
                let was_left = |other: &&Incident| {
                    other.id != incident.id
                        && other.services.get(name).is_some_and(|it| it.ended == Some(member.since))
                };
                let former = history.incidents().find(was_left);
                let former =
                    former.filter(|it| !next.contains_key(&*it.id) && has_ended(it, member.since));
                next.extend(
                    former.into_iter().flat_map(Incident::ids).map(|id| (id, &*incident.id)),
                );
            }
        }
        Self { known: history.incidents().flat_map(Incident::ids).collect(), next }
    }

    /// An id of the incident that the next message after `last` is about.
    pub(super) fn of(&self, last: &Message) -> String {
        // The id of its latest message may have been lost with a kill.
        let own = if self.known.contains(&*last.incident) { &last.incident } else { &last.key };
        let all = iter::successors(Some(own.as_str()), |id| self.next.get(id).copied());
        // Two services that have changed places form a cycle.
        all.take(self.next.len() + 1).last().unwrap_or(own).to_owned()
    }
}
