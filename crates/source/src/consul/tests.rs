//! What becomes of Consul's lists.

use serde_json::{Value, json};

use rollcall_definition::CheckTls;
use rollcall_model::clock::Timestamp;

use super::{Config, Converter, Listing};

fn listing(nodes: &Value, checks: &Value) -> Listing {
    serde_json::from_value(json!({ "nodes": nodes, "checks": checks })).unwrap()
}

fn check(id: &str, definition: &Value) -> Value {
    json!({ "Node": "n", "CheckID": id, "ServiceID": "web-1", "ServiceName": "web",
            "Definition": definition, "CreateIndex": 5, "ModifyIndex": 5 })
}

#[test]
fn only_what_can_be_written_back_whole_is_probed() {
    let checks = json!([
        check("http", &json!({ "HTTP": "http://127.0.0.1:81/" })),
        check("tcp", &json!({ "TCP": "127.0.0.1:82" })),
        check("none", &json!({})),
        check("command", &json!({ "ScriptArgs": ["true"], "Interval": "1s" })),
        check("grpc", &json!({ "GRPC": "127.0.0.1:83" })),
        check("direct", &json!({ "HTTP": "http://127.0.0.1:81/", "DisableRedirects": true })),
        check("mistyped", &json!({ "HTTP": 1 })),
    ]);
    let mut converter = Converter::new(CheckTls::default());
    let (found, followed) = converter.convert(&listing(&json!([]), &checks), Timestamp::default());
    let rows: Vec<_> = followed.iter().map(|one| one.row.as_str()).collect();
    assert_eq!(rows, ["consul:n/http", "consul:n/tcp"]);
    let [one] = found.as_slice() else { panic!("{found:?}") };
    assert_eq!((one.id().as_str(), one.registration.checks.len()), ("consul:n/web-1", 2));
}

#[test]
fn a_node_is_pinged_only_if_it_asks_for_that() {
    let node = |name, probe| json!({ "Node": name, "Address": "::1", "Meta": { "external-probe": probe } });
    let nodes = json!([node("new", "true"), node("old", "true"), node("quiet", "false")]);
    let alive = |node| json!({ "Node": node, "CheckID": "externalNodeHealth", "ModifyIndex": 7 });
    let listing = listing(&nodes, &json!([alive("old"), alive("quiet")]));
    let (_, followed) = Converter::new(CheckTls::default()).convert(&listing, Timestamp::default());
    let pinged: Vec<_> =
        followed.iter().map(|it| (&*it.theirs.node, it.theirs.modify_index)).collect();
    assert_eq!(pinged, [("new", 0), ("old", 7)]);
}

#[test]
fn a_new_definition_begins_anew_and_a_new_status_does_not() {
    let mut converter = Converter::new(CheckTls::default());
    let mut since = |check: &Value, now| {
        let listing = listing(&json!([]), &json!([check]));
        converter.convert(&listing, Timestamp::from_millis(now)).1[0].since.millis()
    };
    let mut one = check("tcp", &json!({ "TCP": "127.0.0.1:82" }));
    assert_eq!(since(&one, 1), 1);
    (one["Status"], one["ModifyIndex"]) = ("passing".into(), 6.into());
    assert_eq!(since(&one, 2), 1);
    one["Definition"]["TCP"] = "127.0.0.1:83".into();
    assert_eq!(since(&one, 3), 3);
    one["CreateIndex"] = 9.into();
    assert_eq!(since(&one, 4), 4);
}

#[test]
fn settings_that_would_do_harm_are_refused() {
    let config = |json| serde_json::from_value::<Config>(json).unwrap();
    let plain = config(json!({ "url": "http://127.0.0.1:1" }));
    assert!(plain.destination().is_ok());
    assert_eq!(plain.selection(), "node-meta=external-node%3Atrue");
    assert_eq!(plain.lock_key(), "rollcall/writer/external-node:true");
    assert!(config(json!({ "url": "http://127.0.0.1:1", "node_meta": {} })).destination().is_err());
    assert!(config(json!({ "url": "http://127.0.0.1:1?token=x" })).destination().is_err());
}
