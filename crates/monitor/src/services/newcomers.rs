//! Which instances are new, and have not passed yet.
//!
//! That is a fact about an instance, whatever becomes of its checks and whichever daemon probes them. So it
//! is kept here, from one sample to the next. Those that fail meanwhile are also saved with the incidents.
//!
//! The time for starting belongs to the service: an instance that replaces one that never passed gets what is left.

use std::collections::HashMap;

use arcstr::ArcStr;

use rollcall_judge::{
    page::timing::{CLOSING, STARTING, has_passed},
    service::State,
};
use rollcall_model::Millis;

/// The instances of one sample, by their keys.
#[derive(Debug, Default)]
pub(super) struct Roster {
    /// Sorted once the sample is complete.
    established: Vec<u64>,
    new: HashMap<u64, Start>,
    /// By service, the new instances that have failed and just gone without a replacement: when each came and went.
    unreplaced: HashMap<ArcStr, Vec<(Millis, Millis)>>,
}

#[derive(Debug, Clone)]
struct Start {
    service: ArcStr,
    since: Millis,
    has_failed: bool,
    /// Whether its failures count already.
    is_over: bool,
}

impl Roster {
    pub(super) fn is_empty(&self) -> bool {
        self.established.is_empty() && self.new.is_empty()
    }

    /// Adds an instance, and returns whether it is new. If the roster `before` lacks it, `first_seen` is asked since
    /// when it is.
    pub(super) fn add(
        &mut self,
        (key, service, state): (u64, &ArcStr, State),
        before: &Self,
        first_seen: impl FnOnce() -> Option<Millis>,
    ) -> bool {
        let start = if matches!(state, State::Passing | State::Warning | State::Stale) {
            None
        } else {
            before.new.get(&key).cloned().or_else(|| {
                let since = (!before.is_established(key)).then(first_seen)??;
                Some(Start { service: service.clone(), since, has_failed: false, is_over: false })
            })
        };
        let Some(mut start) = start else {
            self.established.push(key);
            return false;
        };
        start.has_failed |= state == State::Critical;
        self.new.insert(key, start);
        true
    }

    /// Call it once all instances have been added.
    pub(super) fn complete(&mut self, before: &Self, now: Millis) {
        self.established.sort_unstable();
        self.unreplaced.clone_from(&before.unreplaced);
        for (key, start) in &before.new {
            if start.has_failed && !self.new.contains_key(key) && !self.is_established(*key) {
                self.unreplaced.entry(start.service.clone()).or_default().push((start.since, now));
            }
        }
        self.unreplaced.retain(|_, all| {
            all.retain(|(_, went)| !has_passed(*went, CLOSING, now));
            all.sort_unstable_by(|a, b| b.cmp(a));
            !all.is_empty()
        });
        // The youngest replaces the oldest. It may have come before that went.
        let mut starts: Vec<_> = self.new.values_mut().collect();
        starts.sort_unstable_by_key(|it| -it.since);
        for start in starts {
            let gone = self.unreplaced.get_mut(&start.service);
            if let Some((since, _)) = gone
                .and_then(|all| all.pop_if(|(_, went)| !has_passed(start.since, CLOSING, *went)))
            {
                start.since = start.since.min(since);
            }
            start.is_over |= has_passed(start.since, STARTING, now);
        }
    }

    /// Since when a new instance is starting, which it is only while `others_serve`. Once it has counted as failing it
    /// goes on doing so, or its outage would seem to have ended.
    pub(super) fn starting_since(&mut self, key: u64, others_serve: bool) -> Option<Millis> {
        let start = self.new.get_mut(&key)?;
        start.is_over |= !others_serve;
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
            roster.add((key, &service, state), &before, || Some(now));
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
