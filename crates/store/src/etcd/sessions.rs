//! The time to live of sessions in a cluster.
//!
//! Such a session has a lease in etcd, which any daemon can renew, and a note that goes with the
//! lease. Every daemon watches for sessions without their note and ends them; the first one wins.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};
use tracing::{info, warn};

use rollcall_outbound::etcd;
use rollcall_runtime::metrics;

use super::{Failure, Fence, Removal};
use crate::{
    Delta, Key, Store, Tables, Tx, WriteError,
    row::{Note, Session},
};

/// The kind of notes that hold the lease of a session.
const LEASE: &str = "lease/";

/// Most sessions or lock delays that are ended with one write.
const BATCH: usize = 100;

/// Delay before retrying what failed.
const RETRY: Duration = Duration::from_secs(1);

/// How often expired lock delays are removed.
const SWEEP: Duration = Duration::from_secs(60);

pub(super) fn note_name(session: &str) -> ArcStr {
    format!("{LEASE}{session}").into()
}

pub(super) fn note(session: &str, lease: i64) -> Note {
    Note { name: note_name(session), text: lease.to_string().into(), ..Note::default() }
}

fn lease(tables: &Tables, session: &str) -> Option<i64> {
    tables.note(&note_name(session))?.text.parse().ok()
}

fn has_expired(tables: &Tables, session: &Session) -> bool {
    matches!(session.lifetime(), Ok(Some(_))) && lease(tables, &session.id).is_none()
}

impl Store {
    /// Gives a session of a mirror its full time again; `None` if it does not exist (any more).
    /// Catch up first.
    #[doc(hidden)]
    pub async fn renew_lease(&self, id: &str) -> Result<Option<Arc<Session>>, WriteError> {
        let (session, lease) = {
            let tables = self.read();
            let session = tables.session(id).filter(|session| !has_expired(&tables, session));
            (session.cloned(), lease(&tables, id))
        };
        let (Some(mirror), Some(lease)) = (&self.mirror, lease) else { return Ok(session) };
        match Box::pin(mirror.client.keep_alive(lease)).await {
            Ok(_) => Ok(session),
            Err(etcd::Error::LeaseNotFound) => Ok(None),
            Err(error) => Err(WriteError::of(error.into())),
        }
    }
}

/// Ends the sessions of a mirror that have lost their lease, and those that a failed check could
/// not end within its own transaction. Never returns.
pub(crate) async fn end_sessions(store: &Store, metrics: &metrics::Daemon) {
    let mut deltas = store.subscribe_now();
    let mut due = all_due(&store.read());
    let mut sweep = interval(SWEEP);
    sweep.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut not_before = Instant::now();
    loop {
        let can_write = async {
            if Instant::now() < not_before {
                sleep_until(not_before).await;
            }
            store.fresh().await;
        };
        tokio::select! {
            next = deltas.next() => if let Ok(next) = next {
                let tables = store.read();
                due.extend(next.iter().flat_map(|delta| due_after(&tables, delta)));
            } else {
                deltas = store.subscribe_now();
                due.extend(all_due(&store.read()));
            },
            () = can_write, if !due.is_empty() => {
                if let Err(error) = end_some(store, &mut due, metrics).await {
                    warn!(error = error.cause(), "Cannot end expired sessions");
                    not_before = Instant::now() + RETRY;
                }
            }
            _ = sweep.tick() => {
                if let Err(error) = sweep_delays(store).await && !store.is_stale() {
                    warn!(error = error.cause(), "Cannot clear expired lock-delays");
                }
            }
        }
    }
}

fn all_due(tables: &Tables) -> BTreeSet<ArcStr> {
    let due = tables.sessions().filter(|s| has_expired(tables, s) || tables.is_broken(s));
    due.map(|session| session.id.clone()).collect()
}

/// The sessions that must end because of a delta, and still exist.
fn due_after(tables: &Tables, delta: &Delta) -> Vec<ArcStr> {
    let mut due = Vec::new();
    for change in &delta.changes {
        if let (Key::Note(name), None) = (&change.key, &change.after) {
            due.extend(name.strip_prefix(LEASE).and_then(|id| tables.session(id)));
        }
        // The check may have recovered since, and have new sessions.
        let failed = tables.sessions_failed_by(change);
        due.extend(failed.filter(|session| session.stamp.create < delta.index));
    }
    due.into_iter().map(|session| session.id.clone()).collect()
}

/// Ends the first few of these sessions, and removes them from the set.
async fn end_some(
    store: &Store,
    due: &mut BTreeSet<ArcStr>,
    metrics: &metrics::Daemon,
) -> Result<(), WriteError> {
    let ids: Vec<_> = due.iter().take(BATCH).cloned().collect();
    let mut all = |tx: &mut Tx<'_>| Ok::<_, WriteError>(end(tx, &ids));
    let fence = Fence::default();
    let expired = match store.attempt(&fence, &mut all).await {
        Ok(result) => result?.unfenced(),
        Err(Failure::TooLarge(_)) => {
            let mut expired = Vec::new();
            for id in &ids {
                let removal = Removal::Session(id.clone());
                let one = |tx: &mut Tx<'_>| Ok::<_, WriteError>(end(tx, std::slice::from_ref(id)));
                expired.extend(store.transact_removal(&removal, &fence, one).await?.unfenced());
            }
            expired
        }
        Err(failure) => return Err(WriteError::of(failure)),
    };
    for id in &ids {
        due.remove(id);
    }
    if !expired.is_empty() {
        metrics.sessions_expired.inc_by(expired.len() as u64);
        info!(sessions = ?expired, "Sessions expired");
    }
    Ok(())
}

/// Ends sessions, and returns those of them that have expired.
fn end(tx: &mut Tx<'_>, ids: &[ArcStr]) -> Vec<ArcStr> {
    let mut expired = Vec::new();
    for id in ids {
        if tx.session(id).is_some_and(|session| has_expired(tx, session)) {
            expired.push(id.clone());
        }
        tx.destroy_session(id);
    }
    expired
}

async fn sweep_delays(store: &Store) -> Result<(), WriteError> {
    let passed: Vec<_> = {
        let mut tables = store.tables.write();
        let now = Instant::now();
        tables.forget_delays(now);
        tables.passed_delays(now).cloned().collect()
    };
    // Keys can be long, and each is named twice.
    for notes in passed.chunks(BATCH / 2) {
        let sweep = |tx: &mut Tx<'_>| {
            for note in notes {
                if tx.note(&note.name) == Some(note) {
                    tx.delete(Key::Note(note.name.clone()));
                }
            }
            Ok::<_, WriteError>(())
        };
        store.transact(sweep).await?;
    }
    Ok(())
}
