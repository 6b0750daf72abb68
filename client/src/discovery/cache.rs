//! The last known instances of a service, in a JSON file.

use std::{
    hash::{BuildHasher as _, RandomState},
    io,
    path::{Path, PathBuf},
};

use tokio::fs;
use tracing::warn;

use crate::Instance;

#[derive(Debug)]
pub(super) struct Cache {
    directory: PathBuf,
    file: PathBuf,
    /// Unique, since several programs may share the directory.
    temporary: PathBuf,
}

impl Cache {
    pub(super) fn new(directory: &Path, service: &str) -> Self {
        let name: String = url::form_urlencoded::byte_serialize(service.as_bytes()).collect();
        let unique = RandomState::new().hash_one(std::process::id());
        Self {
            directory: directory.to_owned(),
            file: directory.join(format!("{name}.json")),
            temporary: directory.join(format!("{name}.{unique:x}.tmp")),
        }
    }

    /// `None` if there is no file, or it is damaged.
    pub(super) async fn load(&self) -> Option<Vec<Instance>> {
        let read = fs::read(&self.file).await;
        match read.and_then(|bytes| Ok(serde_json::from_slice::<Vec<Instance>>(&bytes)?)) {
            Ok(instances) => return Some(instances),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => warn!(%error, file = %self.file.display(), "Cannot read the cache"),
        }
        None
    }

    /// Replaces the file. A failure is logged.
    pub(super) async fn save(&self, instances: &[Instance]) {
        if let Err(error) = self.write(instances).await {
            warn!(%error, file = %self.file.display(), "Cannot write the cache");
        }
    }

    async fn write(&self, instances: &[Instance]) -> io::Result<()> {
        let bytes = serde_json::to_vec(instances)?;
        fs::create_dir_all(&self.directory).await?;
        fs::write(&self.temporary, bytes).await?;
        fs::rename(&self.temporary, &self.file).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_list_stays_in_the_directory_and_a_damaged_one_is_none() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::new(&folder.path().join("new"), "../web");
        assert_eq!(cache.load().await, None);
        let list = vec![Instance { host: "::1".to_owned(), port: 80, ..Instance::default() }];
        cache.save(&list).await;
        assert_eq!(cache.load().await, Some(list));
        assert_eq!(cache.file, folder.path().join("new/..%2Fweb.json"));
        for damaged in ["", "[{\"id\":", "{}"] {
            std::fs::write(&cache.file, damaged).unwrap();
            assert_eq!(cache.load().await, None);
        }
    }
}
