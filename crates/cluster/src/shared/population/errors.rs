//! What this daemon tells the others of the intermittent errors that its probes show.

use arcstr::ArcStr;
use rollcall_judge::error_rate::Errors;

use crate::shared::board::Found;

/// Most checks whose errors a daemon shares.
const MAX_ERRORS: usize = 200;

/// This daemon's errors on the board.
#[derive(Debug, Default)]
pub(super) struct Announced {
    outlines: Option<Vec<Errors>>,
}

impl Announced {
    /// What to put on the board, if that has changed. Errors that are only suspected are there while they are being
    /// measured, so that the others measure their part too.
    pub(super) fn update(&mut self, own: &[Errors]) -> Option<Found> {
        let is_shared = |errors: &&Errors| {
            errors.percent.max(errors.likely_percent) > 0
                || (errors.wants_results && !errors.is_isolated)
        };
        // Each change is a write, so another detail or a slightly later failure is no reason for one. The write that says
        // that the errors are no longer recent has their exact end, from which all daemons close the page.
        let outline = |errors: &Errors| Errors {
            last_failed: errors.last_failed - errors.last_failed % 10_000,
            detail: ArcStr::new(),
            ..errors.clone()
        };
        let errors: Vec<_> = own.iter().filter(is_shared).take(MAX_ERRORS).cloned().collect();
        let previous = self.outlines.replace(errors.iter().map(outline).collect());
        (previous != self.outlines).then_some(Found { errors })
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

    #[test]
    fn the_end_of_errors_is_shared_exactly() {
        let mut announced = Announced::default();
        let mut shared_time = |last_failed, is_recent| {
            let own = Errors { percent: 30, last_failed, is_recent, ..Errors::default() };
            announced.update(&[own]).map(|found| found.errors[0].last_failed)
        };
        assert_eq!(shared_time(11_000, true), Some(11_000));
        assert_eq!(shared_time(19_000, true), None);
        assert_eq!(shared_time(19_000, false), Some(19_000));
    }
}
