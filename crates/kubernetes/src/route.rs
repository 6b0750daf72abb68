//! The checks of an annotated route of the Gateway API: one for each host, by its name, with the
//! port and protocol of the listener that serves it, as clients see that.

use std::{collections::BTreeMap, fmt::Debug, sync::Arc};

use kube::ResourceExt as _;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use regex::RegexBuilder;
use serde::de::DeserializeOwned;

use rollcall_probe::{
    Host,
    kubernetes::{Action, HttpGet, Transport},
};
use rollcall_source::{
    Discovered, SourceId,
    kubernetes::{Config, GRPC_ROUTES, HTTP_ROUTES},
};

use super::{
    annotations::{Annotations, Kind, MAX_CHECKS},
    check::{self, Draft, Prepared, Timing, Tuned},
    gateway::{
        AllowedKind, Backend, GROUP, Gateway, GrpcMethod, HttpMethod, Listener, Match, Parent,
        Route, RouteSpec, Spec, Term,
    },
    pattern,
    service::{self, ANY_HOST, Backends, PROBE, Shared},
};

/// The largest compiled pattern of a gRPC method, in bytes.
const PATTERN_SIZE: usize = 64 * 1024;

/// Traefik's listeners have the ports of its container. Its chart offers these to clients as the usual ones.
const TRAEFIK: &str = "traefik.io/gateway-controller";
const TRAEFIK_PORTS: [(u16, u16); 2] = [(8000, 80), (8443, 443)];

/// Gateways by `NAMESPACE/NAME`.
pub(super) type Gateways = BTreeMap<String, Arc<Gateway>>;

/// What the kinds of routes differ in.
pub(super) trait Method:
    Debug + Clone + PartialEq + Default + DeserializeOwned + Send + Sync + 'static
{
    /// The kind, its source, and the suffix of its targets.
    const NAMING: (Kind, SourceId, &str);
    /// The complaint if no match has a probe.
    const UNMATCHED: &str;

    /// An unencrypted probe that satisfies a match, if there is one. `path` is that of the annotation.
    fn probe(wanted: &Match<Self>, path: Option<&str>) -> Option<Action>;
}

impl Method for HttpMethod {
    const NAMING: (Kind, SourceId, &str) = (Kind::HttpRoute, HTTP_ROUTES, "httproute");
    const UNMATCHED: &str = "no GET request that the route matches was found; name a path";

    fn probe(wanted: &Match<Self>, path: Option<&str>) -> Option<Action> {
        let mut request = service::any_answer(path, Transport::Plain);
        let literal = wanted.headers.iter().filter(|header| !header.is_pattern());
        request.headers = literal.map(|it| (it.name.clone(), it.value.clone())).collect();
        if path.is_some() {
            return Some(Action::Http(request));
        }
        if wanted.method.as_ref().is_some_and(|method| method.0 != "GET")
            || wanted.headers.iter().chain(&wanted.query_params).any(Term::is_pattern)
        {
            return None;
        }
        match &wanted.path {
            Some(path) if path.is_pattern() => request.path = pattern::example(&path.value)?,
            Some(path) => request.path.clone_from(&path.value),
            None => {}
        }
        let encoded = |text: &str| utf8_percent_encode(text, UNRESERVED).to_string();
        for (index, Term { name, value, .. }) in wanted.query_params.iter().enumerate() {
            let separator = if index == 0 { "?" } else { "&" };
            request.path.extend([separator, &encoded(name), "=", &encoded(value)]);
        }
        Some(Action::Http(request))
    }
}

/// Escapes all but the unreserved characters of RFC 3986.
const UNRESERVED: &percent_encoding::AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Only the health service is called, since any other method may change something.
impl Method for GrpcMethod {
    const NAMING: (Kind, SourceId, &str) = (Kind::GrpcRoute, GRPC_ROUTES, "grpcroute");
    const UNMATCHED: &str = "the route does not match grpc.health.v1.Health/Check without headers";

    fn probe(wanted: &Match<Self>, _: Option<&str>) -> Option<Action> {
        let method = wanted.method.clone().unwrap_or_default();
        let admits = |wanted: Option<&str>, name: &str| match wanted {
            Some(pattern) if method.r#type == "RegularExpression" => {
                let regex =
                    RegexBuilder::new(&format!("^(?:{pattern})$")).size_limit(PATTERN_SIZE).build();
                regex.is_ok_and(|regex| regex.is_match(name))
            }
            Some(wanted) => wanted == name,
            None => true,
        };
        let is_routed = wanted.headers.is_empty()
            && admits(method.service.as_deref(), "grpc.health.v1.Health")
            && admits(method.method.as_deref(), "Check");
        is_routed.then(|| Action::Grpc { service: String::new(), transport: Transport::Plain })
    }
}

/// Where a route is served.
struct Entrance<'a> {
    /// `None` at the Gateway's address.
    name: Option<&'a str>,
    host: Host,
    port: u16,
    has_tls: bool,
}

pub(super) fn target<M: Method>(
    route: &Route<M>,
    gateways: &Gateways,
    config: &Config,
) -> Option<Shared>
where
    RouteSpec<M>: Spec,
{
    Shared::of(route, M::NAMING, config, |route, read, backends| {
        checks(route, gateways, read, backends)
    })
}

/// Keeps probing the routes that have lost their Gateway or their match, as they were probed last: their
/// clients are without an answer now.
#[derive(Debug, Default)]
pub(super) struct Probed(BTreeMap<Option<String>, (Discovered, Vec<Tuned>)>);

impl Probed {
    pub(super) fn targets<M: Method>(
        &mut self,
        routes: &[Arc<Route<M>>],
        gateways: &Gateways,
        config: &Config,
    ) -> Vec<Arc<Shared>>
    where
        RouteSpec<M>: Spec,
    {
        let mut before = std::mem::take(&mut self.0);
        let each = routes.iter().filter_map(|route| {
            let (mut shared, uid) = (target(route, gateways, config)?, route.uid());
            let is_wanted = || {
                let annotations = Annotations::read(M::NAMING.0, route.annotations());
                annotations.probe == Some(true) && route.metadata.deletion_timestamp.is_none()
            };
            let last = before.remove(&uid).filter(|_| shared.instance.is_none() && is_wanted());
            if let Some((instance, checks)) = last {
                (shared.instance, shared.checks) = (Some(instance), checks);
            }
            self.0.extend(shared.instance.clone().map(|it| (uid, (it, shared.checks.clone()))));
            Some(Arc::new(shared))
        });
        each.collect()
    }
}

fn checks<M: Method>(
    route: &Route<M>,
    gateways: &Gateways,
    annotations: &mut Annotations,
    backends: &mut Backends,
) -> Vec<Prepared>
where
    RouteSpec<M>: Spec,
{
    let mut entrances = Vec::new();
    for (gateway, listener, is_traefik) in listeners(route, gateways) {
        let served = served(&route.spec.hostnames, gateway, listener).into_iter();
        entrances.extend(served.map(|entrance| {
            let mapped = TRAEFIK_PORTS.iter().find(|it| is_traefik && it.0 == entrance.port);
            let port = annotations.port.or(mapped.map(|it| it.1)).unwrap_or(entrance.port);
            Entrance { port, ..entrance }
        }));
    }
    // Named hosts go first, and HTTPS, since HTTP often only redirects to it.
    entrances.sort_by_key(|it| (it.name.is_none(), it.name, !it.has_tls));
    entrances.dedup_by_key(|it| it.name);
    if entrances.len() > 1 {
        entrances.retain(|it| it.name.is_some());
    }
    // One more than is probed shows that there are too many.
    entrances.truncate(MAX_CHECKS + 1);
    // It may take a pattern for each match, so it is looked for once.
    let found = action(&route.spec, annotations.path.as_deref());
    let mut drafts = Vec::new();
    for Entrance { name, host, port, has_tls } in entrances {
        let Some((mut action, leads_to)) = found.clone() else {
            annotations.complain(PROBE, M::UNMATCHED);
            return Vec::new();
        };
        if let Action::Http(HttpGet { transport, .. }) | Action::Grpc { transport, .. } =
            &mut action
        {
            *transport = match (has_tls, name) {
                (false, _) => Transport::Plain,
                (true, Some(_)) => Transport::Tls,
                (true, None) => Transport::UnverifiedTls,
            };
        }
        let id = name.unwrap_or(ANY_HOST).to_owned();
        let services =
            leads_to.iter().filter(|it| it.kind.as_ref().is_none_or(|it| it == "Service"));
        let named =
            |it: &Backend| Some((it.namespace.clone().or(route.namespace())?, it.name.clone()));
        backends.insert(id.clone(), services.filter_map(named).collect());
        drafts.push((
            Draft { id, action, port, timing: Timing::default(), is_kubelets: false },
            vec![host],
        ));
    }
    let if_none = "no Gateway serves the route at an address or a host that is not a wildcard";
    service::defaults(drafts, if_none, annotations)
}

/// The probe of the first match that has one, and its backends. Those that lead to a backend go first, among them those
/// that cover the annotation's `path`, and then those without headers.
fn action<'a, M: Method>(
    spec: &'a RouteSpec<M>,
    path: Option<&str>,
) -> Option<(Action, &'a [Backend])> {
    let any = [Match::default()];
    let all = spec.rules.iter().flat_map(|rule| {
        let matches = if rule.matches.is_empty() { &any[..] } else { &rule.matches[..] };
        matches.iter().filter_map(move |wanted| {
            let both = path.zip(wanted.path.as_ref());
            let misses = both
                .is_some_and(|(path, term)| !term.is_pattern() && !path.starts_with(&term.value));
            let rank = (rule.backend_refs.is_empty(), misses, !wanted.headers.is_empty());
            Some((rank, (M::probe(wanted, path)?, &rule.backend_refs[..])))
        })
    });
    all.min_by_key(|(rank, _)| *rank).map(|(_, found)| found)
}

/// The listeners that a route is attached to, each with whether it is Traefik's. Whether a namespace has the labels that one asks for
/// is only known from the route's status.
fn listeners<'a, M>(
    route: &Route<M>,
    gateways: &'a Gateways,
) -> Vec<(&'a Gateway, &'a Listener, bool)>
where
    RouteSpec<M>: Spec,
{
    let own = route.namespace().unwrap_or_default();
    let key =
        |parent: &Parent| format!("{}/{}", parent.namespace.as_ref().unwrap_or(&own), parent.name);
    let is_refused = |parent: &Parent| {
        let statuses = route.status.parents.iter().filter(|status| {
            let of = &status.parent_ref;
            (key(of), &of.section_name, of.port) == (key(parent), &parent.section_name, parent.port)
        });
        statuses
            .flat_map(|it| &it.conditions)
            .any(|it| it.r#type == "Accepted" && it.status == "False")
    };
    let mut found = Vec::new();
    for parent in &route.spec.parent_refs {
        let is_gateway = parent.group.as_ref().is_none_or(|group| group == GROUP)
            && parent.kind.as_ref().is_none_or(|kind| kind == "Gateway");
        let gateway = gateways.get(&key(parent)).filter(|_| is_gateway && !is_refused(parent));
        let Some(gateway) = gateway else { continue };
        let is_near = gateway.metadata.namespace.as_ref() == Some(&own);
        let attached = gateway.spec.listeners.iter().filter(|listener| {
            let allowed = &listener.allowed_routes;
            let is_kind = |allowed: &AllowedKind| allowed.kind == <RouteSpec<M> as Spec>::KIND;
            parent.section_name.as_ref().is_none_or(|name| *name == listener.name)
                && parent.port.is_none_or(|port| port == listener.port)
                && (is_near || allowed.namespaces.from.as_ref().is_some_and(|from| from != "Same"))
                && (allowed.kinds.is_empty() || allowed.kinds.iter().any(is_kind))
        });
        let mut statuses = route.status.parents.iter();
        let is_traefik =
            statuses.any(|it| it.controller_name == TRAEFIK && key(&it.parent_ref) == key(parent));
        found.extend(attached.map(|listener| (&**gateway, listener, is_traefik)));
    }
    found
}

/// Where a listener serves a route with these names.
fn served<'a>(names: &'a [String], gateway: &Gateway, listener: &'a Listener) -> Vec<Entrance<'a>> {
    let has_tls = listener.protocol == "HTTPS";
    let port = check::port(listener.port).filter(|_| has_tls || listener.protocol == "HTTP");
    let Some(port) = port else { return Vec::new() };
    let names = names.iter().map(String::as_str);
    let common: Vec<_> = match listener.hostname.as_deref() {
        None if names.len() == 0 => {
            let addresses = gateway.status.addresses.iter().map(|address| address.value.as_str());
            let host = service::first_address(addresses);
            return host
                .map(|host| Entrance { name: None, host, port, has_tls })
                .into_iter()
                .collect();
        }
        None => names.collect(),
        Some(own) if names.len() == 0 => vec![own],
        Some(own) => {
            names.filter_map(|name| covered(own, name).or_else(|| covered(name, own))).collect()
        }
    };
    // A wildcard is no host.
    let entrance = |name: &'a str| {
        Some(Entrance { name: Some(name), host: name.parse().ok()?, port, has_tls })
    };
    common.into_iter().filter_map(entrance).collect()
}

/// The name, if the pattern covers it. A wildcard stands for one label or more.
fn covered<'a>(pattern: &str, name: &'a str) -> Option<&'a str> {
    let is_covered = pattern.strip_prefix('*').map_or(pattern == name, |end| name.ends_with(end));
    is_covered.then_some(name)
}
