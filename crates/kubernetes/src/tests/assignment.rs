//! An agent that gets its work from a hub, in paused time.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::timeout};

use rollcall_runtime::metrics::{Daemon, kubernetes::Kubernetes};
use rollcall_source::{
    kubernetes::{AGENTS, SERVICES},
    sharding::Share,
};

use super::{
    api::{Answer, QUIET},
    *,
};
use crate::{
    assignment::{Assigner, Assignment},
    service::Shared,
    watch::Cache,
    work::{ANNOTATION, Target, Work},
};

/// The assignment after a while. The agent may ask for nothing but its Lease.
async fn after(seconds: u64, list: Answer, events: &[Value]) -> Assignment {
    let mut events = Some(events.iter().map(|it| it.to_string() + "\n").collect::<String>());
    let (client, _) = api::serve(move |url| {
        assert!(
            url.contains("/namespaces/rollcall/leases?") && url.contains("metadata.name=node-a")
        );
        if url.contains("watch=true") {
            events.take().map_or(QUIET, Answer::Open)
        } else {
            list.clone()
        }
    });
    let (assignment, reader) = watch::channel(None);
    let assigner = Assigner {
        config: &Config { report_lease: Some("node-a".to_owned()), ..config() },
        client: &client,
        metrics: &Kubernetes::register(&Daemon::new()),
        node: &"a".into(),
        peer_port: Some(9850),
        namespaces: watch::channel(Cache::default()).1,
        assignment,
    };
    timeout(Duration::from_secs(seconds), assigner.run()).await.unwrap_err();
    reader.borrow().clone().unwrap()
}

fn lease(work: &str) -> Value {
    let annotations = json!({ ANNOTATION: work });
    json!({ "metadata": { "name": "node-a", "resourceVersion": "8", "annotations": annotations } })
}

fn listed(work: &Work) -> Answer {
    Answer::Page(vec![lease(&work.pack())], "")
}

fn list(assignment: &Assignment, source: rollcall_source::SourceId) -> &[Discovered] {
    &assignment.lists.iter().find(|it| it.0 == source).unwrap().1
}

#[tokio::test(start_paused = true)]
async fn it_probes_a_target_as_if_it_had_watched_that_itself() {
    let spec = json!({ "clusterIPs": ["10.96.0.7", "fd00::7"], "ports": [{ "port": 80 }] });
    let metadata = json!({ "name": "web", "namespace": "shop", "uid": "1" });
    let annotations = annotated(&[
        ("probe.https", ":80/up?deep=1"),
        ("probe.tcp", ":80"),
        ("probe.grpc", ":80/shop"),
        ("address-family", "both"),
        ("interval", "90s"),
        ("timeout", "1500ms"),
        ("failures-before-critical", "7"),
        ("success-before-passing", "2"),
        ("expected-status", "204, 3xx"),
        ("body-contains", "ok"),
        ("slo-objective", "99.95%"),
        ("depends-on", "db"),
    ]);
    let service = object(json!({ "metadata": metadata, "spec": spec }), &annotations);
    let shared = Shared::of_service(&service, &[], &config()).unwrap();
    assert_eq!((shared.checks.len(), &shared.problems), (6, &None));
    let work = Work { targets: vec![Arc::new(Target::of(&shared).unwrap())], ..Work::default() };
    assert_eq!(list(&after(1, listed(&work), &[]).await, SERVICES), [shared.instance.unwrap()]);
}

/// Agents of later releases have to read this.
#[tokio::test(start_paused = true)]
async fn it_reads_the_format_of_the_first_release_and_ignores_what_is_new() {
    let check = json!({
        "id": "http", "host": "10.96.0.7", "port": 80, "action": { "http": { "path": "/" } },
        "interval": "10s", "timeout": "2s", "failures": 3, "successes": 1, "new": true,
    });
    let target = json!({ "source": "kubernetes-services", "id": "web.shop.svc", "meta": {}, "checks": [check] });
    let peer = json!({ "node": "b", "uid": "2", "address": "10.244.2.2" });
    let work = json!({ "peers": [peer], "slots": [7], "targets": [target], "new": true });
    let found = after(1, listed(&object(work, &json!({}))), &[]).await;
    assert_eq!(checks(list(&found, SERVICES).first()), ["http http 10.96.0.7:80 10s/2s 3/1"]);
    assert_eq!(checks(list(&found, AGENTS).first()), ["peer http 10.244.2.2:9850 5s/2s 3/1"]);
    assert_eq!(found.share, Share::Slots(vec![7]));
}

#[tokio::test(start_paused = true)]
async fn it_keeps_its_work_until_it_gets_another() {
    let with = |slot| Work { slots: vec![slot], ..Work::default() };
    for (kind, text, slot) in [
        ("MODIFIED", with(2).pack(), 2),
        ("MODIFIED", "garbled".to_owned(), 1),
        ("DELETED", with(2).pack(), 1),
    ] {
        let event = json!({ "type": kind, "object": lease(&text) });
        let (list, events) = (listed(&with(1)), [event]);
        assert_eq!(after(600, list, &events).await.share, Share::Slots(vec![slot]), "{kind}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_any_work_it_is_ready_and_takes_all_configured_instances_after_three_minutes() {
    let waiting = after(179, Answer::Page(Vec::new(), ""), &[]).await;
    assert_eq!((waiting.lists.len(), waiting.share), (5, Share::Slots(Vec::new())));
    assert_eq!(after(181, Answer::Page(Vec::new(), ""), &[]).await.share, Share::All);
    let cut_off = after(1, Answer::Error(std::io::ErrorKind::ConnectionRefused), &[]).await;
    assert_eq!((cut_off.lists.len(), cut_off.share), (0, Share::All));
}
