//! Converts `alerts` to the thresholds of a check, and gathers the services of each receiver.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Deserialize;
use serde_json::Value;

use super::{Entry, Import, Settings, Switch, provider, scalar, set, variable, variables};

/// The defaults of Gatus.
const FAILURES: u32 = 3;
const SUCCESSES: u32 = 2;

const MESSAGES: &str = "receivers get one message for each incident and one at its end, in rollcall's \
                        words, without reminders";

/// An alert as written; what it lacks comes from its provider's `default-alert`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct Alert {
    r#type: Option<String>,
    enabled: Option<Switch>,
    failure_threshold: Option<String>,
    success_threshold: Option<String>,
    provider_override: Option<Settings>,
}

/// The enabled alerts of an endpoint.
#[derive(Debug, Default)]
pub(super) struct Alerts {
    pub(super) failures: BTreeSet<Threshold>,
    successes: BTreeSet<Threshold>,
    /// The type of each, and its provider's settings, if there are any.
    providers: Vec<(String, Option<Settings>)>,
    changes: Vec<String>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Threshold {
    Number(u32),
    /// Usually a variable.
    Text(String),
}

/// The providers, and who uses them.
#[derive(Debug, Default)]
pub(super) struct Alerting {
    /// Without their `overrides`.
    providers: BTreeMap<String, Settings>,
    /// By provider and group.
    overrides: HashMap<(String, String), Settings>,
    receivers: Vec<Receiver>,
    /// The index of each receiver by its settings, or why there is none.
    known: HashMap<String, Result<usize, String>>,
    used: BTreeSet<String>,
}

#[derive(Debug)]
struct Receiver {
    webhook: Settings,
    services: Vec<String>,
}

impl Alerts {
    pub(super) fn is_empty(&self) -> bool {
        self.providers.is_empty()
    }

    /// The settings with which a check turns critical and passing when the first alert would.
    pub(super) fn pace(&self) -> Settings {
        let mut settings = Settings::new();
        let value = |threshold: &Threshold| match threshold {
            Threshold::Number(number) => Value::from(*number),
            Threshold::Text(text) => Value::from(text.as_str()),
        };
        set(&mut settings, "failures_before_critical", self.failures.first().map(value));
        set(&mut settings, "success_before_passing", self.successes.first().map(value));
        if !self.is_empty() {
            // Gatus counts runs that are an interval apart, and makes no others.
            set(&mut settings, "confirm_probes", Some(0));
            set(&mut settings, "tripwire", Some(false));
            set(&mut settings, "max_backoff", Some(1));
        }
        settings
    }
}

impl Threshold {
    /// Zero stands for none.
    fn of(text: &str) -> Option<Self> {
        match text.parse::<i64>() {
            Ok(number) => u32::try_from(number).ok().filter(|it| *it > 0).map(Self::Number),
            Err(_) => Some(Self::Text(variables(text))),
        }
    }
}

impl Alerting {
    pub(super) fn new<'a>(sections: impl Iterator<Item = &'a Settings>) -> Self {
        let mut alerting = Self::default();
        for (name, provider) in sections.flatten() {
            let Some(mut provider) = provider.as_object().cloned() else { continue };
            let overrides = provider.remove("overrides").unwrap_or_default();
            for one in overrides.as_array().into_iter().flatten() {
                if let (Some(group), Some(one)) = (scalar(&one["group"]), one.as_object()) {
                    alerting.overrides.entry((name.clone(), group)).or_insert_with(|| one.clone());
                }
            }
            alerting.providers.entry(name.clone()).or_default().extend(provider);
        }
        alerting
    }

    /// Applies the defaults and the overrides to the alerts of an endpoint.
    pub(super) fn resolve<'a>(
        &self,
        written: impl Iterator<Item = &'a Alert>,
        group: Option<&str>,
    ) -> Alerts {
        let mut alerts = Alerts::default();
        for alert in written {
            let name = alert.r#type.clone().unwrap_or_default();
            let mut provider = self.providers.get(&name).cloned();
            let defaults = provider.as_mut().and_then(|it| it.remove("default-alert"));
            let default = |key: &str| scalar(defaults.as_ref()?.get(key)?);
            let enabled = || Switch::try_from(default("enabled")?).ok();
            match alert.enabled.clone().or_else(enabled) {
                Some(Switch::Off) => continue,
                Some(Switch::Variable(text)) => {
                    alerts.changes.push(variable::assumed("alerts.enabled", &text, true));
                }
                Some(Switch::On) | None => {}
            }
            let threshold = |own: &Option<String>, key: &str, otherwise| {
                let own = own.as_deref().and_then(Threshold::of);
                own.or_else(|| Threshold::of(&default(key)?))
                    .unwrap_or(Threshold::Number(otherwise))
            };
            alerts.failures.insert(threshold(
                &alert.failure_threshold,
                "failure-threshold",
                FAILURES,
            ));
            let successes = threshold(&alert.success_threshold, "success-threshold", SUCCESSES);
            alerts.successes.insert(successes);
            if let Some(provider) = &mut provider {
                let of_group = group.and_then(|it| self.overrides.get(&(name.clone(), it.into())));
                let all = of_group.into_iter().chain(&alert.provider_override).flatten();
                provider.extend(all.map(|(key, value)| (key.clone(), value.clone())));
            }
            alerts.providers.push((name, provider));
        }
        if alerts.failures.len() > 1 || alerts.successes.len() > 1 {
            alerts.changes.push("the lowest thresholds of its `alerts` apply to all".to_owned());
        }
        alerts
    }

    /// Has the receivers of these alerts told of an entry.
    pub(super) fn subscribe(&mut self, entry: &mut Entry, alerts: &Alerts) {
        if !entry.is_active {
            return;
        }
        entry.changes.extend_from_slice(&alerts.changes);
        let mut seen = BTreeSet::new();
        for (name, settings) in &alerts.providers {
            self.used.insert(name.clone());
            let receiver = match settings {
                Some(settings) => self.receiver(name, settings),
                None => Err("`alerting` has no such provider".to_owned()),
            };
            match receiver {
                _ if !seen.insert(receiver.clone()) => {}
                Ok(index) => self.receivers[index].services.push(entry.name.clone()),
                Err(why) => entry.notes.push(format!("alerts of type `{name}`: {why}")),
            }
        }
    }

    fn receiver(&mut self, name: &str, settings: &Settings) -> Result<usize, String> {
        let webhook = provider::webhook(name, settings)?;
        let known = self.known.entry(Value::from(webhook.clone()).to_string());
        let found = known.or_insert_with(|| {
            provider::validate(&webhook)?;
            self.receivers.push(Receiver { webhook, services: Vec::new() });
            Ok(self.receivers.len() - 1)
        });
        found.clone()
    }

    /// Adds the receivers to the result.
    pub(super) fn finish(self, import: &mut Import) {
        let unused = self.providers.keys().filter(|name| !self.used.contains(*name));
        import.notes.extend(unused.map(|name| format!("`alerting.{name}`: no endpoint uses it")));
        let all = import.converted();
        let webhook = |Receiver { mut webhook, services }| {
            set(&mut webhook, "services", Some(services).filter(|some| some.len() < all));
            webhook
        };
        let webhooks: Vec<_> = self.receivers.into_iter().map(webhook).collect();
        if !webhooks.is_empty() {
            import.changes.push(MESSAGES.to_owned());
            set(&mut import.sections, "webhooks", Some(webhooks));
        }
    }
}
