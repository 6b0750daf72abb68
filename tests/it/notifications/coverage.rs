//! Who would be told: `explain`, the log and test pages, and reloads that would end the telling.

use expect_test::expect;
use serde_json::json;

use super::*;
use crate::support::responder::web::Web;

/// The exit code of a command that asks the daemon, and all that it prints.
fn ask(daemon: &Daemon, command: &str) -> (i32, String) {
    let address = ["--http-addr", &daemon.http.to_string()];
    let output = program().args(command.split(' ')).args(address).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[test]
fn a_test_page_takes_the_way_of_a_real_one() {
    let (folder, inbox, target) = (temporary_folder().unwrap(), Inbox::start(), Web::start());
    let (file, key) = (folder.path().join("rollcall.yml"), folder.path().join("key"));
    let url = |path: &str| format!("http://{}{path}", inbox.address);
    let service = |name, team| json!({ "name": name, "meta": { "team": team }, "checks": [{ "tcp": target.address }] });
    let shop = json!({ "team": "shop" });
    let config = json!({
        "alerting": { "service_labels": ["team"] },
        "services": [service("web", "shop"), service("db", "data"), service("mail", "it")],
        "webhooks": [
            { "format": "slack", "url": url("/shop"), "labels": shop },
            { "format": "pagerduty", "url": url("/pager"), "routing_key_file": key, "labels": shop, "delay": "5m" },
            { "format": "slack", "url": url("/refusing"), "services": ["db"] },
        ],
    });
    fs::write(&key, "a-secret-key").unwrap();
    fs::write(&file, config.to_string()).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    let told = "Its pages go to webhook 1 (slack) and webhook 2 (pagerduty) after 5m. Its tickets go to webhook 1 (slack).";
    wait_for("explain names them", || ask(&daemon, "explain web").1.contains(told));
    assert!(daemon.get("/ui/service?name=web").text().contains(told));
    assert!(ask(&daemon, "explain mail").1.contains("Its pages and tickets go to nobody."));

    // The daemon tests the receivers in force, whatever their files say by now.
    fs::write(&key, "another-key").unwrap();
    let said = ["web", "db", "mail", "wbe"].map(|service| {
        let (code, text) = ask(&daemon, &format!("notify test {service}"));
        let text = text.replace(&inbox.address.to_string(), "INBOX");
        format!("{}exit {code}\n", text.replace(&daemon.http.to_string(), "DAEMON"))
    });
    expect![[r#"
        webhook 1 (slack) at INBOX accepted: 200 OK: thanks
        webhook 2 (pagerduty) at INBOX accepted: 200 OK: thanks; it hears of a real outage after 5m
        exit 0
        webhook 3 (slack) at INBOX failed: the server answered 403 Forbidden: thanks
        exit 1
        nobody would be told: no chat, pager or Alertmanager covers mail
        exit 1
        rollcall: rollcall at DAEMON returned 404 Not Found: there is no service "wbe"; did you mean web?
        exit 1
    "#]].assert_eq(&said.concat());
    let titles = ["Test: this is where a page for web arrives", "Test: the page for web has ended"];
    assert_eq!(inbox.titles("/shop"), titles);
    let [(_, trigger), (_, resolve)] = &inbox.at("/pager")[..] else { panic!("not two events") };
    assert_eq!([&trigger["event_action"], &resolve["event_action"]], ["trigger", "resolve"]);
    assert_eq!(trigger["dedup_key"], resolve["dedup_key"]);
    assert_eq!(
        [&trigger["payload"]["severity"], &trigger["routing_key"]],
        ["critical", "a-secret-key"]
    );
    assert_eq!(daemon.json("/v1/rollcall/incidents")["incidents"], json!([]));
}

#[test]
fn a_test_whose_end_is_refused_says_that_it_may_be_open() {
    let (folder, inbox) = (temporary_folder().unwrap(), Inbox::start());
    let file = folder.path().join("rollcall.yml");
    let url = format!("http://{}/never-ending", inbox.address);
    let config = json!({
        "services": [{ "name": "web", "checks": [{ "tcp": inbox.address }] }],
        "webhooks": [{ "format": "slack", "url": url }],
    });
    fs::write(&file, config.to_string()).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    wait_for("it is sampled", || ask(&daemon, "explain web").1.contains("go to webhook 1"));
    let (code, text) = ask(&daemon, "notify test web");
    let said = "accepted: 200 OK: thanks; its end failed, so it may still be open there: the server answered 403";
    assert!(code == 1 && text.contains(said), "{text}");
}

#[test]
fn without_a_file_the_daemon_sends_the_samples_and_tries_the_switch() {
    let (folder, inbox, switch) = (temporary_folder().unwrap(), Inbox::start(), Web::start());
    let (file, to, switch_at) = (folder.path().join("rollcall.yml"), inbox.address, switch.address);
    let config = json!({
        "alerting": { "dead_mans_switch": { "url": format!("http://{switch_at}/secret") } },
        "webhooks": [{ "format": "slack", "url": format!("http://{to}/chat") }],
    });
    fs::write(&file, config.to_string()).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    let chat = format!("webhook 1 (slack) at {to} accepted: 200 OK: thanks\n");
    let both = |answer| format!("{chat}dead man's switch at {switch_at} {answer}\n");
    assert_eq!(ask(&daemon, "notify test"), (0, both("accepted: 200 OK")));
    switch.answers(404);
    assert_eq!(ask(&daemon, "notify test"), (1, both("failed: the server answered 404 Not Found")));
    assert_eq!(ask(&daemon, "notify test --webhook 1"), (0, chat));
    assert_eq!(ask(&daemon, "notify test --webhook 2").0, 2);
    assert_eq!(inbox.at("/chat").len(), 3);
}

#[test]
fn the_log_names_a_registered_service_that_nobody_hears_of() {
    let (folder, inbox) = (temporary_folder().unwrap(), Inbox::start());
    let file = folder.path().join("rollcall.yml");
    let config = json!({
        "alerting": { "service_labels": ["team"] },
        "webhooks": [{ "format": "slack", "url": format!("http://{}/", inbox.address), "labels": { "team": "Shop" } }],
        "maintenance_windows": [{ "name": "w", "start": "02:00", "duration": "1h", "time_zone": "UTC", "services": ["wbe"] }],
    });
    fs::write(&file, config.to_string()).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    let web = json!({ "Name": "web", "Meta": { "team": "shop" }, "Check": { "TTL": "1h", "Status": "passing" } });
    daemon.register(&web);
    wait_for("it is sampled", || ask(&daemon, "explain web").1.contains("go to nobody"));
    // The warnings follow a reload, so it does not matter how long the registration has taken.
    assert_eq!(ask(&daemon, "reload").0, 0);
    for parts in [
        ["Nobody would be told of an outage", "\"services\":\"web\""],
        ["A webhook matches no service so far", "webhook 1 (slack)"],
        ["maintenance_windows[].services", "wbe"],
    ] {
        wait_for(parts[0], || {
            daemon.process.log().lines().any(|line| parts.iter().all(|part| line.contains(part)))
        });
    }
}

#[test]
fn the_log_names_a_receiver_whose_host_does_not_resolve() {
    let folder = temporary_folder().unwrap();
    let file = folder.path().join("rollcall.yml");
    // The label is too long for DNS, so the lookup fails without asking a name server.
    let host = format!("{}.invalid", "a".repeat(64));
    let config = json!({ "webhooks": [{ "format": "slack", "url": format!("http://{host}/") }] });
    fs::write(&file, config.to_string()).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    let is_warning =
        |line: &str| line.contains("Cannot resolve the host of a receiver") && line.contains(&host);
    wait_for("the warning", || daemon.process.log().lines().any(is_warning));
}

#[test]
fn a_file_that_has_become_empty_is_a_failed_reload() {
    let folder = temporary_folder().unwrap();
    let [file, definition, unused] =
        ["rollcall.yml", "db.hcl", "unused.hcl"].map(|name| folder.path().join(name));
    let config =
        "service_files: ['*.hcl']\nservices: [{ name: web, checks: [tcp: '127.0.0.1:1'] }]";
    let db = "service { name = \"db\" }";
    fs::write(&file, config).unwrap();
    fs::write(&definition, db).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    let services = || daemon.json("/v1/rollcall/services").as_array().unwrap().len();
    for (path, emptied, filled) in
        [(&file, "", config), (&file, "# generated\n", config), (&definition, "// generated\n", db)]
    {
        fs::write(path, emptied).unwrap();
        let (code, text) = ask(&daemon, "reload");
        assert!(code != 0 && text.contains("has become empty"), "{text}");
        assert_eq!(daemon.metric("rollcall_config_last_reload_successful"), Some(0.0));
        assert_eq!(services(), 2);
        fs::write(path, filled).unwrap();
    }
    fs::write(&unused, "").unwrap();
    assert_eq!(ask(&daemon, "reload").0, 0);
    fs::write(&file, "{}").unwrap();
    assert_eq!((ask(&daemon, "reload").0, services()), (0, 0));
}
