//! The text of a check's output: its limit, and the remarks that it is stale or held.

use arcstr::ArcStr;

use rollcall_definition::CheckDefinition;
use rollcall_judge::policy::HeldBy;
use rollcall_monitor::state::Stats;
use rollcall_store::{
    CheckRef,
    row::{Check, Remarks},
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

/// The output to publish: the text, with remarks if the result is stale or the status is held back.
pub(super) fn worded(text: &str, stats: &Stats, held_by: Option<HeldBy>) -> (ArcStr, Remarks) {
    let (stale, held) = (Remarks::STALE, Remarks::HELD);
    let age = stats.stale.then(|| match stats.last_conclusive {
        Some(last) => format!("{stale}the last result is from {last})"),
        None => format!("{stale}no result since the daemon started)"),
    });
    let reason = held_by.map(|held_by| match held_by {
        HeldBy::Guard => {
            format!("{held}it is critical, but too many checks turned critical at once)")
        }
        HeldBy::Damping => format!("{held}it has recovered, but it is flapping)"),
    });
    let remarks = Remarks { stale: age.is_some(), held: reason.is_some(), forecast: false };
    ([text, &age.unwrap_or_default(), &reason.unwrap_or_default()].concat().into(), remarks)
}

/// A row that says whether its check has long been without a result, if it does not yet. Other daemons
/// judge the service by that. One that is held back, or has a client's own status, stays as it is.
pub fn with_silence(row: &Check, stats: &Stats, stale: bool) -> Option<Check> {
    let before = Some(row.remarks())
        .filter(|it| it.stale != stale && !it.held && row.own_word().is_empty())?;
    let (output, _) = worded(row.text(), &Stats { stale, ..stats.clone() }, None);
    Some(row.clone().with_output(output, Remarks { stale, ..before }))
}

/// The output of a row with another text before the same remarks.
pub(super) fn with_text(row: &Check, text: &str) -> String {
    format!("{text}{}", &row.output[row.text().len()..])
}
