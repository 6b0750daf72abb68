//! Acknowledging an incident through the API and on its page.

use serde_json::json;

use super::{incidents::outage, *};

const PATH: &str = native::incidents::PATH;

async fn listed(rig: &Rig, service: &str) -> Value {
    rig.get(&format!("{PATH}?service={service}")).await.json()["incidents"][0].clone()
}

/// The id of a service's incident, and the path of its acknowledgement.
async fn named(rig: &Rig, service: &str) -> (String, String) {
    let id = listed(rig, service).await["id"].as_str().unwrap().to_owned();
    (id.clone(), format!("{PATH}/{id}/acknowledgement"))
}

#[tokio::test]
async fn an_acknowledgement_is_shown_joined_by_others_and_withdrawn_and_changes_no_status() {
    let rig = outage().await;
    let ((id, path), index) = (named(&rig, "redis").await, rig.index());
    assert_eq!(listed(&rig, "redis").await.get("acknowledgement"), Some(&Value::Null));
    let given = rig.put(&path, r#"{"by": "ada", "note": " failing over "}"#).await.json();
    assert_eq!((&given["by"], &given["note"]), (&json!("ada"), &json!("failing over")));
    rig.sample();
    let shown = rig.get(&format!("{PATH}/{id}")).await.json();
    assert_eq!((&shown["acknowledgement"], &shown["status"]), (&given, &json!("open")));
    assert_eq!(listed(&rig, "mail").await["acknowledgement"], Value::Null);
    assert_eq!(rig.index(), index);

    let mut again = rig.put(&path, "").await.json();
    assert_eq!(again.as_object_mut().unwrap().remove("earlier"), Some(json!([given])));
    assert_eq!((&again["by"], &again["note"]), (&json!("anonymous"), &json!("")));
    assert_eq!(listed(&rig, "web").await["acknowledgement"], again);
    for _ in 0..2 {
        rig.put(&path, r#"{"note": "somebody else"}"#).await;
        assert_eq!(listed(&rig, "web").await["acknowledgements"].as_array().unwrap().len(), 3);
    }
    for _ in 0..2 {
        assert_eq!(rig.ask(Method::DELETE, &path).await.json(), Value::Null);
        assert_eq!(listed(&rig, "redis").await["acknowledgement"], Value::Null);
    }
}

#[tokio::test]
async fn strange_acknowledgements_and_those_of_no_open_incident_are_refused() {
    let rig = outage().await;
    let (id, path) = named(&rig, "mail").await;
    for (body, said) in [
        (json!({"by": "a".repeat(129)}), "too many characters in `by`: 129; the limit is 128"),
        (json!({"note": "ä".repeat(513)}), "too many characters in `note`: 513; the limit is 512"),
        (json!({"note": "a\nb"}), "`note` must be one line without control characters"),
        (json!({"by": "a\u{202e}b"}), "`by` must be one line without control characters"),
        (json!({"name": "ada"}), "cannot read the acknowledgement: unknown field `name`"),
    ] {
        let answer = rig.put(&path, body.to_string()).await;
        assert!(answer.status == 400 && answer.body.starts_with(said), "{body}: {}", answer.body);
    }
    assert_eq!(rig.put(&format!("{PATH}/none/acknowledgement"), "").await.status, 404);
    rig.pass("mail-1");
    rig.sample();
    let answer = rig.put(&path, "").await;
    assert_eq!((answer.status.as_u16(), answer.body), (409, format!("incident {id:?} has ended")));
    assert!(rig.view.incidents.present().acknowledgements.is_empty());
}

#[tokio::test]
async fn the_page_of_an_incident_acknowledges_and_withdraws() {
    let rig = outage().await;
    let (id, _) = named(&rig, "redis").await;
    let post = async |site: &str, fields: &str| {
        let request = Request::post("/ui/acknowledgement").header("sec-fetch-site", site);
        answered(rig.router(), request.body(format!("id={id}&{fields}").into()).unwrap()).await
    };
    let page = async || rig.get(&format!("/ui/incident?id={id}")).await.body;
    assert_eq!(post("cross-site", "by=eve").await.status, 403);
    assert_eq!(post("same-origin", "note=a%0Ab").await.status, 400);
    let before = page().await;
    assert!(before.contains(">Acknowledge</button>") && !before.contains("Acknowledged by"));

    let answer = post("same-origin", "by=ada&note=%3Cscript%3Efailing+over").await;
    assert_eq!(answer.header("location"), format!("incident?id={id}&done=acknowledged"));
    let after = page().await;
    for text in ["Acknowledged by ada", "failing over", ">Withdraw</button>"] {
        assert!(after.contains(text), "{text}: {after}");
    }
    assert!(!after.contains("<script>failing"), "{after}");
    for uri in ["/ui/", "/ui/incidents", "/ui/service?name=web"] {
        assert_eq!(rig.get(uri).await.body.matches("acknowledged by ada").count(), 1, "{uri}");
    }

    let answer = post("same-origin", "withdraw=true").await;
    assert_eq!(answer.header("location"), format!("incident?id={id}&done=withdrawn"));
    assert!(!page().await.contains("Acknowledged by"));
}

#[tokio::test(start_paused = true)]
async fn a_standby_asks_for_the_leaders_incidents_before_it_calls_an_id_unknown() {
    for (method, route) in
        [(Method::GET, ""), (Method::PUT, "/acknowledgement"), (Method::DELETE, "/acknowledgement")]
    {
        let rig = outage().await;
        let ((own, _), incidents) = (named(&rig, "redis").await, &rig.view.incidents);
        let history = serde_json::to_string(&incidents.present().history).unwrap();
        let of_leader = serde_json::from_str(&history.replace(&own, "0123456789")).unwrap();
        let path = format!("{PATH}/0123456789{route}");
        assert!(incidents.take_waiting().is_empty());
        assert_eq!(rig.ask(method.clone(), &path).await.status, 404, "without an answer");
        drop(incidents.take_waiting());

        let follow = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let waiting = incidents.take_waiting();
            assert_eq!(waiting.len(), 1);
            incidents.adopt(of_leader);
            drop(waiting);
            tokio::time::sleep(Duration::from_secs(1)).await;
            rig.sample();
        };
        let (answer, ()) = tokio::join!(rig.ask(method, &path), follow);
        assert_eq!(answer.status, 200, "{route}: {}", answer.body);
    }
}

#[tokio::test]
async fn a_link_with_another_daemons_id_leads_to_the_incident_of_its_service() {
    let rig = outage().await;
    let (id, _) = named(&rig, "redis").await;
    let page = async |query: &str| rig.get(&format!("/ui/incident?{query}")).await;
    for query in ["id=0123456789&service=web".to_owned(), format!("id={id}&service=mail")] {
        let body = page(&query).await.body;
        assert!(body.contains(&format!("value=\"{id}\"")), "{query}: {body}");
    }
    // A receiver's id must not come to stand for the whole incident.
    let part = page("id=0123456789_abcdef&service=web").await;
    assert!(part.status == 200 && !part.body.contains(">Acknowledge</button>"), "{}", part.body);
    assert_eq!(page("id=0123456789&service=none").await.status, 404);
}
