//! Processes observations: counts them, judges them, and passes on what has changed.
//!
//! Prober threads call the monitor once per finished probe. It does not fail and hardly ever waits:
//! counting takes a few stores into the check's state, and only a change of status, which is rare, is
//! written to the event log and wakes subscribers. Meanwhile the result is being recorded, so that
//! nobody sees a part of it and none of it is lost.
//!
//! What is observed is held in [`checks`] (which checks there are), [`state`] (their results) and
//! [`events`] (their transitions).
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
use tracing::{debug, info};

use rollcall_judge::{Change, Machine, Maintenance, Verdict};
use rollcall_model::{
    Cause, CheckKey, Observation, Outcome, Status, Transition,
    clock::{self, Timestamp},
};
use rollcall_outbound::traces::Tracer;
use rollcall_probe::ProbeType;
use rollcall_runtime::metrics::Daemon;

use crate::{
    checks::{Check, CheckTable, checkpoint::log::Recording},
    events::Log,
    recording::{Entry, Input},
    state::{Extras, Kept},
};

pub mod authority;
pub mod availability;
pub mod blind_spots;
pub mod checks;
pub mod cluster;
mod compat;
pub mod election;
pub mod events;
pub mod hub;
pub mod incidents;
pub mod latency;
pub mod mutes;
pub mod node_report;
pub mod notices;
pub mod posts;
pub mod profiles;
pub mod recording;
pub mod services;
pub mod shared_list;
pub mod state;
pub mod status_page;
pub mod uplink;

/// Processes observations and maintenance, and reports changes of status.
#[derive(Debug, Clone)]
pub struct Monitor {
    check_table: Arc<CheckTable>,
    events: Log,
    metrics: Daemon,
    attempts: usize,
    native_histograms: bool,
    tracer: Option<Tracer>,
}

impl Monitor {
    /// Creates a monitor that reports to these, and keeps the default number of attempts.
    pub fn new(check_table: Arc<CheckTable>, events: Log, metrics: Daemon) -> Self {
        Self {
            check_table,
            events,
            metrics,
            attempts: Kept::default().get(),
            native_histograms: false,
            tracer: None,
        }
    }

    /// Returns the monitor with another number of attempts to keep for each check.
    #[must_use]
    pub fn keeping(self, attempts: Kept) -> Self {
        Self { attempts: attempts.get(), ..self }
    }

    /// Sets whether durations are also counted in native histograms.
    #[doc(hidden)]
    pub fn with_native_histograms(self, native_histograms: bool) -> Self {
        Self { native_histograms, ..self }
    }

    /// Has the probes that are reported to this monitor traced.
    #[doc(hidden)]
    pub fn with_tracer(self, tracer: Option<Tracer>) -> Self {
        Self { tracer, ..self }
    }

    #[doc(hidden)]
    pub fn tracer(&self) -> Option<Tracer> {
        self.tracer.clone()
    }

    #[doc(hidden)]
    pub fn uplink(&self) -> &uplink::Uplink {
        self.check_table.uplink()
    }

    /// See [`CheckTable::take_follow_up`].
    #[doc(hidden)]
    pub fn take_follow_up(&self, key: &CheckKey) -> bool {
        self.check_table.take_follow_up(key)
    }

    /// Makes a check stale at once that the daemon is cut off from, so that this time is unknown to the public.
    #[doc(hidden)]
    pub fn cut_off_from(&self, check: &Check, machine: &Machine) {
        self.uplink().missed(check);
        if machine.verdict() != Verdict::Unknown && check.slot.grow_stale() {
            self.check_table.touch();
            self.check_table.dirty().output_changed(&check.key());
        }
    }

    /// Processes a finished probe. An inconclusive result is counted but not judged, since it says
    /// nothing about the target.
    pub fn observe(&self, check: &Check, machine: &mut Machine, mut observation: Observation) {
        self.observe_in_place(check, machine, &mut observation);
    }

    /// Like [`Self::observe`], without moving the result, which is large.
    #[doc(hidden)]
    pub fn observe_in_place(
        &self,
        check: &Check,
        machine: &mut Machine,
        observation: &mut Observation,
    ) {
        let is_excused = matches!(observation.outcome, Outcome::Failure(_))
            && self.check_table.graces().excuse(check, observation);
        debug!(
            check = %check.key(),
            outcome = ?observation.outcome,
            duration = ?observation.duration,
            detail = observation.detail.as_deref(),
            "Probe finished"
        );
        self.check_table.meter(check, machine, observation);
        self.check_table
            .change_log()
            .compare_certificate(check, observation.certificate.as_deref());
        let mut recording = self.check_table.recent().begin();
        let (verdict, was_wavering) = (machine.verdict(), machine.is_wavering());
        let change = machine.observe(&check.definition.thresholds, observation.outcome);
        // Consumers read the last output in favour of the status, which this result may replace.
        let agrees = machine.agrees(&check.definition.thresholds, observation.outcome);
        let output = if agrees { None } else { check.current_output(&check.slot.read()) };
        let is_forecast = check.definition.probe.is_forecast(observation);
        let says_otherwise = check.slot.record_as(observation, self.attempts, is_forecast);
        if !is_excused {
            check.class.slot.record(observation);
            if check.class.slot.has_extras() {
                self.record_extras(check, observation);
            }
        }
        recording.add(check, observation, machine.streak());
        if says_otherwise || machine.verdict() != verdict {
            recording.changed(check);
        }
        if matches!(observation.outcome, Outcome::Inconclusive(_)) {
            check.count_time();
            if let Some(output) = output {
                self.check_table.dirty().keep(&check.key(), output);
            }
            return;
        }
        check.judged(machine);
        // The status of a shared check changes when the daemons agree, and is reported then.
        let at = (change.is_some() && !check.slot.is_shared()).then(clock::now);
        if let Some(at) = at {
            check.slot.changed(at);
        }
        if verdict == Verdict::Critical && agrees && machine.streak().successes() > 0 {
            self.check_table.dirty().recovered(&check.key());
        }
        // Progress towards another verdict is published too, so that it survives a restart. Recorded
        // before the event, whose readers wait for its publication.
        if let Some(output) = output {
            self.check_table.dirty().keep(&check.key(), output);
        } else if machine.verdict() != verdict || was_wavering || machine.is_wavering() {
            self.check_table.dirty().changed(&check.key());
        } else if says_otherwise {
            self.output_changed(check);
        }
        let (Some(change), Some(at)) = (change, at) else { return };
        if change.to == Status::Critical
            && let Some(last) = check.slot.last_sign()
        {
            self.metrics.detected(at.since(last));
        }
        let consecutive = machine.streak().len();
        let observation = Box::new(observation.clone());
        let cause = Cause::Probe { observation, consecutive };
        self.report(transition(check, change, at, cause), recording);
    }

    fn output_changed(&self, check: &Check) {
        self.check_table.dirty().output_changed(&check.key());
        // The check may have been stale until now, which ends without a transition.
        if self.uplink().has_just_returned() {
            self.check_table.touch();
        }
    }

    /// Passes a result on to the native histogram and the recorder, as far as they want it.
    #[inline(never)]
    fn record_extras(&self, check: &Check, observation: &Observation) {
        let Observation { started, duration, outcome, .. } = *observation;
        if self.native_histograms {
            check.class.slot.record_native(duration);
        }
        if check.class.slot.asks_recorder() && !matches!(outcome, Outcome::Inconclusive(_)) {
            self.offer(check, || Entry::new(check, started, duration, Input::Result(outcome)));
        }
    }

    fn offer(&self, check: &Check, entry: impl FnOnce() -> Entry) {
        let otherwise = if self.native_histograms { Extras::Histogram } else { Extras::None };
        self.check_table.recorder().add(check, otherwise, entry);
    }

    /// Lets a check continue from the state of the one it replaces. That state was copied earlier,
    /// and there may have been results since; if so, they are published.
    pub fn hand_over(&self, before: &Check, check: &Check, machine: &Machine) {
        let mut recording = self.check_table.recent().begin();
        let copied = check.slot.read();
        check.continue_from(before);
        check.judged(machine);
        let was_wavering =
            Machine::restore(copied.verdict, copied.streak, Maintenance::Off).is_wavering();
        let now = check.slot.read();
        if now != copied {
            recording.changed(check);
        }
        if now.verdict != copied.verdict || was_wavering || machine.is_wavering() {
            self.check_table.dirty().changed(&check.key());
        } else if (now.last_outcome, now.answer) != (copied.last_outcome, copied.answer)
            || now.detail != copied.detail
        {
            self.check_table.dirty().output_changed(&check.key());
        }
    }

    /// Starts or ends maintenance. After its end, the status is unknown until new results decide.
    pub fn maintain(
        &self,
        check: &Check,
        machine: &mut Machine,
        maintenance: Maintenance,
        reason: ArcStr,
    ) {
        let mut recording = self.check_table.recent().begin();
        let verdict = machine.verdict();
        // A shared check is not on this node: only its owner takes it out of service.
        let is_in_service = check.slot.is_shared()
            && !matches!(check.slot.status(), Status::Unknown | Status::Maintenance);
        let keeps_verdict = is_in_service || keeps_verdict(check, verdict, maintenance);
        let input = if keeps_verdict { Input::Maintenance(maintenance) } else { Input::Reinstated };
        self.offer(check, || Entry::new(check, clock::now(), Duration::ZERO, input));
        let change =
            if keeps_verdict { machine.maintain(maintenance) } else { machine.reinstate() };
        check.judged(machine);
        if machine.verdict() != verdict {
            // An outage that is found now is not detected late.
            check.slot.hinted(clock::now());
            self.check_table.dirty().changed(&check.key());
        }
        if let Some(change) = change.filter(|_| !check.slot.is_shared()) {
            let at = clock::now();
            if keeps_verdict {
                check.slot.changed(at);
            } else {
                check.slot.reinstated(at);
            }
            recording.changed(check);
            self.report(transition(check, change, at, Cause::Operator { reason }), recording);
        }
    }

    /// Reports a change that has been recorded.
    fn report(&self, transition: Transition, recording: Recording<'_>) {
        self.metrics.transition(transition.from, transition.to);
        let event = self.events.push(transition);
        self.check_table.touch();
        drop(recording);
        let Transition { service, key, from, to, cause, .. } = &event.transition;
        info!(
            %service,
            check = %key,
            %from,
            %to,
            reason = cause.word(),
            detail = cause.detail(),
            "Status changed"
        );
    }
}

/// Whether a verdict stays when maintenance is switched. Only that of a job outlasts its end, and a
/// heartbeat, whose time to live says how long it is valid.
fn keeps_verdict(check: &Check, verdict: Verdict, to: Maintenance) -> bool {
    to == Maintenance::On
        || check.definition.is_job()
        || (check.target.probe_type() == ProbeType::Ttl && verdict == Verdict::Passing)
}

fn transition(check: &Check, change: Change, at: Timestamp, cause: Cause) -> Transition {
    let Change { from, to } = change;
    Transition { service: check.service.clone(), key: check.key(), from, to, at, cause }
}
