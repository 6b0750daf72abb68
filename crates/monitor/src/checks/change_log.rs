//! What has lately changed about each service: its version, its checks, its addresses and its certificates.
//!
//! A change is no alert. It only gives the cause of a failure that follows it one more line.

use std::collections::BTreeMap;

use arcstr::ArcStr;

use rollcall_judge::incident::{Change, Millis, RECENT_CHANGE, why::moment};
use rollcall_model::{Certificate, ServiceName, clock, compact::Pairs, sync::Mutex};
use rollcall_probe::Endpoint;

use super::{Check, CheckSpec, Instance, InstanceChecks, discovered};
use crate::profiles::one_line;

/// Most services that have changes, and most changes of each.
const MAX_SERVICES: usize = 10_000;
const MAX_CHANGES: usize = 6;

/// Most characters of a change.
const MAX_TEXT: usize = 160;

/// Changes of one kind within this time are one, since a reload makes the same to many instances.
const AT_ONCE: Millis = 60_000;

/// Most other instances whose versions are compared with that of a new one.
const MAX_COMPARED: usize = 64;

/// The changes of the last [`RECENT_CHANGE`].
#[derive(Debug, Default)]
pub struct ChangeLog(Mutex<BTreeMap<ArcStr, Vec<Entry>>>);

#[derive(Debug)]
struct Entry {
    kind: Kind,
    change: Change,
    /// Until when the same change is no news.
    expires: Millis,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Version,
    Check,
    Address,
    Certificate,
}

impl ChangeLog {
    /// The changes of the services that are `wanted`, oldest first.
    pub fn recent(&self, wanted: impl Fn(&str) -> bool) -> Vec<(ArcStr, Vec<Change>)> {
        let now = clock::now().millis();
        let mut services = self.0.lock();
        forget_expired(&mut services, now);
        let changes = |entries: &[Entry]| {
            let recent = entries.iter().filter(|entry| now - entry.change.at <= RECENT_CHANGE);
            recent.map(|entry| entry.change.clone()).collect()
        };
        let wanted = services.iter().filter(|(name, _)| wanted(name));
        wanted.map(|(name, entries)| (name.clone(), changes(entries))).collect()
    }

    /// Compares the certificate that a probe has met with the one that its check met before.
    pub(crate) fn compare_certificate(&self, check: &Check, met: Option<&Certificate>) {
        let Some(certificate) = met else { return };
        let before = check.slot.read_numbers().certificate_expiry;
        if before.is_some_and(|expiry| expiry != certificate.expiry) {
            let text = format!("a certificate valid until {}", moment(certificate.expiry.millis()));
            self.add(&check.service, Kind::Certificate, &text);
        }
    }

    /// Compares a registration with the `old` one of the same instance.
    pub(super) fn compare(&self, old: &InstanceChecks, instance: &Instance, checks: &[CheckSpec]) {
        if !is_established(old) || *old.service() != instance.service {
            return;
        }
        self.compare_versions(old.meta(), instance);
        let address = old.to_instance().endpoint;
        self.compare_addresses(&instance.service, &address, &instance.endpoint);
        for check_spec in checks {
            self.compare_check(old, instance, check_spec);
        }
    }

    /// Compares a check that is registered with the one of the same id that its instance has had.
    pub(super) fn compare_check(&self, old: &InstanceChecks, instance: &Instance, new: &CheckSpec) {
        if !is_established(old) {
            return;
        }
        let CheckSpec { definition, endpoint, .. } = new;
        let id = &definition.id;
        let Some(check) = old.check(id) else {
            return self.add(&instance.service, Kind::Check, &format!("the new check {id}"));
        };
        // The daemon redefines the check of a job by itself.
        if check.is_pushed() && definition.probe.pushed().is_some() {
            return;
        }
        let probed = endpoint.as_ref().unwrap_or(&instance.endpoint);
        self.compare_addresses(&instance.service, check.target.endpoint(), probed);
        // The interval of a shared check depends on this daemon's part in it, so it is not compared.
        let before = &check.definition;
        if before.probe != definition.probe
            || before.schedule.timeout != definition.schedule.timeout
        {
            self.add(&instance.service, Kind::Check, &format!("the settings of the check {id}"));
        }
    }

    /// Compares a new instance with the `others` of its service, as a deployment that replaces them needs.
    pub(super) fn compare_newcomer<'a>(
        &self,
        instance: &Instance,
        others: impl Iterator<Item = &'a InstanceChecks>,
    ) {
        let Some(new) = version(&instance.meta) else { return };
        let mut established = None;
        for other in others.take(MAX_COMPARED) {
            if version(other.meta()) == Some(new) {
                return;
            }
            established = established.or_else(|| is_established(other).then_some(other));
        }
        if let Some(other) = established {
            self.compare_versions(other.meta(), instance);
        }
    }

    pub(super) fn compare_addresses(&self, service: &ServiceName, old: &Endpoint, new: &Endpoint) {
        if old != new {
            self.add(service, Kind::Address, &format!("address from {old} to {new}"));
        }
    }

    fn compare_versions(&self, old: &Pairs, instance: &Instance) {
        if let (Some(old), Some(new)) = (version(old), version(&instance.meta))
            && old != new
        {
            self.add(&instance.service, Kind::Version, &format!("version from {old} to {new}"));
        }
    }

    fn add(&self, service: &ServiceName, kind: Kind, text: &str) {
        let Some(text) = one_line(text, MAX_TEXT) else { return };
        let now = clock::now().millis();
        let mut services = self.0.lock();
        if services.len() >= MAX_SERVICES && !services.contains_key(service.as_str()) {
            return;
        }
        let entries = services.entry(service.shared()).or_default();
        entries.retain(|entry| now <= entry.expires);
        let expires = now + RECENT_CHANGE;
        if let Some(same) = entries.iter_mut().find(|entry| entry.change.text == text) {
            // Servers behind one address may present two certificates by turns for months.
            if kind == Kind::Certificate {
                same.expires = expires;
            }
            return;
        }
        let is_of_batch = |entry: &Entry| entry.kind == kind && now - entry.change.at < AT_ONCE;
        // A rollback within a minute is still worth knowing.
        if kind == Kind::Version || !entries.iter().any(is_of_batch) {
            entries.push(Entry { kind, change: Change { at: now, text }, expires });
            entries.drain(..entries.len().saturating_sub(MAX_CHANGES));
        }
    }
}

fn forget_expired(services: &mut BTreeMap<ArcStr, Vec<Entry>>, now: Millis) {
    services.retain(|_, entries| {
        entries.retain(|entry| now <= entry.expires);
        !entries.is_empty()
    });
}

/// Whether an instance has had a result. Before that it is still being registered, or the daemon is starting. A hub says
/// itself what has changed about a workload.
pub(super) fn is_established(instance: &InstanceChecks) -> bool {
    instance.checks().iter().any(|check| check.slot.read_numbers().probes > 0)
        && !discovered::has_stated_verdict(instance.meta())
}

fn version(meta: &Pairs) -> Option<&ArcStr> {
    meta.get("version").filter(|version| !version.is_empty())
}
