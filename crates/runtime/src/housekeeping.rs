//! Timers for periodic work, which expire together.
//!
//! Waking a thread takes more CPU time than most of this work. All periods are therefore counted from
//! the same moment: the loops that run every second share one wake-up, and those that run every five
//! or sixty seconds join it.

use std::{sync::OnceLock, time::Duration};

use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep, interval_at, sleep_until};

/// The period of loops that have nothing to look after.
pub const IDLE: Duration = Duration::from_secs(5);

/// The moment from which all periods are counted.
static ORIGIN: OnceLock<Instant> = OnceLock::new();

/// Counts all periods of this process from now on. Without this call, each loop counts from its own
/// start. Unit tests need that, because each of them has a clock of its own.
pub fn align() {
    ORIGIN.get_or_init(Instant::now);
}

/// Sleeps until the next multiple of `period`, and so for at most that long.
pub fn tick(period: Duration) -> Sleep {
    sleep_until(last_tick(period) + period)
}

/// Sleeps until the next [`IDLE`] tick, or until there is `work`.
pub async fn idle(work: impl Future) {
    tokio::select! {
        () = tick(IDLE) => {}
        _ = work => {}
    }
}

/// Ticks at once, and then at every multiple of `period`.
pub fn ticks(period: Duration) -> Interval {
    ticks_from(last_tick(period), period)
}

/// Like [`ticks`], without the first.
pub fn later_ticks(period: Duration) -> Interval {
    ticks_from(last_tick(period) + period, period)
}

fn ticks_from(start: Instant, period: Duration) -> Interval {
    let mut ticks = interval_at(start, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

fn last_tick(period: Duration) -> Instant {
    let now = Instant::now();
    last_multiple(ORIGIN.get().copied().unwrap_or(now), period, now)
}

fn last_multiple(origin: Instant, period: Duration, now: Instant) -> Instant {
    let past = now.saturating_duration_since(origin).as_nanos() % period.as_nanos().max(1);
    now - Duration::from_nanos(past.try_into().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_are_counted_from_the_same_moment() {
        let (origin, millis) = (Instant::now(), Duration::from_millis);
        let last =
            |period, now| last_multiple(origin, millis(period), origin + millis(now)) - origin;
        assert_eq!(last(1000, 61_700), millis(61_000));
        assert_eq!(last(5000, 61_700), millis(60_000));
        assert_eq!(last(60_000, 61_700), millis(60_000));
        assert_eq!(last(5000, 60_000), millis(60_000));
    }
}
