//! The probes that are about to show more of a failure: its cause, or how far it reaches.
//!
//! `monitor::incidents::rechecks` makes these probes at once. Each kind is awaited only for a short time after the failure,
//! since a probe may say nothing, and not every check allows a further one.

use std::collections::HashMap;

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    place::Place,
    record::Member,
    sample::{Failing, Sample},
};
use crate::{
    page::timing::{EXCHANGE, LOOK_AROUND, PROBE, SCHEDULED_PROBE, TOGETHER, has_passed},
    service::Health,
};

/// Most dependents of a service that are waited for.
const MAX_DEPENDENTS: usize = 8;

/// What is to be probed because of one failing service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Awaited {
    /// Since when its failing instances have to be probed again, if they do.
    pub failing_since: Option<Millis>,
    /// Whether its passing instances have to be, since they may fail as well.
    pub passing: bool,
    /// Its dependencies that have not passed a probe since it failed, and may yet be found down.
    pub dependencies: Vec<ArcStr>,
    /// Some of its dependents that have not passed a probe since it went down, and may fail with it.
    pub dependents: Vec<ArcStr>,
    /// Instances of other services, which will show whether one of its places is lost.
    pub neighbours: Vec<ArcStr>,
}

/// Says what is awaited of the services in one sample.
#[derive(Debug)]
pub(super) struct Outlook<'a> {
    sample: &'a Sample,
    /// For each failing service, those that depend on it and have an instance that serves.
    serving_dependents: HashMap<&'a ArcStr, Vec<&'a ArcStr>>,
    now: Millis,
}

/// The outlook for one failing service.
#[derive(Debug, Clone, Copy)]
pub(super) struct Prospect<'a> {
    outlook: &'a Outlook<'a>,
    service: &'a ArcStr,
    member: &'a Member,
    failing: &'a Failing,
    health: Health,
}

/// A place of which probes or other daemons are about to show more.
struct OpenPlace<'a> {
    place: &'a Place,
    /// The instances there that still need a probe.
    neighbours: Vec<ArcStr>,
}

impl<'a> Outlook<'a> {
    pub(super) fn new(sample: &'a Sample, now: Millis) -> Self {
        let mut serving_dependents = HashMap::<_, Vec<_>>::new();
        for (service, dependencies) in &sample.declared {
            if sample.health_of(service).serving() > 0 {
                for dependency in dependencies.iter().filter(|name| sample.is_failing(name)) {
                    serving_dependents.entry(dependency).or_default().push(service);
                }
            }
        }
        Self { sample, serving_dependents, now }
    }

    /// `None` unless the service fails in the sample, and as this member of an incident.
    pub(super) fn of(&'a self, service: &'a ArcStr, member: &'a Member) -> Option<Prospect<'a>> {
        let failing = self.sample.failing.get(service).filter(|_| member.ended.is_none())?;
        Some(Prospect {
            outlook: self,
            service,
            member,
            failing,
            health: self.sample.health_of(service),
        })
    }
}

impl<'a> Prospect<'a> {
    pub(super) const fn failing(&self) -> &'a Failing {
        self.failing
    }

    pub(super) fn awaited(&self) -> Awaited {
        Awaited {
            failing_since: self.member.tracker.awaits_probes_since(),
            passing: self.awaits_passing(),
            dependencies: self.dependencies(),
            dependents: self.dependents(),
            neighbours: self.open_places().into_iter().flat_map(|open| open.neighbours).collect(),
        }
    }

    /// Whether a dependency or a place may be about to explain the failure, or a wider place than the one that does.
    pub(super) fn is_cause_open(&self) -> bool {
        let surroundings = &self.outlook.sample.surroundings;
        !self.dependencies().is_empty()
            || self.doubts_dependency()
            || self.awaits_trace()
            || self.open_places().iter().any(|open| !surroundings.is_lost(open.place))
    }

    /// Whether a dependency has just failed a probe, and may turn out to have errors. One pass does not clear it then. A
    /// single failure there is no reason to wait, unless the service itself seems to have errors.
    pub(super) fn doubts_dependency(&self) -> bool {
        let Outlook { sample, now, .. } = *self.outlook;
        let is_suspected = |service: &str| sample.suspected.contains_key(service);
        let may_err = |dependency: &&ArcStr| {
            (is_suspected(self.service) || is_suspected(dependency))
                && sample
                    .last_failure_of(dependency)
                    .is_some_and(|at| !has_passed(at, TOGETHER, now))
                && !sample.pages(dependency)
        };
        self.is_unexplained() && sample.upstream_of(self.service).iter().any(may_err)
    }

    /// Whether probes are about to show if the service has errors, which would make its ticket a page or needless.
    pub(super) fn is_being_measured(&self) -> bool {
        self.outlook.sample.undecided.contains_key(self.service) && !self.health.pages()
    }

    /// Whether a failure that does not page has yet to show in one further probe, as that of a page has to. With 1 % of
    /// errors, a few instances turn critical by chance about once a month. A ticket can wait for the scheduled probe.
    pub(super) fn awaits_next_probe(&self) -> bool {
        let is_repeated = self.failing.last_seen(self.outlook.now) > Some(self.member.since);
        !self.health.pages() && !is_repeated && self.is_within(SCHEDULED_PROBE)
    }

    /// One that has outlasted the outage of a dependency is known to fail by itself.
    const fn is_unexplained(&self) -> bool {
        self.member.dependency.is_none() && self.member.outlasted.is_none()
    }

    /// Whether further instances or services may be about to fail with it.
    pub(super) fn is_extent_open(&self) -> bool {
        // A place that is lost stays open, so that the rest of its services join the same page.
        let is_probed = self.awaits_passing()
            || !self.dependents().is_empty()
            || !self.open_places().is_empty();
        // Nobody asks for these results, so they take up to an interval.
        let is_scheduled = self.is_within(SCHEDULED_PROBE)
            && (self.health.without_result() > 0
                || (self.has_unprobed_instances() && !self.health.pages())
                || self.has_unprobed_place());
        is_probed
            || is_scheduled
            || self.awaits_trace()
            || (self.failing.may_spread && self.is_within(PROBE))
    }

    /// Whether less than this time has passed since the service began to fail.
    const fn is_within(&self, wait: Millis) -> bool {
        !has_passed(self.member.since, wait, self.outlook.now)
    }

    const fn has_unprobed_instances(&self) -> bool {
        self.failing.others.confirmed < self.failing.others.count
    }

    /// Only a page is worth extra probes. One round finds a failure, and a second confirms it.
    fn awaits_passing(&self) -> bool {
        self.has_unprobed_instances()
            && self.health.pages()
            && self.health.errors().is_none()
            && !has_passed(self.failing.latest, 2 * PROBE, self.outlook.now)
    }

    /// Whether another daemon has yet to say what the failed probes have met.
    const fn awaits_trace(&self) -> bool {
        self.failing.lacks_trace && self.is_within(EXCHANGE)
    }

    fn dependencies(&self) -> Vec<ArcStr> {
        let sample = self.outlook.sample;
        let cleared_from = self.member.since + self.failing.dependency_lag;
        let may_be_down = |dependency: &&ArcStr| {
            let health = sample.health_of(dependency);
            health.in_service() > health.failing()
                && sample.last_pass_of(dependency) < Some(cleared_from)
        };
        let declared = sample
            .declared
            .get(self.service)
            .filter(|_| self.is_unexplained() && self.is_within(LOOK_AROUND));
        declared.into_iter().flatten().filter(may_be_down).cloned().collect()
    }

    fn dependents(&self) -> Vec<ArcStr> {
        let Outlook { sample, serving_dependents, .. } = self.outlook;
        let has_just_gone_down = self.health.serving() == 0 && self.is_within(SCHEDULED_PROBE);
        let exposed = serving_dependents.get(self.service).filter(|_| has_just_gone_down);
        let is_unprobed =
            |dependent: &&ArcStr| sample.last_pass_of(dependent) < Some(self.failing.latest);
        exposed
            .into_iter()
            .flatten()
            .copied()
            .filter(is_unprobed)
            .take(MAX_DEPENDENTS)
            .cloned()
            .collect()
    }

    fn has_unprobed_place(&self) -> bool {
        let surroundings = &self.outlook.sample.surroundings;
        let mut places = self.failing.places().filter(|place| !place.is_everywhere());
        places.any(|place| surroundings.is_unprobed(place, self.failing.suspects_since))
    }

    fn open_places(&self) -> Vec<OpenPlace<'a>> {
        let Outlook { sample, now, .. } = *self.outlook;
        let since = self.failing.suspects_since;
        // A check that is renamed begins to fail anew, and so do those of its neighbours, although the service has long failed.
        if !self.is_within(SCHEDULED_PROBE) && has_passed(since, SCHEDULED_PROBE, now) {
            return Vec::new();
        }
        // A ticket is not worth probes of unrelated targets.
        let places =
            self.failing.places().filter(|place| self.health.pages() || !place.is_everywhere());
        let open = |place| {
            let neighbours = sample.surroundings.awaited(place, since, now)?.cloned().collect();
            Some(OpenPlace { place, neighbours })
        };
        places.filter_map(open).collect()
    }
}
