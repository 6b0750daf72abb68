//! The public status page. It reads only the sampled availability, which has no instance, address or
//! output, and costs the same however many instances there are.

use std::sync::Arc;

use askama::Template;
use axum::{
    extract::{RawQuery, State},
    response::Response,
};

use super::{
    chart::Bar,
    filter::{Choice, Filter, Pager},
    overview::Headline,
    page::{self, Frame, Problem},
};
use crate::{
    api::state::App,
    model::{ServiceName, clock},
    monitor::availability::Window,
};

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
    // Before the query is parsed, so that a page that is off answers the same to all.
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
