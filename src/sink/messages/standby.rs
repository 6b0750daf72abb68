//! Lets one daemon of a cluster send a receiver's messages, and the others stand in for it.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use tokio::time::Instant;

use super::message::Message;
use crate::{
    monitor::election::{Candidacy, Elections},
    sink::delivery::Delivery,
};

/// For how long after the leader's lease a daemon keeps a message that the leader should have sent.
const STANDBY: Duration = Duration::from_secs(60);

/// After how long a leader that cannot deliver makes room for another.
const STUCK: Duration = Duration::from_secs(30);

/// This daemon's part in the election for one receiver.
#[derive(Debug)]
pub(crate) struct Standby {
    elections: Arc<dyn Elections>,
    name: String,
    lease: Duration,
    /// `None` while it cannot deliver.
    candidacy: Option<Box<dyn Candidacy>>,
    /// Since when its outbox has not been empty.
    busy_since: Option<Instant>,
    /// What is left to the leader, with since when.
    kept: VecDeque<(Instant, Arc<Message>)>,
}

impl Standby {
    pub(crate) fn new(elections: Arc<dyn Elections>, name: String, lease: Duration) -> Self {
        let candidacy = Some(elections.campaign(&name));
        Self { elections, name, lease, candidacy, busy_since: None, kept: VecDeque::new() }
    }

    /// Whether [`Self::pass_on`] has nothing to do without new messages.
    pub(super) fn is_idle(&self) -> bool {
        self.kept.is_empty() && self.busy_since.is_none()
    }

    /// Gives the outbox the messages that are this daemon's to send. Call it every second or so.
    pub(super) fn pass_on(&mut self, due: Vec<Arc<Message>>, delivery: &Delivery<Message>) {
        self.kept.extend(due.into_iter().map(|message| (Instant::now(), message)));
        // The others may be unable to deliver too, so one that has made room keeps everything.
        let sends = self.candidacy.as_ref().is_none_or(|candidacy| candidacy.leads());
        for (since, message) in std::mem::take(&mut self.kept) {
            if sends || message.memory.is_alone || delivery.outbox().is_waiting(&message.key) {
                delivery.extend([message]);
            } else if since.elapsed() < self.lease + STANDBY {
                self.kept.push_back((since, message));
            } else {
                delivery.assume(&message);
            }
        }
        let is_busy = delivery.outbox().len() > 0;
        self.busy_since = is_busy.then(|| self.busy_since.unwrap_or_else(Instant::now));
        if self.busy_since.is_some_and(|since| since.elapsed() >= STUCK) {
            self.candidacy = None;
        } else if self.candidacy.is_none() {
            self.candidacy = Some(self.elections.campaign(&self.name));
        }
    }
}
