//! Scalar types with their own syntax or range.

use std::{borrow::Cow, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, de::Error};

use rollcall_model::{CheckId, IdError, InstanceId, MAX_ID_LEN, ServiceName, share};
use rollcall_probe::{Host, HostError};

use super::tree::{Node, Value};

/// An id or a name, validated while deserializing.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Id<T>(T);

impl<T> Id<T> {
    /// The id.
    pub const fn get(&self) -> &T {
        &self.0
    }
}

impl<'de, T: FromStr<Err = IdError>> Deserialize<'de> for Id<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse()
            .map(Self)
            .map_err(|error| D::Error::custom(format_args!("invalid id: {error}")))
    }
}

impl<T> JsonSchema for Id<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Id".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "minLength": 1, "maxLength": MAX_ID_LEN })
    }
}

/// The id of a check.
pub type CheckIdText = Id<CheckId>;
/// The id of an instance.
pub type InstanceIdText = Id<InstanceId>;
/// The name of a service.
pub type ServiceNameText = Id<ServiceName>;

/// An IP address or a DNS name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address(Host);

impl Address {
    /// The host.
    pub const fn get(&self) -> &Host {
        &self.0
    }
}

impl FromStr for Address {
    type Err = HostError;

    fn from_str(text: &str) -> Result<Self, HostError> {
        text.parse().map(Self)
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(|error| D::Error::custom(address_error(&text, &error)))
    }
}

/// Says what is wrong with an address, which is often more than a host.
pub(super) fn address_error(text: &str, error: &HostError) -> String {
    let has_port = text.rsplit_once(':').is_some_and(|(host, port)| {
        let is_bare_ipv6 = host.contains(':') && !host.starts_with('[');
        !is_bare_ipv6 && host.parse::<Host>().is_ok() && port.parse::<u16>().is_ok()
    });
    if has_port {
        format!("`{text}` is a host with a port; put the port in `port`")
    } else if text.contains("://") {
        "an address is a host, not a URL; put the URL in a check, as in `http: URL`".to_owned()
    } else {
        error.to_string()
    }
}

/// Replaces `localhost` in `localhost:8500` by its address, for settings that take no names.
pub(crate) fn numeric_localhost(text: &str) -> Cow<'_, str> {
    match text.split_once(':') {
        Some((host, port)) if host.eq_ignore_ascii_case("localhost") => {
            format!("127.0.0.1:{port}").into()
        }
        Some(_) | None => text.into(),
    }
}

/// Applies [`numeric_localhost`] to a node that is a string.
pub(super) fn resolve_localhost(node: &mut Node) {
    if let Value::String(text) = &mut node.value {
        let resolved = numeric_localhost(text).into_owned();
        *text = resolved.into();
    }
}

impl JsonSchema for Address {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Address".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "minLength": 1 })
    }
}

macro_rules! share {
    ($(#[$doc:meta])* $name:ident, $range:expr, $rule:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq)]
        pub struct $name(f64);

        impl $name {
            /// The share as a fraction of 1.
            pub const fn get(self) -> f64 {
                self.0
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let value = deserializer.deserialize_any(share::Spelling)?;
                let fits: fn(f64) -> bool = $range;
                if fits(value) { Ok(Self(value)) } else { Err(D::Error::custom($rule)) }
            }
        }

        impl JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": ["number", "string"], "pattern": r"^[0-9.]+ *%$" })
            }
        }
    };
}

share! {
    /// The maximum jitter, as a share of the interval.
    Jitter, |share| (0.0..=0.5).contains(&share), "the jitter must be between 0% and 50%"
}

share! {
    /// The share of time in which a check should succeed.
    Objective, |share| share > 0.0 && share < 1.0,
    "the objective must be above 0 and below 1 (99% is 0.99)"
}
