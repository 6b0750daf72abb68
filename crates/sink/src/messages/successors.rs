//! Finds the incident in which that of a message goes on for its receiver.
//!
//! When a dependency recovers and its dependent does not, the services behind that move to a new incident. For people
//! who own only those, it is still the same outage, so their messages go on under the same key.

use std::{
    collections::{HashMap, HashSet},
    iter,
};

use rollcall_judge::incident::{History, Incident, Millis};

use super::{audience::Audience, message::Message};

/// The incidents in which a receiver's parts of other incidents go on.
#[derive(Debug, Default)]
pub(super) struct Successors<'a> {
    /// The present and former ids of all incidents.
    known: HashSet<&'a str>,
    /// The id of the incident that continues the receiver's part of another, by each id of that.
    next: HashMap<&'a str, &'a str>,
}

impl<'a> Successors<'a> {
    pub(super) fn find(history: &'a History, audience: &Audience) -> Self {
        let mut next = HashMap::<&str, &str>::new();
        for incident in history.incidents().filter(|incident| !incident.is_closed) {
            for (name, member) in audience.continued_in(incident) {
                let was_left = |other: &&Incident| {
                    let there = other.services.get(name);
                    other.id != incident.id
                        && there.is_some_and(|former| former.ended == Some(member.since))
                };
                let Some(former) = history.incidents().find(was_left) else { continue };
                // While another of the receiver's services still fails in the former incident, the messages stay there.
                if !next.contains_key(&*former.id) && has_ended_for(audience, former, member.since)
                {
                    next.extend(former.ids().map(|id| (id, &*incident.id)));
                }
            }
        }
        Self { known: history.incidents().flat_map(Incident::ids).collect(), next }
    }

    /// An id of the incident that the next message after `last` is about.
    pub(super) fn of(&self, last: &Message) -> String {
        // The id of its latest message may have been lost with a kill.
        let own = if self.known.contains(&*last.incident) { &last.incident } else { &last.key };
        let chain = iter::successors(Some(own.as_str()), |id| self.next.get(id).copied());
        // Two services that have changed places form a cycle.
        chain.take(self.next.len() + 1).last().unwrap_or(own).to_owned()
    }
}

/// Whether all services of an audience had ceased to fail in an incident `by` then.
fn has_ended_for(audience: &Audience, incident: &Incident, by: Millis) -> bool {
    let members = incident.services.iter();
    let mut later = members.filter(|(_, member)| member.ended.is_none_or(|ended| ended > by));
    !later.any(|(name, _)| audience.has(incident, name))
}
