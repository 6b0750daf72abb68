//! Iterates over all checks in slices.
//!
//! With a million checks, visiting all of them takes a good part of a second. Doing so in one go
//! would block registrations for as long, and take CPU time from the probes.

use std::sync::Arc;

use super::{Check, CheckTable, InstanceChecks};

/// Instances per slice; looking them up takes a few tenths of a millisecond.
const PART: usize = 512;

/// All checks in slices, ordered by service name, instance and id. Checks that exist throughout are
/// returned exactly once; those that are added, removed or moved to another service meanwhile may
/// be missing.
#[derive(Debug)]
pub struct Walk<'a> {
    check_table: &'a CheckTable,
    last: Option<InstanceChecks>,
}

impl<'a> Walk<'a> {
    pub(super) const fn new(check_table: &'a CheckTable) -> Self {
        Self { check_table, last: None }
    }
}

impl Iterator for Walk<'_> {
    type Item = Vec<Arc<Check>>;

    fn next(&mut self) -> Option<Self::Item> {
        let state = self.check_table.read();
        let mut checks = Vec::with_capacity(PART);
        let mut last = None;
        for existing in state.instances.after(self.last.as_ref()).take(PART) {
            checks.extend_from_slice(existing.checks());
            last = Some(existing);
        }
        self.last = Some(last?.clone());
        Some(checks)
    }
}
