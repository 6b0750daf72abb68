//! Two replicas and a Lease, in paused time.

use std::{
    future::pending,
    io,
    sync::atomic::{AtomicU16, Ordering::Relaxed},
};

use http::{Method, Request, Response};
use http_body_util::BodyExt as _;
use kube::client::Body;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

use rollcall_monitor::hub::Role::{self, LastLeader, Leader, Standby};
use rollcall_runtime::metrics::Daemon;

use super::*;
use crate::hub::{
    lease::{Election, leads},
    state::{State, Store},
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

/// An API server with one object, which is missing while it is null.
async fn answer(
    request: Request<Body>,
    lease: &Mutex<Value>,
    status: u16,
) -> io::Result<Response<Body>> {
    if status == 0 || request.uri().path().ends_with("/pods") {
        return pending().await;
    }
    let (head, body) = request.into_parts();
    let sent = serde_json::from_slice::<Value>(&body.collect().await.unwrap().to_bytes()).ok();
    let mut lease = lease.lock();
    let version = lease["metadata"]["resourceVersion"].clone();
    let code = match sent.filter(|_| status == 200) {
        Some(sent) if head.method == Method::POST && lease.is_null() => {
            *lease = sent;
            lease["metadata"]["resourceVersion"] = "2".into();
            200
        }
        _ if lease.is_null() => 404,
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
        assert!(Contact::fence(both[0].election.contact.subscribe(), 0).is_open());
        both[1].status.store(200, Relaxed);
        after(6, &both).await;
        both[0].status.store(200, Relaxed);
        assert_eq!(after(60, &both).await, [Leader, Standby]);
    }))
    .await;
}

/// A leader that reaches no other replica takes itself for cut off, and stands by.
#[tokio::test]
async fn a_replica_that_is_not_ready_has_been_reached() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let replica = listener.local_addr().unwrap();
    let server = async {
        let answers = [(503, "cannot get leases"), (200, "rollcall is ready, and leads")];
        for (status, text) in answers {
            let mut request = BufReader::new(listener.accept().await.unwrap().0).lines();
            while request.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
            let response = format!("HTTP/1.1 {status} \r\nconnection: close\r\n\r\n{text}\n");
            request.get_mut().write_all(response.as_bytes()).await.unwrap();
        }
    };
    let leader = async {
        assert_eq!(Box::pin(leads(replica)).await, Some(false));
        assert_eq!(Box::pin(leads(replica)).await, Some(true));
    };
    tokio::join!(server, leader);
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

#[tokio::test(start_paused = true)]
async fn a_lease_that_is_missing_is_created_and_keeps_its_holder() {
    let lease = Arc::new(Mutex::new(Value::Null));
    let both = ["a", "b"].map(|name| Replica::new(name, &lease));
    Box::pin(beside(&both, async {
        assert_eq!(after(5, &both).await, [Leader, Standby]);
        lease.lock()["metadata"]["labels"] = json!({ "managed-by": "Helm" });
        after(4, &both).await;
        // The standby is the first to miss it.
        *lease.lock() = Value::Null;
        both[0].status.store(500, Relaxed);
        assert_eq!(after(4, &both).await, [Leader, Standby]);
        assert_eq!(lease.lock()["metadata"]["labels"]["managed-by"], "Helm");
        both[0].status.store(200, Relaxed);
        assert_eq!(after(60, &both).await, [Leader, Standby]);
    }))
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_config_map_that_is_missing_is_created_with_all_that_it_had() {
    let object = Arc::new(Mutex::new(Value::Null));
    let store = || Store::new(Replica::new("a", &object).election.client, "hub");
    let state = |it| {
        State::new(Verdicts::default(), Arc::default(), [("file".to_owned(), json!(it))].into())
    };
    let (mut leader, requests) = (store(), [("web".into(), "upgrade".into())].into());
    assert_eq!(leader.read().await.unwrap(), None);
    leader.write(state(1)).await.unwrap();
    leader.clone().write_maintenance(&[].into(), &requests).await.unwrap();

    *object.lock() = Value::Null;
    assert!(leader.refresh().await.unwrap());
    assert_eq!(store().read().await.unwrap(), Some(state(1)));
    *object.lock() = Value::Null;
    leader.write(state(2)).await.unwrap();
    assert_eq!(store().read().await.unwrap(), Some(state(2)));
    assert_eq!(store().read_maintenance().await.unwrap(), requests);

    object.lock()["binaryData"].take();
    assert!(!leader.refresh().await.unwrap(), "one that was emptied has to be written again");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_was_frozen_sends_nothing_more_of_that_term() {
    // Whether another has taken over, the API server's answer after the waking, and the role in the end.
    for (others, status, role) in [(1, 200, Standby), (1, 0, Standby), (0, 200, Leader)] {
        let both = replicas();
        let (contact, mut first) =
            (&both[0].election.contact, Box::pin(both[0].election.run(|| true)));
        let mut run =
            async |millis| timeout(Duration::from_millis(millis), &mut first).await.unwrap_err();
        run(5000).await;
        let fence = || Contact::fence(contact.subscribe(), contact.borrow().term);
        let old = fence();
        assert!(old.is_open());
        let freeze = || sleep(Duration::from_secs(35));
        tokio::join!(freeze(), Box::pin(beside(&both[1..][..others], freeze())));
        both[0].status.store(status, Relaxed);
        for _ in 0..120 {
            assert!(!old.is_open());
            run(100).await;
        }
        assert_eq!((both[0].role(), fence().is_open()), (role, role == Leader));
    }
}
