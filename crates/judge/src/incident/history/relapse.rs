//! Takes back a relapse that turns out to be another outage.
//!
//! A service that fails again within minutes continues its incident. Only then may it show that it has failed with a
//! dependency or a host that had no part in the earlier outage. So an incident keeps a copy of itself as it had ended, and
//! that copy becomes an incident of its own once the present failures have another root.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::History;
use crate::{
    incident::{
        record::{Incident, Member},
        sample::Sample,
    },
    page::timing::{RELAPSE, has_passed},
};

impl History {
    /// Parts each incident from its earlier outage if it has got another root since.
    pub(super) fn part_from_earlier_outages(&mut self, sample: &Sample, now: Millis) {
        for index in 0..self.active.len() {
            let incident = &mut self.active[index];
            let Some(root) = incident.new_root().cloned() else { continue };
            let Some(earlier) = incident.before_relapse.take() else { continue };
            let mut earlier = Arc::unwrap_or_clone(earlier);
            incident.leave_behind(&earlier);
            self.divide_ids(index, &mut earlier, &root, sample);
            // The pages that were closing go on with the present incident.
            for member in earlier.services.values_mut() {
                member.tracker.expire(true, now);
                member.firing = None;
            }
            self.close(earlier);
        }
    }

    /// The `earlier` outage keeps its ids. But if a pager has the incident open under them, they stay with the present
    /// one, which would otherwise ring again.
    fn divide_ids(&mut self, index: usize, earlier: &mut Incident, root: &ArcStr, sample: &Sample) {
        let incident = &self.active[index];
        let fires = |name| incident.services.get(name).is_some_and(Member::is_firing);
        if earlier.services.keys().any(fires) {
            earlier.id = self.unused_id(&earlier.id, earlier.began);
            earlier.merged.clear();
            return;
        }
        let own = incident.ids().filter(|id| !earlier.is_known_as(id));
        let mut own: Vec<_> = own.map(str::to_owned).collect();
        if own.is_empty() {
            own.push(self.unused_id(root, sample.failing[root].first.stamp));
        }
        let incident = &mut self.active[index];
        incident.id = own.remove(0);
        incident.merged = own;
    }
}

impl Incident {
    /// Keeps a copy of the incident if it has ended. Call it before a service begins to fail in it.
    pub(super) fn remember_end(&mut self) {
        // A burst has many roots anyway.
        if self.ended.is_some() && self.last_end().is_some() && !self.is_widespread {
            self.before_relapse = None;
            self.before_relapse = Some(Arc::new(self.clone()));
        }
    }

    /// Drops that copy once no other root is to be expected.
    pub(super) fn forget_end(&mut self, now: Millis) {
        let is_over = self.ended.is_some();
        let is_old = |ended| has_passed(ended, 2 * RELAPSE, now);
        self.before_relapse.take_if(|earlier| is_over || earlier.ended.is_none_or(is_old));
    }

    /// A service that fails by itself, had no part in the outage before the relapse, and has begun to fail after that.
    fn new_root(&self) -> Option<&ArcStr> {
        let earlier = self.before_relapse.as_ref()?;
        let (name, _) = self.ongoing().find(|(name, member)| {
            member.dependency.is_none()
                && !earlier.services.contains_key(*name)
                && Some(member.since) >= earlier.ended
        })?;
        Some(name)
    }

    /// Drops all that belongs to an `earlier` outage.
    fn leave_behind(&mut self, earlier: &Self) {
        self.timeline.retain(|entry| !earlier.timeline.contains(entry));
        self.journal.retain(|remark| !earlier.journal.contains(remark));
        self.services.retain(|name, member| {
            let Some(past) = earlier.services.get(name) else { return true };
            member.onset = None;
            member.worst = None;
            member.peak = member.description.failing.max(1);
            member.findings.retain(|gist| !past.findings.contains(gist));
            member.change.take_if(|line| past.change.as_ref() == Some(line));
            member.since != past.since || member.is_firing()
        });
        self.began = self.timeline.first().map_or(self.began, |entry| entry.at);
        self.opened = self.opened.max(self.began);
        self.ended = None;
        self.relapses = 0;
    }
}
