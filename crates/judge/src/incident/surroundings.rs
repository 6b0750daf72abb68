//! What else passes or fails at the places that could explain a failure.
//!
//! A failure makes each place that can explain it a *suspect*. A probe that passes there afterwards clears the place,
//! and if none does, the place is *lost*. To find that out soon, some other instances there, its *neighbours*, are
//! probed at once. `common_cause` joins the services that have failed at a lost place.
//!
//! For each sample, the calls come in this order: `fail`; then `pass`, `offer` and `add_report`; and last `judge`.

use std::{cmp::Reverse, collections::HashMap};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::place::{Place, Symptom};
use crate::page::timing::{EXCHANGE, PROBE, SCHEDULED_PROBE, TOGETHER, has_passed};

/// Most instances at the place of a failure that are probed at a time, to see whether they fail too.
const MAX_NEIGHBOURS: usize = 16;

/// Once so many services have failed at a place, and no probe has passed there, the rest are not waited for.
const QUORUM: usize = 8;

/// The suspected places of one sample.
#[derive(Debug, Default)]
pub struct Surroundings {
    suspects: HashMap<Place, Suspect>,
    /// When an instance at a place has last failed in a way that shows the place to work.
    answered: HashMap<Place, Millis>,
    /// When the daemon began to probe. Failures may be older, and their neighbours then still need their time.
    pub started: Millis,
}

/// A place that could explain a failure.
#[derive(Debug, Default)]
struct Suspect {
    /// When each service began to fail there.
    failures: Vec<Millis>,
    /// The latest of the `failures`.
    latest: Millis,
    /// The latest but one of the `failures`; zero if there is only one.
    previous: Millis,
    others: Others,
    /// The instances to probe, in the order of their ranks.
    neighbours: Vec<RankedNeighbour>,
    /// The latest failure there that every other daemon has taken in; `None` if there are no other daemons.
    acknowledged: Option<Millis>,
    /// The result of [`Surroundings::judge`].
    is_lost: bool,
}

/// An instance to probe at a suspected place.
#[derive(Debug)]
struct RankedNeighbour {
    rank: Rank,
    id: ArcStr,
}

/// How well a neighbour is suited for a probe. The lesser of two is probed first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_costly: bool,
    /// At how many suspected places it is. The result of a neighbour at the fewest tells most.
    suspected_places: usize,
}

/// What a daemon tells the others of a place: a new field needs a default.
#[derive(Debug, Serialize, Deserialize)]
pub struct PlaceReport {
    place: Place,
    /// The latest failure there that the daemon knows of.
    latest: Millis,
    /// What the daemon knows of its own instances there.
    others: Others,
}

/// The instances at a place that do not fail.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Others {
    /// The latest success, if any serves.
    last_passed: Option<Millis>,
    /// Whether a probe of one will soon show more.
    is_probed: bool,
}

/// An instance that can be probed at once.
#[derive(Debug)]
pub struct Neighbour {
    pub id: ArcStr,
    /// Whether its checks are rare or allow no extra probes, so that it takes more than one failure elsewhere to run
    /// them.
    pub is_costly: bool,
    /// When its last probe began, if that has said nothing.
    pub last_inconclusive: Option<Millis>,
}

impl Surroundings {
    pub fn is_empty(&self) -> bool {
        self.suspects.is_empty()
    }

    /// Adds the first failing instance of a service, which is at these `places`.
    pub(super) fn fail(
        &mut self,
        places: &[Place],
        symptom: Symptom,
        since: Millis,
        last_failed: Millis,
    ) {
        for place in places {
            if place.threshold(symptom).is_some() {
                self.suspects.entry(place.clone()).or_default().add_failure(since);
            } else if symptom.is_response() {
                let answered = self.answered.entry(place.clone()).or_default();
                *answered = last_failed.max(*answered);
            }
        }
    }

    /// Adds an instance that serves, and has last `passed` a probe then.
    pub fn pass(&mut self, places: &[Place], passed: Millis) {
        for place in places {
            self.add_others(place, Others { last_passed: Some(passed), is_probed: false });
        }
    }

    /// Adds an instance that can be probed to test its places. One that `is_in_doubt` is new or has just failed, so its
    /// result is awaited without a further probe.
    pub fn offer(&mut self, neighbour: &Neighbour, places: &[Place], is_in_doubt: bool) {
        let suspected = places.iter().filter(|place| self.suspects.contains_key(place));
        let rank = Rank { is_costly: neighbour.is_costly, suspected_places: suspected.count() };
        for place in places {
            let Some(suspect) = self.suspects.get_mut(place) else { continue };
            // Every failure makes "everywhere" a suspect, so a single one is not worth a costly probe.
            if neighbour.is_costly && place.is_everywhere() && suspect.has_lone_failure() {
                continue;
            }
            // Its probe since the failure has said nothing, so there is nothing to wait for.
            if neighbour.last_inconclusive >= Some(suspect.latest) {
                continue;
            }
            suspect.others.is_probed = true;
            if !is_in_doubt {
                suspect.add_neighbour(&neighbour.id, rank);
            }
        }
    }

    /// What other daemons need to know of the places with a failure after `horizon`, those with most failures first.
    pub fn report(&self, horizon: Millis) -> impl Iterator<Item = PlaceReport> {
        let mut recent: Vec<_> =
            self.suspects.iter().filter(|(_, suspect)| suspect.latest > horizon).collect();
        recent.sort_by_cached_key(|(place, suspect)| {
            (Reverse((suspect.failures.len(), suspect.latest)), *place)
        });
        recent.into_iter().map(|(place, suspect)| {
            // Any success since the failure clears the place, so further ones need not change the report.
            let last_passed = suspect.others.last_passed.min(Some(suspect.latest));
            let others = Others { last_passed, ..suspect.others };
            PlaceReport { place: place.clone(), latest: suspect.latest, others }
        })
    }

    /// Adds the [report](Self::report) of another daemon.
    pub fn add_report(&mut self, report: &[PlaceReport]) {
        let known_to_peer: HashMap<_, _> =
            report.iter().map(|entry| (&entry.place, entry.latest)).collect();
        for (place, Suspect { acknowledged, .. }) in &mut self.suspects {
            // A daemon that does not report a place has taken in none of its failures.
            let latest = known_to_peer.get(place).copied().unwrap_or(Millis::MIN);
            *acknowledged = Some(acknowledged.map_or(latest, |so_far| so_far.min(latest)));
        }
        for PlaceReport { place, others, .. } in report {
            self.add_others(place, *others);
        }
    }

    /// Decides which places are lost.
    pub(super) fn judge(&mut self, now: Millis) {
        for (place, suspect) in &mut self.suspects {
            suspect.is_lost = if place.is_cached() {
                // What still passes at such a place does not clear it, so a second service is all it takes.
                suspect.failures.len() > 1
            } else {
                let has_answered = self.answered.get(place).is_some_and(|at| *at >= suspect.latest);
                let awaits_peers =
                    suspect.failures.iter().all(|since| suspect.awaits_peers(*since, now));
                !has_answered && !awaits_peers && suspect.is_silent(self.started, now)
            };
        }
    }

    pub(super) fn is_lost(&self, place: &Place) -> bool {
        self.suspects.get(place).is_some_and(|suspect| suspect.is_lost)
    }

    /// Whether instances serve at a place, but none has passed a probe `since` then.
    pub(super) fn is_unprobed(&self, place: &Place, since: Millis) -> bool {
        self.uncleared(place, since).is_some_and(|suspect| suspect.others.last_passed.is_some())
    }

    /// The instances at a place that still need a probe for a failure that began at `since`. It is `None` unless probes
    /// or other daemons are about to show more of the place, and may be empty if they are.
    pub(super) fn awaited(
        &self,
        place: &Place,
        since: Millis,
        now: Millis,
    ) -> Option<impl Iterator<Item = &ArcStr> + use<'_>> {
        let suspect = self.uncleared(place, since)?;
        if !suspect.others.is_probed && !suspect.awaits_peers(since, now) {
            return None;
        }
        // Costly neighbours get no probe until the others have failed, and so are offered no more.
        let mut by_cost =
            suspect.neighbours.chunk_by(|one, next| one.rank.is_costly == next.rank.is_costly);
        let cheapest = by_cost.next().unwrap_or_default();
        Some(cheapest.iter().map(|neighbour| &neighbour.id))
    }

    /// A suspected place, unless a probe has passed there `since` then.
    fn uncleared(&self, place: &Place, since: Millis) -> Option<&Suspect> {
        self.suspects.get(place).filter(|suspect| suspect.others.last_passed < Some(since))
    }

    /// Adds what is known of `further` instances at a place, if that is a suspect.
    fn add_others(&mut self, place: &Place, further: Others) {
        if let Some(Suspect { others, .. }) = self.suspects.get_mut(place) {
            others.last_passed = others.last_passed.max(further.last_passed);
            others.is_probed |= further.is_probed;
        }
    }
}

impl Suspect {
    fn add_failure(&mut self, since: Millis) {
        self.failures.push(since);
        self.previous = self.previous.max(self.latest.min(since));
        self.latest = self.latest.max(since);
    }

    /// Keeps a neighbour if it is among the [`MAX_NEIGHBOURS`] best.
    fn add_neighbour(&mut self, id: &ArcStr, rank: Rank) {
        let index = self.neighbours.partition_point(|known| known.rank <= rank);
        if index < MAX_NEIGHBOURS {
            self.neighbours.insert(index, RankedNeighbour { rank, id: id.clone() });
            self.neighbours.truncate(MAX_NEIGHBOURS);
        }
    }

    /// Whether no other failure has begun shortly before the latest.
    const fn has_lone_failure(&self) -> bool {
        self.previous + TOGETHER < self.latest
    }

    /// Whether another daemon has yet to take in a failure that began at `since`, and still has time to.
    fn awaits_peers(&self, since: Millis, now: Millis) -> bool {
        self.acknowledged.is_some_and(|acknowledged| acknowledged < since)
            && !has_passed(since, EXCHANGE, now)
    }

    /// Whether nothing passes there, as far as that is worth waiting for. The daemon has `started` to probe then.
    fn is_silent(&self, started: Millis, now: Millis) -> bool {
        let Others { last_passed, is_probed } = self.others;
        // Neighbours are only probed for recent failures, so their silence says nothing about older ones.
        let unrefuted = self
            .failures
            .iter()
            .filter(|since| Some(**since) > last_passed && !has_passed(**since, TOGETHER, now));
        let waiting_since = unrefuted.map(|since| started.max(*since));
        let unrefuted_for =
            |wait| waiting_since.clone().filter(|since| has_passed(*since, wait, now)).count();

        // The time is that of two probes, since a neighbour that has just been probed has a pause before its next.
        if is_probed && unrefuted_for(2 * PROBE) >= QUORUM {
            return true;
        }
        if last_passed.is_some() {
            return false;
        }
        // Nothing serves there, but an instance without a first result may yet pass.
        !is_probed || unrefuted_for(SCHEDULED_PROBE) > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Millis = 1_800_000_000_000;
    const PLACES: [Place; 1] = [Place::Everywhere { is_local: false }];

    fn failing(ages: &[Millis]) -> Surroundings {
        let mut all = Surroundings::default();
        for age in ages {
            all.fail(&PLACES, Symptom::Refusal, NOW - age, NOW);
        }
        all
    }

    /// Returns the instances that are then to be probed.
    fn offer(
        all: &mut Surroundings,
        id: &str,
        last_inconclusive: Option<Millis>,
    ) -> Option<String> {
        let neighbour = Neighbour { id: id.into(), is_costly: id == "daily", last_inconclusive };
        all.offer(&neighbour, &PLACES, false);
        Some(all.awaited(&PLACES[0], NOW, NOW)?.map(ArcStr::as_str).collect())
    }

    #[test]
    fn a_costly_neighbour_is_probed_last_and_only_for_two_recent_failures() {
        assert_eq!(offer(&mut failing(&[0, 3_600_000]), "daily", None), None);
        let all = &mut failing(&[0, 3_600_000, 5000]);
        assert_eq!(offer(all, "daily", None).unwrap(), "daily");
        assert_eq!(offer(all, "web", None).unwrap(), "web");
    }

    #[test]
    fn a_neighbour_is_not_awaited_once_its_probe_has_said_nothing() {
        assert_eq!(offer(&mut failing(&[0]), "web", Some(NOW - 1)).unwrap(), "web");
        assert_eq!(offer(&mut failing(&[0]), "web", Some(NOW)), None);
    }

    #[test]
    fn a_neighbour_without_a_result_counts_against_its_place_only_once_it_has_had_its_time() {
        for (age, uptime, is_lost) in
            [(14, 999, false), (15, 999, true), (30, 14, false), (60, 999, false)]
        {
            let mut all =
                Surroundings { started: NOW - uptime * 1000, ..failing(&[age * 1000; 3]) };
            offer(&mut all, "web", None);
            all.judge(NOW);
            assert_eq!(all.is_lost(&PLACES[0]), is_lost, "{age} {uptime}");
        }
    }
}
