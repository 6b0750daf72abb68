//! Keeps the Jobs that Kubernetes deletes as soon as they have finished, so that their results count.

use std::{collections::BTreeMap, sync::Arc};

use rollcall_judge::{
    incident::Millis,
    workload::{FAILED_JOB, Kind},
};

use super::summary::{Key, Owner};

/// The Jobs that have been cleaned up. They are kept only for a while, since nothing tells whether their `CronJob`
/// still exists.
#[derive(Debug, Default)]
pub(super) struct CleanedUp {
    /// The newest Job of each workload.
    newest: BTreeMap<Key, Kept>,
}

#[derive(Debug)]
struct Kept {
    job: Arc<Owner>,
    until: Millis,
}

impl CleanedUp {
    /// Takes in the Jobs that have just been `deleted`. Returns whether anything has changed.
    pub(super) fn follow(
        &mut self,
        deleted: impl Iterator<Item = Arc<Owner>>,
        now: Millis,
    ) -> bool {
        let before = self.newest.len();
        self.newest.retain(|_, kept| now < kept.until);
        let mut has_changed = self.newest.len() < before;
        for job in deleted.filter(|job| job.has_just_finished(now)) {
            let has_failed = job.controller.run.as_ref().is_some_and(|run| run.failure.is_some());
            // A success matters only where it may end an earlier failure.
            if has_failed
                || job.controller.kind == Kind::CronJob
                || self.newest.contains_key(&job.workload)
            {
                self.newest.insert(job.workload.clone(), Kept { job, until: now + FAILED_JOB });
                has_changed = true;
            }
        }
        has_changed
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Arc<Owner>> {
        self.newest.values().map(|kept| Arc::clone(&kept.job))
    }
}
