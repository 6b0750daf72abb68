//! Picks instances by least requests and round robin, and ejects those that fail.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use crate::Instance;

/// So many failed calls in a row eject an instance.
const FAILURES: u32 = 3;

/// How long the first ejection lasts. Each further one in a row lasts twice as long.
const SHORTEST_EJECTION: Duration = Duration::from_secs(1);
const LONGEST_EJECTION: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct Balancer(Mutex<Pool>);

#[derive(Debug, Default)]
struct Pool {
    members: Vec<Member>,
    picks: u64,
}

#[derive(Debug, Clone)]
struct Member {
    instance: Arc<Instance>,
    /// Outlives changes to the instance, as long as its address stays.
    stats: Arc<Mutex<Stats>>,
}

#[derive(Debug, Default)]
struct Stats {
    in_flight: usize,
    /// The number of the last pick that chose it.
    picked: u64,
    /// Failures since the last success.
    failures: u32,
    failed_at: Option<Instant>,
    /// The end and the length of the last ejection since the last success.
    ejection: Option<(Instant, Duration)>,
}

impl Stats {
    fn is_ejected(&self, now: Instant) -> bool {
        self.ejection.is_some_and(|(end, _)| now < end)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Balancer {
    /// Replaces the instances.
    pub(crate) fn set(&self, instances: &[Instance]) {
        let mut pool = lock(&self.0);
        let old = pool.members.drain(..).map(|member| (member.instance.address(), member.stats));
        let mut old: HashMap<_, _> = old.collect();
        pool.members.extend(instances.iter().map(|instance| Member {
            instance: Arc::new(instance.clone()),
            stats: old.remove(&instance.address()).unwrap_or_default(),
        }));
    }

    /// If all instances are ejected, picks the one whose last failure is the oldest.
    pub(crate) fn pick(&self) -> Option<Pick> {
        let (mut pool, now) = (lock(&self.0), Instant::now());
        let rank = |member: &&Member| {
            let stats = lock(&member.stats);
            let ejected = stats.failed_at.filter(|_| stats.is_ejected(now));
            (ejected, !member.instance.is_local, stats.in_flight, stats.picked)
        };
        let member = pool.members.iter().min_by_key(rank)?.clone();
        pool.picks += 1;
        let was_ejected = {
            let mut stats = lock(&member.stats);
            stats.picked = pool.picks;
            stats.in_flight += 1;
            stats.is_ejected(now)
        };
        Some(Pick { member, was_ejected })
    }
}

/// An instance picked for one call, which is in flight until this is used up or dropped. A dropped
/// pick counts neither for nor against the instance.
#[derive(Debug)]
#[must_use]
pub struct Pick {
    member: Member,
    was_ejected: bool,
}

impl Pick {
    /// The instance to call.
    pub fn instance(&self) -> &Instance {
        &self.member.instance
    }

    /// The instance has served the call.
    pub fn succeeded(self) {
        let mut stats = lock(&self.member.stats);
        // An instance that stops still finishes the calls that it had accepted.
        if self.was_ejected || !stats.is_ejected(Instant::now()) {
            (stats.failures, stats.ejection) = (0, None);
        }
    }

    /// The instance has answered with an error of its own. Three in a row eject it.
    pub fn failed(self) {
        self.count(1);
    }

    /// The connection could not be made, or broke. This ejects the instance.
    pub fn unreachable(self) {
        self.count(FAILURES);
    }

    fn count(&self, failures: u32) {
        let (mut stats, now) = (lock(&self.member.stats), Instant::now());
        stats.failures = stats.failures.saturating_add(failures);
        stats.failed_at = Some(now);
        if stats.failures >= FAILURES && !stats.is_ejected(now) {
            let length = stats.ejection.map_or(SHORTEST_EJECTION, |(_, last)| last * 2);
            let length = length.min(LONGEST_EJECTION);
            stats.ejection = Some((now + length, length));
            tracing::debug!(address = self.instance().address(), ?length, "Ejected an instance");
        }
    }
}

impl Drop for Pick {
    fn drop(&mut self) {
        lock(&self.member.stats).in_flight -= 1;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    /// Ports below 10 are local.
    fn instances(ports: &[u16]) -> Vec<Instance> {
        let at = |&port: &u16| Instance { port, is_local: port < 10, ..Instance::default() };
        ports.iter().map(at).collect()
    }

    fn balancer(ports: &[u16]) -> Balancer {
        let balancer = Balancer::default();
        balancer.set(&instances(ports));
        balancer
    }

    /// The ports of so many calls, one after the other.
    fn ports(balancer: &Balancer, calls: usize) -> Vec<u16> {
        (0..calls).map(|_| balancer.pick().unwrap().instance().port).collect()
    }

    fn pick(balancer: &Balancer, port: u16) -> Pick {
        let mut picks = (0..9).map(|_| balancer.pick().unwrap());
        picks.find(|pick| pick.instance().port == port).expect("it is not ejected")
    }

    #[tokio::test(start_paused = true)]
    async fn equals_take_turns_and_a_busy_instance_waits() {
        let balancer = balancer(&[1, 2, 3]);
        assert_eq!(ports(&balancer, 6), [1, 2, 3, 1, 2, 3]);
        let busy = pick(&balancer, 1);
        balancer.set(&instances(&[1, 2, 3, 4]));
        assert_eq!(ports(&balancer, 5), [4, 2, 3, 4, 2]);
        busy.succeeded();
        assert_eq!(ports(&balancer, 1), [1]);
        balancer.set(&[]);
        assert!(balancer.pick().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn remote_instances_are_called_only_while_no_local_one_can_be() {
        let balancer = balancer(&[11, 1, 12]);
        let busy = balancer.pick().unwrap();
        assert_eq!(ports(&balancer, 2), [1, 1]);
        busy.unreachable();
        assert_eq!(ports(&balancer, 3), [11, 12, 11]);
        advance(SHORTEST_EJECTION).await;
        assert_eq!(ports(&balancer, 2), [1, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn failures_in_a_row_eject_for_longer_each_time_until_a_success() {
        let balancer = balancer(&[1, 2]);
        for outcome in [Pick::failed, Pick::failed, Pick::succeeded, Pick::failed, Pick::failed] {
            outcome(pick(&balancer, 1));
        }
        for seconds in [1, 2, 4, 8, 16, 30, 30] {
            pick(&balancer, 1).failed();
            advance(Duration::from_millis(seconds * 1000 - 1)).await;
            assert_eq!(ports(&balancer, 2), [2, 2], "{seconds}");
            advance(Duration::from_millis(1)).await;
        }
        pick(&balancer, 1).succeeded();
        pick(&balancer, 1).unreachable();
        advance(SHORTEST_EJECTION).await;
        assert_eq!(ports(&balancer, 2), [2, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn if_all_are_ejected_each_is_tried_and_only_a_later_call_restores_one() {
        let balancer = balancer(&[1, 2]);
        let [one, two, early] = [(); 3].map(|()| balancer.pick().unwrap());
        one.unreachable();
        early.succeeded();
        assert_eq!(ports(&balancer, 2), [2, 2]);
        advance(Duration::from_millis(1)).await;
        two.unreachable();
        advance(Duration::from_millis(1)).await;
        pick(&balancer, 1).unreachable();
        assert_eq!(ports(&balancer, 1), [2]);
        pick(&balancer, 2).succeeded();
        advance(Duration::from_millis(1)).await;
        pick(&balancer, 2).failed();
        assert_eq!(ports(&balancer, 2), [2, 2]);
    }
}
