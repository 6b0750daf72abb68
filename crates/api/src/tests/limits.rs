//! The limits on what clients can multiply, by every way in.

use serde_json::json;

use rollcall_store::{
    Row,
    row::{self, Pair, ServiceShape},
};

use super::*;

const AGENT: &str = "/v1/agent/service/register";
const CHECK: &str = "/v1/agent/check/register";
const CATALOG: &str = "/v1/catalog/register";
const TXN: &str = "/v1/txn";
const SESSION: &str = "/v1/session/create";

fn text(length: usize) -> String {
    "x".repeat(length)
}

fn words(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("w{n}")).collect()
}

fn map(count: usize, value: &Value) -> Value {
    words(count).into_iter().map(|key| (key, value.clone())).collect()
}

/// Passing checks for the catalog, of the node if `service` is empty.
fn checks(count: usize, service: &str) -> Vec<Value> {
    let check =
        |id| json!({"Name": format!("{service}{id}"), "ServiceID": service, "Status": "passing"});
    words(count).into_iter().map(check).collect()
}

fn with(mut object: Value, field: &str, value: Value) -> Value {
    object[field] = value;
    object
}

fn on_node(field: &str, value: Value) -> Value {
    with(json!({"Node": "n", "Address": "10.0.0.9"}), field, value)
}

impl Rig {
    async fn accepts(&self, uri: &str, body: &Value) {
        let answer = self.put(uri, body.to_string()).await;
        assert_eq!(answer.status, 200, "{uri}: {}", answer.body);
    }

    /// The request is refused with this message, and changes nothing.
    async fn refuses(&self, uri: &str, body: &Value, message: &str) {
        let before = self.index();
        let answer = self.put(uri, body.to_string()).await;
        let status = if uri == TXN { 409 } else { 400 };
        assert_eq!((answer.status.as_u16(), self.index()), (status, before), "{uri}: {message}");
        assert!(answer.body.contains(message), "{uri}: {}", answer.body);
    }

    /// The request is refused with one more than the limit, and accepted at the limit.
    async fn limits(&self, uri: &str, what: &str, limit: usize, body: impl Fn(usize) -> Value) {
        let message = format!("too many {what}: {}; the limit is {limit}", limit + 1);
        self.refuses(uri, &body(limit + 1), &message).await;
        self.accepts(uri, &body(limit)).await;
    }

    /// Writes a row as a release without limits did.
    async fn stored(&self, row: impl Into<Row>) {
        self.put_rows([row.into()]).await;
    }
}

/// What is limited, the limit, the field, and its value of a given size.
type Field = (&'static str, usize, &'static str, fn(usize) -> Value);

#[tokio::test]
async fn an_instance_has_the_same_limits_by_every_way_in() {
    let rig = Rig::new(&[]).await;
    rig.catalog(on_node("ID", json!(""))).await;
    let fields: [Field; 5] = [
        ("tags", 1000, "Tags", |n| json!(words(n))),
        ("bytes in tags", 65_536, "Tags", |n| json!([text(n - 5), text(5)])),
        ("tagged addresses", 1000, "TaggedAddresses", |n| map(n, &json!({"Address": "a"}))),
        ("bytes in the service's kind", 1024, "Kind", |n| json!(text(n))),
        ("bytes in the socket path", 1024, "SocketPath", |n| json!(text(n))),
    ];
    let of_catalog: [Field; 3] = [
        ("bytes in the service's name", 512, "Service", |n| json!(text(n))),
        ("bytes in the instance's id", 512, "ID", |n| json!(text(n))),
        ("bytes in the instance's address", 1024, "Address", |n| json!(text(n))),
    ];
    for (what, limit, field, value) in fields {
        let service = |n| with(json!({"Name": "web"}), field, value(n));
        rig.limits(AGENT, what, limit, service).await;
        rig.limits("/v1/rollcall/register", what, limit, service).await;
        let sidecar = |n| json!({"Name": "db", "Connect": {"SidecarService": service(n)}});
        if field != "Kind" {
            rig.limits(AGENT, what, limit, sidecar).await;
        }
    }
    for (what, limit, field, value) in fields.into_iter().chain(of_catalog) {
        let service = |n| with(json!({"Service": "web"}), field, value(n));
        rig.limits(CATALOG, what, limit, |n| on_node("Service", service(n))).await;
        let set = |n| json!([{"Service": {"Verb": "set", "Node": "n", "Service": service(n)}}]);
        rig.limits(TXN, what, limit, set).await;
    }
}

#[tokio::test]
async fn tags_that_the_catalog_overrides_are_limited_too() {
    let rig = Rig::new(&[]).await;
    rig.accepts(AGENT, &json!({"Name": "web", "EnableTagOverride": true})).await;
    let service = |n| json!({"Service": "web", "Tags": words(n)});
    let body = |n| json!({"Node": "node-1", "SkipNodeUpdate": true, "Service": service(n)});
    rig.limits(CATALOG, "tags", 1000, body).await;
}

#[tokio::test]
async fn nodes_and_their_checks_have_limits_in_the_catalog_and_in_transactions() {
    let rig = Rig::new(&[]).await;
    let of_node: [Field; 4] = [
        ("bytes in the node's name", 512, "Node", |n| json!(text(n))),
        ("bytes in the node's address", 1024, "Address", |n| json!(text(n))),
        ("tagged addresses", 1000, "TaggedAddresses", |n| map(n, &json!("a"))),
        ("metadata pairs", 1000, "Meta", |n| map(n, &json!("a"))),
    ];
    for (what, limit, field, value) in of_node {
        let renamed = field.replace("Meta", "NodeMeta");
        rig.limits(CATALOG, what, limit, |n| on_node(&renamed, value(n))).await;
        let set = |n| json!([{"Node": {"Verb": "set", "Node": on_node(field, value(n))}}]);
        rig.limits(TXN, what, limit, set).await;
    }
    for field in ["CheckID", "Name", "Status", "Type", "Interval", "Timeout"] {
        let what = format!("bytes in the check's {}", field.replace("Check", "").to_lowercase());
        let check = |n| with(json!({"Node": "n", "CheckID": "c"}), field, json!(text(n)));
        rig.limits(CATALOG, &what, 1024, |n| on_node("Check", check(n))).await;
        rig.limits(TXN, &what, 1024, |n| json!([{"Check": {"Verb": "set", "Check": check(n)}}]))
            .await;
    }
}

#[tokio::test]
async fn checks_count_across_requests_to_the_agent() {
    let rig = Rig::new(&[]).await;
    let web = |n| json!({"Name": "web", "Checks": vec![json!({"TTL": "1h"}); n]});
    rig.refuses(AGENT, &web(7000), "too many checks of one instance: 7000; the limit is 1000")
        .await;
    rig.refuses(AGENT, &web(12_000), "checks: too many items: 12000; the limit is 10000").await;
    rig.limits(AGENT, "checks of one instance", 1000, web).await;
    let (one_more, message) = (json!({"Name": "c", "ServiceID": "web", "TTL": "1h"}), "1001");
    rig.refuses(CHECK, &one_more, message).await;
    rig.refuses(AGENT, &web(1), message).await;
    rig.accepts(CHECK, &with(one_more.clone(), "ID", json!("service:web:7"))).await;
    rig.accepts("/v1/agent/service/maintenance/web?enable=true", &json!(null)).await;
    rig.accepts(&format!("{AGENT}?replace-existing-checks"), &web(1)).await;
    rig.accepts(CHECK, &one_more).await;
}

#[tokio::test]
async fn checks_count_across_requests_to_the_catalog() {
    let rig = Rig::new(&[]).await;
    rig.catalog(on_node("Service", json!({"Service": "web"}))).await;
    for (service, what) in [("", "checks of one node"), ("web", "checks of one instance")] {
        rig.limits(CATALOG, what, 1000, |n| on_node("Checks", json!(checks(n, service)))).await;
        let set = |id: &str| {
            let check = json!({"Node": "n", "CheckID": id, "ServiceID": service});
            json!([{"Check": {"Verb": "set", "Check": check}}])
        };
        rig.refuses(TXN, &set("new"), what).await;
        rig.accepts(TXN, &set(&format!("{service}w7"))).await;
    }
    let moved = json!({"Name": "w7", "ServiceID": "web"});
    rig.refuses(CATALOG, &on_node("Check", moved), "checks of one instance").await;
}

#[tokio::test]
async fn a_check_of_the_agent_has_limits() {
    let rig = Rig::new(&[]).await;
    let fields: [Field; 4] = [
        ("bytes in the check's name", 1024, "Name", |n| json!(text(n))),
        ("headers", 1000, "Header", |n| json!({"A": words(n - 1), "B": ["b"]})),
        ("bytes in headers", 65_536, "Header", |n| json!({"A": [text(n - 1)]})),
        ("arguments", 1000, "Args", |n| json!(words(n))),
    ];
    let http = json!({"ID": "c", "Name": "c", "HTTP": "http://127.0.0.1:1/", "Interval": "1h"});
    for (what, limit, field, value) in fields {
        rig.limits(CHECK, what, limit, |n| with(http.clone(), field, value(n))).await;
    }
    let web = |n| json!({"Name": "web", "Checks": vec![json!({"AliasService": "db"}); n]});
    rig.limits(AGENT, "aliases of one instance or node", 128, web).await;
    rig.accepts(AGENT, &web(128)).await;
}

#[tokio::test]
async fn keys_sessions_and_selectors_have_limits() {
    let rig = Rig::new(&[]).await;
    rig.refuses(&format!("/v1/kv/{}", text(8193)), &json!(1), "bytes in the key: 8193").await;
    let set = |n| json!([{"KV": {"Verb": "set", "Key": text(n)}}]);
    rig.limits(TXN, "bytes in the key", 8192, set).await;
    rig.limits(SESSION, "bytes in the session's name", 1024, |n| json!({"Name": text(n)})).await;
    let bound = |n| json!({"NodeChecks": vec!["serfHealth"; n]});
    rig.limits(SESSION, "checks of a session", 1000, bound).await;
    for name in ["tag", "node-meta"] {
        let uri = |n| format!("/v1/health/service/web?{}", format!("{name}=a&").repeat(n));
        assert_eq!(rig.get(&uri(64)).await.status, 200);
        let answer = rig.get(&uri(65)).await;
        let message = format!("too many `{name}` parameters: 65; the limit is 64");
        assert_eq!((answer.status.as_u16(), answer.body), (400, message));
    }
}

#[tokio::test]
async fn what_is_stored_beyond_a_limit_can_be_read_updated_and_removed() {
    let rig = Rig::new(&[]).await;
    let key = format!("/v1/kv/{}", text(9000));
    rig.stored(Pair { key: text(9000).into(), ..Pair::default() }).await;
    rig.accepts(&key, &json!(7)).await;
    assert_eq!(rig.get(&format!("{key}?raw")).await.body, "7");
    assert_eq!(rig.ask(Method::DELETE, &key).await.status, 200);
    rig.refuses(&key, &json!(7), "bytes in the key").await;

    rig.catalog(on_node("ID", json!(""))).await;
    let tags = words(2000).into_iter().map(Into::into).collect();
    let shape = ServiceShape { node: "n".into(), name: "web".into(), tags, ..Default::default() };
    rig.stored(row::Service { id: "web".into(), shape: shape.into(), ..Default::default() }).await;
    rig.catalog(on_node("Service", json!({"Service": "web", "Port": 1, "Tags": words(2000)})))
        .await;
    for id in words(1200) {
        rig.stored(row::Check { id: id.into(), ..Default::default() }.on(&"n".into())).await;
    }
    rig.catalog(on_node("Checks", json!(checks(1200, "")))).await;
    let entry = &rig.get("/v1/health/service/web?passing").await.json()[0];
    let count = |list: &Value| list.as_array().unwrap().len();
    assert_eq!((count(&entry["Checks"]), count(&entry["Service"]["Tags"])), (1200, 2000));
    rig.refuses(CATALOG, &on_node("Check", json!({"Name": "new"})), "checks of one node").await;
}

#[tokio::test(start_paused = true)]
async fn a_small_selection_from_much_leaves_room_for_the_next_response() {
    let rig = Rig::new(&[]).await;
    rig.catalog(on_node("Check", json!({"Name": "large", "Output": text(500_000)}))).await;
    for id in words(300) {
        rig.catalog(on_node("Service", json!({"ID": id, "Service": "web", "Tags": [id]}))).await;
    }
    let router = rig.router();
    for tag in words(3) {
        let request = Request::get(format!("/v1/health/service/web?tag={tag}"));
        let answer = answered(router.clone(), request.body(Body::empty()).unwrap()).await;
        assert_eq!(answer.json()[0]["Service"]["ID"], tag);
    }
}

#[tokio::test]
async fn a_response_that_repeats_too_much_is_refused_and_a_narrower_one_is_not() {
    let rig = Rig::new(&[]).await;
    for id in words(20) {
        rig.catalog(on_node("Check", json!({"Name": id, "Output": text(500_000)}))).await;
    }
    for id in words(30) {
        rig.catalog(on_node("Service", json!({"ID": id, "Service": "web", "Tags": [id]}))).await;
    }
    let narrow = rig.get("/v1/health/service/web?tag=w7").await.json();
    assert_eq!(narrow[0]["Checks"].as_array().unwrap().len(), 20);
    assert_eq!(rig.get("/v1/catalog/service/web").await.status, 200);
    for id in words(5) {
        let service = json!({"ID": format!("db-{id}"), "Service": "db", "Tags": [text(65_000)]});
        let checks = json!(checks(1000, &format!("db-{id}")));
        rig.catalog(with(on_node("Service", service), "Checks", checks)).await;
    }
    for path in ["service/web", "service/db", "checks/db", "node/n", "state/any"] {
        let answer = rig.get(&format!("/v1/health/{path}")).await;
        assert_eq!(answer.status, 400, "{path}");
        assert!(answer.body.ends_with("the limit is 268435456"), "{}", answer.body);
    }
}
