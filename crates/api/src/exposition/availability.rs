//! The availability of each service, and what has lately changed about it.

use arcstr::ArcStr;

use rollcall_judge::incident::Change;
use rollcall_model::ServiceName;
use rollcall_monitor::availability::Times;
use rollcall_runtime::metrics::{catalogue, text::Writer};

use super::failures::write;
use crate::view::DaemonView;

#[derive(Debug, Default)]
pub(super) struct Series {
    times: Vec<(ServiceName, Times)>,
    changes: Vec<(ArcStr, Vec<Change>)>,
}

impl Series {
    /// A daemon that sees only a part of its services has no times. The rules would take them for those of the whole.
    pub(super) fn new(view: &DaemonView) -> Self {
        let times = view.sees_all().then(|| view.services.availability.counters());
        Self {
            times: times.unwrap_or_default(),
            changes: view.check_table.change_log().recent(|_| true),
        }
    }

    pub(super) fn write(&self, to: &mut Writer) {
        let series = |seconds: fn(Times) -> u32| {
            self.times
                .iter()
                .map(move |(name, times)| (vec![name.to_string()], seconds(*times).into()))
        };
        write(to, &catalogue::SERVICE_OBSERVED, series(|times| times.observed));
        write(to, &catalogue::SERVICE_DOWNTIME, series(|times| times.down));
        let changes = self.changes.iter().flat_map(|(name, changes)| {
            changes.iter().map(move |Change { at, text }| {
                (vec![name.to_string(), text.to_string()], at.unsigned_abs() / 1000)
            })
        });
        write(to, &catalogue::SERVICE_CHANGE, changes);
    }
}
