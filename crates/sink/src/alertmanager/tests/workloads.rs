//! The alerts of a hub, and those that an agent leaves to it.

use rollcall_judge::workload::{Condition, Evidence, Verdict, node};
use rollcall_monitor::{
    checks::{Source, discovered},
    hub::{self, Report, Subject},
};

use super::*;

impl Rig {
    /// Registers an instance with this further metadata.
    fn register_as(&self, source: &'static str, id: &str, more: &[(&str, &str)]) {
        let mut registration = discovered(SourceId(source), id, "").registration;
        let meta = [(discovered::SOURCE, source)].into_iter().chain(more.iter().copied());
        registration.instance.meta =
            Arc::new(meta.map(|(key, it)| (key.into(), it.into())).collect());
        self.world.observed.check_table.put(registration, Source::Config);
    }

    fn judge(&self, condition: Condition, node: Option<node::Condition>) {
        let subject = Arc::new(Subject {
            id: "web".parse().unwrap(),
            service: "web.shop".parse().unwrap(),
            kind: "Deployment".into(),
            namespace: "shop".into(),
            name: "web".into(),
            is_target: false,
            tags: Vec::new(),
            notify_after: None,
            depends_on: None,
            profile: rollcall_monitor::profiles::Profile::default(),
        });
        let evidence = Evidence { pods: vec!["web-1".into()], failing: 1, ..Evidence::default() };
        let verdict = Verdict { condition, evidence, ..Verdict::default() };
        let reports =
            [("web.shop".into(), vec![Report { node, ..Report::new(subject, verdict) }])].into();
        self.hub
            .as_ref()
            .unwrap()
            .change(|hub| (hub.id, hub.reports) = ("own".into(), Some(Arc::new(reports))));
    }

    /// What begins or ends within two seconds of this verdict.
    async fn after(&self, condition: Condition, node: Option<node::Condition>) -> Vec<String> {
        self.judge(condition, node);
        self.observe("web", if condition == Condition::Fine { Outcome::Success } else { FAILS });
        sleep(Duration::from_secs(2)).await;
        let line = |alert: &Arc<Alert>| {
            // It must not expire while no hub runs, and so its end must not get lost.
            assert_eq!(alert.valid_for(self.alerter.timing()).as_secs(), 86_400);
            assert!(alert.ended(clock::Timestamp::default()).is_saved());
            assert_eq!(alert.annotations["hub_id"], "own");
            let labels = alert
                .labels
                .iter()
                .filter(|(name, _)| *name != "job" && *name != "target_namespace");
            let labels: Vec<_> = labels.map(|(_, value)| value.as_str()).collect();
            let closed_by = alert.annotations.get("closed_by").map_or("", String::as_str);
            format!("{}{} {closed_by}", if alert.is_end() { '-' } else { '+' }, labels.join(" "))
                .trim()
                .to_owned()
        };
        let mut lines: Vec<_> = self.sent.take().iter().map(line).collect();
        lines.sort();
        lines
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_replaces_the_ticket_of_a_workload() {
    let folder = Folder::new();
    let rig = Rig::hub(folder.path());
    rig.register_as(hub::SOURCE, "web", &[]);
    let ticket = "RollcallWorkloadDegraded shop web.shop warning";
    let page = "RollcallCheckDown available shop kubernetes web.shop critical";
    rig.run(async {
        assert_eq!(rig.after(Condition::Degraded, None).await, [format!("+{ticket}")]);
        assert_eq!(
            rig.after(Condition::Down, None).await,
            [format!("+{page}"), format!("-{ticket} page")]
        );
        assert_eq!(rig.after(Condition::Fine, None).await, [""; 0]);
        sleep(Duration::from_secs(90)).await;
        assert_eq!(rig.after(Condition::Fine, None).await, [format!("-{page}")]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_node_is_a_page_unless_it_was_lost_long_ago() {
    for (condition, node, severity) in [
        (Condition::Down, node::Condition::Lost, "critical"),
        (Condition::Degraded, node::Condition::LongLost, "warning"),
    ] {
        let folder = Folder::new();
        let rig = Rig::hub(folder.path());
        rig.register_as(hub::SOURCE, "web", &[]);
        let expected = [format!("+RollcallNodeLost web web.shop {severity}")];
        rig.run(async { assert_eq!(rig.after(condition, Some(node)).await, expected) }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_agent_sends_nothing_about_the_checks_that_it_leaves_to_the_hub() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &[]);
    rig.register_as("kubernetes-pods", "a", &[(discovered::LEFT_TO_HUB, "web,tcp")]);
    rig.register_as("kubernetes-pods", "b", &[(discovered::LEFT_TO_HUB, "web")]);
    rig.register_as("kubernetes-services", "c", &[(discovered::REPORTED, "true")]);
    rig.run(async {
        rig.observe("c", FAILS);
        rig.observe("a", FAILS);
        assert_eq!(rig.sent_within(2000).await, "");
        rig.observe("b", FAILS);
        assert_eq!(rig.sent_within(2000).await, "+* +b");
    })
    .await;
}

#[tokio::test]
async fn a_leader_ends_its_own_page_that_nobody_repeats_once_the_workload_is_back_or_gone() {
    // The seconds since its last repetition, the hub that has sent it, and one of its labels. The rules' alerts name none.
    let (web, deleted) = (("service_name", "web.shop"), ("service_name", "deleted.shop"));
    for (condition, age, sender, (name, value), ends) in [
        (Condition::Fine, 3600, Some("own"), web, 1),
        (Condition::Degraded, 3600, Some("own"), web, 1),
        (Condition::Down, 3600, Some("own"), web, 0),
        (Condition::Down, 3600, Some("own"), deleted, 1),
        (Condition::Fine, 10, Some("own"), web, 0),
        (Condition::Fine, 3600, Some("other"), web, 0),
        (Condition::Fine, 3600, Some("other"), deleted, 0),
        (Condition::Fine, 3600, None, web, 0),
        (Condition::Fine, 3600, Some("own"), ("cluster", "other"), 0),
        (Condition::Fine, 3600, Some("own"), ("daemon", "other"), 0),
    ] {
        let sent = clock::Timestamp::from_millis(clock::now().millis() - age * 1000);
        let annotations: BTreeMap<_, _> = sender.map(|it| ("hub_id", it)).into_iter().collect();
        let mut page = serde_json::json!({
            "labels": {
                "alertname": "RollcallCheckDown", "severity": "critical", "job": "rollcall",
                "service_name": "web.shop", "check": "available", "protocol": "kubernetes",
                "namespace": "shop", "target_namespace": "shop",
            },
            "annotations": annotations, "startsAt": sent.to_string(), "updatedAt": sent.to_string(),
        });
        page["labels"][name] = value.into();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let list = axum::routing::get(move || async move { Json([page]) });
        let server = axum::serve(listener, Router::new().route("/api/v2/alerts", list));

        let folder = tempfile::tempdir().unwrap();
        let rig = Rig::hub(folder.path());
        rig.judge(condition, None);
        let hub = rig.hub.as_ref().unwrap();
        hub.change(|hub| hub.role = hub::Role::Leader);
        let client = Client::for_notifications(
            AlertingConfig::default().destination(&url.into()).unwrap(),
            &rollcall_outbound::Outbound::direct(&rig.world.metrics),
        );
        let peer =
            Peer::open(client, rig.alerter.timing(), folder.path(), &rig.world.metrics).await;
        tokio::select! {
            ended = server.into_future() => panic!("{ended:?}"),
            () = rig.alerter.end_orphans(hub, &peer, Duration::from_secs(1800)) => {}
        }
        assert_eq!(
            peer.delivery.outbox().len(),
            ends,
            "{condition:?} {age} {sender:?} {name}={value}"
        );
    }
}
