//! The geometry of the chart of a service's latency, in percent of its box.

use std::time::Duration;

use rollcall_model::{ServiceName, clock::Timestamp};
use rollcall_monitor::{
    availability::Window,
    latency::{Minute, Summary},
};

use super::{
    chart::{real, step},
    format,
};
use crate::view::DaemonView;

/// The least height of a column, so that a fast hour differs from one without a probe.
const MIN_HEIGHT: f64 = 3.0;

/// The mean latency in each bucket of a window, on a scale from zero.
#[derive(Debug)]
pub(super) struct Chart {
    pub(super) mean: String,
    pub(super) slowest: String,
    /// What that is the slowest of: `probe` or `minute`.
    pub(super) unit: &'static str,
    /// The top of the scale.
    pub(super) top: String,
    pub(super) width: f64,
    /// The buckets that have a probe.
    pub(super) columns: Vec<Column>,
}

#[derive(Debug)]
pub(super) struct Column {
    pub(super) x: f64,
    pub(super) height: f64,
    pub(super) title: String,
}

fn words(time: Duration) -> String {
    format::latency(time.as_secs_f64())
}

/// The mean over a window; `None` if no probe has passed within it.
pub(super) fn mean(
    view: &DaemonView,
    service: &ServiceName,
    window: Window,
    now: Timestamp,
) -> Option<String> {
    let buckets = view.check_table.latencies().buckets(service, window, now);
    buckets.into_iter().map(|(_, summary)| summary).reduce(Summary::with)?.mean().map(words)
}

impl Chart {
    /// `None` if no probe has passed within the window.
    pub(super) fn new(
        view: &DaemonView,
        service: &ServiceName,
        window: Window,
        now: Timestamp,
    ) -> Option<Self> {
        let buckets = view.check_table.latencies().buckets(service, window, now);
        Self::of(&buckets, "probe", |summary| {
            format!(
                ", slowest {}, {}",
                words(summary.slowest),
                format::many(summary.probes, "probe")
            )
        })
    }

    /// The same for the last hour, of which only the means are known.
    pub(super) fn of_minutes(minutes: &[(Timestamp, Minute)]) -> Option<Self> {
        let buckets: Vec<_> =
            minutes.iter().map(|(start, minute)| (*start, minute.summary())).collect();
        Self::of(&buckets, "minute", |_| String::new())
    }

    /// `details` gives what the title of a column says after its mean.
    fn of(
        buckets: &[(Timestamp, Summary)],
        unit: &'static str,
        details: fn(Summary) -> String,
    ) -> Option<Self> {
        let all = buckets.iter().map(|(_, summary)| *summary).reduce(Summary::with)?;
        let top = buckets.iter().filter_map(|(_, summary)| summary.mean()).max()?;
        // The columns stand over those of the bar.
        let step = step(buckets.len());
        let column = |(at, &(start, summary)): (usize, &(Timestamp, Summary))| {
            let mean = summary.mean()?;
            let title =
                format!("From {}: mean {}{}", format::utc(start), words(mean), details(summary));
            let share = mean.as_secs_f64() / top.as_secs_f64().max(f64::MIN_POSITIVE);
            Some(Column { x: real(at) * step, height: (share * 100.0).max(MIN_HEIGHT), title })
        };
        Some(Self {
            mean: words(all.mean()?),
            slowest: words(all.slowest),
            unit,
            top: words(top),
            width: step * 0.75,
            columns: buckets.iter().enumerate().filter_map(column).collect(),
        })
    }
}
