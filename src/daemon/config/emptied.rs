//! Refuses a reload for which a file has become empty.
//!
//! A generator that fails, or an editor on a full disk, leaves such a file. It is valid, and would end all monitoring.

use std::collections::BTreeSet;

use super::diagnostic::{Problem, Source};

/// The files of a configuration by their names, as far as they have been read.
#[derive(Debug, Default)]
pub(super) struct FileContents {
    filled: BTreeSet<String>,
    empty: BTreeSet<String>,
}

impl FileContents {
    /// Comments are no content, since a generator may fail after it has written its header.
    pub(super) fn note(&mut self, source: &Source) {
        let is_void = |line: &str| {
            matches!(line, "" | "---") || line.starts_with('#') || line.starts_with("//")
        };
        let is_empty = source.text().lines().map(str::trim).all(is_void);
        let files = if is_empty { &mut self.empty } else { &mut self.filled };
        files.insert(source.name().to_owned());
    }

    /// Reports the files that are empty and were filled `before`. Returns those that are filled now.
    pub(super) fn compare(
        self,
        before: &BTreeSet<String>,
        problems: &mut Vec<Problem>,
    ) -> BTreeSet<String> {
        problems.extend(self.empty.intersection(before).map(|name| {
            Problem::error(format!("`{name}` has become empty"))
                .help("if that is meant, write `{}` into a configuration, or remove a service file")
        }));
        self.filled
    }
}
