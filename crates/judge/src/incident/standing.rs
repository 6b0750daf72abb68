//! How each failing service stands in its incident: what alerts and messages need to know.

use std::collections::{BTreeMap, HashMap};

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    cause::Fact,
    place::Place,
    record::{Incident, Member},
    sample::{Failing, Sample},
    why::in_words,
};
use crate::{
    page::{
        Hold, Page,
        timing::{EXCHANGE, LOOK_AROUND, PROBE, SCHEDULED_PROBE, has_passed},
    },
    service::Counts,
};

/// Most dependents of a service that are waited for.
const MAX_DEPENDENTS: usize = 8;

/// Most statements of one service's cause.
const MAX_FACTS: usize = 4;

/// The services that fail, by name.
pub type FailingServices = BTreeMap<ArcStr, FailingService>;

/// A failing service at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a service")]
pub struct FailingService {
    pub incident: String,
    pub since: Millis,
    pub counts: Counts,
    /// The parts that fail, such as nodes, if they are those of a single instance.
    pub parts: Vec<ArcStr>,
    pub page: Page,
    /// Whether none of it serves, and not merely for a moment of its intermittent errors.
    pub is_down: bool,
    /// Since when its failing instances have to be probed again, and whether those that pass have.
    pub awaits_failing: Option<Millis>,
    pub awaits_passing: bool,
    pub cause: String,
    /// The cause without what targets have written about their components.
    pub brief: String,
    /// The service at the end of its chain of dependencies, whose notification stands for it.
    pub follows: Option<ArcStr>,
    /// Whether a window mutes all its failing instances.
    pub is_muted: bool,
    /// Whether a hub tells people of all its failures.
    pub is_left_to_hub: bool,
    /// Whether it has not failed for long enough to be told.
    pub is_delayed: bool,
    /// Whether it is only known to have failed before a restart.
    pub is_unconfirmed: bool,
    /// Its dependencies that have not passed a probe since it failed, and may yet be found down.
    pub awaited_dependencies: Vec<ArcStr>,
    /// Some of its dependents that have not passed a probe since it went down, and may fail with it.
    pub awaited_dependents: Vec<ArcStr>,
    /// While probes are about to show whether one of its places has failed: the instances that still need one.
    pub awaited_instances: Option<Vec<ArcStr>>,
    /// Whether these, or instances of the same service or place, have yet to show whether they fail.
    pub is_unsettled: bool,
}

pub(super) fn all(
    incidents: &[Incident],
    sample: &Sample,
    now: Millis,
    is_starting: bool,
) -> FailingServices {
    let (mut all, passing) = (FailingServices::new(), passing_dependents(sample));
    for incident in incidents.iter().filter(|incident| incident.ended.is_none()) {
        let (place, mut roots) = (incident.place(), HashMap::new());
        let mut dependents: HashMap<_, _> = incident.dependencies().collect();
        for (name, member) in incident.services.iter().filter(|(_, it)| it.ended.is_none()) {
            let Some(failing) = sample.failing.get(name) else { continue };
            let dependency = incident.dependency_of(name).or_else(|| dependents.remove(name));
            let facts = place.clone().or_else(|| member.place()).into_iter().chain(dependency);
            let facts: Vec<_> = facts.chain(member.facts(name)).take(MAX_FACTS).collect();
            let joined = |part: fn(&Fact) -> &str| {
                facts.iter().map(part).map(in_words).collect::<Vec<_>>().join(". ")
            };

            let counts = sample.counts_of(name);
            let is_recent = is_within(member, SCHEDULED_PROBE, now);
            let exposed = passing.get(name).filter(|_| is_recent && counts.serving() == 0);
            let exposed = exposed.into_iter().flatten().copied();
            let unprobed = exposed.filter(|it| sample.last_pass_of(it) < Some(failing.latest));
            let awaited_dependents: Vec<_> = unprobed.take(MAX_DEPENDENTS).cloned().collect();
            let awaited_instances = awaited_instances(sample, name, member, now);
            let (awaits_failing, has_unprobed) = (
                member.tracker.awaits_probes_since(),
                failing.others.confirmed < failing.others.count,
            );
            // For a page they are probed at once, and a failure is then confirmed.
            let awaits_passing =
                has_unprobed && counts.pages() && !has_passed(failing.latest, 2 * PROBE, now);
            let standing = FailingService {
                incident: incident.id.clone(),
                since: member.since,
                parts: failing.parts.clone(),
                is_delayed: is_delayed(member, failing, now),
                counts,
                page: member.tracker.page(),
                is_down: member.is_down(counts),
                awaits_failing,
                awaits_passing,
                cause: joined(|fact| &fact.text),
                brief: joined(Fact::brief),
                follows: root_of(incident, sample, name, &mut roots).cloned(),
                is_muted: is_muted(sample, name),
                is_left_to_hub: failing.count > 0 && failing.left_to_hub == failing.count,
                is_unconfirmed: is_starting && failing.is_unconfirmed(),
                awaited_dependencies: awaited_dependencies(sample, name, member, now),
                is_unsettled: awaits_failing.is_some()
                    || awaits_passing
                    || awaits_trace(failing, member, now)
                    || awaited_instances.is_some()
                    || awaits_pods(member, failing, counts, now)
                    || (is_recent
                        && (counts.without_result() > 0
                            || !awaited_dependents.is_empty()
                            || (has_unprobed && !counts.pages())
                            || has_unprobed_place(sample, failing))),
                awaited_dependents,
                awaited_instances,
            };
            all.insert(name.clone(), standing);
        }
    }
    all
}

/// For each failing service, those that depend on it and have an instance that passes.
fn passing_dependents(sample: &Sample) -> HashMap<&ArcStr, Vec<&ArcStr>> {
    let mut all = HashMap::<_, Vec<_>>::new();
    for (service, own) in
        sample.declared.iter().filter(|(it, _)| sample.counts_of(it).serving() > 0)
    {
        for dependency in own.iter().filter(|it| sample.failing.contains_key(*it)) {
            all.entry(dependency).or_default().push(service);
        }
    }
    all
}

const fn is_within(member: &Member, wait: Millis, now: Millis) -> bool {
    !has_passed(member.since, wait, now)
}

/// Whether kubelet may yet report the pods that still serve. It probes each on its own schedule.
fn awaits_pods(member: &Member, failing: &Failing, counts: Counts, now: Millis) -> bool {
    let is_partial = failing.judged.is_some() && counts.pages() && counts.serving() > 0;
    is_partial && is_within(member, PROBE, now)
}

/// A warning waits for one instance to fail for the whole delay, so that a rolling restart gives none.
fn is_delayed(member: &Member, failing: &Failing, now: Millis) -> bool {
    matches!(member.tracker.hold(), Some(Hold::Delayed | Hold::Dependency))
        || (member.tracker.page() != Page::Open && !has_passed(failing.first.0, member.delay, now))
}

fn is_muted(sample: &Sample, service: &str) -> bool {
    sample.failing.get(service).is_some_and(Failing::is_muted)
}

/// The end of the chain that a service follows, which stops before one that is muted. `known` keeps
/// long chains cheap.
pub(super) fn root_of<'a>(
    incident: &'a Incident,
    sample: &Sample,
    service: &'a ArcStr,
    known: &mut HashMap<&'a ArcStr, &'a ArcStr>,
) -> Option<&'a ArcStr> {
    let (mut root, mut path) = (service, Vec::new());
    let next = |name: &ArcStr| {
        incident.services.get(name)?.dependency.as_ref().filter(|it| !is_muted(sample, it))
    };
    // Parts that have ended can form a cycle, if the dependencies have been changed since.
    while path.len() <= incident.services.len()
        && let Some(next) = known.get(root).copied().or_else(|| next(root))
    {
        path.push(root);
        root = next;
    }
    let root = Some(root).filter(|root| *root != service && next(root).is_none())?;
    known.extend(path.into_iter().map(|name| (name, root)));
    Some(root)
}

pub(super) fn awaited_dependencies(
    sample: &Sample,
    name: &str,
    member: &Member,
    now: Millis,
) -> Vec<ArcStr> {
    let is_open = member.dependency.is_none()
        && member.outlasted.is_none()
        && is_within(member, LOOK_AROUND, now);
    // A hub cannot have a dependency probed at once, and hears only of its failures.
    let judged = sample.failing.get(name).and_then(|it| it.judged.as_ref());
    let lag = if judged.is_some_and(|it| it.0.is_reported) { SCHEDULED_PROBE } else { 0 };
    let is_suspect = |dependency: &&ArcStr| {
        let counts = sample.counts_of(dependency);
        counts.in_service() > counts.failing()
            && sample.last_pass_of(dependency) < Some(member.since + lag)
    };
    let declared = sample.declared.get(name).filter(|_| is_open);
    declared.into_iter().flatten().filter(is_suspect).cloned().collect()
}

const fn awaits_trace(failing: &Failing, member: &Member, now: Millis) -> bool {
    failing.lacks_trace && is_within(member, EXCHANGE, now)
}

fn has_unprobed_place(sample: &Sample, failing: &Failing) -> bool {
    let mut places = failing.places.iter().filter(|(it, _)| !it.is_everywhere());
    places.any(|(it, _)| sample.surroundings.is_unprobed(it, failing.suspects_since))
}

/// The places of a recent failure of which more is about to be known, each with the instances to probe there.
fn awaited_places<'a>(
    sample: &'a Sample,
    service: &str,
    member: &Member,
    now: Millis,
) -> Vec<(&'a Place, Vec<ArcStr>)> {
    let (failing, pages) = (&sample.failing[service], sample.counts_of(service).pages());
    // A check that is renamed begins to fail anew, and so do those of its neighbours.
    if [member.since, failing.suspects_since].iter().all(|it| has_passed(*it, SCHEDULED_PROBE, now))
    {
        return Vec::new();
    }
    let places = failing.places.iter().filter(|(it, _)| pages || !it.is_everywhere());
    let awaited = |place| sample.surroundings.awaited(place, failing.suspects_since, now);
    places.filter_map(|(it, _)| Some((it, awaited(it)?.cloned().collect()))).collect()
}

/// Whether a failing service may be about to get a common cause, or a wider one.
pub(super) fn awaits_place(sample: &Sample, service: &str, member: &Member, now: Millis) -> bool {
    awaits_trace(&sample.failing[service], member, now)
        || awaited_places(sample, service, member, now)
            .iter()
            .any(|it| !sample.surroundings.is_lost(it.0))
}

/// Probes go on at a place that is lost, so that the rest of its services join the same page.
fn awaited_instances(
    sample: &Sample,
    service: &str,
    member: &Member,
    now: Millis,
) -> Option<Vec<ArcStr>> {
    let places = awaited_places(sample, service, member, now);
    (!places.is_empty()).then(|| places.into_iter().flat_map(|it| it.1).collect())
}
