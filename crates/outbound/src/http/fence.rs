//! Holds up the requests of a leader whose leadership may have expired.

use std::{fmt, future::poll_fn, pin::pin, sync::Arc, task::Poll, time::Duration};

use tokio::time::sleep;

/// How often a fence that is closed is looked at.
const RECHECK_EVERY: Duration = Duration::from_millis(100);

/// Says whether requests may be sent at this very moment. The default always allows them.
#[derive(Clone)]
pub struct Fence(Arc<dyn Fn() -> bool + Send + Sync>);

impl Fence {
    pub fn new(is_open: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(is_open))
    }

    pub fn is_open(&self) -> bool {
        self.0()
    }

    /// Lets a request make progress only while the fence is open. It is asked before every step, since a process
    /// can be frozen between any two, as while it connects or waits for a retry.
    pub(super) async fn guard<T>(&self, request: impl Future<Output = T>) -> T {
        let mut request = pin!(request);
        loop {
            let step = poll_fn(|cx| {
                if self.is_open() { request.as_mut().poll(cx).map(Some) } else { Poll::Ready(None) }
            });
            match step.await {
                Some(answer) => return answer,
                None => sleep(RECHECK_EVERY).await,
            }
        }
    }
}

impl Default for Fence {
    fn default() -> Self {
        Self::new(|| true)
    }
}

impl fmt::Debug for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Fence").field(&self.is_open()).finish()
    }
}
