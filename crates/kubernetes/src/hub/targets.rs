//! Has the probed Services, Ingresses and routes judged, after the workloads behind them.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, HashMap, HashSet},
    mem,
    sync::Arc,
};

use arcstr::ArcStr;

use rollcall_judge::{
    incident::{Millis, dependencies},
    workload::{
        self, Condition, Link,
        probe::Failure,
        target::{Backend, FailingCheck, Target, Tracker},
    },
};
use rollcall_monitor::{
    checks::discovered::{KIND, NAMESPACE, UID, WORKLOAD},
    hub::{Report, Subject},
};

use super::{
    objects::{Context, Objects},
    references::service_key,
    selections::Selections,
    services::{Service, address_key},
    summary::millis_of,
    workloads::Workloads,
};
use crate::{annotations::Kind, service::Shared};

/// A target that agents probe.
#[derive(Debug, Clone)]
pub(super) struct Probed {
    pub(super) shared: Arc<Shared>,
    pub(super) uid: ArcStr,
    subject: Subject,
    /// The nodes that are to probe it.
    pub(super) probers: Vec<ArcStr>,
    /// A hash of the agents of these nodes, once their Leases have the work.
    pub(super) agents: Option<u64>,
    /// Whether it has no prober only because the Leases are full.
    pub(super) is_left_out: bool,
    /// The failures on which its agents agree.
    pub(super) failures: Vec<Failure>,
}

/// A check that several agents make, as far as the hub has to know it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Check<'a> {
    pub(super) id: &'a str,
    pub(super) interval: Millis,
}

/// The verdicts that are open, by the id of the target.
pub(super) type Trackers = BTreeMap<ArcStr, Tracker>;

/// What the targets are judged by: the objects, and the verdicts of this round on everything behind them.
pub(super) struct Inputs<'a> {
    pub(super) objects: &'a Objects,
    pub(super) selections: &'a Selections,
    pub(super) workloads: &'a Workloads<'a>,
    /// The tracker of each workload, by the id of its instance.
    pub(super) workload_trackers: &'a BTreeMap<ArcStr, workload::Tracker>,
    pub(super) are_nodes_being_lost: bool,
    pub(super) context: Context,
}

/// Finds what is behind the checks of targets. It learns of each target that has been judged.
struct BackendFinder<'a> {
    inputs: &'a Inputs<'a>,
    /// What each probed Service is to an Ingress or a route that leads to it.
    fronts: BTreeMap<ServiceRef<'a>, Backend>,
    /// The services that never page.
    tickets: HashSet<ArcStr>,
    /// The Services by each of their [addresses](Service::addresses). They are sorted only when a target fails.
    by_address: OnceCell<HashMap<u64, &'a Service>>,
}

/// Names a Service, which need not exist.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ServiceRef<'a> {
    namespace: &'a str,
    name: &'a str,
}

impl Probed {
    pub(super) fn of(shared: Arc<Shared>) -> Option<Self> {
        let instance = &shared.instance.as_ref()?.registration.instance;
        let meta = |key| instance.meta.get(key).cloned();
        let plain = Subject::new(
            instance.id.as_str(),
            instance.service.as_str(),
            meta(KIND)?,
            meta(NAMESPACE)?,
            meta(WORKLOAD)?,
        )?;
        let depends_on = meta(dependencies::KEY).map(|names| names.to_string());
        let uid = meta(UID)?;
        Some(Self {
            shared,
            uid,
            subject: Subject { is_target: true, depends_on, ..plain },
            probers: Vec::new(),
            agents: None,
            is_left_out: false,
            failures: Vec::new(),
        })
    }

    pub(super) fn checks(&self) -> impl Iterator<Item = Check<'_>> {
        let specs = self.shared.instance.iter().flat_map(|instance| &instance.registration.checks);
        specs.map(|spec| Check {
            id: spec.definition.id.as_str(),
            interval: millis_of(spec.definition.schedule.interval),
        })
    }

    /// The longest interval of its checks.
    fn interval(&self) -> Millis {
        self.checks().map(|check| check.interval).max().unwrap_or_default()
    }

    /// Its subject, with what other objects add to it.
    fn subject(&self, inputs: &Inputs<'_>) -> Subject {
        let Inputs { objects, selections, workloads, .. } = *inputs;
        let Subject { namespace, name, depends_on, .. } = &self.subject;
        let own = &self.shared.profile;
        let profile = if is_service(&self.subject) {
            let led_to = selections.workload_of(service_key(namespace, name));
            workloads.profile_of_service(namespace, name, own, led_to)
        } else {
            objects.namespaces.profile(namespace, own)
        };
        let depends_on = workloads.resolve(depends_on.as_deref());
        Subject { depends_on, profile, ..self.subject.clone() }
    }
}

impl BackendFinder<'_> {
    /// What is behind the check that has failed. A check of an Ingress or a route may lead to several Services.
    fn behind_check(&self, probed: &Probed, subject: &Subject, failure: &Failure) -> Backend {
        if is_service(subject) {
            return self.behind_service(ServiceRef::of(subject), subject);
        }
        let services = probed.shared.backends.get(failure.check.as_str()).into_iter().flatten();
        services
            .map(|(namespace, name)| self.behind_service(ServiceRef { namespace, name }, subject))
            .max()
            .unwrap_or_default()
    }

    /// What is behind the Service at which a request has entered the cluster, unless that is also where it was to go. The
    /// address that the agents have met may be that of a proxy outside, so the status of an Ingress counts too.
    fn entrance(&self, probed: &Probed, subject: &Subject, failure: &Failure) -> Option<Backend> {
        let met = failure.address?;
        let by_address = self.by_address.get_or_init(|| {
            let all = self.inputs.objects.services.iter().map(Arc::as_ref);
            all.flat_map(|service| service.addresses.iter().map(move |key| (*key, service)))
                .collect()
        });
        let at = |host: &str| by_address.get(&address_key(host, met.port()));
        let Service { namespace, name, .. } =
            at(&met.ip().to_string()).or_else(|| at(probed.shared.balancer.as_ref()?))?;
        let mut backends = probed.shared.backends.get(failure.check.as_str()).into_iter().flatten();
        let is_backend = backends.any(|backend| *namespace == backend.0 && *name == backend.1);
        (!is_backend).then(|| self.behind_service(ServiceRef { namespace, name }, subject))
    }

    /// What is behind a Service for the target with this subject, which may be that Service.
    fn behind_service(&self, service: ServiceRef<'_>, subject: &Subject) -> Backend {
        let Inputs { objects, selections, workloads, workload_trackers, .. } = *self.inputs;
        let ServiceRef { namespace, name } = service;
        if let Some(loss) = selections.loss(namespace, name) {
            // Probes wait while the loss is no outage yet. Those of the Service go on waiting, since the verdict on
            // the loss takes the place of theirs.
            if loss.condition != Condition::Down || is_service(subject) {
                return Backend::Starting;
            }
            return self
                .as_seen_by(subject, Backend::Down(format!("{name}.{namespace}.svc").into()));
        }
        let own = self.as_seen_by(subject, workloads.backend(namespace, name, workload_trackers));
        let front = self.fronts.get(&service).map(|front| self.as_seen_by(subject, front.clone()));
        let found = through(front.as_ref(), own);
        if found == Backend::Unknown {
            unwatched(objects, workloads, namespace, name)
        } else {
            found
        }
    }

    /// A target that pages must not leave that to an outage which does not.
    fn as_seen_by(&self, subject: &Subject, backend: Backend) -> Backend {
        if let Backend::Down(service) = &backend
            && !subject.profile.never_pages
            && self.tickets.contains(service)
        {
            return Backend::DownWithoutPage(service.clone());
        }
        backend
    }
}

impl<'a> ServiceRef<'a> {
    fn of(subject: &'a Subject) -> Self {
        Self { namespace: &subject.namespace, name: &subject.name }
    }
}

/// Replaces the `trackers`, and returns a report on each target. `earlier` has the reports on the workloads.
pub(super) fn judge(
    trackers: &mut Trackers,
    inputs: &Inputs<'_>,
    earlier: &[Report],
) -> Vec<Report> {
    let Inputs { objects, selections, workloads, are_nodes_being_lost, context, .. } = *inputs;
    let mut last = mem::take(trackers);
    let mut reports = Vec::new();
    let losses: Vec<_> = selections.reports(objects, workloads).collect();
    let tickets = earlier.iter().chain(&losses).filter(|report| report.subject.profile.never_pages);
    let tickets = tickets.map(|report| report.subject.service.shared()).collect();
    let mut finder =
        BackendFinder { inputs, fronts: BTreeMap::new(), tickets, by_address: OnceCell::new() };
    // Services come first, since they are behind the others.
    let (services, others): (Vec<_>, Vec<_>) =
        objects.targets.iter().partition(|probed| is_service(&probed.subject));
    for probed in services.into_iter().chain(others) {
        let subject = probed.subject(inputs);
        if subject.profile.never_pages {
            finder.tickets.insert(subject.service.shared());
        }
        let tracker = last.remove(subject.id.as_str()).unwrap_or_default();
        let mut target = Target { is_left_out: probed.is_left_out, ..Target::default() };
        // The rest makes no difference to a target that passes, and has no open verdict.
        if tracker.is_open() || !probed.failures.is_empty() {
            let failing = probed.failures.iter().map(|failure| FailingCheck {
                failure: failure.clone(),
                backend: finder.behind_check(probed, &subject, failure),
                entrance: finder.entrance(probed, &subject, failure).unwrap_or_default(),
            });
            target = Target {
                failing: failing.collect(),
                agents: probed.agents,
                are_nodes_being_lost,
                interval: probed.interval(),
                starts_until: probed.shared.created + context.grace,
                outage_ended: context.outage_ended,
                ..target
            };
        }
        let tracker = tracker.judge(&target, context.now);
        if is_service(&subject) {
            let front =
                Backend::of(&subject.service.shared(), &tracker.verdict, Some(probed.interval()));
            finder.fronts.insert(ServiceRef::of(&probed.subject), front);
        }
        reports.push(report_on(subject, &tracker));
        if tracker.is_open() {
            trackers.insert(probed.subject.id.shared(), tracker);
        }
    }
    with_losses(reports, losses)
}

fn is_service(subject: &Subject) -> bool {
    subject.kind == Kind::Service.as_str()
}

fn report_on(subject: Subject, tracker: &Tracker) -> Report {
    let mut verdict = tracker.verdict.clone();
    // Workloads that name a Service may follow its outage.
    if is_service(&subject) && verdict.condition == Condition::Down {
        verdict.evidence.link = Some(Link { group: subject.service.shared(), summary: None });
    }
    Report { follows: tracker.follows.clone(), ..Report::new(Arc::new(subject), verdict) }
}

/// The loss of its pods says more about a Service than its probes do.
fn with_losses(mut reports: Vec<Report>, losses: Vec<Report>) -> Vec<Report> {
    for lost in losses {
        match reports.iter_mut().find(|report| report.subject.id == lost.subject.id) {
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
    let service =
        workloads.service(service_key(namespace, name)).filter(|service| service.is_watched);
    let mut ready =
        objects.pods.iter().filter(|pod| pod.owner.namespace == namespace && pod.is_ready());
    if service.is_some_and(|service| !ready.any(|pod| service.selects(&pod.labels))) {
        Backend::NoEndpoints(format!("{name}.{namespace}").into())
    } else {
        Backend::Unknown
    }
}

/// What workloads are to a request that passes their Service, the `front`, if that is probed.
fn through(front: Option<&Backend>, own: Backend) -> Backend {
    match (front, own) {
        // The outage of a workload names the cause, of which the failure of its Service is only a symptom.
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
