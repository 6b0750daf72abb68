//! Fetches the Warning Events that verdicts ask for. The hub watches none, since a large cluster has too many.

use std::{collections::BTreeMap, time::Duration};

use futures_util::{TryFutureExt as _, future::join_all};
use k8s_openapi::api::core::v1::Event;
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

#[derive(Debug, Default)]
pub(super) struct Warnings {
    entries: BTreeMap<Key, Entry>,
    /// When a request last failed, unless one has succeeded since.
    failed: Option<Millis>,
}

#[derive(Debug)]
struct Entry {
    inquiry: Inquiry,
    is_down: bool,
    /// When it was first answered, and when last.
    answered: Option<(Millis, Millis)>,
    warning: Option<Warning>,
}

impl Warnings {
    pub(super) fn all(&self) -> BTreeMap<Key, Warning> {
        let each = self.entries.iter();
        each.filter_map(|(key, it)| Some((key.clone(), it.warning.clone()?))).collect()
    }

    /// Takes the inquiries of new verdicts. Returns whether they have been given a warning that is no longer theirs.
    pub(super) fn follow(&mut self, reports: &Reports) -> bool {
        let mut last = std::mem::take(&mut self.entries);
        for Report { subject, verdict, .. } in reports.values().flatten() {
            let Some(inquiry) = verdict.evidence.inquiry.clone() else { continue };
            // A Deployment has that in its status.
            if inquiry.pod.is_none() && !["StatefulSet", "DaemonSet"].contains(&&*subject.kind) {
                continue;
            }
            let key = Key::new(&subject.namespace, &subject.name, &subject.kind);
            let is_on_topic = last.get(&key).is_some_and(|it| it.inquiry.topic == inquiry.topic);
            let known = is_on_topic.then(|| last.remove(&key)).flatten();
            let entry = Entry {
                is_down: verdict.condition == Condition::Down,
                answered: known
                    .as_ref()
                    .filter(|it| it.inquiry == inquiry)
                    .and_then(|it| it.answered),
                warning: known.and_then(|it| it.warning),
                inquiry,
            };
            self.entries.insert(key, entry);
        }
        last.values().any(|it| it.warning.is_some())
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
        let mut due: Vec<_> = self.entries.iter_mut().filter(|it| it.1.is_due(now)).collect();
        due.sort_by_key(|(_, it)| (it.answered.is_some(), !it.is_down));
        let requests = due.into_iter().take(AT_ONCE).map(|(key, entry)| {
            let listing = list(key.clone(), entry.inquiry.clone());
            listing.map_ok(move |events| entry.answer(&events, now))
        });
        let results = join_all(requests.collect::<Vec<_>>()).await;
        if results.iter().any(Result::is_ok) {
            self.failed = None;
        } else if let Some(Err(error)) = results.first()
            && self.failed.replace(now).is_none()
        {
            info!(%error, "Cannot list Events, so some causes say less; will retry");
        }
        results.contains(&Ok(true))
    }
}

impl Entry {
    /// The pause doubles with each request.
    fn is_due(&self, now: Millis) -> bool {
        self.answered.is_none_or(|(first, last)| (now - last).abs() >= STEADY.max(last - first))
    }

    /// Returns whether its warning has changed.
    fn answer(&mut self, events: &[Event], now: Millis) -> bool {
        let first = self.answered.map(|it| it.0);
        self.answered = Some((first.unwrap_or(now), now));
        // Events expire after an hour.
        if events.is_empty() && first.is_some() {
            return false;
        }
        let found = newest(events, &self.inquiry).map(|(finding, text)| {
            let known = self.warning.as_ref().filter(|it| it.finding == finding);
            let noticed = known.map_or(now, |it| it.noticed);
            Warning { finding, message: messages::of_event(finding, text), noticed }
        });
        std::mem::replace(&mut self.warning, found) != self.warning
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
        timeout(TIMEOUT, Box::pin(api.list(&params))).await.map_err(|it| it.to_string())?;
    answer.map(|it| it.items).map_err(|it| it.to_string())
}

/// The finding and the message of the newest Warning Event that answers an inquiry.
fn newest<'a>(events: &'a [Event], inquiry: &Inquiry) -> Option<(Finding, &'a str)> {
    let is_of_container = |event: &&Event| {
        let path = event.involved_object.field_path.as_deref().unwrap_or_default();
        inquiry.container.as_ref().is_none_or(|name| path.ends_with(&format!("{{{name}}}")))
    };
    let own = events.iter().filter(is_of_container).filter(|it| time_of(it) >= inquiry.since);
    let warnings = own.clone().filter(|it| it.type_.as_deref() == Some("Warning"));
    let answers = warnings.filter_map(|event| {
        let message = event.message.as_deref()?;
        let finding = finding(inquiry.topic, event.reason.as_deref()?, message)?;
        Some((time_of(event), finding, message))
    });
    let answers: Vec<_> = answers.collect();
    // After a while kubelet adds that it has waited in vain, which does not say for what.
    let (at, finding, message) = *answers
        .iter()
        .max_by_key(|(at, _, message)| (!message.starts_with("Unable to attach or mount"), *at))?;
    // kubelet pulls images only once the rest is set up.
    let mut pulls = own.filter(|it| matches!(it.reason.as_deref(), Some("Pulling" | "Pulled")));
    let is_past = inquiry.topic == Topic::Setup && pulls.any(|it| time_of(it) >= at);
    (!is_past).then_some((finding, message))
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
    let series = event.series.as_ref().and_then(|it| it.last_observed_time.as_ref());
    let precise = series.or(event.event_time.as_ref()).map(|it| it.0.as_millisecond());
    millis(event.last_timestamp.as_ref()).max(precise).unwrap_or_default()
}
