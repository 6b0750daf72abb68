//! Converts `alerts` to the thresholds of a check, and gathers the services of each receiver.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Deserialize;
use serde_json::Value;

use rollcall_model::duration::Period;
use rollcall_monitor::profiles::{MAX_DESCRIPTION, one_line};

use super::{
    Entry, Import, Others, Settings, Switch,
    provider::{self, Converted, REMINDER, is_set},
    scalar, set, variable, variables,
};

/// The defaults of Gatus.
const FAILURES: u32 = 3;
const SUCCESSES: u32 = 2;

const MESSAGES: &str = "receivers are told of incidents, of their end and of expiring certificates, in \
                        rollcall's words; mentions and raised priorities are for what is critical";

/// The keys of a `default-alert` that are converted, or are named by their value.
const DEFAULTS: [&str; 7] = [
    "type",
    "enabled",
    "description",
    "failure-threshold",
    "success-threshold",
    "send-on-resolved",
    REMINDER,
];

/// An alert as written; what it lacks comes from its provider's `default-alert`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct Alert {
    r#type: Option<String>,
    enabled: Option<Switch>,
    description: Option<String>,
    failure_threshold: Option<String>,
    success_threshold: Option<String>,
    minimum_reminder_interval: Option<String>,
    send_on_resolved: Option<Switch>,
    provider_override: Option<Settings>,
    #[serde(flatten)]
    others: Others,
}

/// An alert with its defaults and overrides.
#[derive(Debug)]
struct Resolved {
    r#type: String,
    /// Its provider's settings, if there are any.
    settings: Option<Settings>,
    /// Its own keys and those of `default-alert` that are not converted.
    lost: BTreeSet<String>,
}

/// The enabled alerts of an endpoint.
#[derive(Debug, Default)]
pub(super) struct Alerts {
    pub(super) failures: BTreeSet<Threshold>,
    successes: BTreeSet<Threshold>,
    providers: Vec<Resolved>,
    /// Each once, in the order of the file.
    descriptions: Vec<String>,
    group: Option<String>,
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
    overrides: BTreeMap<(String, String), Settings>,
    receivers: Vec<Receiver>,
    /// The index of each receiver by its settings, or why there is none.
    known: HashMap<String, Result<usize, String>>,
    /// The groups of the endpoints that use each provider.
    used: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Debug)]
struct Receiver {
    webhook: Settings,
    services: Vec<String>,
}

impl Alert {
    /// The time between reminders, as it is written. Zero stands for none, as a missing one does.
    fn reminder(&self, defaults: Option<&Value>) -> Option<String> {
        let default = defaults.and_then(|it| scalar(&it[REMINDER]));
        let is_zero = |text: &str| text.parse::<Period>().is_ok_and(|it| it.get().is_zero());
        self.minimum_reminder_interval.clone().into_iter().chain(default).find(|it| !is_zero(it))
    }

    fn lost(&self, defaults: Option<&Value>) -> BTreeSet<String> {
        let inherited = defaults.and_then(Value::as_object).into_iter().flatten();
        let inherited = inherited
            .filter(|(key, value)| is_set(value) && !DEFAULTS.contains(&key.as_str()))
            .map(|(key, _)| format!("default-alert.{key}"));
        let default = || Switch::try_from(scalar(&defaults?["send-on-resolved"])?).ok();
        let omits_end =
            self.send_on_resolved.clone().or_else(default).is_some_and(|it| it != Switch::On);
        let end = omits_end.then(|| "send-on-resolved".to_owned());
        self.others.keys().cloned().chain(inherited).chain(end).collect()
    }
}

impl Alerts {
    pub(super) fn is_empty(&self) -> bool {
        self.providers.is_empty()
    }

    /// That of its service, which all receivers get. Also returns whether it has been cut.
    pub(super) fn description(&self) -> Option<(String, bool)> {
        let whole = one_line(&variables(&self.descriptions.join("; ")), usize::MAX)?;
        let kept = one_line(&whole, MAX_DESCRIPTION)?;
        Some((kept.to_string(), kept != whole))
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
        let mut alerts = Alerts { group: group.map(str::to_owned), ..Alerts::default() };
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
                let given = all.filter(|(key, value)| *key != "group" && is_set(value));
                provider.extend(given.map(|(key, value)| (key.clone(), value.clone())));
                set(provider, REMINDER, alert.reminder(defaults.as_ref()));
            }
            let description = alert.description.clone().or_else(|| default("description"));
            let is_new = |it: &String| !it.is_empty() && !alerts.descriptions.contains(it);
            alerts.descriptions.extend(description.filter(is_new));
            let lost = alert.lost(defaults.as_ref());
            alerts.providers.push(Resolved { r#type: name, settings: provider, lost });
        }
        if alerts.failures.len() > 1 || alerts.successes.len() > 1 {
            alerts.changes.push("the lowest thresholds of its `alerts` apply to all".to_owned());
        }
        alerts
    }

    /// Gives an entry the description of these alerts, and has their receivers told of it.
    pub(super) fn subscribe(&mut self, entry: &mut Entry, alerts: &Alerts) {
        if let Some((description, is_cut)) = alerts.description() {
            entry.notes.extend(
                is_cut.then(|| {
                    format!("its alerts' `description` after {MAX_DESCRIPTION} characters")
                }),
            );
            match (&mut entry.service, &mut entry.job) {
                (Some(service), _) => service.description = Some(description),
                (None, Some(job)) => set(&mut job.settings, "description", Some(description)),
                (None, None) => {}
            }
        }
        if !entry.is_active {
            return;
        }
        entry.changes.extend_from_slice(&alerts.changes);
        let (mut seen, mut notes) = (BTreeSet::new(), BTreeSet::new());
        for Resolved { r#type: name, settings, lost: own } in &alerts.providers {
            self.used.entry(name.clone()).or_default().extend(alerts.group.clone());
            let converted = match settings {
                Some(settings) => provider::convert(name, settings),
                None => Err("`alerting` has no such provider".to_owned()),
            };
            let receiver = converted.and_then(|Converted { webhook, lost }| {
                let index = self.receiver(webhook)?;
                // Without their values, which may be secret.
                let note = |key| format!("alerts of type `{name}`: `{key}`");
                notes.extend(lost.iter().chain(own).map(note));
                Ok(index)
            });
            match receiver {
                _ if !seen.insert(receiver.clone().map_err(|why| (name, why))) => {}
                Ok(index) => self.receivers[index].services.push(entry.name.clone()),
                Err(why) => entry.notes.push(format!("alerts of type `{name}`: {why}")),
            }
        }
        entry.notes.extend(notes);
    }

    fn receiver(&mut self, webhook: Settings) -> Result<usize, String> {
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
        let unused = self.providers.keys().filter(|name| !self.used.contains_key(*name));
        import.notes.extend(unused.map(|name| format!("`alerting.{name}`: no endpoint uses it")));
        for (name, group) in self.overrides.keys() {
            if self.used.get(name).is_some_and(|groups| !groups.contains(group)) {
                let note =
                    format!("`alerting.{name}.overrides`: no endpoint uses that of `{group}`");
                import.notes.push(note);
            }
        }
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
