//! A certificate that will expire deserves an alert, but its instance works. So the default warning of
//! a `certificate` check is observed, and published as passing. The row records that, for a restart and
//! for other daemons that read it.

use rollcall_judge::Verdict;
use rollcall_model::{Outcome, Reason};
use rollcall_monitor::{checks::Check, state::Stats};
use rollcall_store::row::Health;

/// Whether a check's verdict is a warning that consumers are not told of. `published` is what they see
/// now.
pub(super) fn is_withheld(check: &Check, stats: &Stats, published: Health) -> bool {
    let definition = &check.definition;
    if stats.verdict != Verdict::Warning || !definition.probe.withholds_forecasts() {
        return false;
    }
    if let Some(Outcome::Warning(reason)) = stats.last_outcome {
        return reason == Reason::TlsExpired;
    }
    // The warning is that of an earlier result, unless failures have caused it.
    let thresholds = &definition.thresholds;
    let warning = thresholds.failures_before_warning()..thresholds.failures_before_critical();
    published == Health::Passing && !warning.contains(&stats.streak.failures())
}
