//! Takes the reports of scheduled jobs, and notices the runs that are not reported.
//!
//! Each job has a TTL check. For a job with a time to live that is all. One with a cron schedule has a
//! time to live that never ends; here its awaited run is compared with the wall clock every second,
//! and stored, so that neither a reload nor a restart forgets a run or expects one twice.

use std::{collections::HashMap, sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::{
    sync::{Mutex, watch},
    time::sleep,
};
use tracing::warn;

use self::awaited::Awaited;
pub(crate) use self::cron::{Cron, Timetable};
use super::{Agent, refused::Refused};
use crate::{
    model::clock::{self, Timestamp},
    monitor::checks::Definition,
    store::{
        Key, Tables, Tx, WriteError,
        row::{Health, Note},
    },
};

mod awaited;
mod cron;

/// The id of a job's check within its instance.
pub(crate) const CHECK: &str = "heartbeat";

/// The time to live of a job with a cron schedule.
pub(crate) const ENDLESS: Duration = Definition::ENDLESS;

/// The prefix of notes with the awaited run of a job.
const AWAITED: &str = "job/";

/// The note that says when the daemon was last running.
const RUNNING: &str = "jobs-watched";

/// The time between rounds.
const EVERY: Duration = Duration::from_secs(1);

/// How often [`RUNNING`] is stored.
const STORE_EVERY: Duration = Duration::from_secs(60);

/// With a longer time between two rounds, the daemon was suspended or the clock was set.
const INTERRUPTION: Duration = Duration::from_secs(10);

/// A job, as configured.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Job {
    /// The name of its service, and the id of its instance.
    pub(crate) name: ArcStr,
    /// The SHA-256 hash of its token, in hexadecimal digits.
    pub(crate) digest: String,
    /// `None` if it has a time to live.
    pub(crate) timetable: Option<Timetable>,
}

/// A job with its state.
#[derive(Debug)]
pub(crate) struct Watched {
    job: Job,
    /// Held while a result is recorded, so that a report is never overtaken by its own absence.
    awaited: Option<Arc<Mutex<Awaited>>>,
}

type Table = Arc<HashMap<ArcStr, Arc<Watched>>>;

/// The jobs of the configuration.
#[derive(Debug)]
pub(crate) struct Jobs {
    agent: Arc<Agent>,
    table: watch::Sender<Table>,
}

impl Jobs {
    /// Goes on from what is in the store.
    pub(crate) fn new(agent: &Arc<Agent>, jobs: &[Job]) -> Self {
        let (tables, now) = (agent.local.store.read(), clock::now());
        let stopped = tables.note(RUNNING).and_then(|note| note.text.parse().ok());
        let stopped = stopped.map_or(now, Timestamp::from_millis);
        let table = table(jobs, |job, timetable| {
            let mut awaited = Awaited::decode(timetable, note(&tables, &job.name)?)?;
            awaited.resume(timetable, stopped, now);
            Some(Arc::new(Mutex::new(awaited)))
        });
        Self { agent: Arc::clone(agent), table: watch::Sender::new(table) }
    }

    /// Replaces the jobs. One whose schedule has changed is awaited from its next run on.
    pub(crate) fn configure(&self, jobs: &[Job]) {
        let before = self.table();
        self.table.send_replace(table(jobs, |job, timetable| {
            let known = before.get(&job.name)?;
            let is_same = known.job.timetable.as_ref()?.has_runs_of(timetable);
            known.awaited.clone().filter(|_| is_same)
        }));
    }

    fn table(&self) -> Table {
        Arc::clone(&self.table.borrow())
    }

    /// The job with this name, if this is the hash of its token.
    pub(crate) fn find(&self, name: &str, digest: &str) -> Option<Arc<Watched>> {
        self.table().get(name).filter(|watched| watched.job.digest == digest).cloned()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.table.borrow().contains_key(name)
    }

    /// The schedule of a job, if it has one.
    pub(crate) fn timetable(&self, name: &str) -> Option<Timetable> {
        self.table().get(name)?.job.timetable.clone()
    }

    /// By when a job with a schedule has to report next; `None` also while a result is being recorded.
    pub(crate) fn deadline(&self, name: &str) -> Option<Timestamp> {
        let watched = Arc::clone(self.table().get(name)?);
        let awaited = watched.awaited.as_ref()?.try_lock().ok()?;
        Some(awaited.deadline(watched.job.timetable.as_ref()?))
    }

    /// Records the result of a run. Returns once it is on disk.
    pub(crate) async fn report(
        &self,
        watched: &Watched,
        status: Health,
        output: &str,
    ) -> Result<(), Refused> {
        let (heartbeats, id) = (&self.agent.heartbeats, watched.check_id());
        let (Some(timetable), Some(awaited)) = (&watched.job.timetable, &watched.awaited) else {
            self.agent.reconciler.configured().await;
            return heartbeats.record(&id, status, output).await;
        };
        let now = clock::now();
        self.agent.reconciler.configured().await;
        let mut awaited = awaited.lock().await;
        // Even if the disk is full, the run has been reported.
        awaited.reported(timetable, now);
        heartbeats.record(&id, status, output).await?;
        let text = awaited.encode(timetable);
        self.store(&watched.job.name, text).await.map_err(Refused::Forgettable)
    }

    /// Watches the jobs that have a schedule. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        self.agent.reconciler.configured().await;
        let mut changes = self.table.subscribe();
        let (mut last, mut stored) = (clock::now(), None::<Timestamp>);
        loop {
            if changes.has_changed().unwrap_or(false) {
                stored = None;
            }
            let (table, now) = (Arc::clone(&changes.borrow_and_update()), clock::now());
            let interrupted = Some(last).filter(|last| apart(*last, now) > INTERRUPTION);
            for watched in table.values() {
                self.look(watched, interrupted, now).await;
            }
            if stored.is_none_or(|stored| apart(stored, now) >= STORE_EVERY) {
                stored = Some(now);
                if let Err(error) = self.store_all(&table, now).await {
                    let error = &error as &dyn std::error::Error;
                    warn!(error, "Cannot store the awaited runs of jobs");
                }
            }
            if table.values().all(|watched| watched.awaited.is_none()) {
                // The sender is our own.
                drop(changes.changed().await);
                stored = None;
            }
            last = clock::now();
            sleep(EVERY).await;
        }
    }

    /// Fails a job whose run is overdue.
    async fn look(&self, watched: &Watched, interrupted: Option<Timestamp>, now: Timestamp) {
        let (Some(timetable), Some(awaited)) = (&watched.job.timetable, &watched.awaited) else {
            return;
        };
        let mut awaited = awaited.lock().await;
        if let Some(since) = interrupted {
            awaited.resume(timetable, since, now);
        }
        let Some(run) = awaited.overdue(timetable, now) else { return };
        let output = timetable.missing(run);
        // Its check may not exist yet; the next round tries again.
        let missed = self.agent.heartbeats.miss(&watched.check_id(), &output).await;
        if !matches!(missed, Err(Refused::UnknownCheck(_) | Refused::NoTtl(_))) {
            awaited.missed(timetable, now);
            // If this fails, `store_all` does it, and warns.
            drop(self.store(&watched.job.name, awaited.encode(timetable)).await);
        }
    }

    async fn store(&self, name: &str, text: String) -> Result<(), WriteError> {
        let written = self.agent.local.store.write(|tx| {
            put(tx, format!("{AWAITED}{name}"), text);
            Ok(())
        });
        written.await
    }

    /// Makes the notes match the jobs, and stores that they were watched until now.
    async fn store_all(&self, table: &Table, now: Timestamp) -> Result<(), WriteError> {
        let written = self.agent.local.store.write(|tx| {
            let is_scheduled = |name: &str| table.get(name).is_some_and(|it| it.awaited.is_some());
            let names = tx.notes(AWAITED).map(|note| note.name.clone());
            let gone: Vec<_> = names.filter(|it| !is_scheduled(&it[AWAITED.len()..])).collect();
            for name in gone {
                tx.delete(Key::Note(name));
            }
            for (name, watched) in table.iter() {
                // Whoever holds the lock stores the note.
                let awaited = watched.awaited.as_ref().and_then(|it| it.try_lock().ok());
                if let (Some(timetable), Some(awaited)) = (&watched.job.timetable, awaited) {
                    put(tx, format!("{AWAITED}{name}"), awaited.encode(timetable));
                }
            }
            if tx.notes(AWAITED).next().is_some() {
                put(tx, RUNNING.to_owned(), now.millis().to_string());
            }
            Ok(())
        });
        written.await
    }
}

impl Watched {
    fn check_id(&self) -> String {
        format!("{}:{CHECK}", self.job.name)
    }
}

/// The jobs by name, with the state that is `known` of them.
fn table(jobs: &[Job], known: impl Fn(&Job, &Timetable) -> Option<Arc<Mutex<Awaited>>>) -> Table {
    let now = clock::now();
    let watched = |job: &Job| {
        let awaited = job.timetable.as_ref().map(|timetable| {
            let new = || Arc::new(Mutex::new(Awaited::new(timetable, now)));
            known(job, timetable).unwrap_or_else(new)
        });
        (job.name.clone(), Arc::new(Watched { job: job.clone(), awaited }))
    };
    Arc::new(jobs.iter().map(watched).collect())
}

fn note<'a>(tables: &'a Tables, job: &str) -> Option<&'a str> {
    tables.note(&format!("{AWAITED}{job}")).map(|note| note.text.as_str())
}

fn put(tx: &mut Tx<'_>, name: String, text: String) {
    if tx.note(&name).is_none_or(|note| note.text.as_str() != text) {
        tx.put(Note { name: name.into(), text: text.into(), ..Note::default() });
    }
}

fn apart(one: Timestamp, other: Timestamp) -> Duration {
    one.since(other).max(other.since(one))
}
