//! Predicts how many more results of one kind would change a verdict. Pure.

use rollcall_model::closed_set;

use super::{Counting, Machine, Thresholds, Verdict};

closed_set! {
    /// The kind of result that changes a verdict when enough of them occur in a row.
    Turn {
        /// The target is not healthy.
        Failure = "failure",
        /// The target is healthy.
        Success = "success",
    }
}

/// A verdict that further results can lead to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Step {
    /// The required kind of result. Between successes there may be warnings, which count as
    /// successes.
    pub turn: Turn,
    /// How many more of these results are needed; at least one.
    pub more: u32,
    /// The resulting verdict.
    pub to: Verdict,
}

impl Machine {
    /// The verdicts that a row of failures or a row of successes leads to from here, in order. The
    /// current verdict is not included.
    pub fn ahead(&self, thresholds: &Thresholds) -> Vec<Step> {
        let (turn_bad, turn_well) = (Turn::Failure, Turn::Success);
        if self.decides_at_once(thresholds) {
            let at_once = |turn, to| Step { turn, more: 1, to };
            return vec![
                at_once(turn_bad, Verdict::Critical),
                at_once(turn_well, Verdict::Passing),
            ];
        }
        let counted = self.streak.since_gap();
        let (failures, successes) = (counted.failures(), counted.successes());
        // If the threshold has been lowered in the meantime, the next result reaches it.
        let more = |needed: u32, counted: u32| needed.saturating_sub(counted).max(1);
        let critical = more(thresholds.failures_before_critical(), failures);
        let warning = more(thresholds.failures_before_warning(), failures);
        let well = more(thresholds.success_before_passing(), successes);
        let can_warn = match self.verdict {
            Verdict::Unknown | Verdict::Passing => warning < critical,
            Verdict::Warning => false,
            Verdict::Critical => warning < critical && self.can_be_lifted(thresholds),
        };
        [
            (can_warn, Step { turn: turn_bad, more: warning, to: Verdict::Warning }),
            (
                self.verdict != Verdict::Critical || can_warn,
                Step { turn: turn_bad, more: critical, to: Verdict::Critical },
            ),
            (
                self.verdict != Verdict::Passing,
                Step { turn: turn_well, more: well, to: Verdict::Passing },
            ),
        ]
        .into_iter()
        .filter_map(|(is_ahead, step)| is_ahead.then_some(step))
        .collect()
    }

    /// Whether further failures in this row may turn critical into warning.
    fn can_be_lifted(&self, thresholds: &Thresholds) -> bool {
        thresholds.counting == Counting::Consul
            && self.streak.failures() < thresholds.failures_before_warning()
            && self.streak.failures() == self.streak.since_gap().failures()
    }
}
