//! Finds the checks that an id refers to, or suggests similar ids.

use std::sync::Arc;

use http::StatusCode;

use crate::{
    api::error::ApiError,
    model::{CheckKey, ServiceName, spelling},
    monitor::checks::{Check, CheckTable},
};

/// Maximum number of suggested ids.
const MAX_SUGGESTED: usize = 5;

/// Maximum number of ids compared with an unknown one, so that a mistyped id does not cost much.
const MAX_COMPARED: usize = 10_000;

/// The checks that an id refers to: one for `instance:check` or a Consul check id, or all checks of
/// an instance for an instance id.
pub(in crate::api::native) fn checks(
    registry: &CheckTable,
    id: &str,
) -> Result<Vec<Arc<Check>>, ApiError> {
    let check = by_key(registry, id).or_else(|| by_consul_id(registry, id));
    if let Some(check) = check {
        return Ok(vec![check]);
    }
    match registry.instance(id) {
        Some(listed) => Ok(listed.checks),
        None => Err(unknown(registry, id)),
    }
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

fn unknown(registry: &CheckTable, id: &str) -> ApiError {
    let (instances, what) = match id.parse::<ServiceName>() {
        Ok(name) => (registry.service(name.as_str()), "it is a service with the instances"),
        Err(_) => (Vec::new(), ""),
    };
    let (ids, what) = if instances.is_empty() {
        (near(registry, id), "did you mean")
    } else {
        let ids = instances.iter().take(MAX_SUGGESTED).map(|l| l.instance.id.to_string());
        (ids.collect(), what)
    };
    let hint = match ids.join(", ") {
        ids if ids.is_empty() => String::new(),
        ids => format!("; {what} {ids}"),
    };
    let text = format!("no check or instance has the id {id:?}{hint}");
    ApiError::new(StatusCode::NOT_FOUND, text)
}

/// Similar ids, the most likely first.
fn near(registry: &CheckTable, id: &str) -> Vec<String> {
    let wanted = id.to_lowercase();
    // Up to a third of the characters may differ; beyond that it is another name.
    let most = (wanted.chars().count() / 3).max(1);
    let mut near: Vec<_> = names(registry)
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
fn names(registry: &CheckTable) -> Vec<String> {
    let mut names = Vec::new();
    let mut last = None;
    registry.each_check(|check| {
        if names.len() >= MAX_COMPARED {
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
