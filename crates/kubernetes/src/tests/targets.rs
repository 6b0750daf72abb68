//! Targets that depend on other objects, and on kinds that a cluster may not offer.

use std::time::Duration;

use prometheus::core::Collector as _;
use tokio::{sync::watch, time::timeout};

use rollcall_runtime::metrics::{Daemon, kubernetes::Kubernetes};

use super::{
    api::{Answer, QUIET},
    *,
};
use crate::targets::{Lists, Targets};

/// What has been found after a while.
struct Found {
    lists: Lists,
    /// The series of `rollcall_discovery_up`, as `SOURCE=VALUE`.
    up: Vec<String>,
    forbidden: Vec<String>,
}

impl Found {
    fn checks(&self, source: &str) -> Vec<String> {
        self.lists[source].iter().flat_map(|it| checks(it.instance.as_ref())).collect()
    }
}

async fn after(seconds: u64, answer: impl FnMut(&str) -> Answer + Send + 'static) -> Found {
    let (client, _) = api::serve(answer);
    let metrics = Kubernetes::register(&Daemon::new());
    let (lists, reader) = watch::channel(Lists::new());
    let config = config();
    let run = Targets { config: &config, client: &client, metrics: &metrics, lists }.run();
    timeout(Duration::from_secs(seconds), Box::pin(run)).await.unwrap_err();
    let family = metrics.discovery_up.collect().remove(0);
    let series = family.get_metric().iter().map(|series| {
        let source = series.get_label()[0].value();
        let value = metrics.discovery_up.with_label_values(&[source]).get();
        format!("{}={value}", source.trim_start_matches("kubernetes-"))
    });
    let mut up: Vec<_> = series.collect();
    up.sort();
    let family = metrics.forbidden.collect().remove(0);
    let resources = family.get_metric().iter().map(|it| it.get_label()[0].value().to_owned());
    let mut forbidden: Vec<_> = resources.collect();
    forbidden.sort();
    Found { lists: reader.borrow().clone(), up, forbidden }
}

fn page(items: &[Value]) -> Answer {
    Answer::Page(items.to_vec(), "")
}

fn named(name: &str, spec: &Value) -> Value {
    let metadata =
        json!({ "name": name, "namespace": "shop", "uid": name, "resourceVersion": "8" });
    object(json!({ "metadata": metadata, "spec": spec }), &annotated(&[("probe", "true")]))
}

fn service(name: &str, patch: &Value) -> Value {
    let ports = [json!({ "name": "sql", "port": 80, "targetPort": "db" })];
    let spec = json!({ "clusterIP": "10.96.0.7", "selector": { "a": "b" }, "ports": ports });
    named(name, &object(spec, patch))
}

fn headless(name: &str) -> Value {
    service(name, &json!({ "clusterIP": "None" }))
}

fn slice(namespace: &str, service: &str, port: u16, nodes: &[(&str, bool)]) -> Value {
    let endpoints = nodes.iter().map(
        |(node, ready)| json!({ "addresses": [], "nodeName": node, "conditions": { "ready": ready } }),
    );
    json!({
        "metadata": {
            "name": format!("{service}-{port}"), "namespace": namespace,
            "labels": { "kubernetes.io/service-name": service },
        },
        "addressType": "IPv4",
        "ports": [{ "name": "sql", "port": port }],
        "endpoints": endpoints.collect::<Vec<_>>(),
    })
}

/// A cluster with these Services and no other kinds but Ingresses and slices.
fn with_services(services: Vec<Value>, slices: fn(&str) -> Answer) -> impl FnMut(&str) -> Answer {
    move |url| match url {
        _ if url.contains("watch=true") => QUIET,
        _ if url.contains("/services?") => page(&services),
        _ if url.contains("/ingresses?") => page(&[]),
        _ if url.contains("/endpointslices?") => slices(url),
        _ => Answer::Refusal(404, None),
    }
}

#[tokio::test(start_paused = true)]
async fn endpoints_tell_the_port_and_the_nodes_where_a_service_does_not() {
    let services = vec![
        headless("db"),
        service("local", &json!({ "internalTrafficPolicy": "Local" })),
        service("manual", &json!({ "clusterIP": "None", "selector": null })),
        service("usual", &json!({ "externalTrafficPolicy": "Local" })),
    ];
    let slices = |url: &str| {
        assert!(url.contains("=kubernetes.io/service-name in (db,local,manual)"), "{url}");
        page(&[
            slice("shop", "db", 5432, &[("node1", true)]),
            slice("shop", "db", 5433, &[("node2", false)]),
            slice("other", "db", 5434, &[("node1", true)]),
            slice("shop", "local", 1, &[("node1", false), ("node2", true)]),
            slice("shop", "manual", 3306, &[]),
        ])
    };
    let found = after(5, with_services(services, slices)).await;
    assert_eq!(
        found.checks("kubernetes-services"),
        ["db.shop.svc:5432", "10.96.0.7:80", "manual.shop.svc:3306", "10.96.0.7:80"]
            .map(|at| format!("sql tcp {at} 10s/2s 3/1"))
    );
    let nodes = found.lists["kubernetes-services"]
        .iter()
        .map(|it| it.nodes.iter().map(arcstr::ArcStr::as_str).collect());
    assert_eq!(nodes.collect::<Vec<String>>(), ["", "node2", "", ""]);
}

#[tokio::test(start_paused = true)]
async fn slices_are_not_watched_without_need_nor_missed_without_permission() {
    let usual = vec![service("web", &json!({}))];
    let found = after(5, with_services(usual, |url| panic!("{url}"))).await;
    assert_eq!(found.checks("kubernetes-services").len(), 1);
    let found =
        after(600, with_services(vec![headless("db")], |_| Answer::Refusal(403, None))).await;
    assert_eq!(found.checks("kubernetes-services"), ["sql tcp db.shop.svc:80 10s/2s 3/1"]);
    assert_eq!(found.up, ["ingresses=1", "services=1"]);
}

#[tokio::test(start_paused = true)]
async fn a_new_service_waits_for_its_slices_and_the_others_go_on() {
    let mut cluster = with_services(vec![headless("db")], |url| match url {
        _ if url.contains("(db)") => page(&[slice("shop", "db", 5432, &[])]),
        _ => Answer::Refusal(500, None),
    });
    let mut renewals = 0;
    let found = after(60, move |url| {
        let is_watch = url.contains("/services?") && url.contains("watch=true");
        renewals += u8::from(is_watch);
        if is_watch && renewals == 2 {
            let added = json!({ "type": "ADDED", "object": headless("new") });
            return Answer::Open(format!("{added}\n"));
        }
        cluster(url)
    });
    let found = found.await;
    assert_eq!(found.checks("kubernetes-services"), ["sql tcp db.shop.svc:5432 10s/2s 3/1"]);
    assert_eq!(found.up, ["endpointslices=0", "ingresses=1", "services=1"]);
}

/// A cluster with a route, whose Gateway API answers with the status that `refusal` gives for the
/// second, if any.
fn with_route(refusal: fn(u64) -> Option<u16>) -> impl FnMut(&str) -> Answer {
    let began = tokio::time::Instant::now();
    let listeners = [json!({ "name": "http", "port": 80, "protocol": "HTTP" })];
    let gateway = named("edge", &json!({ "listeners": listeners }));
    let spec =
        json!({ "parentRefs": [{ "name": "edge" }], "hostnames": ["a.test"], "rules": [{}] });
    move |url| match refusal(began.elapsed().as_secs()) {
        Some(status) if url.starts_with("/apis/gateway.networking.k8s.io/v1/") => {
            Answer::Refusal(status, None)
        }
        _ if url.contains("watch=true") => QUIET,
        _ if url.contains("/gateways?") => page(std::slice::from_ref(&gateway)),
        _ if url.contains("/httproutes?") => page(&[named("web", &spec)]),
        _ => page(&[]),
    }
}

#[tokio::test(start_paused = true)]
async fn routes_are_absent_where_they_are_unknown_forbidden_or_removed() {
    let refusals: [fn(u64) -> Option<u16>; 4] = [
        |_| Some(404),
        |_| Some(403),
        |second| Some(if second < 10 { 404 } else { 500 }),
        |second| (second > 10).then_some(404),
    ];
    for refusal in refusals {
        let found = after(400, with_route(refusal)).await;
        assert_eq!(found.checks("kubernetes-httproutes"), [""; 0]);
        assert_eq!(found.checks("kubernetes-grpcroutes"), [""; 0]);
        assert_eq!(found.up, ["ingresses=1", "services=1"]);
    }
}

#[tokio::test(start_paused = true)]
async fn routes_are_found_when_they_come_and_kept_when_they_are_forbidden_later() {
    let route = ["a.test http a.test:80 10s/2s 3/1"];
    let found = after(1301, with_route(|second| (second < 1000).then_some(404))).await;
    assert_eq!(found.checks("kubernetes-httproutes"), route);
    assert_eq!(found.up[..3], ["gateways=1", "grpcroutes=1", "httproutes=1"]);
    let found = after(100, with_route(|second| (second > 10).then_some(403))).await;
    assert_eq!(found.checks("kubernetes-httproutes"), route);
    assert_eq!(found.up[..3], ["gateways=0", "grpcroutes=0", "httproutes=0"]);
}

#[tokio::test(start_paused = true)]
async fn a_kind_is_forbidden_for_as_long_as_it_may_not_be_listed() {
    let all = ["gateways", "grpcroutes", "httproutes"];
    assert_eq!(after(700, with_route(|_| Some(403))).await.forbidden, all);
    assert_eq!(after(100, with_route(|second| (second > 10).then_some(403))).await.forbidden, all);
    let ends: [fn(u64) -> Option<u16>; 2] =
        [|second| (second < 10).then_some(403), |second| Some(if second < 10 { 403 } else { 404 })];
    for refusal in ends {
        assert_eq!(after(70, with_route(refusal)).await.forbidden, [""; 0]);
    }
}
