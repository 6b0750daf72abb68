//! When each service was down, and which of its dependents did without it.

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::{record::Member, sample::Sample};
use crate::page::timing::{ERRORS_TOGETHER, MAX_GRACE, TOGETHER};

/// A time in which no instance of a service passed, with its relapses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outage {
    pub(super) since: Millis,
    pub(super) until: Option<Millis>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    relapse: Option<Relapse>,
    /// The dependents whose failures it does not explain.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) unaffected: BTreeSet<ArcStr>,
}

/// The latest relapse of an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Relapse {
    since: Millis,
    /// For how long the service had been down by then, in all.
    down_before: Millis,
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

    /// Applies a sample. `member` gives the latest part of a service in an incident, as it was before.
    pub(super) fn follow<'a>(
        &mut self,
        sample: &Sample,
        member: impl Fn(&ArcStr) -> Option<&'a Member>,
        now: Millis,
        is_warming_up: bool,
    ) {
        for (name, outage) in &mut self.0 {
            let serves = sample.health_of(name).serving() > 0 && !sample.is_down(name);
            if serves || sample.end_of(name, is_warming_up).is_some() {
                outage.until.get_or_insert(now);
            }
        }
        // Just after a start, dependents have not had the time to be probed.
        let is_recent = |until| is_warming_up || now < until + MAX_GRACE;
        self.0.retain(|_, outage| outage.until.is_none_or(is_recent));
        // Asked before the outages of this sample begin, which may be those of the dependents.
        let dependents: Vec<_> = (sample.declared.keys())
            // Just after a start, one may pass because its dependency has recovered unseen.
            .filter(|name| !is_warming_up || sample.failing.contains_key(*name))
            .filter_map(|name| Some((name, self.served(sample, name, member(name), now)?)))
            .collect();
        self.begin(sample);
        for (name, served) in dependents {
            for dependency in &sample.declared[name] {
                if let Some(outage) = self.0.get_mut(dependency).filter(|it| it.spares(served)) {
                    outage.unaffected.insert(name.clone());
                }
            }
        }
        if !is_warming_up && !sample.is_incomplete {
            for outage in self.0.values_mut() {
                outage.unaffected.retain(|name| sample.services.contains_key(name));
            }
        }
    }

    fn begin(&mut self, sample: &Sample) {
        for (name, failing) in &sample.failing {
            if sample.is_down(name) {
                let new = Outage { since: failing.latest, ..Outage::default() };
                let outage = self.0.entry(name.clone()).or_insert(new);
                if let Some(until) = outage.until.take() {
                    let down_before = outage.down_between(outage.since, until);
                    outage.relapse = Some(Relapse { since: failing.latest, down_before });
                }
            }
        }
    }

    /// The time from a service's own last recovery to its last success.
    fn served(
        &self,
        sample: &Sample,
        service: &str,
        before: Option<&Member>,
        now: Millis,
    ) -> Option<Served> {
        let worst = before.filter(|it| it.ended.is_none()).map(|it| &it.description);
        let has_paged = worst.is_some_and(|it| it.health().pages());
        let until = if has_paged || sample.health_of(service).pages() {
            // Most of it may have failed with a dependency. Then only a further failure is news.
            let failing = sample.failing.get(service)?;
            failing.last_passed.filter(|_| failing.count > before.map_or(0, |it| it.failing))?
        } else {
            sample.last_pass_of(service)?
        };
        // Between intermittent errors, a success shows nothing.
        let follows = before.is_some_and(|it| it.dependency.is_some());
        let suspected = (sample.suspected.get(service))
            .filter(|it| now - it.since < ERRORS_TOGETHER || (follows && it.is_recent));
        let until = sample.errors_of(service).or(suspected).map_or(until, |it| until.min(it.since));
        let up = self.get(service).map_or(Some(Millis::MIN), |own| own.until)?;
        Some(Served { since: up.max(before.and_then(|it| it.ended).unwrap_or(up)), until })
    }
}

impl Outage {
    fn spares(&self, dependent: Served) -> bool {
        self.down_between(dependent.since, dependent.until) >= TOGETHER
    }

    /// For how long the service was down between two moments, at least.
    fn down_between(&self, from: Millis, to: Millis) -> Millis {
        let Relapse { since, down_before } =
            self.relapse.unwrap_or(Relapse { since: self.since, down_before: 0 });
        let latest = to.min(self.until.unwrap_or(to)).saturating_sub(from.max(since)).max(0);
        if from <= self.since && to >= since { down_before + latest } else { latest }
    }
}
