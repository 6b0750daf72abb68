//! Problems in a configuration, with their positions, reported in the style of rustc.
//!
//! A [`Problem`] states the rule that was broken. Its label describes what was found at the
//! position, and its help what to do. Problems are collected instead of returned early, so that one
//! run reports them all.
//!
//! Only the owner of a file is shown its lines. The log and the API get a report without them, and
//! without the values that may be secrets.

use std::{
    fmt,
    ops::Range,
    sync::{Arc, OnceLock},
};

use annotate_snippets::{AnnotationKind, Group, Level, Origin, Renderer, Snippet};
use tracing::{error, warn};

use rollcall_model::redact;

#[doc(hidden)]
pub use self::Location as Place;

/// Maximum number of problems that are shown in full; the rest are only counted.
const MAX_SHOWN: usize = 100;

/// Maximum length of a quoted line in bytes. A minified file can be a single line of megabytes.
const MAX_QUOTED_LINE: usize = 4096;

/// The distance in bytes between the positions that a [`Source`] remembers.
const STRIDE: usize = 1024;

/// An input file with the name that the user gave it.
#[derive(Debug)]
pub struct Source {
    name: String,
    text: String,
    /// The line and column of every [`STRIDE`]th byte, so that many problems in a long file do not
    /// each cost its length.
    positions: OnceLock<Vec<(usize, usize)>>,
}

impl PartialEq for Source {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.text == other.text
    }
}

impl Eq for Source {}

/// The line and column after some bytes of UTF-8.
fn advance(from: (usize, usize), bytes: &[u8]) -> (usize, usize) {
    bytes.iter().fold(from, |(line, column), byte| match byte {
        b'\n' => (line + 1, 1),
        0x80..=0xbf => (line, column),
        _ => (line, column + 1),
    })
}

impl Source {
    /// Creates a source from a file's name and text.
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Arc<Self> {
        Arc::new(Self { name: name.into(), text: text.into(), positions: OnceLock::new() })
    }

    /// The name that the user gave the file.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether its name has this extension, in any case.
    pub(super) fn has_extension(&self, extension: &str) -> bool {
        self.name.rsplit_once('.').is_some_and(|(_, own)| own.eq_ignore_ascii_case(extension))
    }

    /// The content of the file.
    pub fn text(&self) -> &str {
        &self.text
    }
}

/// A range of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    source: Arc<Source>,
    span: Range<usize>,
}

impl Location {
    /// Creates a place from a byte range, which is clamped to the text.
    pub fn new(source: &Arc<Source>, span: Range<usize>) -> Self {
        let end = floor(&source.text, span.end);
        let start = floor(&source.text, span.start.min(end));
        Self { source: Arc::clone(source), span: start..end }
    }

    /// The file.
    pub fn source(&self) -> &Arc<Source> {
        &self.source
    }

    /// The range in bytes.
    pub fn span(&self) -> Range<usize> {
        self.span.clone()
    }

    /// The line and the column, counted from 1. Columns are in characters.
    pub fn position(&self) -> (usize, usize) {
        let bytes = self.source.text.as_bytes();
        let positions = self.source.positions.get_or_init(|| {
            let mut all = vec![(1, 1)];
            for chunk in bytes.chunks(STRIDE) {
                all.push(advance(all[all.len() - 1], chunk));
            }
            all
        });
        let index = self.span.start / STRIDE;
        advance(positions[index], &bytes[index * STRIDE..self.span.start])
    }

    /// The text of the place.
    pub(super) fn text(&self) -> &str {
        &self.source.text[self.span.clone()]
    }

    /// The text that a message about the place may quote.
    fn surroundings(&self) -> &str {
        let (text, start) = (&self.source.text, self.span.start);
        let end = self.span.end.min(start + 16 * MAX_QUOTED_LINE) + MAX_QUOTED_LINE;
        &text[floor(text, start.saturating_sub(MAX_QUOTED_LINE))..floor(text, end)]
    }

    /// The first line of the place, and the part of the place within that line. A report that
    /// underlines one line is clearer than one that underlines forty.
    fn first_line(&self) -> (&str, Range<usize>) {
        let text = &self.source.text;
        let start = text[..self.span.start].rfind('\n').map_or(0, |at| at + 1);
        let end = text[start..].find('\n').map_or(text.len(), |at| start + at);
        let line = text[start..end].trim_end_matches('\r');
        let from = (self.span.start - start).min(line.len());
        let to = (self.span.end - start).clamp(from, line.len());
        (line, from..to.max(from))
    }
}

/// The nearest character boundary at or before `at`.
pub(super) fn floor(text: &str, at: usize) -> usize {
    let mut at = at.min(text.len());
    while !text.is_char_boundary(at) {
        at -= 1;
    }
    at
}

/// The severity of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// The configuration cannot be used.
    Error,
    /// The configuration can be used but should be reviewed.
    Warning,
}

/// A problem in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// Whether the configuration can be used despite the problem.
    pub severity: Severity,
    /// The rule that was broken.
    pub message: String,
    /// Its position, if it is in a file.
    pub place: Option<Location>,
    /// What was found at this position.
    pub label: String,
    /// Another relevant position, with an explanation.
    pub related: Option<(Location, String)>,
    /// Suggestions for fixing it.
    pub help: Vec<String>,
}

impl Problem {
    /// Creates an error, which makes the configuration unusable.
    pub fn error(message: impl Into<String>) -> Self {
        Self::new(Severity::Error, message.into())
    }

    /// Creates a warning.
    pub fn warning(message: impl Into<String>) -> Self {
        Self::new(Severity::Warning, message.into())
    }

    fn new(severity: Severity, message: String) -> Self {
        Self {
            severity,
            message,
            place: None,
            label: String::new(),
            related: None,
            help: Vec::new(),
        }
    }

    /// Sets the position and describes what was found there.
    #[must_use]
    pub fn at(mut self, location: Location, label: impl Into<String>) -> Self {
        self.place = Some(location);
        self.label = label.into();
        self
    }

    /// Adds another relevant position.
    #[must_use]
    pub fn related(mut self, location: Location, label: impl Into<String>) -> Self {
        self.related = Some((location, label.into()));
        self
    }

    /// Adds a suggestion for fixing the problem.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help.push(help.into());
        self
    }

    fn key(&self) -> (&str, usize, Severity, &str) {
        let location = self.place.as_ref();
        (
            location.map_or("", |location| location.source.name()),
            location.map_or(0, |location| location.span.start),
            self.severity,
            &self.message,
        )
    }

    /// The same without the values that may be secrets.
    fn redacted(&self) -> Self {
        let mut problem = self.clone();
        for (quoting, plain) in
            [("found the string", "found a string"), ("found the number", "found a number")]
        {
            if problem.label.starts_with(quoting) {
                plain.clone_into(&mut problem.label);
            }
        }
        let Self { message, label, help, related, .. } = &mut problem;
        let input = self.place.as_ref().map_or("", Location::surroundings);
        for text in [message, label].into_iter().chain(help) {
            *text = redact::quotations(text, input);
        }
        if let Some((place, text)) = related {
            *text = redact::quotations(text, place.surroundings());
        }
        problem
    }

    fn groups(&self, lines: Lines) -> Vec<Group<'_>> {
        let level = match self.severity {
            Severity::Error => Level::ERROR,
            Severity::Warning => Level::WARNING,
        };
        let mut group = Group::with_title(level.primary_title(self.message.as_str()));
        if let Some(location) = &self.place {
            group = quote(group, location, &self.label, lines);
        }
        for help in &self.help {
            group = group.element(Level::HELP.message(help.as_str()));
        }
        let mut groups = vec![group];
        if let Some((location, label)) = &self.related {
            let title =
                Level::NOTE.secondary_title(annotate_snippets::normalize_untrusted_str(label));
            groups.push(quote(Group::with_title(title), location, "", lines));
        }
        groups
    }
}

/// Whether a report shows the lines of its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lines {
    Quoted,
    Omitted,
}

/// Adds the first line of a place to a group, or only its position if lines are omitted or this one
/// is too long to quote.
fn quote<'a>(group: Group<'a>, location: &'a Location, label: &'a str, lines: Lines) -> Group<'a> {
    let (line, column) = location.position();
    let (text, span) = location.first_line();
    if lines == Lines::Omitted || text.len() > MAX_QUOTED_LINE {
        let origin = Origin::path(location.source.name()).line(line).char_column(column);
        let group = group.element(origin);
        return match label {
            "" => group,
            label => group.element(Level::NOTE.message(label)),
        };
    }
    let label = (!label.is_empty()).then_some(label);
    let annotation = AnnotationKind::Primary.span(span).label(label);
    let snippet = Snippet::source(text).line_start(line).path(location.source.name());
    group.element(snippet.annotation(annotation))
}

/// Whether to use colours in text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Paint {
    /// Plain text.
    #[default]
    Plain,
    /// Text with ANSI colours.
    Colour,
}

/// Problems without duplicates, ordered by file and position.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    problems: Vec<Problem>,
}

impl Report {
    /// Sorts the problems and removes duplicates, which occur because an alias is validated at each
    /// use.
    pub fn new(mut problems: Vec<Problem>) -> Self {
        problems.sort_by(|a, b| a.key().cmp(&b.key()));
        problems.dedup();
        Self { problems }
    }

    /// The problems, in order.
    pub fn problems(&self) -> &[Problem] {
        &self.problems
    }

    /// Whether there are no problems.
    pub fn is_empty(&self) -> bool {
        self.problems.is_empty()
    }

    /// The number of problems with this severity.
    pub fn count(&self, severity: Severity) -> usize {
        self.problems.iter().filter(|problem| problem.severity == severity).count()
    }

    /// Logs every problem as a separate event, without the values that may be secrets.
    pub fn log(&self) {
        for problem in self.problems.iter().map(Problem::redacted) {
            let Problem { severity, message, place, label, help, .. } = problem;
            let at = place.as_ref().map(|place| {
                let (line, column) = place.position();
                format!("{}:{line}:{column}", place.source().name())
            });
            let help = (!help.is_empty()).then(|| help.join("; "));
            match severity {
                Severity::Error => error!(at, problem = message, label, help, "Configuration"),
                Severity::Warning => warn!(at, problem = message, label, help, "Configuration"),
            }
        }
    }

    /// Renders the report in the style of rustc; empty if there are no problems.
    pub fn render(&self, paint: Paint) -> String {
        self.render_with(paint, Lines::Quoted)
    }

    /// Renders the report for the log and the API: with positions, but without lines and secrets.
    pub(crate) fn redacted(&self) -> String {
        self.render_with(Paint::Plain, Lines::Omitted)
    }

    fn render_with(&self, paint: Paint, lines: Lines) -> String {
        let renderer = match paint {
            Paint::Plain => Renderer::plain(),
            Paint::Colour => Renderer::styled(),
        };
        let mut out = String::new();
        // Warnings get only the room that errors leave.
        let mut warnings = 0..MAX_SHOWN.saturating_sub(self.count(Severity::Error));
        let has_room =
            |one: &&Problem| one.severity == Severity::Error || warnings.next().is_some();
        for problem in self.problems.iter().filter(has_room).take(MAX_SHOWN) {
            let redacted = (lines == Lines::Omitted).then(|| problem.redacted());
            out.push_str(&renderer.render(&redacted.as_ref().unwrap_or(problem).groups(lines)));
            out.push_str("\n\n");
        }
        if !self.is_empty() {
            let summary = self.summary();
            out.push_str(&renderer.render(&[Group::with_title(summary)]));
            out.push('\n');
        }
        out
    }

    fn summary(&self) -> annotate_snippets::Title<'static> {
        let (errors, warnings) = (self.count(Severity::Error), self.count(Severity::Warning));
        let mut text = format!("{}, {}", counted(errors, "error"), counted(warnings, "warning"));
        if self.problems.len() > MAX_SHOWN {
            text = format!("{text}; the first {MAX_SHOWN} are shown");
        }
        let level = if errors > 0 { Level::ERROR } else { Level::WARNING };
        level.primary_title(text)
    }
}

/// Renders the report as plain text.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(Paint::Plain))
    }
}

/// A count with its noun: `1 error`, `2 errors`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    if count == 1 { format!("1 {noun}") } else { format!("{count} {noun}s") }
}
