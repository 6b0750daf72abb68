//! Keeps the acknowledgements of incidents, and has them in [`IncidentState`].
//!
//! They are one list, which also carries new notes. A single daemon has it in a file. Several daemons have it at a [`Keeper`], which each
//! reads again and again and changes by compare-and-swap; their files are only copies, for a start without it.

use std::{
    collections::BTreeSet,
    fmt, io, mem,
    path::Path,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use arcstr::ArcStr;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use rollcall_judge::incident::{Acknowledgement, Incident, MAX_REMARKS, Millis, Topic};
use rollcall_model::clock;
use rollcall_runtime::{files::StateFile, housekeeping, printable, tasks::blocking};

use super::{IncidentState, Incidents};

#[cfg(test)]
mod tests;

/// Most characters of the author, and of the note.
pub const MAX_BY: usize = 128;
pub const MAX_NOTE: usize = 512;

/// Most acknowledgements, and most bytes of them: half of what the annotations of a `ConfigMap` may have.
const MAX_KEPT: usize = 500;
const MAX_SIZE: usize = 128 << 10;

/// How often the keeper is read.
const READ_EVERY: Duration = Duration::from_secs(2);

const SWEEP_EVERY: Duration = Duration::from_secs(60);

/// For how long a daemon must know no incident for an acknowledgement to drop it. One that has just joined
/// does not know of an incident that has ended, so this is longer than that can have a relapse.
const UNUSED_FOR: Duration = Duration::from_secs(600);

/// The longest wait for other changes at this daemon.
const TURN_WAIT: Duration = Duration::from_secs(3);

/// How often a change is tried while other daemons overtake it.
const ATTEMPTS: usize = 8;

/// Holds one text for several daemons. An error is a message for the user.
pub trait Keeper: fmt::Debug + Send + Sync {
    /// The latest text. It is empty at first.
    fn read(&self) -> BoxFuture<'_, Result<String, String>>;

    /// Replaces `old`, and nothing newer. Returns whether it has.
    fn replace<'a>(&'a self, old: &'a str, new: String) -> BoxFuture<'a, Result<bool, String>>;
}

/// Why a change is not confirmed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Invalid(String),
    #[error("the incident is ending: only services that follow a recovered dependency still fail")]
    Ending,
    #[error("incident {0} is acknowledged as a whole; withdraw that by its id")]
    Whole(String),
    #[error("too many acknowledgements; withdraw some")]
    Full,
    #[error("cannot store the acknowledgements: {0}")]
    Unavailable(String),
    #[error("cannot write the acknowledgements to disk: {0}")]
    Write(io::Error),
}

/// Where the list is.
#[derive(Debug, Default)]
pub(super) struct Storage {
    /// Unset if another program serves the API without a data directory.
    file: OnceLock<StateFile>,
    is_shared: AtomicBool,
    keeper: OnceLock<Box<dyn Keeper>>,
    /// The number of changes made at the keeper, so that an earlier read does not undo one. It is locked for the whole
    /// of a change.
    turn: tokio::sync::Mutex<u64>,
}

type List = Vec<Acknowledgement>;

#[derive(Serialize, Deserialize)]
struct Saved {
    acknowledgements: List,
}

/// The acknowledgements that had no incident at the last sweep.
#[derive(Default)]
struct Unused {
    orphans: Vec<Orphan>,
}

/// An acknowledgement for which this daemon knows no incident.
struct Orphan {
    acknowledgement: Acknowledgement,
    /// The first of the sweeps in a row that have found it so.
    since: Instant,
}

impl Incidents {
    /// Acknowledges a whole incident, or `only` some of its services. What others have acknowledged stays while it
    /// holds. Returns once that is stored.
    pub async fn acknowledge(
        &self,
        (incident, only): (&Incident, Option<&BTreeSet<ArcStr>>),
        by: &str,
        note: &str,
    ) -> Result<Acknowledgement, Error> {
        let by = line("by", by, MAX_BY)?;
        let note = line("note", note, MAX_NOTE)?;
        let mut new = Acknowledgement::new(incident, by, note, clock::now().millis());
        if let Some(only) = only {
            new = new.narrowed(incident, only.clone());
        }
        if !new.holds_for(incident) {
            return Err(Error::Ending);
        }
        let is_superseded = |given: &Acknowledgement| {
            let is_repeated = given.has_author_of(&new) && given.only == new.only;
            given.is_about(incident) && (is_repeated || !given.holds_for(incident))
        };
        let add = |list: &mut List| {
            list.retain(|given| !is_superseded(given));
            push(list, new.clone())
        };
        self.change(add).await?;
        Ok(new)
    }

    /// Adds a note to the journal of an incident, which may have ended. It is about the services of this `part` of it.
    /// Returns once that is stored.
    pub async fn add_note(
        &self,
        incident: &Incident,
        part: &Incident,
        by: &str,
        text: &str,
    ) -> Result<Acknowledgement, Error> {
        let by = line("by", by, MAX_BY)?;
        let text = line("note", text, MAX_NOTE)?;
        if text.is_empty() {
            return Err(Error::Invalid("the note is empty".to_owned()));
        }
        if incident.is_full_of(Topic::Noted) {
            return Err(Error::Invalid(format!(
                "an incident can have at most {MAX_REMARKS} notes"
            )));
        }
        let new = Acknowledgement::note(part, by, text, clock::now().millis());
        self.change(|list| push(list, new.clone())).await?;
        Ok(new)
    }

    /// Withdraws all acknowledgements of an incident, or those of `only` some of its services.
    pub async fn withdraw(
        &self,
        (incident, only): (&Incident, Option<&BTreeSet<ArcStr>>),
    ) -> Result<(), Error> {
        let Some(only) = only else { return self.remove(|given| given.is_about(incident)).await };
        let narrow = |list: &mut List| {
            if list.iter().any(|given| given.is_for_whole() && given.holds_for(incident)) {
                return Err(Error::Whole(incident.id.clone()));
            }
            for given in list.iter_mut().filter(|given| given.is_about(incident)) {
                given.only.retain(|name| !only.contains(name));
            }
            list.retain(|given| given.is_for_whole() || !given.only.is_empty());
            Ok(())
        };
        self.change(narrow).await
    }

    /// Refuses changes until [`Self::share_through`], since the keeper's list would replace them.
    pub fn expect_keeper(&self) {
        self.storage.is_shared.store(true, Relaxed);
    }

    /// Has the acknowledgements in common with other daemons. The first keeper stays.
    pub fn share_through(&self, keeper: impl Keeper + 'static) {
        self.storage.keeper.get_or_init(|| Box::new(keeper));
        self.expect_keeper();
    }

    /// Follows the keeper, and drops the acknowledgements that are of no more use. Never returns.
    pub async fn keep_acknowledgements(self) {
        tokio::join!(self.follow_keeper(), self.sweep());
    }

    pub(super) async fn load_acknowledgements(&self, directory: &Path) {
        let file = StateFile::new(directory.join("acknowledgements.json"), 1);
        let file = self.storage.file.get_or_init(|| file).clone();
        let saved = blocking(move || file.load(|Saved { acknowledgements }| Ok(acknowledgements)));
        self.show(&saved.await.unwrap_or_default());
    }

    async fn follow_keeper(&self) {
        let mut has_failed = false;
        while self.storage.is_shared.load(Relaxed) {
            let result = self.refresh().await;
            if !has_failed && let Err(error) = &result {
                warn!(%error, "Cannot read the acknowledgements; will retry");
            }
            has_failed = result.is_err();
            sleep(if has_failed { housekeeping::IDLE } else { READ_EVERY }).await;
        }
    }

    async fn refresh(&self) -> Result<(), String> {
        let Some(keeper) = self.storage.keeper.get() else { return Ok(()) };
        let before = *self.storage.turn.lock().await;
        let text = keeper.read().await?;
        let turn = self.storage.turn.lock().await;
        // The text may be older than a change that was made while it was read.
        if *turn == before {
            self.copy(decode(&text)).await;
        }
        Ok(())
    }

    async fn sweep(&self) {
        let mut unused = Unused::default();
        loop {
            housekeeping::tick(SWEEP_EVERY).await;
            let due = unused.due(&self.present(), Instant::now());
            if !due.is_empty()
                && let Err(error) = self.remove(|given| due.contains(given)).await
            {
                warn!(%error, "Cannot drop old acknowledgements; will retry");
            }
        }
    }

    async fn remove(&self, is_meant: impl Fn(&Acknowledgement) -> bool) -> Result<(), Error> {
        let remove = |list: &mut List| {
            list.retain(|given| !is_meant(given));
            Ok(())
        };
        self.change(remove).await
    }

    /// Edits the list and stores it. `edit` runs again whenever another daemon has changed the list first.
    async fn change(&self, edit: impl Fn(&mut List) -> Result<(), Error>) -> Result<(), Error> {
        let unavailable = |why: &str| Error::Unavailable(why.to_owned());
        let turn = timeout(TURN_WAIT, self.storage.turn.lock()).await;
        let mut turn = turn.map_err(|_| unavailable("earlier changes are still waiting"))?;
        if !self.storage.is_shared.load(Relaxed) {
            let mut list = self.present().acknowledgements.to_vec();
            edit(&mut list)?;
            if let Some(file) = self.storage.file.get().cloned() {
                let saved = Saved { acknowledgements: list.clone() };
                blocking(move || file.save(saved)).await.map_err(Error::Write)?;
            }
            self.show(&list);
            return Ok(());
        }
        let keeper = self.storage.keeper.get().ok_or_else(|| unavailable("still starting"))?;
        for _ in 0..ATTEMPTS {
            let old = keeper.read().await.map_err(Error::Unavailable)?;
            let mut list = decode(&old);
            edit(&mut list)?;
            let new = encode(&list);
            if new == old || keeper.replace(&old, new).await.map_err(Error::Unavailable)? {
                *turn += 1;
                self.copy(list).await;
                return Ok(());
            }
        }
        Err(unavailable("other daemons keep changing them"))
    }

    /// Takes over the keeper's list.
    async fn copy(&self, acknowledgements: List) {
        if self.show(&acknowledgements)
            && let Some(file) = self.storage.file.get()
        {
            file.store(move |file| file.save(Saved { acknowledgements })).await;
        }
    }

    /// Publishes the list. Returns whether it differs from the one before.
    fn show(&self, list: &[Acknowledgement]) -> bool {
        self.present.send_if_modified(|present| {
            let differs = *present.acknowledgements != *list;
            if differs {
                let present = Arc::make_mut(present);
                present.acknowledgements = list.into();
                present.transcribe();
            }
            differs
        })
    }
}

impl Unused {
    /// The acknowledgements to drop. Only the time counts in which this daemon has known all that fails.
    fn due(&mut self, present: &IncidentState, now: Instant) -> List {
        if !present.has_all_pages() || present.acknowledgements.is_empty() {
            self.orphans.clear();
            return List::new();
        }
        let mut active: Vec<_> =
            present.history.incidents().filter(|incident| !incident.is_closed).cloned().collect();
        // Other daemons may know of an earlier beginning.
        for incident in &mut active {
            incident.began = Millis::MIN;
        }
        let before = mem::take(&mut self.orphans);
        for given in present.acknowledgements.iter() {
            if active.iter().any(|incident| given.is_about(incident)) {
                continue;
            }
            let known = before.iter().find(|orphan| orphan.acknowledgement == *given);
            let since = known.map_or(now, |orphan| orphan.since);
            self.orphans.push(Orphan { acknowledgement: given.clone(), since });
        }
        let due = self.orphans.iter().filter(|orphan| now - orphan.since >= UNUSED_FOR);
        due.map(|orphan| orphan.acknowledgement.clone()).collect()
    }
}

/// The trimmed text of a field, which must be one line of at `most` so many characters.
fn line(field: &str, text: &str, most: usize) -> Result<String, Error> {
    let text = text.trim();
    let count = text.chars().count();
    if count > most {
        let problem = format!("too many characters in `{field}`: {count}; the limit is {most}");
        return Err(Error::Invalid(problem));
    }
    if printable::line(text) != text {
        let problem = format!("`{field}` must be one line without control characters");
        return Err(Error::Invalid(problem));
    }
    Ok(text.to_owned())
}

fn push(list: &mut List, new: Acknowledgement) -> Result<(), Error> {
    list.push(new);
    let fits = list.len() <= MAX_KEPT && encode(list).len() <= MAX_SIZE;
    if fits { Ok(()) } else { Err(Error::Full) }
}

fn encode(list: &[Acknowledgement]) -> String {
    serde_json::to_string(list).expect("it is JSON")
}

/// A text that cannot be read is empty, so that people are reminded.
fn decode(text: &str) -> List {
    serde_json::from_str(text).unwrap_or_default()
}
