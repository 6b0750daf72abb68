//! What else passes or fails at the places that could explain a failure.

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
    /// The last of these, and the one before.
    latest: Millis,
    previous: Millis,
    others: Others,
    /// The instances to probe, each with whether it is costly, and at how many suspected places it is. Those at the
    /// fewest tell most.
    neighbours: Vec<((bool, usize), ArcStr)>,
    /// The latest of the failures that all other daemons have taken in, if there are any.
    acknowledged: Option<Millis>,
    is_lost: bool,
}

/// What a daemon tells the others of a place: a new field needs a default.
#[derive(Debug, Serialize, Deserialize)]
pub struct PlaceReport {
    place: Place,
    /// The latest failure there that it knows of.
    latest: Millis,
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
    /// Whether its checks are rare or allow no extra probes, so that it takes more than one failure elsewhere to run them.
    pub is_costly: bool,
    /// When its last probe began, if that has said nothing.
    pub last_inconclusive: Option<Millis>,
}

impl Surroundings {
    pub fn is_empty(&self) -> bool {
        self.suspects.is_empty()
    }

    /// Adds the first failing instance of a service.
    pub(super) fn fail(&mut self, places: &[Place], symptom: Symptom, since: Millis, last: Millis) {
        for place in places {
            if place.threshold(symptom).is_some() {
                self.suspects.entry(place.clone()).or_default().fail(since);
            } else if symptom.is_response() {
                let known = self.answered.entry(place.clone()).or_default();
                *known = last.max(*known);
            }
        }
    }

    /// Adds an instance that serves. Call this and what follows after all failures have been added.
    pub fn pass(&mut self, places: &[Place], passed: Millis) {
        for place in places {
            self.add(place, Others { last_passed: Some(passed), is_probed: false });
        }
    }

    fn add(&mut self, place: &Place, further: Others) {
        if let Some(Suspect { others, .. }) = self.suspects.get_mut(place) {
            others.last_passed = others.last_passed.max(further.last_passed);
            others.is_probed |= further.is_probed;
        }
    }

    /// One that `is_in_doubt` is new or has just failed, and needs no further probe.
    pub fn offer(&mut self, neighbour: &Neighbour, places: &[Place], is_in_doubt: bool) {
        let count = places.iter().filter(|it| self.suspects.contains_key(it)).count();
        let rank = (neighbour.is_costly, count);
        for place in places {
            let Some(suspect) = self.suspects.get_mut(place) else { continue };
            let is_lone = suspect.previous + TOGETHER < suspect.latest;
            if (neighbour.is_costly && place.is_everywhere() && is_lone)
                || neighbour.last_inconclusive >= Some(suspect.latest)
            {
                continue;
            }
            suspect.others.is_probed = true;
            let at = suspect.neighbours.partition_point(|it| it.0 <= rank);
            if !is_in_doubt && at < MAX_NEIGHBOURS {
                suspect.neighbours.insert(at, (rank, neighbour.id.clone()));
                suspect.neighbours.truncate(MAX_NEIGHBOURS);
            }
        }
    }

    /// What other daemons need to know of the places with a failure after `horizon`, those with most failures first.
    /// Further successes do not change it.
    pub fn report(&self, horizon: Millis) -> impl Iterator<Item = PlaceReport> {
        let mut all: Vec<_> = self.suspects.iter().filter(|(_, it)| it.latest > horizon).collect();
        all.sort_by_cached_key(|(place, it)| (Reverse((it.failures.len(), it.latest)), *place));
        all.into_iter().map(|(place, it)| {
            let (place, latest) = (place.clone(), it.latest);
            let last_passed = it.others.last_passed.min(Some(latest));
            PlaceReport { place, latest, others: Others { last_passed, ..it.others } }
        })
    }

    /// Adds the [report](Self::report) of another daemon.
    pub fn add_report(&mut self, report: &[PlaceReport]) {
        let known: HashMap<_, _> = report.iter().map(|it| (&it.place, it.latest)).collect();
        for (place, Suspect { acknowledged, .. }) in &mut self.suspects {
            let latest = known.get(place).copied().unwrap_or(Millis::MIN);
            *acknowledged = Some(acknowledged.map_or(latest, |it| it.min(latest)));
        }
        for PlaceReport { place, others, .. } in report {
            self.add(place, *others);
        }
    }

    /// Decides which places are lost. Call it last.
    pub(super) fn judge(&mut self, now: Millis) {
        for (place, suspect) in &mut self.suspects {
            let Others { last_passed, is_probed } = suspect.others;
            // Neighbours are only probed for recent failures, so their silence says nothing about older ones.
            let is_unrefuted =
                |at: &Millis| Some(*at) > last_passed && !has_passed(*at, TOGETHER, now);
            let unrefuted = suspect.failures.iter().copied().filter(is_unrefuted);
            let waiting = unrefuted.map(|at| at.max(self.started));
            let older_than = |age| waiting.clone().filter(|it| has_passed(*it, age, now)).count();
            let has_answered = self.answered.get(place).is_some_and(|at| *at >= suspect.latest);
            suspect.is_lost = match last_passed {
                _ if place.is_cached() => suspect.failures.len() > 1,
                _ if has_answered
                    || suspect.failures.iter().all(|it| suspect.awaits_peers(*it, now)) =>
                {
                    false
                }
                // A neighbour that has just been probed has a pause before its next probe.
                _ if is_probed && older_than(2 * PROBE) >= QUORUM => true,
                // An instance without a first result may yet pass.
                None => !is_probed || older_than(SCHEDULED_PROBE) > 0,
                Some(_) => false,
            };
        }
    }

    pub(super) fn is_lost(&self, place: &Place) -> bool {
        self.suspects.get(place).is_some_and(|it| it.is_lost)
    }

    /// Whether instances serve at a place, but none has passed a probe `since` then.
    pub(super) fn is_unprobed(&self, place: &Place, since: Millis) -> bool {
        self.uncleared(place, since).is_some_and(|it| it.others.last_passed.is_some())
    }

    /// While probes or other daemons are about to show more of a place: the instances that still need a probe. Costly
    /// ones get none until the others have failed.
    pub(super) fn awaited(
        &self,
        place: &Place,
        since: Millis,
        now: Millis,
    ) -> Option<impl Iterator<Item = &ArcStr> + use<'_>> {
        let suspect = self
            .uncleared(place, since)
            .filter(|it| it.others.is_probed || it.awaits_peers(since, now))?;
        let mut by_cost = suspect.neighbours.chunk_by(|one, next| one.0.0 == next.0.0);
        Some(by_cost.next().into_iter().flatten().map(|(_, id)| id))
    }

    fn uncleared(&self, place: &Place, since: Millis) -> Option<&Suspect> {
        self.suspects.get(place).filter(|it| it.others.last_passed < Some(since))
    }
}

impl Suspect {
    fn awaits_peers(&self, since: Millis, now: Millis) -> bool {
        self.acknowledged.is_some_and(|it| it < since) && !has_passed(since, EXCHANGE, now)
    }

    fn fail(&mut self, since: Millis) {
        self.failures.push(since);
        (self.previous, self.latest) =
            (self.previous.max(self.latest.min(since)), self.latest.max(since));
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
