//! Finds the hosts, nodes and zones at which several services have failed together.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashSet},
};

use arcstr::ArcStr;

use super::{
    Millis, Sample,
    grouping::TOGETHER,
    sample::{KEYS, PLACES},
};

/// How many failing instances point to their place even if their services run nowhere else.
const MANY: usize = 3;

/// A place where nothing passes.
#[derive(Debug)]
pub(super) struct Place {
    /// Those that fail only there, sorted.
    pub(super) services: Vec<ArcStr>,
    pub(super) instances: usize,
    /// `None` until an instance elsewhere has passed a probe: everything may be about to fail.
    pub(super) evidence: Option<String>,
}

/// The places of these failing services, which come with the beginnings of their failures. No service
/// is in two.
pub(super) fn find(sample: &Sample, services: &BTreeMap<&ArcStr, Millis>) -> Vec<Place> {
    let mut candidates = BTreeMap::<(usize, &ArcStr), Vec<(&ArcStr, Millis)>>::new();
    for (&service, &since) in services {
        let Some(failing) = sample.failing.get(service).filter(|it| !it.has_responded) else {
            continue;
        };
        for (key, value) in failing.common.iter().enumerate().take(PLACES) {
            let is_dead = |value: &&ArcStr| sample.passes_at[key].get(*value) == Some(&None);
            if let Some(value) = value.as_ref().filter(is_dead) {
                candidates.entry((key, value)).or_default().push((service, since));
            }
        }
    }
    // Of those that explain equally many, the smallest kind of place comes first.
    let mut candidates: Vec<_> = candidates.into_iter().collect();
    candidates.sort_by_key(|(_, there)| Reverse(there.len()));
    let (mut taken, mut places) = (HashSet::new(), Vec::new());
    for ((key, value), mut there) in candidates {
        let latest = there.iter().map(|(_, since)| *since).max().unwrap_or_default();
        there.retain(|(name, since)| !taken.contains(*name) && since + TOGETHER >= latest);
        let services: Vec<_> = there.into_iter().map(|(name, _)| name.clone()).collect();
        let instances = services.iter().map(|name| sample.failing[name].count).sum();
        let pass_elsewhere = services.iter().all(|name| sample.counts_of(name).serving() > 0);
        let Some(last_passed) = sample.last_passed[key] else { continue };
        if services.len() < 2 || (instances < MANY && !pass_elsewhere) {
            continue;
        }
        let evidence = (last_passed >= latest).then(|| {
            let (count, key) = (services.len(), KEYS[key]);
            format!(
                "{instances} instances of {count} services fail at {key}={value}; none passes there"
            )
        });
        taken.extend(services.iter().cloned());
        places.push(Place { services, instances, evidence });
    }
    places
}
