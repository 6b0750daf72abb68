//! For how long a service has been seen to fail so that its verdict pages. `notify_after` is measured against that.

use rollcall_model::Millis;

use super::timing::{RELAPSE, has_passed};

/// Adds up spells that follow each other closely, or a crash loop would never outlast a delay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Downtime {
    /// When the present spell began, if there is one.
    pub(super) since: Option<Millis>,
    /// When the service was last seen to fail in it. It is noted only while a delay depends on it.
    pub(super) seen: Option<Millis>,
    /// The sum of the spells before it.
    pub(super) earlier: Millis,
    /// When the last of those ended.
    pub(super) ended: Option<Millis>,
}

impl Downtime {
    /// Takes in whether the verdict pages now.
    pub(super) fn follow(&mut self, pages: bool, now: Millis) {
        match self.since {
            None if pages => {
                self.since = Some(now);
                if self.ended.is_none_or(|ended| has_passed(ended, RELAPSE, now)) {
                    self.earlier = 0;
                }
            }
            Some(since) if !pages => {
                // The service may have been back at any time since its last failure.
                let until = self.seen.map_or(now, |seen| seen.max(since));
                *self = Self { earlier: self.total(until), ended: Some(now), ..Self::default() };
            }
            Some(_) | None => {}
        }
    }

    /// The sum if the present spell lasts until then, which a further probe has to show.
    pub(super) fn total(&self, until: Millis) -> Millis {
        // A clock that is set back must not prolong a delay.
        self.earlier + self.since.map_or(0, |since| (until - since).abs())
    }
}
