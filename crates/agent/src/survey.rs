//! Finds out who still answers, from the latest result of every check. The guard uses this to tell
//! a fault of the daemon's network from a failure of the targets.

use std::time::Duration;

use tokio::time::Instant;

use rollcall_judge::policy::{
    Evidence,
    survey::{MIN_ADDRESSES, Path, Survey},
};
use rollcall_model::{
    Outcome, Reason,
    clock::{self, Timestamp},
};
use rollcall_monitor::{
    checks::{Check, CheckTable},
    state::Stats,
};
use rollcall_probe::{Host, Passive};
use rollcall_runtime::cpu::Stopwatch;

/// A response over the network that is at most this old ends a survey: it would learn nothing more.
const FRESH: Duration = Duration::from_secs(1);

/// A survey that takes no longer than this is repeated for every round of decisions.
const QUICK: Duration = Duration::from_micros(200);

/// Slower surveys take at most one part in this many of the time.
const SHARE: u32 = 50;

/// Makes surveys, and keeps the latest.
#[derive(Debug, Default)]
pub struct Surveyor {
    latest: Option<Survey>,
    /// Until when the latest is kept because it was slow.
    keep_until: Option<Instant>,
}

/// The same moment by the policy's clock and by the wall clock, which results carry.
#[derive(Debug, Clone, Copy)]
struct Now(Duration, Timestamp);

impl Now {
    /// When the last probe started, by the policy's clock. One from before the wall clock was set back
    /// counts as very old.
    fn started(self, stats: &Stats) -> Duration {
        let started = stats.last_started.filter(|started| *started <= self.1);
        started.map_or(Duration::ZERO, |started| self.0.saturating_sub(self.1.since(started)))
    }
}

impl Surveyor {
    /// Starts a round of decisions.
    pub fn begin(&mut self) {
        if self.keep_until.is_none_or(|until| Instant::now() >= until) {
            self.latest = None;
        }
    }

    /// The survey for this round. `now` is the time of the policy.
    pub fn survey(&mut self, now: Duration, check_table: &CheckTable) -> Survey {
        *self.latest.get_or_insert_with(|| {
            let (began, stopwatch) = (Instant::now(), Stopwatch::start());
            let survey = survey(now, check_table);
            let took = stopwatch.stop();
            self.keep_until = (took > QUICK).then(|| began + took * SHARE);
            survey
        })
    }
}

fn survey(now: Duration, check_table: &CheckTable) -> Survey {
    let (mut survey, mut failing) = (Survey::default(), Vec::<Host>::new());
    let began = Instant::now();
    for check in check_table.walk().flatten() {
        let Some(host) = peer(&check) else { continue };
        let stats = check.slot.read_numbers();
        let is_response = match stats.last_outcome {
            None | Some(Outcome::Inconclusive(_)) => continue,
            Some(Outcome::Success) if check.definition.probe.passes_in_silence() => continue,
            Some(Outcome::Success | Outcome::Warning(_)) => true,
            Some(Outcome::Failure(Reason::ConnectionRefused | Reason::ConnectionReset)) => {
                survey.has_refusals = true;
                false
            }
            Some(Outcome::Failure(reason)) => Evidence::of(reason) == Evidence::Answer,
        };
        if is_response {
            let at = Now(now + began.elapsed(), clock::now()).started(&stats);
            survey.add_response(path(&check), at);
            if survey.response(Path::Network).is_some_and(|at| at + FRESH > now) {
                break;
            }
        } else if failing.len() < MIN_ADDRESSES && !failing.contains(host) {
            failing.push(host.clone());
        }
    }
    survey.failing_addresses = failing.len();
    survey
}

/// The host that a check's results come from; `None` for programs and aliases.
fn peer(check: &Check) -> Option<&Host> {
    match check.definition.probe.pushed() {
        Some(Passive::Ttl(_)) => Some(&check.target.endpoint().host),
        Some(Passive::Alias(_)) => None,
        None => check.target.destination().map(|endpoint| &endpoint.host),
    }
}

/// How a check's results reach the daemon.
pub fn path(check: &Check) -> Path {
    let is_local = |host: &Host| match host {
        Host::Ip(ip) => ip.to_canonical().is_loopback() || ip.is_unspecified(),
        Host::Name(name) => name.trim_end_matches('.').eq_ignore_ascii_case("localhost"),
    };
    if check.definition.probe.pushed().is_some() {
        Path::Heartbeat
    } else if peer(check).is_none_or(is_local) {
        Path::Local
    } else {
        Path::Network
    }
}

/// When the last probe of a check started, by the policy's clock, if it failed. For missing heartbeats
/// that is a time to live ago: a client that has been silent since then has missed another one.
pub fn failed_at(now: Duration, check: &Check, stats: &Stats) -> Option<Duration> {
    let Some(Outcome::Failure(_)) = stats.last_outcome else { return None };
    match check.definition.probe.pushed() {
        Some(Passive::Ttl(ttl)) => now.checked_sub(ttl),
        Some(Passive::Alias(_)) | None => Some(Now(now, clock::now()).started(stats)),
    }
}
