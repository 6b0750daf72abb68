//! Results since the state file was written, so that none is lost when the daemon is killed.
//!
//! The state file contains all checks, so it is replaced only once a minute while nothing changes.
//! Results in between are recorded in two logs beside it. One has a short record of each result:
//! whose it was, when the probe started, how long it took, and the streak it led to. The other has a
//! line of the state file for each result that differed from the one before.
//!
//! The logs are written within moments but never synced. So they cost little; they survive the death
//! of the process, but not always a power failure. Who shows the state of a check waits until it is
//! in them ([`Recent::flushed`]).

use std::{
    collections::HashSet,
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _},
    mem,
    path::Path,
    sync::MutexGuard,
    time::Duration,
};

use tokio::sync::Notify;

use rollcall_judge::Streak;
use rollcall_model::{CheckKey, Observation, Outcome, clock::Timestamp, sync::Mutex};
use rollcall_runtime::tasks::Progress;

use super::Error;
use crate::{
    checks::{Check, CheckTable, Command, Start},
    state::Stats,
};

mod tail;

use tail::Tail;

/// The log of streaks.
const STREAKS: &str = "streaks";

/// The log of what results say.
const RESULTS: &str = "results";

/// The size of a record in the log of streaks: four words, of which three are never zero. What a
/// power failure has kept from the disk reads as zeros, in pages that end between two records.
const RECORD: usize = 32;

/// Most bytes of streaks that wait to be written: 130,000 results. Only a disk that hangs, or the
/// start of very many checks, can exceed this.
const MOST_WAITING: usize = 4 << 20;

/// Lines that are written at once. After a start, every check has one.
const LINES: usize = 256;

/// The results that have not been written yet.
#[derive(Debug)]
pub struct Recent {
    waiting: Mutex<Waiting>,
    any: Notify,
    /// For results other than a success that says nothing new.
    notable: Notify,
    hurry: Notify,
    written: Progress,
}

/// Results that wait to be written, and their number.
#[derive(Debug, Default)]
pub struct Waiting {
    batch: Batch,
    /// How many changes have been recorded.
    recorded: u64,
    /// How many had been when the writer last took them.
    taken: u64,
}

/// Results to be written.
#[derive(Debug, Default)]
pub struct Batch {
    streaks: Vec<u8>,
    /// The checks whose results differed from the one before.
    changed: HashSet<CheckKey, foldhash::fast::RandomState>,
}

impl Batch {
    /// The number of results.
    pub const fn results(&self) -> usize {
        self.streaks.len() / RECORD
    }
}

impl Default for Recent {
    fn default() -> Self {
        Self {
            waiting: Mutex::default(),
            any: Notify::new(),
            notable: Notify::new(),
            hurry: Notify::new(),
            written: Progress::idle(),
        }
    }
}

/// The recording of a result. The result is not announced until this is dropped, because whoever
/// has seen it waits for this first.
#[derive(Debug)]
pub struct Recording<'a> {
    waiting: MutexGuard<'a, Waiting>,
    any: &'a Notify,
    notable: &'a Notify,
}

impl Recording<'_> {
    /// Records a probe of a check, and the streak after it.
    pub fn add(&mut self, check: &Check, observation: &Observation, streak: Streak) {
        let Observation { started, duration, outcome, .. } = *observation;
        let is_conclusive = !matches!(outcome, Outcome::Inconclusive(_));
        self.log(check, &Record { started, duration, streak, is_conclusive });
        if outcome != Outcome::Success {
            self.notable.notify_one();
        }
    }

    /// Records that more of a check's state has changed than [`Recording::add`] says.
    pub fn changed(&mut self, check: &Check) {
        self.waiting.batch.changed.insert(check.key());
        self.count();
        self.notable.notify_one();
    }

    fn log(&mut self, check: &Check, record: &Record) {
        let streaks = &mut self.waiting.batch.streaks;
        if streaks.len() < MOST_WAITING {
            streaks.extend_from_slice(&record.bytes(check.stable_hash()));
        }
        self.count();
    }

    fn count(&mut self) {
        if self.waiting.recorded == self.waiting.taken {
            self.any.notify_one();
        }
        self.waiting.recorded += 1;
    }
}

impl Recent {
    /// Starts recording a result. Call it before the check's state changes.
    pub fn begin(&self) -> Recording<'_> {
        Recording { waiting: self.waiting.lock(), any: &self.any, notable: &self.notable }
    }

    /// Records that checks got another target, whose results are still to come.
    pub(in crate::checks) fn begin_afresh(&self, commands: &[Command]) {
        for command in commands {
            if let Command::Run(check, Start::Afresh(machine)) = command
                && machine.streak().is_empty()
                && let Stats { last_conclusive: Some(started), last_duration: duration, .. } =
                    check.slot.read_numbers()
            {
                let streak = Streak::NONE;
                let mut recording = self.begin();
                recording.log(check, &Record { started, duration, streak, is_conclusive: true });
                recording.changed(check);
            }
        }
    }

    /// Waits until there is something to write.
    pub async fn wait(&self) {
        self.any.notified().await;
    }

    /// Waits until a result is more than a success that says nothing new, or somebody waits in
    /// [`Recent::flushed`].
    pub(crate) async fn urgent(&self) {
        tokio::select! {
            () = self.notable.notified() => {}
            () = self.hurried() => {}
        }
    }

    /// Takes everything that is to be written. Once that is done, call [`Recent::done`].
    pub fn take(&self) -> Batch {
        let mut waiting = self.waiting.lock();
        waiting.taken = waiting.recorded;
        let room = Vec::with_capacity(waiting.batch.streaks.len());
        mem::replace(&mut waiting.batch, Batch { streaks: room, ..Batch::default() })
    }

    /// Records that what was taken last has been written, or that this has failed. From the first
    /// call on, there is somebody to wait for.
    pub fn done(&self) {
        let taken = self.waiting.lock().taken;
        self.written.reach(taken);
    }

    /// Records that nothing will be written any more.
    pub fn end(&self) {
        self.written.end();
    }

    /// Waits until somebody waits in [`Recent::flushed`].
    pub async fn hurried(&self) {
        self.hurry.notified().await;
    }

    /// How much has been recorded so far.
    pub fn recorded(&self) -> u64 {
        self.waiting.lock().recorded
    }

    /// Waits until this much has been written, or until that has failed or takes longer than a
    /// second.
    pub async fn flushed(&self, recorded: u64) {
        if !self.written.has_reached(recorded) {
            self.hurry.notify_one();
            self.written.wait_for(recorded).await;
        }
    }
}

/// The logs in the data directory.
#[derive(Debug)]
pub struct Log {
    streaks: Tail,
    results: Tail,
    /// What marks this start in the results, until it has been written. A full disk must not prevent the start.
    mark: Option<String>,
}

/// Where the next entries of both logs begin.
#[derive(Debug, Clone, Copy)]
pub struct End {
    streaks: u64,
    results: u64,
}

impl Log {
    /// Opens the logs, to continue them.
    pub fn open(directory: &Path) -> Result<Self, Error> {
        let streaks = Tail::open(directory.join(STREAKS), RECORD as u64)?;
        let results = Tail::open(directory.join(RESULTS), 1)?;
        // A kill may have cut off the last line.
        let mark = Some(format!("\n{}", super::boot().unwrap_or_default()));
        let mut log = Self { streaks, results, mark };
        // The first append tries again, and reports the error.
        drop(log.write_mark());
        Ok(log)
    }

    fn write_mark(&mut self) -> Result<(), Error> {
        if let Some(mark) = &self.mark {
            self.results.append(mark.as_bytes())?;
            self.mark = None;
        }
        Ok(())
    }

    /// Where the next entries begin.
    pub const fn end(&self) -> End {
        End { streaks: self.streaks.end(), results: self.results.end() }
    }

    /// Appends results, with the current state of the checks in this check table.
    pub fn append(&mut self, batch: &Batch, check_table: &CheckTable) -> Result<(), Error> {
        let mut checks = batch.changed.iter().filter_map(|key| check_table.check(key)).peekable();
        let mut results = self.write_mark();
        while results.is_ok() && checks.peek().is_some() {
            results = self.results.append(&super::lines(checks.by_ref().take(LINES)));
        }
        self.streaks.append(&batch.streaks).and(results)
    }

    /// Removes everything up to `old`, because the saved state is newer.
    pub fn forget(&mut self, old: End) -> Result<(), Error> {
        self.results.forget(old.results)?;
        self.streaks.forget(old.streaks)
    }
}

/// Opens a log in a data directory, if there is one, and has it read.
fn read(
    directory: &Path,
    name: &str,
    each: impl FnOnce(BufReader<File>) -> io::Result<()>,
) -> Result<(), Error> {
    let path = directory.join(name);
    let read = match File::open(&path) {
        Ok(file) => each(BufReader::with_capacity(1 << 16, file)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    };
    read.map_err(|source| Error::Io { doing: "read", path, source })
}

/// Calls `each` with every line about a check whose result differed from the one before, and whether it was
/// written since the system was started. The latest line of a check comes last. Some may be damaged.
pub(in crate::checks) fn results(
    directory: &Path,
    mut each: impl FnMut(&[u8], bool),
) -> Result<(), Error> {
    let boot = super::boot();
    read(directory, RESULTS, |mut file| {
        let (mut line, mut is_current) = (Vec::new(), false);
        while file.read_until(b'\n', &mut line)? > 0 {
            is_current |= boot.as_ref().is_some_and(|boot| line == boot.as_bytes());
            each(&line, is_current);
            line.clear();
        }
        Ok(())
    })
}

/// Calls `each` with the hash of a check and a result. The latest one of a check comes last.
pub(in crate::checks) fn streaks(
    directory: &Path,
    mut each: impl FnMut(u64, Record),
) -> Result<(), Error> {
    read(directory, STREAKS, |mut file| {
        loop {
            let mut words = [[0; 8]; RECORD / 8];
            match file.read_exact(words.as_flattened_mut()) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                read => read?,
            }
            if let Some((hash, record)) = Record::read(words) {
                each(hash, record);
            }
        }
    })
}

/// A result in the log of streaks.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::checks) struct Record {
    pub(in crate::checks) started: Timestamp,
    pub(in crate::checks) duration: Duration,
    /// The streak after it.
    pub(in crate::checks) streak: Streak,
    pub(in crate::checks) is_conclusive: bool,
}

/// The weights of the parts of a streak's word above the number of results, which has 32 bits.
const GAP: i64 = 1 << 32;
const KIND: i64 = 1 << 40;

impl Record {
    fn bytes(&self, hash: u64) -> [u8; RECORD] {
        let Self { started, duration, streak, is_conclusive } = *self;
        let kind = if is_conclusive { 1 } else { 2 };
        let words = [
            hash.cast_signed(),
            started.millis(),
            i64::from(streak.signed()) + i64::from(streak.gap()) * GAP + kind * KIND,
            i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX),
        ];
        let mut bytes = [0; RECORD];
        bytes.as_chunks_mut().0.copy_from_slice(&words.map(i64::to_le_bytes));
        bytes
    }

    /// The hash of the check and the result; `None` if it did not reach the disk.
    fn read(words: [[u8; 8]; RECORD / 8]) -> Option<(u64, Self)> {
        let [hash, started, streak, nanos] = words.map(i64::from_le_bytes);
        #[expect(clippy::cast_possible_truncation, reason = "the rest is the gap and the kind")]
        let signed = streak as i32;
        let rest = streak.checked_sub(signed.into())?;
        let record = Self {
            started: Timestamp::from_millis(started),
            duration: Duration::from_nanos(nanos.try_into().ok()?),
            streak: Streak::new(signed).with_gap(u8::try_from(rest % KIND / GAP).ok()?),
            is_conclusive: match rest / KIND {
                1 => true,
                2 => false,
                _ => return None,
            },
        };
        (hash != 0 && started != 0).then_some((hash.cast_unsigned(), record))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    fn record(started: i64, signed: i32) -> Record {
        let streak = Streak::new(signed).with_gap(u8::try_from(signed.unsigned_abs()).unwrap());
        let started = Timestamp::from_millis(started);
        Record { started, duration: Duration::from_nanos(7), streak, is_conclusive: signed != 5 }
    }

    fn found(directory: &Path) -> Vec<(u64, Record)> {
        let mut found = Vec::new();
        streaks(directory, |hash, record| found.push((hash, record))).unwrap();
        found
    }

    fn lines(directory: &Path) -> Vec<(String, bool)> {
        let mut lines = Vec::new();
        let each = |line: &[u8], is_current| {
            lines.push((String::from_utf8(line.to_vec()).unwrap(), is_current));
        };
        results(directory, each).unwrap();
        lines
    }

    #[test]
    fn the_logs_go_on_after_a_kill_and_forget_what_is_old() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(found(directory.path()), [], "there is none yet");
        let mut log = Log::open(directory.path()).unwrap();
        log.streaks.append(&record(1000, -20).bytes(u64::MAX)).unwrap();
        let old = log.end();
        log.streaks.append(&record(1002, 5).bytes(2)).unwrap();
        // The process is killed while it writes.
        log.streaks.append(&[7; RECORD - 1]).unwrap();
        drop(log);
        let both = [(u64::MAX, record(1000, -20)), (2, record(1002, 5))];
        assert_eq!(found(directory.path()), both);

        let mut log = Log::open(directory.path()).unwrap();
        log.streaks.append(&record(1003, 0).bytes(3)).unwrap();
        log.forget(old).unwrap();
        log.streaks.append(&record(1004, -1).bytes(2)).unwrap();
        let later = [(2, record(1002, 5)), (3, record(1003, 0)), (2, record(1004, -1))];
        assert_eq!(found(directory.path()), later);
        log.forget(log.end()).unwrap();
        assert_eq!((found(directory.path()), lines(directory.path())), (vec![], vec![]));
    }

    #[test]
    fn lines_from_before_the_system_was_started_are_known() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(RESULTS), "other\nold\ncut o").unwrap();
        let mut log = Log::open(directory.path()).unwrap();
        log.results.append(b"new\n").unwrap();
        drop(log);
        let boot = super::super::boot().unwrap();
        let lines = lines(directory.path());
        let lines: Vec<_> = lines.iter().map(|(line, is_current)| (&**line, *is_current)).collect();
        let old = [("other\n", false), ("old\n", false), ("cut o\n", false)];
        assert_eq!(lines, [&old[..], &[(&*boot, true), ("new\n", true)]].concat());
    }

    #[test]
    fn what_never_reached_the_disk_is_no_record() {
        let directory = tempfile::tempdir().unwrap();
        let mut log = Log::open(directory.path()).unwrap();
        let whole = record(1000, 3).bytes(9);
        for word in 0..3 {
            let mut torn = whole;
            torn[word * 8..][..8].fill(0);
            log.streaks.append(&torn).unwrap();
        }
        log.streaks.append(&[0; RECORD]).unwrap();
        log.streaks.append(&[0xff; RECORD]).unwrap();
        log.streaks.append(&whole).unwrap();
        assert_eq!(found(directory.path()), [(9, record(1000, 3))]);
    }

    #[tokio::test(start_paused = true)]
    async fn who_shows_a_result_waits_until_it_is_written() {
        let recent = Recent::default();
        let begun = Instant::now();
        recent.begin().count();
        recent.flushed(recent.recorded()).await;
        assert_eq!(begun.elapsed(), Duration::ZERO, "nobody writes");

        recent.done();
        tokio::join!(recent.flushed(recent.recorded()), async {
            recent.hurried().await;
            recent.take();
            recent.begin().count();
            tokio::time::sleep(Duration::from_millis(5)).await;
            recent.done();
        });
        assert_eq!(begun.elapsed(), Duration::from_millis(5), "only for what it has seen");
        recent.flushed(recent.recorded()).await;
        assert_eq!(begun.elapsed(), Duration::from_millis(1005), "not for ever");
        recent.end();
        recent.flushed(recent.recorded()).await;
        assert_eq!(begun.elapsed(), Duration::from_millis(1005));
    }
}
