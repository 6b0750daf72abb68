//! Explains a service by its checks, those that need attention first.

use std::sync::Arc;

use rollcall_cluster::shared::SharedChecks;
use rollcall_model::{Status, clock::Timestamp};
use rollcall_monitor::checks::Check;

use super::{Explanation, shared};
use crate::{
    auth::{Caller, Resource},
    view::DaemonView,
};

/// Most checks of a service that are explained.
pub const MAX_CHECKS: usize = 100;

const ORDER: [Status; 5] =
    [Status::Critical, Status::Warning, Status::Unknown, Status::Maintenance, Status::Passing];

/// `None` if there is no such service that the caller may read.
pub(super) fn explain(
    view: &DaemonView,
    caller: &Caller,
    name: &str,
    now: Timestamp,
) -> Option<Vec<Explanation>> {
    if !caller.reads(Resource::Services, name) {
        return None;
    }
    let mut instances = view.check_table.service(name);
    instances.retain(|it| caller.reads_observed(view, name, it.instance.id.as_str()));
    let mut all = elsewhere(view, caller, name);
    if instances.is_empty() && all.is_empty() {
        return None;
    }
    let mut checks: Vec<Arc<Check>> = instances.into_iter().flat_map(|it| it.checks).collect();
    checks.sort_by_cached_key(|check| rank(check.slot.status().as_str()));
    all.extend(checks.iter().take(MAX_CHECKS).map(|check| Explanation::of(view, check, now)));
    all.sort_by_key(|explained| rank(&explained.observed.status));
    all.truncate(MAX_CHECKS);
    Some(all)
}

fn rank(status: &str) -> Option<usize> {
    ORDER.iter().position(|it| it.as_str() == status)
}

/// The shared checks of a service that other daemons probe.
fn elsewhere(view: &DaemonView, caller: &Caller, name: &str) -> Vec<Explanation> {
    if view.shared.is_none() {
        return Vec::new();
    }
    let ids: Vec<_> = {
        let tables = view.catalog().read();
        let rows = tables.service(name).filter(|row| row.name == name);
        rows.filter_map(|row| SharedChecks::id(&tables, &row.node, &row.id)).collect()
    };
    ids.iter().filter_map(|id| shared::elsewhere(view, caller, id).ok()?).flatten().collect()
}
