//! What a receiver needs to know of a service, gathered from the incidents after each sample.

use std::collections::{BTreeMap, HashMap};

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    awaited::Awaited,
    fact::Fact,
    firing::Firing,
    pages::Tick,
    record::{Incident, Member},
    roots::Roots,
    sample::{Failing, Newcomer, Sample},
    why::in_words,
};
use crate::{
    alarm::Excuses,
    page::{
        Hold, Page,
        timing::{PROBE, RELAPSE, TOGETHER, has_passed},
    },
    service::{Condition, Counts, Health},
};

/// Most statements of one service's cause.
const MAX_FACTS: usize = 4;

/// The services of which there is something to say. One that has no recent incident, no starting instance and no
/// undecided check is left out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceStates(BTreeMap<ArcStr, ServiceState>);

/// A service at one moment. [`alarm`](crate::alarm) says from this what is told.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a service")]
pub struct ServiceState {
    /// Present while it fails. A page outlasts that, and a failure need not page.
    pub failure: Option<ServiceFailure>,
    pub page: Page,
    /// Empty unless the page is open or closing.
    pub firing: Firing,
    /// The targets of each check that the page names, by the id of the check.
    pub targets: BTreeMap<ArcStr, Counts>,
    /// Whether the page of a dependency stands for it, or is about to.
    pub is_covered: bool,
    pub is_in_maintenance: bool,
    /// When the outage behind its last page ended.
    pub recovered: Option<Millis>,
    /// Whether its page fires, and a recovery before has not lasted.
    pub is_recovery_in_doubt: bool,
    /// Since when it has new instances whose failures do not count yet.
    pub starting_since: Option<Millis>,
    /// Whether its probes fail now and then.
    pub has_suspected_errors: bool,
    /// Whether they also have among the latest results. Errors at one of several instances often pause for longer.
    pub has_recent_errors: bool,
    /// A check whose further results will show whether it has intermittent errors, or still has them.
    pub undecided_check: Option<ArcStr>,
    /// Whether further results will show that it has caused the errors of a dependent, or has not.
    pub is_under_suspicion: bool,
    /// Present if it pages although a scrape may find it well: it has intermittent errors, or is in a crash loop.
    pub intermittent: Option<Outline>,
}

/// How a service fails at present.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceFailure {
    pub outline: Outline,
    /// The whole cause, with what targets have written about their components.
    pub cause: String,
    pub health: Health,
    /// See [`Health::is_down`].
    pub is_down: bool,
    /// The parts that fail, such as nodes, if they are those of a single instance.
    pub parts: Vec<ArcStr>,
    /// The service at the end of its chain of dependencies, whose notification stands for it.
    pub follows: Option<ArcStr>,
    pub excuses: Excuses,
    pub awaited: Awaited,
    /// Whether its cause and its extent are known as well as they will be, and so is whether it pages. The first message
    /// about a ticket waits for that.
    pub is_settled: bool,
    /// Present while it counts against the service's availability.
    pub loss: Option<Loss>,
    /// See [`Member::cause_in_short`].
    pub short_cause: String,
    /// When its incident began.
    pub incident_began: Millis,
}

/// What an outage costs a service of its availability: the share that fails while its verdict pages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Loss {
    pub percent: u8,
    /// When that share began to fail, which is before it was known.
    pub since: Millis,
}

/// A failure in short.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outline {
    /// The id of its incident.
    pub incident: String,
    pub since: Millis,
    /// The cause without what targets have written, which may differ at every probe.
    pub brief: String,
}

impl ServiceStates {
    pub(super) fn new(incidents: &[Incident], tick: &Tick<'_>) -> Self {
        let mut all = Self::default();
        for Newcomer { service, since } in tick.sample.starting.values() {
            let earliest = all.entry(service).starting_since.get_or_insert(*since);
            *earliest = (*earliest).min(*since);
        }
        for (service, check) in &tick.sample.undecided {
            all.entry(service).undecided_check = Some(check.clone());
            // Its dependencies are measured at the same time, so that its page need not wait for that.
            // A meter that gets no more results, as in maintenance, goes on wanting them.
            let last_failure = tick.sample.last_failure_of(service);
            if tick.sample.suspected.contains_key(service)
                && last_failure.is_some_and(|at| !has_passed(at, TOGETHER, tick.now))
                && tick.sample.errors_of(service).is_none()
            {
                all.suspect_upstream_of(service, tick.sample);
            }
        }
        for incident in incidents {
            all.add_pages(incident, tick.sample);
            if incident.ended.is_none() {
                all.add_failures(incident, tick);
            }
        }
        all
    }

    pub fn get(&self, service: &str) -> Option<&ServiceState> {
        self.0.get(service)
    }

    /// How a service fails, if it does.
    pub fn failure(&self, service: &str) -> Option<&ServiceFailure> {
        self.get(service)?.failure.as_ref()
    }

    /// All of them, in the order of their names.
    pub fn all(&self) -> impl Iterator<Item = (&ArcStr, &ServiceState)> + Clone {
        self.0.iter()
    }

    /// The failures, in the order of their services' names.
    pub fn failures(&self) -> impl Iterator<Item = (&ArcStr, &ServiceFailure)> + Clone {
        self.all().filter_map(|(name, state)| Some((name, state.failure.as_ref()?)))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn entry(&mut self, service: &ArcStr) -> &mut ServiceState {
        self.0.entry(service.clone()).or_default()
    }

    fn suspect_upstream_of(&mut self, service: &str, sample: &Sample) {
        let upstream = sample.upstream_of(service).into_iter();
        for dependency in upstream.filter(|dependency| !sample.pages(dependency)) {
            self.entry(dependency).is_under_suspicion = true;
        }
    }

    /// A service that has left one incident for another is a member of both, so this adds to what it has.
    fn add_pages(&mut self, incident: &Incident, sample: &Sample) {
        let mut roots = Roots::new(incident, sample);
        for (name, member) in &incident.services {
            let state = self.entry(name);
            let tracker = &member.tracker;
            let health = sample.health_of(name);
            let root = roots.of(name);
            // A page that was merged into that of a dependency ends with it, unless its service is still down.
            let closed_with_root = root
                .and_then(|root| incident.closed_outage_of(root))
                .filter(|_| health.errors().is_some() || !health.pages());
            let is_cut_short = closed_with_root.is_some() && tracker.page().is_firing();
            let page = if is_cut_short { Page::Quiet } else { tracker.page() };
            if page > state.page {
                state.set_page(page, member, sample.failing.get(name));
            }
            // While it fails, only the incident in which it does so counts.
            if member.ended.is_none() || !sample.is_failing(name) {
                state.is_covered = incident.is_covered_by(root, sample);
            }
            state.is_in_maintenance = health.verdict().condition == Condition::Maintenance;
            state.recovered = state.recovered.max(tracker.recovered()).max(closed_with_root);
            state.is_recovery_in_doubt |= tracker.is_recovery_in_doubt();
            let suspected = sample.suspected.get(name);
            state.has_suspected_errors = suspected.is_some();
            state.has_recent_errors = suspected.is_some_and(|errors| errors.is_recent);
            // A dependent only repeats the crash loop of its dependency.
            let is_crash_loop = tracker.is_crash_loop() && member.dependency.is_none();
            if page.is_firing() && (member.errors.is_some() || is_crash_loop) {
                let facts: Vec<_> = member.facts(name).collect();
                state.intermittent = Some(Outline::new(incident, member, &facts));
            }
        }
    }

    fn add_failures(&mut self, incident: &Incident, tick: &Tick<'_>) {
        let Tick { sample, now, is_warming_up, .. } = *tick;
        let mut roots = Roots::new(incident, sample);
        let mut as_dependency: HashMap<_, _> = incident.dependencies().collect();
        let place = incident.place();
        for (name, member) in &incident.services {
            let Some(prospect) = tick.outlook.of(name, member) else { continue };
            let failing = prospect.failing();
            // What explains most comes first: a common cause, a dependency, and then what its own probes have found.
            let shared = place.clone().or_else(|| member.place());
            let dependency = incident.dependency_of(name).or_else(|| as_dependency.remove(name));
            let facts = shared.into_iter().chain(dependency).chain(member.facts(name));
            let facts: Vec<_> = facts.take(MAX_FACTS).collect();

            let follows = roots.of(name).cloned();
            let excuses = Excuses {
                is_muted: failing.is_muted(),
                is_left_to_hub: failing.count > 0 && failing.left_to_hub == failing.count,
                is_delayed: member.is_delayed(failing, now),
                is_unconfirmed: is_warming_up && failing.is_unconfirmed(),
                is_in_grace: follows.as_ref().is_some_and(|root| !sample.is_failing(root)),
            };
            if member.tracker.hold() == Some(Hold::LookingAround) && prospect.doubts_dependency() {
                self.suspect_upstream_of(name, sample);
            }
            let awaited = prospect.awaited();
            let is_settled = !member.tracker.hold().is_some_and(Hold::is_brief)
                && awaited.dependencies.is_empty()
                && !prospect.is_extent_open()
                && !prospect.is_being_measured()
                && !prospect.awaits_next_probe();
            let health = sample.health_of(name);
            self.entry(name).failure = Some(ServiceFailure {
                outline: Outline::new(incident, member, &facts),
                cause: sentences(facts.iter().map(|fact| fact.text.as_str())),
                health,
                is_down: health.is_down(),
                parts: failing.parts.clone(),
                follows,
                excuses,
                awaited,
                is_settled,
                loss: member.loss(name, failing, sample),
                short_cause: member.cause_in_short(),
                incident_began: incident.began,
            });
        }
    }
}

impl FromIterator<(ArcStr, ServiceState)> for ServiceStates {
    fn from_iter<I: IntoIterator<Item = (ArcStr, ServiceState)>>(states: I) -> Self {
        Self(states.into_iter().collect())
    }
}

impl ServiceState {
    fn set_page(&mut self, page: Page, member: &Member, failing: Option<&Failing>) {
        self.page = page;
        self.firing = member.firing.clone().unwrap_or_default();
        let targets = |check: &ArcStr| Some(failing?.checks.get(check)?.counts);
        let checks = self.firing.checks.iter();
        self.targets =
            checks.map(|check| (check.clone(), targets(check).unwrap_or_default())).collect();
    }
}

impl Outline {
    fn new(incident: &Incident, member: &Member, facts: &[Fact]) -> Self {
        let brief = sentences(facts.iter().map(Fact::brief));
        Self { incident: incident.id.clone(), since: member.since, brief }
    }
}

impl Incident {
    /// When a service recovered whose page has closed since.
    fn closed_outage_of(&self, service: &str) -> Option<Millis> {
        let Member { tracker, ended, .. } = self.services.get(service)?;
        tracker.recovered().filter(|_| ended.is_some() && !tracker.page().is_firing())
    }

    /// Whether the page of a `root` stands for those of its dependents. A ticket cannot.
    pub(super) fn is_covered_by(&self, root: Option<&ArcStr>, sample: &Sample) -> bool {
        root.is_some_and(|root| {
            let is_quiet = |member: &Member| member.tracker.page() == Page::Quiet;
            !(sample.is_failing(root) && self.services.get(root).is_some_and(is_quiet))
        })
    }
}

impl Member {
    /// What its failure costs the service; `None` for a ticket.
    fn loss(&self, service: &str, failing: &Failing, sample: &Sample) -> Option<Loss> {
        let health = sample.health_of(service);
        // In a rolling restart, the verdict pages until the instances that are back have been probed.
        let is_in_doubt = matches!(self.tracker.hold(), Some(Hold::Verifying | Hold::Delayed));
        if !health.is_down() && (is_in_doubt || !sample.pages(service)) {
            return None;
        }
        let pages_since = self.tracker.verdict_began().unwrap_or(self.since);
        let since = match &failing.errors {
            // Errors take minutes to be found. Any that are older have only been a ticket.
            Some(errors) => errors.since.max(pages_since - RELAPSE),
            None if failing.latest + PROBE >= pages_since => {
                failing.latest_onset.unwrap_or(pages_since)
            }
            // No failure has tipped the verdict, but the removal of an instance that served, for example.
            None => pages_since,
        };
        Some(Loss { percent: health.failing_percent(), since })
    }

    /// A ticket waits for one instance to fail for the whole delay, so that a rolling restart gives none. It also waits
    /// with a page that is delayed, which it would otherwise give away.
    fn is_delayed(&self, failing: &Failing, now: Millis) -> bool {
        let since = failing.first.since;
        let seen = failing.last_seen(now).unwrap_or(now).max(since);
        matches!(self.tracker.hold(), Some(Hold::Delayed | Hold::Dependency))
            || (self.tracker.page() != Page::Open && !has_passed(since, self.delay, seen))
    }
}

fn sentences<'a>(facts: impl Iterator<Item = &'a str>) -> String {
    facts.map(in_words).collect::<Vec<_>>().join(". ")
}
