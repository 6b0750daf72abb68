//! The pods of a workload at one moment, each with its state, and what their numbers mean.

use rollcall_model::Millis;

use super::{
    input::{Controller, Demand},
    pod::{Eviction, Pod, State},
    verdict::Tally,
};
use crate::service::Counts;

/// The pods of a workload, classified.
pub(super) struct Survey<'a> {
    pub(super) controller: &'a Controller,
    pub(super) pods: Vec<Classified<'a>>,
    pub(super) tally: Tally,
    /// How many of the wanted pods served before.
    pub(super) expected: usize,
    /// How many have served for long enough to count as recovered.
    pub(super) steady: usize,
    /// Since when the newest of the steady pods has served.
    pub(super) progress: Option<Millis>,
    /// How long its pods may take to become ready.
    pub(super) allowance: Millis,
    /// Whether its pods are meant to end.
    pub(super) is_batch: bool,
    /// Since when it has been short of pods.
    pub(super) short_since: Option<Millis>,
    /// The last eviction since about then.
    pub(super) eviction: Option<Eviction>,
    pub(super) now: Millis,
}

/// A pod with its state.
pub(super) struct Classified<'a> {
    pub(super) pod: &'a Pod,
    pub(super) state: State,
}

impl<'a> Survey<'a> {
    pub(super) fn all_pods(&self) -> impl Iterator<Item = &'a Pod> {
        self.pods.iter().map(|classified| classified.pod)
    }

    pub(super) fn having(&self, state: State) -> impl Iterator<Item = &'a Pod> {
        self.pods_where(move |own| own == state)
    }

    /// The pods whose state passes the `test`.
    pub(super) fn pods_where(&self, test: impl Fn(State) -> bool) -> impl Iterator<Item = &'a Pod> {
        let passing = self.pods.iter().filter(move |classified| test(classified.state));
        passing.map(|classified| classified.pod)
    }

    /// Whether the numbers of pods are those of an outage. It may still page nobody.
    pub(super) fn is_down(&self) -> bool {
        let Tally { serving, starting, failing, .. } = self.tally;
        self.is_outnumbered(failing, serving) || serving + starting == 0
    }

    /// Whether so many failing pods are an outage beside so many that serve.
    fn is_outnumbered(&self, failing: usize, serving: usize) -> bool {
        Counts::failing_of(failing, failing + serving).pages() && 2 * serving < self.expected
    }

    /// How many pods are failing or blocked, without those that are missing.
    pub(super) fn troubled_pods(&self) -> usize {
        self.pods_where(State::is_trouble).count()
    }

    /// How many pods serve or may have, or take the place of one that has.
    pub(super) fn may_have_served(&self) -> usize {
        let Self { tally, allowance, now, .. } = *self;
        let have_run = tally.serving + tally.failing;
        // The first pods of a workload take the place of none.
        if self.is_young(now) {
            return have_run;
        }
        // A standby is old, and has never been ready.
        let late = self.having(State::Starting).filter(|pod| pod.is_late(allowance, now)).count();
        have_run + (tally.starting - late)
    }

    /// Whether the workload is younger than its allowance.
    pub(super) const fn is_young(&self, now: Millis) -> bool {
        now - self.controller.created < self.allowance
    }

    /// Whether it takes no requests, and all its pods that do not serve are meant to be out at times.
    pub(super) fn is_idle_by_design(&self) -> bool {
        let mut out = self.pods_where(State::is_out).peekable();
        self.controller.demand == Demand::Unexposed
            && out.peek().is_some()
            && out.all(|pod| pod.may_idle)
    }

    /// Whether an outage is over. A pod that has replaced a failing one proves nothing until it serves.
    pub(super) fn is_up_again(&self) -> bool {
        let Tally { serving, starting, .. } = self.tally;
        let unproven = self.tally.troubled() + starting + serving - self.steady;
        self.steady > 0 && !self.is_outnumbered(unproven, self.steady)
    }

    /// When the last of its pods ceased to serve, as far as they show that.
    pub(super) fn down_since(&self, now: Millis) -> Millis {
        let last_out = self.pods_where(State::is_trouble).map(Pod::out_since).max();
        let refused = self.controller.replica_failure.as_ref().map(|failure| failure.since);
        last_out.or(refused).unwrap_or(now).min(now)
    }
}
