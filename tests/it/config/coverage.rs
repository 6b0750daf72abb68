//! Mistakes that would leave an outage untold, and the ways to write what was meant.

use expect_test::expect;

use super::{Folder, load, report};
use crate::support::daemon::program;

const SERVICES: &str = "alerting: { service_labels: [team] }
services:
- { name: shop, meta: { team: sales }, checks: [tcp: '10.0.0.1:80'] }
- { name: db, meta: { team: data }, checks: [tcp: '10.0.0.2:80'] }
";

const SLACK: &str = "format: slack, url: 'http://10.0.0.9/'";
const WINDOW: &str = "name: night, start: '02:00', duration: 1h, time_zone: UTC";

/// The message of each warning, with the name that it suggests.
fn warnings(text: &str) -> Vec<String> {
    let loaded = load(text).unwrap_or_else(|rejected| panic!("{rejected}"));
    let lines = loaded.warnings.problems().iter().map(|problem| {
        let meant = problem.help.iter().find(|help| help.starts_with("did you mean"));
        meant.map_or_else(
            || problem.message.clone(),
            |meant| format!("{}; {meant}", problem.message),
        )
    });
    lines.collect()
}

fn validates_strictly(text: &str) -> bool {
    let folder = Folder::new(&[("rollcall.yaml", text)]);
    let mut command = program();
    command.args(["validate", "--strict"]).arg(folder.path("rollcall.yaml"));
    command.output().unwrap().status.success()
}

#[test]
fn each_mistake_that_leaves_a_service_uncovered_is_named() {
    let fallback = format!("{{ {SLACK}, fallback: true }}");
    let mistakes = [
        format!("webhooks: [{{ {SLACK}, labels: {{ team: [Sales, data] }} }}]"),
        format!("webhooks: [{{ {SLACK}, labels: {{ team: [sales] }} }}]"),
        format!("webhooks: [{{ {SLACK}, labels: {{ team: platform }} }}, {fallback}]"),
        format!("webhooks: [{{ {SLACK}, services: [shpo, db] }}]"),
        format!("webhooks: [{{ {SLACK}, services: ['shop-*'] }}, {fallback}]"),
        format!("webhooks: [{{ {SLACK}, services: [db], labels: {{ team: sales }} }}, {fallback}]"),
        "webhooks: [url: 'https://hooks.slack.com/services/T/B/X']".to_owned(),
        "status_page: { services: [Shop], groups: [{ name: Data, services: [db, cache] }] }"
            .to_owned(),
        format!("maintenance_windows: [{{ {WINDOW}, services: [shop, shpo, 'sho*', shop2] }}]"),
    ];
    let said = mistakes.map(|mistake| {
        let text = format!("{SERVICES}{mistake}");
        let strict = if validates_strictly(&text) { "passes" } else { "fails" };
        format!("{}\n  --strict {strict}\n", warnings(&text).join("\n"))
    });
    expect![[r#"
        the service `shop` has `team: sales`, but webhooks choose `Sales`
        nobody would be told of an outage of `shop`
        no service of the configuration has the label `team: Sales`; did you mean `sales`?
          --strict fails
        nobody would be told of an outage of `db`
          --strict passes
        no service of the configuration has the label `team: platform`
          --strict passes
        nobody would be told of an outage of `shop`
        the configuration has no service `shpo`; did you mean `shop`?
          --strict fails
        no service of the configuration matches `shop-*`
          --strict passes
        webhook 1 (slack) matches no service of the configuration
          --strict passes
        webhook 1 goes to a chat or a pager, but has no `format`
          --strict fails
        the configuration has no service `Shop`; did you mean `shop`?
        the configuration has no service `cache`
          --strict fails
        the configuration has no service `shpo`; did you mean `shop`?
        the configuration has no service `shop2`
          --strict fails
    "#]]
    .assert_eq(&said.concat());
}

#[test]
fn a_slip_in_the_metadata_is_named_although_a_fallback_would_hear() {
    let text = format!(
        "{SERVICES}- {{ name: cart, meta: {{ team: Sales }}, checks: [tcp: '10.0.0.3:80'] }}
- {{ name: till, meta: {{ taem: sales }}, checks: [tcp: '10.0.0.4:80'] }}
webhooks: [{{ {SLACK}, labels: {{ team: sales }} }}, {{ {SLACK}, fallback: true }}]"
    );
    let expected = [
        "the service `cart` has `team: Sales`, but webhooks choose `sales`",
        "the service `till` has the key `taem`, but webhooks choose by `team`",
    ];
    assert_eq!(warnings(&text), expected);
}

#[test]
fn a_similar_name_may_come_from_another_source() {
    let list = "discovery: [{ name: a, files: [a.json], checks: [tcp: {}] }]";
    let text = format!("{SERVICES}{list}\nstatus_page: {{ services: [shop, shops] }}");
    assert_eq!(warnings(&text).len(), 1);
    assert!(validates_strictly(&text));
}

#[test]
fn a_configuration_that_covers_all_or_has_other_sources_gets_no_warning() {
    let later = format!("webhooks: [{{ {SLACK}, services: [later] }}, {{ {SLACK} }}]");
    for text in [
        format!(
            "{SERVICES}webhooks: [{{ {SLACK}, labels: {{ team: '*' }} }}, {{ {SLACK}, fallback: true }}]"
        ),
        format!(
            "{SERVICES}webhooks: [{{ {SLACK}, services: [db] }}]\nalertmanagers: ['http://10.0.0.9']"
        ),
        format!(
            "{SERVICES}webhooks: [{{ url: 'https://x.logic.azure.com/a', format: transitions }}]"
        ),
        format!("{SERVICES}webhooks: [url: 'https://notdiscord.com/a']"),
        format!(
            "{SERVICES}{later}\ndiscovery: [{{ name: a, files: [a.json], checks: [tcp: {{}}] }}]"
        ),
        later,
    ] {
        assert_eq!(warnings(&text), [""; 0], "{text}");
    }
}

#[test]
fn a_whole_url_beside_instances_probes_none_of_them() {
    let service = |checks: &str, instances: &str| {
        format!("services:\n- name: api\n  checks: [{checks}]\n  instances: [{instances}]\n")
    };
    let (url, both) = (
        "http: 'http://10.0.0.80/healthz'",
        "{ id: a, address: 10.0.0.1, port: 80 }, { id: b, address: 10.0.0.2, port: 80 }",
    );
    expect![[r#"
        warning: no probe of the service `api` goes to `a` and `b`
         --> rollcall.yaml:3:12
          |
        3 |   checks: [http: 'http://10.0.0.80/healthz']
          |            ^^^^ has an address of its own, so a dead instance passes and is given to clients
          |
          = help: to probe each instance, add a check without a host, such as `http: /healthz`
          = help: to watch only this address, remove `instances`
          = help: if it is to stand for an instance, move it into the `checks` of that instance

        warning: 0 errors, 1 warning
    "#]].assert_eq(&report(&[("rollcall.yaml", &service(url, both))]));
    let ports = "{ id: a, address: 10.0.0.80, port: 80 }, { id: b, address: 10.0.0.80, port: 81 }";
    assert_eq!(warnings(&service(url, ports)), ["no probe of the service `api` goes to `b`"]);
    let list = format!("discovery: [{{ name: a, files: [a.json], checks: [{url}] }}]");
    assert_eq!(warnings(&list), ["no probe goes to the targets of this list"]);
    for meant in [
        service("http: /healthz", both),
        service(&format!("{url}, tcp: {{}}"), both),
        service(url, ""),
        service("", &format!("{{ address: 10.0.0.1, port: 80, checks: [{url}] }}")),
        service(url, "{ address: 10.0.0.80, port: 9000 }"),
        service("http: 'http://localhost/'", "{ address: 127.0.0.1, port: 80 }"),
    ] {
        assert_eq!(warnings(&meant), [""; 0], "{meant}");
    }
}

#[test]
fn urls_of_two_hosts_count_as_replicas() {
    let (site, api) = ("http: 'http://10.0.0.1/'", "http: 'http://10.0.0.2/healthz'");
    let text = format!("services:\n- name: shop\n  checks:\n  - {site}\n  - {api}\n");
    expect![[r#"
        warning: 10.0.0.1 and 10.0.0.2 count as replicas of the service `shop`
         --> rollcall.yaml:5:5
          |
        5 |   - http: 'http://10.0.0.2/healthz'
          |     ^^^^ one host can be down without a page
          |
          = help: if users need all of them, give each a service of its own
          = help: if they are replicas, list them: `instances: [{ address: HOST, port: PORT }, …]`, with a check such as `http: /healthz`, or each with `checks` of its own

        warning: 0 errors, 1 warning
    "#]].assert_eq(&report(&[("rollcall.yaml", &text)]));
    assert!(!validates_strictly(&text));
    for meant in [
        format!("[{{ name: site, checks: [{site}] }}, {{ name: api, checks: [{api}] }}]"),
        format!(
            "[{{ name: shop, instances: [{{ address: 10.0.0.1, checks: [{site}] }}, \
             {{ address: 10.0.0.2, checks: [{api}] }}] }}]"
        ),
        format!("[{{ name: shop, checks: [{site}, tcp: '10.0.0.1:22'] }}]"),
    ] {
        assert_eq!(warnings(&format!("services: {meant}")), [""; 0], "{meant}");
    }
}

/// `doctor` loads a file as a start does.
#[test]
fn a_strict_start_is_not_refused_for_these_warnings() {
    let text = "services: [{ name: shop, checks: [tcp: '10.0.0.1:80', tcp: '10.0.0.2:80'] }]";
    let folder = Folder::new(&[("rollcall.yaml", text)]);
    let mut command = program();
    command.current_dir(folder.path(""));
    command.args(["doctor", "--offline", "--strict", "--config", "rollcall.yaml"]);
    let output = command.output().unwrap();
    assert!(String::from_utf8(output.stdout).unwrap().contains("2 instances and 1 warning"));
    assert!(String::from_utf8(output.stderr).unwrap().contains("count as replicas"));
}
