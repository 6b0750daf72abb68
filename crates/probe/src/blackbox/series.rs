//! Writes the result of a probe in Prometheus's text format, with the exporter's names and texts.

use std::{fmt::Write as _, net::IpAddr, time::Duration};

use rollcall_model::{Answer, Phase, Phases, clock::Timestamp};

use super::address::Lookup;
use crate::tls::Handshake;

/// A metric's name, and the lines that introduce it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Gauge(pub(super) &'static str, pub(super) &'static str);

/// The [`Gauge`] with a name and a help text.
macro_rules! gauge {
    ($name:literal, $help:literal) => {
        $crate::blackbox::series::Gauge(
            $name,
            concat!("# HELP ", $name, " ", $help, "\n# TYPE ", $name, " gauge\n"),
        )
    };
}

pub(super) use gauge;

pub(super) const FAILED_DUE_TO_REGEX: Gauge =
    gauge!("probe_failed_due_to_regex", "Indicates if probe failed due to regex");

/// The text so far, and what the trace of the probe has recorded.
#[derive(Debug)]
pub(super) struct Series {
    pub(super) text: String,
    pub(super) phases: Phases,
    pub(super) answer: Answer,
}

/// The value of a series.
pub(super) trait Value: Copy {
    fn write(self, text: &mut String);
}

macro_rules! integers {
    ($($integer:ty)+) => { $(
        impl Value for $integer {
            fn write(self, text: &mut String) {
                text.push_str(itoa::Buffer::new().format(self));
            }
        }
    )+ };
}

integers! { u8 u16 u32 u64 usize i32 i128 }

impl Value for bool {
    fn write(self, text: &mut String) {
        text.push(if self { '1' } else { '0' });
    }
}

impl Value for &str {
    fn write(self, text: &mut String) {
        text.push_str(self);
    }
}

impl Value for Duration {
    fn write(self, text: &mut String) {
        self.as_secs().write(text);
        if self.subsec_nanos() > 0 {
            write!(text, ".{:09}", self.subsec_nanos()).expect("a String takes every write");
            text.truncate(text.trim_end_matches('0').len());
        }
    }
}

impl Value for Timestamp {
    fn write(self, text: &mut String) {
        i128::from(self.millis() / 1000).write(text);
    }
}

impl Series {
    /// Writes a metric without labels.
    pub(super) fn one(&mut self, gauge: Gauge, value: impl Value) {
        self.text.push_str(gauge.1);
        self.sample(gauge, [], value);
    }

    /// Writes a metric with one series for each value of a label.
    pub(super) fn each<'a, V: Value>(
        &mut self,
        gauge: Gauge,
        label: &str,
        values: impl IntoIterator<Item = (&'a str, V)>,
    ) {
        self.text.push_str(gauge.1);
        for (name, value) in values {
            self.sample(gauge, [(label, name)], value);
        }
    }

    /// Writes a metric whose labels are what it has to say.
    pub(super) fn info<'a>(
        &mut self,
        gauge: Gauge,
        labels: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) {
        self.text.push_str(gauge.1);
        self.sample(gauge, labels, true);
    }

    /// Writes the durations of these phases.
    pub(super) fn durations(&mut self, gauge: Gauge, named: &[(&str, Phase)]) {
        let phases = self.phases;
        self.each(gauge, "phase", named.iter().map(|(name, phase)| (*name, phases.get(*phase))));
    }

    fn sample<'a>(
        &mut self,
        gauge: Gauge,
        labels: impl IntoIterator<Item = (&'a str, &'a str)>,
        value: impl Value,
    ) {
        let text = &mut self.text;
        text.push_str(gauge.0);
        let mut before = "{";
        for (name, value) in labels {
            text.extend([before, name, "=\""]);
            if value.contains(['\\', '"', '\n']) {
                text.push_str(
                    &value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"),
                );
            } else {
                text.push_str(value);
            }
            before = "\",";
        }
        text.push_str(if before == "{" { " " } else { "\"} " });
        value.write(text);
        text.push('\n');
    }

    pub(super) fn lookup(&mut self, Lookup { took, ip }: Lookup) {
        self.one(
            gauge!(
                "probe_dns_lookup_time_seconds",
                "Returns the time taken for probe dns lookup in seconds"
            ),
            took.unwrap_or(self.phases.get(Phase::Resolve)),
        );
        let (protocol, hash): (u8, u32) = match ip.map(|ip| ip.to_canonical()) {
            Some(IpAddr::V4(ip)) => (4, fnv1a(&ip.octets())),
            Some(IpAddr::V6(ip)) => (6, fnv1a(&ip.octets())),
            None => (0, 0),
        };
        self.one(
            gauge!(
                "probe_ip_addr_hash",
                "Specifies the hash of IP address. It's useful to detect if the IP address changes."
            ),
            hash,
        );
        self.one(
            gauge!("probe_ip_protocol", "Specifies whether probe ip protocol is IP4 or IP6"),
            protocol,
        );
    }

    /// Writes the version and the certificate of a handshake.
    pub(super) fn handshake(&mut self, handshake: &Handshake) {
        if let Some(labels) = &handshake.leaf {
            self.info(
                gauge!("probe_ssl_last_chain_info", "Contains SSL leaf certificate information"),
                labels.iter().map(|(name, value)| (*name, value.as_str())),
            );
        }
        self.info(
            gauge!("probe_tls_version_info", "Returns the TLS version used or NaN when unknown"),
            [("version", handshake.version)],
        );
    }

    /// Writes until when the certificate of a handshake can be verified, if it was.
    pub(super) fn path_expiry(&mut self, handshake: &Handshake) {
        if let Some(expiry) = handshake.path_expiry {
            self.one(
                gauge!(
                    "probe_ssl_last_chain_expiry_timestamp_seconds",
                    "Returns last SSL chain expiry in timestamp"
                ),
                expiry,
            );
        }
    }
}

fn fnv1a(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}
