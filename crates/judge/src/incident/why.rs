//! Says in a few words why a service fails, for the first line of a message.
//!
//! The words are cut from the details that probes and heartbeats have written, so this file knows how those are worded.

use serde::{Deserialize, Serialize};

use rollcall_model::{Millis, Outcome, Reason, hash};

pub use super::phrase::moment;
use super::{
    phrase::at_parts,
    sample::{Failing, ReportedComponent},
};
use crate::tally::without_tally;

/// Most characters of what a target has said.
const MAX_SAID: usize = 100;

/// How the outputs of heartbeats begin.
pub const JOB_FAILED: &str = "the job has failed";
pub const JOB_SUCCEEDED: &str = "the job has succeeded";
const RUN_MISSED: &str = "the run of ";
const TTL_EXPIRED: &str = "TTL expired";

/// What is added to the silence of a job if the daemon has not been listening all the time.
pub const MAY_BE_LOST: &str = "rollcall was away meanwhile, so a report may have been lost";

/// The reason for a failure, in one of two grammatical forms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Why {
    /// Words that follow "web is down: ", such as `connection refused`.
    Finding(String),
    /// Words that follow the name in place of "is down", such as `failed with exit code 3`. They have nothing that a
    /// target has written.
    Predicate(String),
}

impl Why {
    pub fn text(&self) -> &str {
        let (Self::Finding(text) | Self::Predicate(text)) = self;
        text
    }

    /// A number that is the same for two reports of one failure, although their times and request ids differ.
    pub(super) fn gist(&self) -> u32 {
        let text = self.text();
        let code = text.strip_prefix("status ").unwrap_or(text).split([' ', ':']).next();
        let code = code.filter(|word| word.len() == 3 && word.parse::<u16>().is_ok());
        // Errors are worded without the name of their status.
        let said = if code.is_some() { text.split_once(": ").unwrap_or_default().1 } else { text };
        let words = said.split(' ').filter(|word| !word.contains(|c: char| c.is_ascii_digit()));
        let hash = hash::check(code.unwrap_or_default(), &words.collect::<String>());
        u32::try_from(hash >> 32).unwrap_or_default()
    }

    /// The reason for any failure, as one of its probes or its verdict gives it; `None` if nothing is known.
    pub(super) fn of_any(failing: &Failing) -> Option<Self> {
        match (&failing.errors, &failing.stated_cause) {
            (Some(errors), _) => Some(Self::of_errors(&errors.reason, &errors.detail)),
            (None, Some(cause)) => Some(Self::of_verdict(&cause.text)),
            (None, None) => Self::for_reason(failing, failing.first_reason),
        }
    }

    /// The reason for the failure of instances; `None` if nothing is known.
    pub(super) fn of(failing: &Failing) -> Option<Self> {
        Self::for_reason(failing, failing.reason)
    }

    fn for_reason(failing: &Failing, reason: Option<Reason>) -> Option<Self> {
        let Failing { detail, parts, last_report, .. } = failing;
        let detail = without_tally(detail);
        let predicate = of_heartbeat(detail, *last_report).or_else(|| of_coming_expiry(detail));
        if let Some(predicate) = predicate {
            return Some(Self::Predicate(predicate + &at_parts(parts)));
        }
        let finding = match most_reported(failing) {
            Some(component) => shorten(&of_component(&component.report)),
            None => slowness(detail).unwrap_or_else(|| of_probe(reason, detail)),
        };
        let finding = format!("{finding}{}", at_parts(parts)).trim_start().to_owned();
        (!finding.is_empty()).then_some(Self::Finding(finding))
    }

    /// The reason for intermittent errors, which is given as a status or as the name of a [`Reason`], with the `detail`
    /// of the last one.
    pub(super) fn of_errors(reason: &str, detail: &str) -> Self {
        Self::Finding(match (Reason::named(reason), quotation(detail)) {
            (Some(named), _) => slowness(detail).unwrap_or_else(|| words(named).to_owned()),
            (None, Some(said)) => shorten(&format!("status {reason}: {said}")),
            (None, None) => format!("status {reason}"),
        })
    }

    /// The cause that a hub has found, without the count of pods or the loss of a node at its beginning.
    pub(super) fn of_verdict(cause: &str) -> Self {
        let finding = match cause.split_once(" is lost: ") {
            Some((subject, rest)) if subject.starts_with("node ") => rest,
            Some(_) | None => without_count(cause),
        };
        Self::Finding(in_words(finding))
    }
}

/// The cause that a hub has found, without the count of pods at its beginning.
pub fn without_count(cause: &str) -> &str {
    match cause.split_once("; ") {
        Some((first, rest)) if first.ends_with("serve") || first.ends_with("serves") => rest,
        Some(_) | None => cause,
    }
}

/// Whether the count of pods with which a hub's cause begins, if it has one, says that so many fail of so many.
pub fn count_agrees(cause: &str, failing: usize, total: usize) -> bool {
    let count = cause.strip_suffix(without_count(cause)).unwrap_or_default();
    let serving = total.saturating_sub(failing);
    count.is_empty()
        || count.starts_with(&format!("{serving} of {total} "))
        || (count.starts_with("the only pod") && (failing, total) == (1, 1))
}

/// A statement in which a [`Reason`] has its words, and not its name.
pub fn in_words(statement: &str) -> String {
    let mut parts = statement.split(" with ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |before, part| {
        let (name, after) = part.split_at(part.find([';', ',']).unwrap_or(part.len()));
        match Reason::named(name) {
            Some(reason) => format!("{before} ({}){after}", words(reason)),
            None => format!("{before} with {part}"),
        }
    })
}

const fn words(reason: Reason) -> &'static str {
    match reason {
        Reason::Dns => "its name cannot be resolved",
        Reason::ConnectionRefused => "connection refused",
        Reason::ConnectionReset => "connection closed without an answer",
        Reason::Unreachable => "no route to its host",
        Reason::TimeoutConnect => "connection timed out",
        Reason::TimeoutTls => "the TLS handshake timed out",
        Reason::TimeoutResponse => "no answer in time",
        Reason::TlsUntrusted => "its certificate is not trusted",
        Reason::TlsExpired => "its certificate is out of date",
        Reason::TlsName => "its certificate is for another name",
        Reason::TlsOther => "the TLS handshake failed",
        Reason::Protocol => "its answer breaks the protocol",
        Reason::Status => "an unexpected status",
        Reason::Body => "an unexpected body",
        Reason::Header => "an unexpected header",
        Reason::NotServing => "it says that it is not serving",
        Reason::Denied => "the configuration forbids the probe",
        Reason::Internal => "a fault of rollcall or of its host",
    }
}

/// The words for the reason of a probe that has not succeeded.
pub fn of_outcome(outcome: Outcome) -> Option<&'static str> {
    let is_own = matches!(outcome, Outcome::Inconclusive(_));
    outcome.reason().map(if is_own { of_own_fault } else { words })
}

/// Why a probe has said nothing about its target.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "whatever else gives no result is a local fault"
)]
pub const fn of_own_fault(reason: Reason) -> &'static str {
    match reason {
        Reason::Unreachable => "rollcall's host has no route there",
        Reason::Dns => "rollcall's name servers do not answer",
        Reason::Denied => words(reason),
        _ => words(Reason::Internal),
    }
}

/// How slow a probe was that has only exceeded its `critical_latency`, such as `1.5 s, where 1 s is allowed`.
pub fn slowness(detail: &str) -> Option<String> {
    let (own, _) = split_at_quotation(without_tally(detail));
    let (took, rest) =
        own.strip_prefix("took ")?.split_once(", longer than `critical_latency` (")?;
    let (bound, remarks) = rest.split_once(')')?;
    let phase = remarks.split("; ").find(|remark| remark.starts_with("most of it "));
    let phase = phase.map(|words| format!("; {words}")).unwrap_or_default();
    Some(format!("{}, where {} is allowed{phase}", spaced(took), spaced(bound)))
}

/// A duration such as `501.3ms` as people write it: `501 ms`.
fn spaced(duration: &str) -> String {
    let (number, unit) = duration.split_at(duration.find(char::is_alphabetic).unwrap_or(0));
    let whole = number.split('.').next().unwrap_or(number);
    let number = if whole.len() > 1 || number.ends_with(".0") { whole } else { number };
    format!("{number} {unit}")
}

/// The words with which a target explains a failure, if they say more than its status: those about a component, in a body,
/// or from a program.
pub(super) fn own_words(failing: &Failing) -> Option<String> {
    if let Some(component) = most_reported(failing) {
        return Some(shorten(&of_component(&component.report)));
    }
    let detail = failing.errors.as_ref().map_or(failing.detail.as_str(), |errors| &errors.detail);
    let (own, _) = split_at_quotation(without_tally(detail));
    let of_program = own.strip_prefix("exit code ").and_then(|rest| rest.split_once(": "));
    let said = of_program.map(|(_, output)| output).or_else(|| quotation(without_tally(detail)))?;
    // A single word, such as `unhealthy`, fits any cause.
    said.contains(' ').then(|| shorten(said))
}

/// Of equals, `max_by_key` takes the last, and the first by name is wanted.
fn most_reported(failing: &Failing) -> Option<&ReportedComponent> {
    failing.components.values().rev().max_by_key(|component| component.instances)
}

/// A detail as the probe's own words without what was probed, and what it quotes of the target, which may be nothing.
fn split_at_quotation(detail: &str) -> (&str, &str) {
    let finding = without_target(detail);
    let marks = ["; body: ", "; page: ", "; says: ", " Output: "];
    let splits = marks.iter().filter_map(|mark| finding.split_once(mark));
    let (own, said) = splits.min_by_key(|(own, _)| own.len()).unwrap_or((finding, ""));
    (own, said.split("\"; trace ").next().unwrap_or_default().trim().trim_matches('"'))
}

/// What a detail quotes of the target, unless that is markup or only repeats the status.
fn quotation(detail: &str) -> Option<&str> {
    let (own, said) = split_at_quotation(detail);
    (!said.starts_with(['<', '{', '[']) && !own.contains(said)).then_some(said)
}

/// What a detail has besides that which its [`Why::Predicate`] says.
pub fn further_detail(detail: &str) -> &str {
    if detail.starts_with(RUN_MISSED) {
        let mut remarks = detail.split("; ").skip(1);
        return remarks.find(|remark| *remark != MAY_BE_LOST).unwrap_or_default();
    }
    let output = last_output(detail).unwrap_or(detail);
    if output.starts_with(JOB_FAILED) || output.starts_with(JOB_SUCCEEDED) {
        output.split_once(": ").map_or("", |(_, said)| said)
    } else {
        output
    }
}

/// The output before a time to live has passed, if that is what a detail says.
fn last_output(detail: &str) -> Option<&str> {
    Some(detail.strip_prefix(TTL_EXPIRED)?.split_once("): ").map_or("", |(_, last)| last))
}

/// The predicate for a heartbeat; `None` if the detail is not that of one.
fn of_heartbeat(detail: &str, last_report: Option<Millis>) -> Option<String> {
    let predicate = of_reports(detail, last_report)?;
    // What follows a colon are the job's own words.
    let is_unsure = detail.split(": ").next().is_some_and(|own| own.contains(MAY_BE_LOST));
    Some(if is_unsure { format!("{predicate} ({MAY_BE_LOST})") } else { predicate })
}

/// What a job has reported, or has failed to report.
fn of_reports(detail: &str, last_report: Option<Millis>) -> Option<String> {
    if let Some(last) = last_output(detail) {
        return Some(match (of_failed_job(last), last_report) {
            (Some(failed), _) => format!("{failed}, and has not reported since"),
            (None, Some(at)) => format!("has not reported since {}", moment(at)),
            (None, None) => "has not reported in time".to_owned(),
        });
    }
    if let Some(failed) = of_failed_job(detail) {
        return Some(failed);
    }
    let (run, _) = detail.strip_prefix(RUN_MISSED)?.split_once(" has not reported")?;
    Some(format!("has not reported its run of {run}"))
}

/// The predicate for a job whose output says that it has failed.
fn of_failed_job(output: &str) -> Option<String> {
    let rest = output.strip_prefix(JOB_FAILED)?;
    let status =
        rest.strip_prefix(" with exit status ").and_then(|after| after.split([':', ' ']).next());
    Some(match status.and_then(|status| status.parse::<u8>().ok()) {
        Some(code) => format!("failed with exit code {code}"),
        None => "reported a failure".to_owned(),
    })
}

/// The predicate for a `certificate` check that fails although the certificate is still valid.
fn of_coming_expiry(detail: &str) -> Option<String> {
    let (_, rest) = detail.strip_prefix("certificate ")?.split_once(" expires at ")?;
    let day = rest.get(.."2026-12-30".len())?;
    let is_date = day.chars().all(|c| c.is_ascii_digit() || c == '-');
    is_date.then(|| format!("has a certificate that expires on {day}"))
}

/// The report of a component without its status: `db: DOWN (too many clients)` gives `db: too many clients`.
fn of_component(report: &str) -> String {
    if let Some((name, rest)) = report.split_once(": ")
        && let Some((_status, remark)) = rest.split_once(" (")
        && let Some(message) = remark.strip_suffix(')')
    {
        format!("{name}: {message}")
    } else {
        report.to_owned()
    }
}

/// The words for a reason, unless the detail says more.
pub fn of_probe(reason: Option<Reason>, detail: &str) -> String {
    match reason {
        Some(Reason::TlsExpired) if detail.contains(" expired at ") => {
            "its certificate has expired".to_owned()
        }
        Some(Reason::TlsExpired) if detail.contains(" not valid ") => {
            "its certificate is not valid yet".to_owned()
        }
        Some(Reason::Status | Reason::Body | Reason::Header | Reason::Protocol) | None
            if !detail.is_empty() =>
        {
            shorten(&of_detail(detail))
        }
        _ => reason.map(words).unwrap_or_default().to_owned(),
    }
}

fn shorten(said: &str) -> String {
    rollcall_model::words::shorten(said, MAX_SAID)
}

/// A detail without what was probed, what was expected, and markup.
fn of_detail(detail: &str) -> String {
    let (own, _) = split_at_quotation(detail);
    if let Some(words) = words_in_binary(own) {
        return format!("unexpected response: {words}");
    }

    // An error speaks for itself, but `200 OK` does not.
    let is_error = own.starts_with(['4', '5']);
    let is_noise = |part: &str| {
        (is_error && part.starts_with("expected "))
            || part.starts_with("trace ")
            || part == "no body"
    };
    let mut parts: Vec<_> = own.split("; ").filter(|part| !is_noise(part)).collect();
    // A status that is in order only distracts from the expectation that is not met.
    let has_more = parts.len() > 1;
    if has_more && !parts[1].starts_with("expected ") {
        parts.retain(|part| !part.starts_with("200 OK"));
    }
    let own = parts.join("; ");
    let own = own.split(" (os error ").next().unwrap_or_default().trim();

    match quotation(detail).filter(|_| !has_more) {
        None => own.to_owned(),
        Some(said) if said.contains(own) => said.to_owned(),
        Some(said) => format!("{own}: {said}"),
    }
}

/// The longest phrase in a binary response that is not the expected one. Its other bytes are shown as question marks.
fn words_in_binary(finding: &str) -> Option<&str> {
    let (_, response) = finding.split_once("; got \"").filter(|(_, got)| got.contains("??"))?;
    let phrases = response.trim_end_matches('"').split('?').filter(|piece| piece.contains(' '));
    phrases.max_by_key(|phrase| phrase.len())
}

/// A detail without what was probed at its beginning, such as `GET http://10.0.0.1/` or `TCP 10.0.0.1:80`.
fn without_target(detail: &str) -> &str {
    let Some((first, rest)) = detail.split_once(": ") else { return detail };
    let ends_in_address = first.rsplit(' ').next().is_some_and(|word| word.contains([':', '/']));
    if ends_in_address && first.split(' ').count() <= 3 { rest } else { detail }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_is_summed_up_in_words() {
        let (status, body) = (Some(Reason::Status), Some(Reason::Body));
        let bad = "GET http://10.0.0.1/a: 502 Bad Gateway; expected 200-299";
        for (reason, detail, expected) in [
            (status, format!("{bad}; no body; trace 0af7"), "502 Bad Gateway"),
            (
                status,
                format!("{bad}; body: \"no upstream\"; trace 0af7"),
                "502 Bad Gateway: no upstream",
            ),
            (status, format!("{bad}; body: \"{{\"a\": 1}}\""), "502 Bad Gateway"),
            (status, format!("{bad}; page: \"502 Bad Gateway\""), "502 Bad Gateway"),
            (status, format!("{bad}; page: \"Back soon\""), "502 Bad Gateway: Back soon"),
            (
                status,
                "HTTP GET http://a/: 503 Service Unavailable Output: <html>".into(),
                "503 Service Unavailable",
            ),
            (
                status,
                "/usr/lib/check_disk: exit code 2: DISK CRITICAL".into(),
                "exit code 2: DISK CRITICAL",
            ),
            (
                body,
                "GET http://a/: 200 OK; the body does not contain \"ok\"; body: \"no\"".into(),
                "the body does not contain \"ok\"",
            ),
            (
                None,
                "TCP 10.0.0.1:1: Connection refused (os error 111)".into(),
                "Connection refused",
            ),
            (status, "GET http://a/: 200 OK; expected 401; no body".into(), "200 OK; expected 401"),
            (None, "disk full: /var".into(), "disk full: /var"),
            (
                body,
                "TCP a:1: it is wrong; expected /^R/; got \"E???U?C53300?too many clients?Fproc.c\"".into(),
                "unexpected response: too many clients",
            ),
            (Some(Reason::TimeoutConnect), "TCP a:1: timed out".into(), "connection timed out"),
            (
                Some(Reason::TlsExpired),
                "GET https://a/: it expired at 2026".into(),
                "its certificate has expired",
            ),
            (
                Some(Reason::TlsExpired),
                "GET https://a/: it is not valid yet".into(),
                "its certificate is not valid yet",
            ),
        ] {
            assert_eq!(of_probe(reason, &detail), expected);
        }
        assert_eq!(of_component("db: DOWN (too many (5) clients)"), "db: too many (5) clients");
        assert_eq!(of_component("db: DOWN"), "db: DOWN");
    }

    #[test]
    fn a_slow_probe_says_how_slow_it_was_and_where() {
        let of = |rest| slowness(&format!("GET http://a/: {rest}"));
        assert_eq!(
            of("took 1.5s, longer than `critical_latency` (1s); most of it connecting; trace 0af7")
                .unwrap(),
            "1.5 s, where 1 s is allowed; most of it connecting"
        );
        assert_eq!(
            of("took 501.3ms, longer than `critical_latency` (500ms)").unwrap(),
            "501 ms, where 500 ms is allowed"
        );
        assert_eq!(of("503; body: \"took 2s, longer than `critical_latency` (1s)\""), None);
    }

    #[test]
    fn a_job_says_what_it_has_done_and_its_own_words_are_kept_apart() {
        let expired = |last| format!("TTL expired (last output before timeout follows): {last}");
        let two = Some(20_000 * 86_400_000 + 7_200_000);
        for (detail, last_report, expected, further) in [
            (
                "the job has failed with exit status 3: disk full".into(),
                None,
                "failed with exit code 3",
                "disk full",
            ),
            ("the job has failed".into(), None, "reported a failure", ""),
            (
                "the job has failed with exit status 3 after 5s: x".into(),
                None,
                "failed with exit code 3",
                "x",
            ),
            (
                format!("TTL expired; {MAY_BE_LOST} (last output before timeout follows): 12 rows"),
                None,
                "has not reported in time (rollcall was away meanwhile, so a report may have been lost)",
                "12 rows",
            ),
            (
                format!(
                    "the run of 02:00 has not reported within 1h; it began at 02:01; {MAY_BE_LOST}"
                ),
                None,
                "has not reported its run of 02:00 (rollcall was away meanwhile, so a report may have been lost)",
                "it began at 02:01",
            ),
            (
                expired("the job has succeeded"),
                two,
                "has not reported since 02:00 UTC on 2024-10-04",
                "",
            ),
            (
                expired("the job has failed with exit status 1"),
                two,
                "failed with exit code 1, and has not reported since",
                "",
            ),
            (expired("12 rows"), None, "has not reported in time", "12 rows"),
            ("TTL expired".into(), None, "has not reported in time", ""),
            (
                "the run of 2026-12-30 02:00:00 CET has not reported within 1h".into(),
                None,
                "has not reported its run of 2026-12-30 02:00:00 CET",
                "",
            ),
        ] {
            assert_eq!(of_heartbeat(&detail, last_report).as_deref(), Some(expected));
            assert_eq!(further_detail(&detail), further);
        }
        assert_eq!(of_heartbeat("GET http://a/: the job has failed", None), None);
    }

    #[test]
    fn the_cause_of_a_hub_loses_its_count_and_its_codes() {
        let cause = "1 of 3 pods serves; the check sql fails with timeout_connect; only the newest revision fails";
        let expected = "the check sql fails (connection timed out); only the newest revision fails";
        assert_eq!(Why::of_verdict(cause), Why::Finding(expected.to_owned()));
        assert_eq!(in_words("it fails with status 503"), "it fails with status 503");
    }
}
