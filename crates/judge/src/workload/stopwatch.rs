//! For how long something has been so, although it may have paused.

use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stopwatch {
    since: Option<Millis>,
    /// When it last ceased to be so, unless it is so now.
    ended: Option<Millis>,
}

impl Stopwatch {
    /// `began` is given while it is so, and counts if it is not running. Only a `pause` stops it.
    pub(super) fn follow(&mut self, began: Option<Millis>, pause: Millis, now: Millis) {
        if let Some(began) = began {
            // A wall clock that is set back must not hold up a verdict.
            *self = Self { since: Some(self.since.unwrap_or(began).min(now)), ended: None };
        } else if self.since.is_some() && (now - *self.ended.get_or_insert(now)).abs() >= pause {
            self.since = None;
        }
    }

    /// Has it run only from this moment on, if it is running.
    pub(super) fn restart(&mut self, at: Option<Millis>) {
        self.since = self.since.and(self.since.max(at));
    }

    pub(super) fn skip(&mut self, time: Millis) {
        for moment in [&mut self.since, &mut self.ended].into_iter().flatten() {
            *moment += time;
        }
    }

    pub(super) const fn is_running(&self) -> bool {
        self.since.is_some()
    }

    pub(super) const fn since(&self) -> Option<Millis> {
        self.since
    }

    pub(super) const fn ended(&self) -> Option<Millis> {
        self.ended
    }

    pub(super) fn shows(&self, time: Millis, now: Millis) -> bool {
        self.since.is_some_and(|since| now - since >= time)
    }
}
