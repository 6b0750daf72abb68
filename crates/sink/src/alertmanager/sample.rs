//! The alerts of `rollcall notify test`, and what Alertmanager has done with them. Also the farewell.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use arcstr::ArcStr;
use serde::Deserialize;
use serde_json::json;

use rollcall_judge::{alarm::Alarm, incident::list, service::Counts};
use rollcall_model::{clock, duration::Period};
use rollcall_outbound::http::Client;

use super::{
    alert::Alert,
    template::{Kind, Template},
};
use crate::{AlertingConfig, farewell, messages::Severity, samples::TestPage};

/// How long a test alert fires. Alertmanager notifies nobody of one that ends within its route's `group_wait`.
const LASTS: Duration = Duration::from_secs(120);

/// Longer than a ticket waits for its group on any route.
const FAREWELL_LASTS: Duration = Duration::from_secs(3600);

/// The label that marks a test page, with the test's id. The shipped routes group by it, since a real page would
/// wait for `group_interval` in the group of a test.
const TEST: &str = "rollcall_test";

/// The receiver that sends nothing, in the shipped routes and in those of kube-prometheus.
const NOWHERE: &str = "null";

/// Most receivers and silences that are named.
const MAX_NAMED: usize = 10;

/// The body with a sample. Without a severity, the shipped routes lead it to the receiver `default`.
pub(crate) fn without_service(config: &AlertingConfig) -> Vec<u8> {
    let mut labels = json!(config.labels);
    labels["alertname"] = "RollcallTest".into();
    let alert = json!({
        "labels": labels,
        "annotations": { "summary": "This is only a test of rollcall's alerts." },
        "endsAt": clock::now().after(LASTS).to_string(),
    });
    json!([alert]).to_string().into_bytes()
}

/// The body with the alert that says that all receivers have been removed. Nobody is left to end it.
pub(crate) fn farewell(config: &AlertingConfig, node_name: &str) -> Vec<u8> {
    let mut alert = Template::new(config, node_name, false).of_daemon(
        Kind { name: "RollcallReceiversRemoved", severity: "warning" },
        &farewell::headline(node_name),
        farewell::EFFECT,
        clock::now(),
    );
    // Its description says all that there is to do.
    alert.annotations.remove("runbook_url");
    json!([alert.postable(clock::now(), FAREWELL_LASTS, 0)]).to_string().into_bytes()
}

/// The body with an alert that has all labels of the service's real one, so that it takes the same routes.
pub(crate) fn of_page(
    page: &TestPage,
    id: &str,
    config: &AlertingConfig,
    node_name: &str,
) -> Vec<u8> {
    let TestPage { service, profile, severity, check, ruling, is_in_cluster } = page;
    let template = Template::new(config, node_name, *is_in_cluster);
    let now = clock::now();
    let is_page = *severity == Severity::Critical;
    let mut alert = match (ruling, check) {
        (Some(ruling), _) => {
            template.of_ruling(ruling, if is_page { Alarm::Page } else { Alarm::Ticket }, now)
        }
        (None, Some(check)) if is_page => template.service_down(check, Counts::default(), now),
        (None, Some(check)) => template.target_down(check, now),
        (None, None) => template.without_check(service, is_page, now),
    };
    Arc::make_mut(&mut alert.labels).insert(TEST.to_owned(), id.to_owned());
    let description = format!("This is only a test of who is told of {service}. Nothing is down.");
    let summary = format!("This is only a test: {service} is not down");
    let annotations = [
        ("summary", Some(summary.as_str())),
        ("description", Some(description.as_str())),
        ("link", alert.link.as_deref()),
        ("service_description", profile.description.as_deref()),
        ("service_runbook_url", profile.runbook_url.as_deref()),
    ];
    let annotations = annotations.into_iter();
    let annotations: BTreeMap<_, _> =
        annotations.filter_map(|(name, text)| Some((name.to_owned(), text?.to_owned()))).collect();
    let mut alert = Alert { annotations, service_labels: profile.labels.clone(), ..alert };
    template.add_common_labels(&mut alert);
    json!([alert.postable(now, LASTS, 0)]).to_string().into_bytes()
}

/// What Alertmanager says of a test alert that it has accepted.
#[derive(Debug)]
pub(crate) enum Fate {
    /// Alertmanager does not answer `GET`, as behind a proxy that allows only posts.
    Unreadable,
    Missing,
    Listed(Listed),
}

#[derive(Debug, Deserialize)]
pub(crate) struct Listed {
    receivers: Vec<Named>,
    status: Status,
}

#[derive(Debug, Deserialize)]
struct Named {
    name: ArcStr,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[expect(clippy::struct_field_names, reason = "they are Alertmanager's")]
struct Status {
    /// The ids of silences.
    silenced_by: Option<Vec<ArcStr>>,
    /// The fingerprints of alerts.
    inhibited_by: Option<Vec<ArcStr>>,
    /// The names of time intervals. Alertmanager has this key from 0.28 on.
    muted_by: Option<Vec<ArcStr>>,
}

impl Fate {
    /// Asks the replicas to which the client has posted the alert with this id.
    pub(crate) async fn read(client: &Client, id: &str) -> Self {
        Self::of(&client.get_from_all(("filter", &format!("{TEST}=\"{id}\""))).await)
    }

    fn of(answers: &[impl AsRef<[u8]>]) -> Self {
        let lists = answers.iter().map(|body| serde_json::from_slice::<Vec<Listed>>(body.as_ref()));
        let lists: Vec<_> = lists.flatten().collect();
        if lists.is_empty() {
            return Self::Unreadable;
        }
        lists.into_iter().flatten().next().map_or(Self::Missing, Self::Listed)
    }

    /// Whether nobody will be notified of it.
    pub(crate) fn is_held_back(&self) -> bool {
        match self {
            Self::Unreadable => false,
            Self::Missing => true,
            Self::Listed(alert) => alert.goes_nowhere() || !alert.status.obstacles().is_empty(),
        }
    }
}

impl Listed {
    fn goes_nowhere(&self) -> bool {
        self.receivers.iter().all(|receiver| receiver.name == NOWHERE)
    }
}

impl Status {
    /// What keeps the alert from being notified, such as `silenced by 5f0c…`.
    fn obstacles(&self) -> Vec<ArcStr> {
        let all = [
            ("silenced by", &self.silenced_by),
            ("inhibited by the alert", &self.inhibited_by),
            ("muted by", &self.muted_by),
        ];
        let obstacle = |(how, by): (&str, &Option<Vec<ArcStr>>)| {
            let by = by.as_ref().filter(|by| !by.is_empty())?;
            Some(arcstr::format!("{how} {}", list(by, MAX_NAMED)))
        };
        all.into_iter().filter_map(obstacle).collect()
    }
}

impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Listed { receivers, status } = match self {
            Self::Unreadable => return f.write_str("it does not say where the alert goes"),
            Self::Missing => return f.write_str("it does not list the alert; is its clock ahead?"),
            Self::Listed(alert) if alert.goes_nowhere() => {
                return write!(f, "routed to `{NOWHERE}`, which tells nobody");
            }
            Self::Listed(alert) => alert,
        };
        let names: Vec<_> =
            receivers.iter().map(|receiver| arcstr::format!("`{}`", receiver.name)).collect();
        write!(f, "routed to {}", list(&names, MAX_NAMED))?;
        match &status.obstacles()[..] {
            [] => write!(f, ", neither silenced nor inhibited; it ends in {}", Period::from(LASTS)),
            obstacles => write!(f, ", but {}", list(obstacles, MAX_NAMED)),
        }
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn an_alert_is_held_back_if_it_is_suppressed_or_gone() {
        let listed = |status| {
            let receivers = json!([{ "name": "page" }, { "name": "shop" }]);
            json!([{ "receivers": receivers, "status": status }]).to_string()
        };
        let answers = [
            vec![],
            vec!["<html>".to_owned()],
            vec!["[]".to_owned()],
            vec!["[]".to_owned(), listed(json!({ "silencedBy": [], "inhibitedBy": null }))],
            vec![listed(json!({ "silencedBy": ["s1"], "inhibitedBy": ["f1"] }))],
            vec![listed(json!({ "mutedBy": ["weekend"] }))],
            vec![json!([{ "receivers": [{ "name": "null" }], "status": {} }]).to_string()],
        ];
        let fates = answers.map(|answers| Fate::of(&answers));
        let lines = fates.map(|fate| format!("{}: {fate}\n", fate.is_held_back()));
        expect![[r"
            false: it does not say where the alert goes
            false: it does not say where the alert goes
            true: it does not list the alert; is its clock ahead?
            false: routed to `page` and `shop`, neither silenced nor inhibited; it ends in 2m
            true: routed to `page` and `shop`, but silenced by s1 and inhibited by the alert f1
            true: routed to `page` and `shop`, but muted by weekend
            true: routed to `null`, which tells nobody
        "]]
        .assert_eq(&lines.concat());
    }
}
