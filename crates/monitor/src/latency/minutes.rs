//! The probes of a service in each of the last sixty minutes. They are not saved.

use std::time::Duration;

use rollcall_model::clock::Timestamp;

use super::Summary;

const MINUTES: usize = 60;

/// The probes of one minute, in four bytes, since thousands of services have sixty each. The counts stop at 255.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Minute {
    /// The upper half of the mean's `f32` in seconds, which is exact to two digits.
    mean: u16,
    pub passed: u8,
    pub failed: u8,
}

/// The last hour of a service.
#[derive(Debug)]
pub(super) struct Hour {
    /// The latest minute that has a probe, counted from the Unix epoch.
    latest: i64,
    /// The oldest is first.
    minutes: [Minute; MINUTES],
}

impl Minute {
    /// The probes that have passed, as if each had taken the mean time.
    pub fn summary(self) -> Summary {
        let mean = Duration::from_secs_f32(f32::from_bits(u32::from(self.mean) << 16));
        Summary { probes: self.passed.into(), total: mean * self.passed.into(), slowest: mean }
    }

    fn add(&mut self, passed: Summary, failed: u64) {
        let small = |count: u64| u8::try_from(count).unwrap_or(u8::MAX);
        self.failed = self.failed.saturating_add(small(failed));
        let all = self.summary().with(passed);
        if let Some(mean) = all.mean() {
            let rounded = (mean.as_secs_f32().to_bits() + (1 << 15)) >> 16;
            self.mean = u16::try_from(rounded).unwrap_or(u16::MAX);
            self.passed = small(all.probes);
        }
    }
}

fn minute_of(at: Timestamp) -> i64 {
    at.millis().div_euclid(60_000)
}

impl Default for Hour {
    fn default() -> Self {
        Self { latest: 0, minutes: [Minute::default(); MINUTES] }
    }
}

impl Hour {
    /// Adds probes to the present minute.
    pub(super) fn add(&mut self, passed: Summary, failed: u64, now: Timestamp) {
        self.minutes = self.up_to(now);
        self.latest = minute_of(now);
        self.minutes[MINUTES - 1].add(passed, failed);
    }

    pub(super) fn is_empty(&self, now: Timestamp) -> bool {
        self.up_to(now) == [Minute::default(); MINUTES]
    }

    /// The sixty minutes that end with the present one, with their starts.
    pub(super) fn minutes(&self, now: Timestamp) -> Vec<(Timestamp, Minute)> {
        let starts = (0..).map(|ago| Timestamp::from_seconds((minute_of(now) - ago) * 60));
        let mut all: Vec<_> = starts.zip(self.up_to(now).into_iter().rev()).collect();
        all.reverse();
        all
    }

    fn up_to(&self, now: Timestamp) -> [Minute; MINUTES] {
        // After a clock has been set back, the latest minute is taken for the present one.
        let passed = usize::try_from(minute_of(now) - self.latest).unwrap_or(0).min(MINUTES);
        let mut minutes = [Minute::default(); MINUTES];
        minutes[..MINUTES - passed].copy_from_slice(&self.minutes[passed..]);
        minutes
    }
}
