//! The first pass over a population: it counts each instance for its service, and collects the failures.
//!
//! Most instances count at once. The parts of one instance, and new instances that fail, wait for the end of the pass,
//! since how they count depends on others.

use std::{
    cmp,
    collections::{BTreeMap, BTreeSet, HashMap},
    mem,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;

use rollcall_judge::{
    incident::{
        Millis, Sample, dependencies,
        sample::{Failure, Metered, Newcomer},
    },
    service::{Counts, State},
};
use rollcall_model::{compact::Pairs, duration::Period};

use super::{Context, MAX_NOTIFY_AFTER, NOTIFY_AFTER, Sampler, Snapshot, attributes};
use crate::{
    checks::{NODE_INSTANCE, discovered},
    mutes::Selector,
    profiles::{Profile, Profiles},
    services::{
        Sampled,
        newcomers::Sighting,
        population::{Handover, Population, Subject},
    },
};

/// A sample that is being taken.
pub(super) struct Pass<'a> {
    context: Context<'a>,
    before: &'a Sampler,
    /// The services that failed in the last sample, each with whether it paged.
    failing: HashMap<&'a str, bool>,
    /// Whether the instances were there before the daemon first ran, and so are not new.
    is_initial: bool,
    after: Sampler,
    services: Sampled,
    sample: Sample,
    profiles: Profiles,
    last_profiled: Profiled,
    /// The new instances that fail. How they count depends on the others.
    newcomers: Vec<Contribution>,
    /// The instances that consist of parts, as far as these have been seen.
    wholes: BTreeMap<Whole, Contribution>,
    errors: BTreeMap<ArcStr, Metered>,
}

/// The result of a [`Pass`].
pub(super) struct Counted {
    /// The sample in it still lacks the labels, and the comparison with the instances that pass.
    pub(super) snapshot: Snapshot,
    /// The roster and the misconfigured services, for the next sample.
    pub(super) after: Sampler,
    /// The instances that consist of parts, and serve.
    pub(super) serving_wholes: BTreeSet<Whole>,
}

/// An instance that consists of parts, such as the ports of a host.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Whole {
    pub(super) service: ArcStr,
    /// See [`Part::whole`](crate::checks::Part::whole).
    pub(super) key: u64,
}

/// What an instance adds to the verdict on its service.
struct Contribution {
    key: u64,
    service: ArcStr,
    state: State,
    public: State,
    is_new: bool,
    /// Present if it is critical.
    failure: Option<Failure>,
}

/// The last instance that had a profile. The next mostly has the same service and metadata, and then adds nothing.
#[derive(Default)]
struct Profiled {
    service: ArcStr,
    meta: Pairs,
}

impl<'a> Pass<'a> {
    /// Counts all instances. `before` is what the last sample has left.
    pub(super) fn run(
        population: &dyn Population,
        context: Context<'a>,
        before: &'a Sampler,
    ) -> Counted {
        let mut pass = Self {
            context,
            before,
            failing: context.history.failing(),
            is_initial: before.awaits_initial_instances(context.now) && population.is_first_run(),
            after: Sampler::default(),
            services: Sampled::default(),
            sample: Sample::default(),
            profiles: Profiles::new(),
            last_profiled: Profiled::default(),
            newcomers: Vec::new(),
            wholes: BTreeMap::new(),
            errors: BTreeMap::new(),
        };
        // Asked first: the instances of a source are there before it counts as read.
        pass.sample.is_incomplete = population.is_incomplete();
        pass.sample.delay = millis(context.notify_after);
        for errors in population.errors(&context.history.errors(context.now)) {
            let entry = pass.errors.entry(errors.service.clone());
            // It is muted until an instance is seen that is not.
            entry.or_insert(Metered { checks: Vec::new(), is_muted: true }).checks.push(errors);
        }
        population.each_stated(&mut |subject, handover| pass.add_stated(subject, handover));
        population.each(&mut |subject| pass.add(subject));
        // A whole may be a newcomer, and errors are judged by the final counts.
        let serving_wholes = pass.add_wholes();
        pass.add_newcomers();
        pass.add_errors();
        let Self { after, services, sample, profiles, .. } = pass;
        Counted { snapshot: Snapshot { services, sample, profiles }, after, serving_wholes }
    }

    fn add(&mut self, subject: &dyn Subject) {
        let service = subject.service();
        let mut state = subject.state(true);
        let key = subject.key();
        let windows = self.context.windows;
        self.add_metadata(&service, subject);
        if let Some(errors) = self.errors.get_mut(&service)
            && state != State::Maintenance
            && !is_selected(&windows.all, &service, subject)
        {
            errors.is_muted = false;
        }
        let is_announced = is_selected(&windows.announced, &service, subject);
        let public = if is_announced { State::Maintenance } else { subject.state(false) };
        let counted = self.services.entry(service.clone()).or_default();
        counted.is_out_of_sight |= subject.is_out_of_sight();
        let is_new = self.add_to_roster(Sighting { key, service: &service, state }, subject);
        let part = subject.part();
        let mut failure = None;
        if state == State::Critical {
            if subject.follows_node() {
                self.sample.declare(&service, NODE_INSTANCE);
            }
            failure = subject.failure().map(|failure| Failure {
                is_muted: is_selected(&windows.all, &service, subject),
                attributes: attributes(subject),
                parts: part.iter().map(|part| part.name.clone()).collect(),
                ..failure
            });
            // The instance has ceased to fail since its state was read.
            if failure.is_none() {
                state = State::Pending;
            }
        }
        let contribution = Contribution { key, service, state, public, is_new, failure };
        match part {
            Some(part) => self.add_part(part.whole, contribution),
            None => self.add_contribution(contribution),
        }
    }

    /// Returns whether the instance is new.
    fn add_to_roster(&mut self, sighting: Sighting<'_>, subject: &dyn Subject) -> bool {
        let Context { history, now, .. } = self.context;
        let before = self.before;
        let first_seen = || {
            // The incidents keep the start of a newcomer that fails, so it outlasts a restart of the daemon.
            if let Some(since) = history.starting_since(sighting.key) {
                return Some(since);
            }
            if self.is_initial || subject.is_initial() {
                return None;
            }
            let outage_pages = self.failing.get(sighting.service.as_str()).copied();
            is_new(subject, before.is_roster_complete, outage_pages).then_some(now)
        };
        self.after.roster.add(sighting, &before.roster, first_seen)
    }

    fn add_part(&mut self, whole: u64, part: Contribution) {
        let whole = Whole { service: part.service.clone(), key: whole };
        let merged = match self.wholes.remove(&whole) {
            Some(earlier_parts) => earlier_parts.with(part),
            None => part,
        };
        self.wholes.insert(whole, merged);
    }

    fn add_contribution(&mut self, contribution: Contribution) {
        if contribution.is_new && contribution.failure.is_some() {
            self.newcomers.push(contribution);
            return;
        }
        let Contribution { service, state, public, failure, .. } = contribution;
        if let Some(failure) = failure {
            self.sample.fail(&service, failure);
        }
        self.count(&service, state, public);
    }

    /// Counts each whole as one instance. Returns the wholes that serve.
    fn add_wholes(&mut self) -> BTreeSet<Whole> {
        let mut serving = BTreeSet::new();
        for (whole, contribution) in mem::take(&mut self.wholes) {
            if matches!(contribution.state, State::Passing | State::Warning) {
                serving.insert(whole);
            }
            self.add_contribution(contribution);
        }
        serving
    }

    /// Adds an instance that brings the verdict on its service.
    fn add_stated(&mut self, subject: &dyn Subject, handover: Option<Handover<'_>>) {
        let name = subject.service();
        let Context { windows, now, .. } = self.context;
        self.add_metadata(&name, subject);
        let is_in_maintenance = subject.state(true) == State::Maintenance;
        let service = self.services.entry(name.clone()).or_default();
        if is_in_maintenance {
            self.count(&name, State::Maintenance, State::Maintenance);
            return;
        }
        let Some(Handover { verdict, shown, follows }) = handover else {
            self.count(&name, State::Pending, State::Pending);
            return;
        };
        for backend in follows {
            self.sample.declare(&name, backend);
        }
        let is_announced = is_selected(&windows.announced, &name, subject);
        service.health = shown;
        service.public = if is_announced { Counts::of(State::Maintenance).into() } else { shown };
        self.sample.state(&name, verdict, is_selected(&windows.all, &name, subject), now);
    }

    /// Adds what an instance declares about its service.
    fn add_metadata(&mut self, service: &ArcStr, subject: &dyn Subject) {
        if let Some(list) = subject.meta().get(dependencies::KEY) {
            self.sample.declare(service, list);
        }
        match subject.meta().get(NOTIFY_AFTER).map(|text| text.parse().map(Period::get)) {
            Some(Ok(delay)) if delay <= MAX_NOTIFY_AFTER => {
                self.sample.delay(service, millis(delay));
            }
            Some(_) => {
                self.after.misconfigured.insert(service.clone());
            }
            None => {}
        }
        self.add_profile(service, subject.meta());
    }

    fn add_profile(&mut self, service: &ArcStr, meta: &Pairs) {
        if self.last_profiled.service == *service && self.last_profiled.meta == *meta {
            return;
        }
        let own = Profile::of(meta, self.context.label_keys);
        if own.is_empty() {
            return;
        }
        let merged = self.profiles.get(service).map(|known| known.merged(&own)).unwrap_or(own);
        self.profiles.insert(service.clone(), Arc::new(merged));
        self.last_profiled = Profiled { service: service.clone(), meta: meta.clone() };
    }

    fn count(&mut self, service: &ArcStr, state: State, public: State) {
        self.sample.count(service, state);
        if let Some(service) = self.services.get_mut(service) {
            service.health.count(state);
            service.public.count(public);
        }
    }

    /// Counts each new instance that fails: as starting while it has time for that, and else as failing.
    fn add_newcomers(&mut self) {
        self.after.roster.complete(&self.before.roster, self.context.now);
        for newcomer in mem::take(&mut self.newcomers) {
            let others_serve = self.services[&newcomer.service].health.counts().may_serve() > 0;
            let Some(since) = self.after.roster.starting_since(newcomer.key, others_serve) else {
                self.add_contribution(Contribution { is_new: false, ..newcomer });
                continue;
            };
            let Contribution { key, service, public, .. } = newcomer;
            let public = if public == State::Critical { State::Starting } else { public };
            self.count(&service, State::Starting, public);
            self.sample.starting.insert(key, Newcomer { service, since });
        }
    }

    fn add_errors(&mut self) {
        self.sample.add_errors(self.errors.iter());
        for name in self.errors.keys() {
            if let Some(share) = self.sample.share_of(name)
                && let Some(service) = self.services.get_mut(name)
            {
                service.health = service.health.with_errors(share);
                // In an announced window nothing serves for the public, which is told of maintenance instead.
                if service.public.serving() > 0 {
                    service.public = service.public.with_errors(share);
                }
            }
        }
    }
}

impl Contribution {
    /// Merges two parts of one instance. The worse stands for both.
    fn with(self, other: Self) -> Self {
        // Of two parts in the same state the established one wins, so that a new part does not excuse its failure.
        let rank = |part: &Self| (part.state.as_part(), !part.is_new);
        let (worse, better) =
            if rank(&other) > rank(&self) { (other, self) } else { (self, other) };
        Self {
            public: cmp::max_by_key(worse.public, better.public, |state| state.as_part()),
            failure: worse.failure.into_iter().chain(better.failure).reduce(Failure::with),
            ..worse
        }
    }
}

/// Whether one of these windows selects an instance of `service`.
fn is_selected(windows: &[Selector], service: &str, subject: &dyn Subject) -> bool {
    windows.iter().any(|window| window.covers(service, || subject.tags()))
}

/// Whether an instance that the last sample lacks is new. `outage_pages` is present if its service failed in that
/// sample.
fn is_new(subject: &dyn Subject, was_roster_complete: bool, outage_pages: Option<bool>) -> bool {
    // Kubernetes says itself which pods are starting.
    if discovered::source(subject.meta()).is_some_and(|source| source.starts_with("kubernetes-")) {
        return false;
    }
    // No outage may end because its instances are replaced, or their checks renamed during a restart.
    if outage_pages.is_some_and(|pages| pages || !was_roster_complete) {
        return false;
    }
    subject.has_passed().map_or(was_roster_complete, |has_passed| !has_passed)
}

pub(super) fn millis(time: Duration) -> Millis {
    Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX)
}
