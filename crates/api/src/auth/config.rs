//! The section `auth` of the configuration file.

use std::{collections::BTreeMap, path::PathBuf};

use schemars::JsonSchema;
use serde::Deserialize;

use super::{Digest, Grants, Level};

/// Who may do what. Whatever no role allows is refused.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "AccessControl")]
pub struct Config {
    /// Roles by name, in addition to the built-in `admin` (may do everything), `reader` (may read
    /// everything) and `none`. Default: none.
    pub roles: BTreeMap<String, RoleConfig>,
    /// The tokens that are accepted.
    pub tokens: Vec<Token>,
    /// The client certificates that have a role. It applies to requests without a token.
    pub certificates: Vec<ClientCertificate>,
    /// The role of requests with neither a token nor one of these certificates.
    pub anonymous_role: String,
    /// The role of DNS, which answers only with services and nodes that this role may read.
    pub dns_role: String,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            roles: BTreeMap::new(),
            tokens: Vec::new(),
            certificates: Vec::new(),
            anonymous_role: "none".to_owned(),
            dns_role: "none".to_owned(),
        }
    }
}

/// A set of permissions. A mapping gives them by name, or by a prefix followed by `*`: an exact name
/// wins, then the longest prefix. A single word applies to all names. `write` includes `read`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Role")]
pub struct RoleConfig {
    /// Instances and their checks, by the name of the service. Default: `deny`.
    pub services: Grants,
    /// Nodes and their own checks, by name. The catalog shows an instance only to those who may
    /// read its node, too. Default: `deny`.
    pub nodes: Grants,
    /// Keys and their locks. Default: `deny`.
    pub keys: Grants,
    /// Sessions, by the name of their node. Default: `deny`.
    pub sessions: Grants,
    /// User events, by name. Default: `deny`.
    pub events: Grants,
    /// Probing on demand, which takes `write`, by the name of the service. Default: `deny`.
    pub probes: Grants,
    /// The metrics, which name all services and targets. Default: `deny`.
    pub metrics: Level,
    /// The daemon itself: `read` for its log and its own health, `write` to reload or stop it.
    /// Default: `deny`.
    pub operator: Level,
}

/// A token, given by exactly one of `token_file` and `sha256`. `rollcall token create` makes one.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Token {
    /// Who holds it, for the log. Tokens with the same name are one identity, and need the same role.
    pub name: String,
    /// File with the token: at least 16 printable ASCII characters. Read at startup and on reload.
    /// Default: none.
    #[schemars(with = "Option<String>")]
    pub token_file: Option<PathBuf>,
    /// The SHA-256 hash of the token, as 64 hexadecimal digits. Default: none.
    #[schemars(with = "Option<String>")]
    pub sha256: Option<Digest>,
    /// The name of its role.
    pub role: String,
}

/// A client that is known by its certificate, which a CA of `tls.client_ca_file` must have signed.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientCertificate {
    /// One of the certificate's subject alternative names, or its common name, exactly.
    pub name: String,
    /// The name of its role.
    pub role: String,
}
