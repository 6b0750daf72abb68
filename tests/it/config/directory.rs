//! Service files as they lie in Consul's directories: JSON and HCL, with comments and mistakes.

use std::{fs, os::unix::fs::symlink};

use rollcall::config::{Config, Loaded};

use super::{Folder, report};

const CONFIG: (&str, &str) = ("rollcall.yaml", "checks: { exec: files }\nservice_files: [d]\n");

/// The configuration with one service file, which must have no warnings.
#[track_caller]
fn read(name: &str, text: &str) -> Config {
    let folder = Folder::new(&[CONFIG, (&format!("d/{name}"), text)]);
    let Loaded { config, warnings } = folder.load().unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(warnings.to_string(), "");
    assert!(!config.registrations.is_empty());
    config
}

fn ids(loaded: &Loaded) -> Vec<&str> {
    loaded.config.registrations.iter().map(|one| one.instance.id.as_str()).collect()
}

#[test]
fn comments_and_the_form_of_the_api_mean_the_same() {
    let body = r#""name": "web", "address": "10.0.0.1", "tags": ["/* a */ // b"], "port": 80,
        "check": { "http": "http://10.0.0.1//a", "interval": "5s" }"#;
    let plain = format!("{{ \"service\": {{ {body} }} }}");
    for other in [
        format!("// it's ours\n{plain}// end"),
        format!("\u{feff}/* a\n \"b */{plain}"),
        format!("{{\n  // the shop\n  \"service\": {{ {body}, }} }}"),
        plain.replace("\"address\":", "\n// größer\n\"address\":/* x */"),
        plain.replace("80,", "80// http\n,"),
        plain.replace("80", "\"80\""),
        plain.replace("\"http://10.0.0.1//a\"", "http://10.0.0.1//a "),
        plain.replace("\"name\"", "\"_comment\": \"ours\", \"Namespace\": \"\", \"name\""),
        format!("{{ {} }}", body.replace("name", "Name").replace("check", "Check")),
    ] {
        assert_eq!(read("a.json", &other), read("a.json", &plain), "{other}");
    }
}

#[test]
fn hcl_means_what_its_json_means() {
    let json = r#"{ "services": [
      { "name": "web", "port": 80, "tags": ["a", "${b"], "meta": { "team-a": "x", "b": "y" },
        "tagged_addresses": { "lan": { "address": "10.0.0.1" }, "wan": { "address": "10.0.0.2" } },
        "weights": { "passing": 5, "warning": 1 },
        "proxy": { "upstreams": [{ "destination_name": "db", "config": { "n": -1 } }] },
        "checks": [
          { "http": "http://h/", "interval": "5s", "header": { "X-A": ["1"] }, "body": "a %{b}\n c\n" },
          { "args": ["curl", "%{http_code}", "${A:-b}", "$${c}\""], "interval": "1m" } ] },
      { "name": "db", "checks": [{ "ttl": "5s" }, { "http": "http://h/", "interval": "5s", "header": { "A": ["1"] } }] } ],
      "check": { "name": "disk", "ttl": "1m" } }"#;
    let hcl = r#"# ours
service {
  name = "web", port = 80, // commas
  tags = ["a", "${b",]
  meta { "team-a" = "x" b = "y" }
  tagged_addresses "lan" { address = "10.0.0.1" }
  tagged_addresses wan { address = "10.0.0.2" }
  weights = { passing = 5, "warning" = 1 }
  proxy {
    upstreams {
      destination_name = "db" /* { */
      config { n = -1 }
    }
  }
  check {
    http = "http://h/"
    interval = "5s",
    header { X-A = ["1"] }
    body = <<-END
      a %{b}
       c
      END
  }
  check { args = ["curl", "%{http_code}", "${A:-b}", "$${c}\""] interval = "1m" }
}
service {
  name = "db"
  checks = [
    { ttl = "5s" },
    { http = "http://h/" interval = "5s"
      header { A = ["1"] } },
  ]
}
check = { name = "disk", ttl = "1m" }"#;
    assert_eq!(read("a.hcl", hcl), read("a.json", json));
    let simple = "service {\r\n  name = \"web\"\r\n  check {\r\n ttl = \"5s\"\r\n }\r\n}\r\n";
    assert_eq!(read("A.HCL", simple), read("a.json", r#"{"name": "web", "check": {"ttl": "5s"}}"#));
}

#[test]
fn what_only_consuls_version_of_hcl_allows_means_what_it_means_there() {
    for (hcl, json) in [
        (r#"meta { a-1 = "x" "b" = "y" _ = "z" }"#, r#""meta": {"a-1": "x", "b": "y", "_": "z"}"#),
        (
            r#"proxy { config { a.9 = 1 "b c" = .5 größe = 0x1F d = -010 } }"#,
            r#""proxy": {"config": {"a.9": 1, "b c": 0.5, "größe": 31, "d": -8}}"#,
        ),
        ("check // ours\n/* a\n */ {\nttl\n= # b\n\"5s\"\n}", r#""check": {"ttl": "5s"}"#),
        ("meta = {\na = \"x\"\n, b =\n\"y\" }", r#""meta": {"a": "x", "b": "y"}"#),
        ("tags = [, \"a\"\n,, \"b\"]\ntags = [\"c\"]", r#""tags": ["a", "b", "c"]"#),
        ("port = 1 port = 2", r#""port": 2"#),
        (
            r#"tags = ["\x41\101\u00e4\xc3\xa4", "${f("c\d")}"]"#,
            r#""tags": ["AAää", "${f(\"c\\d\")}"]"#,
        ),
        (
            r#"check = { ttl = "1s" } check = { ttl = "2s" }"#,
            r#""checks": [{"ttl": "1s"}, {"ttl": "2s"}]"#,
        ),
        (
            r#"proxy = { upstreams { local_bind_port = 1 } config "a" b { c = 1 } }"#,
            r#""proxy": {"upstreams": [{"local_bind_port": 1}], "config": {"a": {"b": {"c": 1}}}}"#,
        ),
        ("tags = [<<-1E\n    a\n  1E\n, <<E\n\\n\nE\n]", r#""tags": ["  a\n", "\\n\n"]"#),
    ] {
        let check = r#""check": { "name": "up", "service_id": "web", "ttl": "1m" }"#;
        let json = format!(r#"{{ {check}, "service": {{ "name": "web", {json} }} }}"#);
        let meant = read("a.json", &json);
        let check = r#"check { name = "up" service_id = "web" ttl = "1m" }"#;
        let block = format!("{check}\nservice\n{{\nname = \"web\"\n{hcl}\n}}");
        let object = format!("{check} services = [{{ name = \"web\" {hcl} }}]");
        for text in [block, object, json] {
            assert_eq!(read("a.hcl", &text), meant, "{text}");
        }
    }
}

#[test]
fn a_file_that_cannot_be_read_says_why_and_where() {
    let keys = (0..1001).map(|n| format!("k{n} = 1\n")).collect::<Vec<_>>().concat();
    for (name, text, parts) in [
        (
            "a.json",
            "{\n \"service\": {\n  \"id\": \"a\"\n  \"port\": 1 } }",
            ["invalid JSON", "a.json:4:3"],
        ),
        ("a.json", "// a\n{ \"service\": {", ["invalid JSON", "the file ends before"]),
        (
            "a.hcl",
            "service { id = \"${a\", name = \"a\", port = \"x\" }",
            ["expected an integer", "a.hcl:1:42"],
        ),
        ("a.hcl", "service { id = \"a\" }\nservice {\n name = = \n}", ["invalid HCL", "a.hcl:3:"]),
        ("a.hcl", "service { name = upper(\"a\") }", ["functions and operators", "a.hcl:1:18"]),
        ("a.hcl", &"a {\n".repeat(100_000), ["invalid HCL", "64 nested levels"]),
        ("a.hcl", &format!("a = {}", "[".repeat(100_000)), ["invalid HCL", "64 nested levels"]),
        ("a.hcl", &format!("{}{{}}", "ab ".repeat(100_000)), ["at most 2 labels", "a.hcl:1:10"]),
        ("a.hcl", &format!("a = {{\n{keys}}}"), ["at most 1000 keys", "a.hcl:1002:1"]),
    ] {
        let said = report(&[CONFIG, (&format!("d/{name}"), text)]);
        assert!(parts.iter().all(|part| said.contains(part)), "{parts:?} in {said}");
        assert!(said.contains("error: 1 error, 0 warnings"), "{said}");
    }
}

#[test]
fn nothing_is_dropped_without_a_warning() {
    let web = |rest: &str| {
        format!(r#"{{"service": {{"name": "web", "check": {{"ttl": "5s"}}, {rest}}}}}"#)
    };
    let check = |rest: &str| web(&format!(r#""checks": [{{"interval": "1m", {rest}}}]"#));
    for (text, warning) in [
        (r#"{"servce": {"name": "web"}}"#.to_owned(), "did you mean `service`?"),
        (String::new(), "defines nothing"),
        (r#"{"datacenter": "dc1", "server": true}"#.to_owned(), "ignored: `datacenter`, `server`"),
        (r#"{"check": {"ttl": "5s"}}"#.to_owned(), "a check of the node needs a `name`"),
        (r#"{"check": {"name": "serfHealth", "ttl": "5s"}}"#.to_owned(), "is reserved"),
        (r#"{"name": "web", "port": "http"}"#.to_owned(), "expected an integer"),
        (web(r#""adress": "h""#), "did you mean `address`?"),
        (web(r#""token": "a""#), "`token` has no effect"),
        (web(r#""instances": [{"address": "h"}]"#), "this is rollcall's format, not Consul's"),
        (web(r#""weights": {"passing": 1, "warn": 1}"#), "unknown key `warn`"),
        (web(r#""weights": {"passing": 0}"#), "its weights are ignored"),
        (web(r#""meta": {"a b": "c"}"#), "the API would refuse it"),
        (web(r#""connect": {"sidecar_service": {"prot": 1}}"#), "did you mean `port`?"),
        (check(r#""tcp": "h:1", "timout": "1s""#), "did you mean `timeout`?"),
        (check(r#""tcp": "h:1", "http": "http://h/""#), "`tcp` has no effect"),
        (check(r#""tcp": "h:1", "id": "service:web:1""#), "is used twice"),
        (check(r#""http": "h:1/health""#), "the check is loaded, but cannot pass"),
        (check(r#""http": "http://h/${PATH}""#), "`${PATH}` is not expanded"),
    ] {
        let said = report(&[CONFIG, ("d/a.json", &text)]);
        assert!(said.contains(warning), "{text}: {said}");
        assert!(said.ends_with("warning: 0 errors, 1 warning\n"), "{text}: {said}");
    }
}

#[test]
fn an_error_is_shown_however_many_warnings_come_before_it() {
    let keys = (0..150).map(|n| format!("key{n} = 1\n")).collect::<Vec<_>>().concat();
    let text = format!("service {{\nname = \"a\"\n{keys}port = true\n}}");
    let said = report(&[CONFIG, ("d/a.hcl", &text)]);
    assert!(said.contains("error: expected an integer"), "{said}");
    assert_eq!(said.matches("warning: unknown key").count(), 99);
}

#[test]
fn a_directory_has_each_of_its_visible_files_once() {
    let service = |name: &str| format!(r#"{{"name": "{name}", "check": {{"ttl": "5s"}}}}"#);
    // As kubelet mounts a ConfigMap.
    let folder = Folder::new(&[
        ("d/..2026_01_01/b.json", &service("b")),
        ("d/a.hcl", "service { name = \"a\" check { ttl = \"5s\" } }"),
        ("d/.c.json", &service("c")),
        ("d/a.json.bak", "not JSON"),
        ("d/sub/e.json", &service("e")),
    ]);
    symlink("..2026_01_01", folder.path("d/..data")).unwrap();
    symlink("..data/b.json", folder.path("d/b.json")).unwrap();
    for (patterns, expected) in [
        ("d", ["a", "b"].as_slice()),
        ("d/, ./d/*.json, d/a.hcl", &["a", "b"]),
        ("d/**/*.json", &["b", "e"]),
        ("d/.*.json", &["c"]),
        ("d/../d/s*/*", &["e"]),
    ] {
        fs::write(folder.path("rollcall.yaml"), format!("service_files: [{patterns}]")).unwrap();
        let loaded = folder.load().unwrap_or_else(|error| panic!("{patterns}: {error}"));
        assert_eq!((ids(&loaded), loaded.warnings.to_string()), (expected.to_vec(), String::new()));
    }
    let said = report(&[CONFIG, ("d/a.yml", "")]);
    assert!(said.contains("`d/a.yml` is not read") && said.contains("has no `*.json`"), "{said}");
}

proptest::proptest! {
    #[test]
    fn no_hcl_makes_it_panic(
        parts in proptest::collection::vec(
            proptest::sample::select(vec![
                "service", "check", "name", " ", "\n", "{", "}", "[", "]", "(", ",", "=", ":", "\"", "\"a\"",
                "${", "%{", "<<E\n", "<<-E\n", "E", "ü", "\u{a0}", "#", "/*", "*/", "1", "-", "\\",
            ]),
            0..30,
        ),
    ) {
        proptest::prop_assert!(!report(&[CONFIG, ("d/a.hcl", &parts.concat())]).is_empty());
    }
}

#[test]
fn a_file_with_a_name_takes_nothing_from_the_definitions_beside_it() {
    let extra = r#"{ "name": "extra", "checks": [
        { "name": "c", "service_id": "web", "tcp": "10.0.0.1:1", "interval": "5s" }] }"#;
    let folder = Folder::new(&[
        CONFIG,
        ("d/extra.json", extra),
        ("d/payload.json", r#"{ "name": "web", "port": 80 }"#),
        ("d/web.json", r#"{ "service": { "name": "web", "port": 81 } }"#),
    ]);
    let loaded = folder.load().unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(ids(&loaded), ["web"]);
    let web = &loaded.config.registrations[0];
    assert_eq!((web.instance.endpoint.port, web.checks.len()), (81, 1));
}

#[test]
fn a_misspelt_key_of_the_mesh_is_named() {
    let text = r#"{ "service": { "name": "web", "port": 80,
        "connect": { "sidecar_servce": {} }, "proxy": { "upstrems": [] } } }"#;
    let said = report(&[CONFIG, ("d/web.json", text)]);
    assert!(said.contains("`sidecar_service`") && said.contains("`upstreams`"), "{said}");
}
