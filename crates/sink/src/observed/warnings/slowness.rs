//! The time in which most probes of a service take over half their timeout.
//!
//! Each survey looks at the last probe of every check, so the share weighs time, and probes do no work for it. A
//! balance rises while most are slow and falls while they are not, and the slowness lasts until that is used up. So a
//! few fast answers neither start the five minutes anew nor end a ticket.

use std::time::Duration;

use tokio::time::Instant;

use rollcall_model::{CheckKey, Outcome, Status, clock::Timestamp};
use rollcall_monitor::{checks::Check, state::Stats};

use super::{MIN_SLOW_PROBES, Stage};
use crate::observed::SURVEY_EVERY;

/// How long a service may be slow before that is told.
const MAX_SLOWNESS: Duration = Duration::from_secs(300);

/// The percentage of slow probes at which the balance stands still. It is above a half, so that a tie ends a slowness.
const MOST: u64 = 55;

/// The balance is at most what two minutes of fast probes use up.
const MAX_BALANCE: u64 = MOST * 120 / SURVEY_EVERY.as_secs();

/// The last probes of the checks of one service.
#[derive(Debug, Default)]
pub(super) struct Tally {
    of_programs: Answers,
    /// These count only if no program has answered, so that an open port does not outvote a slow health page.
    of_kernels: Answers,
    /// Whether a check fails or lacks a result.
    has_unanswered: bool,
    /// Whether a slow check has just begun to be watched.
    is_new: bool,
    /// The slow probe that has started last.
    latest: Option<SlowProbe>,
}

#[derive(Debug, Default)]
struct Answers {
    all: u64,
    slow: u64,
}

#[derive(Debug)]
pub(super) struct SlowProbe {
    pub(super) check: CheckKey,
    pub(super) took: Duration,
    pub(super) timeout: Duration,
    started: Option<Timestamp>,
}

/// A time in which more probes of a service have been slow than not.
#[derive(Debug, Clone, Copy)]
pub(super) struct Slowness {
    since: Instant,
    balance: u64,
    /// How many surveys have found a further slow probe, and when the last of these started.
    probes: u64,
    last_probe: Option<Timestamp>,
    stage: Stage,
}

impl Tally {
    pub(super) fn add(&mut self, check: &Check, stats: &Stats, is_new: bool) {
        let probe = &check.definition.probe;
        // These are not sent, take their whole timeout by design, or have a timeout that was chosen for kubelet.
        let is_left_out =
            probe.pushed().is_some() || probe.passes_in_silence() || probe.is_kubelets_own();
        if is_left_out || stats.status == Status::Maintenance {
            return;
        }
        let is_answered =
            matches!(stats.last_outcome, Some(Outcome::Success | Outcome::Warning(_)));
        if !is_answered || stats.stale {
            self.has_unanswered = true;
            return;
        }
        let answers =
            if probe.asks_only_kernel() { &mut self.of_kernels } else { &mut self.of_programs };
        answers.all += 1;
        let (took, timeout) = (stats.last_duration, check.definition.schedule.timeout);
        if took <= timeout / 2 {
            return;
        }
        answers.slow += 1;
        self.is_new |= is_new;
        let started = stats.last_started;
        if self.latest.as_ref().is_none_or(|latest| latest.started < started) {
            self.latest = Some(SlowProbe { check: check.key(), took, timeout, started });
        }
    }

    /// `None` if no probe was answered.
    fn slow_percent(&self) -> Option<u64> {
        let percent = |answers: &Answers| (100 * answers.slow).checked_div(answers.all);
        percent(&self.of_programs).or_else(|| percent(&self.of_kernels))
    }

    pub(super) fn into_example(self) -> Option<SlowProbe> {
        self.latest
    }
}

impl Slowness {
    /// The slowness of a service after this survey; `None` if it has none.
    pub(super) fn next(before: Option<Self>, tally: &Tally) -> Option<Self> {
        let Some(percent) = tally.slow_percent() else {
            // An outage is no evidence of speed.
            let lasting =
                before.filter(|it| tally.has_unanswered && it.stage > Stage::Suspected)?;
            return Some(Self { stage: Stage::Unsettled, ..lasting });
        };
        let balance = before.map_or(0, |slowness| slowness.balance) + percent;
        let balance = balance.saturating_sub(MOST).min(MAX_BALANCE);
        if balance == 0 {
            return None;
        }
        let mut slowness = Self { balance, ..before.unwrap_or_else(|| Self::begin(tally)) };
        if let Some(latest) = tally.latest.as_ref().filter(|it| it.started > slowness.last_probe) {
            (slowness.probes, slowness.last_probe) = (slowness.probes + 1, latest.started);
        }
        let is_long =
            slowness.since.elapsed() >= MAX_SLOWNESS && slowness.probes >= MIN_SLOW_PROBES;
        slowness.stage = if is_long && percent > MOST {
            Stage::Due
        } else {
            slowness.stage.min(Stage::Unsettled)
        };
        Some(slowness)
    }

    pub(super) const fn stage(&self) -> Stage {
        self.stage
    }

    fn begin(tally: &Tally) -> Self {
        let stage = if tally.is_new { Stage::Unsettled } else { Stage::Suspected };
        Self { since: Instant::now(), balance: 0, probes: 0, last_probe: None, stage }
    }
}
