//! The tags and metadata that expire, and when.

use axum::Json;
use serde::{Deserialize, Serialize};

use crate::{auth::Resource, request::ApiRequest};

pub const PATH: &str = "/v1/rollcall/tag-expiry";

#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    /// Whether a tier with a time to live is configured.
    pub enabled: bool,
    pub dry_run: bool,
    pub items: Vec<Item>,
}

/// A tag or a metadata key of an instance.
#[derive(Debug, Serialize, Deserialize)]
pub struct Item {
    pub(crate) service: String,
    pub instance: String,
    /// `tag` or `meta`.
    pub kind: String,
    pub name: String,
    pub tier: String,
    /// Of the instance since it was registered.
    pub failure_rate: f64,
    /// The time to live at that rate.
    pub ttl_seconds: f64,
    pub remaining_seconds: f64,
    pub expired: bool,
}

pub(super) async fn list(asked: ApiRequest) -> Json<Report> {
    let config = asked.app.view.tag_expiry.config();
    let mut all = asked.app.view.tag_expiry.expiring(&config).await;
    all.retain(|one| {
        asked.params.get("service").is_none_or(|name| name == &*one.row.name)
            && asked.caller.reads(Resource::Services, &one.row.name)
    });
    let items = all.iter().flat_map(|one| {
        one.items.iter().map(|item| Item {
            service: one.row.name.to_string(),
            instance: one.row.id.to_string(),
            kind: if item.is_tag { "tag" } else { "meta" }.to_owned(),
            name: item.name.to_string(),
            tier: item.tier.to_owned(),
            failure_rate: one.failure_rate,
            ttl_seconds: item.ttl.as_secs_f64(),
            remaining_seconds: item.left.as_secs_f64(),
            expired: item.left.is_zero(),
        })
    });
    let enabled = config.tiers().next().is_some();
    Json(Report { enabled, dry_run: config.dry_run, items: items.collect() })
}
