//! Finds out whether a workload only fails because something that it needs is starting, or is about to be found failing.

use std::collections::HashSet;

use rollcall_judge::{page::timing::RELAPSE, workload::LAG};
use rollcall_model::Millis;

use super::Surroundings;
use crate::hub::{references::is_for_telemetry, summary::Key};

/// Most workloads that are looked at for one failure.
const MAX_VISITED: usize = 64;

/// A workload on the way from the failing one to what that needs.
struct Step<'a> {
    workload: &'a Key,
    /// Whether it, or one before it, has not been found to fail so far.
    is_presumed: bool,
}

impl<'a> Surroundings<'a> {
    /// Whether a workload that it needs excuses it: directly, or through others that have failed too, or may yet be found to.
    /// It also waits for those others if what they need is out, since it would otherwise page apart from that outage.
    pub(super) fn is_excused(&self, key: &'a Key, now: Millis) -> bool {
        let Some(own) = self.tracker(key) else { return false };
        let is_fresh = own.failed_at().is_some_and(|at| (now - at).abs() < LAG);
        let mut seen = HashSet::from([key]);
        let mut pending = vec![Step { workload: key, is_presumed: false }];
        while let Some(Step { workload, is_presumed }) = pending.pop()
            && seen.len() <= MAX_VISITED
        {
            for providers in self.needs_of(workload) {
                let mut trackers = providers.iter().filter_map(|key| self.tracker(key));
                // One workload that has served all along is enough for a Service.
                let has_faltered = trackers.clone().all(|tracker| tracker.has_faltered(now));
                if has_faltered && trackers.any(|tracker| tracker.excuses(own, now)) {
                    return true;
                }
                let outage = self.outage_of(providers.iter().copied());
                if is_presumed && outage.is_some_and(|outage| now - outage.since <= RELAPSE) {
                    return true;
                }
                if has_faltered || is_fresh {
                    let is_presumed = is_presumed || !has_faltered;
                    let unseen = providers.into_iter().filter(|key| seen.insert(key));
                    pending.extend(unseen.map(|workload| Step { workload, is_presumed }));
                }
            }
        }
        false
    }

    /// For each Service that a workload names, the workloads behind that; and each workload that it declares.
    fn needs_of(&self, key: &Key) -> Vec<Vec<&'a Key>> {
        let workloads = self.workloads;
        let Some(workload) = workloads.all.get(key) else { return Vec::new() };
        let references = self.mentions_by(workload).map(|mention| mention.reference);
        let vital = references.filter(|reference| !is_for_telemetry(reference.variable.as_ref()));
        let named = vital.map(|reference| self.behind(reference.service));
        named.chain(workloads.declared_by(workload).into_iter().map(|key| vec![key])).collect()
    }
}
