//! Lets a workload wait with its verdict for what it needs.
//!
//! A database whose only pod is being replaced pages nobody, and so must not page through those that fail without it. The
//! hub knows who needs whom. It asks the tracker of the one whether it [excuses](Tracker::excuses) the other.

use rollcall_model::Millis;

use super::Tracker;
use crate::workload::{
    input::{Context, Controller},
    pod::{BACK_OFF, Pod},
    survey::Survey,
    timing::{LAG, MINUTE},
    verdict::Condition,
};

/// How long a chain of dependents may take to find that a workload is back.
const AFTERMATH: Millis = MINUTE;

/// A time in which no pod of a workload has served, and which was no outage because pods were starting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Interruption {
    since: Millis,
    /// When it was last seen to go on.
    seen: Millis,
}

impl Tracker {
    /// Like [`Self::judge`], but the condition does not become worse.
    pub fn withhold(
        last: Option<Self>,
        controller: &Controller,
        pods: &[&Pod],
        context: Context<'_>,
    ) -> Self {
        Self::next(last, controller, pods, context, true)
    }

    /// Whether its condition is worse than the `last`, and the lack of something that it needs could explain that.
    pub fn may_be_withheld(&self, last: Option<&Self>) -> bool {
        let before = last.map_or(Condition::Fine, |last| last.verdict.condition);
        self.verdict.condition > before && self.verdict.evidence.may_follow && !self.is_batch
    }

    /// When it went down, or would have if that had not been withheld. `None` if it has a problem of its own.
    pub fn failed_at(&self) -> Option<Millis> {
        let may_follow =
            self.verdict.condition == Condition::Down && self.verdict.evidence.may_follow;
        self.withheld_since.or(self.circumstances.failed_at().filter(|_| may_follow))
    }

    /// Whether its own past explains a failure at that time.
    pub fn has_explanation(&self, failed_at: Millis) -> bool {
        self.circumstances.explain(failed_at)
    }

    /// Whether its last interruption explains that the condition of a `dependent` has just become worse.
    pub fn excuses(&self, dependent: &Self, now: Millis) -> bool {
        let (Some(Interruption { since, seen }), Some(failed_at)) =
            (self.interruption, dependent.circumstances.failed_at())
        else {
            return false;
        };
        // kubelet doubles its wait with each crash, so the last one is about as long as all before it.
        let example = dependent.verdict.evidence.example.as_ref();
        let crashes = example.is_some_and(|example| example.log.is_some());
        let back_off = if crashes { (seen - since).min(BACK_OFF) } else { 0 };
        // A dependent may be found to fail a little before the interruption, and may need a second crash after it.
        (since - LAG..=seen + 2 * LAG).contains(&failed_at)
            && (now - seen).abs() < AFTERMATH + back_off
    }

    /// Whether pods of it have been out so recently that a dependent may still suffer from that.
    pub fn has_faltered(&self, now: Millis) -> bool {
        let lately = now - AFTERMATH - BACK_OFF;
        self.out.has_run_since(lately) || self.trouble.has_run_since(lately)
    }

    /// Keeps the last interruption, unless it has become an outage. `condition` is the one that nothing has withheld.
    pub(super) fn follow_interruption(
        &mut self,
        survey: &Survey<'_>,
        condition: Condition,
        is_exempt: bool,
    ) {
        let is_starting = survey.tally.serving == 0 && survey.tally.starting > 0;
        if condition == Condition::Down {
            self.interruption = None;
        } else if is_starting && !is_exempt && !survey.is_batch {
            let since = self.lost_at().unwrap_or(survey.now);
            self.interruption = Some(Interruption { since, seen: survey.now });
        }
    }
}
