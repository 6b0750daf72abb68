//! The checkpoint, which survives a restart: the state of every check, and what is in maintenance.
//!
//! It is a file of JSON lines in the data directory with its own wire types, replaced atomically
//! (written to a temporary file, synced, renamed). Results since then are in logs
//! ([`super::checkpoint::log`]). It contains no metric counters: they start at zero in a new
//! process, as Prometheus expects. A file that cannot be parsed is renamed, never overwritten.

use std::{
    collections::{BTreeMap, HashSet},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{Machine, Maintenance, Streak, Verdict};
use rollcall_model::{Answer, CheckKey, InstanceId, Outcome, clock::Timestamp};
use rollcall_runtime::files;

use crate::{keeps_verdict, state::Stats};

use super::{Check, checkpoint::log::Record};

pub mod log;
mod saved;
mod saver;
mod wire;

pub use saver::Saver;

use saved::Saved;

/// How old the saved state can be after a power failure. Results are at most as much younger than it
/// says.
pub const MAX_AGE: Duration = Duration::from_secs(60);

const FILE: &str = "state.json";
const VERSION: u32 = 2;

/// What operators have put into maintenance.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Maintained {
    /// Why the whole node is in maintenance, if it is.
    pub node: Option<ArcStr>,
    instances: BTreeMap<InstanceId, ArcStr>,
    /// Those of a cluster, whose catalog keeps them. They are not saved.
    pub(super) shared: BTreeMap<InstanceId, ArcStr>,
}

impl Maintained {
    /// Puts an instance into maintenance with a reason, or ends its maintenance with `None`.
    pub fn set(&mut self, instance: &InstanceId, reason: Option<ArcStr>) {
        match reason {
            Some(reason) => self.instances.insert(instance.clone(), reason),
            None => self.instances.remove(instance),
        };
    }

    /// Why the instance itself is in maintenance, if it is.
    pub fn get(&self, instance: &InstanceId) -> Option<ArcStr> {
        self.instances.get(instance).or_else(|| self.shared.get(instance)).cloned()
    }

    /// The node under an empty id, then the instances by id, with their reasons.
    pub(super) fn each(&self) -> impl Iterator<Item = (ArcStr, ArcStr)> {
        let node = self.node.iter().map(|reason| (ArcStr::new(), reason.clone()));
        node.chain(self.instances.iter().map(|(id, reason)| (id.shared(), reason.clone())))
    }

    /// Whether an instance is in maintenance, by itself or with the whole node.
    pub fn of(&self, instance: &InstanceId) -> Maintenance {
        if self.node.is_some() || self.get(instance).is_some() {
            Maintenance::On
        } else {
            Maintenance::Off
        }
    }
}

/// The saved state of all checks, and what is in maintenance.
#[derive(Debug, Default)]
pub struct Checkpoint {
    checks: Saved,
    /// Whether it includes the latest results. After a power failure it may not, except for those
    /// of some checks.
    is_complete: bool,
    complete: HashSet<u64, foldhash::fast::RandomState>,
    maintenance: Maintained,
}

/// The state of a check according to another source.
#[derive(Debug, Clone)]
pub struct Known {
    /// The last published verdict.
    pub verdict: Verdict,
    /// When the check got this verdict, if it has one.
    pub since: Option<Timestamp>,
    /// If recent results point to another verdict: how many in a row, and when the last of them
    /// started.
    pub streak: Option<(Streak, Timestamp)>,
    /// The output of the last result, unless that is not known.
    pub output: Option<Box<str>>,
    /// Whether results are reported to the daemon. Then each is in this source before it counts.
    pub is_reported: bool,
    /// Whether the observed verdict is another one, and was held back from consumers.
    pub is_held: bool,
}

/// An error while saving or loading the state.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file system operation failed.
    #[error("cannot {doing} {path}")]
    Io {
        /// The operation.
        doing: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file is damaged or has an unknown format. It has been renamed.
    #[error("{path} is damaged and was renamed to {aside}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// Its new name.
        aside: PathBuf,
        /// What is wrong with its contents.
        source: serde_json::Error,
    },
}

#[cfg(any(test, feature = "testing"))]
impl super::CheckTable {
    /// Everything that must survive a restart.
    #[doc(hidden)]
    pub fn snapshot(&self) -> Checkpoint {
        Checkpoint::take(self.checks(), self.read().maintenance.clone())
    }
}

impl Checkpoint {
    /// Captures the current state of these checks, without their counts, as the file does.
    #[cfg(any(test, feature = "testing"))]
    fn take(checks: impl IntoIterator<Item = Arc<Check>>, maintenance: Maintained) -> Self {
        let mut saved = Saved::default();
        for check in checks {
            let stats = check.slot.read();
            *saved.entry(check.key().stable_hash()) =
                Stats { probes: 0, failures: 0, inconclusive: 0, ..stats };
        }
        Self { checks: saved, maintenance, ..Self::default() }
    }

    /// What is in maintenance.
    pub fn maintenance(&self) -> &Maintained {
        &self.maintenance
    }

    pub(super) fn is_empty(&self) -> bool {
        self.checks.is_empty()
    }

    /// Corrects the state with that of a newer source. Checks with `None` are forgotten.
    pub(super) fn correct(&mut self, checks: impl IntoIterator<Item = (CheckKey, Option<Known>)>) {
        for (key, known) in checks {
            let hash = key.stable_hash();
            let is_complete = self.is_complete || self.complete.contains(&hash);
            // A check in maintenance has had that status since the maintenance began, whatever
            // results were lost. Only this source knows when that was.
            let keeps_since = !is_complete && self.maintenance.of(&key.instance) == Maintenance::On;
            let Some(known) = known else {
                match self.checks.remove(&key).filter(|stats| !stats.is_judged()) {
                    // Results that say nothing about the target are no state, but explain why.
                    Some(stats) if is_complete => *self.checks.entry(hash) = stats,
                    Some(stats) if keeps_since => self.checks.entry(hash).changed = stats.changed,
                    Some(_) | None => {}
                }
                continue;
            };
            let stats = self.checks.entry(hash);
            let since = stats.changed.filter(|_| keeps_since);
            adapt(stats, known, is_complete);
            stats.changed = since.or(stats.changed);
        }
    }

    /// Returns the machine from which a check continues, and fills its state with the saved state.
    /// The saved state is removed, so this works once per check.
    pub(super) fn recall(&mut self, check: &Check, maintenance: Maintenance) -> Machine {
        let remembered = self.checks.remove(&check.key());
        let machine = match &remembered {
            // Its maintenance has ended since the state was saved.
            Some(stats)
                if stats.last_started.is_some()
                    && (self.maintenance.of(&check.instance), maintenance)
                        == (Maintenance::On, Maintenance::Off) =>
            {
                let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::On);
                if keeps_verdict(check, machine.verdict(), maintenance) {
                    machine.maintain(maintenance);
                } else {
                    machine.reinstate();
                }
                machine
            }
            Some(stats) => Machine::restore(stats.verdict, stats.streak, maintenance),
            None => Machine::new(maintenance),
        };
        check.slot.overwrite(&remembered.unwrap_or_default());
        check.slot.judged(&machine);
        machine
    }

    /// Reads the state from a data directory, up to the latest results. It is empty if there is no
    /// file.
    pub fn load(directory: &Path) -> Result<Self, Error> {
        let mut checkpoint = Self::load_file(directory)?;
        log::results(directory, |line, is_current| {
            let check = wire::take_in(line, &mut checkpoint.checks);
            let tells_more = is_current && !checkpoint.is_complete;
            checkpoint.complete.extend(check.filter(|_| tells_more));
        })?;
        log::streaks(directory, |check, Record { started, duration, streak, is_conclusive }| {
            let stats = checkpoint.checks.entry(check);
            if is_conclusive {
                go_on(stats, streak, started);
            }
            if stats.last_started <= Some(started) {
                (stats.last_started, stats.last_duration) = (Some(started), duration);
            }
        })?;
        Ok(checkpoint)
    }

    fn load_file(directory: &Path) -> Result<Self, Error> {
        let path = directory.join(FILE);
        let file = match fs::File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Self::default());
            }
            Err(source) => return Err(Error::Io { doing: "read", path, source }),
        };
        match wire::read(io::BufReader::with_capacity(1 << 16, file)) {
            Ok(checkpoint) => Ok(checkpoint),
            Err(wire::Unread::Io(source)) => Err(Error::Io { doing: "read", path, source }),
            Err(wire::Unread::Damaged(source)) => {
                let failed = |source| Error::Io { doing: "set aside", path: path.clone(), source };
                let aside = files::set_aside(&path).map_err(failed)?;
                Err(Error::Damaged { path, aside, source })
            }
        }
    }

    /// Whether a state has been saved in a data directory.
    #[doc(hidden)]
    pub fn exists(directory: &Path) -> bool {
        directory.join(FILE).exists()
    }

    /// Fails if the state in a data directory cannot be opened. That there is none is fine.
    pub fn ensure_readable(directory: &Path) -> Result<(), Error> {
        let path = directory.join(FILE);
        match fs::File::open(&path) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(Error::Io { doing: "read", path, source })
            }
            _ => Ok(()),
        }
    }
}

/// Adapts the saved state of a check to what another source knows of it. `is_complete` tells whether
/// the saved state includes the latest results.
fn adapt(stats: &mut Stats, known: Known, is_complete: bool) {
    let is_other = stats.verdict != known.verdict;
    if known.is_held && is_other && is_complete && stats.verdict != Verdict::Unknown {
        // Only the saved state tells what was observed.
        return;
    }
    let is_later = is_other && known.since > stats.changed;
    let tells_more = !is_complete || known.is_reported || is_later;
    if let Some((streak, last)) = known.streak {
        go_on(stats, streak, last);
    } else if Machine::restore(known.verdict, stats.streak, Maintenance::Off).is_wavering() {
        stats.streak = if tells_more {
            // The verdict was reached since.
            Streak::NONE
        } else {
            // Either another verdict was held back, and takes new results, or the last one that is
            // saved is not the last there was.
            stats.streak.interrupted()
        };
    }
    if tells_more && is_other {
        // The last result in this source is older than the verdict.
        (stats.last_outcome, stats.answer) = (None, Answer::None);
        stats.detail = known.output;
    } else if tells_more && known.output.is_some() && tells(stats.last_outcome, known.verdict) {
        stats.detail = known.output;
    }
    stats.verdict = known.verdict;
    stats.changed = match (is_other, tells_more) {
        (true, _) => known.since,
        // The end of maintenance is a change too, which the other source does not know.
        (false, true) => stats.changed.max(known.since),
        // Nor does it know that there was none during maintenance.
        (false, false) => stats.changed.or(known.since),
    };
}

/// Takes over the streak after a result whose probe started at `last`, unless that is known already.
fn go_on(stats: &mut Stats, streak: Streak, last: Timestamp) {
    let is_known = stats.last_conclusive.is_some_and(|known| {
        // What is known of the same result may include a gap since.
        last < known || (last == known && streak.signed() == stats.streak.signed())
    });
    if !is_known {
        stats.streak = streak;
        stats.last_started = stats.last_started.max(Some(last));
        stats.last_conclusive = Some(last);
    }
}

/// Whether a check with this last outcome, if any, has this verdict because of it.
const fn tells(outcome: Option<Outcome>, verdict: Verdict) -> bool {
    match outcome {
        None => true,
        Some(Outcome::Success) => matches!(verdict, Verdict::Passing),
        Some(Outcome::Warning(_)) => matches!(verdict, Verdict::Warning),
        Some(Outcome::Failure(_)) => matches!(verdict, Verdict::Critical),
        Some(Outcome::Inconclusive(_)) => false,
    }
}

/// The current state of these checks as lines of the state file.
pub(super) fn lines(checks: impl Iterator<Item = Arc<Check>>) -> Vec<u8> {
    let mut lines = Vec::new();
    wire::write_checks(&mut lines, checks).expect("writing to memory does not fail");
    lines
}

/// A line that identifies the time since the system was started; `None` if it is unknown. What was
/// written in that time is there, whether it was synced or not.
pub(super) fn boot() -> Option<String> {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()
}

/// Writes the state of these checks to a data directory, atomically and durably. Each check is read
/// just before it is written, so there is never a second copy of all of them in memory.
pub(super) fn save(
    checks: impl Iterator<Item = Arc<Check>>,
    maintenance: &Maintained,
    directory: &Path,
) -> Result<(), Error> {
    let path = directory.join(FILE);
    let beside = path.with_extension("json.new");
    files::replace_via(&path, &beside, |to| wire::write(to, checks, maintenance))
        .map_err(|(doing, source)| Error::Io { doing, path: beside, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reboot_does_not_change_since_when_a_check_is_in_maintenance() {
        let key = CheckKey { instance: "web-1".parse().unwrap(), check: "http".parse().unwrap() };
        let [began, judged] = [100, 200].map(|second| Some(Timestamp::from_seconds(second)));
        let published = Known {
            verdict: Verdict::Critical,
            since: judged,
            streak: None,
            output: None,
            is_reported: false,
            is_held: false,
        };
        for (is_out, known, since) in [
            (true, None, began),
            (true, Some(published.clone()), began),
            (false, None, None),
            (false, Some(published), judged),
        ] {
            let mut saved = Checkpoint { is_complete: false, ..Checkpoint::default() };
            saved.maintenance.set(&key.instance, is_out.then(|| "disk".into()));
            saved.checks.entry(key.stable_hash()).changed = began;
            saved.correct([(key.clone(), known)]);
            assert_eq!(saved.checks.entry(key.stable_hash()).changed, since, "{is_out}");
        }
    }
}
