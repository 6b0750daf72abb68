//! The fields that each kind of object can be filtered by, as documented by Consul.
//!
//! Indexes and check definitions are not among them.

use serde_json::{Value, json};

/// The fields of an object, by name.
pub(in crate::consul) type Fields = &'static [(&'static str, Kind)];

/// The type of a field.
#[derive(Debug, Clone, Copy)]
pub(in crate::consul) enum Kind {
    Text,
    Number,
    Flag,
    Texts,
    /// A map with arbitrary keys.
    Map(&'static Kind),
    Object(Fields),
    Objects(Fields),
}

use Kind::{Flag, Map, Number, Object, Objects, Text, Texts};

impl Kind {
    /// The value of a field of this type when it is left out.
    pub(super) fn blank(self) -> Value {
        match self {
            Text => json!(""),
            Number => json!(0),
            Flag => json!(false),
            Texts | Objects(_) => json!([]),
            Map(_) | Object(_) => json!({}),
        }
    }
}

const WEIGHTS: Kind = Object(&[("Passing", Number), ("Warning", Number)]);

const ADDRESSES: Kind = Map(&Object(&[("Address", Text), ("Port", Number)]));

const CONNECT: Kind = Object(&[("Native", Flag)]);

const PROXY: Kind = Object(&[
    ("DestinationServiceID", Text),
    ("DestinationServiceName", Text),
    ("LocalServiceAddress", Text),
    ("LocalServicePort", Number),
    ("MeshGateway", Object(&[("Mode", Text)])),
    ("Mode", Text),
]);

/// Fields of `catalog/nodes`.
pub(in crate::consul) const NODE: Fields = &[
    ("ID", Text),
    ("Node", Text),
    ("Address", Text),
    ("Datacenter", Text),
    ("TaggedAddresses", Map(&Text)),
    ("Meta", Map(&Text)),
    ("PeerName", Text),
];

/// Fields of the services in `catalog/node`, `catalog/node-services` and `agent/services`.
pub(in crate::consul) const SERVICE: Fields = &[
    ("ID", Text),
    ("Kind", Text),
    ("Service", Text),
    ("Tags", Texts),
    ("Address", Text),
    ("TaggedAddresses", ADDRESSES),
    ("Meta", Map(&Text)),
    ("Port", Number),
    ("SocketPath", Text),
    ("Weights", WEIGHTS),
    ("EnableTagOverride", Flag),
    ("Datacenter", Text),
    ("PeerName", Text),
    ("Proxy", PROXY),
    ("Connect", CONNECT),
];

/// Fields of `catalog/service` and `catalog/connect`, and of `catalog/services` before aggregation.
pub(in crate::consul) const SERVICE_NODE: Fields = &[
    ("ID", Text),
    ("Node", Text),
    ("Address", Text),
    ("Datacenter", Text),
    ("TaggedAddresses", Map(&Text)),
    ("NodeMeta", Map(&Text)),
    ("ServiceKind", Text),
    ("ServiceID", Text),
    ("ServiceName", Text),
    ("ServiceTags", Texts),
    ("ServiceAddress", Text),
    ("ServiceTaggedAddresses", ADDRESSES),
    ("ServiceMeta", Map(&Text)),
    ("ServicePort", Number),
    ("ServiceSocketPath", Text),
    ("ServiceWeights", WEIGHTS),
    ("ServiceEnableTagOverride", Flag),
    ("PeerName", Text),
    ("ServiceProxy", PROXY),
    ("ServiceConnect", CONNECT),
];

/// Fields of `health/checks`, `health/node`, `health/state` and `agent/checks`.
pub(in crate::consul) const CHECK: Fields = &[
    ("Node", Text),
    ("CheckID", Text),
    ("Name", Text),
    ("Status", Text),
    ("Notes", Text),
    ("Output", Text),
    ("ServiceID", Text),
    ("ServiceName", Text),
    ("ServiceTags", Texts),
    ("Type", Text),
    ("Interval", Text),
    ("Timeout", Text),
    ("ExposedPort", Number),
    ("PeerName", Text),
];

/// Fields of `health/service` and `health/connect`.
pub(in crate::consul) const SERVICE_ENTRY: Fields =
    &[("Node", Object(NODE)), ("Service", Object(SERVICE)), ("Checks", Objects(CHECK))];

/// Fields of `agent/members`.
pub(in crate::consul) const MEMBER: Fields = &[
    ("Name", Text),
    ("Addr", Text),
    ("Port", Number),
    ("Tags", Map(&Text)),
    ("Status", Number),
    ("ProtocolMin", Number),
    ("ProtocolMax", Number),
    ("ProtocolCur", Number),
    ("DelegateMin", Number),
    ("DelegateMax", Number),
    ("DelegateCur", Number),
];
