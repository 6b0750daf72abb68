//! Judges a response.

use std::fmt::Write;

use super::{Probe, Spec, exchange::Received, head::is_redirect, json, retry_after};
use crate::{
    model::{Answer, Phase, Reason, clock},
    probe::{
        fault::{DETAIL_LEN, Fault, printable},
        pattern::contains,
        trace::Trace,
    },
};

/// Maximum number of bytes of a body to show.
const SHOWN_BODY: usize = 100;

/// Maximum number of bytes of an expectation to show.
const SHOWN_EXPECTATION: usize = 60;

impl Probe {
    /// The body of a complete response as it is shown, without credentials; `None` in rollcall's
    /// own form.
    pub(in crate::probe) fn excerpt(&self, trace: &Trace) -> Option<String> {
        let excerpt = self.spec.form.shown_of(&trace.buffer)?;
        Some(match &self.credentials {
            Some(credentials) => credentials.hide(excerpt),
            None => excerpt,
        })
    }

    /// Describes a complete response that is not as expected; `None` in rollcall's own form.
    pub(in crate::probe) fn answered(
        &self,
        url: &str,
        fault: &Fault,
        trace: &Trace,
    ) -> Option<String> {
        let is_answer = fault.outcome.reason() == Some(Reason::Status);
        let text = self.excerpt(trace).filter(|_| is_answer)?;
        let detail = printable(fault.detail.as_bytes(), DETAIL_LEN);
        Some(format!("HTTP {} {url}: {detail} Output: {text}", self.spec.method.as_str()))
    }

    /// The result of a probe with this fault. In Consul's form, the status decides once it has
    /// arrived: a body that breaks off, or does not end in time, is shown as far as it came.
    pub(in crate::probe) fn despite_body(&self, fault: Fault, trace: &Trace) -> Result<(), Fault> {
        match trace.answer {
            Answer::Http(status)
                if self.spec.form.is_consuls()
                    && trace.phase() == Phase::Transfer
                    && !is_redirect(status) =>
            {
                let is_expected = self.spec.expected_status.contains(status);
                if is_expected {
                    Ok(())
                } else {
                    Err(unexpected(&self.spec, status, &trace.buffer))
                }
            }
            Answer::Http(_) | Answer::Grpc(_) | Answer::None => Err(fault),
        }
    }
}

/// Success, or what is wrong with the response. Also records whether the target wants to be left
/// alone.
pub(super) fn judge(spec: &Spec, answer: &Received, trace: &mut Trace) -> Result<(), Fault> {
    let wish = answer.head.retry_after.as_deref();
    trace.ask_again = wish.and_then(|text| retry_after::wait(text, clock::now()));
    judge_answer(spec, answer, &trace.buffer)
}

/// What is wrong with a response that has another status than expected.
fn unexpected(spec: &Spec, status: u16, body: &[u8]) -> Fault {
    let detail = if spec.form.is_consuls() {
        // The body is added where the whole message is put together.
        name(status)
    } else {
        let mut detail = format!("{}; expected {}", name(status), spec.expected_status);
        append_body(&mut detail, body);
        detail
    };
    match status {
        429 => Fault::warning(Reason::Status, detail),
        _ => Fault::new(Reason::Status, detail),
    }
}

fn judge_answer(spec: &Spec, answer: &Received, body: &[u8]) -> Result<(), Fault> {
    let status = answer.head.status;
    if !spec.expected_status.contains(status) {
        return Err(unexpected(spec, status, body));
    }
    if let Some(unmet) = &answer.head.unmet {
        return Err(Fault::new(Reason::Header, format!("{}; {unmet}", name(status))));
    }
    if !spec.expects_body() {
        return Ok(());
    }
    if let Some(encoding) = &answer.head.encoding {
        let detail =
            format!("{}; the body is encoded ({encoding}), which was not requested", name(status));
        return Err(Fault::new(Reason::Body, detail));
    }
    if let Some(text) = &spec.body_contains
        && !contains(body, text.as_bytes())
    {
        return Err(mismatch("contain", text, answer, body));
    }
    if let Some(pattern) = &spec.body_matches
        && !pattern.is_match(body)
    {
        return Err(mismatch("match", pattern.as_str(), answer, body));
    }
    judge_json(spec, answer, body)
}

fn judge_json(spec: &Spec, answer: &Received, body: &[u8]) -> Result<(), Fault> {
    let unmet = match answer.cut {
        _ if spec.body_json.is_empty() => None,
        true => Some("the body is longer than 64 KiB, too long to be parsed as JSON".to_owned()),
        false => json::unmet(&spec.body_json, body),
    };
    let Some(unmet) = unmet else { return Ok(()) };
    let mut detail = format!("{}; {unmet}", name(answer.head.status));
    append_body(&mut detail, body);
    Err(Fault::new(Reason::Body, detail))
}

fn mismatch(verb: &str, expected: &str, answer: &Received, body: &[u8]) -> Fault {
    let part = if answer.cut { "first 64 KiB of the body do" } else { "body does" };
    let status = name(answer.head.status);
    let expected = printable(expected.as_bytes(), SHOWN_EXPECTATION);
    let mut detail = format!("{status}; the {part} not {verb} \"{expected}\"");
    append_body(&mut detail, body);
    Fault::new(Reason::Body, detail)
}

fn append_body(detail: &mut String, body: &[u8]) {
    if body.is_empty() {
        detail.push_str("; no body");
    } else {
        write!(detail, "; body: \"{}\"", printable(body.trim_ascii(), SHOWN_BODY))
            .expect("a String takes every write");
    }
}

/// `500 Internal Server Error`; only the code if it has no name.
pub(super) fn name(status: u16) -> String {
    let known = http::StatusCode::from_u16(status).ok();
    match known.and_then(|status| status.canonical_reason()) {
        Some(reason) => format!("{status} {reason}"),
        None => status.to_string(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_answer_is_named_if_it_has_a_name() {
        assert_eq!(super::name(200), "200 OK");
        assert_eq!(super::name(429), "429 Too Many Requests");
        assert_eq!(super::name(799), "799");
    }
}
