//! The health service's view of a cluster's catalog, in which instances are on any node.

use rollcall_model::Status;
use rollcall_store::{CheckRef, Checked, Tables, Topic, folded, row::Health};

use crate::auth::{Caller, Resource};

/// The ways to read a name as a service and an instance. Both parts may contain slashes.
pub(super) fn splits(name: &str) -> impl Iterator<Item = (&str, &str)> {
    name.match_indices('/').map(|(at, _)| (&name[..at], &name[at + 1..]))
}

/// What the statuses for a name depend on.
pub(super) fn topics(name: &str) -> Vec<Topic> {
    let services = splits(name).map(|(service, _)| service).chain([name]);
    services.map(|service| Topic::Service(folded(service).into())).collect()
}

/// The statuses of the instances that a name stands for and the caller may read.
pub(super) fn statuses(tables: &Tables, caller: &Caller, name: &str) -> Vec<Status> {
    let of = |service: &str, id: Option<&str>| -> Vec<Status> {
        let is_meant = |one: &&Checked| {
            *one.row.name == *service
                && id.is_none_or(|id| *one.row.id == *id)
                && caller.reads(Resource::Services, service)
        };
        tables.checked_service(service).filter(is_meant).map(|one| status(tables, one)).collect()
    };
    let instances = splits(name).map(|(service, id)| of(service, Some(id)));
    let mut readings = std::iter::once(of(name, None)).chain(instances);
    readings.find(|found| !found.is_empty()).unwrap_or_default()
}

/// Passing stands for warning too, since both serve.
fn status(tables: &Tables, instance: &Checked) -> Status {
    let checks = instance.checks().chain(tables.node_checks(&instance.row.node));
    let fails = |check: &CheckRef<'_>| !matches!(check.status, Health::Passing | Health::Warning);
    let mut status = Status::Passing;
    for check in checks.filter(fails) {
        // A check that a daemon has yet to run has no verdict.
        if check.judged || check.run.is_empty() {
            return Status::Critical;
        }
        status = Status::Unknown;
    }
    status
}
