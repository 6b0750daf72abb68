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

use rollcall_definition::{CheckDefinition, Naming, ServiceDefinition, UniqueIds};
use rollcall_model::{CheckId, CheckKey, InstanceId};
use rollcall_monitor::checks::discovered;
use rollcall_probe::Passive;
use rollcall_store::{
    Tables, Tx,
    row::{Check, Service},
};

pub use super::refused::Refused;
use super::{
    Agent, jobs,
    reconcile::assigned,
    rows::{self, Given},
    sidecar, validate,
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
    displaced: BTreeSet<ArcStr>,
}

impl Agent {
    /// Registers an instance with its checks, replacing any with the same id. If it requests a
    /// sidecar proxy, both are registered or neither. Existing checks keep their status. Those not
    /// mentioned remain, unless the terms say otherwise.
    #[doc(hidden)]
    pub async fn register_instance(
        &self,
        definition: &ServiceDefinition,
        terms: Terms,
    ) -> Result<(), Refused> {
        let validated = self.validated(definition, terms)?;
        let all = self
            .local
            .store
            .write(|tx| {
                let mut all = vec![self.put_instance(tx, validated, terms)?];
                let sidecar = definition
                    .sidecar(|id| sidecar::port(tx, &self.local.node, id))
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
                    self.reconciler.drops(tx, &put.row.id);
                }
                Ok::<_, Refused>(all)
            })
            .await?;
        for mut put in all {
            // New checks start with their full time to live anyway.
            let known = if put.is_new { Vec::new() } else { mem::take(&mut put.checks) };
            for id in self.announce(put) {
                self.reconciler.schedule(&id).await;
            }
            self.heartbeats.renew(&known).await;
        }
        Ok(())
    }

    fn validated<'a>(
        &self,
        definition: &'a ServiceDefinition,
        terms: Terms,
    ) -> Result<Validated<'a>, Refused> {
        validate::service(definition)?;
        discovered::refuse_source(definition.meta.keys())
            .map_err(|text| Refused::Invalid(format!("Invalid Service Meta: {text}")))?;
        let row = rows::registered(&self.local.node, definition, terms.token)
            .ok_or_else(|| Refused::Invalid("Missing service name".to_owned()))?;
        let checks = validate::checks(definition, &row, self.admission.programs())?;
        Ok(Validated { row, checks })
    }

    /// Writes the rows of an instance and its checks.
    fn put_instance(
        &self,
        tx: &mut Tx<'_>,
        Validated { row, checks }: Validated<'_>,
        terms: Terms,
    ) -> Result<Put, Refused> {
        // Another instance of its service would outvote it.
        self.spare_job(&row.id).and_then(|()| self.spare_job(&row.name))?;
        let existing = tx.instance(&self.local.node, &row.id).cloned();
        let node = tx.node(&self.local.node).cloned().unwrap_or_default();
        let is_other = |existing: &&Service| !rows::same_owner(&node, existing, &row);
        let before =
            existing.as_ref().filter(is_other).map(|existing| rows::endpoint(&node, existing));
        if let Some(place) = before.clone().filter(|_| terms.respects_owner) {
            self.local.metrics.registration_conflicts.inc();
            return Err(Refused::Owned { id: row.id.to_string(), place });
        }
        // If it was the configuration's, the next reload that still has it restores it.
        tx.put_limited(row.clone())?;
        super::upkeep::tag_expiry::renew(tx, &row.id);
        if terms.replaces_checks {
            let mentioned: HashSet<&str> = checks.iter().map(|c| &*c.1.id).collect();
            self.reconciler.drop_checks(tx, &row.id, &mentioned);
        }
        let mut taken: UniqueIds = runs(tx, &self.local.node, &row.id).cloned().collect();
        let mut displaced = BTreeSet::new();
        for (definition, naming) in &checks {
            let given = Given { definition, naming, unset: "" };
            displaced.extend(self.put_check(tx, given, &row.id, |_, run| taken.take(run))?);
        }
        let conflict = before.map(|before| [before, rows::endpoint(&node, &row)]);
        let checks = checks.into_iter().map(|(_, naming)| naming.id).collect();
        Ok(Put { row, is_new: existing.is_none(), checks, conflict, displaced })
    }

    /// Reports a registration whose rows have been written. Returns the instances to schedule.
    fn announce(&self, put: Put) -> impl Iterator<Item = ArcStr> + use<> {
        let Put { row, is_new, conflict, displaced, .. } = put;
        tracing::debug!(instance = &*row.id, service = &*row.name, is_new, "Registered");
        if let Some(addresses) = conflict {
            self.local.report_conflict(&row, &addresses);
        }
        if is_new {
            self.local.metrics.registrations.with_label_values(&["register"]).inc();
        }
        displaced.into_iter().chain([row.id])
    }

    /// Registers a check of an instance, or of the node if it names no instance.
    #[doc(hidden)]
    pub async fn register_single_check(&self, definition: &CheckDefinition) -> Result<(), Refused> {
        let name = definition.name.clone();
        let name = name.ok_or_else(|| Refused::Invalid("Missing check name".to_owned()))?;
        let id = definition.id.as_ref().map_or(name.as_str(), CheckId::as_str).to_owned();
        validate::check(definition, &id, self.admission.programs())?;
        let naming = Naming { id, name };
        let service = definition.service_id.as_ref().map_or("", InstanceId::as_str);
        let displaced = self
            .local
            .store
            .write(|tx| {
                let instance =
                    tx.instance(&self.local.node, service).filter(|row| row.origin.is_local());
                if !service.is_empty() && instance.is_none() {
                    return Err(Refused::NoSuchService(service.to_owned()));
                }
                let given = Given { definition, naming: &naming, unset: "0s" };
                self.put_check(tx, given, service, |tables, run| {
                    let taken = || runs(tables, &self.local.node, service);
                    if taken().all(|taken| *taken != run) {
                        return run;
                    }
                    taken().cloned().collect::<UniqueIds>().take(run)
                })
            })
            .await?;
        if let Some(displaced) = displaced {
            self.reconciler.schedule(&displaced).await;
        }
        self.reconciler.schedule_check(service, &naming.id).await;
        self.heartbeats.renew(&[naming.id]).await;
        Ok(())
    }

    /// Deregisters an instance with its checks, and the proxy that was registered along with it.
    pub async fn deregister(&self, id: &str) -> Result<(), Refused> {
        let sidecar = self
            .local
            .store
            .write(|tx| {
                if !tx
                    .instance(&self.local.node, id)
                    .is_some_and(|existing| existing.origin.is_local())
                {
                    return Err(Refused::UnknownService(id.to_owned()));
                }
                self.spare_job(id)?;
                let sidecar = sidecar::of(tx, &self.local.node, id);
                self.reconciler.drop_instance(tx, id);
                if let Some(sidecar) = &sidecar {
                    self.reconciler.drop_instance(tx, sidecar);
                }
                Ok::<_, Refused>(sidecar)
            })
            .await?;
        tracing::debug!(instance = id, "Deregistered");
        for id in [Some(id), sidecar.as_deref()].into_iter().flatten() {
            self.local.metrics.registrations.with_label_values(&["deregister"]).inc();
            self.reconciler.schedule(id).await;
        }
        Ok(())
    }

    /// Deregisters a check. If it stands for maintenance, that ends.
    pub async fn deregister_check(&self, id: &str) -> Result<(), Refused> {
        let existing = self.local.store.read().check(&self.local.node, id);
        if existing.is_some_and(|existing| {
            existing.origin.is_local() && &*existing.kind == rows::MAINTENANCE
        }) {
            return self.end_maintenance(id).await;
        }
        let removed = self
            .local
            .store
            .write(|tx| {
                let existing =
                    tx.check(&self.local.node, id).filter(|existing| existing.origin.is_local());
                let existing = existing.ok_or_else(|| Refused::UnknownCheck(id.to_owned()))?;
                self.spare_job_check(&existing)?;
                self.reconciler.drops_check(tx, &existing);
                self.reconciler.drop_check(tx, id);
                Ok::<_, Refused>(existing)
            })
            .await?;
        self.reconciler.unschedule_check(&removed).await;
        Ok(())
    }

    /// Refuses to replace or to remove the instance of a job, whose failures would go untold from then on.
    fn spare_job(&self, id: &str) -> Result<(), Refused> {
        let key = id.parse().ok().zip(jobs::CHECK.parse().ok());
        let check = key.and_then(|(instance, check)| {
            self.local.check_table.check(&CheckKey { instance, check })
        });
        if check.is_some_and(|check| check.definition.is_job()) {
            return Err(Refused::Invalid(format!(
                "{id:?} is a scheduled job, which would no longer be watched. Remove it from \
                 `heartbeats` in the configuration, or put it into maintenance."
            )));
        }
        Ok(())
    }

    /// The same for its check. Others that have been added to its instance may go.
    fn spare_job_check(&self, row: &Check) -> Result<(), Refused> {
        if *row.run == *jobs::CHECK { self.spare_job(&row.service) } else { Ok(()) }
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
        let existing = tx.check(&self.local.node, &given.naming.id);
        existing.as_ref().map_or(Ok(()), |row| self.spare_job_check(row))?;
        let assigned = assigned(given.definition, given.naming, self.admission.context())?;
        validate::destination(&assigned, self.admission.egress.get())?;
        let run = match existing.as_ref().filter(|existing| *existing.service == *service) {
            Some(existing) if !existing.run.is_empty() => existing.run.clone(),
            _ => unique(tx, assigned.definition.id.shared()),
        };
        let row = rows::registered_check(&self.local.node, service, run, given, tx.now());
        validate::alias(tx, &row)?;
        tx.put_limited(rows::going_on(row, existing.as_ref()))?;
        if let Some(Passive::Ttl(ttl)) = assigned.definition.probe.pushed() {
            self.ttl_clock.store(tx, &given.naming.id, ttl);
        }
        Ok(existing.map(|existing| existing.service.clone()).filter(|before| **before != *service))
    }
}

/// The scheduler ids of an instance's checks, which they keep when registered again.
fn runs<'a>(tables: &'a Tables, node: &str, service: &str) -> impl Iterator<Item = &'a ArcStr> {
    tables.checks_of(node, service).map(|check| &check.packed.run)
}
