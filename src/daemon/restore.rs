//! Puts a backup into the data directory of a stopped daemon. Nothing is deleted: what was there is
//! moved to a folder beside it.

use std::{
    fs, io,
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _, lchown},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};

use rollcall_model::clock;
use rollcall_runtime::{file_lock::FileLock, files};
use rollcall_store::{Store, backup::Backup};

use super::REGISTRY;

/// What describes the registry and its checks, and so has to go with it.
const REPLACED: [&str; 4] = [REGISTRY, "state.json", "results", "streaks"];

/// Where the new registry is until it is complete.
const UNFINISHED: &str = "registry.restoring";

/// What became of the data that was there.
#[derive(Debug)]
pub(crate) struct Replaced {
    /// Where it is now.
    pub(crate) folder: PathBuf,
    /// Whether its index could be read, and so is continued.
    pub(crate) was_readable: bool,
}

/// Restores a backup. Fails if the directory has data, unless told to `replace` that.
pub(crate) fn restore(
    backup: &Backup<'_>,
    directory: &Path,
    replace: bool,
) -> anyhow::Result<Option<Replaced>> {
    let shown = directory.display();
    let cannot_use = || format!("cannot use the data directory {shown}");
    private_folder(directory).with_context(cannot_use)?;
    let lock = files::create(&directory.join("lock")).with_context(cannot_use)?;
    let _lock = match FileLock::try_new(lock) {
        Ok(lock) => lock,
        Err(fs::TryLockError::WouldBlock) => bail!("a daemon is using {shown}; stop it first"),
        Err(fs::TryLockError::Error(error)) => return Err(error).with_context(cannot_use),
    };
    let present: Vec<_> = REPLACED.iter().filter(|name| directory.join(name).exists()).collect();
    if !present.is_empty() && !replace {
        bail!("{shown} already has data; --force replaces it, and keeps it in a folder there");
    }
    let (registry, unfinished) = (directory.join(REGISTRY), directory.join(UNFINISHED));
    // After an interrupted restore, only the unfinished registry may know how far the index has got.
    let interrupted =
        || unfinished.exists().then(|| index_of(&unfinished).ok()).flatten().map(Some);
    let reached = registry.exists().then(|| index_of(&registry).ok()).or_else(interrupted);
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).with_context(cannot_use)?;
    }
    let unpack = || -> anyhow::Result<()> {
        backup.unpack(&unfinished, reached.flatten().unwrap_or(0))?;
        index_of(&unfinished)?;
        Ok(())
    };
    let unpacked = unpack().inspect_err(|_| drop(fs::remove_dir_all(&unfinished)));
    // Also after a failure, since opening the former registry has replaced one of its files.
    give_to_owner(directory).with_context(cannot_use)?;
    unpacked?;
    let folder = directory.join(format!("replaced-{}", clock::now()).replace(':', ""));
    let swap = || -> io::Result<()> {
        if !present.is_empty() {
            private_folder(&folder)?;
        }
        // The registry first: a daemon that finds only the other files warns of the loss.
        for name in &present {
            fs::rename(directory.join(name), folder.join(name))?;
        }
        fs::rename(&unfinished, &registry)?;
        fs::File::open(directory)?.sync_all()
    };
    swap().with_context(|| format!("cannot replace the data in {shown}"))?;
    Ok((!present.is_empty()).then(|| Replaced { folder, was_readable: reached != Some(None) }))
}

fn private_folder(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Opens a registry as a start would, and returns its index.
fn index_of(registry: &Path) -> anyhow::Result<u64> {
    let (store, _writer) = Store::open(registry)?;
    Ok(store.read().index())
}

/// Gives what root has written to the owner of the directory, whose daemon could not open it
/// otherwise.
pub(super) fn give_to_owner(directory: &Path) -> io::Result<()> {
    let owner = fs::metadata(directory)?;
    if !rustix::process::geteuid().is_root() || owner.uid() == 0 {
        return Ok(());
    }
    let give = |path: &Path| lchown(path, Some(owner.uid()), Some(owner.gid()));
    give(&directory.join("lock"))?;
    for folder in [REGISTRY, UNFINISHED].map(|name| directory.join(name)) {
        if fs::symlink_metadata(&folder).is_ok_and(|found| found.is_dir()) {
            fs::read_dir(&folder)?.try_for_each(|entry| give(&entry?.path()))?;
            give(&folder)?;
        }
    }
    Ok(())
}
