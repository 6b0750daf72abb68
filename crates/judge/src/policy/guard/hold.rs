//! A failure that is held, and the evidence gathered since that it is the target's.
//!
//! When the daemon's own network returns, other instances answer and room appears before a held
//! target has been probed again. Neither says anything about that target, so each only counts
//! together with a later failure of its own.

use std::time::Duration;

use rollcall_model::ServiceName;

use super::Limit;
use crate::policy::Evidence;

/// A failure that is not published yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::policy) struct Hold {
    pub(super) service: Option<ServiceName>,
    pub(in crate::policy) limit: Limit,
    pub(in crate::policy) since: Duration,
    /// Since when the target itself has been responding with an error.
    pub(super) answers_since: Option<Duration>,
    /// Whether failures are so widespread that something else may answer in its place.
    is_wide: bool,
    /// Until when that was so.
    pub(super) wide_at: Option<Duration>,
    /// The last time that no target answered; the start of the hold if one always did.
    silent_at: Duration,
    proof: Proof,
    /// Since when the limits have left room for it.
    room_since: Option<Duration>,
    /// Whether a probe has been requested since then.
    is_requested: bool,
}

/// The steps that show that the target fails while the network works, with the start of the probe
/// that completed each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Proof {
    None,
    /// An instance has answered.
    Answered(Duration),
    /// After that, the target has failed.
    Failed(Duration),
    /// After that, an instance has answered again.
    Complete,
}

impl Hold {
    pub(super) const fn new(now: Duration, service: Option<ServiceName>, limit: Limit) -> Self {
        Self {
            service,
            limit,
            since: now,
            answers_since: None,
            is_wide: false,
            wide_at: None,
            silent_at: now,
            proof: Proof::None,
            room_since: None,
            is_requested: false,
        }
    }

    /// Records what the target's last result is based on.
    pub(super) fn note(&mut self, now: Duration, evidence: Evidence) {
        self.answers_since = match evidence {
            Evidence::Silence | Evidence::Nothing => None,
            Evidence::Answer | Evidence::Word => self.answers_since.or(Some(now)),
        };
        if evidence == Evidence::Nothing {
            self.proof = Proof::None;
        }
    }

    /// Records whether failures are widespread. They may have been until just now, if they were at the
    /// last review.
    pub(super) const fn note_spread(&mut self, now: Duration, is_wide: bool) {
        if is_wide || self.is_wide {
            self.wide_at = Some(now);
        }
        self.is_wide = is_wide;
    }

    /// Records the newest response of any instance, and the target's last failure.
    pub(super) fn hear(
        &mut self,
        now: Duration,
        response: Option<Duration>,
        failed_at: Option<Duration>,
    ) {
        let Some(response) = response else {
            (self.silent_at, self.proof, self.is_requested) = (now, Proof::None, false);
            return;
        };
        self.proof = match (self.proof, failed_at) {
            (Proof::None, _) if response > self.since => Proof::Answered(response),
            (Proof::Answered(answered), Some(failed)) if failed >= answered => {
                Proof::Failed(failed)
            }
            (Proof::Failed(failed), _) if response > failed => Proof::Complete,
            (proof, _) => proof,
        };
    }

    /// Whether the target has kept failing for `time` while other instances kept answering.
    pub(super) fn is_witnessed(&self, now: Duration, time: Duration) -> bool {
        self.proof == Proof::Complete && now.saturating_sub(self.silent_at) >= time
    }

    /// Records the limit that applies now, if any. Returns whether there is none, and the target has
    /// failed since.
    pub(super) fn fits(
        &mut self,
        now: Duration,
        limit: Option<Limit>,
        failed_at: Option<Duration>,
    ) -> bool {
        if let Some(limit) = limit {
            (self.limit, self.room_since) = (limit, None);
            return false;
        }
        let since = *self.room_since.get_or_insert(now);
        failed_at.is_some_and(|at| at >= since)
    }

    /// Whether to probe the target now, because it has been held for `time` and only its next result
    /// is missing. True once.
    pub(super) fn asks_for_probe(&mut self, now: Duration, time: Duration) -> bool {
        let waited = |since| now.saturating_sub(since) >= time;
        let is_missing = (matches!(self.proof, Proof::Answered(_)) && waited(self.silent_at))
            || self.room_since.is_some_and(waited);
        let asks = is_missing && !self.is_requested;
        self.is_requested |= asks;
        asks
    }
}
