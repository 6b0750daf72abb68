//! Opens, continues, ends and forgets incidents, from one sample to the next.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    mem,
    sync::Arc,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::{Millis, compact::Pairs, hash};

use super::{
    awaited::Outlook,
    bursts::{self, MAX_BURST, Ring, Rings},
    dependencies::Problem,
    grouping::{self, Group, Situation},
    outages::Outages,
    pages::Tick,
    published::ServiceStates,
    record::{Entry, Incident, Member, PlaceEvidence, Step},
    sample::Sample,
};
use crate::{
    error_rate::Errors,
    page::timing::{ABSENCE, BURST_TIME, GRACE, MAX_GRACE, RELAPSE},
};

/// Most incidents that are not closed. Further failures share one.
const MAX_ACTIVE: usize = 500;

/// For how many days after its end an incident is kept.
const KEPT_DAYS: Millis = 30;

/// Most closed incidents, and most services in all of them together. The oldest are dropped.
const MAX_CLOSED: usize = 1000;
const MAX_CLOSED_SERVICES: usize = 10_000;

/// Most services that a closed incident keeps.
const MAX_SERVICES: usize = 100;

/// Most services that an incident keeps although they can have no relapse any more.
const MAX_PAST_SERVICES: usize = 500;

/// All incidents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Those that are not closed, in the order of their opening.
    active: Vec<Incident>,
    /// In the order of their closing.
    closed: Vec<Arc<Incident>>,
    outages: Outages,
    /// The keys of the instances that are starting, in order, each with since when.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    starting: Vec<(u64, Millis)>,
    /// The dependencies and dependents that are suspected of errors, with since when.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    suspected: BTreeMap<ArcStr, Millis>,
    #[serde(default, skip_serializing_if = "Rings::is_empty")]
    rings: Rings,
}

/// What a sample has shown besides the incidents.
#[derive(Debug)]
pub struct Findings {
    /// How many incidents it has opened.
    pub opened: usize,
    pub problems: Vec<Problem>,
    pub services: ServiceStates,
}

/// Where a service is before a sample is applied.
#[derive(Debug, Clone, Copy)]
struct Position {
    incident: usize,
    is_failing: bool,
    is_dependent: bool,
}

/// A sample that is being applied.
#[derive(Debug)]
struct Round<'a> {
    sample: &'a Sample,
    now: Millis,
    positions: HashMap<ArcStr, Position>,
}

impl History {
    /// All incidents, in no particular order.
    pub fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.active.iter().chain(self.closed.iter().map(Arc::as_ref))
    }

    pub fn forget_closed(&mut self) {
        self.closed.clear();
    }

    /// Whether any incident can still change.
    pub const fn is_active(&self) -> bool {
        !self.active.is_empty()
    }

    /// The intermittent errors that have been found, and may still be going on.
    pub fn errors(&self, now: Millis) -> Vec<Errors> {
        let members = self.active.iter().flat_map(|it| it.services.values());
        let all = members.filter_map(|it| it.errors.as_ref());
        all.filter(|it| now - it.last_failed < ABSENCE).cloned().collect()
    }

    pub fn starting_since(&self, key: u64) -> Option<Millis> {
        self.starting.binary_search_by_key(&key, |it| it.0).ok().map(|at| self.starting[at].1)
    }

    /// The services that fail, each with whether it pages.
    pub fn failing(&self) -> HashMap<&str, bool> {
        let members = self.active.iter().flat_map(|it| &it.services);
        let ongoing = members.filter(|(_, it)| it.ended.is_none());
        ongoing.map(|(name, it)| (name.as_str(), it.tracker.is_due())).collect()
    }

    /// The services whose pages fire, each with the labels that it had when that began.
    pub fn labels_of_pages(&self) -> impl Iterator<Item = (&ArcStr, &Pairs)> {
        let members = self.active.iter().flat_map(|it| &it.services);
        members.filter(|(_, it)| it.tracker.page().is_firing()).map(|(name, it)| (name, &it.labels))
    }

    /// Applies a sample. While the daemon `is_warming_up`, a service that is missing or has instances
    /// without a status is not taken to have recovered.
    pub fn observe(&mut self, mut sample: Sample, now: Millis, is_warming_up: bool) -> Findings {
        let problems = sample.vet_dependencies();
        sample.surroundings.judge(now);
        self.rewind(now);
        self.close(now);
        self.note_starting(&sample, is_warming_up);
        self.note_suspected(&mut sample, now, is_warming_up);
        self.end_recovered(&sample, now, is_warming_up);
        let memberships = grouping::memberships(&self.active, now - RELAPSE);
        self.outages.follow(&sample, |name| Some(memberships.get(name)?.1), now, is_warming_up);
        let situation =
            Situation { sample: &sample, outages: &self.outages, memberships: &memberships, now };
        let groups = situation.groups();
        let positions = memberships.into_iter().map(|(name, (incident, member))| {
            let (is_failing, is_dependent) = (member.ended.is_none(), member.dependency.is_some());
            (name.clone(), Position { incident, is_failing, is_dependent })
        });
        let round = Round { sample: &sample, now, positions: positions.collect() };
        let before = self.active.len();
        let told: Vec<_> =
            self.active.iter().filter(|it| it.is_firing()).map(|it| it.id.clone()).collect();
        self.assign(groups, &round);
        self.active.retain(|incident| !incident.services.is_empty());
        let outlook = Outlook::new(&sample, now);
        let tick = Tick { sample: &sample, outlook, now, is_warming_up };
        self.follow_pages(&tick, &told);
        for incident in &mut self.active {
            let ended = incident.last_end();
            incident.relapses += u32::from(incident.ended.is_some() && ended.is_none());
            incident.ended = ended;
            forget_past_services(incident, now);
        }
        let services = ServiceStates::new(&self.active, &tick);
        Findings { opened: self.active.len().saturating_sub(before), problems, services }
    }

    /// Opens and closes pages, and merges the incidents of a burst. Those with the ids `told` had a page before.
    fn follow_pages(&mut self, tick: &Tick<'_>, told: &[String]) {
        let Tick { sample, now, .. } = *tick;
        let is_lone = self.active.iter().filter(|it| now < it.opened + BURST_TIME).count() <= 1;
        let all = self.active.iter_mut().enumerate();
        let due = all.filter_map(|(index, it)| {
            let ring = it.step_pages(tick, is_lone);
            // Services that bring their pages from another incident ring anew, unless that has ended with it.
            let is_new = it.is_firing() && !told.iter().any(|id| it.is_known_as(id));
            Some((index, if is_new { Ring::First } else { ring? }))
        });
        let due = due.collect();
        let together = self.rings.limit(&mut self.active, due, now);
        let burst = together.first().map(|index| self.active[*index].group(now));
        for (index, incident) in self.active.iter_mut().enumerate() {
            let burst = burst.as_ref().filter(|_| together.contains(&index));
            incident.describe_pages(tick, burst);
            incident.takes_warnings &= !incident.is_firing();
        }
        bursts::limit_warnings(&mut self.active, sample, now);
        self.active.retain(|incident| !incident.services.is_empty());
    }

    /// Just after a start of the daemon, the sample may lack some.
    fn note_starting(&mut self, sample: &Sample, is_warming_up: bool) {
        let kept = self.starting.iter().copied().filter(|_| is_warming_up);
        let present = sample.starting.iter().map(|(key, (_, since))| (*key, *since));
        self.starting = kept.chain(present).collect::<BTreeMap<_, _>>().into_iter().collect();
    }

    /// Suspicions outlast a restart until new probes can renew them, or a dependent would page for the errors of its
    /// dependency.
    fn note_suspected(&mut self, sample: &mut Sample, now: Millis, is_warming_up: bool) {
        for (service, since) in mem::take(&mut self.suspected).into_iter().filter(|_| is_warming_up)
        {
            let errors =
                Errors { service: service.clone(), since, last_failed: now, ..Errors::default() };
            sample.suspected.entry(service).or_insert(errors);
        }
        let related = sample.declared.iter().flat_map(|(service, own)| own.iter().chain([service]));
        let suspected =
            related.filter_map(|name| Some((name.clone(), sample.suspected.get(name)?.since)));
        self.suspected = suspected.collect();
    }

    /// Keeps a clock that has been set back from prolonging a grace, or the time for a relapse.
    fn rewind(&mut self, now: Millis) {
        let members = self.active.iter_mut().flat_map(|incident| {
            incident.opened = incident.opened.min(now);
            incident
                .services
                .values_mut()
                .map(|member| &mut member.ended)
                .chain([&mut incident.ended])
        });
        for end in self.outages.ends_mut().chain(members).flatten() {
            *end = now.min(*end);
        }
    }

    fn end_recovered(&mut self, sample: &Sample, now: Millis, is_warming_up: bool) {
        for incident in &mut self.active {
            let ongoing = incident.services.iter().filter(|(_, member)| member.ended.is_none());
            let ends = ongoing
                .filter_map(|(name, _)| Some((name.clone(), sample.end_of(name, is_warming_up)?)));
            for (name, step) in ends.collect::<Vec<_>>() {
                incident.end(&name, step, now);
            }
        }
    }

    /// Puts each group into the incident of its roots, or into a new one.
    fn assign(&mut self, groups: Vec<Group>, round: &Round<'_>) {
        let (mut known, mut new) = (Vec::new(), Vec::new());
        let told: Vec<_> = self.active.iter().map(Incident::is_firing).collect();
        for group in groups {
            let pages = group.roots.iter().any(|root| round.sample.pages(root));
            let incidents = group.roots.iter().filter_map(|root| round.incident_of(root));
            let incidents =
                incidents.filter(|index| !(pages && self.active[*index].takes_warnings));
            match incidents.min_by_key(|index| (!told[*index], self.active[*index].began, *index)) {
                Some(index) => known.push((index, group)),
                None => new.push((pages, group)),
            }
        }
        let is_full = self.active.len() + new.len() > MAX_ACTIVE;
        let is_unrelated = |(pages, group): &(bool, Group)| {
            *pages && group.roots.iter().all(|it| round.sample.fails_by_itself(it))
        };
        let is_flood = new.iter().filter(|it| is_unrelated(it)).count() > MAX_BURST;
        for it in new {
            let index = if is_full || (is_flood && is_unrelated(&it)) {
                self.overflow(it.0, round.now)
            } else {
                self.open(round.now)
            };
            known.push((index, it.1));
        }
        let mut emptied = BTreeMap::new();
        for (index, group) in &known {
            self.name_after(*index, group, round);
            self.active[*index].is_widespread |=
                group.place.as_ref().is_some_and(|it| it.lost_nodes > MAX_BURST);
            let joining = round.joining(group);
            // An outage is told as soon as that of any service which follows it is due.
            let dependents = group.services.iter().filter(|(_, dependency)| dependency.is_some());
            let limit = dependents.map(|(name, _)| round.sample.delay_of(name)).min();
            for (name, dependency) in &group.services {
                let delay = round.delay_of(name, limit.filter(|_| dependency.is_none()));
                let from = self.put(*index, (name, dependency.as_ref(), delay), &joining, round);
                emptied.extend(from.map(|from| (from, *index)));
            }
        }
        // Dependents that have recovered go where their dependency has gone.
        let has_followed = |it: &Member| it.ended.is_some() && it.dependency.is_some();
        emptied.retain(|from, _| self.active[*from].services.values().all(has_followed));
        for (from, into) in emptied {
            let other = mem::take(&mut self.active[from]);
            self.active[into].absorb(other, told[from]);
        }
        self.explain(&known);
    }

    /// The incident that takes the pages, or the warnings, that are too many to have one each.
    fn overflow(&mut self, pages: bool, now: Millis) -> usize {
        let is_full = self.active.len() >= MAX_ACTIVE;
        let takes = |it: &Incident| {
            it.is_widespread
                && it.takes_warnings != pages
                && (is_full || now < it.opened + BURST_TIME)
        };
        let index = self.active.iter().rposition(takes).unwrap_or_else(|| self.open(now));
        (self.active[index].is_widespread, self.active[index].takes_warnings) = (true, !pages);
        index
    }

    fn open(&mut self, now: Millis) -> usize {
        self.active.push(Incident { opened: now, ..Incident::default() });
        self.active.len() - 1
    }

    /// Gives an incident the id and the beginning of the first failure that is new to it, unless it
    /// began earlier.
    fn name_after(&mut self, index: usize, group: &Group, round: &Round<'_>) {
        let id = |name: &str, stamp: Millis| {
            format!("{:010x}", hash::check(name, &stamp.to_string()) >> 24)
        };
        let new = group.services.iter().filter_map(|(name, dependency)| {
            let (since, stamp) = round.sample.failing[name].first;
            let since = match round.positions.get(name).filter(|it| it.is_failing) {
                None => since,
                Some(it) if it.is_dependent && dependency.is_none() => round.now,
                // It leaves a burst of warnings.
                Some(_) if self.active[index].id.is_empty() && dependency.is_none() => since,
                Some(_) => return None,
            };
            Some((since, id(name, stamp), name, stamp))
        });
        let new = new.filter(|(_, _, name, _)| !self.active[index].services.contains_key(*name));
        let Some((since, mut first, name, mut stamp)) = new.min() else { return };
        if self.active[index].precedes(since, &first) {
            return;
        }
        while self.incidents().any(|incident| incident.is_known_as(&first)) {
            stamp += 1;
            first = id(name, stamp);
        }
        self.active[index].merge(since, first, false);
    }

    /// Puts a failing service into an incident. Returns the incident that it was taken out of.
    fn put(
        &mut self,
        index: usize,
        (name, dependency, delay): (&ArcStr, Option<&ArcStr>, Millis),
        joining: &HashSet<usize>,
        round: &Round<'_>,
    ) -> Option<usize> {
        let Round { sample, now, .. } = *round;
        let position = round.positions.get(name).filter(|it| it.is_failing);
        let is_elsewhere = |incident: usize| incident != index && !joining.contains(&incident);
        let (mut since, mut outlasted, mut left) = (sample.failing[name].first.0, None, None);
        let mut before = None;
        match position {
            // It stays a part of the outage that has explained it so far.
            Some(it) if it.is_dependent && (dependency.is_none() || is_elsewhere(it.incident)) => {
                let from = &mut self.active[it.incident];
                before = from.services.get(name).cloned();
                let member = before.as_ref().filter(|_| dependency.is_none());
                // A failure that began after the recovery may be the first sign of a relapse.
                outlasted = member.and_then(|member| {
                    let former = member.dependency.as_ref()?;
                    let recovered = self.outages.get(former).and_then(|it| it.until);
                    let has_outlasted = sample.health_of(former).serving() > 0
                        && recovered.is_none_or(|recovered| member.since <= recovered);
                    has_outlasted.then(|| former.clone())
                });
                from.end(name, Step::Moved, now);
                since = now;
            }
            Some(it) if it.incident != index => {
                self.transfer(name, it.incident, index);
                left = Some(it.incident);
            }
            Some(_) | None => {}
        }
        let incident = &mut self.active[index];
        let begins = incident.services.get(name).is_none_or(|member| member.ended.is_some());
        let member = incident.services.entry(name.clone()).or_default();
        if begins {
            member.since = since.max(member.ended.take().unwrap_or(since));
            (member.outlasted, member.earlier, member.description.failing) = (outlasted, None, 0);
            (member.description.errors, member.description.why) = (None, None);
            member.description.facts.clear();
        }
        (member.dependency, member.delay) = (dependency.cloned(), delay);
        member.common_cause.take_if(|_| begins || dependency.is_some());
        member.outlasted.take_if(|_| dependency.is_some());
        if let Some(before) = before {
            member.continue_from(before);
        }
        if begins {
            let entry = Entry { at: member.since, service: name.clone(), step: Step::Failed };
            incident.note(entry);
        }
        left
    }

    /// Moves a service with its past, as if it had always been in the other incident.
    fn transfer(&mut self, name: &ArcStr, from: usize, to: usize) {
        let from = &mut self.active[from];
        let member = from.services.remove_entry(name);
        let entries: Vec<_> = from.timeline.extract_if(.., |it| it.service == *name).collect();
        self.active[to].services.extend(member);
        for entry in entries {
            self.active[to].note(entry);
        }
    }

    /// Gives services their common cause, and each incident the evidence of a place that has all its independent services.
    fn explain(&mut self, groups: &[(usize, Group)]) {
        let mut independent = HashMap::new();
        for (index, group) in groups {
            let incident = &mut self.active[*index];
            let count = *independent.entry(*index).or_insert_with(|| {
                incident.services.values().filter(|member| member.dependency.is_none()).count()
            });
            if let Some(place) = &group.place {
                incident.note_common_cause(place);
            }
            // A relapse needs evidence of its own.
            let is_relapse = incident.ended.is_some();
            incident.place.take_if(|known| known.services < count || is_relapse);
            let Some(place) = group.place.as_ref().filter(|it| it.services.len() == count) else {
                continue;
            };
            // While it recovers, the evidence stays.
            if incident.place.as_ref().is_none_or(|known| known.instances < place.instances)
                && let Some(evidence) = &place.evidence
            {
                let (text, instances) = (evidence.clone(), place.instances);
                incident.place = Some(PlaceEvidence { text, instances, services: count });
            }
        }
    }

    /// Closes the incidents that can have no relapse any more, and forgets old ones.
    fn close(&mut self, now: Millis) {
        let is_over = |it: &mut Incident| it.ended.is_some_and(|ended| now >= ended + RELAPSE);
        for mut incident in self.active.extract_if(.., is_over) {
            let mut services: Vec<_> = mem::take(&mut incident.services).into_iter().collect();
            services.sort_by_key(|(_, member)| (member.dependency.is_some(), member.since));
            incident.omitted += services.len().saturating_sub(MAX_SERVICES);
            incident.services = services.into_iter().take(MAX_SERVICES).collect();
            incident.is_closed = true;
            self.closed.push(Arc::new(incident));
        }
        let oldest = now - KEPT_DAYS * 86_400_000;
        self.closed.retain(|incident| incident.ended >= Some(oldest));
        let mut services = 0;
        let kept = self.closed.iter().rev().take(MAX_CLOSED).take_while(|incident| {
            services += incident.services.len();
            services <= MAX_CLOSED_SERVICES
        });
        let surplus = self.closed.len() - kept.count();
        self.closed.drain(..surplus);
    }
}

impl Round<'_> {
    /// How long a service must fail before people are told, within a `limit`.
    fn delay_of(&self, service: &ArcStr, limit: Option<Millis>) -> Millis {
        let sample = self.sample;
        let own = sample.delay_of(service).min(limit.unwrap_or(Millis::MAX));
        let is_undecided =
            |name: &ArcStr| sample.suspected.contains_key(name) && sample.errors_of(name).is_none();
        let awaits_dependency = sample.suspected.contains_key(service)
            && sample.upstream_of(service).into_iter().any(is_undecided);
        match sample.health_of(service).errors() {
            _ if !awaits_dependency => own,
            Some(_) => own.max(MAX_GRACE),
            // Instances that the dependency's errors have made critical by chance soon pass again.
            None => own.max(GRACE),
        }
    }

    /// The incidents in which a service of a group has so far failed by itself. Its dependents go where
    /// it goes.
    fn joining(&self, group: &Group) -> HashSet<usize> {
        let positions = group.services.iter().filter_map(|(name, _)| self.positions.get(name));
        positions.filter(|it| it.is_failing && !it.is_dependent).map(|it| it.incident).collect()
    }

    /// The incident that the root of a group continues. A service that now fails by itself does not
    /// continue the outage of its dependency.
    fn incident_of(&self, root: &ArcStr) -> Option<usize> {
        let position = self.positions.get(root)?;
        let is_own = !position.is_dependent || !self.sample.failing.contains_key(root);
        is_own.then_some(position.incident)
    }
}

/// Keeps an incident that never ends from growing with every service that has ever been in it. The
/// first and the latest stay, and those that others follow.
fn forget_past_services(incident: &mut Incident, now: Millis) {
    if incident.services.len() <= MAX_PAST_SERVICES {
        return;
    }
    let (past, present): (Vec<_>, Vec<_>) = (incident.services.iter())
        .partition(|(_, member)| member.ended.is_some_and(|ended| now >= ended + RELAPSE));
    let followed: HashSet<_> = present.iter().filter_map(|it| it.1.dependency.as_ref()).collect();
    let past = past.into_iter().filter(|(name, _)| !followed.contains(name));
    let mut past: Vec<_> = past.map(|(name, member)| (member.since, name.clone())).collect();
    let surplus = past.len().saturating_sub(MAX_PAST_SERVICES);
    past.sort_unstable();
    for (_, name) in past.iter().skip(MAX_SERVICES).take(surplus) {
        incident.services.remove(name);
    }
    incident.omitted += surplus;
}
