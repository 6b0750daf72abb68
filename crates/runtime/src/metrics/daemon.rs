//! Metrics about the daemon itself, based on the `prometheus` crate.
//!
//! There is no global recorder: the daemon creates one [`Daemon`] at startup and passes it to the
//! components that need it. Known label values are initialised to zero, so that rates are correct
//! from the start.

use std::time::Duration;

use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec,
};

use rollcall_model::{
    Extra, Status,
    clock::{self, Timestamp},
    closed_set,
};
use rollcall_probe::ProbeType;

use super::{
    catalogue, incidents::IncidentMetrics, new_series::SeenSeries, process, registry::Registry,
    self_health::SelfHealthMetrics, text::Writer,
};

/// Fine-grained around the usual ticks, to show delays beyond those that the tick itself causes.
const LAG_BUCKETS: [f64; 18] = [
    0.001, 0.002, 0.003, 0.004, 0.005, 0.006, 0.007, 0.008, 0.01, 0.0125, 0.015, 0.02, 0.03, 0.05,
    0.1, 0.5, 1.0, 5.0,
];
/// The stages of detecting a failure.
const OBSERVED: &str = "observed";
const PUBLISHED: &str = "published";

const DETECTION_BUCKETS: [f64; 14] =
    [0.1, 0.25, 0.5, 1.0, 2.0, 5.0, 10.0, 12.0, 15.0, 20.0, 30.0, 60.0, 120.0, 300.0];
const DNS_BUCKETS: [f64; 8] = [0.000_01, 0.000_05, 0.000_1, 0.000_5, 0.001, 0.005, 0.05, 0.5];
const HTTP_BUCKETS: [f64; 8] = [0.001, 0.005, 0.025, 0.1, 0.5, 1.0, 5.0, 30.0];

closed_set! {
    /// Why a run was skipped.
    pub Skip {
        /// The previous run has not finished.
        Overrun = "overrun",
        /// Too many probes are in flight.
        Saturated = "saturated",
        /// Too many probes are in flight to the same host.
        Destination = "destination",
        /// The run was already too late when its turn came.
        Late = "late",
        /// The daemon is shutting down.
        Shutdown = "shutdown",
    }
}

/// The daemon's own metrics. Clones share the same values.
#[derive(Debug, Clone)]
pub struct Daemon {
    pub(super) registry: Registry,
    started: Timestamp,
    /// How late probes started, in seconds.
    pub lag: Histogram,
    skipped: [IntCounter; Skip::COUNT],
    extra: [IntCounter; Extra::COUNT],
    #[doc(hidden)]
    pub detection: HistogramVec,
    /// Idle connections held as tripwires.
    pub tripwires: IntGauge,
    tripwire_cuts: IntCounterVec,
    in_flight: [IntGauge; ProbeType::COUNT],
    transitions: IntCounterVec,
    /// Checks waiting for their next run.
    pub queue_length: IntGauge,
    /// The limit on probes in flight.
    pub in_flight_limit: IntGauge,
    /// Probes that panicked.
    pub panics: IntCounter,
    /// Reads of instance sources, by source and result.
    pub discovery_refreshes: IntCounterVec,
    /// When a source was last read successfully, by source, in seconds since the Unix epoch.
    pub discovery_last_success: GaugeVec,
    /// Registrations, deregistrations, expiries and restorations of instances.
    pub registrations: IntCounterVec,
    /// Instances that are due for deregistration but held back.
    pub deregistrations_held: IntGauge,
    /// Checks whose published status is held back, by what holds it.
    pub published_held: IntGaugeVec,
    /// 1 while the guard holds back any status, otherwise 0.
    pub guard_active: IntGauge,
    /// Failures held back by the guard, by limit.
    pub guard_holds: IntCounterVec,
    /// Checks that are flapping.
    pub checks_flapping: IntGauge,
    /// Checks whose last result is stale.
    pub checks_stale: IntGauge,
    /// Registrations with the id of another owner's instance, whether accepted or rejected.
    pub registration_conflicts: IntCounter,
    /// Sessions ended because they were not renewed.
    pub sessions_expired: IntCounter,
    /// Heartbeats received for TTL checks.
    pub heartbeats: IntCounter,
    /// TTL checks that expired without a heartbeat.
    pub heartbeats_missed: IntCounter,
    /// Blocking queries that are currently waiting.
    pub blocking_queries: IntGauge,
    /// The limit on blocking queries.
    pub blocking_queries_limit: IntGauge,
    /// Blocking queries that were rejected, by limit.
    pub blocking_queries_refused: IntCounterVec,
    /// Connections closed at once because their client had too many.
    pub connections_refused: IntCounter,
    /// Requests beyond a limit of their client, by kind and limit.
    #[doc(hidden)]
    pub requests_refused: IntCounterVec,
    #[doc(hidden)]
    pub blind_spots: IntGaugeVec,
    /// 1 if the last reload of the configuration succeeded, otherwise 0.
    pub reload_successful: IntGauge,
    /// When the configuration was last reloaded successfully, in seconds since the Unix epoch.
    pub reload_time: Gauge,
    /// Attempts to save the state, by result.
    pub state_saves: IntCounterVec,
    /// Requests by route, method and code.
    pub http_requests: IntCounterVec,
    /// Time until the response headers are sent, by route, in seconds.
    pub http_duration: HistogramVec,
    #[doc(hidden)]
    pub grpc_requests: IntCounterVec,
    #[doc(hidden)]
    pub grpc_duration: HistogramVec,
    dns_requests: IntCounterVec,
    dns_duration: HistogramVec,
    /// Metrics about the daemon's self-health.
    pub doubt: SelfHealthMetrics,
    /// Series that were dropped, by family.
    pub series_dropped: IntCounterVec,
    #[doc(hidden)]
    pub incidents: IncidentMetrics,
    #[doc(hidden)]
    pub seen_series: SeenSeries,
}

impl Daemon {
    /// Creates all families with a value of zero.
    ///
    /// # Panics
    /// If the catalogue contains a duplicate or invalid name, which its tests rule out.
    #[expect(clippy::new_without_default, reason = "this is a registration, not a neutral value")]
    pub fn new() -> Self {
        let registry = Registry::default();
        let r = &registry;
        let skipped = r.counters(&catalogue::SCHEDULER_SKIPPED);
        let extra = r.counters(&catalogue::EXTRA_PROBES);
        let flying = r.gauges(&catalogue::PROBES_IN_FLIGHT);
        let in_flight = std::array::from_fn(|index| {
            flying.with_label_values(&[ProbeType::ALL[index].as_str()])
        });
        // The array needs a gauge for every protocol, but those without probes export none.
        for pushed in ProbeType::ALL.iter().filter(|protocol| !protocol.is_probed()) {
            flying.remove_label_values(&[pushed.as_str()]).expect("every protocol has a series");
        }
        let limit = r.gauges(&catalogue::PROBES_IN_FLIGHT_LIMIT);
        r.gauges(&catalogue::BUILD_INFO).with_label_values(&crate::build::LABELS).set(1);
        let made = Self {
            lag: r.histogram(&catalogue::SCHEDULER_LAG, &LAG_BUCKETS),
            skipped: std::array::from_fn(|at| Skip::ALL[at])
                .map(|skip| skipped.with_label_values(&[skip.as_str()])),
            extra: std::array::from_fn(|i| extra.with_label_values(&[Extra::ALL[i].as_str()])),
            detection: r.histograms(&catalogue::DETECTION, &DETECTION_BUCKETS),
            tripwires: r.gauge(&catalogue::TRIPWIRES),
            tripwire_cuts: r.counters(&catalogue::TRIPWIRE_CUTS),
            in_flight,
            transitions: r.counters(&catalogue::EVENTS),
            queue_length: r.gauge(&catalogue::SCHEDULER_QUEUE),
            in_flight_limit: limit.with_label_values(&["any"]),
            panics: r.counter(&catalogue::PROBE_PANICS),
            deregistrations_held: r.gauge(&catalogue::DEREGISTRATIONS_HELD),
            published_held: r.gauges(&catalogue::PUBLISHED_HELD),
            guard_active: r.gauge(&catalogue::GUARD_ACTIVE),
            guard_holds: r.counters(&catalogue::GUARD_HOLDS),
            checks_flapping: r.gauge(&catalogue::CHECKS_FLAPPING),
            checks_stale: r.gauge(&catalogue::CHECKS_STALE),
            registration_conflicts: r.counter(&catalogue::REGISTRATION_CONFLICTS),
            sessions_expired: r.counter(&catalogue::SESSIONS_EXPIRED),
            heartbeats: r.counter(&catalogue::HEARTBEATS),
            heartbeats_missed: r.counter(&catalogue::HEARTBEATS_MISSED),
            blocking_queries: r.gauge(&catalogue::BLOCKING_QUERIES),
            blocking_queries_limit: r.gauge(&catalogue::BLOCKING_QUERIES_LIMIT),
            blocking_queries_refused: r.counters(&catalogue::BLOCKING_QUERIES_REFUSED),
            connections_refused: r.counter(&catalogue::CONNECTIONS_REFUSED),
            requests_refused: r.counters(&catalogue::REQUESTS_REFUSED),
            discovery_refreshes: r.counters(&catalogue::DISCOVERY_REFRESHES),
            discovery_last_success: r.float_gauges(&catalogue::DISCOVERY_LAST_SUCCESS),
            registrations: r.counters(&catalogue::REGISTRATIONS),
            blind_spots: r.gauges(&catalogue::BLIND_SPOT),
            reload_successful: r.gauge(&catalogue::CONFIG_RELOAD_SUCCESSFUL),
            reload_time: r.float_gauge(&catalogue::CONFIG_RELOAD_TIME),
            state_saves: r.counters(&catalogue::STATE_SAVES),
            http_requests: r.counters(&catalogue::HTTP_REQUESTS),
            http_duration: r.histograms(&catalogue::HTTP_DURATION, &HTTP_BUCKETS),
            grpc_requests: r.counters(&catalogue::GRPC_REQUESTS),
            grpc_duration: r.histograms(&catalogue::GRPC_DURATION, &HTTP_BUCKETS),
            dns_requests: r.counters(&catalogue::DNS_REQUESTS),
            dns_duration: r.histograms(&catalogue::DNS_DURATION, &DNS_BUCKETS),
            doubt: SelfHealthMetrics::register(r),
            incidents: IncidentMetrics::register(r),
            series_dropped: r.counters(&catalogue::SERIES_DROPPED),
            seen_series: SeenSeries::default(),
            registry,
            started: clock::now(),
        };
        made.initialise();
        made
    }

    /// Creates the series for all label values that are known in advance.
    fn initialise(&self) {
        for action in ["register", "deregister", "expire", "restore"] {
            self.registrations.with_label_values(&[action]);
        }
        for result in ["success", "failure"] {
            self.state_saves.with_label_values(&[result]);
            self.discovery_refreshes.with_label_values(&["config", result]);
        }
        for family in catalogue::ALL.iter().filter(|f| f.class != catalogue::Class::Process) {
            self.series_dropped.with_label_values(&[family.name]);
        }
        for by in ["guard", "damping"] {
            self.published_held.with_label_values(&[by]);
        }
        for limit in ["all", "service", "zone", "doubt"] {
            self.guard_holds.with_label_values(&[limit]);
        }
        for limit in ["all", "client"] {
            self.blocking_queries_refused.with_label_values(&[limit]);
        }
        for result in ["well", "failed"] {
            self.tripwire_cuts.with_label_values(&[result]);
        }
        for stage in [OBSERVED, PUBLISHED] {
            self.detection.with_label_values(&[stage]);
        }
        let health_check = "grpc.health.v1.Health/Check";
        self.grpc_requests.with_label_values(&[health_check, "OK"]);
        self.grpc_duration.with_label_values(&[health_check]);
        for transport in ["udp", "tcp"] {
            self.dns_requests.with_label_values(&["A", "NOERROR", transport]);
            self.dns_duration.with_label_values(&[transport]);
        }
        for from in Status::ALL {
            for to in Status::ALL.iter().filter(|to| *to != from) {
                self.transitions.with_label_values(&[from.as_str(), to.as_str()]);
            }
        }
    }

    /// Counts skipped runs.
    pub fn skip(&self, skip: Skip, runs: u64) {
        self.skipped[skip as usize].inc_by(runs);
    }

    /// The number of runs skipped so far for this reason.
    pub fn skipped(&self, skip: Skip) -> u64 {
        self.skipped[skip as usize].get()
    }

    /// The counter of probes outside the schedule for this reason.
    pub fn extra(&self, why: Extra) -> &IntCounter {
        &self.extra[why.index()]
    }

    /// Counts a tripwire that was cut by its target, by what the next probe found.
    pub fn tripwire_cut(&self, result: &'static str) {
        self.tripwire_cuts.with_label_values(&[result]).inc();
    }

    /// Records that a target was observed as critical this long after its last sign of life.
    pub fn detected(&self, since_sign: Duration) {
        self.detection.with_label_values(&[OBSERVED]).observe(since_sign.as_secs_f64());
    }

    /// Records that a target was published as critical this long after its last sign of life.
    pub fn told(&self, since_sign: Duration) {
        self.detection.with_label_values(&[PUBLISHED]).observe(since_sign.as_secs_f64());
    }

    /// The number of probes in flight for a protocol.
    #[doc(hidden)]
    pub fn probes_in_flight(&self, protocol: ProbeType) -> &IntGauge {
        &self.in_flight[protocol.index()]
    }

    /// Counts a change of status.
    pub fn transition(&self, from: Status, to: Status) {
        self.transitions.with_label_values(&[from.as_str(), to.as_str()]).inc();
    }

    /// Counts a DNS query by query type, response code and transport.
    pub fn dns_answered(&self, labels: [&'static str; 3], took: Duration) {
        self.dns_requests.with_label_values(&labels).inc();
        self.dns_duration.with_label_values(&labels[2..]).observe(took.as_secs_f64());
    }

    /// Writes all families, and those about the process.
    pub fn write(&self, writer: &mut Writer) {
        writer.gathered(&self.registry.0.gather());
        process::write(writer, self.started);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_known_label_value_is_there_from_the_start() {
        let daemon = Daemon::new();
        daemon.skip(Skip::Late, 1);
        let mut writer = Writer::default();
        daemon.write(&mut writer);
        let text = writer.take();
        for line in [
            "rollcall_scheduler_skipped_runs_total{reason=\"late\"} 1\n",
            "rollcall_scheduler_skipped_runs_total{reason=\"overrun\"} 0\n",
            "rollcall_probes_in_flight{protocol=\"grpc\"} 0\n",
            "rollcall_registrations_total{action=\"expire\"} 0\n",
            "rollcall_transitions_total{from=\"passing\",to=\"critical\"} 0\n",
            "rollcall_scheduler_lag_seconds_bucket{le=\"1.0\"} 0\n",
        ] {
            assert!(text.contains(line), "{line} in {text}");
        }
    }

    #[test]
    fn skips_are_indexed_by_their_position() {
        for (index, skip) in Skip::ALL.iter().enumerate() {
            assert_eq!(*skip as usize, index);
        }
    }
}
