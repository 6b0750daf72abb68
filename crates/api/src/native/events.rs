//! Events: a list of recent ones, and a stream of new ones.
//!
//! A client that acts on an event may look at the registry next. An event is therefore sent only
//! once its status has been published, unless that fails or takes longer than a second
//! ([`DirtySet::published`](rollcall_monitor::checks::DirtySet::published)).
//!
//! The stream is `text/event-stream`. Every event carries its [`Cursor`] as its id, so a client that
//! reconnects with `Last-Event-ID` continues where it left off. Sequence numbers start again with
//! every process, so a place also identifies its process; a client with a place from another
//! process receives everything that this one remembers. A client that has fallen behind receives an
//! event `missed` with the number of lost events, and continues with the oldest one available.

use std::{collections::VecDeque, convert::Infallible, fmt, sync::Arc, time::Duration};

use axum::{
    Json,
    response::{
        IntoResponse as _, Response,
        sse::{self, KeepAlive, Sse},
    },
};
use futures_util::{Stream, StreamExt as _, stream};
use http::{HeaderMap, HeaderValue};
use serde::{Deserialize, Serialize};

use rollcall_model::{Cause, clock::Timestamp};
use rollcall_monitor::events::{self, Subscription};

use super::probe::Probe;
use crate::{
    accept::{self, Range},
    auth::Caller,
    error::ApiResult,
    request::ApiRequest,
    state::App,
    view::DaemonView,
};

/// Interval of keep-alive messages on an idle stream.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// A change of status.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Its number in the history of this process.
    pub sequence: u64,
    /// When it happened (RFC 3339).
    pub at: String,
    /// The service.
    pub service: String,
    /// The instance.
    pub instance: String,
    /// The check.
    pub check: String,
    /// The status before.
    pub from: String,
    /// The status now.
    pub to: String,
    /// Why, in one word: a reason, `ok` or `operator`. For the check `_registration`, what happened
    /// to the registration: `conflict`, `expired` or `restored`. For changes to how a status is
    /// published: `held`, `damped`, `released`, `flapping` or `steady`; the statuses are then the
    /// published ones.
    pub reason: String,
    /// Human-readable details.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// Number of consecutive results that caused the change; absent if it was not caused by probes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consecutive: Option<u32>,
    /// The last of these probes; absent if the change was not caused by probes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe: Option<Probe>,
}

/// The data of a `missed` event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missed {
    /// Number of lost events.
    pub missed: u64,
}

/// Lists the events, or streams them to a client that asks for a stream.
pub(super) async fn list(asked: ApiRequest, headers: HeaderMap) -> ApiResult {
    let ApiRequest { app, caller, params, .. } = asked;
    let after = params.has("after").then(|| params.number("after")).transpose()?;
    if wants_stream(&headers) {
        // The header takes precedence: it is updated with every reconnect, while the query stays
        // the same.
        let seen = headers.get("last-event-id").map(|id| Cursor::seen(id, app.view.started));
        return Ok(stream_from(app, caller, seen.or(after)));
    }
    let limit = match params.number("limit")? {
        0 => usize::MAX,
        limit => usize::try_from(limit).unwrap_or(usize::MAX),
    };
    let log = &app.view.events;
    let mut events = log.after(after.map_or(0, |after| since_restart(log, after)));
    events.retain(|event| is_for(&caller, &app.view, event));
    if after.is_some() {
        events.truncate(limit);
    } else {
        events.drain(..events.len().saturating_sub(limit));
    }
    app.view.agent.flushed().await;
    let events: Vec<_> = events.iter().map(|event| Event::of(event)).collect();
    Ok(Json(events).into_response())
}

/// Whether the caller may read what an event is about.
fn is_for(caller: &Caller, view: &DaemonView, event: &events::Event) -> bool {
    let transition = &event.transition;
    caller.reads_observed(view, transition.service.as_str(), transition.key.instance.as_str())
}

/// Whether a client asks for a stream: it accepts `text/event-stream` and does not prefer JSON. A
/// client that accepts anything (`*/*`) gets the list, which ends.
fn wants_stream(headers: &HeaderMap) -> bool {
    let quality = |media| accept::ranges(headers).find(|range| range.is(media)).map(Range::weight);
    let stream = quality("text/event-stream").unwrap_or(0.0);
    // The most specific range decides (RFC 9110, 12.5.1).
    let list = ["application/json", "application/*", "*/*"].into_iter().find_map(quality);
    stream > 0.0 && stream >= list.unwrap_or(0.0)
}

/// Converts a sequence number to one of this process. If it lies beyond the last event, it is from
/// an earlier process and the client has seen none of ours.
fn since_restart(log: &events::Log, after: u64) -> u64 {
    if after > log.last() { 0 } else { after }
}

/// A position in the history of one process, such as `1795183200000-4`: the time that process
/// started, in milliseconds, and the sequence number of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cursor {
    boot: Timestamp,
    sequence: u64,
}

impl Cursor {
    /// The sequence number to continue after for a client that has seen the event with this id.
    /// Zero if the id is invalid or from another process.
    fn seen(id: &HeaderValue, boot: Timestamp) -> u64 {
        let parts = id.to_str().ok().and_then(|id| id.split_once('-'));
        let own = parts.filter(|(millis, _)| millis.parse() == Ok(boot.millis()));
        own.and_then(|(_, sequence)| sequence.parse().ok()).unwrap_or(0)
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.boot.millis(), self.sequence)
    }
}

/// The state of a stream.
struct Reader {
    app: Arc<App>,
    caller: Caller,
    /// The last sequence number that has been sent or reported as missed.
    sent: u64,
    /// The last sequence number when the stream began. The log may no longer hold that event.
    last: u64,
    /// The last sequence number that has been waited for. All events up to it are in the registry.
    published: u64,
    past: VecDeque<Arc<events::Event>>,
    coming: Subscription,
}

/// An item of a stream.
enum Item {
    Event(Arc<events::Event>),
    Missed(u64),
}

fn stream_from(app: Arc<App>, caller: Caller, after: Option<u64>) -> Response {
    let log = &app.view.events;
    let last = log.last();
    let after = after.map_or(last, |after| since_restart(log, after));
    let (past, coming) = log.follow(after);
    let stop = app.stop.clone().cancelled_owned();
    let reader = Reader { app, caller, sent: after, last, published: 0, past: past.into(), coming };
    // Clients do not treat an id alone as an event, but continue from it if the connection is lost
    // before the first event.
    let cursor = stream::iter([Ok(sse::Event::default().id(reader.place().to_string()))]);
    Sse::new(cursor.chain(messages(reader)).take_until(stop))
        .keep_alive(KeepAlive::new().interval(HEARTBEAT).text("alive"))
        .into_response()
}

fn messages(reader: Reader) -> impl Stream<Item = Result<sse::Event, Infallible>> {
    stream::unfold(reader, async |mut reader| {
        let event = match reader.next_readable().await? {
            Item::Event(event) => sse::Event::default()
                .id(reader.place().to_string())
                .event("transition")
                .data(json(&Event::of(&event))),
            Item::Missed(missed) => {
                sse::Event::default().event("missed").data(json(&Missed { missed }))
            }
        };
        Some((Ok(event), reader))
    })
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("texts and numbers under string keys are JSON")
}

impl Reader {
    fn place(&self) -> Cursor {
        Cursor { boot: self.app.view.started, sequence: self.sent }
    }

    /// The next item that the caller may see.
    async fn next_readable(&mut self) -> Option<Item> {
        loop {
            match self.next().await? {
                Item::Event(event) if !is_for(&self.caller, &self.app.view, &event) => {}
                item @ (Item::Event(_) | Item::Missed(_)) => return Some(item),
            }
        }
    }

    /// The next event. If events were lost before it, their number comes first.
    async fn next(&mut self) -> Option<Item> {
        let event = match self.past.pop_front() {
            Some(event) => event,
            None if self.sent < self.last => return Some(self.skip_to(self.last)),
            None => self.coming().await?,
        };
        let before = event.sequence - 1;
        if self.sent < before {
            self.past.push_front(event);
            return Some(self.skip_to(before));
        }
        self.sent = event.sequence;
        if event.sequence > self.published {
            let last = self.app.view.events.last();
            self.app.view.agent.flushed().await;
            self.published = last;
        }
        Some(Item::Event(event))
    }

    fn skip_to(&mut self, sequence: u64) -> Item {
        let missed = sequence - self.sent;
        self.sent = sequence;
        Item::Missed(missed)
    }

    async fn coming(&mut self) -> Option<Arc<events::Event>> {
        loop {
            // Missed events show as a gap before the next sequence number.
            if let Ok(event) = self.coming.next().await? {
                return Some(event);
            }
        }
    }
}

impl Event {
    #[doc(hidden)]
    pub fn of(event: &events::Event) -> Self {
        let transition = &event.transition;
        let (consecutive, probe) = match &transition.cause {
            Cause::Probe { observation, consecutive } => {
                (Some(*consecutive), Some(Probe::of(observation)))
            }
            Cause::Operator { .. } | Cause::Registration { .. } | Cause::Publication { .. } => {
                (None, None)
            }
        };
        Self {
            sequence: event.sequence,
            at: transition.at.to_string(),
            service: transition.service.to_string(),
            instance: transition.key.instance.to_string(),
            check: transition.key.check.to_string(),
            from: transition.from.to_string(),
            to: transition.to.to_string(),
            reason: transition.cause.word().to_owned(),
            detail: transition.cause.detail().map(str::to_owned),
            consecutive,
            probe,
        }
    }
}
