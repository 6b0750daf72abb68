//! Leases: keys that are put with one are deleted when it is not renewed in time.

use std::time::Duration;

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::timeout;

use super::{Client, Error, READ, WRITE, error::Failure, member::Connection, pool::Kind};

/// How long a renewal waits for one member before it also asks the next.
const HEDGE: Duration = Duration::from_millis(250);

/// A second lease expires unused, and a second revocation finds nothing.
const REPEATABLE: Kind = Kind { may_repeat: true, ..WRITE };

/// A lease that etcd has granted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lease {
    pub id: i64,
    /// At least what was asked for.
    pub ttl: Duration,
}

impl Client {
    pub async fn grant(&self, ttl: Duration) -> Result<Lease, Error> {
        let ttl = i64::try_from(ttl.as_millis().div_ceil(1000)).unwrap_or(i64::MAX);
        let granted = self.leases.call(REPEATABLE, |to| to.grant(ttl)).await?;
        Ok(Lease { id: granted.id, ttl: seconds(granted.ttl).unwrap_or_default() })
    }

    /// Renews a lease once. It then lasts for the returned time, counted from before the call.
    ///
    /// A frozen member would use up the lease's time, so the others are asked without waiting for it.
    pub async fn keep_alive(&self, lease: i64) -> Result<Duration, Error> {
        let pool = &*self.leases;
        let renew = move |to: Connection| to.keep_alive(lease);
        let ask = |member: usize| async move {
            (member, pool.attempt(member, READ.timeout, &renew).await)
        };
        let (mut members, mut asked) = (pool.order().into_iter(), FuturesUnordered::new());
        let mut error = Error::Unavailable(String::new());
        loop {
            if let Some(member) = members.next() {
                asked.push(ask(member));
            }
            match timeout(HEDGE, asked.next()).await {
                Ok(Some((member, Ok(ttl)))) => {
                    pool.prefer(member);
                    return seconds(ttl).filter(|ttl| !ttl.is_zero()).ok_or(Error::LeaseNotFound);
                }
                Ok(Some((_, Err(Failure::Final(error))))) => return Err(error),
                Ok(Some((_, Err(failure)))) => error = failure.of_read(),
                Ok(None) => return Err(error),
                Err(_) => {}
            }
        }
    }

    /// Ends a lease, unless it has ended. After an error it may have ended or not.
    pub async fn revoke(&self, lease: i64) -> Result<(), Error> {
        match self.calls.call(REPEATABLE, |to| to.revoke(lease)).await {
            Err(Error::LeaseNotFound) => Ok(()),
            result => result,
        }
    }

    /// What is left of a lease, in whole seconds; nothing if it has ended.
    #[cfg(any(test, feature = "testing"))]
    pub async fn time_to_live(&self, lease: i64) -> Result<Option<Duration>, Error> {
        match self.calls.call(READ, |to| to.time_to_live(lease)).await {
            Err(Error::LeaseNotFound) => Ok(None),
            result => result.map(seconds),
        }
    }
}

fn seconds(ttl: i64) -> Option<Duration> {
    u64::try_from(ttl).ok().map(Duration::from_secs)
}
