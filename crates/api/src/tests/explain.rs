//! Explaining checks, and what is suggested for an id that is none.

use expect_test::expect;

use super::*;

async fn explained(rig: &Rig, id: &str) -> Vec<native::Explanation> {
    let answer = rig.get(&format!("{}{id}", native::EXPLAIN)).await;
    assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
    serde_json::from_str(&answer.body).unwrap()
}

async fn sources(rig: &Rig, id: &str) -> Vec<String> {
    let all = explained(rig, id).await;
    all[0].holding.iter().map(|held| format!("{}: {}", held.source, held.text)).collect()
}

#[tokio::test]
async fn everything_that_bears_on_a_check_is_in_one_answer() {
    let rig = Rig::new(&["web web-1 http http://10.0.0.1/healthz"]).await;
    rig.pass("web-1");
    rig.check("web-1")
        .slot
        .plan(Some(Timestamp::from_seconds(1_000_000_000)), rollcall_model::Turn::Confirm);
    rig.fail("web-1");
    let mut answer = rig.get("/v1/rollcall/explain/web-1:http").await.json();
    let explained = &mut answer[0];
    // The moments of this run.
    explained["observed"]["since"] = "…".into();
    explained["published"]["since"] = "…".into();
    for transition in explained["transitions"].as_array_mut().unwrap() {
        transition["at"] = "…".into();
        transition["probe"] = "…".into();
    }
    let fields = explained.as_object().unwrap().iter();
    let lines: Vec<_> = fields.map(|(name, value)| format!("{name}: {value}\n")).collect();
    expect![[r#"
        ahead: [{"more":1,"result":"success","status":"passing"}]
        attempts: [{"code":"200","duration_seconds":0.012,"outcome":"success","peer":"10.0.0.1:80","phases":{"connect":0.002},"started":"2026-11-20T14:00:01.000Z"},{"detail":"GET it: connection_refused","duration_seconds":0.012,"outcome":"failure","peer":"10.0.0.1:80","phases":{"connect":0.002},"reason":"connection_refused","started":"2026-11-20T14:00:01.000Z"}]
        check: "http"
        holding: []
        id: "web-1:http"
        instance: "web-1"
        interval_seconds: 90.0
        next_probe: "2001-09-09T01:46:40.000Z"
        next_probe_reason: "confirm"
        next_probe_seconds: 0.0
        observed: {"changes":2,"consecutive_failures":1,"consecutive_successes":0,"detail":"GET it: connection_refused","failures":1,"inconclusive":0,"probes":2,"reason":"connection_refused","since":"…","stale":false,"status":"critical","verdict":"critical"}
        protocol: "http"
        published: {"judged":true,"output":"GET it: connection_refused","since":"…","status":"critical"}
        service: "web"
        target: "http://10.0.0.1/healthz"
        thresholds: {"failures_before_critical":1,"failures_before_warning":1,"success_before_passing":1}
        timeout_seconds: 0.5
        transitions: [{"at":"…","check":"http","consecutive":1,"from":"unknown","instance":"web-1","probe":"…","reason":"ok","sequence":1,"service":"web","to":"passing"},{"at":"…","check":"http","consecutive":1,"detail":"GET it: connection_refused","from":"passing","instance":"web-1","probe":"…","reason":"connection_refused","sequence":2,"service":"web","to":"critical"}]
    "#]].assert_eq(&lines.concat());
}

#[tokio::test]
async fn an_id_means_a_check_or_all_of_an_instance() {
    let rig =
        Rig::new(&["web web:1 http http://10.0.0.1/", "web web-2 http http://10.0.0.2/"]).await;
    let ids = async |id: &str| -> Vec<String> {
        explained(&rig, id).await.into_iter().map(|explained| explained.id).collect()
    };
    assert_eq!(ids("web:1:http").await, ["web:1:http"]);
    assert_eq!(ids("web%3A1").await, ["web:1:http"]);
    let body = r#"{"ID": "disk", "Name": "disk", "ServiceID": "web-2", "TTL": "10s"}"#;
    assert_eq!(rig.put("/v1/agent/check/register", body).await.status, 200);
    assert_eq!(ids("disk").await.len(), 1);
    assert_eq!(ids("web-2").await.len(), 2);
    assert_eq!(explained(&rig, "disk").await[0].consul_id.as_deref(), Some("disk"));
}

#[tokio::test]
async fn an_id_that_is_none_is_answered_with_those_that_look_like_it() {
    let rig = Rig::new(&[
        "web web-1 http http://10.0.0.1/",
        "web web-2 http http://10.0.0.2/",
        "redis cache redis http://10.0.0.3/",
    ])
    .await;
    for (id, output) in [
        ("wbe-1", "no check or instance has the id \"wbe-1\"; did you mean web-1"),
        (
            "web-2:htp",
            "no check or instance has the id \"web-2:htp\"; did you mean web-2:http, web-1:http",
        ),
        ("HTTP", "no check or instance has the id \"HTTP\"; did you mean web-1:http, web-2:http"),
        ("postgresql", "no check or instance has the id \"postgresql\""),
    ] {
        let answer = rig.get(&format!("{}{id}", native::EXPLAIN)).await;
        assert_eq!((answer.status.as_u16(), &*answer.body), (404, output));
    }
}

#[tokio::test]
async fn a_service_is_explained_by_its_worst_checks() {
    let all: Vec<_> = (100..202).map(|n| format!("web web-{n} http http://10.0.0.{n}/")).collect();
    let rig = Rig::new(&all.iter().map(String::as_str).collect::<Vec<_>>()).await;
    rig.pass("web-100");
    rig.fail("web-201");
    let all = explained(&rig, "web").await;
    let ids: Vec<_> = all.iter().map(|check| &*check.instance).collect();
    assert_eq!((&ids[..2], ids.len()), (&["web-201", "web-101"][..], native::MAX_EXPLAINED));
    assert!(!ids.contains(&"web-100"));
    let probed = rig.put(&format!("{}web", native::PROBE), "").await;
    assert!(probed.body.contains("choose one of them: web-100:"), "{}", probed.body);
    let rechecked = rig.put("/v1/rollcall/recheck/web", "").await.json();
    assert_eq!(rechecked.as_array().unwrap().len(), rig.view.check_table.service("web").len());
}

#[tokio::test]
async fn whoever_holds_a_status_is_named() {
    let mut rig = Rig::new(&["web web-1 http http://10.0.0.1/"]).await;
    assert_eq!(
        sources(&rig, "web-1:http").await,
        ["first_result: there is no verdict yet; the initial status is published: critical"]
    );
    rig.pass("web-1");
    assert_eq!(sources(&rig, "web-1:http").await, [""; 0]);
    rig.observe("web-1", Outcome::Inconclusive(Reason::Internal), Answer::None);
    rig.check("web-1").slot.grow_stale();
    let held = sources(&rig, "web-1:http").await;
    assert!(held[0].starts_with("stale: the last result is "), "{held:?}");
    assert_eq!(
        held[1],
        "inconclusive: the last probe failed because of a local fault and does \
                         not count"
    );
    rig.pass("web-1");
    rig.put("/v1/agent/service/maintenance/web-1?enable=true&reason=disk", "").await;
    rig.obey();
    let held = sources(&rig, "web-1:http").await;
    assert_eq!(
        held,
        ["maintenance: an operator put the instance into maintenance (disk); until that ends it \
          is published as critical, whatever its probes say"]
    );
    assert_eq!(explained(&rig, "web-1").await[0].observed.verdict, "passing");
}

#[tokio::test]
async fn a_verdict_that_is_not_published_yet_is_told() {
    let rig = Rig::new(&["web web-1 http http://10.0.0.1/"]).await;
    rig.pass("web-1");
    let check = rig.check("web-1");
    let stats = check.slot.read();
    let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
    let failure = observation(Outcome::Failure(Reason::Status), Answer::Http(500));
    rig.monitor.observe(&check, &mut machine, failure);
    assert_eq!(
        sources(&rig, "web-1:http").await,
        ["publishing: the verdict of the probes, critical, has not been published yet"]
    );
}

#[tokio::test]
async fn what_makes_the_daemon_hold_back_is_said() {
    let rig = Rig::new(&["web web-1 http http://10.0.0.1/healthz"]).await;
    rig.fail("web-1");
    rig.view.self_health.set(rollcall_judge::self_health::Confidence::Doubtful);
    let next = Some(Timestamp::from_seconds(1_000_000_000));
    rig.check("web-1").slot.plan(next, rollcall_model::Turn::BackOff);
    expect![[r"
        doubt: the daemon doubts itself (score 0 of 8); targets that do not respond are not published as critical
        back_off: it is probed less often, because it has long been critical or asked for it; `rollcall recheck` probes it now"]]
    .assert_eq(&sources(&rig, "web-1:http").await.join("\n"));
}

#[tokio::test]
async fn results_that_no_longer_count_are_explained() {
    let rig = Rig::new(&["web web-1 http http://10.0.0.1/"]).await;
    rig.pass("web-1");
    let mut machine = Machine::restore(Verdict::Passing, Streak::new(-2), Maintenance::Off);
    machine.interrupt();
    rig.check("web-1").slot.judged(&machine);
    let held = sources(&rig, "web-1:http").await;
    assert_eq!(
        held,
        ["gap: a probe was missed during a restart; the 2 results before that cannot change the \
          status any more"]
    );
    assert_eq!(explained(&rig, "web-1").await[0].observed.consecutive_failures, 2);
    rig.fail("web-1");
    assert_eq!(sources(&rig, "web-1:http").await, [""; 0]);
}

#[tokio::test]
async fn a_service_comes_with_its_page_which_the_web_page_shows_too() {
    let rig = Rig::new(&["web web-1 http http://10.0.0.1/healthz"]).await;
    rig.fail("web-1");
    rig.sample();
    let text = "web pages: its only instance fails.";
    let answer = rig.get("/v1/rollcall/explain/web").await.json();
    let nobody = "Its pages and tickets go to nobody. Only Prometheus' rules can tell of its outage, if you have loaded them.";
    let told = serde_json::json!({ "pages": [], "tickets": [], "text": nobody });
    assert_eq!(
        answer[0]["page"],
        serde_json::json!({ "state": "open", "text": text, "told": told })
    );
    assert!(rig.get("/ui/service?name=web").await.body.contains(text));
}
