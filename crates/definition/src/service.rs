//! Consul's definition of a service.

use std::{collections::BTreeMap, net::Ipv4Addr};

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use rollcall_model::{InstanceId, ServiceName};
use rollcall_monitor::checks::CheckSpec;
use rollcall_probe::{Endpoint, Host};

use super::{
    CheckDefinition, Invalid, Naming, Programs, UniqueIds,
    check::is_default,
    mesh,
    scalar::{parsed, text},
};

/// A service as Consul defines it, with only the fields that are set. Strings are never empty. Mesh
/// settings are only kept to be shown.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceDefinition {
    #[serde(with = "parsed", skip_serializing_if = "Option::is_none")]
    pub id: Option<InstanceId>,
    #[serde(with = "parsed", skip_serializing_if = "Option::is_none")]
    pub name: Option<ServiceName>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
    #[serde(with = "parsed", skip_serializing_if = "Option::is_none")]
    pub address: Option<Host>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tagged_addresses: BTreeMap<String, ServiceAddress>,
    #[serde(skip_serializing_if = "is_default")]
    pub port: u16,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub socket_path: Option<String>,
    #[serde(deserialize_with = "check", skip_serializing_if = "Option::is_none")]
    pub check: Option<Box<CheckDefinition>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckDefinition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weights: Option<Weights>,
    #[serde(skip_serializing_if = "is_default")]
    pub enable_tag_override: bool,
    #[serde(deserialize_with = "mesh::proxy", skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Value>,
    #[serde(deserialize_with = "mesh::connect", skip_serializing_if = "Option::is_none")]
    pub connect: Option<Value>,
    #[serde(deserialize_with = "mesh::locality", skip_serializing_if = "Option::is_none")]
    pub locality: Option<Value>,
}

/// A tagged address of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceAddress {
    /// The address as written.
    pub address: String,
    /// The port; 0 if there is none.
    #[serde(skip_serializing_if = "is_default")]
    pub port: u16,
}

/// Load-balancing weights of a service, by status. If one of them is given, the other is zero unless it
/// is given too, as in Consul.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Weights {
    /// The weight while it is passing.
    #[serde(default)]
    pub passing: i64,
    /// The weight while it is warning.
    #[serde(default)]
    pub warning: i64,
}

impl Default for Weights {
    fn default() -> Self {
        Self { passing: 1, warning: 1 }
    }
}

impl ServiceDefinition {
    /// The id of the instance, which defaults to the service's name.
    pub fn instance_id(&self) -> Option<InstanceId> {
        self.id.clone().or_else(|| self.name.as_ref()?.as_str().parse().ok())
    }

    /// The endpoint of the instance. Without an address it is on this host, as with Consul's agent.
    pub(crate) fn endpoint(&self) -> Endpoint {
        let host = self.address.clone().unwrap_or(Host::Ip(Ipv4Addr::LOCALHOST.into()));
        Endpoint { host, port: self.port }
    }

    /// Its checks, `check` before `checks`.
    pub fn all_checks(&self) -> impl Iterator<Item = &CheckDefinition> {
        self.check.as_deref().into_iter().chain(&self.checks)
    }

    /// Determines what its own checks mean, and makes their ids unique.
    ///
    /// Reads no files, but sets up TLS if a check needs it.
    pub fn assigned(&self, programs: Programs) -> Result<Vec<CheckSpec>, Invalid> {
        let missing = || Invalid::new("name", "a service needs a name", "has no `name`");
        let name = self.name.as_ref().ok_or_else(missing)?;
        let id = self.instance_id().ok_or_else(missing)?;
        let count = self.all_checks().count();
        let (mut all, mut ids) = (Vec::new(), UniqueIds::default());
        for (index, check) in self.all_checks().enumerate() {
            let naming = Naming::within(&id, name, index, count);
            all.push(ids.assign(check.assigned(&naming, programs)?));
        }
        Ok(all)
    }
}

/// Deserialises a check, treating one without fields as absent.
fn check<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Box<CheckDefinition>>, D::Error> {
    let check = Option::<Box<CheckDefinition>>::deserialize(deserializer)?;
    Ok(check.filter(|check| !check.is_empty()))
}
