//! Keeps a lock: renews its session, and notices when the lock is lost.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use rollcall_model::duration::Period;

use super::{
    acquire::{PAUSE, RETRY},
    store::{Claim, Renewal, Since, Store},
};

/// The maximum duration of one blocking query on the key. It also limits how long a silently dead
/// connection goes unnoticed.
const WATCH: Duration = Duration::from_secs(15);

/// The timing of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Terms {
    pub(super) ttl: Duration,
    /// How long before the end of the TTL the session already counts as lost.
    pub(super) margin: Duration,
}

/// Why the lock is lost, or may be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Lost {
    /// The daemon no longer knows the session.
    #[error("its session expired or was destroyed")]
    Session,
    /// Another session holds the lock.
    #[error("it is now held by session {0}")]
    Taken(String),
    /// Nobody holds the lock.
    #[error("it was released by somebody else")]
    Released,
    /// The key does not exist.
    #[error("the key was deleted")]
    Deleted,
    /// No renewal has succeeded for so long that the session may have expired.
    #[error("its session could not be renewed for {silence}: {trouble}")]
    Silent { silence: Period, trouble: String },
}

/// Renews a session after every third of its TTL, and returns when it is lost. The TTL is counted
/// from when a renewal was sent, because it is unknown when it arrived.
pub(super) async fn renew(
    store: &impl Store,
    session: &str,
    terms: Terms,
    created: Instant,
) -> Lost {
    let Terms { ttl, margin } = terms;
    let (mut renewed, mut next) = (created, created + ttl / 3);
    let mut trouble = "there was no time to try".to_owned();
    loop {
        let end = renewed + ttl - margin;
        sleep_until(next.min(end)).await;
        let start = Instant::now();
        if start >= end {
            let silence = Period::from_millis(millis(start - renewed));
            return Lost::Silent { silence, trouble };
        }
        match timeout_at(end.min(start + ttl / 3), store.renew(session)).await {
            Ok(Ok(Renewal::Renewed)) => (renewed, next) = (start, start + ttl / 3),
            Ok(Ok(Renewal::Gone)) => return Lost::Session,
            Ok(Err(error)) => {
                trouble = format!("{error:#}");
                next = Instant::now() + RETRY;
            }
            Err(_) => "the daemon does not respond".clone_into(&mut trouble),
        }
    }
}

/// Watches a key that is held since `index`, and returns when the lock is lost. Errors are ignored:
/// [`renew`] decides when the daemon has been unreachable for too long.
pub(super) async fn watch(store: &impl Store, claim: &Claim, index: u64) -> Lost {
    let mut index = index;
    loop {
        let started = Instant::now();
        match store.read(&claim.key, Some(Since { index, wait: WATCH })).await {
            Ok(state) => {
                match (&state.pair, state.session()) {
                    (None, _) => return Lost::Deleted,
                    (Some(_), None) => return Lost::Released,
                    (Some(_), Some(session)) if session != claim.session => {
                        return Lost::Taken(session.to_owned());
                    }
                    (Some(_), Some(_)) => index = state.index,
                }
                // If the daemon answers without waiting, this must not become a busy loop.
                sleep(PAUSE.saturating_sub(started.elapsed())).await;
            }
            Err(_) => sleep(RETRY).await,
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
