//! The limits on instances from files.

use serde_json::{Value, json};

use super::{Folder, report};

const MAIN: (&str, &str) = ("rollcall.yaml", "service_files: [a.json]\n");

fn words(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{prefix}{n}")).collect()
}

#[test]
fn checks_inside_and_beside_a_service_count_together() {
    let file = |beside: usize| {
        let service = json!({"name": "web", "checks": vec![json!({"ttl": "1h"}); 600]});
        let check = |id| json!({"id": id, "name": "beat", "service_id": "web", "ttl": "1h"});
        let checks: Vec<_> = words("c", beside).into_iter().map(check).collect();
        json!({"service": service, "checks": checks}).to_string()
    };
    let config = Folder::new(&[MAIN, ("a.json", &file(400))]).load().unwrap().config;
    let checks = &config.registrations[0].checks;
    assert_eq!((checks.len(), checks[599].definition.id.as_str()), (1000, "ttl-600"));
    let report = report(&[MAIN, ("a.json", &file(401))]);
    assert!(
        report.contains("too many checks of one instance: 1001; the limit is 1000"),
        "{report}"
    );
}

#[test]
fn the_checks_of_the_node_are_limited() {
    let checks: Vec<_> =
        words("c", 1001).iter().map(|name| json!({"name": name, "ttl": "1h"})).collect();
    let report = report(&[MAIN, ("a.json", &json!({"checks": checks}).to_string())]);
    assert!(report.contains("too many checks of one node: 1001; the limit is 1000"), "{report}");
}

#[test]
fn a_service_file_has_limits_on_tags_metadata_and_aliases() {
    let meta: Value = words("k", 1001).into_iter().map(|key| (key, json!(""))).collect();
    let aliases = vec![json!({"alias_service": "db"}); 129];
    for (service, expected) in [
        (json!({"name": "web", "tags": words("t", 1001)}), "too many tags: 1001"),
        (json!({"name": "web", "meta": meta}), "too many metadata pairs: 1001"),
        (
            json!({"name": "web", "checks": aliases}),
            "too many aliases of one instance or node: 129",
        ),
    ] {
        let report = report(&[MAIN, ("a.json", &json!({"service": service}).to_string())]);
        assert!(report.contains(expected) && report.contains("a.json:1:"), "{report}");
    }
}

#[test]
fn the_tags_of_a_service_and_of_its_instance_count_together() {
    let report = |own: usize| {
        let tags = [words("s", 600), words("i", own)].concat();
        let instance = json!({"address": "10.0.0.1", "port": 80, "tags": tags});
        let service = json!({"name": "web", "tags": words("s", 600), "instances": [instance]});
        report(&[("rollcall.yaml", &json!({"services": [service]}).to_string())])
    };
    assert!(!report(400).contains("too many"), "{}", report(400));
    assert!(report(401).contains("too many tags: 1001; the limit is 1000"), "{}", report(401));
}
