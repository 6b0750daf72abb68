//! Merges incidents that share no cause, where a message for each would flood people.
//!
//! Pages and warnings are counted apart:
//!
//! - A pager rings at most [`MAX_RINGS`] times within [`BURST_TIME`]. The incident that rings last is the *catch-all*,
//!   which takes the further outages of that time.
//! - More than [`MAX_BURST`] pages at one moment are a *flood*. They share a catch-all from the start.
//! - More than [`MAX_BURST`] recent warnings share an incident of their own.
//!
//! An incident that has been merged into another is left empty, so that indices stay valid. The caller removes it.

use std::{cmp::Reverse, mem};

use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::{record::Incident, sample::Sample};
use crate::page::timing::{AGREE, BURST_TIME, PROBE, SCHEDULED_PROBE, SETTLE, has_passed};

/// Most pages that ring within [`BURST_TIME`].
const MAX_RINGS: usize = 3;

/// Most pages at one moment that are told apart, and most warnings that go on and have opened within [`BURST_TIME`].
pub(super) const MAX_BURST: usize = 5;

/// How a sample has made an incident ring.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ring {
    /// No page of the incident was firing before.
    First,
    /// A page opens for another of its services, and cannot join the group of the earlier ones.
    Further,
}

/// An incident that is about to ring.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ringing {
    /// The index of the incident among the active ones.
    pub(super) index: usize,
    pub(super) ring: Ring,
}

/// The recent rings of the pager. They are stored: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Rings {
    times: Vec<Millis>,
    catch_all: Option<CatchAll>,
}

/// The incident that takes further outages. It is stored as an array.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(String, Millis)", into = "(String, Millis)")]
struct CatchAll {
    /// The id that the incident had when it rang. A merge may have given it another since.
    id: String,
    rang_at: Millis,
}

impl Rings {
    pub(super) const fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// Counts the rings of one sample, and merges the incidents that would ring too often. Returns the indices of the
    /// incidents whose new pages are to ring as one, beginning with the catch-all.
    pub(super) fn limit(
        &mut self,
        incidents: &mut [Incident],
        mut due: Vec<Ringing>,
        now: Millis,
    ) -> Vec<usize> {
        if due.is_empty() {
            return Vec::new();
        }
        self.times.retain(|rang_at| is_recent(*rang_at, now));
        let mut together: Vec<_> = self.find_catch_all(incidents, now).into_iter().collect();
        // Outages that have come together may take different times to settle, and are still one flood.
        let imminent = incidents.iter().filter(|incident| incident.is_about_to_ring()).count();
        let is_flood = due.len() + imminent > MAX_BURST
            || due.iter().any(|ringing| incidents[ringing.index].is_new_overflow(now));
        // The rings that are left go to the largest incidents, and then to the earliest.
        due.sort_by_key(|ringing| {
            let incident = &incidents[ringing.index];
            (Reverse(incident.services.len()), incident.began)
        });

        for Ringing { index, ring } in due {
            if (is_flood || self.is_used_up())
                && let Some(catch_all) = together.first().copied()
                && catch_all != index
            {
                match ring {
                    Ring::First => merge(incidents, index, catch_all),
                    // People know of this incident already, so only its new pages join those of the catch-all.
                    Ring::Further => together.push(index),
                }
                continue;
            }
            self.times.push(now);
            if is_flood || self.is_used_up() {
                together = vec![index];
                self.catch_all = Some(CatchAll { id: incidents[index].id.clone(), rang_at: now });
            }
        }

        if is_flood && let Some(&catch_all) = together.first() {
            for index in (0..incidents.len()).filter(|index| *index != catch_all) {
                let incident = &incidents[index];
                if incident.is_about_to_ring()
                    || (incident.is_firing() && incident.was_only_seen_first(now))
                {
                    merge(incidents, index, catch_all);
                }
            }
        }
        together
    }

    const fn is_used_up(&self) -> bool {
        self.times.len() >= MAX_RINGS
    }

    /// The index of the catch-all, if it has rung recently. Once its page has closed, the next outage has to ring.
    fn find_catch_all(&self, incidents: &[Incident], now: Millis) -> Option<usize> {
        let CatchAll { id, rang_at } = self.catch_all.as_ref()?;
        if !is_recent(*rang_at, now) {
            return None;
        }
        incidents.iter().position(|incident| incident.is_known_as(id) && incident.is_firing())
    }
}

impl From<(String, Millis)> for CatchAll {
    fn from((id, rang_at): (String, Millis)) -> Self {
        Self { id, rang_at }
    }
}

impl From<CatchAll> for (String, Millis) {
    fn from(catch_all: CatchAll) -> Self {
        (catch_all.id, catch_all.rang_at)
    }
}

/// Whether a ring still counts against [`MAX_RINGS`].
const fn is_recent(rang_at: Millis, now: Millis) -> bool {
    // A receiver may have got a page a little after it opened.
    !has_passed(rang_at, BURST_TIME + 2 * PROBE, now)
}

/// Makes one incident of the recent warnings, if they are too many or already have one that takes them.
pub(super) fn limit_warnings(incidents: &mut [Incident], sample: &Sample, now: Millis) {
    let is_recent_warning =
        |incident: &Incident| now < incident.opened + BURST_TIME && incident.is_warning(sample);
    let recent: Vec<_> =
        (0..incidents.len()).filter(|index| is_recent_warning(&incidents[*index])).collect();
    let mut burst = recent.iter().copied().find(|index| incidents[*index].takes_warnings);
    if burst.is_none() && recent.len() <= MAX_BURST {
        return;
    }
    for (nth, index) in recent.into_iter().enumerate() {
        // The first few keep their incidents, unless they have come with the burst.
        let incident = &incidents[index];
        if nth < MAX_BURST && incident.opened != now && !incident.was_only_seen_first(now) {
            continue;
        }
        let into = *burst.get_or_insert(index);
        incidents[into].takes_warnings = true;
        if into != index {
            merge(incidents, index, into);
        }
    }
}

/// Empties one incident into another, which no single place explains any more.
fn merge(incidents: &mut [Incident], from: usize, into: usize) {
    let merged = mem::take(&mut incidents[from]);
    let is_told = merged.services.values().any(|member| member.firing.is_some());
    let burst = &mut incidents[into];
    burst.is_widespread = true;
    burst.place = None;
    burst.absorb(merged, is_told);
}

impl Incident {
    /// Whether it has just been opened for more unrelated outages than may have an incident each. It then stands for
    /// a flood, although it rings only once.
    fn is_new_overflow(&self, now: Millis) -> bool {
        // Its pages may have been held for their extent and their group since.
        self.is_widespread && now <= self.opened + SETTLE + AGREE && !self.is_explained()
    }

    /// Whether its first page opens within seconds.
    fn is_about_to_ring(&self) -> bool {
        !self.is_firing()
            && self.services.values().any(|member| member.tracker.page().is_imminent())
    }

    /// Whether a place, or the loss of several nodes, explains it as a whole.
    fn is_explained(&self) -> bool {
        self.place.is_some() || self.lost_nodes().len() > 1
    }

    /// Whether it is a single service that has failed just before a burst. When everything fails at once, some services
    /// happen to be probed first.
    fn was_only_seen_first(&self, now: Millis) -> bool {
        self.services.len() == 1 && self.last_end().is_none() && now < self.opened + SCHEDULED_PROBE
    }

    /// Whether it goes on, and none of its services pages or is about to.
    fn is_warning(&self, sample: &Sample) -> bool {
        self.ongoing().next().is_some()
            && !self.is_firing()
            && !self.ongoing().any(|(name, _)| sample.pages(name))
    }
}
