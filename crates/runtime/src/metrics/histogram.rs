//! What a histogram can carry besides its classic buckets: exemplars and exponential buckets.

use std::{collections::BTreeMap, time::Duration};

use super::text::Value;
use crate::model::clock::Timestamp;

/// The resolution of exponential buckets: 2^3 to each power of two, so each is 9 % wider than the
/// one before.
pub(crate) const SCHEMA: i32 = 3;

/// One series of a histogram.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Histogram<'a> {
    pub(crate) bounds: &'a [f64],
    /// Not cumulative; one more than `bounds`, for infinity.
    pub(crate) counts: &'a [u64],
    pub(crate) sum: Value,
    /// By bucket; there may be fewer than buckets.
    pub(crate) exemplars: &'a [Option<Exemplar>],
    pub(crate) native: Option<&'a Exponential>,
}

/// A traced observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Exemplar {
    pub(crate) trace_id: u128,
    pub(crate) took: Duration,
    pub(crate) at: Timestamp,
}

/// The buckets of a native histogram. Only those in use take memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Exponential {
    pub(super) zeros: u64,
    /// Bucket `i` counts values above `base^(i-1)` and up to `base^i`.
    pub(super) buckets: BTreeMap<i32, u64>,
}

impl Exponential {
    pub(crate) fn observe(&mut self, took: Duration) {
        if took.is_zero() {
            self.zeros += 1;
        } else {
            let index = (took.as_secs_f64().log2() * f64::from(1 << SCHEMA)).ceil();
            #[expect(clippy::cast_possible_truncation, reason = "a whole number within ±512")]
            let index = index as i32;
            *self.buckets.entry(index).or_default() += 1;
        }
    }
}
