//! Times, statuses and certificates as several commands show them.

use std::time::Duration;

use rollcall_api::native;
use rollcall_model::{clock, duration::Period};

/// The time since a moment, in its two largest units: `3m12s`, `2d4h`.
pub(super) fn age(at: &str, now: clock::Timestamp) -> Option<String> {
    let seconds = now.since(clock::Timestamp::parse(at)?).as_secs();
    let grain = match seconds {
        0..3600 => 1,
        3600..86400 => 60,
        86400.. => 3600,
    };
    Some(Period::from_secs(seconds / grain * grain).to_string())
}

/// A latency in milliseconds with about three digits.
pub(super) fn millis(seconds: f64) -> String {
    let millis = seconds * 1000.0;
    let digits = match millis {
        ..9.995 => 2,
        ..99.95 => 1,
        _ => 0,
    };
    format!("{millis:.digits$}ms")
}

/// The escape sequence that starts the colour of a status.
pub(super) fn paint(status: &str) -> &'static str {
    match status {
        "passing" => "\u{1b}[32m",
        "warning" => "\u{1b}[33m",
        "critical" => "\u{1b}[31m",
        "maintenance" => "\u{1b}[36m",
        _ => "\u{1b}[2m",
    }
}

/// A description of the certificate: its expiry first, then any further lines.
pub(super) fn certificate(probe: &native::Probe, now: clock::Timestamp) -> Vec<String> {
    let Some(expiry) = probe.certificate_expiry.as_deref().and_then(clock::Timestamp::parse) else {
        return Vec::new();
    };
    let mut lines = vec![expires(expiry, now)];
    let Some(certificate) = &probe.certificate else { return lines };
    lines.push(format!("subject {}, issuer {}", certificate.subject, certificate.issuer));
    if clock::Timestamp::parse(&certificate.start).is_some_and(|start| start > now) {
        lines.push(format!("not valid before {}", certificate.start));
    }
    if let Some(chain) =
        clock::Timestamp::parse(&certificate.chain_expiry).filter(|chain| *chain < expiry)
    {
        lines.push(format!("another certificate in its chain {}", expires(chain, now)));
    }
    if !certificate.is_for_name {
        lines.push("not valid for the requested name".to_owned());
    }
    lines
}

pub(super) fn expires(expiry: clock::Timestamp, now: clock::Timestamp) -> String {
    let days = |time: Duration| match time.as_secs() / 86400 {
        1 => "1 day".to_owned(),
        days => format!("{days} days"),
    };
    if expiry > now {
        format!("expires {expiry}, in {}", days(expiry.since(now)))
    } else {
        format!("expired {expiry}, {} ago", days(now.since(expiry)))
    }
}
