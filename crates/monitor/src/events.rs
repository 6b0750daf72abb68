//! The latest transitions, in a ring buffer for queries and a broadcast channel for subscribers.
//!
//! When the ring buffer is full, the oldest event is dropped. A subscriber that is too slow learns
//! how many events it has missed ([`Missed`]), and continues with the oldest one available.

use std::{collections::VecDeque, sync::Arc};

use tokio::sync::broadcast;

mod stored;

use rollcall_model::{CheckKey, Transition, sync::Mutex};

pub use self::stored::Stored;

/// How many events a subscriber may lag behind before it misses some.
const SUBSCRIBER_DEPTH: usize = 1024;

/// How many events are searched for those of one check.
pub const LOOK_BACK: usize = 10_000;

/// A transition with its sequence number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// Increases by one with each transition, starting at 1.
    pub sequence: u64,
    /// What changed.
    pub transition: Transition,
}

/// The number of events that a slow subscriber has missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Missed(pub u64);

/// The log of transitions. Clones share the same log.
#[derive(Debug, Clone)]
pub struct Log {
    ring: Arc<Mutex<Ring>>,
    broadcast: broadcast::Sender<Arc<Event>>,
}

#[derive(Debug)]
struct Ring {
    events: VecDeque<Arc<Event>>,
    capacity: usize,
    last: u64,
}

/// A subscription to future events.
#[derive(Debug)]
pub struct Subscription {
    receiver: broadcast::Receiver<Arc<Event>>,
}

impl Log {
    /// Creates a log that keeps the latest `capacity` events.
    pub fn new(capacity: usize) -> Self {
        let ring = Ring { events: VecDeque::new(), capacity, last: 0 };
        Self {
            ring: Arc::new(Mutex::new(ring)),
            broadcast: broadcast::Sender::new(SUBSCRIBER_DEPTH),
        }
    }

    /// Restores events from before a restart, in any order. Call it before anything else.
    pub fn resume(&self, mut events: Vec<Event>) {
        events.sort_unstable_by_key(|event| event.sequence);
        let mut ring = self.lock();
        ring.last = events.last().map_or(ring.last, |event| event.sequence);
        let surplus = events.len().saturating_sub(ring.capacity);
        ring.events = events.into_iter().skip(surplus).map(Arc::new).collect();
    }

    /// Records a transition and sends it to all subscribers. Returns it as an event.
    pub fn push(&self, transition: Transition) -> Arc<Event> {
        let mut ring = self.lock();
        ring.last += 1;
        let event = Arc::new(Event { sequence: ring.last, transition });
        if ring.events.len() >= ring.capacity {
            ring.events.pop_front();
        }
        if ring.capacity > 0 {
            ring.events.push_back(Arc::clone(&event));
        }
        // Sent under the lock, so that subscribers see events in the same order as the ring buffer.
        // It is fine if there are no subscribers.
        drop(self.broadcast.send(Arc::clone(&event)));
        event
    }

    /// The sequence number of the last event; zero if there is none.
    pub fn last(&self) -> u64 {
        self.lock().last
    }

    /// The events with a sequence number above `after`, oldest first.
    pub fn after(&self, after: u64) -> Vec<Arc<Event>> {
        self.lock().after(after)
    }

    /// The latest events of a check, at most `most`, oldest first. Only the last [`LOOK_BACK`]
    /// events are searched, so as not to block writers for long.
    pub fn latest_of(&self, key: &CheckKey, most: usize) -> Vec<Arc<Event>> {
        let ring = self.lock();
        let looked_at = ring.events.iter().rev().take(LOOK_BACK);
        let of_check = looked_at.filter(|event| event.transition.key == *key);
        let mut latest: Vec<_> = of_check.take(most).cloned().collect();
        latest.reverse();
        latest
    }

    /// The events with a sequence number above `after`, and a subscription to all later ones,
    /// without gaps or duplicates between the two.
    pub fn follow(&self, after: u64) -> (Vec<Arc<Event>>, Subscription) {
        let ring = self.lock();
        let receiver = self.broadcast.subscribe();
        (ring.after(after), Subscription { receiver })
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Ring> {
        self.ring.lock()
    }
}

impl Ring {
    /// The events with a sequence number above `after`, oldest first, which is how they are stored.
    fn after(&self, after: u64) -> Vec<Arc<Event>> {
        let first = self.events.partition_point(|event| event.sequence <= after);
        self.events.range(first..).cloned().collect()
    }
}

impl Subscription {
    /// Like [`Subscription::next`], but `None` instead of waiting.
    #[doc(hidden)]
    pub fn try_next(&mut self) -> Option<Result<Arc<Event>, Missed>> {
        use broadcast::error::TryRecvError::{Closed, Empty, Lagged};
        match self.receiver.try_recv() {
            Ok(event) => Some(Ok(event)),
            Err(Lagged(count)) => Some(Err(Missed(count))),
            Err(Empty | Closed) => None,
        }
    }

    /// Waits for the next event, or returns how many were missed. `None` once the log is gone.
    pub async fn next(&mut self) -> Option<Result<Arc<Event>, Missed>> {
        match self.receiver.recv().await {
            Ok(event) => Some(Ok(event)),
            Err(broadcast::error::RecvError::Lagged(count)) => Some(Err(Missed(count))),
            Err(broadcast::error::RecvError::Closed) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_model::{Cause, Status, clock::Timestamp};

    fn transition(instance: &str) -> Transition {
        Transition {
            service: "web".parse().unwrap(),
            key: CheckKey { instance: instance.parse().unwrap(), check: "http".parse().unwrap() },
            from: Status::Passing,
            to: Status::Critical,
            at: Timestamp::from_seconds(1),
            cause: Cause::Operator { reason: "test".into() },
        }
    }

    fn sequences(events: &[Arc<Event>]) -> Vec<u64> {
        events.iter().map(|event| event.sequence).collect()
    }

    #[test]
    fn the_ring_forgets_the_oldest() {
        let log = Log::new(2);
        for id in ["a", "b", "c"] {
            log.push(transition(id));
        }
        assert_eq!(sequences(&log.after(0)), [2, 3]);
        assert_eq!(sequences(&log.after(2)), [3]);
    }

    #[test]
    fn the_latest_of_a_check_are_found_among_those_of_others() {
        let log = Log::new(LOOK_BACK + 10);
        for id in ["a", "b", "a", "c", "a"] {
            log.push(transition(id));
        }
        let of = |id: &str, most| sequences(&log.latest_of(&transition(id).key, most));
        assert_eq!((of("a", 2), of("b", 2), of("d", 2)), (vec![3, 5], vec![2], vec![]));
        for _ in 0..LOOK_BACK - 1 {
            log.push(transition("b"));
        }
        assert_eq!((of("a", 2), of("c", 1)), (vec![5], vec![]));
    }

    #[tokio::test]
    async fn a_follower_misses_nothing_and_sees_nothing_twice() {
        let log = Log::new(10);
        log.push(transition("a"));
        let (past, mut coming) = log.follow(0);
        log.push(transition("b"));
        assert_eq!(sequences(&past), [1]);
        assert_eq!(coming.next().await.unwrap().unwrap().sequence, 2);
        drop(log);
        assert!(coming.next().await.is_none());
    }

    #[tokio::test]
    async fn a_slow_follower_is_told_how_many_it_missed() {
        let log = Log::new(1);
        let (_, mut coming) = log.follow(0);
        for _ in 0..SUBSCRIBER_DEPTH + 5 {
            log.push(transition("a"));
        }
        assert_eq!(coming.next().await.unwrap(), Err(Missed(5)));
        assert_eq!(coming.next().await.unwrap().unwrap().sequence, 6);
    }
}
