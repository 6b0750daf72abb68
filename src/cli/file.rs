//! Writes the files that commands create, and replaces none without being asked.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};

/// Permissions of a file with secrets, and of any other.
pub(super) const PRIVATE: u32 = 0o600;
pub(super) const PUBLIC: u32 = 0o666;

/// Whether an argument stands for standard input or output.
pub(super) fn is_standard(path: &Path) -> bool {
    path == Path::new("-")
}

/// Fails if [`write`] would refuse this path.
pub(super) fn ensure_free(path: &Path, force: bool) -> anyhow::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if !found.is_file() => bail!("{} is not a regular file", path.display()),
        Ok(_) if !force => bail!("{} already exists; --force replaces it", path.display()),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Writes a whole file to disk. With `force`, an existing one is replaced once the new one is there.
pub(super) fn write(path: &Path, content: &[u8], mode: u32, force: bool) -> anyhow::Result<()> {
    ensure_free(path, force)?;
    let mut first = path.as_os_str().to_owned();
    if force {
        first.push(format!(".{}.tmp", std::process::id()));
    }
    let first = PathBuf::from(first);
    let write = || -> io::Result<()> {
        let mut file = File::options().write(true).create_new(true).mode(mode).open(&first)?;
        let written = file.write_all(content).and_then(|()| file.sync_all());
        let named = written.and_then(|()| if force { fs::rename(&first, path) } else { Ok(()) });
        named.inspect_err(|_| drop(fs::remove_file(&first)))
    };
    write().with_context(|| format!("cannot write {}", path.display()))?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    // Not every file system syncs folders, and a drop box cannot be opened.
    drop(File::open(folder.unwrap_or(Path::new("."))).and_then(|folder| folder.sync_all()));
    Ok(())
}
