//! The services that are neither plainly well nor plainly failing: what alerts and messages need to know
//! besides the failures of this moment.

use std::collections::BTreeSet;

use arcstr::ArcStr;

use super::{FailingService, FailingServices, Incident, Millis, Page, Sample};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Unsteady {
    /// Those with new instances whose failures do not count yet.
    pub(crate) starting: BTreeSet<ArcStr>,
    /// Those of incidents whose probes still fail now and then, so that a recovery is in doubt.
    pub(crate) suspected: BTreeSet<ArcStr>,
    /// Those that page, or have within the last 90 s and still have instances in service.
    pub(crate) paged: BTreeSet<ArcStr>,
    /// Those of them that a scrape may find well: they have intermittent errors, or are in a crash loop.
    /// Each has only its incident, beginning and cause.
    pub(crate) intermittent: FailingServices,
}

impl Unsteady {
    pub(super) fn new(incidents: &[Incident], sample: &Sample, now: Millis) -> Self {
        let starting = sample.starting.values().map(|(service, _)| service.clone()).collect();
        let mut all = Self { starting, ..Self::default() };
        for incident in incidents {
            for (name, member) in &incident.services {
                if sample.suspected.get(name).is_some_and(|it| it.is_recent) {
                    all.suspected.insert(name.clone());
                }
                let is_held = || {
                    member.downtime.has_just_paged(now) && sample.counts_of(name).in_service() > 0
                };
                let is_due = member.page == Page::Due && member.downtime.is_confirmed;
                if !is_due && !is_held() {
                    continue;
                }
                all.paged.insert(name.clone());
                let has_errors = member.ended.is_none() && member.errors.is_some();
                if has_errors || (member.downtime.is_loop() && member.dependency.is_none()) {
                    let facts: Vec<_> =
                        member.facts(name).map(|it| it.brief().to_owned()).collect();
                    let service = FailingService {
                        incident: incident.id.clone(),
                        since: member.since,
                        brief: facts.join(". "),
                        ..FailingService::default()
                    };
                    all.intermittent.insert(name.clone(), service);
                }
            }
        }
        all
    }
}
