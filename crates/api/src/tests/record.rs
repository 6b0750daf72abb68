//! The morning after: the story of an incident, notes, and the report on a month.

use serde_json::json;

use rollcall_judge::alarm::Alarm;
use rollcall_model::{Certificate, clock};

use super::{
    page::{assert_in_order, text},
    *,
};

/// 2026-11-30T22:50:00Z, which is ten minutes before December in Berlin.
const START: Timestamp = Timestamp::from_seconds(1_796_079_000);

/// `api` has moved to another address and has then been down for a quarter of an hour. One instance of `web` is dead.
async fn after_an_outage() -> (Rig, String) {
    let web = [1, 2, 3].map(|nth| format!("web web-{nth} http http://10.0.1.{nth}/"));
    let lines = |api| [api, web[0].as_str(), &web[1], &web[2]];
    let rig = Rig::new(&lines("api api-1 http http://10.0.0.1/")).await;
    for id in ["api-1", "web-1", "web-2", "web-3"] {
        rig.pass(id);
    }
    rig.register_depending(&lines("api api-1 http http://10.0.0.2/").map(|line| (line, ""))).await;
    rig.pass("api-1");
    rig.sample();
    rig.run_for(2).await;
    rig.pass("api-1");
    rig.fail("api-1");
    rig.fail("web-1");
    rig.sample();
    rig.run_for(1).await;
    rig.sample();
    rig.view.incidents.note_delivery(&"api".into(), "webhook 1 (pagerduty)", Alarm::Page, false);
    rig.sample();
    rig.put("/v1/rollcall/incidents/api/acknowledgement", r#"{"by": "ada"}"#).await;
    rig.run_for(14).await;
    rig.pass("api-1");
    rig.sample();
    rig.run_for(13).await;
    rig.sample();
    let listed = rig.get("/v1/rollcall/incidents?service=api").await.json();
    (rig, listed["incidents"][0]["id"].as_str().unwrap().to_owned())
}

async fn post_note(rig: &Rig, id: &str, note: &str) -> u16 {
    let path = format!("/v1/rollcall/incidents/{id}/notes");
    rig.send(Method::POST, &path, json!({"by": "bob", "note": note}).to_string())
        .await
        .status
        .into()
}

#[tokio::test(start_paused = true)]
async fn the_page_of_a_closed_incident_tells_its_whole_story_and_takes_a_note() {
    let _clock = clock::played::begin(START);
    let (rig, id) = after_an_outage().await;
    assert_eq!(post_note(&rig, &id, "the old address was right").await, 200);
    assert_eq!([post_note(&rig, &id, " ").await, post_note(&rig, "none", "a").await], [400, 404]);
    assert_in_order(
        &text(&rig, &format!("/ui/incident?id={id}")).await,
        &[
            "api was down",
            "after 15m",
            "api had changed 2m before: address from 10.0.0.1:80 to 10.0.0.2:80",
            "22:50:00 UTC −2m api changed: address from",
            "22:52:00 UTC +0s api began to fail: connection refused",
            "api began to page",
            "22:53:00 UTC +1m api was reported: webhook 1 (pagerduty) got the page",
            "api was acknowledged: ada",
            "+15m api recovered",
            "+28m api got a note: bob: the old address was right",
        ],
    );
    let incident = rig.get(&format!("/v1/rollcall/incidents/{id}")).await.json();
    let events = |list: &str| -> Vec<_> {
        incident[list].as_array().unwrap().iter().map(|line| line["event"].clone()).collect()
    };
    assert_eq!(events("timeline"), ["failed", "recovered"]);
    assert_eq!(
        events("log"),
        ["changed", "failed", "paged", "notified", "acknowledged", "recovered", "noted"]
    );
    for nth in 1..40 {
        assert_eq!(post_note(&rig, &id, &nth.to_string()).await, 200);
    }
    assert_eq!(post_note(&rig, &id, "it would push out another").await, 400);
}

#[tokio::test(start_paused = true)]
async fn a_report_divides_an_outage_between_the_months_of_its_time_zone_and_a_ticket_costs_nothing()
{
    let _clock = clock::played::begin(START);
    let (rig, id) = after_an_outage().await;
    let downtimes = async |query: &str| {
        let report = rig.get(&format!("/v1/rollcall/report?{query}")).await.json();
        [0, 1].map(|nth| report["services"][nth]["downtime_seconds"].clone())
    };
    assert_eq!(downtimes("").await, [900, 0]);
    assert_eq!(downtimes("month=2026-11&time_zone=Europe/Berlin").await, [480, 0]);
    assert_eq!(downtimes("time_zone=Europe/Berlin").await, [420, 0]);
    let report = rig.get("/v1/rollcall/report?time_zone=Europe/Berlin&month=2026-11").await.json();
    let outage = json!({
        "began": "2026-11-30T23:52:00+01:00", "ended": "2026-12-01T00:07:00+01:00", "downtime_seconds": 900,
        "incident": id, "cause": "connection refused", "follows": null,
    });
    assert_eq!(report["services"][0]["outages"], json!([outage]));
    assert_eq!(report["services"][0]["unobserved_seconds"], 30 * 86_400 - 600);
    assert_in_order(
        &text(&rig, "/ui/report").await,
        &[
            "November 2026",
            "counted since 2026-11-30 22:50",
            "api missed 50.000% 99% 15m",
            "web 100%",
            "connection refused",
        ],
    );
    let metrics = rig.get("/metrics").await.body;
    for series in [
        "rollcall_service_observed_seconds_total{service_name=\"api\"} 1800\n",
        "rollcall_service_downtime_seconds_total{service_name=\"api\"} 900\n",
        "rollcall_service_downtime_seconds_total{service_name=\"web\"} 0\n",
    ] {
        assert!(metrics.contains(series), "{series} in {metrics}");
    }

    for (query, problem) in [
        ("month=March", "use the form `2027-03`"),
        ("month=2026-12", "has not begun"),
        ("time_zone=Europe/Berln", "did you mean `Europe/Berlin`?"),
        ("label=shop", "use the form `team=shop`"),
        ("label=team%3Dshop", "no service has had the label \"team\""),
    ] {
        let answer = rig.get(&format!("/v1/rollcall/report?{query}")).await;
        assert!(answer.status == 400 && answer.body.contains(problem), "{query}: {}", answer.body);
    }
}

#[tokio::test(start_paused = true)]
async fn two_certificates_that_are_served_by_turns_are_a_change_only_at_first() {
    let _clock = clock::played::begin(START);
    let rig = Rig::new(&["api api-1 http https://10.0.0.1/"]).await;
    let mut changes = Vec::new();
    for minute in 0..20 {
        let expiry = Timestamp::from_seconds(1_800_000_000 + minute % 2 * 86_400);
        let (subject, issuer) = ("CN=a".into(), "CN=ours".into());
        let certificate = Certificate {
            start: START,
            expiry,
            chain_expiry: expiry,
            is_for_name: true,
            subject,
            issuer,
        };
        let result = Observation {
            certificate: Some(Arc::new(certificate)),
            ..observation(Outcome::Success, Answer::None)
        };
        rig.monitor.observe(&rig.check("api-1"), &mut Machine::default(), result);
        changes.push(
            rig.get("/metrics").await.body.matches("change=\"a certificate valid until").count(),
        );
        rig.run_for(1).await;
    }
    assert_eq!([changes[0], changes[1], changes[10], changes[19]], [0, 1, 2, 0]);
}

#[tokio::test(start_paused = true)]
async fn the_chart_of_the_last_hour_shows_a_rise_in_latency_and_a_single_error() {
    let _clock = clock::played::begin(START);
    let rig = Rig::new(&["api api-1 http http://10.0.0.1/"]).await;
    for (outcome, millis) in
        [(Outcome::Success, 125), (Outcome::Failure(Reason::Status), 1), (Outcome::Success, 1500)]
    {
        let result = Observation {
            duration: Duration::from_millis(millis),
            ..observation(outcome, Answer::None)
        };
        rig.monitor.observe(&rig.check("api-1"), &mut Machine::default(), result);
        text(&rig, "/ui/service?name=api").await;
        rig.run_for(1).await;
    }
    assert_in_order(
        &text(&rig, "/ui/service?name=api").await,
        &[
            "22:50:00 UTC: mean 125 ms",
            "22:52:00 UTC: mean 1.50 s",
            "22:51:00 UTC: 1 failed probe",
            "1 hour ago1 failed probe",
        ],
    );
    rig.run_for(58).await;
    assert!(!text(&rig, "/ui/service?name=api").await.contains("mean 125 ms"));
}
