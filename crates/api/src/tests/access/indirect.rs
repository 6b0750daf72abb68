//! The ways to reach another service without naming it.

use rollcall_store::row::Tombstone;

use super::*;

const REGISTER: &str = "/v1/agent/service/register";

#[tokio::test]
async fn a_registration_cannot_take_over_ids_or_stand_in_for_another_service() {
    let guarded = Guarded::new().await;
    let proxied = json!({"Name": "vault", "ID": "v", "Port": 1, "Connect": {"SidecarService": {}}});
    guarded.must("admin", REGISTER, &proxied).await;
    guarded.must("admin", REGISTER, &json!({"Name": "vault", "ID": "x-sidecar-proxy"})).await;
    let named = json!({"Name": "service:y", "ServiceID": "vault-1", "TTL": "1h"});
    guarded.must("admin", "/v1/agent/check/register", &named).await;
    guarded.must("admin", "/v1/agent/check/register", &json!({"Name": "disk", "TTL": "1h"})).await;
    let sidecar = |sidecar: Value| json!({"Name": "web", "Connect": {"SidecarService": sidecar}});
    for body in [
        json!({"Name": "web", "ID": "vault-1"}),
        json!({"Name": "VAULT", "ID": "new"}),
        json!({"Name": "vault", "ID": "web-1"}),
        json!({"Name": "web", "Check": {"CheckID": "vault-ttl", "TTL": "1h"}}),
        json!({"Name": "web", "Check": {"CheckID": "disk", "TTL": "1h"}}),
        json!({"Name": "web", "ID": "y", "Check": {"TTL": "1h"}}),
        json!({"Name": "web", "ID": "x", "Connect": {"SidecarService": {}}}),
        json!({"Name": "web", "Proxy": {"destination_service_name": "vault"}}),
        sidecar(json!({"Name": "vault"})),
        sidecar(json!({"Proxy": {"DestinationServiceName": "vault"}})),
        sidecar(json!({"Check": {"CheckID": "vault-ttl", "TTL": "1h"}})),
        sidecar(json!({"Check": {"AliasService": "vault-1"}})),
    ] {
        guarded.must_not(REGISTER, &body).await;
        guarded.must_not(native::REGISTER, &body).await;
    }
    // The same again changes no row, but would renew its times to live.
    guarded.must_not(REGISTER, &proxied).await;
    guarded.must_not("/v1/agent/check/register", &named).await;
    // A proxy goes with its service.
    let shared = sidecar(json!({"Name": "vault"}));
    guarded.must("admin", REGISTER, &shared).await;
    guarded.must_not("/v1/agent/service/deregister/web", &Value::Null).await;
}

#[tokio::test]
async fn a_check_cannot_replace_follow_or_outrank_what_is_not_its_own() {
    let guarded = Guarded::new().await;
    guarded.rig.view.agent.allow_programs(true);
    for body in [
        json!({"Name": "vault-ttl", "ServiceID": "web-1", "TTL": "1h"}),
        json!({"Name": "web-ttl", "ServiceID": "vault-1", "TTL": "1h"}),
        json!({"Name": "of the node", "TTL": "1h"}),
        json!({"Name": "a", "ServiceID": "web-1", "AliasService": "vault-1"}),
        json!({"Name": "a", "ServiceID": "web-1", "AliasService": "not-yet"}),
        json!({"Name": "a", "ServiceID": "web-1", "AliasNode": "vault-node"}),
        json!({"Name": "a", "ServiceID": "web-1", "Args": ["true"], "Interval": "1h"}),
    ] {
        guarded.must_not("/v1/agent/check/register", &body).await;
    }
    let own = json!({"Name": "a", "ServiceID": "web-1", "AliasService": "web-2"});
    guarded.must("web", "/v1/agent/check/register", &own).await;

    guarded.must("admin", "/v1/agent/maintenance?enable=true", &Value::Null).await;
    guarded.must("admin", "/v1/agent/service/maintenance/vault-1?enable=true", &Value::Null).await;
    for id in ["_node_maintenance", "_service_maintenance:vault-1", "vault-ttl"] {
        guarded.must_not(&format!("/v1/agent/check/deregister/{id}"), &Value::Null).await;
    }
    for verb in ["pass", "warn", "fail"] {
        guarded.must_not(&format!("/v1/agent/check/{verb}/vault-ttl"), &Value::Null).await;
    }
}

#[tokio::test]
async fn the_catalog_and_transactions_are_no_way_around() {
    let guarded = Guarded::new().await;
    let on = |node: &str, key: &str, value: Value| json!({"Node": node, "SkipNodeUpdate": true, key: value});
    let own = |id: &str| json!({"CheckID": id, "ServiceID": "web-1"});
    for body in [
        on("vault-node", "Service", json!({"Service": "web", "ID": "vault-3"})),
        on("node-1", "Service", json!({"Service": "web", "ID": "vault-1"})),
        on("new-node", "Service", json!({"Service": "web"})),
        on("vault-node", "Check", json!({"CheckID": "new", "ServiceID": "vault-3"})),
        on("node-1", "Check", json!({"CheckID": "new"})),
        on("node-1", "Check", own("vault-ttl")),
        on("node-1", "Check", own("_node_maintenance")),
        on("node-1", "Check", own("_service_maintenance:vault-1")),
        json!({"Node": "vault-node", "Address": "10.0.0.66", "Service": {"Service": "web"}}),
    ] {
        guarded.must_not("/v1/catalog/register", &body).await;
    }
    let instance = |verb: &str, id: &str, name: &str| json!({"Service": {"Verb": verb, "Node": "vault-node", "Service": {"ID": id, "Service": name}}});
    let check = |verb: &str| json!({"Check": {"Verb": verb, "Check": {"Node": "node-1", "CheckID": "vault-ttl"}}});
    let key = |verb: &str, key: &str| json!({"KV": {"Verb": verb, "Key": key}});
    for op in [
        instance("get", "vault-3", ""),
        instance("set", "vault-3", "web"),
        instance("set", "new", "vault"),
        instance("delete", "vault-3", ""),
        check("get"),
        check("set"),
        json!({"Node": {"Verb": "get", "Node": {"ID": "40e4a748-2192-161a-0510-9bf59fe950b5"}}}),
        json!({"Node": {"Verb": "delete", "Node": {"Node": "VAULT-node"}}}),
        key("get", "vault/key"),
        key("check-not-exists", "vault/key"),
        key("set", "web/fixed"),
        key("delete-tree", "web/"),
        key("delete-tree", ""),
    ] {
        guarded.must_not("/v1/txn", &json!([key("set", "web/first"), op])).await;
    }
    let tree = guarded.must("web", "/v1/txn", &json!([key("get-tree", "")])).await.json();
    assert_eq!(tree["Results"].as_array().unwrap().len(), 1, "{tree}");
}

#[tokio::test]
async fn write_on_a_node_does_not_remove_the_services_on_it() {
    let mut settings = settings();
    settings["roles"]["web"]["nodes"] = json!("write");
    settings["roles"]["web"]["operator"] = json!("write");
    let guarded = Guarded::with(&settings).await;
    let id = "40e4a748-2192-161a-0510-9bf59fe950b5";
    for (uri, body) in [
        ("/v1/catalog/deregister", json!({"Node": "vault-node"})),
        ("/v1/catalog/register", json!({"Node": "renamed", "ID": id, "Address": "10.0.0.3"})),
        ("/v1/txn", json!([{"Node": {"Verb": "delete", "Node": {"Node": "vault-node"}}}])),
        ("/v1/agent/force-leave/vault-node", Value::Null),
    ] {
        guarded.must_not(uri, &body).await;
    }
    guarded.must("web", "/v1/catalog/register", &json!({"Node": "n", "Address": "a"})).await;
    guarded.must("web", "/v1/catalog/deregister", &json!({"Node": "n"})).await;
}

#[tokio::test]
async fn a_session_gives_away_neither_a_lock_nor_a_status() {
    let guarded = Guarded::new().await;
    let session = guarded.session("admin", &Value::Null).await;
    let acquire = format!("/v1/kv/vault/lock?acquire={session}");
    assert_eq!(guarded.must("admin", &acquire, &Value::Null).await.body, "true");
    guarded.must_not(&format!("/v1/session/destroy/{session}"), &Value::Null).await;
    guarded.must_not(&format!("/v1/kv/vault/lock?release={session}"), &Value::Null).await;
    assert_eq!(guarded.must("admin", &acquire, &Value::Null).await.body, "true", "no lock delay");
    guarded.must_not(&format!("/v1/session/renew/{}", guarded.session), &Value::Null).await;
    guarded.must_not("/v1/session/create", &json!({"ServiceChecks": [{"ID": "vault-ttl"}]})).await;
}

#[tokio::test]
async fn reading_a_service_allows_neither_probing_nor_restoring_it() {
    let mut settings = settings();
    settings["roles"]["web"]["services"]["other"] = json!("read");
    let guarded = Guarded::with(&settings).await;
    guarded.rig.register(&["other other-1 http http://10.0.0.1/"]).await;
    assert_eq!(guarded.get("web", "/v1/rollcall/explain/other-1").await.status, 200);
    for verb in ["probe", "recheck"] {
        guarded.must_not(&format!("/v1/rollcall/{verb}/other-1"), &Value::Null).await;
    }
    let view = &guarded.rig.view;
    let mut service = view.store.read().instance("node-1", "other-1").unwrap().clone();
    service.id = "gone".into();
    let buried = |tx: &mut rollcall_store::Tx<'_>| {
        Ok::<_, WriteError>(tx.put(Tombstone { service, ..Tombstone::default() }))
    };
    view.store.write(buried).await.unwrap();
    guarded.must_not("/v1/rollcall/undo/gone", &Value::Null).await;
    guarded.must_not("/v1/rollcall/undo/other", &Value::Null).await;
    guarded.must_not("/v1/rollcall/recheck/other", &Value::Null).await;
    guarded.must_not("/v1/rollcall/mutes/other", &Value::Null).await;
}

#[tokio::test]
async fn an_instance_is_listed_only_with_a_node_that_may_be_read() {
    let guarded = Guarded::new().await;
    let far = json!({"Node": "vault-node", "SkipNodeUpdate": true, "Service": {"Service": "web"}});
    guarded.must("web", "/v1/catalog/register", &far).await;
    for uri in ["/v1/health/service/web", "/v1/catalog/service/web"] {
        assert_eq!(guarded.get("reader", uri).await.json().as_array().unwrap().len(), 3);
        assert_eq!(guarded.get("web", uri).await.json().as_array().unwrap().len(), 2);
    }
    let mut settings = settings();
    settings["roles"]["web"]["nodes"] = json!("deny");
    guarded.reload(&settings);
    let refused = guarded.get("web", "/v1/health/service/web").await;
    assert_eq!(refused.body, "Permission denied: \"web\" lacks read on services and nodes");
}

#[tokio::test]
async fn the_checks_of_a_node_are_not_shown_by_way_of_a_service() {
    let mut settings = settings();
    settings["roles"]["web"]["nodes"] = json!({});
    let guarded = Guarded::with(&settings).await;
    let of_node = json!({"Name": "disk", "TTL": "1h"});
    guarded.must("admin", "/v1/agent/check/register", &of_node).await;
    for uri in ["/v1/agent/health/service/name/web", "/v1/agent/health/service/id/web-1"] {
        assert!(guarded.get("admin", uri).await.body.contains("disk"), "{uri}");
        let answer = guarded.get("web", uri).await;
        assert!(answer.status == 503 && !answer.body.contains("disk"), "{uri}: {}", answer.body);
    }
    let alias = json!({"Name": "a", "ServiceID": "web-1", "AliasService": "web-2"});
    guarded.must_not("/v1/agent/check/register", &alias).await;
}

#[tokio::test]
async fn maintenance_is_listed_and_changed_by_role() {
    let guarded = Guarded::new().await;
    let path = native::maintenance::PATH;
    let window = json!([{
        "name": "hush", "start": "02:00", "duration": "1h", "time_zone": "UTC", "tags": ["x"],
    }]);
    guarded.rig.view.maintenance.configure(serde_json::from_value(window).unwrap());
    for what in ["", "/vault", "/vault-2"] {
        let uri = format!("{path}{what}?enable=true&for=1h&reason=hush");
        guarded.must_not(&uri, &Value::Null).await;
        guarded.must("admin", &uri, &Value::Null).await;
    }
    let all = guarded.get("admin", path).await;
    assert!(all.body.contains("vault-2") && all.json()["windows"][0]["name"] == "hush");
    let own = guarded.get("web", path).await;
    assert!(!own.body.contains("vault") && own.json()["windows"] == json!([]), "{}", own.body);
}
