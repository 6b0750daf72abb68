//! Instances and nodes with many checks, and many aliases.

use rollcall_model::limits::MAX_ALIASES_RESOLVED;

use super::*;

fn ttl(id: &str, service: &str) -> Value {
    json!({"ID": id, "Name": "beat", "ServiceID": service, "TTL": "1h"})
}

#[tokio::test(start_paused = true)]
async fn one_check_among_many_comes_changes_and_goes_without_disturbing_the_others() {
    for service in ["web-1", ""] {
        let rig = Rig::new().await;
        rig.put(web()).await.unwrap();
        for n in 0..20 {
            rig.put_check(ttl(&format!("c{n}"), service)).await.unwrap();
            rig.agrees();
        }
        assert_eq!(rig.row("c19").run, "beat-20");
        rig.heartbeat("c3", "passing", "three").await;
        rig.heartbeat("c4", "passing", "four").await;
        let other = rig.check_table.check(&rig.key("c3")).unwrap();

        rig.put_check(json!({"ID": "c4", "Name": "beat", "ServiceID": service, "TTL": "1m"}))
            .await
            .unwrap();
        rig.agrees();
        rig.publish().await;
        assert_eq!(rig.said("c4"), "passing four");
        rig.agent.deregister_check("c4").await.unwrap();
        rig.agrees();
        rig.put_check(ttl("c4", service)).await.unwrap();
        rig.agrees();
        rig.publish().await;
        assert_eq!((&*rig.said("c4"), &*rig.row("c4").run), ("critical", "beat-5"));

        assert!(Arc::ptr_eq(&other, &rig.check_table.check(&rig.key("c3")).unwrap()));
        for n in 0..20 {
            rig.agent.deregister_check(&format!("c{n}")).await.unwrap();
            rig.agrees();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_check_table_follows_checks_that_come_and_go_before_any_is_scheduled() {
    let rig = Rig::new().await;
    for n in 0..20 {
        rig.put_check(ttl(&format!("c{n}"), "")).await.unwrap();
    }
    rig.heartbeat("c1", "passing", "before").await;
    let turn = rig.agent.reconciler.turn.write().await;
    let (again, new) = (rig.put_check(ttl("c1", "")), rig.put_check(ttl("new", "")));
    let gone = |id| rig.agent.deregister_check(id);
    let done =
        tokio::join!(biased; gone("c0"), gone("c1"), gone("c2"), again, new, async { drop(turn) });
    assert!(matches!(done, (Ok(()), Ok(()), Ok(()), Ok(()), Ok(()), ())), "{done:?}");
    rig.agrees();
    rig.publish().await;
    assert_eq!(rig.freshest("c1").status, Health::Critical);
}

#[tokio::test(start_paused = true)]
async fn more_checks_than_can_be_registered_run_after_a_restart() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    let like = rig.row(WEB);
    let written = rig.store.write(|tx| {
        for id in (0..1200).map(|n| ArcStr::from(format!("c{n}"))) {
            tx.put(Check { id: id.clone(), ..like.clone() }.run_as(id));
        }
        Ok::<_, WriteError>(())
    });
    written.await.unwrap();
    let rig = rig.restarted().await;
    assert_eq!(rig.check_table.checks().len(), 1201);
    rig.put(web()).await.unwrap();
    rig.heartbeat("c1199", "passing", "still here").await;
    assert_eq!(rig.said("c1199"), "passing still here");
    assert!(matches!(rig.put_check(ttl("new", "web-1")).await, Err(Refused::Invalid(_))));
}

#[tokio::test(start_paused = true)]
async fn a_change_reaches_the_end_of_a_chain_that_is_longer_than_what_is_resolved() {
    let rig = Rig::new().await.without_guard();
    let last = MAX_ALIASES_RESOLVED + 2;
    rig.put(json!({"Name": "s0", "Check": {"TTL": "1h"}})).await.unwrap();
    for n in 1..=last {
        let check = json!({"AliasService": format!("s{}", n - 1)});
        rig.put(json!({"Name": format!("s{n}"), "Check": check})).await.unwrap();
    }
    rig.publish().await;
    assert_eq!(rig.row(&format!("service:s{last}")).status, Health::Critical);
    rig.heartbeat("service:s0", "passing", "").await;
    rig.settle().await;
    // The last one goes by the row of the first, which has not been published yet.
    let status = |n: usize| rig.freshest(&format!("service:s{n}")).status;
    assert_eq!((status(last - 1), status(last)), (Health::Passing, Health::Critical));
    rig.publish().await;
    assert_eq!(status(last), Health::Passing);
}
