//! Takes a sample of a population: the counts of all services, and the failures for incidents.

use std::{
    cmp,
    collections::{BTreeMap, BTreeSet, HashMap},
    mem,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use tracing::warn;

use rollcall_judge::{
    error_rate::Errors,
    incident::{
        History, Millis, Sample, dependencies,
        sample::{self, Failure},
    },
    service::{Counts, State},
};
use rollcall_model::{compact::Pairs, duration::Period};

use super::{
    Sampled,
    newcomers::Roster,
    population::{Handover, Population, Subject},
};
use crate::{
    checks::{NODE_INSTANCE, discovered},
    mutes::{Selector, Windows},
    profiles::{LabelKeys, Profile, Profiles},
};

/// The metadata key that says how long an outage must last before people are told.
pub const NOTIFY_AFTER: &str = "notify_after";

/// The longest such time.
pub const MAX_NOTIFY_AFTER: Duration = Duration::from_secs(86_400);

/// The metadata keys that may name an instance's node, and its zone. The first one present is used.
const NODE: [&str; 2] = [discovered::NODE, "consul_node"];
const ZONE: [&str; 2] = ["zone", "availability_zone"];

/// What one sample passes on to the next.
#[derive(Debug, Default)]
pub(super) struct Sampler {
    roster: Roster,
    /// Whether the roster had all instances, so that any other is new.
    is_whole: bool,
    first_sampled: Option<Millis>,
    /// The services with a [`NOTIFY_AFTER`] that cannot be used.
    misconfigured: BTreeSet<ArcStr>,
}

/// What a sample is taken with.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setting<'a> {
    pub(super) windows: &'a Windows,
    /// The incidents after the last sample.
    pub(super) history: &'a History,
    pub(super) notify_after: Duration,
    pub(super) label_keys: &'a LabelKeys,
    pub(super) now: Millis,
}

/// A sample that is being taken.
struct Pass<'a> {
    setting: Setting<'a>,
    before: &'a Sampler,
    /// The services that failed in the last sample, each with whether it paged.
    failing: HashMap<&'a str, bool>,
    /// Whether it has what was there before the daemon first ran, and so is not new.
    is_initial: bool,
    after: Sampler,
    services: Sampled,
    sample: Sample,
    profiles: Profiles,
    /// The service and the metadata of the last instance with a profile. The next mostly has the same.
    last_profiled: (ArcStr, Pairs),
    /// The new instances that fail. How they count depends on the others.
    newcomers: Vec<Contribution>,
    /// The instances that consist of parts, by their service and whole, as far as these have been seen.
    wholes: Wholes,
    /// By service, with whether a window mutes all its instances.
    errors: BTreeMap<ArcStr, (Vec<Errors>, bool)>,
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

type Wholes = BTreeMap<(ArcStr, u64), Contribution>;

impl Contribution {
    /// That of two parts of one instance.
    fn with(self, other: Self) -> Self {
        let rank = |it: &Self| (it.state.as_part(), !it.is_new);
        let (worse, better) =
            if rank(&other) > rank(&self) { (other, self) } else { (self, other) };
        Self {
            public: cmp::max_by_key(worse.public, better.public, |it| it.as_part()),
            failure: worse.failure.into_iter().chain(better.failure).reduce(Failure::with),
            ..worse
        }
    }
}

impl Sampler {
    pub(super) fn take(
        &mut self,
        population: &dyn Population,
        setting: Setting<'_>,
    ) -> (Sampled, Sample, Profiles) {
        population.begin_sample();
        let mut pass = Pass {
            setting,
            before: self,
            failing: setting.history.failing(),
            is_initial: self.first_sampled.is_none() && population.is_first_run(),
            after: Self::default(),
            services: Sampled::default(),
            sample: Sample::default(),
            profiles: Profiles::new(),
            last_profiled: Default::default(),
            newcomers: Vec::new(),
            wholes: Wholes::new(),
            errors: BTreeMap::new(),
        };
        // Asked first: the instances of a source are there before it counts as read.
        pass.sample.is_incomplete = population.is_incomplete();
        pass.sample.delay = millis(setting.notify_after);
        for errors in population.errors(&setting.history.errors(setting.now)) {
            pass.errors.entry(errors.service.clone()).or_insert((Vec::new(), true)).0.push(errors);
        }
        population.each_stated(&mut |subject, handover| pass.add_stated(subject, handover));
        population.each(&mut |subject| pass.add(subject));
        let mut serving = pass.add_wholes();
        pass.add_newcomers();
        pass.add_errors();
        let Pass { after, services, mut sample, profiles, .. } = pass;
        let failing = profiles.iter().filter(|(name, _)| sample.is_failing(name));
        sample.labels = failing.map(|(name, it)| (name.clone(), it.labels.clone())).collect();
        for service in after.misconfigured.difference(&self.misconfigured) {
            warn!(%service, "`{NOTIFY_AFTER}` is ignored: it must be a duration such as `30s`, at most `1d`");
        }
        let is_whole = !after.roster.is_empty() && !population.is_stale();
        sample.surroundings.started = self.first_sampled.unwrap_or(setting.now).min(setting.now);
        *self = Self { is_whole, first_sampled: Some(sample.surroundings.started), ..after };
        if !sample.surroundings.is_empty() {
            population
                .each_probed(&mut |subject| surround(&mut sample, subject, subject.state(true)));
        }
        population.exchange(&mut sample);
        if sample.has_failures() {
            population.each(&mut |subject| {
                let state = subject.state(true);
                count_checks(&mut sample, subject, state);
                compare(&mut sample, (subject, state), &mut serving);
                surround(&mut sample, subject, state);
            });
        }
        (services, sample, profiles)
    }
}

impl Pass<'_> {
    fn add(&mut self, subject: &dyn Subject) {
        let (name, mut state, key) = (subject.service(), subject.state(true), subject.key());
        let Setting { windows, history, now, .. } = self.setting;
        let is_in = |all: &[Selector]| all.iter().any(|it| it.covers(&name, || subject.tags()));
        self.add_settings(&name, subject);
        if let Some((_, is_muted)) = self.errors.get_mut(&name) {
            *is_muted &= state == State::Maintenance || is_in(&windows.all);
        }
        let public =
            if is_in(&windows.announced) { State::Maintenance } else { subject.state(false) };
        self.services.entry(name.clone()).or_default().is_out_of_sight |= subject.is_out_of_sight();
        let (before, failing) = (self.before, self.failing.get(name.as_str()).copied());
        let first_seen = || {
            history.starting_since(key).or_else(|| {
                let is_initial = self.is_initial || subject.is_initial();
                (!is_initial && is_new(subject, before.is_whole, failing)).then_some(now)
            })
        };
        let is_new = self.after.roster.add((key, &name, state), &before.roster, first_seen);
        let (part, mut failure) = (subject.part(), None);
        if state == State::Critical {
            if subject.follows_node() {
                self.sample.declare(&name, NODE_INSTANCE);
            }
            failure = subject.failure().map(|failure| Failure {
                is_muted: is_in(&windows.all),
                attributes: attributes(subject),
                parts: part.iter().map(|it| it.name.clone()).collect(),
                ..failure
            });
            if failure.is_none() {
                state = State::Pending;
            }
        }
        let own = Contribution { key, service: name, state, public, is_new, failure };
        let Some(part) = part else { return self.add_contribution(own) };
        let whole = (own.service.clone(), part.whole);
        let both = self.wholes.remove(&whole).into_iter().chain([own]);
        self.wholes.extend(both.reduce(Contribution::with).map(|it| (whole, it)));
    }

    fn add_contribution(&mut self, own: Contribution) {
        if own.is_new && own.failure.is_some() {
            return self.newcomers.push(own);
        }
        if let Some(failure) = own.failure {
            self.sample.fail(&own.service, failure);
        }
        self.count(&own.service, own.state, own.public);
    }

    /// Returns those that serve.
    fn add_wholes(&mut self) -> BTreeSet<(ArcStr, u64)> {
        let mut serving = BTreeSet::new();
        for (whole, own) in mem::take(&mut self.wholes) {
            serving.extend(matches!(own.state, State::Passing | State::Warning).then_some(whole));
            self.add_contribution(own);
        }
        serving
    }

    /// Adds an instance that brings the verdict on its service.
    fn add_stated(&mut self, subject: &dyn Subject, handover: Option<Handover<'_>>) {
        let (name, Setting { windows, now, .. }) = (subject.service(), self.setting);
        let is_in = |all: &[Selector]| all.iter().any(|it| it.covers(&name, || subject.tags()));
        self.add_settings(&name, subject);
        let is_in_maintenance = subject.state(true) == State::Maintenance;
        let handover = handover.filter(|_| !is_in_maintenance);
        let service = self.services.entry(name.clone()).or_default();
        if let Some(Handover { verdict, shown, follows }) = handover {
            for backend in follows {
                self.sample.declare(&name, backend);
            }
            service.health = shown;
            service.public = if is_in(&windows.announced) {
                Counts::of(State::Maintenance).into()
            } else {
                shown
            };
            self.sample.state(&name, verdict, is_in(&windows.all), now);
        } else {
            let state = if is_in_maintenance { State::Maintenance } else { State::Pending };
            self.count(&name, state, state);
        }
    }

    /// Adds what an instance declares about its service.
    fn add_settings(&mut self, service: &ArcStr, subject: &dyn Subject) {
        if let Some(list) = subject.meta().get(dependencies::KEY) {
            self.sample.declare(service, list);
        }
        match subject.meta().get(NOTIFY_AFTER).map(|text| text.parse().map(Period::get)) {
            Some(Ok(delay)) if delay <= MAX_NOTIFY_AFTER => {
                self.sample.delay(service, millis(delay));
            }
            Some(_) => drop(self.after.misconfigured.insert(service.clone())),
            None => {}
        }
        self.add_profile(service, subject.meta());
    }

    fn add_profile(&mut self, service: &ArcStr, meta: &Pairs) {
        if self.last_profiled.0 == *service && self.last_profiled.1 == *meta {
            return;
        }
        let own = Profile::of(meta, self.setting.label_keys);
        if !own.is_empty() {
            let all = self.profiles.get(service).map(|known| known.merged(&own)).unwrap_or(own);
            self.profiles.insert(service.clone(), Arc::new(all));
            self.last_profiled = (service.clone(), meta.clone());
        }
    }

    fn count(&mut self, service: &ArcStr, state: State, public: State) {
        self.sample.count(service, state);
        if let Some(service) = self.services.get_mut(service) {
            service.health.count(state);
            service.public.count(public);
        }
    }

    fn add_newcomers(&mut self) {
        self.after.roster.complete(&self.before.roster, self.setting.now);
        for mut own in mem::take(&mut self.newcomers) {
            let others_serve = self.services[&own.service].health.counts().may_serve() > 0;
            if let Some(since) = self.after.roster.starting_since(own.key, others_serve) {
                let public =
                    if own.public == State::Critical { State::Starting } else { own.public };
                self.count(&own.service, State::Starting, public);
                self.sample.starting.insert(own.key, (own.service, since));
            } else {
                own.is_new = false;
                self.add_contribution(own);
            }
        }
    }

    fn add_errors(&mut self) {
        for (name, (errors, is_muted)) in &self.errors {
            let percent = self.sample.add_errors(errors, *is_muted, self.setting.now);
            if let Some((percent, service)) = percent.zip(self.services.get_mut(name)) {
                service.health = service.health.with_errors(percent);
                if service.public.serving() > 0 {
                    service.public = service.public.with_errors(percent);
                }
            }
        }
    }
}

/// Whether an instance is new that the last sample lacks. `failing` is whether its service paged, if it failed.
fn is_new(subject: &dyn Subject, was_whole: bool, failing: Option<bool>) -> bool {
    // Kubernetes says itself which pods are starting.
    let is_pod = discovered::source(subject.meta()).is_some_and(|it| it.starts_with("kubernetes-"));
    // No outage may end because its instances are replaced, or their checks renamed during a restart.
    let continues_outage = failing.is_some_and(|pages| pages || !was_whole);
    !is_pod && !continues_outage && subject.has_passed().map_or(was_whole, |has_passed| !has_passed)
}

/// Adds the checks of an instance whose service fails. Parts are no replicas, so one that passes outvotes no other.
fn count_checks(sample: &mut Sample, subject: &dyn Subject, state: State) {
    let service = subject.service();
    if state == State::Maintenance || !sample.is_failing(&service) {
        return;
    }
    let is_replica = subject.part().is_none();
    subject.each_check(&mut |check, state, changed| {
        if is_replica || state == State::Critical {
            sample.count_check(&service, check, state, changed);
        }
    });
}

/// Adds what an instance is like, if it passes. The first part of each of the wholes that are `serving` stands for it.
fn compare(
    sample: &mut Sample,
    (subject, state): (&dyn Subject, State),
    serving: &mut BTreeSet<(ArcStr, u64)>,
) {
    let service = subject.service();
    if matches!(state, State::Passing | State::Warning)
        && subject.part().is_none_or(|it| serving.remove(&(service.clone(), it.whole)))
    {
        sample.compare(
            &service,
            &attributes(subject),
            subject.last_passed().unwrap_or(Millis::MIN),
        );
    }
}

/// Adds what an instance says about its places, if it passes or is about to be judged.
fn surround(sample: &mut Sample, subject: &dyn Subject, state: State) {
    let serves = match state {
        _ if sample.surroundings.is_empty() => return,
        State::Passing | State::Warning => true,
        State::Pending | State::Stale => false,
        // It has failed since the failures were collected.
        State::Critical
            if !sample.is_failing(&subject.service())
                && !sample.starting.contains_key(&subject.key()) =>
        {
            false
        }
        State::Starting | State::Inconclusive | State::Critical | State::Maintenance => return,
    };
    let surroundings = &mut sample.surroundings;
    let places = sample::places(&attributes(subject), subject.places());
    let passed = subject.last_passed().filter(|_| serves);
    if serves {
        surroundings.pass(&places, passed.unwrap_or(Millis::MIN));
    }
    if let Some(neighbour) = subject.as_neighbour() {
        surroundings.offer(&neighbour, &places, passed.is_none() && state != State::Stale);
    }
}

fn attributes(subject: &dyn Subject) -> [Option<ArcStr>; 4] {
    let first = |keys: &[&str]| {
        keys.iter().find_map(|key| subject.meta().get(key).filter(|it| !it.is_empty())).cloned()
    };
    let (host, node) = subject.location();
    [host, first(&NODE).or(node), first(&ZONE), first(&["version"])]
}

fn millis(time: Duration) -> Millis {
    Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX)
}
