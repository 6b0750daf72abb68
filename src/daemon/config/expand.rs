//! What a shell would expand: `${NAME}`, which is replaced on request, and `~`, which never is.
//!
//! Variables are replaced in the values of the parsed tree, so their contents cannot change its
//! structure, and comments do not count.

use std::{
    env,
    sync::{Arc, LazyLock},
};

use regex::{Captures, Regex};

use super::{
    diagnostic::{Location, Problem, Source},
    tree::{MAX_COPIED_TEXT, Node, Value},
};

/// The escape `$${`, `${NAME}` or `${NAME:-default}`, or any other `${`.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$\$\{|\$\{(?:([A-Za-z_][A-Za-z0-9_]*)(?::-([^{}]*))?\})?").expect("it is valid")
});

/// Replaces variables if `is_enabled`, and otherwise warns about them. Fails if one has no value.
pub(super) fn variables(
    root: &mut Node,
    source: &Arc<Source>,
    is_enabled: bool,
    problems: &mut Vec<Problem>,
) -> Option<()> {
    if !source.text().contains("${") {
        return Some(());
    }
    let before = problems.len();
    Expansion { source, is_enabled, size: 0, problems }.visit(root);
    (!is_enabled || problems.len() == before).then_some(())
}

struct Expansion<'a> {
    source: &'a Arc<Source>,
    is_enabled: bool,
    /// The bytes inserted so far.
    size: usize,
    problems: &'a mut Vec<Problem>,
}

impl Expansion<'_> {
    fn visit(&mut self, node: &mut Node) {
        match &mut node.value {
            Value::Seq(items) => items.iter_mut().for_each(|item| self.visit(item)),
            Value::Map(entries) => {
                for entry in entries {
                    // A program may be a shell, which expands its arguments by itself.
                    if self.is_enabled || !entry.key.to_lowercase().ends_with("args") {
                        self.visit(&mut entry.value);
                    }
                }
            }
            Value::String(text) if text.contains("${") => {
                let place = Location::new(self.source, node.span.clone());
                if self.is_enabled {
                    let expand = |found: &Captures<'_>| self.value(found, &place);
                    let expanded = REFERENCE.replace_all(text, expand).into_owned();
                    *text = expanded.into();
                } else {
                    self.warn(text, place);
                }
            }
            Value::Null | Value::Bool(_) | Value::Int(_) | Value::Float(_) | Value::String(_) => {}
        }
    }

    fn warn(&mut self, text: &str, place: Location) {
        if let Some(name) = REFERENCE.captures_iter(text).find_map(|found| found.get(1)) {
            self.problems.push(
                Problem::warning(format!("`${{{}}}` is not expanded", name.as_str()))
                    .at(place, "used as it is written")
                    .help("to take it from the environment, pass `--expand-env`"),
            );
        }
    }

    /// What a reference stands for; nothing if that is an error.
    fn value(&mut self, found: &Captures<'_>, place: &Location) -> String {
        if self.size > MAX_COPIED_TEXT {
            return String::new();
        }
        let problem = match look_up(found) {
            Ok(value) => {
                self.size += value.len();
                if self.size <= MAX_COPIED_TEXT {
                    return value;
                }
                let most = MAX_COPIED_TEXT >> 20;
                Problem::error(format!("the variables in this file expand to more than {most} MiB"))
            }
            Err(problem) => *problem,
        };
        self.problems.push(problem.at(place.clone(), "cannot be expanded"));
        String::new()
    }
}

fn look_up(found: &Captures<'_>) -> Result<String, Box<Problem>> {
    if &found[0] == "$${" {
        return Ok("${".to_owned());
    }
    let Some(name) = found.get(1).map(|name| name.as_str()) else {
        let problem = Problem::error("a variable is written as `${NAME}` or `${NAME:-default}`");
        return Err(problem.help("for a literal `${`, write `$${`").into());
    };
    let problem = match (env::var(name), found.get(2)) {
        (Ok(value), default) if !value.is_empty() || default.is_none() => return Ok(value),
        (Err(env::VarError::NotUnicode(_)), _) => {
            Problem::error(format!("the environment variable `{name}` is not valid UTF-8"))
        }
        (_, Some(default)) => return Ok(default.as_str().to_owned()),
        (_, None) => Problem::error(format!("the environment variable `{name}` is not set"))
            .help(format!("set it, or give a default: `${{{name}:-default}}`"))
            .help("for a literal `${`, write `$${`"),
    };
    Err(problem.into())
}

/// Removes the values of variables, which are often secrets, from a problem with such a value.
pub(super) fn conceal(problem: &mut Problem) {
    let Some(place) = problem.place.clone().filter(|place| place.text().contains("${")) else {
        return;
    };
    if problem.label.starts_with("found the string") {
        "found another value after expansion".clone_into(&mut problem.label);
    }
    for found in REFERENCE.captures_iter(place.text()) {
        let value = found.get(1).and_then(|name| env::var(name.as_str()).ok());
        // A few letters are no secret, and occur in the words of the message.
        let Some(value) = value.filter(|value| value.len() >= 4) else { continue };
        let texts = [&mut problem.message, &mut problem.label].into_iter();
        for text in texts.chain(&mut problem.help) {
            *text = text.replace(&value, &found[0]);
        }
    }
}

/// Warns about paths that start with `~`.
pub(super) fn warn_of_tildes(node: &Node, source: &Arc<Source>, problems: &mut Vec<Problem>) {
    if !source.text().contains('~') {
        return;
    }
    let mut left = vec![node];
    while let Some(node) = left.pop() {
        left.extend(node.items());
        for entry in node.entries().iter().filter(|entry| entry.key != "meta") {
            left.push(&entry.value);
            let ends = ["_dir", "_file", "_files", "_socket", "args"];
            if !ends.iter().any(|end| entry.key.ends_with(end)) {
                continue;
            }
            for path in entry.value.items().iter().chain([&entry.value]) {
                if path.as_str().is_some_and(|text| text.starts_with('~')) {
                    problems.push(
                        Problem::warning("`~` does not stand for the home directory")
                            .at(Location::new(source, path.span.clone()), "used as it is written")
                            .help("write the full path, or `${HOME}` with `--expand-env`"),
                    );
                }
            }
        }
    }
}
