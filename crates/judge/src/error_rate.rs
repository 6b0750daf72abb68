//! Whether a fifth or more of a check's probes fail, although they seldom do so three times in a row.
//!
//! A [`Test`] begins with a failure and takes the results of all targets. It is a sequential test: it decides
//! as soon as the failures exceed what chance would give at a lower rate. It changes no status.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

/// So many failures in a row are an outage of their target. Further ones say nothing about a rate.
const LONG_RUN: u32 = 3;

/// Errors are found once the failures exceed this share of the results by [`MARGIN`]. The share is below
/// a fifth, so that a fifth is found in minutes.
const SHARE: f64 = 0.15;
const MARGIN: f64 = 4.0;

/// It also takes so many shorter runs of failures, and more than two for each target. A crash or a rollout
/// gives one for each at most.
const MIN_SHORT_RUNS: f64 = 6.0;

/// A test that has found nothing ends when failures have been rarer than this for long enough.
const NOISE: f64 = 0.04;

/// An old test takes errors to begin anew whenever failures have been rarer than this.
const ONSET: f64 = 0.12;

/// Errors are over after so many results without a failure. Each failure takes back [`SETBACK`] of them, so
/// they end below a rate of 7 %.
const RECOVERY: u32 = 40;
const SETBACK: u32 = 13;

/// Errors are not known to go on after so many results without a failure.
const RECENT: u32 = 10;

/// Results fade after about so many for each target: ten minutes, at the default interval.
const MEMORY: f64 = 67.0;

/// Services with fewer targets need as many results as one with this number.
const MIN_TARGETS: u32 = 3;

/// After a short run of failures, so many further results are wanted soon. Errors at a third of the requests show again
/// within them in 998 of 1,000 cases.
const FOLLOW_UP: u32 = 15;

/// The results of a check since its failures began.
#[derive(Debug, Clone, Default)]
pub struct Test {
    targets: u32,
    /// The failures beyond [`NOISE`] and beyond [`ONSET`], as cumulative sums.
    excess: f64,
    surge: f64,
    results: f64,
    failures: f64,
    short_runs: f64,
    since_failure: u32,
    /// How many results are left of [`FOLLOW_UP`].
    wanted: u32,
    /// Whether a target has refused extra probes since the last failure.
    is_rate_limited: bool,
    /// Once errors are found: their percentage, and the progress towards [`RECOVERY`].
    found: Option<(u8, u32)>,
}

/// What a result has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Nothing,
    /// A failure that fits the errors so far, and is no stray one after their end.
    Error,
    /// Such a failure that is the first of a surge, after a long time with fewer.
    Onset,
    /// The test is over: there are no errors, or none any more.
    End,
}

/// The failures of a check that one daemon has seen. Daemons share it, and incidents keep it: a new field needs a
/// default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Errors {
    pub service: ArcStr,
    pub check: ArcStr,
    /// Its targets that are alive, without those that another check of the service stands for.
    pub targets: usize,
    /// Zero while they are only suspected.
    pub percent: u8,
    pub since: Millis,
    pub last_failed: Millis,
    /// Whether one of the latest results was a failure.
    pub is_recent: bool,
    /// Whether they are too few to be suspected.
    #[serde(skip)]
    pub is_isolated: bool,
    /// See [`Test::wants_results`].
    #[serde(skip)]
    pub wants_results: bool,
    /// Such as `500` or `timeout_response`.
    pub reason: ArcStr,
    pub detail: ArcStr,
}

impl Test {
    /// Goes on with errors that were found before a restart.
    pub fn resumed(percent: u8) -> Self {
        let (results, failures) = (100.0, f64::from(percent));
        Self {
            results,
            failures,
            since_failure: RECENT,
            found: Some((percent, 0)),
            ..Self::default()
        }
    }

    /// Whether a result counts, after so many failures of its target in a row.
    pub const fn counts(run: u32) -> bool {
        run < LONG_RUN
    }

    /// Whether a target is dead after so many failures in a row, and has no errors any more.
    pub const fn is_dead(run: u32) -> bool {
        run >= 2 * LONG_RUN
    }

    /// One that is [resumed](Self::resumed) does not.
    pub const fn knows_targets(&self) -> bool {
        self.targets > 0
    }

    pub const fn set_targets(&mut self, targets: u32) {
        self.targets = targets;
    }

    /// Takes a result that [counts](Self::counts), after a `run` of failures.
    pub fn observe(&mut self, fails: bool, run: u32) -> Step {
        let (scale, failure) = (f64::from(self.targets.max(MIN_TARGETS)), f64::from(fails));
        let kept = 1.0 - 1.0 / (MEMORY * scale);
        self.results = self.results.mul_add(kept, 1.0);
        self.failures = self.failures.mul_add(kept, failure);
        self.short_runs = self.short_runs.mul_add(kept, f64::from(!fails && run > 0));
        self.since_failure = if fails { 0 } else { self.since_failure.saturating_add(1) };
        self.is_rate_limited &= !fails;
        self.wanted = if !fails && run > 0 { FOLLOW_UP } else { self.wanted.saturating_sub(1) };
        // The limit keeps the failures of an outage from prolonging the test for hours.
        let limit = 5.0 + scale / 3.0;
        let is_onset = fails && self.surge <= 0.0 && self.results > MEMORY * scale / 4.0;
        self.excess = (self.excess + failure - NOISE).min(limit);
        self.surge = (self.surge + failure - ONSET).clamp(0.0, limit);
        match self.found {
            Some((percent, progress)) if fails => {
                let progress = progress.saturating_sub(SETBACK);
                self.found =
                    Some((if progress == 0 { self.estimate() } else { percent }, progress));
                if progress == 0 { Step::Error } else { Step::Nothing }
            }
            Some((percent, progress)) => {
                self.found = Some((percent, progress + 1));
                let needed = RECOVERY.max(self.targets.saturating_mul(3));
                if progress + 1 >= needed { Step::End } else { Step::Nothing }
            }
            None if self.excess <= 0.0 => Step::End,
            None => {
                let runs = MIN_SHORT_RUNS.max(f64::from(self.targets).mul_add(2.0, 0.5));
                if self.short_runs >= runs && self.failures >= self.results.mul_add(SHARE, MARGIN) {
                    self.found = Some((self.estimate(), 0));
                }
                match (is_onset, fails) {
                    (true, _) => Step::Onset,
                    (false, true) => Step::Error,
                    (false, false) => Step::Nothing,
                }
            }
        }
    }

    /// The percentage of failures in steps of ten, once errors are found.
    pub fn percent(&self) -> Option<u8> {
        self.found.map(|(percent, _)| percent)
    }

    /// Whether errors are found, or have occurred more than once.
    pub fn is_suspicious(&self) -> bool {
        self.found.is_some() || self.short_runs > 1.0
    }

    /// Whether errors may have just begun or ended, and its targets are too few for their schedule to show that in
    /// minutes. They are looked for only in about the first 80 results, so a target that keeps failing now and then does
    /// not keep getting extra probes.
    pub fn wants_results(&self) -> bool {
        let is_undecided = match self.found {
            None => self.wanted > 0 && self.results < MEMORY,
            Some(_) => !self.is_recent(),
        };
        is_undecided && !self.is_rate_limited && (1..MIN_TARGETS).contains(&self.targets)
    }

    /// Takes a short run of failures that were inconclusive at first, and have turned out to be the target's.
    pub fn add_withheld_failures(&mut self, count: u8) {
        self.results += f64::from(count);
        self.failures += f64::from(count);
        self.excess += f64::from(count) * (1.0 - NOISE);
        self.short_runs += 1.0;
        self.wanted = FOLLOW_UP;
    }

    /// Wants no further results before the next failure, because only the extra probes fail.
    pub const fn end_follow_ups(&mut self) {
        self.is_rate_limited = true;
    }

    pub const fn is_recent(&self) -> bool {
        self.since_failure < RECENT
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is 1 to 9")]
    fn estimate(&self) -> u8 {
        // A test begins with a failure and decides after a cluster of them, which would overstate the rate.
        let share = self.failures / (self.results + 3.0);
        (share * 10.0).round().clamp(1.0, 9.0) as u8 * 10
    }
}

impl Errors {
    /// The errors of a service with so many instances, from those of its checks at all daemons. Like failures,
    /// they must concern most instances.
    pub(crate) fn of_service(all: &[Self], instances: usize) -> Option<Self> {
        let found = || all.iter().filter(|it| it.percent > 0);
        let targets: usize = found().map(|it| it.targets).sum();
        // All daemons choose the same check to name.
        let first =
            found().min_by_key(|it| (it.since, &it.check)).filter(|_| targets * 2 > instances)?;
        let weighted: usize = found().map(|it| usize::from(it.percent) * it.targets).sum();
        Some(Self {
            targets,
            percent: u8::try_from((weighted / targets + 5) / 10 * 10).unwrap_or(u8::MAX),
            last_failed: found().map(|it| it.last_failed).max()?,
            is_recent: found().any(|it| it.is_recent),
            ..first.clone()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_model::hash;

    /// Targets that are probed in turn, ten seconds apart each, and again at once after a failure.
    struct Fleet {
        runs: Vec<u32>,
        test: Option<Test>,
        draws: u64,
        turn: usize,
    }

    impl Fleet {
        fn new(targets: usize, seed: u64) -> Self {
            Self { runs: vec![0; targets], test: None, draws: seed << 32, turn: 0 }
        }

        fn percent(&self) -> Option<u8> {
            self.test.as_ref()?.percent()
        }

        /// One regular probe and its confirmations.
        fn probe(&mut self, mut fails: impl FnMut(u64) -> bool) {
            let (at, targets) = (self.turn % self.runs.len(), self.runs.len());
            self.turn += 1;
            loop {
                self.draws += 1;
                let (fails, run) = (fails(hash::mix(self.draws) % 100), self.runs[at]);
                self.runs[at] = if fails { run + 1 } else { 0 };
                if Test::counts(run) && (fails || self.test.is_some()) {
                    let test = self.test.get_or_insert_default();
                    test.set_targets(u32::try_from(targets).unwrap());
                    if test.observe(fails, run) == Step::End {
                        self.test = None;
                    }
                }
                if !(1..LONG_RUN).contains(&self.runs[at]) {
                    return;
                }
            }
        }

        /// Whether errors are found, or are over, within so many seconds at this rate.
        fn changes_within(&mut self, seconds: usize, percent: u64) -> bool {
            let before = self.percent().is_some();
            (0..seconds * self.runs.len() / 10).any(|_| {
                self.probe(|draw| draw < percent);
                self.percent().is_some() != before
            })
        }
    }

    fn found_of_1000(targets: usize, seconds: usize, percent: u64) -> usize {
        (0..1000).filter(|seed| Fleet::new(targets, *seed).changes_within(seconds, percent)).count()
    }

    #[test]
    fn a_fifth_is_found_in_minutes_and_a_twentieth_is_not() {
        assert!(found_of_1000(3, 290, 30) >= 990);
        assert!(found_of_1000(3, 1200, 20) >= 980);
        assert!(found_of_1000(1, 900, 30) >= 990);
        assert!(found_of_1000(30, 290, 20) >= 990);
        assert!(found_of_1000(3, 1800, 10) <= 50);
        assert!(found_of_1000(3, 1800, 5) <= 2);
    }

    #[test]
    fn a_month_of_one_percent_is_never_found() {
        assert!((0..20).all(|seed| !Fleet::new(3, seed).changes_within(30 * 86_400, 1)));
    }

    #[test]
    fn errors_stay_found_while_they_last_and_end_within_three_minutes() {
        for seed in 0..100 {
            let mut fleet = Fleet::new(3, seed);
            assert!(fleet.changes_within(900, 30));
            assert!(!fleet.changes_within(3600, 30));
            assert!(matches!(fleet.percent(), Some(20..=40)), "{:?}", fleet.percent());
            assert!(fleet.changes_within(180, 0));
        }
    }

    #[test]
    fn crashes_and_two_short_rollouts_are_no_errors() {
        let mut fleet = Fleet::new(3, 0);
        for turn in 0..10_000 {
            fleet.probe(|_| turn % 4 == 0);
            assert_eq!(fleet.percent(), None);
        }
        let mut fleet = Fleet::new(20, 0);
        for turn in 0..200 {
            let mut failures = 0..if turn < 40 { 2 } else { 0 };
            fleet.probe(|_| failures.next().is_some());
            assert_eq!(fleet.percent(), None);
        }
    }

    #[test]
    fn errors_after_long_noise_have_an_onset_of_their_own() {
        let mut test = Test::default();
        let mut onsets =
            |every| (0..240).filter(|n| test.observe(n % every == 0, 0) == Step::Onset).count();
        assert!(onsets(12) > 10);
        assert_eq!(onsets(3), 1);
    }

    #[test]
    fn the_errors_of_a_service_are_those_at_most_of_its_instances() {
        let at = |percent, since| Errors { targets: 1, percent, since, ..Errors::default() };
        assert_eq!(Errors::of_service(&[at(60, 1), at(0, 0)], 2), None);
        let whole = Errors::of_service(&[at(40, 2), at(20, 1), at(0, 0)], 3).unwrap();
        assert_eq!((whole.percent, whole.since, whole.targets), (30, 1, 2));
    }
}
