//! The reasons for which a page does not open although the verdict pages, in the order in which they are asked.

use rollcall_model::{Millis, closed_set};

use super::{
    Tracker,
    timing::{AGREE, LOOK_AROUND, PROBE, PROBE_IF_DOWN, SETTLE, has_passed},
};
use crate::service::{Condition, Health};

closed_set! {
    /// Why a page does not open. The API shows these names.
    pub Hold {
        /// A window mutes all its failing instances.
        Muted = "muted",
        /// Its latest probes have passed, though not enough of them to change the verdict.
        Recovering = "recovering",
        /// The verdict has not paged for as long as `notify_after` demands.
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
        /// Probes are about to show what else fails in its incident, so that the first message can name all of it.
        Settling = "settling",
        /// Another daemon of the cluster decides with which other pages it rings. An alert cannot change its group later.
        Agreeing = "agreeing",
    }
}

impl Hold {
    /// Whether it is expected to give way to a page. A window may outlast the outage, and a recovery goes on.
    pub(super) const fn is_temporary(self) -> bool {
        !matches!(self, Self::Muted | Self::Recovering)
    }

    /// Whether it ends within seconds, so that a ticket would only be followed by the page.
    pub(crate) const fn is_brief(self) -> bool {
        matches!(self, Self::Verifying | Self::LookingAround | Self::Settling | Self::Agreeing)
    }
}

/// What a sample says about a failing service. `incident::pages` fills it in.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a service")]
pub(crate) struct Inputs {
    pub(crate) health: Health,
    /// Whether the verdict pages even without the failures that are fading.
    pub(crate) is_current: bool,
    /// When the instance failed that has just tipped the verdict, if one has.
    pub(crate) tipped_at: Option<Millis>,
    /// Each failing instance has been seen to fail at this moment or later.
    pub(crate) oldest_evidence: Millis,
    /// When the service was last seen to fail.
    pub(crate) seen_failing: Millis,
    /// Present if instances err.
    pub(crate) errors: Option<ErrorSpan>,
    /// Whether the verdict would page whichever instances were critical. A further probe of those then says nothing.
    pub(crate) is_measured: bool,
    /// For how long the verdict must have paged.
    pub(crate) delay: Millis,
    pub(crate) is_muted: bool,
    pub(crate) is_unconfirmed: bool,
    /// Whether probes are under way that may show the cause.
    pub(crate) awaits_cause: bool,
    /// Whether it follows a dependency whose page has yet to open.
    pub(crate) awaits_dependency: bool,
    /// Whether probes are under way that may add to its incident, of which nobody has been told yet.
    pub(crate) awaits_extent: bool,
    /// Whether another daemon has yet to say which group the page gets.
    pub(crate) awaits_agreement: bool,
}

/// The first and the latest failure of a service's errors.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ErrorSpan {
    pub(crate) since: Millis,
    pub(crate) last_failed: Millis,
}

/// The hold on a page, with what the next sample needs to go on with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Wait {
    pub(super) reason: Hold,
    /// When it ends at the latest, if that is known.
    pub(super) until: Option<Millis>,
    /// Present once the page is due, and waits only for further evidence.
    pub(super) probing: Option<Probing>,
}

/// The progress of a page that waits for evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Probing {
    /// When the page fell due. The limits of the first holds count from then, so they do not add up.
    pub(super) since: Millis,
    /// Each failing instance has to fail a probe that starts at this moment or later.
    pub(super) verify_after: Millis,
    /// Whether each has done so once already.
    pub(super) is_second_round: bool,
}

/// A row of the table of holds that wait for evidence.
struct Rule {
    hold: Hold,
    applies: bool,
    /// A hold without a limit relies on its input to end.
    limit: Option<Limit>,
}

#[derive(Clone, Copy)]
struct Limit {
    since: Millis,
    length: Millis,
}

impl Wait {
    /// What holds the page of a service whose verdict pages; `None` if it is to open.
    pub(super) fn next(tracker: &Tracker, inputs: &Inputs, now: Millis) -> Option<Self> {
        // Errors are found some time after they have begun, and taken to go on for some time after their last failure.
        // Those at a few instances may have been a ticket for hours, and say nothing about how long the verdict has paged.
        let errors = inputs.errors.filter(|_| inputs.is_measured);
        let lasted = errors.map_or(tracker.downtime.total(now), |span| {
            (span.last_failed - span.since).abs().max(tracker.downtime.earlier)
        });
        let delay_left = inputs.delay - lasted;
        let (reason, until) = if inputs.is_muted {
            (Hold::Muted, None)
        } else if !inputs.is_current {
            (Hold::Recovering, None)
        } else if delay_left > 0 {
            (Hold::Delayed, errors.is_none().then_some(now + delay_left))
        } else {
            return Self::for_evidence(tracker, inputs, now);
        };
        Some(Self { reason, until, probing: None })
    }

    fn for_evidence(tracker: &Tracker, inputs: &Inputs, now: Millis) -> Option<Self> {
        let is_down = inputs.health.verdict().condition == Condition::Down;
        let mut probing = Probing::resume(tracker.wait(), inputs, now);
        // In a rolling restart, an instance that is back may fail one probe by chance.
        if !is_down && !probing.is_second_round && probing.is_verified(inputs) {
            probing.verify_after = now;
            probing.is_second_round = true;
        }
        // People have been told of a relapse's cause and extent with the page that is still closing.
        let is_first = !tracker.is_closing();
        let from_due = |length| Some(Limit { since: probing.since, length });
        // Only the answers to the earlier holds show what else to wait for, so these limits count from their own beginning.
        let from_start = |hold, length| {
            let until =
                tracker.wait().filter(|last| last.reason == hold).and_then(|last| last.until);
            Some(Limit { since: until.map_or(now, |until| until - length), length })
        };
        let rules = [
            Rule {
                hold: Hold::Verifying,
                applies: !probing.is_verified(inputs) && !inputs.is_measured,
                limit: from_due(if is_down { PROBE_IF_DOWN } else { PROBE }),
            },
            Rule { hold: Hold::Unconfirmed, applies: inputs.is_unconfirmed, limit: None },
            Rule {
                hold: Hold::LookingAround,
                applies: is_first && inputs.awaits_cause,
                limit: from_due(LOOK_AROUND),
            },
            Rule {
                hold: Hold::Dependency,
                applies: is_first && inputs.awaits_dependency,
                limit: None,
            },
            Rule {
                hold: Hold::Settling,
                applies: inputs.awaits_extent,
                limit: from_start(Hold::Settling, SETTLE),
            },
            Rule {
                hold: Hold::Agreeing,
                applies: is_first && inputs.awaits_agreement,
                limit: from_start(Hold::Agreeing, AGREE),
            },
        ];
        let has_run_out = |limit: Limit| has_passed(limit.since, limit.length, now);
        let rule =
            rules.into_iter().find(|rule| rule.applies && !rule.limit.is_some_and(has_run_out))?;
        let until = rule.limit.map(|limit| limit.since + limit.length);
        Some(Self { reason: rule.hold, until, probing: Some(probing) })
    }

    /// Whether the page has had its time to settle. It never goes back to that hold, or it might never open.
    pub(super) fn is_past_settling(&self, now: Millis) -> bool {
        match (self.reason, self.until) {
            (Hold::Settling, Some(until)) => has_passed(until - SETTLE, SETTLE, now),
            (reason, _) => reason == Hold::Agreeing,
        }
    }
}

impl Probing {
    /// Goes on from the `last` hold, or begins.
    fn resume(last: Option<Wait>, inputs: &Inputs, now: Millis) -> Self {
        let verify_after = match last {
            Some(Wait { probing: Some(probing), .. }) => return probing,
            // The service may have recovered unseen just before its delay ended.
            Some(Wait { reason: Hold::Delayed, .. }) => now,
            // The failure that has tipped the verdict needs no further probe.
            Some(_) | None => inputs.tipped_at.unwrap_or(now),
        };
        Self { since: now, verify_after, is_second_round: false }
    }

    const fn is_verified(&self, inputs: &Inputs) -> bool {
        inputs.oldest_evidence >= self.verify_after
    }
}
