//! Keeps the check table, from which checks are scheduled, in step with the rows of the store.

use std::{
    cell::LazyCell,
    collections::{HashMap, HashSet},
    sync::Arc,
};

use arcstr::ArcStr;
use tokio::sync::{RwLock, watch};

use rollcall_definition::{CheckDefinition, Context, Kind, Naming, Programs};
use rollcall_judge::Verdict;
use rollcall_model::{CheckKey, InstanceId, sync::Mutex};
use rollcall_monitor::checks::{self, CheckSpec, Registration, Source, checkpoint::Known};
use rollcall_source::SourceId;
use rollcall_store::{
    CheckRef, Tables, Tx,
    row::{Check, Index, Origin, Stamp},
};

use super::{
    Admission, Delegate, FileDefinitions, LocalNode, Setup, maintain::taken_out, notes,
    refused::Refused, rows, ttl_clock::TtlClock,
};
use crate::rows::key;

mod configured;
mod removal;
mod resume;
mod sources;

/// From this many checks on, an instance is not built again from all its rows when one check comes or
/// goes.
const MANY_CHECKS: usize = 8;

/// What has been deregistered of an instance since the check table had its rows.
#[derive(Debug)]
struct Dropped {
    /// The index of the first deregistration.
    index: Index,
    /// The ids of the checks, if they were all deregistered one by one.
    checks: Option<Vec<ArcStr>>,
}

/// Derives the check table from the rows, and the rows from the configuration and the sources.
///
/// Locks are taken in this order: `turn`, `latest`, the store, `dropped`, the check table.
#[derive(Debug)]
pub struct Reconciler {
    pub(super) local: LocalNode,
    admission: Arc<Admission>,
    pub(super) ttl_clock: Arc<TtlClock>,
    /// Shared by tasks that update the check table from an instance's rows. Exclusive for tasks that
    /// update it with something not yet in the rows, or written to them in several steps.
    pub(super) turn: RwLock<()>,
    /// Held from reading an instance's rows until the check table has them, so that it ends up with
    /// the latest ones.
    latest: Mutex<()>,
    /// The instances of which something was deregistered, until the check table has their rows again.
    /// What is registered later under the same ids is not the same.
    dropped: Mutex<HashMap<ArcStr, Dropped>>,
    /// The configured instances whose rows could not be written.
    unwritten: Mutex<Option<Vec<Registration>>>,
    /// Instances of an earlier configuration that stay in the registry though this one lacks them.
    spared: Mutex<HashSet<ArcStr>>,
    /// What service files define beyond the configured instances.
    pub(super) files: Mutex<Arc<FileDefinitions>>,
    sources: Vec<SourceId>,
    delegate: Option<Arc<dyn Delegate>>,
    configured: watch::Sender<bool>,
}

impl Reconciler {
    pub(super) fn new(local: &LocalNode, setup: &Setup, ttl_clock: &Arc<TtlClock>) -> Self {
        Self {
            local: local.clone(),
            admission: Arc::clone(&setup.admission),
            ttl_clock: Arc::clone(ttl_clock),
            turn: RwLock::default(),
            latest: Mutex::default(),
            dropped: Mutex::default(),
            unwritten: Mutex::default(),
            spared: Mutex::default(),
            files: Mutex::default(),
            sources: setup.sources.clone(),
            delegate: setup.delegate.clone(),
            configured: watch::Sender::default(),
        }
    }

    /// Whether the configured instances have been scheduled since the start.
    pub(super) fn is_configured(&self) -> watch::Receiver<bool> {
        self.configured.subscribe()
    }

    /// Waits for the first configuration, which restores the saved state of all checks.
    pub async fn configured(&self) {
        // The sender is our own.
        drop(self.is_configured().wait_for(|is_configured| *is_configured).await);
    }

    /// Records that a transaction deregisters something of an instance. Call it when nothing can refuse
    /// that any more. The check table follows only later, and may find that a client has registered
    /// the same again meanwhile.
    pub(super) fn drops(&self, tx: &Tx<'_>, id: &str) {
        let first = Dropped { index: tx.next_index(), checks: None };
        self.dropped.lock().entry(id.into()).or_insert(first).checks = None;
    }

    /// Like [`Self::drops`], for a single check.
    pub(super) fn drops_check(&self, tx: &Tx<'_>, row: &Check) {
        let first = Dropped { index: tx.next_index(), checks: Some(Vec::new()) };
        let mut dropped = self.dropped.lock();
        if let Some(checks) = &mut dropped.entry(row.service.clone()).or_insert(first).checks {
            checks.push(row.id.clone());
        }
    }

    /// Removes from the check table what has been deregistered and registered again since it was last
    /// updated, so that it does not continue what clients have reported of the former: the status of a TTL
    /// check, and maintenance. Checks that are probed go on, since they know their target.
    fn forget_dropped(&self, tables: &Tables, service: &str, id: &InstanceId) {
        let Some(dropped) = self.dropped.lock().remove(service) else { return };
        let Some(existing) = self.local.check_table.instance(id.as_str()) else { return };
        let is_new = |stamp: Stamp| stamp.create >= dropped.index;
        let is_new_instance =
            tables.instance(&self.local.node, service).is_some_and(|row| is_new(row.stamp));
        if is_new_instance && self.local.check_table.maintenance(id).is_some() {
            self.local.check_table.remove(id);
            return;
        }
        let goes_on = |check: &&Arc<checks::Check>| {
            let row = tables.check_ref(&self.local.node, &check.public_id());
            check.definition.probe.pushed().is_none() || row.is_none_or(|row| !is_new(row.stamp))
        };
        let checks: Vec<_> =
            existing.checks.iter().filter(goes_on).map(|check| as_assigned(check)).collect();
        if checks.len() < existing.checks.len() {
            self.local
                .check_table
                .put(Registration { instance: existing.instance, checks }, existing.source);
        }
    }

    /// Schedules an instance as described by its rows; the node itself if the id is empty.
    pub(super) async fn schedule(&self, service: &str) {
        let _turn = self.turn.read().await;
        self.reconcile(service);
        self.local.check_table.flush().await;
    }

    /// Like [`Self::schedule`], after one check of the instance has been registered.
    pub(super) async fn schedule_check(&self, service: &str, id: &str) {
        self.schedule_part(service, |instance| self.apply_check_row(instance, service, id)).await;
    }

    /// Like [`Self::schedule`], after this check has been deregistered.
    pub(super) async fn unschedule_check(&self, row: &Check) {
        self.schedule_part(&row.service, |instance| self.apply_check_removal(instance, row)).await;
    }

    /// Updates an instance with `apply` if it has many checks. If it has few, or `apply` returns
    /// `None`, it is built from all its rows.
    async fn schedule_part(&self, service: &str, apply: impl FnOnce(InstanceId) -> Option<()>) {
        let _turn = self.turn.read().await;
        {
            let _latest = self.latest.lock();
            let id = rows::instance_id(service).parse().ok();
            let id = id.filter(|id| self.local.check_table.count_checks(id) >= MANY_CHECKS);
            if id.and_then(apply).is_none() {
                self.apply_rows(service);
            }
        }
        self.local.check_table.flush().await;
    }

    /// Updates one check from its row; `None` if that would not be enough.
    fn apply_check_row(&self, instance: InstanceId, service: &str, id: &str) -> Option<()> {
        let check_spec = {
            let tables = self.local.store.read();
            let row =
                tables.check_ref(&self.local.node, id).filter(|row| *row.service() == service)?;
            if self.dropped.lock().contains_key(service) {
                return None;
            }
            let check_spec = again(row, self.admission.context())?;
            self.restore_state(&tables, [row]);
            check_spec
        };
        let key = CheckKey { instance, check: check_spec.definition.id.clone() };
        self.local.check_table.put_check(&key.instance, check_spec);
        let check = self.local.check_table.check(&key)?;
        self.mark_if_unpublished(&self.local.store.read(), &check);
        Some(())
    }

    /// Removes the check whose row this was; `None` if that would not be enough.
    fn apply_check_removal(&self, instance: InstanceId, row: &Check) -> Option<()> {
        let key = CheckKey { instance, check: row.run.clone().try_into().ok()? };
        {
            let tables = self.local.store.read();
            if tables.check_ref(&self.local.node, &row.id).is_some() {
                return None;
            }
            let mut dropped = self.dropped.lock();
            // Without an entry, the check table has had all rows since.
            let Some(of_instance) = dropped.get_mut(&row.service) else { return Some(()) };
            let checks = of_instance.checks.as_mut()?;
            self.local.check_table.check(&key).filter(|check| *check.public_id() == *row.id)?;
            checks.retain(|id| *id != row.id);
            if checks.is_empty() {
                dropped.remove(&row.service);
            }
        }
        self.local.check_table.remove_check(&key);
        Some(())
    }

    /// Updates an instance in the check table from its rows. Since this depends on nothing else, the
    /// last caller applies the latest rows, whoever wrote them.
    fn reconcile(&self, service: &str) {
        let _latest = self.latest.lock();
        self.apply_rows(service);
    }

    /// The same for callers that hold the lock.
    fn apply_rows(&self, service: &str) {
        let Ok(id) = rows::instance_id(service).parse::<InstanceId>() else { return };
        let found = {
            let tables = self.local.store.read();
            // Before anything is removed from the check table: only there are the definitions of
            // configured checks.
            let found = self.registration(&tables, service);
            self.forget_dropped(&tables, service, &id);
            if found.is_some() {
                let checks = tables.instance_checks(&self.local.node, service);
                let out: Vec<_> = taken_out(checks).collect();
                // It may have been put into maintenance while the check table did not have it.
                if !out.is_empty() && self.local.check_table.instance(id.as_str()).is_none() {
                    self.local.check_table.take_out(None, out);
                }
                self.restore_state(&tables, run_for(&tables, &self.local.node, service));
            }
            found
        };
        match found {
            Some((registration, source)) => {
                let has_checks = !registration.checks.is_empty();
                self.local.check_table.put(registration, source);
                if has_checks {
                    self.mark_unpublished(&id);
                }
            }
            None => self.local.check_table.remove(&id),
        }
    }

    /// Queues an instance's checks for publication if their rows do not show their current state.
    /// This happens if a row is deleted and created again while its check continues.
    fn mark_unpublished(&self, id: &InstanceId) {
        let Some(view) = self.local.check_table.instance(id.as_str()) else { return };
        let tables = self.local.store.read();
        for check in view.checks {
            self.mark_if_unpublished(&tables, &check);
        }
    }

    /// Lets checks that are new to the check table continue from their state in the store.
    fn restore_state<'a>(&self, tables: &Tables, rows: impl IntoIterator<Item = CheckRef<'a>>) {
        let new = rows.into_iter().filter_map(|row| {
            let key = key(row)?;
            let existing = self.local.check_table.check(&key);
            let is_held = existing.is_some_and(|existing| *existing.public_id() == *row.id());
            (!is_held).then(|| (key, known(tables, row)))
        });
        self.local.check_table.remember(new.collect::<Vec<_>>());
    }

    /// The registration described by an instance's rows, and its source; `None` if there is no such
    /// instance.
    fn registration(&self, tables: &Tables, service: &str) -> Option<(Registration, Source)> {
        let (instance, source) = if service.is_empty() {
            (rows::node_instance(tables.node(&self.local.node)?)?, Source::Api)
        } else {
            let row =
                tables.instance(&self.local.node, service).filter(|row| row.origin.is_local())?;
            let is_configured = row.origin == Origin::Config;
            let source = if is_configured { Source::Config } else { Source::Api };
            (rows::instance(row, tables.node(&self.local.node)?)?, source)
        };
        let existing = LazyCell::new(|| self.local.check_table.instance(instance.id.as_str()));
        let checks: Vec<CheckSpec> = run_for(tables, &self.local.node, service)
            .into_iter()
            .filter_map(|row| {
                let known = again(row, self.admission.context()).or_else(|| self.node_check(row));
                known.or_else(|| from(existing.as_ref()?, row))
            })
            .collect();
        drop(existing);
        if service.is_empty() && checks.is_empty() {
            return None;
        }
        Some((Registration { instance, checks }, source))
    }
}

/// Converts a definition. Clients often use a different check id for each instance, so the id is
/// ignored: checks are grouped by their name or kind.
pub(super) fn assigned(
    definition: &CheckDefinition,
    naming: &Naming,
    context: Context<'_>,
) -> Result<CheckSpec, Refused> {
    if definition.kind() == Some(Kind::Script) && context.programs == Programs::Refused {
        return Err(Refused::Scripts);
    }
    let general = CheckDefinition { id: None, ..definition.clone() };
    general
        .assigned_in(context, naming)
        .map_err(|invalid| Refused::Invalid(format!("Invalid check: {}", invalid.message)))
}

/// Restores a registered check from its row. A program that is no longer allowed does not run, and the
/// check's status becomes stale.
pub(super) fn again(row: CheckRef<'_>, mut context: Context<'_>) -> Option<CheckSpec> {
    if context.programs == Programs::Refused {
        context.programs = Programs::Stopped;
    }
    let definition: CheckDefinition = serde_json::from_str(&row.definition()).ok()?;
    let naming = Naming { id: row.id().into_owned(), name: row.name.to_string() };
    let mut assigned = assigned(&definition, &naming, context).ok()?;
    Arc::get_mut(&mut assigned.definition)?.id = row.run.clone().try_into().ok()?;
    assigned.consul_id = Some(naming.id.into());
    Some(assigned)
}

/// A check from the configuration, taken from the check table since its row has no definition.
fn from(existing: &checks::InstanceView, row: CheckRef<'_>) -> Option<CheckSpec> {
    let at = existing.checks.binary_search_by(|check| check.definition.id.as_str().cmp(&row.run));
    Some(as_assigned(&existing.checks[at.ok()?]))
}

/// The definition of a check in the check table, as it was registered.
fn as_assigned(check: &checks::Check) -> CheckSpec {
    CheckSpec {
        definition: Arc::clone(&check.definition),
        endpoint: Some(check.target.endpoint().clone()),
        consul_id: check.consul_id().map(ArcStr::from),
    }
}

/// The checks that run for an instance, or for the node itself if the id is empty.
fn run_for<'a>(tables: &'a Tables, node: &'a str, service: &'a str) -> Vec<CheckRef<'a>> {
    let is_run = |check: &CheckRef<'_>| !check.run.is_empty() && *check.service() == service;
    tables.checks_of(node, service).filter(is_run).collect()
}

/// The state of a check according to the store, if it has any.
fn known(tables: &Tables, check: CheckRef<'_>) -> Option<Known> {
    let mark = tables.note(&notes::mark_name(&check.id()));
    // After maintenance, the row keeps a status that no longer counts as observed.
    let is_outdated =
        mark.is_some_and(|mark| notes::streak(&mark.text, Verdict::Unknown).is_some());
    let verdict = rows::verdict(check).filter(|_| !is_outdated);
    let is_withheld = |it| it == Verdict::Passing && check.remarks().forecast;
    let verdict = verdict.map(|it| if is_withheld(it) { Verdict::Warning } else { it });
    let streak = mark.and_then(|mark| notes::streak(&mark.text, verdict.unwrap_or_default()));
    if verdict.is_none() && streak.is_none() {
        return None;
    }
    // The output of a successful probe is composed for display, and the target's response is not in
    // the row.
    let is_shown = verdict != Some(Verdict::Passing) || rows::is_passive(check);
    let output = check.output();
    let output = Some(check.remarks().strip(&output)).filter(|text| is_shown && !text.is_empty());
    let output = output.map(Box::from);
    let since = verdict.is_some().then(|| check.since());
    Some(Known {
        verdict: verdict.unwrap_or_default(),
        since,
        streak,
        output,
        is_reported: rows::is_passive(check),
        is_held: check.remarks().held,
    })
}
