//! Counts the instances, and how many of a service are published as critical. The guard's limits
//! are shares of these numbers.

use std::{collections::HashMap, time::Duration};

use arcstr::ArcStr;
use foldhash::fast::RandomState;
use tokio::time::Instant;

use rollcall_judge::{
    Verdict,
    policy::{Crowd, Groups},
};
use rollcall_runtime::cpu::Stopwatch;
use rollcall_store::{Checked, Tables};

use crate::rows;

/// The minimum age at which a count is repeated.
const CENSUS: Duration = Duration::from_secs(1);

/// Counting takes at most one part in this many of the time, since it is slow with a million
/// instances.
const SHARE: u32 = 50;

/// Most services whose counts are kept. Beyond that, all of them are dropped.
const MAX_SERVICES: usize = 4096;

/// The metadata keys that may name an instance's zone. The first one present is used.
const ZONE: [&str; 2] = ["zone", "availability_zone"];

/// The latest counts of the instances on a node, or on all nodes, that have running checks.
#[derive(Debug, Default)]
pub(super) struct Census {
    all: Option<Counted<All>>,
    services: HashMap<ArcStr, Counted<OfService>, RandomState>,
}

/// A count, when it was made, and how long it took.
#[derive(Debug, Clone, Copy)]
struct Counted<T> {
    at: Instant,
    took: Duration,
    count: T,
}

/// The number of instances, in total and by zone.
#[derive(Debug, Default)]
struct All {
    all: usize,
    zones: HashMap<ArcStr, usize, RandomState>,
}

/// The number of instances of a service, and how many of them are published as critical.
#[derive(Debug, Clone, Copy, Default)]
struct OfService {
    all: usize,
    critical: usize,
}

impl<T> Counted<T> {
    fn make(count: impl FnOnce() -> T) -> Self {
        let (at, stopwatch) = (Instant::now(), Stopwatch::start());
        let count = count();
        Self { at, took: stopwatch.stop(), count }
    }

    fn is_old(&self) -> bool {
        self.at.elapsed() >= CENSUS.max(self.took * SHARE)
    }
}

impl Census {
    /// The recent numbers of instances: in total, in the same service and in the same zone. Without a
    /// node, those of all nodes count.
    pub(super) fn crowd(&mut self, groups: &Groups, tables: &Tables, node: Option<&str>) -> Crowd {
        let OfService { all: service, critical: service_out } = groups
            .service
            .as_ref()
            .map(|name| self.of(name.as_str(), tables, node))
            .unwrap_or_default();
        let All { all, zones } = &self.all(tables, node).count;
        let zone = groups.zone.as_ref().and_then(|zone| zones.get(zone)).copied();
        Crowd { all: *all, service, service_out, zone: zone.unwrap_or_default() }
    }

    fn all(&mut self, tables: &Tables, node: Option<&str>) -> &Counted<All> {
        if self.all.as_ref().is_some_and(Counted::is_old) {
            self.all = None;
        }
        self.all.get_or_insert_with(|| Counted::make(|| All::count(tables, node)))
    }

    fn of(&mut self, service: &str, tables: &Tables, node: Option<&str>) -> OfService {
        if let Some(counted) = self.services.get(service).filter(|counted| !counted.is_old()) {
            return counted.count;
        }
        if self.services.len() >= MAX_SERVICES {
            self.services.clear();
        }
        let counted = Counted::make(|| OfService::count(service, tables, node));
        self.services.insert(service.into(), counted);
        counted.count
    }
}

impl All {
    fn count(tables: &Tables, node: Option<&str>) -> Self {
        let mut counted = Self::default();
        let all = node.is_none().then(|| tables.nodes().map(|node| node.name.as_str()));
        let nodes = all.into_iter().flatten().chain(node);
        for instance in nodes.flat_map(|node| tables.each_checked_on(node)) {
            if is_watched(instance) {
                counted.all += 1;
                if let Some(zone) = zone(&instance.row.meta) {
                    *counted.zones.entry(zone.clone()).or_default() += 1;
                }
            }
        }
        counted
    }
}

impl OfService {
    fn count(service: &str, tables: &Tables, node: Option<&str>) -> Self {
        let mut counted = Self::default();
        // The store looks up names ignoring case, but consumers distinguish them.
        let here = |Checked { row, .. }: &&Checked| {
            node.is_none_or(|node| row.node.eq_ignore_ascii_case(node)) && *row.name == *service
        };
        for instance in tables.checked_service(service).filter(here).filter(|one| is_watched(one)) {
            let mut verdicts = instance.checks().map(|check| rows::published(check.status));
            counted.all += 1;
            counted.critical += usize::from(verdicts.any(|verdict| verdict == Verdict::Critical));
        }
        counted
    }
}

/// Whether any of an instance's checks is run here.
fn is_watched(instance: &Checked) -> bool {
    instance.checks().any(|check| !check.run.is_empty())
}

/// The zone named in an instance's metadata.
pub(super) fn zone(meta: &rollcall_model::compact::Pairs) -> Option<&ArcStr> {
    ZONE.iter().find_map(|key| meta.get(key))
}
