//! Pages follow the verdict on a service, whichever of its checks fail.

use super::*;

/// Instances `1` to `3` with the checks `a`, `b` and `c`, none of which has a status.
fn three(folder: &Path) -> Rig {
    let rig = Rig::new(folder, &[]);
    for id in ["1", "2", "3"] {
        rig.world.register_with(id, &["a", "b", "c"]);
    }
    rig
}

impl Rig {
    fn pass_all(&self) {
        for check in self.instances().iter().flat_map(|view| &view.checks) {
            self.observe(&format!("{}:{}", check.instance, check.definition.id), Outcome::Success);
        }
    }

    /// The checks of the pages that begin (`+`) or end (`-`) within two seconds of these results.
    async fn pages_after(&self, targets: &[&str], outcome: Outcome) -> String {
        for target in targets {
            self.observe(target, outcome);
        }
        sleep(Duration::from_secs(2)).await;
        let pages = self.sent.take().into_iter().filter(|it| it.severity() == "critical");
        let sign = |alert: &Alert| if alert.is_end() { '-' } else { '+' };
        let words: Vec<_> =
            pages.map(|it| format!("{}{}", sign(&it), it.labels["check"])).collect();
        words.join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn instances_that_fail_different_checks_are_one_page() {
    let folder = tempfile::tempdir().unwrap();
    let rig = three(folder.path());
    rig.pass_all();
    rig.run(async {
        assert_eq!(rig.pages_after(&["3:c"], FAILS).await, "");
        assert_eq!(rig.pages_after(&["2:b"], FAILS).await, "+b");
        assert_eq!(rig.pages_after(&["1:a"], FAILS).await, "");
        assert_eq!(rig.pages_after(&["2:b"], Outcome::Success).await, "", "two of three fail");
        assert_eq!(rig.pages_after(&["1:a", "3:c"], Outcome::Success).await, "-b");
        assert_eq!(rig.pages_after(&["1:a", "2:a", "1:c", "3:c"], FAILS).await, "+a +c");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_check_that_only_one_instance_has_does_not_page() {
    let folder = tempfile::tempdir().unwrap();
    let rig = three(folder.path());
    rig.world.register_with("4", &["a", "disk"]);
    rig.pass_all();
    rig.run(async { assert_eq!(rig.pages_after(&["4:disk"], FAILS).await, "") }).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_restart_a_page_keeps_its_check_whichever_is_probed_first() {
    let folder = tempfile::tempdir().unwrap();
    let before = three(folder.path());
    before.pass_all();
    before
        .run(async { assert_eq!(before.pages_after(&["1:a", "2:b", "3:c"], FAILS).await, "+a") })
        .await;
    let rig = three(folder.path());
    rig.run(async {
        assert_eq!(rig.pages_after(&["2:b", "3:c"], FAILS).await, "");
        assert_eq!(rig.pages_after(&["1:a"], FAILS).await, "+a");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn instances_that_are_not_probed_yet_may_serve_however_long_that_takes() {
    let folder = tempfile::tempdir().unwrap();
    let rig = three(folder.path());
    rig.run(async {
        assert_eq!(rig.pages_after(&["1:a"], FAILS).await, "");
        sleep(Duration::from_secs(600)).await;
        assert_eq!(rig.pages_after(&[], FAILS).await, "");
    })
    .await;
}

#[test]
fn daemons_choose_the_check_that_the_catalog_shows_to_have_failed_first_at_a_live_daemon() {
    let rig = Rig::new("".as_ref(), &[]);
    rig.world.register_with("1", &["a", "b"]);
    rig.pass_all();
    rig.observe("1:a", FAILS);
    let row = |instance: &str, check: &str, status, since| SharedCheck {
        instance: instance.parse().unwrap(),
        whole: None,
        check: check.parse().ok(),
        status,
        is_silent: false,
        is_own: instance == "n1/1",
        since: clock::Timestamp::from_seconds(since),
    };
    let rules = Rules::new(&AlertingConfig::default(), ALONE);
    for (own_since, has_failed, pages) in [(1, false, 1), (3, false, 0), (3, true, 1)] {
        let catalog = [
            row("n1/1", "a", Status::Critical, own_since),
            row("n2/2", "a", Status::Passing, 0),
            SharedCheck { is_silent: has_failed, ..row("n2/2", "b", Status::Critical, 2) },
        ];
        let firing = evaluate(&rules, &rig.instances(), &catalog, clock::now()).firing;
        assert_eq!(firing.iter().filter(|it| it.severity() == "critical").count(), pages);
    }
}

#[test]
fn the_parts_of_an_instance_count_once_and_by_the_worst_that_is_in_service() {
    use crate::judge::service::State::{Critical, Inconclusive, Maintenance, Passing};
    let pages = |all: &[(Option<u64>, _)]| {
        let all = all.iter().map(|(whole, state)| (*whole, (*state, false)));
        page::Tally::of_instances(all.collect()).counts().pages()
    };
    assert!(pages(&[(Some(1), Passing), (Some(1), Critical), (Some(1), Passing)]));
    assert!(!pages(&[(Some(1), Inconclusive), (Some(1), Passing), (None, Critical)]));
    assert!(pages(&[(Some(1), Maintenance), (Some(1), Critical)]));
    assert!(!pages(&[(Some(1), Critical), (None, Passing), (Some(1), Critical)]));
    assert!(pages(&[(None, Critical), (Some(1), Passing), (None, Critical), (Some(1), Passing)]));
}

#[tokio::test(start_paused = true)]
async fn alerts_that_maintenance_ends_say_so() {
    let folder = tempfile::tempdir().unwrap();
    let rig = Rig::new(folder.path(), &["a"]);
    rig.run(async {
        for closed_by in [None, Some("maintenance")] {
            rig.observe("a", FAILS);
            assert_eq!(rig.sent_within(5).await, "+* +a");
            match closed_by {
                Some(_) => rig.world.begin_maintenance("a"),
                None => rig.observe("a", Outcome::Success),
            }
            sleep(Duration::from_millis(5)).await;
            for alert in rig.sent.borrow().iter() {
                assert_eq!(alert.annotations.get("closed_by").map(String::as_str), closed_by);
            }
            assert_eq!(rig.sent_within(0).await, "-* -a");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_page_of_a_renamed_check_stays_until_the_new_one_has_a_verdict() {
    for (outcome, expected) in [(FAILS, "+new -tcp"), (Outcome::Success, "-tcp")] {
        let folder = tempfile::tempdir().unwrap();
        let rig = Rig::new(folder.path(), &["1"]);
        rig.run(async {
            assert_eq!(rig.pages_after(&["1"], FAILS).await, "+tcp");
            rig.world.register_with("1", &["new"]);
            assert_eq!(rig.pages_after(&[], FAILS).await, "");
            assert_eq!(rig.pages_after(&["1:new"], outcome).await, expected);
        })
        .await;
    }
}
