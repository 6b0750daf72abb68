//! What is sent and expected over a connection, step by step.
//!
//! A step consumes the response up to the end of what it expected. The rest is left for the next
//! step, so two steps can match parts of what a target sends in one go.

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use rollcall_model::Reason;

use super::Bytes;
use crate::{
    PrepareError,
    fault::{Fault, printable},
    pattern::{Expectation, Pattern},
    trace::Trace,
};

/// Maximum number of bytes to read for the response to a step.
const MAX_ANSWER: usize = 64 * 1024;

/// Maximum number of bytes of a response to show.
const SHOWN: usize = 80;

/// Maximum number of steps.
const MAX_STEPS: usize = 16;

/// One step of a dialogue: what to send, then what to expect. Either may be left out.
#[derive(Debug, Clone, PartialEq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "TcpStep")]
pub struct Step {
    /// What to send, with the escapes `\r` `\n` `\t` `\0` `\\` and `\x1f`. Default: nothing.
    pub send: Option<Bytes>,
    /// Text that the first 64 KiB received in this step must contain, with the same escapes as
    /// `send`. Default: nothing.
    pub expect: Option<Bytes>,
    /// Regular expression that must match somewhere in the same 64 KiB. Default: none.
    pub expect_matches: Option<Pattern>,
}

/// All steps, in order.
#[derive(Debug, PartialEq)]
pub(super) struct Dialogue(Box<[Step]>);

impl Step {
    pub(super) fn is_empty(&self) -> bool {
        self.send.is_none() && !self.listens()
    }

    /// Whether the step expects a response.
    fn listens(&self) -> bool {
        self.expect.is_some() || self.expect_matches.is_some()
    }

    fn expectation(&self) -> Expectation<'_> {
        Expectation { text: self.expect.as_ref(), pattern: self.expect_matches.as_ref() }
    }
}

impl Dialogue {
    /// The dialogue with these steps, or with `one` if there are none.
    pub(super) fn of(steps: &[Step], one: Step) -> Result<Self, PrepareError> {
        let conflict = |text| Err(PrepareError::Conflict(text));
        match (steps, one.is_empty()) {
            ([], true) => Ok(Self([].into())),
            ([], false) => Ok(Self([one].into())),
            (_, false) => conflict("use either `dialogue`, or `send` and an expectation, not both"),
            (steps, true) if steps.iter().any(Step::is_empty) => {
                conflict("a step of `dialogue` neither sends nor expects anything; remove it")
            }
            (steps, true) if steps.len() > MAX_STEPS => {
                conflict("`dialogue` has more than 16 steps; split it into two checks")
            }
            (steps, true) => Ok(Self(steps.into())),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the target speaks first.
    pub(super) fn is_greeted(&self) -> bool {
        self.0.first().is_some_and(|first| first.send.is_none())
    }

    /// Whether the last step expects a response, which shows that everything sent has arrived.
    pub(super) fn ends_with_answer(&self) -> bool {
        self.0.last().is_none_or(Step::listens)
    }

    /// Adds to a fault the current step, what it expected and what was received.
    pub(super) fn describe(&self, mut fault: Fault, trace: &Trace) -> Fault {
        let at = usize::from(trace.step);
        let Some(step) = self.0.get(at) else { return fault };
        if step.listens() && !trace.buffer.is_empty() {
            let got = printable(trace.buffer.trim_ascii(), SHOWN);
            let expected = printable(step.expectation().to_string().as_bytes(), SHOWN);
            fault.detail = format!("{}; expected {expected}; got \"{got}\"", fault.detail);
        }
        if self.0.len() > 1 {
            fault.detail = format!("step {} of {}: {}", at + 1, self.0.len(), fault.detail);
        }
        fault
    }

    /// Runs the steps in order until one fails. The trace records the current step.
    pub(super) async fn hold<S>(&self, stream: &mut S, trace: &mut Trace) -> Result<(), Fault>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut received = 0;
        for (number, step) in (0..).zip(&self.0) {
            trace.step = number;
            trace.buffer.drain(..received);
            if let Some(bytes) = &step.send {
                stream
                    .write_all(bytes.as_slice())
                    .await
                    .map_err(|error| Fault::exchange(&error))?;
                stream.flush().await.map_err(|error| Fault::exchange(&error))?;
            }
            received = if step.listens() { hear(step, stream, trace).await? } else { 0 };
        }
        Ok(())
    }
}

/// Waits for the expected response; returns where it ends in the trace's buffer.
async fn hear<S>(step: &Step, stream: &mut S, trace: &mut Trace) -> Result<usize, Fault>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    loop {
        if let Some(end) = step.expectation().end_in(&trace.buffer) {
            return Ok(end);
        }
        if trace.buffer.len() >= MAX_ANSWER {
            return Err(Fault::new(
                Reason::Body,
                "the first 64 KiB of the response are not as expected",
            ));
        }
        let read = trace.fill(stream).await?;
        trace.buffer.truncate(MAX_ANSWER);
        if read == 0 {
            return Err(if trace.buffer.is_empty() {
                let detail = "the target closed the connection without a response";
                Fault::new(Reason::ConnectionReset, detail)
            } else {
                Fault::new(Reason::Body, "the response is not as expected")
            });
        }
    }
}
