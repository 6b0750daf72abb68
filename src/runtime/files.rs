//! Writes small files of the data directory.

use std::{
    fs,
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::PathBuf,
};

use tokio::task::spawn_blocking;

/// Replaces a file so that a crash leaves either the old contents or the new.
pub(crate) async fn replace(path: PathBuf, contents: Vec<u8>) -> io::Result<()> {
    let write = move || {
        let beside = path.with_extension("new");
        let mut options = fs::OpenOptions::new();
        let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&beside)?;
        file.write_all(&contents)?;
        file.sync_all()?;
        fs::rename(&beside, &path)
    };
    spawn_blocking(write).await?
}
