//! Configurations as people write them give what they mean, or a message that names the cause.

use std::{fmt::Write as _, fs};

use expect_test::expect;
use rollcall::config::diagnostic::{Place, Source};

use super::{Folder, load, report};

/// The instances of a configuration without warnings, each with where its checks go.
#[track_caller]
fn targets(text: &str) -> String {
    targets_despite(&[], text)
}

/// The same for a configuration with exactly these warnings.
#[track_caller]
fn targets_despite(warnings: &[&str], text: &str) -> String {
    let loaded = load(text).unwrap_or_else(|rejected| panic!("{rejected}"));
    let said: Vec<_> = loaded.warnings.problems().iter().map(|problem| &problem.message).collect();
    assert_eq!(said, warnings);
    let mut out = String::new();
    for one in &loaded.config.registrations {
        write!(out, "{} at {}:", one.instance.id, one.instance.endpoint).unwrap();
        for check in &one.checks {
            let endpoint = check.endpoint.as_ref().unwrap_or(&one.instance.endpoint);
            let to = check.definition.probe.destination(endpoint).unwrap();
            write!(out, " {} {to};", check.definition.id).unwrap();
        }
        out.push('\n');
    }
    out
}

/// Asserts that what is said of a configuration has these parts, and this many problems.
#[track_caller]
fn says(text: &str, parts: &[&str], summary: &str) {
    let said = report(&[("rollcall.yaml", text)]);
    assert!(parts.iter().all(|part| said.contains(part)), "{said}");
    assert!(said.ends_with(&format!(": {summary}\n")), "{said}");
}

const ONE_ERROR: &str = "1 error, 0 warnings";
const ONE_WARNING: &str = "0 errors, 1 warning";

#[test]
fn checks_that_name_a_host_need_no_instances() {
    expect![[r#"
        site-a.example-443 at a.example:443: http a.example:443; http-2 a.example:443; certificate a.example:443;
        site-b.example-8080 at b.example:8080: admin b.example:8080; http b.example:8080; certificate b.example:8080;
        rest-db-5432 at db:5432: tcp db:5432; tcp-2 db:5432;
        rest-[::1] at [::1]:0: icmp [::1]:0;
        rest-c.example-443 at c.example:443: certificate c.example:443; h2ping c.example:443; grpc c.example:443;
        rest-10.0.0.53-53 at 10.0.0.53:53: dns 10.0.0.53:53;
    "#]]
    .assert_eq(&targets_despite(
        &[
            "a.example and b.example count as replicas of the service `site`",
            "10.0.0.53, [::1], c.example and 1 more count as replicas of the service `rest`",
        ],
        "services:
- name: site
  checks:
  - http: https://a.example/
  - http: { url: 'https://a.example/login' }
  - { id: admin, http: 'http://b.example:8080/admin' }
  - http: http://b.example:8080/
  - certificate: {}
- name: rest
  checks:
  - tcp: db:5432
  - { tcp: { send: x }, address: db, port: 5432 }
  - icmp: '::1'
  - certificate: https://c.example/
  - h2ping: c.example:443
  - grpc: grpcs://c.example:443/shop.Cart
  - dns: 10.0.0.53/example.org?type=MX
",
    ));
}

#[test]
fn a_check_may_have_its_own_port_and_icmp_needs_none() {
    expect![[r#"
        api-10.0.0.1-80 at 10.0.0.1:80: http 10.0.0.1:81; grpc 10.0.0.1:82; own 10.0.0.1:80; far a.example:80; tcp db:80;
        gateway-10.0.0.2 at 10.0.0.2:0: icmp 10.0.0.2:0; tcp 10.0.0.2:22;
    "#]]
    .assert_eq(&targets(
        "services:
- name: api
  instances: [{ address: 10.0.0.1, port: 80 }]
  checks:
  - http: { path: /, port: 81 }
  - { grpc: {}, port: 82 }
  - { id: own, http: /healthz }
  - { id: far, http: 'http://a.example/' }
  - { tcp: {}, address: db }
- name: gateway
  instances: [{ address: 10.0.0.2 }]
  checks: [{ icmp: {} }, { tcp: {}, port: 22 }]
",
    ));
}

#[test]
fn a_destination_that_is_incomplete_or_contradictory_is_named() {
    let service = |rest: &str| format!("services: [{{ name: a, {rest} }}]");
    for (rest, message) in [
        ("instances: [{ address: h }], checks: [{ tcp: {} }]", "the check `tcp` needs one"),
        ("checks: [{ tcp: {}, address: h }]", "the key `port` is missing"),
        ("instances: [{ address: 'h:80' }], checks: [{ tcp: {} }]", "put the port in `port`"),
        ("instances: [{ address: 'http://h' }]", "a host, not a URL"),
        ("checks: [{ tcp: db }]", "as in `tcp: db:5432`"),
        ("checks: [{ tcp: 'udp://h:1' }]", "this URL is for `udp` checks"),
        ("checks: [{ http: 'http://h/', port: 1 }]", "cannot be combined with a URL"),
        ("checks: [{ icmp: {}, port: 1 }]", "`icmp` checks have no `port`"),
        ("checks: [{ tcp: 'h:1', udp: 'h:1' }]", "also has `udp`"),
        (
            "checks: [{ id: x, tcp: 'h:1' }, { id: x, tcp: 'h:2' }]",
            "the check id `x` is used twice",
        ),
    ] {
        says(&service(rest), &[message], ONE_ERROR);
    }
    let denied =
        format!("egress: {{ deny: [127.0.0.2] }}\n{}", service("checks: [{ tcp: '127.0.0.2:1' }]"));
    says(&denied, &["every probe would be denied"], ONE_ERROR);
}

#[test]
fn other_spellings_mean_the_same() {
    let plain = "listen: { http: '127.0.0.1:1', dns: '127.0.0.1:2' }
services:
- name: web
  meta: { x-team: a }
  instances: [{ address: h, port: 80 }]
  checks:
  - { id: a, tcp: {}, interval: 5s, tripwire: false, jitter: 0.1 }
  - { id: b, tcp: {}, interval: 5s, tripwire: false, jitter: 0.1 }
";
    let merged = "x-slow: &slow { interval: 9s, tripwire: false, jitter: 0.1 }
listen: { http: '127.0.0.1:1', dns: '127.0.0.1:2' }
services:
- name: web
  x-owner: me
  meta: { x-team: a }
  instances: [{ address: h, port: 80, x-rack: 4 }]
  checks:
  - &first { <<: [{ interval: 5s }, *slow], id: a, tcp: {}, x-note: 1 }
  - id: b
    <<: *first
";
    let expected = load(plain).unwrap();
    assert_eq!(expected.config.registrations[0].instance.meta.iter().count(), 1);
    for other in [
        merged.to_owned(),
        format!("---\n{plain}---\n"),
        format!("---\n---\n{plain}...\n---\n# nothing\n"),
        plain.replace("80", "\"80\"").replace("false", "'false'").replace("0.1 ", "'0.1' "),
        plain.replace("80", "80.0"),
        plain.replace("127.0.0.1", "localhost"),
        plain.replace('\n', "\r\n"),
    ] {
        assert_eq!(load(&other).unwrap_or_else(|error| panic!("{error}")), expected, "{other}");
    }
}

#[test]
fn a_mistake_is_named_by_its_cause() {
    let port =
        |port| format!("services: [{{ name: a, instances: [{{ address: h, port: {port} }}] }}]");
    says(&port("80.5"), &["found the number 80.5"], ONE_ERROR);
    says(&port("'8o'"), &["found the string `8o`"], ONE_ERROR);
    says(&port("${PORT}"), &["put a value with `${NAME}` in quotes"], ONE_ERROR);
    says(
        "services: []\n---\nservices: []\n",
        &["one YAML document", "remove this line"],
        ONE_ERROR,
    );
    says("log: { <<: 5 }", &["`<<` takes a mapping"], ONE_ERROR);
    says("log: { '<<': {} }", &["unknown key `<<`"], ONE_ERROR);
    says("services:\n- name:\u{a0} web\n  tags: []\n", &["non-breaking space", ":2:8"], ONE_ERROR);
    says("node_name: \u{a0}a\n", &["non-breaking space"], ONE_WARNING);
    says("node_name: “a”\n", &["typographic quote"], ONE_WARNING);
    says("log:\n\tfilter: info\n", &["not with tabs"], ONE_ERROR);
    says(
        "{\n  \"node_name\": \"a\"\n  \"insecure\": true\n}",
        &["invalid JSON", ":3:3"],
        ONE_ERROR,
    );
    says("data_dir: ~/data\n", &["`~` does not stand for the home"], ONE_WARNING);
    says("data_dir: ${HOME}/data\n", &["`${HOME}` is not expanded", "--expand-env"], ONE_WARNING);
    // A header that is indented too little must not pass for an extension.
    let header = "services: [{ name: a, checks: [{ http: { url: 'http://h/', x-key: a } }] }]";
    says(header, &["unknown key `x-key`"], ONE_ERROR);
    assert_eq!(report(&[("rollcall.yaml", "node_name: a\u{a0}b # ${A}\n")]), "");
}

#[test]
fn utf_16_is_named() {
    let folder = Folder::new(&[]);
    for (mark, order) in [
        ("\u{feff}", u16::to_le_bytes as fn(u16) -> _),
        ("\u{feff}", u16::to_be_bytes),
        ("", u16::to_le_bytes),
    ] {
        let bytes: Vec<u8> = format!("{mark}node_name: a").encode_utf16().flat_map(order).collect();
        fs::write(folder.path("rollcall.yaml"), bytes).unwrap();
        assert!(folder.load().unwrap_err().to_string().contains("is encoded as UTF-16"));
    }
}

#[test]
fn what_a_short_file_can_multiply_is_limited() {
    let tags = |aliases: usize| {
        let all = format!("[&s {}{}]", "x".repeat(100_000), ",*s".repeat(aliases));
        format!("x-tags: {all}")
    };
    assert_eq!(report(&[("rollcall.yaml", &tags(600))]), "");
    says(&tags(700), &["64 MiB of text"], ONE_ERROR);

    let mut text = String::from("services:\n- name: a\n  checks:\n");
    (0..500).for_each(|n| writeln!(text, "  - {{ id: c{n}, tcp: {{}} }}").unwrap());
    text.push_str("  instances:\n");
    (0..10_001).for_each(|n| writeln!(text, "  - {{ address: h{n}, port: 1 }}").unwrap());
    says(&text, &["at most 5000000 checks", "have 5000500 together"], ONE_ERROR);
}

#[test]
fn the_patterns_of_a_file_are_limited_together() {
    let file = |pattern: fn(usize) -> String| {
        let check =
            |n| format!("  - {{ id: c{n}, tcp: {{ expect_matches: '{}' }} }}\n", pattern(n));
        let checks: String = (0..260).map(check).collect();
        format!(
            "services:\n- name: a\n  instances: [{{ address: h, port: 1 }}]\n  checks:\n{checks}"
        )
    };
    assert_eq!(report(&[("rollcall.yaml", &file(|_| "a{9000}".to_owned()))]), "");
    let different = file(|n| format!("{n}a{{9000}}"));
    says(&different, &["take more than 256 MiB"], "4 errors, 0 warnings");
}

#[test]
fn positions_are_right_far_into_a_file() {
    let text = format!("{}{}", "größer\n".repeat(500), "ü".repeat(3000));
    let source = Source::new("a", text.as_str());
    for (at, _) in text.char_indices().step_by(7).chain([(text.len(), ' ')]) {
        let line = text[..at].rsplit('\n').next().unwrap();
        let expected = (text[..at].matches('\n').count() + 1, line.chars().count() + 1);
        assert_eq!(Place::new(&source, at..at).position(), expected);
    }
}
