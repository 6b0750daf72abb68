//! Finds the incident in which each service is, or has last been.
//!
//! A service can be a member of several incidents at once, but it fails in at most one. In the others it has ended.

use std::collections::{HashMap, HashSet};

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::record::{Incident, Member};

/// The latest part of a service in an incident that is not closed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Membership<'a> {
    /// The index of the incident among the active ones.
    pub(super) incident: usize,
    pub(super) member: &'a Member,
}

/// The memberships by service, as the last sample has left them, apart from the recoveries in the present one.
pub(super) type Memberships<'a> = HashMap<&'a ArcStr, Membership<'a>>;

/// The latest membership of each service. A member that had ended by `horizon` is left out, unless a dependent with
/// intermittent errors still follows it: such errors take minutes to be found over.
pub(super) fn latest(incidents: &[Incident], horizon: Millis) -> Memberships<'_> {
    let end_of = |member: &Member| member.ended.unwrap_or(Millis::MAX);
    let mut memberships = Memberships::new();
    for (index, incident) in incidents.iter().enumerate() {
        let erring = incident.services.values().filter(|member| member.errors.is_some());
        let followed: HashSet<_> = erring.filter_map(|member| member.dependency.as_ref()).collect();
        for (name, member) in &incident.services {
            if end_of(member) <= horizon && !followed.contains(name) {
                continue;
            }
            if memberships.get(name).is_none_or(|known| end_of(known.member) <= end_of(member)) {
                memberships.insert(name, Membership { incident: index, member });
            }
        }
    }
    memberships
}
