//! Warns about settings that are valid but rarely intended.
//!
//! Checks in our own format and in Consul's get the same warnings. For Consul's format, only
//! settings that are written in the file count: nobody chose its defaults.

use std::time::Duration;

use rollcall_judge::Thresholds;
use rollcall_model::{Schedule, Tripwire};
use rollcall_probe::ProbeSpec;

use super::{Written, head, runs_per_hang, shown};
use crate::daemon::config::{
    diagnostic::{Location, Problem},
    read::{Dialect, Reader},
    tree::Node,
};

/// Below this interval, probes cause notable load; a check must confirm that it is intended.
const FAST: Duration = Duration::from_secs(1);

/// A failure that takes longer than this to be detected is noticed too late to matter.
const SLOW: Duration = Duration::from_secs(300);

/// A TLS handshake across a region takes three round trips of about 20 ms each, plus a signature.
const SHORT_FOR_TLS: Duration = Duration::from_millis(100);

impl Written<'_> {
    /// Warns about an interval that must be confirmed with `allow_fast_interval`.
    pub(super) fn warn_of_load(&self, reader: &mut Reader<'_>, interval: Duration) {
        if interval < FAST && self.check.allow_fast_interval != Some(true) {
            let location = self.place(reader, "interval");
            reader.report(
                Problem::warning("an interval below 1s puts a heavy load on the target")
                    .at(location, format!("{:.0} probes per second", 1.0 / interval.as_secs_f64()))
                    .help("if this is intended, set `allow_fast_interval: true`"),
            );
        }
    }
}

/// Warns about a check's settings, in either dialect.
pub(in crate::daemon::config) fn settings(
    reader: &mut Reader<'_>,
    node: &Node,
    spec: &ProbeSpec,
    schedule: &Schedule,
    thresholds: &Thresholds,
) {
    warn_of_timeout(reader, node, spec, schedule);
    warn_of_tripwire(reader, node, spec, schedule);
    let slow = if spec.changes_slowly() { Duration::MAX } else { SLOW };
    let interval = schedule.interval;
    warn_of_failures(reader, node, interval, thresholds.failures_before_critical(), slow);
    warn_of_successes(reader, node, interval, thresholds.success_before_passing(), slow);
}

/// The position of the first of these keys that is present. If none is, it is the check's first key
/// in our own format, since `check_defaults` may set the value, and `None` in Consul's.
fn place(reader: &Reader<'_>, node: &Node, keys: &[&str]) -> Option<Location> {
    let found = keys.iter().find_map(|key| reader.find(node, key));
    let span = match (found, reader.dialect) {
        (Some(entry), _) => entry.value.span.clone(),
        (None, Dialect::Strict) => head(node),
        (None, Dialect::Consul) => return None,
    };
    Some(reader.place(&span))
}

fn warn_of_timeout(reader: &mut Reader<'_>, node: &Node, spec: &ProbeSpec, schedule: &Schedule) {
    let Some(place) = place(reader, node, &["timeout"]) else { return };
    let Schedule { interval, timeout, .. } = *schedule;
    if timeout >= interval {
        let label =
            format!("{} is not shorter than the interval of {}", shown(timeout), shown(interval));
        let help = if schedule.pace.fixed_delay {
            let period = shown(schedule.longest_period());
            format!("while a target hangs, it is only probed every {period}")
        } else {
            format!(
                "while a target hangs, as few as one run in {} takes place; the others are skipped",
                runs_per_hang(schedule)
            )
        };
        reader.report(
            Problem::warning("the timeout should be shorter than the interval")
                .at(place.clone(), label)
                .help(help),
        );
    }
    if timeout < SHORT_FOR_TLS && spec.uses_tls() {
        let label = format!("{} for DNS, connection, handshake and response", shown(timeout));
        reader.report(
            Problem::warning("a timeout below 100ms is short for TLS")
                .at(place, label)
                .help("a full handshake takes two to three round trips and a signature"),
        );
    }
}

fn warn_of_tripwire(reader: &mut Reader<'_>, node: &Node, spec: &ProbeSpec, schedule: &Schedule) {
    let protocol = spec.probe_type();
    if schedule.pace.tripwire == Tripwire::On
        && protocol.is_held_silently()
        && let Some(place) = place(reader, node, &["tripwire"])
    {
        let message = format!("a tripwire on `{}` can harm the server", protocol.as_str());
        reader.report(Problem::warning(message).at(place, "holds a silent connection open").help(
            "it occupies a worker of a server such as gunicorn, delays a graceful stop, and makes \
             MySQL and MariaDB block this host; set `tripwire: false` unless the server tolerates \
             idle clients",
        ));
    }
}

fn warn_of_failures(
    reader: &mut Reader<'_>,
    node: &Node,
    interval: Duration,
    failures: u32,
    slow: Duration,
) {
    let key = "failures_before_critical";
    if failures == 1
        && let Some(place) = place(reader, node, &[key])
    {
        reader.report(
            Problem::warning("a single failure makes the check critical")
                .at(place, "one lost packet takes the instance out of service")
                .help("require 2 or 3 consecutive failures to tolerate random ones"),
        );
    }
    let noticed = interval.saturating_mul(failures);
    if noticed > slow
        && let Some(place) = place(reader, node, &[key, "interval"])
    {
        let label = format!("{failures} × {} = {}", shown(interval), shown(noticed));
        reader.report(
            Problem::warning("a failure is only detected after more than 5 minutes")
                .at(place, label)
                .help(format!("shorten `interval` or lower `{key}`")),
        );
    }
}

fn warn_of_successes(
    reader: &mut Reader<'_>,
    node: &Node,
    interval: Duration,
    successes: u32,
    slow: Duration,
) {
    let key = "success_before_passing";
    let recovered = interval.saturating_mul(successes);
    // A single success is the default, and the failures have already caused a warning about the
    // interval.
    if recovered > slow
        && successes > 1
        && let Some(place) = place(reader, node, &[key])
    {
        reader.report(
            Problem::warning("a recovery is only detected after more than 5 minutes")
                .at(place, format!("takes {}", shown(recovered)))
                .help(format!("shorten `interval` or lower `{key}`")),
        );
    }
}
