//! The pauses between attempts to reach a registry.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

const SHORTEST: Duration = Duration::from_secs(1);
pub(crate) const LONGEST: Duration = Duration::from_secs(30);

/// Pauses that double from 1 s, with jitter.
#[derive(Debug)]
pub(crate) struct Backoff {
    pauses: ExponentialBackoff,
    longest: Duration,
}

impl Backoff {
    /// Pauses of at most `longest`, which is itself kept between 1 s and 30 s.
    pub(crate) fn up_to(longest: Duration) -> Self {
        let longest = longest.clamp(SHORTEST, LONGEST);
        let pauses = ExponentialBuilder::new().with_min_delay(SHORTEST).with_max_delay(longest);
        Self { pauses: pauses.with_jitter().without_max_times().build(), longest }
    }

    pub(crate) fn reset(&mut self) {
        *self = Self::up_to(self.longest);
    }

    pub(crate) fn pause(&mut self) -> Duration {
        self.pauses.next().map_or(self.longest, |pause| pause.min(self.longest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_from_one_second_to_thirty_and_start_again() {
        let mut backoff = Backoff::up_to(Duration::MAX);
        for _ in 0..2 {
            for (least, most) in [(1, 2), (2, 4), (4, 8), (8, 16), (16, 30), (30, 30), (30, 30)] {
                let pause = backoff.pause();
                let expected = Duration::from_secs(least)..=Duration::from_secs(most);
                assert!(expected.contains(&pause), "{pause:?} is not in {expected:?}");
            }
            backoff.reset();
        }
        let mut short = Backoff::up_to(Duration::from_secs(5));
        assert_eq!((0..9).map(|_| short.pause()).max(), Some(Duration::from_secs(5)));
    }
}
