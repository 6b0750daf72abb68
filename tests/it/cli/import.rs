//! `rollcall import gatus`: the result runs, and judges as Gatus would.

use std::{fs, os::unix::fs::symlink};

use serde_json::json;

use super::{finish, run};
use crate::support::{
    daemon::{Daemon, program},
    wait::wait_for,
};

const EXAMPLE: &str = include_str!("gatus.yaml");

#[test]
fn the_result_is_valid_and_the_rest_is_listed() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("config.yaml"), EXAMPLE).unwrap();
    let ran = run(folder, "import gatus config.yaml -o rollcall.yml");
    ran.says(0, "converted 8 of 12 endpoints");
    let written = fs::read_to_string(folder.join("rollcall.yml")).unwrap();
    for part in [
        "`alerting`",
        "site: the condition `[DOMAIN_EXPIRATION] > 720h`",
        "chat: left out: there is no check for wss://",
        "old: left out: it is not enabled",
        "no-port: left out: ",
        "rollcall register --name backup --check-ttl 24h",
    ] {
        assert!(ran.err.contains(part) && written.contains(part), "{part}\n{}{written}", ran.err);
    }
    assert!(!(written + &ran.says(0, "--expand-env").err).contains("secret"));
    let mut validate = program();
    validate.args(["validate", "--expand-env", "rollcall.yml"]).current_dir(folder);
    validate.envs([("DOMAIN", "example.org"), ("TOKEN", "t")]);
    finish(&mut validate).says(0, "8 services, 8 instances, 10 checks");
    run(folder, "import gatus config.yaml -o rollcall.yml").says(1, "already exists");
}

#[test]
fn a_directory_is_read_once_and_other_files_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::create_dir_all(folder.join("config/..data")).unwrap();
    fs::create_dir_all(folder.join("config/more")).unwrap();
    let text = "\u{feff}endpoints:\r\n  - { name: a, url: 'tcp://127.0.0.1:1' }\r\n---\r\n";
    fs::write(folder.join("config/..data/a.yaml"), text).unwrap();
    symlink("..data/a.yaml", folder.join("config/a.yaml")).unwrap();
    fs::write(folder.join("config/more/b.yml"), text).unwrap();
    fs::write(folder.join("config/README"), "not: [yaml").unwrap();
    run(folder, "import gatus config").says(0, "converted 2 of 2").says(0, "name: a-2");
    fs::write(folder.join("other.yml"), "scrape_configs: []").unwrap();
    run(folder, "import gatus other.yml").says(2, "has no `endpoints`");
    run(folder, "import gatus config/README").says(2, "cannot read config/README");
}

#[test]
fn conditions_mean_what_they_mean_in_gatus() {
    let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let target = Daemon::start(other.path(), None);
    let body =
        r#"{"status":"UP","id":1,"code":"7","on":true,"a-b":[{"v":"1.2"}],"none":[],"no":""}"#;
    target.send("PUT", "/v1/kv/json", body);
    target.send("PUT", "/v1/kv/text", " a.b\nOK\n");
    let cases = [
        ("json", "[BODY].status == UP", true),
        ("json", "[BODY].status == U", false),
        ("json", "[BODY].id == 1", true),
        ("json", "[BODY].code == 7", true),
        ("json", "[BODY].on == false", false),
        ("json", "[BODY].id == any(2, 1)", true),
        ("json", "[BODY].id == any(10, 11)", false),
        ("json", "[BODY].a-b[0].v == pat(1.*)", true),
        ("json", "len([BODY].a-b) > 0", true),
        ("json", "len([BODY].status) > 0", true),
        ("json", "len([BODY].none) > 0", false),
        ("json", "len([BODY].no) > 0", false),
        ("json", "has([BODY].errors) == false", true),
        ("json", "has([BODY].none) == false", false),
        ("text", "[BODY] == pat(a.b*O?)", true),
        ("text", "[BODY] == pat(*OK*)", true),
        ("text", "[BODY] == OK", false),
        ("absent", "[CONNECTED] == true", true),
        ("absent", "[STATUS] < 400", false),
    ];
    let endpoints = cases.iter().enumerate().map(|(at, (key, condition, _))| {
        let url = format!("http://{}/v1/kv/{key}?raw", target.http);
        json!({ "name": format!("c{at:02}"), "url": url, "interval": "5s", "conditions": [condition] })
    });
    let gatus = json!({ "endpoints": endpoints.collect::<Vec<_>>() });
    fs::write(folder.path().join("config.yaml"), gatus.to_string()).unwrap();
    let ran = run(folder.path(), "import gatus config.yaml -o rollcall.yml");
    assert_eq!(ran.err, "converted 19 of 19 endpoints\n");

    let daemon = Daemon::start(folder.path(), Some(&folder.path().join("rollcall.yml")));
    wait_for("all have a status", || {
        !daemon.get("/v1/rollcall/services").text().contains("unknown")
    });
    let services = daemon.json("/v1/rollcall/services");
    for (at, (_, condition, holds)) in cases.iter().enumerate() {
        let expected = if *holds { "passing" } else { "critical" };
        assert_eq!(services[at]["status"], expected, "{condition}: {}", services[at]);
    }
}
