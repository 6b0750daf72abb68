//! The logo of the status page, which is read together with the configuration.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use serde::Deserialize;

/// In bytes.
const MAX_SIZE: usize = 1024 * 1024;

/// Media types by the extension of the file. No other file can be published by mistake.
const TYPES: [(&str, &str); 6] = [
    ("png", "image/png"),
    ("jpg", "image/jpeg"),
    ("jpeg", "image/jpeg"),
    ("gif", "image/gif"),
    ("webp", "image/webp"),
    ("svg", "image/svg+xml"),
];

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "PathBuf")]
pub struct Logo {
    pub media_type: String,
    pub content: Bytes,
}

impl TryFrom<PathBuf> for Logo {
    type Error = String;

    fn try_from(path: PathBuf) -> Result<Self, String> {
        let extension = path.extension().unwrap_or_default();
        let known = TYPES.into_iter().find(|(known, _)| extension.eq_ignore_ascii_case(known));
        let (_, media_type) =
            known.ok_or("expected a `.png`, `.jpg`, `.gif`, `.webp` or `.svg` file")?;
        let content =
            read(&path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        Ok(Self { media_type: media_type.to_owned(), content: content.into() })
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a pipe would block.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut content = Vec::new();
    File::open(path)?.take(MAX_SIZE as u64 + 1).read_to_end(&mut content)?;
    if content.len() > MAX_SIZE {
        return Err(io::Error::other(format!("it is larger than {} MiB", MAX_SIZE >> 20)));
    }
    Ok(content)
}
