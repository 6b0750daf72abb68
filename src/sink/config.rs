//! The `alerting` and `webhooks` sections of the configuration.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    model::duration::Period,
    outbound::http::Destination,
    probe::{http::Auth, tls},
};

/// How alerts are sent to `alertmanagers`. See [Alerts](alerts.md).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Alerting {
    /// Labels of every alert, besides `job: rollcall`, which they may replace. An alert about a
    /// daemon's own targets also has the label `daemon`, which is `node_name` unless it is set here.
    pub labels: BTreeMap<String, String>,
    /// Whether to send `RollcallCheckDown`, which takes the instances that this daemon probes, and
    /// in a cluster those in the catalog, for all of their service. Default: true, unless `kubernetes.enabled` is.
    pub check_down: Option<bool>,
    /// How often firing alerts are sent again, 1s to 1h. Alertmanager ends an alert that it has not
    /// heard of for four such intervals.
    pub resend_interval: Period,
    /// Where people reach this daemon, such as `https://rollcall.example.org`; alerts then link to
    /// its page. Default: no link.
    pub external_url: Option<String>,
    /// Where the folder `docs/runbooks` is published.
    pub runbook_base: String,
    /// The credentials for every Alertmanager whose URL has none. Default: none.
    pub auth: Option<Auth>,
    /// TLS settings for `https://` URLs.
    pub tls: tls::Spec,
}

impl Default for Alerting {
    fn default() -> Self {
        Self {
            labels: BTreeMap::new(),
            check_down: None,
            resend_interval: Period::from_secs(60),
            external_url: None,
            runbook_base: "docs/runbooks".to_owned(),
            auth: None,
            tls: tls::Spec::default(),
        }
    }
}

impl Alerting {
    /// The API of the Alertmanager at a URL.
    pub(crate) fn destination(&self, url: &str) -> Result<Destination, String> {
        Ok(Destination::new(url, self.auth.as_ref(), &self.tls)?.ending_in("/api/v2/alerts"))
    }
}

/// A URL that every change of status is posted to as JSON. See [Alerts](alerts.md#webhooks).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Webhook {
    /// The URL. Only its scheme, host and port appear in logs and metrics. Required.
    pub url: String,
    /// The only services whose changes are posted, by name or by a pattern such as `shop-*`. Default: all.
    #[serde(default)]
    pub services: Vec<String>,
    /// The credentials to send. Default: none.
    #[serde(default)]
    pub auth: Option<Auth>,
    /// TLS settings for an `https://` URL.
    #[serde(default)]
    pub tls: tls::Spec,
}

impl Webhook {
    pub(crate) fn destination(&self) -> Result<Destination, String> {
        Destination::new(&self.url, self.auth.as_ref(), &self.tls)
    }
}
