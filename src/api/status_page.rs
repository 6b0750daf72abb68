//! The section `status_page` of the configuration file.

use std::collections::HashSet;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    model::{ServiceName, pattern},
    monitor::availability::Availability,
};

/// The public status page at `/ui/status`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct StatusPage {
    /// The heading of the page.
    pub title: String,
    /// The services that it shows, in this order, by name or by a pattern such as `shop-*`.
    /// Whoever can reach `listen.http` or `listen.metrics` sees their names, statuses and
    /// availability. Without any, there is no status page.
    pub services: Vec<String>,
}

impl Default for StatusPage {
    fn default() -> Self {
        Self { title: "Service status".to_owned(), services: Vec::new() }
    }
}

impl StatusPage {
    pub(super) const fn is_enabled(&self) -> bool {
        !self.services.is_empty()
    }

    pub(super) fn shows(&self, service: &str) -> bool {
        pattern::any_matches(&self.services, service)
    }

    /// One that is named in full is listed even if it has no instance.
    pub(super) fn list(&self, availability: &Availability) -> Vec<ServiceName> {
        let expand = |chosen: &String| {
            if !pattern::has_wildcard(chosen) {
                return chosen.parse().into_iter().collect();
            }
            let prefix = chosen.split(['*', '?', '[']).next().unwrap_or_default();
            let mut all = availability.services(prefix);
            all.retain(|name| {
                name.as_str() != crate::monitor::checks::NODE_INSTANCE
                    && pattern::matches(chosen, name.as_str())
            });
            all
        };
        let mut seen = HashSet::new();
        self.services.iter().flat_map(expand).filter(|name| seen.insert(name.clone())).collect()
    }
}
