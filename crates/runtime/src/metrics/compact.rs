//! What `metrics.compact` takes out of a scrape.
//!
//! It must keep what the shipped rules and the first screen of each dashboard read, which
//! `tests/kubernetes/series.py` checks. A family that is not named here is written whole.

use super::{
    catalogue::{self, Family},
    histogram::{Exemplar, Histogram},
    text::Value,
};

const LEFT_OUT: &[&Family] = &[
    &catalogue::ANCHORS,
    &catalogue::BLOCKING_QUERIES_REFUSED,
    &catalogue::CANARY_DURATION,
    &catalogue::CANARY_FAILURES,
    &catalogue::CONNECTIONS_REFUSED,
    &catalogue::DEPENDENCY_PROBLEMS,
    &catalogue::DETECTION,
    &catalogue::DISCOVERY_REFRESHES,
    &catalogue::DNS_DURATION,
    &catalogue::DNS_REQUESTS,
    &catalogue::EVENTS,
    &catalogue::EXTRA_PROBES,
    &catalogue::GRPC_DURATION,
    &catalogue::GRPC_REQUESTS,
    &catalogue::HEARTBEATS,
    &catalogue::HEARTBEATS_MISSED,
    &catalogue::HTTP_DURATION,
    &catalogue::HTTP_REQUESTS,
    &catalogue::INCIDENTS,
    &catalogue::PROBE_FAILURES_VOID,
    &catalogue::PROBE_GRPC_RESPONSES,
    &catalogue::PROBE_PHASES,
    &catalogue::PUBLISHED_HELD,
    &catalogue::REGISTRATIONS,
    &catalogue::REGISTRY_CHANGES,
    &catalogue::REGISTRY_COMMIT_DURATION,
    &catalogue::REGISTRY_INDEX,
    &catalogue::REGISTRY_LOG_BYTES,
    &catalogue::REGISTRY_ROWS,
    &catalogue::REGISTRY_SNAPSHOTS,
    &catalogue::REQUESTS_REFUSED,
    &catalogue::SERIES,
    &catalogue::SESSIONS_EXPIRED,
    &catalogue::STATE_SAVES,
    &catalogue::TRIPWIRES,
    &catalogue::TRIPWIRE_CUTS,
];

const REDUCED: &[(&Family, Shape)] = &[
    (&catalogue::PROBE_FAILURES_BY_REASON, Shape::NonZero),
    (&catalogue::PROBE_INCONCLUSIVE, Shape::NonZero),
    (&catalogue::SELF_SYMPTOMS, Shape::NonZero),
    (&catalogue::SERIES_DROPPED, Shape::NonZero),
    (&catalogue::TARGET_CONSECUTIVE_FAILURES, Shape::NonZero),
    // One series stays, so that sums are 0 rather than absent.
    (&catalogue::KUBERNETES_PODS, Shape::NonZeroOr("state=\"probed\"")),
    (&catalogue::PROBES_IN_FLIGHT, Shape::NonZeroOr("protocol=\"http\"")),
    (&catalogue::TARGETS, Shape::NonZeroOr("state=\"passing\"")),
    // RollcallCheckUnknown tells a throttled target from a slow one by this.
    (&catalogue::PROBE_HTTP_RESPONSES, Shape::Only("code=\"429\"")),
    // A quantile never exceeds the highest bound, so RollcallProbeLatencyHigh needs that one.
    (&catalogue::PROBE_DURATION, Shape::Buckets(&[0.025, 0.25, 2.5, 30.0])),
    // The limit of RollcallSchedulerLagging is 0.5.
    (&catalogue::SCHEDULER_LAG, Shape::Buckets(&[0.005, 0.02, 0.1, 0.5, 1.0, 5.0])),
];

/// How much of a family is written.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Shape {
    #[default]
    Whole,
    LeftOut,
    /// The series that are not 0.
    NonZero,
    /// Those, and the series with this label.
    NonZeroOr(&'static str),
    /// The series with this label.
    Only(&'static str),
    /// The buckets with these bounds, and the last.
    Buckets(&'static [f64]),
}

impl Shape {
    /// The shape of the family with this name in a compact scrape.
    pub(super) fn of(name: &str) -> Self {
        if LEFT_OUT.iter().any(|family| family.name == name) {
            return Self::LeftOut;
        }
        let reduced = REDUCED.iter().find(|(family, _)| family.name == name);
        reduced.map_or(Self::Whole, |(_, shape)| *shape)
    }

    /// Whether a sample is left out. The label that a shape names must be an item of its own.
    pub(super) fn hides(self, labels: &[&str], value: Value) -> bool {
        match self {
            Self::Whole | Self::Buckets(_) => false,
            Self::LeftOut => true,
            Self::NonZero => value.to_f64() == 0.0,
            Self::NonZeroOr(label) => value.to_f64() == 0.0 && !labels.contains(&label),
            Self::Only(label) => !labels.contains(&label),
        }
    }
}

/// The buckets of a histogram, each merged into the next one that is kept.
#[derive(Debug, Default)]
pub(super) struct Merged {
    pub(super) bounds: Vec<f64>,
    pub(super) counts: Vec<u64>,
    pub(super) exemplars: Vec<Option<Exemplar>>,
}

impl Merged {
    pub(super) fn new(histogram: &Histogram<'_>, kept: &[f64]) -> Self {
        let mut merged = Self::default();
        let mut sum: u64 = 0;
        let mut latest: Option<Exemplar> = None;
        for (index, count) in histogram.counts.iter().enumerate() {
            sum += count;
            let exemplar = histogram.exemplars.get(index).copied().flatten();
            latest = latest.into_iter().chain(exemplar).max_by_key(|it| it.at.millis());
            let bound = histogram.bounds.get(index).copied();
            if bound.is_none_or(|bound| kept.contains(&bound)) {
                merged.bounds.extend(bound);
                merged.counts.push(std::mem::take(&mut sum));
                merged.exemplars.push(latest.take());
            }
        }
        merged
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rollcall_model::clock::Timestamp;

    use super::*;

    #[test]
    fn merged_buckets_add_up_and_have_their_latest_exemplar() {
        let traced = |millis| {
            Some(Exemplar { trace_id: 1, took: Duration::ZERO, at: Timestamp::from_millis(millis) })
        };
        let histogram = Histogram {
            bounds: &[1.0, 2.0, 3.0, 4.0],
            counts: &[1, 2, 4, 8, 16],
            sum: Value::Count(0),
            exemplars: &[traced(9), traced(5), None, traced(7)],
            native: None,
        };
        let merged = Merged::new(&histogram, &[2.0, 3.0]);
        assert_eq!(format!("{:?}", merged.bounds), "[2.0, 3.0]");
        assert_eq!(merged.counts, [3, 4, 24]);
        assert_eq!(merged.exemplars, [traced(9), None, traced(7)]);
    }
}
