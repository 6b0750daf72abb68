//! Since when each service of the status page has read as it does, and its outages.
//!
//! These follow what the page has shown. The daemon's own incidents also have failures that the page's
//! threshold hides, and join services for reasons that the public is not told.
//!
//! - A failure within five minutes of an outage's end continues it. A service that is unknown for
//!   five minutes, as after its removal, ends its outage.
//! - History begins when a service is put on the page; one that has been up since shows no time.
//! - A restart keeps it. What changed meanwhile counts from when the daemon sees it.

use std::{
    collections::{BTreeMap, VecDeque},
    mem,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use crate::{judge::incident::Millis, monitor::availability::Condition};

/// For how long what has ended is shown.
pub(in crate::api) const SHOWN_FOR: Millis = 30 * 86_400_000;

/// Most outages that are kept after their end.
const MAX_ENDED: usize = 1000;

/// A failure so soon after an outage continues it.
const RELAPSE: Millis = 300_000;

/// For how long a service may be unknown, as it is after a restart, and then go on as before.
const PATIENCE: Millis = 300_000;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in crate::api) struct History {
    services: BTreeMap<ArcStr, Record>,
    /// In the order in which they were closed.
    ended: VecDeque<Outage>,
}

/// The last known condition of a service.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Record {
    #[serde(with = "StoredCondition")]
    condition: Condition,
    /// `None` if it has been up for as long as the page knows.
    since: Option<Millis>,
    /// Without the time from `since` on.
    outage: Option<Outage>,
    #[serde(skip)]
    unknown_since: Option<Millis>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Condition", rename_all = "lowercase")]
enum StoredCondition {
    Down,
    Degraded,
    Unknown,
    Maintenance,
    Up,
}

/// A time in which a service was down or degraded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::api) struct Outage {
    pub(in crate::api) service: ArcStr,
    pub(in crate::api) began: Millis,
    pub(in crate::api) ended: Option<Millis>,
    /// When the service last changed its condition, and to which if the outage goes on.
    pub(in crate::api) changed: Millis,
    #[serde(with = "StoredCondition")]
    pub(in crate::api) condition: Condition,
    /// How long it was down, and how long degraded.
    pub(in crate::api) down: Millis,
    pub(in crate::api) degraded: Millis,
}

impl Outage {
    /// Counts the time since the last change.
    fn advance(&mut self, now: Millis) {
        let is_down = self.condition == Condition::Down;
        let total = if is_down { &mut self.down } else { &mut self.degraded };
        *total = total.saturating_add(now.saturating_sub(self.changed).max(1));
        self.changed = now.max(self.changed);
    }
}

impl History {
    /// Takes these as the conditions from now on, and those of all other services as unknown. Returns
    /// whether there is something new to save.
    pub(super) fn observe(
        &mut self,
        now: Millis,
        conditions: impl Iterator<Item = (ArcStr, Condition)>,
    ) -> bool {
        let (mut before, mut has_changed) = (mem::take(&mut self.services), false);
        for (service, condition) in conditions.filter(|(_, it)| *it != Condition::Unknown) {
            let record = match before.remove(&service) {
                Some(last) if last.condition == condition => Record { unknown_since: None, ..last },
                last => {
                    has_changed = true;
                    self.enter(now, &service, last, condition)
                }
            };
            self.services.insert(service, record);
        }
        for (service, mut record) in before {
            let unknown_since = *record.unknown_since.get_or_insert(now);
            if now - unknown_since < PATIENCE {
                self.services.insert(service, record);
            } else {
                has_changed = true;
                self.close(unknown_since, record.outage);
            }
        }
        let count = self.ended.len();
        self.ended.retain(|outage| now.saturating_sub(outage.changed) < SHOWN_FOR);
        has_changed || self.ended.len() < count
    }

    fn enter(
        &mut self,
        now: Millis,
        service: &ArcStr,
        last: Option<Record>,
        condition: Condition,
    ) -> Record {
        let since = (last.is_some() || condition != Condition::Up).then_some(now);
        // One that goes on is taken up again below.
        self.close(now, last.and_then(|last| last.outage));
        let outage = matches!(condition, Condition::Down | Condition::Degraded).then(|| {
            let recent = self.ended.iter().rposition(|outage| {
                now.saturating_sub(outage.changed) < RELAPSE && outage.service == *service
            });
            let earlier = recent.and_then(|at| self.ended.remove(at));
            let (began, down, degraded) =
                earlier.map_or((now, 0, 0), |it| (it.began, it.down, it.degraded));
            let service = service.clone();
            Outage { service, began, ended: None, changed: now, condition, down, degraded }
        });
        Record { condition, since, outage, unknown_since: None }
    }

    fn close(&mut self, at: Millis, outage: Option<Outage>) {
        let Some(mut outage) = outage else { return };
        outage.advance(at);
        outage.ended = Some(outage.changed);
        self.ended.push_back(outage);
        if self.ended.len() > MAX_ENDED {
            self.ended.pop_front();
        }
    }

    /// Since when a service has had its present condition, if that is known.
    pub(super) fn since(&self, service: &str) -> Option<Millis> {
        self.services.get(service).filter(|record| record.unknown_since.is_none())?.since
    }

    /// The outage of a service that goes on.
    pub(in crate::api) fn outage(&self, service: &str) -> Option<&Outage> {
        self.services.get(service)?.outage.as_ref()
    }

    pub(in crate::api) fn open(&self) -> impl Iterator<Item = &Outage> {
        self.services.values().filter_map(|record| record.outage.as_ref())
    }

    /// The latest first.
    pub(in crate::api) fn ended(&self) -> impl Iterator<Item = &Outage> {
        self.ended.iter().rev()
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Condition::{Degraded, Down, Maintenance, Unknown, Up},
        *,
    };

    /// The conditions of `web`, each from a minute on.
    fn play(steps: &[(i64, Condition)]) -> History {
        let mut history = History::default();
        for (minute, condition) in steps {
            history.observe(minute * 60_000, [("web".into(), *condition)].into_iter());
        }
        history
    }

    /// Begin, end, time down and time degraded, in minutes.
    fn ended(history: &History) -> Vec<[i64; 4]> {
        let minutes = |it: &Outage| [it.began, it.ended.unwrap(), it.down, it.degraded];
        history.ended().map(|outage| minutes(outage).map(|millis| millis / 60_000)).collect()
    }

    #[test]
    fn an_outage_counts_its_times_apart_and_takes_in_a_relapse() {
        let steps = [(0, Up), (10, Degraded), (12, Down), (15, Up), (19, Down), (20, Up)];
        assert_eq!(play(&steps[..1]).since("web"), None, "it may have been up for years");
        assert_eq!(play(&steps[..3]).outage("web").unwrap().began, 10 * 60_000);
        assert_eq!(ended(&play(&steps)), [[10, 20, 4, 2]]);
        let later = play(&[&steps[..], &[(25, Down), (26, Maintenance)]].concat());
        assert_eq!(ended(&later), [[25, 26, 1, 0], [10, 20, 4, 2]]);
        assert_eq!(later.since("web"), Some(26 * 60_000));
    }

    #[test]
    fn only_a_long_time_without_a_verdict_ends_an_outage() {
        let steps = [(0, Down), (10, Unknown), (14, Unknown)];
        assert_eq!(play(&steps).since("web"), None);
        let back = play(&[&steps[..], &[(14, Down)]].concat());
        assert_eq!((back.since("web"), back.ended().count()), (Some(0), 0));
        let gone = play(&[&steps[..], &[(15, Unknown)]].concat());
        assert_eq!((ended(&gone), gone.services.len()), (vec![[0, 10, 10, 0]], 0));
    }

    #[test]
    fn outages_are_kept_for_thirty_days_and_up_to_a_number() {
        let month = 30 * 24 * 60;
        assert_eq!(play(&[(0, Down), (1, Up), (month, Up)]).ended().count(), 1);
        assert_eq!(play(&[(0, Down), (1, Up), (month + 1, Up)]).ended().count(), 0);
        let many: Vec<_> = (0..1010).flat_map(|n| [(n * 10, Down), (n * 10 + 1, Up)]).collect();
        let kept = ended(&play(&many));
        assert_eq!((kept.len(), kept[0][0]), (MAX_ENDED, 10_090));
    }
}
