//! Calculates when each run is due, from phase, interval and jitter. Pure.
//!
//! A check's runs lie on a grid with the spacing of its interval. The position of the grid (its
//! phase) follows from the hash of the check's id and the wall clock. Checks are therefore spread
//! evenly, however many there are, and the grid stays the same after a restart, a reload or a move
//! to another daemon. Each run has its own jitter relative to the grid. The grid itself does not
//! move, so a slow target or a late run does not delay later runs.
//!
//! Only checks with a fixed delay (`Pace::fixed_delay`) have a grid that moves: at the end of each
//! probe, so that the next run is due an interval later, give or take its jitter.
//!
//! All times are in microseconds since the schedule's anchor.

use rollcall_model::{Schedule, clock::Anchor, hash::mix};

/// Microseconds since the anchor, enough for 292,000 years.
pub(super) type Micros = i64;

/// Runs are counted from about this moment, in microseconds since 1970, so that each has the same
/// number after a restart. Any moment would do.
const ORIGIN: Micros = 1_795_183_200_000_000;

/// What a grid consists of besides the schedule: all that has to be kept for each check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Phase {
    /// The grid point from which runs are counted.
    pub(super) offset: Micros,
    seed: u64,
}

impl Phase {
    /// The phase of the check with this hash.
    pub(super) const fn new(offset: Micros, hash: u64) -> Self {
        Self { offset, seed: hash }
    }

    /// The grid of a check with this schedule.
    pub(super) fn grid(self, schedule: &Schedule) -> Grid {
        Grid { phase: self, interval: interval(schedule), jitter: jitter(schedule) }
    }

    /// The same grid, moved in time.
    pub(super) const fn moved(self, by: Micros) -> Self {
        Self { offset: self.offset + by, ..self }
    }

    /// An offset for counting runs that differs between checks.
    pub(super) fn lot(self) -> i64 {
        // Other bits than those by which checks are distributed over threads.
        (self.seed >> 48).cast_signed()
    }
}

/// The grid of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Grid {
    phase: Phase,
    interval: Micros,
    jitter: Micros,
}

impl Grid {
    /// Creates the grid of a check on a schedule with this anchor.
    pub(super) fn new(hash: u64, schedule: &Schedule, anchor: &Anchor) -> Self {
        let interval = interval(schedule);
        let phase = Micros::try_from(hash % interval.unsigned_abs()).unwrap_or(0);
        let wall = anchor.wall().millis().saturating_mul(1000);
        let origin = ORIGIN - ORIGIN.rem_euclid(interval);
        Phase { offset: origin + phase - wall, seed: hash }.grid(schedule)
    }

    /// The same grid, moved by less than an interval so that it has a point at `time`.
    pub(super) fn through(self, time: Micros) -> Self {
        let by = (time - self.phase.offset).rem_euclid(self.interval);
        Self { phase: self.phase.moved(by), ..self }
    }

    /// The part to keep.
    pub(super) const fn phase(&self) -> Phase {
        self.phase
    }

    /// The first run due at or after `now`, and its time, which is less than an interval after
    /// `now`.
    ///
    /// If jitter moves a run just beyond that limit, its time is chosen from the second half of the
    /// interval instead. There are few such runs, and they are spread out, so neither a start nor a
    /// mass registration causes a burst, immediately or an interval later.
    pub(super) fn first_from(&self, now: Micros) -> (i64, Micros) {
        let (number, due) = self.next_from(now);
        if due < now + self.interval {
            return (number, due);
        }
        let half = self.interval / 2;
        let draw = mix(!self.phase.seed) % half.max(1).unsigned_abs();
        (number, now + half + Micros::try_from(draw).unwrap_or(0))
    }

    /// The first run due at or after `time`, and its time.
    pub(super) fn next_from(&self, time: Micros) -> (i64, Micros) {
        let mut number = (time - self.jitter - self.phase.offset).div_euclid(self.interval);
        while self.due(number) < time {
            number += 1;
        }
        (number, self.due(number))
    }

    /// The grid point of run `number`, without jitter.
    pub(super) fn nominal(&self, number: i64) -> Micros {
        self.phase.offset + number * self.interval
    }

    /// When run `number` is due: its grid point plus its own jitter. Always the same for a given
    /// run, also after a restart, which therefore repeats none.
    pub(super) fn due(&self, number: i64) -> Micros {
        if self.jitter == 0 {
            return self.nominal(number);
        }
        let width = self.jitter.unsigned_abs() * 2 + 1;
        let draw = mix(self.phase.seed ^ mix(number.unsigned_abs())) % width;
        self.nominal(number) - self.jitter + Micros::try_from(draw).unwrap_or(0)
    }
}

/// The time between two grid points.
pub(super) fn interval(schedule: &Schedule) -> Micros {
    micros(schedule.interval).max(1)
}

/// The largest deviation of a run from its grid point, in both directions.
#[expect(clippy::cast_possible_truncation, reason = "a share of an i64 is an i64")]
#[expect(clippy::cast_precision_loss, reason = "jitter need not be exact")]
pub(super) fn jitter(schedule: &Schedule) -> Micros {
    (interval(schedule) as f64 * schedule.jitter.clamp(0.0, 0.5)) as Micros
}

/// A duration in microseconds, capped so that two of them can be added.
pub(super) fn micros(duration: std::time::Duration) -> Micros {
    const MOST: Micros = Micros::MAX / 4;
    Micros::try_from(duration.as_micros()).map_or(MOST, |micros| micros.min(MOST))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;
    use tokio::time::Instant;

    use rollcall_model::{Pace, clock::Timestamp};

    use super::*;

    fn hash(n: usize) -> u64 {
        rollcall_model::hash::check(&format!("web-{n}"), "http")
    }

    fn schedule(interval: Duration, jitter: f64) -> Schedule {
        Schedule {
            interval,
            timeout: interval,
            jitter,
            initial_delay: Duration::ZERO,
            pace: Pace::default(),
        }
    }

    fn grid(n: usize, interval: Duration, wall_millis: i64) -> Grid {
        let anchor = Anchor::new(Instant::now(), Timestamp::from_millis(wall_millis));
        Grid::new(hash(n), &schedule(interval, 0.05), &anchor)
    }

    #[test]
    fn a_restart_finds_the_same_runs() {
        let interval = Duration::from_secs(10);
        let start = 1_795_183_200_000;
        let before = grid(7, interval, start);
        let after = grid(7, interval, start + 123_456);
        let (number, due) = after.first_from(0);
        assert_eq!(due + 123_456_000, before.due(number));
        assert!((123_456_000..133_456_000).contains(&before.due(number)));
    }

    #[test]
    fn the_first_run_lies_within_one_interval() {
        for n in 0..1000 {
            let grid = grid(n, Duration::from_secs(10), 1_795_183_200_000);
            for now in [0, 1, 5_000_000, 123_456_789] {
                let (_, first) = grid.first_from(now);
                assert!((now..now + 10_000_000).contains(&first), "{first} from {now}");
            }
        }
    }

    /// S6: the number of starts in any 100 ms window stays below mean + 6·sqrt(mean) + 1.
    #[test]
    fn phases_are_spread_evenly() {
        for (count, seconds) in [(10_000, 10), (1000, 10), (100_000, 30), (50, 1)] {
            let interval = Duration::from_secs(seconds);
            let width = 100_000;
            let mut starts: Vec<Micros> = (0..count)
                .flat_map(|n| {
                    let grid = grid(n, interval, 1_795_183_200_000);
                    let (number, first) = grid.first_from(0);
                    [first, grid.due(number + 1), grid.due(number + 2)]
                })
                .collect();
            starts.sort_unstable();
            #[expect(clippy::cast_precision_loss, reason = "small numbers")]
            let mean = count as f64 * 0.1 / seconds as f64;
            let bound = mean + 6.0 * mean.sqrt() + 1.0;
            for (index, start) in starts.iter().enumerate() {
                let within = starts[index..].partition_point(|other| other - start < width);
                #[expect(clippy::cast_precision_loss, reason = "small numbers")]
                let within = within as f64;
                assert!(within <= bound, "{within} starts of {count} in {seconds} s, {bound}");
            }
        }
    }

    proptest! {
        #[test]
        fn a_run_stays_within_its_jitter(n in 0usize..1000, number in 0i64..1_000_000) {
            let grid = grid(n, Duration::from_secs(10), 1_795_183_200_000);
            let moved = grid.due(number) - grid.nominal(number);
            prop_assert!(moved.abs() <= 500_000);
            prop_assert_eq!(grid.due(number), grid.due(number));
        }
    }
}
