//! The CPU time of a piece of work, for loops that pause in proportion to their cost.
//!
//! On a busy or throttled machine, most of the elapsed time is spent waiting for a CPU. A pause of many
//! times that would delay verdicts and alerts by seconds, although the work is cheap.

use std::{future::poll_fn, marker::PhantomData, pin::pin, time::Duration};

use nix::time::ClockId;
use tokio::time::{Instant, Sleep, sleep};

/// Measures the CPU time of the calling thread. It is not `Send`, so a task cannot keep it while it waits.
#[derive(Debug)]
pub struct Stopwatch {
    began: Instant,
    used_before: Duration,
    thread: PhantomData<*const ()>,
}

impl Stopwatch {
    pub fn start() -> Self {
        Self { began: Instant::now(), used_before: used(), thread: PhantomData }
    }

    /// At most the elapsed time, so that work costs nothing while the runtime's clock is paused.
    pub fn stop(self) -> Duration {
        used().saturating_sub(self.used_before).min(self.began.elapsed())
    }

    /// Stops, and pauses for `factor` times the CPU time.
    pub fn rest(self, factor: u32) -> Sleep {
        sleep(self.stop() * factor)
    }
}

/// Runs a future, and adds up the CPU time of its polls.
pub async fn measure<F: Future>(work: F) -> (F::Output, Duration) {
    let (mut work, mut took) = (pin!(work), Duration::ZERO);
    let output = poll_fn(|context| {
        let stopwatch = Stopwatch::start();
        let polled = work.as_mut().poll(context);
        took += stopwatch.stop();
        polled
    })
    .await;
    (output, took)
}

fn used() -> Duration {
    ClockId::CLOCK_THREAD_CPUTIME_ID.now().map(Duration::from).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use tokio::task::yield_now;

    use super::*;

    const SPELL: Duration = Duration::from_millis(20);

    fn compute() {
        let until = used() + SPELL;
        while used() < until {}
    }

    #[tokio::test]
    async fn computing_counts_in_every_poll_and_waiting_does_not() {
        let ((), took) = measure(async {
            compute();
            std::thread::sleep(SPELL * 10);
            yield_now().await;
            compute();
        })
        .await;
        assert!((SPELL * 3 / 2..SPELL * 10).contains(&took), "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_counts_while_the_clock_is_paused() {
        let stopwatch = Stopwatch::start();
        compute();
        assert_eq!(stopwatch.stop(), Duration::ZERO);
    }
}
