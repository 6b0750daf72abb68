//! The pages of a daemon that sees its services whole, which the rule `RollcallCheckDown` carries.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_judge::{incident::ServiceState, page::Page};
use rollcall_model::clock;
use rollcall_monitor::{checks::discovered::STATED_CHECK, incidents::IncidentState};
use rollcall_runtime::metrics::{catalogue, text::Writer};

use super::failures::write;

/// The series by which the shipped rules begin and end their alerts about a daemon's services.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trigger {
    /// The pages, which are written here.
    Pages,
    /// Stated verdicts, which have series of their own. Those also show crash loops, and the pages only add their groups.
    Verdicts,
}

#[derive(Debug)]
pub(super) struct Series {
    pub(super) present: Arc<IncidentState>,
    pub(super) trigger: Trigger,
    /// Whether the instances of a service that pages are to get no alerts of their own.
    pub(super) replace_tickets: bool,
}

impl Series {
    pub(super) fn write(&self, to: &mut Writer) {
        self.write_lengths(to);
        self.write_updates(to);
        match self.trigger {
            Trigger::Pages => self.write_pages(to),
            Trigger::Verdicts => self.write_groups(to),
        }
    }

    fn firing(&self) -> impl Iterator<Item = (&ArcStr, &ServiceState)> {
        self.present.services.all().filter(|(_, state)| state.page.is_firing())
    }

    fn write_lengths(&self, to: &mut Writer) {
        let now = clock::now().millis();
        let dated = self.firing().filter(|(_, state)| state.firing.since > 0);
        let lengths = dated.map(|(name, state)| {
            let end = state.recovered.filter(|_| state.page != Page::Open).unwrap_or(now);
            (
                vec![name.to_string()],
                u64::try_from((end - state.firing.began()) / 1000).unwrap_or(0),
            )
        });
        write(to, &catalogue::SERVICE_OUTAGE, lengths);
    }

    fn write_updates(&self, to: &mut Writer) {
        let updates = self.firing().flat_map(|(name, state)| {
            // The page for a stated verdict names no check.
            let check = state.firing.checks.first().map_or(STATED_CHECK, ArcStr::as_str);
            let labels = move |down| [name.as_str(), check, down].map(str::to_owned).to_vec();
            state.firing.now_down.iter().map(move |down| (labels(down.as_str()), 1))
        });
        write(to, &catalogue::SERVICE_NOW_DOWN, updates);
    }

    fn write_groups(&self, to: &mut Writer) {
        let groups = self.firing().filter_map(|(name, state)| {
            Some((vec![name.to_string(), state.firing.group.as_ref()?.to_string()], 1))
        });
        write(to, &catalogue::WORKLOAD_INCIDENT, groups);
    }

    fn write_pages(&self, to: &mut Writer) {
        let is_exported = self.present.has_all_pages().then(|| (Vec::new(), 1));
        write(to, &catalogue::PAGES_EXPORTED, is_exported.into_iter());
        let setting = self.replace_tickets.then(|| (Vec::new(), 1));
        write(to, &catalogue::PAGES_REPLACE_TICKETS, setting.into_iter());
        let series = self.firing().flat_map(|(name, state)| {
            // A rule wants to see its condition in several scrapes, which may fall between two crashes.
            let is_open = state.page == Page::Open || state.intermittent.is_some();
            let is_due = u64::from(is_open && !state.is_page_withheld());
            let group = state.firing.group.as_deref().unwrap_or("");
            let checks = state.firing.checks.iter();
            checks.map(move |check| {
                (vec![name.to_string(), check.to_string(), group.to_owned()], is_due)
            })
        });
        // These come first, in case there are too many.
        let (due, rest): (Vec<_>, Vec<_>) = series.partition(|(_, is_due)| *is_due == 1);
        write(to, &catalogue::SERVICE_PAGE, due.into_iter().chain(rest));
    }
}
