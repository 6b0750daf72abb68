//! Gives the checks of an instance different ids. Consul's need not differ if they are derived from
//! names, but ours are metric labels.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use arcstr::ArcStr;
use foldhash::fast::RandomState;

use rollcall_monitor::checks::CheckSpec;

use super::numbered;

/// The ids that are taken.
#[derive(Debug, Default)]
pub struct UniqueIds {
    taken: HashSet<ArcStr, RandomState>,
    /// The last number that was appended to each id. No lower one is free.
    numbers: HashMap<ArcStr, usize, RandomState>,
}

impl FromIterator<ArcStr> for UniqueIds {
    fn from_iter<I: IntoIterator<Item = ArcStr>>(taken: I) -> Self {
        Self { taken: taken.into_iter().collect(), ..Self::default() }
    }
}

impl UniqueIds {
    /// The ids of these checks.
    pub fn of(checks: &[CheckSpec]) -> Self {
        checks.iter().map(|check| check.definition.id.shared()).collect()
    }

    /// Takes `base`, with the lowest free number appended if necessary.
    pub fn take(&mut self, base: ArcStr) -> ArcStr {
        if self.taken.insert(base.clone()) {
            return base;
        }
        let number = self.numbers.entry(base.clone()).or_insert(1);
        loop {
            *number += 1;
            let id = numbered(&base, *number);
            if !self.taken.contains(&*id) {
                let id = ArcStr::from(id);
                self.taken.insert(id.clone());
                return id;
            }
        }
    }

    /// The check, with another id if its own is taken.
    pub fn assign(&mut self, mut check: CheckSpec) -> CheckSpec {
        if let Ok(id) = self.take(check.definition.id.shared()).try_into()
            && let Some(definition) = Arc::get_mut(&mut check.definition)
        {
            definition.id = id;
        }
        check
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_that_is_taken_gets_the_lowest_free_number() {
        let mut ids: UniqueIds = ["ttl-3".into()].into_iter().collect();
        let taken = ["ttl", "ttl", "tcp", "ttl", "ttl-2", "ttl"].map(|base| ids.take(base.into()));
        assert_eq!(taken, ["ttl", "ttl-2", "tcp", "ttl-4", "ttl-2-2", "ttl-5"]);
    }
}
