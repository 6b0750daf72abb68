//! Has the probed Services, Ingresses and routes judged, after the workloads behind them.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use arcstr::ArcStr;

use rollcall_judge::{
    incident::{Millis, dependencies},
    workload::{
        self, Condition, Link,
        probe::Failure,
        target::{Backend, Memory, Target},
    },
};
use rollcall_monitor::{
    checks::discovered::{KIND, NAMESPACE, UID, WORKLOAD},
    hub::{Report, Subject},
};

use super::{
    references::service_key,
    selections::Selections,
    summary::millis_of,
    verdicts::{Objects, Setting},
    workloads::Workloads,
};
use crate::{annotations::Kind, service::Shared};

/// A target that agents probe.
#[derive(Debug, Clone)]
pub(super) struct Probed {
    pub(super) shared: Arc<Shared>,
    pub(super) uid: ArcStr,
    subject: Subject,
    /// The nodes that are to probe it, and a hash of their agents once their Leases say so.
    pub(super) probers: Vec<ArcStr>,
    pub(super) agents: Option<u64>,
    /// Whether it has none only because their Leases are full.
    pub(super) is_left_out: bool,
    /// Those on which its agents agree.
    pub(super) failures: Vec<Failure>,
}

/// The verdicts that are open, by the id of the target.
pub(super) type Memories = BTreeMap<ArcStr, Memory>;

impl Probed {
    pub(super) fn of(shared: Arc<Shared>) -> Option<Self> {
        let instance = &shared.instance.as_ref()?.registration.instance;
        let meta = |key| instance.meta.get(key).cloned();
        let names = [meta(KIND)?, meta(NAMESPACE)?, meta(WORKLOAD)?];
        let subject = Subject {
            is_target: true,
            depends_on: meta(dependencies::KEY).map(|it| it.to_string()),
            ..Subject::new(instance.id.as_str(), instance.service.as_str(), names)?
        };
        let (uid, probers, failures) = (meta(UID)?, Vec::new(), Vec::new());
        Some(Self { shared, uid, subject, probers, agents: None, is_left_out: false, failures })
    }

    /// Their ids and intervals.
    pub(super) fn checks(&self) -> impl Iterator<Item = (&str, Millis)> {
        let all = self.shared.instance.iter().flat_map(|it| &it.registration.checks);
        all.map(|it| (it.definition.id.as_str(), millis_of(it.definition.schedule.interval)))
    }

    fn interval(&self) -> Millis {
        self.checks().map(|it| it.1).max().unwrap_or_default()
    }

    fn is_service(&self) -> bool {
        self.subject.kind == Kind::Service.as_str()
    }

    /// With what other objects add to it.
    fn subject(
        &self,
        objects: &Objects,
        selections: &Selections,
        workloads: &Workloads<'_>,
    ) -> Subject {
        let (Subject { namespace, name, depends_on, .. }, own) =
            (&self.subject, &self.shared.profile);
        let profile = if self.is_service() {
            let led_to = selections.workload_of(service_key(namespace, name));
            workloads.profile_of_service((namespace, name), own, led_to)
        } else {
            objects.namespaces.profile(namespace, own)
        };
        let depends_on = workloads.resolve(depends_on.as_deref());
        Subject { depends_on, profile, ..self.subject.clone() }
    }

    fn report(&self, subject: Subject, memory: &Memory) -> Report {
        let mut verdict = memory.verdict.clone();
        // Workloads that name it may follow.
        verdict.evidence.link = (self.is_service() && verdict.condition == Condition::Down)
            .then(|| Link { group: subject.service.shared(), summary: None });
        Report { follows: memory.follows.clone(), ..Report::new(Arc::new(subject), verdict) }
    }
}

/// Replaces the `memories`. `verdicts` are those on the `workloads`, by the id of their instances, and
/// `earlier` has the reports on them.
pub(super) fn judge(
    memories: &mut Memories,
    (objects, selections): (&Objects, &Selections),
    (workloads, verdicts): (&Workloads<'_>, &BTreeMap<ArcStr, workload::Memory>),
    earlier: &[Report],
    (setting, are_nodes_being_lost): (Setting, bool),
) -> Vec<Report> {
    let (mut last, mut reports) = (std::mem::take(memories), Vec::new());
    let (services, others): (Vec<_>, Vec<_>) =
        objects.targets.iter().partition(|it| it.is_service());
    // What each probed Service is to an Ingress or a route that leads to it.
    let mut fronts = BTreeMap::<(&str, &str), Backend>::new();
    let losses: Vec<_> = selections.reports(objects, workloads).collect();
    let tickets = earlier.iter().chain(&losses).filter(|it| it.subject.profile.never_pages);
    let mut tickets: HashSet<_> = tickets.map(|it| it.subject.service.shared()).collect();
    for probed in services.into_iter().chain(others) {
        let (Probed { shared, failures, .. }, subject) =
            (probed, probed.subject(objects, selections, workloads));
        tickets.extend(subject.profile.never_pages.then(|| subject.service.shared()));
        // A target that pages must not leave that to an outage which does not.
        let seen = |backend| {
            if let Backend::Down(it) = &backend
                && !subject.profile.never_pages
                && tickets.contains(it)
            {
                return Backend::DownWithoutPage(it.clone());
            }
            backend
        };
        let memory = last.remove(subject.id.as_str()).unwrap_or_default();
        let behind = |namespace: &str, name: &str| match selections.loss(namespace, name) {
            Some(loss) if loss.condition == Condition::Down && !probed.is_service() => {
                seen(Backend::Down(format!("{name}.{namespace}.svc").into()))
            }
            Some(_) => Backend::Starting,
            None => {
                let own = seen(workloads.backend(namespace, name, verdicts));
                let found =
                    through(fronts.get(&(namespace, name)).cloned().map(seen).as_ref(), own);
                if found == Backend::Unknown {
                    unwatched(objects, workloads, namespace, name)
                } else {
                    found
                }
            }
        };
        let backend = |failure: &Failure| {
            if probed.is_service() {
                return behind(&subject.namespace, &subject.name);
            }
            let all = shared.backends.get(failure.check.as_str()).into_iter().flatten();
            all.map(|(namespace, name)| behind(namespace, name)).max().unwrap_or_default()
        };
        let mut target = Target { is_left_out: probed.is_left_out, ..Target::default() };
        if memory.is_open() || !failures.is_empty() {
            target = Target {
                failing: failures.iter().map(|it| (it.clone(), backend(it))).collect(),
                agents: probed.agents,
                are_nodes_being_lost,
                interval: probed.interval(),
                starts_until: shared.created + setting.grace,
                outage_ended: setting.outage_ended,
                ..target
            };
        }
        let memory = memory.judge(&target, setting.now);
        if probed.is_service() {
            let own =
                Backend::of(&subject.service.shared(), &memory.verdict, Some(probed.interval()));
            fronts.insert((&probed.subject.namespace, &probed.subject.name), own);
        }
        reports.push(probed.report(subject, &memory));
        if memory.is_open() {
            memories.insert(probed.subject.id.shared(), memory);
        }
    }
    with_losses(reports, losses)
}

/// The loss of its pods says more about a Service than its probes do.
fn with_losses(mut reports: Vec<Report>, losses: Vec<Report>) -> Vec<Report> {
    for lost in losses {
        match reports.iter_mut().find(|it| it.subject.id == lost.subject.id) {
            Some(probed) if lost.verdict.condition == Condition::Down => {
                probed.verdict = lost.verdict;
            }
            Some(_) => {}
            None => reports.push(lost),
        }
    }
    reports
}

/// What is behind a Service that leads to no workload with a verdict.
fn unwatched(objects: &Objects, workloads: &Workloads<'_>, namespace: &str, name: &str) -> Backend {
    let service = workloads.service(service_key(namespace, name)).filter(|it| it.is_watched);
    let mut ready =
        objects.pods.iter().filter(|it| it.owner.namespace == namespace && it.is_ready());
    if service.is_some_and(|service| !ready.any(|it| service.selects(&it.labels))) {
        Backend::NoEndpoints(format!("{name}.{namespace}").into())
    } else {
        Backend::Unknown
    }
}

/// What workloads are to a request that passes their Service, the `front`, if that is probed.
fn through(front: Option<&Backend>, own: Backend) -> Backend {
    match (front, own) {
        (_, own @ Backend::Down(_))
        | (Some(Backend::DownWithoutPage(_)), own @ Backend::DownWithoutPage(_))
        | (None, own) => own,
        (Some(Backend::Serving { lag }), Backend::Serving { lag: other }) => {
            Backend::Serving { lag: other.max(*lag) }
        }
        (Some(Backend::Serving { .. }), own) if own != Backend::Unknown => own,
        (Some(front), _) => front.clone(),
    }
}
