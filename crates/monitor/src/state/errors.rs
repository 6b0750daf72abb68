//! The meter of a class's errors. A probe that passes costs one load while none runs.

use std::sync::{
    MutexGuard,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use rollcall_judge::error_rate::{Errors, Evidence, Meter, Probed, Step};
use rollcall_model::{Answer, Observation, Reason, sync::Mutex};

/// Most characters of a probe's output that are kept.
const MAX_DETAIL: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct ErrorMeter {
    is_running: AtomicBool,
    /// Whether [`Self::follow`] has been called.
    is_known: AtomicBool,
    running: Mutex<Option<Box<Running>>>,
}

/// A meter, with the times and the words of the failures that it has taken.
#[derive(Debug, Default)]
pub(crate) struct Running {
    pub(crate) meter: Meter,
    pub(crate) errors: Errors,
}

/// What a sample has to hear of at once when it changes.
#[derive(PartialEq, Eq)]
struct Stage {
    evidence: Evidence,
    wants_results: bool,
    is_fading: bool,
}

impl Stage {
    fn of(running: Option<&Running>) -> Self {
        let meter = running.map(|running| &running.meter);
        let evidence = meter.map_or(Evidence::Isolated, Meter::evidence);
        Self {
            evidence,
            wants_results: meter.is_some_and(Meter::wants_results),
            is_fading: evidence == Evidence::Found && meter.is_some_and(|meter| !meter.is_recent()),
        }
    }
}

impl ErrorMeter {
    pub(crate) fn is_running(&self) -> bool {
        self.is_running.load(Relaxed)
    }

    /// Whether errors are likely, or found.
    pub(crate) fn is_likely(&self) -> bool {
        Stage::of(self.running.lock().as_deref()).evidence >= Evidence::Likely
    }

    /// Takes a conclusive result. Returns whether it calls for a sample.
    pub(crate) fn observe(
        &self,
        observation: &Observation,
        probed: &Probed<'_>,
        targets: impl FnOnce() -> u32,
    ) -> bool {
        let mut running = self.running.lock();
        let before = Stage::of(running.as_deref());
        if probed.begins_meter() {
            running.get_or_insert_default();
        }
        let Some(Running { meter, errors }) = running.as_deref_mut() else { return false };
        if probed.fails || !meter.knows_targets() {
            meter.set_targets(targets());
        }
        match meter.observe(probed) {
            Step::Nothing => {}
            Step::Error => describe(errors, observation),
            Step::Onset => {
                errors.since = probed.at;
                describe(errors, observation);
            }
            Step::End => *running = None,
        }
        self.is_running.store(running.is_some(), Relaxed);
        before != Stage::of(running.as_deref())
    }

    /// Changes the meter, if one runs.
    pub(crate) fn amend(&self, change: impl FnOnce(&mut Running)) {
        if let Some(running) = self.running.lock().as_deref_mut() {
            change(running);
        }
    }

    /// Forgets all results.
    pub(crate) fn reset(&self) {
        let mut running = self.running.lock();
        *running = None;
        self.is_running.store(false, Relaxed);
    }

    /// Takes in the errors for which the service has `paged`, if there are any. If the class `continues` their check, it
    /// goes on with them if it is new, and otherwise takes its own suspicion as confirmed.
    pub(crate) fn follow(&self, paged: Option<&Errors>, continues: impl FnOnce(&Errors) -> bool) {
        let is_new = !self.is_known.swap(true, Relaxed);
        let Some(paged) = paged.filter(|paged| continues(paged)) else { return };
        if is_new {
            let resumed = Running { meter: Meter::resumed(paged.percent), errors: paged.clone() };
            *self.running.lock() = Some(Box::new(resumed));
            self.is_running.store(true, Relaxed);
        } else {
            self.amend(|running| running.meter.confirm());
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<Box<Running>>> {
        self.running.lock()
    }
}

fn describe(errors: &mut Errors, failure: &Observation) {
    errors.last_failed = failure.started.millis();
    errors.reason = match (failure.outcome.reason(), failure.answer) {
        (Some(Reason::Status), Answer::Http(code)) => code.to_string().into(),
        (Some(part @ (Reason::Status | Reason::Header | Reason::Body)), _) => {
            format!("an unexpected {part}").into()
        }
        (reason, _) => reason.map_or("", Reason::as_str).into(),
    };
    let detail = failure.detail.as_deref().unwrap_or_default();
    errors.detail = detail.chars().take(MAX_DETAIL).collect::<String>().into();
}
