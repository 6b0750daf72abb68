//! Sorts pods into workloads, and finds those behind a Service.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::Arc,
};

use arcstr::ArcStr;

use rollcall_judge::workload::{
    Controller, Demand, Kind, MINUTE, ReplicaFailure, Tracker, target::Backend, warning::Finding,
};
use rollcall_model::Millis;
use rollcall_monitor::{hub::Subject, profiles::Profile};

use super::{
    objects::Objects,
    pods::Owned,
    references::service_key,
    services::{Labels, Service},
    summary::Key,
};
use crate::{namespaces::Namespaces, profile::PartialProfile};

/// A controller, or what its pods tell of it, with these pods.
#[derive(Debug, Default)]
pub(super) struct Workload<'a> {
    pub(super) controller: Controller,
    depends_on: Option<&'a String>,
    /// The labels of its template, which count even while it has no pod.
    labels: Option<&'a Labels>,
    /// The profile of its newest controller, or else of its newest pod.
    profile: Option<DatedProfile<'a>>,
    family: Option<u64>,
    is_primary: bool,
    pub(super) pods: Vec<&'a Arc<Owned>>,
    is_watched: bool,
}

/// The profile of an object, and when that object was created.
#[derive(Debug, Clone, Copy)]
struct DatedProfile<'a> {
    created: Millis,
    own: &'a PartialProfile,
}

impl<'a> Workload<'a> {
    fn offer_profile(&mut self, created: Millis, profile: &'a PartialProfile) {
        if self.profile.is_none_or(|known| known.created <= created) {
            self.profile = Some(DatedProfile { created, own: profile });
        }
    }

    /// Whether it is meant to have pods.
    pub(super) fn is_wanted(&self) -> bool {
        let Controller { is_deleted, wanted, .. } = self.controller;
        if is_deleted {
            return false;
        }
        match wanted {
            Some(count) => count > 0,
            None => self.pods.iter().any(|owned| !owned.pod.is_ending),
        }
    }

    pub(super) fn newest_pod(&self) -> Option<&'a Owned> {
        self.pods.iter().copied().max_by_key(|owned| owned.pod.created).map(Arc::as_ref)
    }

    /// Whether a Service selects its template.
    pub(super) fn is_selected_by(&self, service: &Service) -> bool {
        self.labels.is_some_and(|labels| service.selects(labels))
    }

    fn serves(&self) -> bool {
        self.pods.iter().any(|pod| pod.is_ready())
    }
}

/// The workloads that are watched.
#[derive(Debug)]
pub(super) struct Workloads<'a> {
    pub(super) all: BTreeMap<&'a Key, Workload<'a>>,
    /// The Services by [`Service::key`].
    services: HashMap<u64, &'a Service>,
    namespaces: &'a Namespaces,
    /// Whether any workload has a label of its own.
    has_labels: bool,
    /// The keys of the Services of the cluster's DNS.
    pub(super) dns: Vec<u64>,
}

impl<'a> Workloads<'a> {
    /// Sorts the pods and owners into workloads. The `awaited` workloads are included even without an object.
    pub(super) fn sort(objects: &'a Objects, awaited: &'a BTreeSet<Key>, sees_all: bool) -> Self {
        let mut all = BTreeMap::<&Key, Workload<'_>>::new();
        let mut owners = HashMap::new();
        for owner in &objects.owners {
            owners.insert(&owner.key, owner);
            let known = all.entry(&owner.workload).or_insert_with(|| Workload {
                controller: owner.controller.clone(),
                depends_on: owner.depends_on.as_ref(),
                labels: Some(&owner.labels),
                family: owner.family,
                is_primary: owner.is_primary,
                ..Workload::default()
            });
            known.offer_profile(owner.controller.created, &owner.profile);
            // With a label selector, only a pod that matches it has its controller watched.
            if owner.is_watched && sees_all {
                known.is_watched = true;
            }
            // Of the Jobs of a CronJob, the last to have finished counts.
            let ended = |controller: &Controller| controller.run.as_ref().map(|run| run.ended);
            if ended(&owner.controller) > ended(&known.controller) {
                known.controller = owner.controller.clone();
            }
        }
        // Their names put the pods of one owner next to each other, mostly.
        for pods in objects.pods.chunk_by(|one, next| one.owner == next.owner) {
            let owner = owners.get(&pods[0].owner);
            let workload = all.entry(owner.map_or(&pods[0].owner, |owner| &owner.workload));
            let workload = workload.or_insert_with(|| unlisted(&pods[0]));
            for owned in pods {
                if owner.is_none() && workload.labels.is_none() {
                    workload.offer_profile(owned.pod.created, &owned.profile);
                }
                if owner.map_or(owned.is_watched && !owned.has_ended, |owner| owner.is_watched) {
                    workload.is_watched = true;
                }
                workload.controller.created = workload.controller.created.min(owned.pod.created);
                // A workload without a known owner is deleted only if its pods are too; see `unlisted`.
                if owner.is_none() && !owned.pod.is_ending {
                    workload.controller.is_deleted = false;
                }
            }
            workload.pods.extend(pods);
        }
        let namespaces = &objects.namespaces;
        for key in awaited.iter().filter(|key| namespaces.defaults(&key.namespace).is_some()) {
            all.entry(key).or_insert(Workload { is_watched: true, ..Workload::default() });
        }
        all.retain(|_, workload| workload.is_watched);
        let services = objects.services.iter().map(|service| (service.key(), &**service)).collect();
        let dns = objects.services.iter().filter(|service| service.is_dns);
        let dns = dns.map(|service| service.key()).collect();
        let mut profiles = all.values().filter_map(|workload| workload.profile);
        let has_labels = profiles.any(|profile| !profile.own.labels.is_empty());
        let mut sorted = Self { all, services, namespaces, has_labels, dns };
        sorted.add_surroundings(objects);
        sorted
    }

    /// Adds to each controller what other objects say about it.
    fn add_surroundings(&mut self, objects: &Objects) {
        let deleted = objects.namespaces.all().filter(|namespace| namespace.is_deleted);
        let deleted: HashSet<_> = deleted.map(|namespace| &namespace.name).collect();
        let are_unknown = objects.namespaces.all().next().is_none();
        let emptied = if are_unknown { emptied(objects) } else { HashSet::new() };
        let demands: Vec<_> =
            self.all.iter().map(|(key, workload)| self.demand(key, workload)).collect();
        for ((key, Workload { controller, .. }), demand) in self.all.iter_mut().zip(demands) {
            if deleted.contains(&key.namespace) {
                controller.is_deleted = true;
            }
            controller.warning = match objects.warnings.get(*key) {
                // Only an Event says this of a StatefulSet or a DaemonSet, while a Deployment has it in its status.
                Some(refusal) if refusal.finding == Finding::Refusal => {
                    controller.replica_failure = Some(ReplicaFailure {
                        since: refusal.noticed,
                        reason: refusal.message.clone(),
                    });
                    None
                }
                other => other.cloned(),
            };
            // A hub that does not watch Services cannot tell that none selects a workload.
            let is_known = demand != Demand::Unexposed || !objects.are_services_unknown;
            if emptied.contains(&key.namespace) {
                controller.demand = Demand::None;
            } else if is_known {
                controller.demand = demand;
            }
        }
    }

    /// Who relies on a workload.
    fn demand(&self, key: &Key, own: &Workload<'_>) -> Demand {
        let is_sound = |owned: &&Arc<Owned>| owned.is_ready() && owned.pod.failures.is_empty();
        // It makes no difference then, and most workloads are like that.
        if !own.is_wanted() || (own.serves() && own.pods.iter().all(is_sound)) {
            return Demand::Requests;
        }
        // Flagger's primary serves in the place of its canary.
        let primary = Key { name: format!("{}-primary", key.name).into(), ..key.clone() };
        if self.all.get(&primary).is_some_and(|primary| primary.is_primary && primary.serves()) {
            return Demand::None;
        }
        // Until its first pods have served, requests wake a revision that is scaled to zero.
        let is_first_start =
            own.pods.iter().any(|owned| owned.pod.created - own.controller.created < MINUTE);
        let is_predecessor = |other: &Workload<'_>| {
            other.family == own.family
                && other.controller.created < own.controller.created
                && (other.serves() || (is_first_start && other.controller.wanted == Some(0)))
        };
        if own.family.is_some()
            && self.from(&key.namespace, "").any(|(_, other)| is_predecessor(other))
        {
            return Demand::Successor;
        }
        let exposes = |service: &&Service| {
            service.namespace == key.namespace
                && own.pods.iter().any(|pod| service.selects(&pod.labels))
        };
        if own.pods.iter().any(|owned| owned.pod.may_idle) && !self.services.values().any(exposes) {
            return Demand::Unexposed;
        }
        Demand::Requests
    }

    /// The subject of a workload, which is the `last` one unless that has changed.
    pub(super) fn subject(
        &self,
        key: &Key,
        workload: &Workload<'_>,
        last: Option<&Arc<Subject>>,
    ) -> Option<Arc<Subject>> {
        let depends_on = self.resolve(workload.depends_on.map(String::as_str));
        let profile = match (workload.profile, last) {
            // Nothing is left of it to say otherwise.
            (None, Some(last)) => last.profile.clone(),
            (None, None) => self.namespaces.profile(&key.namespace, &PartialProfile::default()),
            (Some(profile), _) => self.namespaces.profile(&key.namespace, profile.own),
        };
        if let Some(last) = last
            && last.depends_on == depends_on
            && last.profile == profile
        {
            return Some(Arc::clone(last));
        }
        let Key { kind, namespace, name } = key.clone();
        let plain = Subject::new(&key.id(), &key.service(), kind, namespace, name)?;
        Some(Arc::new(Subject { depends_on, profile, ..plain }))
    }

    /// The profile of a Service. The labels of a workload that it leads to, or has `led_to`, come before those of its
    /// Namespace.
    pub(super) fn profile_of_service(
        &self,
        namespace: &str,
        name: &str,
        own: &PartialProfile,
        led_to: Option<&Key>,
    ) -> Profile {
        let behind = self.profile_behind(namespace, name, led_to);
        let labels = behind.map(|profile| profile.labels.clone()).unwrap_or_default();
        self.namespaces
            .profile(namespace, &own.or(&PartialProfile { labels, ..Default::default() }))
    }

    /// The profile of a workload that a Service leads to, or has `led_to`; `None` if no workload has labels to pass on.
    fn profile_behind(
        &self,
        namespace: &str,
        name: &str,
        led_to: Option<&Key>,
    ) -> Option<&PartialProfile> {
        if !self.has_labels {
            return None;
        }
        let service = self.service(service_key(namespace, name))?;
        // Unlike `behind`, it does not look at every pod.
        let found = self.from(namespace, "").find(|(key, workload)| {
            let labels = workload.labels.or(workload.pods.first().map(|pod| &pod.labels));
            !is_job(key) && labels.is_some_and(|labels| service.selects(labels))
        });
        let workload = match found {
            Some((_, workload)) => workload,
            None => self.all.get(led_to?)?,
        };
        workload.profile.map(|profile| profile.own)
    }

    /// The workloads of a namespace, from the first with this name on.
    fn from(&self, namespace: &str, name: &str) -> impl Iterator<Item = (&Key, &Workload<'a>)> {
        let first = Key::new(namespace, name, "");
        let all = self.all.range::<Key, _>(&first..).map(|(key, workload)| (*key, workload));
        all.take_while(move |(key, _)| key.namespace == first.namespace)
    }

    pub(super) fn service(&self, key: u64) -> Option<&'a Service> {
        self.services.get(&key).copied()
    }

    /// The workloads that a Service selects. A Job often has the labels of its application, but takes no requests.
    pub(super) fn behind(&self, service: u64) -> impl Iterator<Item = (&Key, &Workload<'a>)> {
        self.services.get(&service).into_iter().flat_map(|service| {
            self.from(&service.namespace, "").filter(|(key, workload)| {
                let of_pods = workload.pods.iter().map(|pod| &pod.labels);
                !is_job(key)
                    && workload
                        .labels
                        .into_iter()
                        .chain(of_pods)
                        .any(|labels| service.selects(labels))
            })
        })
    }

    /// Replaces each dependency that names no workload but a Service by the workloads behind that.
    pub(super) fn resolve(&self, depends_on: Option<&str>) -> Option<String> {
        let mut resolved = Vec::new();
        for written in depends_on?.split(',') {
            let (name, namespace) = written.rsplit_once('.').unwrap_or_default();
            let is_workload =
                self.from(namespace, name).next().is_some_and(|(key, _)| key.name == name);
            let before = resolved.len();
            if !is_workload {
                let behind = self.behind(service_key(namespace, name));
                resolved.extend(behind.map(|(key, _)| key.service()));
            }
            if resolved.len() == before {
                resolved.push(written.to_owned());
            }
        }
        Some(resolved.join(","))
    }

    /// The workloads that one declares as its dependencies.
    pub(super) fn declared_by(&self, workload: &Workload<'_>) -> Vec<&Key> {
        let resolved = self.resolve(workload.depends_on.map(String::as_str)).unwrap_or_default();
        let each = resolved.split(',').filter_map(|service| {
            let (name, namespace) = service.rsplit_once('.')?;
            self.from(namespace, name).next().map(|(key, _)| key).filter(|key| key.name == name)
        });
        each.collect()
    }

    /// What is behind a Service. The `trackers` of the workloads are by the id of the instance.
    pub(super) fn backend(
        &self,
        namespace: &str,
        name: &str,
        trackers: &BTreeMap<ArcStr, Tracker>,
    ) -> Backend {
        let Some(service) = self.services.get(&service_key(namespace, name)) else {
            return Backend::Unknown;
        };
        let each = self.behind(service.key()).filter_map(|(key, workload)| {
            let name = ArcStr::from(key.service());
            let verdict = &trackers.get(&*key.id())?.verdict;
            if workload.controller.wanted == Some(0) && verdict.is_scaled_to_zero {
                return Some(Backend::ScaledToZero(name));
            }
            // It may select only some of them, such as the primary of a database.
            let selected = workload.pods.iter().filter(|pod| service.selects(&pod.labels));
            Some(Backend::of(&name, verdict, selected.filter_map(|pod| pod.lag()).max()))
        });
        each.max().unwrap_or_default()
    }
}

/// The namespaces that seem to be deleted, for a hub that cannot list them. Kubernetes begins with their pods, and is
/// silent about refusing new ones. So all pods are ending, although a Deployment would have replaced its own at once.
fn emptied(objects: &Objects) -> HashSet<&ArcStr> {
    let ending = objects.pods.iter().filter(|owned| owned.pod.is_ending && !owned.has_ended);
    let mut found: HashSet<_> = ending.map(|owned| &owned.owner.namespace).collect();
    for live in objects.pods.iter().filter(|owned| !owned.pod.is_ending) {
        found.remove(&live.owner.namespace);
    }
    let short = objects.owners.iter().filter(|owner| {
        owner.replaces_at_once
            && owner.controller.wanted > Some(0)
            && owner.controller.replica_failure.is_none()
    });
    short.map(|owner| &owner.key.namespace).filter(|namespace| found.contains(namespace)).collect()
}

/// Whether the hub would have the owner of this workload if it existed.
pub(super) fn is_listed(key: &Key) -> bool {
    ["Deployment", "StatefulSet"].contains(&&*key.kind)
}

pub(super) fn is_job(key: &Key) -> bool {
    kind_of(key) == Kind::Job
}

pub(super) fn kind_of(key: &Key) -> Kind {
    match &*key.kind {
        "StaticPod" | "DaemonSet" => Kind::PerNode,
        "Pod" => Kind::BarePod,
        "Job" | "CronJob" => Kind::Job,
        _ => Kind::Replicas,
    }
}

/// The workload of a pod whose owner is of another kind, or is gone.
fn unlisted(owned: &Owned) -> Workload<'_> {
    // A pod without an owner pages only if it opts in.
    let kind = kind_of(&owned.owner);
    let kind =
        if kind == Kind::BarePod && owned.probe == Some(true) { Kind::Replicas } else { kind };
    // Other programs have kinds of the same names, so it is deleted only if its pods are too.
    let is_deleted = is_listed(&owned.owner);
    Workload {
        controller: Controller {
            kind,
            active: owned.active_replicas,
            created: owned.pod.created,
            is_deleted,
            ..Controller::default()
        },
        family: owned.family,
        depends_on: owned.depends_on.as_ref(),
        ..Workload::default()
    }
}
