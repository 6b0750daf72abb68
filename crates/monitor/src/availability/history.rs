//! The time that one service has been up and down, as totals at each change of the share that it loses.

use super::Times;

/// The number of points from which only those at the edges of buckets are kept. There are at most
/// 89 edges.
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
    /// The percentage of the time since the last point that counts as down. `None` if that time does not count at all.
    loss: Option<u8>,
    /// Whether the service had an instance when it was last sampled by this process.
    pub(super) is_present: bool,
}

impl Point {
    /// The times between an `earlier` point and this one.
    pub(super) const fn since(self, earlier: Self) -> Times {
        let observed = self.up.saturating_add(self.down);
        Times {
            observed: observed.saturating_sub(earlier.up.saturating_add(earlier.down)),
            down: self.down.saturating_sub(earlier.down),
        }
    }
}

impl History {
    pub(super) fn new(at: u32) -> Self {
        let last = Point { at, ..Point::default() };
        Self { earlier: Box::default(), last, loss: None, is_present: false }
    }

    /// `None` unless these can be the points of a service.
    pub(super) fn restore(points: &[Point], loss: Option<u8>) -> Option<Self> {
        let is_sound = points.is_sorted_by(|a, b| a.at < b.at && a.up <= b.up && a.down <= b.down)
            && points.iter().all(|point| point.up.saturating_add(point.down) <= point.at)
            && loss <= Some(100);
        let (&last, earlier) = points.split_last().filter(|_| is_sound)?;
        Some(Self { earlier: earlier.into(), last, loss, is_present: false })
    }

    pub(super) fn points(&self) -> impl Iterator<Item = Point> {
        self.earlier.iter().copied().chain([self.last])
    }

    pub(super) const fn loss(&self) -> Option<u8> {
        self.loss
    }

    /// When that last changed.
    pub(super) const fn changed(&self) -> u32 {
        self.last.at
    }

    /// From when a `loss` counts that is known at `now`, and `began` earlier. Only one that has grown is dated back, so the
    /// downtime never falls. Nor does it rewrite a time that has counted for another share of the same outage.
    pub(super) fn start_of(&self, loss: u8, began: u32, now: u32) -> u32 {
        match self.loss {
            Some(before) if before < loss && (before == 0 || began > self.last.at) => {
                began.max(self.last.at)
            }
            Some(_) | None => now,
        }
    }

    /// Records the loss from `at` on. The totals at `edges`, which are in order, stay exact.
    pub(super) fn enter(&mut self, loss: Option<u8>, at: u32, edges: &[u32]) {
        if loss != self.loss && at > self.last.at {
            let mut points: Vec<_> = self.points().collect();
            if points.len() >= MAX_POINTS {
                let first = points[0].at;
                points.truncate(1);
                let inner = edges.iter().filter(|edge| (first + 1..at).contains(edge));
                points.extend(inner.map(|edge| self.at(*edge)));
            }
            (self.last, self.earlier) = (self.at(at), points.into());
        }
        self.loss = loss;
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
            let Some(percent) = self.loss else { return Point { at, up, down } };
            let lost = (u64::from(passed) * u64::from(percent) + 50) / 100;
            let lost = u32::try_from(lost).unwrap_or(passed);
            return Point {
                at,
                up: up.saturating_add(passed - lost),
                down: down.saturating_add(lost),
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
