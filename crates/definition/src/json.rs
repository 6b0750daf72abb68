//! Decodes request bodies as Consul does.
//!
//! Struct keys match in any case, with or without underscores; unknown keys are ignored; and `null`
//! is treated as absent, also within lists. Maps with arbitrary keys are taken as they are. A key
//! that is given twice counts once, and an alias only counts if the field's own name is absent:
//! Go's client sends both for an embedded check, and Consul's catalog shows both for a check.

use std::{cell::RefCell, fmt};

use serde::{
    Deserializer,
    de::{
        self, DeserializeOwned, DeserializeSeed, Error as _, IntoDeserializer, MapAccess,
        SeqAccess, Unexpected, Visitor, value::StrDeserializer,
    },
    forward_to_deserialize_any,
};

use rollcall_model::limits;

use super::{
    node::{Members, Node},
    unknown::UnknownKey,
};

/// Aliases, each with the name that takes precedence over it.
const ALIASES: &[(&str, &str)] = &[
    ("check_id", "id"),
    ("script_args", "args"),
    ("IntervalDuration", "Interval"),
    ("TimeoutDuration", "Timeout"),
    ("DeregisterCriticalServiceAfterDuration", "DeregisterCriticalServiceAfter"),
];

/// `serde_json::Value` would parse the value of this key as JSON of its own, with a new allowance of
/// depth each time.
const RESERVED: &str = "$serde_json::private::RawValue";

/// Most unknown keys that are noted of a body.
const MAX_UNKNOWN_KEYS: usize = 16;

/// A body that cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodeError {
    /// The keys that lead to the error, outermost first. They are added from the inside out.
    path: Vec<String>,
    message: String,
}

impl DecodeError {
    /// The invalid field, such as `checks[0].interval`; empty if it is the whole body.
    pub fn field(&self) -> String {
        let mut shown = String::new();
        for step in &self.path {
            if !shown.is_empty() && !step.starts_with('[') {
                shown.push('.');
            }
            shown.push_str(step);
        }
        shown
    }

    fn within(mut self, step: impl Into<String>) -> Self {
        self.path.insert(0, step.into());
        self
    }
}

/// In Consul's words, with the field.
impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Request decode failed: ")?;
        if !self.path.is_empty() {
            write!(f, "{}: ", self.field())?;
        }
        f.write_str(&self.message)
    }
}

impl std::error::Error for DecodeError {}

impl de::Error for DecodeError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self { path: Vec::new(), message: message.to_string() }
    }
}

/// Decodes a request body. Bodies that are nested deeper than 128 levels are rejected.
pub fn decode_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, DecodeError> {
    Decoded::from_json(body).map(|decoded| decoded.value)
}

/// A decoded body, and the first of its keys that were ignored for being unknown.
#[derive(Debug)]
pub struct Decoded<T> {
    pub value: T,
    pub unknown_keys: Vec<UnknownKey>,
}

impl<T: DeserializeOwned> Decoded<T> {
    /// See [`decode_json`].
    pub fn from_json(body: &[u8]) -> Result<Self, DecodeError> {
        let node: Result<Node<'_>, _> = match std::str::from_utf8(body) {
            // Checked as a whole, its strings need not be checked one by one.
            Ok(text) => serde_json::from_str(text),
            // Says where.
            Err(_) => serde_json::from_slice(body),
        };
        let (node, unknown_keys) = (node.map_err(DecodeError::custom)?, UnknownKeys::default());
        let value = T::deserialize(De { node: &node, unknown_keys: &unknown_keys })?;
        Ok(Self { value, unknown_keys: unknown_keys.into_inner() })
    }
}

/// Where the deserialisers of all levels note unknown keys.
type UnknownKeys = RefCell<Vec<UnknownKey>>;

/// Whether Consul treats two keys as the same, such as `DisableRedirects`, `disableredirects` and
/// `disable_redirects`.
pub fn same_key(a: &str, b: &str) -> bool {
    if !(a.contains('_') || b.contains('_')) {
        return a.eq_ignore_ascii_case(b);
    }
    let letters = |text| str::bytes(text).filter(|&b| b != b'_').map(|b| b.to_ascii_lowercase());
    letters(a).eq(letters(b))
}

/// The first letter of a key as a bit set. Keys whose sets do not overlap are different.
fn initial(key: &str) -> u32 {
    match key.bytes().next() {
        Some(letter) if letter.is_ascii_alphabetic() => 1 << (letter.to_ascii_lowercase() - b'a'),
        Some(_) | None => u32::MAX,
    }
}

/// serde's view of a value.
#[derive(Clone, Copy)]
struct De<'v> {
    node: &'v Node<'v>,
    unknown_keys: &'v UnknownKeys,
}

impl<'de> Deserializer<'de> for De<'_> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.node {
            Node::Null => visitor.visit_unit(),
            Node::Bool(value) => visitor.visit_bool(*value),
            Node::Natural(value) => visitor.visit_u64(*value),
            Node::Negative(value) => visitor.visit_i64(*value),
            Node::Fraction(value) => visitor.visit_f64(*value),
            Node::Text(text) => visitor.visit_str(text),
            Node::List(items) => {
                limits::count("items", items.len(), limits::MAX_JSON_ITEMS)
                    .map_err(DecodeError::custom)?;
                visitor.visit_seq(Items {
                    all: items.iter(),
                    next: 0,
                    unknown_keys: self.unknown_keys,
                })
            }
            Node::Object(members) if members.iter().any(|(key, _)| key == RESERVED) => {
                Err(DecodeError::custom(format_args!("the key {RESERVED:?} is reserved")))
            }
            Node::Object(members) => visitor.visit_map(Entries::of_map(members, self.unknown_keys)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        if self.node.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        match self.node {
            Node::Object(members) => {
                visitor.visit_map(Entries::of_struct(members, fields, self.unknown_keys))
            }
            // serde would accept a list as the fields of a struct in order.
            Node::List(_) => Err(DecodeError::invalid_type(Unexpected::Seq, &visitor)),
            Node::Null
            | Node::Bool(_)
            | Node::Natural(_)
            | Node::Negative(_)
            | Node::Fraction(_)
            | Node::Text(_) => self.deserialize_any(visitor),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        if let Node::Text(text) = self.node {
            return visitor.visit_enum((&**text).into_deserializer());
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_unit()
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string
        bytes byte_buf unit unit_struct seq tuple tuple_struct map identifier
    }
}

struct Items<'v> {
    all: std::slice::Iter<'v, Node<'v>>,
    next: usize,
    unknown_keys: &'v UnknownKeys,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = DecodeError;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, DecodeError> {
        for item in self.all.by_ref() {
            let index = self.next;
            self.next += 1;
            if !item.is_null() {
                let read =
                    seed.deserialize(De { node: item, unknown_keys: self.unknown_keys }).map(Some);
                return read.map_err(|error| error.within(format!("[{index}]")));
            }
        }
        Ok(None)
    }
}

/// The entries of an object that are to be deserialised.
struct Entries<'v> {
    left: std::vec::IntoIter<(&'v str, &'v Node<'v>)>,
    value: Option<(&'v str, &'v Node<'v>)>,
    unknown_keys: &'v UnknownKeys,
}

/// The members that are not `null`.
fn present<'v>(members: &'v Members<'v>) -> impl Iterator<Item = (&'v str, &'v Node<'v>)> {
    let present = members.iter().filter(|(_, value)| !value.is_null());
    present.map(|(key, value)| (&**key, value))
}

impl<'v> Entries<'v> {
    fn of_map(members: &'v Members<'v>, unknown_keys: &'v UnknownKeys) -> Self {
        let all: Vec<_> = present(members).collect();
        Self { left: all.into_iter(), value: None, unknown_keys }
    }

    fn of_struct(
        members: &'v Members<'v>,
        fields: &'static [&'static str],
        unknown_keys: &'v UnknownKeys,
    ) -> Self {
        // Most fields of most structs are absent, and most keys differ in their first letter.
        let members: Vec<_> =
            present(members).map(|(key, value)| (initial(key), key, value)).collect();
        let initials = members.iter().fold(0, |set, (initial, ..)| set | initial);
        let find = |field: &str| {
            let wanted = initial(field);
            if initials & wanted == 0 {
                return None;
            }
            let mut alike = members.iter().filter(|(initial, ..)| initial & wanted != 0);
            alike.find_map(|(_, key, value)| same_key(key, field).then_some(*value))
        };
        let doubled = |field: &str| {
            let first = ALIASES.iter().find(|(alias, _)| *alias == field);
            first.is_some_and(|(_, first)| fields.contains(first) && find(first).is_some())
        };
        let all: Vec<_> = fields
            .iter()
            .filter_map(|field| Some((*field, find(field)?)))
            .filter(|(field, _)| !doubled(field))
            .collect();
        if all.len() < members.len() {
            let mut noted = unknown_keys.borrow_mut();
            let room = MAX_UNKNOWN_KEYS - noted.len();
            let unknown = members.iter().filter_map(|(_, key, _)| UnknownKey::among(key, fields));
            noted.extend(unknown.take(room));
        }
        Self { left: all.into_iter(), value: None, unknown_keys }
    }
}

impl<'de> MapAccess<'de> for Entries<'_> {
    type Error = DecodeError;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, DecodeError> {
        self.value = self.left.next();
        let Some((key, _)) = self.value else { return Ok(None) };
        let spelt: StrDeserializer<'_, DecodeError> = key.into_deserializer();
        seed.deserialize(spelt).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<S::Value, DecodeError> {
        let (key, value) = self.value.take().ok_or_else(|| DecodeError::custom("no value"))?;
        seed.deserialize(De { node: value, unknown_keys: self.unknown_keys })
            .map_err(|error| error.within(key))
    }
}
