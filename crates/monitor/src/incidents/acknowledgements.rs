//! Keeps the acknowledgements of incidents, and has them in [`IncidentState`].
//!
//! They are one [shared list](crate::shared_list), which also carries new notes.

use std::{collections::BTreeSet, mem, sync::Arc, time::Duration};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::warn;

use rollcall_judge::incident::{Acknowledgement, Incident, MAX_REMARKS, Millis, Topic};
use rollcall_model::clock;
use rollcall_runtime::{housekeeping, printable};

use super::{IncidentState, Incidents};
use crate::{
    mutes::Mutes,
    shared_list::{self, Keeper, SharedList, Storage, encode},
};

#[cfg(test)]
mod tests;

/// Most characters of the author, and of the note.
pub const MAX_BY: usize = 128;
pub const MAX_NOTE: usize = 512;

/// Most acknowledgements, and most bytes of them: half of what the annotations of a `ConfigMap` may have.
const MAX_KEPT: usize = 500;
const MAX_SIZE: usize = 128 << 10;

const SWEEP_EVERY: Duration = Duration::from_secs(60);

/// For how long a daemon must know no incident for an acknowledgement to drop it. One that has just joined
/// does not know of an incident that has ended, so this is longer than that can have a relapse.
const UNUSED_FOR: Duration = Duration::from_secs(600);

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
    #[error(transparent)]
    Unstored(#[from] shared_list::Error),
}

type List = Vec<Acknowledgement>;

#[derive(Serialize, Deserialize)]
pub(crate) struct Saved {
    acknowledgements: List,
}

impl From<List> for Saved {
    fn from(acknowledgements: List) -> Self {
        Self { acknowledgements }
    }
}

impl From<Saved> for List {
    fn from(saved: Saved) -> Self {
        saved.acknowledgements
    }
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

    /// Refuses changes of the acknowledgements and the mutes until [`Self::share_through`], since the keepers' lists
    /// would replace them.
    pub fn expect_keeper(&self) {
        self.storage.expect_keeper();
        self.mutes.storage().expect_keeper();
    }

    /// Has the acknowledgements and the mutes in common with other daemons. `keeper_of` is given the name of each list.
    pub fn share_through<K: Keeper + 'static>(&self, keeper_of: impl Fn(&str) -> K) {
        self.storage.share_through(keeper_of(Self::NAME));
        self.mutes.storage().share_through(keeper_of(Mutes::NAME));
    }

    /// Follows the keepers, and drops the acknowledgements that are of no more use. Never returns.
    pub async fn keep_lists(self) {
        tokio::join!(self.follow_keeper(), self.mutes.follow_keeper(), self.sweep());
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
}

impl SharedList for Incidents {
    type Entry = Acknowledgement;
    type Saved = Saved;

    const NAME: &str = "acknowledgements";

    fn storage(&self) -> &Storage {
        &self.storage
    }

    fn entries(&self) -> List {
        self.present().acknowledgements.to_vec()
    }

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
