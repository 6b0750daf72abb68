//! The checks of an annotated Ingress: one for each host, by its name, as its users reach it.
//!
//! Without a host that is no wildcard, a catch-all rule or default backend is probed at the address
//! in the status. The path is the first `Exact` or `Prefix` path, or else one made up to match the
//! first pattern, such as `/shop/` for `/shop/*`, or else `/`.

use k8s_openapi::api::networking::v1::{HTTPIngressPath, Ingress, IngressRule, IngressSpec};
use kube::ResourceExt as _;

use rollcall_probe::{
    Host,
    kubernetes::{Action, Transport},
};

use super::{
    annotations::{Annotations, MAX_CHECKS},
    check::{Draft, Prepared, Timing},
    pattern,
    service::{self, ANY_HOST, Backends},
};

/// With either of these, ingress-nginx takes paths of any type for regular expressions.
const USE_REGEX: &str = "nginx.ingress.kubernetes.io/use-regex";
const REWRITE_TARGET: &str = "nginx.ingress.kubernetes.io/rewrite-target";

/// The type of a path whose meaning the controller decides.
const UNKNOWN_TYPE: &str = "ImplementationSpecific";

pub(super) fn checks(
    ingress: &Ingress,
    annotations: &mut Annotations,
    backends: &mut Backends,
) -> Vec<Prepared> {
    let Some(spec) = &ingress.spec else { return Vec::new() };
    let rules = || spec.rules.iter().flatten();
    let mut draft = |name: Option<&str>| {
        let transport = transport(spec, name);
        let mut request = service::any_answer(annotations.path.as_deref(), transport);
        let paths = paths(ingress, rules().filter(|it| it.host.as_deref() == name));
        if annotations.path.is_none() {
            // A controller answers any other by itself. One whose meaning Kubernetes defines goes first.
            let first = paths.iter().min_by_key(|(path, _)| path.path_type == UNKNOWN_TYPE);
            first.map_or("/", |(_, example)| example).clone_into(&mut request.path);
        }
        let id = name.unwrap_or(ANY_HOST).to_owned();
        let service = backend(spec, &paths, &request.path).map(str::to_owned);
        backends.insert(id.clone(), ingress.namespace().zip(service).into_iter().collect());
        Draft {
            id,
            action: Action::Http(request),
            port: annotations.port.unwrap_or(if transport == Transport::Plain { 80 } else { 443 }),
            timing: Timing::default(),
            is_kubelets: false,
        }
    };
    let mut drafts: Vec<(Draft, Vec<Host>)> = Vec::new();
    for name in rules().filter_map(|rule| rule.host.as_deref()) {
        // A wildcard is no host. One more than is probed shows that there are too many.
        if let Ok(host) = name.parse()
            && drafts.len() <= MAX_CHECKS
            && drafts.iter().all(|(draft, _)| draft.id != name)
        {
            drafts.push((draft(Some(name)), vec![host]));
        }
    }
    let takes_any_host = spec.default_backend.is_some() || rules().any(|it| it.host.is_none());
    if drafts.is_empty() && takes_any_host {
        drafts.extend(address(ingress).map(|host| (draft(None), vec![host])));
    }
    let if_none = if takes_any_host {
        "the Ingress has neither a host nor an address in its status"
    } else {
        "the Ingress has no rule with a host that is not a wildcard"
    };
    service::defaults(drafts, if_none, annotations)
}

/// The address in its status, which is that of its controller.
pub(super) fn address(ingress: &Ingress) -> Option<Host> {
    let all = ingress.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?;
    service::first_address(all.iter().filter_map(|it| it.ip.as_deref().or(it.hostname.as_deref())))
}

fn transport(spec: &IngressSpec, name: Option<&str>) -> Transport {
    let mut all = spec.tls.iter().flatten();
    let Some(name) = name else {
        return if all.next().is_some() { Transport::UnverifiedTls } else { Transport::Plain };
    };
    let wildcard = name.split_once('.').map(|(_, parent)| format!("*.{parent}"));
    let mut secured = all.flat_map(|tls| tls.hosts.iter().flatten());
    let has_tls = secured.any(|listed| listed == name || Some(listed) == wildcard.as_ref());
    if has_tls { Transport::Tls } else { Transport::Plain }
}

/// The paths of these rules, each with a request path that it matches.
fn paths<'a>(
    ingress: &Ingress,
    rules: impl Iterator<Item = &'a IngressRule>,
) -> Vec<(&'a HTTPIngressPath, String)> {
    let all = ingress.annotations();
    let has_patterns =
        all.get(USE_REGEX).is_some_and(|it| it == "true") || all.contains_key(REWRITE_TARGET);
    let paths = rules.flat_map(|rule| &rule.http).flat_map(|http| &http.paths);
    let examples = paths.filter_map(|path| {
        let text = path.path.as_deref().unwrap_or_default();
        let is_pattern = path.path_type == UNKNOWN_TYPE || has_patterns;
        Some((path, if is_pattern { pattern::example(text)? } else { text.to_owned() }))
    });
    examples.collect()
}

/// The name of the Service that gets a request: that of the longest path that matches, or else the default.
fn backend<'a>(
    spec: &'a IngressSpec,
    paths: &[(&'a HTTPIngressPath, String)],
    requested: &str,
) -> Option<&'a str> {
    let matching = paths.iter().filter(|(path, example)| match &*path.path_type {
        "Exact" => requested.split('?').next() == Some(example),
        _ => requested.starts_with(example),
    });
    let longest = matching.max_by_key(|(path, example)| (example.len(), path.path_type == "Exact"));
    let backend = longest.map(|(path, _)| &path.backend).or(spec.default_backend.as_ref())?;
    Some(&backend.service.as_ref()?.name)
}
