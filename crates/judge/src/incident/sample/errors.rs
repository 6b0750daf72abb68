//! Makes the errors that meters report a part of the verdicts in a sample.
//!
//! Errors that are *found* count by themselves. Those that are only *likely* count where something else shows an outage:
//! most instances of the service are critical, or a dependent has begun to page at about the same time. So a page that
//! opens by bad luck already says what is wrong, and a dependent need not wait until its dependency's errors are found.

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::Sample;
use crate::{error_rate::Errors, page::timing::together_at, service::Share};

/// What the meters of all daemons say of one service.
#[derive(Debug, Default)]
pub struct Metered {
    /// One for each check and daemon.
    pub checks: Vec<Errors>,
    /// Whether each instance is muted by a window, or in maintenance.
    pub is_muted: bool,
}

impl Sample {
    /// Adds what the meters say of all services. Call it after all instances have been counted.
    pub fn add_errors<'a>(&mut self, all: impl Iterator<Item = (&'a ArcStr, &'a Metered)>) {
        let mut unproven = Vec::new();
        for (name, metered) in all {
            self.note_suspicion(name, &metered.checks);
            // Once one daemon or check has found errors, less is asked of the others.
            let is_found = metered.checks.iter().any(|errors| errors.percent > 0);
            let counts = self.health_of(name).counts();
            let Some(errors) = Errors::of_service(&metered.checks, counts) else {
                continue;
            };
            if is_found || counts.pages() {
                self.accept(name, errors, metered, is_found);
            } else {
                unproven.push((name, errors, metered));
            }
        }
        if unproven.is_empty() {
            return;
        }
        let blamed = self.blamed_by_dependents();
        for (name, errors, metered) in unproven {
            let margin = together_at(errors.percent);
            let is_blamed = |blame: &Blame| {
                blame.dependency == *name && (blame.since - errors.since).abs() <= margin
            };
            let counts = self.health_of(name).counts();
            if blamed.iter().any(is_blamed) && counts.with_errors(share(&errors)).pages() {
                self.accept(name, errors, metered, true);
            }
        }
    }

    /// The errors of a service as its verdict has them. Call it after [`Self::add_errors`].
    pub fn share_of(&self, service: &str) -> Option<Share> {
        self.errors_of(service).map(share)
    }

    /// Notes when the probes of a service have last failed, and whether further ones are wanted.
    fn note_suspicion(&mut self, name: &ArcStr, checks: &[Errors]) {
        let Some(service) = self.services.get_mut(name) else { return };
        service.last_failed = checks.iter().map(|errors| errors.last_failed).max();
        if let Some(undecided) = checks.iter().find(|errors| errors.wants_results) {
            self.undecided.insert(name.clone(), undecided.check.clone());
        }
        let mut repeated = checks.iter().filter(|errors| !errors.is_isolated);
        if let Some(first) = repeated.clone().min_by_key(|errors| errors.since) {
            let is_recent = repeated.any(|errors| errors.is_recent);
            self.suspected.insert(name.clone(), Errors { is_recent, ..first.clone() });
        }
    }

    /// Lets errors count. They are `proven` unless they rest on instances that are critical at the moment.
    fn accept(&mut self, name: &ArcStr, errors: Errors, metered: &Metered, proven: bool) {
        let Some(service) = self.services.get_mut(name) else { return };
        service.health = service.health.with_errors(share(&errors));
        let is_at_most = errors.targets * 2 > service.health.in_service();
        let failing = self.failing.entry(name.clone()).or_default();
        failing.add_errors(errors, metered.is_muted);
        failing.is_measured = proven && is_at_most;
        if is_at_most {
            // The places of the instances that are critical at the moment do not explain such errors.
            failing.rests_on = Vec::new();
        }
    }

    /// All that the services which page depend on, directly or not.
    fn blamed_by_dependents(&self) -> Vec<Blame> {
        let mut all = Vec::new();
        for (name, failing) in self.failing.iter().filter(|(name, _)| self.pages(name)) {
            let since = failing.tipped_at();
            let upstream = self.upstream_of(name).into_iter();
            let suspected = upstream.filter(|dependency| self.suspected.contains_key(*dependency));
            all.extend(suspected.map(|dependency| Blame { dependency: dependency.clone(), since }));
        }
        all
    }
}

/// A dependency that may have caused the outage of a dependent.
struct Blame {
    dependency: ArcStr,
    /// When that outage began.
    since: Millis,
}

const fn share(errors: &Errors) -> Share {
    Share { percent: errors.percent, serving: errors.serving() }
}
