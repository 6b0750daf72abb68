//! How bad an incident is, for lists that show the worst first.

use std::cmp::Reverse;

use super::{published::ServiceStates, record::Incident};
use crate::service::Condition;

/// Counts of an incident's services and instances. The greater of two is the worse.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Impact {
    down: usize,
    paging: usize,
    instances: usize,
}

impl Impact {
    /// `critical` if a service pages, otherwise `warning`.
    pub const fn severity(self) -> &'static str {
        if self.paging > 0 { "critical" } else { "warning" }
    }
}

/// Puts the incidents that go on first, and of these the worst, and then the latest.
pub fn sort_worst_first(incidents: &mut [&Incident], services: &ServiceStates) {
    incidents.sort_by_cached_key(|it| {
        (it.ended.is_some(), Reverse((it.impact(services), it.began)), it.id.clone())
    });
}

impl Incident {
    /// That of the services that still fail.
    pub fn impact(&self, services: &ServiceStates) -> Impact {
        let mut impact = Impact::default();
        for (name, member) in self.services.iter().filter(|(_, it)| it.ended.is_none()) {
            // After a restart, a service is not known to fail until it is probed.
            let health = services.failure(name).map_or(member.description.health(), |it| it.health);
            impact.down += usize::from(health.verdict().condition == Condition::Down);
            impact.paging += usize::from(health.pages());
            impact.instances += member.failing;
        }
        impact
    }
}
