//! Which alerts follow from the statuses of a service.
//!
//! They have the names, labels and severities of the two rules in `alerts/rollcall.alerts.yml` that
//! need no history, so that the same routes and inhibitions apply.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
};

use arcstr::ArcStr;
use url::Url;

use super::alert::{Alert, Labels};
use crate::{
    model::{CheckId, CheckKey, Outcome, Status, clock::Timestamp},
    monitor::{
        checks::{Check, InstanceView, discovered},
        cluster::SharedCheck,
    },
    sink::Alerting,
};

const CHECK_DOWN: &str = "RollcallCheckDown";
const TARGET_DOWN: &str = "RollcallTargetDown";

pub(super) const SEVERITIES: [&str; 2] = ["critical", "warning"];

/// The rules with their settings.
#[derive(Debug)]
pub(crate) struct Rules {
    labels: BTreeMap<String, String>,
    check_down: bool,
    /// Whether other daemons probe the rest of the targets, and may take over these.
    may_move: bool,
    runbook_base: String,
    external_url: Option<Url>,
    /// A service that has an alert of its own.
    exempt: &'static str,
}

/// What the rules say about one service.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) firing: Vec<Alert>,
    /// Alerts that stay as they are, because their targets have no status yet.
    pub(super) undecided: BTreeSet<Labels>,
    /// Whether the service has any instance.
    pub(super) exists: bool,
    /// Whether another daemon may take over its targets, and send alerts with the same labels.
    pub(super) may_move: bool,
    pub(super) elsewhere: Elsewhere,
}

/// The shared checks of a service that other daemons probe.
#[derive(Debug, Default)]
pub(super) struct Elsewhere {
    targets: HashSet<ArcStr>,
    /// The targets and checks that are critical; without a check, those that have no status.
    unhealthy: HashSet<(ArcStr, ArcStr)>,
    /// Whether all this may be out of date.
    pub(super) is_stale: bool,
    /// By the id of the check.
    counts: BTreeMap<ArcStr, Count>,
    /// Those without a status, whose id is not known either.
    unknown: usize,
}

#[derive(Debug, Clone, Copy, Default)]
struct Count {
    critical: usize,
    healthy: usize,
    /// Whether this daemon probes targets of the same check.
    is_also_here: bool,
}

impl Elsewhere {
    fn new(shared: &[SharedCheck], here: &[InstanceView]) -> Self {
        let mut found = Self::default();
        if shared.is_empty() {
            return found;
        }
        let here: HashSet<_> = here.iter().map(|view| &view.instance.id).collect();
        for SharedCheck { instance, check, status } in shared {
            if here.contains(instance) {
                continue;
            }
            found.targets.insert(instance.shared());
            if matches!(status, Status::Critical | Status::Unknown) {
                let check = check.as_ref().map(CheckId::shared).unwrap_or_default();
                found.unhealthy.insert((instance.shared(), check));
            }
            match check.as_ref().map(|check| found.counts.entry(check.shared()).or_default()) {
                Some(count) if *status == Status::Critical => count.critical += 1,
                Some(count) => count.healthy += 1,
                None => found.unknown += 1,
            }
        }
        found
    }

    /// Whether an alert is about a target that has moved. Its new owner repeats it.
    pub(super) fn owns(&self, labels: &Labels) -> bool {
        labels.get("target").is_some_and(|target| self.targets.contains(target.as_str()))
    }

    /// Whether the catalog shows that the alert about such a target is over.
    pub(super) fn has_recovered(&self, labels: &Labels) -> bool {
        let label = |name: &str| ArcStr::from(labels.get(name).map_or("", String::as_str));
        let is_unhealthy = |check| self.unhealthy.contains(&(label("target"), check));
        !(self.is_stale || is_unhealthy(label("check")) || is_unhealthy(ArcStr::new()))
    }

    /// Whether an alert about a whole check, all of whose targets have moved, may still be true.
    pub(super) fn keeps(&self, labels: &Labels) -> bool {
        let count = labels.get("check").and_then(|check| self.counts.get(check.as_str()));
        !labels.contains_key("target")
            && count.is_some_and(|it| !it.is_also_here && it.critical + self.unknown > it.healthy)
    }
}

/// The checks of one id and protocol.
#[derive(Default)]
struct Tally<'a> {
    critical: Vec<&'a Check>,
    unknown: Vec<&'a Check>,
    healthy: usize,
    any: Option<&'a Check>,
}

impl Rules {
    /// `sees_all` says whether the daemon probes all instances of its services, unless the settings
    /// do. No alert is raised for the service `exempt`.
    pub(crate) fn new(config: &Alerting, sees_all: bool, exempt: &'static str) -> Self {
        let mut labels = BTreeMap::from([("job".to_owned(), "rollcall".to_owned())]);
        labels.extend(config.labels.clone());
        Self {
            labels,
            check_down: config.check_down.unwrap_or(sees_all),
            may_move: !sees_all,
            runbook_base: config.runbook_base.trim_end_matches('/').to_owned(),
            external_url: config.external_url.as_ref().and_then(|url| url.parse().ok()),
            exempt,
        }
    }

    /// The names of the alerts that can fire.
    pub(super) fn names(&self) -> &'static [&'static str] {
        if self.check_down { &[CHECK_DOWN, TARGET_DOWN] } else { &[TARGET_DOWN] }
    }

    /// `shared` are the service's shared checks in the whole cluster, which all count for its state.
    pub(super) fn evaluate(
        &self,
        instances: &[InstanceView],
        shared: &[SharedCheck],
        now: Timestamp,
    ) -> Findings {
        self.evaluate_as_if(instances, shared, &[], now)
    }

    /// Like [`Rules::evaluate`], as if the checks in `failing` were critical.
    pub(super) fn evaluate_as_if(
        &self,
        instances: &[InstanceView],
        shared: &[SharedCheck],
        failing: &[CheckKey],
        now: Timestamp,
    ) -> Findings {
        let failing: HashSet<_> = failing.iter().collect();
        let mut tallies = BTreeMap::<_, Tally<'_>>::new();
        let checks = instances.iter().flat_map(|instance| &instance.checks);
        for check in checks.filter(|check| check.service.as_str() != self.exempt) {
            let key = (&check.definition.id, check.definition.probe.protocol().as_str());
            let tally = tallies.entry(key).or_default();
            tally.any = Some(check);
            match check.slot.status() {
                _ if !failing.is_empty() && failing.contains(&check.key()) => {
                    tally.critical.push(check);
                }
                Status::Critical => tally.critical.push(check),
                Status::Unknown => tally.unknown.push(check),
                Status::Passing | Status::Warning => tally.healthy += 1,
                Status::Maintenance => {}
            }
        }
        let mut findings = Findings {
            exists: !instances.is_empty(),
            may_move: self.may_move,
            elsewhere: Elsewhere::new(shared, instances),
            ..Findings::default()
        };
        for ((id, _), Tally { critical, unknown, healthy, any }) in tallies {
            let others = findings.elsewhere.counts.entry(id.shared()).or_default();
            others.is_also_here = true;
            let (down, up) = (critical.len() + others.critical, healthy + others.healthy);
            let open = unknown.len() + findings.elsewhere.unknown;
            findings.firing.extend(critical.iter().map(|check| self.target_down(check, now)));
            findings.undecided.extend(unknown.iter().map(|check| self.labels(TARGET_DOWN, check)));
            // Failures show sooner than successes, so targets without a status count for neither
            // side: the alert begins and ends only if they could not change that.
            match critical.first().copied().or(any).filter(|_| self.check_down) {
                Some(check) if !critical.is_empty() && down > up + open => {
                    findings.firing.push(self.check_down(check, down, down + up + open, now));
                }
                Some(check) if down + open > up => {
                    findings.undecided.insert(self.labels(CHECK_DOWN, check));
                }
                Some(_) | None => {}
            }
        }
        findings
    }

    fn labels(&self, name: &str, check: &Check) -> Labels {
        let mut labels = self.labels.clone();
        let mut set = |name: &str, value: &str| labels.insert(name.to_owned(), value.to_owned());
        let meta = |key| discovered::source(&check.meta).and(check.meta.get(key));
        set("alertname", name);
        set("severity", SEVERITIES[usize::from(name == TARGET_DOWN)]);
        set("service_name", check.service.as_str());
        set("check", check.definition.id.as_str());
        set("protocol", check.definition.probe.protocol().as_str());
        if let Some(namespace) = meta(discovered::NAMESPACE) {
            set(discovered::NAMESPACE, namespace);
            set("namespace", namespace);
        }
        if name == TARGET_DOWN {
            set("target", check.instance.as_str());
            if let Some(node) = meta(discovered::NODE) {
                set(discovered::NODE, node);
                set("node", node);
            }
        }
        Arc::new(labels)
    }

    fn target_down(&self, check: &Check, now: Timestamp) -> Alert {
        let description = format!(
            "Target {} of service {} is failing its {} check {}.",
            check.instance,
            check.service,
            check.definition.probe.protocol().as_str(),
            check.definition.id,
        );
        let mut alert = self.alert(TARGET_DOWN, check, now);
        alert
            .annotations
            .insert("summary".into(), "A target is failing its health check.".to_owned());
        alert.annotations.insert("description".into(), description);
        alert.since = check.slot.read_numbers().changed.unwrap_or(now);
        alert
    }

    fn check_down(&self, check: &Check, down: usize, total: usize, now: Timestamp) -> Alert {
        let description = format!(
            "{down} of {total} targets of {} check {} of service {} are critical, such as {}.",
            check.definition.probe.protocol().as_str(),
            check.definition.id,
            check.service,
            check.instance,
        );
        let summary = "Fewer than half of the targets of a check are healthy.".to_owned();
        let mut alert = self.alert(CHECK_DOWN, check, now);
        alert
            .annotations
            .extend([("summary".into(), summary), ("description".into(), description)]);
        alert
    }

    /// An alert with the evidence of a check's last result.
    fn alert(&self, name: &str, check: &Check, now: Timestamp) -> Alert {
        let stats = check.slot.read();
        let reason = stats.last_outcome.and_then(Outcome::reason);
        let address = check.target.destination().unwrap_or(check.target.endpoint());
        let annotations = [
            ("runbook_url", Some(format!("{}/{name}.md", self.runbook_base))),
            (
                "address",
                check.definition.probe.protocol().uses_network().then(|| address.to_string()),
            ),
            ("reason", reason.map(|reason| reason.as_str().to_owned())),
            ("detail", stats.detail.map(String::from)),
            ("last_success", stats.last_success.map(|at| at.to_string())),
        ];
        Alert {
            labels: self.labels(name, check),
            annotations: annotations
                .into_iter()
                .filter_map(|(k, v)| Some((k.into(), v?)))
                .collect(),
            link: self.link(check),
            since: now,
            ended: None,
            is_shared: check.slot.is_shared(),
        }
    }

    /// The page of the check's service.
    fn link(&self, check: &Check) -> Option<String> {
        let mut url = self.external_url.clone()?;
        url.path_segments_mut().ok()?.pop_if_empty().extend(["ui", "service"]);
        url.query_pairs_mut().append_pair("name", check.service.as_str());
        Some(url.into())
    }
}
