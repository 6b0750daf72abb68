//! For how long a token server that has failed is left alone. Its failure stands in for it meanwhile.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use rollcall_model::{Answer, Outcome};

use crate::{fault::Fault, trace::Trace};

/// The pause after the first failure; each further one doubles it. Confirming probes are further
/// apart by default, so one failure of the server does not decide a status.
const FIRST_PAUSE: Duration = Duration::from_millis(200);

/// The longest pause that the server has not asked for, in seconds.
const MAX_PAUSE: u64 = 300;

/// The shortest pause after a 429 without `Retry-After`.
const BUSY_PAUSE: Duration = Duration::from_secs(30);

/// The longest `Retry-After` of a 429 that is followed, in seconds.
const MAX_RETRY_AFTER: u64 = 86_400;

/// The same for a 503, whose server can only guess when it is back.
const MAX_UNAVAILABLE: u64 = 900;

/// The latest of a server's failures in a row.
pub(super) struct Outage {
    outcome: Outcome,
    detail: String,
    /// What the next failure doubles.
    pause: Duration,
    until: Instant,
    /// The request that has failed; `None` if the server wants no request at all.
    failed: Option<Request>,
}

/// What may give one request for a token a better chance than another.
pub(super) struct Request {
    pub(super) secret: Arc<String>,
    /// How long it waits for the server.
    pub(super) patience: Duration,
}

impl Outage {
    /// A failure that has just happened, after the `earlier` one. `trace` is that of the request.
    pub(super) fn new(
        earlier: Option<&Self>,
        fault: &Fault,
        failed: Request,
        trace: &Trace,
    ) -> Self {
        let longest = Duration::from_secs(MAX_PAUSE);
        let mut pause = earlier.map_or(FIRST_PAUSE, |earlier| longest.min(earlier.pause * 2));
        let is_busy = trace.answer == Answer::Http(429);
        if is_busy && trace.ask_again.is_none() {
            pause = pause.max(BUSY_PAUSE);
        }
        let most = Duration::from_secs(if is_busy { MAX_RETRY_AFTER } else { MAX_UNAVAILABLE });
        let asked = trace.ask_again.unwrap_or_default().min(most);
        Self {
            outcome: fault.outcome,
            detail: fault.detail.clone(),
            pause,
            until: Instant::now() + pause.max(asked),
            failed: (!is_busy && asked.is_zero()).then_some(failed),
        }
    }

    /// The failure, unless the request is to be made. A new secret does not wait for the pause, and
    /// a check with a short timeout does not keep one with a longer timeout from a slow server.
    pub(super) fn answer(&self, request: &Request) -> Option<Fault> {
        let is_better = |failed: &Request| {
            request.secret != failed.secret || request.patience > failed.patience
        };
        let holds = Instant::now() < self.until && !self.failed.as_ref().is_some_and(is_better);
        holds.then(|| Fault { outcome: self.outcome, detail: self.detail.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_model::Reason;

    fn request(secret: &str, patience: u64) -> Request {
        Request { secret: Arc::new(secret.to_owned()), patience: Duration::from_secs(patience) }
    }

    fn fail(earlier: Option<&Outage>, status: u16, retry_after: Option<u64>) -> Outage {
        let mut trace = Trace::new(Duration::from_secs(1), Arc::default());
        trace.answer = Answer::Http(status);
        trace.ask_again = retry_after.map(Duration::from_secs);
        Outage::new(earlier, &Fault::new(Reason::Status, "no"), request("old", 1), &trace)
    }

    /// The first seconds at which a check that runs every second asks a server that keeps failing.
    async fn requests(status: u16, retry_after: Option<u64>, count: usize) -> Vec<u64> {
        let (start, mut outage, mut made) = (Instant::now(), None::<Outage>, Vec::new());
        while made.len() < count {
            if outage.as_ref().is_none_or(|outage| outage.answer(&request("old", 1)).is_none()) {
                outage = Some(fail(outage.as_ref(), status, retry_after));
                made.push(start.elapsed().as_secs());
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        made
    }

    #[tokio::test(start_paused = true)]
    async fn a_failing_server_is_asked_ever_less_often_and_never_sooner_than_it_wants() {
        let failing = [0, 1, 2, 3, 5, 9, 16, 29, 55, 107, 210, 415, 715, 1015];
        assert_eq!(requests(503, None, 14).await, failing);
        assert_eq!(requests(429, None, 7).await, [0, 30, 90, 210, 450, 750, 1050]);
        assert_eq!(requests(429, Some(5), 3).await, [0, 5, 10]);
        assert_eq!(requests(503, Some(900), 3).await, [0, 900, 1800]);
        assert_eq!(requests(503, Some(86_400), 2).await, [0, 900]);
        assert_eq!(requests(429, Some(u64::MAX), 2).await, [0, 86_400]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_with_a_better_chance_is_made_unless_the_server_is_busy() {
        for better in [request("new", 1), request("old", 2)] {
            assert!(fail(None, 401, None).answer(&better).is_none());
            assert!(fail(None, 429, None).answer(&better).is_some());
            assert!(fail(None, 503, Some(5)).answer(&better).is_some());
        }
    }
}
