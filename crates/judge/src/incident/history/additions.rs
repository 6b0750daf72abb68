//! Adds to the journals what no sample shows: who was told, and what people have said.

use std::sync::Arc;

use rollcall_model::Millis;

use super::History;
use crate::incident::{
    acknowledgement::Acknowledgement,
    record::{Incident, Remark, Topic},
};

/// A receiver that gets the same about a service within this time has been told once. Alertmanager gets an alert for each
/// check, and may have several replicas.
const REPETITION: Millis = 60_000;

impl History {
    /// Adds that a receiver was told of a service, to the incident in which that has failed last.
    pub fn add_notification(&mut self, remark: Remark) {
        let Some(service) = remark.services.first() else { return };
        let end_in = |incident: &Incident| {
            incident.services.get(service).map(|member| member.ended.unwrap_or(Millis::MAX))
        };
        let candidates = self.active.iter_mut().filter(|incident| end_in(incident).is_some());
        let Some(incident) = candidates.max_by_key(|incident| end_in(incident)) else { return };
        let is_repeated = incident.journal.iter().any(|known| {
            (&known.services, &known.text) == (&remark.services, &remark.text)
                && remark.at - known.at < REPETITION
        });
        if !is_repeated {
            incident.add_remark(remark);
        }
    }

    /// Whether [`Self::add_acknowledgement`] would change anything.
    pub fn lacks(&self, given: &Acknowledgement) -> bool {
        self.place_for(given).is_some()
    }

    /// Adds an acknowledgement or a note to its incident, unless that has it already. That may have been closed.
    pub fn add_acknowledgement(&mut self, given: &Acknowledgement) {
        let Some(index) = self.place_for(given) else { return };
        let incident = match index.checked_sub(self.active.len()) {
            Some(closed) => Arc::make_mut(&mut self.closed[closed]),
            None => &mut self.active[index],
        };
        incident.add_remark(given.remark());
    }

    /// The position among [`Self::incidents`] of the one whose journal is to get an acknowledgement or a note.
    fn place_for(&self, given: &Acknowledgement) -> Option<usize> {
        let index = match &given.noted {
            // Other daemons may know the incident by another id, and an id may have gone on with a later outage.
            Some(noted) => {
                let rank = |incident: &Incident| {
                    (noted.fits(incident), incident.is_known_as(&noted.incident))
                };
                let ranked = self.incidents().map(rank).enumerate();
                let candidates = ranked.filter(|(_, (fits, has_id))| *fits || *has_id);
                candidates.max_by_key(|(_, rank)| *rank).map(|(index, _)| index)
            }
            None => self.active.iter().position(|incident| given.is_about(incident)),
        }?;
        let incident = self.incidents().nth(index)?;
        let remark = given.remark();
        // One that was pushed out would be added again with every sample.
        let has_room = !incident.is_full_of(remark.topic);
        (has_room && !incident.journal.contains(&remark)).then_some(index)
    }
}

impl Acknowledgement {
    fn remark(&self) -> Remark {
        let (topic, services) = match &self.noted {
            Some(noted) => (Topic::Noted, noted.services.clone()),
            None => (Topic::Acknowledged, self.named_services()),
        };
        let Self { by, note, at, .. } = self;
        let text = if note.is_empty() { by.into() } else { arcstr::format!("{by}: {note}") };
        Remark { at: *at, topic, services, text }
    }
}
