//! What waits for one receiver, and what it was told last. There is no I/O here.
//!
//! Each subject has a queue of its own. So the order within a subject is kept, and a notification
//! that keeps failing holds up no other subject.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use tokio::time::Instant;

use super::Notification;

/// The longest pause before a notification is tried again, and the same once the receiver has been
/// seen to take others meanwhile.
const MAX_PAUSE: Duration = Duration::from_secs(10);
const MAX_PAUSE_IF_SINGLED_OUT: Duration = Duration::from_secs(60);

/// After so many failures, the newest notification of the subject is tried in its place.
const FAILURES_TO_SKIP: u32 = 3;

/// At so many times the capacity, a notification that has only failed counts as never sent.
const OVERFILL: usize = 2;

/// A notification that waits.
#[derive(Debug)]
pub(super) struct Entry<N> {
    /// Rises with every notification.
    pub(super) serial: u64,
    /// Its place in the order of sending.
    turn: u64,
    pub(super) added: Instant,
    pub(super) notification: Arc<N>,
}

impl<N> Clone for Entry<N> {
    fn clone(&self) -> Self {
        Self { notification: Arc::clone(&self.notification), ..*self }
    }
}

#[derive(Debug)]
pub(crate) struct Outbox<N: Notification> {
    queues: BTreeMap<N::Subject, Queue<N>>,
    /// The subjects to be sent, by rank and turn.
    ready: BTreeSet<(u8, u64, N::Subject)>,
    /// Those that have failed, by the time of their next attempt.
    paused: BTreeSet<(Instant, N::Subject)>,
    serial: u64,
    /// The last turn that was given out.
    turn: u64,
    waiting: usize,
    /// How many requests the receiver has accepted.
    accepted: u64,
}

#[derive(Debug)]
struct Queue<N> {
    waiting: VecDeque<Entry<N>>,
    /// The last notification that was accepted or dropped, unless it was an end.
    settled: Option<Arc<N>>,
    accepted_at: Option<Instant>,
    place: Option<Place>,
    /// Whether the receiver may have got one of those that wait.
    was_sent: bool,
    failures: Failures,
}

#[derive(Debug, Clone, Copy)]
enum Place {
    Ready(u8, u64),
    Paused(Instant),
}

/// How the first notification of a queue has fared.
#[derive(Debug, Clone, Copy, Default)]
struct Failures {
    count: u32,
    /// Whether the receiver has accepted something else between two of them.
    is_singled_out: bool,
    /// [`Outbox::accepted`] at the last one.
    accepted: u64,
    /// Whether the next attempt is made with the newest notification.
    skips: bool,
}

impl<N> Default for Queue<N> {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            settled: None,
            accepted_at: None,
            place: None,
            was_sent: false,
            failures: Failures::default(),
        }
    }
}

impl<N: Notification> Default for Outbox<N> {
    fn default() -> Self {
        Self {
            queues: BTreeMap::new(),
            ready: BTreeSet::new(),
            paused: BTreeSet::new(),
            serial: 0,
            turn: 0,
            waiting: 0,
            accepted: 0,
        }
    }
}

impl<N: Notification> Outbox<N> {
    /// The serial number of the last notification.
    pub(crate) const fn serial(&self) -> u64 {
        self.serial
    }

    /// Makes the next serial number at least one more than this.
    pub(crate) fn skip_to(&mut self, serial: u64) {
        self.serial = self.serial.max(serial);
    }

    pub(crate) const fn len(&self) -> usize {
        self.waiting
    }

    /// Adds a notification. Returns how many had to be dropped for lack of room, which never
    /// changes the outcome of a subject that the receiver has accepted.
    pub(crate) fn push(&mut self, notification: Arc<N>, now: Instant) -> usize {
        let (subject, is_full) = (notification.subject(), self.waiting >= N::CAPACITY);
        (self.serial, self.turn) = (self.serial + 1, self.turn + 1);
        let entry = Entry { serial: self.serial, turn: self.turn, added: now, notification };
        let queue = self.queues.entry(subject.clone()).or_default();
        let before = queue.waiting.len();
        let may_know = queue.was_sent && self.waiting < OVERFILL * N::CAPACITY;
        // The receiver has not heard of the subject, or will forget it if it has.
        let needs_no_end = queue.settled.is_none() && (N::EXPIRES || before > 0 && !may_know);
        let mut dropped = 0;
        if is_full && needs_no_end && entry.notification.is_end() {
            dropped = before + 1;
            queue.waiting.clear();
        } else {
            if N::IS_SUPERSEDED || is_full {
                let replaced = queue.waiting.pop_back();
                dropped = usize::from(replaced.is_some() && !N::IS_SUPERSEDED);
            }
            queue.waiting.push_back(entry);
        }
        self.waiting = self.waiting + queue.waiting.len() - before;
        let turn = match queue.place {
            Some(Place::Ready(_, turn)) => turn,
            Some(Place::Paused(_)) | None => self.turn,
        };
        self.make_ready(&subject, turn);
        dropped
    }

    /// Takes a notification as known to the receiver without sending it. Nothing of its subject may
    /// be waiting.
    pub(crate) fn assume(&mut self, notification: &Arc<N>) {
        let subject = notification.subject();
        let queue = self.queues.entry(subject.clone()).or_default();
        queue.settled = (!notification.is_end()).then(|| notification.summary());
        self.place(&subject, None);
    }

    /// Removes some of the notifications that wait to continue a subject which the receiver has
    /// accepted. Those that begin or end one stay.
    pub(crate) fn withdraw_repetitions(&mut self, is_meant: impl Fn(&N) -> bool) {
        let mut emptied = Vec::new();
        for (subject, queue) in &mut self.queues {
            let is_repetition =
                |it: &Entry<N>| !it.notification.is_end() && is_meant(&it.notification);
            if queue.accepted_at.is_some()
                && !queue.waiting.is_empty()
                && queue.waiting.iter().all(is_repetition)
            {
                self.waiting -= queue.waiting.drain(..).count();
                emptied.push(subject.clone());
            }
        }
        for subject in emptied {
            self.place(&subject, None);
        }
    }

    /// Replaces what waits. `revise` gets the notifications of each subject that has any, and returns for each
    /// the one to send in its place, or `None` to withdraw it.
    pub(super) fn revise(&mut self, mut revise: impl FnMut(&[Arc<N>]) -> Vec<Option<Arc<N>>>) {
        let mut emptied = Vec::new();
        for (subject, queue) in self.queues.iter_mut().filter(|(_, it)| !it.waiting.is_empty()) {
            let old: Vec<_> = queue.waiting.iter().map(|it| Arc::clone(&it.notification)).collect();
            let pairs = std::mem::take(&mut queue.waiting).into_iter().zip(revise(&old));
            let kept = pairs.filter_map(|(entry, new)| Some(Entry { notification: new?, ..entry }));
            queue.waiting = kept.collect();
            self.waiting -= old.len() - queue.waiting.len();
            if queue.waiting.is_empty() {
                queue.failures = Failures::default();
                emptied.push(subject.clone());
            }
        }
        for subject in emptied {
            self.place(&subject, None);
        }
    }

    pub(super) fn contains(&self, entry: &Entry<N>) -> bool {
        let queue = self.queues.get(&entry.notification.subject());
        queue.is_some_and(|queue| queue.waiting.iter().any(|it| it.serial == entry.serial))
    }

    /// What the receiver will have been told last about a subject; `None` if that was an end.
    pub(crate) fn latest(&self, subject: &N::Subject) -> Option<&Arc<N>> {
        let queue = self.queues.get(subject)?;
        let latest = queue.waiting.back().map(|entry| &entry.notification);
        latest.or(queue.settled.as_ref()).filter(|latest| !latest.is_end())
    }

    pub(crate) fn is_waiting(&self, subject: &N::Subject) -> bool {
        self.queues.get(subject).is_some_and(|queue| !queue.waiting.is_empty())
    }

    /// Whether the receiver has accepted the beginning of a subject, and not yet its end.
    pub(crate) fn has_accepted(&self, subject: &N::Subject) -> bool {
        self.queues.get(subject).is_some_and(|queue| queue.accepted_at.is_some())
    }

    /// The subjects that have not ended, or whose end still waits.
    pub(crate) fn subjects(&self) -> impl Iterator<Item = &N::Subject> {
        self.queues.keys()
    }

    /// The subjects that the receiver knows and that have not ended, with when it last accepted one.
    pub(crate) fn delivered(&self) -> impl Iterator<Item = (&N::Subject, Instant)> {
        self.queues.iter().filter_map(|(subject, queue)| Some((subject, queue.accepted_at?)))
    }

    /// What must survive a restart: the settled notifications, and in order those that wait.
    pub(super) fn contents(&self) -> (Vec<Arc<N>>, Vec<Arc<N>>) {
        let settled = self.queues.values().filter_map(|queue| queue.settled.as_ref());
        let waiting = self.queues.values().flat_map(|queue| &queue.waiting);
        let mut waiting: Vec<_> = waiting.filter(|it| it.notification.is_saved()).collect();
        waiting.sort_unstable_by_key(|entry| entry.serial);
        (
            settled.filter(|it| it.is_saved()).cloned().collect(),
            waiting.into_iter().map(|entry| Arc::clone(&entry.notification)).collect(),
        )
    }

    /// When a paused subject is due again.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.paused.first().map(|(due, _)| *due)
    }

    /// What to send next: at most `count` notifications, and more than `bytes` only as a single one.
    /// They stay in the outbox until they are settled.
    pub(super) fn batch(&mut self, count: usize, bytes: usize, now: Instant) -> Vec<Entry<N>> {
        while let Some((_, subject)) = self.paused.first().filter(|(due, _)| *due <= now).cloned() {
            // Behind all others, or a few that always fail could take every attempt.
            self.turn += 1;
            self.make_ready(&subject, self.turn);
        }
        let (mut batch, mut size) = (Vec::new(), 0);
        for (_, _, subject) in self.ready.iter().take(count) {
            let Some(queue) = self.queues.get_mut(subject) else { continue };
            let next =
                if queue.failures.skips { queue.waiting.back() } else { queue.waiting.front() };
            let Some(entry) = next else { continue };
            size += entry.notification.size();
            if size > bytes && !batch.is_empty() {
                break;
            }
            batch.push(entry.clone());
            queue.was_sent = true;
        }
        batch
    }

    /// Takes note that the receiver has accepted a batch. Returns the notifications that it has
    /// overtaken, which are dropped.
    pub(super) fn accept(&mut self, batch: &[Entry<N>], now: Instant) -> Vec<Arc<N>> {
        self.accepted += 1;
        batch.iter().flat_map(|entry| self.settle(entry, Some(now))).collect()
    }

    /// Removes a notification, and those before it, which it returns.
    pub(super) fn settle(&mut self, entry: &Entry<N>, accepted: Option<Instant>) -> Vec<Arc<N>> {
        let subject = entry.notification.subject();
        let Some(queue) = self.queues.get_mut(&subject) else { return Vec::new() };
        let count = queue.waiting.partition_point(|it| it.serial <= entry.serial);
        let removed = queue.waiting.drain(..count).filter(|it| it.serial < entry.serial);
        let overtaken = removed.map(|it| it.notification).collect();
        self.waiting -= count;
        let is_open = !entry.notification.is_end();
        queue.settled = is_open.then(|| entry.notification.summary());
        queue.accepted_at = accepted.or(queue.accepted_at).filter(|_| is_open);
        (queue.was_sent, queue.failures) = (false, Failures::default());
        let turn = queue.waiting.front().map_or(0, |next| next.turn);
        self.make_ready(&subject, turn);
        overtaken
    }

    /// Takes note that a single notification has failed; `is_outage` if the answer says that any
    /// would have.
    pub(super) fn fail(&mut self, entry: &Entry<N>, is_outage: bool, now: Instant) {
        let subject = entry.notification.subject();
        let Some(queue) = self.queues.get_mut(&subject) else { return };
        let failures = &mut queue.failures;
        failures.is_singled_out |= failures.count > 0 && failures.accepted < self.accepted;
        (failures.count, failures.accepted) = (failures.count.saturating_add(1), self.accepted);
        let is_singled_out = failures.is_singled_out;
        // At once, since the receiver should not come back between the two attempts.
        failures.skips = !failures.skips
            && failures.count >= FAILURES_TO_SKIP
            && (is_singled_out || !is_outage)
            && queue.waiting.len() > 1;
        if !failures.skips {
            let longest = if is_singled_out { MAX_PAUSE_IF_SINGLED_OUT } else { MAX_PAUSE };
            let pause = Duration::from_millis(250 << failures.count.min(10)).min(longest);
            self.place(&subject, Some(Place::Paused(now + pause)));
        }
    }

    fn make_ready(&mut self, subject: &N::Subject, turn: u64) {
        let first = self.queues.get(subject).and_then(|queue| queue.waiting.front());
        let place = first.map(|entry| Place::Ready(entry.notification.rank(), turn));
        self.place(subject, place);
    }

    /// Moves a subject, and forgets it if nothing of it waits or is open.
    fn place(&mut self, subject: &N::Subject, place: Option<Place>) {
        let Some(queue) = self.queues.get_mut(subject) else { return };
        match std::mem::replace(&mut queue.place, place) {
            Some(Place::Ready(rank, turn)) => self.ready.remove(&(rank, turn, subject.clone())),
            Some(Place::Paused(due)) => self.paused.remove(&(due, subject.clone())),
            None => false,
        };
        match place {
            Some(Place::Ready(rank, turn)) => self.ready.insert((rank, turn, subject.clone())),
            Some(Place::Paused(due)) => self.paused.insert((due, subject.clone())),
            None => queue.settled.is_none() && self.queues.remove(subject).is_some(),
        };
    }
}
