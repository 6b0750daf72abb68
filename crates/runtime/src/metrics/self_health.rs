//! Metrics about the daemon's self-health.

use std::time::Duration;

use prometheus::{Histogram, IntCounter, IntGauge};

use rollcall_judge::self_health::{Reachability, Report, Symptom};

use rollcall_model::closed_set;

use super::{catalogue, registry::Registry, set_count};

const CANARY_BUCKETS: [f64; 8] = [0.000_1, 0.000_5, 0.001, 0.005, 0.01, 0.05, 0.1, 0.5];

closed_set! {
    /// Why a failure is not counted.
    pub Void {
        /// The daemon was not running for a part of the probe.
        Stalled = "stalled",
        /// The daemon does not trust itself.
        Abstaining = "abstaining",
    }
}

impl Void {
    /// An explanation for humans, to be put before the probe's output.
    pub const fn remark(self) -> &'static str {
        match self {
            Self::Stalled => "not counted because rollcall was stalled",
            Self::Abstaining => "not counted because rollcall is unhealthy or cut off",
        }
    }
}

/// The metrics about the daemon's self-health.
#[derive(Debug, Clone)]
pub struct SelfHealthMetrics {
    score: IntGauge,
    abstaining: IntGauge,
    symptoms: [IntGauge; Symptom::COUNT],
    anchors: [IntGauge; Reachability::COUNT],
    canary: Histogram,
    canary_failures: IntCounter,
    voids: [IntCounter; Void::COUNT],
}

impl SelfHealthMetrics {
    pub(super) fn register(r: &Registry) -> Self {
        let symptoms = r.gauges(&catalogue::SELF_SYMPTOMS);
        let anchors = r.gauges(&catalogue::ANCHORS);
        let voids = r.counters(&catalogue::PROBE_FAILURES_VOID);
        Self {
            score: r.gauge(&catalogue::LOCAL_HEALTH_SCORE),
            abstaining: r.gauge(&catalogue::ABSTAINING),
            symptoms: std::array::from_fn(|index| {
                symptoms.with_label_values(&[Symptom::ALL[index].as_str()])
            }),
            anchors: std::array::from_fn(|index| {
                anchors.with_label_values(&[Reachability::ALL[index].as_str()])
            }),
            canary: r.histogram(&catalogue::CANARY_DURATION, &CANARY_BUCKETS),
            canary_failures: r.counter(&catalogue::CANARY_FAILURES),
            voids: std::array::from_fn(|at| Void::ALL[at])
                .map(|void| voids.with_label_values(&[void.as_str()])),
        }
    }

    /// Counts a failure that was declared void.
    pub fn void(&self, void: Void) {
        self.voids[void as usize].inc();
    }

    /// The number of failures declared void so far for this reason.
    pub fn voided(&self, void: Void) -> u64 {
        self.voids[void as usize].get()
    }

    /// Records a probe of the canary.
    pub fn canary(&self, sight: Reachability, took: Duration) {
        match sight {
            Reachability::Answers => self.canary.observe(took.as_secs_f64()),
            Reachability::Fails => self.canary_failures.inc(),
            Reachability::Unknown => {}
        }
    }

    /// Exports the latest review of the daemon's own health.
    pub fn show(&self, report: &Report) {
        self.score.set(i64::from(report.score));
        self.abstaining.set(i64::from(report.abstaining.is_some()));
        for symptom in Symptom::ALL {
            self.symptoms[symptom.index()].set(i64::from(report.symptoms.has(*symptom)));
        }
        for sight in Reachability::ALL {
            let count = report.anchors.iter().filter(|seen| seen.sight == *sight).count();
            set_count(&self.anchors[sight.index()], count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voids_are_indexed_by_their_position() {
        for (index, void) in Void::ALL.iter().enumerate() {
            assert_eq!(*void as usize, index);
        }
    }
}
