//! Requests while a restarted daemon still schedules what is in the store.

use super::{
    configured::{assigned, registration},
    *,
};

/// A store with `n` web servers that have reported to be well, as left by a daemon.
async fn left(n: usize) -> (Arc<Store>, Checkpoint) {
    let rig = Rig::new().await;
    for n in 0..n {
        rig.put(numbered(n)).await.unwrap();
        rig.heartbeat(&format!("service:web-{n}"), "passing", "well").await;
    }
    rig.publish().await;
    let (store, snapshot) = (Arc::clone(&rig.store), rig.check_table.snapshot());
    rig.end().await;
    (store, snapshot)
}

fn numbered(n: usize) -> Value {
    json!({"ID": format!("web-{n}"), "Name": "web", "Port": 80, "Check": {"TTL": "10s"}})
}

/// An instance of the configuration that reports every ten seconds.
fn timed() -> Registration {
    let ttl = rollcall_probe::ProbeSpec::Ttl(Duration::from_secs(10));
    Registration { checks: vec![assigned("beat", &ttl)], ..registration("db", "db-1", &[]) }
}

#[tokio::test(start_paused = true)]
async fn what_is_not_scheduled_yet_is_so_when_somebody_needs_it() {
    let (store, snapshot) = left(4).await;
    let rig = Rig::waking(store, "node-1", snapshot).await;
    assert!(rig.check_table.list().is_empty());
    rig.heartbeat("service:web-0", "warning", "hot").await;
    rig.agent.maintain("web-1", Some("disk".into())).await.unwrap();
    rig.agent.deregister("web-2").await.unwrap();
    rig.put(numbered(3)).await.unwrap();
    assert_eq!(rig.check_table.list().len(), 3);
    assert_eq!(rig.check_table.instance("web-3").unwrap().status().as_str(), "passing");
    rig.agent.resume().await;
    rig.publish().await;
    rig.agrees();
    let statuses = rig.check_table.list().into_iter().map(|listed| listed.status().as_str());
    assert_eq!(statuses.collect::<Vec<_>>(), ["warning", "maintenance", "passing"]);
    assert_eq!(rig.transitions().len(), 2, "{:?}", rig.transitions());
}

#[tokio::test(start_paused = true)]
async fn configured_checks_are_heard_once_the_configuration_is_applied() {
    let rig = Rig::new().await;
    rig.agent.configure(vec![timed()]).await;
    rig.heartbeat("db-1:beat", "passing", "well").await;
    let (store, snapshot) = (Arc::clone(&rig.store), rig.check_table.snapshot());
    rig.end().await;
    let rig = Rig::waking(store, "node-1", snapshot).await;
    let mut heard = std::pin::pin!(rig.heartbeat("db-1:beat", "critical", "full"));
    assert!(futures_util::poll!(heard.as_mut()).is_pending());
    let out = rig.agent.maintain("db-1", Some("disk".into()));
    let ((), out, _) = tokio::join!(heard, out, rig.agent.configure(vec![timed()]));
    out.unwrap();
    rig.publish().await;
    assert_eq!(rig.said("db-1:beat"), "critical full");
    assert_eq!(rig.check_table.instance("db-1").unwrap().status().as_str(), "maintenance");
}

#[tokio::test(start_paused = true)]
async fn what_changes_after_it_was_read_is_scheduled_as_it_is_now() {
    let (store, snapshot) = left(6).await;
    let rig = Rig::waking(store, "node-1", snapshot).await;
    let (to, mut described) = mpsc::channel(1);
    let agent = Arc::clone(&rig.agent);
    let reading = tokio::task::spawn_blocking(move || agent.reconciler.describe_all(&to));
    let described = described.recv().await.unwrap();
    reading.await.unwrap();
    assert_eq!(described.len(), 6);
    rig.agent.deregister("web-0").await.unwrap();
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 81})).await.unwrap();
    rig.agent.deregister("web-2").await.unwrap();
    rig.put(numbered(2)).await.unwrap();
    // By somebody who does not schedule it.
    let moved = |tx: &mut Tx<'_>| {
        let row = tx.instance("node-1", "web-3").cloned().unwrap();
        Ok::<_, WriteError>(tx.put(Service { port: 82, ..Service::clone(&row) }))
    };
    rig.store.write(moved).await.unwrap();
    let gone = |tx: &mut Tx<'_>| {
        Ok::<_, WriteError>(tx.delete(Key::Service("node-1".into(), "web-4".into())))
    };
    rig.store.write(gone).await.unwrap();
    rig.agent.reconciler.resume_some(described);
    // The command to run it has not been sent yet.
    rig.heartbeat("service:web-5", "passing", "well").await;
    rig.check_table.flush().await;
    rig.agrees();
    let all = rig.check_table.list();
    let known: Vec<_> = all
        .iter()
        .map(|listed| format!("{} {}", listed.instance.id, listed.status().as_str()))
        .collect();
    assert_eq!(known, ["web-1 passing", "web-2 unknown", "web-3 passing", "web-5 passing"]);
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_goes_before_it_is_scheduled_leaves_no_maintenance() {
    let (store, _) = left(1).await;
    let rig = Rig::waking(store, "node-1", Checkpoint::default()).await;
    rig.agent.maintain("web-0", Some("disk".into())).await.unwrap();
    let rig = Rig::waking(Arc::clone(&rig.store), "node-1", Checkpoint::default()).await;
    rig.agent.deregister("web-0").await.unwrap();
    rig.put(numbered(0)).await.unwrap();
    rig.agent.resume().await;
    assert_eq!(rig.check_table.instance("web-0").unwrap().maintenance, None);
}
