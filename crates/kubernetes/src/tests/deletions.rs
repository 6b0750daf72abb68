//! An agent whose targets are deleted while no hub runs, in paused time.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};

use rollcall_judge::Machine;
use rollcall_model::{CheckKey, Observation, Outcome, Reason, clock};
use rollcall_monitor::{
    Monitor,
    checks::{CheckTable, CommandSenders, Source, checkpoint::Checkpoint},
    events::Log,
};
use rollcall_runtime::metrics::Daemon;

use super::{api::Answer, *};
use crate::{agents::Peer, deletions::Deletions, service::Shared};

/// The name is also the UID.
fn service(name: &str) -> Discovered {
    let spec = json!({ "clusterIPs": ["10.96.0.7"], "ports": [{ "port": 80 }] });
    let metadata = json!({ "name": name, "namespace": "shop", "uid": name });
    let service =
        object(json!({ "metadata": metadata, "spec": spec }), &annotated(&[("probe.tcp", ":80")]));
    Shared::of_service(&service, &[], &config()).unwrap().instance.unwrap()
}

fn peer(node: &str) -> Discovered {
    let peer = json!({ "node": node, "uid": node, "address": "10.244.2.2" });
    object::<Peer>(peer, &json!({})).instance("own", 9850).unwrap()
}

/// Instances whose last probe has failed.
fn failing(all: impl Iterator<Item = Discovered>) -> Arc<CheckTable> {
    let senders = CommandSenders::probed(mpsc::channel(1).0);
    let check_table = Arc::new(CheckTable::new(Checkpoint::default(), senders));
    let monitor = Monitor::new(Arc::clone(&check_table), Log::new(10), Daemon::new());
    for Discovered { registration, .. } in all {
        let check = registration.checks[0].definition.id.clone();
        let key = CheckKey { instance: registration.instance.id.clone(), check };
        check_table.put(registration, Source::Config);
        let refused = Outcome::Failure(Reason::ConnectionRefused);
        let observation = Observation::new(clock::now(), Duration::ZERO, refused);
        monitor.observe(&check_table.check(&key).unwrap(), &mut Machine::default(), observation);
    }
    check_table
}

#[tokio::test(start_paused = true)]
async fn what_fails_and_no_longer_exists_is_left_out_until_a_hub_is_back() {
    let has_hub = Arc::new(AtomicBool::new(true));
    let renews = Arc::clone(&has_hub);
    let (client, requests) = api::serve(move |url| match url.trim_end_matches('?') {
        it if it.ends_with("/leases/hub") => {
            let at = if renews.load(Relaxed) { clock::now() } else { clock::Timestamp::default() };
            Answer::Object(json!({ "spec": { "renewTime": at.to_string() } }))
        }
        "/api/v1/namespaces/shop/services/down"
        | "/api/v1/namespaces/shop/services/replaced"
        | "/api/v1/nodes/dead" => Answer::Object(json!({ "metadata": { "uid": "down" } })),
        "/api/v1/namespaces/shop/services/unknown" => Answer::Refusal(403, None),
        _ => Answer::Refusal(404, None),
    });
    let services = ["deleted", "down", "replaced", "unknown"].map(service);
    let check_table = failing(services.into_iter().chain(["dead", "removed"].map(peer)));
    let (deleted, found) = watch::channel(BTreeSet::new());
    let deletions = Deletions { client, hub_lease: "hub".to_owned(), check_table, deleted };
    let mut running = Box::pin(deletions.run());
    let mut after = async |seconds| {
        timeout(Duration::from_secs(seconds), &mut running).await.unwrap_err();
        found.borrow().iter().cloned().collect::<Vec<_>>().join(" ")
    };
    assert_eq!(after(55).await, "");
    assert_eq!(*requests.lock().unwrap(), ["0 hub list -", "30 hub list -"]);
    has_hub.store(false, Relaxed);
    assert_eq!(after(30).await, "deleted removed replaced");
    has_hub.store(true, Relaxed);
    assert_eq!(after(30).await, "");
}
