//! The `alerting` and `webhooks` sections of the configuration.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use rollcall_model::{
    duration::Period,
    error::with_causes,
    section::{Entry, Flaw, Section},
};
use rollcall_monitor::{profiles::LabelKeys, services::MAX_NOTIFY_AFTER};
use rollcall_outbound::{
    datacenters::DATACENTER,
    http::{
        Destination,
        headers::{self, Headers},
    },
};
use rollcall_probe::{
    http::{AuthSpec, HeaderName, read_secret},
    tls,
};

use super::{
    links::Links,
    messages::{Format, Severity, Template, Urgency},
    selection::Patterns,
};

/// When people are told, and how alerts are sent to `alertmanagers`. See [Alerts](../alerts.md).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Alerting")]
pub struct AlertingConfig {
    /// Labels of every alert, besides `job: rollcall`, which they may replace. An alert about a
    /// daemon's own targets also has the label `daemon`, which is `node_name` unless it is set here.
    pub labels: BTreeMap<String, String>,
    /// Up to 8 keys, such as `team`, whose values become [labels of a service](../teams.md#labels). They are read from its
    /// `meta`, and in Kubernetes from the labels of a workload or its namespace.
    pub service_labels: LabelKeys,
    /// Whether to send `RollcallCheckDown`, which takes the instances that this daemon probes, and
    /// in a cluster those in the catalog, for all of their service. Default: true, except for an agent in Kubernetes.
    pub check_down: Option<bool>,
    /// Whether the instances of a service that pages also get `RollcallTargetDown`. The shipped inhibitions mute those
    /// alerts; with [routes of your own](../alerts.md#routes-of-your-own), `false` saves a second notification.
    pub target_down_with_page: bool,
    /// Whether alerts also have [the labels `service` and `instance`](receivers.md#the-labels-service-and-instance), by
    /// which many configurations of Alertmanager group and inhibit.
    pub common_labels: bool,
    /// How long an outage must last before chats, pagers and alerts [tell of it](../paging.md#short-outages), at
    /// most 1d. A service can set its own.
    pub notify_after: Period,
    /// How often firing alerts are sent again, 1s to 1h. Alertmanager ends an alert that it has not
    /// heard of for four such intervals, or [later](receivers.md#when-a-daemon-dies) if
    /// that would hide its daemon's death.
    pub resend_interval: Period,
    /// Where people reach this daemon, such as `https://rollcall.example.org`; alerts and messages
    /// then link to its page. Default: no link.
    pub external_url: Option<String>,
    /// Where the folder `docs/runbooks` is published.
    pub runbook_base: String,
    /// The credentials for every Alertmanager whose URL has none. Default: none.
    pub auth: Option<AuthSpec>,
    /// TLS settings for `https://` URLs.
    pub tls: tls::Spec,
    /// A URL to request every minute, so that another system notices if rollcall falls silent. Default: none.
    pub dead_mans_switch: Option<SwitchConfig>,
}

/// A URL that gets a `GET` every minute while an outage would reach you. See
/// [A dead man's switch](../alerts.md#a-dead-mans-switch).
#[derive(Debug, Clone, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "DeadMansSwitch")]
pub struct SwitchConfig {
    /// The URL. Only its scheme, host and port appear in logs and metrics. Default: that in `url_file`.
    url: String,
    /// A file with the URL, in place of `url`. It is read at a start and a reload. Default: none.
    #[schemars(with = "Option<String>")]
    url_file: Option<PathBuf>,
    /// Further headers of every request. Default: none.
    headers: Headers,
    /// TLS settings for an `https://` URL.
    tls: tls::Spec,
}

impl SwitchConfig {
    /// Reads its files.
    pub fn destination(&self) -> Result<Destination, String> {
        let url = read_url(&self.url, self.url_file.as_deref())?;
        Destination::new(&url, None, &self.tls)?.with_headers(&self.headers)
    }
}

impl Default for AlertingConfig {
    fn default() -> Self {
        Self {
            labels: BTreeMap::new(),
            service_labels: LabelKeys::default(),
            check_down: None,
            target_down_with_page: true,
            common_labels: false,
            notify_after: Period::from_secs(0),
            resend_interval: Period::from_secs(60),
            external_url: None,
            runbook_base: "docs/runbooks".to_owned(),
            auth: None,
            tls: tls::Spec::default(),
            dead_mans_switch: None,
        }
    }
}

impl AlertingConfig {
    /// The daemon's pages, if people can reach them.
    pub fn links(&self) -> Links {
        Links::new(self.external_url.as_deref())
    }

    /// The name of the cluster or site for the titles of messages, if it has one.
    pub fn site(&self, datacenter: &str) -> Option<String> {
        let named = Some(datacenter).filter(|it| *it != DATACENTER);
        let cluster = self.labels.get("cluster").map(String::as_str).filter(|it| !it.is_empty());
        cluster.or(named).map(str::to_owned)
    }

    /// The API of an Alertmanager. Reads its files.
    pub fn destination(&self, alertmanager: &AlertmanagerConfig) -> Result<Destination, String> {
        let root = Destination::new(alertmanager.url(), self.auth.as_ref(), &self.tls)?;
        let api = root.ending_in("/api/v2/alerts");
        match alertmanager {
            AlertmanagerConfig::Url(_) => Ok(api),
            AlertmanagerConfig::WithHeaders(entry) => api.with_headers(&entry.headers),
        }
    }
}

/// An entry of `alertmanagers`.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a URL, or a mapping with the keys `url` and `headers`")]
#[schemars(inline)]
pub enum AlertmanagerConfig {
    Url(String),
    WithHeaders(AlertmanagerEntry),
}

/// An Alertmanager that needs [further headers](receivers.md#mimir-and-grafana-cloud).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Alertmanager")]
pub struct AlertmanagerEntry {
    /// The URL, without `/api/v2/alerts`. Required.
    url: String,
    /// Further headers of every request. Their values appear in no log or metric. Default: none.
    #[serde(default)]
    headers: Headers,
}

impl AlertmanagerConfig {
    fn url(&self) -> &str {
        match self {
            Self::Url(url) | Self::WithHeaders(AlertmanagerEntry { url, .. }) => url,
        }
    }
}

impl From<String> for AlertmanagerConfig {
    fn from(url: String) -> Self {
        Self::Url(url)
    }
}

/// The released forms of the configuration have only the URL.
impl From<AlertmanagerConfig> for String {
    fn from(alertmanager: AlertmanagerConfig) -> Self {
        alertmanager.url().to_owned()
    }
}

/// A URL that is told of every change of status, or of incidents. See [Alerts](../alerts.md).
#[derive(Debug, Clone, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Webhook")]
pub struct WebhookConfig {
    /// The URL. Only its scheme, host and port appear in logs and metrics. Default: that in `url_file`.
    pub url: String,
    /// A file with the URL, in place of `url`. It is read at a start and a reload. Default: none.
    #[schemars(with = "Option<String>")]
    pub url_file: Option<PathBuf>,
    /// What is posted: every change of a check's status (`transitions`), or messages about incidents in
    /// one of the other formats.
    pub format: FormatName,
    /// The only services that it is told of, by name or by a pattern such as `shop-*`. Default: all.
    pub services: Vec<String>,
    /// The [labels](../teams.md#who-is-told) that a service must have for it to be told, each with a value, a pattern
    /// or a list of these. Default: none.
    pub labels: BTreeMap<String, Patterns>,
    /// Whether it is told only of the services that no other webhook chooses by `services` or `labels`.
    pub fallback: bool,
    /// How long it [waits](../teams.md#the-chat-first-then-the-pager) before it is told of an incident, at most 1d. It
    /// hears nothing of one that is acknowledged or has ended by then. Default: 0s.
    #[schemars(with = "Period", skip_serializing_if = "Option::is_none")]
    pub delay: Option<Period>,
    /// With `critical`, it is told only of incidents in which a service
    /// [pages](verdicts.md#when-a-service-is-down). Default: `critical` for `pagerduty`, otherwise `warning`.
    #[schemars(with = "Severity", skip_serializing_if = "Option::is_none")]
    pub min_severity: Option<Severity>,
    /// How often it is [reminded](../alerts.md#reminders) of a critical incident that nobody has acknowledged: at least
    /// 1m, or 0s for never. Default: 4h for `slack`, `teams`, `discord` and `ntfy`, and 0s for `template`.
    #[schemars(with = "Period", skip_serializing_if = "Option::is_none")]
    pub remind_every: Option<Period>,
    /// For `slack`, `discord` and `teams`: [whom to mention](../alerts.md#mentions-and-priority) in a critical message.
    /// Default: nobody.
    pub mention: Option<String>,
    /// For `ntfy`: the priority of a critical message, from 1 to 5. Default: 4.
    pub priority: Option<u8>,
    /// For `pagerduty`: a file with the integration key, read at a start and a reload. Default: none.
    #[schemars(with = "Option<String>")]
    pub routing_key_file: Option<PathBuf>,
    /// For `template`: the body, as a [template](receivers.md#your-own-format). Default: none.
    pub template: Option<String>,
    /// A file with it, in place of `template`. It is read at a start and a reload. Default: none.
    #[schemars(with = "Option<String>")]
    pub template_file: Option<PathBuf>,
    /// Further headers of every request. Default: none.
    pub headers: Headers,
    /// The credentials to send. Default: none.
    pub auth: Option<AuthSpec>,
    /// TLS settings for an `https://` URL.
    pub tls: tls::Spec,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum FormatName {
    #[default]
    Transitions,
    Slack,
    Teams,
    Discord,
    Ntfy,
    Pagerduty,
    Template,
}

/// A webhook with its files read.
#[derive(Debug, Clone, PartialEq)]
pub struct Hook {
    /// As it was given.
    pub url: String,
    pub destination: Destination,
    /// `None` for transitions.
    pub format: Option<Format>,
    pub urgency: Urgency,
    pub config: WebhookConfig,
}

/// How often a chat is reminded by default, and at most.
const REMIND_EVERY: Duration = Duration::from_secs(4 * 3600);
const MIN_REMINDER_PAUSE: Duration = Duration::from_secs(60);

impl WebhookConfig {
    pub fn delay(&self) -> Duration {
        self.delay.map_or(Duration::ZERO, Period::get)
    }

    /// Whether it gets messages, and not transitions.
    pub(crate) fn is_for_people(&self) -> bool {
        self.format != FormatName::Transitions
    }

    /// The least severity of what it is told of besides incidents.
    pub fn min_notice_severity(&self) -> Severity {
        self.min_incident_severity(true)
    }

    /// The least severity of the incidents that it is told of. A daemon that sees only some instances of its
    /// services has nothing but warnings, so there a pager gets these.
    pub fn min_incident_severity(&self, sees_all: bool) -> Severity {
        let waits_for_pages = self.format == FormatName::Pagerduty && sees_all;
        let usual = if waits_for_pages { Severity::Critical } else { Severity::Warning };
        self.min_severity.unwrap_or(usual)
    }

    /// The format that the owner of its URL expects, if that is a well-known chat or pager.
    pub fn expected_format(&self) -> Option<&'static str> {
        const KNOWN: [(&str, &str); 11] = [
            ("hooks.slack.com", "slack"),
            ("hooks.slack-gov.com", "slack"),
            ("discord.com", "discord"),
            ("discordapp.com", "discord"),
            ("webhook.office.com", "teams"),
            ("logic.azure.com", "teams"),
            ("api.powerplatform.com", "teams"),
            ("ntfy.sh", "ntfy"),
            ("pagerduty.com", "pagerduty"),
            ("chat.googleapis.com", "template"),
            ("api.telegram.org", "template"),
        ];
        let url = url::Url::parse(&read_url(&self.url, self.url_file.as_deref()).ok()?).ok()?;
        let host = format!(".{}", url.domain()?);
        let known = KNOWN.iter().find(|(domain, _)| host.ends_with(&format!(".{domain}")));
        known.map(|(_, format)| *format)
    }

    /// Adds its `labels`, `fallback` and `delay` to the list of settings by which it is recognised. Without them the
    /// list stays as earlier releases have made it.
    pub fn identity(&self, mut settings: serde_json::Value) -> String {
        let own = (&self.labels, self.fallback, self.delay());
        if let Some(list) =
            settings.as_array_mut().filter(|_| own != (&BTreeMap::new(), false, Duration::ZERO))
        {
            list.push(serde_json::json!(own));
        }
        settings.to_string()
    }

    /// The time between reminders, if it gets any.
    pub fn reminders(&self) -> Option<Duration> {
        use FormatName::{Discord, Ntfy, Slack, Teams};
        let usual = matches!(self.format, Slack | Teams | Discord | Ntfy).then_some(REMIND_EVERY);
        self.remind_every.map(Period::get).or(usual).filter(|it| !it.is_zero())
    }

    /// Reads its files, and checks that its keys fit together.
    pub fn read(&self) -> Result<Hook, String> {
        let url = read_url(&self.url, self.url_file.as_deref())?;
        if let Some((key, formats)) = self.stray_key() {
            return Err(format!("`{key}` needs {formats}"));
        }
        if self.reminders().is_some_and(|it| it < MIN_REMINDER_PAUSE) {
            return Err("`remind_every` must be at least 1m, or 0s for no reminders".to_owned());
        }
        if self.delay() > MAX_NOTIFY_AFTER {
            return Err("`delay` must be at most 1d".to_owned());
        }
        let is_void = |it: &Patterns| it.all().iter().all(String::is_empty);
        if let Some((name, _)) = self.labels.iter().find(|(_, patterns)| is_void(patterns)) {
            return Err(format!("the label `{name}` needs a value, or `\"*\"` for any"));
        }
        let mut destination =
            Destination::new(&url, self.auth.as_ref(), &self.tls)?.with_headers(&self.headers)?;
        let format = match self.format {
            FormatName::Transitions => None,
            FormatName::Slack => Some(Format::Slack),
            FormatName::Teams => Some(Format::Teams),
            FormatName::Discord => Some(Format::Discord),
            FormatName::Ntfy => {
                let missing = "the URL must end in the topic, as `https://ntfy.sh/TOPIC` does";
                let topic = destination.pop_segment().ok_or(missing)?;
                destination = destination.hiding(&topic);
                Some(Format::Ntfy { topic })
            }
            FormatName::Pagerduty => {
                let file = self.routing_key_file.as_ref();
                let routing_key = secret(file.ok_or("`pagerduty` needs `routing_key_file`")?)?;
                destination = destination.hiding(&routing_key);
                Some(Format::PagerDuty { routing_key })
            }
            FormatName::Template => Some(Format::Template(self.read_template()?)),
        };
        let urgency = Urgency::new(self.mention.as_deref(), self.priority, format.as_ref())?;
        Ok(Hook { url, destination, format, urgency, config: self.clone() })
    }

    /// What is wrong with its `mention`, if that notifies nobody.
    pub fn idle_mention(&self) -> Option<String> {
        super::messages::idle_mention(self.mention.as_deref()?, self.format)
    }

    /// A key that the format would ignore, with the format that it is for.
    fn stray_key(&self) -> Option<(&'static str, &'static str)> {
        let (is, template) = (|name| self.format == name, "`format: template`");
        let (is_program, for_people) =
            (!self.is_for_people(), "a `format` other than `transitions`");
        let keys = [
            ("labels", is_program && !self.labels.is_empty(), for_people),
            ("fallback", is_program && self.fallback, for_people),
            ("delay", is_program && self.delay.is_some(), for_people),
            (
                "routing_key_file",
                self.routing_key_file.is_some() && !is(FormatName::Pagerduty),
                "`format: pagerduty`",
            ),
            ("template", self.template.is_some() && !is(FormatName::Template), template),
            ("template_file", self.template_file.is_some() && !is(FormatName::Template), template),
            ("min_severity", is_program && self.min_severity.is_some(), for_people),
            (
                "remind_every",
                self.remind_every.is_some()
                    && (is(FormatName::Transitions) || is(FormatName::Pagerduty)),
                "the `format` of a chat, or `template`",
            ),
            (
                "mention",
                self.mention.is_some()
                    && ![FormatName::Slack, FormatName::Discord, FormatName::Teams]
                        .contains(&self.format),
                "`format: slack`, `discord` or `teams`",
            ),
            ("priority", self.priority.is_some() && !is(FormatName::Ntfy), "`format: ntfy`"),
        ];
        keys.into_iter().find(|(_, is_stray, _)| *is_stray).map(|(key, _, needs)| (key, needs))
    }

    fn read_template(&self) -> Result<Template, String> {
        let source = match (&self.template, &self.template_file) {
            (Some(source), None) => source.clone(),
            (None, Some(file)) => fs::read_to_string(file)
                .map_err(|error| format!("cannot read {}: {error}", file.display()))?,
            _ => return Err("it needs exactly one of `template` and `template_file`".to_owned()),
        };
        let is_other_type = |(name, value): (&HeaderName, &headers::Value)| {
            name.as_str().eq_ignore_ascii_case("content-type")
                && matches!(value, headers::Value::Text(text) if !text.as_str().contains("json"))
        };
        Template::new(source, !self.headers.iter().any(is_other_type))
    }
}

fn read_url(url: &str, file: Option<&Path>) -> Result<String, String> {
    match (url, file) {
        ("", Some(file)) => secret(file),
        (url, None) if !url.is_empty() => Ok(url.to_owned()),
        _ => Err("it needs exactly one of `url` and `url_file`".to_owned()),
    }
}

fn secret(file: &Path) -> Result<String, String> {
    read_secret(file).map(|text| text.trim().to_owned()).map_err(|error| with_causes(&error))
}

impl Entry for WebhookConfig {
    type All = Vec<Self>;

    fn problems(all: &Self::All) -> Vec<Flaw> {
        let flaw = |(number, webhook): (usize, &WebhookConfig)| {
            Some(Flaw::error("", format!("cannot use webhook {number}: {}", webhook.read().err()?)))
        };
        (1..).zip(all).filter_map(flaw).collect()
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
            ("notify_after", self.notify_after.get() <= MAX_NOTIFY_AFTER, "at most 1d"),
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
        let switch = self.dead_mans_switch.as_ref().and_then(|it| it.destination().err());
        let switch = switch.map(|why| {
            Flaw::error("dead_mans_switch", format!("cannot use the dead man's switch: {why}"))
        });
        labels.map(|problem| Flaw::error("labels", problem)).chain(broken).chain(switch).collect()
    }
}
