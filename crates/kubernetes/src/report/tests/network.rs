//! The paths of an agent's node.

use super::*;

impl Rig {
    async fn lose(&self, path: Path, all_but_one_of: u16, then_wait: u64) {
        self.network.losses.lock().insert(path, all_but_one_of);
        sleep(Duration::from_secs(then_wait)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn what_passes_has_never_passed_or_loses_some_probes_is_not_reported() {
    let rig = Rig::new("", Arc::default());
    rig.network.losses.lock().insert(Path::Services, 0);
    let script = async {
        sleep(Duration::from_secs(595)).await;
        assert_eq!(rig.network.probes.load(Relaxed), 60 + 13);
        rig.lose(Path::Dns, 2, 600).await;
    };
    assert_eq!(rig.run(script).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_reported_and_outlasts_its_agent() {
    let first = Rig::new("", Arc::default());
    let script = async {
        sleep(Duration::from_secs(5)).await;
        first.lose(Path::Dns, 0, 20).await;
    };
    assert_eq!(first.run(script).await, ["10:(node)"]);
    let rig = Rig::new("", Arc::clone(&first.server));
    rig.network.losses.lock().insert(Path::Dns, 0);
    let script = async {
        sleep(Duration::from_secs(95)).await;
        rig.lose(Path::Dns, 1, 600).await;
    };
    let writes = rig.run(script).await;
    let entries: Vec<_> = writes.iter().map(|it| it.split_once(':').unwrap().1).collect();
    assert_eq!(entries, ["(node)", "(node)", ""], "{writes:?}");
}

#[tokio::test(start_paused = true)]
async fn it_is_in_the_same_report_as_the_first_pod_that_it_takes_down() {
    let rig = Rig::new("a", Arc::default());
    let script = async {
        sleep(Duration::from_secs(12)).await;
        rig.lose(Path::Dns, 0, 1).await;
        rig.observe("a", FAILS, 5).await;
    };
    assert_eq!(rig.run(script).await, ["13:(node)a"]);
}

#[tokio::test(start_paused = true)]
async fn services_are_not_blamed_while_no_other_node_answers() {
    let rig = Rig::new("", Arc::default());
    let mut peer = discovered(SourceId("outside"), "p", "p").registration;
    peer.instance.meta = Arc::new([(discovered::PEER_NODE.into(), "1".into())].into());
    rig.world.observed.check_table.put(peer, Source::Config);
    let script = async {
        rig.observe("p", Outcome::Success, 1).await;
        rig.observe("p", Outcome::Failure(Reason::TimeoutConnect), 0).await;
        rig.lose(Path::Services, 0, 60).await;
        rig.observe("p", Outcome::Success, 1).await;
    };
    // The peer is reported meanwhile.
    assert_eq!(rig.run(script).await, ["1:(peer)", "61:(node)"]);
}
