//! Cuts the messages of kubelet, runtimes and containers down to what says most.

use arcstr::ArcStr;

use rollcall_judge::workload::warning::Finding;

use super::summary::{MAX_MESSAGE, bounded};

/// What these come after only lists the layers that an error has passed.
const WRAPPERS: [&str; 4] = [
    "unable to start container process: ",
    "error during container init: ",
    "rpc error: code = Unknown desc = ",
    "rpc error: code = NotFound desc = ",
];

/// The end of a log, or of an error that is wrapped in others.
pub(super) fn end_of(text: &str) -> ArcStr {
    let text = WRAPPERS.iter().fold(text, |text, wrapper| after(text, wrapper));
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if text.len() <= MAX_MESSAGE {
        return bounded(&text, MAX_MESSAGE);
    }
    let start = text.ceil_char_boundary(text.len() - MAX_MESSAGE + "...".len());
    bounded(&format!("...{}", &text[start..]), MAX_MESSAGE)
}

/// Why an image cannot be pulled, without its name. While kubelet backs off, only some versions say that.
pub(super) fn of_pull(mut text: &str) -> ArcStr {
    let wrappers = [
        "Back-off pulling image \"",
        "Failed to pull image \"",
        "failed to pull and unpack image \"",
        "failed to resolve reference \"",
    ];
    for wrapper in wrappers {
        if let Some((_, rest)) = text.split_once(wrapper) {
            text = rest.split_once("\": ").map_or("", |(_, reason)| reason);
        }
    }
    end_of(text.strip_prefix("ErrImagePull: ").unwrap_or(text))
}

/// The scheduler's message, without its attempts to make room.
pub(super) fn of_scheduler(text: &str) -> &str {
    let attempts = [" preemption:", " no new claims to deallocate"];
    attempts
        .iter()
        .fold(text, |text, attempt| text.split_once(attempt).map_or(text, |(before, _)| before))
}

/// The part of an Event's message that adds to its finding.
pub(super) fn of_event(finding: Finding, text: &str) -> ArcStr {
    match finding {
        Finding::Pull => of_pull(text),
        Finding::Sandbox => end_of(text),
        Finding::LivenessKill | Finding::StartupKill | Finding::Probe => {
            bounded(after(text, " probe failed:").trim(), MAX_MESSAGE)
        }
        Finding::Refusal => bounded(after(text, " failed error: ").trim(), MAX_MESSAGE),
        Finding::MissingVolume | Finding::Mount | Finding::Setup => bounded(text, MAX_MESSAGE),
    }
}

/// What follows the first `mark` in a text, or all of a text without one.
fn after<'a>(text: &'a str, mark: &str) -> &'a str {
    text.split_once(mark).map_or(text, |(_, rest)| rest)
}
