//! What the hub keeps of controllers and nodes. All text from the API server is cut, and put on one line.

use std::{collections::BTreeMap, mem, time::Duration};

use arcstr::ArcStr;
use k8s_openapi::{
    api::{
        apps::v1::{DaemonSet, Deployment, StatefulSet},
        batch::v1::Job,
        core::v1::{self as core, PodTemplateSpec},
    },
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::{Resource, ResourceExt as _};
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::Millis,
    workload::{
        Controller, Kind, ReplicaFailure, Run, STEADY,
        node::{Mark, Node, Status},
    },
};
use rollcall_model::words;
use rollcall_source::kubernetes::Config;

use super::{messages, pods::family, services::Labels};
use crate::{
    annotations::{self, Annotations},
    events::Problems,
    profile::PartialProfile,
};

/// Most bytes of a name, which is also Kubernetes' limit, and of a kind.
pub(super) const MAX_NAME: usize = 253;
const MAX_KIND: usize = 63;

/// A node that is not ready since it was younger than this has never been.
const JOINING: Millis = 10_000;

/// The taints and conditions by which the usual autoscalers and clouds announce that a node goes.
const REMOVAL_NOTICES: [&str; 8] = [
    "ToBeDeletedByClusterAutoscaler",
    "karpenter.sh/disrupted",
    "karpenter.sh/disruption",
    "cloud.google.com/impending-node-termination",
    "aws-node-termination-handler/spot-itn",
    "PreemptScheduled",
    "PreemptionScheduled",
    "TerminateScheduled",
];

/// Names a workload.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct Key {
    pub(super) namespace: ArcStr,
    pub(super) name: ArcStr,
    pub(super) kind: ArcStr,
}

impl Key {
    pub(super) fn new(namespace: &str, name: &str, kind: &str) -> Self {
        Self {
            namespace: bounded(namespace, MAX_KIND),
            name: bounded(name, MAX_NAME),
            kind: bounded(kind, MAX_KIND),
        }
    }

    pub(super) fn service(&self) -> String {
        format!("{}.{}", self.name, self.namespace)
    }

    /// The id of its instance.
    pub(super) fn id(&self) -> String {
        format!("{}.{}.{}", self.name, self.namespace, self.kind.to_ascii_lowercase())
    }
}

/// A Deployment, a `StatefulSet`, a `DaemonSet` or a Job.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Owner {
    pub(super) key: Key,
    /// The workload that it is, or that it is a run of.
    pub(super) workload: Key,
    pub(super) is_watched: bool,
    /// Whether its pods opt in or out, if they say or it opts out for them.
    pub(super) probe: Option<bool>,
    /// Whether it asks to be watched itself.
    pub(super) opts_in: bool,
    /// Its own profile, or else its template's.
    pub(super) profile: PartialProfile,
    pub(super) depends_on: Option<String>,
    /// The labels of its template.
    pub(super) labels: Labels,
    /// The family of its pods, if each revision has a controller of its own.
    pub(super) family: Option<u64>,
    /// Whether Flagger keeps it to serve in place of the workload whose name lacks its `-primary`.
    pub(super) is_primary: bool,
    /// Whether it replaces a pod without waiting for that to have gone.
    pub(super) replaces_at_once: bool,
    /// Its own invalid annotations. Agents find those of its template on the pods.
    pub(super) problems: Option<Problems>,
    pub(super) controller: Controller,
}

impl Owner {
    fn new<K: Resource<DynamicType = ()>>(
        object: &K,
        template: &PodTemplateSpec,
        config: &Config,
    ) -> Option<Self> {
        let meta = object.meta();
        let namespace = meta.namespace.as_deref().filter(|namespace| config.selects(namespace))?;
        let none = BTreeMap::new();
        let template_annotations =
            template.metadata.as_ref().and_then(|meta| meta.annotations.as_ref());
        let template_annotations = template_annotations.unwrap_or(&none);
        let mut own = Annotations::of_controller(object.annotations(), template_annotations);
        let of_pods = Annotations::read(annotations::Kind::Pod, template_annotations);
        let problems = Problems::of(object, annotations::Kind::Pod, mem::take(&mut own.problems));
        let key = Key::new(namespace, meta.name.as_deref()?, &K::kind(&()));
        let labels = template.metadata.as_ref().and_then(|meta| meta.labels.as_ref());
        let probe = if own.probe == Some(false) { own.probe } else { of_pods.probe };
        let of_template =
            template.metadata.as_ref().map(|meta| PartialProfile::of(meta, &of_pods, config));
        Some(Self {
            workload: key.clone(),
            key,
            is_watched: config.watches(probe),
            probe,
            opts_in: own.probe == Some(true),
            profile: PartialProfile::of(meta, &own, config).or(&of_template.unwrap_or_default()),
            depends_on: of_pods.depends_on(namespace).or(own.depends_on(namespace)),
            labels: Labels::of(labels),
            family: labels.and_then(family),
            is_primary: meta.owner_references.iter().flatten().any(|owner| owner.kind == "Canary"),
            replaces_at_once: false,
            problems,
            controller: Controller {
                active: of_pods.active_replicas.or(own.active_replicas),
                created: millis(meta.creation_timestamp.as_ref()).unwrap_or_default(),
                is_deleted: meta.deletion_timestamp.is_some(),
                ..Controller::default()
            },
        })
    }

    fn wanting(mut self, replicas: i32, config: &Config) -> Self {
        // The hub cannot tell whether a pod is missing or has other labels.
        let sees_all = config.label_selector.is_empty();
        self.controller.wanted = sees_all.then(|| replicas.try_into().unwrap_or(0));
        self
    }

    pub(super) fn of_deployment(deployment: &Deployment, config: &Config) -> Option<Self> {
        let spec = deployment.spec.as_ref()?;
        let mut owner = Self::new(deployment, &spec.template, config)?;
        owner.replaces_at_once =
            spec.strategy.as_ref().and_then(|strategy| strategy.type_.as_deref())
                != Some("Recreate");
        let conditions = deployment.status.as_ref().and_then(|status| status.conditions.as_ref());
        for condition in conditions.into_iter().flatten() {
            let controller = &mut owner.controller;
            if condition.reason.as_deref() == Some("ProgressDeadlineExceeded") {
                controller.is_past_deadline = true;
            }
            if condition.type_ == "ReplicaFailure" && condition.status == "True" {
                let since = millis(condition.last_transition_time.as_ref()).unwrap_or_default();
                let reason = messages::start_of(condition.message.as_deref().unwrap_or_default());
                controller.replica_failure = Some(ReplicaFailure { since, reason });
            }
        }
        Some(owner.wanting(spec.replicas.unwrap_or(1), config))
    }

    pub(super) fn of_stateful_set(set: &StatefulSet, config: &Config) -> Option<Self> {
        let spec = set.spec.as_ref()?;
        let owner = Self::new(set, &spec.template, config)?;
        Some(owner.wanting(spec.replicas.unwrap_or(1), config))
    }

    pub(super) fn of_daemon_set(set: &DaemonSet, config: &Config) -> Option<Self> {
        let mut owner = Self::new(set, &set.spec.as_ref()?.template, config)?;
        owner.controller.kind = Kind::PerNode;
        let wanted = set.status.as_ref().map_or(0, |status| status.desired_number_scheduled);
        Some(owner.wanting(wanted, config))
    }

    pub(super) fn of_job(job: &Job, config: &Config) -> Option<Self> {
        let mut owner = Self::new(job, &job.spec.as_ref()?.template, config)?;
        owner.controller.kind = Kind::Job;
        let mut owners = job.metadata.owner_references.iter().flatten();
        if let Some(schedule) = owners.find(|owner| owner.kind == "CronJob") {
            owner.workload = Key::new(&owner.key.namespace, &schedule.name, "CronJob");
            owner.controller.kind = Kind::CronJob;
            // That one of its Jobs is being deleted says nothing about the CronJob.
            owner.controller.is_deleted = false;
        }
        let mut conditions =
            job.status.iter().flat_map(|status| status.conditions.iter().flatten());
        let end = conditions.find(|condition| {
            condition.status == "True" && ["Complete", "Failed"].contains(&&*condition.type_)
        });
        owner.controller.run = end.map(|end| {
            let why = end.message.as_ref().or(end.reason.as_ref()).unwrap_or(&end.type_);
            Run {
                name: owner.key.name.clone(),
                ended: millis(end.last_transition_time.as_ref()).unwrap_or_default(),
                failure: (end.type_ == "Failed").then(|| messages::start_of(why)),
            }
        });
        let deleted = millis(job.metadata.deletion_timestamp.as_ref());
        if deleted.is_some_and(|at| owner.has_just_finished(at)) {
            owner.controller.is_deleted = false;
        }
        Some(owner)
    }

    /// If a Job is deleted this soon, Kubernetes has cleaned it up, and nobody has dealt with its failure.
    pub(super) fn has_just_finished(&self, now: Millis) -> bool {
        self.controller.run.as_ref().is_some_and(|run| now - run.ended < STEADY)
    }
}

/// A node with what identifies it.
#[derive(Debug, PartialEq)]
pub(super) struct Machine {
    pub(super) name: ArcStr,
    pub(super) uid: ArcStr,
    pub(super) node: Node,
}

pub(super) fn node(node: &core::Node, removal_taints: &[String]) -> Option<Machine> {
    let created = millis(node.metadata.creation_timestamp.as_ref()).unwrap_or_default();
    let conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let ready = conditions.clone().find(|condition| condition.type_ == "Ready");
    let since =
        ready.and_then(|ready| millis(ready.last_transition_time.as_ref())).unwrap_or(created);
    let status = match ready {
        Some(ready) if ready.status == "True" => Status::Ready,
        Some(ready) if ready.reason.as_deref() == Some("NodeStatusNeverUpdated") => Status::New,
        Some(ready) if ready.status == "Unknown" => Status::Silent,
        Some(ready) if since > created + JOINING => {
            Status::NotReady(messages::start_of(ready.message.as_deref().unwrap_or_default()))
        }
        Some(_) | None => Status::New,
    };
    let taints =
        node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).map(|taint| &taint.key);
    let holding = conditions.filter(|condition| condition.status == "True");
    let mut notices = taints.chain(holding.map(|condition| &condition.type_));
    let is_cordoned = node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true));
    let is_announced = notices.any(|notice| {
        REMOVAL_NOTICES.contains(&notice.as_str()) || removal_taints.contains(notice)
    });
    let mark = if is_announced {
        Mark::RemovalTaint
    } else if is_cordoned || node.metadata.deletion_timestamp.is_some() {
        Mark::Cordon
    } else {
        Mark::None
    };
    Some(Machine {
        name: bounded(node.metadata.name.as_deref()?, MAX_NAME),
        uid: node.metadata.uid.as_deref().unwrap_or_default().into(),
        node: Node { status, since, mark },
    })
}

pub(super) fn millis(time: Option<&Time>) -> Option<Millis> {
    time.map(|Time(time)| time.as_millisecond())
}

pub(super) fn millis_of(time: Duration) -> Millis {
    Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX)
}

/// At most so many bytes of a text, on one line and without the marks of a [quote](rollcall_judge::quote).
pub(super) fn bounded(text: &str, most: usize) -> ArcStr {
    let is_cut = text.len() > most;
    let room = if is_cut { most - '…'.len_utf8() } else { most };
    let kept = words::head(text, room).chars().map(|c| match c {
        '"' => '\'',
        _ if c.is_control() => ' ',
        _ => c,
    });
    kept.chain(is_cut.then_some('…')).collect::<String>().into()
}
