//! The settings of a cluster.

use std::{net::IpAddr, time::Duration};

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::{
    duration::Period,
    section::{Flaw, Section},
};
use rollcall_outbound::etcd;

/// Several daemons that form one registry in etcd.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Cluster")]
// Tests in other crates write it as a literal.
#[cfg_attr(not(feature = "testing"), non_exhaustive)]
pub struct Config {
    /// How to reach etcd.
    #[doc(hidden)]
    pub etcd: etcd::Config,
    /// The prefix of all keys in etcd. Daemons with the same prefix form one cluster.
    #[doc(hidden)]
    pub prefix: String,
    /// The failure domain of this daemon, such as an availability zone. Votes on a shared check come
    /// from different zones where there are any.
    #[doc(hidden)]
    pub zone: String,
    /// The address of this node in the catalog. Default: that of `listen.http`.
    #[doc(hidden)]
    pub advertise: Option<IpAddr>,
    /// How long after its last contact with etcd a daemon counts as failed: whole seconds from 2s to
    /// 5m.
    #[doc(hidden)]
    pub lease: Period,
    /// How long the node of a failed daemon stays in the catalog; at least 1m.
    #[doc(hidden)]
    pub forget_after: Period,
    /// How many daemons must see a shared check fail before it is published as critical.
    #[doc(hidden)]
    pub quorum: Quorum,
    /// The services in `services` that the cluster probes together, each instance from one daemon, by
    /// name or by a pattern such as `api-*`. Every daemon needs the same definitions of them.
    #[doc(hidden)]
    pub shared_services: Vec<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            etcd: etcd::Config::default(),
            prefix: "/rollcall/v1/".to_owned(),
            zone: String::new(),
            advertise: None,
            lease: Period::from_secs(5),
            forget_after: Period::from_secs(72 * 3600),
            quorum: Quorum::default(),
            shared_services: Vec::new(),
        }
    }
}

/// How many daemons probe a failing shared check, and how many of them must agree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Quorum {
    /// How many must see it fail; at least 1 and at most `of`.
    pub(crate) agree: u8,
    /// How many probe it, its owner included; at most 9.
    pub(crate) of: u8,
}

impl Default for Quorum {
    fn default() -> Self {
        Self { agree: 2, of: 3 }
    }
}

impl Config {
    /// The prefix of all keys. It ends in a slash, so that `/a` does not include `/ab`.
    #[doc(hidden)]
    pub fn prefix(&self) -> String {
        format!("{}/", self.prefix.strip_suffix('/').unwrap_or(&self.prefix))
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        let (lease, Quorum { agree, of }) = (self.lease.get(), self.quorum);
        let rules = [
            ("prefix", self.prefix() != "/", "must be a path such as `/rollcall/v1/`"),
            ("zone", self.zone.len() <= 128, "must have at most 128 bytes"),
            (
                "advertise",
                self.advertise.is_none_or(|address| !address.is_unspecified()),
                "must be an address at which others reach this node",
            ),
            (
                "lease",
                (2..=300).contains(&lease.as_secs()) && lease.subsec_nanos() == 0,
                "must be whole seconds between 2s and 5m",
            ),
            (
                "forget_after",
                self.forget_after.get() >= Duration::from_secs(60),
                "must be at least 1m",
            ),
            ("quorum", (1..=of).contains(&agree) && of <= 9, "needs 1 <= `agree` <= `of` <= 9"),
        ];
        let broken = rules.into_iter().filter(|(_, holds, _)| !holds);
        let etcd = self
            .etcd
            .check()
            .err()
            .map(|error| Flaw::error("etcd", format!("cannot use etcd: {error}")));
        etcd.into_iter()
            .chain(broken.map(|(key, _, rule)| Flaw::error(key, format!("`{key}` {rule}"))))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn config(mut given: Value) -> Config {
        given["etcd"] = json!({ "endpoints": ["127.0.0.1:2379"] });
        serde_json::from_value(given).unwrap()
    }

    #[test]
    fn a_prefix_ends_in_one_slash() {
        assert_eq!(config(json!({ "prefix": "/a" })).prefix(), "/a/");
        assert_eq!(config(json!({})).prefix(), "/rollcall/v1/");
    }

    #[test]
    fn each_bad_setting_is_named() {
        assert_eq!(config(json!({})).problems(), []);
        assert_eq!(Config::default().problems()[0].key, "etcd");
        for (key, value) in [
            ("prefix", json!("")),
            ("prefix", json!("/")),
            ("advertise", json!("0.0.0.0")),
            ("lease", json!("1s")),
            ("lease", json!("2500ms")),
            ("lease", json!("301s")),
            ("forget_after", json!("59s")),
            ("quorum", json!({ "agree": 0 })),
            ("quorum", json!({ "agree": 4 })),
            ("quorum", json!({ "of": 10 })),
        ] {
            let problems = config(json!({ key: value })).problems();
            assert_eq!(problems.iter().map(|flaw| &flaw.key).collect::<Vec<_>>(), [key], "{value}");
        }
    }
}
