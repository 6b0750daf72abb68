//! The targets that have registered themselves under a prefix in etcd.
//!
//! A key is `PREFIX/SERVICE/ANYTHING`. Its value is `host:port`, or JSON as etcd's gRPC naming
//! writes it.

use std::{collections::BTreeMap, time::Duration};

use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;
use tracing::warn;

use rollcall_model::{limits, verbatim};
use rollcall_outbound::{
    etcd::{Client, Config, Follow, Update, pb},
    proxy::Proxies,
};

use super::{Contents, Template, format::Group};

/// How long changes are collected, at least and for each known key: every publication goes through
/// all targets.
const COLLECT: (Duration, Duration) = (Duration::from_millis(100), Duration::from_micros(100));

/// The label that has the service of a key.
pub const SERVICE_LABEL: &str = "__meta_etcd_service";

/// `Op` of an endpoint that is added; the other one withdraws it.
const ADD: u8 = 0;

/// Where targets register.
#[derive(Debug, Clone, PartialEq)]
pub struct Prefix {
    pub etcd: Config,
    /// Ends in a slash.
    pub prefix: String,
}

/// What is under the prefix, as far as is known.
#[derive(Debug)]
pub(super) struct Registered {
    follow: Result<Follow, String>,
    prefix: Prefix,
    proxies: Proxies,
    template: Template,
    /// The groups by their keys; nothing before the first list.
    contents: Option<Contents>,
    /// Why they may be out of date.
    problem: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Endpoint {
    #[serde(default)]
    op: u8,
    #[serde(alias = "addr")]
    addr: String,
    #[serde(default, alias = "metadata", deserialize_with = "verbatim::value")]
    metadata: Value,
}

impl Registered {
    pub(super) fn new(prefix: Prefix, template: Template, proxies: &Proxies) -> Self {
        let (follow, proxies) = (prefix.follow(proxies), proxies.clone());
        Self { follow, prefix, proxies, template, contents: None, problem: None }
    }

    /// Waits for one update, and takes note of it. Cancel-safe.
    pub(super) async fn update(&mut self) {
        let Ok(follow) = &mut self.follow else { return std::future::pending().await };
        let update = follow.next().await;
        self.problem = None;
        match update {
            Update::Listed(listing) => {
                self.contents = Some(Contents::new());
                for kv in &listing.kvs {
                    self.set(kv, false);
                }
            }
            Update::Changed { events, .. } => {
                for event in &events {
                    event.kv.iter().for_each(|kv| self.set(kv, event.is_delete()));
                }
            }
            Update::CutOff(error) => self.problem = Some(error.to_string()),
            Update::Resumed => {}
        }
    }

    /// The present contents, else `last`, and why they may be out of date.
    pub(super) async fn read(&mut self, last: &Contents) -> (Contents, Option<String>) {
        if self.follow.is_err() {
            self.follow = self.prefix.follow(&self.proxies);
        }
        if let Err(problem) = &self.follow {
            return (last.clone(), Some(problem.clone()));
        }
        if self.contents.is_none() && self.problem.is_none() {
            self.update().await;
        }
        let known = u32::try_from(last.len()).unwrap_or(u32::MAX);
        let collect = async {
            loop {
                self.update().await;
            }
        };
        _ = timeout(COLLECT.0 + COLLECT.1 * known, collect).await;
        (self.contents.as_ref().unwrap_or(last).clone(), self.problem.clone())
    }

    fn set(&mut self, kv: &pb::KeyValue, is_deleted: bool) {
        let key = String::from_utf8_lossy(&kv.key).into_owned();
        let name = key.strip_prefix(&self.prefix.prefix).unwrap_or_default();
        let group = if is_deleted { Ok(None) } else { group(&self.template, name, &kv.value) };
        // The value is not shown: it may be anything, also a secret.
        let group = group.unwrap_or_else(|problem| {
            warn!(list = self.template.name.as_str(), key, problem, "A key in etcd is left out");
            None
        });
        let contents = self.contents.get_or_insert_default();
        match group {
            Some(group) => contents.insert(key, vec![group]),
            None => contents.remove(&key),
        };
    }
}

impl Prefix {
    fn follow(&self, proxies: &Proxies) -> Result<Follow, String> {
        Ok(Client::through(&self.etcd, proxies)?.follow(self.prefix.clone()))
    }
}

/// The target of a key, whose part after the prefix is `name`.
fn group(template: &Template, name: &str, value: &[u8]) -> Result<Option<Group>, &'static str> {
    let text = str::from_utf8(value).map_err(|_| "its value is not text")?.trim();
    let endpoint = if text.starts_with('{') {
        serde_json::from_str(text).map_err(|_| "its value is not JSON with an `Addr`")?
    } else {
        Endpoint { op: ADD, addr: text.to_owned(), metadata: Value::Null }
    };
    if endpoint.op != ADD {
        return Ok(None);
    }
    template.endpoint(&endpoint.addr).map_err(|_| "its address is not `host:port`")?;
    let label = |(name, value): (&String, &Value)| match value {
        Value::String(text) => Some((name.clone(), text.clone())),
        Value::Bool(_) | Value::Number(_) => Some((name.clone(), value.to_string())),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    let metadata = endpoint.metadata.as_object().into_iter().flatten();
    let mut labels: BTreeMap<_, _> = metadata.filter_map(label).collect();
    limits::map("metadata pairs", labels.iter()).map_err(|_| "it has too much metadata")?;
    // Whoever may write the keys of one service cannot join another.
    let service = name.split_once('/').map_or(template.name.as_str(), |(service, _)| service);
    labels.insert(SERVICE_LABEL.to_owned(), service.to_owned());
    Ok(Some(Group { targets: vec![endpoint.addr], labels }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SourceId;

    /// The id and the metadata of the instance that a key gives.
    fn instance(name: &str, value: &str) -> Result<Option<String>, &'static str> {
        let template = Template {
            name: "apps".parse().unwrap(),
            service_label: SERVICE_LABEL.into(),
            port: None,
            checks: Vec::new(),
        };
        let group = group(&template, name, value.as_bytes())?;
        let (found, _) = template.apply(SourceId("sd-apps"), group.iter());
        Ok(found.first().map(|one| {
            let labels = ["zone", "weight", "nested"].map(|key| one.instance.meta.get(key));
            format!("{} {labels:?}", one.instance.id)
        }))
    }

    #[test]
    fn both_formats_give_an_instance_of_the_service_in_the_key() {
        let named = r#"{"Op":0,"Addr":"[::1]:80","Metadata":{"zone":"a","weight":2,"nested":{},
                        "__meta_etcd_service":"db"}}"#;
        let reserved =
            r#"{"Addr":"a:1","Metadata":{"$serde_json::private::RawValue":[],"zone":"a"}}"#;
        for (name, value, expected) in [
            ("web/1", "10.0.0.1:80\n", "web-10.0.0.1-80.apps [None, None, None]"),
            ("1", "db:5432", "apps-db-5432.apps [None, None, None]"),
            ("web/a/b", r#"{"Addr":"a:1","Metadata":null}"#, "web-a-1.apps [None, None, None]"),
            ("web/1", reserved, r#"web-a-1.apps [Some("a"), None, None]"#),
            ("web/1", named, r#"web-[::1]-80.apps [Some("a"), Some("2"), None]"#),
        ] {
            assert_eq!(instance(name, value).unwrap().unwrap(), expected);
        }
    }

    #[test]
    fn other_values_give_none() {
        assert_eq!(instance("web/1", r#"{"Op":1,"Addr":"a:1"}"#), Ok(None));
        for value in ["", "a", "a:0", "http://a:1", "{", r#"{"Address":"a:1"}"#] {
            instance("web/1", value).unwrap_err();
        }
    }
}
