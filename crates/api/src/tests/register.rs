//! Registrations over another owner's, and how registrations are counted.

use serde_json::json;

use super::*;

async fn put(rig: &Rig, uri: &str, token: &str, body: Value) -> Answered {
    let request = Request::builder().method(Method::PUT).uri(uri).header("x-consul-token", token);
    answered(rig.router(), request.body(Body::from(body.to_string())).unwrap()).await
}

/// An instance at a place, with an owner if there is one.
fn web(address: &str, port: u16, owner: &str) -> Value {
    let meta = if owner.is_empty() { Value::Null } else { json!({ "owner": owner }) };
    json!({"ID": "web-1", "Name": "web", "Address": address, "Port": port, "Meta": meta})
}

fn conflicts(rig: &Rig) -> u64 {
    rig.view.metrics.registration_conflicts.get()
}

#[tokio::test(start_paused = true)]
async fn another_owners_instance_is_left_alone_where_that_is_asked_for() {
    let rig = Rig::new(&[]).await;
    let ours = "/v1/rollcall/register";
    let place = || rig.view.check_table.instance("web-1").unwrap().instance.endpoint.to_string();
    assert_eq!(put(&rig, ours, "", web("10.0.0.1", 80, "")).await.status, 200);
    let refused = put(&rig, ours, "", web("10.0.0.2", 80, "")).await;
    assert_eq!(refused.status, StatusCode::CONFLICT);
    assert_eq!(
        refused.body,
        "the instance \"web-1\" is registered at 10.0.0.1:80 by another owner; deregister it \
         first, use another id, or set the same \"owner\" in the metadata of both"
    );
    assert_eq!((place().as_str(), conflicts(&rig)), ("10.0.0.1:80", 1), "it stays as it was");
    // The same place is the same owner, whoever it says it is.
    assert_eq!(put(&rig, ours, "x", web("10.0.0.1", 80, "shop")).await.status, 200);
    // The same token, or the same owner, may move it.
    assert_eq!(put(&rig, ours, "x", web("10.0.0.2", 80, "shop")).await.status, 200);
    assert_eq!(put(&rig, ours, "y", web("10.0.0.3", 80, "shop")).await.status, 200);
    assert_eq!(put(&rig, ours, "y", web("10.0.0.4", 80, "")).await.status, 200);
    assert_eq!(put(&rig, ours, "z", web("10.0.0.5", 80, "")).await.status, 409);
    assert_eq!(put(&rig, ours, "", web("10.0.0.5", 80, "")).await.status, 409);
    assert_eq!((place().as_str(), conflicts(&rig)), ("10.0.0.4:80", 3));
}

#[tokio::test(start_paused = true)]
async fn the_address_of_the_node_is_a_place_only_together_with_a_port() {
    let rig = Rig::new(&[]).await;
    let ours = "/v1/rollcall/register";
    for (address, port, owner, status) in [
        ("", 80, "", 200),
        ("127.0.0.1", 80, "", 200),
        ("127.0.0.2", 80, "", 409),
        // Without a port, the owner decides if both name one.
        ("127.0.0.1", 0, "", 409),
    ] {
        assert_eq!(
            put(&rig, ours, "", web(address, port, owner)).await.status,
            status,
            "{address}"
        );
    }
    let cron = |owner: &str| json!({"ID": "cron", "Name": "cron", "Meta": {"owner": owner}});
    let plain = json!({"ID": "cron", "Name": "cron"});
    for (body, status) in
        [(plain.clone(), 200), (plain, 200), (cron("alice"), 200), (cron("alice"), 200)]
    {
        assert_eq!(put(&rig, ours, "", body).await.status, status);
    }
    let refused = put(&rig, ours, "", cron("bob")).await;
    assert_eq!(refused.status, StatusCode::CONFLICT);
    assert!(
        refused.body.contains("is registered at 127.0.0.1 by another owner"),
        "{}",
        refused.body
    );
}

#[tokio::test(start_paused = true)]
async fn consuls_way_lets_it_happen_and_counts_it() {
    let rig = Rig::new(&[]).await;
    let consuls = "/v1/agent/service/register";
    for (address, counted) in [("10.0.0.1", 0), ("10.0.0.1", 0), ("10.0.0.2", 1), ("10.0.0.1", 2)] {
        assert_eq!(put(&rig, consuls, "", web(address, 80, "")).await.status, 200);
        assert_eq!(conflicts(&rig), counted, "{address}");
    }
    let deregister = "/v1/agent/service/deregister/web-1";
    assert_eq!(put(&rig, deregister, "", Value::Null).await.status, 200);
    assert_eq!(put(&rig, consuls, "", web("10.0.0.9", 80, "")).await.status, 200);
    assert_eq!(conflicts(&rig), 2, "what is gone has no owner");
    let metrics = rig.get("/metrics").await.body;
    for line in [
        "rollcall_registration_conflicts_total 2\n",
        "rollcall_registrations_total{action=\"register\"} 2\n",
        "rollcall_registrations_total{action=\"deregister\"} 1\n",
    ] {
        assert!(metrics.contains(line), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_are_counted_by_their_routes() {
    let rig = Rig::new(&[]).await;
    let check = json!({"Name": "a/b", "TTL": "10s"});
    for (uri, body, route) in [
        ("/v1/agent/check/register", check, "/v1/agent/check/register"),
        ("/v1/agent/check/pass/a/b", Value::Null, "/v1/agent/check/pass/{id}"),
        ("/v1/agent/check/deregister/a/b", Value::Null, "/v1/agent/check/deregister/{id}"),
        ("/v1/rollcall/register", web("", 1, ""), "/v1/rollcall/register"),
        ("/v1/agent/service/deregister/web-1", Value::Null, "/v1/agent/service/deregister/{id}"),
    ] {
        let answer = put(&rig, uri, "", body).await;
        assert_eq!(answer.status, StatusCode::OK, "{uri}: {}", answer.body);
        let labels = [route, "PUT", "200"];
        assert_eq!(rig.view.metrics.http_requests.with_label_values(&labels).get(), 1, "{route}");
    }
}

#[tokio::test]
async fn a_strange_status_is_told_of_in_consuls_words_only_where_it_is_a_checks() {
    let rig = Rig::new(&[]).await;
    let uri = "/v1/agent/service/register";
    let refused = async |body: Value| put(&rig, uri, "", body).await.body;
    let check = json!({"TTL": "10s", "Status": "fine"});
    for checks in [json!({"Check": check}), json!({"Checks": [check]})] {
        let mut body = json!({"Name": "a"});
        body.as_object_mut().unwrap().extend(checks.as_object().unwrap().clone());
        let output = refused(body).await;
        assert!(output.starts_with("Status for checks must"), "{output}");
    }
    let elsewhere = refused(json!({"Name": "a", "Weights": {"Passing": "fine"}})).await;
    assert!(elsewhere.contains("eights"), "{elsewhere}");
}

#[tokio::test]
async fn the_name_of_a_service_restores_its_instances_that_have_not_come_back() {
    use rollcall_store::{Tx, WriteError, row::Tombstone};

    let rig = Rig::new(&["web web-1 http http://10.0.0.1/", "db db-1 http http://10.0.0.2/"]).await;
    let bury = |tx: &mut Tx<'_>| {
        for (like, id) in
            [("web-1", "web-1"), ("web-1", "web-2"), ("web-1", "web-3"), ("db-1", "db-2")]
        {
            let mut service = tx.instance("node-1", like).unwrap().clone();
            service.id = id.into();
            tx.put(Tombstone { service, ..Tombstone::default() });
        }
        Ok::<_, WriteError>(())
    };
    rig.view.store.write(bury).await.unwrap();
    assert_eq!(rig.put("/v1/rollcall/undo/web", "").await.status, 200);
    let registered = rig.get("/v1/agent/services").await.json();
    let ids: Vec<_> = registered.as_object().unwrap().keys().collect();
    assert_eq!(ids, ["db-1", "web-1", "web-2", "web-3"]);
    assert_eq!(rig.put("/v1/rollcall/undo/web", "").await.status, 404);
}
