//! Since when each service of the status page has read as it does, and its outages.
//!
//! These follow what the page has shown. The daemon's own incidents also have failures that the page's
//! threshold hides, so they only say which outages belong together.
//!
//! - A failure within five minutes of an outage's end continues it. A service that is unknown for
//!   five minutes, as after its removal, ends its outage.
//! - History begins when a service is put on the page; one that has been up since shows no time.
//! - A restart keeps it. How long an outage was is taken from the availability, so the time without a
//!   daemon or without a verdict is not part of it.

use std::{
    collections::{BTreeMap, VecDeque},
    mem,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::{Millis, ServiceStates},
    page::timing::RELAPSE,
    service::Condition,
};

/// For how long what has ended is shown.
pub const SHOWN_FOR: Millis = 30 * 86_400_000;

/// Most outages of single services that are kept after their end.
const MAX_ENDED: usize = 10_000;

/// For how long a service may be unknown, as it is after a restart, and then go on as before.
const MAX_UNKNOWN: Millis = 300_000;

/// Outages of one incident that begin or end further apart are entries of their own. Otherwise a service that stays
/// degraded for weeks would keep the others from being listed as past.
const MAX_APART: Millis = 15 * 60_000;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutageHistory {
    services: BTreeMap<ArcStr, Record>,
    /// In the order in which they were closed.
    ended: VecDeque<Outage>,
}

/// The last known condition of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    condition: Condition,
    /// `None` if it has been up for as long as the page knows.
    since: Option<Millis>,
    /// Without the time from `since` on.
    outage: Option<Outage>,
    #[serde(skip)]
    unknown_since: Option<Millis>,
}

/// A time in which a service was down or degraded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    pub service: ArcStr,
    pub began: Millis,
    pub ended: Option<Millis>,
    /// When the service last changed its condition, and to which if the outage goes on.
    pub changed: Millis,
    pub condition: Condition,
    /// How long it was down, and how long degraded.
    pub down: Millis,
    pub degraded: Millis,
    /// While it goes on: for how many seconds the service had been observed at `changed`. Release 0.2.0
    /// did not store that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    observed: Option<u32>,
    /// The id of the last incident that it was part of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    incident: Option<ArcStr>,
}

impl Outage {
    /// Counts the time since the last change.
    fn advance(&mut self, now: Millis, observed: u32) {
        let seen =
            self.observed.take().map(|then| Millis::from(observed.saturating_sub(then)) * 1000);
        // A clock that has been set back says nothing.
        let passed = Some(now.saturating_sub(self.changed)).filter(|it| *it >= 0);
        let time = passed.into_iter().chain(seen).min().unwrap_or(0);
        let is_down = self.condition == Condition::Down;
        let total = if is_down { &mut self.down } else { &mut self.degraded };
        *total = total.saturating_add(time.max(1));
        self.changed = now.max(self.changed);
    }
}

impl OutageHistory {
    /// Takes these as the conditions from now on, and those of all other services as unknown. `observed`
    /// says for how many seconds a service has ever had a verdict.
    pub(super) fn observe(
        &mut self,
        now: Millis,
        conditions: impl Iterator<Item = (ArcStr, Condition)>,
        observed: impl Fn(&str) -> u32,
    ) {
        let mut before = mem::take(&mut self.services);
        for outage in before.values_mut().filter_map(|record| record.outage.as_mut()) {
            // A crash sets the availability back by up to a minute.
            outage.observed = outage.observed.min(Some(observed(&outage.service)));
        }
        for (service, condition) in conditions.filter(|(_, it)| *it != Condition::Unknown) {
            let record = match before.remove(&service) {
                Some(last) if last.condition == condition => Record { unknown_since: None, ..last },
                last => self.enter(now, &service, last, (condition, observed(&service))),
            };
            self.services.insert(service, record);
        }
        for (service, mut record) in before {
            let unknown_since = *record.unknown_since.get_or_insert(now);
            if now - unknown_since < MAX_UNKNOWN {
                self.services.insert(service, record);
            } else {
                self.close(unknown_since, record.outage, observed(&service));
            }
        }
        self.ended.retain(|outage| now.saturating_sub(outage.changed) < SHOWN_FOR);
    }

    /// Notes which incident each outage that goes on is part of. That changes when incidents merge or part.
    pub(super) fn note_incidents(&mut self, services: &ServiceStates) {
        for outage in self.services.values_mut().filter_map(|record| record.outage.as_mut()) {
            if let Some(failure) = services.failure(&outage.service)
                && outage.incident.as_deref() != Some(&failure.outline.incident)
            {
                outage.incident = Some(failure.outline.incident.as_str().into());
            }
        }
    }

    fn enter(
        &mut self,
        now: Millis,
        service: &ArcStr,
        last: Option<Record>,
        (condition, observed): (Condition, u32),
    ) -> Record {
        let since = (last.is_some() || condition != Condition::Up).then_some(now);
        // One that goes on is taken up again below.
        self.close(now, last.and_then(|last| last.outage), observed);
        let outage = matches!(condition, Condition::Down | Condition::Degraded).then(|| {
            let recent = self.ended.iter().rposition(|outage| {
                now.saturating_sub(outage.changed) < RELAPSE && outage.service == *service
            });
            let earlier = recent.and_then(|at| self.ended.remove(at));
            let (began, down, degraded, incident) = earlier
                .map_or((now, 0, 0, None), |it| (it.began, it.down, it.degraded, it.incident));
            let (service, observed) = (service.clone(), Some(observed));
            Outage {
                service,
                began,
                ended: None,
                changed: now,
                condition,
                down,
                degraded,
                observed,
                incident,
            }
        });
        Record { condition, since, outage, unknown_since: None }
    }

    fn close(&mut self, at: Millis, outage: Option<Outage>, observed: u32) {
        let Some(mut outage) = outage else { return };
        outage.advance(at, observed);
        outage.ended = Some(outage.changed);
        self.ended.push_back(outage);
        if self.ended.len() > MAX_ENDED {
            self.ended.pop_front();
        }
    }

    /// Since when a service has had its present condition, if that is known.
    pub fn since(&self, service: &str) -> Option<Millis> {
        self.services.get(service).filter(|record| record.unknown_since.is_none())?.since
    }

    /// The outage of a service that goes on.
    pub fn outage(&self, service: &str) -> Option<&Outage> {
        self.services.get(service)?.outage.as_ref()
    }

    /// The outages of the services that are `shown`, in groups that are one outage for the public. Each group
    /// begins with its earliest.
    pub fn entries(&self, now: Millis, shown: impl Fn(&str) -> bool) -> Vec<Vec<&Outage>> {
        let open = self.services.values().filter_map(|record| record.outage.as_ref());
        let mut all: Vec<_> = open.chain(&self.ended).filter(|it| shown(&it.service)).collect();
        all.sort_unstable_by_key(|it| (&it.incident, it.began, &it.service));
        let is_one = |a: &&Outage, b: &&Outage| {
            a.incident.is_some() && a.incident == b.incident && b.began - a.began <= MAX_APART
        };
        let (end, mut entries) = (|it: &Outage| it.ended.unwrap_or(now), Vec::new());
        for together in all.chunk_by_mut(is_one) {
            together.sort_unstable_by_key(|it| end(it));
            for entry in together.chunk_by_mut(|a, b| end(b) - end(a) <= MAX_APART) {
                entry.sort_unstable_by_key(|it| (it.began, &it.service));
                entries.push(entry.to_vec());
            }
        }
        entries
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Condition::{Degraded, Down, Maintenance, Unknown, Up},
        *,
    };
    use rollcall_judge::incident::{Outline, ServiceFailure, ServiceState};

    /// The conditions of `web`, each from a minute on.
    fn play(steps: &[(i64, Condition)]) -> OutageHistory {
        let mut history = OutageHistory::default();
        for (minute, condition) in steps {
            let observed = |_: &str| u32::try_from(minute * 60).unwrap();
            history.observe(minute * 60_000, [("web".into(), *condition)].into_iter(), observed);
        }
        history
    }

    /// Begin, end, time down and time degraded, in minutes.
    fn ended(history: &OutageHistory) -> Vec<[i64; 4]> {
        let minutes = |it: &Outage| [it.began, it.ended.unwrap(), it.down, it.degraded];
        history
            .ended
            .iter()
            .rev()
            .map(|outage| minutes(outage).map(|millis| millis / 60_000))
            .collect()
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
    fn an_outage_keeps_its_length_when_the_clock_is_set_back() {
        let mut history = OutageHistory::default();
        for (now, condition, observed) in [(7_200_000, Down, 0), (60_000, Up, 60)] {
            history.observe(now, [("web".into(), condition)].into_iter(), |_| observed);
        }
        assert_eq!(history.ended[0].down, 60_000);
    }

    #[test]
    fn only_a_long_time_without_a_verdict_ends_an_outage() {
        let steps = [(0, Down), (10, Unknown), (14, Unknown)];
        assert_eq!(play(&steps).since("web"), None);
        let back = play(&[&steps[..], &[(14, Down)]].concat());
        assert_eq!((back.since("web"), back.ended.len()), (Some(0), 0));
        let gone = play(&[&steps[..], &[(15, Unknown)]].concat());
        assert_eq!((ended(&gone), gone.services.len()), (vec![[0, 10, 10, 0]], 0));
    }

    #[test]
    fn an_outage_lasts_as_long_as_it_was_observed_also_after_a_crash() {
        // Each step has the minute, and the minutes for which the service has been observed.
        for (steps, down) in [
            ([(10, 10, Down), (70, 12, Down), (71, 13, Up)], 3),
            ([(10, 10, Down), (70, 9, Down), (71, 10, Up)], 1),
        ] {
            let mut history = OutageHistory::default();
            for (minute, seen, condition) in steps {
                let web = [("web".into(), condition)].into_iter();
                history.observe(minute * 60_000, web, |_| seen * 60);
            }
            assert_eq!(ended(&history), [[10, 71, down, 0]]);
        }
    }

    #[test]
    fn outages_are_kept_for_thirty_days_and_up_to_a_number() {
        let month = 30 * 24 * 60;
        assert_eq!(play(&[(0, Down), (1, Up), (month, Up)]).ended.len(), 1);
        assert_eq!(play(&[(0, Down), (1, Up), (month + 1, Up)]).ended.len(), 0);
        let mut history = play(&[(0, Down), (1, Up)]);
        for (minute, condition) in [(10, Down), (11, Up)] {
            let many = (0..MAX_ENDED).map(|n| (n.to_string().into(), condition));
            history.observe(minute * 60_000, many, |_| 0);
        }
        assert_eq!(history.ended.len(), MAX_ENDED);
        assert!(history.ended.iter().all(|it| it.service != "web"));
    }

    #[test]
    fn the_outages_of_one_incident_are_one_entry_unless_they_begin_or_end_far_apart() {
        let mut history = OutageHistory::default();
        for (minute, down) in
            [(0, "a1 b1 c2 d e h1"), (15, "a1 f1 h1"), (20, "h1"), (31, "g1 h1"), (32, "h1")]
        {
            let state = |it: &str| {
                let incident = it.get(1..).filter(|id| !id.is_empty())?.to_owned();
                let outline = Outline { incident, ..Outline::default() };
                let failure = Some(ServiceFailure { outline, ..ServiceFailure::default() });
                Some((it[..1].into(), ServiceState { failure, ..ServiceState::default() }))
            };
            let condition = |name| if down.contains(name) { Down } else { Up };
            let all = ('a'..='h').map(|name| (name.to_string().into(), condition(name)));
            history.observe(minute * 60_000, all, |_| 0);
            history.note_incidents(&down.split(' ').filter_map(state).collect());
        }
        let names = |entry: &Vec<&Outage>| entry.iter().map(|it| &*it.service).collect::<String>();
        let at = |minute: i64| -> Vec<_> {
            history.entries(minute * 60_000, |name| name != "b").iter().map(names).collect()
        };
        assert_eq!(at(35), ["d", "e", "ahf", "g", "c"]);
        assert_eq!(at(36), ["d", "e", "af", "h", "g", "c"]);
    }
}
