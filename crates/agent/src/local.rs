//! What every part of the agent works on.

use std::sync::Arc;

use arcstr::ArcStr;
use tracing::warn;

use rollcall_judge::Change;
use rollcall_model::{Cause, CheckKey, Registered, Status, Transition, clock};
use rollcall_monitor::{checks::CheckTable, events};
use rollcall_runtime::metrics;
use rollcall_store::{Store, row::Service};

/// The daemon's own node: its rows, its checks, and where what happens to them is reported.
#[derive(Debug, Clone)]
pub struct LocalNode {
    pub node: ArcStr,
    pub store: Arc<Store>,
    pub check_table: Arc<CheckTable>,
    pub metrics: metrics::Daemon,
    pub events: events::Log,
}

impl LocalNode {
    /// Reports that an id has passed to another owner, which Consul allows.
    pub(super) fn report_conflict(&self, row: &Service, [before, now]: &[String; 2]) {
        self.metrics.registration_conflicts.inc();
        let detail = format!("registered at {before}, now taken over by another owner at {now}");
        let status =
            self.check_table.instance(&row.id).map_or(Status::Unknown, |view| view.status());
        self.report(row, Change { from: status, to: status }, Registered::Conflict, &detail);
        warn!(
            instance = &*row.id,
            service = &*row.name,
            before,
            now,
            "Instance id taken over by another owner"
        );
    }

    /// Records what happened to a registration as an event.
    pub(super) fn report(&self, row: &Service, change: Change, what: Registered, detail: &str) {
        let (Ok(service), Ok(instance)) = (row.name.parse(), row.id.parse()) else { return };
        let Ok(check) = Cause::REGISTRATION.parse() else { return };
        self.events.push(Transition {
            service,
            key: CheckKey { instance, check },
            from: change.from,
            to: change.to,
            at: clock::now(),
            cause: Cause::Registration { what, detail: detail.into() },
        });
        self.check_table.touch();
    }
}
