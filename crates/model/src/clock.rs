//! The only place that reads the wall clock.
//!
//! Scheduling and the status of a check use [`tokio::time::Instant`], which tests can pause. A [`Timestamp`] is for what
//! is displayed, stored, or compared across restarts and daemons, as incidents and pages are. Both are passed to the rest of
//! the crate as data.

use std::{fmt, time::Duration};

use tokio::time::Instant;

/// A moment of the wall clock, in milliseconds since 1970-01-01T00:00:00Z.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Timestamp(i64);

impl Timestamp {
    /// The moment `millis` milliseconds after the Unix epoch.
    pub const fn from_millis(millis: i64) -> Self {
        Self(millis)
    }

    /// The moment `seconds` seconds after the Unix epoch.
    pub const fn from_seconds(seconds: i64) -> Self {
        Self(seconds.saturating_mul(1000))
    }

    /// Reads a time in RFC 3339.
    #[doc(hidden)]
    pub fn parse(text: &str) -> Option<Self> {
        Some(Self(text.parse::<jiff::Timestamp>().ok()?.as_millisecond()))
    }

    /// Milliseconds since the Unix epoch.
    pub const fn millis(self) -> i64 {
        self.0
    }

    /// Seconds since the Unix epoch, with milliseconds as the fraction.
    #[expect(clippy::cast_precision_loss, reason = "exact for 285,000 years round 1970")]
    pub fn seconds(self) -> f64 {
        self.0 as f64 / 1000.0
    }

    /// The moment so much later.
    #[must_use]
    pub fn after(self, time: Duration) -> Self {
        Self(self.0.saturating_add(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)))
    }

    /// The time from `earlier` to this moment; zero when `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(u64::try_from(self.0.saturating_sub(earlier.0)).unwrap_or(0))
    }
}

/// RFC 3339 in UTC with milliseconds, such as `2026-11-20T14:00:00.000Z`.
impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match jiff::Timestamp::from_millisecond(self.0) {
            Ok(moment) => write!(f, "{moment:.3}"),
            Err(_) => write!(f, "{}ms", self.0),
        }
    }
}

/// A [`Timestamp`] in six bytes, for what is held by the million. Exact for 4,400 years round 1970,
/// and the nearest such moment otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ShortTimestamp(pub [u8; 6]);

impl ShortTimestamp {
    /// The moment.
    pub fn get(self) -> Timestamp {
        let mut bytes = [0; 8];
        bytes[2..].copy_from_slice(&self.0);
        Timestamp(i64::from_le_bytes(bytes) >> 16)
    }
}

impl From<Timestamp> for ShortTimestamp {
    fn from(moment: Timestamp) -> Self {
        let [_, _, bytes @ ..] = moment.0.saturating_mul(1 << 16).to_le_bytes();
        Self(bytes)
    }
}

/// Reads the wall clock.
pub fn now() -> Timestamp {
    #[cfg(any(test, feature = "testing"))]
    if let Some(moment) = played::now() {
        return moment;
    }
    Timestamp(jiff::Timestamp::now().as_millisecond())
}

/// A pair of readings that ties the monotonic clock to the wall clock, so that a schedule based on
/// the monotonic clock keeps its wall-clock phases across restarts.
#[derive(Debug, Clone, Copy)]
pub struct Anchor {
    instant: Instant,
    wall: Timestamp,
}

impl Anchor {
    /// Declares that `instant` and `wall` are the same moment.
    pub const fn new(instant: Instant, wall: Timestamp) -> Self {
        Self { instant, wall }
    }

    /// Reads both clocks now.
    pub fn read() -> Self {
        Self::new(Instant::now(), now())
    }

    /// The monotonic reading.
    pub const fn instant(&self) -> Instant {
        self.instant
    }

    /// The wall-clock reading.
    pub const fn wall(&self) -> Timestamp {
        self.wall
    }
}

/// How far the wall clock may deviate from the monotonic clock between two readings before it
/// counts as having been set.
const DRIFT: Duration = Duration::from_secs(1);

/// Computes the ages of wall-clock timestamps, even if the clock is set in between. No age ever
/// exceeds the time that has really passed since the clock was last set; it may be shorter.
#[derive(Debug, Clone, Copy)]
pub struct Ages {
    instant: Instant,
    wall: Timestamp,
    /// The time that the clock was last set to.
    set: Option<Timestamp>,
}

impl Ages {
    /// Starts with the current readings of both clocks.
    pub const fn new(instant: Instant, wall: Timestamp) -> Self {
        Self { instant, wall, set: None }
    }

    /// Updates the readings of both clocks. Returns whether the wall clock has been set since the
    /// previous readings; resuming a suspended machine looks the same.
    pub fn look(&mut self, instant: Instant, wall: Timestamp) -> bool {
        let passed = instant.saturating_duration_since(self.instant).as_millis();
        let shown = i128::from(wall.0) - i128::from(self.wall.0);
        let off = shown.abs_diff(i128::try_from(passed).unwrap_or(i128::MAX));
        let is_set = off > DRIFT.as_millis();
        (self.instant, self.wall) = (instant, wall);
        if is_set {
            self.set = Some(wall);
        }
        is_set
    }

    /// The latest wall-clock reading.
    pub const fn now(&self) -> Timestamp {
        self.wall
    }

    /// The age of a timestamp. Timestamps from before the clock was set count from that moment.
    pub fn of(&self, stamp: Timestamp) -> Duration {
        let from = match self.set {
            Some(set) if stamp < set || stamp > self.wall => set,
            Some(_) | None => stamp,
        };
        self.wall.since(from)
    }
}

/// A simulated wall clock for the test's thread. It advances with the monotonic clock, which may be
/// paused, and can be set at will.
#[cfg(any(test, feature = "testing"))]
pub mod played {
    use std::cell::Cell;

    use super::{Instant, Timestamp};

    thread_local! {
        static CLOCK: Cell<Option<(Instant, i64)>> = const { Cell::new(None) };
    }

    /// Restores the real clock when dropped.
    #[derive(Debug)]
    pub struct Played;

    impl Drop for Played {
        fn drop(&mut self) {
            CLOCK.set(None);
        }
    }

    pub fn is_on() -> bool {
        CLOCK.get().is_some()
    }

    pub(super) fn now() -> Option<Timestamp> {
        let (since, wall) = CLOCK.get()?;
        let passed = i64::try_from(since.elapsed().as_millis()).expect("no test is that long");
        Some(Timestamp(wall + passed))
    }

    /// Sets the clock to `wall`, until the guard is dropped.
    pub fn begin(wall: Timestamp) -> Played {
        CLOCK.set(Some((Instant::now(), wall.0)));
        Played
    }

    /// Moves the clock by this many milliseconds, forwards or backwards.
    pub fn jump(by: i64) {
        let (since, wall) = CLOCK.get().expect("it has begun");
        CLOCK.set(Some((since, wall + by)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timestamp_is_shown_in_rfc_3339_with_milliseconds() {
        assert_eq!(Timestamp::from_millis(0).to_string(), "1970-01-01T00:00:00.000Z");
        assert_eq!(
            Timestamp::from_millis(1_795_183_200_123).to_string(),
            "2026-11-20T14:00:00.123Z"
        );
    }

    #[test]
    fn a_duration_since_a_later_moment_is_zero() {
        let early = Timestamp::from_seconds(10);
        let late = Timestamp::from_millis(12_500);
        assert_eq!(late.since(early), Duration::from_millis(2500));
        assert_eq!(early.since(late), Duration::ZERO);
    }

    #[test]
    fn ages_are_true_until_the_clock_is_set_and_never_too_long_after() {
        let (start, minute) = (Instant::now(), Duration::from_secs(60));
        let at = |seconds: i64| Timestamp::from_seconds(1_000_000 + seconds);
        let mut ages = Ages::new(start, at(0));
        assert!(!ages.look(start + minute, at(60)), "as it should be");
        assert_eq!(ages.of(at(-3600)), minute * 61);
        assert!(!ages.look(start + minute * 2, at(121)), "it drifts");

        assert!(ages.look(start + minute * 3, at(3600 + 180)), "an hour ahead");
        assert_eq!(ages.of(at(0)), Duration::ZERO, "from then on");
        assert!(!ages.look(start + minute * 4, at(3600 + 240)));
        assert_eq!((ages.of(at(0)), ages.of(at(3600 + 200))), (minute, Duration::from_secs(40)));

        assert!(ages.look(start + minute * 5, at(300)), "and back");
        assert!(!ages.look(start + minute * 7, at(420)));
        assert_eq!(ages.of(at(3600 + 240)), minute * 2, "it seems to be of the future");
        assert_eq!(ages.of(at(390)), Duration::from_secs(30));
    }
}
