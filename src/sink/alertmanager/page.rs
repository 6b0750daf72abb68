//! Whether the page of a service is due, and which of its checks it names.
//!
//! The service's verdict decides. But a status may be missing, or in doubt, so the judge is also asked
//! what it would say once that is known. A page begins and ends only if that cannot change the answer.

use std::cmp::Reverse;

use crate::{
    judge::service::{Counts, State},
    model::clock::Timestamp,
};

/// The instances of a service, or the targets of one of its checks.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tally {
    confirmed: Counts,
    /// Another daemon may have seen a later status of these.
    unconfirmed: Counts,
}

/// What is to become of a page, from its end to its beginning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Over,
    /// It waits for its last failing targets.
    Recovering,
    /// It would be due if unconfirmed targets failed. Their former owner may have paged for failures that
    /// it could not store.
    Doubtful,
    /// It would be due if the targets without a status failed, so it stays as it is.
    Undecided,
    Due,
}

/// A check that the page may name.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) targets: Tally,
    /// Whether this daemon can count on somebody to send the page under this name.
    pub(super) is_eligible: bool,
    /// Whether the page has this name already, and no other daemon has to come to the same choice.
    pub(super) is_kept: bool,
    /// When it first failed according to the catalog, which is the same for all daemons.
    pub(super) since: Option<Timestamp>,
}

/// Of the states of an instance's checks, each with whether it is unconfirmed, the greatest by this counts. One confirmed
/// failure is enough, but a success needs all checks to be confirmed.
pub(super) fn weight((state, is_unconfirmed): (State, bool)) -> (State, bool) {
    (state, is_unconfirmed != (state == State::Critical))
}

impl Tally {
    /// Each instance comes with the whole that it is a part of, if it is one.
    pub(super) fn of_instances(mut all: Vec<(Option<u64>, (State, bool))>) -> Self {
        all.sort_by_key(|(whole, it)| (*whole, Reverse((it.0.as_part(), weight(*it)))));
        all.dedup_by(|next, first| first.0.is_some() && first.0 == next.0);
        let mut tally = Self::default();
        for (_, (state, is_unconfirmed)) in all {
            tally.count(state, is_unconfirmed);
        }
        tally
    }

    pub(super) const fn count(&mut self, state: State, is_unconfirmed: bool) {
        if is_unconfirmed { self.unconfirmed.count(state) } else { self.confirmed.count(state) }
    }

    /// With the targets of other daemons, which the catalog confirms.
    pub(super) fn with(self, others: Counts) -> Self {
        Self { confirmed: self.confirmed + others, ..self }
    }

    pub(super) fn counts(&self) -> Counts {
        self.confirmed + self.unconfirmed
    }

    /// Whether it pages even if the unconfirmed failures are over.
    pub(super) fn is_certain(&self) -> bool {
        (self.confirmed + self.unconfirmed.assuming(&[State::Critical], State::Passing)).pages()
    }

    pub(super) fn stage(&self) -> Stage {
        let has_failures = self.counts().failing() > 0;
        // Those that have long had no result do not keep up a page by themselves.
        let open = [State::Pending, State::Starting, State::Inconclusive];
        let worst =
            self.confirmed.assuming(if has_failures { &open } else { &open[..1] }, State::Critical);
        if self.counts().pages() {
            Stage::Due
        } else if (worst + self.unconfirmed).pages() {
            Stage::Undecided
        } else if (worst + self.unconfirmed.assuming(&[State::Passing], State::Critical)).pages() {
            Stage::Doubtful
        } else if has_failures {
            Stage::Recovering
        } else {
            Stage::Over
        }
    }
}

/// The stage of the page under the name of each check. While the service pages, it is due for each check
/// that fails at most of its targets, or else for the one that fails at the most.
pub(super) fn stages(service: &Tally, checks: &[Candidate]) -> Vec<Stage> {
    let whole = service.stage();
    let has_majority = checks.iter().any(|it| it.is_eligible && it.targets.stage() == Stage::Due);
    let rank = |(at, it): &(usize, &Candidate)| {
        let failing = it.targets.counts().failing();
        // Another name would be another page for the same outage.
        (it.is_kept, it.is_eligible && failing > 0, failing, it.since.map(Reverse), Reverse(*at))
    };
    let chosen =
        checks.iter().enumerate().max_by_key(rank).filter(|_| !has_majority).map(|it| it.0);
    let stage = |(at, it): (usize, &Candidate)| match (whole, it.targets.stage()) {
        (Stage::Due, _) if chosen == Some(at) => Stage::Due,
        (Stage::Due, Stage::Over) if it.targets.confirmed.sum(&[State::Pending]) > 0 => {
            Stage::Undecided
        }
        (Stage::Due, own) => own,
        (Stage::Recovering, Stage::Over) => Stage::Over,
        (whole, _) => whole,
    };
    checks.iter().enumerate().map(stage).collect()
}
