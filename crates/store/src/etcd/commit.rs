//! Writes that work on both kinds of store. On a mirror they are repeated until etcd commits them.

use std::{collections::BTreeMap, time::Duration};

use arcstr::ArcStr;
use tokio::{
    sync::{Mutex, MutexGuard},
    time::{Instant, sleep, timeout, timeout_at},
};

use rollcall_model::clock::Anchor;

use super::{
    Failure, Fence, Fenced, Mirror,
    draft::{self, Draft},
    request::{self, MAX_ITEMS, Request, Verdict},
};
use crate::{Change, Row, Store, Tx, WriteError, veto};

/// For how long a write is repeated.
const PATIENCE: Duration = Duration::from_secs(5);

/// The pause before another attempt while etcd has no leader, and the longest after a conflict.
const PAUSE: Duration = Duration::from_millis(100);

/// How long a write that was committed waits for the mirror to show it.
const ECHO: Duration = Duration::from_secs(3);

impl Store {
    /// Like [`Store::write`], on either kind of store. `change` may run several times, and the
    /// stamps of the rows that it writes are provisional.
    #[doc(hidden)]
    pub async fn transact<T, E: From<WriteError>>(
        &self,
        change: impl FnMut(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.transact_fenced(&Fence::default(), change).await.map(Fenced::unfenced)
    }

    /// Like [`Store::transact`], with further conditions and operations in the same transaction of
    /// etcd. The fence is not checked if there is nothing to write, or if this is not a mirror.
    #[doc(hidden)]
    pub async fn transact_fenced<T, E: From<WriteError>>(
        &self,
        fence: &Fence,
        mut change: impl FnMut(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<Fenced<T>, E> {
        self.attempt(fence, &mut change).await.map_err(WriteError::of)?
    }

    /// Runs a transaction that only reads on the rows as they are here, and rolls it back.
    #[doc(hidden)]
    pub fn inspect<T>(&self, read: impl FnOnce(&mut Tx<'_>) -> T) -> T {
        let mut tables = self.tables.write();
        let mut tx = Tx::new(&mut tables, Anchor::read());
        let value = read(&mut tx);
        tx.abandon();
        value
    }

    /// Runs a write, keeping etcd's failures apart from the errors of `change`.
    pub(super) async fn attempt<T, E: From<WriteError>>(
        &self,
        fence: &Fence,
        change: &mut impl FnMut(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<Result<Fenced<T>, E>, Failure> {
        let Some(mirror) = &self.mirror else {
            let written = self.write(change).await;
            return Ok(written.map(|value| Fenced::Held { value, index: self.read().index() }));
        };
        let writer = Writer {
            store: self,
            mirror,
            fence,
            deadline: Instant::now() + PATIENCE,
            turn: None,
            leases: BTreeMap::new(),
            ends_sessions: true,
        };
        // Boxed, so that it does not enlarge the futures of all requests.
        Box::pin(writer.run(change)).await
    }
}

impl<T> Fenced<T> {
    /// The value of a write whose fence has no comparisons.
    pub fn unfenced(self) -> T {
        match self {
            Self::Held { value, .. } => value,
            Self::Lost => unreachable!("a fence without comparisons cannot be lost"),
        }
    }
}

/// One write to a mirror, over all its attempts.
struct Writer<'a> {
    store: &'a Store,
    mirror: &'a Mirror,
    fence: &'a Fence,
    deadline: Instant,
    turn: Option<MutexGuard<'a, ()>>,
    /// The leases of the sessions that it creates.
    leases: BTreeMap<ArcStr, i64>,
    /// Whether it also ends the sessions of checks that it turns critical. If they are too many,
    /// that is left to [`super::end_sessions`].
    ends_sessions: bool,
}

impl<'a> Writer<'a> {
    async fn run<T, E: From<WriteError>>(
        mut self,
        change: &mut impl FnMut(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<Result<Fenced<T>, E>, Failure> {
        let (mut has_caught_up, mut pause) = (false, Duration::ZERO);
        loop {
            self.mirror.require_fresh()?;
            let (value, draft) = match self.rehearse(change) {
                Ok((value, draft)) if !draft.changes.is_empty() || !self.fence.ops.is_empty() => {
                    (value, draft)
                }
                // With nothing to write, the result is right if the mirror was current.
                result if has_caught_up => {
                    return Ok(
                        result.map(|(value, Draft { index, .. })| Fenced::Held { value, index })
                    );
                }
                _ => {
                    self.mirror.catch_up().await?;
                    has_caught_up = true;
                    continue;
                }
            };
            if self.wait_for_turn(&draft).await? {
                continue;
            }
            let is_late = Instant::now() >= self.deadline;
            match self.commit(draft).await {
                Ok(Verdict::Committed(index)) => return Ok(Ok(Fenced::Held { value, index })),
                Ok(Verdict::FenceLost) => return Ok(Ok(Fenced::Lost)),
                Ok(Verdict::Conflict) if is_late => return Err(Failure::Contended),
                Ok(Verdict::Conflict) => {
                    // The first retry is immediate. Later ones wait for a random time, so that the
                    // same writers do not collide again.
                    if !pause.is_zero() {
                        sleep(pause.mul_f64(rand::random())).await;
                    }
                    pause = (pause + Duration::from_millis(1)).min(PAUSE);
                    self.mirror.catch_up().await?;
                    has_caught_up = true;
                }
                Err(Failure::TooLarge(_)) if self.ends_sessions => self.ends_sessions = false,
                Err(Failure::Unavailable(_)) if !is_late => sleep(PAUSE).await,
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Runs the transaction on the mirror and rolls it back.
    fn rehearse<T, E: From<WriteError>>(
        &self,
        change: &mut impl FnMut(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<(T, Draft), E> {
        let mut tables = self.store.tables.write();
        tables.start_recording();
        let mut tx = Tx::new(&mut tables, Anchor::read());
        let result = change(&mut tx).and_then(|value| Ok(veto::ask(&tx).map(|()| value)?));
        if result.is_ok() && self.ends_sessions {
            tx.end_untenable();
        }
        let changes = tx.abandon();
        let reads = tables.stop_recording();
        let value = result?;
        let compares = draft::compares(&self.mirror.keys, &tables, &reads);
        Ok((value, Draft { index: tables.index(), compares, changes }))
    }

    /// Waits for other writers of this daemon that begin with the same row. Returns whether there
    /// were any, in which case the draft is out of date.
    async fn wait_for_turn(&mut self, draft: &Draft) -> Result<bool, Failure> {
        let (None, Some(first)) = (&self.turn, draft.changes.first()) else { return Ok(false) };
        let mirror: &'a Mirror = self.mirror;
        let hash = crc32fast::hash(mirror.keys.of(&first.key).as_bytes());
        let turn: &'a Mutex<()> = &mirror.turns[hash as usize % mirror.turns.len()];
        self.turn = turn.try_lock().ok();
        if self.turn.is_some() {
            return Ok(false);
        }
        let waited = timeout_at(self.deadline, turn.lock()).await;
        mirror.require_fresh()?;
        self.turn = Some(waited.map_err(|_| Failure::Contended)?);
        Ok(true)
    }

    /// Sends a draft to etcd. If it is committed, waits until the mirror shows it.
    async fn commit(&mut self, draft: Draft) -> Result<Verdict, Failure> {
        let Draft { compares, changes, .. } = draft;
        let Mirror { client, keys, .. } = self.mirror;
        if compares.len() > MAX_ITEMS {
            return Err(request::too_many());
        }
        self.grant_leases(&changes).await?;
        let ops = draft::operations(keys, &changes, &self.leases);
        let verdict = Request::new(keys, self.fence, compares, ops)?.send(client).await?;
        if let Verdict::Committed(index) = verdict
            && !changes.is_empty()
        {
            // The write is made, whether or not the mirror learns of it in time.
            timeout(ECHO, self.store.reach(index)).await.ok();
        }
        Ok(verdict)
    }

    /// Gets a lease for each new session that has a time to live.
    async fn grant_leases(&mut self, changes: &[Change]) -> Result<(), Failure> {
        for change in changes {
            if let (None, Some(Row::Session(session))) = (&change.before, &change.after)
                && let Ok(Some(ttl)) = session.lifetime()
                && !self.leases.contains_key(&session.id)
            {
                let lease = self.mirror.client.grant(2 * ttl).await?;
                self.leases.insert(session.id.clone(), lease.id);
            }
        }
        Ok(())
    }
}
