//! `incidents.json` in the data directory.

use std::{fs, io, path::Path};

use serde::{Deserialize, Serialize, de::IgnoredAny};
use tracing::error;

use crate::{judge::incident::History, runtime::files};

pub(super) const NAME: &str = "incidents.json";

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Saved<H> {
    version: u32,
    history: H,
}

pub(super) fn save(history: &History, directory: &Path) -> io::Result<()> {
    let (path, saved) = (directory.join(NAME), Saved { version: VERSION, history });
    let write = |to: &mut io::BufWriter<_>| Ok(serde_json::to_writer(to, &saved)?);
    files::replace_via(&path, &path.with_extension("json.new"), write).map_err(|(_, error)| error)
}

/// Reads the file. One that cannot be used is set aside and reported, and the history starts anew.
pub(super) fn load(directory: &Path) -> History {
    let path = directory.join(NAME);
    match read(&path) {
        Ok(history) => history,
        Err(error) if error.kind() == io::ErrorKind::NotFound => History::default(),
        Err(error) => {
            let moved_to = files::set_aside(&path).ok().map(|aside| aside.display().to_string());
            error!(path = %path.display(), %error, moved_to, "Starting without the saved incidents");
            History::default()
        }
    }
}

fn read(path: &Path) -> io::Result<History> {
    let bytes = fs::read(path)?;
    // The version is read alone first, because another version may have another shape.
    let Saved::<Option<IgnoredAny>> { version, .. } = serde_json::from_slice(&bytes)?;
    if version != VERSION {
        let text = format!("it has version {version}; this release reads version {VERSION}");
        return Err(io::Error::other(text));
    }
    Ok(serde_json::from_slice::<Saved<History>>(&bytes)?.history)
}
