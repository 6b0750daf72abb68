//! Takes from the agents' reports what they may say.
//!
//! An entry counts only for a pod on the agent's node, or for a target that is that agent's to probe. The hub derives
//! their checks itself, except those of configured instances.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use arcstr::ArcStr;

use rollcall_judge::{
    incident::Millis,
    workload::{
        STEADY,
        probe::{Failure, Role},
    },
};
use rollcall_model::Reason;
use rollcall_monitor::node_report::{
    Configured, Entry, Flaw, MAX_COMPONENTS, OWN_NODE, Path, is_component,
};

use super::{
    configured::Failing,
    node_leases::NodeLease,
    pods::Owned,
    summary::{MAX_NAME, bounded},
    targets::Probed,
    verdicts::{Objects, Setting},
};
use crate::pod::Expected;

/// The entries about one object, each with the node that has written it.
type Claims<'a> = Vec<(&'a ArcStr, &'a Entry)>;

/// What the last round has to pass on.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    /// The reports by node, each with the flaws that have been counted.
    seen: HashMap<ArcStr, (Arc<NodeLease>, BTreeSet<Flaw>)>,
    /// When pods last had a failure, by UID, while that is recent.
    failed: HashMap<ArcStr, Millis>,
}

impl Inbox {
    /// Adds the reported failures to the pods and targets. Returns the flaws that are new, each once for a report.
    pub(super) fn deliver(&mut self, objects: &mut Objects, setting: Setting) -> Vec<Flaw> {
        let Objects { pods, targets, leases, division, configured, network, .. } = objects;
        let (now, mut before) = (setting.now, std::mem::take(&mut self.seen));
        let (mut claims, mut flaws) = (HashMap::<&ArcStr, Claims<'_>>::new(), Vec::new());
        for lease in leases.iter() {
            let Some(report) = &lease.report else { continue };
            let known = before.remove(&lease.node).filter(|it| it.0.report == lease.report);
            // Its agent has had no chance to renew it.
            let is_spared = setting.is_after_outage()
                && known.as_ref().is_some_and(|it| !it.1.contains(&Flaw::Old));
            match report {
                Err(flaw) => flaws.push((&lease.node, *flaw)),
                Ok(report) if report.is_old(now) && !is_spared => {
                    flaws.push((&lease.node, Flaw::Old));
                }
                Ok(report) => {
                    for entry in &report.critical {
                        claims.entry(&entry.uid).or_default().push((&lease.node, entry));
                    }
                }
            }
            let known = known.unwrap_or_else(|| (Arc::clone(lease), BTreeSet::new()));
            self.seen.insert(lease.node.clone(), known);
        }
        self.failed.retain(|_, at| (now - *at).abs() < STEADY);
        let has_news = !claims.is_empty() || !self.failed.is_empty();
        for owned in pods.iter_mut().filter(|_| has_news) {
            let claims = claims.remove(&owned.uid).unwrap_or_default();
            self.add_to_pod(owned, claims, now, &mut flaws);
        }
        for target in targets {
            let Some(claims) = claims.remove(&target.uid) else { continue };
            add_to_target(target, claims, now, &mut flaws);
        }
        for (node, entry) in claims.remove(&ArcStr::from(OWN_NODE)).unwrap_or_default() {
            match Path::named(&entry.check) {
                Some(path) => drop(network.insert((path, node.clone()), entry.since.clamp(0, now))),
                None => flaws.push((node, Flaw::Unknown)),
            }
        }
        for (id, claims) in claims {
            let failing = of_configured(division.nodes_of(id), claims, now, &mut flaws);
            configured.extend(failing.map(|it| (id.clone(), it)));
        }
        flaws.retain(|(node, flaw)| self.seen.get_mut(*node).is_some_and(|it| it.1.insert(*flaw)));
        flaws.into_iter().map(|(_, flaw)| flaw).collect()
    }

    /// Whether time alone changes nothing.
    pub(super) fn is_settled(&self) -> bool {
        self.failed.is_empty() && self.seen.values().all(|it| it.1.contains(&Flaw::Old))
    }

    fn add_to_pod<'a>(
        &mut self,
        owned: &mut Arc<Owned>,
        claims: Claims<'a>,
        now: Millis,
        flaws: &mut Vec<(&'a ArcStr, Flaw)>,
    ) {
        let mut failures = Vec::new();
        for (node, entry) in claims {
            match Expected::find(&owned.checks, &entry.check) {
                _ if owned.pod.node.as_ref() != Some(node) => flaws.push((node, Flaw::Foreign)),
                None => flaws.push((node, Flaw::Unknown)),
                Some((role, interval)) => failures.push(failure(entry, role, interval, now)),
            }
        }
        if Failure::of_pod(&failures, owned.pod.readiness).is_some() {
            self.failed.insert(owned.uid.clone(), now);
        }
        let is_recovering = self.failed.contains_key(&owned.uid);
        if is_recovering || !failures.is_empty() {
            let pod = &mut Arc::make_mut(owned).pod;
            (pod.failures, pod.has_just_failed) = (failures, is_recovering);
        }
    }
}

fn add_to_target<'a>(
    target: &mut Probed,
    claims: Claims<'a>,
    now: Millis,
    flaws: &mut Vec<(&'a ArcStr, Flaw)>,
) {
    let nodes = &target.probers;
    let (own, foreign): (Claims<'_>, _) = claims.into_iter().partition(|it| nodes.contains(it.0));
    flaws.extend(foreign.into_iter().map(|(node, _)| (node, Flaw::Foreign)));
    let unknown = own.iter().filter(|(_, entry)| target.checks().all(|it| it.0 != entry.check));
    flaws.extend(unknown.map(|(node, _)| (*node, Flaw::Unknown)));
    target.failures = target.checks().filter_map(|check| agreed(check, nodes, &own, now)).collect();
}

/// What these `nodes` agree on about an instance that is no object of the cluster.
fn of_configured<'a>(
    nodes: &[ArcStr],
    claims: Claims<'a>,
    now: Millis,
    flaws: &mut Vec<(&'a ArcStr, Flaw)>,
) -> Option<Failing> {
    let mut own = Claims::new();
    for (node, entry) in claims {
        match entry.configured {
            None => flaws.push((node, Flaw::Unknown)),
            Some(_) if nodes.contains(node) => own.push((node, entry)),
            Some(_) => flaws.push((node, Flaw::Foreign)),
        }
    }
    let of_first = own.iter().filter(|it| Some(it.0) == nodes.first());
    let checks = of_first.filter_map(|it| Some((&*it.1.check, it.1.configured.as_ref()?)));
    let each =
        checks.clone().filter_map(|(id, it)| agreed((id, it.interval.into()), nodes, &own, now));
    let failures: Vec<_> = each.collect();
    let instance = checks.map(|it| it.1).max_by_key(|it| it.interval)?;
    // An agent of an earlier release reports none.
    let all = own.iter().filter_map(|it| it.1.configured.as_ref());
    let profile = all.map(|it| &it.profile).find(|it| !it.is_empty()).cloned().unwrap_or_default();
    (!failures.is_empty())
        .then(|| Failing { instance: Configured { profile, ..instance.clone() }, failures })
}

/// A check fails only if it does for all its agents, so that one which is cut off pages no team.
fn agreed(
    (id, interval): (&str, Millis),
    nodes: &[ArcStr],
    claims: &Claims<'_>,
    now: Millis,
) -> Option<Failure> {
    let of = |node| claims.iter().find(|it| it.0 == node && it.1.check == id).map(|it| it.1);
    let entries: Vec<_> = nodes.iter().map(of).collect::<Option<_>>()?;
    let has_passed = entries.iter().any(|it| it.has_passed);
    Some(Failure { has_passed, ..failure(entries.first()?, Role::Other, interval, now) })
}

fn failure(entry: &Entry, role: Role, interval: Millis, now: Millis) -> Failure {
    let components = entry.components.iter().filter(|it| is_component(it)).take(MAX_COMPONENTS);
    Failure {
        check: bounded(&entry.check, MAX_NAME),
        role,
        interval,
        since: entry.since.clamp(0, now),
        reason: entry.reason.as_deref().and_then(Reason::named),
        code: entry.code,
        has_passed: entry.has_passed,
        components: components.map(ArcStr::as_str).collect::<Vec<_>>().join(", ").into(),
    }
}
