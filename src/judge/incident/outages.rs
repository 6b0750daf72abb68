//! When each service was down, and which of its dependents did without it.

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{Millis, Sample};
use crate::judge::service::Condition;

/// After how long a dependent that still fails has an incident of its own, even without a further probe.
const MAX_GRACE: Millis = 120_000;

/// How long a dependent must go on passing to show that an outage does not affect it.
const UNAFFECTED_AFTER: Millis = 60_000;

/// A time in which no instance of a service passed, with its relapses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outage {
    pub(super) since: Millis,
    pub(super) until: Option<Millis>,
    /// When the latest relapse began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    relapsed: Option<Millis>,
    /// The dependents whose failures it does not explain.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) unaffected: BTreeSet<ArcStr>,
}

/// The services that are down, or have been within [`MAX_GRACE`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outages(BTreeMap<ArcStr, Outage>);

/// A time in which a service is known to have served.
#[derive(Debug, Clone, Copy)]
struct Served {
    since: Millis,
    until: Millis,
}

impl Outages {
    pub(super) fn get(&self, service: &str) -> Option<&Outage> {
        self.0.get(service)
    }

    pub(super) fn ends_mut(&mut self) -> impl Iterator<Item = &mut Option<Millis>> {
        self.0.values_mut().map(|outage| &mut outage.until)
    }

    /// Applies a sample. `failing_before` says how many instances of a service failed in the last one.
    pub(super) fn follow(
        &mut self,
        sample: &Sample,
        failing_before: impl Fn(&ArcStr) -> usize,
        now: Millis,
        is_starting: bool,
    ) {
        for (name, outage) in &mut self.0 {
            if sample.counts_of(name).serving() > 0 || sample.end_of(name, is_starting).is_some() {
                outage.until.get_or_insert(now);
            }
        }
        // Just after a start, dependents have not had the time to be probed.
        let is_recent = |until| is_starting || now < until + MAX_GRACE;
        self.0.retain(|_, outage| outage.until.is_none_or(is_recent));
        // Asked before the outages of this sample begin, which may be those of the dependents.
        let served = |name| Some((name, self.served(sample, name, failing_before(name))?));
        let dependents: Vec<_> = sample.declared.keys().filter_map(served).collect();
        self.begin(sample);
        for (name, served) in dependents {
            for dependency in &sample.declared[name] {
                if let Some(outage) = self.0.get_mut(dependency).filter(|it| it.spares(served)) {
                    outage.unaffected.insert(name.clone());
                }
            }
        }
        if !is_starting && !sample.is_incomplete {
            for outage in self.0.values_mut() {
                outage.unaffected.retain(|name| sample.services.contains_key(name));
            }
        }
    }

    fn begin(&mut self, sample: &Sample) {
        for (name, failing) in &sample.failing {
            if sample.counts_of(name).verdict().condition == Condition::Down {
                let new = Outage { since: failing.latest, ..Outage::default() };
                let outage = self.0.entry(name.clone()).or_insert(new);
                if outage.until.take().is_some() {
                    outage.relapsed = Some(failing.latest);
                }
            }
        }
    }

    /// The time from the end of a service's own last outage to its last success.
    fn served(&self, sample: &Sample, service: &str, failing_before: usize) -> Option<Served> {
        let until = match sample.failing.get(service) {
            None => sample.last_pass_of(service)?,
            // The instances that have failed with a dependency are no news because others pass.
            Some(failing) => failing.last_passed.filter(|_| failing.count > failing_before)?,
        };
        let since = self.get(service).map_or(Some(Millis::MIN), |own| own.until)?;
        Some(Served { since, until })
    }
}

impl Outage {
    fn spares(&self, dependent: Served) -> bool {
        let since = dependent.since.max(self.relapsed.unwrap_or(self.since));
        since + UNAFFECTED_AFTER <= dependent.until.min(self.until.unwrap_or(Millis::MAX))
    }
}
