//! The states in which an outage could go unnoticed or untold, and the one rule for all of them.
//!
//! After a minute a state is a ticket. If it hides outages, the dead man's switch stops at that minute, and after
//! five it is a page. Whoever knows of a state reports it here. Messages, alerts, the web page, `explain` and
//! `doctor` get it as a [`Notice`], with the same words.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;

#[cfg(test)]
mod tests;
mod watch;
mod wording;

use rollcall_model::{Reason, closed_set, sync::Mutex};

pub use self::{watch::Watch, wording::Statement};
use super::{
    checks::CheckTable,
    notices::{CUT_OFF, Latest, Notice, Notices, Topic},
};

/// Most restarts, reloads and changes of a route take less.
const TICKET_AFTER: Duration = Duration::from_secs(60);

/// A lost uplink that is back sooner wakes nobody.
const PAGE_AFTER: Duration = Duration::from_secs(5 * 60);

closed_set! {
    /// Why rollcall cannot see. The names are stored as the reasons of [`Topic::NoResult`], and are values of labels.
    pub Cause {
        /// The uplink is lost.
        CutOff = "cut_off",
        /// The daemon doubts itself, and ignores failures.
        Abstaining = "abstaining",
        /// Names that have resolved before no longer do.
        Resolver = "resolver",
        /// A hub gets no answer from the API server.
        ApiServer = "api_server",
        /// A hub reaches the API server, but its watches fail.
        Watches = "watches",
        /// The configuration has been refused.
        Reload = "reload",
    }
}

/// How it stands with one cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct State {
    pub since: Instant,
    /// Since when outages cannot be noticed. `None` while there is a way around.
    pub hides_since: Option<Instant>,
    /// What has been found, in a sentence without its full stop. It may be empty.
    pub detail: String,
}

/// Those of this daemon, however young.
#[derive(Debug, Default)]
pub struct BlindSpots(Mutex<BTreeMap<Cause, State>>);

impl Cause {
    pub(crate) fn topic(self) -> Topic {
        Topic::NoResult(self.as_str().into())
    }

    pub fn of(topic: &Topic) -> Option<Self> {
        match topic {
            Topic::NoResult(reason) => Self::named(reason),
            Topic::Certificate(_) | Topic::Warning(_) => None,
        }
    }

    /// Whether checks that lack a result for this reason need no notice of their own beside that of the cause.
    fn explains(self, reason: &str) -> bool {
        match self {
            // An ignored failure keeps its reason.
            Self::Abstaining => Reason::named(reason).is_some(),
            Self::Resolver => reason == Reason::Dns.as_str(),
            Self::CutOff => reason == CUT_OFF,
            Self::ApiServer | Self::Watches | Self::Reload => false,
        }
    }
}

impl State {
    /// One that hides outages from its beginning.
    pub const fn hiding(since: Instant, detail: String) -> Self {
        Self { since, hides_since: Some(since), detail }
    }

    fn has_hidden_for(&self, time: Duration) -> bool {
        self.hides_since.is_some_and(|since| since.elapsed() >= time)
    }

    /// `None` while it is too young to be told.
    fn notice(&self, cause: Cause) -> Option<Notice> {
        (self.since.elapsed() >= TICKET_AFTER).then(|| Notice {
            is_blind_spot: true,
            is_urgent: self.has_hidden_for(PAGE_AFTER),
            ..Notice::new(cause.topic(), BTreeSet::new(), self.detail.clone())
        })
    }
}

impl BlindSpots {
    /// Replaces the state of a cause. `None` ends it.
    pub fn set(&self, cause: Cause, state: Option<State>) {
        let mut all = self.0.lock();
        match state {
            Some(state) => all.insert(cause, state),
            None => all.remove(&cause),
        };
    }

    /// When a cause began; now, if it is new.
    pub fn since(&self, cause: Cause) -> Instant {
        self.0.lock().get(&cause).map_or_else(Instant::now, |it| it.since)
    }

    /// The notices of those that have lasted a minute.
    pub(crate) fn due(&self) -> Vec<Notice> {
        self.0.lock().iter().filter_map(|(cause, state)| state.notice(*cause)).collect()
    }

    /// One that has hidden outages for a minute.
    pub fn hiding_outages(&self) -> Option<Cause> {
        let all = self.0.lock();
        all.iter().find(|(_, it)| it.has_hidden_for(TICKET_AFTER)).map(|(cause, _)| *cause)
    }

    /// Adds them to the notices of a survey. They take the place of those that they explain, and get their services.
    pub fn add_to(&self, notices: &mut Notices) {
        for (&cause, state) in self.0.lock().iter() {
            notices.lasting.insert(cause);
            let own = state.notice(cause);
            // Abstention leaves checks without a result at once, and their notice must not come first.
            if own.is_none() && cause != Cause::Abstaining {
                continue;
            }
            let is_explained = |topic: &Topic, _: &mut Notice| matches!(topic, Topic::NoResult(reason) if cause.explains(reason));
            let explained: Vec<_> = notices.due.extract_if(.., is_explained).collect();
            if let Some(mut own) = own {
                for (_, notice) in explained {
                    own.services.extend(notice.services);
                    own.labels.extend(notice.labels);
                }
                notices.add(&own);
            }
        }
    }
}

/// What is to be said of the blind spots of this daemon, and of those among the notices of its agents.
pub fn statements(check_table: &CheckTable, of_agents: Latest) -> Vec<Statement> {
    let (own, of_agents) = (check_table.blind_spots().due(), of_agents.unwrap_or_default());
    let all: Notices = own.iter().chain(of_agents.due.values()).collect();
    all.due.values().filter_map(|it| Statement::of(it, "")).collect()
}
