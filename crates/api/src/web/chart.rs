//! The geometry of the availability bar, the latency plot and the waterfall, in percent of their
//! boxes. They are drawn as SVG, whose attributes the Content-Security-Policy allows.

use rollcall_model::{Observation, Outcome, Phase, Reason, ServiceName, clock::Timestamp};
use rollcall_monitor::{
    availability::{Bucket, Window},
    latency::Minute,
};
use rollcall_probe::ProbeType;

use super::{filter::WINDOWS, format};
use crate::{native, view::DaemonView};

/// The least height of the part of a column for time up or down, so that a short outage is seen.
const MIN_HEIGHT: f64 = 28.0;

/// The availability of a service within a window.
#[derive(Debug)]
pub(super) struct Bar {
    /// `24 hours`.
    pub(super) window: &'static str,
    /// `None` if nothing is known.
    pub(super) percent: Option<String>,
    /// How long it was up, down and unknown.
    pub(super) times: String,
    pub(super) width: f64,
    pub(super) columns: Vec<Column>,
}

/// A bucket: time up rises from the bottom, time down hangs from the top.
#[derive(Debug)]
pub(super) struct Column {
    pub(super) x: f64,
    pub(super) up: f64,
    pub(super) down: f64,
    pub(super) title: String,
}

pub(super) fn real(n: usize) -> f64 {
    u32::try_from(n).map_or(f64::MAX, f64::from)
}

/// The distance between so many columns. A quarter of it is the gap, and the last column ends at the edge.
pub(super) fn step(columns: usize) -> f64 {
    100.0 / (real(columns) - 0.25)
}

/// `up 59m, down 1m`.
fn times(up: u64, down: u64, unknown: u64) -> String {
    let parts = [("up", up), ("down", down), ("unknown", unknown)].into_iter();
    let parts = parts.filter(|(_, seconds)| *seconds > 0);
    let parts = parts.map(|(what, seconds)| format!("{what} {}", format::span(seconds)));
    parts.collect::<Vec<_>>().join(", ")
}

impl Bar {
    pub(super) fn new(
        view: &DaemonView,
        service: &ServiceName,
        window: Window,
        now: Timestamp,
    ) -> Self {
        let buckets = view.services.availability.buckets(service, window, now);
        let sum = |of: fn(&Bucket) -> u32| buckets.iter().map(|b| u64::from(of(b))).sum::<u64>();
        let (up, down) = (sum(|bucket| bucket.up), sum(|bucket| bucket.down));
        let step = step(buckets.len());
        let columns = buckets.iter().enumerate();
        let name = WINDOWS.into_iter().find(|(known, ..)| *known == window);
        Self {
            window: name.map_or("", |(.., name)| name),
            percent: format::percent(up, down),
            times: times(up, down, sum(|bucket| bucket.unknown)),
            width: step * 0.75,
            columns: columns.map(|(at, bucket)| Column::new(real(at) * step, bucket)).collect(),
        }
    }

    /// The same bar for the last hour, in which the failed probes take the place of the time down.
    pub(super) fn of_minutes(minutes: &[(Timestamp, Minute)]) -> Self {
        let step = step(minutes.len());
        let failures = |count: u32| match count {
            0 => "no failed probe".to_owned(),
            _ => format::many(count, "failed probe"),
        };
        let column = |(at, &(start, minute)): (usize, &(Timestamp, Minute))| {
            let bucket =
                Bucket { start, up: minute.passed.into(), down: minute.failed.into(), unknown: 0 };
            let found = match minute.failed {
                0 if minute.passed == 0 => "no probe".to_owned(),
                u8::MAX => format!("at least {}", failures(u8::MAX.into())),
                failed => failures(failed.into()),
            };
            let title = format!("From {}: {found}", format::utc(start));
            Column { title, ..Column::new(real(at) * step, &bucket) }
        };
        Self {
            window: "hour",
            percent: None,
            times: failures(minutes.iter().map(|(_, minute)| u32::from(minute.failed)).sum()),
            width: step * 0.75,
            columns: minutes.iter().enumerate().map(column).collect(),
        }
    }
}

impl Column {
    fn new(x: f64, &Bucket { start, up, down, unknown }: &Bucket) -> Self {
        let all = f64::from(up) + f64::from(down) + f64::from(unknown);
        let height = |own: u32, other: u32| match (own, other) {
            (0, _) => 0.0,
            (_, 0) => (f64::from(own) * 100.0 / all).max(MIN_HEIGHT),
            _ => (f64::from(own) * 100.0 / all).clamp(MIN_HEIGHT, 100.0 - MIN_HEIGHT),
        };
        let times = times(up.into(), down.into(), unknown.into());
        let title = format!("From {}: {times}", format::utc(start));
        Self { x, up: height(up, down), down: height(down, up), title }
    }
}

/// The latencies of a check's last probes, oldest first, on a scale from zero.
#[derive(Debug)]
pub(super) struct Plot {
    pub(super) points: Vec<Point>,
    /// The top of the scale.
    pub(super) slowest: String,
}

#[derive(Debug)]
pub(super) struct Point {
    pub(super) x: f64,
    pub(super) y: f64,
    /// The point before it.
    pub(super) from: Option<(f64, f64)>,
    pub(super) has_failed: bool,
    pub(super) title: String,
}

impl Plot {
    pub(super) fn new(attempts: &[Observation]) -> Self {
        let slowest = attempts.iter().map(|attempt| attempt.duration).max().unwrap_or_default();
        let slowest = slowest.as_secs_f64().max(f64::MIN_POSITIVE);
        let mut before = None;
        let points = attempts.iter().enumerate().map(|(at, attempt)| {
            let seconds = attempt.duration.as_secs_f64();
            let x = (real(at) + 0.5) * 100.0 / real(attempts.len());
            let y = 100.0 - seconds / slowest * 100.0;
            let result = attempt.outcome.reason().map_or("ok", Reason::as_str);
            Point {
                x,
                y,
                from: before.replace((x, y)),
                has_failed: matches!(attempt.outcome, Outcome::Failure(_)),
                title: format!("{}: {result}", format::latency(seconds)),
            }
        });
        Self { points: points.collect(), slowest: format::latency(slowest) }
    }
}

/// A phase of a probe in a waterfall.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) name: &'static str,
    pub(super) x: f64,
    pub(super) width: f64,
    pub(super) took: String,
}

/// The phases that a probe has had, one after the other.
pub(super) fn waterfall(probe: &native::Probe, protocol: Option<ProbeType>) -> Vec<Step> {
    let names = protocol.map_or(&[][..], ProbeType::phases);
    let whole = probe.duration_seconds.max(probe.phases.values().sum()).max(f64::MIN_POSITIVE);
    let mut x = 0.0;
    let step = |phase: &Phase| {
        let seconds = *probe.phases.get(phase.as_str())?;
        let name = names.iter().find(|(named, _)| named == phase);
        let name = name.map_or(phase.as_str(), |(_, name)| name);
        let width = seconds / whole * 100.0;
        x += width;
        Some(Step { name, x: x - width, width: width.max(0.5), took: format::latency(seconds) })
    };
    Phase::ALL.iter().filter_map(step).collect()
}
