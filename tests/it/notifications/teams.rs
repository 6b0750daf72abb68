//! Teams with receivers of their own.

use serde_json::json;

use super::*;
use crate::support::responder::web::Web;

/// What `rollcall ack` prints.
fn ack(daemon: &Daemon, arguments: &[&str]) -> String {
    let address = ["--http-addr", &daemon.http.to_string()];
    let output = program().arg("ack").args(arguments).args(address).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

impl Inbox {
    fn has(&self, path: &str, text: &str) -> bool {
        self.titles(path).iter().any(|it| it.contains(text))
    }

    /// The labels of each page about a service that Alertmanager has been sent.
    fn pages_of(&self, service: &str) -> Vec<Value> {
        let posts = self.at("/api/v2/alerts").into_iter();
        let mut all: Vec<_> = posts.flat_map(|(_, all)| all.as_array().unwrap().clone()).collect();
        all.retain(|it| {
            it["labels"]["severity"] == "critical" && it["labels"]["service_name"] == service
        });
        all
    }
}

#[test]
fn each_team_hears_of_its_services_and_acknowledges_only_these() {
    let (folder, inbox) = (temporary_folder().unwrap(), Inbox::start());
    let ([db, web, mail], file) =
        ([(); 3].map(|()| Web::start()), folder.path().join("rollcall.yml"));
    let check = |target: &Web| json!([{ "http": format!("http://{}/", target.address), "interval": "500ms", "timeout": "1m" }]);
    let url = |path: &str| format!("http://{}{path}", inbox.address);
    let write = |team_of_web: &str| {
        let config = json!({
            "datacenter": "north",
            "alerting": { "service_labels": ["example.org/team"], "external_url": "https://rollcall.test" },
            "alertmanagers": [url("")],
            "services": [
                { "name": "db", "meta": { "team": "data" }, "checks": check(&db) },
                { "name": "web", "meta": { "team": team_of_web }, "depends_on": ["db"], "checks": check(&web) },
                { "name": "mail", "description": "Our mail", "runbook_url": "https://wiki.test/mail", "checks": check(&mail) },
            ],
            "webhooks": [
                { "format": "slack", "url": url("/data"), "labels": { "team": "data" } },
                { "format": "slack", "url": url("/shop"), "labels": { "team": "shop" } },
                { "format": "slack", "url": url("/rest"), "fallback": true },
            ],
        });
        fs::write(&file, config.to_string()).unwrap();
    };
    write("shop");
    _ = [&db, &web, &mail].map(|it| it.answers(500));
    let daemon = Daemon::start(folder.path(), Some(&file));
    wait_for("all are told", || {
        inbox.has("/data", "[north] db is down")
            && inbox.has("/shop", "it needs db, which failed first")
            && inbox.at("/shop").iter().any(|it| it.1.to_string().contains('🔴'))
            && inbox.has("/rest", "mail is down")
            && ["db", "mail"].iter().all(|it| !inbox.pages_of(it).is_empty())
    });
    assert_eq!(inbox.pages_of("db")[0]["labels"]["team"], "data");
    let of_mail = &inbox.pages_of("mail")[0];
    assert_eq!(of_mail["annotations"]["service_runbook_url"], "https://wiki.test/mail");
    assert!(of_mail["labels"]["team"].is_null());
    let info = r#"rollcall_service_info{service_name="mail",description="Our mail",runbook_url="https://wiki.test/mail"}"#;
    assert_eq!(daemon.metric(info), Some(1.0));

    write("data");
    assert_eq!(daemon.request("PUT", "/v1/agent/reload").status, 200);
    let last = inbox.at("/shop").pop().unwrap().1.to_string();
    let id = last.split("/ui/incident?id=").nth(1).unwrap().split('&').next().unwrap();
    assert!(
        daemon.get(&format!("/ui/incident?id={id}")).text().contains(">Acknowledge web</button>")
    );
    assert_eq!(ack(&daemon, &[id, "--by", "sam"]), "web is acknowledged by sam\n");
    assert!(
        ack(&daemon, &["web", "--by", "sue"]).contains("\nalready acknowledged for web by sam")
    );
    let incident = daemon.json(&format!("/v1/rollcall/incidents/{id}"));
    assert!(incident["acknowledgement"].is_null(), "db is not acknowledged: {incident}");
    assert_eq!(incident["acknowledgements"][1]["services"], json!(["web"]));
    wait_for("the chat is told", || inbox.has("/shop", "Acknowledged by sue: web"));
    assert_eq!(
        daemon.metric(r#"rollcall_service_labels{service_name="web",team="shop"}"#),
        Some(1.0)
    );

    _ = [&db, &web, &mail].map(|it| it.answers(200));
    wait_for("all hear of the end", || {
        ["/data", "/shop", "/rest"].iter().all(|it| inbox.has(it, "Resolved"))
    });
    for (path, others) in
        [("/data", ["web", "mail"]), ("/shop", ["db is", "mail"]), ("/rest", ["db", "web"])]
    {
        assert!(!others.iter().any(|it| inbox.has(path, it)), "{:?}", inbox.titles(path));
    }
}

#[test]
fn mistakes_in_labels_and_runbooks_are_reported() {
    let folder = temporary_folder().unwrap();
    let service = |keys: &str| {
        format!("services: [{{ name: a, {keys}, checks: [{{ tcp: '127.0.0.1:1' }}] }}]")
    };
    let webhook = |labels: &str| {
        format!("webhooks: [{{ url: 'http://a.test', format: slack, labels: {labels} }}]")
    };
    for (text, said) in [
        (webhook("{ team: shop }"), "list its key in `alerting.service_labels`"),
        ("alerting: { service_labels: [severity] }".to_owned(), "`severity` already has a meaning"),
        (service("runbook_url: wiki"), "invalid `runbook_url`: expected a URL"),
        (service(&format!("description: {}", "x".repeat(301))), "at most 300 characters"),
        (service("description: a, meta: { description: b }"), "also a key of `meta`"),
    ] {
        fs::write(folder.path().join("a.yml"), &text).unwrap();
        let output =
            program().current_dir(folder.path()).args(["validate", "a.yml"]).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && error.contains(said), "{text}: {error}");
    }
}
