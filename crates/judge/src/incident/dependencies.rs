//! The dependencies that services declare, and what is wrong with them.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    fmt,
};

use arcstr::ArcStr;

use super::{phrase::list, sample::Sample};

/// The metadata key whose value lists the dependencies of a service, separated by commas.
pub const KEY: &str = "depends_on";

/// Most dependencies of a service.
pub const MAX_DEPENDENCIES: usize = 32;

/// Most services that the message about a cycle names.
const MAX_NAMED: usize = 10;

/// The dependencies of each service that has any.
pub type Declared = BTreeMap<ArcStr, BTreeSet<ArcStr>>;

/// A declaration that has no effect.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Problem {
    /// Services that depend on each other, by name.
    Cycle(Vec<ArcStr>),
    /// A service, and the unknown one that it depends on.
    Unknown([ArcStr; 2]),
}

impl Problem {
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Cycle(_) => "cycle",
            Self::Unknown(_) => "unknown",
        }
    }

    /// The services whose names it reveals.
    pub fn services(&self) -> &[ArcStr] {
        match self {
            Self::Cycle(services) => services,
            Self::Unknown(both) => both,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cycle(all) if all.len() == 1 => write!(f, "{} depends on itself", all[0]),
            Self::Cycle(all) => {
                write!(f, "{} depend on each other", list(all, MAX_NAMED))
            }
            Self::Unknown([service, name]) => {
                write!(f, "{service} depends on {name}, which is no known service")
            }
        }
    }
}

/// Adds the dependencies that one instance of a service lists, separated by commas.
pub(super) fn declare(declared: &mut Declared, service: &ArcStr, names: &str) {
    let known = declared.entry(service.clone()).or_default();
    for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        if known.len() < MAX_DEPENDENCIES && !known.contains(name) {
            known.insert(name.into());
        }
    }
}

impl Sample {
    /// Finds what is wrong with the dependencies, and drops those within cycles: none of such
    /// services can be said to cause the failure of another.
    pub(super) fn vet_dependencies(&mut self) -> Vec<Problem> {
        let cycles = cycles(&self.declared);
        for cycle in &cycles {
            for service in cycle {
                if let Some(own) = self.declared.get_mut(service) {
                    own.retain(|name| cycle.binary_search(name).is_err());
                }
            }
        }
        let unknown = self.declared.iter().flat_map(|(service, own)| {
            let unknown = own.iter().filter(|name| !self.services.contains_key(*name));
            unknown.map(|name| Problem::Unknown([service.clone(), name.clone()]))
        });
        cycles.into_iter().map(Problem::Cycle).chain(unknown).collect()
    }
}

/// The sets of services that depend on each other, all sorted (Kosaraju's algorithm).
pub fn cycles(declared: &Declared) -> Vec<Vec<ArcStr>> {
    let mut dependents = HashMap::<&ArcStr, Vec<&ArcStr>>::new();
    for (service, own) in declared {
        for name in own {
            dependents.entry(name).or_default().push(service);
        }
    }
    let mut seen = HashSet::new();
    let mut cycles = Vec::new();
    // In this order, a search along the reversed edges reaches just the services that are in a cycle with its start.
    for start in post_order(declared).into_iter().rev() {
        let mut stack = vec![start];
        let mut component = Vec::new();
        while let Some(service) = stack.pop() {
            if seen.insert(service) {
                component.push(service.clone());
                stack.extend(dependents.get(service).into_iter().flatten());
            }
        }
        if component.len() > 1 || (component.len() == 1 && declared[start].contains(start)) {
            component.sort_unstable();
            cycles.push(component);
        }
    }
    cycles.sort_unstable();
    cycles
}

/// The services that have dependencies, as a depth-first search leaves them. It does not recurse,
/// since clients decide how long a chain is.
fn post_order(declared: &Declared) -> Vec<&ArcStr> {
    enum Visit<'a> {
        Enter(&'a ArcStr),
        Leave(&'a ArcStr),
    }

    let mut seen = HashSet::new();
    let mut order = Vec::new();
    let mut stack: Vec<_> = declared.keys().map(Visit::Enter).collect();
    while let Some(visit) = stack.pop() {
        match visit {
            Visit::Enter(service) => {
                if let Some(own) = declared.get(service)
                    && seen.insert(service)
                {
                    stack.push(Visit::Leave(service));
                    stack.extend(own.iter().map(Visit::Enter));
                }
            }
            Visit::Leave(service) => order.push(service),
        }
    }
    order
}
