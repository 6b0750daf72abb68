//! Finds the places at which several services have failed together.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashSet},
};

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    cause::{MAX_NAMED, list},
    place::{MANY, Place},
    sample::Sample,
};
use crate::{
    page::timing::{RELAPSE, TOGETHER},
    workload::Link,
};

/// Services that have failed because of what they share.
#[derive(Debug, Default)]
pub(super) struct CommonCause {
    /// Those that fail only there, sorted.
    pub(super) services: Vec<ArcStr>,
    pub(super) instances: usize,
    /// How many lost nodes it consists of.
    pub(super) lost_nodes: usize,
    /// `None` for several nodes, which their incident names.
    pub(super) evidence: Option<String>,
    /// The same in a few words, for each service that it explains.
    pub(super) summaries: Vec<(ArcStr, ArcStr)>,
}

/// The common causes of these failing services, which come with the beginnings of their failures. No service
/// is in two.
pub(super) fn find(sample: &Sample, services: &BTreeMap<&ArcStr, Millis>) -> Vec<CommonCause> {
    let mut places = lost_nodes(sample, services);
    for linked in linked_outages(sample, services) {
        // What others have followed may have gone with its node.
        let has_part = |it: &&mut CommonCause| {
            linked.services.iter().any(|name| it.services.binary_search(name).is_ok())
        };
        match places.iter_mut().find(has_part) {
            Some(lost) => {
                lost.services.extend(linked.services);
                lost.services.sort_unstable();
                lost.services.dedup();
                lost.summaries.extend(linked.summaries);
            }
            None => places.push(linked),
        }
    }
    places.extend(lost_places(sample, services));
    places
}

/// The outages that a hub has linked: a Service or the cluster's DNS, with the workloads that went down just after it.
fn linked_outages(sample: &Sample, services: &BTreeMap<&ArcStr, Millis>) -> Vec<CommonCause> {
    let link = |name: &str| sample.failing.get(name)?.judged.as_ref()?.0.link.as_ref();
    let mut groups = BTreeMap::<&ArcStr, Vec<_>>::new();
    for (&service, &since) in services.iter().filter(|it| sample.failing[*it.0].judged.is_some()) {
        groups.entry(end_of_links(service, link)).or_default().push((since, service));
    }
    let mut found = Vec::new();
    for mut members in groups.into_values() {
        members.sort_unstable();
        let together = members.chunk_by(|one, next| one.0 + RELAPSE >= next.0);
        for together in together.filter(|it| it.len() > 1) {
            let mut services: Vec<_> = together.iter().map(|it| it.1.clone()).collect();
            services.sort_unstable();
            let summary = |name: &ArcStr| Some((name.clone(), link(name)?.summary.clone()?));
            let summaries = services.iter().filter_map(summary).collect();
            let instances = services.iter().map(|name| sample.failing[name].count).sum();
            found.push(CommonCause { services, instances, summaries, ..CommonCause::default() });
        }
    }
    found
}

/// The group at the end of a chain of links. Workloads that name each other form a cycle, whose first name counts.
fn end_of_links<'a>(service: &'a ArcStr, link: impl Fn(&str) -> Option<&'a Link>) -> &'a ArcStr {
    let (mut path, mut last) = (vec![service], service);
    while let Some(Link { group, .. }) = link(last) {
        if let Some(at) = path.iter().position(|it| *it == group) {
            return path[at..].iter().copied().min().unwrap_or(group);
        }
        path.push(group);
        last = group;
    }
    last
}

/// The nodes that a hub has found lost, with the workloads that they have taken down. Nodes that follow each other
/// closely are one place: Kubernetes notices the loss of a rack or a zone node by node.
fn lost_nodes(sample: &Sample, services: &BTreeMap<&ArcStr, Millis>) -> Vec<CommonCause> {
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
        Some(CommonCause {
            services,
            instances,
            lost_nodes: together.len(),
            evidence,
            summaries: Vec::new(),
        })
    });
    places.collect()
}

/// The places that probes have found lost, with the services that fail only there.
fn lost_places(sample: &Sample, services: &BTreeMap<&ArcStr, Millis>) -> Vec<CommonCause> {
    let mut candidates = BTreeMap::<&Place, (usize, Vec<(Millis, &ArcStr)>)>::new();
    for (&service, &since) in services {
        for (place, threshold) in &sample.failing[service].places {
            if sample.surroundings.is_lost(place) {
                let (highest, there) = candidates.entry(place).or_default();
                *highest = (*highest).max(*threshold);
                there.push((since, service));
            }
        }
    }
    for (place, (_, there)) in &mut candidates {
        // Only the last failures count, as far as they have followed each other closely.
        let gap = if place.is_cached() { RELAPSE } else { TOGETHER };
        there.sort_unstable();
        there.drain(
            ..there.windows(2).rposition(|it| it[0].0 + gap < it[1].0).map_or(0, |at| at + 1),
        );
    }
    // Of those that explain equally many, the most specific comes first.
    let mut candidates: Vec<_> = candidates.into_iter().collect();
    candidates.sort_by_key(|(place, (threshold, there))| {
        let depth = if let Place::Domain(name) = place { name.len() } else { 0 };
        (Reverse(there.len()), *threshold, Reverse(depth))
    });
    let (mut taken, mut found) = (HashSet::new(), Vec::new());
    for (place, (threshold, there)) in candidates {
        let left = there.into_iter().map(|it| it.1).filter(|name| !taken.contains(*name));
        let mut services: Vec<_> = left.cloned().collect();
        services.sort_unstable();
        let all = services.iter().map(|name| &sample.failing[name]);
        let (count, instances) = (services.len(), all.clone().map(|it| it.count).sum());
        let pass_elsewhere = services.iter().all(|name| sample.counts_of(name).serving() > 0);
        let least = if place.is_everywhere() { MANY } else { 2 };
        if count < least || (instances < threshold && !pass_elsewhere) {
            continue;
        }
        let symptom = all.map(|it| it.symptom).reduce(|a, b| a.filter(|_| a == b)).flatten();
        let summary = ArcStr::from(place.summary(symptom));
        let evidence = if place.is_cached() || place.is_everywhere() {
            format!("{instances} instances of {count} services fail; {summary}")
        } else {
            format!("{instances} instances of {count} services fail at {place}; none passes there")
        };
        taken.extend(services.iter().cloned());
        let summaries = services.iter().map(|it| (it.clone(), summary.clone())).collect();
        let evidence = Some(evidence);
        found.push(CommonCause { services, instances, lost_nodes: 0, evidence, summaries });
    }
    found
}
