//! Service mesh settings, which mean nothing here but are shown to clients.
//!
//! Consul's Go client reads them into types of its own. A single value of another type would make
//! it reject every response that contains the instance, so such settings are refused. The types are
//! those of its `AgentServiceConnectProxyConfig`, `AgentServiceConnect` and `Locality`. Their keys
//! are accepted in any spelling and kept in Consul's; unknown ones are kept as they are.

use serde::{Deserialize, Deserializer, de::Error};
use serde_json::Value;

use super::same_key;

/// The fields of an object and their types.
type Fields = &'static [(&'static str, Type)];

/// The type of a value. `null` belongs to every type.
#[derive(Debug, Clone, Copy)]
enum Type {
    Text,
    Integer,
    Flag,
    /// An object with arbitrary contents.
    Map,
    List(&'static Type),
    Object(Fields),
}

use Type::{Flag, Integer, List, Map, Object, Text};

const PROXY: Type = Object(&[
    ("AccessLogs", ACCESS_LOGS),
    ("Config", Map),
    ("DestinationServiceID", Text),
    ("DestinationServiceName", Text),
    ("EnvoyExtensions", List(&ENVOY_EXTENSION)),
    ("Expose", Object(&[("Checks", Flag), ("Paths", List(&EXPOSED_PATH))])),
    ("LocalServiceAddress", Text),
    ("LocalServicePort", Integer),
    ("LocalServiceSocketPath", Text),
    ("MeshGateway", MESH_GATEWAY),
    ("Mode", Text),
    ("TransparentProxy", Object(&[("DialedDirectly", Flag), ("OutboundListenerPort", Integer)])),
    ("Upstreams", List(&UPSTREAM)),
]);

const UPSTREAM: Type = Object(&[
    ("CentrallyConfigured", Flag),
    ("Config", Map),
    ("Datacenter", Text),
    ("DestinationName", Text),
    ("DestinationNamespace", Text),
    ("DestinationPartition", Text),
    ("DestinationPeer", Text),
    ("DestinationType", Text),
    ("LocalBindAddress", Text),
    ("LocalBindPort", Integer),
    ("LocalBindSocketMode", Text),
    ("LocalBindSocketPath", Text),
    ("MeshGateway", MESH_GATEWAY),
]);

const MESH_GATEWAY: Type = Object(&[("Mode", Text)]);

const ACCESS_LOGS: Type = Object(&[
    ("DisableListenerLogs", Flag),
    ("Enabled", Flag),
    ("JSONFormat", Text),
    ("Path", Text),
    ("TextFormat", Text),
    ("Type", Text),
]);

const ENVOY_EXTENSION: Type = Object(&[
    ("Arguments", Map),
    ("ConsulVersion", Text),
    ("EnvoyVersion", Text),
    ("Name", Text),
    ("Required", Flag),
]);

const EXPOSED_PATH: Type = Object(&[
    ("ListenerPort", Integer),
    ("LocalPathPort", Integer),
    ("ParsedFromCheck", Flag),
    ("Path", Text),
    ("ProbeType", Text),
]);

/// The proxy to register with a service is a definition of its own, and read as such.
const CONNECT: Type = Object(&[("Native", Flag), (SIDECAR, Map)]);

const SIDECAR: &str = "SidecarService";

const LOCALITY: Type = Object(&[("Region", Text), ("Zone", Text)]);

/// Deserialises the settings of a proxy.
pub fn proxy<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    PROXY.deserialize(deserializer)
}

/// Deserialises how a service takes part in a mesh.
pub fn connect<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    CONNECT.deserialize(deserializer)
}

/// Deserialises a region and a zone.
pub fn locality<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    LOCALITY.deserialize(deserializer)
}

/// How a service takes part in a mesh, as it is shown: without the proxy to register with it, which
/// is an instance of its own.
pub fn shown(connect: &Value) -> Option<Value> {
    let mut shown = connect.as_object()?.clone();
    shown.remove(SIDECAR);
    (!shown.is_empty()).then_some(Value::Object(shown))
}

/// A value of the wrong type: where it is, and what belongs there.
#[derive(Debug)]
struct Misfit {
    place: String,
    wanted: &'static str,
}

impl Misfit {
    fn within(self, step: &str) -> Self {
        Self { place: format!("{step}{}", self.place), ..self }
    }
}

impl Type {
    fn deserialize<'de, D: Deserializer<'de>>(self, from: D) -> Result<Option<Value>, D::Error> {
        let value = Option::<Value>::deserialize(from)?.map(|value| self.read(value)).transpose();
        value.map_err(|Misfit { place, wanted }| match place.trim_start_matches('.') {
            "" => D::Error::custom(format_args!("it must be {wanted}")),
            place => D::Error::custom(format_args!("{place} must be {wanted}")),
        })
    }

    /// Checks a value, and spells the keys in it as Consul does.
    fn read(self, value: Value) -> Result<Value, Misfit> {
        match (self, value) {
            (_, Value::Null) => Ok(Value::Null),
            (Text, value @ Value::String(_))
            | (Flag, value @ Value::Bool(_))
            | (Map, value @ Value::Object(_)) => Ok(value),
            (Integer, Value::Number(number)) if number.is_i64() => Ok(number.into()),
            (List(of), Value::Array(items)) => {
                let read = |(n, item)| of.read(item).map_err(|e| e.within(&format!("[{n}]")));
                items.into_iter().enumerate().map(read).collect()
            }
            (Object(fields), Value::Object(members)) => {
                let read = |(key, value): (String, Value)| {
                    let known = fields.iter().find(|(name, _)| same_key(name, &key));
                    let Some((name, of)) = known else { return Ok((key, value)) };
                    let value = of.read(value).map_err(|e| e.within(&format!(".{name}")))?;
                    Ok(((*name).to_owned(), value))
                };
                members.into_iter().map(read).collect()
            }
            (Text | Integer | Flag | Map | List(_) | Object(_), _) => {
                Err(Misfit { place: String::new(), wanted: self.called() })
            }
        }
    }

    const fn called(self) -> &'static str {
        match self {
            Text => "a string",
            Integer => "an integer",
            Flag => "true or false",
            List(_) => "a list",
            Map | Object(_) => "an object",
        }
    }
}
