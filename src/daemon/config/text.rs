//! Reads the text of a file.

use std::{fs, io, io::Read, path::Path, sync::Arc};

use super::diagnostic::{Location, Problem, Source};

/// Maximum size of a file in bytes: a hundred times what 10,000 services need.
const MAX_FILE: u64 = 256 << 20;

/// Reads a file. If that fails, adds the reason to `problems`.
pub(super) fn open(path: &Path, problems: &mut Vec<Problem>) -> Option<Arc<Source>> {
    read(path.display().to_string(), fs::File::open(path), problems)
}

/// Reads a stream to its end. If that fails, adds the reason to `problems`.
pub(super) fn read(
    name: String,
    stream: io::Result<impl Read>,
    problems: &mut Vec<Problem>,
) -> Option<Arc<Source>> {
    // The size is limited while reading, because a pipe has no size in advance.
    let mut bytes = Vec::new();
    let read = stream
        .and_then(|stream| stream.take(MAX_FILE + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())
        .and_then(|size| match u64::try_from(size) {
            Ok(size) if size <= MAX_FILE => Ok(()),
            Ok(_) | Err(_) => Err(format!("the file is larger than {} MiB", MAX_FILE >> 20)),
        });
    if let Err(reason) = read {
        problems.push(Problem::error(format!("cannot read `{name}`: {reason}")));
        return None;
    }
    if is_utf16(&bytes) {
        problems.push(
            Problem::error(format!("`{name}` is encoded as UTF-16"))
                .help("save the file as UTF-8; in PowerShell, use `Set-Content -Encoding utf8`"),
        );
        return None;
    }
    match String::from_utf8(bytes) {
        // A byte order mark, which some editors add, is not part of the text.
        Ok(text) => {
            Some(Source::new(name, text.strip_prefix('\u{feff}').map(String::from).unwrap_or(text)))
        }
        Err(error) => {
            let valid = error.utf8_error().valid_up_to();
            let text = String::from_utf8_lossy(&error.as_bytes()[..valid]).into_owned();
            let location = Location::new(&Source::new(name, text), valid..valid);
            problems.push(
                Problem::error("the file is not valid UTF-8")
                    .at(location, "first invalid byte")
                    .help("save the file as UTF-8"),
            );
            None
        }
    }
}

/// Whether a text starts with the byte order mark of UTF-16, or with two ASCII characters in it.
fn is_utf16(bytes: &[u8]) -> bool {
    matches!(
        bytes,
        [0xff, 0xfe, ..]
            | [0xfe, 0xff, ..]
            | [1..0x80, 0, 1..0x80, 0, ..]
            | [0, 1..0x80, 0, 1..0x80, ..]
    )
}
