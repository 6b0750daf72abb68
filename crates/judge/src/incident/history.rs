//! All incidents, and the steps that take them from one sample to the next.
//!
//! An incident is *active* from its first failure. It has *ended* while none of its services fails, and a relapse
//! takes that back. [`RELAPSE`] after its end it is *closed*, and only gets notes from then on.
//!
//! [`History::observe`] has the order of the steps. `assignment` puts the failing services into incidents, `relapse`
//! parts a new outage from an earlier one, and `retention` closes and forgets incidents. `additions` has what comes from
//! receivers and from people.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

mod additions;
mod assignment;
mod relapse;
mod retention;

use rollcall_model::{Millis, compact::Pairs};

use self::assignment::Round;
pub use self::retention::KEPT_DAYS;
use super::{
    awaited::Outlook,
    bursts::{self, Ring, Ringing, Rings},
    dependencies::Problem,
    grouping::Situation,
    membership,
    outages::Outages,
    pages::Tick,
    published::ServiceStates,
    record::Incident,
    sample::Sample,
};
use crate::{
    error_rate::Errors,
    page::{
        Page,
        timing::{ABSENCE, BURST_TIME, RELAPSE},
    },
};

/// All incidents, with what else has to outlast a restart. It is stored: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// The incidents that are not closed, in the order of their opening.
    active: Vec<Incident>,
    /// The closed incidents, in the order of their closing.
    closed: Vec<Arc<Incident>>,
    outages: Outages,
    /// The new instances whose failures do not count yet, in the order of their keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    starting: Vec<StartingInstance>,
    #[serde(default, skip_serializing_if = "Rings::is_empty")]
    rings: Rings,
}

/// What a sample has shown besides the incidents.
#[derive(Debug)]
pub struct Findings {
    /// By how many the active incidents have grown.
    pub opened: usize,
    /// What is wrong with the declared dependencies.
    pub problems: Vec<Problem>,
    pub services: ServiceStates,
}

/// An entry of [`Sample::starting`], kept so that a restart does not renew the instance's time to start. It is stored
/// as an array.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(u64, Millis)", into = "(u64, Millis)")]
struct StartingInstance {
    key: u64,
    since: Millis,
}

impl History {
    /// Applies a sample. While the daemon `is_warming_up`, a service that is missing or has instances
    /// without a status is not taken to have recovered.
    pub fn observe(&mut self, mut sample: Sample, now: Millis, is_warming_up: bool) -> Findings {
        let problems = sample.vet_dependencies();
        sample.add_likenesses();
        sample.surroundings.judge(now);
        self.rewind(now);
        self.close_ended(now);
        self.forget_old(now);
        self.note_starting(&sample, is_warming_up);
        self.end_recovered(&sample, now, is_warming_up);

        let active_before = self.active.len();
        let firing = self.active.iter().filter(|incident| incident.is_firing());
        let told: Vec<_> = firing.map(|incident| incident.id.clone()).collect();
        self.sort_in_failures(&sample, now, is_warming_up);

        let outlook = Outlook::new(&sample, now);
        let tick = Tick { sample: &sample, outlook, now, is_warming_up };
        self.follow_pages(&tick, &told);

        for incident in &mut self.active {
            let ended = incident.last_end();
            if incident.ended.is_some() && ended.is_none() {
                incident.relapses += 1;
            }
            incident.ended = ended;
            incident.forget_end(now);
            retention::forget_past_services(incident, now);
        }
        let services = ServiceStates::new(&self.active, &tick);
        Findings { opened: self.active.len().saturating_sub(active_before), problems, services }
    }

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

    /// The errors that have paged, and may still be going on.
    pub fn errors(&self, now: Millis) -> Vec<Errors> {
        let members = self.active.iter().flat_map(|incident| incident.services.values());
        let paging = members.filter(|member| member.tracker.page() == Page::Open);
        let found = paging.filter_map(|member| member.errors.as_ref());
        found.filter(|errors| now - errors.last_failed < ABSENCE).cloned().collect()
    }

    /// Since when the instance with this key is new, if it was starting in the last sample.
    pub fn starting_since(&self, key: u64) -> Option<Millis> {
        let index = self.starting.binary_search_by_key(&key, |instance| instance.key).ok()?;
        Some(self.starting[index].since)
    }

    /// The services that fail, each with whether it pages.
    pub fn failing(&self) -> HashMap<&str, bool> {
        let ongoing = self.active.iter().flat_map(Incident::ongoing);
        ongoing.map(|(name, member)| (name.as_str(), member.tracker.is_due())).collect()
    }

    /// The services whose pages fire, each with the labels that it had when that began.
    pub fn labels_of_pages(&self) -> impl Iterator<Item = (&ArcStr, &Pairs)> {
        let members = self.active.iter().flat_map(|incident| &incident.services);
        let firing = members.filter(|(_, member)| member.tracker.page().is_firing());
        firing.map(|(name, member)| (name, &member.labels))
    }

    /// Keeps a clock that has been set back from prolonging a grace, or the time for a relapse.
    fn rewind(&mut self, now: Millis) {
        self.outages.rewind(now);
        for incident in &mut self.active {
            incident.opened = incident.opened.min(now);
            incident.ended = incident.ended.map(|ended| ended.min(now));
            for member in incident.services.values_mut() {
                member.ended = member.ended.map(|ended| ended.min(now));
            }
        }
    }

    /// Keeps the instances that are starting.
    fn note_starting(&mut self, sample: &Sample, is_warming_up: bool) {
        // Just after a start of the daemon, the sample may lack some.
        let kept: &[StartingInstance] = if is_warming_up { &self.starting } else { &[] };
        let kept = kept.iter().map(|instance| (instance.key, instance.since));
        let present = sample.starting.iter().map(|(key, newcomer)| (*key, newcomer.since));
        let by_key: BTreeMap<_, _> = kept.chain(present).collect();
        self.starting = by_key.into_iter().map(StartingInstance::from).collect();
    }

    /// Ends the members whose services have recovered or have been removed.
    fn end_recovered(&mut self, sample: &Sample, now: Millis, is_warming_up: bool) {
        for incident in &mut self.active {
            let ends: Vec<_> = incident
                .ongoing()
                .filter_map(|(name, _)| Some((name.clone(), sample.end_of(name, is_warming_up)?)))
                .collect();
            for (name, step) in ends {
                incident.end(&name, step, now);
            }
        }
    }

    /// Groups the failing services, and puts each group into an incident.
    fn sort_in_failures(&mut self, sample: &Sample, now: Millis, is_warming_up: bool) {
        let memberships = membership::latest(&self.active, now - RELAPSE);
        self.outages.follow(sample, &memberships, now, is_warming_up);
        let situation =
            Situation { sample, outages: &self.outages, memberships: &memberships, now };
        let groups = situation.groups();
        let round = Round::new(sample, memberships, now);
        self.assign(groups, &round);
        self.remove_emptied();
        self.part_from_earlier_outages(sample, now);
    }

    /// Opens and closes pages, and merges the incidents of a burst. `told` has the ids of the incidents whose pages
    /// were firing before this sample.
    fn follow_pages(&mut self, tick: &Tick<'_>, told: &[String]) {
        let Tick { sample, now, .. } = *tick;
        let recent = self.active.iter().filter(|incident| now < incident.opened + BURST_TIME);
        let is_lone = recent.count() <= 1;
        let mut due = Vec::new();
        for (index, incident) in self.active.iter_mut().enumerate() {
            let ring = incident.step_pages(tick, is_lone);
            // Services that bring their pages from another incident ring anew, unless that was merged into this one.
            if incident.is_firing() && !told.iter().any(|id| incident.is_known_as(id)) {
                due.push(Ringing { index, ring: Ring::First });
            } else if let Some(ring) = ring {
                due.push(Ringing { index, ring });
            }
        }

        let together = self.rings.limit(&mut self.active, due, now);
        let shared_group = together.first().map(|catch_all| self.active[*catch_all].group(now));
        for (index, incident) in self.active.iter_mut().enumerate() {
            let burst = if together.contains(&index) { shared_group.as_ref() } else { None };
            incident.describe_pages(tick, burst);
            if incident.is_firing() {
                incident.takes_warnings = false;
            }
        }
        bursts::limit_warnings(&mut self.active, sample, now);
        self.remove_emptied();
    }

    /// Removes the incidents whose services have all gone to others. That changes the indices of the rest.
    fn remove_emptied(&mut self) {
        self.active.retain(|incident| !incident.services.is_empty());
    }
}

impl From<(u64, Millis)> for StartingInstance {
    fn from((key, since): (u64, Millis)) -> Self {
        Self { key, since }
    }
}

impl From<StartingInstance> for (u64, Millis) {
    fn from(instance: StartingInstance) -> Self {
        (instance.key, instance.since)
    }
}
