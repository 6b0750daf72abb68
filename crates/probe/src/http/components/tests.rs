//! Bodies in each format, and bodies that only look like one.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

/// Recorded from `/actuator/health` of Spring Boot 3.3.5 with H2, `show-details=always` and Redis on
/// a closed port; only the disk's path is changed.
pub(in crate::http) const SPRING: &str = include_str!("recorded/spring.json");

/// The same, with `Accept: application/vnd.spring-boot.actuator.v2+json`.
const SPRING_V2: &str = include_str!("recorded/spring-v2.json");

/// Recorded from `?format=json` of django-health-check 3.18.3 and 4.8.0, with a database that cannot be opened.
const DJANGO_3: &str = include_str!("recorded/django-3.json");
const DJANGO_4: &str = include_str!("recorded/django-4.json");

/// Recorded from the handler of hellofresh/health-go 5.5.5, with one check of three passing.
const HEALTH_GO: &str = include_str!("recorded/health-go.json");

/// Written by `HealthCheckModule` of Dropwizard Metrics 4.2.30, which serves `/healthcheck`.
const DROPWIZARD: &str = include_str!("recorded/dropwizard.json");

fn of_text(body: &str) -> Vec<String> {
    let line = |Component { name, status, message }| match message {
        Some(message) => format!("{name}|{status}|{message}"),
        None => format!("{name}|{status}"),
    };
    failing(body.as_bytes()).components.into_iter().map(line).collect()
}

fn of(body: &Value) -> Vec<String> {
    of_text(&format!("{body:#}"))
}

fn down(components: &Value) -> Value {
    json!({ "status": "DOWN", "components": components })
}

#[test]
fn spring_names_its_redis() {
    for body in [SPRING, SPRING_V2] {
        assert_eq!(of_text(body), ["redis|DOWN|Unable to connect to Redis"]);
    }
}

#[test]
fn a_parent_is_shown_by_the_children_that_make_it_fail() {
    let unknown_host = json!({ "error": "java.net.UnknownHostException: pg-2" });
    for key in ["components", "details"] {
        let body = json!({ "status": "DOWN", key: {
            "db": { "status": "DOWN", key: {
                "primary": { "status": "UP" },
                "replica": { "status": "DOWN", "details": unknown_host },
            } },
            "discovery": { "status": "UNKNOWN", "description": "Not initialized" },
            "optional": { "status": "UP", key: { "mail": { "status": "DOWN" } } },
            "queue": { "status": "OUT_OF_SERVICE", key: { "lag": { "status": "WARN" } } },
            "sync": { "status": "DOWN", "details": { "error": "late", "job": { "status": "failed" } } },
        } });
        let expected = [
            "db/replica|DOWN|UnknownHostException: pg-2",
            "queue|OUT_OF_SERVICE",
            "sync|DOWN|late",
            "queue/lag|WARN",
        ];
        assert_eq!(of(&body), expected, "{key}");
    }
}

#[test]
fn microprofile_has_its_message_among_free_data() {
    let why = "Unable to execute the validation check for DataSource 'users': Acquisition timeout";
    let body = json!({ "status": "DOWN", "checks": [
        { "name": "Disk", "status": "UP", "data": { "error": "none" } },
        { "name": "Database", "status": "DOWN", "data": { "<default>": "UP", "users": why } },
        { "name": "Messaging", "status": "DOWN", "data": { "a": "[OK] - idle", "b": "[KO] - no broker" } },
        { "name": "Custom", "status": "DOWN", "data": { "a": "b c", "rootCause": "boom" } },
        { "name": "Bare", "status": "DOWN", "data": { "free": 3 } },
        { "status": "DOWN" },
    ] });
    let expected = [
        "Database|DOWN|users: Acquisition timeout",
        "Messaging|DOWN|b: [KO] - no broker",
        "Custom|DOWN|boom",
        "Bare|DOWN",
    ];
    assert_eq!(of(&body), expected);
    let first = json!({ "outcome": "DOWN", "checks": [{ "name": "db", "state": "DOWN" }] });
    assert_eq!(of(&first), ["db|DOWN"]);
}

#[test]
fn asp_net_lists_the_unhealthy_before_the_degraded() {
    for key in ["entries", "results"] {
        let body = json!({ "status": "Unhealthy", "totalDuration": "00:00:00.22", key: {
            "cache": { "status": "Degraded", "description": null, "exception": "slow", "data": {} },
            "self": { "status": "Healthy", "description": "Fine", "data": {}, "tags": [] },
            "sql": { "status": "Unhealthy", "description": "Login failed.", "exception": "18456" },
        } });
        assert_eq!(of(&body), ["sql|Unhealthy|Login failed.", "cache|Degraded|slow"]);
    }
}

#[test]
fn asp_net_is_read_in_pascal_case_and_with_numbers() {
    for [unhealthy, degraded, healthy] in
        [[0, 1, 2].map(Value::from), ["Unhealthy", "Degraded", "Healthy"].map(Value::from)]
    {
        let thrown = json!({ "ClassName": "System.Exception", "Message": "Login failed." });
        let mut body = json!({ "Status": unhealthy, "TotalDuration": "00:00:00.22", "Entries": {
            "Cache": { "Status": degraded, "Description": "slow", "Exception": null, "Data": {} },
            "Self": { "Status": healthy, "Description": "Fine", "Data": { "Status": 0 } },
            "Sql": { "Status": unhealthy, "Description": null, "Exception": thrown, "Tags": [] },
        } });
        assert_eq!(of(&body), ["Sql|Unhealthy|Login failed.", "Cache|Degraded|slow"]);
        body["Status"] = healthy;
        assert_eq!(of(&body), [""; 0]);
    }
    let camel =
        json!({ "status": 1, "totalDuration": "00:00:01", "entries": { "a": { "status": 1 } } });
    assert_eq!(of(&camel), ["a|Degraded"]);
}

#[test]
fn dropwizard_is_read_on_both_of_its_ports() {
    let expected = ["postgres|unhealthy|Connection refused", "queue|unhealthy|1200 jobs wait"];
    assert_eq!(of_text(DROPWIZARD), expected);
    let thrown = json!({ "healthy": false, "error": { "message": "refused", "stack": [] } });
    let older = json!({ "db": thrown, "deadlocks": { "healthy": true, "message": "none" } });
    assert_eq!(of(&older), ["db|unhealthy|refused"]);
    let single = json!({ "db": { "healthy": false, "timestamp": "2026-01-01T00:00:00.000Z" } });
    assert_eq!(of(&single), ["db|unhealthy"]);
    let views = json!([
        { "name": "cache", "healthy": false, "type": "READY", "critical": false },
        { "name": "deadlocks", "healthy": true, "type": "ALIVE", "critical": true },
        { "name": "db", "healthy": false, "type": "READY", "critical": true },
    ]);
    assert_eq!(of(&views), ["db|unhealthy", "cache|unhealthy"]);
}

#[test]
fn django_begins_a_text_with_the_kind_of_its_error() {
    assert_eq!(of_text(DJANGO_3), ["DatabaseBackend|unavailable|Database error"]);
    assert_eq!(of_text(DJANGO_4), ["Database/default|Unavailable|unable to open database file"]);
    let older = json!({
        "Cache backend: default": "unexpected result: Cache key does not match",
        "DiskUsage": "warning: 95% used\nwarning: again",
        "Queue": "idle: no jobs",
    });
    let expected = [
        "Cache backend/default|unexpected result|Cache key does not match",
        "DiskUsage|warning|95% used warning: again",
    ];
    assert_eq!(of(&older), expected);
    let newer = json!({ "DNS(hostname='web-1')": "Unknown Error: unknown error", "Mail()": "OK" });
    assert_eq!(of(&newer), ["DNS|Unknown Error|unknown error"]);
}

#[test]
fn health_go_lists_only_its_failures() {
    let expected =
        ["postgres|failed|connection refused", "rabbitmq|failed|Timeout during health check"];
    assert_eq!(of_text(HEALTH_GO), expected);
    assert_eq!(of_text(&HEALTH_GO.replace("Unavailable", "Partially Available")), expected);
    assert_eq!(of_text(&HEALTH_GO.replace("Unavailable", "OK")), [""; 0]);
}

#[test]
fn laravel_has_no_overall_status() {
    let result = |name: &str, status: &str, message: &str| json!({ "name": name, "label": "A label", "notificationMessage": message, "shortSummary": "91%", "status": status, "meta": [] });
    let results = [
        result("Cache", "ok", ""),
        result("UsedDiskSpace", "warning", ""),
        result("Database", "failed", "Could not connect"),
        result("Backups", "skipped", ""),
        result("Redis", "crashed", "No driver"),
    ];
    let by_index: Value = (0..).map(|n: u8| n.to_string()).zip(results.clone()).collect();
    let expected = [
        "Database|failed|Could not connect",
        "Redis|crashed|No driver",
        "UsedDiskSpace|warning|91%",
    ];
    for results in [json!(results), by_index] {
        assert_eq!(of(&json!({ "finishedAt": 1_638_879_833, "checkResults": results })), expected);
    }
}

#[test]
fn terminus_says_it_twice_and_is_heard_once() {
    let (up, redis) =
        (json!({ "status": "up" }), json!({ "status": "down", "message": "refused" }));
    let mut body = json!({
        "status": "error", "info": { "db": up }, "error": { "redis": redis },
        "details": { "db": up, "redis": redis },
    });
    assert_eq!(of(&body), ["redis|down|refused"]);
    body["details"].take();
    assert_eq!(of(&body), ["redis|down|refused"]);
}

#[test]
fn health_json_has_an_entry_for_each_node() {
    let failed = json!({ "componentType": "datastore", "status": "fail", "output": "timed out" });
    let body = json!({ "status": "fail", "output": "", "checks": {
        "cpu:utilization": [{ "status": "warn", "observedValue": 85, "output": "" }],
        "db:responseTime": [{ "status": "pass" }, failed, failed],
        "uptime": [{ "observedValue": 1209.5 }],
    } });
    assert_eq!(of(&body), ["db:responseTime|fail|timed out", "cpu:utilization|warn"]);
}

#[test]
fn kubernetes_marks_its_lines() {
    let body = "[+]ping ok\n[-]etcd failed: reason withheld\r\n[+]log excluded: ok\n\
                [-]poststarthook/rbac failed: not finished: yet\n[-]shutdown failed\n\
                [-]not a check\nreadyz check failed\n";
    let expected =
        ["etcd|failed", "poststarthook/rbac|failed|not finished: yet", "shutdown|failed"];
    assert_eq!(of_text(body), expected);
}

#[test]
fn other_bodies_name_nothing() {
    for body in [
        "",
        "Unhealthy",
        "<pre>\n[-]etcd failed: x\n</pre>",
        r#"{"status":"DOWN"}"#,
        r#"{"status":"DOWN","details":{"error":"of the whole"}}"#,
        r#"{"status":"DOWN","components":{"db":{"status":"UP"},"a":1,"b":[2],"c":{"status":0}}}"#,
        r#"{"status":"UP","components":{"db":{"status":"DOWN"}}}"#,
        r#"{"status":"shutting_down","details":{"db":{"status":"down"}}}"#,
        r#"{"status":503,"error":"Service Unavailable"}"#,
        r#"{"status":"error","results":[{"name":"job","status":"failed"}]}"#,
        r#"{"components":{"db":{"status":"DOWN"}}}"#,
        r#"{"status":0,"entries":{"order":{"status":0}}}"#,
        r#"{"status":0,"totalDuration":3,"entries":{"a":{"status":2},"b":{"status":404}}}"#,
        r#"{"status":"error","timestamp":1,"failures":{"email":"is required"}}"#,
        r#"{"status":"Unavailable","failures":{"email":"is required"}}"#,
        r#"{"error":"Unavailable: try again later"}"#,
        r#"{"Status":"OK","Message":"Warning: this API is deprecated"}"#,
        r#"{"DatabaseBackend":"working","Cache(alias='default')":"OK"}"#,
        r#"{"error":{"healthy":false,"message":"of the whole"}}"#,
        r#"{"node":{"healthy":false},"request":{"id":1}}"#,
        r#"{"checkResults":[{"name":"lint","status":"failed"}]}"#,
        r#"[{"name":"plant","healthy":false}]"#,
        "[]",
        "{}",
        &SPRING[..SPRING.len() - 1],
    ] {
        assert_eq!(failing(body.as_bytes()), Failing::default(), "{body}");
    }
    assert_eq!(failing(b"{\xff"), Failing::default());
}

#[test]
fn depth_number_and_lengths_are_bounded() {
    let nested = r#"{"status":"DOWN","components":{"a":"#.repeat(1500) + "1" + &"}}".repeat(1500);
    assert_eq!(of_text(&nested), ["a/a/a/a/a|DOWN"]);
    let mut many: Value = (0..99).map(|n| (format!("c{n}"), json!({ "status": "WARN" }))).collect();
    many["last"] = json!({ "status": "DOWN" });
    let found = failing(down(&many).to_string().as_bytes());
    assert_eq!((found.components.len(), found.more), (MAX_COMPONENTS, 100 - MAX_COMPONENTS));
    assert_eq!(found.components[0].name, "last");
    let long = "x".repeat(9000);
    let body = down(&json!({ &long: { "status": "DOWN", "error": long } }));
    assert_eq!(of(&body), [format!("{}...|DOWN|{}...", &long[..57], &long[..97])]);
}

#[test]
fn what_a_target_wrote_stays_text() {
    let body = down(&json!({ "a\u{1b}[2J": { "status": "down", "error": "b\nc\u{202e}\0" } }));
    assert_eq!(of(&body), ["a?[2J|down|b c??"]);
    assert_eq!(of_text("[-]\u{7}a failed: \u{9b}b"), ["?a|failed|?b"]);
    let deep = "[".repeat(30_000) + &"]".repeat(30_000);
    let body = format!(r#"{{"status":"DOWN","checks":[{deep},{{"name":"a","status":"DOWN"}}]}}"#);
    assert_eq!(of_text(&body), ["a|DOWN"]);
}

proptest! {
    #[test]
    fn a_damaged_body_names_only_printable_text(at in 0..SPRING.len(), noise in ".{0,4}") {
        let body = format!("{}{noise}{}", &SPRING[..at], &SPRING[at + 1..]);
        for line in of_text(&body) {
            prop_assert!(crate::testing::is_one_printable_line(&line), "{}", line);
            prop_assert!(line.contains("|DOWN"), "{}", line);
        }
    }
}
