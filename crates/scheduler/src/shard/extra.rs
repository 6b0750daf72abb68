//! The consequences of a result besides its judgement: probes outside the grid, and tripwires.

use std::cmp::Reverse;

use arcstr::ArcStr;
use tracing::debug;

use rollcall_judge::Maintenance;
use rollcall_model::{Extra, Observation, Outcome, Status, clock};
use rollcall_probe::Prober;
use rollcall_runtime::metrics::Skip;

use super::Shard;
use crate::{
    pacing::{Ended, Pacing},
    plan::Micros,
    rate_limit::LimitTest,
    row::Row,
    tripwire::{End, ProbeResult, Then},
};

/// How soon an urgent probe for which there was no slot is tried again.
const RETRY: Micros = 50_000;

/// How soon a check is probed whose next run is long in coming, or, with many checks, how long it takes
/// for each of them.
pub(super) const SOON: Micros = 10_000_000;
const SPACE: Micros = 1000;

/// The longest time between the first probes of two checks whose maintenance has ended together.
const WIDEST_SPACE: Micros = 10_000;

/// The number of different lots.
const LOTS: Micros = 1 << 16;

impl<P: Prober> Shard<P> {
    /// Schedules a probe outside the grid, unless an earlier one is already pending.
    pub(super) fn add(&mut self, index: u32, extra: (Micros, Extra)) {
        let row = self.rows.wake(index);
        if row.extra.is_some_and(|(due, _)| due <= extra.0) {
            return;
        }
        row.extra = Some(extra);
        self.extras.push(Reverse((extra.0, index)));
        let check = row.check.clone();
        if let Some(check) = check {
            check.slot.plan(Some(self.wall(extra.0)), extra.1.into());
        }
    }

    /// Starts the probes outside the grid that are due.
    pub(super) fn fire_extras(&mut self, now: Micros) {
        while let Some(Reverse((due, index))) = self.extras.peek().copied()
            && due <= now
        {
            self.extras.pop();
            let row = self.rows.wake(index);
            let Some((_, why)) = row.extra.filter(|(at, _)| *at == due) else { continue };
            let is_flying = row.flight.is_some();
            if is_flying && is_reaction(why) {
                // Wait for the probe in flight, which started before the event and may not reflect
                // it.
                continue;
            }
            row.extra = None;
            // Otherwise the probes in flight provide the answer.
            let is_needed = !is_flying || (why == Extra::Confirm && row.overlap(now).is_some());
            if let Some(check) = row.check.clone().filter(|_| is_needed) {
                self.start(index, check, due, Some(why));
            }
        }
    }

    /// Whether a probe that cannot start now does so later. An urgent one that only lacks a slot is
    /// tried again shortly, if no regular run is due before: when a host dies, all its checks want to be
    /// probed at once. Any other is made up for if the next run is long in coming, at a leisurely pace,
    /// since very many may be waiting.
    pub(super) fn postpones(
        &mut self,
        index: u32,
        now: Micros,
        why: Option<Extra>,
        skip: Skip,
    ) -> bool {
        let (row, again) = (self.rows.get(index), now + RETRY);
        let is_retry = why == Some(Extra::Confirm) && row.machine.status() == Status::Critical;
        let is_urgent = why.is_some_and(is_urgent) && !is_retry && again < row.due;
        let again = match skip {
            Skip::Saturated | Skip::Destination if is_urgent => Some(again),
            Skip::Saturated | Skip::Destination | Skip::Late => self.soon(&row, again),
            Skip::Overrun | Skip::Shutdown => None,
        };
        let Some(again) = again else { return false };
        self.add(index, (again, why.unwrap_or(Extra::Late)));
        true
    }

    /// Starts an extra probe that was waiting for the one that has just finished.
    pub(super) fn wake_extra(&mut self, index: u32) {
        if self.rows.wake(index).extra.is_none() {
            return;
        }
        let now = self.now();
        let waits = |(due, why): &&mut (Micros, Extra)| *due <= now && is_reaction(*why);
        if let Some((due, _)) = self.rows.wake(index).extra.as_mut().filter(waits) {
            // It only becomes due now, so waiting does not make it late.
            *due = now;
            self.extras.push(Reverse((now, index)));
        }
    }

    /// Passes on an observation to be judged, and schedules an extra probe if necessary.
    pub(super) fn judge(
        &mut self,
        index: u32,
        started: Micros,
        now: Micros,
        observation: &mut Observation,
    ) {
        let is_usual = observation.outcome == Outcome::Success && self.limit_tests.is_empty();
        let retest = if is_usual { None } else { self.test_for_limit(index, started, observation) };
        let row = self.rows.wake(index);
        let Some(check) = row.check.clone() else { return };
        row.delay(now, &check.definition.schedule);
        let next = self.slots.of(index, row.due).unwrap_or(row.due);
        let (outcome, took) = (observation.outcome, observation.duration);
        let ask_again = observation.ask_again;
        self.partners.monitor.observe_in_place(&check, &mut row.machine, observation);
        let ended = Ended { started, now, next, outcome, ask_again, machine: &row.machine };
        let (schedule, thresholds) = (&check.definition.schedule, &check.definition.thresholds);
        let status = row.machine.status();
        // The last of the probes that overlap decides what follows them.
        let is_last = row.flight.is_none();
        let extra = is_last.then(|| row.pacing.after(&ended, schedule, thresholds)).flatten();
        let extra = retest.map(|at| (at.max(now), Extra::Confirm)).or(extra);
        // A probe that started before a connection was cut says nothing about the cut.
        let is_older = row.extra.is_some_and(|(due, why)| due <= now && why == Extra::Tripwire);
        if !is_older {
            let result = ProbeResult { outcome, took, status, now };
            self.wires.judged(index, &check, result, &self.partners.prober);
        }
        let row = self.rows.get(index);
        if let Some(extra) = extra {
            self.add(index, extra);
        } else {
            let (next, turn) = row.next(&check, next);
            check.slot.plan(Some(self.wall(next)), turn);
        }
    }

    /// When to probe a check because its next run is long in coming; `None` if it is not. A new check
    /// without a result counts as critical, which takes its instance out of service, and one with
    /// another target shows the status of the former. Many of them are spread over a longer time.
    pub(super) fn soon(&self, row: &Row, from: Micros) -> Option<Micros> {
        let window = SOON.max(Micros::from(self.rows.positions().end) * SPACE);
        (row.due - from > window).then(|| from + row.phase.lot() * (window / LOTS))
    }

    /// Starts or ends the maintenance of a check. Afterwards it has no status until it has been probed
    /// again, which happens at once, or one after the other if a whole node returns.
    pub(super) fn maintain(&mut self, index: u32, maintenance: Maintenance, reason: ArcStr) {
        let (now, count) = (self.now(), Micros::from(self.rows.positions().end));
        let row = self.rows.wake(index);
        let Some(check) = row.check.clone() else { return };
        let was_out = row.machine.status() == Status::Maintenance;
        self.partners.monitor.maintain(&check, &mut row.machine, maintenance, reason);
        let returns = was_out && row.machine.status() == Status::Unknown;
        if returns {
            row.abandon();
            row.pacing = Pacing::default();
        }
        row.pacing.forgive(&row.machine);
        let is_delayed = !check.definition.schedule.initial_delay.is_zero()
            && check.slot.last_started().is_none();
        let at = self.next_return.max(now);
        if returns && !is_delayed && at < row.due {
            self.next_return = at + (SOON / count).clamp(SPACE, WIDEST_SPACE);
            self.add(index, (at, Extra::Operator));
        }
    }

    /// Opens the tripwires whose turn it is.
    pub(super) fn open_wires(&mut self, now: Micros) {
        while let Some(index) = self.wires.take_due(now) {
            self.open_wire(index, now);
        }
    }

    fn open_wire(&mut self, index: u32, now: Micros) {
        let row = self.rows.get(index);
        if let Some(check) = &row.check
            && row.machine.status() == Status::Passing
        {
            let renewal = |latest| self.slots.renewal(check, now, latest);
            self.wires.open(index, check, (now, renewal), &self.partners.prober);
        }
    }

    /// Handles the end of a tripwire, whether cut by the target or expired.
    pub(super) fn hear(&mut self, end: &End) {
        let now = self.now();
        match self.wires.ended(end, now) {
            Some(Then::Ask(index)) => {
                let row = self.rows.wake(index);
                let Some(check) = &row.check else { return };
                debug!(check = %check.key(), "Target closed an idle connection");
                check.slot.hinted(clock::now());
                // No rate limit closes an idle connection, so what the next probes find counts.
                self.limit_tests.insert(index, LimitTest::default());
                if let Some(extra) = row.pacing.tripped(now, &check.definition.schedule) {
                    self.add(index, extra);
                }
            }
            Some(Then::Renew(index)) => self.open_wire(index, now),
            None => {}
        }
    }
}

/// Whether the probe is a reaction to something that has just happened.
pub(super) const fn is_reaction(why: Extra) -> bool {
    match why {
        Extra::Tripwire | Extra::Operator => true,
        Extra::New | Extra::Late | Extra::Confirm | Extra::Asked => false,
    }
}

/// Whether the probe is about a status that may be wrong now.
const fn is_urgent(why: Extra) -> bool {
    match why {
        Extra::Confirm | Extra::Asked | Extra::Tripwire | Extra::Operator => true,
        Extra::New | Extra::Late => false,
    }
}
