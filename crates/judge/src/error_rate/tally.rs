//! The recent results of one target of a check that has errors.

use rollcall_model::Millis;

use super::meter::{LONG_RUN, Probed};
use crate::page::timing::{RELAPSE, TOGETHER, has_passed};

/// The failures for which a target is blamed fade after about so many of its results.
const BLAME_MEMORY: f64 = 40.0;

/// A target is dead once a run of failures as long as its own would be less likely than this at its share.
const UNLIKELY: f64 = 0.001;

#[derive(Debug, Clone, Default)]
pub(super) struct Tally {
    /// These two fade soon, so that the share follows a change.
    results: f64,
    failures: f64,
    /// The share of failures at the last one. It stays while the errors end, so that people are told of the end, and
    /// not of every step towards it.
    pub(super) share: f64,
    /// The share before the present run of failures.
    share_before_run: f64,
    /// Its failures, which fade slowly, so that it goes on erring through a lucky streak.
    blame: f64,
    blame_before_run: f64,
    /// Whether it has [flipped](Probed::is_flip). A target that has only crashed has not.
    pub(super) has_flipped: bool,
    /// How many probes in a row it has failed, and when it passed or began to fail before them.
    run: u32,
    run_since: Millis,
    pub(super) last_result: Millis,
}

impl Tally {
    /// That of a target which is about to fail for the first time, after so many `passes`.
    pub(super) fn after(passes: f64, at: Millis) -> Self {
        Self { results: passes, run_since: at, ..Self::default() }
    }

    /// That of a target which is known to have failed this `share` of so many `results`.
    pub(super) fn erring(share: f64, results: f64) -> Self {
        let failures = share * results;
        Self { results, failures, share, blame: failures, has_flipped: true, ..Self::default() }
    }

    /// Takes a result. The share is that of about the last `memory` ones.
    pub(super) fn add(&mut self, probed: &Probed<'_>, memory: f64) {
        let failure = f64::from(probed.fails);
        let blame = self.blame();
        let share_before = self.failures / self.results.max(1.0);
        let kept = 1.0 - 1.0 / memory;
        self.results = self.results.mul_add(kept, 1.0);
        self.failures = self.failures.mul_add(kept, failure);
        self.blame = blame.mul_add(1.0 - 1.0 / BLAME_MEMORY, failure);
        self.has_flipped |= probed.is_flip();
        if probed.fails {
            // A share that always ended with a failure would be too high.
            self.share = share_before;
        } else if self.run > 0 {
            self.share = self.failures / self.results;
        }
        if self.run == 0 {
            self.run_since = probed.at;
            self.share_before_run = share_before;
            self.blame_before_run = blame;
        }
        self.run = if probed.fails { probed.failures_before.saturating_add(1) } else { 0 };
        self.last_result = probed.at;
    }

    /// Takes a short run of failures whose end it has been given already.
    pub(super) fn add_short_run(&mut self, failures: f64) {
        self.results += failures;
        self.failures += failures;
        self.blame += failures;
        self.share = self.failures / self.results;
        self.has_flipped = true;
    }

    /// Takes in that it was dead and has passed a probe. The outage says nothing about the share after it. But if it has
    /// erred before, it is taken to go on with that.
    pub(super) fn end_outage(&mut self) {
        let has_flipped = self.has_flipped;
        let blame = if has_flipped { self.blame() } else { 0.0 };
        *self = Self { blame, has_flipped, ..Self::after(1.0, self.last_result) };
    }

    /// The failures that show it to err. A run that its earlier share does not explain, such as a restart, is left out.
    pub(super) fn blame(&self) -> f64 {
        if self.is_run_unlikely() { self.blame_before_run } else { self.blame }
    }

    fn is_run_unlikely(&self) -> bool {
        self.run >= LONG_RUN && self.share_before_run.powf(f64::from(self.run)) < UNLIKELY
    }

    /// Whether its present run of failures is an outage, and no bad luck.
    pub(super) fn is_dead(&self, now: Millis) -> bool {
        if self.run < LONG_RUN {
            return false;
        }
        let lasts = |time| has_passed(self.run_since, time, now);
        !self.has_flipped || (self.is_run_unlikely() && lasts(TOGETHER)) || lasts(RELAPSE)
    }
}
