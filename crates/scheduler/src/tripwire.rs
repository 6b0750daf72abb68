//! Tripwires: idle connections to targets, whose end hints at a problem.
//!
//! When a process dies, its sockets are closed immediately, long before its next probe. So a
//! connection is held to healthy targets, up to a limit, and the target is probed when it closes the
//! connection. This is only a hint; what counts is the result of the probe. By default, only a
//! connection that has completed a request is held ([`Holding`]); a silent one must be asked for.
//!
//! - Many checks that start together. Their connections are opened one after the other
//!   (`openings`), and each keeps its place in the cycle of renewals.
//! - Servers that close idle connections. If the target is healthy after a cut, the cut was
//!   harmless. After two harmless cuts at the same age, the server's idle timeout is known:
//!   connections are renewed before it ends or, if that would be too often, not opened for an hour.
//!   After irregular cuts, the wait before the next connection doubles each time.
//! - Servers that do not keep a connection open after a request are tried again ever more rarely.
//! - Servers that suffer from a separate connection. By default, a target gets no more once a probe
//!   fails, or two in a row are slow, while one is held. If the check asks for a tripwire, that takes
//!   more evidence: twice, a probe times out while a connection is held and the target responds once
//!   it is closed, without a successful probe beside a held connection in between. gRPC servers are
//!   made for idle connections, and are never suspected of this.

use std::{collections::HashMap, convert::identity, sync::Arc, time::Duration};

use tokio::{
    task::{AbortHandle, JoinSet},
    time::Instant,
};

use rollcall_model::{Outcome, Reason, Status, Tripwire, hash::mix};
use rollcall_monitor::checks::Check;
use rollcall_probe::{Held, Holding, Prober};
use rollcall_runtime::metrics::Daemon;

use self::openings::Openings;
use super::plan::{Micros, micros};

mod openings;

/// The longest time for which a connection is held, or not opened again.
const HOUR: Duration = Duration::from_secs(3600);

/// How long a separate connection that has completed a request is held, unless the interval is more
/// than twice as long. Below the usual idle timeouts of web servers and load balancers (60 to 75 s):
/// a cut costs a probe from the budget that confirms failures.
const RENEWAL: Duration = Duration::from_secs(50);

/// A probe is slow if it takes this much longer than twice the last one without a connection.
const NOISE: Duration = Duration::from_millis(100);

/// How many probes in a row may be slow while a connection is held, before the target gets no more.
const MAX_SLOW: u8 = 2;

/// How often a target may respond only after its connection was closed, before it gets no more.
const MAX_BLAMED: u8 = 2;

/// What is known about how a target treats idle connections. Pure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Record {
    /// Consecutive cuts after which the target was healthy.
    innocent: u8,
    /// The age of the connection at the last of these cuts.
    lived: Duration,
    /// How long a connection is held, if the target's idle timeout is known.
    patience: Option<Duration>,
    /// How often in a row the target responded only after its connection was closed.
    blamed: u8,
    /// How often in a row the target did not keep a connection open.
    declined: u8,
    /// Whether a probe has succeeded while a connection was held.
    is_proven: bool,
    /// How long the last probe took while no connection was held.
    unhindered: Duration,
    /// Consecutive probes that were slow while a connection was held.
    slow: u8,
    /// No connection is opened before this time.
    not_before: Micros,
}

impl Record {
    /// Records a harmless cut of a connection that had this age.
    fn cut(&mut self, lived: Duration, now: Micros, interval: Duration) {
        self.innocent = self.innocent.saturating_add(1);
        let tolerance = Duration::from_secs(1).max(self.lived / 10);
        let is_regular = self.innocent > 1 && self.lived.abs_diff(lived) <= tolerance;
        self.lived = lived;
        self.patience = is_regular.then_some(lived * 4 / 5).filter(|life| *life >= interval / 2);
        self.not_before = match (self.innocent, self.patience) {
            (1, _) | (_, Some(_)) => now,
            (_, None) if is_regular => now + micros(HOUR),
            (n, None) => now + micros(HOUR.min(interval * (1 << n.min(12)))),
        };
    }

    /// Records that a connection was held for as long as intended.
    fn outlived(&mut self) {
        self.declined = 0;
        if self.patience.is_none() {
            (self.innocent, self.lived, self.not_before) = Default::default();
        }
    }

    /// Records that the target did not keep a connection open. It may only be shutting down.
    fn decline(&mut self, now: Micros, interval: Duration) {
        self.declined = self.declined.saturating_add(1);
        self.not_before = now + micros(HOUR.min(interval * 4_u32.pow(self.declined.min(8).into())));
    }

    /// Records a probe during which a connection was held. Returns whether the target tolerates it.
    fn tolerates(&mut self, outcome: Outcome, took: Duration) -> bool {
        let is_slow = took > self.unhindered * 2 + NOISE;
        self.slow = if is_slow { self.slow.saturating_add(1) } else { 0 };
        outcome == Outcome::Success && self.slow < MAX_SLOW
    }

    fn give_up(&mut self) {
        self.blamed = MAX_BLAMED;
    }

    fn allows(&self, now: Micros) -> bool {
        self.blamed < MAX_BLAMED && now >= self.not_before
    }
}

/// The state of a row's connection.
#[derive(Debug)]
enum State {
    /// There is no connection.
    Loose,
    /// It waits for its turn to be opened.
    Queued,
    /// It is held.
    Armed(AbortHandle),
    /// The target closed it at this age and has not been probed since.
    Tripped(Duration),
    /// It was closed because a probe timed out.
    Suspected,
}

#[derive(Debug)]
struct Wire {
    /// Distinguishes this connection from others of the same row.
    number: u64,
    holding: Holding,
    state: State,
    record: Record,
    /// When the connection is to be renewed; `None` unless the next one follows it directly.
    expires: Option<Micros>,
}

/// The end of a connection.
#[derive(Debug)]
pub(super) struct End {
    row: u32,
    number: u64,
    how: Held,
    /// Whether the target did not keep a separate connection open; then the check's interval.
    declined: Option<Duration>,
}

/// What to do after the end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Then {
    /// Probe the target of this row.
    Ask(u32),
    /// Open another connection for this row.
    Renew(u32),
}

/// The connections of a prober thread, by the rows of their checks.
#[derive(Debug)]
pub(super) struct Wires {
    limit: usize,
    tasks: JoinSet<End>,
    rows: HashMap<u32, Wire, foldhash::fast::RandomState>,
    openings: Openings,
    last: u64,
    metrics: Daemon,
}

/// The connection that a check should have now, if any.
fn wanted(check: &Check) -> Option<Holding> {
    let target = &check.target;
    let is_harmless = |holding: &Holding| match holding {
        Holding::Shared => true,
        Holding::Separate => !target.has_side_effects(),
        Holding::Silent => false,
    };
    match check.definition.schedule.pace.tripwire {
        _ if target.is_listened_to() => Some(Holding::Shared),
        Tripwire::On => target.holding(),
        Tripwire::Auto if check.definition.thresholds.failures_before_critical() > 1 => {
            target.holding().filter(is_harmless)
        }
        Tripwire::Auto | Tripwire::Off => None,
    }
}

/// How a probe has ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProbeResult {
    pub(super) outcome: Outcome,
    pub(super) took: Duration,
    /// The check's status after this result.
    pub(super) status: Status,
    pub(super) now: Micros,
}

impl Wire {
    /// How long the connection is held that is opened now.
    fn life(&self, holding: Holding, check: &Check, now: Micros) -> Duration {
        let whole = self.record.patience.unwrap_or(match holding {
            Holding::Separate => (check.definition.schedule.interval / 2).clamp(RENEWAL, HOUR),
            Holding::Shared | Holding::Silent => HOUR,
        });
        let shorter_by = match self.expires {
            _ if holding == Holding::Shared => 0,
            // Renewals that have been held up together would otherwise stay together.
            Some(due) => (now - due).max(0) % micros(whole).max(1),
            // Openings are spread over `RENEWAL`. The first life spreads them over a longer cycle.
            None => {
                let rest = micros(whole.saturating_sub(RENEWAL)).unsigned_abs();
                (mix(check.stable_hash()) % (rest + 1)).cast_signed()
            }
        };
        whole.saturating_sub(Duration::from_micros(shorter_by.unsigned_abs()))
    }

    /// Processes the result of a probe.
    fn judged(&mut self, check: &Check, result: ProbeResult, metrics: &Daemon) {
        let ProbeResult { outcome, took, status, now } = result;
        let (schedule, record) = (&check.definition.schedule, &mut self.record);
        // A shared connection cannot hinder the probes, which use it.
        let may_hinder =
            self.holding != Holding::Shared && check.target.may_be_blocked_by_idle_client();
        let is_default = schedule.pace.tripwire != Tripwire::On;
        self.state = match (std::mem::replace(&mut self.state, State::Loose), outcome) {
            (state, Outcome::Inconclusive(_)) => state,
            (state @ State::Armed(_), _) if check.target.is_listened_to() => state,
            (State::Tripped(lived), Outcome::Success | Outcome::Warning(_)) => {
                record.cut(lived, now, schedule.interval);
                metrics.tripwire_cut("well");
                State::Loose
            }
            (State::Tripped(_), Outcome::Failure(_)) => {
                record.innocent = 0;
                metrics.tripwire_cut("failed");
                State::Loose
            }
            (State::Suspected, Outcome::Success | Outcome::Warning(_)) => {
                record.blamed += 1;
                State::Loose
            }
            (State::Suspected, Outcome::Failure(_)) if status != Status::Critical => {
                State::Suspected
            }
            // A task that has finished holds nothing: the target has died during the probe.
            (State::Armed(task), _)
                if may_hinder
                    && is_default
                    && !task.is_finished()
                    && !record.tolerates(outcome, took) =>
            {
                task.abort();
                record.give_up();
                State::Loose
            }
            (State::Armed(task), Outcome::Failure(reason)) => {
                task.abort();
                let is_timeout = matches!(reason, Reason::TimeoutResponse | Reason::TimeoutConnect);
                if may_hinder && is_timeout { State::Suspected } else { State::Loose }
            }
            (State::Armed(task), Outcome::Success | Outcome::Warning(_)) => {
                // The target responds while the connection is held, so earlier timeouts had another
                // cause.
                record.blamed = 0;
                record.is_proven = true;
                State::Armed(task)
            }
            (State::Queued, Outcome::Success) => State::Queued,
            (State::Suspected | State::Loose | State::Queued, _) => State::Loose,
        };
    }
}

impl Wires {
    /// Creates an empty set of at most `limit` connections.
    pub(super) fn new(limit: usize, metrics: Daemon) -> Self {
        let (tasks, rows, openings) = Default::default();
        Self { limit, tasks, rows, openings, last: 0, metrics }
    }

    /// Waits for the next connection to end; `None` if there are none.
    pub(super) async fn next_end(&mut self) -> Option<End> {
        loop {
            let joined = self.tasks.join_next().await?;
            // Connections that were closed on purpose are no longer held either.
            self.count();
            if let Ok(end) = joined {
                return Some(end);
            }
        }
    }

    /// Processes the end of a connection. Returns what to do, if the connection still matters.
    pub(super) fn ended(&mut self, end: &End, now: Micros) -> Option<Then> {
        let wire = self.rows.get_mut(&end.row)?;
        if wire.number != end.number || !matches!(wire.state, State::Armed(_)) {
            return None;
        }
        wire.state = State::Loose;
        if let Some(interval) = end.declined {
            wire.record.decline(now, interval);
            return None;
        }
        match end.how {
            Held::Cut(lived) => {
                wire.state = State::Tripped(lived);
                Some(Then::Ask(end.row))
            }
            Held::Told => Some(Then::Ask(end.row)),
            Held::Expired => {
                wire.record.outlived();
                Some(Then::Renew(end.row))
            }
            Held::Useless => {
                wire.record.give_up();
                None
            }
        }
    }

    /// Processes the result of a row's probe, and opens a connection if that is due.
    pub(super) fn judged<P: Prober>(
        &mut self,
        row: u32,
        check: &Arc<Check>,
        result: ProbeResult,
        prober: &P,
    ) {
        let ProbeResult { outcome, took, status, now } = result;
        let is_listened_to = check.target.is_listened_to();
        if let Some(wire) = self.rows.get_mut(&row) {
            wire.judged(check, result, &self.metrics);
            let is_allowed = is_listened_to || wire.record.allows(now);
            if !(is_allowed && matches!(wire.state, State::Loose)) {
                return;
            }
        }
        // A target that reports its changes also reports its recovery.
        let is_due = outcome == Outcome::Success && status == Status::Passing || is_listened_to;
        if !is_due || self.tasks.len() + self.openings.len() >= self.limit {
            return;
        }
        let Some(holding) = wanted(check) else { return };
        let record = self.rows.get(&row).map(|wire| wire.record).unwrap_or_default();
        let record = Record { unhindered: took, ..record };
        let wire = Wire { number: 0, holding, state: State::Queued, record, expires: None };
        self.rows.insert(row, wire);
        if holding == Holding::Shared {
            // The target sees nothing of this.
            self.open(row, check, (now, identity), prober);
        } else {
            self.openings.push(row);
        }
    }

    /// When the next connection is to be opened, if any is waiting.
    pub(super) fn next_opening(&self) -> Option<Micros> {
        self.openings.next_due()
    }

    /// Takes a row whose turn it is to have its connection opened.
    pub(super) fn take_due(&mut self, now: Micros) -> Option<u32> {
        let rows = &mut self.rows;
        self.openings.take_due(now, |row| {
            let wire = rows.get_mut(&row).filter(|wire| matches!(wire.state, State::Queued));
            wire.map(|wire| wire.state = State::Loose).is_some()
        })
    }

    /// Opens a connection for a row whose turn it is or whose last one has expired, if it should have
    /// one and the limit is not reached. `renewal` may bring its end forward.
    pub(super) fn open<P: Prober>(
        &mut self,
        row: u32,
        check: &Arc<Check>,
        (now, renewal): (Micros, impl FnOnce(Micros) -> Micros),
        prober: &P,
    ) {
        let Some(wire) = self.rows.get_mut(&row) else { return };
        let Some(holding) = wanted(check).filter(|_| self.tasks.len() < self.limit) else { return };
        self.last += 1;
        let (number, record) = (self.last, wire.record);
        let interval = check.definition.schedule.interval;
        let expires = renewal(now + micros(wire.life(holding, check, now)));
        let life = Duration::from_micros(expires.abs_diff(now));
        let is_proven = record.is_proven || !check.target.may_be_blocked_by_idle_client();
        let (prober, check) = (prober.clone(), Arc::clone(check));
        let task = self.tasks.spawn(async move {
            let (within, began) = (check.definition.schedule.timeout, Instant::now());
            let how = if is_proven {
                prober.hold(&check.target, within, life).await
            } else {
                prober.hold_on_trial(&check.target, within, life).await
            };
            let is_early = how == Held::Expired && began.elapsed() < life;
            let declined = (is_early && holding == Holding::Separate).then_some(interval);
            End { row, number, how, declined }
        });
        *wire = Wire { number, holding, state: State::Armed(task), record, expires: Some(expires) };
        self.count();
    }

    /// Closes a row's connection, and forgets what is known about its target.
    pub(super) fn forget(&mut self, row: u32) {
        if let Some(Wire { state: State::Armed(task), .. }) = self.rows.remove(&row) {
            task.abort();
        }
    }

    fn count(&self) {
        self.metrics.tripwires.set(i64::try_from(self.tasks.len()).unwrap_or(i64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEN: Duration = Duration::from_secs(10);

    fn seconds(n: u64) -> Duration {
        Duration::from_secs(n)
    }

    #[test]
    fn one_cut_is_forgiven_at_once() {
        let mut record = Record::default();
        record.cut(seconds(42), 5, TEN);
        assert!(record.allows(5));
        assert_eq!(record.patience, None);
    }

    #[test]
    fn a_target_that_closes_regularly_is_renewed_before_it_does() {
        let mut record = Record::default();
        record.cut(seconds(60), 0, TEN);
        record.cut(Duration::from_millis(60_400), 60, TEN);
        assert!(record.allows(60));
        assert_eq!(record.patience, Some(Duration::from_millis(48_320)));
        record.outlived();
        assert!(record.patience.is_some(), "it is still known");
    }

    #[test]
    fn a_target_of_little_patience_is_left_alone_for_an_hour() {
        let mut record = Record::default();
        record.cut(seconds(5), 0, TEN);
        record.cut(seconds(5), 0, TEN);
        assert!(!record.allows(micros(HOUR) - 1));
        assert!(record.allows(micros(HOUR)));
    }

    #[test]
    fn a_target_that_keeps_no_connection_is_tried_ever_more_rarely() {
        let mut record = Record::default();
        let waits = [(); 6].map(|()| {
            record.decline(0, TEN);
            record.not_before / 1_000_000
        });
        assert_eq!(waits, [40, 160, 640, 2560, 3600, 3600]);
        record.outlived();
        assert_eq!(record, Record::default());
    }

    #[test]
    fn cuts_without_a_rule_are_waited_out_ever_longer() {
        let mut record = Record::default();
        let mut waits = Vec::new();
        for lived in [3, 90, 20, 400, 7, 70, 2, 1000, 30, 300, 4] {
            record.cut(seconds(lived), 0, TEN);
            waits.push(record.not_before / 1_000_000);
        }
        assert_eq!(waits, [0, 40, 80, 160, 320, 640, 1280, 2560, 3600, 3600, 3600]);
    }

    #[test]
    fn a_connection_that_lives_long_clears_the_record_but_for_blame() {
        let mut record = Record { blamed: 1, ..Record::default() };
        record.cut(seconds(3), 0, TEN);
        record.outlived();
        assert_eq!(record, Record { blamed: 1, ..Record::default() });
        record.blamed = MAX_BLAMED;
        assert!(!record.allows(Micros::MAX));
    }
}
