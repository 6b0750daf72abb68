//! The checks of routes of the Gateway API.

use std::sync::Arc;

use rollcall_probe::ProbeSpec;

use super::*;
use crate::{
    gateway::{GrpcMethod, HttpMethod, RouteSpec, Spec},
    route::{self, Gateways, Method},
    service::Shared,
};

fn listener(name: &str, port: u16, patch: &Value) -> Value {
    let (protocol, allowed) = (name.to_uppercase(), json!({ "namespaces": { "from": "All" } }));
    object(
        json!({ "name": name, "port": port, "protocol": protocol, "allowedRoutes": allowed }),
        patch,
    )
}

fn both() -> [Value; 2] {
    [
        listener("http", 8080, &json!({})),
        listener("https", 8443, &json!({ "hostname": "*.shop.test" })),
    ]
}

fn target<M: Method>(listeners: &[Value], patch: &Value) -> Shared
where
    RouteSpec<M>: Spec,
{
    let gateway = json!({
        "metadata": { "name": "edge", "namespace": "infra" },
        "spec": { "listeners": listeners },
        "status": { "addresses": [{ "value": "192.0.2.1" }] },
    });
    let gateways =
        Gateways::from([("infra/edge".to_owned(), Arc::new(object(gateway, &json!({}))))]);
    let route = json!({
        "metadata": { "name": "web", "namespace": "shop", "uid": "1" },
        "spec": { "parentRefs": [parent(&json!({}))], "hostnames": ["a.shop.test"], "rules": [{}] },
    });
    let route = object(route, &annotated(&[("probe", "true")]));
    route::target::<M>(&object(route, patch), &gateways, &config()).unwrap()
}

fn parent(patch: &Value) -> Value {
    object(json!({ "name": "edge", "namespace": "infra" }), patch)
}

/// Each check as `id endpoint`. There is a complaint exactly if there is none.
fn places(listeners: &[Value], patch: &Value) -> Vec<String> {
    let found = target::<HttpMethod>(listeners, patch);
    assert_eq!(found.instance.is_none(), found.problems.is_some());
    let all = checks(found.instance.as_ref());
    all.iter().map(|check| check.replace(" http", "").replace(" 10s/2s 3/1", "")).collect()
}

#[test]
fn a_route_is_probed_at_the_names_that_it_shares_with_its_listeners() {
    let named = |names: &[&str]| json!({ "spec": { "hostnames": names } });
    assert_eq!(
        places(&both(), &named(&["a.b.shop.test", "shop.test", "*.shop.test"])),
        ["a.b.shop.test a.b.shop.test:8443", "shop.test shop.test:8080"]
    );
    assert_eq!(places(&both(), &named(&[])), ["default 192.0.2.1:8080"]);
    let own = [
        listener("http", 80, &json!({ "hostname": "b.test" })),
        listener("https", 443, &json!({})),
    ];
    for names in [&[][..], &["*.test"]] {
        assert_eq!(places(&own, &named(names)), ["b.test b.test:80"]);
    }
    assert_eq!(places(&own[..1], &named(&["c.test"])), [""; 0]);
    let found = target::<HttpMethod>(&both(), &json!({}));
    assert_eq!(found.id.as_str(), "web.shop.httproute");
    assert!(!http(found.instance.as_ref(), 0).tls.unwrap().insecure_skip_verify);
}

#[test]
fn only_listeners_that_a_route_is_attached_to_count() {
    let attached =
        |patch: Value| places(&both(), &json!({ "spec": { "parentRefs": [parent(&patch)] } }));
    for patch in [json!({ "sectionName": "http" }), json!({ "port": 8080 })] {
        assert_eq!(attached(patch), ["a.shop.test a.shop.test:8080"]);
    }
    for patch in [json!({ "namespace": null }), json!({ "kind": "Service" }), json!({ "port": 1 })]
    {
        assert_eq!(attached(patch), [""; 0]);
    }
    for patch in [
        json!({ "protocol": "TCP" }),
        json!({ "allowedRoutes": { "namespaces": { "from": "Same" } } }),
        json!({ "allowedRoutes": { "kinds": [{ "kind": "GRPCRoute" }] } }),
    ] {
        assert_eq!(places(&[listener("http", 80, &patch)], &json!({})), [""; 0], "{patch}");
    }
    for (accepted, count) in [("True", 1), ("False", 0)] {
        let conditions = [json!({ "type": "Accepted", "status": accepted })];
        let parents = [json!({ "parentRef": parent(&json!({})), "conditions": conditions })];
        assert_eq!(places(&both(), &json!({ "status": { "parents": parents } })).len(), count);
    }
}

#[test]
fn the_request_is_one_that_reaches_a_backend() {
    let asked = |matches: Value, mut patch: Value| {
        let redirecting =
            json!({ "matches": [{ "method": "PUT" }, { "path": { "value": "/old" } }] });
        let rule = json!({ "matches": matches, "backendRefs": [{ "name": "web" }] });
        patch["spec"] = json!({ "rules": [redirecting, rule] });
        let request = http(target::<HttpMethod>(&both(), &patch).instance.as_ref(), 0);
        let names = request.headers.keys().map(|name| name.as_str().to_owned());
        format!(
            "{} {}",
            request.path.as_str(),
            names.filter(|it| it != "User-Agent").collect::<String>()
        )
    };
    let canary = json!({
        "path": { "type": "Exact", "value": "/new" },
        "headers": [{ "name": "Canary", "value": "1" }],
        "queryParams": [{ "name": "a", "value": "b c" }, { "name": "d", "value": "1.0" }],
    });
    let pattern = json!({ "path": { "type": "RegularExpression", "value": "/items/[0-9]+" } });
    assert_eq!(asked(json!([canary]), json!({})), "/new?a=b%20c&d=1.0 Canary");
    assert_eq!(asked(json!([canary, pattern]), json!({})), "/items/1 ");
    assert_eq!(asked(json!([{ "method": "POST" }]), json!({})), "/old ");
    assert_eq!(asked(json!([canary]), annotated(&[("path", "/up")])), "/up Canary");
    let other = json!({ "path": { "value": "/public" } });
    assert_eq!(asked(json!([other, canary]), annotated(&[("path", "/new")])), "/new Canary");
    let posts = json!({ "spec": { "rules": [{ "matches": [{ "method": "POST" }] }] } });
    assert_eq!(places(&both(), &posts), [""; 0]);
}

#[test]
fn a_grpc_route_is_probed_if_it_routes_the_health_service() {
    let found = target::<GrpcMethod>(&both(), &json!({}));
    assert_eq!(found.id.as_str(), "web.shop.grpcroute");
    assert_eq!(checks(found.instance.as_ref()), ["a.shop.test grpc a.shop.test:8443 10s/2s 3/1"]);
    let spec = found.instance.unwrap().registration.checks[0].definition.probe.to_spec();
    assert!(matches!(spec, ProbeSpec::Grpc(spec) if spec.tls.is_some()));
    for (method, is_probed) in [
        (json!({ "service": "grpc.health.v1.Health" }), true),
        (
            json!({ "type": "RegularExpression", "service": "grpc.*", "method": "Check|Watch" }),
            true,
        ),
        (json!({ "type": "RegularExpression", "service": "grpc" }), false),
        (json!({ "service": "shop.Cart" }), false),
        (json!({ "method": "Add" }), false),
    ] {
        let patch = json!({ "spec": { "rules": [{ "matches": [{ "method": method }] }] } });
        let found = target::<GrpcMethod>(&both(), &patch);
        assert_eq!((found.instance.is_some(), found.problems.is_none()), (is_probed, is_probed));
    }
}

#[test]
fn routes_are_off_with_ingresses_unless_they_are_named() {
    let is_on = |ingresses, routes| {
        let sources = Config { ingresses, routes, ..config() }.sources();
        sources.iter().any(|source| source.0.ends_with("routes"))
    };
    assert!(is_on(true, None) && is_on(false, Some(true)));
    assert!(!is_on(false, None) && !is_on(true, Some(false)));
}

#[test]
fn a_route_that_loses_its_gateway_is_still_probed() {
    let gateway = json!({ "metadata": { "namespace": "infra" }, "spec": { "listeners": both() } });
    let gateways =
        Gateways::from([("infra/edge".to_owned(), Arc::new(object(gateway, &json!({}))))]);
    let mut probed = route::Probed::default();
    let mut is_probed = |gateways: &Gateways, uid: &str| {
        let route = json!({
            "metadata": { "name": "web", "namespace": "shop", "uid": uid },
            "spec": { "parentRefs": [parent(&json!({}))], "hostnames": ["a.shop.test"], "rules": [{}] },
        });
        let routes = [Arc::new(object(route, &annotated(&[("probe", "true")])))];
        probed.targets::<HttpMethod>(&routes, gateways, &config())[0].instance.is_some()
    };
    let none = Gateways::new();
    let seen = [(&none, "1"), (&gateways, "1"), (&none, "1"), (&none, "1"), (&none, "2")];
    assert_eq!(
        seen.map(|(gateways, uid)| is_probed(gateways, uid)),
        [false, true, true, true, false]
    );
}

#[test]
fn a_route_is_probed_at_the_port_that_its_clients_use() {
    let by = |controller: &str| {
        let status = json!({ "parentRef": parent(&json!({})), "controllerName": controller });
        json!({ "status": { "parents": [status] } })
    };
    let traefik = by("traefik.io/gateway-controller");
    let named: Value = object(traefik.clone(), &annotated(&[("port", "81")]));
    for (protocol, port, patch, expected) in [
        ("http", 8000, &traefik, 80),
        ("https", 8443, &traefik, 443),
        ("http", 9000, &traefik, 9000),
        ("http", 8000, &by("example.org/other"), 8000),
        ("http", 8000, &named, 81),
    ] {
        let found = places(&[listener(protocol, port, &json!({}))], patch);
        assert_eq!(found, [format!("a.shop.test a.shop.test:{expected}")]);
    }
}

#[test]
fn a_route_leads_to_the_services_of_the_rule_that_is_probed() {
    let all = json!([{ "name": "a" }, { "name": "b", "namespace": "x" }, { "name": "c", "kind": "Bucket" }]);
    let rules = json!([{}, { "backendRefs": all }, { "backendRefs": [{ "name": "d" }] }]);
    let found = target::<HttpMethod>(&both(), &json!({ "spec": { "rules": rules } }));
    let expected = [("shop", "a"), ("x", "b")].map(|(a, b)| (a.to_owned(), b.to_owned()));
    assert_eq!(found.backends["a.shop.test"], expected);
}
