//! The test of a class for intermittent errors. A probe that passes costs one load while none runs.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rollcall_judge::error_rate::{Errors, Step, Test};
use rollcall_model::{Answer, Observation, Outcome, Reason, sync::Mutex};

/// Most characters of a probe's output that are kept.
const MAX_DETAIL: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct ErrorTest {
    is_running: AtomicBool,
    /// Whether [`Self::read`] has been called.
    is_known: AtomicBool,
    running: Mutex<Option<Box<(Test, Errors)>>>,
}

impl ErrorTest {
    pub(crate) fn is_running(&self) -> bool {
        self.is_running.load(Relaxed)
    }

    /// Takes a conclusive result, after a `run` of failures of its target. Returns whether errors have been
    /// found or are over, or the test has begun or ceased to want further results.
    pub(crate) fn observe(
        &self,
        observation: &Observation,
        run: u32,
        targets: impl FnOnce() -> u32,
    ) -> bool {
        let (mut running, at) = (self.running.lock(), observation.started.millis());
        let fails = matches!(observation.outcome, Outcome::Failure(_));
        if fails && running.is_none() {
            *running = Some((Test::default(), Errors { since: at, ..Errors::default() }).into());
        }
        let Some((test, errors)) = running.as_deref_mut() else { return false };
        let stage = |it: &Test| (it.percent().is_some(), it.wants_results());
        let before = stage(test);
        if fails || !test.knows_targets() {
            test.set_targets(targets());
        }
        match test.observe(fails, run) {
            Step::Nothing => {}
            Step::Error => describe(errors, observation),
            Step::Onset => {
                errors.since = at;
                describe(errors, observation);
            }
            Step::End => *running = None,
        }
        self.is_running.store(running.is_some(), Relaxed);
        before != running.as_ref().map(|it| stage(&it.0)).unwrap_or_default()
    }

    pub(crate) fn wants_results(&self) -> bool {
        self.running.lock().as_ref().is_some_and(|it| it.0.wants_results())
    }

    /// Changes the test, if one runs.
    pub(crate) fn amend(&self, change: impl FnOnce(&mut Test)) {
        if let Some((test, _)) = self.running.lock().as_deref_mut() {
            change(test);
        }
    }

    /// Forgets all results.
    pub(crate) fn reset(&self) {
        let mut running = self.running.lock();
        *running = None;
        self.is_running.store(false, Relaxed);
    }

    /// The errors, if a test runs. A class that is new continues the `earlier` ones.
    pub(crate) fn read(&self, earlier: impl FnOnce() -> Option<Errors>) -> Option<Errors> {
        if !self.is_known.swap(true, Relaxed)
            && let Some(errors) = earlier()
        {
            let mut running = self.running.lock();
            *running = Some((Test::resumed(errors.percent), errors).into());
            self.is_running.store(true, Relaxed);
        }
        let running = self.is_running().then(|| self.running.lock())?;
        let (test, errors) = running.as_deref()?;
        let percent = test.percent().unwrap_or(0);
        let (is_recent, is_isolated) = (test.is_recent(), !test.is_suspicious());
        Some(Errors {
            percent,
            is_recent,
            is_isolated,
            wants_results: test.wants_results(),
            ..errors.clone()
        })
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
