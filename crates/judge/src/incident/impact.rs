//! How bad an incident is, for lists that show the worst first.

use std::cmp::Reverse;

use super::{record::Incident, standing::FailingServices};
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
pub fn sort_worst_first(incidents: &mut [&Incident], standings: &FailingServices) {
    incidents.sort_by_cached_key(|it| {
        (it.ended.is_some(), Reverse((it.impact(standings), it.began)), it.id.clone())
    });
}

impl Incident {
    /// That of the services that still fail.
    pub fn impact(&self, standings: &FailingServices) -> Impact {
        let mut impact = Impact::default();
        for (name, member) in self.services.iter().filter(|(_, it)| it.ended.is_none()) {
            // After a restart, a service has no standing until it is probed.
            let counts = standings.get(name).map_or(member.description.counts(), |it| it.counts);
            impact.down += usize::from(counts.verdict().condition == Condition::Down);
            impact.paging += usize::from(counts.pages());
            impact.instances += member.failing;
        }
        impact
    }
}
