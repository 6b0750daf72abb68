//! When the revisions that Flagger asks about began.
//!
//! Flagger's canary is one Service for all revisions, and has no pods between releases. So its
//! recording also holds failures that say nothing about the revision in question.

use std::{collections::HashMap, time::Duration};

use rollcall_model::{clock::Timestamp, hash, sync::Mutex};

/// Most canaries whose revision is remembered. The one that was asked about least recently goes.
const MAX_CANARIES: usize = 1000;

/// After so long without a question, the same checksum is another release.
const SILENCE: Duration = Duration::from_secs(15 * 60);

/// A revision of a canary, by hashes of what Flagger says.
#[derive(Debug, Clone, Copy)]
pub(super) struct Revision {
    canary: u64,
    checksum: u64,
}

impl Revision {
    pub(super) fn new(namespace: &str, service: &str, checksum: &str) -> Self {
        Self { canary: hash::check(namespace, service), checksum: hash::check(checksum, "") }
    }
}

#[derive(Debug, Clone, Copy)]
struct Release {
    checksum: u64,
    began: Option<Timestamp>,
    asked: Timestamp,
}

/// The latest release of each canary.
#[derive(Debug, Default)]
pub(super) struct Revisions(Mutex<HashMap<u64, Release>>);

impl Revisions {
    /// The moment after which results are those of this revision; `None` if all are.
    ///
    /// Flagger first asks when the revision's pods are ready. One that replaces another in the
    /// middle of a release begins then. Any other began when the canary was `last_down`.
    pub(super) fn began(
        &self,
        revision: Revision,
        now: Timestamp,
        last_down: Option<Timestamp>,
    ) -> Option<Timestamp> {
        let releases = &mut *self.0.lock();
        let running = releases.remove(&revision.canary).filter(|it| now.since(it.asked) <= SILENCE);
        let began = match running {
            Some(release) if release.checksum == revision.checksum => release.began,
            Some(_) => Some(now),
            None => last_down,
        };
        if releases.len() >= MAX_CANARIES
            && let Some((&oldest, _)) = releases.iter().min_by_key(|(_, release)| release.asked)
        {
            releases.remove(&oldest);
        }
        releases
            .insert(revision.canary, Release { checksum: revision.checksum, began, asked: now });
        began
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_begins_after_the_last_outage_or_when_it_replaces_another() {
        let (revisions, minute) = (Revisions::default(), |n: i64| Timestamp::from_seconds(n * 60));
        let ask = |checksum, now, down| {
            revisions.began(Revision::new("shop", "web", checksum), minute(now), Some(minute(down)))
        };
        assert_eq!(ask("a", 10, 9), Some(minute(9)));
        assert_eq!(ask("a", 12, 11), Some(minute(9)), "its own outage counts");
        assert_eq!(ask("b", 13, 11), Some(minute(13)));
        assert_eq!(ask("b", 60, 59), Some(minute(59)), "the same revision is released again");
    }

    #[test]
    fn the_number_of_canaries_is_bounded() {
        let revisions = Revisions::default();
        for number in 0..=MAX_CANARIES {
            let revision = Revision::new("", &number.to_string(), "");
            revisions.began(revision, Timestamp::from_seconds(0), None);
        }
        assert_eq!(revisions.0.lock().len(), MAX_CANARIES);
    }
}
