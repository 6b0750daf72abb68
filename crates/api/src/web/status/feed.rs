//! The events of the status page as an Atom feed (RFC 4287).
//!
//! An entry keeps its id when it is updated or resolved.

use std::cmp::Reverse;

use askama::Template;

use rollcall_model::clock::{self, Timestamp};

use super::{
    super::markup,
    event::{self, Event},
    events::Events,
};
use crate::{
    error::ApiResult,
    public::{
        cache::Contents,
        document::{Document, LOADS_NOTHING},
    },
    view::DaemonView,
};

const MAX_ENTRIES: usize = 50;

#[derive(Template)]
#[template(path = "feed.xml", config = "src/web/askama.toml")]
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

fn id(key: &str) -> String {
    event::id(key).urn().to_string()
}

pub(super) fn render(view: &DaemonView, contents: &Contents) -> ApiResult<Document> {
    let (config, events) = (&contents.page.config, Events::new(view, contents, clock::now()));
    // What operators announce comes first, so that no number of outages displaces it.
    let mut others = events.outages.open(MAX_ENTRIES);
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
        updated: entries.first().map_or(view.started, |entry| entry.updated),
        entries,
    };
    Ok(Document::new("application/atom+xml; charset=utf-8", LOADS_NOTHING, markup::render(&feed)?))
}
