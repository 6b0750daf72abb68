//! For how long the verdict of a service has paged, over the relapses of a crash loop.

use serde::{Deserialize, Serialize};

use super::{Millis, RELAPSE};

/// How long a page outlasts its outage, so that a process that keeps crashing rings once.
const PAGE_HOLD: Millis = 90_000;

/// So many pages, each within [`PAGE_HOLD`] of the last, are a crash loop.
const LOOP: u32 = 3;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Downtime {
    /// Since when the verdict pages, if it does.
    since: Option<Millis>,
    /// The sum of the spells before, and the end of the last.
    earlier: Millis,
    ended: Option<Millis>,
    /// When the last page ceased to be due, and how many have followed each other closely.
    page_ended: Option<Millis>,
    pages: u32,
    /// Whether a page has rested on more than statuses from before a restart. Otherwise its outage may be long over.
    pub(super) is_confirmed: bool,
}

impl Downtime {
    /// Takes in whether the verdict pages. Returns for how long it has done so.
    pub(super) fn follow(&mut self, pages: bool, now: Millis) -> Millis {
        if pages && self.since.is_none() {
            self.since = Some(now);
            if !is_within(self.ended, RELAPSE, now) {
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

    /// When the verdict last ceased to page.
    pub(super) const fn ended(&self) -> Option<Millis> {
        self.ended
    }

    /// Whether the verdict pages, or has only paused as in a crash loop.
    pub(super) fn has_just_been_down(&self, now: Millis) -> bool {
        self.since.is_some() || is_within(self.ended, PAGE_HOLD, now)
    }

    pub(super) fn begin_page(&mut self, now: Millis) {
        self.pages = if self.has_just_paged(now) { self.pages.saturating_add(1) } else { 1 };
    }

    pub(super) const fn end_page(&mut self, now: Millis) {
        self.page_ended = Some(now);
    }

    pub(super) fn has_just_paged(&self, now: Millis) -> bool {
        self.is_confirmed && is_within(self.page_ended, PAGE_HOLD, now)
    }

    /// Whether the latest page was part of a crash loop.
    pub(super) const fn is_loop(&self) -> bool {
        self.pages >= LOOP
    }
}

fn is_within(since: Option<Millis>, time: Millis, now: Millis) -> bool {
    since.is_some_and(|since| (now - since).abs() < time)
}
