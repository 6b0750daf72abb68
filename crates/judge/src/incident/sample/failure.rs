//! The failure of one instance, as a population hands it to a sample.

use arcstr::ArcStr;

use rollcall_model::{Millis, Reason};

use super::attributes::Attributes;
use crate::incident::place::Trace;

/// Most failing parts of an instance that are named.
const MAX_PARTS: usize = 10;

/// A critical instance.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a failure")]
pub struct Failure {
    pub instance: ArcStr,
    /// When it began to fail. In a cluster that may be this daemon's estimate.
    pub since: Millis,
    /// A time for its beginning that is the same for all daemons, even where `since` is only an estimate.
    pub stamp: Millis,
    /// About when its first failed probe started, if that is known.
    pub first_failed: Option<Millis>,
    /// When its last failed probe started, if that is known.
    pub last_failed: Option<Millis>,
    /// When it was last seen to be well, if that is known.
    pub last_passed: Option<Millis>,
    /// For a heartbeat that is overdue, when the last one came, if that is known.
    pub last_report: Option<Millis>,
    /// Whether its results are pushed, so that it fails until it says otherwise.
    pub is_heartbeat: bool,
    /// Whether its last result says nothing about the failure.
    pub is_undescribed: bool,
    /// Whether no probe has confirmed it since the daemon started.
    pub is_unconfirmed: bool,
    /// Whether it has passed its last probe, but needs more to recover.
    pub is_recovering: bool,
    /// Whether a window mutes it.
    pub is_muted: bool,
    /// Whether a hub tells people of it.
    pub is_left_to_hub: bool,
    pub reason: Option<Reason>,
    /// What its last probe has found.
    pub detail: String,
    /// The failing components that it reports.
    pub components: Vec<Component>,
    pub attributes: Attributes,
    /// What its probe has met, if this daemon has made the probe or has been told.
    pub trace: Option<Trace>,
    /// If it consists of parts, such as the ports of a host, the names of those that fail.
    pub parts: Vec<ArcStr>,
}

/// A component that a target reports as failing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Component {
    /// Its name, such as `db`.
    pub name: String,
    /// All that the target says of it, such as `db: DOWN (too many clients)`.
    pub report: String,
}

/// When a failure began. The lesser of two is the earlier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Beginning {
    /// See [`Failure::since`].
    pub(crate) since: Millis,
    /// See [`Failure::stamp`]. The id of an incident is made from it.
    pub(crate) stamp: Millis,
}

impl Failure {
    /// The failure of an instance with two critical checks or parts: the one that says more, since the first
    /// of them failed.
    pub fn with(self, other: Self) -> Self {
        let Beginning { since, stamp } = self.beginning().min(other.beginning());
        // Components say most, and any description says more than none.
        let says = |failure: &Self| (!failure.components.is_empty(), !failure.is_undescribed);
        let other_says_more = says(&other) > says(&self);
        Self {
            since,
            stamp,
            first_failed: self.first_failed.min(other.first_failed),
            last_failed: self.last_failed.max(other.last_failed),
            last_passed: self.last_passed.min(other.last_passed),
            is_heartbeat: self.is_heartbeat || other.is_heartbeat,
            is_unconfirmed: self.is_unconfirmed && other.is_unconfirmed,
            is_muted: self.is_muted && other.is_muted,
            parts: self.parts.iter().chain(&other.parts).take(MAX_PARTS).cloned().collect(),
            is_recovering: self.is_recovering && other.is_recovering,
            is_left_to_hub: self.is_left_to_hub && other.is_left_to_hub,
            ..if other_says_more { other } else { self }
        }
    }

    pub(super) const fn beginning(&self) -> Beginning {
        Beginning { since: self.since, stamp: self.stamp }
    }
}

impl From<(String, String)> for Component {
    fn from((name, report): (String, String)) -> Self {
        Self { name, report }
    }
}

impl Beginning {
    /// A beginning on whose time all daemons agree.
    pub(crate) const fn at(since: Millis) -> Self {
        Self { since, stamp: since }
    }
}
