//! Incidents, from observations to the API.

use serde_json::json;

use super::*;

const PATH: &str = native::incidents::PATH;

impl Rig {
    /// Configures instances like [`Rig::register`], each with a value of `depends_on`.
    pub(super) async fn register_depending(&self, instances: &[(&str, &str)]) {
        let registrations = instances.iter().map(|(text, names)| {
            let mut registration = registration(text);
            registration.instance.meta = Arc::new([("depends_on".into(), (*names).into())].into());
            registration
        });
        self.view.agent.configure(registrations.collect()).await;
        self.settle();
    }
}

/// `web` fails for want of `redis`, and `mail` by itself.
pub(super) async fn outage() -> Rig {
    let rig = Rig::new(&[]).await;
    rig.register_depending(&[
        ("web web-1 http http://10.0.0.1/", "redis, cache"),
        ("redis redis-1 tcp tcp://10.0.0.2:6379", ""),
        ("mail mail-1 tcp tcp://10.0.0.3:25", ""),
    ])
    .await;
    rig.fail("redis-1");
    rig.fail("mail-1");
    let mut reporting = observation(Outcome::Failure(Reason::Status), Answer::Http(503));
    reporting.detail = Some("GET it: 503; reports: redis: DOWN (refused)".into());
    rig.monitor.observe(&rig.check("web-1"), &mut Machine::default(), reporting);
    rig.publish();
    rig.sample();
    rig
}

#[tokio::test]
async fn an_incident_has_its_cause_its_services_and_its_timeline() {
    let rig = outage().await;
    let report = rig.get(&format!("{PATH}?service=web")).await.json();
    let [listed] = &report["incidents"].as_array().unwrap()[..] else { panic!("{report}") };
    let incident = rig.get(&format!("{PATH}/{}", listed["id"].as_str().unwrap())).await.json();
    assert_eq!((&incident["status"], &incident["ended"]), (&json!("open"), &Value::Null));
    assert_eq!(
        incident["cause"],
        json!([
            {"kind": "dependency", "text": "redis went down; web depends on it"},
            {"kind": "failure", "text": "the only instance of redis fails with connection_refused"},
            {"kind": "component", "text": "the only failing instance of web reports redis: DOWN (refused)"},
        ])
    );
    let web = &incident["services"][1];
    assert_eq!((&web["follows"], &web["instances"]), (&json!("redis"), &json!(["web-1"])));
    assert_eq!(incident["timeline"][0]["at"], incident["began"]);
    assert_eq!(
        report["dependency_problems"],
        json!([{"kind": "unknown", "text": "web depends on cache, which is no known service"}])
    );
    let metrics = rig.get("/metrics").await.body;
    for line in ["rollcall_incidents_open 2", "rollcall_dependency_problems{problem=\"unknown\"} 1"]
    {
        assert!(metrics.lines().any(|it| it == line), "{line}");
    }
}

#[tokio::test]
async fn the_rows_of_the_page_begin_with_the_failing_components() {
    let rig = outage().await;
    for uri in ["/ui/", "/ui/service?name=web"] {
        let page = rig.get(uri).await.body;
        assert!(page.contains("<samp>redis: DOWN (refused); GET it: 503</samp>"), "{uri}: {page}");
    }
}

#[tokio::test]
async fn a_list_is_narrowed_and_strange_parameters_are_refused() {
    let rig = outage().await;
    rig.pass("mail-1");
    rig.sample();
    for (query, statuses, more) in [
        ("", &["open", "ended"][..], 0),
        ("open", &["open"], 0),
        ("limit=1", &["open"], 1),
        ("service=mail", &["ended"], 0),
        ("service=none", &[], 0),
    ] {
        let report = rig.get(&format!("{PATH}?{query}")).await.json();
        let all = report["incidents"].as_array().unwrap().iter();
        assert_eq!(all.map(|it| it["status"].as_str().unwrap()).collect::<Vec<_>>(), statuses);
        assert_eq!(report["more"], more, "{query}");
    }
    for (rest, status) in [("?limit=-1", 400), ("?open=perhaps", 400), ("/0000000000", 404)] {
        assert_eq!(rig.get(&format!("{PATH}{rest}")).await.status, status, "{rest}");
    }
}

#[tokio::test]
async fn maintenance_ends_an_incident() {
    let mut rig = outage().await;
    rig.put("/v1/agent/service/maintenance/mail-1?enable=true", "").await;
    rig.obey();
    rig.sample();
    let report = rig.get(&format!("{PATH}?service=mail")).await.json();
    assert_eq!(report["incidents"][0]["timeline"][1]["event"], "removed", "{report}");
}
