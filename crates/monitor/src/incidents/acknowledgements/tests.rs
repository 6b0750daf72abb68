//! Daemons alone and with a keeper in memory.

use tokio::time::timeout;

use rollcall_judge::incident::testing::World;

use super::*;
use crate::shared_list::{
    Error::{Unavailable, Write},
    testing::Memory,
};

fn sharing() -> (Memory, [Incidents; 2]) {
    let keeper = Memory::new();
    let both = [Incidents::default(), Incidents::default()];
    for daemon in &both {
        daemon.storage.share_through(keeper.clone());
    }
    (keeper, both)
}

fn outage(service: &str) -> World {
    let mut world = World::of(&[format!("{service}-1")]);
    world.fail(service).wait(5);
    world
}

fn incident(service: &str) -> Incident {
    outage(service).history.incidents().next().unwrap().clone()
}

fn names(daemon: &Incidents) -> Vec<String> {
    let mut all: Vec<_> =
        daemon.present().acknowledgements.iter().map(|it| it.by.clone()).collect();
    all.sort();
    all
}

#[tokio::test]
async fn a_change_is_on_disk_when_it_is_confirmed_and_one_that_cannot_be_written_is_not_made() {
    let (folder, web) = (tempfile::tempdir().unwrap(), incident("web"));
    let started = async || {
        let daemon = Incidents::default();
        daemon.load(folder.path()).await;
        daemon
    };
    let daemon = started().await;
    daemon.acknowledge((&web, None), "ada", "").await.unwrap();
    daemon.acknowledge((&web, None), "bob", "").await.unwrap();
    assert_eq!(names(&started().await), ["ada", "bob"]);
    daemon.withdraw((&web, None)).await.unwrap();
    assert!(names(&started().await).is_empty());
    std::fs::create_dir(folder.path().join("acknowledgements.json.new")).unwrap();
    assert!(matches!(
        daemon.acknowledge((&web, None), "ada", "").await,
        Err(Error::Unstored(Write(..)))
    ));
    assert!(names(&daemon).is_empty());
}

#[tokio::test]
async fn a_sample_that_began_before_an_acknowledgement_does_not_undo_it() {
    let daemon = Incidents::default();
    let sampled = IncidentState { is_sampled: true, ..IncidentState::clone(&daemon.present()) };
    daemon.acknowledge((&incident("web"), None), "ada", "").await.unwrap();
    daemon.publish_sampled(sampled);
    assert!(daemon.present().is_sampled);
    assert_eq!(names(&daemon), ["ada"]);
}

#[tokio::test(start_paused = true)]
async fn changes_at_two_daemons_at_once_are_both_kept() {
    let ((_, [a, b]), web, db) = (sharing(), incident("web"), incident("db"));
    tokio::try_join!(a.acknowledge((&web, None), "ada", ""), b.acknowledge((&db, None), "bob", ""))
        .unwrap();
    for daemon in [a, b] {
        daemon.refresh().await.unwrap();
        assert_eq!(names(&daemon), ["ada", "bob"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_that_began_before_a_change_does_not_undo_it() {
    let ((_, [daemon, _]), web) = (sharing(), incident("web"));
    let (mut read, pause) = (Box::pin(daemon.refresh()), Duration::from_millis(1));
    assert!(timeout(pause, &mut read).await.is_err());
    daemon.acknowledge((&web, None), "ada", "").await.unwrap();
    read.await.unwrap();
    assert_eq!(names(&daemon), ["ada"]);
}

#[tokio::test(start_paused = true)]
async fn without_the_keeper_nothing_changes() {
    let ((keeper, [daemon, _]), web) = (sharing(), incident("web"));
    daemon.acknowledge((&web, None), "ada", "").await.unwrap();
    *keeper.0.lock() = None;
    assert!(daemon.refresh().await.is_err());
    assert!(matches!(daemon.withdraw((&web, None)).await, Err(Error::Unstored(Unavailable(..)))));
    assert_eq!(names(&daemon), ["ada"]);

    let starting = Incidents::default();
    starting.expect_keeper();
    assert!(matches!(
        starting.acknowledge((&web, None), "ada", "").await,
        Err(Error::Unstored(Unavailable(..)))
    ));
}

#[tokio::test]
async fn a_full_list_takes_no_further_incident() {
    let (daemon, web, db) = (Incidents::default(), incident("web"), incident("db"));
    let one = daemon.acknowledge((&web, None), "ada", "").await.unwrap();
    daemon.show(&vec![one; MAX_KEPT]);
    assert!(matches!(daemon.acknowledge((&db, None), "bob", "").await, Err(Error::Full)));
    daemon.acknowledge((&web, None), "ada", "again").await.unwrap();
    assert_eq!(names(&daemon), ["ada"]);
}

#[tokio::test]
async fn a_team_withdraws_only_its_own_services() {
    let mut world = World::shop();
    let incident = world.fail("redis web api").wait(5).history.incidents().next().unwrap().clone();
    let only = |names: &str| names.split(' ').map(ArcStr::from).collect::<BTreeSet<_>>();
    let daemon = Incidents::default();
    daemon.acknowledge((&incident, Some(&only("web api"))), "ada", "").await.unwrap();
    assert_eq!(daemon.present().acknowledgement_of(&incident), None);
    daemon.acknowledge((&incident, Some(&only("redis"))), "bob", "").await.unwrap();
    assert!(daemon.present().acknowledgement_of(&incident).is_some());
    daemon.withdraw((&incident, Some(&only("web redis")))).await.unwrap();
    let left: Vec<_> = daemon.present().acknowledgements.iter().map(|it| it.only.clone()).collect();
    assert_eq!(left, [only("api")]);

    daemon.acknowledge((&incident, None), "eve", "").await.unwrap();
    let refused = daemon.withdraw((&incident, Some(&only("api")))).await;
    assert!(matches!(refused, Err(Error::Whole(_))));
    daemon.withdraw((&incident, None)).await.unwrap();
    assert!(names(&daemon).is_empty());
}

#[test]
fn only_a_daemon_that_has_known_everything_for_ten_minutes_drops_one() {
    let web = incident("web");
    let given = Acknowledgement::new(&web, "ada".into(), String::new(), web.began);
    let over = IncidentState {
        acknowledgements: [given].into(),
        is_sampled: true,
        ..IncidentState::default()
    };
    let with =
        |world: &World| IncidentState { history: world.history.clone().into(), ..over.clone() };
    let mut joined = World::of(&["web-1"]);
    joined.wait(60).fail("web").wait(5);
    for (name, between, dropped) in [
        ("unknown", over.clone(), 1),
        ("closed", with(outage("web").heal("web").wait(400)), 1),
        ("ended", with(outage("web").heal("web").wait(60)), 0),
        ("open", with(&outage("web")), 0),
        ("known only from later on", with(&joined), 0),
        ("stale", IncidentState { is_stale: true, ..over.clone() }, 0),
        ("starting", IncidentState { is_warming_up: true, ..over.clone() }, 0),
    ] {
        let (mut unused, start) = (Unused::default(), Instant::now());
        assert!(unused.due(&over, start).is_empty(), "{name}");
        assert!(unused.due(&between, start + UNUSED_FOR / 2).is_empty(), "{name}");
        assert_eq!(unused.due(&over, start + UNUSED_FOR).len(), dropped, "{name}");
    }
}
