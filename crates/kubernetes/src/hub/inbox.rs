//! Takes from the agents' reports what they may say.
//!
//! An entry counts only for a pod on the agent's node, or for a target that is that agent's to probe. The hub derives
//! their checks itself, except those of configured instances.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    mem,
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
    Configured, Entry, Flaw, MAX_COMPONENTS, OWN_NODE, PEER, Path, is_component,
};

use super::{
    configured::Failing,
    networks::NodePath,
    node_leases::NodeLease,
    objects::{Context, Objects},
    pods::Owned,
    summary::{MAX_NAME, bounded},
    targets::{Check, Probed},
};
use crate::pod::Expected;

/// What one round of reading the reports passes on to the next.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    /// The last report of each node.
    seen: HashMap<ArcStr, Seen>,
    /// When pods last had a failure, by UID, while that is recent.
    failed: HashMap<ArcStr, Millis>,
}

/// A report that has been read. It is read again in every round, but each of its flaws counts only once.
#[derive(Debug)]
struct Seen {
    lease: Arc<NodeLease>,
    /// The flaws that have been counted.
    flaws: BTreeSet<Flaw>,
}

/// An entry of a report, with the node that has written it.
#[derive(Clone, Copy)]
struct Claim<'a> {
    node: &'a ArcStr,
    entry: &'a Entry,
}

/// Why the report of a node, or one of its entries, is not believed.
struct Rejection<'a> {
    node: &'a ArcStr,
    flaw: Flaw,
}

impl Inbox {
    /// Adds the reported failures to the pods and targets. Returns the flaws that are new, each once for a report.
    pub(super) fn deliver(&mut self, objects: &mut Objects, context: Context) -> Vec<Flaw> {
        let Objects {
            pods,
            targets,
            leases,
            division,
            configured,
            network,
            silent_nodes,
            agents,
            ..
        } = objects;
        let now = context.now;
        let mut rejections = Vec::new();
        let mut claims = self.read(leases, context, &mut rejections);
        self.failed.retain(|_, at| (now - *at).abs() < STEADY);
        // No pod needs a look while none is reported or recovering.
        if !claims.is_empty() || !self.failed.is_empty() {
            for owned in pods {
                let claims = claims.remove(&owned.uid).unwrap_or_default();
                self.add_to_pod(owned, claims, now, &mut rejections);
            }
        }
        for target in targets {
            let Some(claims) = claims.remove(&target.uid) else { continue };
            add_to_target(target, claims, now, &mut rejections);
        }
        for Claim { node, entry } in claims.remove(&ArcStr::from(OWN_NODE)).unwrap_or_default() {
            let Some(path) = Path::named(&entry.check) else {
                rejections.push(Rejection { node, flaw: Flaw::Unknown });
                continue;
            };
            network.insert(NodePath { path, node: node.clone() }, entry.since.clamp(0, now));
        }
        let of_peers = claims.remove(&ArcStr::from(PEER)).unwrap_or_default();
        *silent_nodes = silent(&of_peers, agents.len(), now);
        // What is left names no object of the cluster, and so can only be about a configured instance.
        for (id, claims) in claims {
            if let Some(failing) =
                of_configured(division.nodes_of(id), claims, now, &mut rejections)
            {
                configured.insert(id.clone(), failing);
            }
        }
        let mut new_flaws = Vec::new();
        for Rejection { node, flaw } in rejections {
            if self.seen.get_mut(node).is_some_and(|seen| seen.flaws.insert(flaw)) {
                new_flaws.push(flaw);
            }
        }
        new_flaws
    }

    /// Whether time alone changes nothing: no pod is recovering, and no report has yet to expire.
    pub(super) fn is_settled(&self) -> bool {
        self.failed.is_empty() && self.seen.values().all(Seen::has_expired)
    }

    /// The entries of the reports that are valid, by the UID or the id of what they are about.
    fn read<'a>(
        &mut self,
        leases: &'a [Arc<NodeLease>],
        context: Context,
        rejections: &mut Vec<Rejection<'a>>,
    ) -> HashMap<&'a ArcStr, Vec<Claim<'a>>> {
        let mut before = mem::take(&mut self.seen);
        let mut claims = HashMap::<_, Vec<_>>::new();
        for lease in leases {
            let Some(report) = &lease.report else { continue };
            let node = &lease.node;
            let known = before.remove(node).filter(|seen| seen.lease.report == lease.report);
            // Without the API server, its agent has had no chance to renew it.
            let is_spared =
                context.is_after_outage() && known.as_ref().is_some_and(|seen| !seen.has_expired());
            match report {
                Err(flaw) => rejections.push(Rejection { node, flaw: *flaw }),
                Ok(report) if report.is_old(context.now) && !is_spared => {
                    rejections.push(Rejection { node, flaw: Flaw::Old });
                }
                Ok(report) => {
                    for entry in &report.critical {
                        claims.entry(&entry.uid).or_default().push(Claim { node, entry });
                    }
                }
            }
            let seen =
                known.unwrap_or_else(|| Seen { lease: Arc::clone(lease), flaws: BTreeSet::new() });
            self.seen.insert(node.clone(), seen);
        }
        claims
    }

    fn add_to_pod<'a>(
        &mut self,
        owned: &mut Arc<Owned>,
        claims: Vec<Claim<'a>>,
        now: Millis,
        rejections: &mut Vec<Rejection<'a>>,
    ) {
        let mut failures = Vec::new();
        for Claim { node, entry } in claims {
            if owned.pod.node.as_ref() != Some(node) {
                rejections.push(Rejection { node, flaw: Flaw::Foreign });
            } else if let Some((role, interval)) = Expected::find(&owned.checks, &entry.check) {
                failures.push(failure(entry, role, interval, now));
            } else {
                rejections.push(Rejection { node, flaw: Flaw::Unknown });
            }
        }
        if Failure::of_pod(&failures, owned.pod.readiness).is_some() {
            self.failed.insert(owned.uid.clone(), now);
        }
        let has_just_failed = self.failed.contains_key(&owned.uid);
        // The cache shares the summary, so changing it makes a copy.
        if has_just_failed || !failures.is_empty() {
            let pod = &mut Arc::make_mut(owned).pod;
            pod.failures = failures;
            pod.has_just_failed = has_just_failed;
        }
    }
}

impl Seen {
    fn has_expired(&self) -> bool {
        self.flaws.contains(&Flaw::Old)
    }
}

/// Since when nodes are silent to their peers. It takes two of those if there are that many, since one may be cut off itself.
fn silent(claims: &[Claim<'_>], agents: usize, now: Millis) -> BTreeMap<ArcStr, Millis> {
    let mut witnesses = BTreeMap::<_, BTreeMap<_, _>>::new();
    for Claim { node, entry } in claims {
        witnesses.entry(&entry.check).or_default().insert(node, entry.since.clamp(0, now));
    }
    let needed = if agents > 2 { 2 } else { 1 };
    let agreed = witnesses.into_iter().filter(|(_, times)| times.len() >= needed);
    agreed.filter_map(|(node, times)| Some((node.clone(), times.into_values().min()?))).collect()
}

fn add_to_target<'a>(
    target: &mut Probed,
    claims: Vec<Claim<'a>>,
    now: Millis,
    rejections: &mut Vec<Rejection<'a>>,
) {
    let nodes = &target.probers;
    let (own, foreign): (Vec<_>, Vec<_>) =
        claims.into_iter().partition(|claim| nodes.contains(claim.node));
    for Claim { node, .. } in foreign {
        rejections.push(Rejection { node, flaw: Flaw::Foreign });
    }
    for &Claim { node, entry } in &own {
        if target.checks().all(|check| check.id != entry.check) {
            rejections.push(Rejection { node, flaw: Flaw::Unknown });
        }
    }
    target.failures = target.checks().filter_map(|check| agreed(check, nodes, &own, now)).collect();
}

/// What these `nodes` agree on about an instance that is no object of the cluster.
fn of_configured<'a>(
    nodes: &[ArcStr],
    claims: Vec<Claim<'a>>,
    now: Millis,
    rejections: &mut Vec<Rejection<'a>>,
) -> Option<Failing> {
    let mut own = Vec::new();
    for Claim { node, entry } in claims {
        if entry.configured.is_none() {
            rejections.push(Rejection { node, flaw: Flaw::Unknown });
        } else if nodes.contains(node) {
            own.push(Claim { node, entry });
        } else {
            rejections.push(Rejection { node, flaw: Flaw::Foreign });
        }
    }
    // A check has to fail for all nodes, so the entries of the first name every check that can.
    let of_first = own.iter().filter(|claim| Some(claim.node) == nodes.first());
    let agreed_on = |claim: &Claim<'_>| {
        let interval = claim.entry.configured.as_ref()?.interval.into();
        agreed(Check { id: &claim.entry.check, interval }, nodes, &own, now)
    };
    let failures: Vec<_> = of_first.clone().filter_map(agreed_on).collect();
    if failures.is_empty() {
        return None;
    }
    let instance = of_first
        .filter_map(|claim| claim.entry.configured.as_ref())
        .max_by_key(|configured| configured.interval)?;
    // An agent of an earlier release reports no profile.
    let mut profiles =
        own.iter().filter_map(|claim| Some(&claim.entry.configured.as_ref()?.profile));
    let profile = profiles.find(|profile| !profile.is_empty()).cloned().unwrap_or_default();
    Some(Failing { instance: Configured { profile, ..instance.clone() }, failures })
}

/// A check fails only if it does for all its agents, so that one which is cut off pages no team.
fn agreed(
    check: Check<'_>,
    nodes: &[ArcStr],
    claims: &[Claim<'_>],
    now: Millis,
) -> Option<Failure> {
    let mut entries = Vec::new();
    for node in nodes {
        let claim =
            claims.iter().find(|claim| claim.node == node && claim.entry.check == check.id)?;
        entries.push(claim.entry);
    }
    let has_passed = entries.iter().any(|entry| entry.has_passed);
    Some(Failure { has_passed, ..failure(entries.first()?, Role::Other, check.interval, now) })
}

/// The failure that an entry reports, cut to the limits that an agent may have ignored.
fn failure(entry: &Entry, role: Role, interval: Millis, now: Millis) -> Failure {
    let components = entry.components.iter().filter(|name| is_component(name)).take(MAX_COMPONENTS);
    Failure {
        check: bounded(&entry.check, MAX_NAME),
        role,
        interval,
        since: entry.since.clamp(0, now),
        reason: entry.reason.as_deref().and_then(Reason::named),
        code: entry.code,
        has_passed: entry.has_passed,
        components: components.map(ArcStr::as_str).collect::<Vec<_>>().join(", ").into(),
        address: entry.address,
    }
}
