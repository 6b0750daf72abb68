//! The writes to the nodes' Leases, in paused time.

use std::collections::BTreeMap;

use http::{Request, Response};
use http_body_util::BodyExt as _;
use kube::client::Body;

use rollcall_judge::workload::node::Node;
use rollcall_monitor::hub::Role;
use rollcall_runtime::metrics::Daemon;

use super::*;
use crate::{
    hub::{
        node_leases::{NodeLease, Writer},
        planner::Planned,
    },
    watch::Cache,
};

/// The requests of so many seconds, as `MILLISECOND METHOD NAME`. The work of each node changes after a minute.
async fn writes(nodes: usize, role: Role, seconds: u64) -> Vec<String> {
    let names = || (0..nodes).map(|it| arcstr::ArcStr::from(it.to_string()));
    let machine = |name: arcstr::ArcStr| {
        (name.to_string(), Arc::new(Machine { uid: name.clone(), name, node: Node::default() }))
    };
    let machines = watch::Sender::new(Cache::watched(names().map(machine).collect()));
    let leases = watch::Sender::new(Cache::watched(BTreeMap::new()));
    let (log, began) = (Arc::new(Mutex::new(Vec::new())), Instant::now());
    let shared = (leases.clone(), Arc::clone(&log));
    let service = tower::service_fn(move |request: Request<Body>| {
        let ((leases, log), (head, body)) = (shared.clone(), request.into_parts());
        async move {
            let body = body.collect().await.unwrap().to_bytes();
            let mut lease: Value = serde_json::from_slice(&body).unwrap();
            let name = lease["metadata"]["name"].as_str().or(head.uri.path().rsplit('/').next());
            let name = name.unwrap().to_owned();
            log.lock().push(format!("{} {} {name}", began.elapsed().as_millis(), head.method));
            lease["metadata"]["name"] = name.clone().into();
            let summary = NodeLease::of(&object(lease, &json!({})), "node-").unwrap();
            leases.send_modify(|it| {
                it.objects.as_mut().unwrap().insert(format!("rollcall/{name}"), summary.into());
            });
            Ok::<_, std::io::Error>(Response::new(Body::from(b"{}".to_vec())))
        }
    });
    // Only the last gets another share.
    let with = |work: &str| {
        let share = |node: &str| u64::from(work == "second" && node == (nodes - 1).to_string());
        names()
            .map(|it| (it.clone(), Planned { text: work.into(), share: share(&it) }))
            .collect::<Plan>()
    };
    let (plan, contact) =
        (watch::Sender::new(with("first")), watch::Sender::new(Contact::lasting(role)));
    let writer = Writer {
        client: &Client::new(service, "rollcall"),
        hub: "hub",
        prefix: "node-",
        metrics: &Metrics::register_for_hub(&Daemon::new()),
        contact: contact.subscribe(),
        nodes: machines.subscribe(),
        leases: leases.subscribe(),
        plan: plan.subscribe(),
    };
    let script = async {
        sleep(Duration::from_millis(60_500)).await;
        plan.send_replace(with("second"));
    };
    let both = async { tokio::join!(Box::pin(writer.run()), script) };
    timeout(Duration::from_secs(seconds), both).await.unwrap_err();
    std::mem::take(&mut log.lock())
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_writes_and_only_what_differs_and_shares_first() {
    assert_eq!(writes(2, Role::Standby, 600).await, [""; 0]);
    assert_eq!(
        writes(2, Role::Leader, 600).await,
        ["0 POST node-0", "1000 POST node-1", "61000 PATCH node-1", "62000 PATCH node-0"]
    );
}

#[tokio::test(start_paused = true)]
async fn it_writes_half_as_often_as_the_kubelets() {
    assert!(matches!(writes(1000, Role::Leader, 10).await.len(), 500 | 501));
}
