//! The public status page. It reads only the sampled availability, which has no instance, address or
//! output, and costs the same however many instances there are.

use std::{collections::HashSet, sync::Arc};

use askama::Template;
use axum::{
    extract::{RawQuery, State},
    response::Response,
};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    chart::Bar,
    filter::{Choice, Filter, Pager},
    overview::Headline,
    page::{self, Frame, Problem},
};
use crate::{
    api::state::App,
    model::{ServiceName, clock, pattern},
    monitor::availability::{Availability, Window},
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
    fn list(&self, availability: &Availability) -> Vec<ServiceName> {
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

#[derive(Template)]
#[template(path = "status.html", config = "src/api/web/askama.toml")]
struct Page {
    frame: Frame,
    headline: Option<Headline>,
    windows: Vec<Choice>,
    services: Vec<(ServiceName, &'static str, Bar)>,
    pager: Option<Pager>,
}

pub(super) async fn show(
    State(app): State<Arc<App>>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let (view, config) = (&app.view, app.view.reload.status_page.load());
    if !config.is_enabled() {
        return Err(Problem::not_found("There is no status page: status_page.services is empty."));
    }
    let filter = Filter::parse(query.as_deref())?;
    let (window, now) = (filter.window()?.unwrap_or(Window::Month), clock::now());
    let availability = view.check_table.availability();
    let names = config.list(availability);
    let condition = |name: &ServiceName| availability.condition(name).unwrap_or_default();
    let (shown, pager) = filter.page(&names);
    let row = |name: &ServiceName| {
        (name.clone(), condition(name).as_str(), Bar::new(view, name, window, now))
    };
    Ok(page::html(&Page {
        frame: Frame::public(&config.title),
        headline: Headline::new(&names.iter().map(condition).collect::<Vec<_>>()),
        windows: filter.windows(window),
        services: shown.iter().map(row).collect(),
        pager,
    }))
}
