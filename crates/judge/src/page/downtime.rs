//! For how long the verdict on a service has paged. `notify_after` is measured against that.

use rollcall_model::Millis;

use super::timing::{RELAPSE, has_passed};

/// Adds up spells that follow each other closely, or a crash loop would never outlast a delay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Downtime {
    /// When the present spell began, if there is one.
    pub(super) since: Option<Millis>,
    /// The sum of the spells before it.
    pub(super) earlier: Millis,
    /// When the last of those ended.
    pub(super) ended: Option<Millis>,
}

impl Downtime {
    /// Takes in whether the verdict pages now.
    pub(super) fn follow(&mut self, pages: bool, now: Millis) {
        if pages && self.since.is_none() {
            self.since = Some(now);
            if self.ended.is_none_or(|ended| has_passed(ended, RELAPSE, now)) {
                self.earlier = 0;
            }
        } else if !pages && self.since.is_some() {
            *self = Self { since: None, earlier: self.total(now), ended: Some(now) };
        }
    }

    pub(super) fn total(&self, now: Millis) -> Millis {
        // A clock that is set back must not prolong a delay.
        self.earlier + self.since.map_or(0, |since| (now - since).abs())
    }
}
