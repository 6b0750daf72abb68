//! Measures how widespread failures are. Something between this daemon and all targets, such as a
//! firewall, may refuse connections in place of the targets. In that case a refusal says
//! nothing about the target.

use std::time::Duration;

use rollcall_model::{InstanceId, ServiceName};

use crate::policy::Crowd;

/// The minimum time between two counts, since each goes through all failures.
const EVERY: Duration = Duration::from_secs(1);

/// Failures of no more instances than this are never widespread.
const FEW: usize = 4;

/// The result of the latest count.
#[derive(Debug, Default)]
pub(super) struct Spread {
    counted: Option<Duration>,
    instances: usize,
    is_of_several: bool,
}

impl Spread {
    /// Counts again, unless the last count was very recent. Failures of the same instance must be
    /// adjacent.
    pub(super) fn count<'a>(
        &mut self,
        now: Duration,
        failing: impl Iterator<Item = (&'a InstanceId, Option<&'a ServiceName>)>,
    ) {
        if self.counted.is_some_and(|at| now.saturating_sub(at) < EVERY) {
            return;
        }
        *self = Self { counted: Some(now), ..Self::default() };
        let (mut last, mut first) = (None, None);
        for (instance, service) in failing {
            self.instances += usize::from(last != Some(instance));
            last = Some(instance);
            self.is_of_several |= *first.get_or_insert(service) != service;
        }
    }

    /// Whether more than half of all instances fail, and they belong to more than one service. Of a
    /// few instances, most may well have been stopped by the same hand.
    pub(super) const fn is_wide(&self, crowd: &Crowd) -> bool {
        self.is_of_several && self.instances > FEW && self.instances * 2 > crowd.all
    }
}
