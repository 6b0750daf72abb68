//! The labels, annotations and link of each alert.

use std::{collections::BTreeMap, sync::Arc};

use arcstr::ArcStr;

use rollcall_judge::{alarm::Alarm, incident::why, service::Counts};
use rollcall_model::{Outcome, clock::Timestamp, compact::Pairs};
use rollcall_monitor::{
    authority::Ruling,
    blind_spots::Statement,
    checks::{Check, NODE_INSTANCE, discovered},
    notices::{Notice, Topic},
    profiles::LabelKeys,
};

use super::{
    alert::{
        Alert, CERTIFICATE, CHECK_DOWN, CHECK_UNKNOWN, DAEMON, DESCRIPTION, INCIDENT, INSTANCE,
        Labels, NODE_LOST, NOW_DOWN, OF_PROBE, SERVICE, SERVICE_WARNING, STATED_PROTOCOL, SUMMARY,
        TARGET_DOWN, WORKLOAD_DEGRADED, label,
    },
    blind_spots,
};
use crate::{
    AlertingConfig,
    links::Links,
    messages::{certificate_title, inert},
};

/// The settings that all alerts of a daemon are made with.
#[derive(Debug)]
pub(super) struct Template {
    labels: BTreeMap<String, String>,
    pub(super) label_keys: LabelKeys,
    /// The value of the label `daemon`.
    daemon: ArcStr,
    /// Whether the settings have that label, and so give it to every alert.
    is_daemon_configured: bool,
    is_in_cluster: bool,
    /// Whether alerts get the labels `service` and `instance`.
    has_common_labels: bool,
    runbook_base: String,
    links: Links,
}

/// The labels that say what kind of alert about the daemon itself it is.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kind<'a> {
    /// The label `alertname`.
    pub(super) name: &'a str,
    pub(super) severity: &'a str,
}

/// The two annotations that most templates show. They may quote a target, so they are made inert.
#[derive(Debug)]
struct Words {
    summary: String,
    description: String,
}

impl Template {
    pub(super) fn new(config: &AlertingConfig, node_name: &str, is_in_cluster: bool) -> Self {
        let mut labels = BTreeMap::from([("job".to_owned(), "rollcall".to_owned())]);
        labels.extend(config.labels.clone());
        let own = labels.remove(DAEMON);
        Self {
            daemon: own.as_deref().unwrap_or(node_name).into(),
            is_daemon_configured: own.is_some(),
            labels,
            label_keys: config.service_labels.clone(),
            is_in_cluster,
            has_common_labels: config.common_labels,
            runbook_base: config.runbook_base.trim_end_matches('/').to_owned(),
            links: config.links(),
        }
    }

    /// The labels of the alert with this name about a check.
    pub(super) fn labels(&self, name: &str, check: &Check) -> Labels {
        let mut labels = self.labels.clone();
        let mut set = |name: &str, value: &str| labels.insert(name.to_owned(), value.to_owned());
        let meta = |key| discovered::source(&check.meta).and(check.meta.get(key));
        set("alertname", name);
        set("severity", if name == CHECK_DOWN { "critical" } else { "warning" });
        set("service_name", check.service.as_str());
        set("check", check.definition.id.as_str());
        if name != CERTIFICATE {
            set("protocol", check.definition.probe.probe_type().as_str());
        }
        if let Some(namespace) = meta(discovered::NAMESPACE) {
            set(discovered::NAMESPACE, namespace);
            set("namespace", namespace);
        }
        if matches!(name, TARGET_DOWN | CERTIFICATE) {
            set("target", check.instance.as_str());
            if let Some(node) = meta(discovered::NODE) {
                set(discovered::NODE, node);
                set("node", node);
            }
        }
        Arc::new(labels)
    }

    /// Adds the labels `service` and `instance` if the settings ask for them, and do not give their values. An alert about
    /// a whole service is its own instance, since Alertmanager takes a label that two alerts lack for equal, and one would
    /// inhibit the other.
    pub(super) fn add_common_labels(&self, alert: &mut Alert) {
        if !self.has_common_labels {
            return;
        }
        let own = |name: &str| alert.labels.get(name).map(ArcStr::from);
        let service = own("service_name");
        let instance = match service.as_deref() {
            // The checks of every node have the same service and target.
            None | Some(NODE_INSTANCE) => alert.daemon.clone().or_else(|| service.clone()),
            Some(_) if label(&alert.labels, "alertname") == NODE_LOST => own("node"),
            Some(_) => own("target").or_else(|| service.clone()),
        };
        let common = [(SERVICE, service), (INSTANCE, instance)].into_iter();
        let common = common.filter(|(name, _)| !self.labels.contains_key(*name));
        let common = common.filter_map(|(name, value)| Some((name.into(), value?)));
        let others = alert.service_labels.iter().map(|(name, value)| (name.clone(), value.clone()));
        alert.service_labels = others.chain(common).collect();
    }

    pub(super) fn target_down(&self, check: &Check, now: Timestamp) -> Alert {
        let instance = &check.instance;
        let service = &check.service;
        let definition = &check.definition;
        let protocol = definition.probe.probe_type().as_str();
        let id = &definition.id;
        // Its service has a cause too, but another target may fail in another way.
        let stats = check.slot.read();
        let detail = stats.detail.as_deref().unwrap_or_default().trim_end_matches('.');
        let reason = stats.last_outcome.and_then(Outcome::reason);
        let finding = why::slowness(detail).unwrap_or_else(|| why::of_probe(reason, detail));
        let after_colon =
            |text: &str| if text.is_empty() { String::new() } else { format!(": {text}") };
        let words = Words {
            summary: format!(
                "{instance} of {service} fails its check {id}{}",
                after_colon(&finding)
            ),
            description: format!(
                "Target {instance} of service {service} is failing its {protocol} check {id}{}.",
                after_colon(detail)
            ),
        };
        self.alert(TARGET_DOWN, check, &words, now)
    }

    pub(super) fn check_down(&self, check: &Check, targets: Counts, now: Timestamp) -> Alert {
        let down = targets.failing().max(1);
        let total = targets.in_service().max(1);
        let description = format!(
            "{down} of {total} targets of {} check {} of service {} are critical, such as {}.",
            check.definition.probe.probe_type().as_str(),
            check.definition.id,
            check.service,
            check.instance,
        );
        let summary = format!("{} is down", check.service);
        self.alert(CHECK_DOWN, check, &Words { summary, description }, now)
    }

    /// A page under the name of a check that need not be critical: it has intermittent errors, or others fail.
    pub(super) fn service_down(&self, check: &Check, counts: Counts, now: Timestamp) -> Alert {
        let service = &check.service;
        let description = if let Some(percent) = counts.errors() {
            let protocol = check.definition.probe.probe_type().as_str();
            let id = &check.definition.id;
            format!(
                "About {percent} % of the probes of {protocol} check {id} of service {service} fail."
            )
        } else {
            let down = counts.failing();
            let total = counts.in_service();
            format!("{down} of {total} instances of service {service} are critical.")
        };
        let predicate = if counts.errors().is_some() { "fails intermittently" } else { "is down" };
        let summary = format!("{service} {predicate}");
        let mut alert = self.alert(CHECK_DOWN, check, &Words { summary, description }, now);
        // The last probe of one target is no evidence of that, and has probably passed.
        alert.annotations.retain(|name, _| !OF_PROBE.contains(&name.as_str()));
        if counts.errors().is_some() {
            alert.annotations.insert("condition".to_owned(), "intermittent".to_owned());
        }
        alert
    }

    pub(super) fn check_unknown(&self, check: &Check, count: usize, now: Timestamp) -> Alert {
        let description = format!(
            "The {} check {} of service {} has no recent result for {count} of its targets, such as {}.",
            check.definition.probe.probe_type().as_str(),
            check.definition.id,
            check.service,
            check.instance,
        );
        let words = Words { summary: format!("{} cannot be checked", check.service), description };
        // It is about this daemon's probes, which no other daemon continues.
        Alert { is_shared: false, ..self.alert(CHECK_UNKNOWN, check, &words, now) }
    }

    pub(super) fn certificate(&self, check: &Check, notice: &Notice, now: Timestamp) -> Alert {
        let target = &check.instance;
        let service = &check.service;
        let expiry =
            if let Topic::Certificate(expiry) = notice.topic { expiry } else { now.millis() };
        let words = Words {
            summary: certificate_title(notice, expiry - now.millis()),
            description: format!(
                "Renew the certificate of target {target} of service {service}. It is valid until {}.",
                why::moment(expiry)
            ),
        };
        self.alert(CERTIFICATE, check, &words, now)
    }

    /// The labels of the warning about the service of a check. They do not say which check it is, since that changes.
    pub(super) fn warning_labels(&self, check: &Check) -> Labels {
        let mut labels = self.labels(SERVICE_WARNING, check);
        Arc::make_mut(&mut labels).retain(|name, _| !matches!(name.as_str(), "check" | "protocol"));
        labels
    }

    /// The alert about the service of a check, which is slow or warns.
    pub(super) fn service_warning(&self, check: &Check, notice: &Notice, now: Timestamp) -> Alert {
        let service = check.service.as_str();
        let sentence = notice.symptom.clone().unwrap_or_default().sentence(service);
        let kind = Kind { name: SERVICE_WARNING, severity: "warning" };
        let mut alert = self.of_daemon(kind, &sentence, &sentence, now);
        let link = self.links.service(service);
        alert.annotations.extend(link.clone().map(|link| ("link".to_owned(), link)));
        Alert { labels: self.warning_labels(check), link, ..alert }
    }

    /// The page or the ticket of a service of which this daemon probes no check.
    pub(super) fn without_check(&self, service: &str, is_page: bool, now: Timestamp) -> Alert {
        let own = [
            ("alertname", if is_page { CHECK_DOWN } else { TARGET_DOWN }),
            ("severity", if is_page { "critical" } else { "warning" }),
            ("service_name", service),
        ];
        let mut labels = self.labels.clone();
        labels.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        Alert {
            labels: Arc::new(labels),
            annotations: BTreeMap::new(),
            link: self.links.service(service),
            daemon: self.configured_daemon().cloned(),
            incident: None,
            service_labels: Pairs::default(),
            since_ms: now.millis(),
            ended_ms: None,
            is_shared: false,
        }
    }

    /// The page or the ticket for a stated verdict. Pods and causes are annotations, since another label would page
    /// again.
    pub(super) fn of_ruling(&self, ruling: &Ruling, alarm: Alarm, now: Timestamp) -> Alert {
        let Ruling { service, description, pods, hint, .. } = ruling;
        let (name, severity, condition) = match alarm {
            Alarm::Page => (CHECK_DOWN, "critical", "down"),
            Alarm::Ticket => (WORKLOAD_DEGRADED, "warning", "degraded"),
        };
        let (name, condition) =
            if ruling.is_node { (NODE_LOST, "lost") } else { (name, condition) };
        let mut own =
            vec![("alertname", name), ("severity", severity), ("service_name", service.as_str())];
        own.extend(ruling.labels.iter().map(|(key, value)| (*key, value.as_str())));
        if name == CHECK_DOWN {
            own.extend([("check", discovered::STATED_CHECK), ("protocol", STATED_PROTOCOL)]);
        }
        let mut labels = self.labels.clone();
        labels.extend(own.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
        let link = self.links.service(service.as_str());
        let annotations = [
            ("link", link.clone()),
            (SUMMARY, Some(format!("{service} is {condition}"))),
            (DESCRIPTION, Some(inert(description))),
            ("runbook_url", Some(format!("{}/{name}.md", self.runbook_base))),
            ("pods", (!pods.is_empty()).then(|| pods.join(", "))),
            ("hint", (!hint.is_empty()).then(|| hint.clone())),
        ];
        Alert {
            labels: Arc::new(labels),
            annotations: annotations
                .into_iter()
                .filter_map(|(name, text)| Some((name.into(), text?)))
                .collect(),
            link,
            daemon: self.configured_daemon().cloned(),
            incident: None,
            service_labels: Pairs::default(),
            since_ms: now.millis(),
            ended_ms: None,
            is_shared: false,
        }
    }

    /// The alert about a blind spot. Its ticket and its page are two alerts.
    pub(super) fn blind_spot(&self, statement: &Statement, now: Timestamp) -> Alert {
        let Statement { cause, headline, detail, .. } = statement;
        let sentences =
            [cause.meanwhile(), detail].into_iter().filter(|sentence| !sentence.is_empty());
        let description = sentences.collect::<Vec<_>>().join(". ");
        let kind = Kind { name: blind_spots::alert_name(*cause), severity: statement.severity() };
        let mut alert = self.of_daemon(kind, headline, &description, now);
        Arc::make_mut(&mut alert.labels).insert(blind_spots::LABEL.into(), cause.as_str().into());
        alert
    }

    /// An alert about no service. The description lacks its last full stop.
    pub(super) fn of_daemon(
        &self,
        Kind { name, severity }: Kind<'_>,
        summary: &str,
        description: &str,
        now: Timestamp,
    ) -> Alert {
        let mut labels = self.labels.clone();
        let own = [("alertname", name), ("severity", severity)];
        labels.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let annotations = [
            (SUMMARY, inert(summary)),
            (DESCRIPTION, inert(&format!("{description}."))),
            ("runbook_url", format!("{}/{name}.md", self.runbook_base)),
        ];
        Alert {
            labels: Arc::new(labels),
            annotations: annotations.map(|(name, text)| (name.to_owned(), text)).into(),
            link: self.links.overview(),
            daemon: Some(self.daemon.clone()),
            incident: None,
            service_labels: Pairs::default(),
            since_ms: now.millis(),
            ended_ms: None,
            is_shared: false,
        }
    }

    /// Whether these labels are the configured ones, less those of a service and those that [`Self::of_ruling`] sets.
    pub(super) fn has_configured(&self, labels: &BTreeMap<String, String>) -> bool {
        const SET: [&str; 11] = [
            "alertname",
            "severity",
            "service_name",
            "node",
            "namespace",
            discovered::NAMESPACE,
            "check",
            "protocol",
            DAEMON,
            INCIDENT,
            NOW_DOWN,
        ];
        let is_configured = |(name, _): &(&String, &String)| {
            let is_added =
                matches!(name.as_str(), SERVICE | INSTANCE) && !self.labels.contains_key(*name);
            !SET.contains(&name.as_str()) && !is_added && !self.label_keys.has_name(name)
        };
        labels.iter().filter(is_configured).eq(self.labels.iter().filter(is_configured))
            && labels.get(DAEMON).map(String::as_str)
                == self.configured_daemon().map(ArcStr::as_str)
    }

    /// The label `daemon`, if the settings give it to every alert.
    fn configured_daemon(&self) -> Option<&ArcStr> {
        self.is_daemon_configured.then_some(&self.daemon)
    }

    /// The label `daemon`, unless other daemons may have to continue or end the alert.
    fn daemon(&self, name: &str, check: &Check) -> Option<ArcStr> {
        let is_of_kubernetes =
            discovered::source(&check.meta).is_some_and(|source| source.starts_with("kubernetes-"));
        let is_common = match name {
            // The daemons of a cluster count the same instances.
            CHECK_DOWN => {
                check.slot.is_shared()
                    || is_of_kubernetes
                    || (self.is_in_cluster && check.service.as_str() != NODE_INSTANCE)
            }
            TARGET_DOWN | CERTIFICATE => check.slot.is_shared() || is_of_kubernetes,
            _ => false,
        };
        (self.is_daemon_configured || !is_common).then(|| self.daemon.clone())
    }

    /// An alert with the evidence of a check's last result.
    fn alert(&self, name: &str, check: &Check, words: &Words, now: Timestamp) -> Alert {
        let stats = check.slot.read();
        let reason = stats.last_outcome.and_then(Outcome::reason);
        let address = check.target.destination().unwrap_or(check.target.endpoint());
        let link = self.links.service(check.service.as_str());
        let slowness = stats.detail.as_deref().and_then(why::slowness);
        let finding = match slowness {
            Some(time) => Some(format!("too slow: {time}")),
            None => stats.last_outcome.and_then(why::of_outcome).map(str::to_owned),
        };
        let annotations = [
            ("link", link.clone()),
            (SUMMARY, Some(inert(&words.summary))),
            (DESCRIPTION, Some(inert(&words.description))),
            ("runbook_url", Some(format!("{}/{name}.md", self.runbook_base))),
            (
                "address",
                check.definition.probe.probe_type().uses_network().then(|| address.to_string()),
            ),
            ("reason", reason.map(|reason| reason.as_str().to_owned())),
            ("finding", finding),
            ("detail", stats.detail.map(String::from)),
            ("last_success", stats.last_success.map(|at| at.to_string())),
        ];
        Alert {
            labels: self.labels(name, check),
            annotations: annotations
                .into_iter()
                .filter_map(|(name, text)| Some((name.into(), text?)))
                .collect(),
            link,
            daemon: self.daemon(name, check),
            incident: None,
            service_labels: Pairs::default(),
            since_ms: now.millis(),
            ended_ms: None,
            is_shared: check.slot.is_shared(),
        }
    }
}
