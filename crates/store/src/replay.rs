//! Restores the store from its log: one thread reads and decodes the entries, another applies them
//! to the tables.

use std::{
    mem,
    panic::resume_unwind,
    sync::{
        Arc,
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread,
};

use super::{
    OpenError, log,
    row::{Index, Pair, Row},
    tables::{Tables, Trace},
    wire::{self, Step},
};

/// Steps per message between the threads.
const STEPS: usize = 512;

/// Messages that may be queued between the threads.
const DEPTH: usize = 16;

/// The steps of a log entry, and its index if it has one.
type Decoded = (Option<Index>, Vec<Step>);

/// Receives the entries of a log.
type Each<'a> = &'a mut dyn FnMut(log::Entry<'_>) -> Result<(), String>;

/// Entries that have been decoded but not sent yet.
struct Read {
    entries: Vec<Decoded>,
    steps: usize,
    to: SyncSender<Vec<Decoded>>,
}

impl Read {
    fn add(&mut self, entry: log::Entry<'_>) -> Result<(), String> {
        let (index, payload) = match entry {
            log::Entry::Snapshot(payload) => (None, payload),
            log::Entry::Record { index, payload } => (Some(index), payload),
        };
        let steps = wire::decode(payload).map_err(|error| error.to_string())?;
        self.steps += steps.len();
        self.entries.push((index, steps));
        if self.steps >= STEPS {
            self.hand_over();
        }
        Ok(())
    }

    fn hand_over(&mut self) {
        self.steps = 0;
        // The other thread ends early only if it panics, which shows when it is joined.
        drop(self.to.send(mem::take(&mut self.entries)));
    }
}

/// Opens a log and restores the tables from it.
pub(super) fn open(
    open: impl FnOnce(Each<'_>) -> Result<log::Log, log::Error>,
) -> Result<(log::Log, Tables), OpenError> {
    thread::scope(|scope| {
        let (to, decoded) = sync_channel(DEPTH);
        let applying = thread::Builder::new().name("replay".to_owned());
        let applying =
            applying.spawn_scoped(scope, move || apply(&decoded)).map_err(OpenError::Thread)?;
        let mut read = Read { entries: Vec::new(), steps: 0, to };
        let log = open(&mut |entry| read.add(entry));
        read.hand_over();
        drop(read);
        match applying.join() {
            Ok(tables) => Ok((log?, tables)),
            Err(panicked) => resume_unwind(panicked),
        }
    })
}

/// The row with the value that its key has.
fn with_value(tables: &Tables, row: Row) -> Row {
    let Row::Pair(pair) = &row else { return row };
    let Some(existing) = tables.pair(&pair.key) else { return row };
    Pair { value: Arc::clone(&existing.value), ..Pair::clone(pair) }.into()
}

/// Applies the entries to empty tables.
fn apply(decoded: &Receiver<Vec<Decoded>>) -> Tables {
    let mut tables = Tables::default();
    let mut trace = Trace::default();
    for (index, steps) in decoded.iter().flatten() {
        let index = index.unwrap_or(tables.index);
        for step in steps {
            match step {
                Step::Put(row) => drop(tables.apply(index, &row.key(), Some(row), &mut trace)),
                Step::Keep(row) => {
                    let row = with_value(&tables, row);
                    drop(tables.apply(index, &row.key(), Some(row), &mut trace));
                }
                Step::Delete(key) => drop(tables.apply(index, &key, None, &mut trace)),
                Step::Index(index) => tables.begin_at(index),
                Step::Mark(mark) => tables.restore(mark),
            }
            trace.clear();
        }
        tables.index = tables.index.max(index);
        tables.limit_deletions();
    }
    tables
}
