//! The functions `match` and `search` of a `JSONPath` (RFC 9535, 2.4.6 and 2.4.7), for the regular
//! expressions of RFC 9485, with limits on their cost.
//!
//! An expression written in a path is compiled once by each thread. An expression that comes from
//! the body is controlled by the target: it must be small, and few of them are compiled in one
//! evaluation.

use std::{cell::RefCell, collections::HashMap, rc::Rc};

use regex::{Regex, RegexBuilder};
use serde_json::Value;
use serde_json_path::functions::{LogicalType, ValueType};

/// Memory limits for a compiled expression, in KiB. They are tried in turn, which shows how large
/// an expression is. The time to search a text grows with the size of both.
const SIZES: [usize; 5] = [4, 16, 64, 256, 1024];

/// Maximum work for one body: KiB of expressions times bytes of the texts searched. This is a tenth
/// of a second if the worst expression meets the worst text, and usually some hundred times less.
const MAX_WORK: usize = 1 << 20;

/// Fixed cost of a search, in bytes of text.
const LOOK: usize = 16;

/// Maximum length of an expression from the body. It is parsed before its size is known.
const MAX_FOREIGN_LEN: usize = 64;

/// Maximum size of a compiled expression from the body, in KiB.
const MAX_FOREIGN_SIZE: usize = 64;

/// Maximum number of expressions from the body to compile.
const MAX_FOREIGN: usize = 4;

/// Maximum number of compiled expressions from paths that a thread keeps.
const MAX_KEPT: usize = 256;

/// Where in a text an expression must match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Anchoring {
    Whole,
    Anywhere,
}

/// A compiled expression, and its size in KiB.
struct Sized {
    regex: Regex,
    size: usize,
}

/// What a thread has compiled, and how much of the limits the current body has used.
#[derive(Default)]
struct Compiled {
    /// `None` for a text that is not an expression.
    kept: HashMap<(Anchoring, String), Option<Rc<Sized>>>,
    foreign: usize,
    work: usize,
}

thread_local! {
    static COMPILED: RefCell<Compiled> = RefCell::default();
}

/// Resets the limits for another body.
pub(super) fn begin() {
    COMPILED.with_borrow_mut(|compiled| (compiled.foreign, compiled.work) = (0, 0));
}

/// Whether all expressions evaluated for this body were within the limits. If not, some were not
/// searched for.
pub(super) fn is_within_bounds() -> bool {
    COMPILED.with_borrow(|compiled| compiled.foreign <= MAX_FOREIGN && compiled.work <= MAX_WORK)
}

#[serde_json_path::function(name = "match")]
fn whole(text: ValueType, expression: ValueType) -> LogicalType {
    finds(&text, &expression, Anchoring::Whole).into()
}

#[serde_json_path::function(name = "search")]
fn anywhere(text: ValueType, expression: ValueType) -> LogicalType {
    finds(&text, &expression, Anchoring::Anywhere).into()
}

fn finds(text: &ValueType<'_>, expression: &ValueType<'_>, anchoring: Anchoring) -> bool {
    let (Some(Value::String(text)), Some(Value::String(written))) =
        (text.as_value(), expression.as_value())
    else {
        return false;
    };
    let is_foreign = matches!(expression, ValueType::Node(_));
    COMPILED.with_borrow_mut(|compiled| {
        if compiled.work > MAX_WORK {
            return false;
        }
        let found = if is_foreign {
            compiled.foreign(written, anchoring)
        } else {
            compiled.literal(written, anchoring)
        };
        found.is_some_and(|found| {
            compiled.work = compiled.work.saturating_add(found.size * (LOOK + text.len()));
            compiled.work <= MAX_WORK && found.regex.is_match(text)
        })
    })
}

impl Compiled {
    fn foreign(&mut self, written: &str, anchoring: Anchoring) -> Option<Rc<Sized>> {
        self.foreign += 1;
        if written.len() > MAX_FOREIGN_LEN {
            self.foreign = MAX_FOREIGN + 1;
        }
        if self.foreign > MAX_FOREIGN {
            return None;
        }
        compile(written, anchoring, MAX_FOREIGN_SIZE).map(Rc::new)
    }

    fn literal(&mut self, written: &str, anchoring: Anchoring) -> Option<Rc<Sized>> {
        if self.kept.len() >= MAX_KEPT {
            self.kept.clear();
        }
        let key = (anchoring, written.to_owned());
        let kept = self.kept.entry(key);
        kept.or_insert_with(|| compile(written, anchoring, SIZES[SIZES.len() - 1]).map(Rc::new))
            .clone()
    }
}

/// Compiles an expression. What is not a regular expression matches nothing (RFC 9535, 2.4.6).
fn compile(written: &str, anchoring: Anchoring, most: usize) -> Option<Sized> {
    let within = |expression: &str, size: usize| {
        // A dot matches any character except the two that end a line (RFC 9485, 5.3).
        let mut builder = RegexBuilder::new(expression);
        builder.crlf(true).size_limit(size << 10).dfa_size_limit(1 << 20).build()
    };
    for size in SIZES.into_iter().filter(|size| *size <= most) {
        match (within(written, size), anchoring) {
            (Ok(regex), Anchoring::Anywhere) => return Some(Sized { regex, size }),
            // It is valid by itself, so what is put around it cannot be taken for a part of it.
            (Ok(_), Anchoring::Whole) => {
                let regex = within(&format!(r"\A(?:{written})\z"), size * 2).ok()?;
                return Some(Sized { regex, size });
            }
            (Err(regex::Error::CompiledTooBig(_)), _) => {}
            (Err(_), _) => return None,
        }
    }
    None
}
