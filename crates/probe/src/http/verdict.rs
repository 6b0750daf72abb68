//! Judges a response.

use rollcall_model::{Answer, Phase, Reason, clock};

use super::{
    HttpSpec, Probe, body::MAX_BODY, components, content, exchange::Received, head::is_redirect,
    json, page, reported, request, retry_after,
};
use crate::{
    bodies::Budget,
    dialect::Dialect,
    fault::{DETAIL_LEN, Fault, printable},
    pattern::contains,
    secrets::Secrets,
    trace::{Clue, Trace},
};

/// Maximum number of bytes of a body to show.
const SHOWN_BODY: usize = 100;

/// Maximum number of bytes of an expectation to show.
const SHOWN_EXPECTATION: usize = 60;

impl Probe {
    /// The body of a complete response as it is shown, without credentials; `None` in rollcall's
    /// own form.
    pub(crate) fn excerpt(&self, trace: &Trace) -> Option<String> {
        let Dialect::Consul { shown } = self.spec.form else { return None };
        // With the beginning of a character that is cut.
        let start = trace.buffer.len().saturating_sub(usize::from(shown) + 3);
        self.spec.form.shown_of(&self.secrets().hide_from(start, &trace.buffer))
    }

    /// What the check sends and must not show.
    pub(crate) fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::default();
        secrets.add_query(self.spec.path().as_str());
        for (name, value) in request::each(&self.spec.headers) {
            secrets.add_header(name, value);
        }
        for source in self.credentials.iter().chain(&self.proxy_credentials) {
            source.add_secrets(&mut secrets);
        }
        if let Some(proxy) = &self.spec.proxy {
            proxy.add_secrets(&mut secrets);
        }
        secrets
    }

    /// Describes a complete response that is not as expected; `None` in rollcall's own form.
    pub(crate) fn answered(&self, url: &str, fault: &Fault, trace: &Trace) -> Option<String> {
        let is_answer = fault.outcome.reason() == Some(Reason::Status);
        let text = self.excerpt(trace).filter(|_| is_answer)?;
        let detail = printable(self.secrets().hide(&fault.detail).as_bytes(), DETAIL_LEN);
        Some(format!("HTTP {} {url}: {detail} Output: {text}", self.spec.method.as_str()))
    }

    /// The result of a probe with this fault. In Consul's form, the status decides once it has
    /// arrived: a body that breaks off, or does not end in time, is shown as far as it came.
    pub(crate) fn despite_body(&self, fault: Fault, trace: &Trace) -> Result<(), Fault> {
        match trace.answer {
            Answer::Http(status)
                if self.spec.form.is_consuls()
                    && trace.phase() == Phase::Transfer
                    && !is_redirect(status) =>
            {
                let is_expected = self.spec.expected_status.contains(status);
                if is_expected { Ok(()) } else { Err(unexpected(&self.spec, status, &[])) }
            }
            Answer::Http(_) | Answer::Grpc(_) | Answer::None => Err(fault),
        }
    }
}

/// Success, or what is wrong with the response. Also records whether the target wants to be left
/// alone.
pub(super) fn judge(spec: &HttpSpec, answer: &Received, trace: &mut Trace) -> Result<(), Fault> {
    let wish = answer.head.retry_after.as_deref();
    trace.ask_again = wish.and_then(|text| retry_after::wait(text, clock::now()));
    let result = judge_answer(spec, answer, &mut trace.buffer, &trace.gate.bodies);
    if result.is_err() && answer.head.lacks_scope {
        trace.clue = Clue::LacksScope;
    }
    result
}

/// What is wrong with a response that has another status than expected.
fn unexpected(spec: &HttpSpec, status: u16, text: &[u8]) -> Fault {
    let detail = if spec.form.is_consuls() {
        // The body is added where the whole message is put together.
        name(status)
    } else {
        let mut detail = format!("{}; expected {}", name(status), spec.expected_status);
        if spec.follow_redirects == 0 && matches!(status, 301..=303 | 307 | 308) {
            detail.push_str(", as `follow_redirects` is 0");
        }
        append_body(&mut detail, text);
        detail
    };
    match status {
        429 => Fault::warning(Reason::Status, detail),
        _ => Fault::new(Reason::Status, detail),
    }
}

fn judge_answer(
    spec: &HttpSpec,
    answer: &Received,
    body: &mut Vec<u8>,
    budget: &Budget,
) -> Result<(), Fault> {
    let status = answer.head.status;
    if !spec.expected_status.contains(status) {
        // It is only quoted, as far as it can be read.
        drop(decompress(spec, answer, body));
        return Err(unexpected(spec, status, &content::text(body, answer.head.charset)));
    }
    if let Some(unmet) = &answer.head.unmet {
        return Err(Fault::new(Reason::Header, format!("{}; {unmet}", name(status))));
    }
    if !spec.expects_body() {
        return Ok(());
    }
    let fault = |unmet| Fault::new(Reason::Body, format!("{}; {unmet}", name(status)));
    let is_cut = decompress(spec, answer, body).map_err(fault)?;
    let text = content::text(body, answer.head.charset);
    let is_parsed = !spec.body_json.is_empty() && !is_cut;
    let _memory = is_parsed.then(|| json::reserve_for_json(&text, budget)).transpose()?;
    judge_body(spec, (&text, body), is_cut).map_err(fault)
}

/// Returns whether the body is longer than what is there.
fn decompress(spec: &HttpSpec, answer: &Received, body: &mut Vec<u8>) -> Result<bool, String> {
    match &answer.head.encoding {
        Some(encoding) => {
            content::decompress(encoding, body, answer.cut, spec.max_body_size.bytes())
        }
        None => Ok(answer.cut),
    }
}

/// Describes the first expectation that a body does not meet, neither as text nor as it came.
fn judge_body(spec: &HttpSpec, (text, body): (&[u8], &[u8]), is_cut: bool) -> Result<(), String> {
    let exceeded = is_cut.then_some(spec.max_body_size);
    let holds = |test: &dyn Fn(&[u8]) -> bool| test(text) || (text != body && test(body));
    let mismatch = |verb: &str, expected: &str| {
        let part =
            exceeded.map_or("body does".to_owned(), |it| format!("first {it} of the body do"));
        format!("the {part} not {verb} \"{}\"", printable(expected.as_bytes(), SHOWN_EXPECTATION))
    };
    let mut unmet = if let Some(needle) = &spec.body_contains
        && !holds(&|body| contains(body, needle.as_bytes()))
    {
        mismatch("contain", needle)
    } else if let Some(pattern) = &spec.body_matches
        && !holds(&|body| pattern.is_match(body))
    {
        mismatch("match", pattern.as_str())
    } else if let Some(excluded) = &spec.body_excludes
        && let Some(unmet) = excluded.unmet(text, body, exceeded)
    {
        unmet
    } else if spec.body_json.is_empty() {
        return Ok(());
    } else if let Some(limit) = exceeded {
        limit.exceeded_by_json()
    } else {
        let Some(unmet) = json::unmet(&spec.body_json, text) else { return Ok(()) };
        unmet
    };
    append_body(&mut unmet, text);
    Err(unmet)
}

/// Adds the failing components that a body names, or else its error message, its title or its beginning.
fn append_body(detail: &mut String, text: &[u8]) {
    // A body that is read beyond the usual limit gets no more time for this.
    let text = &text[..text.len().min(2 * MAX_BODY)];
    if text.is_empty() {
        detail.push_str("; no body");
    } else if let Some(named) = reported::describe(&components::failing(text)) {
        detail.push_str(&named);
    } else if let Some(message) = components::message(text) {
        detail.extend(["; says: \"", &message, "\""]);
    } else {
        detail.push_str(&page::quote(text.trim_ascii(), SHOWN_BODY));
    }
}

/// `500 Internal Server Error`; only the code if it has no name.
pub(crate) fn name(status: u16) -> String {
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
