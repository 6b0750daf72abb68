//! Whether the page of a service is open, and if not, why. Nothing else holds a page, apart from a webhook's `delay`.
//!
//! ```text
//! Quiet ──verdict pages──▶ Held ──no hold left──▶ Open ──verdict ends──▶ Closing ──▶ Quiet
//!                                                   ▲───────relapse─────────┘
//! ```
//!
//! A [`Tracker`] is in one of these states. `hold` has the reasons for which a page is held, [`timing`] their limits, and
//! `record` the form in which a tracker is stored.

use serde::{Deserialize, Serialize};

mod downtime;
mod hold;
mod record;
#[cfg(test)]
mod tests;
pub mod timing;

use rollcall_model::Millis;

pub use self::hold::Hold;
pub(crate) use self::hold::{ErrorSpan, Inputs};
use self::{
    downtime::Downtime,
    hold::Wait,
    record::Record,
    timing::{CLOSING, RELAPSE, has_passed},
};

/// So many pages, each opened while the last was closing, are a crash loop.
const CRASH_LOOP: u32 = 3;

/// The state of a page as receivers see it, in the order of urgency.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Page {
    #[default]
    Quiet,
    /// The verdict pages, but nobody is woken yet. The hold ends at `until` at the latest, if that is known.
    Held {
        reason: Hold,
        until: Option<Millis>,
    },
    /// The service has recovered, and a relapse would wake nobody again.
    Closing {
        until: Millis,
    },
    Open,
}

impl Page {
    /// Whether it has all its evidence, and opens within seconds unless the service recovers.
    pub const fn is_imminent(self) -> bool {
        matches!(self, Self::Held { reason: Hold::Settling | Hold::Agreeing, .. })
    }

    /// Whether a pager has it open.
    pub const fn is_firing(self) -> bool {
        matches!(self, Self::Open | Self::Closing { .. })
    }
}

/// The page of a service, from one sample to the next.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Record", into = "Record")]
pub struct Tracker {
    state: State,
    downtime: Downtime,
    /// The end of the outage behind the last page. It is kept after that has closed.
    recovery: Option<Recovery>,
    /// While the page is open for errors that seem to be over: their last failure. It takes many probes to be sure of
    /// that, and the page closes no later for it.
    faded: Option<Millis>,
    /// How often the page has opened without having closed in between.
    openings: u32,
    /// Whether a probe has failed while the page was closing.
    has_relapsed: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Quiet,
    Held(Wait),
    Open,
    /// A relapse is held like a first failure, and the page goes on closing meanwhile.
    Closing {
        relapse: Option<Wait>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Recovery {
    /// When the page began to close.
    began: Millis,
    /// The last of the repeated failures that have put off its closing since.
    last_error: Option<Millis>,
}

impl Tracker {
    pub fn page(&self) -> Page {
        match self.state {
            State::Quiet => Page::Quiet,
            State::Held(Wait { reason, until, .. }) => Page::Held { reason, until },
            State::Open => Page::Open,
            State::Closing { .. } => {
                Page::Closing { until: self.recovered().unwrap_or_default() + CLOSING }
            }
        }
    }

    /// Applies a sample in which the service fails.
    pub(crate) fn step(&mut self, inputs: &Inputs, now: Millis) {
        self.downtime.follow(inputs.is_current, now);
        // An instance whose result is pending may well fail too, and lack of news is no recovery.
        if self.state == State::Open && inputs.health.may_page() {
            self.faded = inputs.errors.filter(|_| !inputs.is_current).map(|span| span.last_failed);
            return;
        }
        if !inputs.health.pages() {
            return self.stand_down(None, now);
        }
        match Wait::next(self, inputs, now) {
            Some(wait) => self.stand_down(Some(wait), now),
            None => self.open(),
        }
        self.downtime.seen = (self.hold() == Some(Hold::Delayed)).then_some(inputs.seen_failing);
    }

    /// Applies the sample in which the service has ceased to fail.
    pub(crate) fn end(&mut self, now: Millis) {
        self.downtime.follow(false, now);
        self.stand_down(None, now);
    }

    fn open(&mut self) {
        self.has_relapsed = self.is_closing();
        self.openings = if self.has_relapsed { self.openings.saturating_add(1) } else { 1 };
        self.state = State::Open;
    }

    /// Enters the state for a page that is not to be open, because it is held by `wait` or is not due.
    fn stand_down(&mut self, wait: Option<Wait>, now: Millis) {
        if self.state == State::Open {
            let began = self.faded.take().unwrap_or(now).min(now);
            self.recovery = Some(Recovery { began, last_error: None });
        }
        self.state = match self.state {
            State::Open | State::Closing { .. } => State::Closing { relapse: wait },
            State::Quiet | State::Held(_) => wait.map_or(State::Quiet, State::Held),
        };
    }

    /// Takes in a failed probe, although it may have changed no status. That puts a recovery in doubt.
    pub(crate) fn note_failure(&mut self, at: Millis, is_repeated: bool) {
        let is_closing = self.is_closing();
        let Some(recovery) =
            self.recovery.as_mut().filter(|recovery| is_closing && at >= recovery.began)
        else {
            return;
        };
        self.has_relapsed = true;
        // Repeated failures put off the closing, but not beyond the time in which a relapse is the same incident.
        if is_repeated {
            let latest = recovery.began + RELAPSE - CLOSING;
            recovery.last_error = recovery.last_error.max(Some(at.min(latest)));
        }
    }

    /// Closes the page if its time has come, or if its service is out of service. Call it for every sample.
    pub(crate) fn expire(&mut self, is_out_of_service: bool, now: Millis) {
        let State::Closing { relapse } = self.state else { return };
        let has_expired = self.recovered().is_none_or(|at| has_passed(at, CLOSING, now));
        // A relapse that is about to open it again would otherwise ring anew.
        if (has_expired || is_out_of_service) && !self.is_due() {
            self.state = relapse.map_or(State::Quiet, State::Held);
        }
    }

    /// When the outage behind the last page ended.
    pub fn recovered(&self) -> Option<Millis> {
        self.recovery.map(|recovery| recovery.last_error.unwrap_or(recovery.began))
    }

    /// Whether the page fires, and a recovery before has not lasted.
    pub fn is_recovery_in_doubt(&self) -> bool {
        self.has_relapsed && self.page().is_firing()
    }

    pub(crate) const fn is_crash_loop(&self) -> bool {
        self.openings >= CRASH_LOOP
    }

    /// Whether the page is open, or will be if the service only goes on failing.
    pub(crate) fn is_due(&self) -> bool {
        self.state == State::Open || self.hold().is_some_and(Hold::is_temporary)
    }

    /// What keeps the page from opening, also while an earlier one is closing.
    pub(crate) fn hold(&self) -> Option<Hold> {
        self.wait().map(|wait| wait.reason)
    }

    /// Since when the failing instances have to be probed again, if they do.
    pub(crate) fn awaits_probes_since(&self) -> Option<Millis> {
        let wait = self.wait().filter(|wait| wait.reason == Hold::Verifying)?;
        Some(wait.probing?.verify_after)
    }

    /// Whether a sample with these inputs would leave the page waiting for its failing instances to be probed again.
    pub(crate) fn would_verify(mut self, inputs: &Inputs, now: Millis) -> bool {
        self.step(inputs, now);
        self.hold() == Some(Hold::Verifying)
    }

    /// Whether the page has waited so long that [`Hold::Settling`] cannot hold it any more.
    pub(crate) fn is_past_settling(&self, now: Millis) -> bool {
        self.wait().is_some_and(|wait| wait.is_past_settling(now))
    }

    /// Since when the verdict pages, if it does.
    pub(crate) const fn verdict_began(&self) -> Option<Millis> {
        self.downtime.since
    }

    /// When the verdict last ceased to page.
    pub(crate) const fn verdict_ended(&self) -> Option<Millis> {
        self.downtime.ended
    }

    /// Whether the verdict pages, or has only paused as in a crash loop.
    pub(crate) fn has_just_been_down(&self, now: Millis) -> bool {
        let Downtime { since, ended, .. } = self.downtime;
        since.is_some() || ended.is_some_and(|ended| !has_passed(ended, CLOSING, now))
    }

    const fn is_closing(&self) -> bool {
        matches!(self.state, State::Closing { .. })
    }

    const fn wait(&self) -> Option<Wait> {
        match self.state {
            State::Held(wait) => Some(wait),
            State::Closing { relapse } => relapse,
            State::Quiet | State::Open => None,
        }
    }
}
