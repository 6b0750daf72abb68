//! Notices a Service that has lost its pods although they go on serving, as after a wrong change of its selector.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::Millis,
    workload::{Condition, Evidence, Link, MINUTE, STEADY, Tally, Verdict},
};
use rollcall_monitor::hub::{Report, Subject};

use super::{
    objects::Objects,
    pods::Owned,
    references::service_key,
    services::Service,
    summary::Key,
    workloads::{Workload, Workloads},
};
use crate::annotations::Kind;

/// What each watched Service last had.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Selections {
    /// The key is [`Service::key`].
    by_service: BTreeMap<u64, Selection>,
}

/// What a Service last had. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Selection {
    /// A digest of its selector.
    selector: u64,
    /// The workloads of its ready pods.
    workloads: Vec<Selected>,
    /// The UIDs of those pods.
    pods: Vec<ArcStr>,
    /// Since when it has been without them.
    lost: Option<Millis>,
    /// Present from its first outage on, so that the end of that reads as a recovery.
    verdict: Option<Verdict>,
}

/// A workload whose pods a Service has had. It is stored as an array.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(Key, bool)", into = "(Key, bool)")]
struct Selected {
    key: Key,
    /// Whether the Service selected its template, and so all its pods.
    had_all: bool,
}

impl Selections {
    /// Looks only at the Services that have changed, or that the `changed` workloads can matter to.
    pub(super) fn judge(
        &mut self,
        objects: &Objects,
        workloads: &Workloads<'_>,
        changed: &BTreeSet<Key>,
        now: Millis,
    ) {
        let namespaces: BTreeSet<_> = changed.iter().map(|key| &key.namespace).collect();
        let mut last = mem::take(&mut self.by_service);
        for service in objects.services.iter().filter(|service| service.is_watched) {
            let mut selection = last.remove(&service.key()).unwrap_or_default();
            let is_due = selection.lost.is_some()
                || selection.selector != service.digest()
                || selection.workloads.iter().any(|selected| changed.contains(&selected.key))
                || (selection.pods.is_empty() && namespaces.contains(&service.namespace));
            if is_due {
                selection.follow(service, objects, workloads, now);
            }
            self.by_service.insert(service.key(), selection);
        }
    }

    /// `None` unless the Service has lost its pods. It is then fine for a moment, and down after that.
    pub(super) fn loss(&self, namespace: &str, name: &str) -> Option<Verdict> {
        let selection = self.by_service.get(&service_key(namespace, name))?;
        selection.lost.is_some().then(|| selection.verdict.clone().unwrap_or_default())
    }

    /// Since when the Service with this key has been without its pods.
    pub(super) fn lost_since(&self, service: u64) -> Option<Millis> {
        self.by_service.get(&service)?.lost
    }

    /// A workload whose pods a Service has, or has lost.
    pub(super) fn workload_of(&self, service: u64) -> Option<&Key> {
        self.by_service.get(&service)?.workloads.first().map(|selected| &selected.key)
    }

    /// The reports on the Services that have had an outage.
    pub(super) fn reports(
        &self,
        objects: &Objects,
        workloads: &Workloads<'_>,
    ) -> impl Iterator<Item = Report> {
        objects.services.iter().filter_map(|service| {
            let Service { namespace, name, .. } = &**service;
            let mut verdict = self.by_service.get(&service.key())?.verdict.clone()?;
            let id = format!("{name}.{namespace}.svc");
            verdict.evidence.link = Some(Link { group: id.as_str().into(), summary: None });
            let led_to = self.workload_of(service.key());
            let profile = workloads.profile_of_service(namespace, name, &service.profile, led_to);
            let kind = Kind::Service.as_str().into();
            let plain = Subject::new(&id, &id, kind, namespace.clone(), name.clone())?;
            Some(Report::new(Arc::new(Subject { is_target: true, profile, ..plain }), verdict))
        })
    }

    pub(super) fn is_settled(&self) -> bool {
        self.by_service.values().all(|selection| selection.lost.is_none() || selection.is_down())
    }

    /// The Services that a successor has to know.
    pub(super) fn open(&self) -> Self {
        let lost = self.by_service.iter().filter(|(_, selection)| selection.lost.is_some());
        Self { by_service: lost.map(|(key, selection)| (*key, selection.clone())).collect() }
    }

    pub(super) fn adopt(&mut self, told: Self) {
        self.by_service.extend(told.by_service);
    }
}

impl Selection {
    fn is_down(&self) -> bool {
        self.verdict.as_ref().is_some_and(|verdict| verdict.condition == Condition::Down)
    }

    /// Takes in what the Service selects at present. While it has lost its pods, what it had before is kept.
    fn follow(
        &mut self,
        service: &Service,
        objects: &Objects,
        workloads: &Workloads<'_>,
        now: Millis,
    ) {
        let mut found = self.present(service, workloads);
        if found.pods.is_empty() {
            if let Some(left) = self.lost_workload(service, objects, workloads) {
                let since = self.lost.unwrap_or(now).min(now);
                self.lost = Some(since);
                // An operator takes a while to move a label such as `role: primary` to another pod.
                let is_role = !left.had_all && found.selector == self.selector;
                let wait = if is_role { MINUTE } else { STEADY };
                if now - since >= wait {
                    self.verdict = Some(down(&left.key, since));
                }
                return;
            }
            // The workloads are kept, since the Service may not select their next pods.
            found.workloads = mem::take(&mut self.workloads);
            found.workloads.retain(|Selected { key, had_all }| {
                *had_all && workloads.all.get(key).is_some_and(Workload::is_wanted)
            });
        }
        found.verdict = self.verdict.is_some().then(|| fine(found.pods.len()));
        *self = found;
    }

    /// The ready pods that the Service selects at present, and their workloads.
    fn present(&self, service: &Service, workloads: &Workloads<'_>) -> Self {
        let mut found = Self { selector: service.digest(), ..Self::default() };
        for (key, workload) in workloads.behind(service.key()) {
            let ready =
                workload.pods.iter().filter(|pod| pod.is_ready() && service.selects(&pod.labels));
            let before = found.pods.len();
            found.pods.extend(ready.map(|pod| pod.uid.clone()));
            if found.pods.len() == before {
                continue;
            }
            // The template is the first to change in a rollout.
            let had_all_before = found.selector == self.selector
                && self.workloads.iter().any(|last| last.key == *key && last.had_all);
            let had_all = had_all_before || workload.is_selected_by(service);
            found.workloads.push(Selected { key: key.clone(), had_all });
        }
        found
    }

    /// A workload that goes on without the Service, unless other pods take its place.
    fn lost_workload(
        &self,
        service: &Service,
        objects: &Objects,
        workloads: &Workloads<'_>,
    ) -> Option<Selected> {
        let left = self.workloads.iter().find(|selected| {
            let workload = workloads.all.get(&selected.key);
            workload.is_some_and(|workload| self.has_left(service, workload, selected.had_all))
        })?;
        // Pods that are starting are a matter of their workload, but they end no outage.
        let takes_its_place = |owned: &Arc<Owned>| {
            owned.owner.namespace == service.namespace
                && service.selects(&owned.labels)
                && if self.is_down() { owned.is_ready() } else { !owned.pod.is_ending }
        };
        if objects.pods.iter().any(takes_its_place) { None } else { Some(left.clone()) }
    }

    /// Whether a workload goes on without the Service. Replacing its pods mends nothing once that is so.
    fn has_left(&self, service: &Service, workload: &Workload<'_>, had_all: bool) -> bool {
        let was_its = |pod: &Owned| {
            self.pods.contains(&pod.uid) || (had_all && !workload.is_selected_by(service))
        };
        // Roles such as canary or replica are vacant at times.
        (had_all || service.digest() != self.selector || service.selects_primary)
            && workload.is_wanted()
            && (self.is_down() || workload.pods.iter().any(|pod| pod.is_ready() && was_its(pod)))
    }
}

impl From<(Key, bool)> for Selected {
    fn from((key, had_all): (Key, bool)) -> Self {
        Self { key, had_all }
    }
}

impl From<Selected> for (Key, bool) {
    fn from(Selected { key, had_all }: Selected) -> Self {
        (key, had_all)
    }
}

fn fine(selected: usize) -> Verdict {
    let cause =
        if selected > 0 { "it selects pods that serve" } else { "it has lost no pod that serves" };
    Verdict {
        evidence: Evidence { cause: cause.to_owned(), ..Evidence::default() },
        pods: Tally { wanted: 1, serving: 1, ..Tally::default() },
        ..Verdict::default()
    }
}

fn down(left: &Key, since: Millis) -> Verdict {
    let cause = format!(
        "it has no endpoints; its selector no longer matches the pods of {}",
        left.service()
    );
    Verdict {
        condition: Condition::Down,
        since,
        evidence: Evidence { cause, failing: 1, ..Evidence::default() },
        pods: Tally { wanted: 1, failing: 1, ..Tally::default() },
        ..Verdict::default()
    }
}
