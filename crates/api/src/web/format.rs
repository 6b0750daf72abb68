//! Numbers, times and statuses in words.

use std::{fmt::Display, time::Duration};

use rollcall_model::{Status, clock::Timestamp};
use rollcall_probe::Endpoint;

/// Statuses, most urgent first.
pub(super) const BY_URGENCY: [Status; Status::COUNT] =
    [Status::Critical, Status::Warning, Status::Unknown, Status::Maintenance, Status::Passing];

/// The position of a status in [`BY_URGENCY`].
pub(super) fn urgency(status: Status) -> usize {
    BY_URGENCY.iter().take_while(|other| **other != status).count()
}

/// The icon and colour of a status, a service's condition, a probe's outcome or an incident.
pub(super) fn tone(word: impl Display) -> &'static str {
    match word.to_string().as_str() {
        "passing" | "up" | "success" | "ended" => "good",
        "warning" | "degraded" => "warn",
        "critical" | "down" | "failure" | "failing" => "bad",
        "maintenance" => "paused",
        _ => "none",
    }
}

/// `100,000`.
pub(super) fn number(n: impl Display) -> String {
    let mut text = n.to_string();
    for at in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(at, ',');
    }
    text
}

/// `1 service`, `2 services`.
pub(super) fn many(n: impl Display, noun: &str) -> String {
    let n = number(n);
    let ending = match (n.as_str(), noun.ends_with('s')) {
        ("1", _) => "",
        (_, true) => "es",
        (_, false) => "s",
    };
    format!("{n} {noun}{ending}")
}

/// `a, b and c`, or `a, b and 1,000 more`.
pub(super) fn list(names: &[&str], most: usize) -> String {
    match names {
        _ if names.len() > most => {
            format!("{} and {} more", names[..most].join(", "), number(names.len() - most))
        }
        [rest @ .., last] if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => names.concat(),
    }
}

/// A time span in its two largest units.
pub(super) fn span(seconds: u64) -> String {
    let (large, unit, small, part) = match seconds {
        0..60 => (seconds, "s", 0, ""),
        60..3600 => (seconds / 60, "m", seconds % 60, "s"),
        3600..86_400 => (seconds / 3600, "h", seconds / 60 % 60, "m"),
        86_400.. => (seconds / 86_400, "d", seconds / 3600 % 24, "h"),
    };
    if small == 0 { format!("{large}{unit}") } else { format!("{large}{unit} {small}{part}") }
}

/// A latency with about three digits.
pub(super) fn latency(seconds: f64) -> String {
    match seconds * 1000.0 {
        millis @ ..9.995 => format!("{millis:.2} ms"),
        millis @ ..99.95 => format!("{millis:.1} ms"),
        millis @ ..999.5 => format!("{millis:.0} ms"),
        _ => format!("{seconds:.2} s"),
    }
}

/// The share of the known time that was up, rounded down: only no downtime at all is 100 %.
pub(super) fn percent(up: u64, down: u64) -> Option<String> {
    Some(match (up * 10_000).checked_div(up + down)? {
        10_000 => "100%".to_owned(),
        share => format!("{}.{:02}%", share / 100, share % 100),
    })
}

/// An endpoint, without its port if it has none.
pub(super) fn address(endpoint: &Endpoint) -> String {
    if endpoint.port == 0 { endpoint.host.to_string() } else { endpoint.to_string() }
}

/// A configured time: `500ms`, `1.6s`, `1m 30s`.
pub(super) fn period(time: Duration) -> String {
    match time.as_secs() {
        0 => format!("{}ms", time.as_millis()),
        1..60 => format!("{}s", f64::from(u32::try_from(time.as_millis()).unwrap_or(0)) / 1000.0),
        seconds => span(seconds),
    }
}

/// A time span of the native API, rounded up to a second.
pub(super) fn wait(seconds: f64) -> String {
    span(Duration::try_from_secs_f64(seconds.ceil()).unwrap_or_default().as_secs())
}

/// At most so many characters of a text.
pub(super) fn cut(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// `2026-11-20 14:00:00 UTC`.
pub(super) fn utc(at: Timestamp) -> String {
    let at = jiff::Timestamp::from_millisecond(at.millis()).unwrap_or_default();
    at.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// A moment, as seen from now.
#[derive(Debug, Clone)]
pub(super) struct Moment {
    pub(super) at: Timestamp,
    pub(super) utc: String,
    /// How far it is from now, in either direction.
    pub(super) distance: String,
}

impl Moment {
    pub(super) fn new(at: Timestamp, now: Timestamp) -> Self {
        Self { at, utc: utc(at), distance: span(now.since(at).max(at.since(now)).as_secs()) }
    }

    /// From a time of the native API.
    pub(super) fn parse(text: &str, now: Timestamp) -> Self {
        Self::new(Timestamp::parse(text).unwrap_or_default(), now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_times_are_short() {
        assert_eq!([0, 999, 1000, 1_234_567].map(number), ["0", "999", "1,000", "1,234,567"]);
        assert_eq!([many(1, "probe"), many(2, "success")], ["1 probe", "2 successes"]);
        assert_eq!([0, 60, 192, 7384, 187_259].map(span), ["0s", "1m", "3m 12s", "2h 3m", "2d 4h"]);
        assert_eq!([0.000_512, 0.0123, 1.5].map(latency), ["0.51 ms", "12.3 ms", "1.50 s"]);
        assert_eq!([0.2, 3229.6, -1.0].map(wait), ["1s", "53m 50s", "0s"]);
        let times = [500, 1600, 2000, 90_000].map(Duration::from_millis);
        assert_eq!(times.map(period), ["500ms", "1.6s", "2s", "1m 30s"]);
        assert_eq!([cut("äöü", 2), cut("äö", 2)], ["äö…", "äö"]);
    }

    #[test]
    fn a_second_of_downtime_is_not_rounded_away() {
        assert_eq!(percent(2_591_999, 1).unwrap(), "99.99%");
        assert_eq!(percent(1, 0).unwrap(), "100%");
        assert_eq!(percent(0, 5).unwrap(), "0.00%");
        assert_eq!(percent(0, 0), None);
    }
}
