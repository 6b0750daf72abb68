//! Decides whether a check has errors, and at which of its targets.
//!
//! A [`Meter`] begins with a failure, and ends when failures have become rare. It is a sequential test over the results
//! of all targets: it decides as soon as the failures exceed what chance would give at a lower rate. What tells errors
//! from crashes and restarts are [flips](Probed::is_flip).

use std::collections::BTreeMap;

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::tally::Tally;
use crate::page::timing::{RELAPSE, has_passed};

/// So many failures in a row may be an outage of their target. Further ones are no evidence of errors.
pub(super) const LONG_RUN: u32 = 3;

/// Errors are found once the failures exceed this share of the results by [`FOUND_MARGIN`]. The share is below a fifth,
/// so that a fifth is found in minutes.
const SHARE: f64 = 0.15;
const FOUND_MARGIN: f64 = 4.0;
const LIKELY_MARGIN: f64 = 1.5;

/// It also takes so many flips, and more than two for each target. A crash or a rollout gives one for each at most.
const MIN_FLIPS: f64 = 6.0;

/// A meter that has found nothing ends when failures have been rarer than this for long enough.
const NOISE: f64 = 0.04;

/// Errors are taken to begin anew whenever failures have been rarer than this.
const ONSET: f64 = 0.12;

/// Errors are over after so many results without a failure. Each failure takes back [`SETBACK`] of them, so they end
/// below a rate of 7 %.
const RECOVERY: u32 = 40;
const SETBACK: u32 = 13;

/// After so many results without a failure, further ones are wanted to show whether the errors are over.
const LULL: u32 = 5;

/// Errors are not known to go on after so many results without a failure.
const RECENT: u32 = 10;

/// The evidence fades after about so many results for each target: ten minutes, at the default interval.
const MEMORY: f64 = 67.0;

/// A share is that of about so many results of all targets, and of at least so many of each. That makes it right to
/// within 15 points, and lets it follow a change in two or three minutes.
const SHARE_MEMORY: f64 = 30.0;
const MIN_SHARE_MEMORY: f64 = 10.0;

/// A check with fewer targets needs as many results as one with this number.
const FEW_TARGETS: u32 = 3;

/// The schedule of so many targets gives as many results as follow-ups would.
const MANY_TARGETS: u32 = 20;

/// After a flip, so many further results are wanted soon. Errors at a third of the requests show again within them in
/// 998 of 1,000 cases.
const FOLLOW_UP: u32 = 15;

/// A target errs if it has at least this part of the failures that a typical failing one has. So a stray failure beside
/// one sick instance does not make two.
const BLAME: f64 = 0.2;

/// The results of a check since its failures began.
#[derive(Debug, Clone, Default)]
pub struct Meter {
    targets: u32,
    /// The targets that have failed, by the id of their instance.
    tallies: BTreeMap<ArcStr, Tally>,
    /// What stands for a target without a tally, if the errors were found before a restart.
    presumed: Option<Tally>,
    /// The failures beyond [`NOISE`] and beyond [`ONSET`], as cumulative sums.
    excess: f64,
    surge: f64,
    results: f64,
    failures: f64,
    flips: f64,
    since_failure: u32,
    /// How many results are left of [`FOLLOW_UP`].
    wanted: u32,
    /// For how many more results there are no follow-ups, because a target has refused them.
    pause: u32,
    is_likely: bool,
    /// Present once errors are found: the progress towards [`RECOVERY`].
    found: Option<u32>,
}

/// How sure it is that a check has errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Evidence {
    /// A probe has failed, as one does now and then.
    Isolated,
    /// It has happened more than once.
    Suspected,
    /// That is enough to explain an outage which is known from other signs, but not to page by itself.
    Likely,
    Found,
}

/// A conclusive result of one target.
#[derive(Debug, Clone, Copy)]
pub struct Probed<'a> {
    /// The id of its instance.
    pub target: &'a str,
    pub at: Millis,
    pub fails: bool,
    /// How many probes in a row the target had failed before, or else passed.
    pub failures_before: u32,
    pub passes_before: u32,
}

/// What a result has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Nothing,
    /// A failure that fits the errors so far, and is no stray one after their end.
    Error,
    /// Such a failure that is the first after a time with few.
    Onset,
    /// The meter has done: there are no errors, or none any more.
    End,
}

/// A meter at one moment, to be read for each target.
#[derive(Debug, Clone, Copy)]
pub struct Gauge<'a> {
    meter: &'a Meter,
    /// The least blame of a target that errs.
    threshold: f64,
    now: Millis,
}

/// What a meter says of a target that is not dead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reading {
    /// The percentage of its probes that fail.
    pub percent: usize,
    /// Whether that is a real part of the check's errors.
    pub errs: bool,
}

impl Probed<'_> {
    /// Whether it ends a run that is too short for a restart: one or two failures, or a single pass.
    pub(super) const fn is_flip(&self) -> bool {
        if self.fails {
            self.passes_before == 1
        } else {
            self.failures_before > 0 && self.failures_before < LONG_RUN
        }
    }

    /// Whether a meter begins with it. The failures of a target that has long been dead begin none.
    pub const fn begins_meter(&self) -> bool {
        self.fails && self.failures_before < LONG_RUN
    }
}

impl Meter {
    /// Goes on with errors that were found before a restart.
    pub fn resumed(percent: u8) -> Self {
        let share = f64::from(percent) / 100.0;
        Self {
            presumed: Some(Tally::erring(share, MIN_SHARE_MEMORY)),
            since_failure: RECENT,
            found: Some(0),
            ..Self::default()
        }
    }

    /// One that is [resumed](Self::resumed) does not.
    pub const fn knows_targets(&self) -> bool {
        self.targets > 0
    }

    pub const fn set_targets(&mut self, targets: u32) {
        self.targets = targets;
    }

    pub fn observe(&mut self, probed: &Probed<'_>) -> Step {
        // A single pass is a flip only after a failure, and not as the first result of a new target or a new daemon.
        let has_failed = self.tallies.contains_key(probed.target);
        let passes_before = if has_failed { probed.passes_before } else { 0 };
        let probed = &Probed { passes_before, ..*probed };
        if !self.tally(probed) {
            return Step::Nothing;
        }
        let fails = probed.fails;
        let is_onset = fails && self.surge <= 0.0;
        if probed.failures_before < LONG_RUN {
            self.count(probed);
        }
        self.since_failure = if fails { 0 } else { self.since_failure.saturating_add(1) };
        self.pause = if fails { 0 } else { self.pause.saturating_sub(1) };
        self.wanted = if probed.is_flip() { FOLLOW_UP } else { self.wanted.saturating_sub(1) };
        if let Some(progress) = self.found {
            return self.follow_recovery(progress, fails);
        }
        if self.excess <= 0.0 {
            return Step::End;
        }
        self.weigh(probed);
        match (is_onset, fails) {
            (true, _) => Step::Onset,
            (false, true) => Step::Error,
            (false, false) => Step::Nothing,
        }
    }

    /// Adds a result to the tally of its target. Returns whether it bears on errors, which that of a dead one does not.
    fn tally(&mut self, probed: &Probed<'_>) -> bool {
        let targets = f64::from(self.targets.max(1));
        if !self.tallies.contains_key(probed.target) {
            let new = match &self.presumed {
                Some(presumed) => presumed.clone(),
                // It has passed as many probes as the others have had meanwhile. Older ones say little about now.
                None if probed.begins_meter() => {
                    Tally::after((self.results / targets).clamp(1.0, f64::from(LULL)), probed.at)
                }
                None => return probed.failures_before == 0,
            };
            self.tallies.insert(probed.target.into(), new);
        }
        let Some(tally) = self.tallies.get_mut(probed.target) else { return false };
        if !tally.is_dead(probed.at) {
            tally.add(probed, (SHARE_MEMORY / targets).max(MIN_SHARE_MEMORY));
            return true;
        }
        if !probed.fails {
            tally.end_outage();
        }
        tally.last_result = probed.at;
        false
    }

    fn count(&mut self, probed: &Probed<'_>) {
        let scale = f64::from(self.targets.max(FEW_TARGETS));
        let failure = f64::from(probed.fails);
        let kept = 1.0 - 1.0 / (MEMORY * scale);
        self.results = self.results.mul_add(kept, 1.0);
        self.failures = self.failures.mul_add(kept, failure);
        self.flips = self.flips.mul_add(kept, f64::from(probed.is_flip()));
        // The limit keeps the failures of an outage from prolonging the meter for hours.
        let limit = 5.0 + scale / 3.0;
        self.excess = (self.excess + failure - NOISE).min(limit);
        self.surge = (self.surge + failure - ONSET).clamp(0.0, limit);
    }

    /// Decides whether errors are likely, or found. Only a flip adds to that, since other failures may begin an outage.
    fn weigh(&mut self, probed: &Probed<'_>) {
        let margin = self.results.mul_add(-SHARE, self.failures);
        let is_likely = self.flips > 1.0 && margin >= LIKELY_MARGIN;
        if !probed.is_flip() {
            self.is_likely &= is_likely;
            return;
        }
        self.is_likely = is_likely;
        let flips = MIN_FLIPS.max(f64::from(self.targets).mul_add(2.0, 0.5));
        if self.flips >= flips && margin >= FOUND_MARGIN {
            self.found = Some(0);
        }
    }

    fn follow_recovery(&mut self, progress: u32, fails: bool) -> Step {
        let progress = if fails { progress.saturating_sub(SETBACK) } else { progress + 1 };
        self.found = Some(progress);
        if progress >= RECOVERY.max(self.targets.saturating_mul(3)) {
            Step::End
        } else if progress == 0 {
            Step::Error
        } else {
            Step::Nothing
        }
    }

    pub fn evidence(&self) -> Evidence {
        match self.found {
            Some(_) => Evidence::Found,
            None if self.is_likely => Evidence::Likely,
            None if self.flips > 1.0 => Evidence::Suspected,
            None => Evidence::Isolated,
        }
    }

    /// Takes errors that are suspected as found, because people have been paged for them. They then end like any others.
    pub fn confirm(&mut self) {
        if self.found.is_none() && self.evidence() >= Evidence::Suspected {
            self.found = Some(0);
        }
    }

    /// Whether errors may have just begun or ended, and the schedule would take minutes to show that. They are looked for
    /// only in about the first 80 results, so a target that keeps failing now and then does not keep getting extra probes.
    pub fn wants_results(&self) -> bool {
        let is_undecided = if self.found.is_some() {
            self.since_failure >= LULL
        } else {
            // Several targets soon show a second flip by their schedule, and have a single one more often.
            let has_reason = self.targets < FEW_TARGETS || self.evidence() >= Evidence::Suspected;
            has_reason && self.wanted > 0 && self.results < MEMORY
        };
        is_undecided && self.pause == 0 && (1..MANY_TARGETS).contains(&self.targets)
    }

    /// Takes a short run of failures that were inconclusive at first, and have turned out to be the target's.
    pub fn add_withheld_failures(&mut self, target: &str, count: u8, at: Millis) {
        let failures = f64::from(count);
        self.results += failures;
        self.failures += failures;
        self.excess += failures * (1.0 - NOISE);
        self.flips += 1.0;
        self.wanted = FOLLOW_UP;
        self.since_failure = 0;
        self.found = self.found.map(|progress| progress.saturating_sub(SETBACK * u32::from(count)));
        let new = || self.presumed.clone().unwrap_or_else(|| Tally::after(1.0, at));
        let tally = self.tallies.entry(target.into()).or_insert_with(new);
        tally.add_short_run(failures);
        tally.last_result = at;
    }

    /// Wants no further results before the next failure, because only the extra probes fail.
    pub const fn end_follow_ups(&mut self) {
        // The end of errors has to be seen in time even so.
        self.pause = if self.found.is_some() { LULL } else { u32::MAX };
    }

    pub const fn is_recent(&self) -> bool {
        self.since_failure < RECENT
    }

    /// Forgets the targets that are gone.
    pub fn prune(&mut self, now: Millis) {
        self.tallies.retain(|_, tally| !has_passed(tally.last_result, RELAPSE, now));
    }

    pub fn gauge(&self, now: Millis) -> Gauge<'_> {
        // One that has erred and then died still counts. Otherwise a stray failure beside it would become typical.
        let flipped = self.tallies.values().filter(|tally| tally.has_flipped);
        let sum: f64 = flipped.clone().map(Tally::blame).sum();
        // The mean over failures instead of targets, which the targets with few do not lower.
        let typical = flipped.map(|tally| tally.blame().powi(2)).sum::<f64>() / sum.max(1.0);
        Gauge { meter: self, threshold: typical * BLAME, now }
    }
}

impl Gauge<'_> {
    /// `None` if the target is dead, or fails without the meter having seen that begin.
    pub fn of(&self, target: &str, is_critical: bool) -> Option<Reading> {
        let Meter { tallies, presumed, .. } = self.meter;
        let Some(tally) = tallies.get(target).or(presumed.as_ref()) else {
            return (!is_critical).then(Reading::default);
        };
        let errs = tally.has_flipped && tally.blame() >= self.threshold;
        if tally.is_dead(self.now) || (is_critical && !errs) {
            return None;
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "it is 0 to 100"
        )]
        let percent = (tally.share * 100.0).round() as usize;
        Some(Reading { percent, errs })
    }
}
