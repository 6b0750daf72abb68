//! Lets a lookup finish after its probe has stopped waiting for it.
//!
//! If the first name server is down, the system's resolver asks the second after five seconds, which
//! is longer than most timeouts. Without this, such a name would never be resolved.

use std::{collections::HashSet, hash::Hash, sync::Arc};

use tokio::runtime::Handle;

use rollcall_model::sync::Mutex;

/// Maximum number of lookups that continue without a probe. Further ones are dropped.
const MAX_LATE: usize = 128;

/// The lookups that continue without a probe, at most one for each key.
#[derive(Debug)]
pub(super) struct Late<K>(Arc<Mutex<HashSet<K>>>);

/// Frees the place of a lookup, however its task ends.
struct Permit<K: Hash + Eq>(Late<K>, K);

impl<K> Default for Late<K> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<K: Hash + Eq> Drop for Permit<K> {
    fn drop(&mut self) {
        let Self(Late(running), key) = self;
        running.lock().remove(key);
    }
}

impl<K: Hash + Eq + Clone + Send + 'static> Late<K> {
    /// Runs the rest of a lookup in a task, unless there is one for this key already, or too many.
    pub(super) fn finish(&self, key: &K, rest: impl Future<Output = ()> + Send + 'static) {
        let Ok(runtime) = Handle::try_current() else { return };
        let has_place = {
            let mut running = self.0.lock();
            running.len() < MAX_LATE && running.insert(key.clone())
        };
        if has_place {
            let permit = Permit(Self(Arc::clone(&self.0)), key.clone());
            drop(runtime.spawn(async move {
                rest.await;
                drop(permit);
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_lookup_per_key_continues_up_to_a_limit() {
        let (late, done) = (Late::default(), Arc::new(Mutex::new(Vec::new())));
        let finish = |key: usize| {
            let done = Arc::clone(&done);
            late.finish(&key, async move {
                sleep(Duration::from_secs(5)).await;
                done.lock().push(key);
            });
        };
        [0, 0].into_iter().chain(1..200).for_each(finish);
        sleep(Duration::from_secs(6)).await;
        finish(199);
        sleep(Duration::from_secs(6)).await;
        let mut done = done.lock().clone();
        done.sort_unstable();
        assert_eq!(done, (0..128).chain([199]).collect::<Vec<_>>());
    }
}
