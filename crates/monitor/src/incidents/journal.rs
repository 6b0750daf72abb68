//! Brings into the journals of incidents what no sample shows: notifications, acknowledgements and notes.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_judge::{
    alarm::Alarm,
    incident::{Remark, Topic},
};
use rollcall_model::clock;

use super::{IncidentState, Incidents};

/// Most notifications that wait for the next sample. A journal has room for far fewer.
const MAX_WAITING: usize = 1000;

impl Incidents {
    /// Notes that a `receiver` has accepted a page or a ticket about a service, or an update of one.
    pub fn note_delivery(&self, service: &ArcStr, receiver: &str, alarm: Alarm, is_update: bool) {
        let what = match (alarm, is_update) {
            (Alarm::Page, false) => "the page",
            (Alarm::Page, true) => "an update of the page",
            (Alarm::Ticket, false) => "a ticket",
            (Alarm::Ticket, true) => "an update of the ticket",
        };
        let mut waiting = self.deliveries.lock();
        if waiting.len() < MAX_WAITING {
            let text = arcstr::format!("{receiver} got {what}");
            waiting.push(Remark::about(service, Topic::Notified, text, clock::now().millis()));
        }
    }
}

impl IncidentState {
    /// Copies the acknowledgements and notes into the journals that lack them. Those outlast the list.
    pub(super) fn transcribe(&mut self) {
        for given in self.acknowledgements.iter() {
            // The file is written whenever the history is another allocation.
            if self.history.lacks(given) {
                Arc::make_mut(&mut self.history).add_acknowledgement(given);
            }
        }
    }
}
