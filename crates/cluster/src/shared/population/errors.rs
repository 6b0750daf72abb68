//! What this daemon tells the others of the intermittent errors that its probes show.

use arcstr::ArcStr;
use rollcall_judge::error_rate::Errors;

use crate::shared::board::Found;

/// Most checks whose errors a daemon shares.
const MAX_ERRORS: usize = 200;

/// This daemon's errors on the board.
#[derive(Debug, Default)]
pub(super) struct Announced {
    without_details: Option<Vec<Errors>>,
}

impl Announced {
    /// What to put on the board, if that has changed. Errors that are only suspected are there while they are being
    /// measured, so that the others measure their part too.
    pub(super) fn update(&mut self, own: &[Errors]) -> Option<Found> {
        let is_shared = |errors: &&Errors| {
            errors.percent.max(errors.likely_percent) > 0
                || (errors.wants_results && !errors.is_isolated)
        };
        // Each change is a write. So times are rounded, and another detail is no reason for one.
        let rounded = |errors: &Errors| Errors {
            last_failed: errors.last_failed - errors.last_failed % 10_000,
            ..errors.clone()
        };
        let without_detail = |errors: &Errors| Errors { detail: ArcStr::new(), ..errors.clone() };
        let errors: Vec<_> = own.iter().filter(is_shared).take(MAX_ERRORS).map(rounded).collect();
        let previous = self.without_details.replace(errors.iter().map(without_detail).collect());
        (previous != self.without_details).then_some(Found { errors })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_detail_is_shared_but_another_one_costs_no_write() {
        let mut announced = Announced::default();
        let mut shared_detail = |percent, last_failed, detail: &str| {
            let own = Errors { percent, last_failed, detail: detail.into(), ..Errors::default() };
            announced.update(&[own]).map(|found| found.errors[0].detail.to_string())
        };
        assert_eq!(shared_detail(30, 1000, "request 1").as_deref(), Some("request 1"));
        assert_eq!(shared_detail(30, 2000, "request 2"), None);
        assert_eq!(shared_detail(60, 3000, "request 3").as_deref(), Some("request 3"));
    }
}
