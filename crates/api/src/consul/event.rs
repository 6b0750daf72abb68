//! Consul's user events: fired by one client, seen by all who list them.
//!
//! The latest events are kept in memory and are lost on restart. The index of a list is derived
//! from the newest event's id, so it identifies that event rather than counting events. A request
//! with this index blocks until there is another event.
//!
//! An event is kept only if its filters `node`, `service` and `tag` match this node and an instance
//! on it.

use arcstr::ArcStr;
use axum::extract::Path;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::StatusCode;
use regex::{Regex, RegexBuilder};
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

use rollcall_model::clock;

use super::{codec::json, read::respond};
use crate::{
    auth::{Level, Resource},
    blocking::Answer,
    error::{ApiError, ApiResult},
    fired::Event,
    params::Params,
    request::ApiRequest,
    view::DaemonView,
};

/// Maximum size of an event in bytes, including its name, payload and filters: Consul's limit for
/// gossip.
const MAX_SIZE: usize = 512;

/// Maximum size of a compiled filter, in bytes.
const MAX_FILTER: usize = 1 << 20;

/// Which nodes an event is for. A missing filter matches everything.
struct Filters {
    node: Option<Regex>,
    service: Option<Regex>,
    tag: Option<Regex>,
}

impl Filters {
    fn parse(params: &Params) -> ApiResult<Self> {
        let filter = |name: &str| {
            let text = params.get(name).filter(|text| !text.is_empty());
            let compile = |text| RegexBuilder::new(text).size_limit(MAX_FILTER).build();
            let invalid = |error| ApiError::bad(format!("Invalid {name} filter: {error}"));
            text.map(|text| compile(text).map_err(invalid)).transpose()
        };
        let filters =
            Self { node: filter("node")?, service: filter("service")?, tag: filter("tag")? };
        if filters.tag.is_some() && filters.service.is_none() {
            return Err(ApiError::bad("Cannot provide tag filter without service filter"));
        }
        Ok(filters)
    }

    /// Whether the event is for this node.
    fn admit(&self, view: &DaemonView) -> bool {
        if self.node.as_ref().is_some_and(|node| !node.is_match(&view.node_name)) {
            return false;
        }
        let Some(name) = &self.service else { return true };
        let tagged = |tags: &[ArcStr]| {
            self.tag.as_ref().is_none_or(|tag| tags.iter().any(|given| tag.is_match(given)))
        };
        let tables = view.store.read();
        tables
            .each_instance_on(&view.node_name)
            .any(|service| name.is_match(&service.name) && tagged(&service.tags))
    }
}

pub(super) async fn fire(Path(name): Path<String>, asked: ApiRequest, payload: Bytes) -> ApiResult {
    let ApiRequest { app, params, .. } = &asked;
    params.validate_read()?;
    asked.caller.require(Level::Write, Resource::Events, &name)?;
    let text = |name: &str| params.get(name).unwrap_or_default().to_owned();
    let event = Event {
        id: Uuid::new_v4(),
        name,
        payload: (!payload.is_empty()).then(|| STANDARD.encode(&payload)),
        node_filter: text("node"),
        service_filter: text("service"),
        tag_filter: text("tag"),
        version: 1,
        ltime: 0,
    };
    let texts = [&event.name, &event.node_filter, &event.service_filter, &event.tag_filter];
    if payload.len() + texts.iter().map(|text| text.len()).sum::<usize>() > MAX_SIZE {
        let text = format!("user event exceeds configured limit of {MAX_SIZE} bytes");
        return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    let filters = Filters::parse(params)?;
    let response = json(params, &event);
    if filters.admit(&app.view) {
        app.fired.push(event);
    }
    Ok(response)
}

pub(super) async fn list(asked: ApiRequest) -> ApiResult {
    let ApiRequest { app, params, .. } = &asked;
    params.validate_read()?;
    let known = params.number("index")?;
    let deadline = Instant::now() + params.wait(clock::now().millis().unsigned_abs())?;
    let name = params.get("name").filter(|name| !name.is_empty());
    let mut changed = app.fired.changed.subscribe();
    let mut place = None;
    loop {
        // Before the list is read, so that an event in between ends the wait.
        changed.mark_unchanged();
        let mut events = app.fired.list(name);
        events.retain(|event| asked.caller.reads(Resource::Events, &event.name));
        let index = events.last().map_or(1, |event| event.index());
        if index != known || Instant::now() >= deadline || app.stop.is_cancelled() {
            return Ok(respond(&asked, index, Answer::json(params, &events)));
        }
        if place.is_none() {
            place = Some(app.waiters.enter(asked.client(), &asked.caller)?);
        }
        tokio::select! {
            // The sender lives as long as the app.
            _ = changed.changed() => {}
            () = sleep_until(deadline) => {}
            () = app.stop.cancelled() => {}
        }
    }
}
