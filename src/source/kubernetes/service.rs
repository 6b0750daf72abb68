//! The checks of annotated Services and Ingresses, which belong to no node.

use std::net::IpAddr;

use k8s_openapi::api::{
    core::v1::{Service, ServicePort},
    networking::v1::{Ingress, IngressRule},
};
use kube::{Resource, ResourceExt as _};

use super::{
    Config,
    annotations::{Annotations, Kind, MAX_CHECKS},
    check::{self, Draft, Timing},
    config::{INGRESSES, SERVICES},
    events::Problems,
};
use crate::{
    judge::incident::dependencies,
    model::InstanceId,
    monitor::checks::{
        CheckSpec,
        discovered::{KIND, NAMESPACE, UID, WORKLOAD, WORKLOAD_KIND},
    },
    probe::{
        Host,
        kubernetes::{Action, Destination, HttpGet, Transport},
    },
    source::{Discovered, SourceId},
};

const PROBE: &str = "rollcall.dev/probe";

/// What is kept of a Service or an Ingress that is probed or has invalid annotations.
#[derive(Debug, PartialEq)]
pub(super) struct Shared {
    /// Decides which agents are responsible for it.
    pub(super) id: InstanceId,
    pub(super) instance: Option<Discovered>,
    pub(super) problems: Option<Problems>,
}

impl Shared {
    pub(super) fn of_service(service: &Service, config: &Config) -> Option<Self> {
        Self::of(service, (Kind::Service, SERVICES, "svc"), config, service_checks)
    }

    pub(super) fn of_ingress(ingress: &Ingress, config: &Config) -> Option<Self> {
        Self::of(ingress, (Kind::Ingress, INGRESSES, "ing"), config, ingress_checks)
    }

    fn of<K: Resource<DynamicType = ()>>(
        object: &K,
        naming: (Kind, SourceId, &str),
        config: &Config,
        checks_of: fn(&K, &mut Annotations) -> Vec<CheckSpec>,
    ) -> Option<Self> {
        let (kind, source, suffix) = naming;
        let namespace = object.namespace().filter(|namespace| config.selects(namespace))?;
        let mut annotations = Annotations::read(kind, object.annotations());
        let is_probed =
            annotations.probe == Some(true) && object.meta().deletion_timestamp.is_none();
        let checks = if is_probed { checks_of(object, &mut annotations) } else { Vec::new() };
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
        let instance = check::registration(source, &id, &id, &meta, checks)
            .map(|registration| Discovered { registration, graces: Vec::new(), revision: 0 });
        let problems = Problems::of(object, kind, annotations.problems);
        let id = id.parse().ok()?;
        (instance.is_some() || problems.is_some()).then_some(Self { id, instance, problems })
    }
}

/// The checks that the annotations define, or else one for each TCP port.
fn service_checks(service: &Service, annotations: &mut Annotations) -> Vec<CheckSpec> {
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
    if !annotations.checks.is_empty() {
        let port_of = |text: &str| {
            let is_meant = |port: &&&ServicePort| {
                port.name.as_deref() == Some(text) || text.parse() == Ok(port.port)
            };
            check::port(ports.iter().find(is_meant)?.port)
        };
        return check::annotated(annotations, &hosts, Destination::Chosen, &[], port_of);
    }
    let drafts = ports.iter().filter_map(|port| {
        let id = port.name.clone().unwrap_or_else(|| port.port.to_string());
        let draft = Draft {
            id,
            action: guess(port),
            port: check::port(port.port)?,
            timing: Timing::default(),
        };
        Some((draft, hosts.clone()))
    });
    defaults(drafts, "the Service has no TCP port", annotations)
}

/// HTTP if the port says so, else a TCP connection.
fn guess(port: &ServicePort) -> Action {
    let protocol = port.app_protocol.as_deref().or(port.name.as_deref()).unwrap_or_default();
    match protocol.split('-').next() {
        Some("http") => any_answer(None, Transport::Plain),
        Some("https") => any_answer(None, Transport::UnverifiedTls),
        Some(_) | None => Action::Tcp,
    }
}

/// A request for a path. Without one, any status below 500 shows that the server works: many have
/// nothing at `/`, or ask for credentials.
fn any_answer(path: Option<&str>, transport: Transport) -> Action {
    let expected_status = "200-499".parse().ok().filter(|_| path.is_none());
    let path = path.unwrap_or("/").to_owned();
    Action::Http(HttpGet { path, transport, expected_status, ..HttpGet::default() })
}

/// One check for each host, by its name, as its users reach it.
fn ingress_checks(ingress: &Ingress, annotations: &mut Annotations) -> Vec<CheckSpec> {
    let Some(spec) = &ingress.spec else { return Vec::new() };
    let secured = || spec.tls.iter().flatten().flat_map(|tls| tls.hosts.iter().flatten());
    let mut drafts: Vec<(Draft, Vec<Host>)> = Vec::new();
    for rule in spec.rules.iter().flatten() {
        // One more than is probed shows that there are too many.
        if drafts.len() > MAX_CHECKS {
            break;
        }
        // A wildcard is no host.
        let Some((name, Ok(host))) = rule.host.as_ref().map(|name| (name, name.parse())) else {
            continue;
        };
        if drafts.iter().any(|(draft, _)| draft.id == *name) {
            continue;
        }
        let wildcard = name.split_once('.').map(|(_, parent)| format!("*.{parent}"));
        let has_tls = secured().any(|listed| listed == name || Some(listed) == wildcard.as_ref());
        let (transport, port) =
            if has_tls { (Transport::Tls, 443) } else { (Transport::Plain, 80) };
        let mut action = any_answer(annotations.path.as_deref(), transport);
        if let (Action::Http(request), None) = (&mut action, &annotations.path) {
            first_path(rule).clone_into(&mut request.path);
        }
        drafts.push((
            Draft { id: name.clone(), action, port, timing: Timing::default() },
            vec![host],
        ));
    }
    defaults(drafts, "the Ingress has no rule with a host that is not a wildcard", annotations)
}

/// The first path that a rule routes, unless it may be a pattern.
fn first_path(rule: &IngressRule) -> &str {
    let paths = rule.http.iter().flat_map(|http| &http.paths);
    let mut literal = paths.filter(|path| path.path_type != "ImplementationSpecific");
    literal.find_map(|path| path.path.as_deref()).unwrap_or("/")
}

/// The checks of an object whose annotations define none. Complains about what is not probed.
fn defaults(
    drafts: impl IntoIterator<Item = (Draft, Vec<Host>)>,
    if_none: &str,
    annotations: &mut Annotations,
) -> Vec<CheckSpec> {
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
