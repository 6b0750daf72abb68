//! Holds this daemon's member key: joins, renews the lease, and joins again once it is lost.
//!
//! A key is only ever taken from a lease that this daemon was granted itself, in this run or an earlier
//! one. So of two daemons with one name, one waits.

use std::{pin::pin, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use rollcall_outbound::etcd::{self, Client, compare, op, pb};
use rollcall_runtime::metrics;
use rollcall_store::{Store, Tables, WriteError, row::Note};

use super::{Incarnation, Member, Members, Membership};

/// The note with the latest lease, by which a restarted daemon knows its own key.
const LEASE: &str = "cluster/lease";

/// The note with the leases before that one, the latest first. A backup of etcd may have the key
/// with any of them.
const FORMER_LEASES: &str = "cluster/former-leases";

/// How many of those are kept. A restart adds two.
const MAX_FORMER: usize = 256;

/// The pause after a failed request.
const RETRY: Duration = Duration::from_millis(250);

/// The same after a refusal, which may have cost etcd a login.
const RETRY_REFUSED: Duration = Duration::from_secs(1);

/// How long a stopping daemon tries to tell etcd.
const FAREWELL: Duration = Duration::from_millis(1500);

/// How many of its own leases a daemon remembers. Any of them may hold the key after writes with an
/// unknown outcome.
const REMEMBERED: usize = 8;

/// How regularly etcd has answered.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Contact {
    /// From when until when it counts as steady, unless etcd answers again.
    steady: Option<(Instant, Instant)>,
}

impl Contact {
    /// Leases are renewed after a third of their time, so a silence of two thirds can end those of
    /// living daemons. They get a whole lease's time to come back.
    fn answered(&mut self, now: Instant, ttl: Duration) {
        let unbroken = self.steady.filter(|(_, until)| now <= *until);
        self.steady = Some((unbroken.map_or(now + ttl, |(from, _)| from), now + ttl * 2 / 3));
    }

    pub(super) fn is_steady(self, now: Instant) -> bool {
        self.steady.is_some_and(|(from, until)| (from..=until).contains(&now))
    }
}

/// Why the key could not be taken.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(transparent)]
    Etcd(#[from] etcd::Error),
    #[error("another daemon, at {0}, has this node's name")]
    Taken(String),
    #[error("the member key has changed meanwhile")]
    Changed,
}

/// The member key, as it was written.
#[derive(Debug, Clone, Copy)]
struct MemberKey {
    lease: i64,
    ttl: Duration,
    /// Before the lease was asked for.
    since: Instant,
    revision: i64,
}

#[derive(Debug)]
pub(crate) struct Holder {
    pub(crate) membership: Membership,
    pub(crate) client: Client,
    pub(crate) local: Arc<Store>,
    pub(crate) ttl: Duration,
    pub(crate) metrics: metrics::cluster::Cluster,
}

impl Holder {
    /// Stays a member until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let mut own = Vec::new();
        stop.run_until_cancelled(Box::pin(self.stay(&mut own))).await;
        let incarnation = self.membership.0.incarnation.send_replace(None);
        if let Some(incarnation) = incarnation
            && !matches!(timeout(FAREWELL, Box::pin(self.part(&incarnation))).await, Ok(Ok(())))
        {
            warn!("Cannot tell etcd of the stop; the lease will expire");
        }
    }

    async fn stay(&self, own: &mut Vec<i64>) {
        loop {
            let held = self.join(own).await;
            info!(lease = format!("{:x}", held.lease), "Joined the cluster");
            self.metrics.joins.inc();
            self.confirm(held.lease, held.ttl, held.since + held.ttl);
            tokio::select! {
                () = self.renew(held) => {}
                () = self.displaced(held) => {}
                () = self.attend(held) => {}
            }
            warn!("Membership lost; joining again");
            self.set(None);
            // The others may have lost theirs too: a leader of etcd that wakes from a stall can
            // revoke leases that have seemed to expire, although its successor has renewed them.
            self.membership.0.contact.send_replace(Contact::default());
            sleep_until(held.since + RETRY).await;
        }
    }

    async fn join(&self, own: &mut Vec<i64>) -> MemberKey {
        let mut reported: Option<Instant> = None;
        loop {
            let obstacle = match self.take_key(own).await {
                Ok(held) => {
                    *self.membership.0.exclusion.lock() = None;
                    return held;
                }
                Err(obstacle) => obstacle,
            };
            let is_refused = matches!(
                &obstacle,
                Obstacle::Etcd(error) if matches!(error, etcd::Error::Refused(_)) || error.is_full()
            );
            if is_refused || matches!(obstacle, Obstacle::Taken(_)) {
                *self.membership.0.exclusion.lock() = Some(obstacle.to_string());
            }
            if reported.is_none_or(|at| at.elapsed() >= Duration::from_secs(60)) {
                warn!(error = %obstacle, "Cannot join the cluster yet; retrying");
                reported = Some(Instant::now());
            }
            sleep(if is_refused { RETRY_REFUSED } else { RETRY }).await;
        }
    }

    async fn take_key(&self, own: &mut Vec<i64>) -> Result<MemberKey, Obstacle> {
        let key = self.membership.alive_key(self.membership.name());
        let (existing, _) = self.client.get(key.as_bytes()).await?;
        let stored = stored_leases(&self.local.read());
        let is_own = |lease| own.contains(&lease) || stored.contains(&lease);
        if let Some(other) = existing.as_ref().filter(|pair| !is_own(pair.lease)) {
            let other = serde_json::from_slice::<Member>(&other.value);
            let address =
                other.map_or("an unknown address".into(), |other| other.address.to_string());
            return Err(Obstacle::Taken(address));
        }
        let since = Instant::now();
        let etcd::Lease { id: lease, ttl } = self.client.grant(self.ttl).await?;
        own.insert(0, lease);
        let seen = existing.as_ref().map_or(0, |pair| pair.mod_revision);
        let written = self.write(compare::mod_revision(key, seen), lease).await;
        // One that has certainly got no key must not push out the one that has.
        if !matches!(written, Ok(Some(_)) | Err(etcd::Error::Unknown(_))) {
            own.remove(0);
        }
        own.truncate(REMEMBERED);
        let revision = written?.ok_or(Obstacle::Changed)?;
        if let Some(former) = existing {
            // Its claims are free at once. If this fails, they are when it expires.
            drop(timeout(ttl / 3, self.client.revoke(former.lease)).await);
        }
        Ok(MemberKey { lease, ttl, since, revision })
    }

    /// Writes both keys if `condition` holds, and returns the revision.
    async fn write(&self, condition: pb::Compare, lease: i64) -> Result<Option<i64>, etcd::Error> {
        let own = self.membership.own();
        let success = vec![
            op::put_leased(self.membership.alive_key(&own.name), own.encode(), lease),
            op::put(self.membership.known_key(&own.name), own.encode()),
        ];
        let request = pb::TxnRequest { compare: vec![condition], success, failure: Vec::new() };
        let response = self.client.txn(request).await?;
        Ok(response.succeeded.then(|| response.revision()))
    }

    /// Renews the lease until etcd says that it is gone, however long etcd is away: a restarted etcd
    /// extends all leases.
    async fn renew(&self, held: MemberKey) {
        let (mut due, mut deadline) = (held.since + held.ttl / 3, held.since + held.ttl);
        loop {
            sleep_until(due).await;
            let sent = Instant::now();
            let mut renewal = pin!(self.client.keep_alive(held.lease));
            let in_time = timeout_at(deadline, &mut renewal).await;
            if Instant::now() >= deadline && self.set(None) {
                warn!("No contact with etcd for the time of the lease; probing goes on");
            }
            let result = if let Ok(result) = in_time { result } else { renewal.await };
            match result {
                Ok(ttl) => {
                    (due, deadline) = (sent + ttl / 3, sent + ttl);
                    if self.confirm(held.lease, ttl, deadline) {
                        info!("In contact with etcd again; the lease has survived");
                    }
                }
                Err(etcd::Error::LeaseNotFound) => return,
                Err(_) => due = Instant::now() + RETRY,
            }
        }
    }

    /// Resolves when the key is seen without this lease.
    async fn displaced(&self, held: MemberKey) {
        let is_without = |members: &Arc<Members>| {
            members.revision >= held.revision
                && members.alive.iter().all(|member| member.lease != held.lease)
        };
        drop(self.membership.watch().wait_for(is_without).await);
    }

    /// Does what must not delay renewals: stores the lease, and announces a planned stop. Never
    /// returns.
    async fn attend(&self, held: MemberKey) {
        self.remember(held.lease).await;
        self.membership.draining().await;
        while self.write(self.incarnation(held.lease).fence(), held.lease).await.is_err() {
            sleep(RETRY).await;
        }
        std::future::pending::<()>().await;
    }

    /// Ends the incarnation and frees its claims. Unless the daemon leaves, its key passes to a new
    /// lease that is never renewed, so that a quick restart does not turn the node critical.
    async fn part(&self, incarnation: &Incarnation) -> Result<(), etcd::Error> {
        let has_left = self.membership.own().has_left;
        let lease =
            if has_left { incarnation.lease } else { self.client.grant(self.ttl).await?.id };
        self.write(incarnation.fence(), lease).await?;
        tokio::join!(self.client.revoke(incarnation.lease), self.remember(lease)).0
    }

    async fn remember(&self, lease: i64) {
        let note = |name: &str, text: String| Note {
            name: name.into(),
            text: text.into(),
            ..Note::default()
        };
        let written = self.local.write(|tx| {
            let former = stored_leases(tx).into_iter().filter(|former| *former != lease);
            let former: Vec<_> = former.take(MAX_FORMER).map(|it| it.to_string()).collect();
            tx.put(note(FORMER_LEASES, former.join(" ")));
            Ok::<_, WriteError>(tx.put(note(LEASE, lease.to_string())))
        });
        // Without the notes, the next start waits for the lease to expire.
        drop(written.await);
    }

    fn incarnation(&self, lease: i64) -> Incarnation {
        Incarnation { lease, key: self.membership.alive_key(self.membership.name()).into() }
    }

    /// Takes note that the lease lasts until `deadline`. Returns whether it was in question.
    fn confirm(&self, lease: i64, ttl: Duration, deadline: Instant) -> bool {
        let now = Instant::now();
        self.membership.0.contact.send_modify(|contact| contact.answered(now, ttl));
        now < deadline && self.set(Some(self.incarnation(lease)))
    }

    /// Returns whether it has changed.
    fn set(&self, incarnation: Option<Incarnation>) -> bool {
        self.metrics.joined.set(i64::from(incarnation.is_some()));
        let replace = |now: &mut Option<Incarnation>| {
            let before = std::mem::replace(now, incarnation);
            before != *now
        };
        self.membership.0.incarnation.send_if_modified(replace)
    }
}

/// The leases with which this daemon has held its key, the latest first.
fn stored_leases(tables: &Tables) -> Vec<i64> {
    let notes = [LEASE, FORMER_LEASES].into_iter().filter_map(|name| tables.note(name));
    notes.flat_map(|note| note.text.split(' ')).filter_map(|word| word.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contact_is_steady_a_lease_after_the_last_long_silence() {
        let (start, ttl) = (Instant::now(), Duration::from_secs(6));
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut contact = Contact::default();
        let mut answer = |second| {
            contact.answered(at(second), ttl);
            contact.is_steady(at(second))
        };
        assert_eq!([0, 2, 4, 6, 9].map(&mut answer), [false, false, false, true, true]);
        assert_eq!([14, 16, 18, 20].map(&mut answer), [false, false, false, true]);
        assert!(contact.is_steady(at(24)) && !contact.is_steady(at(25)));
    }
}
