//! The checks of an annotated Ingress: one for each host, by its name, as its users reach it.
//!
//! Without a host that is no wildcard, a catch-all rule or default backend is probed at the address
//! in the status. The path is the first `Exact` or `Prefix` path, or else one made up to match the
//! first pattern, such as `/shop/` for `/shop/*`, or else `/`.

use k8s_openapi::api::networking::v1::{Ingress, IngressRule, IngressSpec};
use kube::ResourceExt as _;

use super::{
    annotations::{Annotations, MAX_CHECKS},
    check::{Draft, Timing},
    pattern,
    service::{self, ANY_HOST},
};
use crate::{
    monitor::checks::CheckSpec,
    probe::{
        Host,
        kubernetes::{Action, Transport},
    },
};

/// With either of these, ingress-nginx takes paths of any type for regular expressions.
const USE_REGEX: &str = "nginx.ingress.kubernetes.io/use-regex";
const REWRITE_TARGET: &str = "nginx.ingress.kubernetes.io/rewrite-target";

pub(super) fn checks(ingress: &Ingress, annotations: &mut Annotations) -> Vec<CheckSpec> {
    let Some(spec) = &ingress.spec else { return Vec::new() };
    let rules = || spec.rules.iter().flatten();
    let draft = |name: Option<&str>| {
        let transport = transport(spec, name);
        let mut request = service::any_answer(annotations.path.as_deref(), transport);
        if annotations.path.is_none() {
            request.path = routed_path(ingress, rules().filter(|it| it.host.as_deref() == name));
        }
        Draft {
            id: name.unwrap_or(ANY_HOST).to_owned(),
            action: Action::Http(request),
            port: if transport == Transport::Plain { 80 } else { 443 },
            timing: Timing::default(),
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

fn address(ingress: &Ingress) -> Option<Host> {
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

/// A path that these rules route, since a controller answers any other by itself. One whose meaning
/// Kubernetes defines goes first.
fn routed_path<'a>(ingress: &Ingress, rules: impl Iterator<Item = &'a IngressRule>) -> String {
    let all = ingress.annotations();
    let has_patterns =
        all.get(USE_REGEX).is_some_and(|it| it == "true") || all.contains_key(REWRITE_TARGET);
    let paths = rules.flat_map(|rule| &rule.http).flat_map(|http| &http.paths);
    let examples = paths.filter_map(|path| {
        let text = path.path.as_deref().unwrap_or_default();
        let is_unknown = path.path_type == "ImplementationSpecific";
        let is_pattern = is_unknown || has_patterns;
        Some((is_unknown, if is_pattern { pattern::example(text)? } else { text.to_owned() }))
    });
    let first = examples.min_by_key(|(is_unknown, _)| *is_unknown);
    first.map_or_else(|| "/".to_owned(), |(_, path)| path)
}
