//! The checks of Services and Ingresses.

use super::*;
use crate::source::kubernetes::service::Shared;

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
    Shared::of_service(&object(base, patch), &config())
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
