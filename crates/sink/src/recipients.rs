//! Who is told of which service, for `explain`, for test pages, and for the warnings of services that nobody hears of.

use std::{fmt, time::Duration};

use arcstr::ArcStr;

use rollcall_judge::alarm::Alarm;
use rollcall_model::compact::Pairs;
use rollcall_monitor::profiles::Profile;

use super::{WebhookConfig, messages::Severity, selection::Selection};

/// The receivers of a configuration, without their addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recipients {
    /// In the order of the configuration.
    pub webhooks: Vec<Recipient>,
    /// Alertmanager gets the alerts of all services, and has routes of its own.
    pub has_alertmanager: bool,
    /// Whether the daemon knows all instances of its services. Otherwise it has only tickets.
    sees_all: bool,
}

/// One webhook. It is shown as `webhook 2 (slack)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recipient {
    /// Its place in `webhooks`, counted from 1.
    pub number: usize,
    format: String,
    pub(crate) selection: Selection,
    /// `None` for a program that gets transitions, and so neither pages nor tickets.
    min_severity: Option<Severity>,
    pub delay: Duration,
}

impl Recipients {
    pub fn new(webhooks: &[WebhookConfig], has_alertmanager: bool, sees_all: bool) -> Self {
        let recipient = |(number, webhook): (usize, &WebhookConfig)| Recipient {
            number,
            format: serde_json::json!(webhook.format).as_str().unwrap_or_default().to_owned(),
            selection: Selection::of(webhook, webhooks),
            min_severity: webhook.is_for_people().then(|| webhook.min_incident_severity(sees_all)),
            delay: webhook.delay(),
        };
        Self { webhooks: (1..).zip(webhooks).map(recipient).collect(), has_alertmanager, sees_all }
    }

    pub fn selections(&self) -> impl Iterator<Item = &Selection> {
        self.webhooks.iter().map(|webhook| &webhook.selection)
    }

    /// The chats and pagers that hear of a service's page, which is critical, or of its ticket.
    pub fn told_of(
        &self,
        service: &str,
        labels: &Pairs,
        severity: Severity,
    ) -> impl Iterator<Item = &Recipient> {
        self.webhooks.iter().filter(move |webhook| {
            webhook.min_severity.is_some_and(|least| least <= severity)
                && webhook.selection.takes(service, labels)
        })
    }

    /// The severity with which this daemon tells of a service's total outage.
    pub fn worst_severity(&self, profile: &Profile) -> Severity {
        Alarm::ceiling(self.sees_all, profile.never_pages).into()
    }

    /// The services of whose outages nobody would hear. A daemon without any chat or pager leaves the telling to
    /// others, such as Prometheus, so it has none.
    pub fn uncovered<'a>(
        &self,
        services: impl Iterator<Item = (&'a ArcStr, &'a Profile)>,
    ) -> Vec<ArcStr> {
        let tells_people = self.webhooks.iter().any(|webhook| webhook.min_severity.is_some());
        if self.has_alertmanager || !tells_people {
            return Vec::new();
        }
        let uncovered = services.filter(|(name, profile)| {
            self.told_of(name, &profile.labels, self.worst_severity(profile)).next().is_none()
        });
        uncovered.map(|(name, _)| name.clone()).collect()
    }

    /// The webhooks that take none of the services. A fallback is meant to stay idle while all have a team.
    pub fn idle<'a>(
        &self,
        services: impl Iterator<Item = (&'a ArcStr, &'a Profile)> + Clone,
    ) -> impl Iterator<Item = &Recipient> {
        self.webhooks.iter().filter(move |Recipient { selection, .. }| {
            selection.is_of_team()
                && !services.clone().any(|(name, profile)| selection.takes(name, &profile.labels))
        })
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "webhook {} ({})", self.number, self.format)
    }
}

#[cfg(any(test, feature = "testing"))]
impl Recipients {
    /// Those of these webhooks, which are written without their addresses.
    pub fn among(webhooks: serde_json::Value, has_alertmanager: bool) -> Self {
        let webhooks: Vec<WebhookConfig> =
            serde_json::from_value(webhooks).expect("they are valid");
        Self::new(&webhooks, has_alertmanager, true)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;

    fn services() -> BTreeMap<ArcStr, Profile> {
        let of_team = |team: &str, never_pages| Profile {
            labels: std::iter::once(("team".into(), team.into())).collect(),
            never_pages,
            ..Profile::default()
        };
        BTreeMap::from([
            ("batch".into(), of_team("shop", true)),
            ("db".into(), of_team("data", false)),
            ("web".into(), of_team("shop", false)),
        ])
    }

    #[test]
    fn a_service_is_uncovered_if_no_person_would_hear_of_its_outage() {
        let pager = json!({ "format": "pagerduty", "labels": { "team": "shop" } });
        let chat = json!({ "format": "slack", "labels": { "team": "shop" } });
        let (fallback, program) = (json!({ "format": "slack", "fallback": true }), json!({}));
        for (webhooks, has_alertmanager, expected) in [
            (json!([]), false, &[][..]),
            (json!([program]), false, &[]),
            (json!([chat]), false, &["db"]),
            (json!([chat, program]), false, &["db"]),
            (json!([chat]), true, &[]),
            (json!([chat, fallback]), false, &[]),
            // The pager takes `batch` from the fallback, and gets no tickets.
            (json!([pager, fallback]), false, &["batch"]),
        ] {
            let recipients = Recipients::among(webhooks.clone(), has_alertmanager);
            assert_eq!(recipients.uncovered(services().iter()), expected, "{webhooks}");
        }
    }

    #[test]
    fn a_daemon_that_sees_a_part_tells_nobody_who_waits_for_pages() {
        let chat = json!([{ "format": "slack", "min_severity": "critical" }]);
        let recipients = Recipients { sees_all: false, ..Recipients::among(chat, false) };
        assert_eq!(recipients.uncovered(services().iter()), ["batch", "db", "web"]);
    }

    #[test]
    fn a_webhook_is_idle_if_its_conditions_together_match_nothing() {
        let webhooks = json!([
            { "format": "slack", "labels": { "team": "Shop" } },
            { "format": "slack", "labels": { "team": "shop" }, "services": ["db"] },
            { "format": "slack", "labels": { "team": "*" } },
            { "format": "slack", "fallback": true },
            { "services": ["mail"] },
        ]);
        let (recipients, services) = (Recipients::among(webhooks, false), services());
        let idle: Vec<_> = recipients.idle(services.iter()).map(Recipient::to_string).collect();
        assert_eq!(idle, ["webhook 1 (slack)", "webhook 2 (slack)", "webhook 5 (transitions)"]);
    }
}
