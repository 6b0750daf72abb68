//! Keeps the Jobs that Kubernetes deletes as soon as they have finished, so that their results count.

use std::{collections::BTreeMap, sync::Arc};

use rollcall_judge::{
    incident::Millis,
    workload::{FAILED_JOB, Kind},
};

use super::summary::{Key, Owner};

/// The newest of each workload, and until when it is kept. Nothing tells whether its `CronJob` still exists.
#[derive(Debug, Default)]
pub(super) struct CleanedUp(BTreeMap<Key, (Arc<Owner>, Millis)>);

impl CleanedUp {
    /// Takes in the Jobs that have just been `deleted`. Returns whether anything has changed.
    pub(super) fn follow(
        &mut self,
        deleted: impl Iterator<Item = Arc<Owner>>,
        now: Millis,
    ) -> bool {
        let before = self.0.len();
        self.0.retain(|_, (_, until)| now < *until);
        let mut has_changed = self.0.len() < before;
        for job in deleted.filter(|it| it.has_just_finished(now)) {
            let has_failed = job.controller.run.as_ref().is_some_and(|it| it.failure.is_some());
            if has_failed
                || job.controller.kind == Kind::CronJob
                || self.0.contains_key(&job.workload)
            {
                self.0.insert(job.workload.clone(), (job, now + FAILED_JOB));
                has_changed = true;
            }
        }
        has_changed
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Arc<Owner>> {
        self.0.values().map(|it| Arc::clone(&it.0))
    }
}
