//! The time for which the daemon has been running, over all its starts, by hour of the wall clock.

use rollcall_model::clock::Timestamp;

/// In seconds.
pub(super) const HOUR: i64 = 3600;

/// How many hours are kept. By number and not by age: a clock that is wrongly ahead erases nothing.
const HOURS: usize = 31 * 24;

/// The longest step of the wall clock that counts, in seconds. After a longer one the process has
/// been suspended or the clock has been set.
const MAX_STEP: i64 = 10;

/// Seconds of running time.
#[derive(Debug, Default)]
pub(super) struct Uptime {
    seconds: u32,
    /// Each hour in which the daemon ran, counted from the Unix epoch, with `seconds` at its start.
    hours: Vec<(i64, u32)>,
    /// The last reading of the wall clock by this process, in seconds.
    wall: Option<i64>,
    /// For how many seconds the wall clock has been before the last of `hours`.
    behind: i64,
}

impl Uptime {
    /// `None` unless the hours are in order.
    pub(super) fn restore(seconds: u32, hours: Vec<(i64, u32)>) -> Option<Self> {
        let is_sound = hours.is_sorted_by(|a, b| a.0 < b.0 && a.1 <= b.1)
            && hours.last().is_none_or(|last| last.1 <= seconds);
        is_sound.then(|| Self { seconds, hours, ..Self::default() })
    }

    pub(super) const fn seconds(&self) -> u32 {
        self.seconds
    }

    pub(super) fn hours(&self) -> &[(i64, u32)] {
        &self.hours
    }

    /// Takes a reading of the wall clock. Returns whether another hour has begun.
    pub(super) fn advance(&mut self, now: Timestamp) -> bool {
        let now = now.millis().div_euclid(1000);
        let step = self.wall.replace(now).map(|before| now - before);
        let step = step.filter(|step| (0..=MAX_STEP).contains(step)).unwrap_or(0);
        let hour = now.div_euclid(HOUR);
        let after = |step| self.seconds.saturating_add(u32::try_from(step).unwrap_or(0));
        let (mut at_start, seconds) = (after(step - now.rem_euclid(HOUR)), after(step));
        self.seconds = seconds;
        if self.hours.last().is_some_and(|last| last.0 > hour) {
            // A machine may boot with a wrong clock. The hours that are recorded yield to it only after an hour, and
            // their time then counts as that of the present one.
            self.behind += step;
            if self.behind <= HOUR {
                return false;
            }
            at_start = self.at(hour + 1);
            self.hours.retain(|(recorded, _)| *recorded <= hour);
        }
        self.behind = 0;
        let is_new = self.hours.last().is_none_or(|last| last.0 < hour);
        if is_new {
            self.hours.push((hour, at_start));
            self.hours.drain(..self.hours.len().saturating_sub(HOURS));
        }
        is_new
    }

    /// The running time at the start of an hour.
    pub(super) fn at(&self, hour: i64) -> u32 {
        let next = self.hours.partition_point(|(recorded, _)| *recorded < hour);
        self.hours.get(next).map_or(self.seconds, |(_, seconds)| *seconds)
    }

    /// When the running time was `at`; `None` if that was before the hours that are kept. If the daemon
    /// was stopped later in the same hour, this is late by as long.
    pub(super) fn time_of(&self, at: u32, now: Timestamp) -> Option<Timestamp> {
        let next = self.hours.partition_point(|(_, seconds)| *seconds <= at);
        let (hour, _) = match next.checked_sub(1) {
            Some(own) => self.hours[own],
            None => return self.hours.is_empty().then_some(now),
        };
        let end = ((hour + 1) * HOUR).min(self.wall.unwrap_or(now.millis().div_euclid(1000)));
        let rest = self.at(hour + 1).saturating_sub(at);
        Some(Timestamp::from_seconds(end - i64::from(rest)))
    }

    /// The running times at which the buckets of the windows and of the archive begin, in order. They go by the hours on
    /// record and not by the wall clock, which may be wrong for a while. So each kind has two to spare.
    pub(super) fn edges(&self) -> Vec<u32> {
        let mut edges = Vec::new();
        for (count, hours) in [(26, 1), (30, 6), (33, 24)] {
            let buckets =
                self.hours.chunk_by(|a, b| a.0.div_euclid(hours) == b.0.div_euclid(hours));
            edges.extend(buckets.rev().take(count).map(|bucket| bucket[0].1));
        }
        edges.sort_unstable();
        edges.dedup();
        edges
    }

    /// Whether each further hour takes the place of the oldest.
    pub(super) const fn is_full(&self) -> bool {
        self.hours.len() >= HOURS
    }

    /// When the first of the hours that are kept began, in milliseconds since the Unix epoch.
    pub(super) fn first_hour(&self) -> Option<i64> {
        self.hours.first().map(|(hour, _)| hour * HOUR * 1000)
    }

    /// The running time before which no window begins.
    pub(super) fn oldest(&self) -> u32 {
        self.at(i64::MIN)
    }
}
