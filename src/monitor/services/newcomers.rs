//! Which instances are new, and have not passed yet.
//!
//! That is a fact about an instance, whatever becomes of its checks and whichever daemon probes them. So it
//! is kept here, from one sample to the next. Those that fail meanwhile are also saved with the incidents.

use std::collections::HashMap;

use crate::judge::{incident::Millis, service::State};

/// For how long a new instance may fail without counting against its service.
const STARTING: Millis = 5 * 60_000;

/// The instances of one sample, by their keys.
#[derive(Debug, Default)]
pub(super) struct Roster {
    /// Sorted once the sample is complete.
    established: Vec<u64>,
    /// With when each was first seen.
    new: HashMap<u64, Millis>,
}

impl Roster {
    pub(super) fn is_empty(&self) -> bool {
        self.established.is_empty() && self.new.is_empty()
    }

    /// Adds an instance, and returns since when it is new, if it is. `first_seen` is asked for that if the roster
    /// `before` lacks it.
    pub(super) fn add(
        &mut self,
        (key, state): (u64, State),
        before: &Self,
        now: Millis,
        first_seen: impl FnOnce() -> Option<Millis>,
    ) -> Option<Millis> {
        let is_established = matches!(state, State::Passing | State::Warning | State::Stale)
            || before.established.binary_search(&key).is_ok();
        let since = (!is_established).then(|| before.new.get(&key).copied().or_else(first_seen));
        // A clock that is set back must not prolong a start.
        let since = since.flatten().filter(|since| (now - since).abs() < STARTING);
        match since {
            Some(since) => drop(self.new.insert(key, since)),
            None => self.established.push(key),
        }
        since
    }

    /// Has the failures of a new instance count from now on.
    pub(super) fn establish(&mut self, key: u64) {
        self.new.remove(&key);
        self.established.push(key);
    }

    pub(super) fn complete(mut self) -> Self {
        self.established.sort_unstable();
        self
    }
}
