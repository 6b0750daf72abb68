//! The time that one check spends in `warning`.

use std::time::Duration;

use tokio::time::Instant;

use rollcall_model::{Outcome, Reason, Status, clock};
use rollcall_monitor::{checks::Check, state::Stats};
use rollcall_probe::Passive;

use super::{MIN_SLOW_PROBES, Stage};
use crate::observed::{SURVEY_EVERY, is_throttled, notices::Silence};

/// How long a check may stay in `warning` before that is told.
const MAX_WARNING: Duration = Duration::from_secs(60);

/// The same if its target answers nothing but 429.
const MAX_THROTTLED: Duration = Duration::from_secs(300);

/// How long a check must pass to end a spell that may have been told.
const END_WAIT: Duration = Duration::from_secs(60);

/// Why a check warns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ground {
    /// A probe has taken longer than `warning_latency`.
    Latency,
    Throttled,
    /// The target, a plugin or a heartbeat says so.
    Answer,
}

/// A stay in `warning`. Once it may have been told, it also outlasts failures, a lack of results and a few successes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spell {
    ground: Ground,
    since: Instant,
    /// The number of results before it.
    results_before: u64,
    /// The number of changes of status up to its beginning. A check may pass and warn again between two surveys.
    changes: u32,
    stage: Stage,
    /// Whether it has been due.
    has_lasted: bool,
    /// When the check was last seen not to pass.
    troubled: Instant,
}

impl Ground {
    /// `None` unless the last probe has warned, and that is not told otherwise.
    pub(super) fn of(check: &Check, stats: &Stats) -> Option<Self> {
        // An alias only repeats other checks.
        let is_alias = matches!(check.definition.probe.pushed(), Some(Passive::Alias(_)));
        let Some(Outcome::Warning(reason)) = stats.last_outcome else { return None };
        // The forecast of an expiry has a notice of its own.
        if stats.status != Status::Warning
            || stats.stale
            || is_alias
            || reason == Reason::TlsExpired
        {
            None
        } else if is_throttled(check, stats) {
            Some(Self::Throttled)
        } else if reason == Reason::TimeoutResponse {
            Some(Self::Latency)
        } else {
            Some(Self::Answer)
        }
    }
}

impl Spell {
    /// The spell of a check in this survey. If the check `is_new`, one that begins may have been told by an earlier
    /// daemon.
    pub(super) fn next(
        before: Option<Self>,
        check: &Check,
        stats: &Stats,
        is_new: bool,
    ) -> Option<Self> {
        let Some(ground) = Ground::of(check, stats) else { return before?.without_warning(stats) };
        let is_throttled = ground == Ground::Throttled;
        let before = before.filter(|spell| (spell.ground == Ground::Throttled) == is_throttled);
        let mut spell = match before {
            Some(spell) if spell.changes == stats.changes => spell,
            Some(spell) if spell.has_lasted && !is_throttled => spell,
            Some(spell) => Self::begin(ground, stats, spell.stage > Stage::Suspected),
            None => Self::begin(ground, stats, is_new),
        };
        (spell.ground, spell.troubled) = (ground, Instant::now());
        if spell.has_lasted || spell.is_long(stats) {
            (spell.has_lasted, spell.stage) = (true, Stage::Due);
        }
        Some(spell)
    }

    pub(super) const fn stage(&self) -> Stage {
        self.stage
    }

    /// Present if the target answers only 429.
    pub(super) fn throttling(&self) -> Option<Silence> {
        let silence = if self.has_lasted { Silence::Overdue } else { Silence::Tolerated };
        (self.ground == Ground::Throttled).then_some(silence)
    }

    fn begin(ground: Ground, stats: &Stats, may_be_told: bool) -> Self {
        let now = Instant::now();
        // It has begun at some time since the last survey.
        let age =
            stats.changed.map_or(Duration::ZERO, |at| clock::now().since(at).min(SURVEY_EVERY));
        Self {
            ground,
            since: now.checked_sub(age).unwrap_or(now),
            results_before: results(stats).saturating_sub(1),
            changes: stats.changes,
            stage: if may_be_told { Stage::Unsettled } else { Stage::Suspected },
            has_lasted: false,
            troubled: now,
        }
    }

    fn is_long(&self, stats: &Stats) -> bool {
        let (limit, min_results) = match self.ground {
            Ground::Latency => (MAX_WARNING, MIN_SLOW_PROBES),
            Ground::Throttled => (MAX_THROTTLED, 1),
            Ground::Answer => (MAX_WARNING, 1),
        };
        self.since.elapsed() >= limit
            && results(stats).saturating_sub(self.results_before) >= min_results
    }

    /// The spell after a survey in which its check has no present warning; `None` if it is over.
    fn without_warning(mut self, stats: &Stats) -> Option<Self> {
        if self.ground == Ground::Throttled || stats.status == Status::Maintenance {
            return None;
        }
        if self.stage == Stage::Suspected {
            // A failure below the threshold does not end the stay in `warning`.
            return (self.changes == stats.changes).then_some(self);
        }
        let is_forecast = stats.last_outcome == Some(Outcome::Warning(Reason::TlsExpired));
        let is_well = !stats.stale && (stats.status == Status::Passing || is_forecast);
        if !is_well {
            self.troubled = Instant::now();
        }
        self.stage = Stage::Unsettled;
        (self.troubled.elapsed() < END_WAIT).then_some(self)
    }
}

const fn results(stats: &Stats) -> u64 {
    stats.probes - stats.inconclusive
}
