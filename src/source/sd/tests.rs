//! From the text of a list to instances, and what is kept when it cannot be read.

use std::fs;

use super::*;

fn template(port: Option<u16>) -> Template {
    let name = "nodes".parse().unwrap();
    Template { name, service_label: "job".into(), port, checks: Vec::new() }
}

/// The instances as `service id endpoint metadata`, and the problems.
fn instances(port: Option<u16>, contents: &Contents) -> (Vec<String>, Vec<String>) {
    let (found, problems) = template(port).apply(SourceId("sd"), contents.values().flatten());
    let line = |one: crate::monitor::checks::Registration| {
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
    let contents = parse(r#"[{ "targets": ["a", "b:0", "https://c/", "d e:1", "f:1"] }]"#);
    let (found, problems) = instances(None, &contents);
    assert_eq!(found, ["nodes nodes-f-1.nodes f:1 rollcall_source=sd"]);
    let words = ["has no port", "from 1 to 65535", "belong in `checks`", "\"d e:1\": "];
    assert_eq!(problems.len(), words.len());
    for (problem, words) in problems.iter().zip(words) {
        assert!(problem.contains(words), "{problem}");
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
