//! Who a request is from, over HTTP, gRPC and DNS, and what is kept apart by that.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use tokio::time::Instant;
use tonic::Code;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

use super::*;
use crate::{
    auth::Permitted,
    dns::{Directory as _, registry::Registered},
    peer::Peer,
    tls::ClientNames,
};

#[tokio::test]
async fn a_token_arrives_in_every_way_that_clients_send_it() {
    let guarded = Guarded::new().await;
    let basic = format!("Basic {}", BASE64_STANDARD.encode("anybody:web-token"));
    for (query, headers, status) in [
        ("", vec![("x-consul-token", "web-token")], 200),
        ("", vec![("authorization", "Bearer web-token")], 200),
        ("", vec![("authorization", "bearer  web-token")], 200),
        ("", vec![("authorization", &basic)], 200),
        ("?token=web%2Dtoken", vec![], 200),
        ("?token=", vec![("x-consul-token", ""), ("authorization", "Bearer web-token")], 200),
        ("", vec![("x-consul-token", "web-token"), ("authorization", "Basic YTpi")], 200),
        ("?token=wrong", vec![("x-consul-token", "web-token")], 403),
        ("", vec![("x-consul-token", "WEB-TOKEN")], 403),
        ("", vec![("x-consul-token", &Digest::of(b"web-token").to_string())], 403),
        ("", vec![("authorization", "Digest web-token")], 403),
    ] {
        let request = Request::get(format!("/v1/kv/web/key{query}"));
        let request = headers.iter().fold(request, |all, (name, value)| all.header(*name, *value));
        let answer = guarded.send(request.body(Body::empty()).unwrap()).await;
        assert_eq!(answer.status, status, "{query} {headers:?}");
    }
    let moved = guarded.get("", "//v1/kv/web/key?raw&token=web-token").await;
    assert_eq!(moved.header("location"), "/v1/kv/web/key?raw");
}

#[tokio::test]
async fn a_certificate_or_the_anonymous_role_counts_only_without_a_token() {
    let mut settings = settings();
    settings["roles"]["guest"] = json!({"keys": {"vault/key": "read"}});
    settings["anonymous_role"] = json!("guest");
    let guarded = Guarded::with(&settings).await;
    for (who, names, expected) in [
        ("", vec!["other.example", "web.example"], [200, 403]),
        ("", vec!["web.example.org"], [403, 200]),
        ("", vec![], [403, 200]),
        ("reader", vec!["web.example"], [200, 200]),
        ("wrong", vec!["web.example"], [403, 403]),
    ] {
        for (uri, status) in ["/v1/kv/web/key", "/v1/kv/vault/key"].into_iter().zip(expected) {
            let mut request = request(who, "GET", uri, &Value::Null);
            let names = ClientNames(names.iter().map(|&name| name.to_owned()).collect());
            request.extensions_mut().insert(names.clone());
            assert_eq!(guarded.send(request).await.status, status, "{who} {names:?} {uri}");
        }
    }
}

#[tokio::test]
async fn a_repeated_write_is_answered_only_to_its_own_identity() {
    let guarded = Guarded::new().await;
    let read = json!([{"KV": {"Verb": "get", "Key": "vault/key"}}]);
    let repeat = async |who: &str| {
        let mut request = request(who, "PUT", "/v1/txn", &read);
        request.headers_mut().insert("idempotency-key", "k".parse().unwrap());
        if who.is_empty() {
            request.extensions_mut().insert(ClientNames(["web.example".to_owned()].into()));
        }
        let answer = guarded.send(request).await;
        (answer.status.as_u16(), answer.header("idempotent-replayed") == "true")
    };
    assert_eq!([repeat("admin").await, repeat("admin").await], [(200, false), (200, true)]);
    assert_eq!([repeat("web").await, repeat("").await], [(403, false); 2]);
    let mut settings = settings();
    settings["roles"]["web"]["keys"] = json!("write");
    settings["roles"]["guest"] = json!({"keys": {"web/*": "read"}});
    settings["anonymous_role"] = json!("guest");
    guarded.reload(&settings);
    assert_eq!([repeat("web").await, repeat("twin").await, repeat("").await], [(200, false); 3]);
    settings["certificates"] = json!([]);
    guarded.reload(&settings);
    assert_eq!(repeat("").await, (403, false));
}

#[tokio::test]
async fn the_owner_of_a_registration_is_the_name_and_not_the_token() {
    let guarded = Guarded::new().await;
    let at = |port: u16| json!({"Name": "web", "ID": "w", "Port": port});
    guarded.must("web", native::REGISTER, &at(1)).await;
    // It is stored, so it must not change: the first eight bytes of the SHA-256 hash of `web`.
    let row = guarded.rig.view.store.read().instance("node-1", "w").cloned().unwrap();
    assert_eq!(row.extras.as_ref().unwrap().token, 0x4b5e_57f6_eb2f_42b9);
    let mut settings = settings();
    settings["tokens"][2]["sha256"] = json!(Digest::of(b"next-token").to_string());
    guarded.reload(&settings);
    assert_eq!(guarded.put("twin", native::REGISTER, &at(2)).await.status, 409);
    guarded.must("next", native::REGISTER, &at(2)).await;
}

#[tokio::test(start_paused = true)]
async fn wrong_tokens_are_slowed_and_right_ones_are_not() {
    let guarded = Guarded::new().await;
    let ask = async |who: &str, from: &str| {
        let mut request = request(who, "GET", "/v1/kv/web/key", &Value::Null);
        request.extensions_mut().insert(Peer(from.parse().unwrap()));
        let began = Instant::now();
        (guarded.send(request).await.status.as_u16(), began.elapsed().as_secs())
    };
    for n in 0..10 {
        assert_eq!(ask("wrong", "10.0.0.1").await, (403, 0));
        assert_eq!(ask("wrong", &format!("2001:db8::{n}")).await, (403, 0));
    }
    assert_eq!(ask("wrong", "10.0.0.1").await, (429, 1));
    assert_eq!(ask("wrong", "2001:db8::ff").await, (429, 1));
    assert_eq!(ask("web", "10.0.0.1").await, (200, 0));
    assert_eq!(ask("", "10.0.0.1").await, (403, 0));
    assert_eq!(ask("wrong", "10.0.0.2").await, (403, 0));
}

fn call(who: &str, service: &str) -> tonic::Request<HealthCheckRequest> {
    let mut request = tonic::Request::new(HealthCheckRequest { service: service.to_owned() });
    if !who.is_empty() {
        let token = format!("Bearer {who}-token").parse().unwrap();
        request.metadata_mut().insert("authorization", token);
    }
    request
}

#[tokio::test(start_paused = true)]
async fn grpc_tells_of_readable_services_until_the_token_is_revoked() {
    let guarded = Guarded::new().await;
    let Rig { view, limits, stop, .. } = &guarded.rig;
    let calls = crate::grpc::Calls::new(view.clone(), limits, stop.clone());
    let mut client = HealthClient::new(crate::grpc::service(calls));
    for (who, service, code) in [
        ("", "", Code::Ok),
        ("", "web", Code::PermissionDenied),
        ("wrong", "web", Code::Unauthenticated),
        ("web", "web", Code::Ok),
        ("web", "web/web-2", Code::Ok),
        ("web", "web/vault-2", Code::NotFound),
        ("web", "vault", Code::PermissionDenied),
        ("web", "vault/vault-2", Code::PermissionDenied),
        ("reader", "vault/vault-2", Code::Ok),
    ] {
        let answer = client.check(call(who, service)).await;
        assert_eq!(answer.map_or_else(|no| no.code(), |_| Code::Ok), code, "{who} {service}");
    }
    let refused = client.watch(call("web", "vault")).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    let mut watch = client.watch(call("web", "web")).await.unwrap().into_inner();
    watch.message().await.unwrap().unwrap();
    guarded.reload(&json!({}));
    let ended = timeout(Duration::from_secs(1), watch.message()).await.unwrap();
    assert_eq!(ended.unwrap_err().code(), Code::PermissionDenied);
}

#[tokio::test]
async fn dns_knows_what_its_role_may_read() {
    let guarded = Guarded::new().await;
    let (store, access) = (Arc::clone(guarded.rig.view.catalog()), guarded.rig.view.access.clone());
    let dns = Permitted { directory: Registered(store), access };
    let known = || {
        [
            dns.service("web").len(),
            dns.service("vault").len(),
            dns.node("vault-node").iter().len(),
            dns.nodes_at([10, 0, 0, 3].into()).len(),
            dns.services_at([10, 0, 0, 2].into()).len(),
        ]
    };
    assert_eq!(known(), [0; 5]);
    let mut settings = settings();
    settings["roles"]["near"] = json!({"services": "read", "nodes": {"node-1": "read"}});
    for (role, expected) in
        [("web", [2, 0, 0, 0, 0]), ("near", [2, 2, 0, 0, 1]), ("reader", [2, 3, 1, 1, 1])]
    {
        settings["dns_role"] = json!(role);
        guarded.reload(&settings);
        assert_eq!(known(), expected, "{role}");
    }
}
