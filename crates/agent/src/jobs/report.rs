//! What a job says about its runs: that one begins, and how it has ended.

use std::{fmt::Write as _, time::Duration};

use serde::{Deserialize, Serialize};

use rollcall_judge::incident::why::{JOB_FAILED, JOB_SUCCEEDED};
use rollcall_model::{clock::Timestamp, duration::Period};
use rollcall_store::row::Health;

use crate::output::MAX_OUTPUT;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Success,
    /// With the exit status, if that is known.
    Failure(Option<u8>),
}

/// The end of a run.
#[derive(Debug)]
pub struct Report {
    pub outcome: Outcome,
    /// The job's own words, such as the start of its log.
    pub text: String,
}

/// The times of a job that reports when it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Timing {
    started_millis: Option<i64>,
    took_millis: Option<u64>,
}

impl Report {
    /// Most bytes of a text that are used.
    pub const MAX_TEXT: usize = MAX_OUTPUT;

    pub(super) const fn status(&self) -> Health {
        match self.outcome {
            Outcome::Success => Health::Passing,
            Outcome::Failure(_) => Health::Critical,
        }
    }

    /// The output of the job's check.
    pub(super) fn output(&self, took: Option<Duration>) -> String {
        let mut output = match self.outcome {
            Outcome::Success => JOB_SUCCEEDED.to_owned(),
            Outcome::Failure(None) => JOB_FAILED.to_owned(),
            Outcome::Failure(Some(code)) => format!("{JOB_FAILED} with exit status {code}"),
        };
        if let Some(took) = took {
            write!(output, " after {}", rounded(took)).expect("a string takes everything");
        }
        if !self.text.trim().is_empty() {
            output.extend([": ", self.text.trim()]);
        }
        if output.len() > MAX_OUTPUT {
            output.truncate(output.floor_char_boundary(MAX_OUTPUT - '…'.len_utf8()));
            output.push('…');
        }
        output
    }
}

fn rounded(time: Duration) -> Period {
    if time.as_secs() == 0 { time.into() } else { Period::from_secs(time.as_secs()) }
}

impl Timing {
    /// When the run began that has not reported its end.
    pub fn started(self) -> Option<Timestamp> {
        self.started_millis.map(Timestamp::from_millis)
    }

    /// How long the latest run took that has reported its beginning and its end.
    pub fn took(self) -> Option<Duration> {
        self.took_millis.map(Duration::from_millis)
    }

    pub(super) const fn begun(self, now: Timestamp) -> Self {
        Self { started_millis: Some(now.millis()), ..self }
    }

    /// Forgets a beginning whose end has not been reported, if no report can belong to it any more.
    pub(super) fn unless(self, is_over: impl Fn(Timestamp) -> bool) -> Self {
        if self.started().is_some_and(is_over) {
            Self { started_millis: None, ..self }
        } else {
            self
        }
    }

    /// The times after the end of a run, and how long that has taken, if its beginning is known.
    pub(super) fn ended(self, now: Timestamp) -> (Self, Option<Duration>) {
        let took = self.started_millis.and_then(|at| u64::try_from(now.millis() - at).ok());
        let timing = Self { started_millis: None, took_millis: took.or(self.took_millis) };
        (timing, took.map(Duration::from_millis))
    }
}
