//! The events of the status page as an Atom feed (RFC 4287).
//!
//! An entry keeps its id when it is updated or resolved.

use std::{cmp::Reverse, sync::Arc};

use askama::Template;
use axum::{
    extract::State,
    response::{IntoResponse as _, Response},
};
use http::header;
use ring::digest::{SHA256, digest};

use super::{
    super::{page::Problem, xml},
    event::{Event, Events},
};
use crate::{
    api::state::App,
    model::clock::{self, Timestamp},
};

const MAX_ENTRIES: usize = 50;

#[derive(Template)]
#[template(path = "feed.xml", config = "src/api/web/askama.toml")]
struct Feed<'a> {
    id: String,
    title: &'a str,
    /// The address of the page, with a slash at its end.
    url: String,
    updated: Timestamp,
    entries: Vec<Entry>,
}

struct Entry {
    id: String,
    updated: Timestamp,
    event: Event,
}

/// An id that follows from a key, without showing it.
fn id(key: &str) -> String {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&digest(&SHA256, key.as_bytes()).as_ref()[..16]);
    uuid::Builder::from_custom_bytes(bytes).into_uuid().urn().to_string()
}

pub(super) async fn show(State(app): State<Arc<App>>) -> Result<Response, Problem> {
    let present = super::present(&app.view)?;
    let (config, events) = (&present.config, Events::new(&app.view, &present, clock::now()));
    // What operators announce comes first, so that no number of outages displaces it.
    let mut others = events.open_outages(MAX_ENTRIES);
    others.extend(events.past(MAX_ENTRIES));
    others.sort_by_key(|event| Reverse(event.changed));
    let entry = |event: Event| Entry {
        id: id(&event.key),
        updated: Timestamp::from_millis(event.changed),
        event,
    };
    let all = events.announced().into_iter().chain(others);
    let mut entries: Vec<_> = all.take(MAX_ENTRIES).map(entry).collect();
    entries.sort_by_key(|entry| Reverse(entry.updated));
    let url = format!("{}/", config.url.as_deref().unwrap_or(".").trim_end_matches('/'));
    let feed = Feed {
        id: id(config.url.as_deref().unwrap_or(&config.title)),
        title: &config.title,
        url,
        updated: entries.first().map_or(app.view.started, |entry| entry.updated),
        entries,
    };
    let headers = [
        (header::CONTENT_TYPE, "application/atom+xml; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    Ok((headers, xml::render(&feed)).into_response())
}
