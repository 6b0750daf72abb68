//! The permissions that the rows of the store take.
//!
//! An instance belongs to its service, and a check to its instance or else to its node. Ids belong to
//! nobody, so what counts is the row that has the id, both before and after a change.
//!
//! So some writes take more than write on their own service or key:
//!
//! - Registering with the id of an existing instance or check: write on whatever has the id now.
//! - A service with a sidecar: write on the sidecar's name. A proxy: write on its destination.
//! - An alias, which a sidecar has by default: read on what it follows and on its node; on all
//!   services if that instance does not exist yet.
//! - Creating or changing a node along with an instance: write on the node, unless
//!   `SkipNodeUpdate`.
//! - Removing or renaming a node: write on every service on it.
//! - Deleting a tree of keys: write on every possible key with the prefix.
//! - Binding a session to a check other than `serfHealth`: read on the check.
//! - Destroying a session: write on every key that it has locked.

use rollcall_agent::{ALIVE, NODE_INSTANCE, NODE_MAINTENANCE, SERVICE_MAINTENANCE};
use rollcall_definition::{CheckDefinition, Kind};
use rollcall_store::{
    Change, CheckRef, Row, Tables,
    row::{Check, Service},
};

use super::{Caller, Denied, Level, Resource};
use crate::view::DaemonView;

impl Caller {
    /// Whether it may read a check.
    pub(crate) fn reads_check(&self, check: CheckRef<'_>) -> bool {
        match check.instance {
            Some(instance) => self.reads(Resource::Services, &instance.name),
            None => self.reads(Resource::Nodes, &check.node),
        }
    }

    /// Whether it may read an instance of the check table.
    pub(crate) fn reads_observed(&self, view: &DaemonView, service: &str, id: &str) -> bool {
        let (resource, name) = observed(view, service, id);
        self.reads(resource, name)
    }

    /// Requires write on a service of an incident, or on the node if it stands for the node's checks.
    pub(crate) fn require_owning(&self, view: &DaemonView, service: &str) -> Result<(), Denied> {
        let (resource, name) = observed(view, service, service);
        self.require(Level::Write, resource, name)
    }

    /// Requires read on an instance of the check table.
    pub(crate) fn require_observed(
        &self,
        view: &DaemonView,
        service: &str,
        id: &str,
    ) -> Result<(), Denied> {
        let (resource, name) = observed(view, service, id);
        self.require(Level::Read, resource, name)
    }

    /// Requires a permission on the instance with this id, if there is one.
    pub(crate) fn require_instance(
        &self,
        level: Level,
        tables: &Tables,
        node: &str,
        id: &str,
    ) -> Result<(), Denied> {
        let instance = tables.instance(node, id);
        instance.map_or(Ok(()), |row| self.require(level, Resource::Services, &row.name))
    }

    /// Requires a permission on the check with this id, if there is one.
    pub(crate) fn require_check(
        &self,
        level: Level,
        tables: &Tables,
        node: &str,
        id: &str,
    ) -> Result<(), Denied> {
        match tables.check_ref(node, id).map(|check| check.instance) {
            Some(Some(instance)) => self.require(level, Resource::Services, &instance.name),
            Some(None) => self.require(level, Resource::Nodes, node),
            None => Ok(()),
        }
    }

    /// Requires write on the instance of our own node with this id, if there is one.
    pub(crate) fn require_own_instance(&self, view: &DaemonView, id: &str) -> Result<(), Denied> {
        if !self.is_checked() {
            return Ok(());
        }
        self.require_instance(Level::Write, &view.store.read(), &view.node_name, id)
    }

    /// Requires write on the check of our own node with this id, if there is one.
    pub(crate) fn require_own_check(&self, view: &DaemonView, id: &str) -> Result<(), Denied> {
        if !self.is_checked() {
            return Ok(());
        }
        self.require_check(Level::Write, &view.store.read(), &view.node_name, id)
    }

    /// Requires the permissions for the changes of a transaction, which `tables` already contain.
    pub(super) fn require_changes(
        &self,
        tables: &Tables,
        changes: &[Change],
    ) -> Result<(), Denied> {
        for change in changes.iter().filter(|change| !is_result(change)) {
            for row in change.before.iter().chain(&change.after) {
                self.require_write(tables, row)?;
            }
            if let Some(Row::Service(instance)) = &change.after {
                self.require_proxied(instance)?;
            }
            if let Some(Row::Check(check)) = &change.after {
                self.require_reserved_id(check)?;
                self.require_to_run(tables, check)?;
            }
        }
        Ok(())
    }

    fn require_write(&self, tables: &Tables, row: &Row) -> Result<(), Denied> {
        let write = |resource, name: &str| self.require(Level::Write, resource, name);
        match row {
            Row::Node(node) => write(Resource::Nodes, &node.name),
            Row::Coordinate(coordinate) => write(Resource::Nodes, &coordinate.node),
            Row::Service(instance) => write(Resource::Services, &instance.name),
            Row::Check(check) if check.service.is_empty() => write(Resource::Nodes, &check.node),
            // If the instance is gone or has another name now, that is a change of its own.
            Row::Check(check) => {
                self.require_instance(Level::Write, tables, &check.node, &check.service)
            }
            Row::Pair(pair) => write(Resource::Keys, &pair.key),
            Row::Session(session) => write(Resource::Sessions, &session.node),
            // The daemon's own records, which accompany other changes.
            Row::Tombstone(_) | Row::Note(_) => Ok(()),
        }
    }

    /// A proxy receives the traffic of the service that it stands for.
    fn require_proxied(&self, instance: &Service) -> Result<(), Denied> {
        let proxy = instance.extras.as_ref().and_then(|extras| extras.proxy.as_ref());
        match proxy.and_then(|proxy| proxy.get("DestinationServiceName")?.as_str()) {
            None | Some("") => Ok(()),
            Some(name) => self.require(Level::Write, Resource::Services, name),
        }
    }

    /// Some ids make a check speak for its node or for an instance, whichever it belongs to.
    fn require_reserved_id(&self, check: &Check) -> Result<(), Denied> {
        if [ALIVE, NODE_MAINTENANCE].contains(&check.id.as_str()) {
            return self.require(Level::Write, Resource::Nodes, &check.node);
        }
        match check.id.strip_prefix(SERVICE_MAINTENANCE) {
            Some(id) if *id != *check.service => {
                self.require_all(Level::Write, Resource::Services, "")
            }
            Some(_) | None => Ok(()),
        }
    }

    /// A program can do whatever the daemon can, and an alias shows the output of what it follows.
    fn require_to_run(&self, tables: &Tables, check: &Check) -> Result<(), Denied> {
        if !check.origin.is_local() || check.definition.is_empty() {
            return Ok(());
        }
        let definition: CheckDefinition = serde_json::from_str(&check.definition)
            .map_err(|_| Denied::because("the definition of the check cannot be read"))?;
        if matches!(definition.kind(), Some(Kind::Script | Kind::Docker))
            && !self.may(Level::Write, Resource::Operator, "")
        {
            return Err(
                self.lacks(Level::Write, "operator, which a check that runs a program takes")
            );
        }
        if definition.alias_node.is_none() && definition.alias_service.is_none() {
            return Ok(());
        }
        // An alias of an instance shows the output of its node's checks too.
        let node = definition.alias_node.as_deref().unwrap_or(&check.node);
        self.require(Level::Read, Resource::Nodes, node)?;
        let Some(id) = &definition.alias_service else { return Ok(()) };
        match tables.instance(node, id.as_str()) {
            Some(instance) => self.require(Level::Read, Resource::Services, &instance.name),
            // Any service may take the id later.
            None => self.require_all(Level::Read, Resource::Services, ""),
        }
    }
}

/// What an instance of the check table belongs to. The node's own checks have an instance there, too.
fn observed<'a>(view: &'a DaemonView, service: &'a str, id: &'a str) -> (Resource, &'a str) {
    if id == NODE_INSTANCE {
        (Resource::Nodes, &view.node_name)
    } else if let Some(external) = id.strip_suffix('/').filter(|_| service == NODE_INSTANCE) {
        (Resource::Nodes, external)
    } else {
        (Resource::Services, service)
    }
}

/// Whether a change only publishes a result of a check that runs here. A request may happen to
/// publish those of others; one that reports a result has needed the permission before.
fn is_result(change: &Change) -> bool {
    let (Some(Row::Check(before)), Some(Row::Check(after))) = (&change.before, &change.after)
    else {
        return false;
    };
    before.origin.is_local()
        && before.service == after.service
        && before.definition == after.definition
        && before.is_shaped_like(after)
}
