//! Lock delays: after a session has ended, its keys cannot be acquired for a while.
//!
//! A delay is stored as a note with its end by the wall clock, which only serves the next start.
//! While the store is open it is timed by the monotonic clock, so setting the wall clock neither
//! ends nor prolongs it. In etcd the note also has the delay's length, so that each daemon can time
//! it from when it learns of it, whatever the writer's clock says.

use std::{collections::HashMap, sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::time::Instant;

use rollcall_model::clock::{Anchor, Timestamp};

use super::{
    row::{Key, Note},
    session::MAX_DELAY,
    tables::Tables,
    tx::Tx,
};

/// The kind of notes that hold the time until which a key cannot be acquired.
const DELAY: &str = "delay/";

/// The ends of lock delays by the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// By the name and the text of their notes. An entry only counts while that note exists, so it
    /// need not be rolled back with a transaction.
    of_notes: HashMap<(ArcStr, ArcStr), Instant>,
}

impl Deadlines {
    fn set(&mut self, note: &Note, end: Instant) {
        self.of_notes.insert((note.name.clone(), note.text.clone()), end);
    }

    /// What is left of a note's delay; `None` if it has passed.
    fn left(&self, note: &Note, now: Instant) -> Option<Duration> {
        let end = self.of_notes.get(&(note.name.clone(), note.text.clone()))?;
        end.checked_duration_since(now).filter(|left| !left.is_zero())
    }
}

/// The end of a note's delay by the wall clock, and how long it is at most.
fn parse(note: &Note) -> (Timestamp, Duration) {
    let (until, length) = note.text.split_once(' ').unwrap_or((&note.text, ""));
    let length = length.parse().map_or(MAX_DELAY, Duration::from_millis);
    (Timestamp::from_millis(until.parse().unwrap_or(0)), length.min(MAX_DELAY))
}

impl Tables {
    /// Continues the lock delays that were read from disk. If the clock has been set back since
    /// they began, they still end within [`MAX_DELAY`].
    pub(super) fn resume_delays(&mut self, now: Anchor) {
        let mut deadlines = Deadlines::default();
        for note in self.notes(DELAY) {
            let (until, length) = parse(note);
            deadlines.set(note, now.instant() + until.since(now.wall()).min(length));
        }
        self.delays = deadlines;
    }

    /// Starts to time a delay that has just been written to etcd. Other notes are ignored.
    pub(super) fn start_delay(&mut self, note: &Note, now: Instant) {
        if note.name.starts_with(DELAY) {
            self.delays.set(note, now + parse(note).1);
        }
    }

    /// The notes of lock delays that have passed.
    pub(super) fn passed_delays(&self, now: Instant) -> impl Iterator<Item = &Arc<Note>> {
        self.notes(DELAY).filter(move |note| self.delays.left(note, now).is_none())
    }

    /// Forgets the ends of lock delays that have passed.
    pub(super) fn forget_delays(&mut self, now: Instant) {
        self.delays.of_notes.retain(|_, end| *end > now);
    }
}

impl Tx<'_> {
    /// Keeps a key from being acquired for some time.
    pub(super) fn delay(&mut self, key: &str, delay: Duration) {
        let name = format!("{DELAY}{key}").into();
        let until = self.now().after(delay).millis();
        let text = if self.is_recording() {
            format!("{until} {}", delay.as_millis()).into()
        } else {
            until.to_string().into()
        };
        let (note, end) = (Note { name, text, ..Note::default() }, self.instant() + delay);
        self.deadlines().set(&note, end);
        self.put(note);
    }

    /// The time until which a key cannot be acquired, if a lock delay is in effect.
    pub fn delayed_until(&self, key: &str) -> Option<Timestamp> {
        let left = self.delays.left(self.note(&format!("{DELAY}{key}"))?, self.instant())?;
        Some(self.now().after(left))
    }

    /// Removes lock delays that have passed.
    pub fn sweep_delays(&mut self) {
        let now = self.instant();
        let passed: Vec<_> = self.passed_delays(now).map(|note| note.name.clone()).collect();
        for name in passed {
            self.delete(Key::Note(name));
        }
        self.deadlines().of_notes.retain(|_, end| *end > now);
    }
}
