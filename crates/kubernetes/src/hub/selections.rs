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
    pods::Owned,
    references::service_key,
    services::Service,
    summary::Key,
    verdicts::Objects,
    workloads::{Workload, Workloads},
};
use crate::annotations::Kind;

/// By the key of the Service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Selections(BTreeMap<u64, Selection>);

/// What a Service last had. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Selection {
    /// A digest of its selector.
    selector: u64,
    /// The workloads of its ready pods, each with whether it selected their template, and so all their pods.
    workloads: Vec<(Key, bool)>,
    /// The UIDs of those pods.
    pods: Vec<ArcStr>,
    /// Since when it has been without them.
    lost: Option<Millis>,
    /// Present from its first outage on, so that the end of that reads as a recovery.
    verdict: Option<Verdict>,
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
        let namespaces: BTreeSet<_> = changed.iter().map(|it| &it.namespace).collect();
        let mut last = mem::take(&mut self.0);
        for service in objects.services.iter().filter(|it| it.is_watched) {
            let mut selection = last.remove(&service.key()).unwrap_or_default();
            let is_due = selection.lost.is_some()
                || selection.selector != service.digest()
                || selection.workloads.iter().any(|it| changed.contains(&it.0))
                || (selection.pods.is_empty() && namespaces.contains(&service.namespace));
            if is_due {
                selection.follow(service, objects, workloads, now);
            }
            self.0.insert(service.key(), selection);
        }
    }

    /// `None` unless the Service has lost its pods. It is then fine for a moment, and down after that.
    pub(super) fn loss(&self, namespace: &str, name: &str) -> Option<Verdict> {
        let selection = self.0.get(&service_key(namespace, name))?;
        selection.lost.map(|_| selection.verdict.clone().unwrap_or_default())
    }

    /// Since when the Service with this key has been without its pods.
    pub(super) fn lost_since(&self, service: u64) -> Option<Millis> {
        self.0.get(&service)?.lost
    }

    /// A workload whose pods a Service has, or has lost.
    pub(super) fn workload_of(&self, service: u64) -> Option<&Key> {
        self.0.get(&service)?.workloads.first().map(|it| &it.0)
    }

    /// Those on the Services that have had an outage.
    pub(super) fn reports(
        &self,
        objects: &Objects,
        workloads: &Workloads<'_>,
    ) -> impl Iterator<Item = Report> {
        objects.services.iter().filter_map(|service| {
            let mut verdict = self.0.get(&service.key())?.verdict.clone()?;
            let id = format!("{}.{}.svc", service.name, service.namespace);
            verdict.evidence.link = Some(Link { group: id.as_str().into(), summary: None });
            let names =
                [Kind::Service.as_str().into(), service.namespace.clone(), service.name.clone()];
            let profile = workloads.profile_of_service(
                (&service.namespace, &service.name),
                &service.profile,
                self.workload_of(service.key()),
            );
            let subject = Subject { is_target: true, profile, ..Subject::new(&id, &id, names)? };
            Some(Report::new(Arc::new(subject), verdict))
        })
    }

    pub(super) fn is_settled(&self) -> bool {
        self.0.values().all(|it| it.lost.is_none() || it.is_down())
    }

    /// Those that a successor has to know.
    pub(super) fn open(&self) -> Self {
        let lost = self.0.iter().filter(|it| it.1.lost.is_some());
        Self(lost.map(|(key, it)| (*key, it.clone())).collect())
    }

    pub(super) fn adopt(&mut self, told: Self) {
        self.0.extend(told.0);
    }
}

impl Selection {
    fn is_down(&self) -> bool {
        self.verdict.as_ref().is_some_and(|it| it.condition == Condition::Down)
    }

    fn follow(
        &mut self,
        service: &Service,
        objects: &Objects,
        workloads: &Workloads<'_>,
        now: Millis,
    ) {
        let mut found = Self { selector: service.digest(), ..Self::default() };
        for (key, workload) in workloads.behind(service.key()) {
            let ready =
                workload.pods.iter().filter(|it| it.is_ready() && service.selects(&it.labels));
            let before = found.pods.len();
            found.pods.extend(ready.map(|it| it.uid.clone()));
            if found.pods.len() > before {
                // The template is the first to change in a rollout.
                let had_all = found.selector == self.selector
                    && self.workloads.contains(&(key.clone(), true));
                found.workloads.push((key.clone(), had_all || workload.is_selected_by(service)));
            }
        }
        // Pods that are starting are a matter of their workload, but they end no outage.
        let counts = |it: &Arc<Owned>| {
            it.owner.namespace == service.namespace
                && service.selects(&it.labels)
                && if self.is_down() { it.is_ready() } else { !it.pod.is_ending }
        };
        let left = self.workloads.iter().find(|(key, had_all)| {
            found.pods.is_empty()
                && workloads.all.get(key).is_some_and(|it| self.has_left(service, it, *had_all))
        });
        let Some((key, had_all)) = left.filter(|_| !objects.pods.iter().any(counts)) else {
            found.verdict = self.verdict.as_ref().map(|_| fine(found.pods.len()));
            if found.pods.is_empty() {
                // It may not select their next pods.
                found.workloads = mem::take(&mut self.workloads);
                found
                    .workloads
                    .retain(|it| it.1 && workloads.all.get(&it.0).is_some_and(Workload::is_wanted));
            }
            *self = found;
            return;
        };
        let since = *self.lost.insert(self.lost.unwrap_or(now).min(now));
        // An operator takes a while to move a label such as `role: primary` to another pod.
        let is_role = !had_all && found.selector == self.selector;
        if now - since >= if is_role { MINUTE } else { STEADY } {
            self.verdict = Some(down(key, since));
        }
    }

    /// Whether a workload goes on without the Service. Replacing its pods mends nothing once that is so.
    fn has_left(&self, service: &Service, workload: &Workload<'_>, had_all: bool) -> bool {
        let was_its = |pod: &Owned| {
            self.pods.contains(&pod.uid) || (had_all && !workload.is_selected_by(service))
        };
        // Roles such as canary or replica are vacant at times.
        (had_all || service.digest() != self.selector || service.selects_primary)
            && workload.is_wanted()
            && (self.is_down() || workload.pods.iter().any(|it| it.is_ready() && was_its(it)))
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
