//! The public status page. It reads the sampled availability, which has no instance, address or output,
//! and costs the same however many instances there are.
//!
//! All that it needs is below `/ui/status/`, so that a proxy can publish that path alone.

use std::sync::Arc;

use axum::{
    extract::{RawQuery, State},
    response::Response,
};
use http::HeaderMap;

use rollcall_monitor::status_page::Page;

use super::{asset, badge, filter::Filter, page::Problem};
use crate::{
    auth::rule::PUBLIC,
    error::{ApiError, ApiResult},
    public::{cache::Contents, document::Document},
    route::{Routes, get},
    state::App,
    view::DaemonView,
};

mod event;
mod events;
mod feed;
mod html;
mod outage;
mod summary;

pub(super) fn routes() -> Routes {
    let at = |base: &'static str| {
        move |State(app): State<Arc<App>>, RawQuery(query): RawQuery, request: HeaderMap| {
            show(app, query, request, base)
        }
    };
    let of = |key: &'static str, render: fn(&DaemonView, &Contents) -> ApiResult<Document>| {
        move |State(app): State<Arc<App>>, request: HeaderMap| async move {
            present(&app.view)?;
            let document =
                app.public_caches.main.document(&app.view, key.to_owned(), render).await?;
            Ok::<_, Problem>(document.answer(&request))
        }
    };
    Routes::new()
        .route("/ui/status", get(PUBLIC, at("status/")))
        .route("/ui/status/", get(PUBLIC, at("")))
        .route("/ui/status/api/v2/summary.json", get(PUBLIC, of("summary", summary::render)))
        .route("/ui/status/assets/{name}", get(PUBLIC, asset::show))
        .route("/ui/status/badge.svg", get(PUBLIC, badge::of_public))
        .route("/ui/status/feed.atom", get(PUBLIC, of("feed", feed::render)))
        .route("/ui/status/logo", get(PUBLIC, of("logo", logo)))
}

fn present(view: &DaemonView) -> Result<Arc<Page>, Problem> {
    let present = Some(view.services.status_page.page()).filter(|it| it.config.is_enabled());
    let missing = || Problem::not_found("There is no status page: status_page.services is empty.");
    present.ok_or_else(missing)
}

/// `base` is the relative address of `/ui/status/`.
async fn show(
    app: Arc<App>,
    query: Option<String>,
    request: HeaderMap,
    base: &'static str,
) -> Result<Response, Problem> {
    // Before the query is parsed, so that a page that is off answers the same to all.
    let rows = present(&app.view)?.services.len();
    let query = essential(&Filter::parse(query.as_deref())?, rows)?;
    let (key, filter) = (format!("page {base} {query}"), Filter::parse(Some(&query))?);
    let window = filter.window()?;
    let cache = if query.is_empty() { &app.public_caches.main } else { &app.public_caches.others };
    let page = cache.document(&app.view, key, move |view, contents| {
        html::render(view, contents, &filter, window, base)
    });
    Ok(page.await?.answer(&request))
}

/// A query with only what changes the page, so that no further parameter has it rendered again.
fn essential(filter: &Filter, rows: usize) -> Result<String, Problem> {
    let window = filter.window()?.map_or("", |_| filter.get("window"));
    let history = if filter.get("history") == "all" { "all" } else { "" };
    let page = Some(filter.page_number(rows)).filter(|it| *it > 1).map(|it| it.to_string());
    let pairs = [("window", window), ("history", history), ("page", &page.unwrap_or_default())];
    let pairs = pairs.into_iter().filter(|(_, value)| !value.is_empty());
    Ok(url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish())
}

fn logo(_: &DaemonView, contents: &Contents) -> ApiResult<Document> {
    let missing = || ApiError::not_found("The status page has no logo.");
    let logo = contents.page.config.logo_file.as_ref().ok_or_else(missing)?;
    // An SVG that is opened by itself must run no script at the origin of the API.
    let policy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; sandbox";
    Ok(Document::new(&logo.media_type, policy, logo.content.clone()))
}
