//! The badge of a service: its condition or, with `?window=`, its availability.

use std::sync::Arc;

use askama::Template;
use axum::{
    extract::State,
    response::{IntoResponse as _, Response},
};
use http::header;

use super::{chart::Bar, directory::Directory, filter::Filter, format, page::Problem, xml};
use crate::{
    api::{state::App, view::DaemonView},
    judge::service::Condition,
    model::{ServiceName, clock},
};

/// Most characters of a service's name.
const MAX_LABEL: usize = 40;

#[derive(Template)]
#[template(path = "badge.svg", config = "src/api/web/askama.toml")]
struct Badge {
    label: Part,
    value: Part,
    colour: &'static str,
}

/// A text with the width that it is fitted to, in pixels.
struct Part {
    text: String,
    width: u32,
}

impl Part {
    /// The widths are about those of Verdana at 11 pixels.
    fn new(text: String) -> Self {
        let width = |c: char| match c {
            'i' | 'j' | 'l' => 3,
            'f' | 'r' | 't' | 'I' | ' ' | '.' | ',' | ':' | '-' | '/' | '(' | ')' => 4,
            'm' | 'w' | 'M' | 'W' | '%' | '\u{2000}'.. => 11,
            'A'..='Z' => 8,
            _ => 7,
        };
        Self { width: text.chars().map(width).sum(), text }
    }
}

/// The address of a service's badge: the public one, if there is one.
pub(super) fn address(view: &DaemonView, service: &ServiceName) -> String {
    let is_public = view.services.status_page.page().config.shows(service.as_str());
    let name: String = url::form_urlencoded::byte_serialize(service.as_str().as_bytes()).collect();
    format!("{}.svg?service={name}", if is_public { "status" } else { "badge" })
}

/// The badge of any service that the caller may see.
pub(in crate::api) async fn of_visible(
    directory: Directory,
    filter: Filter,
) -> Result<Response, Problem> {
    let (view, service) = (directory.view(), directory.service(filter.get("service"))?);
    let condition = view.services.public_verdict(service.as_str()).condition;
    render(view, &service, service.as_str(), condition, &filter)
}

/// The badge of a service on the status page.
pub(super) async fn of_public(
    State(app): State<Arc<App>>,
    filter: Filter,
) -> Result<Response, Problem> {
    let (name, page) = (filter.get("service"), app.view.services.status_page.page());
    let config = &page.config;
    let missing = || Problem::not_found(format!("The status page has no service “{name}”."));
    let service = name.parse().ok().filter(|_| config.shows(name)).ok_or_else(missing)?;
    let condition = app.view.services.public_verdict(name).condition_from(config.degraded_percent);
    render(&app.view, &service, config.display_name(name), condition, &filter)
}

fn render(
    view: &DaemonView,
    service: &ServiceName,
    name: &str,
    condition: Condition,
    filter: &Filter,
) -> Result<Response, Problem> {
    let bar = filter.window()?.map(|window| Bar::new(view, service, window, clock::now()));
    let value = match bar.and_then(|bar| bar.percent) {
        Some(percent) => format!("{}, {percent} in {}", condition.as_str(), filter.get("window")),
        None => condition.as_str().to_owned(),
    };
    let colour = match condition {
        Condition::Up => "#17803d",
        Condition::Degraded => "#a15c07",
        Condition::Down => "#c4262e",
        Condition::Maintenance => "#2760c9",
        Condition::Unknown => "#6b7280",
    };
    let label = Part::new(format::cut(name, MAX_LABEL));
    let badge = Badge { label, value: Part::new(value), colour };
    let headers = [
        (header::CONTENT_TYPE, "image/svg+xml"),
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    Ok((headers, xml::render(&badge)).into_response())
}
