//! What clients with types of their own could not read, and other ways to write the same.

use serde_json::json;

use super::*;

/// Wrong types in the settings of an instance, with the field that has them.
fn mistyped() -> Vec<(Value, &'static str)> {
    vec![
        (json!({"Proxy": 5}), "proxy"),
        (json!({"Proxy": {"Upstreams": 5}}), "Upstreams"),
        (
            json!({"Proxy": {"upstreams": [{}, {"LocalBindPort": "x"}]}}),
            "Upstreams[1].LocalBindPort",
        ),
        (json!({"Proxy": {"LocalServicePort": 1.5}}), "LocalServicePort"),
        (json!({"Proxy": {"Config": []}}), "Config"),
        (json!({"Connect": {"Native": "yes"}}), "Native"),
        (json!({"Connect": {"SidecarService": 5}}), "SidecarService"),
        (json!({"Locality": {"region": 5}}), "Region"),
    ]
}

#[track_caller]
fn refuses(answer: &Answered, field: &str) {
    assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{field}: {}", answer.body);
    let output = answer.body.to_lowercase();
    assert!(output.contains(&field.to_lowercase()), "{field}: {}", answer.body);
}

#[tokio::test]
async fn settings_of_the_wrong_type_are_refused_and_named() {
    let rig = Rig::new(&[]).await;
    rig.catalog(json!({"Node": "n", "Address": "10.0.0.1"})).await;
    let before = rig.index();
    for (mut service, field) in mistyped() {
        service["Name"] = json!("px");
        refuses(&rig.put("/v1/agent/service/register", service.to_string()).await, field);
        service["Service"] = json!("px");
        let body = json!({"Node": "n", "Address": "10.0.0.1", "Service": service});
        refuses(&rig.put("/v1/catalog/register", body.to_string()).await, field);
        let op = json!([{"Service": {"Verb": "set", "Node": "n", "Service": service}}]);
        refuses(&rig.put("/v1/txn", op.to_string()).await, field);
    }
    for (definition, field) in [
        (json!({"HTTP": 5}), "HTTP"),
        (json!({"Interval": "zz"}), "Interval"),
        (json!({"Header": {"x": "y"}}), "Header"),
    ] {
        let check = json!({"Node": "n", "CheckID": "c", "Name": "c", "Definition": definition});
        let op = json!([{"Check": {"Verb": "set", "Check": check}}]);
        refuses(&rig.put("/v1/txn", op.to_string()).await, field);
    }
    assert_eq!(rig.index(), before);
}

#[tokio::test]
async fn mesh_settings_are_found_in_any_spelling_and_shown_in_consuls() {
    let rig = Rig::new(&[]).await;
    let native = json!({"ID": "a", "Name": "web", "Connect": {"native": true}});
    let proxy = json!({"ID": "b", "Name": "px", "Kind": "connect-proxy",
        "Proxy": {"destination_service_name": "web", "Config": {"a_b": 1}, "x_y": 2}});
    for service in [native, proxy] {
        let answer = rig.put("/v1/agent/service/register", service.to_string()).await;
        assert_eq!(answer.status, 200, "{}", answer.body);
    }
    let found = rig.get("/v1/catalog/connect/web").await.json();
    let shown: Vec<_> = found.as_array().unwrap().iter().map(|row| &row["ServiceID"]).collect();
    assert_eq!(shown, ["b", "a"]);
    let filtered = rig.get("/v1/catalog/service/web?filter=ServiceConnect.Native==true").await;
    assert_eq!(filtered.json()[0]["ServiceID"], "a");
    let kept = json!({"DestinationServiceName": "web", "Config": {"a_b": 1}, "x_y": 2});
    assert_eq!(rig.get("/v1/agent/service/b").await.json()["Proxy"], kept);
}
