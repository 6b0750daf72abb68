//! The pages of a daemon that sees its services whole, which the rule `RollcallCheckDown` carries.

use std::sync::Arc;

use rollcall_judge::page::Page;
use rollcall_model::clock;
use rollcall_monitor::{hub, incidents::IncidentState};
use rollcall_runtime::metrics::{catalogue, text::Writer};

use super::failures::write;

#[derive(Debug)]
pub(super) struct Series {
    pub(super) present: Arc<IncidentState>,
    /// The rule for a hub begins and ends by its verdicts.
    pub(super) is_hub: bool,
}

impl Series {
    pub(super) fn write(&self, to: &mut Writer) {
        let all = self.present.services.all().filter(|(_, state)| state.page.is_firing());
        let now = clock::now().millis();
        let lengths = all.clone().filter(|(_, it)| it.firing.since > 0).map(|(name, it)| {
            let end = it.recovered.filter(|_| it.page != Page::Open).unwrap_or(now);
            (vec![name.to_string()], u64::try_from((end - it.firing.since) / 1000).unwrap_or(0))
        });
        write(to, &catalogue::SERVICE_OUTAGE, lengths);
        let updates = all.clone().flat_map(|(name, it)| {
            let check = it.firing.checks.first().map_or(hub::CHECK, |it| it);
            let labels = move |down| [name.as_str(), check, down].map(str::to_owned).to_vec();
            it.firing.now_down.iter().map(move |down| (labels(down.as_str()), 1))
        });
        write(to, &catalogue::SERVICE_NOW_DOWN, updates);
        if self.is_hub {
            let groups = all.filter_map(|(name, it)| Some([name, it.firing.group.as_ref()?]));
            let groups = groups.map(|both| (both.map(ToString::to_string).to_vec(), 1));
            return write(to, &catalogue::WORKLOAD_INCIDENT, groups);
        }
        let is_exported = self.present.has_all_pages().then(|| (Vec::new(), 1));
        write(to, &catalogue::PAGES_EXPORTED, is_exported.into_iter());
        let series = all.flat_map(|(name, it)| {
            // A rule wants to see its condition in several scrapes, which may fall between two crashes.
            let is_open = it.page == Page::Open || it.intermittent.is_some();
            let is_due = u64::from(is_open && !it.is_page_withheld());
            let (checks, group) =
                (it.firing.checks.iter(), it.firing.group.as_deref().unwrap_or(""));
            checks.map(move |check| {
                (vec![name.to_string(), check.to_string(), group.to_owned()], is_due)
            })
        });
        // These come first, in case there are too many.
        let (due, rest): (Vec<_>, Vec<_>) = series.partition(|(_, is_due)| *is_due == 1);
        write(to, &catalogue::SERVICE_PAGE, due.into_iter().chain(rest));
    }
}
