//! Words what is wrong with a service that is slow or warns.

use std::time::Duration;

use arcstr::ArcStr;

use rollcall_model::CheckKey;
use rollcall_monitor::{
    checks::Check,
    notices::{Notice, Symptom},
};

use super::{slowness::SlowProbe, spell::Ground};

/// Most characters of a probe's output that are quoted.
const MAX_OUTPUT: usize = 160;

/// How the detail of a slow probe begins to name the phase that has taken the time.
const PHASE: &str = "; most of it ";

/// The notice for a check that stays in `warning`.
pub(super) fn of_warning(check: &Check) -> Notice {
    let stats = check.slot.read();
    let detail = stats.detail.as_deref().unwrap_or_default();
    let is_slow = Ground::of(check, &stats) == Some(Ground::Latency);
    let evidence = match check.definition.probe.warning_latency().filter(|_| is_slow) {
        Some(bound) => {
            let (took, bound) = (in_words(stats.last_duration), in_words(bound));
            format!("{took}, where {bound} is expected{}", phase(detail))
        }
        None => output(detail),
    };
    Notice::of_warning(check.service.shared(), Symptom { is_slow, evidence }, example(&check.key()))
}

/// The notice for a service whose probes are mostly as slow as this one.
pub(super) fn of_slowness(service: ArcStr, probe: &SlowProbe) -> Notice {
    let (took, timeout) = (in_words(probe.took), in_words(probe.timeout));
    let evidence = format!("{took}, over half of its timeout of {timeout}");
    Notice::of_warning(service, Symptom { is_slow: true, evidence }, example(&probe.check))
}

fn example(key: &CheckKey) -> String {
    format!("Seen by check {} of {}", key.check, key.instance)
}

/// The remark on the phase in a detail, with its semicolon; empty if there is none.
fn phase(detail: &str) -> String {
    let words = detail.split_once(PHASE).and_then(|(_, rest)| rest.split([';', ':']).next());
    words.map(|words| format!("{PHASE}{words}")).unwrap_or_default()
}

/// The first line of a detail, without the name of a plugin before it and the performance data after it.
fn output(detail: &str) -> String {
    let line = detail.lines().next().unwrap_or_default();
    let line = match line.find(": exit code 1") {
        Some(at) => line[at + ": ".len()..].split('|').next().unwrap_or_default(),
        None => line,
    };
    rollcall_model::words::shorten(line.trim(), MAX_OUTPUT)
}

/// Such as "300 ms", "1.2 s" or "2 s".
fn in_words(time: Duration) -> String {
    if time < Duration::from_secs(1) {
        return format!("{} ms", time.as_millis());
    }
    let seconds = format!("{:.2}", time.as_secs_f64());
    format!("{} s", seconds.trim_end_matches('0').trim_end_matches('.'))
}
