//! Which instances are new, and have not passed yet.
//!
//! That is a fact about an instance, whatever becomes of its checks and whichever daemon probes them. So it
//! is kept here, from one sample to the next. Those that fail meanwhile are also saved with the incidents.
//!
//! The time for starting belongs to the service: an instance that replaces one that never passed gets what is left.

use std::{cmp::Reverse, collections::HashMap};

use arcstr::ArcStr;

use rollcall_judge::{
    page::timing::{CLOSING, STARTING, has_passed},
    service::State,
};
use rollcall_model::Millis;

/// The instances of one sample, by their keys.
#[derive(Debug, Default)]
pub(super) struct Roster {
    /// The instances that are not new, sorted once the sample is complete.
    established: Vec<u64>,
    new: HashMap<u64, Start>,
    /// By service, the new instances that have failed and just gone without a replacement. The oldest is last.
    unreplaced: HashMap<ArcStr, Vec<Departure>>,
}

/// An instance as one sample finds it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sighting<'a> {
    /// See [`Subject::key`](super::population::Subject::key).
    pub(super) key: u64,
    pub(super) service: &'a ArcStr,
    pub(super) state: State,
}

/// The time that a new instance has for starting.
#[derive(Debug, Clone)]
struct Start {
    service: ArcStr,
    since: Millis,
    has_failed: bool,
    /// Whether its failures count already.
    is_over: bool,
}

/// A new instance that has failed, and has gone without ever passing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Departure {
    /// Its [`Start::since`], which a replacement inherits.
    came: Millis,
    /// When a sample first lacked it.
    went: Millis,
}

impl Roster {
    pub(super) fn is_empty(&self) -> bool {
        self.established.is_empty() && self.new.is_empty()
    }

    /// Adds an instance, and returns whether it is new. If the roster `before` lacks it, `first_seen` is asked since
    /// when it is.
    pub(super) fn add(
        &mut self,
        sighting: Sighting<'_>,
        before: &Self,
        first_seen: impl FnOnce() -> Option<Millis>,
    ) -> bool {
        let Some(mut start) = before.start_of(sighting, first_seen) else {
            self.established.push(sighting.key);
            return false;
        };
        start.has_failed |= sighting.state == State::Critical;
        self.new.insert(sighting.key, start);
        true
    }

    /// The start with which an instance enters the next roster; `None` if it is not new.
    fn start_of(
        &self,
        sighting: Sighting<'_>,
        first_seen: impl FnOnce() -> Option<Millis>,
    ) -> Option<Start> {
        let Sighting { key, service, state } = sighting;
        // A stale instance has served too, until its results stopped.
        if matches!(state, State::Passing | State::Warning | State::Stale) {
            return None;
        }
        if let Some(start) = self.new.get(&key) {
            return Some(start.clone());
        }
        if self.is_established(key) {
            return None;
        }
        let since = first_seen()?;
        Some(Start { service: service.clone(), since, has_failed: false, is_over: false })
    }

    /// Settles how much time each new instance has left. Call it once all instances have been added.
    pub(super) fn complete(&mut self, before: &Self, now: Millis) {
        self.established.sort_unstable();
        self.note_departures(before, now);
        // The youngest replaces the oldest. It may have come before that went.
        let mut starts: Vec<_> = self.new.values_mut().collect();
        starts.sort_unstable_by_key(|start| -start.since);
        for start in starts {
            if let Some(departures) = self.unreplaced.get_mut(&start.service)
                && let Some(replaced) =
                    departures.pop_if(|oldest| !has_passed(start.since, CLOSING, oldest.went))
            {
                start.since = start.since.min(replaced.came);
            }
            start.is_over |= has_passed(start.since, STARTING, now);
        }
    }

    /// Adds the failed newcomers that have gone since the roster `before`, and forgets those that went long ago.
    fn note_departures(&mut self, before: &Self, now: Millis) {
        self.unreplaced.clone_from(&before.unreplaced);
        for (key, start) in &before.new {
            if start.has_failed && !self.new.contains_key(key) && !self.is_established(*key) {
                let departure = Departure { came: start.since, went: now };
                self.unreplaced.entry(start.service.clone()).or_default().push(departure);
            }
        }
        self.unreplaced.retain(|_, departures| {
            departures.retain(|departure| !has_passed(departure.went, CLOSING, now));
            departures.sort_unstable_by_key(|departure| Reverse(*departure));
            !departures.is_empty()
        });
    }

    /// Since when a new instance is starting, which it is only while `others_serve`. Once it has counted as failing it
    /// goes on doing so, or its outage would seem to have ended.
    pub(super) fn starting_since(&mut self, key: u64, others_serve: bool) -> Option<Millis> {
        let start = self.new.get_mut(&key)?;
        if !others_serve {
            start.is_over = true;
        }
        (!start.is_over).then_some(start.since)
    }

    fn is_established(&self, key: u64) -> bool {
        self.established.binary_search(&key).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replacement_inherits_the_start_of_an_instance_that_never_passed() {
        let (mut before, service) = (Roster::default(), ArcStr::from("web"));
        // The minute, the only instance with its state, and the minute since which that is starting.
        for (minute, key, state, expected) in [
            (0, 1, State::Critical, Some(0)),
            (4, 2, State::Critical, Some(0)),
            (5, 2, State::Critical, None),
            (20, 3, State::Critical, None),
            (21, 3, State::Passing, None),
            (22, 4, State::Critical, Some(22)),
            (25, 4, State::Passing, None),
            (26, 5, State::Critical, Some(26)),
            (28, 6, State::Passing, None),
            (32, 7, State::Critical, Some(32)),
        ] {
            let (mut roster, now) = (Roster::default(), minute * 60_000);
            roster.add(Sighting { key, service: &service, state }, &before, || Some(now));
            roster.complete(&before, now);
            assert_eq!(
                roster.starting_since(key, true).map(|it| it / 60_000),
                expected,
                "{minute}"
            );
            before = roster;
        }
    }
}
