//! Finds the hosts, nodes and zones at which several services have failed together.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashSet},
};

use arcstr::ArcStr;

use super::{
    cause::{MAX_NAMED, list},
    sample::{KEYS, PLACES, Sample},
};
use crate::{judge::page::timing::TOGETHER, model::Millis};

/// How many failing instances point to their place even if their services run nowhere else.
const MANY: usize = 3;

/// A place where nothing passes.
#[derive(Debug)]
pub(super) struct Place {
    /// Those that fail only there, sorted.
    pub(super) services: Vec<ArcStr>,
    pub(super) instances: usize,
    /// How many lost nodes it consists of.
    pub(super) lost_nodes: usize,
    /// `None` until an instance elsewhere has passed a probe, since everything may be about to fail; and for several
    /// nodes, which their incident names.
    pub(super) evidence: Option<String>,
}

/// The places of these failing services, which come with the beginnings of their failures. No service
/// is in two.
pub(super) fn find(sample: &Sample, services: &BTreeMap<&ArcStr, Millis>) -> Vec<Place> {
    let mut places = lost_nodes(sample, services);
    places.extend(silent_places(sample, services));
    places
}

/// The nodes that a hub has found lost, with the workloads that they have taken down. Nodes that follow each other
/// closely are one place: Kubernetes notices the loss of a rack or a zone node by node.
fn lost_nodes(sample: &Sample, services: &BTreeMap<&ArcStr, Millis>) -> Vec<Place> {
    let mut nodes = BTreeMap::<&ArcStr, (Option<(&ArcStr, Millis)>, Vec<_>)>::new();
    for (&service, &since) in services {
        let Some((evidence, is_node)) = &sample.failing[service].judged else { continue };
        match evidence.node.as_ref().map(|node| nodes.entry(node).or_default()) {
            Some((own, _)) if *is_node => *own = Some((service, since)),
            Some((_, workloads)) => workloads.push((service, since)),
            None => {}
        }
    }
    let lost = nodes.into_iter().filter_map(|(node, (own, workloads))| {
        let (own, lost) = own?;
        let taken = workloads.into_iter().filter(|(_, since)| since + TOGETHER >= lost);
        Some((lost, node, own, taken.map(|(name, _)| name.clone()).collect::<Vec<_>>()))
    });
    let mut lost: Vec<_> = lost.collect();
    lost.sort_unstable();
    let places = lost.chunk_by(|one, next| one.0 + TOGETHER >= next.0).filter_map(|together| {
        let evidence = match together {
            [(.., taken)] if taken.is_empty() => return None,
            [(_, node, _, taken)] => {
                Some(format!("node {node} is lost, and with it pods of {}", list(taken, MAX_NAMED)))
            }
            _ => None,
        };
        let each = together.iter().flat_map(|(.., own, taken)| taken.iter().chain([*own]));
        let mut services: Vec<_> = each.cloned().collect();
        services.sort_unstable();
        let instances = services.iter().map(|name| sample.failing[name].count).sum();
        Some(Place { services, instances, lost_nodes: together.len(), evidence })
    });
    places.collect()
}

/// The places where probes get no response.
fn silent_places(sample: &Sample, services: &BTreeMap<&ArcStr, Millis>) -> Vec<Place> {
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
        places.push(Place { services, instances, lost_nodes: 0, evidence });
    }
    places
}
