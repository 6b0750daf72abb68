//! An incident that two teams have in common.

use super::*;

#[tokio::test]
async fn an_incident_shows_only_the_services_that_the_caller_may_read() {
    let guarded = Guarded::new().await;
    let path = native::incidents::PATH;
    let theirs = guarded.get("admin", &format!("{path}?service=vault")).await.json();
    let theirs = format!("{path}/{}", theirs["incidents"][0]["id"].as_str().unwrap());
    assert_eq!(guarded.get("web", &theirs).await.status, 404);
    let page = theirs.replace(&format!("{path}/"), "/ui/incident?id=");
    assert_eq!(guarded.get("web", &page).await.status, 404);

    let web = ("web web-2 http http://10.0.0.1/", "vault,vault-new");
    guarded.rig.register_depending(&[web, ("vault vault-2 http http://10.0.0.2/", "")]).await;
    guarded.rig.view.check_table.remove(&"vault-1".parse().unwrap());
    guarded.rig.sample();
    let whole = guarded.get("admin", path).await.json();
    assert_eq!(whole["incidents"][0]["cause"][0]["text"], "vault went down; web depends on it");
    assert_eq!(whole["dependency_problems"][0]["kind"], "unknown");
    for uri in [path, &theirs] {
        let part = guarded.get("web", uri).await.body;
        assert!(part.contains("\"web-2\"") && !part.contains("vault"), "{part}");
    }
    for uri in ["/ui/", "/ui/incidents", "/ui/service?name=web", &page] {
        let part = guarded.get("web", uri).await.body;
        assert!(part.contains("of web fails") && !part.contains("vault"), "{uri}: {part}");
        let whole = guarded.get("admin", uri).await.body;
        assert!(whole.contains("vault is down, and with it web"), "{uri}");
    }
    assert_eq!(guarded.get("web", "/ui/incidents?service=vault").await.status, 404);
    let asked = guarded.get("web", &format!("{path}?service=vault")).await.json();
    assert_eq!(asked["incidents"], json!([]));
}

#[tokio::test]
async fn an_acknowledgement_has_the_callers_name_and_belongs_to_the_services_that_page() {
    let guarded = Guarded::new().await;
    let list = native::incidents::PATH;
    let id_of = async |service: &str| {
        let report = guarded.get("admin", &format!("{list}?service={service}")).await.json();
        report["incidents"][0]["id"].as_str().unwrap().to_owned()
    };
    let path = |id: &str| format!("{list}/{id}/acknowledgement");
    let (own, body) = (path(&id_of("web").await), json!({"by": "ada", "note": "hush"}));
    assert_eq!(guarded.put("reader", &own, &body).await.status, 403);
    assert_eq!(guarded.must("web", &own, &json!({"by": "admin"})).await.json()["by"], "web");
    assert_eq!(guarded.put("web", &path(&id_of("vault").await), &body).await.status, 404);

    let web = ("web web-2 http http://10.0.0.1/", "vault");
    guarded.rig.register_depending(&[web, ("vault vault-2 http http://10.0.0.2/", "")]).await;
    guarded.rig.view.check_table.remove(&"vault-1".parse().unwrap());
    guarded.rig.sample();
    let id = id_of("vault").await;
    guarded.must_not(&path(&id), &body).await;
    guarded.must("admin", &path(&id), &body).await;
    assert_eq!(guarded.send(request("web", "DELETE", &path(&id), &Value::Null)).await.status, 403);
    let page = format!("/ui/incident?id={id}");
    for uri in [list, &format!("{list}/{id}"), &page] {
        assert!(guarded.get("reader", uri).await.body.contains("hush"), "{uri}");
        let part = guarded.get("web", uri).await;
        assert!(part.status == 200 && !part.body.contains("hush"), "{uri}: {}", part.body);
    }
    for (who, has_form) in [("admin", true), ("reader", false), ("web", false)] {
        let shown = guarded.get(who, &page).await.body;
        assert_eq!(shown.contains("action=\"acknowledgement\""), has_form, "{who}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_report_and_a_note_obey_roles() {
    let _clock = rollcall_model::clock::played::begin(Timestamp::from_seconds(1_795_183_200));
    let guarded = Guarded::new().await;
    let web = ("web web-2 http http://10.0.0.1/", "vault");
    guarded.rig.register_depending(&[web, ("vault vault-2 http http://10.0.0.2/", "")]).await;
    for id in ["vault-1", "web-1"] {
        guarded.rig.view.check_table.remove(&id.parse().unwrap());
    }
    guarded.rig.sample();
    guarded.rig.run_for(1).await;
    guarded.rig.sample();
    for uri in [native::report::PATH, "/ui/report"] {
        let whole = guarded.get("admin", uri).await.body;
        assert!(
            whole.contains("\"follows\":\"vault\"") || whole.contains("failed with vault"),
            "{whole}"
        );
        let part = guarded.get("web", uri).await.body;
        assert!(part.contains("connection refused") && !part.contains("vault"), "{uri}: {part}");
    }

    let list = native::incidents::PATH;
    let incidents = guarded.get("admin", &format!("{list}?service=vault")).await.json();
    let incident = format!("{list}/{}", incidents["incidents"][0]["id"].as_str().unwrap());
    let note = json!({"note": "hush"});
    for (who, status) in [("reader", 403), ("web", 403), ("admin", 200)] {
        let answer = guarded.send(request(who, "POST", &format!("{incident}/notes"), &note)).await;
        assert_eq!(answer.status, status, "{who}");
    }
    assert!(guarded.get("reader", &incident).await.body.contains("admin: hush"));
    assert!(!guarded.get("web", &incident).await.body.contains("hush"));
}
