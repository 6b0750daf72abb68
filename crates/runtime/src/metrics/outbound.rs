//! Metrics of the daemon's own calls and notifications. A family is exported once it has a series.

use std::{collections::HashSet, sync::Arc};

use prometheus::{Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

use rollcall_model::sync::Mutex;

use super::{Daemon, catalogue};

const LATENCY_BUCKETS: [f64; 7] = [0.01, 0.05, 0.25, 1.0, 2.5, 10.0, 30.0];

/// Clones share the same values.
#[derive(Debug, Clone)]
pub struct Outbound {
    names: Arc<Mutex<HashSet<String>>>,
    requests: IntCounterVec,
    circuit_open: IntGaugeVec,
    sent: IntCounterVec,
    errors: IntCounterVec,
    dropped: IntCounterVec,
    latency: HistogramVec,
    queue_length: IntGaugeVec,
    queue_capacity: IntGaugeVec,
    pub spans: IntCounterVec,
    pub alerts: IntGaugeVec,
    pub alerts_direct: IntGaugeVec,
    pub alert_delivered: IntGaugeVec,
    pub alert_start: IntGaugeVec,
}

/// The series of one destination.
#[derive(Debug, Clone)]
pub struct Series {
    pub successes: IntCounter,
    pub failures: IntCounter,
    pub circuit_open: IntGauge,
}

/// The series of one Alertmanager or webhook.
#[derive(Debug, Clone)]
pub struct Notifications {
    pub sent: IntCounter,
    pub errors: IntCounter,
    pub dropped: IntCounter,
    pub latency: Histogram,
    pub queue_length: IntGauge,
    pub queue_capacity: IntGauge,
}

impl Outbound {
    /// Adds the families to those of a daemon, which must not have them yet.
    pub fn register(daemon: &Daemon) -> Self {
        let r = &daemon.registry;
        Self {
            names: Arc::default(),
            requests: r.counters(&catalogue::OUTBOUND_REQUESTS),
            circuit_open: r.gauges(&catalogue::OUTBOUND_CIRCUIT_OPEN),
            sent: r.counters(&catalogue::NOTIFICATIONS_SENT),
            errors: r.counters(&catalogue::NOTIFICATIONS_ERRORS),
            dropped: r.counters(&catalogue::NOTIFICATIONS_DROPPED),
            latency: r.histograms(&catalogue::NOTIFICATIONS_LATENCY, &LATENCY_BUCKETS),
            queue_length: r.gauges(&catalogue::NOTIFICATIONS_QUEUE_LENGTH),
            queue_capacity: r.gauges(&catalogue::NOTIFICATIONS_QUEUE_CAPACITY),
            spans: r.counters(&catalogue::TRACE_SPANS),
            alerts: r.gauges(&catalogue::ALERTS),
            alerts_direct: r.gauges(&catalogue::ALERTS_DIRECT),
            alert_delivered: r.gauges(&catalogue::ALERT_DELIVERED),
            alert_start: r.gauges(&catalogue::ALERT_START),
        }
    }

    /// The name itself if it is free, otherwise with `#2`, `#3` and so on.
    pub fn unique_name(&self, name: &str) -> String {
        let (mut names, mut unique, mut number) = (self.names.lock(), name.to_owned(), 1);
        while !names.insert(unique.clone()) {
            number += 1;
            unique = format!("{name}#{number}");
        }
        unique
    }

    /// Frees a name, and removes its series.
    pub fn release(&self, name: &str) {
        for result in ["success", "failure"] {
            drop(self.requests.remove_label_values(&[name, result]));
        }
        for counters in [&self.sent, &self.errors, &self.dropped] {
            drop(counters.remove_label_values(&[name]));
        }
        for gauges in [&self.circuit_open, &self.queue_length, &self.queue_capacity] {
            drop(gauges.remove_label_values(&[name]));
        }
        drop(self.latency.remove_label_values(&[name]));
        self.names.lock().remove(name);
    }

    pub fn of(&self, destination: &str) -> Series {
        Series {
            successes: self.requests.with_label_values(&[destination, "success"]),
            failures: self.requests.with_label_values(&[destination, "failure"]),
            circuit_open: self.circuit_open.with_label_values(&[destination]),
        }
    }

    /// For a receiver that is gone, and has no other series.
    pub fn count_dropped(&self, receiver: &str, count: usize) {
        self.dropped.with_label_values(&[receiver]).inc_by(count as u64);
    }

    pub fn notifications(&self, receiver: &str) -> Notifications {
        let labels = &[receiver];
        Notifications {
            sent: self.sent.with_label_values(labels),
            errors: self.errors.with_label_values(labels),
            dropped: self.dropped.with_label_values(labels),
            latency: self.latency.with_label_values(labels),
            queue_length: self.queue_length.with_label_values(labels),
            queue_capacity: self.queue_capacity.with_label_values(labels),
        }
    }
}
