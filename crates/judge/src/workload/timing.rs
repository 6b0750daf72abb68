//! The spans of time by which workloads, nodes and targets are judged.

use rollcall_model::Millis;

pub const MINUTE: Millis = 60_000;

/// How long pods must serve, or a node be ready, to count as recovered.
pub const STEADY: Millis = 10_000;

/// How long agents take to probe all pods of a workload: a default interval, and its jitter.
pub(super) const ROUND: Millis = 11_000;

/// How much later than its dependents a workload may be found to fail: an interval, and the time to confirm a failure.
pub const LAG: Millis = 15_000;

/// For how long a Job that has failed is degraded.
pub const FAILED_JOB: Millis = 60 * MINUTE;

/// What has been down for so long when the hub is installed pages nobody.
pub(super) const LONG_AGO: Millis = 60 * MINUTE;

/// Kubernetes cuts its times to whole seconds.
pub(super) const PRECISION: Millis = 2000;
