//! Validates the settings of the guard and of damping.

use std::time::Duration;

use rollcall_model::{
    duration::Period,
    section::{Flaw, Section, flaws},
};

use super::{damping, guard};

/// Holding statuses for longer than a day needs an operator's daily attention.
fn too_long(hold: Period) -> Option<Flaw> {
    Flaw::unless(hold.get() <= Duration::from_secs(86_400), "hold_at_most", hold, "be at most 1d")
}

impl Section for guard::Config {
    fn problems(&self) -> Vec<Flaw> {
        let Self { release_after, hold_at_most, .. } = *self;
        let must = "not be longer than `hold_at_most`";
        let late =
            Flaw::unless(release_after <= hold_at_most, "release_after", release_after, must);
        let late = late.map(|flaw| flaw.help("every hold ends after `hold_at_most` at the latest"));
        flaws([too_long(hold_at_most), late])
    }
}

impl Section for damping::Config {
    fn problems(&self) -> Vec<Flaw> {
        let idle = Flaw::error("", "with these settings, no check is ever considered flapping")
            .label("these settings")
            .help("`reuse` must be lower than `suppress`")
            .help(
                "points are capped so that they fall below `reuse` within `hold_at_most`, and \
                 `suppress` must be lower than that cap: shorten `half_life` or lengthen \
                 `hold_at_most`",
            );
        flaws([too_long(self.hold_at_most), (!self.is_consistent()).then_some(idle)])
    }
}
