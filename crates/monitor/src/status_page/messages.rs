//! What operators write on the status page.
//!
//! Messages have a file of their own. Among the keys, whoever may write keys could address the public.

use std::{io, path::Path, sync::Arc};

use arc_swap::ArcSwap;
use serde::{Deserialize, Serialize};

use rollcall_judge::incident::Millis;
use rollcall_model::{closed_set, sync::Mutex};
use rollcall_runtime::files::StateFile;

use super::Saved;

/// Most messages that are kept, and most of them that have not ended.
const MAX_KEPT: usize = 200;
const MAX_OPEN: usize = 20;

/// Most texts and services of a message.
const MAX_UPDATES: usize = 50;
const MAX_SERVICES: usize = 50;

/// In characters.
const MAX_TITLE: usize = 200;
const MAX_TEXT: usize = 2000;

/// How far from now a start or an end may be set.
const MAX_DAYS: i64 = 365;

closed_set! {
    #[derive(Default, Serialize, Deserialize, clap::ValueEnum)]
    #[serde(rename_all = "lowercase")]
    pub Kind {
        /// A notice.
        #[default]
        Info = "info",
        /// Something does not work.
        Incident = "incident",
        /// Planned work. It needs an end.
        Maintenance = "maintenance",
    }
}

closed_set! {
    pub Phase {
        Planned = "planned",
        Open = "open",
        Ended = "ended",
        /// It was ended before its start.
        Cancelled = "cancelled",
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Message {
    pub id: u64,
    pub kind: Kind,
    pub title: String,
    pub services: Vec<String>,
    pub created: Millis,
    pub changed: Millis,
    pub start: Millis,
    pub end: Option<Millis>,
    /// Oldest first.
    pub updates: Vec<Update>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Update {
    pub at: Millis,
    pub text: String,
}

/// What is to be different in a message.
#[derive(Debug, Default)]
pub struct Edit {
    pub kind: Option<Kind>,
    pub title: Option<String>,
    /// Is added to those before.
    pub text: Option<String>,
    pub services: Option<Vec<String>>,
    pub start: Option<Millis>,
    pub end: Option<Millis>,
    /// Whether it ends now, unless it has.
    pub resolves: bool,
}

/// Why nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Invalid(String),
    #[error("no such message")]
    Unknown,
    #[error("cannot write the message to disk: {0}")]
    Write(io::Error),
}

fn ensure(is_valid: bool, problem: impl Into<String>) -> Result<(), Error> {
    if is_valid { Ok(()) } else { Err(Error::Invalid(problem.into())) }
}

fn at_most(what: &str, count: usize, most: usize) -> Result<(), Error> {
    ensure(count <= most, format!("too many {what}: {count}; the limit is {most}"))
}

impl Phase {
    pub const fn is_over(self) -> bool {
        matches!(self, Self::Ended | Self::Cancelled)
    }
}

impl Message {
    pub fn phase(&self, now: Millis) -> Phase {
        match self.end {
            Some(end) if end < self.start => Phase::Cancelled,
            Some(end) if end <= now => Phase::Ended,
            Some(_) | None if now < self.start && self.kind == Kind::Maintenance => Phase::Planned,
            Some(_) | None => Phase::Open,
        }
    }

    fn apply(&mut self, now: Millis, edit: Edit) -> Result<(), Error> {
        let Edit { kind, title, text, services, start, end, resolves } = edit;
        self.changed = now;
        self.kind = kind.unwrap_or(self.kind);
        if let Some(title) = title {
            title.trim().clone_into(&mut self.title);
        }
        if let Some(services) = services {
            self.services = services;
        }
        let text = text.map(|text| text.trim().replace("\r\n", "\n")).unwrap_or_default();
        at_most("characters in `text`", text.chars().count(), MAX_TEXT)?;
        let is_hidden = |it: char| it.is_control() && !matches!(it, '\n' | '\t');
        ensure(!text.contains(is_hidden), "`text` must have no control characters")?;
        if !text.is_empty() {
            self.updates.push(Update { at: now, text });
        }
        (self.start, self.end) = (start.unwrap_or(self.start), end.or(self.end));
        if start.or(end).is_some() {
            let is_near = |at: Millis| (at - now).abs() <= MAX_DAYS * 86_400_000;
            let far = format!("`start` and `end` must be within {MAX_DAYS} days from now");
            ensure(start.into_iter().chain(end).all(is_near), far)?;
            ensure(self.end.is_none_or(|end| end > self.start), "`end` must be after `start`")?;
        }
        if resolves {
            self.end = Some(self.end.map_or(now, |end| end.min(now)));
        }
        if self.kind == Kind::Maintenance {
            ensure(self.end.is_some(), "maintenance needs an `end`")?;
        } else if start.is_some() || kind.is_some() {
            ensure(self.start <= now, "only maintenance can have a `start` in the future")?;
        }
        ensure(!self.title.is_empty(), "a message needs a `title`")?;
        ensure(!self.title.contains(char::is_control), "`title` must be one line")?;
        at_most("characters in `title`", self.title.chars().count(), MAX_TITLE)?;
        at_most("services of a message", self.services.len(), MAX_SERVICES)?;
        at_most("texts of a message", self.updates.len(), MAX_UPDATES)
    }
}

/// All messages.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct List {
    /// No id is used twice.
    last_id: u64,
    /// Oldest first.
    pub messages: Vec<Arc<Message>>,
}

impl List {
    pub fn post(&mut self, now: Millis, edit: Edit) -> Result<Arc<Message>, Error> {
        self.last_id += 1;
        let id = self.last_id;
        self.messages.push(Message { id, created: now, start: now, ..Message::default() }.into());
        let message = self.edit(now, id, edit)?;
        if self.messages.len() > MAX_KEPT
            && let Some(oldest) = self.messages.iter().position(|it| it.phase(now).is_over())
        {
            self.messages.remove(oldest);
        }
        Ok(message)
    }

    pub fn edit(&mut self, now: Millis, id: u64, edit: Edit) -> Result<Arc<Message>, Error> {
        let at = self.position(id)?;
        Arc::make_mut(&mut self.messages[at]).apply(now, edit)?;
        if !self.messages[at].phase(now).is_over() {
            let open = self.messages.iter().filter(|it| !it.phase(now).is_over()).count();
            at_most("messages that have not ended", open, MAX_OPEN)?;
        }
        Ok(Arc::clone(&self.messages[at]))
    }

    pub fn remove(&mut self, id: u64) -> Result<Arc<Message>, Error> {
        Ok(self.messages.remove(self.position(id)?))
    }

    fn position(&self, id: u64) -> Result<usize, Error> {
        self.messages.iter().position(|message| message.id == id).ok_or(Error::Unknown)
    }
}

/// The messages and their file.
#[derive(Debug, Default)]
pub struct Messages {
    list: ArcSwap<List>,
    /// Locked for the whole of a change. `None` if another program serves the API without a data
    /// directory.
    file: Mutex<Option<StateFile>>,
}

impl Messages {
    /// Continues from a data directory. Blocks.
    pub(super) fn load(&self, directory: &Path) {
        let file = StateFile::new(directory.join("status-messages.json"), 1);
        self.list.store(file.load(|Saved { content }| Ok(content)).unwrap_or_default());
        *self.file.lock() = Some(file);
    }

    pub fn list(&self) -> Arc<List> {
        self.list.load_full()
    }

    /// Changes a copy of the list, which takes its place once it is on disk. Blocks.
    pub fn change<T>(
        &self,
        change: impl FnOnce(&mut List) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let file = self.file.lock();
        let mut list = List::clone(&self.list());
        let result = change(&mut list)?;
        if let Some(file) = &*file {
            file.save(Saved { content: &list }).map_err(Error::Write)?;
        }
        self.list.store(Arc::new(list));
        Ok(result)
    }
}
