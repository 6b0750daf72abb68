//! Instances that are not replicas: one that fails is an outage, for every receiver.

use super::*;
use crate::support::{etcd::Etcd, responder::web::Web};

impl Inbox {
    /// The settings that make it a pager and an Alertmanager.
    fn receivers(&self, folder: &std::path::Path) -> String {
        let (to, key) = (self.address, folder.join("key"));
        fs::write(&key, "k".repeat(32)).unwrap();
        format!(
            "alertmanagers: ['http://{to}']\n\
             webhooks: [{{ url: 'http://{to}/pager', format: pagerduty, routing_key_file: '{}' }}]\n",
            key.display()
        )
    }

    /// The summaries of what the pager has got.
    fn rings(&self) -> Vec<String> {
        let all = self.at("/pager").into_iter();
        all.filter_map(|(_, it)| Some(it["payload"]["summary"].as_str()?.to_owned())).collect()
    }
}

#[test]
fn a_site_is_down_although_another_port_of_its_host_answers() {
    let (folder, inbox) = (temporary_folder().unwrap(), Inbox::start());
    let (site, admin, file) = (Web::start(), Web::start(), folder.path().join("rollcall.yml"));
    let (site_at, admin_at) = (site.address, admin.address);
    let config = format!(
        "{}check_defaults: {{ interval: 500ms, timeout: 1m }}\n\
         services: [{{ name: wiki, checks: [http: 'http://{site_at}/', tcp: '{admin_at}'] }}]",
        inbox.receivers(folder.path())
    );
    fs::write(&file, config).unwrap();
    let validated = program().arg("validate").arg(&file).output().unwrap();
    let said = String::from_utf8(validated.stdout).unwrap();
    assert!(said.contains(&format!("wiki: {site_at} and {admin_at} count as one")), "{said}");

    let daemon = Daemon::start(folder.path(), Some(&file));
    let passing = || daemon.json("/v1/health/service/wiki?passing").as_array().unwrap().len();
    wait_for("clients see two instances", || passing() == 2);
    site.answers(503);
    wait_for("both are told", || inbox.page().is_some() && !inbox.rings().is_empty());
    let rings = inbox.rings();
    assert!(
        rings[0].starts_with("wiki is down: ") && rings[0].ends_with(&format!(" at {site_at}")),
        "{rings:?}"
    );
    let cause = format!("wiki fails at {site_at} with an unexpected status");
    assert_eq!(inbox.page().unwrap()["annotations"]["cause"], cause);
    let counted = |state| {
        daemon.metric(&format!(
            "rollcall_service_instances{{service_name=\"wiki\",state=\"{state}\"}}"
        ))
    };
    assert_eq!([counted("critical"), counted("passing")], [Some(1.0), None]);
    wait_for("clients keep the other", || passing() == 1);
}

#[test]
fn one_failing_node_of_a_cluster_pages_and_is_named() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let (etcd, inbox, web) = (Etcd::start(1), Inbox::start(), Web::start());
    let start = |node: &str| {
        let (folder, endpoint) = (temporary_folder().unwrap(), etcd.endpoints().remove(0));
        let text = format!(
            "{}node_name: {node}\ncluster: {{ etcd: {{ endpoints: ['{endpoint}'] }}, lease: 30s }}\n\
             services: [{{ name: web, checks: [{{ http: 'http://{}/', interval: 500ms, timeout: 1m }}] }}]",
            inbox.receivers(folder.path()),
            web.address
        );
        let file = folder.path().join("rollcall.yml");
        fs::write(&file, text).unwrap();
        let daemon = Daemon::start(folder.path(), Some(&file));
        daemon.send(
            "PUT",
            "/v1/agent/check/register",
            r#"{"Name": "disk", "TTL": "1h", "Status": "passing"}"#,
        );
        (daemon, folder)
    };
    let all = ["n1", "n2", "n3"].map(start);
    let [first, second, third] = all.each_ref().map(|it| &it.0);
    let passing = || third.json("/v1/health/service/web?passing").as_array().unwrap().len();
    wait_for("all serve", || passing() == 3);
    let incident = || third.json("/v1/rollcall/incidents")["incidents"][0].clone();

    first.send("PUT", "/v1/agent/check/fail/disk?note=full", "");
    wait_for("both are told", || inbox.page().is_some() && !inbox.rings().is_empty());
    assert!(inbox.rings()[0].starts_with("_node is down: full at node n1"), "{:?}", inbox.rings());
    let labels = inbox.page().unwrap()["labels"].clone();
    assert_eq!([&labels["service_name"], &labels["daemon"]], ["_node", "n1"]);

    second.send("PUT", "/v1/agent/check/fail/disk?note=full", "");
    wait_for("both are named", || incident().to_string().contains("fails at node n1 and node n2"));
    first.send("PUT", "/v1/agent/check/pass/disk", "");
    wait_for("the first one's alert has ended", || {
        let posts = inbox.at("/api/v2/alerts");
        let mut alerts = posts.iter().flat_map(|(_, all)| all.as_array().unwrap());
        alerts.any(|it| {
            let (labels, end) = (&it["labels"], it["endsAt"].as_str().unwrap());
            labels["daemon"] == "n1"
                && labels["severity"] == "critical"
                && *end <= *clock::now().to_string()
        })
    });
    assert_eq!(incident()["status"], "open");
    second.send("PUT", "/v1/agent/check/pass/disk", "");
    wait_for("it has ended", || incident()["status"] == "ended");
}
