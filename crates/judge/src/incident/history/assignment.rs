//! Puts each [`Group`] of failing services into an incident: the one that its roots continue, or a new one.
//!
//! A service that has been failing in another incident comes over in one of two ways:
//!
//! - It is *transferred* with its past, if its failure turns out to have belonged here all along. An example is a
//!   dependent that was seen to fail before its dependency. An incident that is emptied so is merged into this one.
//! - It *leaves* as [`Step::Moved`], if a dependency has rightly explained it so far and does so no longer. It then
//!   stays on record there, and begins anew here.
//!
//! Incidents are named by their indices among the active ones, so none is removed here.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    mem,
};

use arcstr::ArcStr;

use rollcall_model::{Millis, hash};

use super::History;
use crate::{
    incident::{
        bursts::MAX_BURST,
        common_cause::CommonCause,
        grouping::{Group, GroupedService},
        likeness::IS_SUSPECT,
        membership::{Membership, Memberships},
        record::{CauseSummary, Entry, Incident, Member, PlaceEvidence, Step},
        sample::Sample,
    },
    page::timing::BURST_TIME,
};

/// Most incidents that are not closed. Further failures share one.
const MAX_ACTIVE: usize = 500;

/// A sample that is being applied, with where the services were before.
#[derive(Debug)]
pub(super) struct Round<'a> {
    sample: &'a Sample,
    now: Millis,
    positions: HashMap<ArcStr, Position>,
}

/// What is needed of a service's [`Membership`] while the incidents are being changed.
#[derive(Debug, Clone, Copy)]
struct Position {
    incident: usize,
    /// Whether its part there goes on.
    is_failing: bool,
    /// Whether it has followed a dependency there.
    is_dependent: bool,
}

/// A group with the incident that it goes to.
struct Assignment {
    incident: usize,
    group: Group,
}

/// What the services of a group have in common as they are put into their incident.
struct Destination {
    incident: usize,
    /// The incidents in which a service of the group has so far failed by itself. Its dependents go where it goes.
    joining: HashSet<usize>,
    /// The shortest delay of the group's dependents.
    dependents_delay: Option<Millis>,
}

/// What a service brings to an incident in which its failure begins.
struct Arrival {
    since: Millis,
    /// The dependency that has recovered without it.
    outlasted: Option<ArcStr>,
    /// Its part in the incident that it has left.
    former: Option<Member>,
}

/// A failure that may give an incident its beginning and its id. The least of several does.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Namesake<'a> {
    since: Millis,
    id: String,
    service: &'a ArcStr,
    stamp: Millis,
}

impl History {
    /// Puts each group into its incident. An incident that loses all its services is left empty.
    pub(super) fn assign(&mut self, groups: Vec<Group>, round: &Round<'_>) {
        let was_firing: Vec<_> = self.active.iter().map(Incident::is_firing).collect();
        let assignments = self.choose_incidents(groups, &was_firing, round);

        // For each incident that has lost a service by a transfer, the one that has got it.
        let mut transfers = BTreeMap::new();
        for assignment in &assignments {
            let index = assignment.incident;
            let group = &assignment.group;
            self.name_after(index, group, round);
            // Until people have been told, probes may yet explain the services that fail alike.
            let is_told = was_firing.get(index) == Some(&true);
            let is_wide = |cause: &CommonCause| {
                cause.lost_nodes > MAX_BURST || (is_told && cause.unexplained > MAX_BURST)
            };
            if group.common_cause.as_ref().is_some_and(is_wide) {
                self.active[index].is_widespread = true;
            }
            let destination = round.destination(index, group);
            for service in &group.services {
                if let Some(from) = self.put(service, &destination, round) {
                    transfers.insert(from, index);
                }
            }
        }

        // Dependents that have recovered do not keep an incident apart, but go where their dependency has gone.
        let is_past_dependent =
            |member: &Member| member.ended.is_some() && member.dependency.is_some();
        transfers.retain(|from, _| self.active[*from].services.values().all(is_past_dependent));
        for (from, into) in transfers {
            let emptied = mem::take(&mut self.active[from]);
            self.active[into].absorb(emptied, was_firing[from]);
        }
        self.explain(&assignments);
    }

    /// Finds or opens an incident for each group. `was_firing` says of each active incident whether people know of it.
    fn choose_incidents(
        &mut self,
        groups: Vec<Group>,
        was_firing: &[bool],
        round: &Round<'_>,
    ) -> Vec<Assignment> {
        let mut assignments = Vec::new();
        let mut new_groups = Vec::new();
        for group in groups {
            match self.continued_by(&group, was_firing, round) {
                Some(incident) => assignments.push(Assignment { incident, group }),
                None => new_groups.push(group),
            }
        }

        let is_full = self.active.len() + new_groups.len() > MAX_ACTIVE;
        // Other failures get incidents of their own even in a flood, since probes may yet show what they share.
        let unrelated = new_groups.iter().filter(|group| round.is_unrelated_page(group));
        let is_flood = unrelated.count() > MAX_BURST;
        for group in new_groups {
            let incident = if is_full || (is_flood && round.is_unrelated_page(&group)) {
                self.overflow(round.pages(&group), round.now)
            } else {
                self.open(round.now)
            };
            assignments.push(Assignment { incident, group });
        }
        assignments
    }

    /// The incident that a group continues. If its roots are in several, one that people know of comes first, and then
    /// the earliest.
    fn continued_by(&self, group: &Group, was_firing: &[bool], round: &Round<'_>) -> Option<usize> {
        let pages = round.pages(group);
        let of_roots = group.roots.iter().filter_map(|root| round.incident_of(root));
        // A service that begins to page leaves a burst of warnings.
        let fitting = of_roots.filter(|index| !(pages && self.active[*index].takes_warnings));
        fitting.min_by_key(|index| (!was_firing[*index], self.active[*index].began, *index))
    }

    /// Finds or opens the incident that takes the pages, or the warnings, that are too many to have one each.
    fn overflow(&mut self, pages: bool, now: Millis) -> usize {
        let is_full = self.active.len() >= MAX_ACTIVE;
        let is_warning = !pages;
        // An old burst takes further failures only if there is no room for a new one.
        let fits = |incident: &Incident| {
            incident.is_widespread
                && incident.takes_warnings == is_warning
                && (is_full || now < incident.opened + BURST_TIME)
        };
        let index = self.active.iter().rposition(fits).unwrap_or_else(|| self.open(now));
        self.active[index].is_widespread = true;
        self.active[index].takes_warnings = is_warning;
        index
    }

    /// Adds an incident, which has no id until [`Self::name_after`] gives it one.
    fn open(&mut self, now: Millis) -> usize {
        self.active.push(Incident { opened: now, ..Incident::default() });
        self.active.len() - 1
    }

    /// Gives an incident the id and the beginning of the first failure that is new to it, unless it began earlier.
    fn name_after(&mut self, index: usize, group: &Group, round: &Round<'_>) {
        let incident = &self.active[index];
        let namesakes =
            group.services.iter().filter_map(|service| round.namesake(service, incident));
        let Some(Namesake { since, id, service, stamp }) = namesakes.min() else { return };
        if !incident.precedes(since, &id) {
            let id = self.unused_id(service, stamp);
            self.active[index].merge(since, id, false);
        }
    }

    /// The id for the failure of a service. The same failure may have named another incident before.
    pub(super) fn unused_id(&self, service: &str, mut stamp: Millis) -> String {
        loop {
            let id = incident_id(service, stamp);
            if !self.incidents().any(|other| other.is_known_as(&id)) {
                return id;
            }
            stamp += 1;
        }
    }

    /// Puts a failing service into the incident of its group. Returns the incident that it was transferred from.
    fn put(
        &mut self,
        service: &GroupedService,
        destination: &Destination,
        round: &Round<'_>,
    ) -> Option<usize> {
        let since = round.sample.failing[&service.name].first.since;
        let mut arrival = Arrival { since, outlasted: None, former: None };
        let mut transferred_from = None;
        if let Some(position) = round.failing_position(&service.name) {
            let from = position.incident;
            let is_elsewhere = from != destination.incident;
            let follows_other_outage = is_elsewhere && !destination.joining.contains(&from);
            if position.is_dependent && (service.dependency.is_none() || follows_other_outage) {
                arrival = self.leave(service, from, round);
            } else if is_elsewhere {
                self.transfer(&service.name, from, destination.incident);
                transferred_from = Some(from);
            }
        }
        let delay = round.delay_of(service, destination);
        self.active[destination.incident].admit(service, arrival, delay);
        transferred_from
    }

    /// Ends the part of a dependent in the incident whose outage has explained it so far.
    fn leave(&mut self, service: &GroupedService, from: usize, round: &Round<'_>) -> Arrival {
        let former = self.active[from].services.get(&service.name).cloned();
        let outlasted = match &former {
            Some(member) if service.dependency.is_none() => self.outlasted_by(member, round.sample),
            Some(_) | None => None,
        };
        self.active[from].end(&service.name, Step::Moved, round.now);
        Arrival { since: round.now, outlasted, former }
    }

    /// The dependency that a member has followed, if that has recovered without it.
    fn outlasted_by(&self, member: &Member, sample: &Sample) -> Option<ArcStr> {
        let dependency = member.dependency.as_ref()?;
        let recovered = self.outages.get(dependency).and_then(|outage| outage.until);
        // A failure that began after the recovery may be the first sign of a relapse.
        let has_failed_throughout = recovered.is_none_or(|recovered| member.since <= recovered);
        let serves = sample.health_of(dependency).serving() > 0;
        (serves && has_failed_throughout).then(|| dependency.clone())
    }

    /// Moves a service with its past, as if it had always been in the other incident.
    fn transfer(&mut self, name: &ArcStr, from: usize, to: usize) {
        let source = &mut self.active[from];
        let member = source.services.remove(name);
        let entries: Vec<_> =
            source.timeline.extract_if(.., |entry| entry.service == *name).collect();
        let remarks: Vec<_> =
            source.journal.extract_if(.., |remark| remark.services.first() == Some(name)).collect();
        let target = &mut self.active[to];
        if let Some(member) = member {
            target.services.insert(name.clone(), member);
        }
        for entry in entries {
            target.note(entry);
        }
        for remark in remarks {
            target.add_remark(remark);
        }
    }

    /// Gives the members their common causes, and each incident the evidence of a cause that explains all of it.
    fn explain(&mut self, assignments: &[Assignment]) {
        // Thousands of groups may share one incident, so its roots are counted only once.
        let mut root_counts = HashMap::new();
        for Assignment { incident: index, group } in assignments {
            let incident = &mut self.active[*index];
            let roots = *root_counts.entry(*index).or_insert_with(|| incident.roots().count());
            // A relapse needs evidence of its own, and so does an incident that has outgrown its place.
            let is_relapse = incident.ended.is_some();
            if is_relapse || incident.place.as_ref().is_some_and(|known| known.services < roots) {
                incident.place = None;
            }
            if let Some(cause) = &group.common_cause {
                incident.note_common_cause(cause);
                if cause.services.len() == roots {
                    incident.note_evidence(cause);
                }
            }
        }
    }
}

impl<'a> Round<'a> {
    pub(super) fn new(sample: &'a Sample, memberships: Memberships<'_>, now: Millis) -> Self {
        let positions = memberships.into_iter().map(|(name, Membership { incident, member })| {
            let is_failing = member.ended.is_none();
            let is_dependent = member.dependency.is_some();
            (name.clone(), Position { incident, is_failing, is_dependent })
        });
        Self { sample, now, positions: positions.collect() }
    }

    /// Where a service has been failing so far, if it has.
    fn failing_position(&self, service: &ArcStr) -> Option<Position> {
        self.positions.get(service).copied().filter(|position| position.is_failing)
    }

    /// The incident that the root of a group continues.
    fn incident_of(&self, root: &ArcStr) -> Option<usize> {
        let position = self.positions.get(root)?;
        // A former dependent that fails by itself does not continue the outage of its dependency.
        if position.is_dependent && self.sample.is_failing(root) {
            return None;
        }
        Some(position.incident)
    }

    /// Whether the verdict on a root of the group pages.
    fn pages(&self, group: &Group) -> bool {
        group.roots.iter().any(|root| self.sample.pages(root))
    }

    /// Whether a group pages, and no probe elsewhere can show that it belongs to another.
    fn is_unrelated_page(&self, group: &Group) -> bool {
        self.pages(group) && group.roots.iter().all(|root| self.sample.fails_by_itself(root))
    }

    fn destination(&self, incident: usize, group: &Group) -> Destination {
        let services = &group.services;
        let positions = services.iter().filter_map(|service| self.failing_position(&service.name));
        let independent = positions.filter(|position| !position.is_dependent);
        let joining = independent.map(|position| position.incident).collect();
        let dependents = services.iter().filter(|service| service.dependency.is_some());
        let dependents_delay = dependents.map(|service| self.sample.delay_of(&service.name)).min();
        Destination { incident, joining, dependents_delay }
    }

    /// How long a service must fail before people are told.
    fn delay_of(&self, service: &GroupedService, destination: &Destination) -> Millis {
        let mut delay = self.sample.delay_of(&service.name);
        // An outage is told as soon as that of any service which follows it is due.
        if service.dependency.is_none()
            && let Some(dependents_delay) = destination.dependents_delay
        {
            delay = delay.min(dependents_delay);
        }
        delay
    }

    /// The failure of a service as one that may name this incident; `None` unless it begins there.
    fn namesake<'g>(
        &self,
        service: &'g GroupedService,
        incident: &Incident,
    ) -> Option<Namesake<'g>> {
        let name = &service.name;
        if incident.services.contains_key(name) {
            return None;
        }
        let first = self.sample.failing[name].first;
        let is_root = service.dependency.is_none();
        let since = match self.failing_position(name) {
            None => first.since,
            // It has ceased to follow a dependency, so its own outage begins now.
            Some(position) if is_root && position.is_dependent => self.now,
            // It leaves a burst of warnings for an incident that has just been opened.
            Some(_) if is_root && incident.id.is_empty() => first.since,
            Some(_) => return None,
        };
        let id = incident_id(name, first.stamp);
        Some(Namesake { since, id, service: name, stamp: first.stamp })
    }
}

impl Incident {
    /// Makes a service a failing member. The time and the outlasted dependency of its `arrival` count only if it is not
    /// one already.
    fn admit(&mut self, service: &GroupedService, arrival: Arrival, delay: Millis) {
        let Arrival { since, outlasted, former } = arrival;
        let name = &service.name;
        let begins = self.services.get(name).is_none_or(|member| member.ended.is_some());
        if begins {
            self.remember_end();
        }
        let member = self.services.entry(name.clone()).or_default();
        if begins {
            member.begin_failure(since, outlasted);
        }
        member.dependency.clone_from(&service.dependency);
        member.delay = delay;
        // A declared dependency takes the place of any other explanation.
        if service.dependency.is_some() {
            member.common_cause = None;
            member.outlasted = None;
        }
        if let Some(former) = former {
            member.continue_from(former);
        }
        if begins {
            let entry = Entry { at: member.since, service: name.clone(), step: Step::Failed };
            self.note(entry);
        }
    }

    /// Gives each service of a common cause its summary. While a place recovers, a smaller one may still be lost, so
    /// the widest cause stays. A suspect gives way to anything.
    fn note_common_cause(&mut self, cause: &CommonCause) {
        let instances = cause.instances;
        for (name, summary) in &cause.summaries {
            if let Some(member) = self.services.get_mut(name)
                && member.common_cause.as_ref().is_none_or(|known| {
                    known.instances < instances || known.text.ends_with(IS_SUSPECT)
                })
            {
                member.common_cause = Some(CauseSummary { text: summary.clone(), instances });
            }
        }
    }

    /// Keeps the evidence of a cause that explains the whole incident. While it recovers, the widest stays.
    fn note_evidence(&mut self, cause: &CommonCause) {
        let Some(evidence) = &cause.evidence else { return };
        if self.place.as_ref().is_none_or(|known| known.instances < cause.instances) {
            self.place = Some(PlaceEvidence {
                text: evidence.clone(),
                instances: cause.instances,
                services: cause.services.len(),
            });
        }
    }
}

/// The id that the failure of a service gives an incident. Daemons that see the same failure come to the same id.
fn incident_id(service: &str, stamp: Millis) -> String {
    format!("{:010x}", hash::check(service, &stamp.to_string()) >> 24)
}
