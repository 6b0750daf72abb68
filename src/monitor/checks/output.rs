//! What a check says, in the words that consumers read.

use super::Check;
use crate::{
    judge::{Machine, Maintenance},
    model::Outcome,
    monitor::state::Facts,
};

impl Check {
    /// The output of the last result, if that is in favour of the verdict.
    pub fn said(&self, facts: &Facts) -> Option<String> {
        let machine = Machine::restore(facts.verdict, facts.streak, Maintenance::Off);
        let outcome = facts.last_outcome?;
        let agrees = machine.agrees(&self.definition.thresholds, outcome);
        agrees.then(|| self.output(facts)).flatten()
    }

    /// The output of the last result, as Consul formats it; `None` if there is no result.
    fn output(&self, facts: &Facts) -> Option<String> {
        match facts.last_outcome? {
            Outcome::Success => Some(self.target.success(facts.answer, facts.detail.as_deref())),
            Outcome::Warning(reason) | Outcome::Failure(reason) | Outcome::Inconclusive(reason) => {
                Some(facts.detail.as_deref().unwrap_or(reason.as_str()).to_owned())
            }
        }
    }
}
