//! Converts HCL to the tree that the same file would have in JSON.

mod literal;
mod upgrade;

use std::sync::Arc;

use ecow::EcoString;
use hcl_edit::{
    Span as _,
    expr::{Expression, ObjectKey},
    structure::{Body, Structure},
};

use rollcall_definition::same_key;

use self::upgrade::Upgraded;
use super::{Entry, Node, Span, Value, hints, next_char};
use crate::daemon::config::{
    HashMap, HashSet,
    diagnostic::{Location, Problem, Source},
};

/// Maximum size of a file. The parser keeps every space and comment, in many times their size.
const MAX_FILE: usize = 16 << 20;

/// Maximum number of labels of a block, each of which is a level of the tree.
const MAX_LABELS: usize = 2;

/// Blocks that are items of a list, even if there is only one.
const LISTS: [&str; 5] = ["services", "checks", "upstreams", "paths", "envoy_extensions"];

/// Blocks that are items of a list if there are several.
const ITEMS: [&str; 2] = ["service", "check"];

type Converted<T> = Result<T, Box<Problem>>;

/// Whether a file is HCL, by its name or by how its first definition starts.
pub(in crate::daemon::config) fn is_hcl(source: &Source) -> bool {
    let is_remark =
        |line: &&str| line.is_empty() || line.starts_with('#') || line.starts_with("//");
    let first = source.text().lines().map(str::trim).find(|line| !is_remark(line));
    let rest = ITEMS.iter().find_map(|word| first?.strip_prefix(word));
    source.has_extension("hcl")
        || rest.is_some_and(|rest| rest.trim_start_matches(['s', ' ']).starts_with(['{', '=']))
}

/// Parses a file to a mapping.
pub(super) fn parse(source: &Arc<Source>) -> Converted<Node> {
    if source.text().len() > MAX_FILE {
        let (name, most) = (source.name(), MAX_FILE >> 20);
        let problem = Problem::error(format!("`{name}` is HCL and larger than {most} MiB"));
        return Err(problem.help("split it into several files").into());
    }
    let upgraded = Upgraded::of(source.text()).map_err(|span| {
        let rule = format!("a block or object can have at most {} keys", upgrade::MAX_KEYS);
        Problem::error(rule).at(Location::new(source, span), "one too many")
    })?;
    let body = hcl_edit::parser::parse_body(&upgraded.text).map_err(|error| {
        let at = upgraded.original(error.location().offset());
        let place = Location::new(source, at..next_char(source.text(), at));
        hints::explain(Problem::error("invalid HCL").at(place, error.message()))
    })?;
    let value = Converter { source, upgraded: &upgraded }.body(&body)?;
    Ok(Node { value, span: 0..source.text().len() })
}

struct Converter<'a> {
    source: &'a Arc<Source>,
    upgraded: &'a Upgraded,
}

impl Converter<'_> {
    fn span(&self, span: Option<Span>) -> Span {
        let span = span.unwrap_or_default();
        self.upgraded.original(span.start)..self.upgraded.original(span.end)
    }

    fn error(&self, span: Span, rule: &str, label: &str) -> Box<Problem> {
        Problem::error(rule).at(Location::new(self.source, span), label).into()
    }

    /// The key at a position, where the parser has seen a placeholder.
    fn key(&self, span: Option<Span>) -> Converted<(EcoString, Span)> {
        let span = self.span(span);
        let Some(Value::String(key)) = self.upgraded.replaced(span.start) else {
            return Err(self.error(span, "a key must be a string", "put it in double quotes"));
        };
        Ok((key.clone(), span))
    }

    fn body(&self, body: &Body) -> Converted<Value> {
        mapping(body.iter().map(|structure| self.entry(structure)))
    }

    fn entry(&self, structure: &Structure) -> Converted<Entry> {
        let (key, value) = match structure {
            Structure::Attribute(attribute) => (&attribute.key, self.node(&attribute.value)?),
            Structure::Block(block) => {
                let span = self.span(block.span());
                if let Some(label) = block.labels.get(MAX_LABELS) {
                    let rule = format!("a block can have at most {MAX_LABELS} labels");
                    return Err(self.error(self.span(label.span()), &rule, "one too many"));
                }
                let mut node = Node { value: self.body(&block.body)?, span: span.clone() };
                for label in block.labels.iter().rev() {
                    let (key, key_span) = self.key(label.span())?;
                    let entry = Entry { key, key_span, value: node };
                    node = Node { value: Value::Map(vec![entry]), span: span.clone() };
                }
                (&block.ident, node)
            }
        };
        let (key, key_span) = self.key(key.span())?;
        Ok(Entry { key, key_span, value })
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are all computed")]
    fn node(&self, expression: &Expression) -> Converted<Node> {
        let span = self.span(expression.span());
        let value = match expression {
            Expression::Null(_) => Value::Null,
            Expression::Bool(value) => Value::Bool(*value.value()),
            Expression::Number(number) => number
                .as_i64()
                .map_or_else(|| Value::Float(number.as_f64().unwrap_or(f64::NAN)), Value::Int),
            Expression::String(text) => {
                let replaced = self.upgraded.replaced(span.start).cloned();
                replaced.unwrap_or_else(|| Value::String(text.as_str().into()))
            }
            Expression::Array(items) => {
                Value::Seq(items.iter().map(|item| self.node(item)).collect::<Converted<_>>()?)
            }
            Expression::Object(members) => {
                mapping(members.iter().map(|(key, value)| self.member(key, value.expr())))?
            }
            _ => {
                let rule = "variables, functions and operators are not supported";
                let problem = self.error(span, rule, "not a literal value");
                return Err(problem.help("if it is a string, put it in double quotes").into());
            }
        };
        Ok(Node { value, span })
    }

    fn member(&self, key: &ObjectKey, value: &Expression) -> Converted<Entry> {
        // An expression such as `a*b` begins with a placeholder too.
        let is_name = matches!(key, ObjectKey::Ident(_));
        let (key, key_span) = self.key(key.span())?;
        if !is_name {
            return Err(self.error(key_span, "a key must be a string", "put it in double quotes"));
        }
        Ok(Entry { key, key_span, value: self.node(value)? })
    }
}

/// The mapping of the entries of a block or object, whose keys may be repeated.
fn mapping(entries: impl Iterator<Item = Converted<Entry>>) -> Converted<Value> {
    let mut groups: Vec<Vec<Entry>> = Vec::new();
    let mut known = HashMap::default();
    for entry in entries {
        let mut entry = entry?;
        let is_map = matches!(entry.value.value, Value::Map(_));
        if is_map && LISTS.iter().any(|list| same_key(list, &entry.key)) {
            let span = entry.value.span.clone();
            entry.value = Node { value: Value::Seq(vec![entry.value]), span };
        }
        let index = *known.entry(entry.key.clone()).or_insert(groups.len());
        match groups.get_mut(index) {
            Some(group) => group.push(entry),
            None => groups.push(vec![entry]),
        }
    }
    Ok(Value::Map(groups.into_iter().filter_map(join).collect()))
}

/// Joins the entries with one key: to one mapping if they are parts of it, otherwise to a list. Of
/// scalars, the last one counts.
fn join(mut group: Vec<Entry>) -> Option<Entry> {
    let is_scalar = |entry: &Entry| !matches!(entry.value.value, Value::Map(_) | Value::Seq(_));
    if group.len() == 1 || group.iter().all(is_scalar) {
        return group.pop();
    }
    let Entry { key, key_span, .. } = group.first()?;
    let (key, key_span) = (key.clone(), key_span.clone());
    let mut keys = HashSet::default();
    let are_parts = !ITEMS.iter().any(|item| same_key(item, &key))
        && group.iter().all(|entry| {
            matches!(entry.value.value, Value::Map(_))
                && entry.value.entries().iter().all(|inner| keys.insert(inner.key.clone()))
        });
    let (mut entries, mut items) = (Vec::new(), Vec::new());
    for Entry { value: Node { value, span }, .. } in group {
        match value {
            Value::Map(part) if are_parts => entries.extend(part),
            Value::Seq(part) => items.extend(part),
            value @ (Value::Null
            | Value::Bool(_)
            | Value::Int(_)
            | Value::Float(_)
            | Value::String(_)
            | Value::Map(_)) => items.push(Node { value, span }),
        }
    }
    let value = if are_parts { Value::Map(entries) } else { Value::Seq(items) };
    Some(Entry { key, value: Node { value, span: key_span.clone() }, key_span })
}
