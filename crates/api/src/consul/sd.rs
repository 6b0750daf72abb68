//! The catalog as a list of targets for Prometheus' `http_sd`.

use std::collections::BTreeMap;

use serde::Serialize;

use rollcall_model::limits::{self, MAX_SELECTORS};
use rollcall_store::{Tables, Topic, folded, row::Health};

use super::{
    choice::Choice,
    filter::field,
    read::read,
    shape::{self, Entry, Placed},
};
use crate::{
    blocking::Answer,
    error::{ApiError, ApiResult},
    request::ApiRequest,
};

/// The published statuses, from best to worst.
const HEALTHS: [&str; 3] = ["passing", "warning", "critical"];

#[derive(Debug, Serialize)]
struct Group {
    targets: [String; 1],
    labels: BTreeMap<String, String>,
}

pub(super) async fn targets(asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::SERVICE_ENTRY)?;
    let healths: Vec<_> = asked.params.all("health").collect();
    if let Some(other) = healths.iter().find(|health| !HEALTHS.contains(health)) {
        let text = format!("`health` must be passing, warning or critical, not {other:?}");
        return Err(ApiError::bad(text));
    }
    let mut names: Vec<_> = asked.params.all("service").map(folded).collect();
    names.sort_unstable();
    names.dedup();
    limits::count("`service` parameters", names.len(), MAX_SELECTORS)?;
    let gather = |tables: &Tables| {
        if names.is_empty() {
            choice.entries(tables, tables.services())
        } else {
            choice.entries(tables, names.iter().flat_map(|name| tables.service(name)))
        }
    };
    read(&asked, &[Topic::Catalog, Topic::Checks], gather, |rows: Vec<Entry>| {
        let is_wanted = |row: &&Entry| {
            choice.has_tags(&row.placed.service)
                && (healths.is_empty() || healths.contains(&health(row)))
                && (choice.filter.is_blank()
                    || choice.filter.matches(&shape::entry(row, &choice.datacenter)))
        };
        let groups: Vec<_> = rows.iter().filter(is_wanted).map(group).collect();
        Answer::json(&asked.params, &groups)
    })
    .await
}

fn health(entry: &Entry) -> &'static str {
    if entry.is_passing() {
        return HEALTHS[0];
    }
    let is_usable = |status| matches!(status, Health::Passing | Health::Warning);
    HEALTHS[if entry.checks().all(|one| is_usable(one.check.status)) { 1 } else { 2 }]
}

fn group(entry: &Entry) -> Group {
    let Placed { node, service } = &entry.placed;
    let host = if service.address.is_empty() { &*node.address } else { &*service.address };
    let host = if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]")
    } else {
        host.to_owned()
    };
    let target = if service.port == 0 { host } else { format!("{host}:{}", service.port) };
    let tags = service.tags.iter().fold(",".to_owned(), |all, tag| all + tag + ",");
    let own = [
        ("service", &*service.name),
        ("instance", &*service.id),
        ("node", &*node.name),
        ("health", health(entry)),
        ("tags", &tags),
    ];
    let own = own.map(|(name, value)| (format!("__meta_rollcall_{name}"), value.to_owned()));
    let meta = service.meta.iter().map(|(key, value)| {
        let key = key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        (format!("__meta_rollcall_metadata_{key}"), value.to_string())
    });
    Group { targets: [target], labels: own.into_iter().chain(meta).collect() }
}
