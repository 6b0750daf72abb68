//! Suspects a host outside the cluster, such as a managed database, if the workloads that name it fail together.
//!
//! Nobody has asked for probes of such a host, so the failures of those workloads are the only evidence.

use std::{cmp::Reverse, collections::HashMap};

use arcstr::ArcStr;

use rollcall_judge::workload::{Link, MINUTE, Need, Tracker};
use rollcall_model::Millis;

use super::{Surroundings, place_of};
use crate::hub::{references::NamedHost, summary::Key, workloads::is_job};

/// Failures that are further apart do not count together.
const TOGETHER: Millis = MINUTE;

/// How long a further failure waits for enough others to make their host a suspect. The first has paged already.
const GATHERING: Millis = 30_000;

/// Most hosts that are named as equally likely.
const MAX_SUSPECTS: usize = 3;

/// The hosts that workloads name, and that are no Service with pods.
#[derive(Default)]
pub(super) struct Hosts<'a> {
    of_workloads: HashMap<&'a Key, Vec<&'a NamedHost>>,
    namers: HashMap<&'a ArcStr, Namers<'a>>,
    /// When each workload has failed whose failure nothing in the cluster explains.
    failures: HashMap<&'a Key, Millis>,
}

/// The workloads that name one host.
#[derive(Default)]
struct Namers<'a> {
    count: usize,
    /// In the order of their times.
    failures: Vec<Failure<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Failure<'a> {
    at: Millis,
    workload: &'a Key,
}

/// How a host looks from the failure of one workload that names it.
struct Case<'a> {
    host: &'a NamedHost,
    namers: usize,
    /// How many of the namers have failed at about that time, with this one.
    failing: usize,
    /// Whether another has failed first.
    is_further: bool,
}

impl<'a> Hosts<'a> {
    pub(super) fn of(surroundings: &Surroundings<'a>) -> Self {
        let workloads = surroundings.workloads;
        let is_outside = |host: &&NamedHost| {
            host.services.iter().flatten().all(|key| workloads.service(*key).is_none())
        };
        let mut hosts = Self::default();
        // A Job mostly does not run, so that it does not fail says nothing.
        for (&key, workload) in workloads.all.iter().filter(|(key, _)| !is_job(key)) {
            let named = workload.newest_pod().into_iter().flat_map(|pod| &pod.hosts);
            let named: Vec<_> = named.filter(is_outside).collect();
            if named.is_empty() {
                continue;
            }
            let failed_at = surroundings.tracker(key).and_then(Tracker::failed_at);
            let failed_at = failed_at.filter(|at| !surroundings.is_explained(key, workload, *at));
            for host in &named {
                let namers = hosts.namers.entry(&host.name).or_default();
                namers.count += 1;
                namers.failures.extend(failed_at.map(|at| Failure { at, workload: key }));
            }
            hosts.failures.extend(failed_at.map(|at| (key, at)));
            hosts.of_workloads.insert(key, named);
        }
        for namers in hosts.namers.values_mut() {
            namers.failures.sort_unstable();
        }
        hosts.attribute_failures();
        hosts
    }

    /// Lets each failure count only for the hosts of which the largest share of namers has failed. So the clients of one
    /// database cast no suspicion on a host that all workloads name.
    fn attribute_failures(&mut self) {
        let mut cleared = Vec::new();
        for &key in self.failures.keys() {
            let shared = || self.cases(key).filter(|case| case.failing > 1);
            let Some(most) = shared().map(|case| case.percent()).max() else { continue };
            let lesser = shared().filter(|case| case.percent() < most);
            cleared.extend(lesser.map(|case| (key, case.host)));
        }
        for (key, host) in cleared {
            if let Some(namers) = self.namers.get_mut(&host.name) {
                namers.failures.retain(|failure| failure.workload != key);
            }
            if let Some(named) = self.of_workloads.get_mut(key) {
                named.retain(|other| other.name != host.name);
            }
        }
    }

    /// Whether a workload names a host that another names too.
    pub(super) fn is_shared_by(&self, key: &Key) -> bool {
        self.named_by(key).any(|host| self.namers[&host.name].count > 1)
    }

    /// The suspect that explains most failures. Of equals, that is the one which the fewest workloads do without.
    pub(super) fn need(&self, key: &Key) -> Option<Need> {
        let rank = |case: &Case<'_>| (Reverse(case.failing), case.namers);
        let mut suspects: Vec<_> = self.cases(key).filter(Case::is_convincing).collect();
        suspects.sort_by_key(|case| (rank(case), &case.host.name));
        let first = suspects.first()?;
        let equals = suspects.iter().filter(|case| rank(case) == rank(first)).take(MAX_SUSPECTS);
        let names: Vec<_> = equals.map(|case| case.host.name.as_str()).collect();
        let NamedHost { variable, name, .. } = first.host;
        Some(Need {
            statement: format!(
                "{} names {name}, like other workloads that failed",
                place_of(variable.as_ref())
            ),
            link: Link::suspecting(name.clone(), &names.join(" or ")),
            out_since: self.failures[key],
            is_of_node: false,
        })
    }

    /// Whether further failures may be about to show that this one belongs to the page of another.
    pub(super) fn is_gathering(&self, key: &Key, now: Millis) -> bool {
        self.failures.get(key).is_some_and(|at| (now - at).abs() < GATHERING)
            && self.cases(key).any(|case| case.is_further)
            && !self.cases(key).any(|case| case.is_convincing())
    }

    fn named_by(&self, key: &Key) -> impl Iterator<Item = &'a NamedHost> {
        self.of_workloads.get(key).into_iter().flatten().copied()
    }

    /// There are none unless the workload has an unexplained failure.
    fn cases(&self, key: &Key) -> impl Iterator<Item = Case<'a>> {
        self.named_by(key).filter_map(move |host| {
            let at = *self.failures.get(key)?;
            let Namers { count, failures } = &self.namers[&host.name];
            let first = failures.partition_point(|other| other.at < at - TOGETHER);
            let end = failures.partition_point(|other| other.at <= at + TOGETHER);
            let is_further = failures[first].workload != key;
            Some(Case { host, namers: *count, failing: end - first, is_further })
        })
    }
}

impl Case<'_> {
    const fn percent(&self) -> usize {
        100 * self.failing / self.namers
    }

    /// Two failures among many namers may be a coincidence. But many a workload stays ready without its database, so a
    /// majority is too much to ask.
    const fn is_convincing(&self) -> bool {
        match self.failing {
            0 | 1 => false,
            2 => self.namers <= 3,
            failing => 4 * failing >= self.namers,
        }
    }
}
