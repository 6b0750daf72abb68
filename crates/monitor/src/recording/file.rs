//! `recording.json` in the data directory.

use std::{
    collections::{BTreeMap, HashMap},
    fs, io,
    num::NonZeroU32,
    path::Path,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use rollcall_judge::{Machine, Maintenance, Streak, Thresholds, Verdict};
use rollcall_model::{CheckKey, Outcome, Reason, Status, clock::Timestamp, compact::Pairs};
use rollcall_probe::ProbeType;
use rollcall_runtime::files::StateFile;

use super::{Entry, Input, Recorder, Subject};
use crate::checks::CheckTable;

/// How often the file is replaced while the daemon runs.
const EVERY: Duration = Duration::from_secs(300);

#[derive(Serialize, Deserialize)]
struct Saved {
    services: BTreeMap<String, Service>,
}

#[derive(Default, Serialize, Deserialize)]
struct Service {
    checks: Vec<SavedSubject>,
    entries: Vec<Row>,
}

#[derive(Serialize, Deserialize)]
struct SavedSubject {
    instance: ArcStr,
    check: ArcStr,
    protocol: String,
    /// Before passing, warning and critical.
    thresholds: [u32; 3],
    as_in_consul: bool,
    tags: Arc<[ArcStr]>,
    meta: Arc<Pairs>,
}

/// The position in `checks`, the start in milliseconds, the duration in microseconds, the input, and
/// the judge before it.
#[derive(Serialize, Deserialize)]
struct Row(usize, i64, u32, SavedInput, SavedMachine);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum SavedInput {
    Ok,
    Warning(String),
    Failure(String),
    Maintenance(bool),
    Reinstated,
}

/// The verdict, the streak, its gap, and whether it is in maintenance.
#[derive(Serialize, Deserialize)]
struct SavedMachine(String, i32, u8, bool);

pub fn at(directory: &Path) -> StateFile {
    StateFile::new(directory.join("recording.json"), 1)
}

/// Saves the recordings now and then until `stop`, and then once more.
pub async fn keep(check_table: Arc<CheckTable>, file: StateFile, stop: CancellationToken) {
    file.save_every(EVERY, &stop, move |to| save(check_table.recorder(), to)).await;
}

pub(super) fn save(recorder: &Recorder, file: &StateFile) -> io::Result<()> {
    let services = recorder.services().into_iter();
    let services: BTreeMap<_, _> = services
        .filter_map(|name| Some((name.to_string(), Service::of(&recorder.entries(&name)?))))
        .collect();
    if services.is_empty() {
        // An old file would bring its results back at the next start.
        return if file.path.exists() { fs::remove_file(&file.path) } else { Ok(()) };
    }
    file.save(Saved { services })
}

/// Fills the recordings, which must still be empty.
pub fn load(recorder: &Recorder, file: &StateFile) {
    file.load(|saved| restore(recorder, saved));
}

fn restore(recorder: &Recorder, Saved { mut services }: Saved) -> io::Result<()> {
    let taps = &mut *recorder.0.lock();
    for name in services.keys().filter_map(|name| name.parse().ok()) {
        taps.admit(&name);
    }
    for (name, ring) in &mut taps.rings {
        let entries = services.remove(name.as_str()).unwrap_or_default().into_entries();
        for entry in entries.ok_or_else(|| io::Error::other("it has an invalid entry"))? {
            ring.push(entry);
        }
    }
    Ok(())
}

impl Service {
    fn of(entries: &[Entry]) -> Self {
        let (mut checks, mut positions) = (Vec::new(), HashMap::new());
        let row = |entry: &Entry| {
            let position = *positions.entry(Arc::as_ptr(&entry.subject)).or_insert_with(|| {
                checks.push(SavedSubject::of(&entry.subject));
                checks.len() - 1
            });
            let input = match entry.input {
                Input::Result(Outcome::Success) => SavedInput::Ok,
                Input::Result(Outcome::Warning(reason)) => SavedInput::Warning(reason.to_string()),
                Input::Result(Outcome::Failure(reason)) => SavedInput::Failure(reason.to_string()),
                Input::Result(Outcome::Inconclusive(_)) => return None,
                Input::Maintenance(now) => SavedInput::Maintenance(now == Maintenance::On),
                Input::Reinstated => SavedInput::Reinstated,
            };
            let (verdict, streak) = (entry.before.verdict().to_string(), entry.before.streak());
            let is_out = entry.before.status() == Status::Maintenance;
            let before = SavedMachine(verdict, streak.signed(), streak.gap(), is_out);
            Some(Row(position, entry.started.millis(), entry.micros, input, before))
        };
        let entries = entries.iter().filter_map(row).collect();
        Self { checks, entries }
    }

    fn into_entries(self) -> Option<Vec<Entry>> {
        let subjects = self.checks.into_iter().map(|check| check.into_subject().map(Arc::new));
        let subjects: Vec<_> = subjects.collect::<Option<_>>()?;
        let maintenance = |is_on| if is_on { Maintenance::On } else { Maintenance::Off };
        let entry = |Row(position, started, micros, input, before)| {
            let input = match input {
                SavedInput::Ok => Input::Result(Outcome::Success),
                SavedInput::Warning(word) => Input::Result(Outcome::Warning(Reason::named(&word)?)),
                SavedInput::Failure(word) => Input::Result(Outcome::Failure(Reason::named(&word)?)),
                SavedInput::Maintenance(is_on) => Input::Maintenance(maintenance(is_on)),
                SavedInput::Reinstated => Input::Reinstated,
            };
            let SavedMachine(word, streak, gap, is_out) = before;
            let verdict = Verdict::named(&word)?;
            let streak = Streak::new(streak).with_gap(gap);
            Some(Entry {
                subject: Arc::clone(subjects.get(position)?),
                started: Timestamp::from_millis(started),
                micros,
                input,
                before: Machine::restore(verdict, streak, maintenance(is_out)),
            })
        };
        self.entries.into_iter().map(entry).collect()
    }
}

impl SavedSubject {
    fn of(Subject { key, protocol, thresholds, tags, meta }: &Subject) -> Self {
        Self {
            instance: key.instance.shared(),
            check: key.check.shared(),
            protocol: protocol.to_string(),
            thresholds: [
                thresholds.success_before_passing(),
                thresholds.failures_before_warning(),
                thresholds.failures_before_critical(),
            ],
            as_in_consul: *thresholds == thresholds.as_in_consul(),
            tags: Arc::clone(tags),
            meta: Arc::clone(meta),
        }
    }

    fn into_subject(self) -> Option<Subject> {
        let [passing, warning, critical] = self.thresholds.map(NonZeroU32::new);
        let thresholds = Thresholds::new(passing?, warning?, critical?).ok()?;
        let (instance, check) = (self.instance.try_into().ok()?, self.check.try_into().ok()?);
        Some(Subject {
            key: CheckKey { instance, check },
            protocol: ProbeType::named(&self.protocol)?,
            thresholds: if self.as_in_consul { thresholds.as_in_consul() } else { thresholds },
            tags: self.tags,
            meta: self.meta,
        })
    }
}
