//! Warns if settings remove time series that alerts need.

use super::{Node, Problem, Reader, setting::Setting};
use crate::runtime::metrics::{self, PerTarget};

/// Warns if `metrics.per_target` leaves out series that the rules in `alerts/` need.
pub(super) fn warn(reader: &mut Reader<'_>, root: &Node, metrics: &metrics::Config) {
    let (label, more) = match metrics.per_target {
        PerTarget::Full => return,
        PerTarget::State => ("only exports health and status changes", ""),
        PerTarget::Off => ("exports none of them", ", RollcallTargetDown, RollcallTargetFlapping"),
    };
    let problem = Problem::warning("without all per-target series, some alerts cannot fire")
        .help(format!("affected alerts: RollcallCertificateExpiry, RollcallProbesStalled{more}"))
        .help("use `full` unless that is too much for Prometheus, or do without these alerts");
    Setting { root, path: ["metrics", "per_target"], flag: false }.blame(reader, problem, label);
}
