//! Lets one daemon of a cluster send a receiver's messages, and the others stand in for it.
//!
//! Nobody knows what a former leader has delivered, so its successor repeats the latest messages: those
//! that are still true.

use std::{
    collections::{BTreeSet, HashMap, HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use serde::Deserialize as _;
use serde_json::json;
use tokio::time::Instant;

use rollcall_monitor::{
    election::{Candidacy, Elections},
    incidents::IncidentState,
    notices::Topic,
};

use super::{
    aliases::{Aliases, OpenKeys},
    message::Message,
};
use crate::delivery::Delivery;

/// For how long after the leader's lease a daemon keeps a message that the leader should have sent.
const STANDBY: Duration = Duration::from_secs(60);

/// After how long a leader that cannot deliver makes room for another.
const STUCK: Duration = Duration::from_secs(30);

/// How long a new leader waits before it repeats what the former one has probably sent.
const TAKEOVER: Duration = Duration::from_secs(10);

/// How much longer than its lease a failed leader may have been silent when another takes over.
const SLACK: Duration = Duration::from_secs(5);

/// This daemon's part in the election for one receiver.
#[derive(Debug)]
pub struct Standby {
    elections: Arc<dyn Elections>,
    name: String,
    lease: Duration,
    /// This daemon's candidacy; `None` while it cannot deliver.
    candidacy: Option<Box<dyn Candidacy>>,
    /// Since when its outbox has not been empty.
    busy_since: Option<Instant>,
    /// Since when it sends, as the leader or because it has made room.
    sends_since: Option<Instant>,
    /// The messages that are left to the leader, oldest first.
    kept: VecDeque<Kept>,
    /// The keys of messages that it has sent without etcd. They may have arrived after the leader's
    /// last one, so this daemon ends them too.
    sent_without_etcd: HashSet<String>,
    aliases: Aliases,
    /// The notices that this daemon has told of. Each daemon tells its own, unless the leader does.
    pub(super) notices: BTreeSet<Topic>,
}

/// A message that this daemon sends if it turns out to lead.
#[derive(Debug)]
struct Kept {
    /// Since when the message has been kept.
    since: Instant,
    message: Arc<Message>,
}

/// The kept messages under one key that are still true, as indices among all kept messages.
#[derive(Debug, Clone, Copy)]
struct Span {
    /// The first message that is not outdated.
    first: usize,
    /// The latest message.
    latest: usize,
}

impl Standby {
    pub fn new(elections: Arc<dyn Elections>, name: String, lease: Duration) -> Self {
        let candidacy = Some(elections.campaign(&name));
        Self {
            elections,
            name,
            lease,
            candidacy,
            busy_since: None,
            sends_since: None,
            kept: VecDeque::new(),
            sent_without_etcd: HashSet::new(),
            aliases: Aliases::default(),
            notices: BTreeSet::new(),
        }
    }

    /// Continues with the keys that the outbox has.
    pub(super) fn resume(&mut self, delivery: &Delivery<Message>) {
        let outbox = delivery.outbox();
        let told = outbox.subjects().filter_map(|key| outbox.latest(key));
        for message in told.filter(|message| message.topic().is_none()) {
            self.aliases.note(message, outbox.is_waiting(&message.key));
        }
    }

    /// Takes back what it has given the outbox on a leadership that may have expired. Like any standby, it sends that
    /// only if it turns out to lead, and as far as it is still true.
    pub(super) fn step_back(&mut self, delivery: &Delivery<Message>) {
        if self.sends_since.take().is_none() {
            return;
        }
        delivery.revise(|waiting| {
            // No other leader would send this daemon's notices, or end what it has sent without etcd.
            let first = &waiting[0];
            if first.topic().is_some() || self.sent_without_etcd.contains(&first.key) {
                return waiting.iter().cloned().map(Some).collect();
            }
            for message in waiting.iter().rev() {
                self.kept.push_front(Kept { since: Instant::now(), message: Arc::clone(message) });
            }
            vec![None; waiting.len()]
        });
    }

    /// Gives the outbox the messages that are this daemon's to send. Call it every second or so.
    pub(super) fn pass_on(
        &mut self,
        due: Vec<Arc<Message>>,
        present: &IncidentState,
        delivery: &Delivery<Message>,
    ) {
        let now = Instant::now();
        for message in due {
            self.aliases.note(&message, false);
            self.kept.push_back(Kept { since: now, message });
        }
        self.aliases.follow(self.leaders_keys(), &present.history);
        // The others may be unable to deliver too, so one that has made room keeps everything.
        let sends = self.candidacy.as_ref().is_none_or(|candidacy| candidacy.leads());
        self.sends_since = sends.then(|| self.sends_since.unwrap_or(now));
        let is_taking_over = self.sends_since.is_some_and(|since| now - since < TAKEOVER);
        let kept = std::mem::take(&mut self.kept);
        let to_send = self.to_send(&kept, present, delivery);
        for (index, Kept { since, message }) in kept.iter().enumerate() {
            match to_send.get(message.key.as_str()) {
                // A later message has made this one untrue.
                Some(first) if index < *first => {}
                Some(_) => delivery.extend([self.prepare(*since, message)]),
                // The leader may yet turn out to have failed, or this daemon is about to repeat the message.
                None if now - *since < self.lease + STANDBY || is_taking_over => {
                    self.kept.push_back(Kept { since: *since, message: Arc::clone(message) });
                }
                // The leader has outlived the message by more than its lease, and is taken to have sent it.
                None => delivery.assume(&self.aliases.apply(message, false)),
            }
        }
        // While failures may be missing, the services of an orphan only seem to have recovered.
        if sends && !present.is_stale && !present.is_warming_up {
            delivery.extend(self.aliases.end_orphans(&present.history));
        }
        // By then an end is no longer kept, and a failed leader no longer proclaims its key.
        self.aliases.forget(self.lease + STANDBY * 2);
        self.proclaim(sends);
        self.note_sent_without_etcd(present, delivery);
        self.follow_delivery(delivery);
    }

    /// The notices that the leader has told of; `None` if this daemon sends.
    pub(super) fn leaders_notices(&self) -> Option<BTreeSet<Topic>> {
        if self.candidacy.as_ref()?.leads() {
            return None;
        }
        Some(self.leaders_keys().map(|keys| keys.notices).unwrap_or_default())
    }

    fn leaders_keys(&self) -> Option<OpenKeys> {
        OpenKeys::deserialize(&*self.candidacy.as_ref()?.proclamation()?).ok()
    }

    fn proclaim(&self, leads: bool) {
        let keys =
            if leads { self.aliases.open_keys(self.notices.clone()) } else { OpenKeys::default() };
        if let Some(candidacy) = &self.candidacy {
            candidacy.proclaim(json!(keys));
        }
    }

    /// The keys whose messages are to be sent now, each with the index of the first that is not outdated.
    fn to_send<'a>(
        &self,
        kept: &'a VecDeque<Kept>,
        present: &IncidentState,
        delivery: &Delivery<Message>,
    ) -> HashMap<&'a str, usize> {
        let mut spans = HashMap::<&str, Span>::new();
        for (index, Kept { message, .. }) in kept.iter().enumerate() {
            let span = spans.entry(&message.key).or_insert(Span { first: index, latest: index });
            let before = &kept[span.latest].message;
            // The receiver may have had an end, so nothing before it is sent, nor the end itself if a relapse has
            // followed. Nor is a message of another severity than the latest: it is no longer true.
            if message.event.is_last()
                || before.event.is_last()
                || before.severity != message.severity
            {
                span.first = index;
            }
            span.latest = index;
        }
        let due = spans.into_iter().filter(|(_, span)| {
            let Kept { since, message } = &kept[span.latest];
            // Whoever leads, this daemon goes on with what only it has told or is about to tell.
            let is_own = message.bookkeeping.began_without_etcd
                || delivery.outbox().is_waiting(&message.key)
                || (message.event.is_last() && self.sent_without_etcd.contains(&message.key));
            is_own || self.is_due(*since, message, present)
        });
        due.map(|(key, span)| (key, span.first)).collect()
    }

    /// Whether a leader sends a message that has been kept `since` then.
    fn is_due(&self, since: Instant, message: &Message, present: &IncidentState) -> bool {
        let Some(leads_since) = self.sends_since else { return false };
        if since >= leads_since {
            return true;
        }
        // The daemon that has failed was probably an owner of checks too. Until their new owners have
        // probed, the incidents rest on its verdicts.
        let is_confirmed = leads_since.elapsed() >= TAKEOVER && !present.is_stale;
        if !is_confirmed && self.was_probably_sent(since) {
            return false;
        }
        let is_over = || {
            let mut all = present.history.incidents();
            all.any(|incident| incident.ended.is_some() && incident.is_known_as(&message.incident))
        };
        // Of an outage that is over, only the end is still true.
        message.event.is_last() || !is_over()
    }

    /// Whether the former leader was still there when a message fell due.
    fn was_probably_sent(&self, since: Instant) -> bool {
        self.sends_since.is_some_and(|leads_since| leads_since > since + self.lease + SLACK)
    }

    /// The message as this daemon sends it. A repetition does not ring again: for that, the pager's incident would be
    /// resolved first.
    fn prepare(&mut self, since: Instant, message: &Arc<Message>) -> Arc<Message> {
        let mut message = self.aliases.apply(message, true);
        if message.bookkeeping.rings_again && self.was_probably_sent(since) {
            Arc::make_mut(&mut message).bookkeeping.rings_again = false;
        }
        message
    }

    fn note_sent_without_etcd(&mut self, present: &IncidentState, delivery: &Delivery<Message>) {
        let outbox = delivery.outbox();
        if present.is_stale {
            self.sent_without_etcd
                .extend(outbox.subjects().filter(|key| outbox.is_waiting(key)).cloned());
        }
        self.sent_without_etcd.retain(|key| outbox.latest(key).is_some());
    }

    /// Makes room for another leader while this one cannot deliver.
    fn follow_delivery(&mut self, delivery: &Delivery<Message>) {
        let is_busy = delivery.outbox().len() > 0;
        self.busy_since = is_busy.then(|| self.busy_since.unwrap_or_else(Instant::now));
        if self.busy_since.is_some_and(|since| since.elapsed() >= STUCK) {
            self.candidacy = None;
        } else if self.candidacy.is_none() {
            self.candidacy = Some(self.elections.campaign(&self.name));
        }
    }
}
