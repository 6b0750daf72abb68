//! The thread that writes changes to disk, many at once.
//!
//! Writers queue their changes in order while they hold the tables. The thread takes everything
//! that is waiting and writes it with one sync; only then are the changes published and
//! acknowledged. The next batch gathers meanwhile. Changes that cannot be written are rolled back
//! together with all later ones, and their writers are told.

use std::{
    error::Error,
    sync::{Arc, Condvar, MutexGuard, PoisonError, Weak},
    thread,
    time::Duration,
};

use tokio::{sync::oneshot, time::Instant};
use tracing::{debug, error, info, warn};

use rollcall_model::sync::Mutex;

use super::{
    Delta, Store, WriteError,
    log::{self, Log, SnapshotWriter},
    row::{Index, Row},
    tables::{Mark, Trace},
    tx::Done,
    wire, with_causes,
};

/// Minimum size of the log, in bytes, that justifies a new snapshot.
pub(super) const SNAPSHOT_AFTER: u64 = 64 << 20;

/// Indexes per entry of a snapshot.
const SNAPSHOT_MARKS: usize = 1000;

/// Most changes written with one sync. Even with values of maximum size they fit into a batch.
const BATCH: usize = 256;

/// The number of changes in a batch that indicates many concurrent writers.
const MANY: usize = 8;

/// How long the thread waits at most for concurrent writers to join the next batch, and never more
/// than twice as long as the last sync took. A sync costs the same for one change as for many;
/// `PostgreSQL` has `commit_delay` for this. With few writers there is no wait.
const GATHER: Duration = Duration::from_micros(500);

/// Most bytes of the encoding buffer that are kept for the next change.
const MAX_ROOM: usize = 1 << 20;

/// How often the thread looks whether its files are still there while nothing is written.
const IDLE: Duration = Duration::from_secs(5);

/// A change waiting to be written.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) done: Done,
    pub(super) written: oneshot::Sender<Result<Leftovers, WriteError>>,
}

/// What is no longer needed once a change has been written and published. It is sent back to the
/// writer, which drops it on the thread that allocated it: allocators take a lock to free memory
/// that belongs to another thread, so this thread and the writers would block each other with every
/// change.
#[derive(Debug, Default)]
pub(super) struct Leftovers {
    pub(super) trace: Trace,
    #[expect(dead_code, reason = "dropped is all it is")]
    pub(super) forgotten: Option<Arc<Delta>>,
}

/// The changes waiting to be written.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: Mutex<Waiting>,
    called: Condvar,
}

#[derive(Debug, Default)]
struct Waiting {
    entries: Vec<Entry>,
    is_over: bool,
    /// Whether the thread sleeps. Only then is it woken, which takes a system call.
    is_idle: bool,
}

impl Waiting {
    fn fill(&mut self, batch: &mut Vec<Entry>) {
        let some = self.entries.len().min(BATCH.saturating_sub(batch.len()));
        batch.extend(self.entries.drain(..some));
    }
}

impl Queue {
    /// Queues a change. Call it while holding the tables, so that changes stay in order. After
    /// [`Queue::end`] the change is dropped, which notifies its writer.
    pub(super) fn push(&self, entry: Entry) {
        let mut waiting = self.waiting.lock();
        if !waiting.is_over {
            waiting.entries.push(entry);
            self.wake(waiting);
        }
    }

    /// Puts changes back at the front of the queue.
    fn put_back(&self, entries: &mut Vec<Entry>) {
        self.waiting.lock().entries.splice(..0, entries.drain(..));
    }

    /// Lets the thread end once it has written everything in the queue.
    pub(super) fn end(&self) {
        let mut waiting = self.waiting.lock();
        waiting.is_over = true;
        self.wake(waiting);
    }

    fn wake(&self, mut waiting: MutexGuard<'_, Waiting>) {
        let is_idle = std::mem::take(&mut waiting.is_idle);
        drop(waiting);
        if is_idle {
            self.called.notify_one();
        }
    }

    /// Takes all waiting changes.
    pub(super) fn take(&self, into: &mut Vec<Entry>) {
        into.append(&mut self.waiting.lock().entries);
    }

    /// Fills up a batch with waiting changes.
    fn fill(&self, batch: &mut Vec<Entry>) {
        self.waiting.lock().fill(batch);
    }

    /// Waits for changes and takes them; none if [`IDLE`] passes first. Returns `false` if there will
    /// be no more.
    fn wait(&self, into: &mut Vec<Entry>) -> bool {
        let mut waiting = self.waiting.lock();
        loop {
            if !waiting.entries.is_empty() {
                waiting.fill(into);
                return true;
            }
            if waiting.is_over {
                return false;
            }
            waiting.is_idle = true;
            let woken = self.called.wait_timeout(waiting, IDLE);
            let (guard, timeout) = woken.unwrap_or_else(PoisonError::into_inner);
            waiting = guard;
            if timeout.timed_out() {
                waiting.is_idle = false;
                waiting.fill(into);
                return true;
            }
        }
    }
}

/// Writes changes until the queue has ended.
pub(super) fn run(store: &Weak<Store>, queue: &Queue, mut log: Log, least: u64) {
    let mut snapshot: Option<Snapshot> = None;
    let mut snapshot_after = least;
    let mut batch = Batch::default();
    let mut is_in_place = true;
    while queue.wait(&mut batch.entries) {
        if batch.entries.is_empty() {
            is_in_place = look_for_files(store, &log, is_in_place);
            continue;
        }
        if !batch.gather.is_zero() && batch.entries.len() < BATCH {
            thread::sleep(batch.gather);
            queue.fill(&mut batch.entries);
        }
        let Some(store) = store.upgrade() else { break };
        if let Err(write_error) = batch.commit(&store, &mut log) {
            store.take_back(&mut batch.entries, &write_error);
        }
        store.counts.log_is(log.bytes_since_snapshot());
        if let Some(ended) = snapshot.take_if(|snapshot| snapshot.is_finished()) {
            snapshot_after = match ended.join() {
                // So that snapshots write no more than the log does.
                Ok(Some(size)) => least.max(size),
                // Another attempt would cost as much, and is likely to fail, too.
                Ok(None) | Err(_) => log.bytes_since_snapshot() + least,
            };
        }
        if snapshot.is_none() && log.bytes_since_snapshot() > snapshot_after {
            snapshot_after = least;
            match begin_snapshot(&store, &mut log, &mut batch) {
                Ok(started) => snapshot = Some(started),
                Err(error) => {
                    store.counts.snapshot(false);
                    error!(
                        error = with_causes(&*error),
                        "Cannot start a snapshot; the log keeps growing"
                    );
                    snapshot_after += log.bytes_since_snapshot();
                }
            }
        }
    }
    if let Some(snapshot) = snapshot {
        // A failure has been logged already.
        drop(snapshot.join());
    }
    close(log);
}

/// Whether the files of the log are in place. Logs it when that changes, and counts a failure every
/// time they are not, which raises the alert.
fn look_for_files(store: &Weak<Store>, log: &Log, were_in_place: bool) -> bool {
    let Err(error) = log.ensure_in_place() else {
        if !were_in_place {
            info!("The registry's files are back");
        }
        return true;
    };
    if let Some(store) = store.upgrade() {
        store.counts.failed();
    }
    if were_in_place {
        error!(error = with_causes(&error), "The registry's files are gone");
    }
    false
}

fn close(log: Log) {
    if let Err(error) = log.close() {
        warn!(
            error = with_causes(&error),
            "Cannot record the shutdown; the next start may not notice if the log has lost changes"
        );
    }
}

/// The changes written together, and a buffer for encoding them.
#[derive(Debug, Default)]
struct Batch {
    entries: Vec<Entry>,
    bytes: Vec<u8>,
    /// How long to wait for more changes to join the next batch.
    gather: Duration,
}

impl Batch {
    /// Writes the changes to disk, publishes and acknowledges them. If writing fails, they stay in
    /// the batch.
    fn commit(&mut self, store: &Store, log: &mut Log) -> Result<(), WriteError> {
        if self.entries.is_empty() {
            return Ok(());
        }
        for Entry { done, .. } in &self.entries {
            wire::encode(&done.delta.changes, &mut self.bytes);
            log.append(done.delta.index, &self.bytes);
        }
        self.bytes.clear();
        self.bytes.shrink_to(MAX_ROOM);
        let started = Instant::now();
        if let Err(error) = log.commit() {
            store.counts.failed();
            let write_error = WriteError(Arc::new(error));
            error!(error = write_error.cause(), "Cannot write changes to disk");
            return Err(write_error);
        }
        let took = started.elapsed();
        store.counts.committed(took);
        let are_many = self.entries.len() >= MANY;
        self.gather = if are_many { (2 * took).min(GATHER) } else { Duration::ZERO };
        let (done, writers): (Vec<_>, Vec<_>) =
            self.entries.drain(..).map(|Entry { done, written }| (done, written)).unzip();
        for (leftovers, written) in store.publish(done).into_iter().zip(writers) {
            // The writer may have stopped waiting.
            drop(written.send(Ok(leftovers)));
        }
        Ok(())
    }
}

/// The thread that writes a snapshot. Returns its size in bytes, or `None` if it could not.
type Snapshot = thread::JoinHandle<Option<u64>>;

/// Starts a snapshot of the current state, which a separate thread writes.
fn begin_snapshot(
    store: &Store,
    log: &mut Log,
    batch: &mut Batch,
) -> Result<Snapshot, Box<dyn Error + Send + Sync>> {
    let (writer, all, (index, marks)) = {
        // Nobody can change the tables while they are locked, so the queue holds everything that is
        // not on disk.
        let tables = store.read();
        store.queue.take(&mut batch.entries);
        if let Err(write_error) = batch.commit(store, log) {
            store.queue.put_back(&mut batch.entries);
            return Err(write_error.into());
        }
        (log.begin_snapshot()?, tables.all(), (tables.index(), tables.marks()))
    };
    let counts = Arc::clone(&store.counts);
    let written = move || {
        let result = write_snapshot(writer, all, index, &marks);
        counts.snapshot(result.is_ok());
        match &result {
            Ok(size) => debug!(index, size, "Snapshot written"),
            Err(error) => {
                error!(
                    error = with_causes(error),
                    "Cannot write a snapshot; the log keeps growing"
                );
            }
        }
        result.ok()
    };
    Ok(thread::Builder::new().name("snapshot".to_owned()).spawn(written)?)
}

fn write_snapshot(
    mut writer: SnapshotWriter,
    mut rows: impl Iterator<Item = Row>,
    index: Index,
    marks: &[Mark],
) -> Result<u64, log::Error> {
    let mut bytes = Vec::new();
    wire::encode_index(index, &mut bytes);
    writer.put(&bytes)?;
    while wire::encode_rows(&mut rows, &mut bytes) > 0 {
        writer.put(&bytes)?;
    }
    for some in marks.chunks(SNAPSHOT_MARKS) {
        wire::encode_marks(some, &mut bytes);
        writer.put(&bytes)?;
    }
    writer.finish()
}
