//! The section `consul` of the configuration.

use std::{collections::BTreeMap, path::PathBuf};

use schemars::JsonSchema;
use serde::Deserialize;
use url::form_urlencoded;

use rollcall_definition::external::EXTERNAL_NODE;
use rollcall_model::section::{Flaw, Section, flaws};
use rollcall_outbound::http::Destination;
use rollcall_probe::{http::AuthSpec, tls};

/// A Consul whose external nodes are probed. See [Beside Consul](../consul.md#beside-consul).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Consul")]
#[non_exhaustive]
pub struct Config {
    /// The HTTP API of a Consul agent, such as `http://127.0.0.1:8500`. Required.
    pub url: String,
    /// File with the ACL token; read for every request. Default: none.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    pub token_file: Option<PathBuf>,
    /// TLS settings for an `https://` URL.
    #[serde(default)]
    pub tls: tls::Spec,
    /// The metadata that a node must have to be probed; not empty.
    #[serde(default = "external")]
    pub node_meta: BTreeMap<String, String>,
    /// Whether to write the statuses to Consul. If not, Consul is only read.
    #[serde(default = "yes")]
    pub write: bool,
}

fn external() -> BTreeMap<String, String> {
    [(EXTERNAL_NODE.to_owned(), "true".to_owned())].into()
}

const fn yes() -> bool {
    true
}

impl Config {
    /// The API, if the section is valid.
    #[doc(hidden)]
    pub fn destination(&self) -> Result<Destination, String> {
        if self.node_meta.is_empty() {
            return Err("`node_meta` is empty, which would select the nodes of agents too".into());
        }
        if self.url.contains('?') {
            return Err("`url` must have no query; a token belongs in `token_file`".into());
        }
        let auth =
            |file: &PathBuf| AuthSpec { bearer_file: Some(file.clone()), ..AuthSpec::default() };
        Destination::new(&self.url, self.token_file.as_ref().map(auth).as_ref(), &self.tls)
    }

    /// The query that selects the nodes.
    #[doc(hidden)]
    pub fn selection(&self) -> String {
        let pairs = self.pairs().map(|pair| ("node-meta", pair));
        form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
    }

    /// The key whose lock decides which of the daemons that select the same nodes writes.
    #[doc(hidden)]
    pub fn lock_key(&self) -> String {
        format!("rollcall/writer/{}", self.pairs().collect::<Vec<_>>().join(","))
    }

    fn pairs(&self) -> impl Iterator<Item = String> {
        self.node_meta.iter().map(|(key, value)| format!("{key}:{value}"))
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        flaws([self
            .destination()
            .err()
            .map(|why| Flaw::error("", format!("cannot follow Consul: {why}")))])
    }
}
