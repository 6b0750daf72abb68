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
    template::Template,
};
use crate::{
    model::{CheckId, CheckKey, Outcome, Reason, Status, Validity, clock::Timestamp},
    monitor::{
        checks::{Check, InstanceView},
        cluster::SharedCheck,
    },
    sink::{
        AlertingConfig,
        observed::{Condition, Evidence, Snapshot},
    },
};

/// The rules with their settings.
#[derive(Debug)]
pub(crate) struct Rules {
    template: Template,
    pub(super) check_down: bool,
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
}

/// The checks of one id and protocol.
#[derive(Default)]
struct Tally<'a> {
    critical: Vec<&'a Check>,
    unknown: Vec<&'a Check>,
    healthy: usize,
    /// How many of the critical ones, and how many of the healthy ones, are unconfirmed.
    unconfirmed_down: usize,
    unconfirmed_up: usize,
    is_shared: bool,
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
        self.is_shared |= check.slot.is_shared();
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
            Evidence::Unconfirmed if status == Status::Critical => self.unconfirmed_down += 1,
            Evidence::Unconfirmed => self.unconfirmed_up += 1,
        }
    }
}

impl Rules {
    pub(crate) fn new(config: &AlertingConfig, place: Place<'_>) -> Self {
        Self {
            template: Template::new(config, place.node_name, place.is_in_cluster),
            check_down: config.check_down.unwrap_or(place.sees_all),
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
        let Service { instances, shared, snapshot, doubts } = service;
        let failing: HashSet<_> = failing.iter().collect();
        let mut findings = Findings {
            exists: !instances.is_empty(),
            elsewhere: Elsewhere::new(shared, instances, snapshot.is_catalog_stale),
            ..Findings::default()
        };
        let mut tallies = BTreeMap::<_, Tally<'_>>::new();
        let checks = instances.iter().flat_map(|instance| &instance.checks);
        for check in checks.filter(|check| check.service.as_str() != self.exempt) {
            let key = (&check.definition.id, check.definition.probe.probe_type().as_str());
            let condition = if !failing.is_empty() && failing.contains(&check.key()) {
                Condition { status: Status::Critical, evidence: Evidence::Unconfirmed }
            } else {
                doubts.apply(check, snapshot.condition(check))
            };
            tallies.entry(key).or_default().add(check, condition);
            if condition.evidence == Evidence::Unconfirmed {
                self.await_confirmation(check, condition.status, &mut findings);
            }
            if check.slot.read_numbers().certificate_expiry.is_some() {
                self.judge_certificate(check, condition, now, &mut findings);
            }
        }
        for ((id, _), tally) in tallies {
            self.judge_targets(&tally, now, &mut findings);
            self.judge_page((id, &tally), snapshot, now, &mut findings);
        }
        findings
    }

    /// Keeps the alerts about a target from being sent, and from ending.
    fn await_confirmation(&self, check: &Check, status: Status, findings: &mut Findings) {
        let mut all = vec![self.template.labels(TARGET_DOWN, check)];
        if status != Status::Passing {
            all.extend(self.certificate_labels(check));
        }
        findings.undecided.extend(all.iter().cloned());
        findings.unverified.extend(all);
    }

    /// Adds the warnings about the checks of one id and protocol.
    fn judge_targets(&self, tally: &Tally<'_>, now: Timestamp, findings: &mut Findings) {
        let Tally { critical, unknown, overdue, is_awaited, any, .. } = tally;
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
        findings
            .undecided
            .extend(unknown.iter().map(|check| self.template.labels(TARGET_DOWN, check)));
    }

    /// Adds what follows for their page.
    fn judge_page(
        &self,
        (id, tally): (&CheckId, &Tally<'_>),
        snapshot: &Snapshot,
        now: Timestamp,
        findings: &mut Findings,
    ) {
        let Tally { critical, unknown, healthy, open, any, is_shared, .. } = tally;
        let Tally { unconfirmed_down, unconfirmed_up, .. } = *tally;
        let others = findings.elsewhere.counts.entry(id.shared()).or_default();
        others.is_also_here = true;
        let Some(check) = critical.first().copied().or(*any).filter(|_| self.check_down) else {
            return;
        };
        let (down, up) = (critical.len() + others.critical, healthy + others.healthy);
        // These cannot keep a page from beginning, and do not end it while others are critical.
        let unknown_for_long = if down > 0 { unknown.len() - open } else { 0 };
        // Other daemons may have instances too, which the catalog will show in a moment.
        let is_early = snapshot.is_starting
            && snapshot.is_catalog_stale
            && critical.iter().any(|check| !check.slot.is_shared());
        let open = open + findings.elsewhere.unknown;
        let has_evidence = critical.len() > unconfirmed_down;
        let is_outdated = !has_evidence && (snapshot.is_catalog_stale || !critical.is_empty());
        let labels = || self.template.labels(CHECK_DOWN, check);
        // Failures show sooner than successes, so targets without a status count for neither
        // side: the alert begins and ends only if they could not change that.
        let is_unverified = if !critical.is_empty() && down > up + open && !is_early {
            findings.firing.push(self.template.check_down(check, down, down + up + open, now));
            // It would not fire if the unconfirmed ones had recovered.
            !has_evidence || down - unconfirmed_down <= up + open + unconfirmed_down
        } else if down + open + unknown_for_long > up {
            findings.undecided.insert(labels());
            findings.verified.extend(has_evidence.then(labels));
            down > 0 && is_outdated
        } else if down + open + unknown_for_long + unconfirmed_up > up - unconfirmed_up {
            // Their former owner may have paged for failures that it could not store.
            findings.undecided.insert(labels());
            true
        } else if down > 0 {
            findings.recovering.insert(labels());
            // Each owner counts the time of a recovery from another moment, so one may have ended it.
            *is_shared || is_outdated
        } else {
            false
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
        let results = check.slot.read_numbers();
        match (status, results.last_outcome) {
            (Status::Warning, Some(Outcome::Warning(Reason::TlsExpired))) => {}
            (Status::Passing | Status::Maintenance, _) => return,
            // Other trouble does not renew it.
            _ => {
                let labels = self.certificate_labels(check);
                if evidence == Evidence::Current {
                    findings.verified.extend(labels.clone());
                }
                return findings.undecided.extend(labels);
            }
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
        let alert = self.template.certificate(check, now);
        if is_urgent {
            let [labels, _] = self.certificate_labels(check);
            findings.firing.push(Alert { labels, ..alert.clone() });
        }
        findings.firing.push(alert);
    }
}
