//! Finds service files: by name, by pattern, or in a directory as Consul's `-config-dir` does.
//!
//! Hidden names are left out unless they are spelt out. They are an editor's copies, or the `..data`
//! of a mounted `ConfigMap`, which holds every file a second time.

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
};

use crate::daemon::config::{HashSet, Inputs, diagnostic::Problem, read::Reader, tree::Node};

/// What a path or a pattern stands for.
#[derive(Debug, Default)]
pub(in crate::daemon::config) struct Found {
    /// The files to read, in order.
    pub files: Vec<PathBuf>,
    /// The YAML files in a directory, which are not read.
    pub skipped: Vec<PathBuf>,
}

/// The service files of a configuration, each once: those of the patterns, then those of the command
/// line.
pub(in crate::daemon::config) fn of(
    reader: &mut Reader<'_>,
    inputs: &Inputs,
    patterns: Option<&Node>,
) -> Vec<PathBuf> {
    let mut all = Vec::new();
    for node in patterns.map(Node::items).unwrap_or_default() {
        let Some(pattern) = node.as_str() else { continue };
        let (place, full) = (reader.place(&node.span), inputs.folder().join(pattern));
        match matching(inputs.folder(), pattern) {
            Ok(found) if found.files.is_empty() && !full.is_dir() => reader.report(
                Problem::warning("no file matches this pattern")
                    .at(place, format!("looked for `{}`", full.display())),
            ),
            Ok(found) => all.extend(found.checked(&full, inputs.path.as_deref(), reader.problems)),
            Err(message) => reader.report(Problem::error(message).at(place, "")),
        }
    }
    for path in &inputs.service_paths {
        match at(path) {
            Ok(found) => all.extend(found.checked(path, inputs.path.as_deref(), reader.problems)),
            Err(message) => reader.report(Problem::error(message)),
        }
    }
    let mut seen: HashSet<_> = inputs.path.iter().map(|path| identity(path)).collect();
    all.retain(|path| seen.insert(identity(path)));
    all
}

/// The same for all spellings of a file's path.
fn identity(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

impl Found {
    /// The files at `path`, with warnings if there are none or if some are skipped, other than the
    /// configuration file itself.
    pub(super) fn checked(
        self,
        path: &Path,
        config: Option<&Path>,
        problems: &mut Vec<Problem>,
    ) -> Vec<PathBuf> {
        if self.files.is_empty() {
            let message = format!("`{}` has no `*.json` or `*.hcl` file", path.display());
            problems.push(Problem::warning(message));
        }
        let config = config.map(identity);
        for path in self.skipped.iter().filter(|path| Some(identity(path)) != config) {
            problems.push(
                Problem::warning(format!("`{}` is not read", path.display()))
                    .help("of a directory, only `*.json` and `*.hcl` are service files"),
            );
        }
        self.files
    }
}

/// A file, or the service files in a directory, without those of its subdirectories.
pub(in crate::daemon::config) fn at(path: &Path) -> Result<Found, String> {
    if !path.is_dir() {
        return Ok(Found { files: vec![path.to_owned()], skipped: Vec::new() });
    }
    let mut paths: Vec<PathBuf> = fs::read_dir(path)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect())
        .map_err(|error| format!("cannot read `{}`: {error}", path.display()))?;
    paths.sort_unstable();
    let is_hidden = |name: &OsStr| name.as_encoded_bytes().starts_with(b".");
    let mut found = Found::default();
    for path in paths {
        match path.extension().and_then(OsStr::to_str).map(str::to_ascii_lowercase).as_deref() {
            _ if path.file_name().is_some_and(is_hidden) || path.is_dir() => {}
            Some("json" | "hcl") => found.files.push(path),
            Some("yml" | "yaml") => found.skipped.push(path),
            Some(_) | None => {}
        }
    }
    Ok(found)
}

/// What an item of `service_files` stands for.
pub(in crate::daemon::config) fn matching(folder: &Path, pattern: &str) -> Result<Found, String> {
    let literal = folder.join(pattern);
    if literal.exists() {
        return at(&literal);
    }
    let full = Path::new(&glob::Pattern::escape(&folder.to_string_lossy())).join(pattern);
    let full = full.to_string_lossy();
    let invalid = |error: glob::PatternError| format!("invalid file pattern: {}", error.msg);
    // The search's own option for this would also leave out what `.*.json` spells out.
    let is_spelt = |name: &str| {
        let mut parts = full.split('/').filter(|part| part.starts_with('.'));
        parts.any(|part| glob::Pattern::new(part).is_ok_and(|part| part.matches(name)))
    };
    let mut found = Found::default();
    for path in glob::glob(&full).map_err(invalid)? {
        let path = path.map_err(|error| error.to_string())?;
        let mut names = path.iter().filter_map(OsStr::to_str);
        if !path.is_dir() && names.all(|name| !name.starts_with('.') || is_spelt(name)) {
            found.files.push(path);
        }
    }
    Ok(found)
}
