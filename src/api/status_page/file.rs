//! The files of the status page in the data directory.

use std::{
    fs,
    io::{self, Write as _},
    path::Path,
};

use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use tracing::error;

use crate::runtime::files;

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Saved<T> {
    version: u32,
    content: T,
}

/// Replaces a file, so that a crash leaves the old one or the new one. Blocks.
pub(super) fn save(path: &Path, content: &impl Serialize) -> io::Result<()> {
    let bytes = serde_json::to_vec(&Saved { version: VERSION, content })?;
    let write = |to: &mut io::BufWriter<_>| to.write_all(&bytes);
    files::replace_via(path, &path.with_extension("json.new"), write).map_err(|(_, error)| error)
}

/// Reads a file. One that cannot be used is set aside and reported. Blocks.
pub(super) fn load<T: DeserializeOwned + Default>(path: &Path) -> T {
    match read(path) {
        Ok(content) => content,
        Err(error) if error.kind() == io::ErrorKind::NotFound => T::default(),
        Err(error) => {
            let moved_to = files::set_aside(path).ok().map(|aside| aside.display().to_string());
            error!(path = %path.display(), %error, moved_to, "Starting without a file of the status page");
            T::default()
        }
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    let bytes = fs::read(path)?;
    // The version is read alone first, because another version may have another shape.
    let Saved::<Option<IgnoredAny>> { version, .. } = serde_json::from_slice(&bytes)?;
    if version != VERSION {
        let text = format!("it has version {version}; this release reads version {VERSION}");
        return Err(io::Error::other(text));
    }
    Ok(serde_json::from_slice::<Saved<T>>(&bytes)?.content)
}
