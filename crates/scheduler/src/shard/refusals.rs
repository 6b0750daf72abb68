//! Applies the test for a rate limit (`rate_limit`) to the results of a prober thread.

use rollcall_model::{Observation, Outcome, Status};
use rollcall_monitor::checks::Check;
use rollcall_probe::Prober;

use super::{Shard, extra::SOON};
use crate::{
    plan::{self, Micros},
    rate_limit::{self, Finding, LimitTest},
};

impl<P: Prober> Shard<P> {
    /// Makes a result inconclusive if our extra probes may have caused it. Returns when to probe again to
    /// find that out.
    #[inline(never)]
    pub(super) fn test_for_limit(
        &mut self,
        index: u32,
        started: Micros,
        result: &mut Observation,
    ) -> Option<Micros> {
        let running = self.limit_tests.remove(&index);
        if running.is_none() && result.outcome == Outcome::Success {
            return None;
        }
        let row = self.rows.get(index);
        let check = row.check.as_ref().filter(|_| row.machine.status() != Status::Critical)?;
        let mut test = running.or_else(|| self.after_first_probe(check)).unwrap_or_default();
        let finding = test.weigh(started, result, &check.definition.schedule);
        if !test.is_idle(started) {
            self.limit_tests.insert(index, test);
        }
        let again = match finding {
            Finding::Counts => return None,
            Finding::Cleared { refusals } => {
                check.add_withheld_failures(refusals);
                return None;
            }
            Finding::Rested(until) => {
                if row.due < until {
                    self.rows.wake(index).pacing.leave_out_next();
                }
                return None;
            }
            Finding::Passed(again) => again,
            Finding::Refused(again) => {
                rate_limit::excuse(result);
                again
            }
            Finding::Limited(again) => {
                rate_limit::excuse(result);
                check.end_follow_ups();
                again
            }
        };
        // A target that asks for a pause gets the one that it has asked for.
        result.ask_again.is_none().then_some(again)
    }

    /// The test for a check that has passed its only probe so far. With a long interval, that was an extra
    /// probe, and the first run may follow it closely. It is made only now, since all checks would need one
    /// after a start.
    fn after_first_probe(&self, check: &Check) -> Option<LimitTest> {
        let (stats, schedule) = (check.slot.read_numbers(), &check.definition.schedule);
        let is_only = stats.probes == 1 && stats.last_outcome == Some(Outcome::Success);
        let first = stats.last_started.filter(|_| is_only && plan::interval(schedule) > SOON)?;
        Some(LimitTest::after(self.planned(first), schedule))
    }
}
