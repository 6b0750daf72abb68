//! Settings that work and are seldom meant.

use expect_test::{Expect, expect};

use super::report;

#[track_caller]
fn check(checks: &str, expected: &Expect) {
    let text = format!(
        "services:\n- name: web\n  instances: [{{ address: 10.0.0.1, port: 80 }}]\n  checks:\n  - {checks}\n"
    );
    expected.assert_eq(&report(&[("rollcall.yaml", &text)]));
}

#[test]
fn a_timeout_as_long_as_the_interval() {
    check(
        "{ tcp: {}, interval: 5s, timeout: 5s }",
        &expect![[r#"
            warning: the timeout should be shorter than the interval
             --> rollcall.yaml:5:39
              |
            5 |   - { tcp: {}, interval: 5s, timeout: 5s }
              |                                       ^^ 5s is not shorter than the interval of 5s
              |
              = help: while a target hangs, as few as one run in 2 takes place; the others are skipped

            warning: 0 errors, 1 warning
        "#]],
    );
    check(
        "{ tcp: {}, interval: 5s, timeout: 15s }",
        &expect![[r#"
            warning: the timeout should be shorter than the interval
             --> rollcall.yaml:5:39
              |
            5 |   - { tcp: {}, interval: 5s, timeout: 15s }
              |                                       ^^^ 15s is not shorter than the interval of 5s
              |
              = help: while a target hangs, as few as one run in 4 takes place; the others are skipped

            warning: 0 errors, 1 warning
        "#]],
    );
    check("{ tcp: {}, interval: 1s }", &expect![[""]]);
}

#[test]
fn certificates_may_be_asked_for_seldom() {
    check("{ certificate: {}, interval: 1h, success_before_passing: 2 }", &expect![[""]]);
}

#[test]
fn an_interval_below_a_second_unless_it_is_meant() {
    check(
        "{ tcp: {}, interval: 100ms }",
        &expect![[r#"
        warning: an interval below 1s puts a heavy load on the target
         --> rollcall.yaml:5:26
          |
        5 |   - { tcp: {}, interval: 100ms }
          |                          ^^^^^ 10 probes per second
          |
          = help: if this is intended, set `allow_fast_interval: true`

        warning: 0 errors, 1 warning
    "#]],
    );
    check("{ tcp: {}, interval: 100ms, allow_fast_interval: true }", &expect![[""]]);
}

#[test]
fn one_failure_that_decides() {
    check(
        "{ tcp: {}, failures_before_critical: 1 }",
        &expect![[r#"
        warning: a single failure makes the check critical
         --> rollcall.yaml:5:42
          |
        5 |   - { tcp: {}, failures_before_critical: 1 }
          |                                          ^ one lost packet takes the instance out of service
          |
          = help: require 2 or 3 consecutive failures to tolerate random ones

        warning: 0 errors, 1 warning
    "#]],
    );
}

#[test]
fn a_tripwire_that_is_a_silent_connection() {
    check(
        "{ tcp: {}, tripwire: true }",
        &expect![[r#"
        warning: a tripwire on `tcp` can harm the server
         --> rollcall.yaml:5:26
          |
        5 |   - { tcp: {}, tripwire: true }
          |                          ^^^^ holds a silent connection open
          |
          = help: it occupies a worker of a server such as gunicorn, delays a graceful stop, and makes MySQL and MariaDB block this host; set `tripwire: false` unless the server tolerates idle clients

        warning: 0 errors, 1 warning
    "#]],
    );
    for harmless in ["http: {}, tripwire: true", "grpc: {}, tripwire: true", "tcp: {}"] {
        check(&format!("{{ {harmless} }}"), &expect![[""]]);
    }
    for silent in ["tcp", "h2ping"] {
        let check = format!(r#"{{"{silent}": "h:1", "interval": "15s", "Tripwire": true}}"#);
        let said = said_of_consul(&check);
        assert!(said.contains(&format!("a tripwire on `{silent}` can harm the server")), "{said}");
    }
}

#[test]
fn a_failure_or_recovery_noticed_too_late() {
    check(
        "{ tcp: {}, interval: 2m }",
        &expect![[r#"
        warning: a failure is only detected after more than 5 minutes
         --> rollcall.yaml:5:26
          |
        5 |   - { tcp: {}, interval: 2m }
          |                          ^^ 3 × 2m = 6m
          |
          = help: shorten `interval` or lower `failures_before_critical`

        warning: 0 errors, 1 warning
    "#]],
    );
    check(
        "{ tcp: {}, interval: 1m, success_before_passing: 6 }",
        &expect![[r#"
        warning: a recovery is only detected after more than 5 minutes
         --> rollcall.yaml:5:54
          |
        5 |   - { tcp: {}, interval: 1m, success_before_passing: 6 }
          |                                                      ^ takes 6m
          |
          = help: shorten `interval` or lower `success_before_passing`

        warning: 0 errors, 1 warning
    "#]],
    );
}

#[test]
fn a_timeout_too_short_for_tls() {
    check(
        "{ http: { https: true }, timeout: 99ms }",
        &expect![[r#"
        warning: a timeout below 100ms is short for TLS
         --> rollcall.yaml:5:39
          |
        5 |   - { http: { https: true }, timeout: 99ms }
          |                                       ^^^^ 99ms for DNS, connection, handshake and response
          |
          = help: a full handshake takes two to three round trips and a signature

        warning: 0 errors, 1 warning
    "#]],
    );
    check("{ http: {}, timeout: 99ms }", &expect![[""]]);
}

#[test]
fn many_checks_on_one_host() {
    let instances: Vec<_> =
        (1..=50).map(|n| format!("  - {{ address: 10.0.0.1, port: {n} }}\n")).collect();
    let instances = instances.concat();
    let text = format!(
        "scheduler: {{ max_in_flight_per_host: 64 }}\nservices:\n- name: web\n  instances:\n{instances}  checks: [{{ tcp: {{}}, interval: 1s }}, {{ http: {{}}, interval: 1s }}]\n"
    );
    expect![[r#"
        warning: 100 checks probe the host `10.0.0.1`
         --> rollcall.yaml:5:16
          |
        5 |   - { address: 10.0.0.1, port: 1 }
          |                ^^^^^^^^ the first of these checks belongs to this instance
          |
          = help: if it hangs, 80 probes would wait for it at once; `scheduler.max_in_flight_per_host` allows 64, the rest are skipped
          = help: raise the limit, lengthen intervals or shorten timeouts

        warning: 0 errors, 1 warning
    "#]].assert_eq(&report(&[("rollcall.yaml", &text)]));
}

#[test]
fn the_host_of_a_url_is_the_one_that_is_asked() {
    let instances: Vec<_> =
        (1..=40).map(|n| format!("  - {{ address: 10.0.0.{n}, port: 80 }}\n")).collect();
    let text = |http: &str| {
        format!(
            "scheduler: {{ max_in_flight_per_host: 64 }}\nservices:\n- name: web\n  instances:\n{}  \
             check_defaults: {{ interval: 1s }}\n  checks:\n  \
             - {{ id: a, http: {http} }}\n  - {{ id: b, http: {http} }}\n  - {{ id: c, http: {http} }}\n",
            instances.concat()
        )
    };
    let by_url = text("{ url: \"http://proxy.example/a\" }");
    expect![[r#"
        warning: 120 checks probe the host `proxy.example`
         --> rollcall.yaml:5:16
          |
        5 |   - { address: 10.0.0.1, port: 80 }
          |                ^^^^^^^^ the first of these checks belongs to this instance
          |
          = help: if it hangs, 96 probes would wait for it at once; `scheduler.max_in_flight_per_host` allows 64, the rest are skipped
          = help: raise the limit, lengthen intervals or shorten timeouts

        warning: no probe of the service `web` goes to `web-10.0.0.1-80`, `web-10.0.0.2-80`, `web-10.0.0.3-80` and 37 more
          --> rollcall.yaml:47:11
           |
        47 |   - { id: a, http: { url: "http://proxy.example/a" } }
           |           ^ has an address of its own, so a dead instance passes and is given to clients
           |
           = help: to probe each instance, add a check without a host, such as `http: /healthz`
           = help: to watch only this address, remove `instances`
           = help: if it is to stand for an instance, move it into the `checks` of that instance

        warning: 0 errors, 2 warnings
    "#]].assert_eq(&report(&[("rollcall.yaml", &by_url)]));
    assert_eq!(report(&[("rollcall.yaml", &text("{ path: /a }"))]), "");
}

#[test]
fn more_checks_on_one_host_than_are_meant() {
    let text = |count: usize| {
        let instances: Vec<_> =
            (1..=count).map(|n| format!("  - {{ address: 10.0.0.1, port: {n} }}\n")).collect();
        format!(
            "services:\n- name: web\n  instances:\n{}  checks: [{{ tcp: {{}}, interval: 1m }}]\n",
            instances.concat()
        )
    };
    expect![[r#"
        warning: 501 checks probe the host `10.0.0.1`
         --> rollcall.yaml:4:16
          |
        4 |   - { address: 10.0.0.1, port: 1 }
          |                ^^^^^^^^ the first of these checks belongs to this instance
          |
          = help: more than 500 are rarely intended: the host gets 8.3 probes per second, and if it fails, they all fail
          = help: probe the instances directly, lengthen intervals or remove checks

        warning: 0 errors, 1 warning
    "#]].assert_eq(&report(&[("rollcall.yaml", &text(501))]));
    assert_eq!(report(&[("rollcall.yaml", &text(500))]), "");
}

/// What is said of a check in a Consul definition.
fn said_of_consul(check: &str) -> String {
    let json = format!("{{\"service\": {{\"name\": \"a\", \"port\": 1, \"check\":\n{check}\n}}}}");
    report(&[("rollcall.yaml", "service_files: [a.json]\n"), ("a.json", &json)])
}

#[track_caller]
fn check_consul(check: &str, expected: &Expect) {
    expected.assert_eq(&said_of_consul(check));
}

#[test]
fn what_a_consul_check_says() {
    check_consul(
        r#"{"tcp": "h:1", "interval": "5s", "Timeout": "10s"}"#,
        &expect![[r#"
            warning: the timeout should be shorter than the interval
             --> a.json:2:45
              |
            2 | {"tcp": "h:1", "interval": "5s", "Timeout": "10s"}
              |                                             ^^^^^ 10s is not shorter than the interval of 5s
              |
              = help: while a target hangs, it is only probed every 15s

            warning: 0 errors, 1 warning
        "#]],
    );
    check_consul(
        r#"{"http": "https://h/", "interval": "5s", "timeout": "99ms"}"#,
        &expect![[r#"
        warning: a timeout below 100ms is short for TLS
         --> a.json:2:53
          |
        2 | {"http": "https://h/", "interval": "5s", "timeout": "99ms"}
          |                                                     ^^^^^^ 99ms for DNS, connection, handshake and response
          |
          = help: a full handshake takes two to three round trips and a signature

        warning: 0 errors, 1 warning
    "#]],
    );
    check_consul(
        r#"{"tcp": "h:1", "interval": "1m", "FailuresBeforeCritical": 6, "success_before_passing": 7}"#,
        &expect![[r#"
            warning: a failure is only detected after more than 5 minutes
             --> a.json:2:60
              |
            2 | {"tcp": "h:1", "interval": "1m", "FailuresBeforeCritical": 6, "success_before_passing": 7}
              |                                                            ^ 6 × 1m = 6m
              |
              = help: shorten `interval` or lower `failures_before_critical`

            warning: a recovery is only detected after more than 5 minutes
             --> a.json:2:89
              |
            2 | {"tcp": "h:1", "interval": "1m", "FailuresBeforeCritical": 6, "success_before_passing": 7}
              |                                                                                         ^ takes 7m
              |
              = help: shorten `interval` or lower `success_before_passing`

            warning: 0 errors, 2 warnings
        "#]],
    );
    check_consul(
        r#"{"tcp": "h:1", "interval": "10m"}"#,
        &expect![[r#"
        warning: a failure is only detected after more than 5 minutes
         --> a.json:2:28
          |
        2 | {"tcp": "h:1", "interval": "10m"}
          |                            ^^^^^ 1 × 10m = 10m
          |
          = help: shorten `interval` or lower `failures_before_critical`

        warning: 0 errors, 1 warning
    "#]],
    );
    for written in [0, 1] {
        let said = said_of_consul(&format!(
            r#"{{"tcp": "h:1", "interval": "5s", "failures_before_critical": {written}}}"#
        ));
        assert!(said.contains("warning: a single failure makes"), "{said}");
        assert!(said.contains("^ one lost packet"), "{said}");
        assert!(said.contains("0 errors, 1 warning"), "{said}");
    }
}

#[test]
fn what_a_consul_check_leaves_to_the_defaults() {
    check_consul(r#"{"tcp": "h:1", "interval": "5s"}"#, &expect![[""]]);
    check_consul(
        r#"{"http": "https://h/", "interval": "5s", "timeout": null, "failures_before_critical": null}"#,
        &expect![[""]],
    );
}

#[test]
fn series_that_alerts_need() {
    let text = "metrics: { per_target: state }\n";
    expect![[r#"
        warning: without all per-target series, some alerts cannot fire
         --> rollcall.yaml:1:24
          |
        1 | metrics: { per_target: state }
          |                        ^^^^^ only exports health and status changes
          |
          = help: affected alerts: RollcallCertificateExpiry, RollcallProbesStalled
          = help: use `full` unless that is too much for Prometheus, or do without these alerts

        warning: 0 errors, 1 warning
    "#]]
    .assert_eq(&report(&[("rollcall.yaml", text)]));
    let text = "metrics: { per_target: off }\n";
    expect![[r#"
        warning: without all per-target series, some alerts cannot fire
         --> rollcall.yaml:1:24
          |
        1 | metrics: { per_target: off }
          |                        ^^^ exports none of them
          |
          = help: affected alerts: RollcallCertificateExpiry, RollcallProbesStalled, RollcallTargetDown, RollcallTargetFlapping
          = help: use `full` unless that is too much for Prometheus, or do without these alerts

        warning: 0 errors, 1 warning
    "#]].assert_eq(&report(&[("rollcall.yaml", text)]));
    assert_eq!(report(&[("rollcall.yaml", "metrics: { per_target: full }\n")]), "");
}

#[test]
fn a_pattern_that_matches_no_file() {
    let folder = super::Folder::new(&[("rollcall.yaml", "service_files: [\"x/*.json\"]\n")]);
    let loaded = folder.load().unwrap();
    expect![[r#"
        warning: no file matches this pattern
         --> rollcall.yaml:1:17
          |
        1 | service_files: ["x/*.json"]
          |                 ^^^^^^^^^^ looked for `x/*.json`

        warning: 0 errors, 1 warning
    "#]]
    .assert_eq(&folder.clean(&loaded.warnings.to_string()));
}

#[test]
fn what_nothing_is_asked_of() {
    let text = "services:\n- { name: api, instances: [{ address: 10.0.0.1, port: 80 }] }\n- { name: web, checks: [{ tcp: {} }] }\n";
    let expected = expect![[r#"
        warning: no check covers an instance of the service `api`
         --> rollcall.yaml:2:39
          |
        2 | - { name: api, instances: [{ address: 10.0.0.1, port: 80 }] }
          |                                       ^^^^^^^^ always passing
          |
          = help: add `checks` to the service, or remove the instance

        warning: the service `web` has no instances
         --> rollcall.yaml:3:11
          |
        3 | - { name: web, checks: [{ tcp: {} }] }
          |           ^^^ nothing to probe
          |
          = help: add `instances`, or give its checks a URL or an `address`

        warning: 0 errors, 2 warnings
    "#]];
    expected.assert_eq(&report(&[("rollcall.yaml", text)]));
}
