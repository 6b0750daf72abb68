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
    /// Takes in whether it is so at present. `began` is given while it is, and counts if the watch is not running.
    /// The watch stops only once it has not been so for a whole `pause`.
    pub(super) fn follow(&mut self, began: Option<Millis>, pause: Millis, now: Millis) {
        if let Some(began) = began {
            // A wall clock that is set back must not hold up a verdict.
            *self = Self { since: Some(self.since.unwrap_or(began).min(now)), ended: None };
        } else if self.is_running() {
            let ended = *self.ended.get_or_insert(now);
            if (now - ended).abs() >= pause {
                self.since = None;
            }
        }
    }

    /// Has it run only from this moment on, if it is running.
    pub(super) fn restart(&mut self, at: Option<Millis>) {
        if self.is_running() {
            self.since = self.since.max(at);
        }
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

    /// Whether it has been so at any time since this moment.
    pub(super) fn has_run_since(&self, at: Millis) -> bool {
        self.is_running() || self.ended >= Some(at)
    }

    /// Whether it has run for at least this `time`.
    pub(super) fn shows(&self, time: Millis, now: Millis) -> bool {
        self.since.is_some_and(|since| now - since >= time)
    }
}
