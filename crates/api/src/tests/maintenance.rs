//! Maintenance with an end, of instances, services and the node.

use serde_json::json;

use rollcall_model::clock::played;

use super::*;
use crate::native::maintenance::PATH;

const START: Timestamp = Timestamp::from_seconds(1_795_183_200);

async fn rig() -> Rig {
    let urls = ["web web", "web web-2", "db db-1", "db db-2"];
    let all = urls.map(|names| format!("{names} http http://10.0.0.1/"));
    Rig::new(&all.each_ref().map(String::as_str)).await
}

/// The ids of the instances that a request has changed.
async fn changed(rig: &Rig, rest: &str) -> Vec<String> {
    let entries = rig.put(&format!("{PATH}/{rest}"), "").await.json();
    let id = |entry: &Value| entry["instance"].as_str().unwrap().to_owned();
    entries.as_array().unwrap().iter().map(id).collect()
}

#[tokio::test]
async fn a_name_is_that_of_an_instance_or_else_of_a_service() {
    let rig = rig().await;
    assert_eq!(changed(&rig, "db?enable=true").await, ["db-1", "db-2"]);
    assert_eq!(changed(&rig, "web?enable=true").await, ["web"]);
    assert_eq!(changed(&rig, "web?enable=false&scope=service").await, ["web", "web-2"]);
    assert_eq!(rig.get(PATH).await.json()["current"].as_array().unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_muted_service_is_still_given_to_clients_and_its_page_waits_for_the_end() {
    let rig = Rig::new(&["db db-1 http http://10.0.0.1/"]).await;
    let _clock = played::begin(START);
    rig.pass("db-1");
    assert_eq!(rig.put("/v1/rollcall/mutes/db-1", "").await.status, 404);
    let muted = rig.put("/v1/rollcall/mutes/db?for=2h&reason=disk", "").await.json();
    let until = "2026-11-20T16:00:00Z";
    assert_eq!(muted, json!({"service": "db", "by": "operator", "reason": "disk", "until": until}));
    assert_eq!(rig.get(PATH).await.json(), json!({"current": [], "windows": [], "mutes": [muted]}));
    assert_eq!(rig.get("/v1/health/service/db?passing").await.json()[0]["Service"]["ID"], "db-1");
    let hold = async || {
        rig.sample();
        rig.get("/v1/rollcall/explain/db").await.json()[0]["page"]["reason"].clone()
    };
    rig.fail("db-1");
    assert_eq!(hold().await, "muted");
    assert_eq!(rig.ask(Method::DELETE, "/v1/rollcall/mutes/db").await.status, 200);
    assert_ne!(hold().await, "muted");
    assert_eq!(rig.ask(Method::DELETE, "/v1/rollcall/mutes/db").await.status, 404);
}

#[tokio::test(start_paused = true)]
async fn every_view_says_until_when() {
    let rig = rig().await;
    let _clock = played::begin(START);
    let node = rig.put(&format!("{PATH}?enable=true&for=1m&reason=fan"), "").await.json();
    assert_eq!(node, json!([{"by": "operator", "reason": "fan", "until": "2026-11-20T14:01:00Z"}]));
    changed(&rig, "db-1?enable=true&for=2h&reason=disk").await;
    let until = "2026-11-20T16:00:00Z";
    assert_eq!(
        rig.get(PATH).await.json()["current"][1],
        json!({"instance": "db-1", "service": "db", "by": "operator", "reason": "disk", "until": until})
    );
    for path in ["/v1/rollcall/services", "/v1/rollcall/explain/db-1", "/v1/agent/checks"] {
        let body = rig.get(path).await.body;
        assert!(body.contains(&format!("until {until}")), "{path}: {body}");
    }
    played::jump(7_200_000);
    rig.view.maintenance.round().await;
    assert_eq!(rig.get(PATH).await.json(), json!({"current": [], "windows": []}));
}

#[tokio::test(start_paused = true)]
async fn consuls_routes_take_over_from_a_window_and_end_it() {
    let rig = rig().await;
    let _clock = played::begin(START);
    let window = json!([{
        "name": "backup", "start": "13:30", "duration": "1h", "time_zone": "UTC", "services": ["db"],
    }]);
    rig.view.maintenance.configure(serde_json::from_value(window).unwrap());
    let again = json!({"ID": "db-3", "Name": "db"}).to_string();
    let register = "/v1/agent/service/register?replace-existing-checks=true";
    assert_eq!(rig.put(register, &again).await.status, 200);
    rig.view.maintenance.round().await;
    for (path, body) in [
        ("/v1/agent/service/maintenance/db-1?enable=true&reason=disk", ""),
        ("/v1/agent/service/maintenance/db-2?enable=false", ""),
        (register, &again),
    ] {
        assert_eq!(rig.put(path, body).await.status, 200, "{path}");
    }
    let end = "2026-11-20T14:30:00Z";
    let expected = json!({
        "current": [
            {"instance": "db-1", "service": "db", "by": "operator", "reason": "disk"},
            {"instance": "db-3", "service": "db", "by": "window", "reason": "backup", "until": end},
        ],
        "windows": [{"name": "backup", "open": true, "start": "2026-11-20T13:30:00Z", "end": end, "time_zone": "UTC"}],
    });
    assert_eq!(rig.get(PATH).await.json(), expected);
    rig.view.maintenance.round().await;
    assert_eq!(rig.get(PATH).await.json(), expected);
}

#[tokio::test]
async fn a_bad_request_is_told_why_and_changes_nothing() {
    let rig = rig().await;
    for (rest, status, text) in [
        ("db?for=1h", 400, "Missing value for enable"),
        ("db?enable=true&for=2", 400, "has no unit"),
        ("db?enable=true&for=", 400, "invalid duration"),
        ("db?enable=true&for=0s", 400, "must be 1s to 365d"),
        ("db?enable=true&for=366d", 400, "must be 1s to 365d"),
        ("db?enable=false&for=1h", 400, "needs enable=true"),
        ("db?enable=true&scope=node", 400, "`scope` must be"),
        ("db-1?enable=true&scope=service", 404, "no instance or service \"db-1\""),
        ("consul?enable=true", 404, "no instance or service"),
    ] {
        let answer = rig.put(&format!("{PATH}/{rest}"), "").await;
        assert!(answer.status == status && answer.body.contains(text), "{rest}: {}", answer.body);
    }
    assert_eq!(rig.get(PATH).await.json()["current"], json!([]));
}
