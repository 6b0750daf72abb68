//! What a client reads from files. All checks that name the same files share one copy, which is
//! read again once when they change.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Weak},
};

use rollcall_model::sync::Mutex;
use rollcall_net::watched::Watched;

use super::PrepareError;

/// The contents of some files.
#[derive(Debug)]
pub(super) struct Files<T> {
    watched: Arc<Watched<T>>,
    /// As they were when the check was prepared.
    prepared: Arc<T>,
}

impl<T> Files<T> {
    /// The same `Arc` until the files change.
    pub(super) fn current(&self) -> Arc<T> {
        self.watched.get()
    }
}

impl<T> From<Arc<Watched<T>>> for Files<T> {
    fn from(watched: Arc<Watched<T>>) -> Self {
        Self { prepared: watched.get(), watched }
    }
}

impl<T> Clone for Files<T> {
    fn clone(&self) -> Self {
        Self { watched: Arc::clone(&self.watched), prepared: Arc::clone(&self.prepared) }
    }
}

/// Compares what was prepared, so that a reload applies changed files at once.
impl<T: PartialEq> PartialEq for Files<T> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.prepared, &other.prepared) || self.prepared == other.prepared
    }
}

/// The files that are in use, by their paths.
pub(super) struct FilesInUse<T>(Mutex<BTreeMap<Vec<PathBuf>, Weak<Watched<T>>>>);

impl<T: PartialEq> FilesInUse<T> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Reads the files in any case, so that a check is refused if they are broken now.
    pub(super) fn read(
        &self,
        paths: Vec<PathBuf>,
        load: impl Fn() -> Result<T, PrepareError> + Send + Sync + 'static,
    ) -> Result<Files<T>, PrepareError> {
        let fresh = Files::from(Arc::new(Watched::new(paths.clone(), load)?));
        let mut shared = self.0.lock();
        let known = shared.get(&paths).and_then(Weak::upgrade).map(Files::from);
        // A copy that differs has not seen the latest change yet, so the fresh one replaces it.
        if let Some(known) = known.filter(|known| *known == fresh) {
            return Ok(known);
        }
        // Only at some sizes, so that preparing many checks does not walk the map for each.
        if shared.len().is_power_of_two() {
            shared.retain(|_, watched| watched.strong_count() > 0);
        }
        shared.insert(paths, Arc::downgrade(&fresh.watched));
        Ok(fresh)
    }
}
