//! Parses YAML, JSON and HCL to a tree in which every key and value knows its position in the file.
//!
//! Scalars follow the core schema of YAML 1.2: only `true` and `false` are booleans, `no` and `on`
//! are strings. Aliases are replaced by copies of their anchors, within a limit that keeps a few
//! lines from expanding to gigabytes. JSON is read as YAML, once its comments are removed.

mod hcl;
mod hints;
mod json;

use std::{ops::Range, sync::Arc};

use ecow::EcoString;
use granit_parser::{Event, Parser, ScalarStyle, Tag};

pub(super) use self::hcl::is_hcl;
use super::{
    HashMap,
    diagnostic::{Location, Problem, Severity, Source},
};

/// Maximum nesting depth, enforced by the parser and again when aliases are expanded.
const MAX_DEPTH: usize = 64;

/// Maximum number of nodes in expanded aliases and their anchors.
const MAX_COPIES: usize = 1_000_000;

/// Maximum number of bytes of text in expanded aliases, and again in expanded variables.
pub(super) const MAX_COPIED_TEXT: usize = 64 << 20;

/// A byte range of the file.
pub type Span = Range<usize>;

/// A value with its position.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// The value.
    pub value: Value,
    /// The position of the value; for an expanded alias, that of the alias.
    pub span: Span,
}

/// Any value of YAML or JSON.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// An absent value, `null` or `~`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A whole number.
    Int(i64),
    /// Any other number.
    Float(f64),
    /// Text.
    String(EcoString),
    /// A list.
    Seq(Vec<Node>),
    /// A mapping in file order, with unique keys.
    Map(Vec<Entry>),
}

/// A key of a mapping with its value.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// The key.
    pub key: EcoString,
    /// The position of the key.
    pub key_span: Span,
    /// The value.
    pub value: Node,
}

impl Node {
    /// The text of a string; `None` for other values.
    pub fn as_str(&self) -> Option<&str> {
        if let Value::String(text) = &self.value { Some(text) } else { None }
    }

    /// The items of a list; empty for other values.
    pub fn items(&self) -> &[Self] {
        if let Value::Seq(items) = &self.value { items } else { &[] }
    }

    /// The entries of a mapping; empty for other values.
    pub fn entries(&self) -> &[Entry] {
        if let Value::Map(entries) = &self.value { entries } else { &[] }
    }

    /// The entry with this key, if the value is a mapping that has it.
    pub fn entry(&self, key: &str) -> Option<&Entry> {
        self.entries().iter().find(|entry| &*entry.key == key)
    }

    /// The value of this key, if the node is a mapping that has it.
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.entry(key).map(|entry| &entry.value)
    }

    /// Removes and returns an entry of a mapping.
    pub fn take(&mut self, key: &str) -> Option<Entry> {
        let at = self.entries().iter().position(|entry| &*entry.key == key)?;
        if let Value::Map(entries) = &mut self.value { Some(entries.remove(at)) } else { None }
    }

    /// Converts to JSON without positions. Infinity and NaN, which JSON lacks, become null.
    pub fn to_json(&self) -> serde_json::Value {
        match &self.value {
            Value::Null => serde_json::Value::Null,
            Value::Bool(value) => (*value).into(),
            Value::Int(value) => (*value).into(),
            Value::Float(value) => (*value).into(),
            Value::String(value) => (**value).into(),
            Value::Seq(items) => items.iter().map(Self::to_json).collect(),
            Value::Map(entries) => serde_json::Value::Object(
                entries.iter().map(|e| (e.key.to_string(), e.value.to_json())).collect(),
            ),
        }
    }

    /// Converts from JSON; every key and value gets the same position.
    pub(super) fn from_json(json: &serde_json::Value, span: &Span) -> Self {
        let entry = |(key, value): (&String, _)| Entry::new(key, Self::from_json(value, span));
        let value = match json {
            serde_json::Value::Null => Value::Null,
            serde_json::Value::Bool(value) => Value::Bool(*value),
            serde_json::Value::Number(number) => number
                .as_i64()
                .map_or_else(|| Value::Float(number.as_f64().unwrap_or(f64::NAN)), Value::Int),
            serde_json::Value::String(text) => Value::String(text.as_str().into()),
            serde_json::Value::Array(items) => {
                Value::Seq(items.iter().map(|item| Self::from_json(item, span)).collect())
            }
            serde_json::Value::Object(members) => Value::Map(members.iter().map(entry).collect()),
        };
        Self { value, span: span.clone() }
    }

    /// The value of this key, for modification.
    pub(super) fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        let entry = self.entries_mut().iter_mut().find(|entry| &*entry.key == key)?;
        Some(&mut entry.value)
    }

    /// The entries of a mapping, for modification; empty for other values.
    pub(super) fn entries_mut(&mut self) -> &mut [Entry] {
        if let Value::Map(entries) = &mut self.value { entries } else { &mut [] }
    }

    /// Removes the keys that start with `x-`, which hold anchors or notes for other programs.
    pub(super) fn remove_extensions(&mut self) {
        if let Value::Map(entries) = &mut self.value {
            entries.retain(|entry| !entry.key.starts_with("x-"));
        }
    }

    /// The recursion is limited by [`MAX_DEPTH`].
    fn size(&self) -> Size {
        let keys: usize = self.entries().iter().map(|entry| entry.key.len()).sum();
        let own = Size { nodes: 1, depth: 1, text: keys + self.as_str().map_or(0, str::len) };
        let values = self.entries().iter().map(|entry| &entry.value);
        self.items().iter().chain(values).map(Self::size).fold(own, |sum, part| Size {
            nodes: sum.nodes + part.nodes,
            depth: sum.depth.max(part.depth + 1),
            text: sum.text + part.text,
        })
    }
}

impl Entry {
    /// An entry whose key is not written anywhere, and has the position of its value.
    pub(super) fn new(key: &str, value: Node) -> Self {
        Self { key: key.into(), key_span: value.span.clone(), value }
    }
}

/// How much a value contains.
struct Size {
    nodes: usize,
    depth: usize,
    /// The bytes of all keys and strings.
    text: usize,
}

/// Parses one YAML or JSON document; an empty file is a null value. Returns no tree if the text
/// cannot be parsed to its end. If there are errors, the tree may lack the parts that they refer
/// to.
pub fn parse(source: &Arc<Source>) -> (Option<Node>, Vec<Problem>) {
    let is_json = json::is_json(source);
    let text = if is_json { json::without_comments(source.text()) } else { source.text().into() };
    parse_text(source, &text, is_json)
}

/// Parses a service file, which may also be HCL.
pub(super) fn parse_service_file(source: &Arc<Source>) -> (Option<Node>, Vec<Problem>) {
    // Consul reads JSON in an HCL file too.
    if !is_hcl(source) || source.text().trim_start().starts_with('{') {
        return parse(source);
    }
    match hcl::parse(source) {
        Ok(root) => (Some(root), Vec::new()),
        Err(problem) => (None, vec![*problem]),
    }
}

/// Parses a text whose bytes have the same positions as those of the source.
fn parse_text(source: &Arc<Source>, text: &str, is_json: bool) -> (Option<Node>, Vec<Problem>) {
    let mut builder = Builder::new(source);
    let options = granit_parser::options! {
        flow_nesting_limit: MAX_DEPTH,
        block_nesting_limit: MAX_DEPTH,
        emit_comments: false,
    };
    for event in Parser::new_from_str_with_options(text, options) {
        let step = match event {
            Ok((event, span)) => {
                builder.tag = span.tag_span().and_then(|span| span.byte_range());
                builder.take(event, span.byte_range().unwrap_or_default())
            }
            Err(error) => {
                let at = error.marker().byte_offset().unwrap_or(source.text().len());
                let problem = is_json.then(|| json::error(source, text)).flatten();
                let problem = problem.unwrap_or_else(|| {
                    let name = if is_json { "invalid JSON" } else { "invalid YAML" };
                    builder
                        .problem(at..next_char(source.text(), at), name)
                        .with_label(&error.info())
                });
                // Warnings about scalars that were misread only distract from the cause.
                builder.problems.retain(|problem| problem.severity == Severity::Error);
                Err(hints::explain(problem).into())
            }
        };
        if let Err(problem) = step {
            builder.problems.push(*problem);
            return (None, builder.problems);
        }
    }
    let empty = Node { value: Value::Null, span: 0..0 };
    (Some(builder.root.unwrap_or(empty)), builder.problems)
}

fn next_char(text: &str, at: usize) -> usize {
    text.get(at..).and_then(|rest| rest.chars().next()).map_or(at, |c| at + c.len_utf8())
}

impl Problem {
    fn with_label(mut self, label: &str) -> Self {
        label.clone_into(&mut self.label);
        self
    }
}

/// A list or mapping whose end has not been reached.
struct Frame {
    open: Open,
    start: usize,
    anchor: usize,
}

enum Open {
    Seq(Vec<Node>),
    Map(Mapping),
}

/// A mapping whose end has not been reached.
#[derive(Default)]
struct Mapping {
    entries: Vec<Entry>,
    /// The position of each key's first occurrence.
    known: HashMap<EcoString, Span>,
    /// The entries that merge keys bring in, in order of precedence.
    merged: Vec<Entry>,
    next: Key,
}

impl Mapping {
    /// Adds the value of a merge key: a mapping, or a list of them. Fails with the position of
    /// anything else.
    fn merge(&mut self, node: Node) -> Result<(), Span> {
        let sources = if let Value::Seq(items) = node.value { items } else { vec![node] };
        for source in sources {
            let Value::Map(entries) = source.value else { return Err(source.span) };
            self.merged.extend(entries);
        }
        Ok(())
    }

    /// Its own entries, followed by the merged ones that they do not override.
    fn finish(mut self) -> Vec<Entry> {
        self.merged.retain(|entry| self.known.insert(entry.key.clone(), 0..0).is_none());
        // There are very many, and allocators do not give back the little that one has to spare.
        let mut entries = Vec::with_capacity(self.entries.len() + self.merged.len());
        entries.append(&mut self.entries);
        entries.append(&mut self.merged);
        entries
    }
}

/// What the next node in a mapping is.
#[derive(Default)]
enum Key {
    /// The next node is a key.
    #[default]
    Wanted,
    /// The next node is the value of this key.
    Known(EcoString, Span),
    /// The next node is the value of a merge key.
    Merge,
    /// The next node is the value of a rejected key.
    Refused,
}

/// The result of one parsing step; an error ends the parsing. Boxed, since every step returns it.
type Step = Result<(), Box<Problem>>;

struct Builder<'a> {
    source: &'a Arc<Source>,
    frames: Vec<Frame>,
    anchors: HashMap<usize, Node>,
    copies: usize,
    copied_text: usize,
    /// Where the current document starts.
    document: Span,
    /// The position of the current event's tag, if it has one.
    tag: Option<Span>,
    root: Option<Node>,
    problems: Vec<Problem>,
}

impl<'a> Builder<'a> {
    fn new(source: &'a Arc<Source>) -> Self {
        Self {
            source,
            frames: Vec::new(),
            anchors: HashMap::default(),
            copies: 0,
            copied_text: 0,
            document: 0..0,
            tag: None,
            root: None,
            problems: Vec::new(),
        }
    }

    fn place(&self, span: Span) -> Location {
        Location::new(self.source, span)
    }

    fn problem(&self, span: Span, message: &str) -> Problem {
        Problem::error(message).at(self.place(span), "")
    }

    /// Handles one parser event; an error ends the parsing.
    fn take(&mut self, event: Event<'_>, span: Span) -> Step {
        match event {
            Event::DocumentStart(..) => {
                self.document = span;
                Ok(())
            }
            Event::Scalar(text, style, anchor, tag) => {
                let value = self.scalar(&text, style, tag.as_deref(), &span);
                self.node(Node { value, span }, anchor)
            }
            Event::SequenceStart(_, anchor, tag) => {
                self.refuse_tag(tag.as_deref(), &span);
                self.open(Open::Seq(Vec::new()), span.start, anchor)
            }
            Event::MappingStart(_, anchor, tag) => {
                self.refuse_tag(tag.as_deref(), &span);
                self.open(Open::Map(Mapping::default()), span.start, anchor)
            }
            Event::SequenceEnd | Event::MappingEnd => self.close(&span),
            Event::Alias(anchor) => self.alias(anchor, span),
            Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentEnd
            | Event::Anchor(..)
            | Event::UnresolvedAlias(_)
            | _ => Ok(()),
        }
    }

    fn open(&mut self, open: Open, start: usize, anchor: usize) -> Step {
        if let Some(Frame { open: Open::Map(Mapping { next: Key::Wanted, .. }), .. }) =
            self.frames.last()
        {
            return Err(self
                .problem(start..start + 1, "a key must be a string")
                .with_label("a list or mapping")
                .into());
        }
        self.frames.push(Frame { open, start, anchor });
        Ok(())
    }

    fn close(&mut self, end: &Span) -> Step {
        let Some(frame) = self.frames.pop() else { return Ok(()) };
        let (value, last) = match frame.open {
            Open::Seq(items) => {
                let last = items.last().map(|item| item.span.end);
                (Value::Seq(items), last)
            }
            Open::Map(mapping) => {
                let last = mapping.entries.last();
                let last = last.map(|entry| entry.value.span.end.max(entry.key_span.end));
                (Value::Map(mapping.finish()), last)
            }
        };
        // The parser reports the end of a block collection only at the next token.
        let end = if end.is_empty() { last.unwrap_or(end.end) } else { end.end };
        self.node(Node { value, span: frame.start..end.max(frame.start) }, frame.anchor)
    }

    fn alias(&mut self, anchor: usize, span: Span) -> Step {
        let Some(known) = self.anchors.get(&anchor) else {
            return Err(self
                .problem(span, "an alias cannot be used inside the value it refers to")
                .with_label("refers to the value around it")
                .into());
        };
        let Size { nodes, depth, text } = known.size();
        self.copies += nodes;
        self.copied_text += text;
        if self.copies > MAX_COPIES
            || self.copied_text > MAX_COPIED_TEXT
            || self.frames.len() + depth > MAX_DEPTH
        {
            return Err(self.too_much(span).into());
        }
        let value = known.value.clone();
        self.node(Node { value, span }, 0)
    }

    fn too_much(&self, span: Span) -> Problem {
        self.problem(span, "the aliases in this file expand to too many values")
            .with_label("exceeds the limit here")
            .help(format!(
                "together they may expand to {MAX_COPIES} values with {} MiB of text, {MAX_DEPTH} \
                 levels deep",
                MAX_COPIED_TEXT >> 20
            ))
    }

    /// Adds a finished node to its parent.
    fn node(&mut self, node: Node, anchor: usize) -> Step {
        if anchor != 0 {
            self.copies += node.size().nodes;
            if self.copies > MAX_COPIES {
                return Err(self.too_much(node.span).into());
            }
            self.anchors.insert(anchor, node.clone());
        }
        let Some(frame) = self.frames.last_mut() else { return self.end_document(node) };
        match &mut frame.open {
            Open::Seq(items) => items.push(node),
            Open::Map(mapping) => match std::mem::take(&mut mapping.next) {
                Key::Known(key, key_span) => {
                    mapping.entries.push(Entry { key, key_span, value: node });
                }
                Key::Merge => {
                    if let Err(span) = mapping.merge(node) {
                        let problem = self
                            .problem(span, "`<<` takes a mapping or a list of mappings")
                            .with_label("cannot be merged");
                        self.problems.push(problem);
                    }
                }
                Key::Refused => {}
                Key::Wanted => return self.key(node),
            },
        }
        Ok(())
    }

    /// Takes the value of a document. Empty documents, such as after a trailing `---`, do not count.
    fn end_document(&mut self, node: Node) -> Step {
        if self.root.as_ref().is_none_or(|root| root.value == Value::Null) {
            self.root = Some(node);
        } else if node.value != Value::Null {
            return Err(self
                .problem(self.document.clone(), "rollcall reads one YAML document per file")
                .with_label("a second one starts here")
                .help(
                    "join the documents: remove this line, and list all services under one \
                     `services`",
                )
                .into());
        }
        Ok(())
    }

    fn key(&mut self, node: Node) -> Step {
        let source = self.source;
        let Some(text) = key_text(&node, source.text()) else {
            return Err(self.problem(node.span, "a key must be a string").into());
        };
        let Some(Frame { open: Open::Map(mapping), .. }) = self.frames.last_mut() else {
            return Ok(());
        };
        let Mapping { known, next: waiting, .. } = mapping;
        let first = known.get(&text).cloned();
        // In quotes it is an ordinary key.
        if source.text().get(node.span.clone()) == Some("<<") {
            *waiting = Key::Merge;
        } else if let Some(first) = first {
            *waiting = Key::Refused;
            let problem = self
                .problem(node.span, &format!("the key `{text}` is set twice"))
                .with_label("set again")
                .related(self.place(first), "first set here");
            self.problems.push(problem);
        } else {
            known.insert(text.clone(), node.span.clone());
            *waiting = Key::Known(text, node.span);
        }
        Ok(())
    }

    fn refuse_tag(&mut self, tag: Option<&Tag>, span: &Span) {
        if tag.is_some() {
            let problem = self
                .problem(self.tag.as_ref().unwrap_or(span).clone(), "YAML tags are not supported")
                .with_label("a tag")
                .help("remove the tag, or put the string in quotes");
            self.problems.push(problem);
        }
    }

    fn scalar(&mut self, text: &str, style: ScalarStyle, tag: Option<&Tag>, span: &Span) -> Value {
        let is_text = tag.is_some_and(|tag| tag.is_yaml_core_schema_tag("str"));
        if !is_text {
            self.refuse_tag(tag, span);
        }
        if style == ScalarStyle::Plain && !is_text {
            if !text.is_ascii() {
                self.problems.extend(hints::lookalike(&self.place(span.clone())));
            }
            plain(text)
        } else {
            Value::String(text.into())
        }
    }
}

/// The text of a key as written: `1`, `true` and `null` are strings as keys.
fn key_text(node: &Node, text: &str) -> Option<EcoString> {
    match &node.value {
        Value::String(key) => Some(key.clone()),
        Value::Null | Value::Bool(_) | Value::Int(_) | Value::Float(_) => {
            text.get(node.span.clone()).map(Into::into)
        }
        Value::Seq(_) | Value::Map(_) => None,
    }
}

/// Interprets an unquoted scalar according to YAML 1.2, section 10.3.2.
pub(super) fn plain(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" => Value::Bool(true),
        "false" | "False" | "FALSE" => Value::Bool(false),
        _ => number(text).unwrap_or_else(|| Value::String(text.into())),
    }
}

fn number(text: &str) -> Option<Value> {
    let radix = |prefix, radix| {
        text.strip_prefix(prefix).and_then(|digits: &str| {
            (!digits.starts_with(['+', '-'])).then(|| i64::from_str_radix(digits, radix).ok())?
        })
    };
    if let Some(value) = radix("0x", 16).or_else(|| radix("0o", 8)) {
        return Some(Value::Int(value));
    }
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    match digits {
        ".inf" | ".Inf" | ".INF" => {
            let sign = if text.starts_with('-') { -1.0 } else { 1.0 };
            return Some(Value::Float(f64::INFINITY * sign));
        }
        ".nan" | ".NaN" | ".NAN" => return Some(Value::Float(f64::NAN)),
        _ => {}
    }
    if !digits.starts_with(|c: char| c.is_ascii_digit() || c == '.')
        || !digits.contains(|c: char| c.is_ascii_digit())
        || digits
            .contains(|c: char| !c.is_ascii_digit() && !matches!(c, '.' | 'e' | 'E' | '+' | '-'))
    {
        return None;
    }
    match text.parse::<i64>() {
        Ok(value) => Some(Value::Int(value)),
        Err(_) => text.parse::<f64>().ok().map(Value::Float),
    }
}
