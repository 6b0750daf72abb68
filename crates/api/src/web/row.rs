//! An instance with its checks, as a row of a list.

use std::time::Duration;

use rollcall_agent::jobs;
use rollcall_model::{InstanceId, Outcome, Status, Validity, clock::Timestamp};
use rollcall_monitor::checks::{Check, Instance, InstanceView};
use rollcall_probe::{Passive, http::components_first};

use super::{
    chart::Plot,
    directory::Directory,
    format::{self, Moment},
};
use crate::{auth::Resource, native::Workload, view::DaemonView};

/// Most checks in a row, and most characters of what each has found. The instance's page has all.
const MAX_CHECKS: usize = 8;
const MAX_FINDING: usize = 200;

#[derive(Debug)]
pub(super) struct InstanceRow {
    pub(super) instance: Instance,
    /// See [`address`].
    pub(super) address: String,
    pub(super) status: Status,
    pub(super) maintenance: Option<String>,
    /// The most urgent first.
    pub(super) checks: Vec<CheckRow>,
    pub(super) more_checks: usize,
    pub(super) can_recheck: bool,
    /// At a hub, this stands in place of its check.
    pub(super) workload: Option<Workload>,
}

#[derive(Debug)]
pub(super) struct CheckRow {
    pub(super) id: String,
    pub(super) status: Status,
    pub(super) since: Option<Moment>,
    pub(super) latency: Option<String>,
    /// Why the last probe did not succeed.
    pub(super) finding: Option<String>,
    /// Such as `stale` and `flapping`.
    pub(super) marks: Vec<String>,
    pub(super) certificate: Option<Expiry>,
    pub(super) plot: Plot,
    pub(super) due: Option<Due>,
}

/// When the heartbeat of a check is due.
#[derive(Debug)]
pub(super) struct Due {
    pub(super) at: Moment,
    /// `next heartbeat due in 53m 50s`.
    pub(super) text: String,
}

impl Due {
    /// `None` if the check takes no heartbeats, or has expired before the daemon started.
    pub(super) fn of(view: &DaemonView, check: &Check, now: Timestamp) -> Option<Self> {
        let at = if time_to_live(check)? == jobs::ENDLESS {
            view.jobs.deadline(check.instance.as_str())
        } else {
            check.slot.read_numbers().next_run
        };
        let at = Moment::new(at?, now);
        let mut text = if at.at > now {
            format!("next heartbeat due in {}", at.distance)
        } else {
            format!("heartbeat was due {} ago", at.distance)
        };
        if let Some(started) = timing(view, check).started() {
            text = format!("{text}; a run began {} ago", Moment::new(started, now).distance);
        }
        Some(Self { at, text })
    }
}

/// The times of a job's runs; none for any other check.
pub(super) fn timing(view: &DaemonView, check: &Check) -> jobs::Timing {
    if check.definition.is_job() {
        view.jobs.timing(check.instance.as_str())
    } else {
        jobs::Timing::default()
    }
}

/// For how long a heartbeat counts; `None` if the check takes none.
pub(super) fn time_to_live(check: &Check) -> Option<Duration> {
    if let Some(Passive::Ttl(ttl)) = check.definition.probe.pushed() { Some(ttl) } else { None }
}

/// Where an instance listens. Empty if it has no port and is not probed, as a job with heartbeats: its
/// host is then only a default.
pub(super) fn address(listed: &InstanceView) -> String {
    let endpoint = &listed.instance.endpoint;
    if endpoint.port == 0 && !is_probed(listed) { String::new() } else { format::address(endpoint) }
}

pub(super) fn workload(view: &DaemonView, instance: &Instance) -> Option<Workload> {
    Workload::find(view, instance.service.as_str(), instance.id.as_str())
}

fn is_probed(listed: &InstanceView) -> bool {
    listed.checks.iter().any(|check| check.definition.probe.probe_type().is_probed())
}

/// When a certificate expires.
#[derive(Debug)]
pub(super) struct Expiry {
    pub(super) utc: String,
    /// `expires in 3d 4h`.
    pub(super) text: String,
    pub(super) tone: &'static str,
}

impl Expiry {
    pub(super) fn new(at: Timestamp, check: &Check, now: Timestamp) -> Self {
        let Moment { utc, distance, .. } = Moment::new(at, now);
        if at <= now {
            return Self { utc, text: format!("expired {distance} ago"), tone: "bad" };
        }
        let soon =
            Validity::overdue_within_of(check.slot.lifetimes().own().unwrap_or(Duration::MAX));
        let tone = if at.since(now) < soon { "warn" } else { "none" };
        Self { utc, text: format!("expires in {distance}"), tone }
    }
}

/// Whether the caller may have an instance probed now, and it has a check that can be.
pub(super) fn can_recheck(directory: &Directory, listed: &InstanceView) -> bool {
    directory.may_operate(Resource::Probes, &listed.instance.service) && is_probed(listed)
}

impl InstanceRow {
    /// The rows of those of the instances that still exist.
    pub(super) fn all(
        directory: &Directory,
        ids: &[(usize, InstanceId)],
        now: Timestamp,
    ) -> Vec<Self> {
        let listed = ids.iter().filter_map(|(_, id)| directory.instance(id.as_str()).ok());
        listed.map(|listed| Self::new(directory, listed, now)).collect()
    }

    pub(super) fn new(directory: &Directory, mut listed: InstanceView, now: Timestamp) -> Self {
        listed.checks.sort_by_cached_key(|check| {
            format::urgency(check.slot.current_status().unwrap_or_default())
        });
        let shown = listed.checks.iter().take(MAX_CHECKS);
        Self {
            status: listed.current_status(),
            maintenance: listed.maintenance.as_ref().map(ToString::to_string),
            checks: shown.map(|check| CheckRow::new(directory.view(), check, now)).collect(),
            more_checks: listed.checks.len().saturating_sub(MAX_CHECKS),
            can_recheck: can_recheck(directory, &listed),
            address: address(&listed),
            workload: workload(directory.view(), &listed.instance),
            instance: listed.instance,
        }
    }
}

impl CheckRow {
    fn new(view: &DaemonView, check: &Check, now: Timestamp) -> Self {
        let (stats, current) = (check.slot.read(), check.slot.current_status());
        let standing = view.agent.publisher.standing(&check.key());
        let held = standing.as_ref().filter(|standing| standing.held.is_some());
        let marks = [
            stats.stale.then(|| "stale".to_owned()),
            held.map(|standing| format!("published as {}", standing.published)),
            standing.filter(|standing| standing.is_flapping).map(|_| "flapping".to_owned()),
        ];
        let reason = stats.last_outcome.and_then(Outcome::reason);
        let probe_type = check.definition.probe.probe_type();
        let finding = match (stats.detail.as_deref().filter(|detail| !detail.is_empty()), reason) {
            (Some(detail), _) if reason.is_some() || stats.status != Status::Passing => {
                Some(components_first(probe_type.as_str(), detail))
            }
            (_, reason) => reason.map(|reason| reason.as_str().into()),
        };
        let is_probed = probe_type.is_probed();
        let attempts = if is_probed { check.slot.attempts() } else { Vec::new() };
        let latency = stats.last_started.filter(|_| is_probed).map(|_| stats.last_duration);
        Self {
            id: check.definition.id.to_string(),
            status: current.unwrap_or_default(),
            since: stats.changed.filter(|_| current.is_some()).map(|at| Moment::new(at, now)),
            latency: latency.map(|latency| format::latency(latency.as_secs_f64())),
            finding: finding.map(|finding| format::cut(&finding, MAX_FINDING)),
            marks: marks.into_iter().flatten().collect(),
            certificate: stats.certificate_expiry.map(|at| Expiry::new(at, check, now)),
            plot: Plot::new(&attempts),
            due: Due::of(view, check, now),
        }
    }
}
