//! Converts an external endpoint, which reports by itself, to a heartbeat.

use serde::Deserialize;
use serde_json::Value;

use rollcall_api::auth::{Digest, token};

use super::{
    Alert, Entry, Maintenance, Settings, Switch, Texts,
    alerting::{Alerts, Threshold},
    endpoint::{duration, period},
    set, tags, texts, variables,
};
use crate::cli::import::Job;

/// The longest time to live, for an endpoint that Gatus does not expect to report.
const LONGEST: &str = "400d";

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", expecting = "an external endpoint")]
pub(super) struct External {
    pub(super) enabled: Option<Switch>,
    pub(super) name: Option<String>,
    pub(super) group: Option<String>,
    token: Option<String>,
    heartbeat: Option<Texts>,
    pub(super) alerts: Option<Vec<Alert>>,
    pub(super) maintenance_windows: Option<Vec<Maintenance>>,
}

impl External {
    pub(super) fn convert(&self, name: String, alerts: &Alerts) -> Entry {
        let Some(secret) = self.token.as_deref().filter(|it| !it.is_empty()).map(variables) else {
            return Entry::left_out(name, "it has no `token`");
        };
        let mut entry = Entry { name: name.clone(), is_active: true, ..Entry::default() };
        entry.changes.push(format!(
            "it reports to /heartbeat/{name}/TOKEN, and a failure to /heartbeat/{name}/TOKEN/fail"
        ));
        let (mut settings, shortest) = (Settings::new(), token::LENGTH.start());
        if secret.contains("${") {
            entry.changes.push(format!("its token needs at least {shortest} characters"));
            set(&mut settings, "token", Some(secret));
        } else {
            set(&mut settings, "sha256", Some(Digest::of(secret.as_bytes()).to_string()));
        }
        set(&mut settings, "tags", Some(tags(self.group.as_deref())).filter(|it| !it.is_empty()));
        set(&mut settings, "ttl", Some(self.ttl(alerts, &mut entry)));
        if !alerts.is_empty() {
            entry.changes.push("one report changes its status, whatever the thresholds".to_owned());
        }
        Entry { job: Some(Job { name, settings }), ..entry }
    }

    /// Gatus looks for a report once in each interval. It has found none N times in a row after N to
    /// N + 1 intervals of silence; this is the middle.
    fn ttl(&self, alerts: &Alerts, entry: &mut Entry) -> Value {
        let interval = texts(self.heartbeat.as_ref()).find(|(key, _)| *key == "interval");
        let interval = interval.map(|(_, text)| variables(text));
        if let Some(variable) = interval.as_deref().filter(|text| text.contains("${")) {
            entry.changes.push("it is critical after one interval of silence".to_owned());
            return variable.into();
        }
        let failures = match alerts.failures.first() {
            Some(Threshold::Number(number)) => *number,
            Some(Threshold::Text(text)) => {
                entry.changes.push(format!("`failure-threshold: {text}` is taken as 1"));
                1
            }
            None => 1,
        };
        let Some(interval) = duration("heartbeat.interval", interval.as_deref(), &mut entry.notes)
        else {
            entry.changes.push(format!("it is critical after {LONGEST} of silence"));
            return LONGEST.into();
        };
        period(interval.saturating_mul(failures).saturating_add(interval / 2))
    }
}
