//! Roles: what may be read and written, by name or prefix.

use std::{borrow::Cow, cmp::Reverse, collections::BTreeMap, fmt};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{
    Deserialize, Deserializer,
    de::{Error, IntoDeserializer as _, MapAccess, Visitor},
};

use rollcall_model::closed_set;

use rollcall_store::folded;

use super::RoleConfig;

/// What may be done with something.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "Permission")]
pub enum Level {
    /// Nothing.
    #[default]
    Deny,
    /// Reading.
    Read,
    /// Reading and changing.
    Write,
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Deny => "deny",
            Self::Read => "read",
            Self::Write => "write",
        })
    }
}

closed_set! {
    /// A kind of thing that a role has permissions on.
    pub(crate) Resource {
        Services = "services",
        Nodes = "nodes",
        Keys = "keys",
        Sessions = "sessions",
        Events = "events",
        Probes = "probes",
        Metrics = "metrics",
        Operator = "operator",
    }
}

impl Resource {
    /// A name in the form in which it is compared. The store ignores the case of the names of services
    /// and nodes, so a rule must too.
    fn canonical(self, name: &str) -> Cow<'_, str> {
        match self {
            Self::Services | Self::Nodes | Self::Sessions | Self::Probes => folded(name),
            Self::Keys | Self::Events | Self::Metrics | Self::Operator => name.into(),
        }
    }
}

/// Permissions by name. An exact name wins over a prefix, and a longer prefix over a shorter one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Grants {
    exact: BTreeMap<String, Level>,
    /// Longest first.
    prefixes: Vec<(String, Level)>,
}

impl Grants {
    fn everything(level: Level) -> Self {
        Self { exact: BTreeMap::new(), prefixes: vec![(String::new(), level)] }
    }

    /// Builds the grants from exact names and prefixes. Of two for the same, the lower one counts.
    fn new(
        exact: impl IntoIterator<Item = (String, Level)>,
        mut prefixes: Vec<(String, Level)>,
    ) -> Self {
        let mut names = BTreeMap::new();
        for (name, level) in exact {
            names.entry(name).and_modify(|other| *other = level.min(*other)).or_insert(level);
        }
        prefixes.sort_by_cached_key(|(text, level)| (Reverse(text.len()), text.clone(), *level));
        prefixes.dedup_by(|later, first| later.0 == first.0);
        Self { exact: names, prefixes }
    }

    fn canonical(&self, resource: Resource) -> Self {
        let one = |name: &str, level: &Level| (resource.canonical(name).into_owned(), *level);
        Self::new(
            self.exact.iter().map(|(name, level)| one(name, level)),
            self.prefixes.iter().map(|(name, level)| one(name, level)).collect(),
        )
    }

    fn of(&self, name: &str) -> Level {
        self.exact.get(name).copied().unwrap_or_else(|| self.by_prefix(name))
    }

    /// The permission on the names that begin like this and have no rule of their own.
    fn by_prefix(&self, start: &str) -> Level {
        let found = self.prefixes.iter().find(|(prefix, _)| start.starts_with(prefix));
        found.map_or(Level::Deny, |(_, level)| *level)
    }

    fn rules(&self) -> impl Iterator<Item = (&String, &Level)> {
        self.prefixes.iter().map(|(prefix, level)| (prefix, level)).chain(&self.exact)
    }

    /// Whether no name has a lower permission here than in `other`.
    fn covers(&self, other: &Self) -> bool {
        let mut names = self.exact.keys().chain(other.exact.keys());
        let mut prefixes = self.prefixes.iter().chain(&other.prefixes);
        names.all(|name| self.of(name) >= other.of(name))
            && prefixes.all(|(start, _)| self.by_prefix(start) >= other.by_prefix(start))
    }
}

/// A name, or a prefix followed by `*`.
struct Pattern(String);

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        if text.is_empty() {
            return Err(D::Error::custom("a name must not be empty; \"*\" stands for all names"));
        }
        if text.strip_suffix('*').unwrap_or(&text).contains('*') {
            return Err(D::Error::custom("`*` may only stand at the end of a name"));
        }
        Ok(Self(text))
    }
}

impl<'de> Deserialize<'de> for Grants {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;

        impl<'de> Visitor<'de> for Either {
            type Value = Grants;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("`read`, `write`, `deny`, or a mapping from names to one of them")
            }

            fn visit_unit<E: Error>(self) -> Result<Grants, E> {
                Ok(Grants::default())
            }

            fn visit_str<E: Error>(self, word: &str) -> Result<Grants, E> {
                Level::deserialize(word.into_deserializer()).map(Grants::everything)
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Grants, A::Error> {
                let (mut exact, mut prefixes) = (Vec::new(), Vec::new());
                while let Some((Pattern(text), level)) = map.next_entry()? {
                    match text.strip_suffix('*') {
                        Some(prefix) => prefixes.push((prefix.to_owned(), level)),
                        None => exact.push((text, level)),
                    }
                }
                Ok(Grants::new(exact, prefixes))
            }
        }

        deserializer.deserialize_any(Either)
    }
}

impl JsonSchema for Grants {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Grants".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let level = generator.subschema_for::<Level>();
        json_schema!({ "anyOf": [level, { "type": "object", "additionalProperties": level }] })
    }
}

/// The permissions on every resource.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Role([Grants; Resource::COUNT]);

impl Role {
    pub(super) fn new(config: &RoleConfig) -> Self {
        Self(std::array::from_fn(|at| Resource::ALL[at]).map(|resource| match resource {
            Resource::Services => config.services.canonical(resource),
            Resource::Nodes => config.nodes.canonical(resource),
            Resource::Keys => config.keys.canonical(resource),
            Resource::Sessions => config.sessions.canonical(resource),
            Resource::Events => config.events.canonical(resource),
            Resource::Probes => config.probes.canonical(resource),
            Resource::Metrics => Grants::everything(config.metrics),
            Resource::Operator => Grants::everything(config.operator),
        }))
    }

    /// The role with the same permission on everything.
    pub(super) fn uniform(level: Level) -> Self {
        Self(std::array::from_fn(|_| Grants::everything(level)))
    }

    const fn grants(&self, resource: Resource) -> &Grants {
        &self.0[resource as usize]
    }

    /// The permission on one name.
    pub(super) fn level(&self, resource: Resource, name: &str) -> Level {
        self.grants(resource).of(&resource.canonical(name))
    }

    /// Whether there is a name with at least this permission.
    pub(super) fn has_any(&self, level: Level, resource: Resource) -> bool {
        self.grants(resource).rules().any(|(_, granted)| *granted >= level)
    }

    /// Whether all names with this prefix have at least this permission.
    pub(super) fn has_all(&self, level: Level, resource: Resource, prefix: &str) -> bool {
        let (grants, prefix) = (self.grants(resource), resource.canonical(prefix));
        grants.by_prefix(&prefix) >= level
            && grants
                .rules()
                .all(|(name, granted)| *granted >= level || !name.starts_with(&*prefix))
    }

    /// Whether it allows everything that `other` does.
    pub(super) fn covers(&self, other: &Self) -> bool {
        self.0.iter().zip(&other.0).all(|(own, other)| own.covers(other))
    }
}
