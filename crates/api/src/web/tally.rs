//! The numbers of instances on a page.

use rollcall_judge::service::{Condition, Counts};
use rollcall_model::{ServiceName, Status};
use rollcall_monitor::checks::InstanceRef;

use crate::view::DaemonView;

#[derive(Debug, Default)]
pub(super) struct Tally {
    by_status: [usize; Status::COUNT],
    counts: Counts,
}

impl Tally {
    pub(super) const fn add(&mut self, status: Status) {
        self.by_status[status.index()] += 1;
    }

    /// Adds an instance that this daemon observes. Returns its status.
    pub(super) fn add_observed(&mut self, instance: InstanceRef<'_>) -> Status {
        let status = instance.current_status();
        self.add(status);
        self.counts.count(instance.contribution(true));
        status
    }

    pub(super) const fn of(&self, status: Status) -> usize {
        self.by_status[status.index()]
    }

    pub(super) fn total(&self) -> usize {
        self.by_status.iter().sum()
    }

    /// The percentage of a service's probes that fail, if it has intermittent errors.
    pub(super) fn errors(view: &DaemonView, service: &ServiceName) -> Option<u8> {
        view.services.sampled().get(service.as_str())?.health.errors()
    }

    /// That of the service whose instances have been added. These count only until a sample has it.
    pub(super) fn condition(&self, view: &DaemonView, service: &ServiceName) -> Condition {
        let whole = view.services.sampled().get(service.as_str()).map(|sampled| sampled.health);
        whole.unwrap_or_else(|| self.counts.into()).verdict().condition
    }
}
