//! Small pieces of sentences that causes and messages share.

use arcstr::ArcStr;

use rollcall_model::Millis;

/// Most components, parts, nodes or services that one statement of a cause names.
pub(super) const MAX_NAMED: usize = 3;

/// A list of at `most` so many names, such as `a, b and c`, or `a, b and 7 more`.
pub fn list(names: &[ArcStr], most: usize) -> String {
    match names {
        _ if names.len() > most => {
            format!("{} and {} more", names[..most].join(", "), names.len() - most)
        }
        [rest @ .., last] if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => names.concat(),
    }
}

/// A time for people, such as `02:00 UTC on 2026-12-30`.
pub fn moment(at: Millis) -> String {
    let at = jiff::Timestamp::from_millisecond(at).unwrap_or_default();
    at.strftime("%H:%M UTC on %Y-%m-%d").to_string()
}

/// The failing parts of an instance, such as ` at wiki.example.org:22`. It is empty if there are none.
pub(super) fn at_parts(parts: &[ArcStr]) -> String {
    if parts.is_empty() { String::new() } else { format!(" at {}", list(parts, MAX_NAMED)) }
}
