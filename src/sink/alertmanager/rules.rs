//! Which alerts follow from the statuses of a service.
//!
//! They have the names, labels and severities of the rules in `alerts/rollcall.alerts.yml` that
//! need no history, so that the same routes and inhibitions apply.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use super::{
    alert::{Alert, CERTIFICATE, CHECK_DOWN, CHECK_UNKNOWN, Labels, SEVERITIES, TARGET_DOWN},
    doubts::Doubts,
    findings::{Elsewhere, Findings},
    page::{self, Candidate, Stage, Tally},
    template::Template,
};
use crate::{
    judge::service::{self, State},
    model::{CheckKey, Status, clock::Timestamp},
    monitor::{
        checks::{Check, InstanceView, NODE_INSTANCE, Part, discovered, grace::Graces},
        cluster::SharedCheck,
        hub,
    },
    sink::{
        AlertingConfig,
        observed::{Condition, Evidence, Snapshot, notices},
    },
};

/// The rules with their settings.
#[derive(Debug)]
pub(crate) struct Rules {
    pub(super) template: Template,
    pub(super) check_down: bool,
    /// This daemon's part of the service `_node`.
    pub(super) node: Part,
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
    pub(super) doubts: &'a Doubts,
    pub(super) graces: &'a Graces,
    /// The checks that its pages name so far.
    pub(super) paged: &'a [String],
    /// The check that has intermittent errors, and their percentage.
    pub(super) errors: Option<(&'a str, u8)>,
}

/// This daemon's checks of one id and protocol.
#[derive(Default)]
struct Targets<'a> {
    tally: Tally,
    critical: Vec<&'a Check>,
    unknown: Vec<&'a Check>,
    in_maintenance: Vec<&'a Check>,
    /// Whether a present result of this daemon shows a failure.
    has_evidence: bool,
    is_shared: bool,
    /// Those that have long been without a result, and whether any has been for a short time.
    overdue: Vec<&'a Check>,
    is_awaited: bool,
    any: Option<&'a Check>,
}

/// By the id and the protocol. A check that only other daemons have has no protocol.
type Checks<'a> = BTreeMap<(&'a str, &'static str), Targets<'a>>;

impl<'a> Targets<'a> {
    /// Returns what the check contributes to the verdict, and whether that is unconfirmed.
    fn add(&mut self, check: &'a Check, condition: Condition, graces: &Graces) -> (State, bool) {
        let Condition { status, evidence } = condition;
        self.any = Some(check);
        self.is_shared |= check.slot.is_shared();
        self.is_awaited |= evidence == Evidence::Awaited;
        self.overdue.extend((evidence == Evidence::Overdue).then_some(check));
        let is_unconfirmed = evidence == Evidence::Unconfirmed;
        let state = match status {
            Status::Critical => {
                self.critical.push(check);
                self.has_evidence |= !is_unconfirmed;
                State::Critical
            }
            Status::Unknown => {
                self.unknown.push(check);
                // A failure from before a restart is pending too, until it is probed.
                let own = graces.contribution(check, true);
                let is_silent = matches!(own, State::Starting | State::Inconclusive);
                if is_silent { own } else { State::Pending }
            }
            // For a page, a warning or a stale success counts like any success.
            Status::Passing | Status::Warning => State::Passing,
            Status::Maintenance => {
                self.in_maintenance.push(check);
                State::Maintenance
            }
        };
        self.tally.count(state, is_unconfirmed);
        (state, is_unconfirmed)
    }
}

/// Whether its alerts follow from the verdicts of a hub, be that this daemon or another.
fn is_of_hub(check: &Check) -> bool {
    discovered::source(&check.meta) == Some(hub::SOURCE)
        || discovered::is_left_to_hub(&check.meta, check.definition.id.as_str())
}

impl Rules {
    pub(crate) fn new(config: &AlertingConfig, place: Place<'_>) -> Self {
        Self {
            template: Template::new(config, place.node_name, place.is_in_cluster),
            check_down: config.check_down.unwrap_or(place.sees_all),
            node: Part::of_node(place.node_name),
            exempt: place.exempt,
        }
    }

    /// The names of the alerts about outages that can fire.
    pub(super) fn names(&self) -> &'static [&'static str] {
        if self.check_down { &[CHECK_DOWN, TARGET_DOWN] } else { &[TARGET_DOWN] }
    }

    /// What follows for a service, if the checks in `failing` are taken as critical, but unconfirmed.
    pub(super) fn evaluate(
        &self,
        service: Service<'_>,
        failing: &[CheckKey],
        now: Timestamp,
    ) -> Findings {
        let Service { instances, shared, snapshot, doubts, graces, .. } = service;
        let failing: HashSet<_> = failing.iter().collect();
        let mut findings = Findings {
            exists: instances
                .iter()
                .any(|it| discovered::source(&it.instance.meta) != Some(hub::SOURCE)),
            elsewhere: Elsewhere::new(shared, instances, snapshot.is_catalog_stale),
            ..Findings::default()
        };
        let elsewhere = findings.elsewhere.instances.iter();
        let mut all: Vec<_> = elsewhere.map(|(whole, state)| (*whole, (*state, false))).collect();
        let mut checks = Checks::new();
        for view in instances.iter().filter(|it| it.instance.service.as_str() != self.exempt) {
            let unchecked =
                if view.maintenance.is_some() { State::Maintenance } else { State::Passing };
            let mut states = vec![(unchecked, false)];
            for check in view.checks.iter().filter(|it| !is_of_hub(it)) {
                let key =
                    (check.definition.id.as_str(), check.definition.probe.probe_type().as_str());
                let condition = if !failing.is_empty() && failing.contains(&check.key()) {
                    Condition { status: Status::Critical, evidence: Evidence::Unconfirmed }
                } else {
                    doubts.apply(check, snapshot.condition(check))
                };
                // The hub hears of failures only, so a lack of results and a certificate are told of here.
                if condition.status != Status::Critical || !discovered::is_reported(&check.meta) {
                    states.push(checks.entry(key).or_default().add(check, condition, graces));
                }
                if condition.evidence == Evidence::Unconfirmed {
                    self.await_confirmation(check, condition.status, &mut findings);
                }
                if check.slot.read_numbers().certificate_expiry.is_some() {
                    self.judge_certificate(check, condition, now, &mut findings);
                }
            }
            let whole = Part::whole_of(&view.instance.id, &view.instance.meta);
            all.push((
                whole,
                states.into_iter().max_by_key(|it| page::weight(*it)).unwrap_or_default(),
            ));
        }
        let whole = Tally::of_instances(all);
        for targets in checks.values() {
            self.judge_targets(targets, now, &mut findings);
        }
        if self.check_down {
            let erring = self.judge_errors(service, &checks, now);
            self.judge_pages(service, (&whole, checks), now, &mut findings);
            if let Some(alert) = erring.filter(|_| !findings.firing.iter().any(Alert::is_page)) {
                findings.unverified.remove(&alert.labels);
                findings.recovering.remove(&alert.labels);
                findings.firing.push(alert);
            }
        }
        findings
    }

    /// The page for intermittent errors. It has the name of the page that the service has already, if it can.
    fn judge_errors(
        &self,
        service: Service<'_>,
        checks: &Checks<'_>,
        now: Timestamp,
    ) -> Option<Alert> {
        let (erring, percent) = service.errors?;
        let mut names = service.paged.iter().map(String::as_str).chain([erring]);
        let check = names.find_map(|name| checks.iter().find(|((id, _), _)| *id == name)?.1.any)?;
        Some(self.template.intermittent(check, percent, now))
    }

    /// Keeps the alerts about a target from being sent, and from ending.
    fn await_confirmation(&self, check: &Check, status: Status, findings: &mut Findings) {
        let mut all = vec![self.template.labels(TARGET_DOWN, check)];
        if status != Status::Passing || !check.definition.probe.judges_expiry() {
            all.extend(self.certificate_labels(check));
        }
        findings.undecided.extend(all.iter().cloned());
        findings.unverified.extend(all);
    }

    /// Adds the warnings about the checks of one id and protocol.
    fn judge_targets(&self, targets: &Targets<'_>, now: Timestamp, findings: &mut Findings) {
        let Targets { critical, unknown, overdue, is_awaited, any, .. } = targets;
        match (overdue.first(), any) {
            (Some(check), _) => {
                findings.firing.push(self.template.check_unknown(check, overdue.len(), now));
            }
            (None, Some(check)) if *is_awaited => {
                findings.undecided.insert(self.template.labels(CHECK_UNKNOWN, check));
            }
            (None, _) => {}
        }
        findings.firing.extend(critical.iter().map(|check| self.template.target_down(check, now)));
        let labels = |check: &&Check| self.template.labels(TARGET_DOWN, check);
        findings.undecided.extend(unknown.iter().map(labels));
        findings.in_maintenance.extend(targets.in_maintenance.iter().map(labels));
    }

    /// Adds what follows from the verdict on the `whole` service for the page of each check.
    fn judge_pages(
        &self,
        Service { instances, shared, snapshot, paged, .. }: Service<'_>,
        (whole, checks): (&Tally, Checks<'_>),
        now: Timestamp,
        findings: &mut Findings,
    ) {
        let (mut checks, others) = (checks, std::mem::take(&mut findings.elsewhere.targets));
        let unassigned = findings.elsewhere.unassigned;
        for id in others.keys() {
            if !checks.keys().any(|(known, _)| known == &id.as_str()) {
                checks.insert((id, ""), Targets::default());
            }
        }
        let candidate = |((id, _), here): (&(&str, _), &Targets<'_>)| {
            let is_meant =
                |it: &&SharedCheck| it.check.as_ref().is_some_and(|it| it.as_str() == *id);
            let failing = shared.iter().filter(is_meant).filter(|it| it.status == Status::Critical);
            let has_sender = failing.clone().any(|it| !it.is_own && !it.is_silent);
            Candidate {
                targets: here.tally.with(others.get(*id).copied().unwrap_or_default() + unassigned),
                is_eligible: !here.critical.is_empty()
                    || (has_sender && !snapshot.is_catalog_stale),
                is_kept: others.is_empty() && paged.iter().any(|it| it == id),
                since: failing.map(|it| it.since).min(),
            }
        };
        let candidates: Vec<_> = checks.iter().map(candidate).collect();
        // Nodes are not instances of one service: each that fails takes its own instances with it.
        let is_of_nodes =
            instances.first().is_some_and(|it| it.instance.service.as_str() == NODE_INSTANCE);
        // The page of a check that has been renamed stays until the new name has one.
        let has_page = checks.keys().any(|(id, _)| paged.iter().any(|it| it == id));
        if !has_page && whole.stage() >= Stage::Undecided {
            findings.elsewhere.kept.extend(paged.iter().map(Into::into));
        }
        let stages = page::stages(whole, &candidates);
        let rest = candidates.iter().map(|it| &it.targets).zip(stages);
        for (((id, _), here), (targets, stage)) in checks.iter().zip(rest) {
            let (whole, stage) =
                if is_of_nodes { (targets, targets.stage()) } else { (whole, stage) };
            if here.any.is_none() && stage >= Stage::Undecided {
                findings.elsewhere.kept.insert((*id).into());
            }
            self.judge_page(here, (stage, targets, whole), (snapshot, now), findings);
        }
    }

    /// Adds the page that names one check, as far as this daemon's `here` targets of it support that.
    fn judge_page(
        &self,
        here: &Targets<'_>,
        (stage, targets, whole): (Stage, &Tally, &Tally),
        (snapshot, now): (&Snapshot, Timestamp),
        findings: &mut Findings,
    ) {
        let Targets { critical, has_evidence, is_shared, any, .. } = here;
        let Some(check) = critical.first().copied().or(*any) else { return };
        let (counts, labels) = (targets.counts(), || self.template.labels(CHECK_DOWN, check));
        // Other daemons may have instances too, which the catalog will show in a moment.
        let is_early = snapshot.is_starting
            && snapshot.is_catalog_stale
            && critical.iter().any(|check| !check.slot.is_shared());
        let is_outdated = !has_evidence && (snapshot.is_catalog_stale || !critical.is_empty());
        let is_unverified = match stage {
            Stage::Due if !critical.is_empty() && !is_early => {
                let alert =
                    self.template.check_down(check, counts.failing(), counts.in_service(), now);
                findings.firing.push(alert);
                !(*has_evidence && whole.is_certain())
            }
            Stage::Due | Stage::Undecided => {
                findings.undecided.insert(labels());
                findings.verified.extend(has_evidence.then(labels));
                counts.failing() > 0 && is_outdated
            }
            Stage::Doubtful => {
                findings.undecided.insert(labels());
                true
            }
            Stage::Recovering => {
                findings.recovering.insert(labels());
                // Each owner counts the time of a recovery from another moment, so one may have ended it.
                *is_shared || is_outdated
            }
            Stage::Over => {
                let is_out = whole.counts().verdict().condition == service::Condition::Maintenance;
                findings.in_maintenance.extend(is_out.then(labels));
                false
            }
        };
        findings.unverified.extend(is_unverified.then(labels));
    }

    /// Those of the page and of the warning about a certificate.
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
        let Some(notice) =
            notices::expiring(check, &check.slot.read_numbers(), now).filter(|_| serves)
        else {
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
        let alert = self.template.certificate(check, now);
        if notice.is_urgent {
            let [labels, _] = self.certificate_labels(check);
            findings.firing.push(Alert { labels, ..alert.clone() });
        }
        findings.firing.push(alert);
    }
}
