//! What a configuration is loaded from: a file, and what the command line adds to it.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use rollcall_probe::PatternBudget;

use super::{
    Accepted, Overrides, Rejected, assemble, consul,
    diagnostic::{Problem, Report, Severity, Source},
    expand,
    remote::document::Document,
    scalar, text,
    tree::{self, Node},
};

/// Everything that determines a configuration. A reload uses the same again.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Inputs {
    /// The configuration file.
    pub(crate) path: Option<PathBuf>,
    pub(crate) overrides: Overrides,
    /// Checks in short form, each of which is also an instance.
    pub(crate) urls: Vec<String>,
    /// Service files and directories of them, in addition to `service_files`.
    pub(crate) service_paths: Vec<PathBuf>,
    /// Whether `${NAME}` stands for an environment variable.
    pub(crate) expand_env: bool,
    /// Whether a configuration with warnings is rejected.
    pub(crate) strict: bool,
    /// The remote configuration, whose keys replace those of the file.
    pub(crate) remote: Option<Arc<Document>>,
    /// The files that have content in the configuration in force, and must not be empty now.
    pub(crate) filled_files: BTreeSet<String>,
}

impl Inputs {
    /// Reads the file, if given, and everything it refers to. Blocks while reading files and the host
    /// name; opens no socket and writes nothing.
    ///
    /// `strict` does not count the advice on what may hide an outage. Release 0.4.0 starts with such a file, and a
    /// daemon that does not start hides every outage.
    pub(crate) fn load(&self) -> Result<Accepted, Rejected> {
        let _patterns = PatternBudget::begin();
        let mut problems = Vec::new();
        let source = match &self.path {
            Some(path) => text::open(path, &mut problems),
            None => Some(Source::new("", "")),
        };
        let mut advice = Vec::new();
        let config = source.and_then(|source| assemble(&source, self, &mut problems, &mut advice));
        let has_errors = problems.iter().any(|problem| problem.severity == Severity::Error);
        if self.strict && !has_errors && !problems.is_empty() {
            problems.push(Problem::error("with `--strict`, a configuration must have no warnings"));
        }
        // A part that could not be read may be the very check or service that seems to be missing.
        if !has_errors {
            problems.append(&mut advice);
        }
        if self.expand_env {
            problems.iter_mut().for_each(expand::conceal);
        }
        let report = Report::new(problems);
        match config {
            Some(config) if report.count(Severity::Error) == 0 => {
                Ok(Accepted { config, warnings: report })
            }
            Some(_) | None => Err(Rejected { problems: report }),
        }
    }

    /// Whether a path is a service file or a directory of them, rather than a configuration.
    pub(crate) fn is_service_path(path: &Path) -> bool {
        // A pipe cannot be read twice.
        let source = path.is_file().then(|| text::open(path, &mut Vec::new())).flatten();
        path.is_dir()
            || source.is_some_and(|source| {
                consul::is_service_file(&source, tree::parse(&source).0.as_ref())
            })
    }

    /// The folder that `service_files` is relative to.
    pub(super) fn folder(&self) -> &Path {
        self.path.as_deref().and_then(Path::parent).unwrap_or(Path::new(""))
    }

    /// Parses the configuration file and expands its variables.
    pub(super) fn tree(&self, source: &Arc<Source>, problems: &mut Vec<Problem>) -> Option<Node> {
        let (root, faults) = tree::parse(source);
        if consul::is_service_file(source, root.as_ref()) {
            let name = source.name();
            problems.push(
                Problem::error(format!("`{name}` is a file of Consul, not a configuration"))
                    .help("pass it with `--config-dir`, or list it in `service_files`"),
            );
            return None;
        }
        problems.extend(faults);
        let mut root = root?;
        root.remove_extensions();
        expand::variables(&mut root, source, self.expand_env, problems)?;
        expand::warn_of_tildes(&root, source, problems);
        for entry in root.get_mut("listen").map(Node::entries_mut).unwrap_or_default() {
            scalar::resolve_localhost(&mut entry.value);
        }
        Some(root)
    }
}
