//! Finds the checks that an id refers to, or suggests similar ids.

use std::sync::Arc;

use rollcall_model::{CheckKey, spelling};
use rollcall_monitor::checks::{Check, CheckTable};

use crate::{
    auth::{Caller, Level, Resource},
    error::{ApiError, ApiResult},
    view::DaemonView,
};

/// Maximum number of suggested ids.
const MAX_SUGGESTED: usize = 5;

/// Maximum number of ids compared with an unknown one, so that a mistyped id does not cost much.
const MAX_COMPARED: usize = 10_000;

/// The checks that an id refers to: one for `instance:check` or a Consul check id, or all checks of
/// an instance for an instance id.
pub(in crate::native) fn checks(
    view: &DaemonView,
    caller: &Caller,
    id: &str,
) -> ApiResult<Vec<Arc<Check>>> {
    let registry = &view.check_table;
    let found = match by_key(registry, id).or_else(|| by_consul_id(registry, id)) {
        Some(check) => vec![check],
        None => registry.instance(id).ok_or_else(|| unknown(view, caller, id))?.checks,
    };
    for check in &found {
        caller.require_observed(view, check.service.as_str(), check.instance.as_str())?;
    }
    Ok(found)
}

/// Like [`checks`], for a caller who wants them probed. The name of a service stands for the checks of all its instances.
pub(in crate::native) fn to_probe(
    view: &DaemonView,
    caller: &Caller,
    id: &str,
) -> ApiResult<Vec<Arc<Check>>> {
    let found =
        checks(view, caller, id).or_else(|error| of_service(view, caller, id).ok_or(error))?;
    for check in &found {
        caller.require(Level::Write, Resource::Probes, check.service.as_str())?;
    }
    Ok(found)
}

fn of_service(view: &DaemonView, caller: &Caller, name: &str) -> Option<Vec<Arc<Check>>> {
    let instances = view.check_table.service(name);
    let is_known = !instances.is_empty() && caller.reads(Resource::Services, name);
    is_known.then(|| instances.into_iter().flat_map(|instance| instance.checks).collect())
}

/// Ids may contain colons, so each colon is tried as the one between instance and check.
fn by_key(registry: &CheckTable, id: &str) -> Option<Arc<Check>> {
    id.match_indices(':').find_map(|(at, colon)| {
        let instance = id[..at].parse().ok()?;
        let check = id[at + colon.len()..].parse().ok()?;
        registry.check(&CheckKey { instance, check })
    })
}

fn by_consul_id(registry: &CheckTable, id: &str) -> Option<Arc<Check>> {
    let mut key = None;
    registry.each_check(|check| {
        if check.consul_id().as_deref() == Some(id) {
            key = Some(check.key());
        }
    });
    registry.check(&key?)
}

/// Suggests only what the caller may read.
fn unknown(view: &DaemonView, caller: &Caller, id: &str) -> ApiError {
    let hint = match near(names(view, caller), id).join(", ") {
        ids if ids.is_empty() => String::new(),
        ids => format!("; did you mean {ids}"),
    };
    let text = format!("no check or instance has the id {id:?}{hint}");
    ApiError::not_found(text)
}

/// Similar ids, the most likely first.
fn near(names: Vec<String>, id: &str) -> Vec<String> {
    let wanted = id.to_lowercase();
    // Up to a third of the characters may differ; beyond that it is another name.
    let most = (wanted.chars().count() / 3).max(1);
    let mut near: Vec<_> = names
        .into_iter()
        .map(|name| match name.to_lowercase() {
            lower if lower.contains(&wanted) => (0, name),
            lower => (spelling::distance(&wanted, &lower), name),
        })
        .filter(|(apart, _)| *apart <= most)
        .collect();
    near.sort();
    near.into_iter().take(MAX_SUGGESTED).map(|(_, id)| id).collect()
}

/// The existing ids, up to the number that is compared.
fn names(view: &DaemonView, caller: &Caller) -> Vec<String> {
    let mut names = Vec::new();
    let mut last = None;
    view.check_table.each_check(|check| {
        if names.len() >= MAX_COMPARED
            || !caller.reads_observed(view, check.service.as_str(), check.instance.as_str())
        {
            return;
        }
        if last.as_ref() != Some(&check.instance) {
            last = Some(check.instance.clone());
            names.push(check.instance.to_string());
        }
        names.push(check.public_id().into_owned());
    });
    names
}
