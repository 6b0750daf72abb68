//! The Consul API at several daemons that share a real etcd, and without it.

use rustix::process::Signal;
use serde_json::json;
use tokio::time::{Instant, sleep};

use rollcall_outbound::etcd::testing::Etcd;
use rollcall_store::{Tx, etcd::testing::Replica, kv::Entry, row};

use super::{backend::quick_etcd, *};
use crate::dns::{Directory as _, registry::Registered};

fn daemon(etcd: &Etcd) -> Rig {
    Rig::on(Some(Member::new(etcd, Replica::new(etcd, "/p/"), "/p/")))
}

/// Two daemons, and the node `node-1` in their catalog.
async fn daemons(etcd: &Etcd) -> (Rig, Rig) {
    (daemon(etcd).and_node().await, daemon(etcd))
}

fn web(id: &str) -> Value {
    json!({"Node": "ext", "Address": "10.0.0.9", "Service": {"Service": "web", "ID": id}})
}

impl Answered {
    fn index(&self) -> u64 {
        self.header("x-consul-index").parse().unwrap()
    }

    #[track_caller]
    fn begins(&self, status: u16, text: &str) {
        assert!(
            self.status == status && self.body.starts_with(text),
            "{} {}",
            self.status,
            self.body
        );
    }

    #[track_caller]
    fn lacks_leader(&self, why: &str) {
        self.begins(500, &format!("No cluster leader: {why}"));
    }
}

impl Rig {
    /// Writes rows in transactions that etcd takes.
    async fn fill(&self, count: usize, put: impl Fn(&mut Tx<'_>, usize)) {
        for start in (0..count).step_by(500) {
            let some = |tx: &mut Tx<'_>| {
                (start..count.min(start + 500)).for_each(|n| put(tx, n));
                Ok::<_, WriteError>(())
            };
            self.view.catalog().transact(some).await.unwrap();
        }
    }

    async fn blocks(&self) {
        while self.view.metrics.blocking_queries.get() == 0 {
            sleep(Duration::from_millis(5)).await;
        }
    }
}

#[tokio::test]
async fn increments_at_two_daemons_are_never_lost_and_seen_at_once() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = quick_etcd();
    let (a, b) = daemons(&etcd).await;
    a.put("/v1/kv/n?flags=0", "").await.says(200, "true");
    let count = async |writer: &Rig, reader: &Rig| {
        let mut done = 0;
        while done < 10 {
            let pair = writer.get("/v1/kv/n").await.json()[0].clone();
            let next = pair["Flags"].as_u64().unwrap() + 1;
            let uri = format!("/v1/kv/n?cas={}&flags={next}", pair["ModifyIndex"]);
            if writer.put(&uri, "").await.json() == true {
                done += 1;
                assert!(reader.get("/v1/kv/n").await.json()[0]["Flags"].as_u64() >= Some(next));
            }
        }
    };
    tokio::join!(count(&a, &b), count(&b, &a), count(&a, &b), count(&b, &a));
    assert_eq!(b.get("/v1/kv/n").await.json()[0]["Flags"], 40);
}

#[tokio::test]
async fn a_read_waits_for_a_mirror_that_lags() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = quick_etcd();
    let (a, b) = daemons(&etcd).await;
    let (store, writer) = (Arc::clone(a.view.catalog()), &a.shared.as_ref().unwrap().replica);
    for key in ["default", "index"] {
        let store = Arc::clone(&store);
        let set = move |tx: &mut Tx<'_>| {
            tx.set(Entry { key: key.into(), value: [].into(), flags: 0 });
            for n in 0..1000 {
                tx.put(row::Pair { key: format!("{key}/{n}").into(), ..Default::default() });
            }
            Ok::<_, WriteError>(())
        };
        // The other mirror cannot apply the write while its tables are locked.
        b.view
            .catalog()
            .inspect(|_| writer.block_on(async move { store.transact(set).await }))
            .unwrap();
        let query = if key == "index" {
            format!("stale&wait=1ms&index={}", a.index())
        } else {
            String::new()
        };
        let answer = b.get(&format!("/v1/kv/{key}?{query}")).await;
        assert_eq!((answer.status.as_u16(), answer.index()), (200, a.index()), "{key}");
    }
}

#[tokio::test]
async fn a_daemon_that_starts_later_shows_the_same_indexes() {
    const READS: [&str; 9] = [
        "health/service/web",
        "health/service/none",
        "health/state/any",
        "catalog/services",
        "catalog/node/ext",
        "kv/kept",
        "kv/gone",
        "kv/gone?recurse",
        "session/list",
    ];
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let indexes = async |rig: &Rig| {
        let mut indexes = Vec::new();
        for read in READS {
            indexes.push(rig.get(&format!("/v1/{read}")).await.index());
        }
        indexes
    };
    let etcd = quick_etcd();
    let old = daemon(&etcd);
    old.catalog(web("web-1")).await;
    for key in ["kept", "gone", "other"] {
        old.put(&format!("/v1/kv/{key}"), "").await.says(200, "true");
    }
    old.ask(Method::DELETE, "/v1/kv/gone").await.says(200, "true");
    let before = indexes(&old).await;
    let new = daemon(&etcd);
    let after = indexes(&new).await;
    assert!(before.iter().zip(&after).all(|(before, after)| before <= after));
    assert_eq!(indexes(&old).await, after);
    new.ask(Method::DELETE, "/v1/kv/other").await.says(200, "true");
    old.catalog(web("web-2")).await;
    assert_eq!(indexes(&old).await, indexes(&new).await);
}

#[tokio::test]
async fn a_blocking_query_moves_between_daemons_and_misses_nothing() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = quick_etcd();
    let (a, b) = daemons(&etcd).await;
    a.catalog(web("web-1")).await;
    let uri = |known: &Answered| format!("/v1/health/service/web?index={}&wait=2m", known.index());
    let first = a.get("/v1/health/service/web").await;
    let at_b = uri(&first);
    let (second, ()) = tokio::join!(b.get(&at_b), async {
        b.blocks().await;
        a.put("/v1/kv/unrelated", "").await.says(200, "true");
        a.catalog(web("web-2")).await;
    });
    assert_eq!(second.json().as_array().unwrap().len(), 2);
    // A daemon that has never seen the instance knows that its deletion is news.
    a.put("/v1/catalog/deregister", r#"{"Node": "ext", "ServiceID": "web-2"}"#).await;
    let (late, started) = (daemon(&etcd), Instant::now());
    let third = late.get(&uri(&second)).await;
    assert_eq!(third.json().as_array().unwrap().len(), 1);
    assert!(third.index() > second.index() && started.elapsed() < Duration::from_secs(120));
}

#[tokio::test]
async fn a_session_is_renewed_anywhere_and_ends_with_its_lease_and_a_delay_everywhere() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = quick_etcd();
    let (a, mut b) = daemons(&etcd).await;
    let _keeper = b.keep_sessions();
    let id = a.session(json!({"TTL": "100s", "LockDelay": "3s"})).await;
    let next = b.session(json!({})).await;
    b.put(&format!("/v1/kv/k?acquire={id}"), "").await.says(200, "true");
    a.put(&format!("/v1/kv/k?acquire={next}"), "").await.says(200, "false");
    let note = b.view.catalog().read().note(&format!("lease/{id}")).cloned().unwrap();
    let (client, lease) = (&a.shared.as_ref().unwrap().replica.client, note.text.parse().unwrap());
    let left = async || client.time_to_live(lease).await.unwrap().unwrap().as_secs();
    sleep(Duration::from_secs(3)).await;
    let (before, renewed) = (left().await, Instant::now());
    assert_eq!(b.put(&format!("/v1/session/renew/{id}"), "").await.json()[0]["ID"], json!(id));
    let after = left().await;
    let lowest = 199_u64.saturating_sub(renewed.elapsed().as_secs());
    assert!((lowest..=200).contains(&after) && (101..198).contains(&before), "{before}, {after}");
    let (index, ended) = (a.get("/v1/kv/k").await.index(), Instant::now());
    client.revoke(lease).await.unwrap();
    let released = a.get(&format!("/v1/kv/k?index={index}&wait=2m")).await.json();
    assert_eq!(released[0]["Session"], Value::Null);
    a.put(&format!("/v1/session/renew/{id}"), "").await.begins(404, "Session id");
    while a.put(&format!("/v1/kv/k?acquire={next}"), "").await.json() == false {
        assert!(ended.elapsed() < Duration::from_secs(120), "the delay does not end");
        sleep(Duration::from_millis(100)).await;
    }
    assert!(ended.elapsed() >= Duration::from_secs(3));
    assert_eq!(b.view.metrics.sessions_expired.get(), 1);
}

#[tokio::test]
async fn what_is_too_large_for_etcd_is_refused_whole_or_removed_in_steps() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = quick_etcd();
    let (a, b) = daemons(&etcd).await;
    let sets = (0..128).map(|n| json!({"KV": {"Verb": "set", "Key": format!("txn/{n}")}}));
    let done = a.put("/v1/txn", sets.collect::<Value>().to_string()).await.json();
    assert_eq!(done["Results"][127]["KV"]["ModifyIndex"], b.get("/v1/kv/txn/0").await.index());
    a.catalog(web("web")).await;
    a.fill(2500, |tx, n| {
        tx.put(row::Pair { key: format!("tree/{n}").into(), ..Default::default() });
        let instance = tx.instance("ext", "web").cloned().unwrap();
        tx.put(row::Service { id: format!("web-{n}").into(), ..instance });
    })
    .await;
    let tree = json!([{"KV": {"Verb": "delete-tree", "Key": "tree/"}}]).to_string();
    let refused = b.put("/v1/txn", tree).await;
    refused.begins(413, "the change was not made: it is too large for one etcd transaction");
    assert_eq!(b.view.catalog().read().pairs("tree/").count(), 2500);
    b.ask(Method::DELETE, "/v1/kv/tree/?recurse").await.says(200, "true");
    b.put("/v1/catalog/deregister", r#"{"Node": "ext"}"#).await.says(200, "true");
    a.get("/v1/kv/?keys&separator=/").await.says(200, r#"["txn/"]"#);
    a.get("/v1/catalog/node/ext").await.says(200, "null");
    a.get("/v1/catalog/services").await.says(200, "{}");
}

#[tokio::test]
async fn a_session_whose_locks_are_too_large_for_one_write_still_ends() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = quick_etcd();
    let (a, mut b) = daemons(&etcd).await;
    let _keeper = b.keep_sessions();
    for is_destroyed in [true, false] {
        let id = a.session(json!({"LockDelay": "0s"})).await;
        for key in 0..3 {
            let uri = format!("/v1/kv/{key}?acquire={id}");
            a.put(&uri, vec![b'x'; 400 << 10]).await.says(200, "true");
        }
        let index = a.get("/v1/session/list").await.index();
        if is_destroyed {
            a.put(&format!("/v1/session/destroy/{id}"), "").await.says(200, "true");
        } else {
            let check = row::Check { id: "serfHealth".into(), ..Default::default() };
            a.put_rows([check.on(&"node-1".into()).into()]).await;
        }
        a.get(&format!("/v1/session/list?index={index}&wait=2m")).await.says(200, "[]");
        let tables = a.view.catalog().read();
        assert!(
            tables.pairs("").all(|pair| pair.session.is_empty() && pair.value.len() == 400 << 10)
        );
    }
}

#[tokio::test]
async fn without_etcd_reads_are_marked_stale_and_writes_are_refused() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let mut etcd = quick_etcd();
    let a = daemon(&etcd).and_node().await;
    let session = a.session(json!({"TTL": "100s"})).await;
    a.put("/v1/kv/k", "1").await.says(200, "true");
    let index = a.index();
    let watch = format!("/v1/kv/k?consistent&index={index}&wait=2m");
    let (watched, ()) = tokio::join!(a.get(&watch), async {
        a.blocks().await;
        etcd.kill(0);
    });
    watched.lacks_leader("no consistent read is possible: etcd is unavailable");
    let read = json!([{"KV": {"Verb": "get", "Key": "k"}}]).to_string();
    for answer in
        [a.get("/v1/kv/k").await, a.get("/v1/kv/k?stale").await, a.put("/v1/txn", read).await]
    {
        assert!(answer.json().to_string().contains("MQ=="));
        assert_eq!(answer.header("x-consul-knownleader"), "false");
        assert_eq!(answer.header("x-consul-effective-consistency"), "stale");
        assert!(answer.header("x-consul-lastcontact").parse::<u64>().unwrap() >= 2000);
    }
    a.get("/v1/kv/k?consistent").await.lacks_leader("no consistent read");
    a.get("/v1/kv/k?max_stale=1s").await.lacks_leader("the catalog is older than max_stale");
    let ahead = a.get(&format!("/v1/kv/k?index={}", index + 1)).await;
    ahead.lacks_leader("this daemon has not seen index");
    for uri in ["/v1/kv/k", "/v1/session/create", &format!("/v1/session/renew/{session}")] {
        a.put(uri, "").await.lacks_leader("the change was not made: etcd is unavailable");
    }
    let late = Rig::on(Some(Member::new(&etcd, Replica::start(&etcd, "/p/"), "/p/")));
    late.get("/v1/health/service/web").await.lacks_leader("this daemon has no catalog yet");
    let is_ready = |rig: &Rig| Registered(Arc::clone(rig.view.catalog())).is_ready();
    assert!(is_ready(&a) && !is_ready(&late));
    etcd.restart(0);
    for rig in [&a, &late] {
        rig.shared.as_ref().unwrap().replica.wait_fresh();
        let answer = rig.get("/v1/kv/k?consistent").await;
        assert_eq!((answer.index(), answer.header("x-consul-knownleader")), (index, "true"));
        assert_eq!(rig.put(&format!("/v1/session/renew/{session}"), "").await.status, 200);
    }
}

#[tokio::test]
async fn a_write_that_etcd_does_not_answer_has_an_unknown_outcome() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = quick_etcd();
    let a = daemon(&etcd);
    a.put("/v1/kv/k", "1").await.says(200, "true");
    etcd.signal(0, Signal::STOP);
    let answer = a.put("/v1/kv/k", "2").await;
    etcd.signal(0, Signal::CONT);
    answer.lacks_leader("outcome unknown: the change may or may not be made");
}
