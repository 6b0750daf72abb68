//! Replaces files of the data directory, keeps them private, and sets damaged ones aside.

use std::{
    fs::{self, File, Permissions},
    io::{self, BufWriter, Write as _},
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use tokio::task::spawn_blocking;

use crate::model::clock;

/// The step at which replacing a file failed, and why.
pub(crate) type Failure = (&'static str, io::Error);

/// Replaces a file so that a crash leaves either the old contents or the new.
pub(crate) async fn replace(path: PathBuf, contents: Vec<u8>) -> io::Result<()> {
    let write =
        move || replace_via(&path, &path.with_extension("new"), |to| to.write_all(&contents));
    spawn_blocking(write).await?.map_err(|(_, error)| error)
}

/// Like [`replace`], with what `write` writes to the temporary file `beside`. Blocks.
pub(crate) fn replace_via(
    path: &Path,
    beside: &Path,
    write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> Result<(), Failure> {
    let failed = |step| move |error| (step, error);
    let file = create(beside);
    let mut file = BufWriter::with_capacity(1 << 16, file.map_err(failed("create"))?);
    write(&mut file).and_then(|()| file.flush()).map_err(failed("write"))?;
    file.get_ref().sync_all().map_err(failed("sync"))?;
    fs::rename(beside, path).map_err(failed("rename"))?;
    // The new name is an entry of the folder, which a power cut could otherwise undo.
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = File::open(folder.unwrap_or(Path::new(".")));
    folder.and_then(|folder| folder.sync_all()).map_err(failed("sync"))
}

/// Creates or empties a file that only its owner may open. Blocks.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    make_private(path);
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Closes a file to other users, if it exists and its file system has modes. Blocks.
pub(crate) fn make_private(path: &Path) {
    let is_open = |file: fs::Metadata| file.is_file() && file.permissions().mode() & 0o077 != 0;
    if fs::symlink_metadata(path).is_ok_and(is_open) {
        fs::set_permissions(path, Permissions::from_mode(0o600)).ok();
    }
}

/// Renames a JSON file that cannot be used, so that it is not overwritten. Returns its new path.
pub(crate) fn set_aside(path: &Path) -> io::Result<PathBuf> {
    let aside = path.with_extension(format!("json.damaged-{}", clock::now().millis()));
    fs::rename(path, &aside).map(|()| aside)
}
