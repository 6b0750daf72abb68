//! The checks of Services and Ingresses.

use super::*;
use crate::{pattern, service::Shared};

fn metadata() -> Value {
    let annotations = json!({ "prometheus.io/probe": "true" });
    json!({ "name": "web", "namespace": "shop", "uid": "1", "annotations": annotations })
}

fn service(patch: &Value) -> Option<Shared> {
    let ports = json!([
        { "name": "http-api", "port": 80 },
        { "name": "sql", "port": 5432 },
        { "name": "dns", "port": 53, "protocol": "UDP" },
    ]);
    let base =
        json!({ "metadata": metadata(), "spec": { "clusterIP": "10.96.0.7", "ports": ports } });
    Shared::of_service(&object(base, patch), &[], &config())
}

fn ingress(patch: &Value) -> Shared {
    let paths = json!({ "paths": [{ "path": "/api", "pathType": "Prefix", "backend": {} }] });
    let spec = json!({
        "tls": [{ "hosts": ["*.example.org"] }],
        "rules": [{ "host": "a.example.org", "http": paths }, { "host": "b.test" }, { "host": "*.test" }, {}],
    });
    let base = json!({ "metadata": metadata(), "spec": spec });
    Shared::of_ingress(&object(base, patch), &config()).unwrap()
}

#[test]
fn a_service_is_probed_only_if_it_asks_for_it() {
    assert_eq!(service(&json!({ "metadata": { "annotations": null } })), None);
    assert_eq!(service(&annotated(&[("probe", "false")])), None);
    let found = service(&json!({})).unwrap();
    assert_eq!(found.id.as_str(), "web.shop.svc");
    assert_eq!(
        checks(found.instance.as_ref()),
        ["http-api http 10.96.0.7:80 10s/2s 3/1", "sql tcp 10.96.0.7:5432 10s/2s 3/1"]
    );
    assert_eq!(http(found.instance.as_ref(), 0).expected_status.to_string(), "200-499");
}

#[test]
fn services_and_ingresses_declare_dependencies() {
    let patch = annotated(&[("depends-on", "web")]);
    for found in [service(&patch).unwrap(), ingress(&patch)] {
        assert_eq!(&*found.instance.unwrap().registration.instance.meta["depends_on"], "web.shop");
    }
}

#[test]
fn annotations_of_a_service_reach_only_its_own_ports() {
    let found =
        service(&annotated(&[("probe.http", ":http-api/up"), ("probe.tcp", ":22")])).unwrap();
    assert_eq!(checks(found.instance.as_ref()), ["http http 10.96.0.7:80 10s/2s 3/1"]);
    assert_eq!(http(found.instance.as_ref(), 0).expected_status.to_string(), "200-399");
    assert_eq!(found.problems.unwrap().lines, ["rollcall.dev/probe.tcp: no port \"22\""]);
}

#[test]
fn a_service_without_an_address_is_probed_by_name_unless_that_is_anothers() {
    let headless = service(&json!({ "spec": { "clusterIP": "None" } })).unwrap();
    assert_eq!(checks(headless.instance.as_ref())[1], "sql tcp web.shop.svc:5432 10s/2s 3/1");
    for spec in
        [json!({ "type": "ExternalName", "externalName": "db.example" }), json!({ "ports": [] })]
    {
        let refused = service(&json!({ "spec": spec })).unwrap();
        assert_eq!((refused.instance, refused.problems.unwrap().lines.len()), (None, 1));
    }
}

#[test]
fn an_ingress_is_probed_as_its_users_reach_it() {
    let instance = ingress(&json!({})).instance;
    assert_eq!(
        checks(instance.as_ref()),
        ["a.example.org http a.example.org:443 10s/2s 3/1", "b.test http b.test:80 10s/2s 3/1"]
    );
    let secure = http(instance.as_ref(), 0);
    assert_eq!(secure.path.as_str(), "/api");
    assert!(!secure.tls.unwrap().insecure_skip_verify);
    let chosen = http(ingress(&annotated(&[("path", "/up")])).instance.as_ref(), 0);
    assert_eq!((chosen.path.as_str(), &*chosen.expected_status.to_string()), ("/up", "200-399"));
    assert!(ingress(&json!({ "spec": { "rules": [] } })).problems.is_some());
}

#[test]
fn a_headless_service_is_probed_at_its_target_port_under_the_same_name() {
    let probed = |cluster_ip: &str, mut patch: Value| {
        let ports = [json!({ "port": 80, "targetPort": 8080 })];
        patch["spec"] =
            json!({ "clusterIP": cluster_ip, "selector": { "a": "b" }, "ports": ports });
        checks(service(&patch).unwrap().instance.as_ref())
    };
    assert_eq!(probed("None", json!({})), ["80 tcp web.shop.svc:8080 10s/2s 3/1"]);
    assert_eq!(probed("10.96.0.7", json!({})), ["80 tcp 10.96.0.7:80 10s/2s 3/1"]);
    let defined = annotated(&[("probe.http", ":80/up")]);
    assert_eq!(probed("None", defined), ["http http web.shop.svc:8080 10s/2s 3/1"]);
}

#[test]
fn a_pattern_gives_a_path_that_it_matches() {
    for (pattern, expected) in [
        ("", Some("/")),
        ("/shop/index.html", Some("/shop/index.html")),
        ("/*", Some("/")),
        ("/shop/*", Some("/shop/")),
        ("/shop(/|$)(.*)", Some("/shop/")),
        ("/?(.*)", Some("/")),
        (r"^/(api|v2)/v1.0/\d{2}/[^/]+\.js$", Some("/api/v1.0/11/a.js")),
        ("/(.+)", Some("/a")),
        ("(?i)/Shop", Some("/shop")),
        ("/(?!admin).*", None),
        ("/((a{1000}){1000}){1000}", None),
    ] {
        assert_eq!(pattern::example(pattern).as_deref(), expected, "{pattern}");
    }
}

#[test]
fn an_ingress_is_asked_for_a_path_that_it_routes() {
    const OWN: &str = "ImplementationSpecific";
    let asked = |paths: &[(&str, &str)], annotations: Value| {
        let rules = paths.iter().map(|(kind, path)| {
            let paths = [json!({ "path": path, "pathType": kind, "backend": {} })];
            json!({ "host": "a.test", "http": { "paths": paths } })
        });
        let spec = json!({ "rules": rules.collect::<Vec<_>>() });
        let patch = json!({ "metadata": { "annotations": annotations }, "spec": spec });
        http(ingress(&patch).instance.as_ref(), 0).path.as_str().to_owned()
    };
    assert_eq!(asked(&[(OWN, "/shop")], json!({})), "/shop");
    assert_eq!(asked(&[(OWN, "/(?!a)"), (OWN, "/b/*")], json!({})), "/b/");
    assert_eq!(asked(&[(OWN, "/a"), ("Exact", "/b(1)")], json!({})), "/b(1)");
    let nginx = json!({ "nginx.ingress.kubernetes.io/rewrite-target": "/$2" });
    assert_eq!(asked(&[("Prefix", "/a(/|$)(.*)")], nginx), "/a/");
}

#[test]
fn an_ingress_without_a_host_is_probed_at_its_address() {
    let at = |address: Value, rule: Value| {
        let status = json!({ "loadBalancer": { "ingress": [address] } });
        let found = ingress(&json!({ "spec": { "rules": [rule], "tls": null }, "status": status }));
        (checks(found.instance.as_ref()).concat(), found.problems.is_some())
    };
    let ip = || json!({ "ip": "192.0.2.1" });
    assert_eq!(at(ip(), json!({})), ("default http 192.0.2.1:80 10s/2s 3/1".to_owned(), false));
    assert_eq!(at(ip(), json!({ "host": "a.test" })).0, "a.test http a.test:80 10s/2s 3/1");
    assert_eq!(at(ip(), json!({ "host": "*.test" })), (String::new(), true));
    assert_eq!(at(json!({ "hostname": "localhost" }), json!({})), (String::new(), true));
}

#[test]
fn an_ingress_leads_to_the_service_of_the_path_that_is_probed_at_the_port_that_it_names() {
    let path = |path, kind, name| json!({ "path": path, "pathType": kind, "backend": { "service": { "name": name } } });
    let paths =
        [path("/", "Prefix", "web"), path("/api", "Prefix", "api"), path("/api/up", "Exact", "up")];
    let spec = json!({ "rules": [{ "host": "a.test", "http": { "paths": paths } }] });
    for (path, service) in [("/x", "web"), ("/api/up/1", "api"), ("/api/up", "up")] {
        let found = ingress(&object(
            annotated(&[("path", path), ("port", "81")]),
            &json!({ "spec": spec }),
        ));
        assert_eq!(found.backends["a.test"], [("shop".to_owned(), service.to_owned())]);
        assert_eq!(checks(found.instance.as_ref()), ["a.test http a.test:81 10s/2s 3/1"]);
    }
    let lines = ingress(&annotated(&[("port", "0")])).problems.unwrap().lines;
    assert_eq!(lines, ["rollcall.dev/port: expected a number from 1 to 65535"]);
}
