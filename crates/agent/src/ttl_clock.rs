//! Remembers across restarts how long TTL checks have been silent.
//!
//! Only silence while the daemon runs counts, since it gets no heartbeats at other times. Heartbeats of
//! checks with a long time to live are therefore stored when they arrive, as times on a clock that
//! stands still while the daemon is not running. Checks with a short time to live get all of it again
//! after a restart, and the others at least as much: a heartbeat may have been lost meanwhile, and no
//! check may expire because the daemon was restarted.

use std::{collections::HashMap, sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use rollcall_model::sync::Mutex;
use rollcall_runtime::housekeeping;
use rollcall_store::{Key, Store, Tables, Tx, WriteError, row::Note};

/// The prefix of notes that say when a check had its last heartbeat.
pub(super) const LAST_HEARTBEAT: &str = "heard/";

/// The note that says how long the daemon has been running, in all its lives.
const UPTIME: &str = "uptime";

/// The longest time to live for which heartbeats are not stored, and the least that is left of longer
/// ones after a restart.
pub(super) const SHORT: Duration = Duration::from_secs(300);

/// A heartbeat is stored as if it had arrived this much later. Those that follow until then need
/// not be stored.
const AHEAD: Duration = Duration::from_secs(60);

/// How often the clock is stored. It advances by no more than this at a time, so that it stands
/// still while the process is stopped.
const TICK: Duration = Duration::from_secs(60);

/// The clock is stored with heartbeats too, but not more often than this.
const PRECISION: Duration = Duration::from_secs(1);

/// How long checks have been silent, and the clock by which this is measured.
#[derive(Debug)]
pub struct TtlClock {
    store: Arc<Store>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The clock's time at `since`.
    uptime: Duration,
    since: Instant,
    /// How long checks had been silent when the daemon started, by id. Each is removed when its
    /// check runs again.
    before: HashMap<ArcStr, Duration>,
}

impl State {
    fn now(&self) -> Duration {
        self.uptime + self.since.elapsed().min(TICK)
    }
}

impl TtlClock {
    pub(super) fn new(store: Arc<Store>) -> Self {
        let (uptime, since) = (Duration::ZERO, Instant::now());
        Self { store, state: Mutex::new(State { uptime, since, before: HashMap::new() }) }
    }

    /// How much is left of a check's time to live when it runs for the first time since the daemon
    /// started.
    pub(super) fn left(&self, check: &str, ttl: Duration) -> Duration {
        let silent = self.state.lock().before.remove(check).unwrap_or_default();
        ttl.saturating_sub(silent).max(ttl.min(SHORT))
    }

    /// Whether a check is from before the start, and has not run since.
    pub(super) fn has_recalled(&self, check: &str) -> bool {
        self.state.lock().before.contains_key(check)
    }

    /// Reads how long checks had been silent when the daemon stopped.
    pub(super) fn recall(&self, tx: &Tx<'_>, node: &str) {
        let uptime = time(tx, UPTIME).unwrap_or_default();
        let mut before: HashMap<ArcStr, _> = HashMap::new();
        for note in tx.notes(LAST_HEARTBEAT) {
            let check = note.name.strip_prefix(LAST_HEARTBEAT).unwrap_or_default();
            before.insert(check.into(), uptime.saturating_sub(parsed(note)));
        }
        before.retain(|check, _| tx.check_ref(node, check).is_some());
        *self.state.lock() = State { uptime, since: Instant::now(), before };
    }

    /// Stores that a check had a heartbeat, or was registered, if its time to live is long.
    pub(super) fn store(&self, tx: &mut Tx<'_>, check: &str, ttl: Duration) {
        let (name, now) = (format!("{LAST_HEARTBEAT}{check}"), self.state.lock().now());
        if ttl <= SHORT {
            // It may have been longer before.
            tx.delete(Key::Note(name.into()));
        } else if time(tx, &name).is_none_or(|stored| stored < now) {
            put(tx, name, (now + AHEAD).as_millis().to_string());
            self.store_uptime(tx);
        }
    }

    /// Forgets how long a check has been silent.
    pub(super) fn forget(&self, tx: &mut Tx<'_>, check: &str) {
        tx.delete(Key::Note(format!("{LAST_HEARTBEAT}{check}").into()));
        self.state.lock().before.remove(check);
    }

    /// Keeps the clock running until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut ticks = housekeeping::ticks(TICK);
        let mut runs = true;
        // Once more at the end, so that nothing is lost by an orderly restart.
        while runs {
            runs = stop.run_until_cancelled(ticks.tick()).await.is_some();
            {
                let mut state = self.state.lock();
                (state.uptime, state.since) = (state.now(), Instant::now());
            }
            let written = self.store.write(|tx| {
                self.store_uptime(tx);
                Ok::<_, WriteError>(())
            });
            if let Err(error) = written.await {
                warn!(error = &error as &dyn std::error::Error, "Cannot store the uptime");
            }
        }
    }

    /// Stores the clock's time if any heartbeat is measured by it.
    fn store_uptime(&self, tx: &mut Tx<'_>) {
        let now = self.state.lock().now();
        let is_old = time(tx, UPTIME).is_none_or(|stored| now.abs_diff(stored) >= PRECISION);
        if is_old && tx.notes(LAST_HEARTBEAT).next().is_some() {
            put(tx, UPTIME.to_owned(), now.as_millis().to_string());
        }
    }
}

fn put(tx: &mut Tx<'_>, name: String, text: String) {
    tx.put(Note { name: name.into(), text: text.into(), ..Note::default() });
}

/// The time in a note, in milliseconds of uptime.
fn time(tables: &Tables, name: &str) -> Option<Duration> {
    tables.note(name).map(|note| parsed(note))
}

fn parsed(note: &Note) -> Duration {
    Duration::from_millis(note.text.parse().unwrap_or(0))
}
