//! Applies the changes of sources.
//!
//! A source's instances are kept like those of the configuration, and name their source in their
//! metadata. After a restart their rows wait for the source's first list; if the source is not
//! configured any more, they go with the first configuration.

use tracing::error;

use rollcall_judge::Verdict;
use rollcall_model::{CheckKey, InstanceId, Outcome, compact::Pairs};
use rollcall_monitor::checks::{
    Registration,
    discovered::{self, UID},
};
use rollcall_source::{Change, Discovered, SourceId};
use rollcall_store::{
    WriteError,
    row::{Origin, Service},
};

use super::Reconciler;

/// The instances that a list replaces.
#[derive(Debug, Clone, Copy)]
pub(super) enum Scope<'a> {
    /// All that belong to none of these sources.
    Configuration(&'a [SourceId]),
    /// All of a source.
    Source(SourceId),
    /// One of a source.
    Instance(SourceId, &'a InstanceId),
}

impl<'a> Scope<'a> {
    /// The only instance that it can contain, if it is one of a single instance.
    pub(super) const fn only(self) -> Option<&'a InstanceId> {
        if let Self::Instance(_, id) = self { Some(id) } else { None }
    }

    pub(super) fn contains(self, id: &str, meta: &Pairs) -> bool {
        let is_of = |source: SourceId| discovered::source(meta) == Some(source.0);
        match self {
            Self::Configuration(sources) => !sources.iter().copied().any(is_of),
            Self::Source(source) => is_of(source),
            Self::Instance(source, only) => only.as_str() == id && is_of(source),
        }
    }

    /// Whether it contains every instance, which need not be looked at then.
    pub(super) const fn is_everything(self) -> bool {
        matches!(self, Self::Configuration([]))
    }
}

impl Reconciler {
    pub(super) fn configuration(&self) -> Scope<'_> {
        Scope::Configuration(&self.sources)
    }

    /// The instances in the registry that a source has found.
    pub fn rows_of(&self, source: SourceId) -> Vec<Service> {
        let tables = self.local.store.read();
        let all = tables.each_instance_on(&self.local.node);
        let is_own = |row: &Service| {
            row.origin == Origin::Config && Scope::Source(source).contains(&row.id, &row.meta)
        };
        all.filter(|row| is_own(row)).map(Service::clone).collect()
    }

    /// Applies a change of a source. Probing follows it even if the rows cannot be written; the
    /// source should then send a [`Change::Reset`] later.
    pub async fn apply(&self, source: SourceId, change: Change) -> Result<(), WriteError> {
        self.configured().await;
        let result = match change {
            Change::Reset(all) => self.upsert(source, Scope::Source(source), all).await,
            Change::Upsert(one) => {
                let id = one.id().clone();
                self.upsert(source, Scope::Instance(source, &id), vec![one]).await
            }
            Change::Remove(id) => self.replace(Scope::Instance(source, &id), Vec::new()).await,
            Change::Recheck(id) => {
                let checks = self.local.check_table.instance(id.as_str()).map(|view| view.checks);
                for check in checks.unwrap_or_default() {
                    self.local.check_table.recheck(&check.key()).await;
                }
                Ok(())
            }
        };
        if let Err(error) = &result {
            let error = error as &dyn std::error::Error;
            error!(source = source.0, error, "Discovered instances not stored; will retry");
        }
        result
    }

    async fn upsert(
        &self,
        source: SourceId,
        scope: Scope<'_>,
        found: Vec<Discovered>,
    ) -> Result<(), WriteError> {
        let mut removed = Ok(());
        for one in found.iter().filter(|one| self.is_successor(one) || self.was_misjudged(one)) {
            removed =
                removed.and(self.replace(Scope::Instance(source, one.id()), Vec::new()).await);
            self.local.check_table.remember(one.registration.checks.iter().map(|check| {
                (CheckKey { instance: one.id().clone(), check: check.definition.id.clone() }, None)
            }));
        }
        for one in &found {
            self.local.check_table.graces().set(one.id(), &one.graces);
        }
        let registrations = found.into_iter().map(|one| one.registration).collect();
        removed.and(self.replace(scope, registrations).await)
    }

    /// Whether the id belonged to another instance until now, whose results say nothing of this one.
    fn is_successor(&self, one: &Discovered) -> bool {
        let tables = self.local.store.read();
        let existing = tables.instance(&self.local.node, one.id().as_str());
        existing.is_some_and(|row| row.meta.get(UID) != one.registration.instance.meta.get(UID))
    }

    /// Whether a check that has never succeeded is critical for a reason that a grace now covers.
    /// No result could change its status any more, so it has to start afresh.
    fn was_misjudged(&self, one: &Discovered) -> bool {
        one.graces.iter().any(|(check, grace)| {
            let key = CheckKey { instance: one.id().clone(), check: check.clone() };
            let Some(check) = self.local.check_table.check(&key) else { return false };
            let stats = check.slot.read_numbers();
            let is_covered = matches!(
                stats.last_outcome,
                Some(Outcome::Failure(reason)) if grace.covers(reason)
            );
            is_covered && stats.last_success.is_none() && stats.verdict != Verdict::Passing
        })
    }

    /// Makes these the only instances in a scope, in the store and in the check table.
    async fn replace(
        &self,
        scope: Scope<'_>,
        mut registrations: Vec<Registration>,
    ) -> Result<(), WriteError> {
        let _turn = self.turn.write().await;
        let stored = self.store_rows_within(scope, &registrations).await;
        self.join_all(&mut registrations);
        let contains = |id: &str, meta: &Pairs| scope.contains(id, meta);
        let difference =
            self.local.check_table.replace_among(scope.only(), contains, registrations).await;
        let counts = [("register", difference.registered), ("deregister", difference.deregistered)];
        for (action, count) in counts {
            self.local.metrics.registrations.with_label_values(&[action]).inc_by(count as u64);
        }
        let graces = self.local.check_table.graces();
        let candidates = match scope.only() {
            Some(id) => vec![id.clone()],
            None => graces.keys().into_iter().map(|key| key.instance).collect(),
        };
        for gone in candidates.iter().filter(|id| !self.local.check_table.has(id)) {
            graces.set(gone, &[]);
        }
        for instance in stored? {
            self.reconcile(&instance);
        }
        self.local.check_table.flush().await;
        match scope.only() {
            Some(id) => self.mark_unpublished(id),
            None => self.mark_all_unpublished(),
        }
        Ok(())
    }
}
