//! Keeps the latest transitions across restarts.
//!
//! They are stored as notes, in a ring of the same size as the event log's. Notes have no index, so
//! writing them wakes nobody.

use std::{sync::Arc, time::Duration};

use tokio_util::sync::CancellationToken;
use tracing::warn;

use rollcall_monitor::events::{self, Event, Stored};
use rollcall_runtime::tasks::Progress;
use rollcall_store::{Key, Store, WriteError, row::Note};

/// The prefix of the notes' names.
const NAME: &str = "event/";

/// Transitions written in one transaction.
const CHUNK: usize = 512;

/// The wait before retrying a failed write.
const PAUSE: Duration = Duration::from_secs(1);

/// Copies transitions from the event log to the store.
#[derive(Debug)]
pub struct History {
    store: Arc<Store>,
    events: events::Log,
    /// The sequence number up to which transitions are stored.
    stored: Progress,
}

impl History {
    pub(super) fn new(store: Arc<Store>, events: events::Log) -> Self {
        Self { store, events, stored: Progress::idle() }
    }

    /// Waits until all transitions up to this sequence number are stored.
    pub(super) async fn wait_for(&self, sequence: u64) {
        self.stored.wait_for(sequence).await;
    }

    /// The stored transitions.
    pub(super) fn load(&self) -> Vec<Event> {
        let tables = self.store.read();
        let stored = tables.notes(NAME).map(|note| serde_json::from_str::<Stored>(&note.text));
        stored.filter_map(|stored| stored.ok()?.read()).collect()
    }

    /// Stores all transitions after this sequence number until `stop`, and then those that remain.
    /// After a failed write they are read from the event log again, which keeps as many as are
    /// stored.
    pub async fn run(self: Arc<Self>, mut written: u64, capacity: usize, stop: CancellationToken) {
        if capacity == 0 {
            return stop.cancelled().await;
        }
        if let Err(error) = self.trim_history(capacity).await {
            warn!(error = &error as &dyn std::error::Error, "Cannot trim event history");
        }
        let (_, mut coming) = self.events.follow(written);
        self.stored.reach(written);
        loop {
            written = self.catch_up(written, capacity, &stop).await;
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                // It does not matter whether this is one event or several were missed: the log has
                // them.
                event = coming.next() => if event.is_none() { break },
            }
        }
        self.catch_up(written, capacity, &stop).await;
        self.stored.end();
    }

    /// Stores all events after a sequence number, retrying as often as necessary, but only once
    /// after `stop`. Returns the sequence number up to which everything is stored.
    async fn catch_up(&self, mut written: u64, capacity: usize, stop: &CancellationToken) -> u64 {
        loop {
            let events = self.events.after(written);
            if events.is_empty() {
                return written;
            }
            for some in events.chunks(CHUNK) {
                if let Err(error) = self.write_down(some, capacity).await {
                    warn!(
                        error = &error as &dyn std::error::Error,
                        "Cannot save event history; will retry"
                    );
                    // Nobody has to wait for it.
                    self.stored.end();
                    if stop.is_cancelled() {
                        return written;
                    }
                    tokio::select! {
                        () = stop.cancelled() => {}
                        () = tokio::time::sleep(PAUSE) => {}
                    }
                    break;
                }
                written = some.last().map_or(written, |event| event.sequence);
                self.stored.reach(written);
            }
        }
    }

    async fn write_down(&self, events: &[Arc<Event>], capacity: usize) -> Result<(), WriteError> {
        self.store
            .write(|tx| {
                for event in events {
                    let slot = event.sequence % u64::try_from(capacity).unwrap_or(u64::MAX);
                    let text = serde_json::to_string(&Stored::of(event)).unwrap_or_default().into();
                    tx.put(Note {
                        name: format!("{NAME}{slot:08}").into(),
                        text,
                        ..Note::default()
                    });
                }
                Ok(())
            })
            .await
    }

    /// Deletes transitions beyond the capacity, which may have been reduced.
    async fn trim_history(&self, capacity: usize) -> Result<(), WriteError> {
        let end = format!("{NAME}{capacity:08}");
        self.store
            .write(|tx| {
                let beyond = tx.notes(NAME).filter(|note| *note.name >= *end);
                let beyond: Vec<_> = beyond.map(|note| note.name.clone()).collect();
                for name in beyond {
                    tx.delete(Key::Note(name));
                }
                Ok(())
            })
            .await
    }
}
