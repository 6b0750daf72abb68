//! Metrics of incidents and of declared dependencies.

use prometheus::{IntCounter, IntGauge};

use super::{catalogue, registry::Registry};

#[derive(Debug, Clone)]
pub struct IncidentMetrics {
    pub open: IntGauge,
    pub opened: IntCounter,
    pub cycles: IntGauge,
    pub unknown: IntGauge,
}

impl IncidentMetrics {
    pub(super) fn register(r: &Registry) -> Self {
        let problems = r.gauges(&catalogue::DEPENDENCY_PROBLEMS);
        Self {
            open: r.gauge(&catalogue::INCIDENTS_OPEN),
            opened: r.counter(&catalogue::INCIDENTS),
            cycles: problems.with_label_values(&["cycle"]),
            unknown: problems.with_label_values(&["unknown"]),
        }
    }
}
