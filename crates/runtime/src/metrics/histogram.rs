//! What a histogram can carry besides its classic buckets: exemplars and exponential buckets.

use std::{collections::BTreeMap, time::Duration};

use rollcall_model::clock::Timestamp;

use super::text::Value;

/// The resolution of exponential buckets: 2^3 to each power of two, so each is 9 % wider than the
/// one before.
pub(crate) const SCHEMA: i32 = 3;

/// One series of a histogram.
#[derive(Debug, Clone, Copy)]
pub struct Histogram<'a> {
    pub bounds: &'a [f64],
    /// Not cumulative; one more than `bounds`, for infinity.
    pub counts: &'a [u64],
    pub sum: Value,
    /// By bucket; there may be fewer than buckets.
    pub exemplars: &'a [Option<Exemplar>],
    pub native: Option<&'a Exponential>,
}

/// A traced observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exemplar {
    pub trace_id: u128,
    pub took: Duration,
    pub at: Timestamp,
}

/// The buckets of a native histogram. Only those in use take memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Exponential {
    pub(super) zeros: u64,
    /// Bucket `i` counts values above `base^(i-1)` and up to `base^i`.
    pub(super) buckets: BTreeMap<i32, u64>,
}

impl Exponential {
    pub fn observe(&mut self, took: Duration) {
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
