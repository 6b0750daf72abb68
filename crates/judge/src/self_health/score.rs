//! The score of the daemon's own health, calculated from its symptoms. No clock and no I/O.
//!
//! | a second with | adds |
//! |---|---|
//! | late wakes, late starts | 1 each |
//! | inconclusive probes, few descriptors left, few ports left | 1 together |
//! | the canary failing; most anchors failing, if they were probed | 2 each |
//! | no symptom | −1 |
//!
//! At most 2 are added per second, so that a single hiccup does not lead to abstention.
//! Inconclusive probes do not count anyway, and may be permanent, such as IPv6 checks on a host
//! without IPv6. They can therefore neither cause nor prolong abstention on their own; otherwise
//! they would hide all other failures forever. The same applies to scarce resources as long as some
//! are left: a probe that gets none is inconclusive.

use super::{Confidence, Headroom, Reachability, Seen, Symptom, evidence::Counts};

/// The worst score, the same as in memberlist, which multiplies its timeouts by up to eight.
pub const MAX_SCORE: u8 = 8;

/// The default score for abstention. It is reached after three seconds with the most serious
/// symptoms, and after five with the mildest.
pub const DEFAULT_ABSTAIN_AT: u8 = 5;

/// The maximum increase per second.
const MAX_GAIN: u8 = 2;

/// The number of seconds over which the share of inconclusive probes is calculated, as there may be
/// few checks.
const WINDOW: usize = 10;

/// The minimum number of inconclusive probes within the window that counts as a symptom.
const FEWEST: u32 = 3;

/// Symptoms that never lead to abstention on their own.
const LIGHT: [Symptom; 3] = [Symptom::Inconclusive, Symptom::Descriptors, Symptom::Ports];

/// A set of symptoms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Symptoms([bool; Symptom::COUNT]);

impl Symptoms {
    /// Whether the set contains this symptom.
    pub const fn has(self, symptom: Symptom) -> bool {
        self.0[symptom.index()]
    }

    /// The symptoms in the set.
    pub fn iter(self) -> impl Iterator<Item = Symptom> {
        Symptom::ALL.iter().copied().filter(move |symptom| self.has(*symptom))
    }

    /// Whether the set is not empty and contains only these symptoms.
    fn are_of(self, symptoms: [Symptom; 3]) -> bool {
        self != Self::default() && self.iter().all(|symptom| symptoms.contains(&symptom))
    }

    fn set(&mut self, symptom: Symptom, there: bool) {
        self.0[symptom.index()] = there;
    }
}

/// The state of the daemon's surroundings at one review.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Surroundings {
    canary: Reachability,
    anchors: usize,
    answering: usize,
    failing: usize,
    /// Whether the anchors have been probed since the last review.
    asked: bool,
    room: Headroom,
    /// Whether most anchors have been failing for so long that they say nothing about the network.
    pub(super) outlasted: bool,
}

impl Surroundings {
    pub(super) fn new(canary: &Seen, anchors: &[Seen], asked: bool, room: Headroom) -> Self {
        let count = |sight| anchors.iter().filter(|seen| seen.sight == sight).count();
        Self {
            canary: canary.sight,
            anchors: anchors.len(),
            answering: count(Reachability::Answers),
            failing: count(Reachability::Fails),
            asked,
            room,
            outlasted: false,
        }
    }

    pub(super) const fn all_fail(&self) -> bool {
        self.anchors > 0 && self.failing == self.anchors
    }

    pub(super) const fn most_fail(&self) -> bool {
        self.failing * 2 > self.anchors
    }

    const fn most_answer(&self) -> bool {
        self.answering * 2 > self.anchors
    }
}

/// The score and the state it is calculated from.
#[derive(Debug)]
pub(super) struct Score {
    value: u8,
    abstain_at: u8,
    abstains: bool,
    symptoms: Symptoms,
    /// All results and inconclusive results of the last seconds, as a ring buffer.
    window: [(u32, u32); WINDOW],
    next: usize,
}

impl Score {
    pub(super) fn new(abstain_at: u8) -> Self {
        Self {
            value: 0,
            abstain_at: abstain_at.clamp(1, MAX_SCORE),
            abstains: false,
            symptoms: Symptoms::default(),
            window: [(0, 0); WINDOW],
            next: 0,
        }
    }

    /// Updates the score for one second.
    pub(super) fn step(&mut self, counts: Counts, surroundings: &Surroundings) {
        self.window[self.next] = (counts.results, counts.inconclusive);
        self.next = (self.next + 1) % WINDOW;
        self.symptoms = self.diagnose(counts, surroundings);
        let is_over = self.abstains && self.symptoms.are_of(LIGHT);
        if self.symptoms == Symptoms::default() || is_over {
            self.value = self.value.saturating_sub(1);
        } else {
            self.value = self.worse(surroundings.asked);
        }
        // Abstention ends well below the threshold where it starts, to avoid flapping.
        let bound = if self.abstains { self.abstain_at / 2 + 1 } else { self.abstain_at };
        self.abstains = surroundings.all_fail() || self.value >= bound;
    }

    fn diagnose(&self, counts: Counts, surroundings: &Surroundings) -> Symptoms {
        let (results, inconclusive) = self
            .window
            .iter()
            .fold((0, 0), |(all, some), (results, ours)| (all + results, some + ours));
        let share = u64::from(inconclusive) * 10 > u64::from(results);
        let mut symptoms = Symptoms::default();
        symptoms.set(Symptom::LateWakes, counts.late_wakes > 0);
        let late = u64::from(counts.late_starts) * 100 > u64::from(counts.starts);
        symptoms.set(Symptom::LateStarts, late);
        let fresh = counts.inconclusive > 0;
        symptoms.set(Symptom::Inconclusive, fresh && inconclusive >= FEWEST && share);
        symptoms.set(Symptom::Descriptors, surroundings.room.descriptors.is_scarce());
        symptoms.set(Symptom::Ports, inconclusive > 0 && surroundings.room.ports.is_scarce());
        symptoms.set(Symptom::Canary, surroundings.canary == Reachability::Fails);
        let is_cut_off = surroundings.most_fail() && !surroundings.outlasted;
        symptoms.set(Symptom::MostAnchors, is_cut_off);
        symptoms.set(Symptom::AllAnchors, surroundings.all_fail());
        symptoms
    }

    /// The score increased by the current symptoms. Anchors only add to it after they have been
    /// probed again.
    fn worse(&self, asked: bool) -> u8 {
        let gain = |symptom| match symptom {
            Symptom::LateWakes | Symptom::LateStarts => 1,
            Symptom::Canary => MAX_GAIN,
            Symptom::MostAnchors if asked => MAX_GAIN,
            Symptom::MostAnchors
            | Symptom::AllAnchors
            | Symptom::Inconclusive
            | Symptom::Descriptors
            | Symptom::Ports => 0,
        };
        let gained = self.symptoms.iter().map(gain).sum::<u8>();
        let is_light = LIGHT.iter().any(|symptom| self.symptoms.has(*symptom));
        let gained = gained + u8::from(is_light && self.value + gained + 1 < self.abstain_at);
        (self.value + gained.min(MAX_GAIN)).min(MAX_SCORE)
    }

    pub(super) const fn get(&self) -> u8 {
        self.value
    }

    pub(super) const fn abstain_at(&self) -> u8 {
        self.abstain_at
    }

    pub(super) const fn abstains(&self) -> bool {
        self.abstains
    }

    pub(super) const fn symptoms(&self) -> Symptoms {
        self.symptoms
    }

    /// The factor for timeouts. More time helps a slow daemon. Without enough descriptors or ports,
    /// longer probes would only hold more of them, and without a network they would not help.
    pub(super) fn factor(&self) -> u8 {
        let slow = |symptom| matches!(symptom, Symptom::LateWakes | Symptom::LateStarts);
        if self.symptoms.iter().all(slow) { self.value + 1 } else { 1 }
    }

    pub(super) const fn confidence(&self, surroundings: &Surroundings) -> Confidence {
        if self.abstains
            || matches!(surroundings.canary, Reachability::Fails)
            || surroundings.all_fail()
        {
            Confidence::Doubtful
        } else if surroundings.anchors > 0 && surroundings.most_answer() {
            Confidence::Confirmed
        } else {
            Confidence::Clear
        }
    }
}
