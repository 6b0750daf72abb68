//! Fetches the Warning Events that verdicts ask for. The hub watches none, since a large cluster has too many.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    time::Duration,
};

use arcstr::ArcStr;
use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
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

/// The API server has no index of Events. It reads all those of a namespace, which can take seconds.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Most requests that are under way. A slow namespace leaves room for the others.
const AT_ONCE: usize = 24;
const AT_ONCE_IN_NAMESPACE: usize = 8;

/// Most Events of one object.
const MAX_EVENTS: u32 = 200;

/// The further reasons for which kubelet starts no container. Others, such as a policy's audit, write warnings too.
const SETUP_FAILURES: [&str; 7] = [
    "Failed",
    "FailedCreatePodContainer",
    "FailedPostStartHook",
    "FailedPrepareDynamicResources",
    "FailedSync",
    "FileSystemResizeFailed",
    "InspectFailed",
];

/// The Events of one object, or why they cannot be listed.
type Listed = Result<Vec<Event>, String>;

/// The inquiries of the last verdicts, and their answers.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    /// The inquiry into each workload that has one.
    entries: BTreeMap<Key, Entry>,
    /// The requests that are under way, and the workloads that they are about.
    requests: FuturesUnordered<BoxFuture<'static, Answer>>,
    asked: BTreeSet<Key>,
    /// When a request has failed in each namespace, while that is recent.
    failed: BTreeMap<ArcStr, Millis>,
    /// Whether the last request has failed.
    is_failing: bool,
    has_changed: bool,
}

struct Answer {
    key: Key,
    inquiry: Inquiry,
    listed: Listed,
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

    /// Begins the requests that are due, those for outages first. Returns whether one is the first for its inquiry.
    pub(super) fn ask<F: Future<Output = Listed> + Send + 'static>(
        &mut self,
        list: impl Fn(Key, Inquiry) -> F,
        now: Millis,
    ) -> bool {
        self.failed.retain(|_, at| (now - *at).abs() < MINUTE);
        let is_due = |(key, entry): &(&Key, &Entry)| {
            entry.is_due(now)
                && !self.asked.contains(key)
                && !self.failed.contains_key(&key.namespace)
        };
        let mut due: Vec<_> = self.entries.iter().filter(is_due).collect();
        due.sort_by_key(|(_, entry)| (entry.answered.is_some(), !entry.is_down));
        let mut has_first = false;
        for (key, entry) in due {
            if self.asked.len() == AT_ONCE {
                break;
            }
            let neighbours = self.asked.iter().filter(|other| other.namespace == key.namespace);
            if neighbours.count() < AT_ONCE_IN_NAMESPACE {
                let (key, inquiry) = (key.clone(), entry.inquiry.clone());
                has_first |= entry.answered.is_none();
                self.asked.insert(key.clone());
                let request = list(key.clone(), inquiry.clone());
                self.requests
                    .push(request.map(move |listed| Answer { key, inquiry, listed }).boxed());
            }
        }
        has_first
    }

    /// Takes in the answers as they come, until no request is under way. If it is cancelled, the requests go on at its
    /// next call.
    pub(super) async fn receive(&mut self, now: impl Fn() -> Millis) {
        while let Some(Answer { key, inquiry, listed }) = self.requests.next().await {
            self.asked.remove(&key);
            match listed {
                Ok(events) => {
                    self.is_failing = false;
                    let entry = self.entries.get_mut(&key).filter(|entry| entry.inquiry == inquiry);
                    self.has_changed |= entry.is_some_and(|entry| entry.answer(&events, now()));
                }
                Err(error) => {
                    if !mem::replace(&mut self.is_failing, true) {
                        info!(%error, "Cannot list Events, so some causes say less; will retry");
                    }
                    self.failed.insert(key.namespace, now());
                }
            }
        }
    }

    /// Whether an answer has changed a warning since the last call.
    pub(super) const fn take_change(&mut self) -> bool {
        mem::replace(&mut self.has_changed, false)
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
pub(super) async fn list(client: Client, key: Key, inquiry: Inquiry) -> Listed {
    let (kind, name) = inquiry.pod.as_ref().map_or((&*key.kind, &key.name), |pod| ("Pod", pod));
    let fields = format!("involvedObject.kind={kind},involvedObject.name={name}");
    let params = ListParams::default().fields(&fields).limit(MAX_EVENTS);
    let api = Api::namespaced(client, &key.namespace);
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
        (Topic::Setup, _) if SETUP_FAILURES.contains(&reason) => Finding::Setup,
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
