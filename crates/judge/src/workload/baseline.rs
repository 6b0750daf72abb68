//! What a workload has been like so far. A page needs a loss, and this is what a loss is measured against.

use serde::{Deserialize, Serialize};

/// What a workload has served with. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Baseline {
    /// The most pods that have served steadily at the same time; `None` until it has wanted any.
    peak: Option<usize>,
    /// How many have served steadily, less those that have been lost since.
    proven: usize,
    /// How many pods have long been failing or blocked while it was up.
    pub(super) tolerated: usize,
    /// The release that last served steadily; `None` if none has since it wanted no pod.
    pub(super) release: Option<u64>,
}

impl Baseline {
    /// Returns whether it has just lost a pod that had served steadily.
    pub(super) fn follow_serving(&mut self, serving: usize, steady: usize) -> bool {
        let has_lost = serving < self.proven;
        self.proven = self.proven.min(serving).max(steady);
        has_lost
    }

    /// How many of the `wanted` pods can be expected to serve, given the `most` that are meant to.
    ///
    /// The past of a workload that is first seen is unknown, so the `presumed` number is taken to have served.
    pub(super) fn expected(
        &mut self,
        wanted: usize,
        most: Option<usize>,
        presumed: usize,
    ) -> usize {
        if wanted == 0 {
            return 0;
        }
        let peak = self.peak.unwrap_or(presumed).max(self.proven).min(most.unwrap_or(usize::MAX));
        self.peak = Some(peak);
        peak.clamp(1, wanted)
    }

    /// What remains while it wants no pod.
    pub(super) fn at_zero(self) -> Self {
        Self { peak: self.peak, ..Self::default() }
    }
}
