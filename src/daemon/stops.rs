//! The order in which parts are stopped.

use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use rollcall_runtime::tasks::Tasks;

/// How long tasks may take to end after they have been told to.
const WIND_UP: Duration = Duration::from_secs(2);

/// The task of a hub that hands over to its successor.
pub(super) const LEADERSHIP: &str = "leadership";

/// Names of the tasks that have the grace period to finish; all others serve clients or save data.
const PROBING: &[&str] = &["prober", "dealer", LEADERSHIP];

/// Tokens that tell the parts to stop.
#[derive(Debug, Default)]
pub(super) struct Stops {
    /// Stops starting new probes.
    pub(super) probing: CancellationToken,
    /// Cancels probes in flight.
    pub(super) cut: CancellationToken,
    /// Closes the listeners and ends all background tasks.
    pub(super) listening: CancellationToken,
}

impl Stops {
    /// Stops probing. Probes in flight may finish within the grace period, then they are cancelled.
    pub(super) async fn drain(&self, tasks: &mut Tasks, grace: Duration) {
        self.probing.cancel();
        let probing = |name: &str| PROBING.contains(&name);
        if timeout(grace, end_of(tasks, probing)).await.is_err() {
            warn!(grace = ?grace, "Aborting probes that are still in flight");
            self.cut.cancel();
            if timeout(WIND_UP, end_of(tasks, probing)).await.is_err() {
                warn!("A prober thread does not stop; exiting without it");
            }
        }
    }

    /// Stops everything else.
    pub(super) async fn close(&self, tasks: &mut Tasks) {
        self.listening.cancel();
        if timeout(WIND_UP, end_of(tasks, |_| true)).await.is_err() {
            warn!(tasks = ?tasks.running(), "Some tasks do not stop; exiting without them");
        }
    }
}

async fn end_of(tasks: &mut Tasks, which: impl Fn(&str) -> bool) {
    while tasks.running().into_iter().any(&which) {
        if tasks.next_ended().await.is_none() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn probes_have_the_grace_period_and_no_more() {
        let stops = Stops::default();
        let mut tasks = Tasks::default();
        let cut = stops.cut.clone();
        tasks.spawn("prober", async move { cut.cancelled().await });
        let listening = stops.listening.clone();
        tasks.spawn("http", async move { listening.cancelled().await });
        let start = tokio::time::Instant::now();
        stops.drain(&mut tasks, Duration::from_secs(10)).await;
        assert_eq!(start.elapsed().as_secs(), 10);
        assert_eq!(tasks.running(), ["http"]);
        stops.close(&mut tasks).await;
        assert!(tasks.running().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_waits_when_nothing_is_under_way() {
        let stops = Stops::default();
        let mut tasks = Tasks::default();
        let probing = stops.probing.clone();
        tasks.spawn("prober", async move { probing.cancelled().await });
        let start = tokio::time::Instant::now();
        stops.drain(&mut tasks, Duration::from_secs(10)).await;
        assert!(start.elapsed().is_zero());
        assert!(!stops.cut.is_cancelled());
    }
}
