//! A compact copy of what is shown per target, read once: a hundred bytes per target.

use std::sync::Arc;

use rollcall_monitor::{
    checks::{Check, Class},
    state::Sample,
};
use rollcall_runtime::metrics::text::push_escaped;

/// All targets, in output order.
#[derive(Debug)]
pub(super) struct Targets {
    checks: Vec<Arc<Check>>,
    seen: Vec<Seen>,
    /// The classes of the targets, one entry per run of targets with the same class.
    classes: Vec<Arc<Class>>,
    /// The ids of the instances, escaped and concatenated.
    names: String,
}

#[derive(Debug)]
struct Seen {
    sample: Sample,
    class: u32,
    /// Where the id ends in `names`; it starts where the previous one ends.
    end: u32,
}

impl Targets {
    /// Reads the values of these checks.
    pub(super) fn new(checks: Vec<Arc<Check>>) -> Self {
        let mut seen = Vec::with_capacity(checks.len());
        let mut classes: Vec<Arc<Class>> = Vec::new();
        let mut names = String::new();
        for check in &checks {
            if classes.last().is_none_or(|last| !Arc::ptr_eq(last, &check.class)) {
                classes.push(Arc::clone(&check.class));
            }
            push_escaped(&mut names, check.instance.as_str());
            seen.push(Seen {
                sample: check.slot.sample(),
                class: offset(classes.len() - 1),
                end: offset(names.len()),
            });
        }
        Self { checks, seen, classes, names }
    }

    pub(super) fn len(&self) -> usize {
        self.seen.len()
    }

    pub(super) fn check(&self, index: usize) -> &Check {
        &self.checks[index]
    }

    /// The targets from `first` on, each with its values, class and instance id.
    pub(super) fn starting_at(
        &self,
        first: usize,
    ) -> impl Iterator<Item = (&Sample, &Arc<Class>, &str)> {
        let before = first.checked_sub(1).map_or(0, |before| self.seen[before].end);
        self.seen[first..].iter().scan(before, move |start, seen| {
            let name = &self.names[*start as usize..seen.end as usize];
            *start = seen.end;
            Some((&seen.sample, &self.classes[seen.class as usize], name))
        })
    }
}

fn offset(n: usize) -> u32 {
    u32::try_from(n).expect("names of 4 GiB do not fit in memory beside their checks")
}
