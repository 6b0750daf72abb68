//! Polling with a deadline.

use std::{thread, time::Duration};

use tokio::time::Instant;

/// How long to wait for what must happen, however busy the machine is.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The pause between two attempts, where nothing depends on it.
pub const INTERVAL: Duration = Duration::from_millis(20);

/// Repeats an attempt until it succeeds. After `timeout`, returns its last error.
pub fn poll<T, E>(
    timeout: Duration,
    interval: Duration,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    let deadline = Instant::now() + timeout;
    loop {
        let result = attempt();
        if result.is_ok() || Instant::now() >= deadline {
            return result;
        }
        thread::sleep(interval);
    }
}

/// Waits until a condition holds; panics after [`TIMEOUT`].
#[track_caller]
pub fn wait_for(what: &str, mut holds: impl FnMut() -> bool) {
    let result = poll(TIMEOUT, INTERVAL, || holds().then_some(()).ok_or(()));
    assert!(result.is_ok(), "waited in vain until {what}");
}
