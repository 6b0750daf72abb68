//! Which alerts follow from the statuses of a service.
//!
//! They have the names, labels and severities of the rules in `alerts/rollcall.alerts.yml` that
//! need no history, so that the same routes and inhibitions apply.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
};

use arcstr::ArcStr;
use url::Url;

use super::alert::{Alert, DAEMON, Labels};
use crate::{
    model::{CheckId, CheckKey, Outcome, Reason, Status, Validity, clock::Timestamp},
    monitor::{
        checks::{Check, InstanceView, NODE_INSTANCE, discovered},
        cluster::SharedCheck,
    },
    sink::{
        AlertingConfig,
        observed::{Condition, Evidence, Snapshot},
    },
};

pub(super) const CHECK_DOWN: &str = "RollcallCheckDown";
const TARGET_DOWN: &str = "RollcallTargetDown";
const CHECK_UNKNOWN: &str = "RollcallCheckUnknown";
const CERTIFICATE: &str = "RollcallCertificateExpiry";

pub(super) const SEVERITIES: [&str; 2] = ["critical", "warning"];

/// The rules with their settings.
#[derive(Debug)]
pub(crate) struct Rules {
    labels: BTreeMap<String, String>,
    check_down: bool,
    /// The value of the label `daemon`, and whether the settings give it to every alert.
    daemon: (ArcStr, bool),
    is_in_cluster: bool,
    runbook_base: String,
    external_url: Option<Url>,
    /// A service that has an alert of its own.
    exempt: &'static str,
}

/// The daemon that the rules run in.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place<'a> {
    pub(crate) node_name: &'a str,
    /// Whether it knows of all instances of its services.
    pub(crate) sees_all: bool,
    pub(crate) is_in_cluster: bool,
    /// A service that has an alert of its own.
    pub(crate) exempt: &'static str,
}

/// One service, as the rules see it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Service<'a> {
    pub(super) instances: &'a [InstanceView],
    /// Its checks in the whole cluster, which all count for its state.
    pub(super) shared: &'a [SharedCheck],
    pub(super) snapshot: &'a Snapshot,
}

/// What the rules say about one service.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) firing: Vec<Alert>,
    /// Alerts that stay as they are, because their targets have no status yet.
    pub(super) undecided: BTreeSet<Labels>,
    /// Those of them that rest only on a catalog that is out of date.
    pub(super) unverified: BTreeSet<Labels>,
    /// Pages whose condition is over, although some of their targets are still critical.
    pub(super) recovering: BTreeSet<Labels>,
    /// Whether the service has any instance.
    pub(super) exists: bool,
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
                Some(count) if *status != Status::Unknown => count.healthy += 1,
                Some(_) | None => found.unknown += 1,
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
        labels.get("alertname").is_some_and(|name| name == CHECK_DOWN)
            && count.is_some_and(|it| !it.is_also_here && it.critical + self.unknown > it.healthy)
    }
}

/// The checks of one id and protocol.
#[derive(Default)]
struct Tally<'a> {
    critical: Vec<&'a Check>,
    unknown: Vec<&'a Check>,
    healthy: usize,
    /// Those of unknown status that may soon have one.
    open: usize,
    /// Those that have long been without a result, and whether any has been for a short time.
    overdue: Vec<&'a Check>,
    is_awaited: bool,
    any: Option<&'a Check>,
}

impl<'a> Tally<'a> {
    fn add(&mut self, check: &'a Check, Condition { status, evidence }: Condition) {
        self.any = Some(check);
        match status {
            Status::Critical => self.critical.push(check),
            Status::Unknown => self.unknown.push(check),
            Status::Passing | Status::Warning => self.healthy += 1,
            Status::Maintenance => {}
        }
        match evidence {
            Evidence::Current => {}
            Evidence::Awaited => {
                self.open += usize::from(status == Status::Unknown);
                self.is_awaited = true;
            }
            Evidence::Overdue => self.overdue.push(check),
        }
    }
}

impl Rules {
    pub(crate) fn new(config: &AlertingConfig, place: Place<'_>) -> Self {
        let mut labels = BTreeMap::from([("job".to_owned(), "rollcall".to_owned())]);
        labels.extend(config.labels.clone());
        let own = labels.remove(DAEMON);
        Self {
            daemon: (own.as_deref().unwrap_or(place.node_name).into(), own.is_some()),
            labels,
            check_down: config.check_down.unwrap_or(place.sees_all),
            is_in_cluster: place.is_in_cluster,
            runbook_base: config.runbook_base.trim_end_matches('/').to_owned(),
            external_url: config.external_url.as_ref().and_then(|url| url.parse().ok()),
            exempt: place.exempt,
        }
    }

    /// The names of the alerts about outages that can fire.
    pub(super) fn names(&self) -> &'static [&'static str] {
        if self.check_down { &[CHECK_DOWN, TARGET_DOWN] } else { &[TARGET_DOWN] }
    }

    /// What follows for a service, if the checks in `failing` are taken as critical.
    pub(super) fn evaluate(
        &self,
        service: Service<'_>,
        failing: &[CheckKey],
        now: Timestamp,
    ) -> Findings {
        let Service { instances, shared, snapshot } = service;
        let failing: HashSet<_> = failing.iter().collect();
        let mut findings = Findings {
            exists: !instances.is_empty(),
            elsewhere: Elsewhere {
                is_stale: snapshot.is_catalog_stale,
                ..Elsewhere::new(shared, instances)
            },
            ..Findings::default()
        };
        let mut tallies = BTreeMap::<_, Tally<'_>>::new();
        let checks = instances.iter().flat_map(|instance| &instance.checks);
        for check in checks.filter(|check| check.service.as_str() != self.exempt) {
            let key = (&check.definition.id, check.definition.probe.probe_type().as_str());
            let condition = if !failing.is_empty() && failing.contains(&check.key()) {
                Condition { status: Status::Critical, evidence: Evidence::Current }
            } else {
                snapshot.condition(check)
            };
            tallies.entry(key).or_default().add(check, condition);
            if check.slot.read_numbers().certificate_expiry.is_some() {
                self.judge_certificate(check, condition.status, now, &mut findings);
            }
        }
        for ((id, _), tally) in tallies {
            self.judge((id, tally), snapshot, now, &mut findings);
        }
        findings
    }

    /// Adds what follows for the checks of one id and protocol.
    fn judge(
        &self,
        (id, tally): (&CheckId, Tally<'_>),
        snapshot: &Snapshot,
        now: Timestamp,
        findings: &mut Findings,
    ) {
        let Tally { critical, unknown, healthy, open, overdue, is_awaited, any } = tally;
        match (overdue.first(), any) {
            (Some(check), _) => {
                findings.firing.push(self.check_unknown(check, overdue.len(), now));
            }
            (None, Some(check)) if is_awaited => {
                findings.undecided.insert(self.labels(CHECK_UNKNOWN, check));
            }
            (None, _) => {}
        }
        let others = findings.elsewhere.counts.entry(id.shared()).or_default();
        others.is_also_here = true;
        let (down, up) = (critical.len() + others.critical, healthy + others.healthy);
        // These cannot keep a page from beginning, and do not end it while others are critical.
        let unknown_for_long = if down > 0 { unknown.len() - open } else { 0 };
        // Other daemons may have instances too, which the catalog will show in a moment.
        let is_early = snapshot.is_starting
            && snapshot.is_catalog_stale
            && critical.iter().any(|check| !check.slot.is_shared());
        let open = open + findings.elsewhere.unknown;
        findings.firing.extend(critical.iter().map(|check| self.target_down(check, now)));
        findings.undecided.extend(unknown.iter().map(|check| self.labels(TARGET_DOWN, check)));
        // Failures show sooner than successes, so targets without a status count for neither
        // side: the alert begins and ends only if they could not change that.
        match critical.first().copied().or(any).filter(|_| self.check_down) {
            Some(check) if !critical.is_empty() && down > up + open && !is_early => {
                findings.firing.push(self.check_down(check, down, down + up + open, now));
            }
            Some(check) if down + open + unknown_for_long > up => {
                if snapshot.is_catalog_stale && critical.is_empty() && down > 0 {
                    findings.unverified.insert(self.labels(CHECK_DOWN, check));
                }
                findings.undecided.insert(self.labels(CHECK_DOWN, check));
            }
            Some(check) if down > 0 => {
                findings.recovering.insert(self.labels(CHECK_DOWN, check));
            }
            Some(_) | None => {}
        }
    }

    /// Adds the alerts about a certificate that is still valid: a warning, and a page once its renewal
    /// is urgent.
    fn judge_certificate(
        &self,
        check: &Check,
        status: Status,
        now: Timestamp,
        findings: &mut Findings,
    ) {
        let labels = |severity: &str| {
            let mut labels = self.labels(CERTIFICATE, check);
            Arc::make_mut(&mut labels).insert("severity".to_owned(), severity.to_owned());
            labels
        };
        let results = check.slot.read_numbers();
        match (status, results.last_outcome) {
            (Status::Warning, Some(Outcome::Warning(Reason::TlsExpired))) => {}
            (Status::Passing | Status::Maintenance, _) => return,
            // Other trouble does not renew it.
            _ => return findings.undecided.extend(SEVERITIES.map(labels)),
        }
        let lifetimes = check.slot.lifetimes();
        let both = [
            (results.certificate_expiry, lifetimes.own()),
            (results.chain_expiry, lifetimes.chain()),
        ];
        let mut known = both.into_iter().filter_map(|(expiry, lifetime)| expiry.zip(lifetime));
        let is_urgent = known.any(|(expiry, lifetime)| {
            let start = Timestamp::default();
            expiry.since(now) < Validity { start, expiry: start.after(lifetime) }.urgent_within()
        });
        let mut alert = self.alert(CERTIFICATE, check, now);
        let description = format!(
            "Renew the certificate of target {} of service {}.",
            check.instance, check.service
        );
        let summary = "The certificate of a target expires soon.".to_owned();
        alert
            .annotations
            .extend([("summary".into(), summary), ("description".into(), description)]);
        if is_urgent {
            findings.firing.push(Alert { labels: labels("critical"), ..alert.clone() });
        }
        findings.firing.push(alert);
    }

    fn labels(&self, name: &str, check: &Check) -> Labels {
        let mut labels = self.labels.clone();
        let mut set = |name: &str, value: &str| labels.insert(name.to_owned(), value.to_owned());
        let meta = |key| discovered::source(&check.meta).and(check.meta.get(key));
        set("alertname", name);
        set("severity", SEVERITIES[usize::from(name != CHECK_DOWN)]);
        set("service_name", check.service.as_str());
        set("check", check.definition.id.as_str());
        if name != CERTIFICATE {
            set("protocol", check.definition.probe.probe_type().as_str());
        }
        if let Some(namespace) = meta(discovered::NAMESPACE) {
            set(discovered::NAMESPACE, namespace);
            set("namespace", namespace);
        }
        if matches!(name, TARGET_DOWN | CERTIFICATE) {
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
            check.definition.probe.probe_type().as_str(),
            check.definition.id,
        );
        let mut alert = self.alert(TARGET_DOWN, check, now);
        alert
            .annotations
            .insert("summary".into(), "A target is failing its health check.".to_owned());
        alert.annotations.insert("description".into(), description);
        alert.since_ms = check.slot.read_numbers().changed.unwrap_or(now).millis();
        alert
    }

    fn check_down(&self, check: &Check, down: usize, total: usize, now: Timestamp) -> Alert {
        let description = format!(
            "{down} of {total} targets of {} check {} of service {} are critical, such as {}.",
            check.definition.probe.probe_type().as_str(),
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

    fn check_unknown(&self, check: &Check, count: usize, now: Timestamp) -> Alert {
        let description = format!(
            "The {} check {} of service {} has no recent result for {count} of its targets, such as {}.",
            check.definition.probe.probe_type().as_str(),
            check.definition.id,
            check.service,
            check.instance,
        );
        let summary = "Nobody knows whether targets of a check are healthy.".to_owned();
        let mut alert = self.alert(CHECK_UNKNOWN, check, now);
        alert
            .annotations
            .extend([("summary".into(), summary), ("description".into(), description)]);
        // It is about this daemon's probes, which no other daemon continues.
        Alert { is_shared: false, ..alert }
    }

    /// The label `daemon`, unless other daemons may have to continue or end the alert.
    fn daemon(&self, name: &str, check: &Check) -> Option<ArcStr> {
        let is_of_kubernetes =
            discovered::source(&check.meta).is_some_and(|source| source.starts_with("kubernetes-"));
        let is_common = match name {
            // The daemons of a cluster count the same instances.
            CHECK_DOWN => {
                check.slot.is_shared()
                    || is_of_kubernetes
                    || (self.is_in_cluster && check.service.as_str() != NODE_INSTANCE)
            }
            TARGET_DOWN | CERTIFICATE => check.slot.is_shared() || is_of_kubernetes,
            _ => false,
        };
        let (daemon, is_configured) = &self.daemon;
        (*is_configured || !is_common).then(|| daemon.clone())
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
                check.definition.probe.probe_type().uses_network().then(|| address.to_string()),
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
            daemon: self.daemon(name, check),
            since_ms: now.millis(),
            ended_ms: None,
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
