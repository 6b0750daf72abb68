//! The badge of a service: its condition or, with `?window=`, its availability.

use std::sync::Arc;

use askama::Template;
use axum::{extract::State, response::Response};
use http::{HeaderMap, HeaderValue, header};

use rollcall_judge::service::Condition;
use rollcall_model::{ServiceName, clock};
use rollcall_monitor::availability::Window;

use super::{
    chart::Bar,
    directory::Directory,
    filter::{Filter, WINDOWS},
    format, markup,
    page::Problem,
};
use crate::{
    error::ApiResult,
    public::document::{Document, LOADS_NOTHING},
    state::App,
    view::DaemonView,
};

/// Most characters of a service's name.
const MAX_LABEL: usize = 40;

#[derive(Template)]
#[template(path = "badge.svg", config = "src/web/askama.toml")]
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
pub(crate) async fn of_visible(directory: Directory, filter: Filter) -> Result<Response, Problem> {
    let (view, service) = (directory.view(), directory.service(filter.get("service"))?);
    let condition = view.services.public_verdict(service.as_str()).condition;
    let badge = render(view, &service, service.as_str(), condition, filter.window()?)?;
    let mut response = badge.answer(&HeaderMap::new());
    // It is only for this caller.
    response
        .headers_mut()
        .insert(header::CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
    Ok(response)
}

/// The badge of a service on the status page.
pub(super) async fn of_public(
    State(app): State<Arc<App>>,
    filter: Filter,
    request: HeaderMap,
) -> Result<Response, Problem> {
    let (name, page) = (filter.get("service"), app.view.services.status_page.page());
    let missing = || Problem::not_found(format!("The status page has no service “{name}”."));
    let service: ServiceName =
        name.parse().ok().filter(|_| page.config.shows(name)).ok_or_else(missing)?;
    let window = filter.window()?;
    let key = format!("badge {window:?} {name}");
    let badge = app.public_caches.others.document(&app.view, key, move |view, contents| {
        let (name, config) = (service.as_str(), &contents.page.config);
        let condition = view.services.public_verdict(name).condition_from(config.degraded_percent);
        render(view, &service, config.display_name(name), condition, window)
    });
    Ok(badge.await?.answer(&request))
}

fn render(
    view: &DaemonView,
    service: &ServiceName,
    name: &str,
    condition: Condition,
    window: Option<Window>,
) -> ApiResult<Document> {
    let known = WINDOWS.into_iter().find(|(known, ..)| Some(*known) == window);
    let availability = known.and_then(|(window, name, _)| {
        Some((Bar::new(view, service, window, clock::now()).percent?, name))
    });
    let value = match availability {
        Some((percent, window)) => format!("{}, {percent} in {window}", condition.as_str()),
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
    Ok(Document::new("image/svg+xml", LOADS_NOTHING, markup::render(&badge)?))
}
