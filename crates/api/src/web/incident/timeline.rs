//! The story of an incident, line by line.

use rollcall_judge::incident::{Event, EventKind, Incident, Step, Topic, list};
use rollcall_model::clock::Timestamp;

use crate::{
    native::incidents::chronicle,
    view::DaemonView,
    web::format::{self, Moment},
};

/// Most services that a line names.
const MAX_NAMED: usize = 5;

pub(super) struct TimelineRow {
    pub(super) at: Moment,
    /// How long after the beginning, or before it: `+4m 12s`.
    pub(super) offset: String,
    /// A word that has the right icon. What is no change of health has none.
    pub(super) status: Option<&'static str>,
    pub(super) subject: String,
    pub(super) predicate: &'static str,
    /// What follows after a colon. It may be empty.
    pub(super) text: String,
}

impl TimelineRow {
    pub(super) fn all(view: &DaemonView, incident: &Incident, now: Timestamp) -> Vec<Self> {
        let began = Timestamp::from_millis(incident.began);
        let is_hub = view.hub().is_some();
        chronicle(view, incident).iter().map(|event| Self::new(event, began, is_hub, now)).collect()
    }

    fn new(event: &Event, began: Timestamp, is_hub: bool, now: Timestamp) -> Self {
        let (status, predicate) = match event.kind {
            // It is the time of the verdict, for which some failures must last longer than others.
            EventKind::Step(Step::Failed) if is_hub => {
                (Some("critical"), "was confirmed as failing")
            }
            EventKind::Step(Step::Failed) => (Some("critical"), "began to fail"),
            EventKind::Step(Step::Recovered) => (Some("passing"), "recovered"),
            EventKind::Step(Step::Removed) => {
                (Some("unknown"), "was removed or put into maintenance")
            }
            EventKind::Step(Step::Moved) => {
                (Some("warning"), "went on failing, in another incident")
            }
            EventKind::Remark(Topic::Found) => (Some("critical"), "failed in another way"),
            EventKind::Remark(Topic::Changed) => (None, "changed"),
            EventKind::Remark(Topic::Paged) => (None, "began to page"),
            EventKind::Remark(Topic::Notified) => (None, "was reported"),
            EventKind::Remark(Topic::Acknowledged) => (None, "was acknowledged"),
            EventKind::Remark(Topic::Noted) => (None, "got a note"),
        };
        let at = Timestamp::from_millis(event.at);
        let (sign, distance) =
            if at < began { ('−', began.since(at)) } else { ('+', at.since(began)) };
        let is_plural = event.services.len() > 1;
        let predicate = match predicate {
            "was confirmed as failing" if is_plural => "were confirmed as failing",
            "was removed or put into maintenance" if is_plural => {
                "were removed or put into maintenance"
            }
            "was reported" if is_plural => "were reported",
            "was acknowledged" if is_plural => "were acknowledged",
            singular => singular,
        };
        Self {
            at: Moment::new(at, now),
            offset: format!("{sign}{}", format::span(distance.as_secs())),
            status,
            subject: list(&event.services, MAX_NAMED),
            predicate,
            text: event.text.to_string(),
        }
    }
}
