//! An instance of a service.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The key of the metadata that names an instance's data centre.
pub(crate) const DATACENTER: &str = "datacenter";

/// An instance that is passing or in warning.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Instance {
    /// Its id; empty if only DNS has named it, as are its tags and metadata.
    pub id: String,
    /// A host name or an IP address.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// Its tags.
    pub tags: Vec<String>,
    /// Its metadata.
    pub meta: BTreeMap<String, String>,
    /// Whether its metadata `datacenter` is the client's. If either has none: whether the first
    /// registry lists it.
    #[serde(skip)]
    pub is_local: bool,
}

impl Instance {
    /// `host:port`, as in a URL.
    pub fn address(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}
