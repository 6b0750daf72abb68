//! Whether a request would reach an Alertmanager at once.
//!
//! A daemon that has lost etcd repeats the alerts about shared checks only then. A repetition that
//! waited for the end of a partition would fire an alert that the new owner may have ended.

use std::{pin::pin, time::Duration};

use tokio::time::{Instant, timeout};

use rollcall_model::sync::Mutex;

/// A request without an answer after this long may be held up in the network.
const PROMPT: Duration = Duration::from_secs(2);

/// How long after the end of a partition probes may still fail because of it, and etcd be missing.
const RECOVERY: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Reachability {
    /// From when on the Alertmanager counts as reachable; `None` while requests fail or hang.
    from: Mutex<Option<Instant>>,
}

impl Reachability {
    pub(super) fn new() -> Self {
        Self { from: Mutex::new(Some(Instant::now())) }
    }

    pub(super) fn is_reachable(&self) -> bool {
        self.from.lock().is_some_and(|from| from <= Instant::now())
    }

    /// Awaits a request, and learns from how it goes.
    pub(super) async fn observe<T, E>(
        &self,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let mut request = pin!(request);
        let result = if let Ok(result) = timeout(PROMPT, &mut request).await {
            result
        } else {
            *self.from.lock() = None;
            request.await
        };
        let mut from = self.from.lock();
        if result.is_err() {
            *from = None;
        } else if from.is_none() {
            *from = Some(Instant::now() + RECOVERY);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_that_fails_or_hangs_counts_until_ten_seconds_after_an_answer() {
        let reachability = Reachability::new();
        let request = |millis, result: Result<(), ()>| {
            reachability.observe(async move {
                sleep(Duration::from_millis(millis)).await;
                result
            })
        };
        let after = async |millis| {
            sleep(Duration::from_millis(millis)).await;
            reachability.is_reachable()
        };
        let seen = tokio::join!(request(1900, Ok(())), after(1800), after(2100));
        assert_eq!(seen, (Ok(()), true, true));

        let seen = tokio::join!(request(5000, Ok(())), after(2100), after(14_900), after(15_100));
        assert_eq!(seen, (Ok(()), false, false, true));

        assert_eq!(tokio::join!(request(1, Err(())), after(600_000)), (Err(()), false));
        let seen = tokio::join!(request(1, Ok(())), after(9900), after(10_100));
        assert_eq!(seen, (Ok(()), false, true));
    }
}
