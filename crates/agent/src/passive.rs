//! Passive checks, whose results are pushed: TTL checks and aliases of other checks.
//!
//! One task handles all of them. A heartbeat sets a check's status and restarts its time to live;
//! if that ends without another heartbeat, the check turns critical, once. An alias follows the
//! checks it follows as soon as they change. Results are judged, counted and published like those
//! of probes.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt as _, future::OptionFuture};
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};
use tokio_util::{
    sync::CancellationToken,
    time::{DelayQueue, delay_queue},
};
use tracing::warn;

use rollcall_judge::{Machine, Verdict, incident::why::MAY_BE_LOST};
use rollcall_model::{CheckKey, Observation, Outcome, Reason, Turn, clock};
use rollcall_monitor::{
    Monitor,
    checks::{Check, Command, Intake, Start},
};
use rollcall_probe::Passive;
use rollcall_store::{Deltas, Subscription, row::Health};

pub use super::output::MAX_OUTPUT;
use super::{
    Agent,
    alias::{AliasResolver, Aliases},
    output, ttl_clock,
};

mod heartbeats;
mod maintenance;

pub(crate) use heartbeats::Heartbeats;

/// [`DelayQueue`] supports delays of up to about two years, so longer ones are set in several
/// steps.
const LONGEST_ALARM: Duration = Duration::from_secs(365 * 86_400);

/// An alarm that is this late means that the process was suspended, and may have missed heartbeats.
const HELD_UP: Duration = Duration::from_secs(1);

/// What is left of a time to live when the sender of its heartbeats seems gone: enough for it to
/// connect again.
const GRACE: Duration = Duration::from_secs(3);

/// A heartbeat, or the renewal of a check's time to live.
#[derive(Debug)]
pub struct Heartbeat {
    key: CheckKey,
    /// The status and the output; `None` for a renewal.
    result: Option<(Health, Box<str>)>,
    /// If set, it is only a hint that the sender, last heard at this time, is gone.
    gone_since: Option<Instant>,
    /// Whether the result stands for a heartbeat that has not come.
    is_missed: bool,
    /// Notified when it has been recorded; dropped if there is no such check.
    taken: oneshot::Sender<()>,
}

impl Heartbeat {
    /// Creates a heartbeat, and a receiver that is notified when it has been recorded.
    pub(super) fn new(
        key: CheckKey,
        status: Health,
        output: Box<str>,
    ) -> (Self, oneshot::Receiver<()>) {
        let (taken, done) = oneshot::channel();
        let result = Some((status, output));
        (Self { key, result, gone_since: None, is_missed: false, taken }, done)
    }

    /// Restarts a check's time to live without a result, unless it has expired.
    pub(super) fn renewal(key: CheckKey) -> Self {
        Self { key, result: None, gone_since: None, is_missed: false, taken: oneshot::channel().0 }
    }
}

/// A check whose results are pushed.
#[derive(Debug)]
struct Entry {
    check: Arc<Check>,
    machine: Machine,
    /// The end of its time to live, if it is running; for an alias, when to look again.
    alarm: Option<Alarm>,
    /// Whether the daemon has been away or stalled since the last heartbeat.
    was_away: bool,
}

impl Entry {
    /// How long the check has been silent; zero if its time to live is not running.
    fn silence(&self) -> Duration {
        let (Some(alarm), Some(Passive::Ttl(ttl))) =
            (self.alarm, self.check.definition.probe.pushed())
        else {
            return Duration::ZERO;
        };
        ttl.saturating_sub(alarm.at.saturating_duration_since(Instant::now()))
    }
}

/// When a check's time to live ends.
#[derive(Debug, Clone, Copy)]
struct Alarm {
    at: Instant,
    key: delay_queue::Key,
}

/// Handles all checks whose results are pushed.
#[derive(Debug)]
pub struct Engine {
    agent: Arc<Agent>,
    monitor: Monitor,
    /// Not a hash map: while that grows, checks would expire late.
    entries: BTreeMap<CheckKey, Entry>,
    aliases: Aliases,
    /// How often the store had rolled changes back when the aliases last learnt of any.
    reverts: u64,
    alarms: DelayQueue<CheckKey>,
}

impl Engine {
    /// Creates an engine without checks.
    pub fn new(agent: Arc<Agent>, monitor: Monitor) -> Self {
        Self {
            aliases: Aliases::new(agent.node()),
            agent,
            monitor,
            entries: BTreeMap::new(),
            reverts: 0,
            alarms: DelayQueue::new(),
        }
    }

    /// Runs until `stop`, or until the channel of commands is closed.
    pub async fn run(
        mut self,
        commands: mpsc::Receiver<Vec<Command>>,
        mut heartbeats: mpsc::Receiver<Heartbeat>,
        stop: CancellationToken,
    ) {
        let mut commands = Intake::new(commands);
        let mut deltas: Option<Subscription> = None;
        loop {
            // Most daemons have no aliases, and should not wake up for every change.
            if deltas.is_some() == self.aliases.is_empty() {
                deltas = self.follow();
            }
            self.update_aliases();
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                some = commands.next() => match some {
                    Some(some) => some.into_iter().for_each(|command| self.take(command)),
                    None => return,
                },
                Some(heartbeat) = heartbeats.recv() => {
                    // It may be about a check whose command has come since they were looked at.
                    for command in commands.arrived() {
                        self.take(command);
                    }
                    self.heartbeat(heartbeat);
                }
                Some(expired) = self.alarms.next() => self.ring(&expired.into_inner()),
                Some(next) = OptionFuture::from(deltas.as_mut().map(Subscription::next)) => {
                    if let Ok(next) = next {
                        self.learn(&next);
                    } else {
                        deltas = self.follow();
                    }
                }
            }
        }
    }

    /// Subscribes to changes of the store if there are aliases, and has them all updated.
    fn follow(&mut self) -> Option<Subscription> {
        let deltas = (!self.aliases.is_empty()).then(|| self.agent.local.store.subscribe_now());
        self.aliases.invalidate_all();
        deltas
    }

    fn take(&mut self, command: Command) {
        match command {
            Command::Run(check, start) => self.admit(&check, start),
            Command::Stop(key) => drop(self.dismiss(&key)),
            Command::Maintain { key, maintenance, reason } => {
                self.maintain(&key, maintenance, reason);
            }
            // These checks cannot be probed on demand.
            Command::Recheck(_) => {}
        }
    }

    fn dismiss(&mut self, key: &CheckKey) -> Option<Entry> {
        self.aliases.remove(key);
        let entry = self.entries.remove(key)?;
        if let Some(alarm) = &entry.alarm {
            self.alarms.remove(&alarm.key);
        }
        Some(entry)
    }

    /// Sets the end of a check's time to live, and notes it for those who show when it is due.
    fn arm(&mut self, key: &CheckKey, at: Instant) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let next = at.min(Instant::now() + LONGEST_ALARM);
        let alarm = match entry.alarm {
            Some(alarm) => {
                self.alarms.reset_at(&alarm.key, next);
                alarm.key
            }
            None => self.alarms.insert_at(key.clone(), next),
        };
        entry.alarm = Some(Alarm { at, key: alarm });
        let due = clock::now().after(at.saturating_duration_since(Instant::now()));
        entry.check.slot.plan(Some(due), Turn::default());
    }

    /// Adds a check, or replaces it. Its time to live goes on, unless another is given: a change of
    /// something else about the instance, or a reload, says nothing about the check.
    fn admit(&mut self, check: &Arc<Check>, start: Start) {
        let existing = self.dismiss(&check.key());
        let pushed = check.definition.probe.pushed();
        let same =
            existing.as_ref().filter(|existing| existing.check.definition.probe.pushed() == pushed);
        let (silence, was_away) =
            (same.map(Entry::silence), existing.as_ref().map(|it| it.was_away));
        let machine = match (start, existing) {
            (Start::Afresh(machine), _) => machine,
            (Start::InPlace, Some(existing)) => {
                self.monitor.hand_over(&existing.check, check, &existing.machine);
                existing.machine
            }
            (Start::InPlace, None) => Machine::default(),
        };
        check.slot.judged(&machine);
        let key = check.key();
        // A check that comes with a verdict has it from before a restart.
        let was_away = was_away.unwrap_or_else(|| {
            machine.verdict() != Verdict::Unknown
                || self.agent.ttl_clock.has_recalled(&check.public_id())
        });
        let entry = Entry { check: Arc::clone(check), machine, alarm: None, was_away };
        self.entries.insert(key.clone(), entry);
        match pushed {
            Some(Passive::Ttl(ttl)) => {
                let left = match silence {
                    Some(silence) => ttl.saturating_sub(silence),
                    None => maintenance::left(check, &machine, ttl)
                        .max(self.agent.ttl_clock.left(&check.public_id(), ttl)),
                };
                // A check that has expired already remains so until the next heartbeat.
                if machine.verdict() != Verdict::Critical {
                    self.arm(&key, Instant::now() + left);
                }
            }
            Some(Passive::Alias(of)) => self.aliases.insert(key, of.clone()),
            None => {}
        }
    }

    fn heartbeat(&mut self, heartbeat: Heartbeat) {
        let Heartbeat { key, result, gone_since, is_missed, taken } = heartbeat;
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let Some(Passive::Ttl(ttl)) = entry.check.definition.probe.pushed() else { return };
        if let Some(last) = gone_since {
            let soon = Instant::now() + GRACE;
            if entry.alarm.is_some_and(|alarm| soon < alarm.at && alarm.at <= last + ttl) {
                self.arm(&key, soon);
            }
            return;
        }
        if let Some((status, output)) = result {
            entry.was_away = false;
            if is_missed {
                miss(&self.agent, &self.monitor, entry, output);
            } else {
                observe(&self.monitor, entry, status, output);
                self.agent.local.metrics.heartbeats.inc();
            }
        } else if entry.alarm.is_none() {
            return;
        }
        self.arm(&key, Instant::now() + ttl);
        // The sender may have stopped waiting.
        taken.send(()).unwrap_or(());
    }

    /// Handles an alarm, which may be only a step towards the end of a long time to live.
    fn ring(&mut self, key: &CheckKey) {
        let Some(alarm) = self.entries.get_mut(key).and_then(|entry| entry.alarm.take()) else {
            return;
        };
        let now = Instant::now();
        if self.aliases.get(key).is_some() {
            self.aliases.outdate(key);
        } else if now < alarm.at {
            self.arm(key, alarm.at);
        } else if now - alarm.at > HELD_UP {
            warn!("The daemon was stalled; TTL checks get more time");
            self.arm(key, now);
            self.forgive();
        } else if let Some(until) = self.excuse_for_cut(key, now) {
            self.arm(key, until);
        } else {
            self.expire(key);
        }
    }

    /// Until when a job is waited for because the daemon is or was cut off.
    fn excuse_for_cut(&mut self, key: &CheckKey, now: Instant) -> Option<Instant> {
        let entry = self.entries.get_mut(key).filter(|it| it.check.definition.is_job())?;
        let Some(Passive::Ttl(ttl)) = entry.check.definition.probe.pushed() else { return None };
        let uplink = self.monitor.uplink();
        let until = if uplink.is_unreachable() {
            now + GRACE
        } else {
            uplink.absence()?.end + ttl.min(ttl_clock::SHORT)
        };
        entry.was_away |= now < until;
        (now < until).then_some(until)
    }

    /// Restarts the time to live of all running checks after heartbeats may have been missed. A job only
    /// gets time to repeat its report, or else stalls could hide for ever that it does not run.
    fn forgive(&mut self) {
        let (now, mut until) = (Instant::now(), Vec::new());
        for (key, entry) in &mut self.entries {
            let definition = &entry.check.definition;
            if let (Some(alarm), Some(Passive::Ttl(ttl))) = (entry.alarm, definition.probe.pushed())
            {
                let left = if definition.is_job() { ttl.min(ttl_clock::SHORT) } else { ttl };
                entry.was_away = true;
                until.push((key.clone(), alarm.at.max(now + left)));
            }
        }
        for (key, at) in until {
            self.arm(&key, at);
        }
    }

    fn expire(&mut self, key: &CheckKey) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let mut output = "TTL expired".to_owned();
        if entry.was_away && entry.check.definition.is_job() {
            output.extend(["; ", MAY_BE_LOST]);
        }
        if let Some(last) = entry.check.slot.read().detail.filter(|last| !last.is_empty()) {
            output.extend([" (last output before timeout follows): ", &*last]);
        }
        miss(&self.agent, &self.monitor, entry, output.into());
    }

    /// Has the aliases updated on which these changes may have an effect.
    fn learn(&mut self, deltas: &Deltas) {
        for change in deltas.iter().flat_map(|delta| &delta.changes) {
            self.aliases.invalidate(change);
        }
        // An alias may have seen a change that was rolled back, of which there is no delta.
        let reverts = self.agent.local.store.read().seen().reverts;
        if reverts != self.reverts {
            self.reverts = reverts;
            self.aliases.invalidate_all();
        }
    }

    /// Updates the aliases that may differ from what they follow.
    fn update_aliases(&mut self) {
        if !self.aliases.has_outdated() {
            return;
        }
        let (mut by_target, mut waiting) = (HashMap::new(), Vec::new());
        for key in self.aliases.take_outdated() {
            let (Some(alias), Some(entry)) = (self.aliases.get(&key), self.entries.get_mut(&key))
            else {
                continue;
            };
            let target = (&alias.node, &alias.service);
            let (health, output) = &*by_target.entry(target).or_insert_with(|| {
                let (tables, own) = (&*self.agent.local.store.read(), self.agent.node());
                let (health, output) =
                    AliasResolver { tables, own, aliases: &self.aliases }.look(alias);
                (health, output::bounded(&output, MAX_OUTPUT))
            });
            if entry.machine.awaits_results()
                && !maintenance::is_current(&self.agent.local, alias, *health)
            {
                waiting.push(key);
                continue;
            }
            let stats = entry.check.slot.read();
            let is_same = super::rows::health(stats.verdict) == Some(*health);
            if !is_same || stats.detail.as_deref() != Some(&**output) {
                observe(&self.monitor, entry, *health, output.clone());
            }
        }
        for key in waiting {
            self.arm(&key, Instant::now() + maintenance::LOOK_AGAIN);
        }
    }
}

fn observe(monitor: &Monitor, entry: &mut Entry, status: Health, output: Box<str>) {
    let outcome = match status {
        Health::Passing => Outcome::Success,
        Health::Warning => Outcome::Warning(Reason::Status),
        Health::Critical | Health::Other => Outcome::Failure(Reason::Status),
    };
    monitor.observe(&entry.check, &mut entry.machine, observation(outcome, output));
}

fn miss(agent: &Agent, monitor: &Monitor, entry: &mut Entry, output: Box<str>) {
    agent.local.metrics.heartbeats_missed.inc();
    let outcome = Outcome::Failure(Reason::TimeoutResponse);
    monitor.observe(&entry.check, &mut entry.machine, observation(outcome, output));
}

fn observation(outcome: Outcome, output: Box<str>) -> Observation {
    Observation { detail: Some(output), ..Observation::new(clock::now(), Duration::ZERO, outcome) }
}
