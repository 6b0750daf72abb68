//! The registry's data: nodes, instances, checks, key-value pairs and sessions, under one index
//! that only grows.
//!
//! Reads are served from memory. A write is a function that reads and writes rows, all or nothing.
//! It is acknowledged once it is on disk, and readers do not learn of it before. Its changes are
//! then published as a [`Delta`], which carries their index, and wake everyone listening to the
//! topics they touched.
//!
//! Higher layers use the store as the source of what is registered, as the sink of statuses, and for
//! coordination, and rely on nothing that etcd does not offer too: indexes and stamps correspond to
//! its revisions, a write to a transaction that compares what it has read, deltas to a watch, and
//! sessions to leases. `tests/live/backend.rs` holds the store to that. In a cluster, the catalog
//! is a second store that mirrors etcd: see `etcd`.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

use std::{
    error::Error,
    fmt,
    future::Future,
    io, mem,
    path::Path,
    sync::{Arc, RwLockReadGuard},
    thread,
};

use tokio::sync::{broadcast, oneshot, watch};

pub mod backup;
mod counts;
mod delay;
pub mod etcd;
pub mod expiry;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod history;
mod journal;
pub mod kv;
mod limits;
pub mod log;
mod replay;
pub mod row;
pub mod session;
mod tables;
mod topic;
mod tx;
mod veto;
mod wire;

#[cfg(test)]
mod tests;

use rollcall_model::{
    clock::Anchor,
    error::with_causes,
    sync::{Mutex, RwLock},
};

use self::{
    counts::Counts,
    history::History,
    journal::{Leftovers, Queue},
    topic::Topics,
    tx::Done,
};
pub use self::{
    counts::{COMMIT_BUCKETS, Commits, Totals},
    row::{Index, Key, Row},
    tables::{Change, CheckRef, Checked, PackedCheck, Rows, Seen, Tables, Tally, folded},
    topic::{Listener, Topic},
    tx::Tx,
    veto::with_veto,
};

/// The lowest index of a new store, as in Consul.
const FIRST_INDEX: Index = 10;

/// How many batches of deltas, each written with one fsync, a subscriber may lag behind before it has
/// to read everything again.
const SUBSCRIBER_DEPTH: usize = 1024;

/// The change could not be written to disk and has been rolled back, or etcd has not confirmed it.
#[derive(Debug, Clone)]
pub struct WriteError(pub Arc<dyn Error + Send + Sync>);

impl fmt::Display for WriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.failure() {
            None => "the change could not be written to disk and was rolled back",
            Some(etcd::Failure::Unknown(_)) => "outcome unknown: the change may or may not be made",
            Some(_) => "the change was not made",
        })
    }
}

impl Error for WriteError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&*self.0)
    }
}

impl WriteError {
    /// The cause in human-readable form.
    pub fn cause(&self) -> String {
        with_causes(&*self.0)
    }
}

/// The store is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the store is closed")]
pub struct Closed;

/// An earlier change that this one depends on could not be written to disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an earlier change it depends on could not be written to disk")]
pub struct TakenBack;

/// An error while opening the store.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Its files cannot be used.
    #[error("cannot open the store")]
    Log(#[from] log::Error),
    /// The writer thread cannot be started.
    #[error("cannot start the writer thread of the store")]
    Thread(#[source] io::Error),
}

/// The changes made by one write.
#[derive(Debug, Clone)]
pub struct Delta {
    /// The index of the store after the write.
    pub index: Index,
    /// The changed rows, in order.
    pub changes: Vec<Change>,
}

/// The changes since this index are no longer available: read everything again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the changes since then are no longer available")]
pub struct Compacted;

/// Deltas that were written with one fsync, in order.
pub type Deltas = Arc<[Arc<Delta>]>;

/// The deltas after some index, past and future.
#[derive(Debug)]
pub struct Subscription {
    /// Deltas from before the subscription that have not been returned yet.
    past: Option<Deltas>,
    future: broadcast::Receiver<Deltas>,
}

impl Subscription {
    /// Waits for the next deltas. Fails if some were missed: read everything again and resubscribe.
    pub async fn next(&mut self) -> Result<Deltas, Compacted> {
        match self.past.take() {
            Some(past) => Ok(past),
            // A mirror that has replaced all its rows sends an empty batch.
            None => self.future.recv().await.ok().filter(|next| !next.is_empty()).ok_or(Compacted),
        }
    }
}

/// How much of the in-memory state is on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Settled {
    index: Index,
    /// How often writes have been rolled back.
    reverts: u64,
}

/// Resolves once a change has been written to disk, or could not be.
type Written = oneshot::Receiver<Result<Leftovers, WriteError>>;

/// What a transaction has to wait for.
#[derive(Debug)]
enum Outcome {
    /// It changed something, which is queued for writing.
    Queued(Written),
    /// It changed nothing, or nothing is kept on disk. This is the state it has read.
    Unchanged(Seen),
}

/// The store.
#[derive(Debug)]
pub struct Store {
    tables: RwLock<Tables>,
    topics: Topics,
    settled: watch::Sender<Settled>,
    history: Mutex<History>,
    deltas: broadcast::Sender<Deltas>,
    queue: Arc<Queue>,
    counts: Arc<Counts>,
    /// Whether changes are written to disk.
    is_durable: bool,
    /// The connection to etcd, if the rows are a mirror of those there.
    mirror: Option<etcd::Mirror>,
    /// Whether every write fails.
    #[cfg(any(test, feature = "testing"))]
    is_failing: std::sync::atomic::AtomicBool,
}

/// Keeps the store on disk. Dropping it closes the store for writing and waits until all earlier
/// writes are on disk.
#[derive(Debug)]
pub struct Writer {
    queue: Arc<Queue>,
    thread: Option<thread::JoinHandle<()>>,
    ended: Option<oneshot::Receiver<()>>,
}

impl Writer {
    /// Resolves when the store can no longer be written to, which should not happen while this
    /// value exists. Only the first call returns a future that resolves.
    pub fn ended(&mut self) -> impl Future<Output = ()> + use<> {
        let ended = self.ended.take();
        async move {
            match ended {
                Some(ended) => drop(ended.await),
                None => std::future::pending().await,
            }
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.queue.end();
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, that has been reported already.
            drop(thread.join());
        }
    }
}

impl Store {
    /// Creates an empty store that keeps nothing on disk.
    pub fn in_memory() -> Self {
        Self::of(Tables::default(), false)
    }

    /// Opens the store in a directory, which is created if absent, and starts the writer thread.
    pub fn open(directory: &Path) -> Result<(Arc<Self>, Writer), OpenError> {
        let (log, tables) =
            replay::open(|each| log::open(directory, log::Options::default(), each))?;
        Self::on(log, tables, journal::SNAPSHOT_AFTER)
    }

    /// Creates the store from a log and the tables replayed from it.
    fn on(
        log: log::Log,
        mut tables: Tables,
        snapshot_after: u64,
    ) -> Result<(Arc<Self>, Writer), OpenError> {
        // Some clients treat very small indexes as if there were none.
        tables.index = tables.index.max(FIRST_INDEX);
        tables.resume_delays(Anchor::read());
        let store = Arc::new(Self::of(tables, true));
        store.counts.log_is(log.bytes_since_snapshot());
        let (queue, weak) = (Arc::clone(&store.queue), Arc::downgrade(&store));
        let (end, ended) = oneshot::channel();
        let thread = thread::Builder::new().name("store".to_owned()).spawn(move || {
            // Dropped even if the thread panics, which notifies whoever waits for its end.
            let _end: oneshot::Sender<()> = end;
            journal::run(&weak, &queue, log, snapshot_after);
        });
        let store_writer = Writer {
            queue: Arc::clone(&store.queue),
            thread: Some(thread.map_err(OpenError::Thread)?),
            ended: Some(ended),
        };
        Ok((store, store_writer))
    }

    fn of(tables: Tables, is_durable: bool) -> Self {
        Self {
            settled: watch::Sender::new(Settled { index: tables.index(), reverts: 0 }),
            tables: RwLock::new(tables),
            topics: Topics::default(),
            history: Mutex::default(),
            deltas: broadcast::Sender::new(SUBSCRIBER_DEPTH),
            queue: Arc::default(),
            counts: Arc::default(),
            is_durable,
            mirror: None,
            #[cfg(any(test, feature = "testing"))]
            is_failing: std::sync::atomic::AtomicBool::new(false),
        }
    }

    /// Makes every write fail from now on, or stops doing so.
    #[cfg(any(test, feature = "testing"))]
    #[doc(hidden)]
    pub fn fail(&self, is_failing: bool) {
        self.is_failing.store(is_failing, std::sync::atomic::Ordering::Relaxed);
    }

    /// Locks the tables for reading. Writers wait meanwhile, so be quick. The contents may not be
    /// on disk yet: wait for [`Store::settled`] before showing them to clients.
    pub fn read(&self) -> RwLockReadGuard<'_, Tables> {
        self.tables.read()
    }

    /// Runs a transaction: keeps everything that `change` writes and deletes, or nothing if it
    /// fails. Returns once the changes are on disk.
    pub async fn write<T, E: From<WriteError>>(
        &self,
        change: impl FnOnce(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        if self.is_mirror() {
            return Err(WriteError(Arc::new(etcd::Mirrored)).into());
        }
        match self.apply(change) {
            Ok((value, outcome)) => {
                self.await_disk(outcome).await?;
                Ok(value)
            }
            // What it was refused for must be on disk, too.
            Err((error, seen)) => {
                self.await_disk(Outcome::Unchanged(seen)).await?;
                Err(error)
            }
        }
    }

    /// Runs a transaction in memory. If it fails, returns the state it has read with the error.
    fn apply<T, E: From<WriteError>>(
        &self,
        change: impl FnOnce(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<(T, Outcome), (E, Seen)> {
        let mut tables = self.tables.write();
        let mut tx = Tx::new(&mut tables, Anchor::read());
        match change(&mut tx).and_then(|value| Ok(veto::ask(&tx).map(|()| value)?)) {
            #[cfg(any(test, feature = "testing"))]
            Ok(_) if self.is_failing.load(std::sync::atomic::Ordering::Relaxed) => {
                tx.abandon();
                Err((WriteError(Arc::new(Closed)).into(), tables.seen()))
            }
            Ok(value) => {
                let queued = self.enter(tx.finish());
                // Taken before the tables are unlocked: what it has read may be rolled back at any
                // time after that.
                Ok((value, queued.map_or(Outcome::Unchanged(tables.seen()), Outcome::Queued)))
            }
            Err(error) => {
                tx.abandon();
                Err((error, tables.seen()))
            }
        }
    }

    /// Waits until a transaction is on disk, with everything it has read.
    async fn await_disk(&self, outcome: Outcome) -> Result<(), WriteError> {
        match outcome {
            Outcome::Unchanged(_) if !self.is_durable => Ok(()),
            Outcome::Unchanged(seen) if self.settled(seen).await => Ok(()),
            Outcome::Unchanged(_) => Err(WriteError(Arc::new(TakenBack))),
            Outcome::Queued(written) => match written.await {
                Ok(written) => written.map(drop),
                Err(_) => Err(WriteError(Arc::new(Closed))),
            },
        }
    }

    /// Queues a change for writing; `None` if there is nothing to wait for. Call it while holding
    /// the tables.
    fn enter(&self, done: Done) -> Option<Written> {
        if done.delta.changes.is_empty() {
            return None;
        }
        if !self.is_durable {
            drop(self.publish(vec![done]));
            return None;
        }
        let (written, result) = oneshot::channel();
        self.queue.push(journal::Entry { done, written });
        Some(result)
    }

    /// Rolls back changes that could not be written, and all later ones.
    fn take_back(&self, entries: &mut Vec<journal::Entry>, write_error: &WriteError) {
        let mut tables = self.tables.write();
        self.queue.take(entries);
        // Nobody outside has seen the indexes of these changes.
        tables.index = self.settled.borrow().index;
        let mut touched = Vec::new();
        for Done { delta, trace } in entries.iter_mut().rev().map(|entry| &mut entry.done) {
            touched.append(&mut tables.revert(&delta.changes, mem::take(trace)));
        }
        tables.reverts += 1;
        let reverts = tables.reverts;
        self.settled.send_modify(|settled| settled.reverts = reverts);
        drop(tables);
        self.topics.wake(&touched);
        for entry in entries.drain(..) {
            // The writer may have stopped waiting.
            drop(entry.written.send(Err(write_error.clone())));
        }
    }

    /// Waits until what was seen is on disk. Returns `false` if writes have been rolled back since,
    /// in which case everything must be read again.
    pub async fn settled(&self, seen: Seen) -> bool {
        let mut settled = self.settled.subscribe();
        let is_decided = |now: &Settled| now.index >= seen.index || now.reverts != seen.reverts;
        match settled.wait_for(is_decided).await {
            Ok(now) => now.reverts == seen.reverts,
            Err(_) => false,
        }
    }

    /// Listens to topics, from now on.
    pub fn listen(&self, topics: &[Topic]) -> Listener {
        self.topics.listen(topics)
    }

    /// Subscribes to the deltas after an index. Fails if some of them are no longer available.
    pub fn subscribe(&self, after: Index) -> Result<Subscription, Compacted> {
        let history = self.history.lock();
        let last = self.settled.borrow().index;
        let past =
            Some(history.after(after, last).ok_or(Compacted)?).filter(|past| !past.is_empty());
        Ok(Subscription { past, future: self.deltas.subscribe() })
    }

    /// Subscribes to future deltas.
    pub fn subscribe_now(&self) -> Subscription {
        Subscription { past: None, future: self.deltas.subscribe() }
    }

    /// Publishes changes that are on disk, in order. Returns the leftovers of each.
    fn publish(&self, batch: Vec<Done>) -> Vec<Leftovers> {
        let Some(last) = batch.last().map(|done| done.delta.index) else { return Vec::new() };
        let deltas: Deltas = batch.iter().map(|done| Arc::clone(&done.delta)).collect();
        let leftovers: Vec<_> = {
            let mut history = self.history.lock();
            // Sent under the lock, so that nobody can subscribe between the two steps. It is fine if
            // there are no subscribers.
            drop(self.deltas.send(deltas));
            let keep = |Done { delta, trace }| Leftovers { trace, forgotten: history.push(delta) };
            batch.into_iter().map(keep).collect()
        };
        self.settled.send_modify(|settled| settled.index = last);
        self.counts.changed(leftovers.len() as u64);
        self.topics.wake(leftovers.iter().flat_map(|left| &left.trace.topics));
        leftovers
    }

    /// What the store has done since it was opened.
    pub fn totals(&self) -> Totals {
        self.counts.totals()
    }
}
