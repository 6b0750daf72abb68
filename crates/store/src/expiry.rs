//! Ends sessions that are not renewed.
//!
//! A session ends after twice its TTL without a renewal. Consul only promises that it does not end
//! before the TTL; the other half allows for late renewals. Deadlines are not stored on disk, so
//! after a restart every session has its full time again. In a cluster, etcd keeps the time.

use std::{collections::HashMap, future::poll_fn, sync::Arc, time::Duration};

use arcstr::ArcStr;
use futures_util::FutureExt as _;
use tokio::{
    sync::{mpsc, oneshot},
    time::sleep,
};
use tokio_util::{
    sync::CancellationToken,
    time::{DelayQueue, delay_queue},
};
use tracing::{error, info};

use rollcall_runtime::{housekeeping, metrics};

use crate::{Change, Delta, Key, Row, Store, Subscription, WriteError, etcd, row::Session};

/// Number of renewals in flight; further ones wait.
const RENEWAL_DEPTH: usize = 256;

/// Delay before retrying what failed.
const RETRY: Duration = Duration::from_secs(1);

/// How often expired lock delays are removed.
const SWEEP: Duration = Duration::from_secs(60);

/// Renews sessions.
#[derive(Debug, Clone)]
pub struct Renewer {
    requests: mpsc::Sender<Renewal>,
    /// The store that has the sessions: the catalog.
    #[doc(hidden)]
    pub store: Arc<Store>,
}

/// The daemon is stopping: sessions are no longer renewed and no longer expire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the daemon is stopping")]
pub struct Stopping;

#[derive(Debug)]
struct Renewal {
    id: ArcStr,
    answer: oneshot::Sender<Option<Arc<Session>>>,
}

/// Ends sessions that are not renewed.
#[derive(Debug)]
pub struct Expirer {
    store: Arc<Store>,
    requests: mpsc::Receiver<Renewal>,
    queue: DelayQueue<ArcStr>,
    deadlines: HashMap<ArcStr, delay_queue::Key>,
    metrics: metrics::Daemon,
}

/// Creates the connected pair that renews and ends sessions.
pub fn leases(store: Arc<Store>, metrics: metrics::Daemon) -> (Renewer, Expirer) {
    let (sender, requests) = mpsc::channel(RENEWAL_DEPTH);
    let (queue, deadlines) = (DelayQueue::new(), HashMap::new());
    let renewer = Renewer { requests: sender, store: Arc::clone(&store) };
    (renewer, Expirer { store, requests, queue, deadlines, metrics })
}

impl Renewer {
    /// Gives a session its full time again; `None` if it does not exist (any more).
    pub async fn renew(&self, id: &str) -> Result<Option<Arc<Session>>, Stopping> {
        let (answer, session) = oneshot::channel();
        let renewal = Renewal { id: id.into(), answer };
        self.requests.send(renewal).await.map_err(|_| Stopping)?;
        session.await.map_err(|_| Stopping)
    }
}

impl Expirer {
    /// Ends sessions when their time is up, until told to stop.
    pub async fn run(mut self, stop: CancellationToken) {
        if self.store.is_mirror() {
            stop.run_until_cancelled(etcd::end_sessions(&self.store, &self.metrics)).await;
            return;
        }
        let mut deltas = self.list().await;
        let mut sweep = housekeeping::ticks(SWEEP);
        loop {
            tokio::select! {
                // Renewals come before expiries, so that one that arrives in time counts.
                biased;
                () = stop.cancelled() => return,
                Some(renewal) = self.requests.recv() => self.renew(renewal),
                next = deltas.next() => match next {
                    Ok(next) => next.iter().for_each(|delta| self.learn(delta)),
                    Err(_) => deltas = self.list().await,
                },
                Some(due) = poll_fn(|context| self.queue.poll_expired(context)),
                    if !self.queue.is_empty() => self.end(due.into_inner()).await,
                _ = sweep.tick() => self.sweep().await,
            }
        }
    }

    /// Reads the current sessions and subscribes to later changes.
    async fn list(&mut self) -> Subscription {
        loop {
            let (seen, sessions) = {
                let tables = self.store.read();
                (tables.seen(), tables.sessions().cloned().collect::<Vec<_>>())
            };
            if !self.store.settled(seen).await {
                continue;
            }
            let Ok(deltas) = self.store.subscribe(seen.index) else {
                sleep(RETRY).await;
                continue;
            };
            let known = |id: &ArcStr| sessions.binary_search_by(|other| other.id.cmp(id)).is_ok();
            let gone: Vec<_> = self.deadlines.keys().filter(|id| !known(id)).cloned().collect();
            for id in &gone {
                self.forget(id);
            }
            for session in &sessions {
                if !self.deadlines.contains_key(&session.id) {
                    self.arm(session);
                }
            }
            return deltas;
        }
    }

    fn renew(&mut self, Renewal { id, answer }: Renewal) {
        let session = self.store.read().session(&id).cloned();
        if let Some(session) = &session {
            self.arm(session);
        }
        // The requester may have stopped waiting.
        drop(answer.send(session));
    }

    fn learn(&mut self, delta: &Delta) {
        for Change { key, before, after } in &delta.changes {
            match (key, before, after) {
                (Key::Session(_), None, Some(Row::Session(session))) => self.arm(session),
                (Key::Session(id), _, None) => self.forget(id),
                _ => {}
            }
        }
    }

    /// Starts a session's full time from now.
    fn arm(&mut self, session: &Session) {
        let Ok(Some(ttl)) = session.lifetime() else { return };
        if let Some(key) = self.deadlines.get(&session.id) {
            return self.queue.reset(key, 2 * ttl);
        }
        let key = self.queue.insert(session.id.clone(), 2 * ttl);
        self.deadlines.insert(session.id.clone(), key);
    }

    fn forget(&mut self, id: &ArcStr) {
        if let Some(key) = self.deadlines.remove(id) {
            self.queue.remove(&key);
        }
    }

    /// Ends a session and all others whose time is up, with a single write.
    async fn end(&mut self, first: ArcStr) {
        let mut ids = vec![first];
        while let Some(Some(due)) = poll_fn(|c| self.queue.poll_expired(c)).now_or_never() {
            ids.push(due.into_inner());
        }
        for id in &ids {
            self.deadlines.remove(id);
        }
        let ended: Result<usize, WriteError> = self
            .store
            .write(|tx| {
                let mut ended = 0;
                for id in &ids {
                    ended += usize::from(tx.session(id).is_some());
                    tx.destroy_session(id);
                }
                Ok(ended)
            })
            .await;
        match ended {
            Ok(ended) => {
                self.metrics.sessions_expired.inc_by(ended as u64);
                info!(sessions = ?ids, "Sessions expired");
            }
            Err(error) => {
                let error = &error as &dyn std::error::Error;
                error!(sessions = ?ids, error, "Cannot end expired sessions");
                for id in ids {
                    let key = self.queue.insert(id.clone(), RETRY);
                    self.deadlines.insert(id, key);
                }
            }
        }
    }

    async fn sweep(&self) {
        let swept: Result<(), WriteError> = self
            .store
            .write(|tx| {
                tx.sweep_delays();
                Ok(())
            })
            .await;
        if let Err(error) = swept {
            error!(error = &error as &dyn std::error::Error, "Cannot clear expired lock-delays");
        }
    }
}
