//! The text of a check's output: its limit, and the remarks that it is stale or held.

use arcstr::ArcStr;

use crate::{
    judge::policy::HeldBy, model::clock::Timestamp, monitor::state::Stats,
    source::consul::CheckDefinition, store::CheckRef,
};

/// Most bytes of output that are kept, as in Consul.
pub const MAX_OUTPUT: usize = 4096;

/// Most bytes of pushed output that are kept for a check.
pub(super) fn max_output(check: CheckRef<'_>) -> usize {
    // Few checks set it, and heartbeats are frequent, so avoid parsing the definition.
    let definition = check.definition();
    if !definition.contains("output_max_size") {
        return MAX_OUTPUT;
    }
    let definition: CheckDefinition = serde_json::from_str(&definition).unwrap_or_default();
    definition.max_output().into()
}

/// Truncates output in the same way as Consul.
pub(super) fn bounded(output: &str, max: usize) -> Box<str> {
    if output.len() <= max {
        return output.into();
    }
    let mut end = max;
    while !output.is_char_boundary(end) {
        end -= 1;
    }
    format!("{} ... (captured {end} of {} bytes)", &output[..end], output.len()).into()
}

/// The output to publish: the latest one, with notes if it is stale or its status is held back.
pub(super) fn worded(
    output: Option<String>,
    stats: &Stats,
    published: &str,
    held_by: Option<HeldBy>,
) -> ArcStr {
    let output = output.unwrap_or_else(|| without_note(published).to_owned());
    let output = if stats.stale { with_note(&output, stats.last_conclusive) } else { output };
    held_by.map_or_else(|| output.as_str().into(), |held_by| with_hold(&output, held_by).into())
}

/// The beginning of the note that a result is stale.
const STALE: &str = "\n(stale: ";

/// Appends the note that the result is stale.
pub(super) fn with_note(output: &str, last: Option<Timestamp>) -> String {
    match last {
        Some(last) => format!("{output}{STALE}the last result is from {last})"),
        None => format!("{output}{STALE}no result since the daemon started)"),
    }
}

/// The beginning of the note that a status is held back.
const HELD: &str = "\n(held: ";

/// Appends the note that the published status differs from the observed one.
pub(super) fn with_hold(output: &str, held_by: HeldBy) -> String {
    let why = match held_by {
        HeldBy::Guard => "it is critical, but too many checks turned critical at once",
        HeldBy::Damping => "it has recovered, but it is flapping",
    };
    format!("{output}{HELD}{why})")
}

/// Whether the published status differs from the observed one.
pub(super) fn is_held(check: CheckRef<'_>) -> bool {
    check.output().contains(HELD)
}

/// Whether two outputs have the same notes but differ otherwise.
pub(super) fn differ_in_text(one: &str, other: &str) -> bool {
    let (text, other_text) = (without_note(one), without_note(other));
    text != other_text && one[text.len()..] == other[other_text.len()..]
}

/// Removes both notes from an output.
pub(super) fn without_note(output: &str) -> &str {
    let output = output.split_once(HELD).map_or(output, |(text, _)| text);
    output.split_once(STALE).map_or(output, |(text, _)| text)
}

/// Replaces an output, but leaves its notes.
pub(super) fn with_text(output: &str, text: &str) -> String {
    format!("{text}{}", &output[without_note(output).len()..])
}
