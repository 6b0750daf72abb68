//! Converts the conditions of an endpoint, such as `[STATUS] == 200`, to settings of a check.
//!
//! Gatus compares text: `[BODY].id == 1` holds for the number and for the string.
//!
//! Not converted are patterns with `[` or `\`, paths with `[*]`, lengths of the whole body other
//! than `> 0`, and `[BODY] !=` over protocols other than HTTP.

mod value;

use std::{collections::BTreeSet, ops::Range, time::Duration};

use serde_json::{Map, Value, json};

use rollcall_model::duration::Period;

pub(super) use self::value::json_path;
use super::Kind;

/// In the order in which Gatus looks for them.
const OPERATORS: [&str; 6] = ["==", "!=", "<=", ">=", ">", "<"];

/// The statuses that a response can end with.
const STATUSES: Range<u16> = 200..1000;

/// Most entries of `body_json`, and of `body_excludes`.
const MAX_ENTRIES: usize = 16;

/// What the conditions of an endpoint ask for.
#[derive(Debug)]
pub(super) struct Conditions {
    kind: Kind,
    statuses: BTreeSet<u16>,
    /// Settings of the protocol.
    probe: Map<String, Value>,
    json: Vec<Value>,
    excluded: Vec<Value>,
    pub(super) latency: Option<Duration>,
    /// How long the certificate must still be valid.
    pub(super) certificate: Option<Duration>,
    /// The conditions that could not be converted.
    pub(super) notes: Vec<String>,
    /// Whether Gatus would find them met by a target that cannot be reached.
    hold_unanswered: bool,
}

impl Conditions {
    /// Fails if a check would mean the opposite.
    pub(super) fn of(kind: Kind, all: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut conditions = Self {
            kind,
            statuses: STATUSES.collect(),
            probe: Map::new(),
            json: Vec::new(),
            excluded: Vec::new(),
            latency: None,
            certificate: None,
            notes: Vec::new(),
            hold_unanswered: true,
        };
        for text in all {
            let parts = split(&text);
            if let Some(("[CONNECTED]", "==", "false") | ("[CONNECTED]", "!=", "true")) = parts {
                return Err(format!("a check cannot expect `{text}`"));
            }
            conditions.hold_unanswered &= parts.is_some_and(holds_unanswered);
            if parts
                .and_then(|(left, operator, right)| conditions.add(left, operator, right))
                .is_none()
            {
                conditions.notes.push(format!("the condition `{text}`"));
            }
        }
        if conditions.statuses.is_empty() {
            return Err("no status meets its conditions".to_owned());
        }
        Ok(conditions)
    }

    /// The settings of the protocol.
    pub(super) fn settings(&self) -> Map<String, Value> {
        let mut settings = self.probe.clone();
        // With a condition missing, a check that accepts any status might accept anything.
        let is_open = self.statuses.len() == STATUSES.len() && !self.notes.is_empty();
        if matches!(self.kind, Kind::Http | Kind::Https) && !is_open {
            settings.insert("expected_status".to_owned(), ranges(&self.statuses));
        }
        if self.kind == Kind::Dns && !settings.contains_key("answer_matches") {
            settings.insert("min_answers".to_owned(), 0.into());
        }
        if !self.json.is_empty() {
            settings.insert("body_json".to_owned(), self.json.clone().into());
        }
        if !self.excluded.is_empty() {
            settings.insert("body_excludes".to_owned(), self.excluded.clone().into());
        }
        settings
    }

    /// Where the check's result can differ from that of the conditions.
    pub(super) fn changes(&self) -> Vec<String> {
        let has = |keys: &[&str]| keys.iter().any(|key| self.probe.contains_key(*key));
        let json_has = |key: &str| self.json.iter().any(|entry| entry.get(key).is_some());
        let is_dns = self.kind == Kind::Dns;
        let all = [
            (self.hold_unanswered, "it fails without an answer, which its conditions would allow"),
            (
                !self.json.is_empty() || has(&["body_contains", "body_matches"]),
                "conditions see the first 64 KiB of the body, and longer JSON fails, unless you raise `max_body_size`",
            ),
            (
                self.excluded.iter().any(|entry| entry.get("only_start").is_none()),
                "a body of 64 KiB or more fails, unless `body_excludes` is given `only_start`, or you raise `max_body_size`",
            ),
            (
                json_has("optional"),
                "a body that is not JSON fails, as does anything but a number in `<` and `>`",
            ),
            (
                json_has("length"),
                "len() counts items, members or characters, and fails for a number",
            ),
            (has(&["answer_matches"]), "[BODY] is compared with every record, not only the last"),
            (
                is_dns && !has(&["expected_rcodes", "answer_matches"]),
                "it fails unless the response code is NOERROR",
            ),
            (
                has(&["expect", "expect_matches"]) && self.kind != Kind::Udp,
                "[BODY] is compared with all that arrives in time, not only with its first part",
            ),
        ];
        all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
    }

    /// Adds a condition; `None` if it has no equivalent.
    fn add(&mut self, left: &str, operator: &str, right: &str) -> Option<()> {
        let is_http = matches!(self.kind, Kind::Http | Kind::Https);
        let has_certificate = is_http || matches!(self.kind, Kind::Tls | Kind::Starttls);
        match (&*left.to_ascii_uppercase(), operator, right) {
            ("[CONNECTED]", "==", "true") | ("[CONNECTED]", "!=", "false") => {}
            ("[STATUS]", "==", "0") if self.kind == Kind::Ssh => {}
            ("[BODY].STATUS", "==", "SERVING") if matches!(self.kind, Kind::Grpc | Kind::Grpcs) => {
            }
            ("[STATUS]", ..) if is_http => self.status(operator, right)?,
            ("[RESPONSE_TIME]", "<" | "<=", _) => {
                let most = duration(right).filter(|most| !most.is_zero())?;
                self.latency = Some(self.latency.map_or(most, |other| other.min(most)));
            }
            ("[CERTIFICATE_EXPIRATION]", ">" | ">=", _) if has_certificate => {
                self.certificate = self.certificate.max(Some(duration(right)?));
            }
            ("[DNS_RCODE]", "==", _) if self.kind == Kind::Dns => {
                self.set("expected_rcodes", alternatives(right).into())?;
            }
            ("[BODY]", "==", _) => self.body(right)?,
            _ if is_http => self.add_for_http(left, operator, right)?,
            _ => return None,
        }
        Some(())
    }

    /// Adds a condition on a body that only an HTTP check can have.
    fn add_for_http(&mut self, left: &str, operator: &str, right: &str) -> Option<()> {
        let may_exclude = self.excluded.len() < MAX_ENTRIES;
        match (&*left.to_ascii_uppercase(), operator, right) {
            ("[BODY]", "!=", _) if may_exclude => self.excluded.push(exclusion(right)?),
            ("LEN([BODY])", ..) if may_exclude && value::is_not_empty(operator, right) => {
                // Of a list, Gatus counts the items.
                self.excluded.push(json!({ "matches": r"^(?:\[\s*\])?$", "only_start": true }));
            }
            _ if self.json.len() < MAX_ENTRIES => {
                self.json.push(value::expectation(left, operator, right)?);
            }
            _ => return None,
        }
        Some(())
    }

    /// Sets a key that is not taken.
    fn set(&mut self, key: &str, value: Value) -> Option<()> {
        (!self.probe.contains_key(key)).then(|| drop(self.probe.insert(key.to_owned(), value)))
    }

    fn status(&mut self, operator: &str, right: &str) -> Option<()> {
        if matches!(operator, "==" | "!=") {
            let wanted = regex::Regex::new(&format!("^{}$", expression(right)?)).ok()?;
            self.statuses.retain(|it| wanted.is_match(&it.to_string()) == (operator == "=="));
            return Some(());
        }
        let bound: u16 = right.parse().ok()?;
        self.statuses.retain(|status| match operator {
            "<" => *status < bound,
            "<=" => *status <= bound,
            ">" => *status > bound,
            _ => *status >= bound,
        });
        Some(())
    }

    fn body(&mut self, right: &str) -> Option<()> {
        let part = part(right);
        let (contains, matches) = match self.kind {
            Kind::Http | Kind::Https => ("body_contains", "body_matches"),
            Kind::Tcp | Kind::Tls | Kind::Udp | Kind::Websocket => ("expect", "expect_matches"),
            // Gatus has only the last field of a record, such as the host of MX.
            Kind::Dns => {
                let last = expression(right.trim_end_matches('.'))?;
                return self.set("answer_matches", format!(r"(?i)(^| ){last}\.?$").into());
            }
            Kind::Starttls | Kind::Icmp | Kind::Grpc | Kind::Grpcs | Kind::Ssh => return None,
        };
        match part {
            Some(part) if self.set(contains, part.into()).is_some() => Some(()),
            Some(_) => self.set(matches, literal(part?)?.into()),
            None => self.set(matches, whole_body(right)?.into()),
        }
    }
}

/// An entry of `body_excludes`.
fn exclusion(right: &str) -> Option<Value> {
    if let Some(part) = part(right) {
        return Some(part.into());
    }
    let mut entry = json!({ "matches": whole_body(right)? });
    if call("pat", right).is_none() {
        // The start of a long body is enough to tell it from a short text.
        entry["only_start"] = true.into();
    }
    Some(entry)
}

/// The text in `pat(*text*)`.
fn part(value: &str) -> Option<&str> {
    let inner = call("pat", value)?.strip_prefix('*')?.strip_suffix('*');
    inner.filter(|it| !it.is_empty() && !it.contains(['*', '?', '[', '\\']))
}

/// The regular expression for a body that equals a value. Gatus trims the body before it compares.
fn whole_body(value: &str) -> Option<String> {
    Some(format!(r"^\s*{}\s*$", expression(value)?))
}

/// The placeholder, the operator and the value, whichever way round they are written.
fn split(condition: &str) -> Option<(&str, &str, &str)> {
    let (left, operator, right) = OPERATORS.iter().find_map(|operator| {
        let (left, right) = condition.split_once(&format!(" {operator} "))?;
        Some((left.trim(), *operator, right.trim()))
    })?;
    match (is_placeholder(left), is_placeholder(right)) {
        (true, false) => Some((left, operator, right)),
        (false, true) => {
            let mirrored = [("<", ">"), (">", "<"), ("<=", ">="), (">=", "<=")];
            let mirrored = mirrored.iter().find(|(written, _)| *written == operator);
            Some((right, mirrored.map_or(operator, |(_, mirrored)| mirrored), left))
        }
        (true, true) | (false, false) => None,
    }
}

/// Without an answer, Gatus takes the status for 0 and the body for empty, and goes on.
fn holds_unanswered((left, operator, right): (&str, &str, &str)) -> bool {
    match (&*left.to_ascii_uppercase(), operator, right) {
        ("[STATUS]" | "[RESPONSE_TIME]", "<" | "<=" | "!=", _) => true,
        ("[BODY]", "!=", _) => !right.is_empty(),
        (_, "==", "false") | (_, "!=", "true") if call("has", left).is_some() => true,
        _ => value::expectation(left, operator, right).is_some_and(|it| it["optional"] == true),
    }
}

fn is_placeholder(text: &str) -> bool {
    let text = call("len", text).or_else(|| call("has", text)).unwrap_or(text);
    let name = text.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    name.is_some_and(|(name, _)| {
        !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphabetic() || b == b'_')
    })
}

/// The argument of a function.
fn call<'a>(function: &str, text: &'a str) -> Option<&'a str> {
    text.strip_prefix(function)?.strip_prefix('(')?.strip_suffix(')')
}

fn alternatives(value: &str) -> Vec<&str> {
    call("any", value).map_or_else(|| vec![value], |all| all.split(',').map(str::trim).collect())
}

/// Milliseconds, or a duration with units.
fn duration(text: &str) -> Option<Duration> {
    let millis = text.parse().map(Duration::from_millis);
    millis.ok().or_else(|| Some(text.parse::<Period>().ok()?.get()))
}

/// The regular expression for a text; `None` if it has a variable, whose value would not be escaped.
fn literal(text: &str) -> Option<String> {
    (!text.contains("${")).then(|| regex::escape(text))
}

/// The regular expression for a value, `any(…)` or `pat(…)`, without anchors.
fn expression(value: &str) -> Option<String> {
    if let Some(pattern) = call("pat", value) {
        let is_simple = !pattern.contains(['[', '\\']);
        let escaped = literal(pattern).filter(|_| is_simple)?;
        return Some(format!("(?s:{})", escaped.replace(r"\*", ".*").replace(r"\?", ".")));
    }
    let all: Vec<_> = alternatives(value).into_iter().map(literal).collect::<Option<_>>()?;
    Some(if all.len() == 1 { all.concat() } else { format!("(?:{})", all.join("|")) })
}

/// A set of statuses as `expected_status` takes it.
fn ranges(statuses: &BTreeSet<u16>) -> Value {
    let all: Vec<u16> = statuses.iter().copied().collect();
    let range = |run: &[u16]| match run {
        [first, .., last] => json!(format!("{first}-{last}")),
        _ => json!(run.first()),
    };
    let mut ranges: Vec<Value> = all.chunk_by(|a, b| a + 1 == *b).map(range).collect();
    if ranges.len() == 1 { ranges.remove(0) } else { ranges.into() }
}
