//! Cuts the messages of kubelet, runtimes and containers down to what says most, and hides the credentials in them.

use arcstr::ArcStr;

use rollcall_judge::workload::warning::Finding;
use rollcall_model::{redact, words};

use super::summary::bounded;

/// Most bytes of a message.
const MAX_MESSAGE: usize = 300;

/// What these come after only lists the layers that an error has passed.
const WRAPPERS: [&str; 4] = [
    "unable to start container process: ",
    "error during container init: ",
    "rpc error: code = Unknown desc = ",
    "rpc error: code = NotFound desc = ",
];

/// The beginning of a message.
pub(super) fn start_of(text: &str) -> ArcStr {
    bounded(&redact::credentials(text), MAX_MESSAGE)
}

/// The end of a log, or of an error that is wrapped in others.
pub(super) fn end_of(text: &str) -> ArcStr {
    let text = WRAPPERS.iter().fold(text, |text, wrapper| after(text, wrapper));
    let text = redact::credentials(text).split_whitespace().collect::<Vec<_>>().join(" ");
    if text.len() <= MAX_MESSAGE {
        return bounded(&text, MAX_MESSAGE);
    }
    bounded(&format!("...{}", words::tail(&text, MAX_MESSAGE - "...".len())), MAX_MESSAGE)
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
            start_of(after(text, " probe failed:").trim())
        }
        Finding::Refusal => start_of(after(text, " failed error: ").trim()),
        Finding::MissingVolume | Finding::Mount | Finding::Setup => start_of(text),
    }
}

/// What follows the first `mark` in a text, or all of a text without one.
fn after<'a>(text: &'a str, mark: &str) -> &'a str {
    text.split_once(mark).map_or(text, |(_, rest)| rest)
}
