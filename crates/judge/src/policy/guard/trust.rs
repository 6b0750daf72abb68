//! For how long the daemon has trusted its own observations.

use std::time::Duration;

use crate::self_health::Confidence;

/// Since when the daemon has not doubted itself, and since when its observations are confirmed.
#[derive(Debug)]
pub(super) struct Trust {
    pub(super) confidence: Confidence,
    pub(super) clear_since: Option<Duration>,
    confirmed_since: Option<Duration>,
}

impl Default for Trust {
    fn default() -> Self {
        Self {
            confidence: Confidence::Clear,
            clear_since: Some(Duration::ZERO),
            confirmed_since: None,
        }
    }
}

impl Trust {
    pub(super) fn update(&mut self, now: Duration, confidence: Confidence) {
        self.confidence = confidence;
        let since =
            |is_so, before: Option<Duration>| if is_so { before.or(Some(now)) } else { None };
        self.clear_since = since(confidence != Confidence::Doubtful, self.clear_since);
        self.confirmed_since = since(confidence == Confidence::Confirmed, self.confirmed_since);
    }

    pub(super) fn clear_for(&self, now: Duration, begin: Duration, time: Duration) -> bool {
        self.clear_since.is_some_and(|since| now.saturating_sub(since.max(begin)) >= time)
    }

    pub(super) fn confirmed_for(&self, now: Duration, begin: Duration, time: Duration) -> bool {
        self.confirmed_since.is_some_and(|since| now.saturating_sub(since.max(begin)) >= time)
    }
}
