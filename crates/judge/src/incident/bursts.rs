//! Merges incidents that share no cause, where a message for each would flood people. Pages and warnings are counted
//! apart. An incident that has been merged into another is left empty.

use std::{cmp::Reverse, mem};

use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::{record::Incident, sample::Sample};
use crate::page::timing::{BURST_TIME, PROBE, SCHEDULED_PROBE, has_passed};

/// Most pages that ring within [`BURST_TIME`]. The last takes all further outages.
const MAX_RINGS: usize = 3;

/// Most warnings that go on and have opened within that time, and most pages at one moment that are told apart.
pub(super) const MAX_BURST: usize = 5;

/// How a sample has made an incident ring.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ring {
    First,
    /// For another of its services, whose alert cannot join the first.
    Further,
}

/// The recent pages. It is stored: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Rings {
    times: Vec<Millis>,
    /// An id of the incident that takes further outages, and when it rang.
    catch_all: Option<(String, Millis)>,
}

impl Rings {
    pub(super) const fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// Takes the incidents that are about to ring, by their indices. Returns those whose new pages are to ring as one.
    /// The first of them takes all further outages.
    pub(super) fn limit(
        &mut self,
        all: &mut [Incident],
        mut due: Vec<(usize, Ring)>,
        now: Millis,
    ) -> Vec<usize> {
        if due.is_empty() {
            return Vec::new();
        }
        // A pager may have rung a little after its page opened.
        let is_recent = |at: Millis| !has_passed(at, BURST_TIME + 2 * PROBE, now);
        self.times.retain(|at| is_recent(*at));
        let known = self.catch_all.as_ref().filter(|(_, at)| is_recent(*at));
        let find = |id: &str| all.iter().position(|it| it.is_known_as(id) && it.is_firing());
        let mut together: Vec<_> = known.and_then(|(id, _)| find(id)).into_iter().collect();
        let is_overflow =
            |it: &Incident| it.is_widespread && it.opened == now && !it.is_explained();
        let is_flood = due.len() > MAX_BURST || due.iter().any(|it| is_overflow(&all[it.0]));
        due.sort_by_key(|(index, _)| (Reverse(all[*index].services.len()), all[*index].began));
        for (index, ring) in due {
            let is_full = is_flood || self.times.len() >= MAX_RINGS;
            match together.first().copied().filter(|into| is_full && *into != index) {
                Some(into) if ring == Ring::First => merge(all, index, into),
                Some(_) => together.push(index),
                None => {
                    self.times.push(now);
                    if is_flood || self.times.len() >= MAX_RINGS {
                        together = vec![index];
                        self.catch_all = Some((all[index].id.clone(), now));
                    }
                }
            }
        }
        if let Some(&into) = together.first().filter(|_| is_flood) {
            for index in (0..all.len()).filter(|it| *it != into) {
                if all[index].is_firing() && all[index].was_only_seen_first(now) {
                    merge(all, index, into);
                }
            }
        }
        together
    }
}

/// Keeps the first few of the recent incidents that do not page, and makes the others one.
pub(super) fn limit_warnings(all: &mut [Incident], sample: &Sample, now: Millis) {
    let counts = |it: &Incident| now < it.opened + BURST_TIME && it.is_warning(sample);
    let recent: Vec<_> = (0..all.len()).filter(|it| counts(&all[*it])).collect();
    let mut burst = recent.iter().copied().find(|it| all[*it].takes_warnings);
    if burst.is_none() && recent.len() <= MAX_BURST {
        return;
    }
    for (nth, index) in recent.into_iter().enumerate() {
        if nth >= MAX_BURST || all[index].opened == now || all[index].was_only_seen_first(now) {
            let into = *burst.get_or_insert(index);
            all[into].takes_warnings = true;
            if into != index {
                merge(all, index, into);
            }
        }
    }
}

fn merge(all: &mut [Incident], from: usize, into: usize) {
    let (other, into) = (mem::take(&mut all[from]), &mut all[into]);
    (into.is_widespread, into.place) = (true, None);
    let is_told = other.services.values().any(|it| it.firing.is_some());
    into.absorb(other, is_told);
}

impl Incident {
    fn is_explained(&self) -> bool {
        self.place.is_some() || self.lost_nodes().len() > 1
    }

    /// Whether it is a single service that has failed just before a burst.
    fn was_only_seen_first(&self, now: Millis) -> bool {
        self.services.len() == 1 && self.last_end().is_none() && now < self.opened + SCHEDULED_PROBE
    }

    /// Whether it goes on, and none of its services pages or is about to.
    fn is_warning(&self, sample: &Sample) -> bool {
        let mut ongoing = self.services.iter().filter(|(_, it)| it.ended.is_none()).peekable();
        ongoing.peek().is_some()
            && !self.is_firing()
            && !ongoing.any(|(name, _)| sample.pages(name))
    }
}
