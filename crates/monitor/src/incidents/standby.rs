//! Lets a request at a hub's standby wait for the leader's incidents.
//!
//! A standby reads them only now and then, but people act on the id in a message as soon as they get it.

use std::time::Duration;

use tokio::{sync::oneshot, time::timeout};

use super::Incidents;

/// After this, a request is answered with the incidents that are known.
const MAX_WAIT: Duration = Duration::from_secs(3);

/// Requests that go on when this is dropped.
pub(crate) type Waiting = Vec<oneshot::Sender<()>>;

impl Incidents {
    /// Waits until the leader's incidents have been read and adopted. Returns at once unless this daemon is a hub.
    pub async fn catch_up(&self) {
        let (request, release) = oneshot::channel();
        match self.waiting.lock().as_mut() {
            Some(waiting) => waiting.push(request),
            None => return,
        }
        let caught_up = async {
            drop(release.await);
            self.adopted().await;
        };
        drop(timeout(MAX_WAIT, caught_up).await);
    }

    /// The requests since the last call. None waits before the first.
    pub fn take_waiting(&self) -> Waiting {
        self.waiting.lock().replace(Waiting::new()).unwrap_or_default()
    }
}
