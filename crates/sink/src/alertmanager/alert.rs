//! An alert, and its forms in Alertmanager's API and on disk.

use std::{borrow::Cow, collections::BTreeMap, fmt, sync::Arc, time::Duration};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::page::timing::{ABSENCE, duration};
use rollcall_model::{
    Reason,
    clock::{self, Timestamp},
    compact::Pairs,
};
use rollcall_monitor::cluster::CONFIRMATION;

use crate::{delivery::Notification, messages::lasted};

pub(super) const CHECK_DOWN: &str = "RollcallCheckDown";
pub(super) const TARGET_DOWN: &str = "RollcallTargetDown";
pub(super) const CHECK_UNKNOWN: &str = "RollcallCheckUnknown";
pub(super) const SERVICE_WARNING: &str = "RollcallServiceWarning";
pub(super) const CERTIFICATE: &str = "RollcallCertificateExpiry";
pub(super) const WORKLOAD_DEGRADED: &str = "RollcallWorkloadDegraded";
pub(super) const NODE_LOST: &str = "RollcallNodeLost";

pub(super) const SEVERITIES: [&str; 2] = ["critical", "warning"];

/// The label that tells apart the alerts of daemons that each have targets of their own.
pub(super) const DAEMON: &str = "daemon";

/// The label that the pages of services with a common cause share, and the alerts about one certificate.
pub(super) const INCIDENT: &str = "incident";

/// The label of an alert that only says that an outage has grown.
pub(super) const NOW_DOWN: &str = "now_down";

/// The labels by which common configurations of Alertmanager group and inhibit. The shipped one uses neither.
pub(super) const SERVICE: &str = "service";
pub(super) const INSTANCE: &str = "instance";

/// The annotations that most templates show. The first is a title, and the second has the cause.
pub(super) const SUMMARY: &str = "summary";
pub(super) const DESCRIPTION: &str = "description";

/// The annotation of a page with the lines that a chat gets below the title.
pub(super) const INCIDENT_TEXT: &str = "incident_text";

/// The annotation that says when the service began to fail, or on a page when its outage began.
pub(super) const SINCE: &str = "since";

/// The annotation of an end that says for how long the service has failed.
const LASTED: &str = "lasted";

/// The annotation with the evidence of the incident.
pub(super) const CAUSE: &str = "cause";

/// The annotations with the evidence of one target's last probe.
pub(super) const OF_PROBE: [&str; 5] = ["address", "reason", "finding", "detail", "last_success"];

/// The annotation that says why an alert has ended, if not by a recovery.
pub(super) const CLOSED_BY: &str = "closed_by";

/// The annotation that says which authority has sent an alert.
pub(super) const ISSUER: &str = "hub_id";

/// The label `protocol` of a page for a stated verdict.
pub(super) const STATED_PROTOCOL: &str = "kubernetes";

/// After this long, another daemon may have raised an alert with the labels of one that has ended.
const FRESH_END: Duration = Duration::from_secs(4 * 60);

/// How long the alerts of an authority outlive it. Nobody else continues them, and its successor knows which to end.
const AUTHORITY_ABSENCE: Duration = Duration::from_secs(24 * 3600);

/// What an alert is about: all its labels but [`DAEMON`], [`INCIDENT`] and [`Alert::service_labels`].
pub(super) type Labels = Arc<BTreeMap<String, String>>;

/// An alert that fires or has ended, in the form in which it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Alert {
    pub(super) labels: Labels,
    /// The value of [`DAEMON`]; `None` if other daemons may send the same alert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) daemon: Option<ArcStr>,
    /// The value of [`INCIDENT`]. It is fixed when the alert begins, since another would be another alert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) incident: Option<ArcStr>,
    /// The labels of its service, with [`SERVICE`] and [`INSTANCE`]. They are fixed in the same way, and take precedence
    /// over `alerting.labels`.
    #[serde(default, skip_serializing_if = "Pairs::is_empty")]
    pub(super) service_labels: Pairs,
    pub(super) annotations: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) link: Option<String>,
    pub(super) since_ms: i64,
    /// When it was resolved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) ended_ms: Option<i64>,
    /// Whether it is about a shared check, for which another daemon may be responsible later.
    #[serde(default)]
    pub(super) is_shared: bool,
}

/// All labels of an alert, by which Alertmanager tells it from others.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Identity {
    pub(super) labels: Labels,
    daemon: Option<ArcStr>,
    incident: Option<ArcStr>,
    service_labels: Vec<(ArcStr, ArcStr)>,
}

/// An alert as Alertmanager's API takes it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Postable<'a> {
    labels: Cow<'a, BTreeMap<String, String>>,
    annotations: &'a BTreeMap<String, String>,
    starts_at: String,
    ends_at: String,
    #[serde(rename = "generatorURL", skip_serializing_if = "Option::is_none")]
    generator_url: Option<&'a str>,
}

/// The settings that decide for how long an alert is valid.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timing {
    pub(super) resend_interval: Duration,
    pub(super) lease: Duration,
}

/// The value of a label; empty if there is none.
pub(super) fn label<'a>(labels: &'a Labels, name: &str) -> &'a str {
    labels.get(name).map_or("", String::as_str)
}

impl Alert {
    pub(super) fn severity(&self) -> &str {
        label(&self.labels, "severity")
    }

    /// Whether it says that a service pages.
    pub(super) fn is_page(&self) -> bool {
        matches!(label(&self.labels, "alertname"), CHECK_DOWN | NODE_LOST)
            && self.severity() == "critical"
    }

    /// Whether it is about the certificate of a check that passes, so that no status shows its end.
    pub(super) fn is_of_passing_check(&self) -> bool {
        label(&self.labels, "alertname") == CERTIFICATE
            && self
                .annotations
                .get("reason")
                .is_none_or(|reason| reason != Reason::TlsExpired.as_str())
    }

    /// Whether it carries a stated verdict. The files of alerts have only the labels to tell that by.
    pub(super) fn is_stated(&self) -> bool {
        matches!(label(&self.labels, "alertname"), WORKLOAD_DEGRADED | NODE_LOST)
            || label(&self.labels, "protocol") == STATED_PROTOCOL
    }

    /// Whether no other daemon may raise it meanwhile, so that its end can be sent late.
    pub(super) fn has_one_sender(&self) -> bool {
        (self.daemon.is_some() && !self.is_shared) || self.is_stated()
    }

    /// Whether it says enough more than the same alert `before` to be sent ahead of its repetition. Of
    /// warnings there can be thousands, whose cause changes with each further one.
    pub(super) fn explains_more(&self, before: &Self) -> bool {
        let differs = |name: &str| self.annotations.get(name) != before.annotations.get(name);
        let is_reworded = [CAUSE, SUMMARY, INCIDENT_TEXT].into_iter().any(differs);
        self.annotations.contains_key(CAUSE)
            && (!before.annotations.contains_key(CAUSE)
                || (is_reworded && self.severity() == "critical"))
    }

    /// This alert with the start and the labels of the `known` one. With other labels, Alertmanager would take it for
    /// a new alert.
    pub(super) fn continuing(self, known: &Self) -> Self {
        Self {
            daemon: known.daemon.clone(),
            incident: known.incident.clone(),
            service_labels: known.service_labels.clone(),
            since_ms: known.since_ms,
            ..self
        }
    }

    pub(super) fn ended(&self, at: Timestamp) -> Arc<Self> {
        Arc::new(Self { ended_ms: Some(at.millis()), ..self.clone() })
    }

    /// Its end, with the length of the outage. The alert itself has begun later, at least by `notify_after`.
    pub(super) fn recovered(&self, at: Timestamp) -> Arc<Self> {
        let mut end = self.ended(at);
        let since = self.annotations.get(SINCE).and_then(|since| Timestamp::parse(since));
        // A target need not have failed for as long as its service.
        if let Some(since) = since.filter(|_| !self.labels.contains_key("target")) {
            let length = lasted(at.millis() - since.millis());
            Arc::make_mut(&mut end).annotations.insert(LASTED.to_owned(), length);
        }
        end
    }

    /// For how long Alertmanager is to believe it. An expiry reads as a recovery, so it must last until
    /// somebody else speaks, also if this daemon dies just before a repetition: the new owner of a shared
    /// check, the successor of an authority, or else the rule that says that the daemon is gone.
    pub(super) fn valid_for(&self, Timing { resend_interval, lease }: Timing) -> Duration {
        if self.is_stated() {
            return AUTHORITY_ABSENCE;
        }
        let takeover = if self.is_shared { lease + CONFIRMATION * 2 } else { Duration::ZERO };
        // A ticket that any daemon may continue is not worth the longer wait for its expiry.
        let is_lasting = self.daemon.is_some() || self.severity() == "critical";
        let absence = if is_lasting { duration(ABSENCE) } else { Duration::ZERO };
        resend_interval + takeover.max(absence).max(resend_interval * 3)
    }

    /// The alert as it is posted to an Alertmanager whose clock is `skew_ms` ahead. If it fires, that
    /// is to be believed for `valid_for`.
    pub(super) fn postable(
        &self,
        now: Timestamp,
        valid_for: Duration,
        skew_ms: i64,
    ) -> Postable<'_> {
        // The clock may have been set back, which must not put an end or a start into the future.
        let latest = self.ended_ms.map_or(now.millis(), |ended| ended.min(now.millis()));
        let end = if self.is_end() { latest } else { now.after(valid_for).millis() };
        let shown =
            |millis: i64| Timestamp::from_millis(millis.saturating_add(skew_ms)).to_string();
        let mut labels = Cow::Borrowed(&*self.labels);
        for (name, value) in [(DAEMON, &self.daemon), (INCIDENT, &self.incident)] {
            if let Some(value) = value {
                labels.to_mut().entry(name.to_owned()).or_insert_with(|| value.to_string());
            }
        }
        for (name, value) in &self.service_labels {
            labels.to_mut().insert(name.to_string(), value.to_string());
        }
        Postable {
            labels,
            annotations: &self.annotations,
            starts_at: shown(self.since_ms.min(latest)),
            ends_at: shown(end),
            generator_url: self.link.as_deref(),
        }
    }
}

impl Notification for Alert {
    type Subject = Identity;

    const IS_SUPERSEDED: bool = true;
    const EXPIRES: bool = true;
    const CAPACITY: usize = 100_000;
    const BATCH: usize = 256;

    fn subject(&self) -> Self::Subject {
        let of_service =
            self.service_labels.iter().map(|(name, value)| (name.clone(), value.clone()));
        Identity {
            labels: Arc::clone(&self.labels),
            daemon: self.daemon.clone(),
            incident: self.incident.clone(),
            service_labels: of_service.collect(),
        }
    }

    fn is_end(&self) -> bool {
        self.ended_ms.is_some()
    }

    /// A page mutes the warnings about its targets, so it begins before them and ends after them.
    fn rank(&self) -> u8 {
        match (self.severity() == "critical", self.is_end()) {
            (true, false) => 0,
            (false, _) => 1,
            (true, true) => 2,
        }
    }

    fn size(&self) -> usize {
        let pairs = self.labels.iter().chain(&self.annotations);
        let texts: usize = pairs.map(|(name, value)| name.len() + value.len() + 6).sum();
        let own: usize =
            self.service_labels.iter().map(|(name, value)| name.len() + value.len() + 6).sum();
        texts + own + self.link.as_ref().map_or(0, String::len) + 200
    }

    /// Whether an alert still fires after a restart is for the probes to say.
    fn is_saved(&self) -> bool {
        let is_fresh = |ended| clock::now().since(Timestamp::from_millis(ended)) < FRESH_END;
        self.ended_ms
            .is_some_and(|ended| self.daemon.is_some() || self.is_stated() || is_fresh(ended))
    }

    fn summary(self: &Arc<Self>) -> Arc<Self> {
        Arc::clone(self)
    }
}

impl fmt::Display for Alert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [name, service, check, target] =
            ["alertname", "service_name", "check", "target"].map(|name| label(&self.labels, name));
        let state = if self.is_end() { "resolved" } else { "firing" };
        let colon = if target.is_empty() { "" } else { ":" };
        write!(f, "{name} {state} for {target}{colon}{check} of {service}")
    }
}
