//! Incidents, latency and wording on the web page.

use regex::Regex;
use serde_json::json;

use rollcall_model::{Cause, Certificate, Publication, Status, Transition, Turn, clock};
use rollcall_monitor::{latency, notices::Symptom};

use super::{incidents::outage, *};

/// The text of a page, without its markup.
pub(super) async fn text(rig: &Rig, uri: &str) -> String {
    let page = rig.get(uri).await;
    assert_eq!(page.status, 200, "{uri}: {}", page.body);
    let text = Regex::new("<[^>]*>").unwrap().replace_all(&page.body, "");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub(super) fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part:?} in {text}")).1;
    }
}

fn incident_of(rig: &Rig, service: &str) -> String {
    let present = rig.view.incidents.present();
    let found = present.history.incidents().find(|it| it.services.contains_key(service));
    format!("/ui/incident?id={}", found.unwrap().id)
}

#[tokio::test]
async fn incidents_come_first_and_take_the_place_of_their_instances() {
    let rig = outage().await;
    let page = text(&rig, "/ui/").await;
    assert_in_order(
        &page,
        &[
            "redis is down, and with it web",
            "redis: connection refused for",
            "2 instances of 2 services",
            "redis-1",
            "web 1 of 1 instance fails · depends on redis",
            "web-1",
            "Services",
            "web 1 critical depends on redis",
        ],
    );
    assert!(
        page.contains("mail is down connection refused for") && !page.contains("Needs attention"),
        "{page}"
    );
    let found = text(&rig, "/ui/?q=web").await;
    assert!(found.contains("Matching instances critical web-1"), "{found}");
}

#[tokio::test(start_paused = true)]
async fn the_worst_incident_comes_first_and_a_warning_is_no_outage() {
    let _clock = clock::played::begin(Timestamp::from_seconds(1_795_183_200));
    let rig = Rig::new(&[]).await;
    let search = [1, 2, 3].map(|n| format!("search search-{n} http http://10.0.1.{n}/"));
    let others = [
        ("db db-1 http http://10.0.0.1/", ""),
        ("api api-1 http http://10.0.0.2/", "db"),
        ("mail mail-1 http http://10.0.0.3/", ""),
    ];
    rig.register_depending(&[others, search.each_ref().map(|it| (it.as_str(), ""))].concat()).await;
    for id in ["db-1", "api-1", "mail-1", "search-1", "search-2", "search-3"] {
        rig.pass(id);
    }
    for id in ["db-1", "api-1", "mail-1", "search-1"] {
        tokio::time::sleep(Duration::from_secs(5)).await;
        rig.fail(id);
        rig.sample();
    }
    let rows =
        ["critical db is down", "critical mail is down", "warning 1 of 3 instances of search"];
    for uri in ["/ui/", "/ui/incidents"] {
        assert_in_order(&text(&rig, uri).await, &rows);
    }
    let listed = rig.get("/v1/rollcall/incidents").await.body;
    assert_in_order(&listed, &["\"name\":\"db\"", "\"name\":\"mail\"", "\"name\":\"search\""]);
    let metrics = rig.get("/metrics").await.body;
    for series in [
        r#"cause="the only instance of db fails (connection refused). api depends on db",severity="critical"}"#,
        r#"cause="1 of 3 instances of search fails (connection refused)",severity="warning"}"#,
        r#"cause="api depends on db, which went down. the only instance of api fails"#,
    ] {
        assert!(metrics.contains(series), "{series} in {metrics}");
    }
    assert_in_order(&text(&rig, "/ui/service?name=search").await, &["Instances", "Last 24 hours"]);
    rig.pass("search-1");
    assert_in_order(&text(&rig, "/ui/service?name=search").await, &["Last 24 hours", "Instances"]);
}

#[tokio::test]
async fn a_ticket_for_slowness_is_shown_although_all_instances_pass() {
    let rig = Rig::new(&["a a-1 http http://10.0.0.1/", "b b-1 http http://10.0.0.2/"]).await;
    rig.pass("a-1");
    rig.pass("b-1");
    let symptom = Symptom { is_slow: true, evidence: "1.4 s".to_owned() };
    rig.view.check_table.set_warnings([("a".into(), Some(symptom)), ("b".into(), None)].into());
    rig.sample();
    let overview = text(&rig, "/ui/").await;
    assert!(overview.contains("a 1 passing slow") && overview.matches("slow").count() == 1);
    let ticket = "a does not page: no instance fails. It has a ticket, because a is slow: 1.4 s.";
    assert_in_order(&text(&rig, "/ui/service?name=a").await, &[ticket]);
    assert!(!text(&rig, "/ui/service?name=b").await.contains("has a ticket"));
}

#[tokio::test(start_paused = true)]
async fn the_list_has_latencies_and_certificates_that_expire_soon() {
    let now = Timestamp::from_seconds(1_795_183_200);
    let _clock = clock::played::begin(now);
    let lines = ["a a-1", "a a-2", "b b-1"].map(|it| format!("{it} http https://10.0.0.1/"));
    let rig = Rig::new(&lines.each_ref().map(String::as_str)).await;
    for (id, days, millis) in [("a-1", 13, 10), ("a-2", 11, 30), ("b-1", 60, 5)] {
        let expiry = now.after(Duration::from_secs(days * 86_400));
        let certificate = Certificate {
            start: Timestamp::from_seconds(1_790_000_000),
            expiry,
            chain_expiry: expiry,
            is_for_name: true,
            subject: "CN=a".into(),
            issuer: "CN=ours".into(),
        };
        let result = Observation {
            duration: Duration::from_millis(millis),
            certificate: Some(Arc::new(certificate)),
            ..observation(Outcome::Success, Answer::None)
        };
        rig.monitor.observe(&rig.check(id), &mut Machine::default(), result);
    }
    rig.publish();
    let rows = ["a 2 passing certificate expires in 11d 20.0 ms", "b 1 passing 5.00 ms"];
    assert_in_order(&text(&rig, "/ui/").await, &rows);
}

#[tokio::test(start_paused = true)]
async fn maintenance_can_be_started_for_a_duration() {
    let _clock = clock::played::begin(Timestamp::from_seconds(1_795_183_200));
    let rig = Rig::new(&["api api-1 http http://10.0.0.1/"]).await;
    let until = json!("2026-11-20T18:00:00Z");
    for (time, status, until) in
        [("4h", 303, &until), ("soon", 400, &until), ("", 303, &Value::Null)]
    {
        let form = Request::post("/ui/maintenance").header("sec-fetch-site", "same-origin");
        let form = form.body(Body::from(format!("id=api-1&enable=true&for={time}"))).unwrap();
        assert_eq!(answered(rig.router(), form).await.status, status);
        assert_eq!(rig.get("/v1/rollcall/maintenance").await.json()["current"][0]["until"], *until);
    }
}

#[tokio::test]
async fn an_incident_keeps_its_cause_and_its_timeline_after_its_end() {
    let rig = outage().await;
    let uri = incident_of(&rig, "mail");
    rig.pass("mail-1");
    rig.sample();
    assert_in_order(
        &text(&rig, &uri).await,
        &[
            "mail was down connection refused ended after",
            "the only instance of mail fails (connection refused)",
            "+0s mail began to fail",
            "mail recovered",
            "mail 1 of 1 instance failed GET it: connection_refused mail-1",
        ],
    );
    assert!(!text(&rig, "/ui/").await.contains("mail was down"));
    assert_in_order(&text(&rig, "/ui/incidents").await, &["1 open, 1 ended", "redis", "mail was"]);
    let own = text(&rig, "/ui/incidents?service=mail").await;
    assert!(own.contains("mail was down") && !own.contains("redis"), "{own}");
    assert!(text(&rig, "/ui/service?name=mail").await.contains("1 past incident"));
    let unknown = rig.get("/ui/incident?id=%3Cb%3E").await;
    assert!(unknown.status == 404 && unknown.body.contains("no incident “&#60;b&#62;”"));
}

#[tokio::test]
async fn an_incident_unfolds_into_the_instances_that_fail_now() {
    let instances = [1, 2, 3].map(|n| format!("api api-{n} http http://10.0.0.{n}/"));
    let rig = Rig::new(&instances.each_ref().map(String::as_str)).await;
    for id in ["api-1", "api-2", "api-3"] {
        rig.pass(id);
    }
    rig.fail("api-1");
    rig.fail("api-2");
    rig.sample();
    rig.fail("api-3");
    rig.pass("api-1");
    rig.pass("api-2");
    rig.sample();
    let page = text(&rig, "/ui/").await;
    assert!(page.contains("api 1 of 3 instances fails critical api-3"), "{page}");
    assert!(!page.contains("api-1") && !page.contains("more"), "{page}");
}

#[tokio::test]
async fn a_large_incident_is_a_short_row_and_has_pages() {
    let instances: Vec<_> =
        (0..720).map(|n| format!("s{:02} i{n:03} http http://10.0.0.1/", n / 12)).collect();
    let rig = Rig::new(&instances.iter().map(String::as_str).collect::<Vec<_>>()).await;
    for n in 0..720 {
        rig.probed(&format!("i{n:03}"), Outcome::Failure(Reason::Status), Answer::Http(500));
    }
    rig.publish();
    rig.sample();
    let page = text(&rig, "/ui/").await;
    let parts = ["60 services fail", "720 instances of 60", "and 9 more", "and 55 more services"];
    assert_in_order(&page, &parts);
    let last = text(&rig, &format!("{}&page=2", incident_of(&rig, "s00"))).await;
    assert_in_order(&last, &["s59 12 of 12 instances fail", "and 2 more", "51–60 of 60"]);
}

#[tokio::test(start_paused = true)]
async fn an_open_page_is_told_of_an_incident_that_follows_its_event() {
    let rig = Rig::new(&["api api-1 http http://10.0.0.1/"]).await;
    rig.fail("api-1");
    let uri = format!("/ui/changes?after={}&incidents=0", rig.view.events.last());
    let began = tokio::time::Instant::now();
    tokio::join!(rig.get(&uri), async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        rig.sample();
    });
    assert_eq!(began.elapsed(), Duration::from_secs(1));
    assert_eq!(rig.get(&uri).await.status, 200);
    assert_eq!(began.elapsed(), Duration::from_secs(1), "it has missed one");
}

#[tokio::test(start_paused = true)]
async fn latency_is_that_of_passing_probes_and_survives_a_restart() {
    let _clock = clock::played::begin(Timestamp::from_seconds(1_795_183_200));
    let folder = tempfile::tempdir().unwrap();
    let run = |rig: &Rig| {
        latency::run(Arc::clone(&rig.view.check_table), folder.path().into(), rig.stop.clone())
    };
    let probe = |rig: &Rig, outcome, millis| {
        let duration = Duration::from_millis(millis);
        let result = Observation { duration, ..observation(outcome, Answer::None) };
        rig.monitor.observe(&rig.check("api-1"), &mut Machine::default(), result);
        rig.publish();
    };
    let rig = Rig::new(&["api api-1 http http://10.0.0.1/"]).await;
    tokio::join!(run(&rig), async {
        probe(&rig, Outcome::Success, 10);
        probe(&rig, Outcome::Failure(Reason::TimeoutResponse), 5000);
        tokio::time::sleep(Duration::from_secs(3601)).await;
        assert!(folder.path().join("latency.json").exists(), "a crash would lose everything");
        probe(&rig, Outcome::Success, 20);
        rig.stop.cancel();
    });
    let rig = Rig::new(&["api api-1 http http://10.0.0.1/"]).await;
    rig.stop.cancel();
    run(&rig).await;
    probe(&rig, Outcome::Success, 60);
    let chart =
        async |window: &str| text(&rig, &format!("/ui/service?name=api&window={window}")).await;
    assert_in_order(
        &chart("24h").await,
        &[
            "Last 24 hours",
            "30.0 ms",
            "14:00:00 UTC: mean 10.0 ms, slowest 10.0 ms, 1 probe",
            "15:00:00 UTC: mean 40.0 ms, slowest 60.0 ms, 2 probes",
        ],
    );
    assert_in_order(&chart("7d").await, &["12:00:00 UTC: mean 30.0 ms, slowest 60.0 ms, 3 probes"]);
    assert_in_order(
        &chart("30d").await,
        &["00:00:00 UTC: mean 30.0 ms, slowest 60.0 ms, 3 probes"],
    );
}

#[tokio::test(start_paused = true)]
async fn holds_and_pauses_are_told_in_plain_words() {
    let _clock = clock::played::begin(Timestamp::from_seconds(1_795_183_200));
    let rig = Rig::new(&["api api-1 http http://10.0.0.1/"]).await;
    rig.fail("api-1");
    let check = rig.check("api-1");
    check.slot.plan(Some(clock::now().after(Duration::from_millis(3_229_600))), Turn::BackOff);
    rig.view.events.push(Transition {
        service: check.service.clone(),
        key: check.key(),
        from: Status::Passing,
        to: Status::Passing,
        at: clock::now(),
        cause: Cause::Publication { what: Publication::Held, detail: "too many at once".into() },
    });
    let page = text(&rig, "/ui/instance?id=api-1").await;
    assert_in_order(
        &page,
        &[
            "Fewer probes: it is probed less often",
            "; rollcall recheck probes it now.",
            "next in 53m 50s, later than usual",
            "failure held back too many at once",
        ],
    );
    for page in [page, text(&rig, "/ui/service?name=api").await] {
        for leak in ["back_off", "`", "3229", "passing → passing"] {
            assert!(!page.contains(leak), "{leak} in {page}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_has_its_due_time_and_no_address() {
    let _clock = clock::played::begin(Timestamp::from_seconds(1_795_183_200));
    let rig = Rig::new(&[]).await;
    let backup = json!({"Name": "backup", "Check": {"CheckID": "ran", "TTL": "1h"}});
    assert_eq!(rig.put("/v1/agent/service/register", backup.to_string()).await.status, 200);
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert_eq!(rig.put("/v1/agent/check/pass/ran", "").await.status, 200);
    for (seconds, due) in [(60, "next heartbeat due in 59m"), (3660, "heartbeat was due 2m ago")] {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        rig.publish();
        for uri in ["/ui/service?name=backup", "/ui/instance?id=backup", "/ui/?q=backup"] {
            let page = text(&rig, uri).await;
            assert!(page.contains(due), "{uri}: {page}");
            assert!(!page.contains("127.0.0.1") && !page.contains("latency"), "{uri}: {page}");
        }
    }
    assert!(text(&rig, "/ui/instance?id=backup").await.contains("2026-11-20 15:10:00 UTC"));
    let explained = rig.get("/v1/rollcall/explain/backup").await.json();
    assert_eq!(explained[0]["next_probe"], Value::Null);
}
