//! Registration and deregistration through the API.
//!
//! A registration is written to the store first, with everything needed to run its checks again
//! after a restart, and scheduled once it is on disk. What is scheduled is always derived from the
//! rows, so a restart leads to the same result.

use std::{
    collections::{BTreeSet, HashSet},
    mem,
    sync::Arc,
};

use arcstr::ArcStr;

pub use super::refused::Refused;
use super::{
    Agent, notes,
    reconcile::assigned,
    rows::{self, Given},
    sidecar, validate,
};
use crate::{
    definition::{CheckDefinition, Naming, ServiceDefinition, UniqueIds},
    model::{CheckId, InstanceId},
    probe::Passive,
    store::{Key, Tables, Tx, row::Service},
};

/// How to handle a registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Terms {
    /// Removes checks of the instance that the registration does not contain.
    pub replaces_checks: bool,
    /// Rejects the registration if another owner has an instance with the same id.
    pub respects_owner: bool,
    /// A hash of the token it was sent with; zero if there was none.
    pub token: u64,
}

/// A valid instance, and its checks with their ids and names.
struct Validated<'a> {
    row: Service,
    checks: Vec<(&'a CheckDefinition, Naming)>,
}

/// An instance whose rows have been written.
struct Put {
    row: Service,
    is_new: bool,
    /// The ids of the checks that were registered with it.
    checks: Vec<String>,
    /// Where the previous instance was and where this one is, if they have different owners.
    conflict: Option<[String; 2]>,
    /// The instances that have lost checks to this one.
    losers: BTreeSet<ArcStr>,
}

impl Agent {
    /// Registers an instance with its checks, replacing any with the same id. If it requests a
    /// sidecar proxy, both are registered or neither. Existing checks keep their status. Those not
    /// mentioned remain, unless the terms say otherwise.
    pub async fn register(
        &self,
        definition: &ServiceDefinition,
        terms: Terms,
    ) -> Result<(), Refused> {
        let validated = self.validated(definition, terms)?;
        let all = self
            .store
            .write(|tx| {
                let mut all = vec![self.put_instance(tx, validated, terms)?];
                let sidecar = definition
                    .sidecar(|id| sidecar::port(tx, &self.node, id))
                    .map_err(|error| Refused::Invalid(error.to_string()))?;
                if let Some(sidecar) = &sidecar {
                    let mut validated = self.validated(sidecar, terms)?;
                    Arc::make_mut(&mut validated.row.shape)
                        .extras
                        .get_or_insert_default()
                        .is_sidecar = true;
                    all.push(self.put_instance(tx, validated, terms)?);
                }
                for put in all.iter().filter(|_| terms.replaces_checks) {
                    self.drops(tx, &put.row.id);
                }
                Ok::<_, Refused>(all)
            })
            .await?;
        for mut put in all {
            // New checks start with their full time to live anyway.
            let known = if put.is_new { Vec::new() } else { mem::take(&mut put.checks) };
            for id in self.announce(put) {
                self.schedule(&id).await;
            }
            self.renew(&known).await;
        }
        Ok(())
    }

    fn validated<'a>(
        &self,
        definition: &'a ServiceDefinition,
        terms: Terms,
    ) -> Result<Validated<'a>, Refused> {
        validate::service(definition)?;
        let row = rows::registered(&self.node, definition, terms.token)
            .ok_or_else(|| Refused::Invalid("Missing service name".to_owned()))?;
        let checks = validate::checks(definition, &row, self.programs())?;
        Ok(Validated { row, checks })
    }

    /// Writes the rows of an instance and its checks.
    fn put_instance(
        &self,
        tx: &mut Tx<'_>,
        Validated { row, checks }: Validated<'_>,
        terms: Terms,
    ) -> Result<Put, Refused> {
        let existing = tx.instance(&self.node, &row.id).cloned();
        let node = tx.node(&self.node).cloned().unwrap_or_default();
        let is_other = |existing: &&Service| !rows::same_owner(&node, existing, &row);
        let before =
            existing.as_ref().filter(is_other).map(|existing| rows::endpoint(&node, existing));
        if let Some(place) = before.clone().filter(|_| terms.respects_owner) {
            self.metrics.registration_conflicts.inc();
            return Err(Refused::Owned { id: row.id.to_string(), place });
        }
        // If it was the configuration's, the next reload that still has it restores it.
        tx.put_limited(row.clone())?;
        super::tag_expiry::renew(tx, &row.id);
        if terms.replaces_checks {
            let mentioned: HashSet<&str> = checks.iter().map(|c| &*c.1.id).collect();
            self.drop_checks(tx, &row.id, &mentioned);
        }
        let mut taken: UniqueIds = runs(tx, &self.node, &row.id).cloned().collect();
        let mut losers = BTreeSet::new();
        for (definition, naming) in &checks {
            let given = Given { definition, naming, unset: "" };
            losers.extend(self.put_check(tx, given, &row.id, |_, run| taken.take(run))?);
        }
        let conflict = before.map(|before| [before, rows::endpoint(&node, &row)]);
        let checks = checks.into_iter().map(|(_, naming)| naming.id).collect();
        Ok(Put { row, is_new: existing.is_none(), checks, conflict, losers })
    }

    /// Reports a registration whose rows have been written. Returns the instances to schedule.
    fn announce(&self, put: Put) -> impl Iterator<Item = ArcStr> + use<> {
        let Put { row, is_new, conflict, losers, .. } = put;
        tracing::debug!(instance = &*row.id, service = &*row.name, is_new, "Registered");
        if let Some(addresses) = conflict {
            self.report_conflict(&row, &addresses);
        }
        if is_new {
            self.metrics.registrations.with_label_values(&["register"]).inc();
        }
        losers.into_iter().chain([row.id])
    }

    /// Registers a check of an instance, or of the node if it names no instance.
    pub async fn register_check(&self, definition: &CheckDefinition) -> Result<(), Refused> {
        let name = definition.name.clone();
        let name = name.ok_or_else(|| Refused::Invalid("Missing check name".to_owned()))?;
        let id = definition.id.as_ref().map_or(name.as_str(), CheckId::as_str).to_owned();
        validate::check(definition, &id, self.programs())?;
        let naming = Naming { id, name };
        let service = definition.service_id.as_ref().map_or("", InstanceId::as_str);
        let loser = self
            .store
            .write(|tx| {
                let instance = tx.instance(&self.node, service).filter(|row| row.origin.is_local());
                if !service.is_empty() && instance.is_none() {
                    return Err(Refused::NoSuchService(service.to_owned()));
                }
                let given = Given { definition, naming: &naming, unset: "0s" };
                self.put_check(tx, given, service, |tables, run| {
                    let taken = || runs(tables, &self.node, service);
                    if taken().all(|taken| *taken != run) {
                        return run;
                    }
                    taken().cloned().collect::<UniqueIds>().take(run)
                })
            })
            .await?;
        if let Some(loser) = loser {
            self.schedule(&loser).await;
        }
        self.schedule_check(service, &naming.id).await;
        self.renew(&[naming.id]).await;
        Ok(())
    }

    /// Deregisters an instance with its checks, and the proxy that was registered along with it.
    pub async fn deregister(&self, id: &str) -> Result<(), Refused> {
        let sidecar = self
            .store
            .write(|tx| {
                if !tx.instance(&self.node, id).is_some_and(|existing| existing.origin.is_local()) {
                    return Err(Refused::UnknownService(id.to_owned()));
                }
                let sidecar = sidecar::of(tx, &self.node, id);
                self.drop_instance(tx, id);
                if let Some(sidecar) = &sidecar {
                    self.drop_instance(tx, sidecar);
                }
                Ok::<_, Refused>(sidecar)
            })
            .await?;
        tracing::debug!(instance = id, "Deregistered");
        for id in [Some(id), sidecar.as_deref()].into_iter().flatten() {
            self.metrics.registrations.with_label_values(&["deregister"]).inc();
            self.schedule(id).await;
        }
        Ok(())
    }

    /// Deregisters a check. If it stands for maintenance, that ends.
    pub async fn deregister_check(&self, id: &str) -> Result<(), Refused> {
        let existing = self.store.read().check(&self.node, id);
        if existing.is_some_and(|existing| {
            existing.origin.is_local() && &*existing.kind == rows::MAINTENANCE
        }) {
            return self.end_maintenance(id).await;
        }
        let removed = self
            .store
            .write(|tx| {
                let existing =
                    tx.check(&self.node, id).filter(|existing| existing.origin.is_local());
                let existing = existing.ok_or_else(|| Refused::UnknownCheck(id.to_owned()))?;
                self.drops_check(tx, &existing);
                self.drop_check(tx, id);
                Ok::<_, Refused>(existing)
            })
            .await?;
        self.unschedule_check(&removed).await;
        Ok(())
    }

    /// Writes a check's row, keeping the status of an existing one with the same id. If that one
    /// belonged to another instance, returns the instance. `unique` turns a new check's id in the
    /// scheduler into one that no other check of the instance has.
    fn put_check(
        &self,
        tx: &mut Tx<'_>,
        given: Given<'_>,
        service: &str,
        unique: impl FnOnce(&Tables, ArcStr) -> ArcStr,
    ) -> Result<Option<ArcStr>, Refused> {
        let existing = tx.check(&self.node, &given.naming.id);
        let assigned = assigned(given.definition, given.naming, self.context())?;
        validate::destination(&assigned, self.egress.get())?;
        let run = match existing.as_ref().filter(|existing| *existing.service == *service) {
            Some(existing) if !existing.run.is_empty() => existing.run.clone(),
            _ => unique(tx, assigned.definition.id.shared()),
        };
        let row = rows::registered_check(&self.node, service, run, given, tx.now());
        validate::alias(tx, &row)?;
        tx.put_limited(rows::going_on(row, existing.as_ref()))?;
        if let Some(Passive::Ttl(ttl)) = assigned.definition.probe.pushed() {
            self.store_heard(tx, &given.naming.id, ttl);
        }
        Ok(existing.map(|existing| existing.service.clone()).filter(|before| **before != *service))
    }

    /// Deletes the checks of an instance, but not its maintenance nor those in `except`.
    pub(super) fn drop_checks(&self, tx: &mut Tx<'_>, service: &str, except: &HashSet<&str>) {
        let ids: Vec<_> = tx
            .instance_checks(&self.node, service)
            .filter(|check| !except.contains(&*check.id()) && !check.run.is_empty())
            .map(|check| check.id().into_owned())
            .collect();
        for id in ids {
            self.drop_check(tx, &id);
        }
    }

    /// Deletes an instance and its checks.
    pub(super) fn drop_instance(&self, tx: &mut Tx<'_>, id: &str) {
        self.drops(tx, id);
        self.drop_checks(tx, id, &HashSet::new());
        tx.delete(Key::Service(self.node.clone(), id.into()));
    }

    pub(super) fn drop_check(&self, tx: &mut Tx<'_>, id: &str) {
        self.forget_heard(tx, id);
        notes::forget_output(tx, id);
        tx.delete(Key::Note(notes::mark_name(id).into()));
        tx.delete(Key::Check(self.node.clone(), id.into()));
    }
}

/// The scheduler ids of an instance's checks, which they keep when registered again.
fn runs<'a>(tables: &'a Tables, node: &str, service: &str) -> impl Iterator<Item = &'a ArcStr> {
    tables.checks_of(node, service).map(|check| &check.packed.run)
}
