//! The public status page. It reads the sampled availability, which has no instance, address or output,
//! and costs the same however many instances there are.
//!
//! All that it needs is below `/ui/status/`, so that a proxy can publish that path alone.

use std::sync::Arc;

use askama::Template;
use axum::{
    extract::{RawQuery, State},
    response::{IntoResponse as _, Response},
};
use http::{HeaderMap, HeaderValue, StatusCode, header};

use self::event::{Event, Events, Time};
use super::{
    asset, badge,
    chart::Bar,
    filter::{Choice, Filter, Pager},
    format,
    overview::Headline,
    page::{self, Problem},
};
use crate::{
    api::{
        auth::rule::PUBLIC,
        route::{Routes, get},
        state::App,
        view::DaemonView,
    },
    judge::service::Condition,
    model::clock::{self, Timestamp},
    monitor::{
        availability::Window,
        status_page::{self, Service, StatusPage},
    },
};

mod event;
mod feed;

/// How many past incidents the page shows at first, and with `?history=all`.
const FIRST_PAST: usize = 10;
const MAX_PAST: usize = 100;

#[derive(Template)]
#[template(path = "status.html", config = "src/api/web/askama.toml")]
struct Page<'a> {
    title: &'a str,
    /// The relative address of `/ui/status/`.
    base: &'static str,
    has_logo: bool,
    now: Time,
    headline: Option<Headline>,
    current: Vec<Event>,
    planned: Vec<Event>,
    windows: Vec<Choice>,
    groups: Vec<Group<'a>>,
    pager: Option<Pager>,
    past: Vec<Event>,
    /// The link to further past incidents.
    more: Option<String>,
}

struct Group<'a> {
    /// `None` if the page has no groups.
    name: Option<&'a str>,
    /// That of all its services, also of those on other pages.
    condition: &'static str,
    rows: Vec<Row<'a>>,
}

struct Row<'a> {
    name: &'a str,
    condition: &'static str,
    /// With the time that has passed.
    since: Option<(Time, String)>,
    details: Vec<String>,
    bar: Bar,
}

pub(super) fn routes() -> Routes {
    let at = |base: &'static str| {
        move |State(app): State<Arc<App>>, RawQuery(query): RawQuery| {
            std::future::ready(show(&app.view, query.as_deref(), base))
        }
    };
    Routes::new()
        .route("/ui/status", get(PUBLIC, at("status/")))
        .route("/ui/status/", get(PUBLIC, at("")))
        .route("/ui/status/assets/{name}", get(PUBLIC, asset::show))
        .route("/ui/status/badge.svg", get(PUBLIC, badge::of_public))
        .route("/ui/status/feed.atom", get(PUBLIC, feed::show))
        .route("/ui/status/logo", get(PUBLIC, logo))
}

fn present(view: &DaemonView) -> Result<Arc<status_page::Page>, Problem> {
    let present = Some(view.services.status_page.page()).filter(|it| it.config.is_enabled());
    let missing = || Problem::not_found("There is no status page: status_page.services is empty.");
    present.ok_or_else(missing)
}

fn show(view: &DaemonView, query: Option<&str>, base: &'static str) -> Result<Response, Problem> {
    // Before the query is parsed, so that a page that is off answers the same to all.
    let present = present(view)?;
    let (config, filter) = (&*present.config, Filter::parse(query)?);
    let (window, now) = (filter.window()?.unwrap_or(Window::Month), clock::now());
    let events = Events::new(view, &present, now);
    let (shown, pager) = filter.page(&present.services);
    let mut groups = Vec::new();
    for members in shown.chunk_by(|a, b| a.group == b.group) {
        let mut rows = Vec::new();
        for Service { name, condition, .. } in members {
            let passed = |at| format::span(now.since(Timestamp::from_millis(at)).as_secs());
            let outage = present.history.outage(name.as_str());
            rows.push(Row {
                name: config.display_name(name.as_str()),
                condition: condition.as_str(),
                since: present.history.since(name.as_str()).map(|at| (Time::new(at), passed(at))),
                details: outage.map(|outage| events.details(outage)).unwrap_or_default(),
                bar: Bar::new(view, name, window, now),
            });
        }
        groups.push(Group::new(&present, members[0].group, rows));
    }
    let most = if filter.get("history") == "all" { MAX_PAST } else { FIRST_PAST };
    let mut past = events.past(most + 1);
    let more = (past.len() > most && most < MAX_PAST).then(|| filter.with("history", "all"));
    past.truncate(most);
    let (planned, current) = events.announced().into_iter().partition(|it| it.is_planned);
    let conditions: Vec<_> = present.services.iter().map(|service| service.condition).collect();
    let response = page::html(&Page {
        title: &config.title,
        base,
        has_logo: config.logo_file.is_some(),
        now: Time::new(now.millis()),
        headline: Headline::new(&conditions),
        current,
        planned,
        windows: filter.windows(window),
        groups,
        pager,
        past,
        more,
    });
    Ok(framed(response, config))
}

impl<'a> Group<'a> {
    fn new(present: &'a status_page::Page, index: Option<usize>, rows: Vec<Row<'a>>) -> Self {
        let groups = &present.config.groups;
        let other = (!groups.is_empty()).then_some("Other services");
        let members = present.services.iter().filter(|service| service.group == index);
        let mut conditions = members.map(|service| service.condition);
        let worst = conditions.clone().min().unwrap_or_default();
        let is_partial = worst == Condition::Down && conditions.any(|it| it == Condition::Up);
        Self {
            name: index.map(|at| groups[at].name.as_str()).or(other),
            condition: if is_partial { Condition::Degraded } else { worst }.as_str(),
            rows,
        }
    }
}

/// Lets the sites that are named show a page in a frame.
fn framed(mut response: Response, config: &StatusPage) -> Response {
    let sites: Vec<_> = config.frame_ancestors.iter().map(|site| site.0.as_str()).collect();
    if let Some(policy) = response.headers_mut().get_mut(header::CONTENT_SECURITY_POLICY)
        && !sites.is_empty()
    {
        let wanted = format!("frame-ancestors {}", sites.join(" "));
        let text = policy.to_str().unwrap_or_default().replace("frame-ancestors 'none'", &wanted);
        *policy = text.try_into().expect("sites have only letters, digits and punctuation");
    }
    response
}

async fn logo(State(app): State<Arc<App>>, request: HeaderMap) -> Result<Response, Problem> {
    let present = present(&app.view)?;
    let missing = || Problem::not_found("The status page has no logo.");
    let logo = present.config.logo_file.clone().ok_or_else(missing)?;
    let tag = format!("\"{:08x}\"", crc32fast::hash(&logo.content));
    let is_known = request.get(header::IF_NONE_MATCH).is_some_and(|known| *known == *tag);
    // An SVG that is opened by itself must run no script at the origin of the API.
    let policy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; sandbox";
    let headers = [
        (header::CONTENT_TYPE, logo.media_type),
        (header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy)),
        (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-cache")),
    ];
    let tag = [(header::ETAG, tag)];
    Ok(if is_known {
        (StatusCode::NOT_MODIFIED, headers, tag).into_response()
    } else {
        (headers, tag, logo.content).into_response()
    })
}
