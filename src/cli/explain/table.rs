//! Tables of the evidence: the last attempts with their phases, and the last status changes.

use std::collections::BTreeSet;

use rollcall_api::native::Attempt;
use rollcall_model::Phase;
use rollcall_probe::{ProbeType, http::components_first};

use super::{Explanation, Timestamp, age, message, millis, short};
use crate::cli::columns::{aligned, cut, or_dash};

/// Maximum length of the last column, in characters; `--json` shows the full text.
const MAX_DETAIL: usize = 80;

/// A table of the last attempts, newest last; empty if there are none.
pub(super) fn attempts(explained: &Explanation, now: Timestamp) -> String {
    if explained.attempts.is_empty() {
        return String::new();
    }
    let phases = phases(explained);
    let mut header = vec!["  AGO".to_owned(), "RESULT".to_owned(), "TOOK".to_owned()];
    header.extend(phases.iter().map(|(_, name)| name.to_uppercase()));
    header.extend(["CODE", "ADDRESS", "DETAIL"].map(str::to_owned));
    let rows = explained.attempts.iter().map(|attempt| {
        let mut row = vec![
            format!("  {}", age(&attempt.probe.started, now).unwrap_or_default()),
            attempt.reason.clone().unwrap_or_else(|| "ok".to_owned()),
            millis(attempt.probe.duration_seconds),
        ];
        let spent = |phase: &Phase| attempt.probe.phases.get(phase.as_str()).copied();
        row.extend(phases.iter().map(|(phase, _)| or_dash(spent(phase), millis)));
        row.push(or_dash(attempt.probe.code.as_deref(), str::to_owned));
        row.push(or_dash(attempt.probe.peer.as_deref(), str::to_owned));
        row.push(detail(attempt, explained));
        row
    });
    let title = latest(explained.attempts.len(), "attempts", "attempt");
    let right = 2..3 + phases.len();
    format!("\n  {title}\n{}", aligned(header, rows, right))
}

/// A table of the last status changes, newest last; empty if there are none.
pub(super) fn transitions(explained: &Explanation, now: Timestamp) -> String {
    if explained.transitions.is_empty() {
        return String::new();
    }
    let header = ["  AT", "AGO", "FROM", "TO", "REASON", "DETAIL"];
    let rows = explained.transitions.iter().map(|event| {
        let detail = event.detail.as_deref().map(|text| cut(gist(text, explained), MAX_DETAIL));
        vec![
            format!("  {}", short(&event.at, now)),
            age(&event.at, now).unwrap_or_default(),
            event.from.clone(),
            event.to.clone(),
            event.reason.clone(),
            detail.unwrap_or_default(),
        ]
    });
    let title = latest(explained.transitions.len(), "status changes", "status change");
    format!("\n  {title}\n{}", aligned(header, rows, 0..0))
}

/// The same for a hub, without the present verdict.
pub(super) fn earlier_verdicts(explained: &Explanation, now: Timestamp) -> String {
    let Some((_, earlier @ [_, ..])) = explained.transitions.split_last() else {
        return String::new();
    };
    let rows = earlier.iter().map(|event| {
        let (at, ago) = (format!("  {}", short(&event.at, now)), age(&event.at, now));
        let cause = cut(event.detail.clone().unwrap_or_default(), MAX_DETAIL);
        [at, ago.unwrap_or_default(), event.to.clone(), cause]
    });
    format!("\n  before that\n{}", aligned(["  AT", "AGO", "STATUS", "CAUSE"], rows, 0..0))
}

/// The phases that took time in any attempt, in order, with their protocol's names for them.
fn phases(explained: &Explanation) -> Vec<(Phase, &'static str)> {
    let spent: BTreeSet<&str> = explained
        .attempts
        .iter()
        .flat_map(|attempt| attempt.probe.phases.keys().map(String::as_str))
        .collect();
    let all = ProbeType::named(&explained.protocol).map_or(&[][..], ProbeType::phases);
    all.iter().filter(|(phase, _)| spent.contains(phase.as_str())).copied().collect()
}

fn detail(attempt: &Attempt, explained: &Explanation) -> String {
    let asks = attempt.ask_again_seconds.map(|wait| format!("asks to retry after {wait}s"));
    let message = attempt.detail.as_deref().map(|detail| gist(detail, explained));
    cut(message.into_iter().chain(asks).collect::<Vec<_>>().join("; "), MAX_DETAIL)
}

fn latest(n: usize, many: &str, one: &str) -> String {
    if n == 1 { format!("last {one}") } else { format!("last {n} {many}") }
}

/// A detail with what matters most at its beginning.
fn gist(detail: &str, explained: &Explanation) -> String {
    components_first(&explained.protocol, &message(detail, &explained.target)).into_owned()
}
