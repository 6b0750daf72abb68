//! Outages of several services on the status page, in its feed and in its summary.

use serde_json::json;

use rollcall_agent::jobs::{Due, Job};
use rollcall_model::clock;

use super::{
    status_page::{START, has, shop},
    *,
};

const SUMMARY: &str = "/ui/status/api/v2/summary.json";

/// Four services need `db`. All pass.
async fn chain(settings: Value) -> Rig {
    let rig = Rig::new(&[]).await;
    let names = ["api", "cart", "db", "mail", "pay", "web"];
    let lines = names.map(|name| format!("{name} {name}-1 http http://10.0.0.1/"));
    let needs = |line: &str| if line.starts_with(['d', 'm']) { "" } else { "db" };
    rig.register_depending(&lines.each_ref().map(|line| (line.as_str(), needs(line)))).await;
    for name in names {
        rig.pass(&format!("{name}-1"));
    }
    rig.set_page(settings);
    rig.sample();
    rig
}

impl Rig {
    fn fail_services(&self, names: &[&str]) {
        for name in names {
            self.observe(&format!("{name}-1"), Outcome::Failure(Reason::Status), Answer::Http(503));
        }
        self.sample();
    }
}

#[tokio::test(start_paused = true)]
async fn one_outage_is_one_entry_from_the_banner_to_the_history() {
    let _clock = clock::played::begin(START);
    let rig = chain(json!({"services": ["*"], "display_names": {"db": "Orders"}})).await;
    let plan = json!({"kind": "maintenance", "title": "Move", "start": "2026-11-21T00:00Z", "end": "2026-11-21T01:00Z"});
    rig.write_message("", plan).await;
    rig.fail("db-1");
    has(
        &rig.words().await,
        &["Subscribe Orders is down Since 2026-11-20 14:00:00 UTC Planned maintenance"],
    );
    let id =
        rig.entries().await.into_iter().find(|it| it.1 == "Ongoing: Orders is down").unwrap().0;
    rig.run_for(1).await;
    rig.fail_services(&["api", "cart", "pay", "web"]);
    rig.run_for(10).await;
    rig.fail_services(&["mail"]);
    let banner = "api, cart, Orders, mail and 2 more are down \
        api, cart, Orders, pay and 1 more are down since 2026-11-20 14:00:00 UTC · Affects Orders, api, cart, pay and web \
        mail is down since 2026-11-20 14:11:00 UTC Planned maintenance";
    has(&rig.words().await, &[banner]);
    for name in ["api", "cart", "db", "pay", "web"] {
        rig.pass(&format!("{name}-1"));
    }
    let title = "api, cart, Orders, pay and 1 more were down for up to 11m";
    let words = rig.words().await;
    has(&words, &["mail is down Since", title, "Orders was down for 11m api was down for 10m"]);
    assert_eq!(words.matches("Resolved").count(), 1, "{words}");
    let entries = rig.entries().await;
    assert!(
        entries.len() == 3 && entries.contains(&(id, format!("Resolved: {title}"))),
        "{entries:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_degradation_keeps_its_date_through_a_moment_in_which_the_service_is_down() {
    let _clock = clock::played::begin(START);
    let rig = chain(json!({"services": ["mail"]})).await;
    let degrade = || {
        rig.observe("mail-1", Outcome::Warning(Reason::Status), Answer::Http(429));
        rig.sample();
    };
    degrade();
    rig.run_for(10).await;
    rig.fail_services(&["mail"]);
    has(&rig.words().await, &["mail is down Since 2026-11-20 14:10:00 UTC"]);
    rig.run_for(1).await;
    rig.pass("mail-1");
    degrade();
    has(&rig.words().await, &["mail is degraded Since 2026-11-20 14:00:00 UTC"]);
}

#[tokio::test(start_paused = true)]
async fn a_message_about_an_outage_is_its_entry() {
    let _clock = clock::played::begin(START);
    let rig = chain(json!({"services": ["*"]})).await;
    rig.fail("db-1");
    rig.fail_services(&["api", "mail"]);
    rig.write_message("", json!({"kind": "incident", "title": "No orders", "services": ["db"]}))
        .await;
    rig.run_for(2).await;
    for id in ["api-1", "db-1", "mail-1"] {
        rig.pass(id);
    }
    has(&rig.words().await, &["Affects db Services", "were down for up to 2m Resolved"]);
    rig.run_for(1).await;
    rig.write_message("/1", json!({"resolved": true})).await;
    rig.run_for(10).await;
    rig.fail("db-1");
    rig.sample();
    rig.run_for(1).await;
    rig.pass("db-1");
    let words = rig.words().await;
    has(
        &words,
        &[
            "Past incidents db was down for 1m",
            "Affects db and api api and db were down for up to 2m, from 2026-11-20 14:00:00 UTC mail was",
        ],
    );
    assert_eq!(words.matches("Resolved").count(), 3, "{words}");
}

#[tokio::test(start_paused = true)]
async fn the_banner_says_only_what_is_so_now() {
    let _clock = clock::played::begin(START);
    let rig = shop(json!({"services": ["*"]})).await;
    rig.fail("shop-1");
    rig.sample();
    rig.run_for(1).await;
    rig.fail("shop-2");
    rig.fail("shop-3");
    has(&rig.words().await, &["shop is down Since 2026-11-20 14:01:00 UTC Services"]);
    rig.register(&["db db-1 http http://10.0.0.1/"]).await;
    has(&rig.words().await, &["1 service is up Services"]);
    assert_eq!(rig.get(SUMMARY).await.json()["incidents"], json!([]));
    rig.write_message("", json!({"kind": "incident", "title": "Cards fail"})).await;
    let status = json!({"indicator": "minor", "description": "Cards fail"});
    assert_eq!(rig.get(SUMMARY).await.json()["status"], status);
}

#[tokio::test(start_paused = true)]
async fn the_banner_gives_the_cause_of_the_root_if_that_is_revealed() {
    let _clock = clock::played::begin(START);
    let rig = chain(json!({"services": ["*"], "reveal": ["cause"]})).await;
    rig.fail("db-1");
    rig.fail_services(&["api"]);
    has(
        &rig.words().await,
        &["14:00:00 UTC Cause: the only instance of db fails (connection refused) Services"],
    );
}

#[tokio::test(start_paused = true)]
async fn a_job_that_has_not_been_due_leaves_the_banners_green() {
    let rig =
        Rig::new(&["db db-1 http http://10.0.0.1/", "backup backup http http://10.0.0.2/"]).await;
    rig.pass("db-1");
    rig.set_page(json!({"groups": [{"name": "Data", "services": ["*"]}]}));
    has(&rig.words().await, &["1 service is of unknown status", "Data unknown"]);
    rig.view.jobs.configure(&[Job {
        name: "backup".into(),
        digest: String::new(),
        due: Due::Within(Duration::from_secs(60)),
    }]);
    has(&rig.words().await, &["1 service is up", "Data up backup unknown not due yet"]);
    has(&rig.get("/ui/").await.body, &["\"headline good\"", "1 service is up", "not due yet"]);
    rig.fail("backup");
    has(&rig.words().await, &["backup is down"]);
}

/// The values at these JSON pointers, for each item of a list.
fn columns(list: &Value, names: &[&str]) -> Value {
    let row = |item: &Value| names.iter().map(|it| item.pointer(it).cloned()).collect::<Vec<_>>();
    json!(list.as_array().unwrap().iter().map(row).collect::<Vec<_>>())
}

#[tokio::test(start_paused = true)]
async fn the_summary_has_the_shape_of_statuspage_and_nothing_private() {
    let _clock = clock::played::begin(START);
    assert_eq!(shop(json!({})).await.get(SUMMARY).await.status, 404);
    let rig = shop(json!({
        "title": "Shop status", "url": "https://status.example.com/", "services": ["*", "gone"],
        "groups": [{"name": "Data", "services": ["db"]}], "display_names": {"db": "Orders"},
    }))
    .await;
    let calm = rig.get(SUMMARY).await.json();
    assert_eq!((&calm["status"]["indicator"], &calm["incidents"]), (&json!("none"), &json!([])));
    rig.run_for(1).await;
    rig.fail("db-1");
    rig.observe("shop-1", Outcome::Failure(Reason::Status), Answer::Http(503));
    rig.sample();
    rig.write_message("", json!({"kind": "incident", "title": "Slow", "text": "First"})).await;
    rig.write_message("/1", json!({"text": "Second"})).await;
    let plan = json!({"kind": "maintenance", "title": "Move", "services": ["shop"],
                      "start": "2026-11-21T00:00Z", "end": "2026-11-21T01:00Z"});
    rig.write_message("", plan).await;
    let answer = rig.get(SUMMARY).await;
    assert_eq!(answer.header("content-type"), "application/json");
    let private = regex::Regex::new(r"\bdb\b|10\.0\.|refused|node-1|shop-1").unwrap();
    assert!(!private.is_match(&answer.body), "{}", answer.body);
    let summary = answer.json();
    let page = columns(&json!([summary["page"]]), &["/name", "/url", "/updated_at"]);
    assert_eq!(
        page,
        json!([["Shop status", "https://status.example.com/", "2026-11-20T14:01:00.000Z"]])
    );
    assert_eq!(
        summary["status"],
        json!({"indicator": "major", "description": "Orders is down, 1 degraded"})
    );
    let components = &summary["components"];
    assert_eq!(
        columns(
            components,
            &["/name", "/status", "/group", "/group_id", "/components", "/description"]
        ),
        json!([
            ["Data", "major_outage", true, null, [components[1]["id"]], null],
            ["Orders", "major_outage", false, components[0]["id"], null, null],
            ["shop", "partial_outage", false, null, null, null],
            ["gone", "operational", false, null, null, "The status is unknown."],
        ])
    );
    assert_eq!(columns(components, &["/id"]), columns(&calm["components"], &["/id"]));
    let names = ["/name", "/status", "/impact", "/components/0/name", "/incident_updates/0/body"];
    assert_eq!(
        columns(&summary["incidents"], &names),
        json!([
            ["Orders is down", "investigating", "major", "Orders", "Orders is down"],
            ["shop is degraded", "investigating", "minor", "shop", "shop is degraded"],
            ["Slow", "investigating", "minor", null, "Second"],
        ])
    );
    let names = ["/name", "/status", "/scheduled_for", "/scheduled_until", "/components/0/name"];
    assert_eq!(
        columns(&summary["scheduled_maintenances"], &names),
        json!([[
            "Move",
            "scheduled",
            "2026-11-21T00:00:00.000Z",
            "2026-11-21T01:00:00.000Z",
            "shop"
        ]])
    );
}

#[tokio::test]
async fn no_control_character_reaches_a_page() {
    let rig =
        shop(json!({"title": "a\u{1}\u{7f}\u{85}", "services": ["*"], "reveal": ["output"]})).await;
    let mut result = observation(Outcome::Failure(Reason::Body), Answer::Http(200));
    result.detail = Some("\u{1b}[31mred\0\u{202e}\r\nline\r".into());
    rig.monitor.observe(&rig.check("db-1"), &mut Machine::default(), result);
    rig.publish();
    rig.sample();
    for path in
        ["status/", "", "incidents", "service?name=db", "instance?id=db-1", "service?name=%1B"]
    {
        let page = rig.get(&format!("/ui/{path}")).await.body;
        assert!(page.contains("[31mred") || path.ends_with("%1B"), "{path}: {page}");
        let is_control = |it: char| (it.is_control() && it != '\n') || it == '\u{202e}';
        assert!(!page.contains(is_control), "{path}: {page:?}");
    }
}
