//! Estimates how soon a failure is detected, and how often chance causes a false alarm. Pure.
//!
//! A target may fail at any moment with equal probability. Then the rest of the gap between two
//! runs passes until its next probe starts. Every run has its own random jitter around a fixed
//! grid, so the lengths of the gaps have a triangular distribution, like the sum of two dice. The
//! remaining time follows from renewal theory: its density is the share of gaps that are longer,
//! divided by the interval (Feller, *An Introduction to Probability Theory* II, XI.4). From the
//! start of the first failing probe the sequence is deterministic, and `after_first` walks through
//! it.

use std::time::Duration;

use rollcall_judge::Thresholds;
use rollcall_model::Schedule;

/// The length of a year in seconds.
const YEAR: f64 = 365.25 * 86_400.0;

/// How a target fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Manner {
    /// It fails at once, by refusing connections or answering with an error.
    Refusing,
    /// It does not answer, so every probe runs into its timeout.
    Silent,
}

/// The given percentile of the time from a target's failure until it is observed critical. Assumes
/// that the target was healthy before, that the budget for confirming probes was not used up, and that
/// no tripwire detected the failure earlier.
pub fn noticed(
    schedule: &Schedule,
    thresholds: &Thresholds,
    manner: Manner,
    percent: u8,
) -> Duration {
    noticed_by(schedule, thresholds, (manner, Overlap::Allowed), percent)
}

/// Whether probes that confirm a timeout may be in flight together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Overlap {
    Allowed,
    /// Each waits for the end of the one before, as programs do.
    Never,
}

/// Like [`noticed`], for probes of any type.
pub(crate) fn noticed_by(
    schedule: &Schedule,
    thresholds: &Thresholds,
    (manner, overlap): (Manner, Overlap),
    percent: u8,
) -> Duration {
    let share = f64::from(percent.min(100)) / 100.0;
    let rest = rest(schedule.jitter.clamp(0.0, 0.5), share);
    // In the worst case, jitter brings two runs closer together by up to twice its share.
    let closer = if percent > 90 { 2.0 * schedule.jitter } else { 0.0 };
    let closer = schedule.interval.mul_f64(closer);
    schedule.interval.mul_f64(rest) + after_first(schedule, thresholds, (manner, overlap), closer)
}

/// The expected number of false alarms per year for one check if this share of its probes fails by
/// chance, independently of each other. A row of failures starts after a success, so `(1 − p) p^k`
/// of all probes complete a row of `k`.
pub fn false_alarms(schedule: &Schedule, thresholds: &Thresholds, share: f64) -> f64 {
    let failures = i32::try_from(thresholds.failures_before_critical()).unwrap_or(i32::MAX);
    let probes = YEAR / schedule.interval.as_secs_f64().max(f64::MIN_POSITIVE);
    probes * (1.0 - share) * share.powi(failures)
}

/// The given quantile of the time until the next run, in intervals.
fn rest(jitter: f64, share: f64) -> f64 {
    // The probability that the remaining time is longer than 1 + u, for gaps with a triangular
    // distribution over 1 ± a.
    let a = 2.0 * jitter;
    let longer = |rest: f64| {
        let u = rest - 1.0;
        if a == 0.0 || u <= -a {
            -u
        } else if u <= 0.0 {
            -u + (a + u).powi(3) / (6.0 * a * a)
        } else {
            (a - u).max(0.0).powi(3) / (6.0 * a * a)
        }
    };
    let (mut low, mut high) = (0.0, 1.0 + a);
    // Bisects once per bit of a float's precision.
    for _ in 0..f64::MANTISSA_DIGITS {
        let middle = f64::midpoint(low, high);
        if longer(middle) > 1.0 - share { low = middle } else { high = middle }
    }
    high
}

/// The time from the start of the first failing probe to the end of the deciding one. Each
/// confirming probe follows the previous one at the schedule's spacing, if it ends well before the
/// next run. All others wait for scheduled runs, of which those that come due during a probe are
/// skipped; with a fixed delay, none do. From the second probe on, a confirming one does not wait for a
/// timeout.
fn after_first(
    schedule: &Schedule,
    thresholds: &Thresholds,
    (manner, overlap): (Manner, Overlap),
    closer: Duration,
) -> Duration {
    let takes = match manner {
        Manner::Refusing => Duration::ZERO,
        Manner::Silent => schedule.timeout,
    };
    let pace = &schedule.pace;
    let spacing = pace.confirm_within / u32::from(pace.confirm_probes.max(1));
    let mut start = Duration::ZERO;
    let mut end = takes;
    let mut last_run = Duration::ZERO;
    for failures in 1..thresholds.failures_before_critical().min(MOST) {
        let next = if pace.fixed_delay {
            end.saturating_add(schedule.interval)
        } else {
            next_run(last_run, end.saturating_add(closer), schedule.interval)
        };
        let spaced = start.saturating_add(spacing);
        let overlaps = overlap == Overlap::Allowed && failures > 1 && spaced < end;
        let confirming = if overlaps { spaced } else { end.max(spaced) };
        let confirms = failures <= u32::from(pace.confirm_probes)
            && (overlaps || confirming.saturating_add(spacing) <= next);
        if confirms {
            start = confirming;
        } else {
            (start, last_run) = (next, next);
        }
        end = start.saturating_add(takes);
    }
    end
}

/// Maximum number of failures in a row to simulate.
const MOST: u32 = 10_000;

/// The first run after `end`, given the time of the last run.
fn next_run(last: Duration, end: Duration, interval: Duration) -> Duration {
    let passed = end.saturating_sub(last).as_nanos() / interval.as_nanos().max(1) + 1;
    last.saturating_add(interval.saturating_mul(u32::try_from(passed).unwrap_or(u32::MAX)))
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use rollcall_model::Pace;

    use super::*;

    fn thresholds(failures: u32) -> Thresholds {
        let failures = NonZeroU32::new(failures).unwrap();
        Thresholds::new(NonZeroU32::MIN, failures, failures).unwrap()
    }

    fn schedule(interval: u64, timeout: u64, jitter: f64, confirm_probes: u8) -> Schedule {
        Schedule {
            interval: Duration::from_millis(interval),
            timeout: Duration::from_millis(timeout),
            jitter,
            initial_delay: Duration::ZERO,
            pace: Pace { confirm_probes, ..Pace::default() },
        }
    }

    #[track_caller]
    fn check(schedule: &Schedule, failures: u32, manner: Manner, expected: [u64; 2]) {
        let at = |percent| noticed(schedule, &thresholds(failures), manner, percent).as_millis();
        assert_eq!([at(50), at(99)], expected.map(u128::from));
    }

    #[test]
    fn polling_alone_takes_an_interval_for_each_further_failure() {
        let steady = schedule(10_000, 2_000, 0.0, 0);
        check(&steady, 1, Manner::Refusing, [5_000, 9_900]);
        check(&steady, 3, Manner::Refusing, [25_000, 29_900]);
        check(&steady, 3, Manner::Silent, [27_000, 31_900]);
    }

    #[test]
    fn confirming_takes_its_own_time() {
        let confirmed = schedule(10_000, 2_000, 0.0, 3);
        check(&confirmed, 3, Manner::Refusing, [5_666, 10_566]);
        check(&confirmed, 3, Manner::Silent, [9_333, 14_233]);
        check(&confirmed, 4, Manner::Silent, [9_666, 14_566]);
        let program = noticed_by(&confirmed, &thresholds(3), (Manner::Silent, Overlap::Never), 50);
        assert_eq!(program.as_millis(), 11_000);
    }

    #[test]
    fn what_too_few_confirm_is_left_to_the_grid() {
        check(&schedule(10_000, 2_000, 0.0, 1), 3, Manner::Refusing, [15_000, 19_900]);
    }

    #[test]
    fn runs_that_come_while_a_probe_waits_are_lost() {
        check(&schedule(10_000, 25_000, 0.0, 0), 2, Manner::Silent, [60_000, 64_900]);
        check(&schedule(10_000, 10_000, 0.0, 0), 2, Manner::Silent, [35_000, 39_900]);
        // Occasionally, jitter brings the next run forward to before the end of this one.
        check(&schedule(10_000, 9_500, 0.05, 0), 2, Manner::Silent, [24_500, 39_656]);
    }

    #[test]
    fn a_fixed_delay_starts_at_the_end_of_a_probe() {
        let mut delayed = schedule(10_000, 12_000, 0.0, 0);
        delayed.pace.fixed_delay = true;
        check(&delayed, 3, Manner::Refusing, [25_000, 29_900]);
        check(&delayed, 3, Manner::Silent, [61_000, 65_900]);
    }

    #[test]
    fn jitter_makes_the_longest_waits_longer_and_half_of_them_no_different() {
        check(&schedule(10_000, 2_000, 0.05, 0), 1, Manner::Refusing, [5_000, 10_156]);
    }

    /// Pseudo-random numbers from 0 to 1, from the finaliser of `MurmurHash3`.
    fn scattered(n: u32) -> f64 {
        let n = (n ^ n >> 16).wrapping_mul(0x85eb_ca6b);
        let n = (n ^ n >> 13).wrapping_mul(0xc2b2_ae35);
        f64::from(n ^ n >> 16) / 2_f64.powi(32)
    }

    /// Compares with a simulation: many consecutive gaps, and random moments within them.
    #[test]
    fn the_rest_of_a_gap_is_what_moments_find() {
        for jitter in [0.0, 0.05, 0.2, 0.5] {
            let runs: Vec<f64> = (0..20_000_u32)
                .map(|n| f64::from(n) + jitter * (2.0 * scattered(n) - 1.0))
                .collect();
            let mut rests: Vec<f64> = (0..50_000_u32)
                .map(|n| {
                    let base = 10 + n % 10_000;
                    let moment = f64::from(base) + scattered(!n);
                    let runs = runs.iter().skip(usize::try_from(base - 2).unwrap());
                    runs.copied().find(|run| *run >= moment).unwrap() - moment
                })
                .collect();
            rests.sort_by(f64::total_cmp);
            for (index, share) in [(25_000, 0.5), (45_000, 0.9)] {
                let (found, expected) = (rests[index], rest(jitter, share));
                assert!((found - expected).abs() < 0.03, "{jitter} {share}: {found} {expected}");
            }
        }
    }

    #[test]
    fn chance_makes_a_row_as_often_as_its_length_says() {
        let every = schedule(10_000, 2_000, 0.0, 3);
        let probes = YEAR / 10.0;
        for (failures, share) in [(1, 0.99e-2), (2, 0.99e-4), (3, 0.99e-6)] {
            let found = false_alarms(&every, &thresholds(failures), 0.01);
            assert!((found / probes - share).abs() < 1e-12, "{failures}: {found}");
        }
    }
}
