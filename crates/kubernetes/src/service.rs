//! Annotated objects that belong to no node, and the checks of a Service.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use arcstr::ArcStr;
use k8s_openapi::{
    api::{
        core::v1::{Service, ServicePort, ServiceSpec},
        networking::v1::Ingress,
    },
    apimachinery::pkg::util::intstr::IntOrString,
};
use kube::{Resource, ResourceExt as _};

use rollcall_judge::incident::{Millis, dependencies};
use rollcall_model::InstanceId;
use rollcall_monitor::checks::discovered::{KIND, NAMESPACE, UID, WORKLOAD, WORKLOAD_KIND};
use rollcall_probe::{
    Host,
    kubernetes::{Action, Destination, HttpGet, Transport},
};
use rollcall_source::{
    Discovered, SourceId,
    kubernetes::{Config, INGRESSES, SERVICES},
};

use super::{
    annotations::{Annotations, Kind, MAX_CHECKS, Tuning},
    check::{self, Draft, Prepared, Timing, Tuned},
    endpoints::{self, Slice},
    events::Problems,
    ingress,
    namespaces::Namespaces,
    profile::PartialProfile,
};

pub(super) const PROBE: &str = "rollcall.dev/probe";

/// The id of the check of an object that names no host.
pub(super) const ANY_HOST: &str = "default";

/// The namespaces and names of the Services that a request is passed on to, by the id of its check.
pub(super) type Backends = BTreeMap<String, Vec<(String, String)>>;

/// What is kept of such an object if it is probed or has invalid annotations.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Shared {
    /// Decides which agents are responsible for it.
    pub(super) id: InstanceId,
    pub(super) namespace: ArcStr,
    /// What its own annotations and labels say. The instance has its profile only [within](Self::within) a Namespace.
    pub(super) profile: PartialProfile,
    pub(super) tuning: Tuning,
    pub(super) instance: Option<Discovered>,
    /// Those of the instance, as a hub hands them on.
    pub(super) checks: Vec<Tuned>,
    pub(super) problems: Option<Problems>,
    /// The only nodes from which it can be reached. Empty if that does not depend on the node.
    pub(super) nodes: BTreeSet<ArcStr>,
    pub(super) backends: Backends,
    /// The address in the status of an Ingress.
    pub(super) balancer: Option<ArcStr>,
    pub(super) created: Millis,
}

impl Shared {
    /// `slices` are its own, and only matter if it [`needs_slices`].
    pub(super) fn of_service(
        service: &Service,
        slices: &[&Slice],
        config: &Config,
    ) -> Option<Self> {
        let mut shared =
            Self::of(service, (Kind::Service, SERVICES, "svc"), config, |it, read, _| {
                service_checks(it, slices, read)
            })?;
        if service.spec.as_ref().is_some_and(is_node_local) {
            shared.nodes = slices.iter().flat_map(|slice| &slice.nodes).cloned().collect();
        }
        Some(shared)
    }

    pub(super) fn of_ingress(ingress: &Ingress, config: &Config) -> Option<Self> {
        let shared = Self::of(ingress, (Kind::Ingress, INGRESSES, "ing"), config, ingress::checks)?;
        let balancer = ingress::address(ingress).map(|host| host.to_string().into());
        Some(Self { balancer, ..shared })
    }

    pub(super) fn of<K: Resource<DynamicType = ()>>(
        object: &K,
        naming: (Kind, SourceId, &str),
        config: &Config,
        checks_of: impl FnOnce(&K, &mut Annotations, &mut Backends) -> Vec<Prepared>,
    ) -> Option<Self> {
        let (kind, source, suffix) = naming;
        let namespace = object.namespace().filter(|namespace| config.selects(namespace))?;
        let mut annotations = Annotations::read(kind, object.annotations());
        let is_probed =
            annotations.probe == Some(true) && object.meta().deletion_timestamp.is_none();
        let mut backends = Backends::new();
        let checks =
            if is_probed { checks_of(object, &mut annotations, &mut backends) } else { Vec::new() };
        let (name, uid) = (object.name_any(), object.uid()?);
        let id = format!("{name}.{namespace}.{suffix}");
        let depends_on = annotations.depends_on(&namespace);
        let mut meta = vec![
            (KIND, kind.as_str()),
            (NAMESPACE, &namespace),
            (UID, &uid),
            (WORKLOAD, &name),
            (WORKLOAD_KIND, kind.as_str()),
        ];
        meta.extend(depends_on.as_deref().map(|names| (dependencies::KEY, names)));
        let (prepared, checks) = checks.into_iter().unzip();
        let instance = check::registration(source, &id, &id, &meta, prepared)
            .map(|registration| Discovered { registration, graces: Vec::new(), revision: 0 });
        let profile = PartialProfile::of(object.meta(), &annotations, config);
        let problems = Problems::of(object, kind, annotations.problems);
        let id = id.parse().ok()?;
        (instance.is_some() || problems.is_some()).then_some(Self {
            id,
            namespace: namespace.into(),
            profile,
            tuning: annotations.tuning,
            instance,
            checks,
            problems,
            nodes: BTreeSet::new(),
            backends,
            balancer: None,
            created: object.creation_timestamp().map_or(0, |it| it.0.as_millisecond()),
        })
    }

    /// The same with the defaults of its Namespace; `None` if that is not selected.
    pub(super) fn within(this: &Arc<Self>, namespaces: &Namespaces) -> Option<Arc<Self>> {
        let tuning = &namespaces.defaults(&this.namespace)?.tuning;
        let profile = namespaces.profile(&this.namespace, &this.profile);
        let has_tuning = *tuning != Tuning::default();
        if !has_tuning && profile.is_empty() {
            return Some(Arc::clone(this));
        }
        let mut shared = Self::clone(this);
        if let Some(instance) = shared.instance.as_mut().filter(|_| has_tuning) {
            for (check, tuned) in instance.registration.checks.iter_mut().zip(&mut shared.checks) {
                let new = tuned.with_defaults(&this.tuning, tuning);
                if let Ok(prepared) = new.prepare(Destination::Chosen) {
                    (*check, *tuned) = (prepared, new);
                }
            }
        }
        shared.instance = shared.instance.map(|it| check::with_meta(it, profile.to_meta()));
        Some(Arc::new(shared))
    }
}

/// Whether only its endpoints tell how a Service is probed.
pub(super) fn needs_slices(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| {
        let mut ports = spec.ports.iter().flatten();
        is_node_local(spec) || ports.any(|port| stated_port(spec, port).is_none())
    })
}

fn is_headless(spec: &ServiceSpec) -> bool {
    spec.cluster_ip.as_deref() == Some("None")
}

/// Whether its cluster IP leads only to the endpoints on the client's node.
fn is_node_local(spec: &ServiceSpec) -> bool {
    spec.internal_traffic_policy.as_deref() == Some("Local") && !is_headless(spec)
}

/// The port that clients connect to, if the Service itself says. No proxy maps the ports of a
/// headless one.
fn stated_port(spec: &ServiceSpec, port: &ServicePort) -> Option<i32> {
    match &port.target_port {
        _ if !is_headless(spec) => Some(port.port),
        _ if spec.selector.as_ref().is_none_or(BTreeMap::is_empty) => None,
        Some(IntOrString::Int(number)) => Some(*number),
        Some(IntOrString::String(_)) => None,
        None => Some(port.port),
    }
}

/// The checks that the annotations define, or else one for each TCP port.
fn service_checks(
    service: &Service,
    slices: &[&Slice],
    annotations: &mut Annotations,
) -> Vec<Prepared> {
    let Some(spec) = &service.spec else { return Vec::new() };
    if spec.type_.as_deref() == Some("ExternalName") {
        let problem =
            "an ExternalName Service is not probed; list its host in the agent's `services`";
        annotations.complain(PROBE, problem);
        return Vec::new();
    }
    let addresses = spec.cluster_ips.as_deref().unwrap_or(spec.cluster_ip.as_slice());
    let addresses: Vec<IpAddr> = addresses.iter().filter_map(|ip| ip.parse().ok()).collect();
    let mut hosts = check::hosts(&addresses, annotations);
    if hosts.is_empty() {
        // It is headless. The search path of a pod's resolver adds the cluster's domain.
        let namespace = service.namespace().unwrap_or_default();
        hosts.extend(format!("{}.{namespace}.svc", service.name_any()).parse::<Host>());
    }
    let is_tcp = |port: &&ServicePort| matches!(port.protocol.as_deref(), None | Some("TCP"));
    let ports: Vec<_> = spec.ports.iter().flatten().filter(is_tcp).collect();
    let dialled = |port: &ServicePort| match stated_port(spec, port) {
        Some(number) => check::port(number),
        None => endpoints::port(slices, port.name.as_deref().unwrap_or_default())
            .or(check::port(port.port)),
    };
    if !annotations.checks.is_empty() {
        let port_of = |text: &str| {
            let is_meant = |port: &&&ServicePort| {
                port.name.as_deref() == Some(text) || text.parse() == Ok(port.port)
            };
            dialled(ports.iter().find(is_meant)?)
        };
        return check::annotated(annotations, &hosts, Destination::Chosen, &[], port_of);
    }
    let drafts = ports.iter().filter_map(|port| {
        let id = port.name.clone().unwrap_or_else(|| port.port.to_string());
        let draft = Draft {
            id,
            action: guess(port),
            port: dialled(port)?,
            timing: Timing::default(),
            is_kubelets: false,
        };
        Some((draft, hosts.clone()))
    });
    defaults(drafts, "the Service has no TCP port", annotations)
}

/// HTTP if the port says so, else a TCP connection.
fn guess(port: &ServicePort) -> Action {
    let protocol = port.app_protocol.as_deref().or(port.name.as_deref()).unwrap_or_default();
    match protocol.split('-').next() {
        Some("http") => Action::Http(any_answer(None, Transport::Plain)),
        Some("https") => Action::Http(any_answer(None, Transport::UnverifiedTls)),
        Some(_) | None => Action::Tcp,
    }
}

/// A request for a path. Without one, any status below 500 shows that the server works: many have
/// nothing at `/`, or ask for credentials.
pub(super) fn any_answer(path: Option<&str>, transport: Transport) -> HttpGet {
    let expected_status = "200-499".parse().ok().filter(|_| path.is_none());
    let path = path.unwrap_or("/").to_owned();
    HttpGet { path, transport, expected_status, ..HttpGet::default() }
}

/// The first address of a load balancer that means something to a pod: one on a desktop has
/// `localhost`.
pub(super) fn first_address<'a>(all: impl Iterator<Item = &'a str>) -> Option<Host> {
    let mut hosts =
        all.filter(|text| *text != "localhost").filter_map(|text| text.parse::<Host>().ok());
    hosts.find(|host| !matches!(host, Host::Ip(ip) if ip.is_loopback()))
}

/// The checks of an object whose annotations define none. Complains about what is not probed.
pub(super) fn defaults(
    drafts: impl IntoIterator<Item = (Draft, Vec<Host>)>,
    if_none: &str,
    annotations: &mut Annotations,
) -> Vec<Prepared> {
    let mut drafts = drafts.into_iter().peekable();
    if drafts.peek().is_none() {
        annotations.complain(PROBE, if_none);
    }
    let mut checks = Vec::new();
    for (draft, hosts) in drafts.by_ref().take(MAX_CHECKS) {
        match draft.at(&hosts, Destination::Chosen, &annotations.tuning) {
            Ok(made) => checks.extend(made),
            Err(problem) => annotations.complain(PROBE, &format!("{}: {problem}", draft.id)),
        }
    }
    if drafts.next().is_some() {
        annotations
            .complain(PROBE, &format!("only the first {MAX_CHECKS} ports or hosts are probed"));
    }
    checks
}
