//! Messages, maintenance windows and outages, in the one form that the page, the feed and the summary show.

use arcstr::ArcStr;
use ring::digest::{SHA256, digest};

use rollcall_judge::incident::Millis;
use rollcall_model::clock::Timestamp;
use rollcall_monitor::status_page::{StatusPage, messages::Phase};

use super::super::format;

/// Most services that an event names.
const MAX_NAMED: usize = 10;

/// How a statement of the cause begins.
pub(super) const CAUSE: &str = "Cause: ";

/// A moment, for programs and in words.
#[derive(Debug)]
pub(super) struct Time {
    pub(super) at: Timestamp,
    pub(super) text: String,
}

impl Time {
    pub(super) fn new(at: Millis) -> Self {
        let at = Timestamp::from_millis(at);
        Self { at, text: format::utc(at) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Notice,
    /// A message of an operator about one.
    Incident,
    Maintenance,
    Degradation,
    Outage,
}

#[derive(Debug)]
pub(super) struct Event {
    /// Stays the same while the event changes. It is private: it may have the name of a service.
    pub(super) key: String,
    pub(super) kind: Kind,
    pub(super) phase: Phase,
    pub(super) title: String,
    /// Its services by their own names, which are private.
    pub(super) services: Vec<ArcStr>,
    /// Their display names; empty if there are none, or the title has them.
    pub(super) affects: String,
    pub(super) start: Time,
    pub(super) end: Option<Time>,
    /// When the public could last read something new in it.
    pub(super) changed: Millis,
    /// What operators have written, the latest first.
    pub(super) updates: Vec<(Time, String)>,
    /// The outages that it stands for, each in a sentence.
    pub(super) parts: Vec<String>,
    /// What `status_page.reveal` asks for.
    pub(super) details: Vec<String>,
}

impl Event {
    pub(super) fn is_planned(&self) -> bool {
        self.phase == Phase::Planned
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.phase == Phase::Cancelled
    }

    /// The first statement of its cause, if that is revealed.
    pub(super) fn cause(&self) -> Option<&String> {
        self.details.first().filter(|it| it.starts_with(CAUSE))
    }

    /// Its icon and colour.
    pub(super) const fn tone(&self) -> &'static str {
        match self.kind {
            Kind::Notice => "info",
            Kind::Incident | Kind::Degradation => "warn",
            Kind::Maintenance => "paused",
            Kind::Outage => "bad",
        }
    }

    pub(super) const fn status(&self) -> &'static str {
        match (self.phase, self.kind) {
            (Phase::Planned, _) => "Planned",
            (Phase::Cancelled, _) => "Cancelled",
            (Phase::Open, Kind::Notice) => "Notice",
            (Phase::Open, Kind::Maintenance) => "In progress",
            (Phase::Open, _) => "Ongoing",
            (Phase::Ended, Kind::Notice) => "Ended",
            (Phase::Ended, Kind::Maintenance) => "Completed",
            (Phase::Ended, _) => "Resolved",
        }
    }
}

/// `Shop, Search and 3 more`.
pub(super) fn display_names(config: &StatusPage, services: &[ArcStr]) -> String {
    let names: Vec<_> = services.iter().map(|name| config.display_name(name)).collect();
    format::list(&names, MAX_NAMED)
}

/// An id that follows from a key, without showing it.
pub(super) fn id(key: &str) -> uuid::Uuid {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&digest(&SHA256, key.as_bytes()).as_ref()[..16]);
    uuid::Builder::from_custom_bytes(bytes).into_uuid()
}
