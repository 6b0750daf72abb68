//! Fetches the Warning Events that verdicts ask for. The hub watches none, since a large cluster has too many.

use std::{collections::BTreeMap, mem, time::Duration};

use futures_util::{TryFutureExt as _, future::join_all};
use k8s_openapi::{api::core::v1::Event, apimachinery::pkg::apis::meta::v1::MicroTime};
use kube::{Api, Client, api::ListParams};
use tokio::time::timeout;
use tracing::info;

use rollcall_judge::workload::{
    Condition, MINUTE, STEADY,
    warning::{Finding, Inquiry, Topic, Warning},
};
use rollcall_model::Millis;
use rollcall_monitor::hub::{Report, Reports};

use super::{
    messages,
    summary::{Key, millis},
};

/// A verdict may fall due while one request is under way, and then waits for its own as well.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Most requests for one round of verdicts, and most Events of one object.
const AT_ONCE: usize = 8;
const MAX_EVENTS: u32 = 200;

/// The inquiries of the last verdicts, and their answers.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    /// The inquiry into each workload that has one.
    entries: BTreeMap<Key, Entry>,
    /// When a request last failed, unless one has succeeded since.
    failed: Option<Millis>,
}

#[derive(Debug)]
struct Entry {
    inquiry: Inquiry,
    is_down: bool,
    answered: Option<Answered>,
    warning: Option<Warning>,
}

/// When the Events for an inquiry were first listed, and when last.
#[derive(Debug, Clone, Copy)]
struct Answered {
    first: Millis,
    last: Millis,
}

/// A Warning Event that answers an inquiry.
struct Clue<'a> {
    at: Millis,
    finding: Finding,
    message: &'a str,
}

impl Warnings {
    pub(super) fn all(&self) -> BTreeMap<Key, Warning> {
        let each = self.entries.iter();
        each.filter_map(|(key, entry)| Some((key.clone(), entry.warning.clone()?))).collect()
    }

    /// Takes the inquiries of new verdicts. Returns whether they have been given a warning that is no longer theirs.
    pub(super) fn follow(&mut self, reports: &Reports) -> bool {
        let mut last = mem::take(&mut self.entries);
        for Report { subject, verdict, .. } in reports.values().flatten() {
            let Some(inquiry) = verdict.evidence.inquiry.clone() else { continue };
            // An inquiry without a pod asks why none can be created. A Deployment has that in its status.
            if inquiry.pod.is_none() && !["StatefulSet", "DaemonSet"].contains(&&*subject.kind) {
                continue;
            }
            let key = Key::new(&subject.namespace, &subject.name, &subject.kind);
            // A warning on the same topic stays until a new inquiry has had its own answer.
            let is_on_topic =
                last.get(&key).is_some_and(|known| known.inquiry.topic == inquiry.topic);
            let known = if is_on_topic { last.remove(&key) } else { None };
            let entry = Entry {
                is_down: verdict.condition == Condition::Down,
                answered: known
                    .as_ref()
                    .filter(|known| known.inquiry == inquiry)
                    .and_then(|known| known.answered),
                warning: known.and_then(|known| known.warning),
                inquiry,
            };
            self.entries.insert(key, entry);
        }
        last.values().any(|entry| entry.warning.is_some())
    }

    /// Makes the requests that are due, those for outages first. Returns whether a warning has changed.
    pub(super) async fn fetch<F: Future<Output = Result<Vec<Event>, String>>>(
        &mut self,
        list: impl Fn(Key, Inquiry) -> F,
        now: Millis,
    ) -> bool {
        if self.failed.is_some_and(|at| (now - at).abs() < MINUTE) {
            return false;
        }
        let mut due: Vec<_> =
            self.entries.iter_mut().filter(|(_, entry)| entry.is_due(now)).collect();
        due.sort_by_key(|(_, entry)| (entry.answered.is_some(), !entry.is_down));
        let requests = due.into_iter().take(AT_ONCE).map(|(key, entry)| {
            let listing = list(key.clone(), entry.inquiry.clone());
            listing.map_ok(move |events| entry.answer(&events, now))
        });
        let results = join_all(requests.collect::<Vec<_>>()).await;
        if results.iter().any(Result::is_ok) {
            self.failed = None;
        } else if let Some(Err(error)) = results.first() {
            if self.failed.is_none() {
                info!(%error, "Cannot list Events, so some causes say less; will retry");
            }
            self.failed = Some(now);
        }
        results.contains(&Ok(true))
    }
}

impl Entry {
    /// The pause doubles with each request.
    fn is_due(&self, now: Millis) -> bool {
        self.answered
            .is_none_or(|Answered { first, last }| (now - last).abs() >= STEADY.max(last - first))
    }

    /// Takes in the Events that have been listed. Returns whether its warning has changed.
    fn answer(&mut self, events: &[Event], now: Millis) -> bool {
        let first = self.answered.map(|answered| answered.first);
        self.answered = Some(Answered { first: first.unwrap_or(now), last: now });
        // Events expire after an hour, which does not end what they have said.
        if events.is_empty() && first.is_some() {
            return false;
        }
        let found = newest(events, &self.inquiry).map(|Clue { finding, message, .. }| {
            let known = self.warning.as_ref().filter(|known| known.finding == finding);
            let noticed = known.map_or(now, |known| known.noticed);
            Warning { finding, message: messages::of_event(finding, message), noticed }
        });
        let has_changed = found != self.warning;
        self.warning = found;
        has_changed
    }
}

/// The Events of the object that an inquiry into a workload is about.
pub(super) async fn list(
    client: &Client,
    key: Key,
    inquiry: Inquiry,
) -> Result<Vec<Event>, String> {
    let (kind, name) = inquiry.pod.as_ref().map_or((&*key.kind, &key.name), |pod| ("Pod", pod));
    let fields = format!("involvedObject.kind={kind},involvedObject.name={name}");
    let params = ListParams::default().fields(&fields).limit(MAX_EVENTS);
    let api = Api::namespaced(client.clone(), &key.namespace);
    let answer =
        timeout(TIMEOUT, Box::pin(api.list(&params))).await.map_err(|error| error.to_string())?;
    answer.map(|list| list.items).map_err(|error| error.to_string())
}

/// The newest Warning Event that answers an inquiry.
fn newest<'a>(events: &'a [Event], inquiry: &Inquiry) -> Option<Clue<'a>> {
    let is_of_container = |event: &&Event| {
        let path = event.involved_object.field_path.as_deref().unwrap_or_default();
        inquiry.container.as_ref().is_none_or(|name| path.ends_with(&format!("{{{name}}}")))
    };
    let own = events.iter().filter(is_of_container).filter(|event| time_of(event) >= inquiry.since);
    let warnings = own.clone().filter(|event| event.type_.as_deref() == Some("Warning"));
    let clues = warnings.filter_map(|event| {
        let message = event.message.as_deref()?;
        let finding = finding(inquiry.topic, event.reason.as_deref()?, message)?;
        Some(Clue { at: time_of(event), finding, message })
    });
    // After a while kubelet adds that it has waited in vain, which does not say for what.
    let clue = clues
        .max_by_key(|clue| (!clue.message.starts_with("Unable to attach or mount"), clue.at))?;
    // kubelet pulls images only once the rest is set up.
    let mut pulls =
        own.filter(|event| matches!(event.reason.as_deref(), Some("Pulling" | "Pulled")));
    let is_past = inquiry.topic == Topic::Setup && pulls.any(|pull| time_of(pull) >= clue.at);
    (!is_past).then_some(clue)
}

fn finding(topic: Topic, reason: &str, message: &str) -> Option<Finding> {
    let is_of = |probe: &str| reason == "Unhealthy" && message.starts_with(probe);
    let is_missing =
        message.ends_with("\" not found") || message.contains("references non-existent");
    Some(match (topic, reason) {
        (Topic::Pull, "Failed") if message.starts_with("Failed to pull") => Finding::Pull,
        (Topic::Setup, "FailedMount") if is_missing => Finding::MissingVolume,
        (Topic::Setup, "FailedMount" | "FailedAttachVolume" | "FailedMapVolume") => Finding::Mount,
        (Topic::Setup, "FailedCreatePodSandBox" | "NetworkNotReady") => Finding::Sandbox,
        (Topic::Setup, _) if reason != "FailedScheduling" => Finding::Setup,
        (Topic::Kill, _) if is_of("Liveness") => Finding::LivenessKill,
        (Topic::Kill, _) if is_of("Startup") => Finding::StartupKill,
        (Topic::Probe, _) if is_of("Readiness") || is_of("Startup") => Finding::Probe,
        (Topic::Creation, "FailedCreate") => Finding::Refusal,
        _ => return None,
    })
}

fn time_of(event: &Event) -> Millis {
    let series = event.series.as_ref().and_then(|series| series.last_observed_time.as_ref());
    let precise = series.or(event.event_time.as_ref()).map(|MicroTime(time)| time.as_millisecond());
    millis(event.last_timestamp.as_ref()).max(precise).unwrap_or_default()
}
