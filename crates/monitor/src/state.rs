//! The state of each check, which probes write their results into.
//!
//! A state has one writer at a time, the prober thread responsible for its check, and any number of
//! readers. Each has a lock of its own, which is only held to copy from or into it, and contended
//! only when somebody looks at this very check. A check that is healthy needs no memory beside it.

use std::{cell::RefCell, mem, sync::MutexGuard, time::Duration};

use arcstr::ArcStr;

use rollcall_judge::{Machine, Streak, Verdict};
use rollcall_model::{
    Answer, Observation, Outcome, Reason, Serving, Status, Turn,
    clock::{ShortTimestamp, Timestamp},
    compact::RecentTexts,
    sync::Mutex,
};

mod attempts;
mod class;
mod errors;
mod lifetimes;
mod sample;
#[cfg(test)]
mod tests;
mod time;

use attempts::Attempts;
pub use attempts::Kept;
pub(crate) use class::Extras;
pub use class::{ClassState, ClassTotals, DURATION_BUCKETS};
pub(crate) use errors::Running;
pub use lifetimes::Lifetimes;
pub use sample::Sample;
use time::Counted;
pub use time::Times;

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// The current state and counters of one check, without its identity.
#[derive(Debug, Default)]
pub struct CheckState(Mutex<State>);

/// [`Stats`], packed. A moment of zero means "never", since no probe can have run at the epoch.
#[derive(Debug, Clone, Default)]
struct State {
    /// Conclusive probes. Counts stop at their maximum, which even a check every 100 ms reaches only
    /// after 13 years.
    conclusive: u32,
    failures: u32,
    changes: u32,
    /// The current streak: positive for successes, negative for failures.
    streak: i32,
    /// Where the streak has a gap ([`Streak::gap`]).
    gap: u8,
    /// How often the check has turned critical or recovered since [`CheckState::take_flips`] was last
    /// called, up to 255.
    flips: u8,
    status: Status,
    verdict: Verdict,
    /// For a shared check, the status that the daemons agree on. It is shown in place of `status`.
    agreed: Option<Status>,
    changed: ShortTimestamp,
    stale: bool,
    /// How the class counts this target's time.
    counted: Counted,
    last_started: ShortTimestamp,
    last_nanos: u64,
    outcome: Option<Outcome>,
    answer: Answer,
    detail: Option<ArcStr>,
    next_run: ShortTimestamp,
    next_turn: Turn,
    /// `None` if it is [`State::usual`].
    rare: Option<Box<Rare>>,
    attempts: Attempts,
}

/// What says nothing new about a check without TLS whose last probe succeeded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Rare {
    inconclusive: u32,
    last_success: Timestamp,
    last_conclusive: Timestamp,
    /// See [`CheckState::last_sign`].
    last_sign: Timestamp,
    /// Until when the present failure counts at least; see [`CheckState::count_time`].
    failing_until: Timestamp,
    certificate_expiry: Timestamp,
    chain_expiry: Timestamp,
    lifetimes: Lifetimes,
    /// Whether the last warning or failure said only that a valid certificate will expire.
    is_forecast: bool,
    /// Whether [`State::agreed`] comes from another daemon, and no result here has confirmed it yet.
    is_inherited: bool,
}

thread_local! {
    /// Healthy instances of a service tend to say the same.
    static DETAILS: RefCell<RecentTexts> = RefCell::default();
}

/// The contents of a [`CheckState`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stats {
    /// Finished probes.
    pub probes: u64,
    /// Probes that failed.
    pub failures: u64,
    /// Probes that were inconclusive.
    pub inconclusive: u64,
    /// When the last probe started.
    pub last_started: Option<Timestamp>,
    /// When the last probe with a success or a warning started.
    pub last_success: Option<Timestamp>,
    /// When the last conclusive probe started.
    pub last_conclusive: Option<Timestamp>,
    /// How long the last probe took.
    pub last_duration: Duration,
    /// The outcome of the last probe.
    pub last_outcome: Option<Outcome>,
    /// The HTTP or gRPC status in the last answer.
    pub answer: Answer,
    /// The human-readable output of the last probe: what was wrong, or what a success reported.
    pub detail: Option<Box<str>>,
    /// The status.
    pub status: Status,
    /// The status according to the probes alone, regardless of maintenance.
    pub verdict: Verdict,
    /// When the status last changed.
    pub changed: Option<Timestamp>,
    /// How often the status has changed.
    pub changes: u32,
    /// The latest consecutive results of the same kind.
    pub streak: Streak,
    /// When the certificate that was presented last expires.
    pub certificate_expiry: Option<Timestamp>,
    /// When the first certificate on its path to an authority expires.
    pub chain_expiry: Option<Timestamp>,
    /// Whether the last conclusive result is too old to rely on.
    pub stale: bool,
    /// When the next probe or heartbeat is due, if one is planned.
    pub next_run: Option<Timestamp>,
    /// Why it is due then.
    pub next_turn: Turn,
}

impl Stats {
    /// Whether there has been a result that says something about the target.
    pub fn is_judged(&self) -> bool {
        self.verdict != Verdict::Unknown || self.last_conclusive.is_some()
    }
}

impl Default for Stats {
    fn default() -> Self {
        CheckState::default().read()
    }
}

/// Whether a verdict has turned critical or recovered. The first verdict does not count.
fn is_flip(before: Verdict, after: Verdict) -> bool {
    let is_known = before != Verdict::Unknown && after != Verdict::Unknown;
    is_known && (before == Verdict::Critical) != (after == Verdict::Critical)
}

fn moment(at: Timestamp) -> Option<Timestamp> {
    (at != Timestamp::default()).then_some(at)
}

/// Sets a value. Returns whether it was another before.
fn differs<T: PartialEq + Copy>(current: &mut T, new: T) -> bool {
    mem::replace(current, new) != new
}

impl State {
    fn shown(&self) -> Status {
        self.agreed.unwrap_or(self.status)
    }

    fn usual(&self) -> Rare {
        let at = self.last_started.get();
        Rare { last_success: at, last_conclusive: at, last_sign: at, ..Rare::default() }
    }

    fn rare(&self) -> Rare {
        self.rare.as_deref().copied().unwrap_or_else(|| self.usual())
    }

    /// Call it whenever `last_started` has changed.
    fn set_rare(&mut self, rare: Rare) {
        if rare == self.usual() {
            self.rare = None;
        } else {
            **self.rare.get_or_insert_default() = rare;
        }
    }

    fn judged(&mut self, machine: &Machine) {
        if is_flip(self.verdict, machine.verdict()) {
            self.flips = self.flips.saturating_add(1);
        }
        (self.status, self.verdict) = (machine.status(), machine.verdict());
        (self.streak, self.gap) = (machine.streak().signed(), machine.streak().gap());
    }

    /// Returns whether the detail was another before.
    fn tell(&mut self, detail: Option<&str>) -> bool {
        let is_other = self.detail.as_deref() != detail;
        if is_other {
            self.detail = detail.map(ArcStr::from);
            if let Some(detail) = &mut self.detail {
                DETAILS.with_borrow_mut(|recent| recent.share(detail));
            }
        }
        is_other
    }

    /// Everything except the detail.
    fn numbers(&self) -> Stats {
        let rare = self.rare();
        Stats {
            probes: u64::from(self.conclusive) + u64::from(rare.inconclusive),
            failures: self.failures.into(),
            inconclusive: rare.inconclusive.into(),
            last_started: moment(self.last_started.get()),
            last_success: moment(rare.last_success),
            last_conclusive: moment(rare.last_conclusive),
            last_duration: Duration::from_nanos(self.last_nanos),
            last_outcome: self.outcome,
            answer: self.answer,
            detail: None,
            status: self.shown(),
            verdict: self.verdict,
            changed: moment(self.changed.get()),
            changes: self.changes,
            streak: Streak::new(self.streak).with_gap(self.gap),
            certificate_expiry: moment(rare.certificate_expiry),
            chain_expiry: moment(rare.chain_expiry),
            stale: self.stale,
            next_run: moment(self.next_run.get()),
            next_turn: self.next_turn,
        }
    }
}

impl CheckState {
    /// Replaces the contents of the state, except for the recorded attempts.
    pub fn overwrite(&self, from: &Stats) {
        let count = |value: u64| u32::try_from(value).unwrap_or(u32::MAX);
        let state = &mut *self.state();
        *state = State {
            conclusive: count(from.probes.saturating_sub(from.inconclusive)),
            failures: count(from.failures),
            changes: from.changes,
            streak: from.streak.signed(),
            gap: from.streak.gap(),
            status: from.status,
            verdict: from.verdict,
            changed: from.changed.unwrap_or_default().into(),
            stale: from.stale,
            last_started: from.last_started.unwrap_or_default().into(),
            last_nanos: nanos(from.last_duration),
            outcome: from.last_outcome,
            answer: from.answer,
            next_run: from.next_run.unwrap_or_default().into(),
            next_turn: from.next_turn,
            ..mem::take(state)
        };
        state.tell(from.detail.as_deref());
        state.set_rare(Rare {
            inconclusive: count(from.inconclusive),
            last_success: from.last_success.unwrap_or_default(),
            last_conclusive: from.last_conclusive.unwrap_or_default(),
            last_sign: from.last_success.unwrap_or_default(),
            failing_until: Timestamp::default(),
            certificate_expiry: from.certificate_expiry.unwrap_or_default(),
            chain_expiry: from.chain_expiry.unwrap_or_default(),
            lifetimes: Lifetimes::default(),
            is_forecast: from.last_outcome.and_then(Outcome::reason) == Some(Reason::TlsExpired)
                && from.chain_expiry > from.last_started,
            is_inherited: false,
        });
    }

    /// Copies everything from the state of the check that this one replaces.
    pub fn inherit(&self, before: &Self) {
        let copy = {
            let mut before = before.state();
            State { flips: mem::take(&mut before.flips), ..before.clone() }
        };
        let mut state = self.state();
        let flips = state.flips.saturating_add(copy.flips);
        // `counted` stays, because it records what this check has added to its own class.
        *state = State { flips, counted: state.counted, ..copy };
    }

    /// Copies what belongs to the check and not to its target: status, counters and attempts. If it
    /// is critical, it has only been so since `at`.
    pub fn inherit_for_another_target(&self, before: &Self, at: Timestamp) {
        self.inherit(before);
        self.forget_answer();
        self.plan(None, Turn::default());
        let state = &mut *self.state();
        if state.verdict == Verdict::Critical {
            state.changed = at.into();
        }
        let never = Timestamp::default();
        state.set_rare(Rare { certificate_expiry: never, chain_expiry: never, ..state.rare() });
    }

    /// Forgets what the last probe found, since the next one asks something else. The status stays.
    pub fn forget_answer(&self) {
        let mut state = self.state();
        (state.outcome, state.answer) = (None, Answer::None);
    }

    /// Records a finished probe and keeps it among the last `attempts`, which must be the same
    /// number in every call. Returns whether the result differs from the previous one.
    pub fn record(&self, observation: &Observation, attempts: usize) -> bool {
        self.record_as(observation, attempts, false)
    }

    /// Like [`Self::record`], for a result that may only be a forecast, which is no downtime.
    pub(crate) fn record_as(
        &self,
        observation: &Observation,
        attempts: usize,
        is_forecast: bool,
    ) -> bool {
        let Observation { started, outcome, .. } = *observation;
        let state = &mut *self.state();
        let mut rare = state.rare();
        // `|` and not `||`, because each of these calls also stores its value.
        let mut says_otherwise = differs(&mut state.outcome, Some(outcome))
            | differs(&mut state.answer, observation.answer)
            | state.tell(observation.detail.as_deref());
        match outcome {
            Outcome::Success | Outcome::Warning(_) => {
                (rare.last_success, rare.last_sign) = (started, rare.last_sign.max(started));
            }
            Outcome::Failure(_) => state.failures = state.failures.saturating_add(1),
            Outcome::Inconclusive(_) => rare.inconclusive = rare.inconclusive.saturating_add(1),
        }
        if !matches!(outcome, Outcome::Inconclusive(_)) {
            state.conclusive = state.conclusive.saturating_add(1);
            rare.last_conclusive = started;
            says_otherwise |= mem::take(&mut state.stale);
        }
        if matches!(outcome, Outcome::Warning(_) | Outcome::Failure(_)) {
            rare.is_forecast = is_forecast;
        }
        if let Some(certificate) = &observation.certificate {
            says_otherwise |= differs(&mut rare.certificate_expiry, certificate.expiry);
            says_otherwise |= differs(&mut rare.chain_expiry, certificate.chain_expiry);
            rare.lifetimes = Lifetimes::of(certificate);
        }
        (state.last_started, state.last_nanos) = (started.into(), nanos(observation.duration));
        state.set_rare(rare);
        state.attempts.push(observation, attempts);
        says_otherwise
    }

    /// The last attempts, oldest first. Times are exact to the microsecond. Output is truncated to
    /// 160 bytes, and that of successes is not kept.
    pub fn attempts(&self) -> Vec<Observation> {
        let attempts = self.state().attempts.clone();
        attempts.read()
    }

    /// Records the judge's state after a result.
    pub fn judged(&self, machine: &Machine) {
        self.state().judged(machine);
    }

    /// Returns how often the check has turned critical or recovered since the last call.
    pub fn take_flips(&self) -> u32 {
        mem::take(&mut self.state().flips).into()
    }

    /// Marks the last result as stale. Returns whether it was not already.
    pub fn grow_stale(&self) -> bool {
        differs(&mut self.state().stale, true)
    }

    /// Records when the next probe is due, and why.
    #[inline]
    pub fn plan(&self, next: Option<Timestamp>, turn: Turn) {
        let mut state = self.state();
        (state.next_run, state.next_turn) = (next.unwrap_or_default().into(), turn);
    }

    /// Records a status change.
    pub fn changed(&self, at: Timestamp) {
        let mut state = self.state();
        (state.changed, state.changes) = (at.into(), state.changes.saturating_add(1));
    }

    /// Records that the status is unknown after maintenance. The verdict that follows counts as the
    /// change, or two short maintenances would look like flapping.
    pub(crate) fn reinstated(&self, at: Timestamp) {
        self.state().changed = at.into();
    }

    /// The status, without reading anything else.
    pub fn status(&self) -> Status {
        self.state().shown()
    }

    /// Makes this a shared check, whose status is the one given here whatever its own results are.
    /// It `is_inherited` while only another daemon has seen that.
    #[doc(hidden)]
    pub fn agree_as(&self, status: Status, is_inherited: bool) {
        let state = &mut *self.state();
        state.agreed = Some(status);
        state.set_rare(Rare { is_inherited, ..state.rare() });
    }

    #[cfg(any(test, feature = "testing"))]
    #[doc(hidden)]
    pub fn agree(&self, status: Status) {
        self.agree_as(status, false);
    }

    /// [`Self::read_numbers`], and whether the status is inherited, at the same moment.
    #[doc(hidden)]
    pub fn read_with_inheritance(&self) -> (Stats, bool) {
        let state = self.state();
        (state.numbers(), state.rare().is_inherited)
    }

    #[doc(hidden)]
    pub fn is_shared(&self) -> bool {
        self.state().agreed.is_some()
    }

    /// Reads everything.
    pub fn read(&self) -> Stats {
        let state = self.state();
        Stats { detail: state.detail.as_deref().map(Into::into), ..state.numbers() }
    }

    /// Reads everything except the detail, without allocating.
    pub fn read_numbers(&self) -> Stats {
        self.state().numbers()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

const WARNING_BASE: u8 = 2;
const INCONCLUSIVE_BASE: u8 = 64;
const FAILURE_BASE: u8 = 128;

fn encode_outcome(outcome: Option<Outcome>) -> u8 {
    match outcome {
        None => 0,
        Some(Outcome::Success) => 1,
        Some(Outcome::Warning(reason)) => WARNING_BASE + reason as u8,
        Some(Outcome::Inconclusive(reason)) => INCONCLUSIVE_BASE + reason as u8,
        Some(Outcome::Failure(reason)) => FAILURE_BASE + reason as u8,
    }
}

fn decode_outcome(code: u8) -> Option<Outcome> {
    let reason = |base: u8| Reason::from_index(usize::from(code - base));
    match code {
        0 => None,
        1 => Some(Outcome::Success),
        WARNING_BASE..INCONCLUSIVE_BASE => reason(WARNING_BASE).map(Outcome::Warning),
        INCONCLUSIVE_BASE..FAILURE_BASE => reason(INCONCLUSIVE_BASE).map(Outcome::Inconclusive),
        FAILURE_BASE..=u8::MAX => reason(FAILURE_BASE).map(Outcome::Failure),
    }
}

/// Above the codes for no answer and those of gRPC.
const HTTP_BASE: u32 = 8;

fn encode_answer(answer: Answer) -> u32 {
    match answer {
        Answer::None => 0,
        Answer::Grpc(serving) => 1 + serving as u32,
        Answer::Http(code) => HTTP_BASE + u32::from(code),
    }
}

fn decode_answer(code: u32) -> Answer {
    match code {
        0 => Answer::None,
        1..HTTP_BASE => Serving::from_index(code as usize - 1).map_or(Answer::None, Answer::Grpc),
        HTTP_BASE.. => u16::try_from(code - HTTP_BASE).map_or(Answer::None, Answer::Http),
    }
}
