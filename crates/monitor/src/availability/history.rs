//! The time that one service has been up and down, as totals at each change between the two.

use super::Condition;

/// The number of points from which only those at the edges of buckets are kept. There are at most
/// 73 edges.
pub(super) const MAX_POINTS: usize = 96;

/// Totals in seconds. They grow linearly from one point to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Point {
    /// The daemon's running time.
    pub(super) at: u32,
    pub(super) up: u32,
    pub(super) down: u32,
}

/// The history of a service. One that never changes needs no allocation.
#[derive(Debug)]
pub(super) struct History {
    earlier: Box<[Point]>,
    last: Point,
    condition: Condition,
    /// Whether the service had an instance when it was last sampled by this process.
    pub(super) is_present: bool,
}

impl History {
    pub(super) fn new(at: u32) -> Self {
        let last = Point { at, ..Point::default() };
        Self { earlier: Box::default(), last, condition: Condition::Unknown, is_present: false }
    }

    /// `None` unless these can be the points of a service.
    pub(super) fn restore(points: &[Point], condition: Condition) -> Option<Self> {
        let is_sound = points.is_sorted_by(|a, b| a.at < b.at && a.up <= b.up && a.down <= b.down)
            && points.iter().all(|point| point.up.saturating_add(point.down) <= point.at);
        let (&last, earlier) = points.split_last().filter(|_| is_sound)?;
        Some(Self { earlier: earlier.into(), last, condition, is_present: false })
    }

    pub(super) fn points(&self) -> impl Iterator<Item = Point> {
        self.earlier.iter().copied().chain([self.last])
    }

    pub(super) const fn condition(&self) -> Condition {
        self.condition
    }

    /// When the service last became up, down or neither.
    pub(super) const fn changed(&self) -> u32 {
        self.last.at
    }

    /// Records the condition from `at` on. The totals at `edges`, which are in order, stay exact.
    pub(super) fn enter(&mut self, condition: Condition, at: u32, edges: &[u32]) {
        if condition.is_available() != self.condition.is_available() && at > self.last.at {
            let mut points: Vec<_> = self.points().collect();
            if points.len() >= MAX_POINTS {
                let first = points[0].at;
                points.truncate(1);
                let inner = edges.iter().filter(|edge| (first + 1..at).contains(edge));
                points.extend(inner.map(|edge| self.at(*edge)));
            }
            (self.last, self.earlier) = (self.at(at), points.into());
        }
        self.condition = condition;
    }

    /// Drops the points that no total from `oldest` on depends on.
    pub(super) fn forget_before(&mut self, oldest: u32) {
        let unneeded = self.points().skip(1).take_while(|next| next.at <= oldest).count();
        if unneeded > 0 {
            self.earlier = self.earlier[unneeded..].into();
        }
    }

    /// The totals at a running time.
    pub(super) fn at(&self, at: u32) -> Point {
        if let Some(passed) = at.checked_sub(self.last.at) {
            let Point { up, down, .. } = self.last;
            return match self.condition.is_available() {
                Some(true) => Point { at, up: up.saturating_add(passed), down },
                Some(false) => Point { at, up, down: down.saturating_add(passed) },
                None => Point { at, up, down },
            };
        }
        let next = self.earlier.partition_point(|point| point.at <= at);
        let to = self.earlier.get(next).copied().unwrap_or(self.last);
        let Some(from) = self.earlier[..next].last() else { return Point { at, ..to } };
        let between = |low: u32, high: u32| {
            let part = u64::from(high - low) * u64::from(at - from.at) / u64::from(to.at - from.at);
            u32::try_from(part).map_or(high, |part| low + part)
        };
        Point { at, up: between(from.up, to.up), down: between(from.down, to.down) }
    }
}
