//! Checks with results that have not been published yet.
//!
//! Prober threads add a check's key and go on. The publisher takes all keys at once and reads the
//! current state of their checks, so several changes of one check are published as one. There are
//! never more keys than checks.
//!
//! Who has learnt of a change elsewhere can wait until it has been published ([`DirtySet::published`]).

use std::{
    collections::{HashMap, HashSet},
    mem,
};

use tokio::sync::Notify;

use rollcall_model::{CheckKey, sync::Mutex};
use rollcall_runtime::tasks::Progress;

/// The keys of checks with something to publish.
#[derive(Debug, Default)]
pub struct DirtySet {
    left: Mutex<Left>,
    urgent: Notify,
    /// How many changes had been recorded when the publisher took those it has dealt with.
    published: Progress,
}

#[derive(Debug, Default)]
struct Left {
    changed: HashSet<CheckKey, foldhash::fast::RandomState>,
    outputs: HashSet<CheckKey, foldhash::fast::RandomState>,
    /// Checks whose new output the publisher has examined, and left for later.
    deferred: HashSet<CheckKey, foldhash::fast::RandomState>,
    /// Outputs that may still have to be published.
    pending: HashMap<CheckKey, String, foldhash::fast::RandomState>,
    /// Checks that were critical and have recovered.
    recovered: HashSet<CheckKey, foldhash::fast::RandomState>,
    /// How many changes have been recorded.
    recorded: u64,
    /// How many had been when the publisher last took them.
    taken: u64,
}

impl Left {
    fn change(&mut self, key: &CheckKey) {
        self.changed.insert(key.clone());
        self.recorded += 1;
    }
}

impl DirtySet {
    /// Records that a check's status, or its progress towards another one, has changed.
    pub fn changed(&self, key: &CheckKey) {
        self.left.lock().change(key);
        self.urgent.notify_one();
    }

    /// Records that a critical check has recovered. Call it before [`DirtySet::changed`].
    pub(crate) fn recovered(&self, key: &CheckKey) {
        self.left.lock().recovered.insert(key.clone());
    }

    /// Takes the checks recorded by [`DirtySet::recovered`].
    #[doc(hidden)]
    pub fn take_recovered(&self) -> impl Iterator<Item = CheckKey> + use<> {
        mem::take(&mut self.left.lock().recovered).into_iter()
    }

    /// Records that a check's output has changed while its status has not.
    pub fn output_changed(&self, key: &CheckKey) {
        self.left.lock().outputs.insert(key.clone());
    }

    /// Records that a check's latest result is not in favour of its status. Its output is not shown, so
    /// that of the last one before, which consumers may not have seen, is kept until outputs have been
    /// published.
    pub fn keep(&self, key: &CheckKey, output: String) {
        let mut left = self.left.lock();
        left.pending.insert(key.clone(), output);
        left.change(key);
        drop(left);
        self.urgent.notify_one();
    }

    /// The output that is kept of a check.
    pub fn kept(&self, key: &CheckKey) -> Option<String> {
        self.left.lock().pending.get(key).cloned()
    }

    /// Waits until a status, or the progress towards one, has changed.
    pub async fn wait(&self) {
        self.urgent.notified().await;
    }

    /// Takes the checks recorded by [`DirtySet::changed`].
    pub fn take_changed(&self) -> Vec<CheckKey> {
        // Takes the allocation too: it may be large after a rare moment when all checks changed at
        // once.
        let mut left = self.left.lock();
        left.taken = left.recorded;
        let changed = mem::take(&mut left.changed);
        // Prober threads wait for the lock.
        drop(left);
        changed.into_iter().collect()
    }

    /// Records that the changes taken last have been published.
    pub fn done(&self) {
        let taken = self.left.lock().taken;
        self.published.reach(taken);
    }

    /// Records that publishing has failed. Until it succeeds again, nobody has to wait for it.
    pub fn failed(&self) {
        self.published.end();
    }

    /// Waits until all changes recorded so far have been published, or until this has failed or
    /// takes longer than a second.
    pub async fn published(&self) {
        let recorded = self.left.lock().recorded;
        self.published.wait_for(recorded).await;
    }

    /// Takes the checks recorded by [`DirtySet::output_changed`].
    pub fn take_outputs(&self) -> Vec<CheckKey> {
        let mut left = self.left.lock();
        let Left { changed, outputs, deferred, pending, .. } = &mut *left;
        pending.retain(|key, _| {
            changed.contains(key) || outputs.contains(key) || deferred.contains(key)
        });
        let outputs = mem::take(outputs);
        drop(left);
        outputs.into_iter().collect()
    }

    /// Records whether a check has an output that is left for [`DirtySet::take_all_outputs`].
    #[doc(hidden)]
    pub fn set_deferred(&self, key: &CheckKey, is_deferred: bool) {
        let deferred = &mut self.left.lock().deferred;
        if is_deferred {
            deferred.insert(key.clone());
        } else {
            deferred.remove(key);
        }
    }

    /// Like [`DirtySet::take_outputs`], with the checks whose output was deferred.
    #[doc(hidden)]
    pub fn take_all_outputs(&self) -> Vec<CheckKey> {
        let outputs = self.take_outputs();
        let mut all = mem::take(&mut self.left.lock().deferred);
        all.extend(outputs);
        all.into_iter().collect()
    }
}
