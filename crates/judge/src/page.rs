//! Whether the page of a service is open, and if not, why.
//!
//! ```text
//! Quiet ──verdict pages──▶ Held ──no hold left──▶ Open ──verdict ends──▶ Closing ──▶ Quiet
//!                                                   ▲───────relapse─────────┘
//! ```
//!
//! A [`Tracker`] is part of a stored incident: a new field needs a default.

use serde::{Deserialize, Serialize};

#[cfg(test)]
mod tests;
pub mod timing;

use rollcall_model::{Millis, closed_set};

use self::timing::{CLOSING, LOOK_AROUND, PROBE, PROBE_IF_DOWN, RELAPSE, has_passed};
use super::service::{Condition, Counts};

/// So many pages, each opened while the last was closing, are a crash loop.
const CRASH_LOOP: u32 = 3;

/// In the order of urgency.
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

closed_set! {
    /// Why a page does not open.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub Hold {
        Muted = "muted",
        /// Its latest probes have passed, though not enough of them to change the verdict.
        Recovering = "recovering",
        /// The verdict has not paged for as long as is demanded.
        Delayed = "delayed",
        /// It is only known to have failed before the daemon restarted.
        Unconfirmed = "unconfirmed",
        /// The failing instances are probed again. An instance stays critical until its next probe, so in a rolling
        /// restart those that are back count together with the one that is away.
        Verifying = "verifying",
        /// Its dependencies, or other instances at its place, are probed, since they may show the cause.
        LookingAround = "looking_around",
        /// It follows the outage of a dependency, whose page stands for its own and has not opened.
        Dependency = "dependency",
    }
}

impl Page {
    /// Whether a pager has it open.
    pub const fn is_firing(self) -> bool {
        matches!(self, Self::Open | Self::Closing { .. })
    }
}

/// What a sample says about a failing service.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a service")]
pub(crate) struct Inputs {
    pub(crate) counts: Counts,
    /// Whether the verdict pages even without the failures that are fading.
    pub(crate) is_current: bool,
    /// When the instance failed that has just tipped the verdict, if one has.
    pub(crate) tipped_at: Option<Millis>,
    /// Each failing instance has been seen to fail at this moment or later.
    pub(crate) oldest_evidence: Millis,
    pub(crate) delay: Millis,
    pub(crate) is_muted: bool,
    pub(crate) is_unconfirmed: bool,
    pub(crate) awaits_cause: bool,
    pub(crate) awaits_dependency: bool,
}

/// The page of a service, from one sample to the next.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tracker {
    #[serde(rename = "page")]
    phase: Phase,
    downtime: Downtime,
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<(Hold, Option<Millis>)>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Phase {
    #[default]
    NotDue,
    Delayed,
    /// It has waited for probes `since` then. Each failing instance has to fail one that starts `after` this.
    Verifying {
        since: Millis,
        after: Millis,
        /// Whether each has done so once already.
        #[serde(default)]
        is_repeated: bool,
    },
    Due,
}

/// For how long the verdict has paged, over the relapses of a crash loop.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Downtime {
    /// Since when it pages, if it does.
    since: Option<Millis>,
    /// The sum of the spells before, and the end of the last.
    earlier: Millis,
    ended: Option<Millis>,
    /// When the page last began to close, and the last of the failures that have kept it from that since.
    page_ended: Option<Millis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_error: Option<Millis>,
    /// How often it has opened without having closed.
    pages: u32,
    #[serde(rename = "is_confirmed")]
    is_firing: bool,
    /// Whether a probe has failed while it was closing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_relapsed: bool,
}

impl Tracker {
    pub fn page(&self) -> Page {
        match (self.downtime.is_firing, self.phase, self.recovered()) {
            (true, Phase::Due, _) => Page::Open,
            (true, _, Some(recovered)) => Page::Closing { until: recovered + CLOSING },
            _ => self.hold.map_or(Page::Quiet, |(reason, until)| Page::Held { reason, until }),
        }
    }

    /// Applies a sample in which the service fails.
    pub(crate) fn step(&mut self, inputs: &Inputs, now: Millis) {
        let left = inputs.delay - self.downtime.follow(inputs.is_current, now);
        let (phase, hold) = match self.page() {
            Page::Open if inputs.counts.may_page() => (Phase::Due, None),
            _ if !inputs.counts.pages() => (Phase::NotDue, None),
            _ if inputs.is_muted => (Phase::NotDue, Some((Hold::Muted, None))),
            _ if !inputs.is_current => (Phase::NotDue, Some((Hold::Recovering, None))),
            _ if left > 0 => (Phase::Delayed, Some((Hold::Delayed, Some(now + left)))),
            Page::Quiet | Page::Held { .. } | Page::Closing { .. } | Page::Open => {
                self.await_probes(inputs, now)
            }
        };
        self.enter(phase, now);
        self.hold = hold;
    }

    fn await_probes(
        &self,
        inputs: &Inputs,
        now: Millis,
    ) -> (Phase, Option<(Hold, Option<Millis>)>) {
        let (since, mut after, mut is_repeated) = match self.phase {
            Phase::Verifying { since, after, is_repeated } => (since, after, is_repeated),
            Phase::Delayed => (now, now, false),
            // The failure that has tipped the verdict counts as such a probe.
            Phase::NotDue | Phase::Due => (now, inputs.tipped_at.unwrap_or(now), false),
        };
        let is_down = inputs.counts.verdict().condition == Condition::Down;
        // In a rolling restart, an instance that is back may fail one probe by chance.
        if !is_down && !is_repeated && inputs.oldest_evidence >= after {
            (after, is_repeated) = (now, true);
        }
        let is_verified = inputs.oldest_evidence >= after || inputs.counts.errors().is_some();
        let holds = [
            (!is_verified, Hold::Verifying, Some(if is_down { PROBE_IF_DOWN } else { PROBE })),
            (inputs.is_unconfirmed, Hold::Unconfirmed, None),
            // The cause of a relapse has been told.
            (
                inputs.awaits_cause && !self.downtime.is_firing,
                Hold::LookingAround,
                Some(LOOK_AROUND),
            ),
            (inputs.awaits_dependency && !self.downtime.is_firing, Hold::Dependency, None),
        ];
        let first = holds.into_iter().find(|(applies, _, limit)| {
            *applies && limit.is_none_or(|limit| !has_passed(since, limit, now))
        });
        first.map_or((Phase::Due, None), |(_, reason, limit)| {
            (
                Phase::Verifying { since, after, is_repeated },
                Some((reason, limit.map(|limit| since + limit))),
            )
        })
    }

    fn enter(&mut self, phase: Phase, now: Millis) {
        let (was_open, past) = (self.page() == Page::Open, &mut self.downtime);
        if phase == Phase::Due && !was_open {
            past.pages = if past.is_firing { past.pages.saturating_add(1) } else { 1 };
            (past.has_relapsed, past.is_firing) = (past.is_firing, true);
        } else if phase != Phase::Due && was_open {
            (past.page_ended, past.last_error) = (Some(now), None);
        }
        self.phase = phase;
    }

    /// Applies the sample in which the service has ceased to fail.
    pub(crate) fn end(&mut self, now: Millis) {
        self.downtime.follow(false, now);
        self.enter(Phase::NotDue, now);
        self.hold = None;
    }

    /// Takes in a failed probe, although it may have changed no status. It puts a recovery in doubt, and one that
    /// `is_repeated` puts it off, though not for ever.
    pub(crate) fn note_failure(&mut self, at: Millis, is_repeated: bool) {
        let is_closing = matches!(self.page(), Page::Closing { .. });
        let past = &mut self.downtime;
        if let Some(ended) = past.page_ended.filter(|ended| is_closing && at >= *ended) {
            past.has_relapsed = true;
            past.last_error =
                past.last_error.max(is_repeated.then(|| at.min(ended + RELAPSE - CLOSING)));
        }
    }

    /// Closes the page if its time has come, or if its service `is_out` of service. Call it for every sample.
    pub(crate) fn expire(&mut self, is_out: bool, now: Millis) {
        let is_over = is_out || self.recovered().is_none_or(|at| has_passed(at, CLOSING, now));
        self.downtime.is_firing &= self.phase != Phase::NotDue || !is_over;
    }

    /// When the outage behind the last page ended.
    pub fn recovered(&self) -> Option<Millis> {
        self.downtime.last_error.or(self.downtime.page_ended)
    }

    /// Whether the page is closing, and a recovery before has not lasted.
    pub const fn is_recovery_in_doubt(&self) -> bool {
        self.downtime.is_firing && self.downtime.has_relapsed
    }

    pub(crate) const fn is_crash_loop(&self) -> bool {
        self.downtime.pages >= CRASH_LOOP
    }

    /// Whether the page is open, or on its way.
    pub(crate) fn is_due(&self) -> bool {
        self.phase != Phase::NotDue
    }

    /// What keeps the page from opening, also while an earlier one is closing.
    pub(crate) fn hold(&self) -> Option<Hold> {
        self.hold.map(|(reason, _)| reason)
    }

    /// Since when the failing instances have to be probed again, if they do.
    pub(crate) const fn awaits_probes_since(&self) -> Option<Millis> {
        match (self.phase, self.hold) {
            (Phase::Verifying { after, .. }, Some((Hold::Verifying, _))) => Some(after),
            _ => None,
        }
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
}

impl Downtime {
    /// Takes in whether the verdict pages. Returns for how long it has done so.
    fn follow(&mut self, pages: bool, now: Millis) -> Millis {
        if pages && self.since.is_none() {
            self.since = Some(now);
            if self.ended.is_none_or(|ended| has_passed(ended, RELAPSE, now)) {
                self.earlier = 0;
            }
        }
        // A clock that is set back must not prolong a delay.
        let total = self.earlier + self.since.map_or(0, |since| (now - since).abs());
        if !pages && self.since.take().is_some() {
            (self.earlier, self.ended) = (total, Some(now));
        }
        total
    }
}
