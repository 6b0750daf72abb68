//! For how long this daemon has seen others as failed.
//!
//! The time in a failed node's row was read from another daemon's wall clock, and either clock may be
//! wrong. So each daemon adds up its own monotonic time, and keeps the sums across restarts.

use std::{collections::BTreeMap, time::Duration};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use rollcall_store::{Store, WriteError, row::Note};

/// The note with the sums.
const NOTE: &str = "cluster/absences";

/// The most that a restart takes from a sum.
const SAVE_EVERY: Duration = Duration::from_secs(60);

/// The failed daemons, by name.
#[derive(Debug, Default)]
pub(super) struct Absences {
    by_name: BTreeMap<ArcStr, Absence>,
    /// `None` while it is not known who has failed.
    last_look: Option<Instant>,
    /// The time that has been added since the last save.
    unsaved: Duration,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Absence {
    /// The time in the node's row. It only tells one failure from the next.
    mark: i64,
    seen_for: Duration,
}

impl Absences {
    pub(super) fn load(local: &Store) -> Self {
        let saved = local.read().note(NOTE).and_then(|note| serde_json::from_str(&note.text).ok());
        Self { by_name: saved.unwrap_or_default(), ..Self::default() }
    }

    /// Takes note of all daemons that are marked as failed, each with the time in its row.
    pub(super) fn look(&mut self, now: Instant, failed: impl Iterator<Item = (ArcStr, i64)>) {
        let passed = self.last_look.replace(now).map_or(Duration::ZERO, |last| now - last);
        let before = std::mem::take(&mut self.by_name);
        for (name, mark) in failed {
            let known = before.get(&name).filter(|known| known.mark == mark);
            let seen_for = known.map_or(Duration::ZERO, |it| it.seen_for.saturating_add(passed));
            self.by_name.insert(name, Absence { mark, seen_for });
        }
        if !self.by_name.is_empty() {
            self.unsaved += passed;
        }
    }

    /// Leaves out the time until the next look.
    pub(super) const fn pause(&mut self) {
        self.last_look = None;
    }

    /// For how long the failure with this time in its row has been seen.
    pub(super) fn seen_for(&self, name: &str, mark: i64) -> Duration {
        let absence = self.by_name.get(name).filter(|absence| absence.mark == mark);
        absence.map_or(Duration::ZERO, |absence| absence.seen_for)
    }

    pub(super) async fn save_if_due(&mut self, local: &Store) {
        if self.unsaved < SAVE_EVERY {
            return;
        }
        self.unsaved = Duration::ZERO;
        let text = serde_json::to_string(&self.by_name).expect("numbers by name are JSON");
        let note = Note { name: NOTE.into(), text: text.into(), ..Note::default() };
        // The next save makes up for a failure.
        drop(local.write(|tx| Ok::<_, WriteError>(tx.put(note))).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_time_for_which_one_failure_was_seen_counts_also_after_a_restart() {
        let (local, start) = (Store::in_memory(), Instant::now());
        let look = |absences: &mut Absences, minute: u64, mark| {
            absences
                .look(start + Duration::from_secs(minute * 60), [("a".into(), mark)].into_iter());
            absences.seen_for("a", mark).as_secs() / 60
        };
        let mut absences = Absences::load(&local);
        assert_eq!([10, 12].map(|minute| look(&mut absences, minute, 7)), [0, 2]);
        absences.pause();
        assert_eq!([50, 51].map(|minute| look(&mut absences, minute, 7)), [2, 3]);
        absences.save_if_due(&local).await;

        let mut absences = Absences::load(&local);
        assert_eq!([90, 91].map(|minute| look(&mut absences, minute, 7)), [3, 4]);
        assert_eq!(absences.seen_for("a", 8), Duration::ZERO);
        assert_eq!([92, 93].map(|minute| look(&mut absences, minute, 8)), [0, 1]);
    }
}
