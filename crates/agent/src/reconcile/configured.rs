//! Manages the instances from the configuration, beside those registered through the API.
//!
//! The configuration determines which instances belong to it, and every reload undoes changes that
//! others have made to them. Checks that others have added to these instances stay. So does an instance
//! that a client has registered since, when it is no longer configured.

use std::collections::{BTreeSet, HashSet};

use arcstr::ArcStr;
use futures_util::{StreamExt as _, stream::FuturesOrdered};
use tracing::error;

use rollcall_definition::UniqueIds;
use rollcall_model::{InstanceId, compact::Pairs};
use rollcall_monitor::checks::{self, Difference, Registration};
use rollcall_probe::Passive;
use rollcall_store::{
    CheckRef, Key, Tables, Tx, WriteError,
    row::{CheckShape, Origin, Service},
};

use super::{Reconciler, sources::Scope};
use crate::{maintain, notes, reconcile::again, rows};

/// Instances whose rows are written in one transaction.
const CHUNK: usize = 500;

/// How many of these transactions may wait for the disk at once. They share a sync.
const AT_ONCE: usize = 4;

impl Reconciler {
    /// Makes these the only instances from the configuration; those registered through the API
    /// remain. They are probed even if their rows cannot be written; [`Self::settle`] writes them
    /// later.
    pub async fn configure(&self, mut registrations: Vec<Registration>) -> Difference {
        let _turn = self.turn.write().await;
        if !*self.configured.borrow() {
            self.restore_all_state();
        }
        if let Some(delegate) = &self.delegate {
            delegate.take(&mut registrations, self.files());
        }
        let begun = self.begin(&registrations).await;
        let (displaced, unwritten) = match self.store_rows(&registrations).await {
            Ok(displaced) => (displaced, None),
            Err(write_error) => {
                let error = &write_error as &dyn std::error::Error;
                error!(error, "Configured instances not stored; will retry");
                (BTreeSet::new(), Some(registrations.clone()))
            }
        };
        *self.unwritten.lock() = unwritten;
        let difference = if let Some(difference) = begun {
            difference
        } else {
            self.join_all(&mut registrations);
            let scope = self.configuration();
            let contains = |id: &str, meta: &Pairs| scope.contains(id, meta);
            self.local.check_table.replace_within(contains, registrations).await
        };
        for instance in displaced {
            self.reconcile(&instance);
        }
        self.local.check_table.flush().await;
        self.mark_all_unpublished();
        self.configured.send_replace(true);
        difference
    }

    /// Keeps the configured instances in the registry that are not among these, because a part of
    /// the configuration cannot be read. Returns how many they are.
    pub fn spare_others(&self, registrations: &[Registration]) -> usize {
        let rows = self.rows_within(self.configuration()).into_iter();
        let mut others: HashSet<_> = rows
            .filter_map(|key| if let Key::Service(_, id) = key { Some(id) } else { None })
            .collect();
        for one in registrations {
            others.remove(one.instance.id.as_str());
        }
        let count = others.len();
        *self.spared.lock() = others;
        count
    }

    /// Undoes [`Self::spare_others`], as of the next configuration.
    pub fn spare_none(&self) {
        self.spared.lock().clear();
    }

    /// Lets checks that have not been scheduled since a restart continue from their state in the
    /// store.
    fn restore_all_state(&self) {
        let tables = self.local.store.read();
        self.restore_state(&tables, tables.each_check_on(&self.local.node));
    }

    /// Whether rows of configured instances are still to be written. Until then consumers do not
    /// see new instances, and still see removed ones.
    pub fn owes(&self) -> bool {
        self.unwritten.lock().is_some()
    }

    /// Writes the rows that could not be written before, if there are any.
    pub async fn settle(&self) -> Result<(), WriteError> {
        let _turn = self.turn.write().await;
        let Some(unwritten) = self.unwritten.lock().clone() else { return Ok(()) };
        let displaced = self.store_rows(&unwritten).await?;
        *self.unwritten.lock() = None;
        for instance in displaced {
            self.reconcile(&instance);
        }
        self.local.check_table.flush().await;
        self.mark_all_unpublished();
        Ok(())
    }

    /// Starts probing the configured instances before their rows are written, which takes longer
    /// than anything else. This is possible only at startup, before any of them is probed and if
    /// nobody has added checks to them. Results are published once the rows exist.
    async fn begin(&self, registrations: &[Registration]) -> Option<Difference> {
        let is_simple = {
            let tables = self.local.store.read();
            let mut rows = registrations.iter().flat_map(|registration| {
                tables.instance_checks(&self.local.node, registration.instance.id.as_str())
            });
            !self.local.check_table.is_configured() && !rows.any(|row| is_added(&row))
        };
        if !is_simple {
            return None;
        }
        Some(self.local.check_table.replace(registrations.iter().cloned()).await)
    }

    /// Makes the rows of the configured instances match these. Returns the instances that have lost
    /// a check to another one.
    pub(crate) async fn store_rows(
        &self,
        registrations: &[Registration],
    ) -> Result<BTreeSet<ArcStr>, WriteError> {
        let mut displaced = self.store_rows_within(self.configuration(), registrations).await?;
        displaced.extend(self.store_node_checks().await?);
        Ok(displaced)
    }

    /// The same for the instances in a scope.
    pub(super) async fn store_rows_within(
        &self,
        scope: Scope<'_>,
        registrations: &[Registration],
    ) -> Result<BTreeSet<ArcStr>, WriteError> {
        let mut gone = self.rows_within(scope);
        let existing: &[Registration] = if gone.is_empty() { &[] } else { registrations };
        for Registration { instance, checks } in existing {
            gone.remove(&Key::Service(self.local.node.clone(), instance.id.shared()));
            for check in checks {
                let id = rows::public_id(instance, check);
                gone.remove(&Key::Check(self.local.node.clone(), id));
            }
        }
        let gone: Vec<_> = gone.into_iter().collect();
        let mut displaced = BTreeSet::new();
        for keys in gone.chunks(CHUNK) {
            let dropped = self.local.store.write(|tx| {
                let dropped = keys.iter().filter_map(|key| self.drop_configured(tx, key));
                Ok::<_, WriteError>(dropped.collect::<Vec<_>>())
            });
            displaced.extend(dropped.await?);
        }
        let mut writing = FuturesOrdered::new();
        for some in registrations.chunks(CHUNK) {
            if writing.len() >= AT_ONCE {
                displaced.extend(writing.next().await.transpose()?.into_iter().flatten());
            }
            writing.push_back(self.store_chunk(some));
        }
        while let Some(more) = writing.next().await.transpose()? {
            displaced.extend(more);
        }
        Ok(displaced)
    }

    /// Writes the rows of some instances in one transaction.
    async fn store_chunk(&self, some: &[Registration]) -> Result<BTreeSet<ArcStr>, WriteError> {
        let written = self.local.store.write(|tx| {
            let (mut displaced, mut conflicts) = (BTreeSet::new(), Vec::new());
            for one in some {
                conflicts.extend(self.taken_over(tx, one));
                self.put_rows(tx, one, &mut displaced);
            }
            Ok((displaced, conflicts))
        });
        let (displaced, conflicts) = written.await?;
        for (row, addresses) in &conflicts {
            self.local.report_conflict(row, addresses);
        }
        Ok(displaced)
    }

    /// The new row of an instance whose id another owner has registered, and where both are.
    fn taken_over(&self, tx: &Tx<'_>, one: &Registration) -> Option<(Service, [String; 2])> {
        let existing = tx.instance(&self.local.node, &one.instance.id.shared())?;
        if existing.origin == Origin::Config {
            return None;
        }
        let (node, row) =
            (tx.node(&self.local.node)?, rows::service(&self.local.node, &one.instance));
        let addresses = [rows::endpoint(node, existing), rows::endpoint(node, &row)];
        (!rows::same_owner(node, existing, &row)).then_some((row, addresses))
    }

    /// Deletes a row that is no longer configured. Returns the instance that has lost a check, if a
    /// client has registered that instance since.
    fn drop_configured(&self, tx: &mut Tx<'_>, key: &Key) -> Option<ArcStr> {
        match key {
            Key::Check(_, id) => {
                let service = tx.check(&self.local.node, id)?.service.clone();
                self.drop_check(tx, id);
                let is_left = tx.instance(&self.local.node, &service)?.origin == Origin::Agent;
                return is_left.then_some(service);
            }
            Key::Service(_, id) => {
                self.drop_checks(tx, id, &HashSet::new());
                tx.delete(key.clone());
            }
            Key::Node(_)
            | Key::Pair(_)
            | Key::Session(_)
            | Key::Tombstone(_)
            | Key::Note(_)
            | Key::Coordinate(..) => {}
        }
        None
    }

    fn put_rows(
        &self,
        tx: &mut Tx<'_>,
        Registration { instance, checks }: &Registration,
        displaced: &mut BTreeSet<ArcStr>,
    ) {
        let files = self.files();
        tx.put(files.service_row(&self.local.node, instance));
        for assigned in checks {
            let row = files.check_row(&self.local.node, instance, assigned, tx.now());
            let existing = tx.check(&self.local.node, &row.id);
            let before = existing.as_ref().map(|existing| existing.service.clone());
            displaced.extend(before.filter(|before| *before != row.service));
            if existing.is_none()
                && let Some(Passive::Ttl(ttl)) = assigned.definition.probe.pushed()
            {
                self.ttl_clock.store(tx, &row.id, ttl);
            }
            tx.put(rows::going_on(row, existing.as_ref()));
        }
        let added = tx.instance_checks(&self.local.node, instance.id.as_str());
        let added: Vec<_> = added.filter(|row| is_added(row)).map(CheckRef::unpack).collect();
        let mut taken = None;
        for row in added {
            let run = taken.get_or_insert_with(|| UniqueIds::of(checks)).take(row.run.clone());
            tx.put(row.run_as(run));
        }
        let maintenance = self.local.check_table.maintenance(&instance.id);
        maintain::put(tx, &self.local.node, instance.id.as_str(), maintenance.as_ref());
    }

    pub(super) fn join_all(&self, registrations: &mut [Registration]) {
        let tables = self.local.store.read();
        for registration in registrations {
            self.join(&tables, registration);
        }
    }

    /// Adds the checks that others have registered for its instance to a registration.
    fn join(&self, tables: &Tables, registration: &mut Registration) {
        let Registration { instance, checks } = registration;
        let added = tables.instance_checks(&self.local.node, instance.id.as_str());
        let added: Vec<_> = added.filter(|row| is_added(row)).collect();
        self.restore_state(tables, added.iter().copied());
        if added.is_empty() {
            return;
        }
        let mut ids: HashSet<_> = checks.iter().map(|check| check.definition.id.clone()).collect();
        let added = added.into_iter().filter_map(|row| again(row, self.admission.context()));
        checks.extend(added.filter(|check| ids.insert(check.definition.id.clone())));
    }

    /// The keys of all rows in a scope that come from the configuration or from a source.
    fn rows_within(&self, scope: Scope<'_>) -> BTreeSet<Key> {
        let (tables, spared) = (self.local.store.read(), self.spared.lock());
        let contains = |id: &str| {
            let row = || tables.instance(&self.local.node, id);
            !spared.contains(id)
                && (scope.is_everything() || row().is_none_or(|row| scope.contains(id, &row.meta)))
        };
        let only = scope.only().map(InstanceId::as_str);
        let all = only.is_none().then(|| tables.each_instance_on(&self.local.node));
        let services = all.into_iter().flatten();
        let services = services.chain(only.and_then(|id| tables.instance(&self.local.node, id)));
        let services = services.filter(|row| row.origin == Origin::Config && contains(&row.id));
        let services = services.map(|row| Key::Service(self.local.node.clone(), row.id.clone()));
        let all = only.is_none().then(|| tables.each_check_on(&self.local.node));
        let checks = all.into_iter().flatten();
        let checks =
            checks.chain(only.into_iter().flat_map(|id| tables.checks_of(&self.local.node, id)));
        let checks = checks.filter(|row| row.origin == Origin::Config);
        let checks = checks.filter(|row| !row.service().is_empty() && contains(row.service()));
        let checks = checks.map(|row| Key::Check(self.local.node.clone(), row.id().into()));
        services.chain(checks).collect()
    }

    /// Queues checks for publication whose rows do not show their current state, such as state
    /// saved before the store existed.
    pub(super) fn mark_all_unpublished(&self) {
        let tables = self.local.store.read();
        self.local.check_table.each_check(|check| self.mark_if_unpublished(&tables, check));
    }

    /// Queues a check for publication if its row and its mark do not show its current state.
    pub(super) fn mark_if_unpublished(&self, tables: &Tables, check: &checks::Check) {
        let (id, stats) = (check.public_id(), check.slot.read_numbers());
        let row = tables.check_ref(&self.local.node, &id);
        let row = row.filter(|row| {
            *row.run == *check.definition.id.as_str()
                && rows::instance_id(row.service()) == check.instance.as_str()
        });
        let is_published = |row: CheckRef<'_>| {
            let health = rows::health(stats.verdict);
            let is_marked = tables.note(&notes::mark_name(&id)).is_some();
            health.is_none_or(|health| row.judged && health == row.status)
                && is_marked == notes::mark(&stats).is_some()
        };
        if row.is_some_and(|row| !is_published(row)) {
            self.local.check_table.dirty().changed(&check.key());
        }
    }
}

/// Whether somebody else has added this check to a configured instance.
fn is_added(row: &CheckShape) -> bool {
    row.origin == Origin::Agent && !row.run.is_empty()
}
