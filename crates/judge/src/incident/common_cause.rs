//! The one rule that groups failing services by what they rest on.
//!
//! 1. The services that rest on a lost [`Foundation`] are cut into [`Wave`]s, wherever much time lies between two failures.
//! 2. Each service is explained by at most one wave, the largest that is convincing. So a service that rests on two things
//!    does not join two unrelated outages. Besides, it may be in one wave of a likeness, which says less than any other.
//! 3. Waves that share a service are one common cause. That happens where a service provides one foundation and rests on
//!    another, as a database does that has gone with its node. A provider that follows a declared dependency counts here as
//!    the root of that chain.
//!
//! The rule keeps no state, and goes by when failures began, so the order in which they were seen does not matter. All of this is
//! inferred: it puts services into one incident and explains them, and silences none.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    foundation::{Casualty, Foundation, Role, Wave},
    likeness::lag_of,
    sample::Sample,
};

/// Services that have failed because of what they share.
#[derive(Debug, Default)]
pub(super) struct CommonCause {
    /// None of them follows a declared dependency.
    pub(super) services: BTreeSet<ArcStr>,
    /// How many instances of them fail.
    pub(super) instances: usize,
    /// How many of them are lost nodes.
    pub(super) lost_nodes: usize,
    /// How many of them only fail alike, with nothing to explain that.
    pub(super) unexplained: usize,
    /// The sentence for the cause of their incident.
    pub(super) evidence: Option<String>,
    /// The cause in a few words, by each service that it explains.
    pub(super) summaries: BTreeMap<ArcStr, ArcStr>,
}

/// A failing service, as the rule needs to know it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    /// When it began to fail.
    pub(super) since: Millis,
    /// Since when its verdict pages, if it does.
    pub(super) out_since: Option<Millis>,
    /// The end of the chain of declared dependencies that it follows, or else itself.
    pub(super) root: &'a ArcStr,
}

/// All failing services, by name.
pub(super) type Candidates<'a> = BTreeMap<&'a ArcStr, Candidate<'a>>;

/// The common causes of the failing services. No service is in two.
pub(super) fn find(sample: &Sample, candidates: &Candidates<'_>) -> Vec<CommonCause> {
    let mut waves = Vec::new();
    for (foundation, casualties) in casualties_by_foundation(sample, candidates) {
        waves.extend(cut_into_waves(foundation, casualties));
    }
    waves.sort_by_cached_key(Wave::precedence);

    let mut explained = HashSet::new();
    waves.retain_mut(|wave| {
        let key =
            |casualty: &Casualty<'_>| (wave.foundation.is_likeness(), casualty.service.clone());
        wave.casualties
            .retain(|casualty| casualty.is_provider() || !explained.contains(&key(casualty)));
        let is_convincing = wave.is_convincing(sample);
        if is_convincing {
            let users = wave.casualties.iter().filter(|casualty| !casualty.is_provider());
            explained.extend(users.map(key));
        }
        is_convincing
    });

    let root_of = |casualty: &Casualty<'_>| candidates[casualty.service].root;
    let roots: Vec<Vec<_>> =
        waves.iter().map(|wave| wave.casualties.iter().map(root_of).collect()).collect();
    let cause = |linked: Vec<usize>| {
        let services = linked.iter().flat_map(|index| &roots[*index]).map(|name| (*name).clone());
        CommonCause::new(services.collect(), linked.iter().map(|index| &waves[*index]), sample)
    };
    overlapping(&roots).into_iter().map(cause).collect()
}

/// The services that rest on each lost foundation, and those that provide it.
fn casualties_by_foundation<'a>(
    sample: &'a Sample,
    candidates: &Candidates<'a>,
) -> BTreeMap<&'a Foundation, Vec<Casualty<'a>>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (&service, &Candidate { since, out_since, root }) in candidates {
        // What is declared comes first: a service that follows a dependency is explained by that.
        let failing = &sample.failing[service];
        let reliances = failing.rests_on.iter();
        for reliance in
            reliances.filter(|reliance| root == service || reliance.role == Role::Provider)
        {
            let mut casualty = Casualty {
                service,
                since,
                window: reliance.foundation.window(),
                role: &reliance.role,
            };
            // A likeness is about pages, so it dates from the failure that has tipped the verdict. Checks that are
            // renamed fail anew, and all at once.
            if reliance.foundation.is_likeness() {
                casualty.since = failing.tipped_at().min(out_since.unwrap_or(Millis::MAX));
                casualty.window = lag_of(failing);
            } else if reliance.foundation.place().is_some() && failing.errors.is_some() {
                // The place is that of the critical instances, and the errors of another may be much older.
                casualty.since = failing.suspects_since;
            }
            all.entry(&reliance.foundation).or_default().push(casualty);
        }
    }
    all.retain(|foundation, _| foundation.is_lost(sample));
    for (foundation, casualties) in &mut all {
        let namesake = foundation.namesake().and_then(|name| candidates.get_key_value(name));
        if let Some((&service, &Candidate { since, .. })) = namesake
            && casualties.iter().all(|casualty| casualty.service != service)
        {
            casualties.push(Casualty {
                service,
                since,
                window: foundation.window(),
                role: &Role::Provider,
            });
        }
    }
    all
}

fn cut_into_waves<'a>(
    foundation: &'a Foundation,
    mut casualties: Vec<Casualty<'a>>,
) -> Vec<Wave<'a>> {
    let provider = casualties.iter().find(|casualty| casualty.is_provider());
    if let Some(lost) =
        provider.map(|provider| provider.since).filter(|_| foundation.takes_users_at_once())
    {
        for casualty in &mut casualties {
            casualty.since = casualty.since.min(lost);
        }
    }
    casualties.sort_unstable_by_key(|casualty| casualty.since);
    let threshold = casualties.iter().map(|casualty| casualty.role.threshold()).max().unwrap_or(0);
    let latest = casualties.last().map(|casualty| casualty.since);
    let wave = |together: &[Casualty<'a>]| {
        let is_latest = together.last().map(|casualty| casualty.since) == latest;
        let mut casualties = together.to_vec();
        casualties.sort_unstable_by_key(|casualty| casualty.service);
        Wave { foundation, casualties, threshold, is_latest }
    };
    casualties
        .chunk_by(|earlier, later| later.since <= earlier.since + later.window)
        .map(wave)
        .collect()
}

/// The indices of the sets that share a service, directly or through other sets.
fn overlapping(sets: &[Vec<&ArcStr>]) -> Vec<Vec<usize>> {
    let mut sets_with = HashMap::<&ArcStr, Vec<usize>>::new();
    for (index, set) in sets.iter().enumerate() {
        for service in set {
            sets_with.entry(service).or_default().push(index);
        }
    }
    let mut seen = HashSet::new();
    let mut components = Vec::new();
    for first in 0..sets.len() {
        let mut component = Vec::new();
        let mut pending = vec![first];
        while let Some(index) = pending.pop() {
            if seen.insert(index) {
                component.push(index);
                pending.extend(
                    sets[index].iter().filter_map(|service| sets_with.remove(service)).flatten(),
                );
            }
        }
        if !component.is_empty() {
            components.push(component);
        }
    }
    components
}

impl CommonCause {
    fn new<'a>(
        services: BTreeSet<ArcStr>,
        waves: impl Iterator<Item = &'a Wave<'a>>,
        sample: &Sample,
    ) -> Self {
        // The root of a provider may have just recovered.
        let failing = services.iter().filter_map(|name| sample.failing.get(name));
        let instances = failing.clone().map(|failing| failing.count).sum();
        let lost_nodes = failing.filter(|failing| failing.is_node()).count();
        // An incident with several lost nodes names them itself.
        let (likenesses, known): (Vec<_>, Vec<_>) =
            waves.partition(|wave| wave.foundation.is_likeness());
        // Nor does a place explain the services that only fail like those there.
        let is_whole =
            |wave: &&&Wave<'_>| likenesses.is_empty() || wave.casualties.len() == services.len();
        let evidence = known
            .iter()
            .filter(|_| lost_nodes < 2)
            .filter(is_whole)
            .find_map(|wave| wave.evidence(sample));
        // Of two summaries for a service, the later stays.
        let summaries: BTreeMap<_, _> =
            likenesses.iter().chain(&known).flat_map(|wave| wave.summaries(sample)).collect();
        let alike = likenesses.iter().flat_map(|wave| &wave.casualties);
        let unexplained =
            alike.filter(|casualty| !summaries.contains_key(casualty.service)).count();
        Self { services, instances, lost_nodes, unexplained, evidence, summaries }
    }
}
