//! `rollcall import`: converts another program's configuration, and lists what it could not.
//!
//! A service that the loader rejects is written as a comment.

use std::{collections::HashMap, fmt::Write as _, fs, io::Write, ops::Range, path::PathBuf};

use serde::Serialize;
use serde_json::{Map, Value};

use rollcall_runtime::printable;

use super::{Exit, file, many, usage};
use crate::daemon::config::{self, diagnostic::Severity};

mod gatus;

/// Most services that are named in a line of the report.
const MAX_NAMED: usize = 5;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    format: Format,
    /// Write the configuration to this file instead of standard output.
    #[arg(long, short, value_name = "FILE", global = true)]
    output: Option<PathBuf>,
    /// Replace that file if it exists.
    #[arg(long, global = true)]
    force: bool,
}

#[derive(Debug, clap::Subcommand)]
enum Format {
    /// Convert the endpoints, suites, alerting, maintenance and status page of Gatus.
    Gatus {
        /// Its configuration file, or a directory of them.
        file: PathBuf,
    },
}

/// A converted configuration.
#[derive(Debug, Default)]
struct Import {
    /// Jobs come last.
    entries: Vec<Entry>,
    /// Further keys of the configuration.
    sections: Map<String, Value>,
    /// Further keys that are written as comments, for the user to switch on.
    commented: Map<String, Value>,
    /// What could not be converted and belongs to no entry.
    notes: Vec<String>,
    /// What works differently for all entries.
    changes: Vec<String>,
}

/// What has become of one thing that the other program checks.
#[derive(Debug, Default)]
struct Entry {
    name: String,
    service: Option<Service>,
    /// In place of a service.
    job: Option<Job>,
    /// Whether it is written as settings, rather than as a comment.
    is_active: bool,
    /// What could not be converted.
    notes: Vec<String>,
    /// What was converted, but works differently.
    changes: Vec<String>,
}

/// An entry of `heartbeats`.
#[derive(Debug, Serialize)]
struct Job {
    name: String,
    #[serde(flatten)]
    settings: Map<String, Value>,
}

/// A service of our configuration. Its fields are in the order in which people read them.
#[derive(Debug, Serialize)]
struct Service {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(skip_serializing_if = "Map::is_empty")]
    meta: Map<String, Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    instances: Vec<Value>,
    checks: Vec<Check>,
}

#[derive(Debug, Serialize)]
struct Check {
    name: String,
    /// The protocol's key, with its settings.
    #[serde(flatten)]
    probe: Map<String, Value>,
    #[serde(flatten)]
    settings: Map<String, Value>,
}

/// Writes the configuration, and the report to standard error.
pub(super) fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let Format::Gatus { file: source } = args.format;
    let (mut import, page) = match gatus::read(&source) {
        Ok(converted) => converted,
        Err(error) => return Ok(usage(&error)),
    };
    if let Err(error) = import.set_aside_invalid() {
        eprintln!("rollcall: {error:#}; check the result with `rollcall validate`");
    }
    // A service that has been set aside would read "unknown" on the page for ever.
    page.finish(&mut import, &source);
    let (text, _) = import.render(|_| true)?;
    match args.output.filter(|path| !file::is_standard(path)) {
        // Headers may hold secrets.
        Some(path) => file::write(&path, text.as_bytes(), file::PRIVATE, args.force)?,
        None => out.write_all(text.as_bytes())?,
    }
    eprintln!("{}", import.report(text.contains("${")));
    Ok(Exit::Ok)
}

fn yaml(value: &impl Serialize) -> anyhow::Result<String> {
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    Ok(serde_saphyr::to_string_with_options(value, options)?)
}

impl Entry {
    fn left_out(name: String, why: &str) -> Self {
        Self { name, notes: vec![format!("left out: {why}")], ..Self::default() }
    }
}

impl Import {
    /// The file with the parts whose YAML is `wanted`, and where each entry is in it.
    fn render(&self, wanted: impl Fn(&str) -> bool) -> anyhow::Result<(String, Vec<Range<usize>>)> {
        let mut text = "# Converted by `rollcall import`.\n".to_owned();
        for (heading, notes) in [("Not converted", &self.notes), ("Changed", &self.changes)] {
            for note in notes {
                writeln!(text, "# {heading}: {}", printable::line(note))?;
            }
        }
        if !self.sections.is_empty() {
            text.extend(Some(yaml(&self.sections)? + "\n").filter(|yaml| wanted(yaml)));
        }
        if !self.commented.is_empty() {
            text.extend(yaml(&self.commented)?.lines().flat_map(|line| ["# ", line, "\n"]));
            text.push('\n');
        }
        text.push_str("services:\n");
        let (mut spans, mut has_jobs) = (Vec::new(), false);
        for entry in &self.entries {
            if entry.job.is_some() && !std::mem::replace(&mut has_jobs, true) {
                text.push_str("heartbeats:\n");
            }
            let start = text.len();
            for note in entry.notes.iter().chain(&entry.changes) {
                writeln!(text, "  # {}", printable::line(&format!("{}: {note}", entry.name)))?;
            }
            let yaml = match (&entry.service, &entry.job) {
                (Some(service), _) => yaml(&[service].as_slice())?,
                (None, Some(job)) => yaml(&[job].as_slice())?,
                (None, None) => String::new(),
            };
            let prefix = if entry.is_active && wanted(&yaml) { "  " } else { "  # " };
            text.extend(yaml.lines().flat_map(|line| [prefix, line, "\n"]));
            text.push('\n');
            spans.push(start..text.len());
        }
        text.pop();
        Ok((text, spans))
    }

    /// Turns services into comments that the daemon would reject. Those with variables cannot be
    /// judged here.
    fn set_aside_invalid(&mut self) -> anyhow::Result<()> {
        let path = std::env::temp_dir().join(format!("rollcall-{}.yml", uuid::Uuid::new_v4()));
        loop {
            let (text, spans) = self.render(|yaml| !yaml.contains("${"))?;
            file::write(&path, text.as_bytes(), file::PRIVATE, false)?;
            let loaded = config::Inputs { path: Some(path.clone()), ..Default::default() }.load();
            fs::remove_file(&path)?;
            let Err(rejected) = loaded else { return Ok(()) };
            let errors = rejected.problems.problems().iter();
            let errors: Vec<_> = errors.filter(|it| it.severity == Severity::Error).collect();
            let before = self.converted();
            for error in &errors {
                let at = error.place.as_ref().map(|place| place.span().start);
                let found = at.and_then(|at| {
                    let index = spans.partition_point(|span| span.end <= at);
                    spans.get(index)?.contains(&at).then_some(index)
                });
                let Some(entry) = found.map(|index| &mut self.entries[index]) else { continue };
                entry.is_active = false;
                entry.notes.push(format!("left out: {}", error.message));
            }
            if self.converted() == before {
                let messages: Vec<_> = errors.iter().map(|error| error.message.as_str()).collect();
                anyhow::bail!("{}", messages.join("; "));
            }
        }
    }

    fn converted(&self) -> usize {
        self.entries.iter().filter(|entry| entry.is_active).count()
    }

    /// A summary, what is not converted, and what has changed.
    fn report(&self, has_variables: bool) -> String {
        let all = many(self.entries.len(), "endpoint");
        let mut lines = vec![format!("converted {} of {all}", self.converted())];
        for (heading, general, own) in [
            ("not converted:", &self.notes, self.grouped(|entry| &entry.notes)),
            ("changed:", &self.changes, self.grouped(|entry| &entry.changes)),
        ] {
            lines.extend((general.len() + own.len() > 0).then(|| heading.to_owned()));
            lines.extend(general.iter().chain(&own).map(|note| format!("  {note}")));
        }
        if has_variables {
            lines
                .push("the result uses environment variables: run it with --expand-env".to_owned());
        }
        lines.iter().map(|line| printable::line(line)).collect::<Vec<_>>().join("\n")
    }

    /// Each note once, with the entries that it applies to.
    fn grouped(&self, of: fn(&Entry) -> &[String]) -> Vec<String> {
        let (mut notes, mut known) = (Vec::<(&str, Vec<&str>)>::new(), HashMap::new());
        for entry in &self.entries {
            for note in of(entry) {
                let index = *known.entry(note).or_insert_with(|| {
                    notes.push((note, Vec::new()));
                    notes.len() - 1
                });
                notes[index].1.push(&entry.name);
            }
        }
        let line = |(note, names): (&str, Vec<&str>)| {
            let more = names.len().saturating_sub(MAX_NAMED);
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            format!("{}{more}: {note}", names[..names.len().min(MAX_NAMED)].join(", "))
        };
        notes.into_iter().map(line).collect()
    }
}
