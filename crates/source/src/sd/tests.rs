//! From the text of a list to instances, and what is kept when it cannot be read.

use std::{fs, sync::Arc, time::SystemTime};

use rollcall_monitor::checks::{CheckSpec, Definition};
use rollcall_probe::{Probe, Target, parse_short};

use super::*;
use crate::testing::discovered;

fn template(port: Option<u16>) -> Template {
    let name = "nodes".parse().unwrap();
    Template { name, service_label: "job".into(), port, checks: Vec::new() }
}

/// The instances as `service id endpoint metadata`, and the problems.
fn instances(port: Option<u16>, contents: &Contents) -> (Vec<String>, Vec<String>) {
    let (found, problems) = template(port).apply(SourceId("sd"), contents.values().flatten());
    let line = |one: rollcall_monitor::checks::Registration| {
        let it = one.instance;
        let meta: Vec<_> = it.meta.iter().map(|(key, value)| format!("{key}={value}")).collect();
        format!("{} {} {} {}", it.service, it.id, it.endpoint, meta.join(","))
    };
    (found.into_iter().map(line).collect(), problems)
}

fn parse(json: &str) -> Contents {
    Contents::from([(String::new(), serde_json::from_str(json).unwrap())])
}

#[test]
fn labels_name_the_service_and_become_metadata() {
    let contents = parse(
        r#"[{ "targets": ["a:1", "a:1", "[::1]:2"],
              "labels": { "job": "web", "__meta_x": "y", "rollcall_source": "z", "zone": "b" } },
            { "targets": ["a:1", "::1", "b"], "labels": null },
            { "targets": null }]"#,
    );
    let (found, problems) = instances(Some(9), &contents);
    assert_eq!(problems, [""; 0]);
    expect_test::expect![[r"
        web web-a-1.nodes a:1 job=web,rollcall_source=sd,zone=b
        web web-[::1]-2.nodes [::1]:2 job=web,rollcall_source=sd,zone=b
        nodes nodes-a-1.nodes a:1 rollcall_source=sd
        nodes nodes-[::1]-9.nodes [::1]:9 rollcall_source=sd
        nodes nodes-b-9.nodes b:9 rollcall_source=sd"]]
    .assert_eq(&found.join("\n"));
}

#[test]
fn an_invalid_target_is_named_and_the_others_stay() {
    let contents = parse(r#"[{ "targets": ["a", "b:0", "https://u:secret@c/", "d e:1", "f:1"] }]"#);
    let (found, problems) = instances(None, &contents);
    assert_eq!(found, ["nodes nodes-f-1.nodes f:1 rollcall_source=sd"]);
    let words = ["has no port", "from 1 to 65535", "target 3 of group 1", "\"d e:1\": "];
    assert_eq!(problems.len(), words.len());
    for (problem, words) in problems.iter().zip(words) {
        assert!(problem.contains(words) && !problem.contains("secret"), "{problem}");
    }
}

#[tokio::test]
async fn a_broken_file_keeps_its_targets_and_a_removed_one_loses_them() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let patterns = ["*.json", "b.yml"].map(|name| path(name).display().to_string());
    let mut reader = Reader::Files(patterns.into());
    let mut contents = Contents::new();
    let mut read = async || {
        let (new, problem) = reader.read(&contents).await;
        contents = new;
        let found = instances(None, &contents).0;
        let endpoints: Vec<_> = found.iter().map(|line| line.split(' ').nth(2).unwrap()).collect();
        (endpoints.join(" "), problem.unwrap_or_default())
    };
    fs::write(path("a.json"), "\u{feff}[{ \"targets\": [\"a:1\"] }]").unwrap();
    fs::write(path(".hidden.json"), "nonsense").unwrap();
    fs::write(path("b.yml"), "- targets: [b:1]\n  labels: { rack: 7 }\n").unwrap();
    assert_eq!(read().await, ("a:1 b:1".into(), String::new()));
    fs::write(path("b.yml"), "- targets: [b:2]\n").unwrap();
    for broken in ["", "[{ \"targets\": [", "{}", "[{ \"target\": [\"a:2\"] }]"] {
        fs::write(path("a.json"), broken).unwrap();
        let (found, problem) = read().await;
        assert!(found == "a:1 b:2" && problem.contains("a.json: "), "{broken}: {found} {problem}");
    }
    fs::remove_file(path("a.json")).unwrap();
    fs::remove_file(path("b.yml")).unwrap();
    let (found, problem) = read().await;
    assert!(found == "b:2" && problem.contains("b.yml: No such file"), "{found} {problem}");
    fs::write(path("a.json"), "[{ \"targets\": [\"a:3\"] }]").unwrap();
    assert_eq!(read().await.0, "a:3 b:2");
    fs::remove_dir_all(folder.path()).unwrap();
    let (found, problem) = read().await;
    assert!(found == "a:3 b:2" && problem.contains("No such file"), "{found} {problem}");
}

#[test]
fn what_prometheus_reads_is_read() {
    let targets = |groups: Result<Vec<Group>, String>| {
        instances(None, &Contents::from([(String::new(), groups.unwrap())])).0.join("; ")
    };
    let plain = "nodes nodes-a-1.nodes a:1 rollcall_source=sd";
    for (json, expected) in [
        ("null", ""),
        (r#"[{"Targets": ["a:1"], "LABELS": {}}]"#, plain),
        (r#"[{"targets": ["a:1"], "labels": {"job": "", "zone": null}}]"#, plain),
    ] {
        assert_eq!(targets(format::json(json.as_bytes())), expected, "{json}");
    }
    for (yaml, expected) in [
        ("---\n", ""),
        ("# none yet\n", ""),
        ("- targets: [a:1]\n  labels:\n    zone:\n---\n- targets: [b:1]\n", plain),
        ("- { targets: [a:1], labels: { v: 1.10, w: no } }", &format!("{plain},v=1.10,w=no")),
    ] {
        assert_eq!(targets(format::yaml(yaml)), expected, "{yaml}");
    }
    let shared = "- { targets: [a:1], labels: *l }\n".repeat(20_000);
    let first = "- labels: &l { a: b, c: d, e: f, g: h, i: j }\n";
    assert_eq!(format::yaml(&format!("{first}{shared}")).unwrap().len(), 20_001);
}

#[test]
fn aliases_cannot_multiply_text_and_no_error_quotes_a_target() {
    let first = format!("- labels: &l {{ a: {} }}\n", "x".repeat(1 << 17));
    assert!(format::yaml(&(first + &"- labels: *l\n".repeat(600))).is_err());
    for text in [r#"["http://u:secret@a"]"#, r#"[{"targets": "http://u:secret@a"}]"#] {
        for problem in [format::json(text.as_bytes()), format::yaml(text)].map(Result::unwrap_err) {
            assert!(!problem.contains("secret") && problem.contains("line 1"), "{problem}");
        }
    }
}

#[tokio::test]
async fn a_yaml_file_that_stays_empty_has_no_targets() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a.yml");
    let mut reader = Reader::Files(vec![path.display().to_string()]);
    let file = fs::File::create(&path).unwrap();
    let written = file.metadata().unwrap().modified().unwrap();
    file.set_modified(written + Duration::from_secs(3600)).unwrap();
    assert!(reader.read(&Contents::new()).await.1.unwrap().contains("it is empty"));
    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(reader.read(&Contents::new()).await.1, None);
}

#[test]
fn too_many_labels_are_dropped_and_their_targets_stay() {
    let group = |size: usize, targets: std::ops::Range<u16>| Group {
        targets: targets.map(|port| format!("a:{port}")).collect(),
        labels: [("note".to_owned(), "x".repeat(size))].into(),
    };
    let groups = [group(1 << 20, 1..2), group(60_000, 2..2000), group(10, 2000..2001)];
    let (found, problems) = template(None).apply(SourceId("sd"), groups.iter());
    let labelled = found.iter().filter(|one| one.instance.meta.get("note").is_some());
    assert_eq!((found.len(), labelled.count(), problems.len()), (2000, 1, 2), "{problems:?}");
}

#[test]
fn a_url_gives_an_http_check_its_scheme_and_path() {
    let usual = discovered(SourceId("sd"), "a", "1").registration.checks.remove(0);
    let definition = Definition {
        probe: Arc::new(Probe::new(&parse_short("http://a/health").unwrap().0).unwrap()),
        ..Arc::into_inner(usual.definition).unwrap()
    };
    let check = CheckSpec { definition: Arc::new(definition), endpoint: None, consul_id: None };
    let template = Template { checks: vec![check], ..template(None) };
    let contents = parse(
        r#"[{ "targets": ["https://a", "https://a/x?y=1", "https://a/z#top", "b:81/x", "c",
                          "https://b:81/x"] }]"#,
    );
    let (found, problems) = template.apply(SourceId("sd"), contents.values().flatten());
    assert_eq!(problems, [""; 0]);
    let urls = found.into_iter().map(|one| {
        Target::new(Arc::clone(&one.checks[0].definition.probe), one.instance.endpoint).url()
    });
    assert_eq!(
        urls.collect::<Vec<_>>().join(" "),
        "https://a/health https://a/x?y=1 https://a/z http://b:81/x http://c/health https://b:81/x"
    );
}

#[tokio::test]
async fn a_list_behind_a_redirect_is_read() {
    use axum::{Router, response::Redirect, routing::get};

    use rollcall_outbound::proxy;
    use rollcall_probe::tls;
    use rollcall_runtime::metrics::Daemon;

    let router = Router::new()
        .route("/sd", get(async || Redirect::permanent("/sd/")))
        .route("/sd/", get(async || r#"[{ "targets": ["a:1"] }]"#));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/sd", listener.local_addr().unwrap());
    let origin = Origin::Url(Destination::new(&url, None, &tls::Spec::default()).unwrap().into());
    let list = List { origin, refresh: Duration::from_secs(60), template: template(None) };
    let outbound = Outbound::new(&proxy::Config::default(), &Daemon::new()).unwrap();
    let (mut reader, none) = (Reader::new(&list, &outbound), Contents::new());
    let (contents, problem) = tokio::select! {
        ended = axum::serve(listener, router).into_future() => panic!("{ended:?}"),
        read = Box::pin(reader.read(&none)) => read,
    };
    assert_eq!(problem, None);
    assert_eq!(instances(None, &contents).0, ["nodes nodes-a-1.nodes a:1 rollcall_source=sd"]);
}
