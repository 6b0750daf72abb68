//! Which alerts follow from the statuses of a service.
//!
//! They have the names, labels and severities of the rules in `alerts/rollcall.alerts.yml` that
//! need no history, so that the same routes and inhibitions apply.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use rollcall_judge::{alarm::Alarm, incident::ServiceState};
use rollcall_model::{CheckKey, Status, clock::Timestamp};
use rollcall_monitor::{
    checks::{Check, InstanceView, Part, discovered},
    cluster::SharedCheck,
    profiles::{self, Profile},
};

use super::{
    alert::{Alert, CERTIFICATE, CHECK_DOWN, CHECK_UNKNOWN, Labels, SEVERITIES, TARGET_DOWN},
    doubts::Doubts,
    findings::{Elsewhere, Findings},
    template::Template,
};
use crate::{
    AlertingConfig,
    observed::{Condition, Evidence, Snapshot, notices},
};

/// While a service has errors, the alert about one of its targets ends only after so many passes in a row. A target that
/// fails a fifth of its probes has such a run once in a hundred.
const PASSES_AFTER_ERRORS: i32 = 20;

/// The rules with their settings.
#[derive(Debug)]
pub struct Rules {
    pub(super) template: Template,
    /// Whether this daemon sends pages.
    pub(super) check_down: bool,
    /// Whether the targets of a service that pages get alerts too.
    pub(super) target_down_with_page: bool,
    probes_targets: bool,
    /// This daemon's part of the service `_node`.
    pub(super) node: Part,
    /// A service that has an alert of its own.
    pub(super) exempt: &'static str,
}

/// The daemon that the rules run in.
#[derive(Debug, Clone, Copy)]
pub struct Place<'a> {
    pub node_name: &'a str,
    /// Whether it knows of all instances of its services.
    pub sees_all: bool,
    pub is_in_cluster: bool,
    /// Whether the series about targets are its own, so that its alerts can stand in for the rules about them.
    pub probes_targets: bool,
    /// A service that has an alert of its own.
    pub exempt: &'static str,
}

/// One service, as the rules see it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Service<'a> {
    pub(super) instances: &'a [InstanceView],
    /// Its shared checks in the whole cluster.
    pub(super) shared: &'a [SharedCheck],
    pub(super) snapshot: &'a Snapshot,
    pub(super) doubts: &'a Doubts,
    /// As it was in the last sample.
    pub(super) state: &'a ServiceState,
    /// Present if it had one in the last sample.
    pub(super) profile: Option<&'a Profile>,
}

/// This daemon's checks of one id and protocol.
#[derive(Default)]
pub(super) struct Targets<'a> {
    pub(super) critical: Vec<&'a Check>,
    pub(super) unknown: Vec<&'a Check>,
    in_maintenance: Vec<&'a Check>,
    /// Those that errors make critical now and then, and that serve at the moment. Their alerts would come and go.
    between_errors: Vec<&'a Check>,
    /// Whether a present result of this daemon shows a failure.
    pub(super) has_evidence: bool,
    /// The checks that have long been without a result.
    overdue: Vec<&'a Check>,
    /// Whether any has been without a result for a short time.
    is_awaited: bool,
    /// One of the checks, for the labels that all have in common.
    pub(super) any: Option<&'a Check>,
}

impl<'a> Targets<'a> {
    fn add(&mut self, check: &'a Check, condition: Condition, may_relapse: bool) {
        let Condition { status, evidence } = condition;
        self.any = Some(check);
        match evidence {
            Evidence::Awaited => self.is_awaited = true,
            Evidence::Overdue => self.overdue.push(check),
            Evidence::Current | Evidence::Unconfirmed => {}
        }
        match status {
            Status::Critical => {
                self.critical.push(check);
                if evidence != Evidence::Unconfirmed {
                    self.has_evidence = true;
                }
            }
            Status::Unknown => self.unknown.push(check),
            Status::Maintenance => self.in_maintenance.push(check),
            Status::Passing | Status::Warning if may_relapse => self.between_errors.push(check),
            Status::Passing | Status::Warning => {}
        }
    }
}

/// Whether the alerts about a check follow from a stated verdict instead of its status, at this daemon or at another.
fn is_judged_elsewhere(check: &Check) -> bool {
    discovered::has_stated_verdict(&check.meta)
        || discovered::is_left_to_hub(&check.meta, check.definition.id.as_str())
}

impl Rules {
    pub fn new(config: &AlertingConfig, place: Place<'_>) -> Self {
        Self {
            template: Template::new(config, place.node_name, place.is_in_cluster),
            check_down: config.check_down.unwrap_or(place.sees_all),
            target_down_with_page: config.target_down_with_page,
            probes_targets: place.probes_targets,
            node: Part::of_node(place.node_name),
            exempt: place.exempt,
        }
    }

    /// The names of Prometheus' rules about outages that these alerts stand in for.
    pub(super) fn names(&self) -> &'static [&'static str] {
        match (self.probes_targets, self.check_down) {
            (true, true) => &[CHECK_DOWN, TARGET_DOWN],
            (true, false) => &[TARGET_DOWN],
            (false, _) => &[],
        }
    }

    /// What follows for a service, if the checks in `failing` are taken as critical, but unconfirmed.
    pub(super) fn evaluate(
        &self,
        service: Service<'_>,
        failing: &[CheckKey],
        now: Timestamp,
    ) -> Findings {
        let Service { instances, shared, snapshot, doubts, .. } = service;
        let failing: HashSet<_> = failing.iter().collect();
        let mut findings = Findings {
            exists: instances
                .iter()
                .any(|view| !discovered::has_stated_verdict(&view.instance.meta)),
            elsewhere: Elsewhere::new(shared, instances, snapshot.is_catalog_stale),
            ..Findings::default()
        };
        let mut checks = BTreeMap::<_, Targets<'_>>::new();
        let failure = service.state.failure.as_ref();
        let has_errors = failure.is_some_and(|failure| failure.health.errors().is_some());
        let may_relapse = |check: &Check| {
            has_errors && check.slot.read_numbers().streak.signed() < PASSES_AFTER_ERRORS
        };
        let views = instances.iter().filter(|view| view.instance.service.as_str() != self.exempt);
        for check in views.flat_map(|view| &view.checks).filter(|check| !is_judged_elsewhere(check))
        {
            let key = (check.definition.id.as_str(), check.definition.probe.probe_type().as_str());
            let condition = if !failing.is_empty() && failing.contains(&check.key()) {
                Condition { status: Status::Critical, evidence: Evidence::Unconfirmed }
            } else {
                doubts.apply(check, snapshot.condition(check))
            };
            // The hub hears of failures only, so a lack of results and a certificate are told of here.
            if condition.status != Status::Critical || !discovered::is_reported(&check.meta) {
                let condition = snapshot.for_people(check, condition);
                checks.entry(key).or_default().add(check, condition, may_relapse(check));
            }
            if condition.evidence == Evidence::Unconfirmed {
                self.await_confirmation(check, condition.status, &mut findings);
            }
            if check.slot.read_numbers().certificate_expiry.is_some() {
                self.judge_certificate(check, condition, now, &mut findings);
            }
        }
        for targets in checks.values() {
            let awaits_sample = !targets.critical.is_empty() && service.state.failure.is_none();
            if targets.is_awaited || awaits_sample {
                findings.is_awaited = true;
            }
            self.judge_targets(targets, now, &mut findings);
            if self.check_down {
                self.add_page(service, targets, now, &mut findings);
            }
        }
        findings
    }

    /// Keeps the alerts about a target from being sent, and from ending.
    fn await_confirmation(&self, check: &Check, status: Status, findings: &mut Findings) {
        let mut all = vec![self.template.labels(TARGET_DOWN, check)];
        // If a check warns of an expiry by itself, its passing says that no alert about the certificate is due.
        if status != Status::Passing || !check.definition.probe.judges_expiry() {
            all.extend(self.certificate_labels(check));
        }
        findings.undecided.extend(all.iter().cloned());
        findings.unverified.extend(all);
    }

    /// Adds the warnings about the checks of one id and protocol.
    fn judge_targets(&self, targets: &Targets<'_>, now: Timestamp, findings: &mut Findings) {
        let Targets { critical, unknown, overdue, is_awaited, any, .. } = targets;
        if let Some(check) = overdue.first() {
            findings.firing.push(self.template.check_unknown(check, overdue.len(), now));
        } else if *is_awaited && let Some(check) = any {
            findings.undecided.insert(self.template.labels(CHECK_UNKNOWN, check));
        }
        findings.firing.extend(critical.iter().map(|check| self.template.target_down(check, now)));
        let labels = |check: &&Check| self.template.labels(TARGET_DOWN, check);
        findings.undecided.extend(unknown.iter().chain(&targets.between_errors).map(labels));
        findings.in_maintenance.extend(targets.in_maintenance.iter().map(labels));
    }

    /// The labels of the page and of the warning about a certificate.
    fn certificate_labels(&self, check: &Check) -> [Labels; 2] {
        SEVERITIES.map(|severity| {
            let mut labels = self.template.labels(CERTIFICATE, check);
            Arc::make_mut(&mut labels).insert("severity".to_owned(), severity.to_owned());
            labels
        })
    }

    /// Adds the alerts about a certificate that is still valid: a warning, and a page once its renewal
    /// is urgent.
    fn judge_certificate(
        &self,
        check: &Check,
        Condition { status, evidence }: Condition,
        now: Timestamp,
        findings: &mut Findings,
    ) {
        let serves = matches!(status, Status::Passing | Status::Warning);
        let notice =
            if serves { notices::expiring(check, &check.slot.read_numbers(), now) } else { None };
        let Some(notice) = notice else {
            let is_renewed = status == Status::Passing && check.slot.lifetimes().own().is_some();
            // Other trouble does not renew it.
            if !is_renewed && status != Status::Maintenance {
                let labels = self.certificate_labels(check);
                if evidence == Evidence::Current {
                    findings.verified.extend(labels.clone());
                }
                findings.undecided.extend(labels);
            }
            return;
        };
        // The routes make one notification of the alerts that share it.
        let incident = notice.topic.certificate_key().map(Into::into);
        let alert = Alert { incident, ..self.template.certificate(check, &notice, now) };
        let alarm = Alarm::of_certificate(notice.is_urgent, profiles::never_pages(&check.meta));
        if alarm == Alarm::Page {
            let [labels, _] = self.certificate_labels(check);
            findings.firing.push(Alert { labels, ..alert.clone() });
        }
        findings.firing.push(alert);
    }
}
