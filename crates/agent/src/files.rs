//! What service files define beyond instances and their checks: weights and other fields that are
//! only shown, and checks of the node.
//!
//! With these, a definition in a file has the same rows as one that is sent to the API, except that
//! they belong to the configuration.

use std::{
    collections::{BTreeSet, HashMap},
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;

use rollcall_definition::{CheckDefinition, Programs, ServiceDefinition, Time, UniqueIds};
use rollcall_model::{CheckKey, InstanceId, clock::Timestamp};
use rollcall_monitor::checks::{CheckSpec, Instance};
use rollcall_probe::Passive;
use rollcall_store::{
    CheckRef, Tx, WriteError,
    row::{Check, Origin, Service},
};

use super::{rows, sidecar, validate};
use crate::Reconciler;

/// The definitions in service files, as far as registrations do not contain them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct FileDefinitions {
    services: HashMap<InstanceId, FileService>,
    checks: HashMap<CheckKey, Written>,
    /// The checks of the node, by their ids in Consul's API.
    node_checks: HashMap<ArcStr, (CheckSpec, Written)>,
}

#[derive(Debug, Clone, PartialEq)]
struct FileService {
    /// Tells it from an instance with the same id that a source has found.
    instance: Instance,
    definition: ServiceDefinition,
    is_sidecar: bool,
}

/// What the row of a check shows as it was written, rather than as it takes effect.
#[derive(Debug, Clone, PartialEq)]
struct Written {
    kind: &'static str,
    interval: Option<Time>,
    timeout: Option<Time>,
    output_max_size: i64,
    /// Whether the check stands outside its service.
    is_loose: bool,
}

impl Written {
    fn of(definition: &CheckDefinition, is_loose: bool) -> Self {
        let CheckDefinition { interval, timeout, output_max_size, .. } = *definition;
        Self { kind: definition.type_word(), interval, timeout, output_max_size, is_loose }
    }

    fn apply(&self, mut row: Check) -> Check {
        let unset = if self.is_loose { "0s" } else { "" };
        let shown = |time: Option<Time>| -> ArcStr {
            let given = time.filter(|time| !time.is_zero());
            given.map_or_else(|| unset.into(), |time| time.to_string().into())
        };
        let shape = Arc::make_mut(&mut row.shape);
        shape.kind = self.kind.into();
        (shape.interval, shape.timeout) = (shown(self.interval), shown(self.timeout));
        row.output = ArcStr::new();
        if self.output_max_size != 0 {
            // Nothing else is stored: a whole definition would be run as one from the API.
            row.definition = format!(r#"{{"output_max_size":{}}}"#, self.output_max_size).into();
        }
        row
    }
}

impl FileDefinitions {
    /// The range from which sidecar proxies get their ports.
    #[doc(hidden)]
    pub const SIDECAR_PORTS: RangeInclusive<u16> = sidecar::PORTS;

    /// Why the API would refuse a service.
    #[doc(hidden)]
    pub fn objection_to_service(definition: &ServiceDefinition) -> Option<String> {
        validate::service(definition).err().map(|refused| refused.to_string())
    }

    /// Why a check cannot have this id.
    #[doc(hidden)]
    pub fn objection_to_check_id(id: &str) -> Option<String> {
        let valid =
            CheckDefinition { ttl: Some(Time(Duration::from_secs(1))), ..Default::default() };
        validate::check(&valid, id, Programs::Allowed).err().map(|refused| refused.to_string())
    }

    /// Adds the definition of an instance, which has no checks.
    #[doc(hidden)]
    pub fn add_service(
        &mut self,
        instance: Instance,
        mut definition: ServiceDefinition,
        is_sidecar: bool,
    ) {
        // The instance has them, and shares them with others.
        definition.tags = Vec::new();
        definition.meta.clear();
        self.services.insert(instance.id.clone(), FileService { instance, definition, is_sidecar });
    }

    /// Adds the definition of an instance's check, which `is_loose` if it stands outside the service.
    #[doc(hidden)]
    pub fn add_check(
        &mut self,
        instance: &InstanceId,
        spec: &CheckSpec,
        definition: &CheckDefinition,
        is_loose: bool,
    ) {
        let key = CheckKey { instance: instance.clone(), check: spec.definition.id.clone() };
        self.checks.insert(key, Written::of(definition, is_loose));
    }

    /// Adds a check of the node.
    #[doc(hidden)]
    pub fn add_node_check(&mut self, spec: &CheckSpec, definition: &CheckDefinition) {
        let id = spec.consul_id.clone().unwrap_or_default();
        self.node_checks.insert(id, (spec.clone(), Written::of(definition, true)));
    }

    /// The checks of the node, ordered by id.
    #[doc(hidden)]
    pub fn node_checks(&self) -> Vec<&CheckSpec> {
        let mut all: Vec<_> = self.node_checks.values().map(|(spec, _)| spec).collect();
        all.sort_unstable_by_key(|spec| &spec.definition.id);
        all
    }

    /// The row of a configured instance.
    #[doc(hidden)]
    pub fn service_row(&self, node: &ArcStr, instance: &Instance) -> Service {
        let file = self.services.get(&instance.id).filter(|file| file.instance == *instance);
        let row = file.and_then(|file| rows::registered(node, &file.definition, 0));
        let Some((file, mut row)) = file.zip(row) else { return rows::service(node, instance) };
        row.meta = Arc::clone(&instance.meta);
        let shape = Arc::make_mut(&mut row.shape);
        (shape.origin, shape.tags) = (Origin::Config, Arc::clone(&instance.tags));
        if file.is_sidecar {
            shape.extras.get_or_insert_default().is_sidecar = true;
        }
        row
    }

    /// The row of a configured check, before its first result.
    #[doc(hidden)]
    pub fn check_row(
        &self,
        node: &ArcStr,
        instance: &Instance,
        spec: &CheckSpec,
        now: Timestamp,
    ) -> Check {
        let row = rows::check(node, instance, spec, now);
        if spec.consul_id.is_none() {
            return row;
        }
        let key = CheckKey { instance: instance.id.clone(), check: spec.definition.id.clone() };
        match self.checks.get(&key) {
            Some(written) => written.apply(row),
            None => row,
        }
    }
}

impl Reconciler {
    /// Sets what service files define. The next [`Self::configure`] applies it.
    pub fn define(&self, definitions: FileDefinitions) {
        *self.files.lock() = Arc::new(definitions);
    }

    pub(super) fn files(&self) -> Arc<FileDefinitions> {
        Arc::clone(&self.files.lock())
    }

    /// The check that a row stands for, if it is a check of the node from a service file.
    pub(super) fn node_check(&self, row: CheckRef<'_>) -> Option<CheckSpec> {
        if row.origin != Origin::Config || !row.service().is_empty() {
            return None;
        }
        let spec = self.files().node_checks.get(&*row.id())?.0.clone();
        (*spec.definition.id.as_str() == *row.run).then_some(spec)
    }

    /// Makes the rows of the node's configured checks match the service files. Returns the instances
    /// to schedule anew, among them the node as the empty id.
    pub(super) async fn store_node_checks(&self) -> Result<BTreeSet<ArcStr>, WriteError> {
        let files = self.files();
        let had_some = self
            .local
            .store
            .read()
            .node_checks(&self.local.node)
            .any(|row| row.origin == Origin::Config);
        if !had_some && files.node_checks.is_empty() {
            return Ok(BTreeSet::new());
        }
        self.local.store.write(|tx| Ok(self.put_node_checks(tx, &files))).await
    }

    fn put_node_checks(&self, tx: &mut Tx<'_>, files: &FileDefinitions) -> BTreeSet<ArcStr> {
        let mut changed = BTreeSet::from([ArcStr::new()]);
        let Some(node) = tx.node(&self.local.node).and_then(|node| rows::node_instance(node))
        else {
            return changed;
        };
        let runs = files.node_checks.values().map(|(spec, _)| spec.definition.id.shared());
        let mut taken: UniqueIds = runs.collect();
        for (id, (spec, written)) in &files.node_checks {
            let row = written.apply(rows::check(&self.local.node, &node, spec, tx.now()));
            let existing = tx.check(&self.local.node, id);
            changed.extend(existing.as_ref().map(|existing| existing.service.clone()));
            if existing.is_none()
                && let Some(Passive::Ttl(ttl)) = spec.definition.probe.pushed()
            {
                self.ttl_clock.store(tx, id, ttl);
            }
            tx.put(rows::going_on(Check { service: ArcStr::new(), ..row }, existing.as_ref()));
        }
        let others = tx.node_checks(&self.local.node).filter(|row| !row.run.is_empty());
        let others = others.filter(|row| !files.node_checks.contains_key(&*row.id()));
        for row in others.map(CheckRef::unpack).collect::<Vec<_>>() {
            if row.origin == Origin::Config {
                self.drop_check(tx, &row.id);
            } else {
                let run = taken.take(row.run.clone());
                tx.put(row.run_as(run));
            }
        }
        changed
    }
}
