//! A burst and a sustained rate for each client.

use std::{
    num::NonZeroU32,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use governor::{
    Quota, RateLimiter, clock::Clock, middleware::NoOpMiddleware, state::keyed::DashMapStateStore,
};
use tokio::time::Instant;

use super::Client;

/// Number of requests after which clients whose allowance is full again are forgotten. This limits
/// the table to the clients of one burst.
const SWEEP_EVERY: u32 = 4096;

/// Tokio's clock, which tests can pause.
#[derive(Debug, Clone)]
struct Since(Instant);

impl Clock for Since {
    type Instant = Duration;

    fn now(&self) -> Duration {
        self.0.elapsed()
    }
}

/// Limits the request rate of each client.
#[derive(Debug)]
pub(super) struct Rate {
    limiter: RateLimiter<Client, DashMapStateStore<Client>, Since, NoOpMiddleware<Duration>>,
    requests: AtomicU32,
}

impl Rate {
    pub(super) fn new(per_second: NonZeroU32, burst: NonZeroU32) -> Self {
        // A thread may be held up between reading the clock and taking a request. For others this
        // must not look like a burst, so the allowance always lasts for 100 ms.
        let least = NonZeroU32::new(per_second.get() / 10).unwrap_or(NonZeroU32::MIN);
        let quota = Quota::per_second(per_second).allow_burst(burst.max(least));
        let limiter = RateLimiter::new(quota, DashMapStateStore::default(), Since(Instant::now()));
        Self { limiter, requests: AtomicU32::new(0) }
    }

    /// Takes one request from a client's allowance, or returns how long to wait for it.
    pub(super) fn take(&self, client: &Client) -> Result<(), Duration> {
        if self.requests.fetch_add(1, Relaxed) % SWEEP_EVERY == SWEEP_EVERY - 1 {
            self.limiter.retain_recent();
            self.limiter.shrink_to_fit();
        }
        let taken = self.limiter.check_key(client);
        taken.map_err(|until| until.wait_time_from(self.limiter.clock().now()))
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn clients_that_have_gone_are_forgotten() {
        let rate = Rate::new(1_000_000.try_into().unwrap(), NonZeroU32::MIN);
        for n in 0..3 * SWEEP_EVERY {
            assert_eq!(rate.take(&Client::Address(IpAddr::from(n.to_be_bytes()))), Ok(()));
        }
        assert!(rate.limiter.len() <= SWEEP_EVERY as usize, "{}", rate.limiter.len());
    }
}
