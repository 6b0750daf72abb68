//! Saves the checkpoint regularly and during shutdown, and logs the results in between.

// The state file is replaced five seconds after a change, otherwise once a minute, and at shutdown.
// Writing it may use 2 % of a CPU, and so takes three minutes for a million checks. In between,
// each result goes to the logs within a second at most; a streak takes 32 bytes. Answers other than
// DNS wait up to a second for that, so that a kill undoes nothing that they showed.

use std::{
    error::Error,
    panic::resume_unwind,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use rollcall_model::sync;
use rollcall_runtime::{housekeeping, metrics};

use super::log::Log;
use crate::checks::CheckTable;

/// How soon a status change is saved.
const CHANGED: Duration = Duration::from_secs(5);

/// Saving uses at most one part in this many of a CPU's time, spread evenly. With a million checks
/// it takes seconds of CPU time, and it is not urgent: the statuses are in the registry's rows too,
/// and the latest results in the log.
const SHARE: u32 = 50;

/// The pause after writing results to the logs, unless somebody waits for more...
const PAUSE: Duration = Duration::from_millis(20);

/// ...and while results are less than [`CLOSE`] apart, as with more than 500 probes a second.
const LONG_PAUSE: Duration = Duration::from_millis(200);
const CLOSE: Duration = Duration::from_millis(2);

/// How long successes that say nothing new may gather while results are [`Sparse`]. A write wakes
/// three threads, which takes more CPU time than a probe.
const GATHER: Duration = Duration::from_secs(1);

/// Whether results have lately been further apart than [`PAUSE`], so that each would be written by
/// itself.
struct Sparse {
    holds: bool,
    results: u32,
    since: Instant,
}

impl Sparse {
    fn new() -> Self {
        Self { holds: true, results: 0, since: Instant::now() }
    }

    fn count(&mut self, results: usize) {
        self.results = self.results.saturating_add(results.try_into().unwrap_or(u32::MAX));
        let elapsed = self.since.elapsed();
        if elapsed >= GATHER {
            *self = Self { holds: PAUSE * self.results < elapsed, ..Self::new() };
        }
    }
}

/// The pause after writing so many results, which have come in since a pause of the given length began.
fn pause_after(results: usize, last: Duration) -> Duration {
    if results as u128 * CLOSE.as_millis() > last.as_millis() { LONG_PAUSE } else { PAUSE }
}

/// Saves the state of all checks to the data directory.
#[derive(Debug, Clone)]
pub struct Saver {
    directory: PathBuf,
    check_table: Arc<CheckTable>,
    metrics: metrics::Daemon,
    /// Locked while saving, since there is only one file to write.
    saving: Arc<Mutex<()>>,
    log: Arc<sync::Mutex<Log>>,
    /// Cancelled when the shutdown waits for the last save.
    last: CancellationToken,
}

impl Saver {
    pub fn new(
        directory: &Path,
        check_table: &Arc<CheckTable>,
        metrics: &metrics::Daemon,
    ) -> Result<Self, super::Error> {
        Ok(Self {
            log: Arc::new(sync::Mutex::new(Log::open(directory)?)),
            directory: directory.to_owned(),
            check_table: Arc::clone(check_table),
            metrics: metrics.clone(),
            saving: Arc::default(),
            last: CancellationToken::new(),
        })
    }

    /// Saves the state a last time, at full speed, and ends [`Saver::run`] and
    /// [`Saver::log_results`].
    pub async fn finish(&self) -> Result<(), super::Error> {
        self.last.cancel();
        self.save().await
    }

    async fn save(&self) -> Result<(), super::Error> {
        let _saving = self.saving.lock().await;
        let (check_table, directory) = (Arc::clone(&self.check_table), self.directory.clone());
        let (last, log) = (self.last.clone(), Arc::clone(&self.log));
        let saving = tokio::task::spawn_blocking(move || {
            let old = log.lock().end();
            let mut since = Instant::now();
            check_table.save(&directory, || {
                if !last.is_cancelled() {
                    std::thread::sleep(since.elapsed() * SHARE);
                }
                since = Instant::now();
            })?;
            if let Err(error) = log.lock().forget(old) {
                warn!(error = &error as &dyn Error, "Cannot shorten the logs of results");
            }
            Ok(())
        });
        let saved = saving.await.unwrap_or_else(|panicked| resume_unwind(panicked.into_panic()));
        let result = if saved.is_ok() { "success" } else { "failure" };
        self.metrics.state_saves.with_label_values(&[result]).inc();
        saved
    }

    /// Saves soon after each change, and occasionally without one, until [`Saver::finish`]. Failures
    /// are logged and retried.
    pub async fn run(self) {
        let mut changes = self.check_table.changes();
        let mut ticks = housekeeping::ticks(CHANGED);
        let mut saved = Instant::now();
        loop {
            tokio::select! {
                biased;
                () = self.last.cancelled() => return,
                _ = ticks.tick() => {}
            }
            if !changes.are_there() && saved.elapsed() < super::MAX_AGE {
                continue;
            }
            changes.look();
            saved = Instant::now();
            if let Err(error) = self.save().await {
                warn!(error = &error as &dyn Error, "Cannot save state");
            }
        }
    }

    /// Writes results to their logs soon after each, until [`Saver::finish`].
    pub async fn log_results(self) {
        let recent = self.check_table.recent();
        recent.done();
        let (mut is_working, mut pause) = (true, PAUSE);
        let (mut is_hurried, mut sparse) = (false, Sparse::new());
        loop {
            let is_last = tokio::select! {
                biased;
                () = self.last.cancelled() => true,
                () = recent.wait() => false,
            };
            let began = Instant::now();
            if sparse.holds && !is_hurried {
                drop(timeout(GATHER, self.last.run_until_cancelled(recent.urgent())).await);
            }
            let batch = recent.take();
            sparse.count(batch.results());
            pause = pause_after(batch.results(), pause + began.elapsed());
            let (log, check_table) = (Arc::clone(&self.log), Arc::clone(&self.check_table));
            let writing =
                tokio::task::spawn_blocking(move || log.lock().append(&batch, &check_table));
            let written =
                writing.await.unwrap_or_else(|panicked| resume_unwind(panicked.into_panic()));
            recent.done();
            if let Err(error) = &written
                && is_working
            {
                warn!(error = error as &dyn Error, "Cannot log results; a kill may lose some");
            }
            is_working = written.is_ok();
            if is_last {
                break;
            }
            // Waiting until the end of the pause would keep back an answer of the API.
            is_hurried = timeout(pause, recent.hurried()).await.is_ok();
        }
        recent.end();
    }
}

#[cfg(test)]
mod tests {
    use tokio::{sync::mpsc, time::sleep};

    use rollcall_judge::Streak;
    use rollcall_model::{Observation, Outcome, Reason, clock};
    use rollcall_runtime::tasks::Tasks;

    use super::*;
    use crate::checks::{
        CommandSenders, Source,
        checkpoint::Checkpoint,
        tests::{definition, registration},
    };

    #[test]
    fn the_pause_depends_on_the_rate_of_results_whatever_it_was_before() {
        for (last, per_second) in [(PAUSE, 50), (LONG_PAUSE, 5)] {
            assert_eq!(pause_after(500 / per_second, last), PAUSE);
            assert_eq!(pause_after(600 / per_second, last), LONG_PAUSE);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn results_are_sparse_below_fifty_a_second() {
        let mut sparse = Sparse::new();
        for (results, holds) in [(49, true), (50, false), (11, true)] {
            sleep(GATHER).await;
            sparse.count(results);
            assert_eq!(sparse.holds, holds, "{results}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_routine_successes_that_nobody_waits_for_are_written_late() {
        let folder = tempfile::tempdir().unwrap();
        let check_table = Arc::new(CheckTable::new(
            Checkpoint::default(),
            CommandSenders::probed(mpsc::channel(1).0),
        ));
        check_table.put(registration("web", "a", &[&definition("tcp", 10)]), Source::Config);
        let saver = Saver::new(folder.path(), &check_table, &metrics::Daemon::new()).unwrap();
        let mut tasks = Tasks::default();
        tasks.spawn("results", saver.log_results());
        let (recent, check) = (check_table.recent(), &check_table.checks()[0]);
        let record = |outcome| {
            let observation = Observation::new(clock::now(), Duration::ZERO, outcome);
            recent.begin().add(check, &observation, Streak::NONE);
        };
        let written_after = async |time| {
            sleep(time).await;
            std::fs::metadata(folder.path().join("streaks")).map_or(0, |file| file.len() / 32)
        };
        record(Outcome::Success);
        assert_eq!(written_after(GATHER / 2).await, 0);
        assert_eq!(written_after(GATHER).await, 1);
        record(Outcome::Failure(Reason::Status));
        assert_eq!(written_after(PAUSE / 2).await, 2);
        // During the pause, and after it.
        for count in [3, 4] {
            record(Outcome::Success);
            let asked = Instant::now();
            recent.flushed(recent.recorded()).await;
            assert_eq!((asked.elapsed(), written_after(PAUSE * 2).await), (Duration::ZERO, count));
        }
    }

    #[tokio::test]
    async fn the_last_save_ends_the_regular_ones() {
        let folder = tempfile::tempdir().unwrap();
        let commands = CommandSenders { probed: mpsc::channel(1).0, pushed: mpsc::channel(1).0 };
        let check_table = Arc::new(CheckTable::new(Checkpoint::default(), commands));
        let saver = Saver::new(folder.path(), &check_table, &metrics::Daemon::new()).unwrap();
        let mut tasks = Tasks::default();
        tasks.spawn("saver", saver.clone().run());
        saver.finish().await.unwrap();
        let ended = timeout(Duration::from_secs(60), tasks.next_ended()).await;
        assert!(ended.unwrap().is_some());
    }
}
