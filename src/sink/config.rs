//! The `alerting` and `webhooks` sections of the configuration.

use std::{collections::BTreeMap, time::Duration};

use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    model::{
        duration::Period,
        section::{Flaw, Section},
    },
    outbound::http::Destination,
    probe::{http::AuthSpec, tls},
};

/// How alerts are sent to `alertmanagers`. See [Alerts](alerts.md).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Alerting")]
pub(crate) struct AlertingConfig {
    /// Labels of every alert, besides `job: rollcall`, which they may replace. An alert about a
    /// daemon's own targets also has the label `daemon`, which is `node_name` unless it is set here.
    pub(crate) labels: BTreeMap<String, String>,
    /// Whether to send `RollcallCheckDown`, which takes the instances that this daemon probes, and
    /// in a cluster those in the catalog, for all of their service. Default: true, unless `kubernetes.enabled` is.
    pub(crate) check_down: Option<bool>,
    /// How often firing alerts are sent again, 1s to 1h. Alertmanager ends an alert that it has not
    /// heard of for four such intervals.
    pub(crate) resend_interval: Period,
    /// Where people reach this daemon, such as `https://rollcall.example.org`; alerts then link to
    /// its page. Default: no link.
    pub(crate) external_url: Option<String>,
    /// Where the folder `docs/runbooks` is published.
    pub(crate) runbook_base: String,
    /// The credentials for every Alertmanager whose URL has none. Default: none.
    pub(crate) auth: Option<AuthSpec>,
    /// TLS settings for `https://` URLs.
    pub(crate) tls: tls::Spec,
}

impl Default for AlertingConfig {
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

impl AlertingConfig {
    /// The API of the Alertmanager at a URL.
    pub(crate) fn destination(&self, url: &str) -> Result<Destination, String> {
        Ok(Destination::new(url, self.auth.as_ref(), &self.tls)?.ending_in("/api/v2/alerts"))
    }
}

/// A URL that every change of status is posted to as JSON. See [Alerts](alerts.md#webhooks).
#[derive(Debug, Clone, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Webhook")]
pub(crate) struct WebhookConfig {
    /// The URL. Only its scheme, host and port appear in logs and metrics. Required.
    pub(crate) url: String,
    /// The only services whose changes are posted, by name or by a pattern such as `shop-*`. Default: all.
    #[serde(default)]
    pub(crate) services: Vec<String>,
    /// The credentials to send. Default: none.
    #[serde(default)]
    pub(crate) auth: Option<AuthSpec>,
    /// TLS settings for an `https://` URL.
    #[serde(default)]
    pub(crate) tls: tls::Spec,
}

impl WebhookConfig {
    pub(crate) fn destination(&self) -> Result<Destination, String> {
        Destination::new(&self.url, self.auth.as_ref(), &self.tls)
    }
}

impl Section for Vec<WebhookConfig> {
    fn problems(&self) -> Vec<Flaw> {
        let flaw = |(number, webhook): (usize, &WebhookConfig)| {
            Some(Flaw::error(
                "",
                format!("cannot use webhook {number}: {}", webhook.destination().err()?),
            ))
        };
        (1..).zip(self).filter_map(flaw).collect()
    }
}

/// The labels that tell alerts apart.
const OWN_LABELS: [&str; 6] =
    ["alertname", "severity", "service_name", "check", "protocol", "target"];

impl Section for AlertingConfig {
    fn problems(&self) -> Vec<Flaw> {
        let labels = self.labels.keys().filter_map(|name| {
            let is_valid = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
                && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            if !is_valid {
                return Some(format!("`{name}` is not a label name: use letters, digits and `_`"));
            }
            OWN_LABELS
                .contains(&name.as_str())
                .then(|| format!("the label `{name}` is set by rollcall"))
        });
        let is_link = |url: &String| url::Url::parse(url).is_ok_and(|url| url.has_host());
        let resends = Duration::from_secs(1)..=Duration::from_secs(3600);
        let rules = [
            ("resend_interval", resends.contains(&self.resend_interval.get()), "between 1s and 1h"),
            (
                "external_url",
                self.external_url.as_ref().is_none_or(is_link),
                "a URL such as `https://rollcall.example.org`",
            ),
        ];
        let broken = rules.into_iter().filter(|(_, holds, _)| !holds);
        let broken =
            broken.map(|(key, _, rule)| Flaw::error(key, format!("`{key}` must be {rule}")));
        labels.map(|problem| Flaw::error("labels", problem)).chain(broken).collect()
    }
}
