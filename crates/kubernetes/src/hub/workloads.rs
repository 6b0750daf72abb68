//! Sorts pods into workloads, and finds those behind a Service.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::Arc,
};

use arcstr::ArcStr;

use rollcall_judge::workload::{
    Controller, Demand, Kind, MINUTE, Memory, target::Backend, warning::Finding,
};
use rollcall_model::Millis;
use rollcall_monitor::{hub::Subject, profiles::Profile};

use super::{
    pods::Owned,
    references::service_key,
    services::{Labels, Service},
    summary::Key,
    verdicts::Objects,
};
use crate::{namespaces::Namespaces, profile::PartialProfile};

#[derive(Debug, Default)]
pub(super) struct Workload<'a> {
    pub(super) controller: Controller,
    depends_on: Option<&'a String>,
    /// Those of its template, which count even while it has no pod.
    labels: Option<&'a Labels>,
    /// That of its newest controller, or else of its newest pod, and when that was created.
    profile: Option<(Millis, &'a PartialProfile)>,
    family: Option<u64>,
    is_primary: bool,
    pub(super) pods: Vec<&'a Arc<Owned>>,
    is_watched: bool,
}

impl<'a> Workload<'a> {
    fn offer_profile(&mut self, created: Millis, profile: &'a PartialProfile) {
        if self.profile.is_none_or(|it| it.0 <= created) {
            self.profile = Some((created, profile));
        }
    }

    pub(super) fn is_wanted(&self) -> bool {
        let Controller { is_deleted, wanted, .. } = self.controller;
        !is_deleted
            && wanted.map_or_else(|| self.pods.iter().any(|it| !it.pod.is_ending), |it| it > 0)
    }

    /// Whether a Service selects its template.
    pub(super) fn is_selected_by(&self, service: &Service) -> bool {
        self.labels.is_some_and(|it| service.selects(it))
    }

    fn serves(&self) -> bool {
        self.pods.iter().any(|it| it.is_ready())
    }
}

/// The workloads that are watched.
#[derive(Debug)]
pub(super) struct Workloads<'a> {
    pub(super) all: BTreeMap<&'a Key, Workload<'a>>,
    services: HashMap<u64, &'a Service>,
    namespaces: &'a Namespaces,
    /// Whether any of them has a label of its own.
    has_labels: bool,
    /// The keys of the Services of the cluster's DNS.
    pub(super) dns: Vec<u64>,
}

impl<'a> Workloads<'a> {
    /// Those that are `awaited` are among them even without an object.
    pub(super) fn sort(objects: &'a Objects, awaited: &'a BTreeSet<Key>, sees_all: bool) -> Self {
        let (mut all, mut owners) = (BTreeMap::<&Key, Workload<'_>>::new(), HashMap::new());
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
            known.is_watched |= owner.is_watched && sees_all;
            let ended = |it: &Controller| it.run.as_ref().map(|run| run.ended);
            if ended(&owner.controller) > ended(&known.controller) {
                known.controller = owner.controller.clone();
            }
        }
        // Their names put the pods of one owner next to each other, mostly.
        for pods in objects.pods.chunk_by(|one, next| one.owner == next.owner) {
            let owner = owners.get(&pods[0].owner);
            let workload = all.entry(owner.map_or(&pods[0].owner, |it| &it.workload));
            let workload = workload.or_insert_with(|| unlisted(&pods[0]));
            for owned in pods {
                if owner.is_none() && workload.labels.is_none() {
                    workload.offer_profile(owned.pod.created, &owned.profile);
                }
                workload.is_watched |=
                    owner.map_or(owned.is_watched && !owned.has_ended, |it| it.is_watched);
                workload.controller.created = workload.controller.created.min(owned.pod.created);
                workload.controller.is_deleted &= owner.is_some() || owned.pod.is_ending;
            }
            workload.pods.extend(pods);
        }
        let namespaces = &objects.namespaces;
        for key in awaited.iter().filter(|it| namespaces.defaults(&it.namespace).is_some()) {
            all.entry(key).or_insert(Workload { is_watched: true, ..Workload::default() });
        }
        all.retain(|_, it| it.is_watched);
        let services = objects.services.iter().map(|it| (it.key(), &**it)).collect();
        let dns = objects.services.iter().filter(|it| it.is_dns).map(|it| it.key()).collect();
        let has_labels = all.values().filter_map(|it| it.profile).any(|it| !it.1.labels.is_empty());
        let mut sorted = Self { all, services, namespaces, has_labels, dns };
        sorted.add_surroundings(objects);
        sorted
    }

    /// Adds to each controller what other objects say about it.
    fn add_surroundings(&mut self, objects: &Objects) {
        let deleted = objects.namespaces.all().filter(|it| it.is_deleted);
        let deleted: HashSet<_> = deleted.map(|it| &it.name).collect();
        let are_unknown = objects.namespaces.all().next().is_none();
        let emptied = if are_unknown { emptied(objects) } else { HashSet::new() };
        let demands: Vec<_> = self.all.iter().map(|(key, it)| self.demand(key, it)).collect();
        for ((key, Workload { controller, .. }), demand) in self.all.iter_mut().zip(demands) {
            controller.is_deleted |= deleted.contains(&key.namespace);
            controller.warning = objects.warnings.get(*key).cloned();
            if let Some(refusal) = controller.warning.take_if(|it| it.finding == Finding::Refusal) {
                controller.replica_failure = Some((refusal.noticed, refusal.message));
            }
            if emptied.contains(&key.namespace) {
                controller.demand = Demand::None;
            } else if !(demand == Demand::Unexposed && objects.are_services_unknown) {
                controller.demand = demand;
            }
        }
    }

    fn demand(&self, key: &Key, own: &Workload<'_>) -> Demand {
        let is_sound = |it: &&Arc<Owned>| it.is_ready() && it.pod.failures.is_empty();
        // It makes no difference then, and most workloads are like that.
        if !own.is_wanted() || (own.serves() && own.pods.iter().all(is_sound)) {
            return Demand::Requests;
        }
        let primary = Key { name: format!("{}-primary", key.name).into(), ..key.clone() };
        // Until its first pods have served, requests wake a revision that is scaled to zero.
        let is_first_start =
            own.pods.iter().any(|it| it.pod.created - own.controller.created < MINUTE);
        let is_predecessor = |it: &Workload<'_>| {
            it.family == own.family
                && it.controller.created < own.controller.created
                && (it.serves() || (is_first_start && it.controller.wanted == Some(0)))
        };
        let exposes = |it: &&Service| {
            it.namespace == key.namespace && own.pods.iter().any(|pod| it.selects(&pod.labels))
        };
        if self.all.get(&primary).is_some_and(|it| it.is_primary && it.serves()) {
            Demand::None
        } else if own.family.is_some()
            && self.from(&key.namespace, "").any(|it| is_predecessor(it.1))
        {
            Demand::Successor
        } else if own.pods.iter().any(|it| it.pod.may_idle) && !self.services.values().any(exposes)
        {
            Demand::Unexposed
        } else {
            Demand::Requests
        }
    }

    /// The `last` one, unless that has changed.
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
            (Some((_, own)), _) => self.namespaces.profile(&key.namespace, own),
        };
        if let Some(last) = last.filter(|it| it.depends_on == depends_on && it.profile == profile) {
            return Some(Arc::clone(last));
        }
        let names = [&key.kind, &key.namespace, &key.name].map(ArcStr::clone);
        Some(Arc::new(Subject {
            depends_on,
            profile,
            ..Subject::new(&key.id(), &key.service(), names)?
        }))
    }

    /// That of a Service. Before its Namespace's labels come those of a workload that it leads to, or has `led_to`.
    pub(super) fn profile_of_service(
        &self,
        (namespace, name): (&str, &str),
        own: &PartialProfile,
        led_to: Option<&Key>,
    ) -> Profile {
        let service = self.service(service_key(namespace, name)).filter(|_| self.has_labels);
        let behind = service.and_then(|service| {
            // Unlike `behind`, it does not look at every pod.
            let found = self.from(namespace, "").find(|(key, it)| {
                let labels = it.labels.or(it.pods.first().map(|pod| &pod.labels));
                kind_of(key) != Kind::Job && labels.is_some_and(|it| service.selects(it))
            });
            found.map(|it| it.1).or_else(|| self.all.get(led_to?))?.profile
        });
        let labels = behind.map(|it| it.1.labels.clone()).unwrap_or_default();
        self.namespaces
            .profile(namespace, &own.or(&PartialProfile { labels, ..Default::default() }))
    }

    /// Those in a namespace, from the first with this name on.
    fn from(&self, namespace: &str, name: &str) -> impl Iterator<Item = (&Key, &Workload<'a>)> {
        let first = Key::new(namespace, name, "");
        let all = self.all.range::<Key, _>(&first..).map(|(key, it)| (*key, it));
        all.take_while(move |it| it.0.namespace == first.namespace)
    }

    pub(super) fn service(&self, key: u64) -> Option<&'a Service> {
        self.services.get(&key).copied()
    }

    /// A Job often has the labels of its application, but takes no requests.
    pub(super) fn behind(&self, service: u64) -> impl Iterator<Item = (&Key, &Workload<'a>)> {
        self.services.get(&service).into_iter().flat_map(|service| {
            self.from(&service.namespace, "").filter(|(key, it)| {
                let of_pods = it.pods.iter().map(|pod| &pod.labels);
                kind_of(key) != Kind::Job
                    && it.labels.into_iter().chain(of_pods).any(|labels| service.selects(labels))
            })
        })
    }

    /// Replaces each dependency that names no workload but a Service by the workloads behind that.
    pub(super) fn resolve(&self, depends_on: Option<&str>) -> Option<String> {
        let each = depends_on?.split(',').flat_map(|written| {
            let (name, namespace) = written.rsplit_once('.').unwrap_or_default();
            let is_workload = self.from(namespace, name).next().is_some_and(|it| it.0.name == name);
            let behind = (!is_workload).then(|| self.behind(service_key(namespace, name)));
            let found: Vec<_> = behind.into_iter().flatten().map(|it| it.0.service()).collect();
            if found.is_empty() { vec![written.to_owned()] } else { found }
        });
        Some(each.collect::<Vec<_>>().join(","))
    }

    /// What is behind a Service. `verdicts` are by the id of the instance.
    pub(super) fn backend(
        &self,
        namespace: &str,
        name: &str,
        verdicts: &BTreeMap<ArcStr, Memory>,
    ) -> Backend {
        let Some(service) = self.services.get(&service_key(namespace, name)) else {
            return Backend::Unknown;
        };
        let each = self.behind(service.key()).filter_map(|(key, workload)| {
            let (name, verdict) = (key.service().into(), &verdicts.get(&*key.id())?.verdict);
            if workload.controller.wanted == Some(0) && verdict.is_scaled_to_zero {
                return Some(Backend::ScaledToZero(name));
            }
            // It may select only some of them, such as the primary of a database.
            let selected = workload.pods.iter().filter(|it| service.selects(&it.labels));
            Some(Backend::of(&name, verdict, selected.filter_map(|it| it.lag()).max()))
        });
        each.max().unwrap_or_default()
    }
}

/// The namespaces that seem to be deleted, for a hub that cannot list them. Kubernetes begins with their pods, and is
/// silent about refusing new ones. So all pods are ending, although a Deployment would have replaced its own at once.
fn emptied(objects: &Objects) -> HashSet<&ArcStr> {
    let ending = objects.pods.iter().filter(|it| it.pod.is_ending && !it.has_ended);
    let mut found: HashSet<_> = ending.map(|it| &it.owner.namespace).collect();
    for live in objects.pods.iter().filter(|it| !it.pod.is_ending) {
        found.remove(&live.owner.namespace);
    }
    let short = objects.owners.iter().filter(|it| {
        it.replaces_at_once
            && it.controller.wanted > Some(0)
            && it.controller.replica_failure.is_none()
    });
    short.map(|it| &it.key.namespace).filter(|it| found.contains(it)).collect()
}

/// Whether the hub would have the owner of this workload if it existed.
pub(super) fn is_listed(key: &Key) -> bool {
    ["Deployment", "StatefulSet"].contains(&&*key.kind)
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
    let kind =
        Some(kind_of(&owned.owner)).filter(|it| *it != Kind::BarePod || owned.probe != Some(true));
    let (kind, created) = (kind.unwrap_or(Kind::Replicas), owned.pod.created);
    // Other programs have kinds of the same names, so it is deleted only if its pods are too.
    let is_deleted = is_listed(&owned.owner);
    Workload {
        controller: Controller {
            kind,
            active: owned.active_replicas,
            created,
            is_deleted,
            ..Controller::default()
        },
        family: owned.family,
        depends_on: owned.depends_on.as_ref(),
        ..Workload::default()
    }
}
