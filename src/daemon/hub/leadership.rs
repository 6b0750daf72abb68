//! Runs the receivers of a hub while it leads, and passes on what they have been told.
//!
//! A receiver goes on from its file in the data directory, as after a restart. So the leader copies these files
//! to the API server, with its verdicts and incidents, and its successor puts them into its own data directory.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use rollcall_api::Readiness;
use rollcall_kubernetes::hub::{
    Hub, Verdicts,
    lease::{Contact, Election},
    state::{Error, State, Store},
};
use rollcall_model::sync::Mutex;
use rollcall_monitor::{
    hub::{Handle, Role},
    incidents::Incidents,
};
use rollcall_runtime::{files, tasks::blocking};

use crate::daemon::{core::Core, receivers::Switch};

/// How often the role and the receivers' files are looked at.
const TICK: Duration = Duration::from_millis(500);

/// How often a standby reads the state unasked, and a leader writes it if nothing has been delivered.
const FOLLOW_EVERY: Duration = Duration::from_secs(10);

/// The longest wait for a sample of the incidents that have been taken over.
const SAMPLE_WAIT: Duration = Duration::from_secs(15);

/// How the names of the receivers' files begin.
const FILES: [&str; 4] = ["alerts.", "alertmanager-", "messages-", "receivers."];

pub(super) struct Leadership {
    store: Store,
    verdicts: Arc<Mutex<Option<Verdicts>>>,
    incidents: Incidents,
    published: Handle,
    receivers: Switch,
    data_dir: PathBuf,
    /// The term in which the receivers run.
    term: Option<u64>,
    /// What was last written in this term.
    written: Option<State>,
    /// When the store was last used.
    used: Option<Instant>,
    /// Why that has failed.
    problem: Option<Error>,
}

impl Leadership {
    pub(super) fn new(core: &Core, data_dir: &Path, store: Store, hub: &Hub) -> Self {
        Self {
            store,
            verdicts: Arc::clone(&hub.verdicts),
            incidents: core.incidents.clone(),
            published: hub.published.clone(),
            receivers: core.receivers.clone(),
            data_dir: data_dir.to_owned(),
            term: None,
            written: None,
            used: None,
            problem: None,
        }
    }

    /// Returns when the daemon stops, and a successor can go on at once.
    pub(super) async fn run(
        mut self,
        election: Election,
        mut readiness: watch::Receiver<Readiness>,
    ) {
        let published = self.published.clone();
        let contact = election.contact.subscribe();
        let is_able = || {
            let hub = published.present();
            hub.reports.is_some() && !hub.is_outdated
        };
        tokio::select! {
            () = election.run(is_able) => {}
            () = self.follow(&contact) => {}
            _ = readiness.wait_for(|now| *now == Readiness::Stopping) => {}
        }
        if self.term.is_some() {
            self.receivers.turn(None).await;
            // The last write is due at once.
            self.used = None;
            self.save(&contact).await;
        }
        election.resign().await;
    }

    async fn follow(&mut self, contact: &watch::Receiver<Contact>) {
        loop {
            let Contact { role, term, .. } = *contact.borrow();
            // These requests wait for the leader's incidents, and go on when they are dropped below.
            let waiting = self.incidents.take_waiting();
            match (role, self.term) {
                // It has been a standby since its receivers started, if only for a moment.
                (_, Some(own)) if own != term => {
                    self.receivers.turn(None).await;
                    self.term = None;
                }
                (Role::Standby, _)
                    if self.is_due() || self.problem.is_some() || !waiting.is_empty() =>
                {
                    self.adopt().await;
                }
                (Role::Leader, None) => self.take_over(contact, term).await,
                (Role::Leader, Some(_)) => self.save(contact).await,
                (Role::Standby | Role::LastLeader, _) => {}
            }
            drop(waiting);
            let refusal = self.problem.as_ref().and_then(Error::refusal);
            self.published.change(|hub| {
                // It does not count as the leader until its receivers run.
                hub.role = if self.term.is_some() { role } else { Role::Standby };
                hub.state_refusal.clone_from(&refusal);
            });
            sleep(if self.problem.is_some() { TICK * 4 } else { TICK }).await;
        }
    }

    fn is_due(&self) -> bool {
        self.used.is_none_or(|at| at.elapsed() >= FOLLOW_EVERY)
    }

    /// Takes in the result of a use of the store. Only the first of a run of failures is logged.
    fn note<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        self.used = Some(Instant::now());
        match result {
            Ok(value) => {
                self.problem = None;
                Some(value)
            }
            Err(error) => {
                if self.problem.is_none() {
                    warn!(%error, "Cannot use the hub's state in its ConfigMap; will retry");
                }
                self.problem = Some(error);
                None
            }
        }
    }

    /// Takes over the leader's verdicts and incidents, and returns its files.
    async fn adopt(&mut self) -> Option<BTreeMap<String, Value>> {
        let read = self.store.read().await;
        let Some(State { verdicts, incidents, files, .. }) = self.note(read)? else {
            self.verdicts.lock().get_or_insert_with(Verdicts::at_installation);
            return Some(BTreeMap::new());
        };
        self.verdicts.lock().get_or_insert_default().adopt(verdicts);
        self.incidents.adopt(incidents);
        Some(files)
    }

    async fn take_over(&mut self, contact: &watch::Receiver<Contact>, term: u64) {
        let Some(files) = self.adopt().await else { return };
        let directory = self.data_dir.clone();
        if let Err(error) = blocking(move || replace_files(&directory, &files)).await {
            warn!(%error, "Cannot store the files of the last leader; notifications may be repeated");
        }
        // The verdicts that were taken over are judged again first.
        sleep(TICK * 2).await;
        drop(timeout(SAMPLE_WAIT, self.incidents.adopted()).await);
        self.term = Some(term);
        self.written = None;
        self.receivers.turn(Some(Contact::fence(contact.clone(), term))).await;
        info!("This hub sends the notifications");
    }

    /// Writes the state at once if a receiver's file has changed, and otherwise now and then.
    async fn save(&mut self, contact: &watch::Receiver<Contact>) {
        let directory = self.data_dir.clone();
        let files = blocking(move || read_files(&directory)).await;
        if !self.is_due() && self.written.as_ref().is_some_and(|written| written.files == files) {
            return;
        }
        let verdicts = self.verdicts.lock().as_ref().map(Verdicts::open).unwrap_or_default();
        let state = State::new(verdicts, Arc::clone(&self.incidents.present().history), files);
        // Another replica may lead by now, and its state must not be replaced.
        if !self.term.is_some_and(|term| Contact::fence(contact.clone(), term).is_open()) {
            return;
        }
        if self.written.as_ref() == Some(&state) {
            // It may have been deleted or emptied.
            let is_intact = self.store.refresh().await;
            if self.note(is_intact) != Some(true) {
                self.written = None;
            }
        } else {
            let result = self.store.write(state.clone()).await;
            self.written = self.note(result).map(|()| state);
        }
    }
}

fn is_of_receiver(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.';
    FILES.iter().any(|prefix| name.starts_with(prefix))
        && Path::new(name).extension().is_some_and(|extension| extension == "json")
        && name.chars().all(is_plain)
}

fn names(directory: &Path) -> impl Iterator<Item = String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| is_of_receiver(name))
}

fn read_files(directory: &Path) -> BTreeMap<String, Value> {
    let read = |name: String| {
        let contents = serde_json::from_slice(&fs::read(directory.join(&name)).ok()?).ok()?;
        Some((name, contents))
    };
    names(directory).filter_map(read).collect()
}

fn replace_files(directory: &Path, all: &BTreeMap<String, Value>) -> io::Result<()> {
    for name in names(directory) {
        fs::remove_file(directory.join(name))?;
    }
    for (name, contents) in all.iter().filter(|(name, _)| is_of_receiver(name)) {
        io::Write::write_all(
            &mut files::create(&directory.join(name))?,
            contents.to_string().as_bytes(),
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_successor_has_the_files_of_the_leaders_receivers_and_no_others() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("data");
        fs::create_dir(&path).unwrap();
        for name in ["messages-old.json", "incidents.json", "alerts.new"] {
            fs::write(path.join(name), "1").unwrap();
        }
        let told =
            ["alerts.json", "messages-1f.json", "messages-/../../escaped.json", "incidents.json"];
        replace_files(&path, &told.map(|name| (name.to_owned(), json!([2]))).into()).unwrap();
        let expected =
            ["alerts.json", "messages-1f.json"].map(|name| (name.to_owned(), json!([2])));
        assert_eq!(read_files(&path), expected.into());
        assert_eq!(fs::read_to_string(path.join("incidents.json")).unwrap(), "1");
    }
}
