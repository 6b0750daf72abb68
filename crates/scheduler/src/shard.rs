//! A prober thread, with its timing wheel, its probes in flight and the state of its checks.
//!
//! A single loop owns everything. It waits for commands, for finished probes, and for the next time
//! at which something is due: a tick of the wheel, a slot, or a probe outside the grid (`pacing`).
//! The last are few and have their own queue. Only probes in flight are tasks, and only those that
//! are not plain (`probe::Plain`). A run that cannot start on time is skipped and counted, never
//! queued: late probes would distort latencies, and a queue of them would hit a recovering target
//! all at once.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, HashMap},
    sync::Arc,
    time::Duration,
};

use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error};

use rollcall_judge::{Machine, self_health::SelfHealth};
use rollcall_model::{
    Extra, Observation, Outcome, Schedule,
    clock::{Anchor, Timestamp},
};
use rollcall_monitor::{
    Monitor,
    checks::{Check, Command, Start},
    uplink::Sign,
};
use rollcall_probe::{Endpoint, Host, Prober};
use rollcall_runtime::metrics::{Daemon, Skip};

use super::{
    pacing::due_after,
    plan::{self, Grid, Micros, micros},
    pulse::{self, Beat},
    rate_limit::LimitTest,
    row::{FlightId, Row},
    rows::Rows,
    slots::{self, Planned, Slots, Turn},
    stall::{Departure, Stall},
    tripwire::Wires,
    wheel::{Step, Wheel},
};

mod extra;
mod flights;
mod refusals;
mod silence;
mod traced;

use flights::{Flight, Flights};
use silence::Silences;

/// A run that is later than this, or than half its interval, is skipped: see
/// [`Shard::lateness_bound`].
const MAX_LATENESS: Micros = 1_000_000;

/// Most runs that start before those in flight get their turn. Thousands at once, after a delay, would
/// each take a new socket and find no cache warm, and so make the delay longer and longer.
const IN_A_ROW: usize = 96;

/// Steps of the wheel in a tick. The runs of a tick start in the order of their steps, so that the most
/// overdue do not also wait for all others.
const STEPS: Step = 5;

/// The limits of a shard.
#[derive(Debug, Clone, Copy)]
pub(super) struct Settings {
    /// Runs due within one tick start together.
    pub(super) tick: Duration,
    /// Most probes in flight.
    pub(super) max_in_flight: usize,
    /// Most probes in flight to the same host.
    pub(super) max_per_host: usize,
    /// Most idle connections held as tripwires.
    pub(super) max_tripwires: usize,
}

/// The components that a shard works with.
#[derive(Debug, Clone)]
pub(super) struct Partners<P> {
    pub(super) prober: P,
    pub(super) monitor: Monitor,
    pub(super) metrics: Daemon,
    pub(super) self_health: SelfHealth,
    pub(super) beat: Beat,
}

#[derive(Debug)]
pub(super) struct Shard<P> {
    settings: Settings,
    partners: Partners<P>,
    anchor: Anchor,
    tick: Micros,
    wheel: Wheel,
    slots: Slots,
    rows: Rows,
    hosts: HashMap<Host, usize, foldhash::fast::RandomState>,
    flights: Flights,
    last_flight: FlightId,
    fired: Vec<u32>,
    /// Probes outside the grid, with their rows. An entry is void if its row no longer waits for
    /// it.
    extras: BinaryHeap<Reverse<(Micros, u32)>>,
    /// When the next check may be probed whose maintenance has ended.
    next_return: Micros,
    wires: Wires,
    /// By row, for the few checks that have had extra probes lately.
    limit_tests: HashMap<u32, LimitTest, foldhash::fast::RandomState>,
    stall: Stall,
    silences: Silences,
}

impl<P: Prober> Shard<P> {
    pub(super) fn new(settings: Settings, partners: Partners<P>, anchor: Anchor) -> Self {
        let tick = micros(settings.tick).max(1);
        Self {
            flights: Flights::new(settings.max_in_flight, partners.monitor.tracer()),
            wires: Wires::new(settings.max_tripwires, partners.metrics.clone()),
            settings,
            partners,
            anchor,
            tick,
            wheel: Wheel::default(),
            slots: Slots::new(tick),
            rows: Rows::default(),
            hosts: HashMap::default(),
            last_flight: FlightId::MIN,
            fired: Vec::new(),
            extras: BinaryHeap::new(),
            next_return: 0,
            limit_tests: HashMap::default(),
            stall: Stall::new(),
            silences: Silences::default(),
        }
    }

    /// Runs until `commands` closes, then lets the probes in flight finish, until `cut`.
    pub(super) async fn run(
        mut self,
        mut commands: mpsc::Receiver<Vec<Command>>,
        cut: CancellationToken,
    ) {
        self.flights.open(&self.partners.prober);
        let wake = sleep_until(Instant::now());
        tokio::pin!(wake);
        loop {
            self.partners.beat.at(self.now());
            let (due, flying) = (self.next_wake(), !self.flights.is_empty());
            let next = self.stall.doze(due, flying, &self.partners.self_health);
            if !flying && wake.deadline() < next && !wake.is_elapsed() {
                // Tokio would still wake the thread at the old time, which costs as much as a probe.
                wake.set(sleep_until(next));
            } else if wake.deadline() != next {
                wake.as_mut().reset(next);
            }
            tokio::select! {
                biased;
                () = &mut wake => {}
                () = self.flights.wait() => {}
                Some(end) = self.wires.next_end() => self.hear(&end),
                batch = commands.recv() => match batch {
                    Some(batch) => batch.into_iter().for_each(|command| self.take(command)),
                    None => break,
                },
            }
            self.land_all();
            self.review_silences();
            self.fire();
        }
        self.drain(cut).await;
    }

    async fn drain(mut self, cut: CancellationToken) {
        while !self.flights.is_empty() {
            let deadline = self.flights.next_deadline();
            tokio::select! {
                () = self.flights.wait() => {}
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {}
                () = cut.cancelled() => {
                    self.partners.metrics.skip(Skip::Shutdown, self.flights.len() as u64);
                    return;
                }
            }
            self.land_all();
        }
    }

    fn land_all(&mut self) {
        let mut landed = self.flights.take_landed();
        if landed.is_empty() {
            return;
        }
        self.stall.wake(&self.partners.self_health);
        let now = self.now();
        for (flight, observation) in &mut landed {
            self.land(flight, observation.as_mut(), now);
        }
        self.flights.reuse(landed);
    }

    /// The current time on the scale of the plan.
    fn now(&self) -> Micros {
        micros(Instant::now().saturating_duration_since(self.anchor.instant()))
    }

    /// When the loop has to wake up: for the next thing that is due, or for its next beat.
    fn next_wake(&self) -> Instant {
        let round = self.now() + micros(pulse::ROUND);
        let due = self.next_tick().unwrap_or(round);
        let extra = self.extras.peek().map_or(round, |Reverse((due, _))| *due);
        let opening = self.wires.next_opening().unwrap_or(round);
        let turn = self.slots.next_turn(!self.flights.is_empty()).unwrap_or(round);
        let review = self.silences.next_review().unwrap_or(round);
        let next = self.instant(due.min(round).min(extra).min(opening).min(turn).min(review));
        self.flights.next_deadline().map_or(next, |deadline| deadline.min(next))
    }

    fn take(&mut self, command: Command) {
        match command {
            Command::Run(check, start) => self.admit(check, start),
            Command::Stop(key) => {
                if let Some(row) = self.rows.find(&key) {
                    self.retire(row);
                }
            }
            Command::Maintain { key, maintenance, reason } => {
                let Some(index) = self.rows.find(&key) else { return };
                self.maintain(index, maintenance, reason);
                self.rows.rest(index, self.now());
            }
            Command::Recheck(key) => {
                let is_follow_up = self.partners.monitor.take_follow_up(&key);
                let Some(index) = self.rows.find(&key) else { return };
                let now = self.now();
                let row = self.rows.wake(index);
                // Unless there are follow-ups, the test is idle, and the result counts.
                let test = self.limit_tests.entry(index).or_default();
                if is_follow_up && let Some(check) = &row.check {
                    test.follow_up(now, &check.definition.schedule);
                }
                let extra = row.pacing.recheck(now, &row.machine);
                self.add(index, extra);
            }
        }
    }

    /// Adds a check to the schedule, replacing the one with the same key if there is one. With
    /// [`Start::InPlace`] it takes over the state and the pending extra probe of the previous one,
    /// the probe in flight if both send the same, and the next run if the grid is the same.
    fn admit(&mut self, check: Arc<Check>, start: Start) {
        let key = check.key();
        let schedule = &check.definition.schedule;
        let grid = Grid::new(key.stable_hash(), schedule, &self.anchor);
        let last = check.slot.last_started().filter(|_| schedule.pace.fixed_delay);
        let last = last.map(|last| self.planned(last));
        let grid = last.map_or(grid, |last| grid.through(last));
        let now = self.now();
        let from = now + micros(schedule.initial_delay);
        // The run at the grid point of the last probe has taken place, wherever its jitter puts it.
        let after_last = last.map_or(from, |last| last.min(now) + plan::jitter(schedule) + 1);
        let mut row = Row::new(&grid, grid.first_from(from.max(after_last)));
        let existing = self.rows.find(&key);
        let before = existing.and_then(|existing| self.rows.get(existing).check.clone());
        let is_other = before.is_some_and(|before| !before.asks_the_same_as(&check));
        let is_untried = is_other || matches!(start, Start::Afresh(_));
        match (start, existing) {
            (Start::Afresh(machine), _) => {
                row.machine = machine;
                self.resume(&mut row, &check, &grid);
            }
            (Start::InPlace, Some(existing)) => self.hand_over(existing, &check, &mut row),
            // The check table and the scheduler only disagree if a command was lost, so start afresh.
            (Start::InPlace, None) => {}
        }
        if row.extra.is_none() && is_untried {
            row.extra = self.soon(&row, from).map(|due| (due, Extra::New));
        }
        let is_same_run = |existing: &u32| self.rows.get(*existing).due == row.due;
        let slot = existing.filter(is_same_run).and_then(|it| self.slots.of(it, row.due));
        let limit_test = existing.and_then(|existing| self.limit_tests.remove(&existing));
        if let Some(existing) = existing {
            self.retire(existing);
        }
        self.slots.count(schedule);
        check.slot.judged(&row.machine);
        row.check = Some(check);
        self.partners.metrics.queue_length.inc();
        let extra = row.extra;
        let index = self.rows.add(row);
        self.limit_tests.extend(limit_test.map(|test| (index, test)));
        self.extras.extend(extra.map(|(due, _)| Reverse((due, index))));
        if let Some((slot, existing)) = slot.zip(existing) {
            self.slots.hand_over(slot, existing, index);
            self.wheel.insert(existing, self.step(now));
        }
        self.await_due(index, slot);
        self.rows.rest(index, now);
    }

    /// Continues a check after a restart. If a probe was due between its last and its next one, their
    /// results are not consecutive. After a long time without probes it does not back off any more.
    fn resume(&self, row: &mut Row, check: &Check, grid: &Grid) {
        let Some(last) = check.slot.last_started() else { return };
        let last = self.planned(last);
        let (schedule, thresholds) = (&check.definition.schedule, &check.definition.thresholds);
        // The last one may have started up to half a tick or slot before it was due. How long it took is
        // not known.
        let took = micros(schedule.longest_delay());
        let early = slots::width(schedule) / 2;
        let ended = last + self.tick + took;
        let due = due_after((ended, early), &row.machine, grid, schedule, thresholds);
        let is_wrong = last > self.now();
        if due < row.due || is_wrong {
            row.machine.interrupt();
        }
        let longest = plan::interval(schedule) * Micros::from(schedule.pace.max_backoff);
        if self.now() - last > longest || is_wrong {
            row.pacing.forgive(&row.machine);
        }
    }

    fn hand_over(&self, existing: u32, check: &Check, row: &mut Row) {
        let existing = self.rows.get(existing);
        row.machine = existing.machine;
        row.pacing = existing.pacing;
        row.extra = existing.extra;
        if let Some(before) = &existing.check {
            if before.definition.schedule.has_same_grid(&check.definition.schedule) {
                (row.phase, row.number, row.due) = (existing.phase, existing.number, existing.due);
            }
            self.partners.monitor.hand_over(before, check, &row.machine);
            if before.asks_the_same_as(check) {
                (row.flight, row.flying) = (existing.flight, existing.flying);
            }
        }
    }

    /// Removes a check from the schedule. Its row becomes free once it has fired.
    fn retire(&mut self, index: u32) {
        if let Some(check) = &self.rows.get(index).check {
            self.slots.discount(&check.definition.schedule);
        }
        self.rows.vacate(index);
        self.wires.forget(index);
        self.limit_tests.remove(&index);
        self.partners.metrics.queue_length.dec();
    }

    /// Announces the next run of a row, and puts it into the wheel unless it has a slot.
    fn await_due(&mut self, index: u32, slot: Option<Micros>) {
        let row = self.rows.get(index);
        let due = row.due;
        if let Some(check) = &row.check {
            let (next, turn) = row.next(check, slot.unwrap_or(due));
            let is_known = !row.awaits_end(&check.definition.schedule);
            check.slot.plan(is_known.then(|| self.wall(next)), turn);
        }
        if slot.is_none() {
            // Round to the nearest tick, so that a run starts at most half a tick early or late.
            self.wheel.insert(index, self.step(due + self.tick / 2));
        }
    }

    /// The step of the wheel that a time is in.
    const fn step(&self, time: Micros) -> Step {
        time.saturating_mul(STEPS) / self.tick
    }

    /// The next tick at which a run may be due.
    fn next_tick(&self) -> Option<Micros> {
        self.wheel.next_stop().map(|stop| stop / STEPS * self.tick)
    }

    /// Starts or skips all runs that are due.
    fn fire(&mut self) {
        let now = self.now();
        self.fire_extras(now);
        self.open_wires(now);
        while let Some(turn) = self.slots.take(now, !self.flights.is_empty()) {
            self.fire_row(turn.row, now, Some(turn));
        }
        if self.next_tick().is_some_and(|tick| now < tick) {
            return;
        }
        let mut fired = std::mem::take(&mut self.fired);
        // Counted from now and not from the tick, so that a timer that is always late makes no run late.
        self.wheel.advance(self.step(now) + STEPS - 1, &mut fired);
        for (before, some) in fired.chunks(IN_A_ROW).enumerate() {
            if before > 0 {
                self.flights.expect_events();
                self.land_all();
            }
            self.rows.prefetch(some);
            for index in some {
                self.fire_row(*index, now, None);
            }
        }
        fired.clear();
        self.fired = fired;
    }

    fn fire_row(&mut self, index: u32, now: Micros, turn: Option<Turn>) {
        let row = self.rows.wake(index);
        let Some(check) = row.check.clone() else {
            self.rows.release(index);
            return;
        };
        // A run that has been delayed meanwhile fires early, and has to be inserted again.
        let soon = turn.map_or(now + self.tick / 2, |_| now.max(row.due));
        let last = Planned { due: row.due, start: turn.map_or(row.due, |turn| turn.slot) };
        let mut slot = None;
        if row.due <= soon {
            let (schedule, thresholds) = (&check.definition.schedule, &check.definition.thresholds);
            let due = turn.map_or(row.due, |turn| turn.latest);
            let passed = row.pass(soon, schedule);
            slot = self.slots.place(index, row, last, now);
            let number = row.number - 1 + row.phase.lot();
            if !row.awaits_end(schedule) {
                self.partners.metrics.skip(Skip::Late, passed - 1);
                // Extra probes, and one whose silence is being confirmed, stand for the runs that come
                // due meanwhile.
                let is_covered = row.flight.is_some()
                    && (row.is_extra || row.pacing.doubts_silence(&row.machine, &check.definition));
                if is_covered {
                    row.pacing.covered(&row.machine, schedule);
                }
                if !row.pacing.leaves_out(number, &row.machine, schedule, thresholds) && !is_covered
                {
                    self.start(index, check, due, None);
                }
            }
        }
        self.await_due(index, slot);
    }

    fn start(&mut self, index: u32, check: Arc<Check>, due: Micros, why: Option<Extra>) {
        // Other runs of the same tick may have started first, which takes time.
        let started = self.now();
        let lateness = (started - due).max(0);
        let lag = Duration::from_micros(lateness.unsigned_abs());
        self.partners.self_health.started(lag);
        if let Some(skip) = self.obstacle(index, &check, lateness, why) {
            if self.postpones(index, started, why, skip) {
                return;
            }
            self.partners.metrics.skip(skip, 1);
            debug!(check = %check.key(), reason = skip.as_str(), "Run skipped");
            return;
        }
        if let Some(destination) = check.target.destination() {
            *self.hosts.entry(destination.host.clone()).or_default() += 1;
        }
        self.last_flight = self.last_flight.saturating_add(1);
        let row = self.rows.wake(index);
        if row.flight.is_some() {
            row.pacing.spend(started, &check.definition.schedule);
        }
        let id = *row.flight.get_or_insert(self.last_flight);
        row.flying += 1;
        let overlap = row.overlap(started);
        let room = Duration::from_micros((row.due - started).max(0).unsigned_abs());
        let room = room.min(check.definition.schedule.interval);
        if let Some(why) = why {
            row.is_extra = true;
            if extra::is_reaction(why) {
                row.pacing.exempt(&row.machine, &check.definition.thresholds);
            }
            self.partners.metrics.extra(why).inc();
        }
        self.partners.metrics.probes_in_flight(check.target.probe_type()).inc();
        self.partners.metrics.lag.observe(lag.as_secs_f64());
        let timeout = self.partners.self_health.stretch(check.definition.schedule.timeout, room);
        let departure = self.stall.depart(timeout);
        let flight = Flight { row: index, id, check, started, departure, is_traced: false };
        self.flights.start(&self.partners.prober, flight, timeout);
        if let Some(at) = overlap {
            self.add(index, (at, Extra::Confirm));
        }
    }

    /// Why a run cannot start now, if there is a reason.
    fn obstacle(
        &self,
        index: u32,
        check: &Check,
        lateness: Micros,
        why: Option<Extra>,
    ) -> Option<Skip> {
        let to_host = || check.target.destination().and_then(|to| self.hosts.get(&to.host));
        let (row, in_flight) = (self.rows.get(index), self.flights.len());
        let fills_a_host = |n: &usize| *n >= room_for(&row.machine, self.settings.max_per_host);
        if row.flight.is_some() && why != Some(Extra::Confirm) {
            Some(Skip::Overrun)
        } else if lateness > self.lateness_bound(&check.definition.schedule) {
            Some(Skip::Late)
        } else if in_flight >= room_for(&row.machine, self.settings.max_in_flight) {
            Some(Skip::Saturated)
        } else if fills_a_host(&in_flight) && to_host().is_some_and(fills_a_host) {
            Some(Skip::Destination)
        } else {
            None
        }
    }

    fn land(&mut self, flight: &Flight, observation: Option<&mut Observation>, now: Micros) {
        let Flight { row, id, ref check, started, departure, .. } = *flight;
        self.partners.metrics.probes_in_flight(check.target.probe_type()).dec();
        if let Some(Endpoint { host, .. }) = check.target.destination()
            && let Some(count) = self.hosts.get_mut(host)
        {
            *count -= 1;
            if *count == 0 {
                self.hosts.remove(host);
            }
        }
        if observation.is_none() {
            self.partners.metrics.panics.inc();
            error!(check = %check.key(), "Probe panicked; this is a bug in rollcall, not a failure \
                                        of the target");
        }
        // If the check has been stopped, has a new target or a later result, nobody waits for this.
        let Some(row) = self.waiting(row, id, check) else { return };
        let Some(observation) = observation else { return self.finish(row, started, now, None) };
        let Partners { self_health, metrics, monitor, .. } = &self.partners;
        let (outcome, sign) = (observation.outcome, Sign::of(&check.target, observation));
        self.stall.weigh(departure, observation, self_health, metrics);
        match sign {
            Sign::Silence => {
                let flight = Flight { row, ..flight.clone() };
                return self.meet_silence(flight, outcome, observation.clone(), now);
            }
            Sign::Answer(peer) => monitor.uplink().answered(check, peer, self.instant(started)),
            Sign::Nothing => {}
        }
        self.finish(row, started, now, Some((outcome, observation)));
    }

    /// Ends a row's wait for a probe. The result has the probe's own outcome, and what counts of it.
    #[inline]
    fn finish(
        &mut self,
        row: u32,
        started: Micros,
        now: Micros,
        result: Option<(Outcome, &mut Observation)>,
    ) {
        self.rows.wake(row).landed(result.as_ref().map(|(outcome, _)| *outcome));
        if let Some((_, observation)) = result {
            self.judge(row, started, now, observation);
        }
        self.wake_extra(row);
        self.rows.rest(row, started);
    }

    /// Converts a time of the plan to one of the monotonic clock.
    fn instant(&self, at: Micros) -> Instant {
        self.anchor.instant() + Duration::from_micros(at.max(0).unsigned_abs())
    }

    /// Converts a time of the plan to wall-clock time.
    fn wall(&self, at: Micros) -> Timestamp {
        Timestamp::from_millis(self.anchor.wall().millis() + at / 1000)
    }

    /// Converts wall-clock time to a time of the plan.
    fn planned(&self, at: Timestamp) -> Micros {
        (at.millis() - self.anchor.wall().millis()).saturating_mul(1000)
    }

    /// The row that waits for a probe: the one it started from, or the one its check has moved to.
    fn waiting(&self, row: u32, id: FlightId, check: &Check) -> Option<u32> {
        let waits = |row: &u32| self.rows.flight(*row) == Some(id);
        let moved = || self.rows.find(&check.key()).filter(waits);
        Some(row).filter(waits).or_else(moved)
    }

    /// Runs that are later than this are skipped, so that a daemon that was suspended or starved
    /// does not start everything it missed at once. A delay of two ticks still counts as on time,
    /// since the wheel is no more precise.
    fn lateness_bound(&self, schedule: &Schedule) -> Micros {
        MAX_LATENESS.min(plan::interval(schedule) / 2).max(2 * self.tick)
    }
}

/// How many probes may be in flight, of `most`, for one of this check to start. Targets that hang
/// occupy their slot for the whole timeout, and many of them would leave no room for healthy ones. The
/// last quarter is therefore reserved for checks that are not failing.
fn room_for(machine: &Machine, most: usize) -> usize {
    if machine.streak().failures() > 0 { most - most / 4 } else { most }
}
