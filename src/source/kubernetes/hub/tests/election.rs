//! Two replicas and a Lease, in paused time.

use std::{
    future::pending,
    io,
    sync::atomic::{AtomicU16, Ordering::Relaxed},
};

use http::{Method, Request, Response};
use http_body_util::BodyExt as _;
use kube::client::Body;

use super::*;
use crate::{
    monitor::hub::Role::{self, LastLeader, Leader, Standby},
    runtime::metrics::Daemon,
    source::kubernetes::hub::lease::Election,
};

struct Replica {
    election: Election,
    /// The API server's answer to it, unless that is 200. At 0 it is cut off.
    status: Arc<AtomicU16>,
}

impl Replica {
    fn new(identity: &str, lease: &Arc<Mutex<Value>>) -> Self {
        let status = Arc::new(AtomicU16::new(200));
        let shared = (Arc::clone(lease), Arc::clone(&status));
        let service = tower::service_fn(move |request: Request<Body>| {
            let (lease, status) = (Arc::clone(&shared.0), shared.1.load(Relaxed));
            async move { answer(request, &lease, status).await }
        });
        let election = Election {
            client: Client::new(service, "rollcall"),
            name: "hub".to_owned(),
            identity: identity.to_owned(),
            port: None,
            metrics: Metrics::register_for_hub(&Daemon::new()),
            contact: watch::Sender::default(),
        };
        Self { election, status }
    }

    fn role(&self) -> Role {
        self.election.contact.borrow().role
    }
}

async fn answer(
    request: Request<Body>,
    lease: &Mutex<Value>,
    status: u16,
) -> io::Result<Response<Body>> {
    if status == 0 || !request.uri().path().ends_with("/leases/hub") {
        return pending().await;
    }
    let (head, body) = request.into_parts();
    let sent = serde_json::from_slice::<Value>(&body.collect().await.unwrap().to_bytes()).ok();
    let mut lease = lease.lock();
    let version = lease["metadata"]["resourceVersion"].clone();
    let code = match sent.filter(|_| head.method == Method::PUT && status == 200) {
        Some(sent) if sent["metadata"]["resourceVersion"] != version => 409,
        Some(sent) => {
            *lease = sent;
            lease["metadata"]["resourceVersion"] = format!("{}1", version.as_str().unwrap()).into();
            200
        }
        None => status,
    };
    let refusal = json!({ "kind": "Status", "status": "Failure", "code": code, "message": "cannot get leases" });
    let body = if code == 200 { &*lease } else { &refusal }.to_string().into_bytes();
    Ok(Response::builder().status(code).body(body.into()).unwrap())
}

fn replicas() -> [Replica; 2] {
    let lease =
        Arc::new(Mutex::new(json!({ "metadata": { "name": "hub", "resourceVersion": "1" } })));
    ["a", "b"].map(|name| Replica::new(name, &lease))
}

/// Runs a test beside the campaigns of replicas, of which the first is able to lead from the start.
async fn beside(replicas: &[Replica], test: impl Future<Output = ()>) {
    let campaigns = replicas.iter().enumerate().map(|(nth, it)| {
        let began = Instant::now();
        Box::pin(it.election.run(move || nth == 0 || began.elapsed().as_secs() > 0))
    });
    tokio::select! {
        _ = futures_util::future::join_all(campaigns) => {}
        () = test => {}
    }
}

async fn after(seconds: u64, replicas: &[Replica; 2]) -> [Role; 2] {
    sleep(Duration::from_secs(seconds)).await;
    replicas.each_ref().map(Replica::role)
}

#[tokio::test(start_paused = true)]
async fn the_standby_takes_a_lease_that_has_not_been_renewed_for_fifteen_seconds() {
    let both = replicas();
    Box::pin(beside(&both, async {
        assert_eq!(after(61, &both).await, [Leader, Standby]);
        both[0].status.store(0, Relaxed);
        assert_eq!(after(13, &both).await, [LastLeader, Standby]);
        assert_eq!(after(6, &both).await, [LastLeader, Leader]);
        both[0].status.store(200, Relaxed);
        assert_eq!(after(7, &both).await, [Standby, Leader]);
    }))
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_api_server_changes_no_leader() {
    let both = replicas();
    Box::pin(beside(&both, async {
        after(5, &both).await;
        for replica in &both {
            replica.status.store(0, Relaxed);
            // The standby has then seen the last renewal.
            after(3, &both).await;
        }
        assert_eq!(after(300, &both).await, [LastLeader, Standby]);
        both[1].status.store(200, Relaxed);
        after(6, &both).await;
        both[0].status.store(200, Relaxed);
        assert_eq!(after(60, &both).await, [Leader, Standby]);
    }))
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_resigns_is_followed_at_once() {
    let both = replicas();
    Box::pin(beside(&both, async { _ = after(5, &both).await })).await;
    both[1].election.resign().await;
    Box::pin(beside(&both[1..], async { assert_eq!(after(1, &both).await[1], Standby) })).await;
    both[0].election.resign().await;
    Box::pin(beside(&both[1..], async { assert_eq!(after(1, &both).await[1], Leader) })).await;
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_may_not_use_the_lease_says_so() {
    let both = replicas();
    both[0].status.store(403, Relaxed);
    Box::pin(beside(&both, async { assert_eq!(after(5, &both).await, [Standby, Leader]) })).await;
    assert_eq!(both[0].election.contact.borrow().refusal.as_deref(), Some("cannot get leases"));
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_judge_goes_on_until_another_has_the_lease() {
    let (both, began) = (replicas(), Instant::now());
    let failing = Box::pin(both[0].election.run(|| began.elapsed().as_secs() < 10));
    let others = async {
        assert_eq!(after(1, &both).await, [Leader, Standby]);
        Box::pin(beside(&both[1..], async {
            assert_eq!(after(20, &both).await, [LastLeader, Standby]);
            assert_eq!(after(10, &both).await, [Standby, Leader]);
        }))
        .await;
    };
    tokio::select! {
        () = failing => unreachable!(),
        () = others => {}
    }
}
