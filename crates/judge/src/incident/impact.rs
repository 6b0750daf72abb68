//! How bad an incident is, for lists that show the worst first.

use std::cmp::Reverse;

use super::{published::ServiceStates, record::Incident};
use crate::service::Condition;

/// Counts of an incident's services and instances. The greater of two is the worse.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Impact {
    /// How many services are down.
    down: usize,
    /// How many services have a verdict that pages.
    paging: usize,
    /// How many instances fail.
    instances: usize,
}

impl Impact {
    /// The severity for people: `critical` if a service pages, otherwise `warning`.
    pub const fn severity(self) -> &'static str {
        if self.paging > 0 { "critical" } else { "warning" }
    }
}

/// Puts the incidents that go on first, and of these the worst, and then the latest.
pub fn sort_worst_first(incidents: &mut [&Incident], services: &ServiceStates) {
    incidents.sort_by_cached_key(|incident| {
        let urgency = (incident.impact(services), incident.began);
        (incident.ended.is_some(), Reverse(urgency), incident.id.clone())
    });
}

impl Incident {
    /// The impact of the services that still fail.
    pub fn impact(&self, services: &ServiceStates) -> Impact {
        let mut impact = Impact::default();
        for (name, member) in self.ongoing() {
            // After a restart, a service is not known to fail until it is probed.
            let health = services
                .failure(name)
                .map_or(member.description.health(), |failure| failure.health);
            impact.down += usize::from(health.verdict().condition == Condition::Down);
            impact.paging += usize::from(health.pages());
            impact.instances += member.failing;
        }
        impact
    }
}
