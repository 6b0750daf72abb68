//! Runs recorded results through the judge, with the real thresholds or with others.

use std::{collections::HashMap, num::NonZeroU32, time::Duration};

use rollcall_judge::{Change, Machine, Maintenance, Streak, ThresholdError, Thresholds, Verdict};
use rollcall_model::{CheckKey, Outcome, Status, clock::Timestamp};

use super::{Entry, Input, Subject};

/// Thresholds that replace the real ones.
#[derive(Debug, Clone, Copy, Default)]
pub struct Overrides {
    pub passing: Option<NonZeroU32>,
    pub warning: Option<NonZeroU32>,
    pub critical: Option<NonZeroU32>,
}

/// The transitions of a replay.
#[derive(Debug, Default)]
pub struct Replay<'a> {
    pub transitions: Vec<Transition<'a>>,
    /// How long checks were critical, each until its last entry.
    pub critical_for: Duration,
}

/// A change of status in a replay.
#[derive(Debug)]
pub struct Transition<'a> {
    /// The entry that caused it.
    pub entry: &'a Entry,
    pub change: Change,
    /// The time since the first result of the row started; `None` if that is not in the recording.
    pub detection: Option<Duration>,
}

/// The replay of one check.
#[derive(Debug)]
struct Progress {
    /// The daemon's judge, to notice what happened to it between two entries.
    real: Machine,
    machine: Machine,
    row_started: Option<Timestamp>,
    last: Timestamp,
}

impl Overrides {
    /// Pushed results take effect at once, whatever is configured.
    fn apply(self, subject: &Subject) -> Result<Thresholds, ThresholdError> {
        let real = subject.thresholds;
        if !subject.protocol.is_probed() {
            return Ok(real);
        }
        let number = |n| NonZeroU32::new(n).unwrap_or(NonZeroU32::MIN);
        let critical = self.critical.unwrap_or(number(real.failures_before_critical()));
        let warns = real.failures_before_warning() < real.failures_before_critical();
        let warning = if warns { number(real.failures_before_warning()) } else { critical };
        let passing = self.passing.unwrap_or(number(real.success_before_passing()));
        let new =
            Thresholds::new(passing, self.warning.unwrap_or(warning.min(critical)), critical)?;
        Ok(if real == real.as_in_consul() { new.as_in_consul() } else { new })
    }
}

/// Replays entries. Each check starts from the state that it really had before its first one.
pub fn replay(entries: &[Entry], overrides: Overrides) -> Result<Replay<'_>, ThresholdError> {
    let mut checks: HashMap<&CheckKey, Progress> = HashMap::new();
    let mut replay = Replay::default();
    for entry in entries {
        let progress = checks.entry(&entry.subject.key).or_insert(Progress {
            real: entry.before,
            machine: entry.before,
            row_started: None,
            last: entry.ended(),
        });
        progress.catch_up(entry.before);
        if progress.machine.status() == Status::Critical {
            replay.critical_for += entry.ended().since(progress.last);
        }
        progress.last = entry.ended();
        replay.transitions.extend(progress.take(entry, &overrides.apply(&entry.subject)?));
    }
    Ok(replay)
}

impl Progress {
    /// Does to the replay's judge what was done to the real one, which is now as given.
    fn catch_up(&mut self, real: Machine) {
        let mut expected = std::mem::replace(&mut self.real, real);
        if expected == real {
            return;
        }
        let is_out = real.status() == Status::Maintenance;
        let maintenance = if is_out { Maintenance::On } else { Maintenance::Off };
        expected.maintain(maintenance);
        self.machine.maintain(maintenance);
        let goes_on = real.verdict() == expected.verdict();
        if expected == real {
            return;
        }
        if goes_on && real.streak() == expected.streak().interrupted() {
            // A restart has missed a probe.
            self.machine.interrupt();
            return;
        }
        self.row_started = None;
        self.machine = if goes_on && real.streak().is_empty() && real.verdict() != Verdict::Unknown
        {
            // The check has another target.
            Machine::restore(self.machine.verdict(), Streak::NONE, maintenance)
        } else {
            // It was registered anew, or results are missing.
            real
        };
    }

    fn take<'a>(&mut self, entry: &'a Entry, thresholds: &Thresholds) -> Option<Transition<'a>> {
        let outcome = match entry.input {
            Input::Result(outcome) => outcome,
            Input::Maintenance(maintenance) => {
                self.real.maintain(maintenance);
                let change = self.machine.maintain(maintenance)?;
                return Some(Transition { entry, change, detection: None });
            }
            Input::Reinstated => {
                self.real.reinstate();
                let change = self.machine.reinstate()?;
                return Some(Transition { entry, change, detection: None });
            }
        };
        let streak = self.machine.streak();
        let fails = matches!(outcome, Outcome::Failure(_));
        if streak.is_empty() || self.machine.awaits_results() || fails != (streak.failures() > 0) {
            self.row_started = Some(entry.started);
        }
        self.real.observe(&entry.subject.thresholds, outcome);
        let change = self.machine.observe(thresholds, outcome)?;
        // Between passing and warning, one answer in a long row decides.
        let is_at_once = streak.since_gap().successes() >= thresholds.success_before_passing();
        let started = if !fails && is_at_once { Some(entry.started) } else { self.row_started };
        let detection = started.map(|started| entry.ended().since(started));
        Some(Transition { entry, change, detection })
    }
}
