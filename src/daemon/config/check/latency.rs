//! Validates the bounds on a check's latency.

use std::time::Duration;

use rollcall_model::duration::Period;
use rollcall_probe::LatencyBounds;

use super::{Written, in_bounds, shown};
use crate::daemon::config::{diagnostic::Problem, read::Reader};

impl Written<'_> {
    pub(super) fn latency(
        &self,
        reader: &mut Reader<'_>,
        timeout: Duration,
    ) -> Option<LatencyBounds> {
        let warning = self.check.warning_latency.map(Period::get);
        let critical = self.check.critical_latency.map(Period::get);
        for (key, bound) in [("warning_latency", warning), ("critical_latency", critical)] {
            let Some(bound) = bound else { continue };
            let place = self.place(reader, key);
            in_bounds(reader, key, bound, place.clone())?;
            if bound >= timeout {
                let label = format!("probes end after {}", shown(timeout));
                let problem = Problem::warning(format!("`{key}` has no effect")).at(place, label);
                reader.report(problem.help("lower it, or raise `timeout`"));
            }
        }
        if let (Some(warning), Some(critical)) = (warning, critical)
            && warning >= critical
        {
            let label = format!("{} is not below {}", shown(warning), shown(critical));
            let problem = Problem::error("`warning_latency` must be below `critical_latency`");
            let place = self.place(reader, "warning_latency");
            reader.report(problem.at(place, label));
            return None;
        }
        Some(LatencyBounds { warning, critical })
    }
}
