//! Takes the reports of scheduled jobs, and notices the runs that are not reported.
//!
//! Each job has a TTL check, whose verdict outlasts maintenance. One with a cron schedule has a time to
//! live that never ends; here its awaited run is compared with the wall clock every second, and stored,
//! so that neither a reload nor a restart forgets a run or expects one twice.

use std::{collections::HashMap, sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, sleep},
};
use tracing::warn;

use rollcall_model::{
    clock::{self, Timestamp},
    duration::Period,
};
use rollcall_monitor::checks::Definition;
use rollcall_store::{Key, Tables, Tx, WriteError, row::Note};

use self::{
    awaited::Awaited,
    gap::{Gap, Reading},
};
pub use self::{
    cron::{Cron, Dialect},
    report::{Outcome, Report, Timing},
    timetable::Timetable,
};
use super::{Agent, refused::Refused};

mod awaited;
mod cron;
mod gap;
mod report;
mod timetable;

/// The id of a job's check within its instance.
pub(crate) const CHECK: &str = "heartbeat";

/// The time to live of a job with a cron schedule.
pub const ENDLESS: Duration = Definition::ENDLESS;

/// The prefix of notes with the awaited run of a job.
const AWAITED: &str = "job/";

/// The prefix of notes with the [`Timing`] of a job.
const TIMING: &str = "job-timing/";

/// The note that says when the daemon was last running.
const RUNNING: &str = "jobs-watched";

/// The time between rounds.
const EVERY: Duration = Duration::from_secs(1);

/// How often [`RUNNING`] is stored, besides whenever an awaited run begins.
const STORE_EVERY: Duration = Duration::from_secs(60);

/// A job, as configured.
#[derive(Debug, Clone, PartialEq)]
pub struct Job {
    /// The name of its service, and the id of its instance.
    pub name: ArcStr,
    /// The SHA-256 hash of its token, in hexadecimal digits.
    pub digest: String,
    pub due: Due,
}

/// When a job has to report.
#[derive(Debug, Clone, PartialEq)]
pub enum Due {
    /// So long after its last report.
    Within(Duration),
    /// After each of its runs.
    After(Timetable),
}

/// A job with its state.
#[derive(Debug)]
pub struct Watched {
    job: Job,
    /// Held while a result is recorded, so that a report is never overtaken by its own absence.
    awaited: Option<Arc<Mutex<Awaited>>>,
}

type Table = Arc<HashMap<ArcStr, Arc<Watched>>>;

/// The jobs of the configuration.
#[derive(Debug)]
pub struct Jobs {
    agent: Arc<Agent>,
    table: watch::Sender<Table>,
    /// For how long the daemon was away before it started.
    absence: Duration,
}

impl Job {
    /// The definition of its check.
    pub fn definition(&self) -> Definition {
        match &self.due {
            Due::Within(ttl) => {
                let name = format!("Report within {}", Period::from(*ttl));
                Definition::of_job(CHECK, name.into(), *ttl, [*ttl; 2])
            }
            Due::After(runs) => {
                let name = format!("Runs at {runs}");
                Definition::of_job(CHECK, name.into(), ENDLESS, [runs.interval(), runs.grace])
            }
        }
    }

    const fn timetable(&self) -> Option<&Timetable> {
        match &self.due {
            Due::After(timetable) => Some(timetable),
            Due::Within(_) => None,
        }
    }

    /// Its stored times, without the beginning of a run that has been overtaken by the next.
    fn timing(&self, tables: &Tables, now: Timestamp) -> Timing {
        stored_timing(tables, &self.name).unless(|started| match &self.due {
            Due::Within(ttl) => started.after(*ttl) < now,
            Due::After(runs) => {
                runs.next(started.after(awaited::EARLY)).max(started.after(runs.grace)) < now
            }
        })
    }

    fn check_id(&self) -> String {
        format!("{}:{CHECK}", self.name)
    }
}

impl Jobs {
    /// Goes on from what is in the store.
    pub fn new(agent: &Arc<Agent>, jobs: &[Job]) -> Self {
        let (tables, now) = (agent.local.store.read(), clock::now());
        let stopped = tables.note(RUNNING).and_then(|note| note.text.parse().ok());
        let stopped = stopped.map_or(now, Timestamp::from_millis);
        let table = table(jobs, |job, timetable| {
            let mut awaited = Awaited::decode(timetable, note(&tables, AWAITED, &job.name)?)?;
            awaited.adapt(timetable, stopped);
            awaited.resume(timetable, stopped, now);
            Some(Arc::new(Mutex::new(awaited)))
        });
        Self {
            agent: Arc::clone(agent),
            table: watch::Sender::new(table),
            absence: now.since(stopped),
        }
    }

    /// Replaces the jobs. One whose schedule has changed is awaited from its next run on.
    pub fn configure(&self, jobs: &[Job]) {
        let before = self.table();
        self.table.send_replace(table(jobs, |job, timetable| {
            let known = before.get(&job.name)?;
            let is_same = known.job.timetable()?.is_written_as(timetable);
            known.awaited.clone().filter(|_| is_same)
        }));
    }

    fn table(&self) -> Table {
        Arc::clone(&self.table.borrow())
    }

    /// The job with this name, if this is the hash of its token.
    pub fn find(&self, name: &str, digest: &str) -> Option<Arc<Watched>> {
        self.table().get(name).filter(|watched| watched.job.digest == digest).cloned()
    }

    pub fn has(&self, name: &str) -> bool {
        self.table.borrow().contains_key(name)
    }

    /// The schedule of a job, if it has one.
    pub fn timetable(&self, name: &str) -> Option<Timetable> {
        self.table().get(name)?.job.timetable().cloned()
    }

    /// By when a job with a schedule has to report next; `None` also while a result is being recorded.
    pub fn deadline(&self, name: &str) -> Option<Timestamp> {
        let watched = Arc::clone(self.table().get(name)?);
        let (timetable, awaited) = watched.scheduled()?;
        Some(awaited.try_lock().ok()?.deadline(timetable))
    }

    pub fn timing(&self, name: &str) -> Timing {
        let watched = self.table().get(name).cloned();
        watched
            .map(|it| it.job.timing(&self.agent.local.store.read(), clock::now()))
            .unwrap_or_default()
    }

    /// The jobs that have reported a beginning, in the order of their names.
    pub fn timings(&self) -> Vec<(ArcStr, Timing)> {
        let (table, tables) = (self.table(), self.agent.local.store.read());
        let names =
            tables.notes(TIMING).filter_map(|it| table.get_key_value(&it.name[TIMING.len()..]));
        names.map(|(name, it)| (name.clone(), it.job.timing(&tables, clock::now()))).collect()
    }

    /// Records that a run begins, which changes neither the status nor a deadline. Returns once it is on disk.
    pub async fn start(&self, watched: &Watched) -> Result<(), Refused> {
        let (name, now) = (&watched.job.name, clock::now());
        let written = self.agent.local.store.write(|tx| {
            put_timing(tx, name, stored_timing(tx, name).begun(now));
            Ok(())
        });
        written.await.map_err(Refused::Forgettable)
    }

    /// Records the result of a run. Returns once it is on disk.
    pub async fn report(&self, watched: &Watched, report: &Report) -> Result<(), Refused> {
        let (name, now) = (&watched.job.name, clock::now());
        self.agent.reconciler.configured().await;
        let mut scheduled = None;
        if let Some((timetable, awaited)) = watched.scheduled() {
            let mut awaited = awaited.lock().await;
            // Even if the disk is full, the run has been reported.
            awaited.reported(timetable, now);
            scheduled = Some((timetable, awaited));
        }
        let before = stored_timing(&self.agent.local.store.read(), name);
        let (after, took) = self.timing(name).ended(now);
        let (id, output) = (watched.job.check_id(), report.output(took));
        self.agent.heartbeats.record(&id, report.status(), &output).await?;
        let written = self.agent.local.store.write(|tx| {
            if let Some((timetable, awaited)) = &scheduled {
                put(tx, format!("{AWAITED}{name}"), awaited.encode(timetable));
            }
            // The next run may have begun meanwhile.
            if after != before && stored_timing(tx, name) == before {
                put_timing(tx, name, after);
            }
            Ok(())
        });
        written.await.map_err(Refused::Forgettable)
    }

    /// Watches the jobs. Never returns.
    pub async fn run(self: Arc<Self>) {
        self.agent.reconciler.configured().await;
        self.excuse(self.absence).await;
        let mut changes = self.table.subscribe();
        let (mut last, mut stored) = (Reading::now(), None::<Timestamp>);
        let (uplink, mut excused_until) = (self.agent.local.check_table.uplink(), Instant::now());
        loop {
            let is_reloaded = changes.has_changed().unwrap_or(false);
            let (table, reading) = (Arc::clone(&changes.borrow_and_update()), Reading::now());
            let (now, mut gap, is_cut) =
                (reading.wall, reading.gap_since(last), uplink.is_unreachable());
            if let Some(cut) = uplink.absence().filter(|it| gap.is_none() && excused_until < it.end)
            {
                gap = Some(Gap::Absence(awaited::before(now, cut.start.elapsed())));
                excused_until = cut.end;
            }
            if let Some(Gap::Absence(since)) = gap {
                self.excuse(now.since(since)).await;
            }
            let is_recent = |stored: Timestamp| stored <= now && now.since(stored) < STORE_EVERY;
            let mut is_due = is_reloaded || !stored.is_some_and(is_recent);
            for watched in table.values() {
                let run = self.look(watched, (gap, is_reloaded), is_cut, now).await;
                // After a kill it must be known that the daemon has seen a part of this run's time.
                is_due |= stored < run && run <= Some(now);
            }
            if is_due {
                stored = Some(now);
                if let Err(error) = self.store_all(&table, now).await {
                    let error = &error as &dyn std::error::Error;
                    warn!(error, "Cannot store the awaited runs of jobs");
                }
            }
            if table.is_empty() {
                // The sender is our own.
                drop(changes.changed().await);
                (stored, excused_until) = (None, Instant::now());
            }
            last = Reading::now();
            sleep(EVERY).await;
        }
    }

    /// Gives their whole time to live again to the jobs for which an absence was at least as long.
    async fn excuse(&self, absence: Duration) {
        let table = self.table();
        let all = table.values().map(|watched| &watched.job);
        let excused = all.filter_map(|job| match job.due {
            Due::Within(ttl) if ttl <= absence => Some((job.check_id(), ttl)),
            Due::Within(_) | Due::After(_) => None,
        });
        let (ids, ttls): (Vec<_>, Vec<_>) = excused.unzip();
        self.agent.heartbeats.renew(&ids).await;
        let written = self.agent.local.store.write(|tx| {
            for (id, ttl) in ids.iter().zip(ttls) {
                self.agent.ttl_clock.store(tx, id, ttl);
            }
            Ok::<_, WriteError>(())
        });
        // It holds until the next restart anyway, and `store_all` warns of a full disk.
        drop(written.await);
    }

    /// Fails a job whose run is overdue. Returns the run that is awaited then, if it has a schedule.
    async fn look(
        &self,
        watched: &Watched,
        (gap, is_reloaded): (Option<Gap>, bool),
        is_cut_off: bool,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let (name, (timetable, awaited)) = (&watched.job.name, watched.scheduled()?);
        let mut awaited = awaited.lock().await;
        match gap {
            Some(Gap::Absence(since)) => awaited.resume(timetable, since, now),
            Some(Gap::ClockSet(since)) => awaited.set_clock(timetable, since, now),
            None => {}
        }
        if is_reloaded {
            awaited.adapt(timetable, now);
        }
        if !is_cut_off && awaited.is_overdue(timetable, now) {
            let output = awaited.missing(timetable, self.timing(name).started());
            // Its check may not exist yet; the next round tries again.
            let missed = self.agent.heartbeats.miss(&watched.job.check_id(), &output).await;
            if !matches!(missed, Err(Refused::UnknownCheck(_) | Refused::NoTtl(_))) {
                awaited.missed(timetable, now);
                let written = self.agent.local.store.write(|tx| {
                    put(tx, format!("{AWAITED}{name}"), awaited.encode(timetable));
                    Ok::<_, WriteError>(())
                });
                // If this fails, `store_all` does it, and warns.
                drop(written.await);
            }
        }
        Some(awaited.run)
    }

    /// Makes the notes match the jobs, and stores that they were watched until now.
    async fn store_all(&self, table: &Table, now: Timestamp) -> Result<(), WriteError> {
        let written = self.agent.local.store.write(|tx| {
            retain(tx, AWAITED, |name| table.get(name).is_some_and(|it| it.awaited.is_some()));
            retain(tx, TIMING, |name| table.contains_key(name));
            for (name, watched) in table.iter() {
                // Whoever holds the lock stores the note.
                if let Some((timetable, awaited)) = watched.scheduled()
                    && let Ok(awaited) = awaited.try_lock()
                {
                    put(tx, format!("{AWAITED}{name}"), awaited.encode(timetable));
                }
            }
            if !table.is_empty() {
                put(tx, RUNNING.to_owned(), now.millis().to_string());
            }
            Ok(())
        });
        written.await
    }
}

impl Watched {
    fn scheduled(&self) -> Option<(&Timetable, &Mutex<Awaited>)> {
        self.job.timetable().zip(self.awaited.as_deref())
    }
}

/// The jobs by name, with the state that is `known` of them.
fn table(jobs: &[Job], known: impl Fn(&Job, &Timetable) -> Option<Arc<Mutex<Awaited>>>) -> Table {
    let now = clock::now();
    let watched = |job: &Job| {
        let awaited = job.timetable().map(|timetable| {
            let new = || Arc::new(Mutex::new(Awaited::new(timetable, now)));
            known(job, timetable).unwrap_or_else(new)
        });
        (job.name.clone(), Arc::new(Watched { job: job.clone(), awaited }))
    };
    Arc::new(jobs.iter().map(watched).collect())
}

fn note<'a>(tables: &'a Tables, prefix: &str, job: &str) -> Option<&'a str> {
    tables.note(&format!("{prefix}{job}")).map(|note| note.text.as_str())
}

fn stored_timing(tables: &Tables, job: &str) -> Timing {
    note(tables, TIMING, job).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

fn put_timing(tx: &mut Tx<'_>, job: &str, timing: Timing) {
    put(tx, format!("{TIMING}{job}"), serde_json::to_string(&timing).expect("it has only numbers"));
}

fn put(tx: &mut Tx<'_>, name: String, text: String) {
    if tx.note(&name).is_none_or(|note| note.text.as_str() != text) {
        tx.put(Note { name: name.into(), text: text.into(), ..Note::default() });
    }
}

/// Deletes the notes with a prefix, except for those of some jobs.
fn retain(tx: &mut Tx<'_>, prefix: &str, is_kept: impl Fn(&str) -> bool) {
    let names = tx.notes(prefix).map(|note| note.name.clone());
    let gone: Vec<_> = names.filter(|it| !is_kept(&it[prefix.len()..])).collect();
    for name in gone {
        tx.delete(Key::Note(name));
    }
}
