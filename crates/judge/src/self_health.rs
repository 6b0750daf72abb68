//! How far this daemon trusts its own observations.
//!
//! A daemon that is starved of CPU, out of descriptors or cut off from the network sees every
//! target fail. It therefore keeps a score of its own health, modelled on Lifeguard's local health
//! multiplier ([arXiv:1707.00788](https://arxiv.org/abs/1707.00788)): symptoms raise the score, and
//! every second without any lowers it. A high score lengthens timeouts, and above a threshold the
//! daemon abstains: failures are ignored, while successes count as usual. Doubt can only withhold a
//! failure, never create one.
//!
//! ```text
//!  prober threads ──evidence──▶ SelfHealth ◀──review, every second── scheduler::canary
//!                                 │
//!             confidence, abstains, stretch, report ──▶ prober threads · whoever judges · api
//! ```

// The symptoms and their points:
//
// - `late_wakes`, 1: a thread woke more than 250 ms late.
// - `late_starts`, 1: over 1 % of the last second's probes started more than 200 ms late.
// - `inconclusive_probes`, 1: over 10 % of the probes of 10 s, and at least 3, had a local fault.
// - `descriptors`, 1: under 5 % of the file descriptors are left.
// - `ports`, 1: under 5 % of the local ports may be left, and a probe had a local fault within 10
//   s.
// - `canary`, 2: a probe of the daemon's own listener fails or takes over 500 ms.
// - `most_anchors`, 2 each time they are probed: over half do not answer, but did within 5 minutes.
//
// While the only symptoms are late wakes and late starts, timeouts are multiplied by the score plus
// one, up to three quarters of the interval.

mod evidence;
mod headroom;
mod score;
#[cfg(test)]
mod tests;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, Ordering::Relaxed},
    },
    time::Duration,
};

use arcstr::ArcStr;
use tokio::time::Instant;

use rollcall_model::{Outcome, closed_set, sync::Mutex};

use evidence::Evidence;
pub use headroom::{Headroom, Taken};
pub use score::{DEFAULT_ABSTAIN_AT, MAX_SCORE, Symptoms};
use score::{Score, Surroundings};

/// How long most anchors can fail while another answers, before they are considered dead themselves.
/// Without this limit, anchors that were taken down for good would leave the daemon blind.
const DEAD_AFTER: Duration = Duration::from_secs(5 * 60);

closed_set! {
    /// How much a failure seen by this daemon says about the target.
    Confidence {
        /// Nothing: the daemon itself is unhealthy, or has reason to suspect its network.
        Doubtful = "doubtful",
        /// As much as usual: the daemon sees no fault on its own side.
        Clear = "clear",
        /// More than usual: the anchors are reachable at the same time.
        Confirmed = "confirmed",
    }
}

closed_set! {
    /// Why the daemon doubts itself.
    Symptom {
        /// A prober thread, or the self-monitoring thread, woke up much later than planned.
        LateWakes = "late_wakes",
        /// More than one in a hundred probes of the last second started late.
        LateStarts = "late_starts",
        /// More than a tenth of the latest probes failed because of a local fault.
        Inconclusive = "inconclusive_probes",
        /// Less than a twentieth of the open-files limit is left.
        Descriptors = "descriptors",
        /// Less than a twentieth of the ephemeral ports is left, and probes fail because of local
        /// faults.
        Ports = "ports",
        /// The daemon cannot connect to itself: it lacks descriptors, ports or similar resources.
        Canary = "canary",
        /// More than half of the anchors do not answer, and have not been dead for long.
        MostAnchors = "most_anchors",
        /// No anchor answers.
        AllAnchors = "all_anchors",
    }
}

impl Symptom {
    /// As a clause about the daemon.
    #[doc(hidden)]
    pub const fn in_words(self) -> &'static str {
        match self {
            Self::LateWakes => "its threads wake up late",
            Self::LateStarts => "probes start late",
            Self::Inconclusive => "probes fail for local faults",
            Self::Descriptors => "few file descriptors are left",
            Self::Ports => "few ports are left",
            Self::Canary => "it cannot connect to itself",
            Self::MostAnchors => "most anchors do not answer",
            Self::AllAnchors => "no anchor answers",
        }
    }
}

closed_set! {
    /// The result of probing the canary or an anchor.
    #[derive(Default)]
    Reachability {
        /// Not probed yet, or not possible because of a local fault.
        #[default]
        Unknown = "unknown",
        /// It answers.
        Answers = "answers",
        /// It does not answer.
        Fails = "fails",
    }
}

/// The latest result of probing the canary or an anchor.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Seen {
    /// A description of the target.
    pub what: ArcStr,
    /// The result.
    pub sight: Reachability,
    /// The duration of the probe.
    pub took: Duration,
    /// A description of the error, if any.
    pub detail: Option<ArcStr>,
}

/// The daemon's assessment of its own health.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// From 0, healthy, to [`MAX_SCORE`].
    pub score: u8,
    /// The score at which the daemon starts to abstain.
    pub abstain_at: u8,
    /// How long the daemon has been abstaining, if it does.
    pub abstaining: Option<Duration>,
    /// How much a failure says about the target.
    pub confidence: Confidence,
    /// The current symptoms.
    pub symptoms: Symptoms,
    /// The remaining resources that every probe needs.
    pub room: Headroom,
    /// The daemon's connection to itself.
    pub canary: Seen,
    /// The targets that should be reachable whenever the network is.
    pub anchors: Vec<Seen>,
}

/// A change caused by a review.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// The daemon abstains: failures no longer count.
    Abstains,
    /// Failures count again, after this long.
    Resumes(Duration),
}

/// A handle to the daemon's trust in itself; clones share the same state.
#[derive(Debug, Clone, Default)]
pub struct SelfHealth {
    shared: Arc<Assessment>,
}

/// State shared by all handles. Prober threads read atomics at every probe; the rest is behind a
/// lock.
#[derive(Debug)]
struct Assessment {
    confidence: AtomicU8,
    abstains: AtomicBool,
    /// The factor by which timeouts are multiplied.
    factor: AtomicU8,
    evidence: Evidence,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    score: Score,
    since: Option<Instant>,
    room: Headroom,
    canary: Seen,
    anchors: Vec<Seen>,
    /// Since when most anchors, but not all, have been failing.
    partly_cut_off: Option<Instant>,
    /// Since when the uplink has been lost.
    cut_off: Option<Instant>,
}

impl Default for Assessment {
    fn default() -> Self {
        Self {
            confidence: AtomicU8::new(Confidence::Clear as u8),
            abstains: AtomicBool::new(false),
            factor: AtomicU8::new(1),
            evidence: Evidence::default(),
            state: Mutex::new(State {
                score: Score::new(DEFAULT_ABSTAIN_AT),
                since: None,
                room: Headroom::default(),
                canary: Seen::default(),
                anchors: Vec::new(),
                partly_cut_off: None,
                cut_off: None,
            }),
        }
    }
}

impl SelfHealth {
    /// Creates a handle that abstains at this score, 1 to [`MAX_SCORE`].
    pub fn new(abstain_at: u8) -> Self {
        let health = Self::default();
        health.shared.state.lock().score = Score::new(abstain_at);
        health
    }

    /// How much a failure says about the target at the moment. Costs one atomic load.
    pub fn confidence(&self) -> Confidence {
        let index = usize::from(self.shared.confidence.load(Relaxed));
        Confidence::from_index(index).unwrap_or(Confidence::Doubtful)
    }

    /// Overrides the confidence until the next review.
    pub fn set(&self, confidence: Confidence) {
        self.shared.confidence.store(confidence as u8, Relaxed);
    }

    /// Whether failures are ignored at the moment. Costs one atomic load.
    pub fn abstains(&self) -> bool {
        self.shared.abstains.load(Relaxed)
    }

    /// The timeout of a probe that starts now, if the next run is due after `room`. While the
    /// daemon is slow, the timeout is multiplied by the score plus one. The extended timeout must
    /// not delay the next run, and a slow daemon needs a margin, so it is limited to three quarters
    /// of `room`, unless the original timeout is longer.
    #[inline]
    pub fn stretch(&self, timeout: Duration, room: Duration) -> Duration {
        let factor = self.shared.factor.load(Relaxed);
        timeout.saturating_mul(u32::from(factor)).min(timeout.max(room / 4 * 3))
    }

    /// Records how late a loop woke up that must be on time.
    pub fn woke(&self, late: Duration) {
        self.shared.evidence.woke(late);
    }

    /// Records how late a probe started, or how late it was when it was skipped for that reason.
    pub fn started(&self, late: Duration) {
        self.shared.evidence.started(late);
    }

    /// Records the original outcome of a probe, before stalls or abstention change it.
    #[inline]
    pub fn learnt(&self, outcome: Outcome) {
        self.shared.evidence.learnt(outcome);
    }

    /// Whether a probe has failed since the last review, or more have begun than ended. Call it before
    /// each review.
    #[doc(hidden)]
    pub fn take_unanswered(&self) -> bool {
        self.shared.evidence.take_unanswered()
    }

    /// Records since when the uplink has been lost. Reports show that as abstention, though failures that
    /// it does not explain still count.
    #[doc(hidden)]
    pub fn set_cut_off(&self, since: Option<Instant>) {
        self.shared.state.lock().cut_off = since;
    }

    /// Records the remaining resources for the next review.
    pub fn has(&self, room: Headroom) {
        self.shared.state.lock().room = room;
    }

    /// Updates the score; must be called every second while there are checks or symptoms. The flag
    /// in `anchors` says whether they have been probed since the last review.
    pub fn review(&self, now: Instant, canary: Seen, anchors: (Vec<Seen>, bool)) -> Option<Change> {
        let evidence = self.shared.evidence.take();
        let mut state = self.shared.state.lock();
        let (anchors, asked) = anchors;
        let mut surroundings = Surroundings::new(&canary, &anchors, asked, state.room);
        let since = surroundings.most_fail().then(|| state.partly_cut_off.unwrap_or(now));
        state.partly_cut_off = since.filter(|_| !surroundings.all_fail());
        surroundings.outlasted =
            state.partly_cut_off.is_some_and(|since| now >= since + DEAD_AFTER);
        state.score.step(evidence, &surroundings);
        (state.canary, state.anchors) = (canary, anchors);
        let (abstains, confidence) =
            (state.score.abstains(), state.score.confidence(&surroundings));
        self.shared.factor.store(state.score.factor(), Relaxed);
        self.shared.abstains.store(abstains, Relaxed);
        self.set(confidence);
        match (abstains, state.since) {
            (true, None) => {
                state.since = Some(now);
                Some(Change::Abstains)
            }
            (false, Some(since)) => {
                state.since = None;
                Some(Change::Resumes(now.saturating_duration_since(since)))
            }
            (true, Some(_)) | (false, None) => None,
        }
    }

    /// The assessment of the last review.
    pub fn report(&self, now: Instant) -> Report {
        let state = self.shared.state.lock();
        Report {
            score: state.score.get(),
            abstain_at: state.score.abstain_at(),
            abstaining: state
                .since
                .or(state.cut_off)
                .map(|since| now.saturating_duration_since(since)),
            confidence: self.confidence(),
            symptoms: state.score.symptoms(),
            room: state.room,
            canary: state.canary.clone(),
            anchors: state.anchors.clone(),
        }
    }
}
