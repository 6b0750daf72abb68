//! The output of a check, as consumers read it.

use rollcall_judge::{Machine, Maintenance};
use rollcall_model::Outcome;

use super::Check;
use crate::state::Stats;

impl Check {
    /// The output of the last result, if that is in favour of the verdict.
    pub fn current_output(&self, stats: &Stats) -> Option<String> {
        let machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
        let outcome = stats.last_outcome?;
        let agrees = machine.agrees(&self.definition.thresholds, outcome);
        agrees.then(|| self.output(stats)).flatten()
    }

    /// The output of the last result, as Consul formats it; `None` if there is no result.
    fn output(&self, stats: &Stats) -> Option<String> {
        match stats.last_outcome? {
            Outcome::Success => Some(self.target.success(stats.answer, stats.detail.as_deref())),
            Outcome::Warning(reason) | Outcome::Failure(reason) | Outcome::Inconclusive(reason) => {
                Some(stats.detail.as_deref().unwrap_or(reason.as_str()).to_owned())
            }
        }
    }
}
