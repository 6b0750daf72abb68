//! Validates the settings of the guard and of damping.

use std::time::Duration;

use super::{File, Node, Problem, Reader, setting::Setting};

/// The maximum value of `hold_at_most`. Holding statuses for longer than a day needs an operator's
/// daily attention.
const LONGEST: Duration = Duration::from_secs(86_400);

/// Checks constraints that involve several keys.
pub(super) fn validate(reader: &mut Reader<'_>, root: &Node, file: &File) {
    let setting = |section, key| Setting { root, path: [section, key], flag: false };
    for (section, at_most) in
        [("guard", file.guard.hold_at_most), ("damping", file.damping.hold_at_most)]
    {
        if at_most.get() > LONGEST {
            let problem = Problem::error("`hold_at_most` must be at most 1d");
            let label = format!("set to {at_most}");
            setting(section, "hold_at_most").blame(reader, problem, &label);
        }
    }
    if file.guard.release_after > file.guard.hold_at_most {
        let problem = Problem::error("`release_after` must not be longer than `hold_at_most`")
            .help("every hold ends after `hold_at_most` at the latest");
        let label = format!("set to {}", file.guard.release_after);
        setting("guard", "release_after").blame(reader, problem, &label);
    }
    if !file.damping.is_consistent() {
        let problem = Problem::error("with these settings, no check is ever considered flapping")
            .help("`reuse` must be lower than `suppress`")
            .help(
                "points are capped so that they fall below `reuse` within `hold_at_most`, and \
                 `suppress` must be lower than that cap: shorten `half_life` or lengthen \
                 `hold_at_most`",
            );
        setting("damping", "").blame(reader, problem, "these settings");
    }
}
