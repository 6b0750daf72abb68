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
        let pages = pages.filter(|it| {
            let (check, mut begun) = (&it.labels["check"], self.paged.borrow_mut());
            if it.is_end() { begun.remove(check) } else { begun.insert(check.clone()) }
        });
        let sign = |alert: &Alert| if alert.is_end() { '-' } else { '+' };
        let words: Vec<_> =
            pages.map(|it| format!("{}{}", sign(&it), it.labels["check"])).collect();
        words.join(" ")
    }

    async fn pages_once_closed(&self) -> String {
        sleep(Duration::from_secs(90)).await;
        self.pages_after(&[], FAILS).await
    }
}

#[tokio::test(start_paused = true)]
async fn instances_that_fail_different_checks_are_one_page() {
    let folder = Folder::new();
    let rig = three(folder.path());
    rig.pass_all();
    rig.run(async {
        assert_eq!(rig.pages_after(&["3:c"], FAILS).await, "");
        assert_eq!(rig.pages_after(&["2:b"], FAILS).await, "+c");
        assert_eq!(rig.pages_after(&["1:a"], FAILS).await, "");
        assert_eq!(rig.pages_after(&["3:c"], Outcome::Success).await, "", "two of three fail");
        assert_eq!(rig.pages_after(&["1:a", "2:b"], Outcome::Success).await, "");
        assert_eq!(rig.pages_once_closed().await, "-c");
        assert_eq!(rig.pages_after(&["1:a", "2:a", "1:c", "3:c"], FAILS).await, "+a +c");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_check_that_only_one_instance_has_does_not_page() {
    let folder = Folder::new();
    let rig = three(folder.path());
    rig.world.register_with("4", &["a", "disk"]);
    rig.pass_all();
    rig.run(async { assert_eq!(rig.pages_after(&["4:disk"], FAILS).await, "") }).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_restart_a_page_keeps_its_check_whichever_is_probed_first() {
    let folder = Folder::new();
    let before = three(folder.path());
    before.pass_all();
    before
        .run(async { assert_eq!(before.pages_after(&["1:a", "2:b", "3:c"], FAILS).await, "+a") })
        .await;
    let rig = three(folder.path()).restarting(Some(&before));
    rig.run(async {
        assert_eq!(rig.pages_after(&["2:b", "3:c"], FAILS).await, "");
        assert_eq!(rig.pages_after(&["1:a"], FAILS).await, "+a");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn instances_that_are_not_probed_yet_may_serve_however_long_that_takes() {
    let folder = Folder::new();
    let rig = three(folder.path());
    rig.run(async {
        assert_eq!(rig.pages_after(&["1:a"], FAILS).await, "");
        sleep(Duration::from_secs(600)).await;
        assert_eq!(rig.pages_after(&[], FAILS).await, "");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_page_that_was_withheld_begins_although_its_check_has_recovered() {
    let folder = Folder::new();
    let rig = three(folder.path()).without_samples();
    rig.pass_all();
    let failure =
        ServiceFailure { health: Counts::failing_of(2, 3).into(), ..ServiceFailure::default() };
    let targets = [("c".into(), Counts::failing_of(0, 3))].into();
    rig.run(async {
        rig.publish(failure, ServiceState { targets, ..open_page() });
        assert_eq!(rig.pages_after(&["1:a", "2:b"], FAILS).await, "+c");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn alerts_that_maintenance_ends_say_so() {
    for (closed_by, within) in [(None, 91), (Some("maintenance"), 1)] {
        let folder = Folder::new();
        let rig = Rig::new(folder.path(), &["a"]);
        rig.run(async {
            rig.observe("a", FAILS);
            assert_eq!(rig.sent_within(500).await, "+* +a");
            match closed_by {
                Some(_) => rig.world.begin_maintenance("a"),
                None => rig.observe("a", Outcome::Success),
            }
            sleep(Duration::from_secs(within)).await;
            for alert in rig.sent.borrow().iter() {
                assert_eq!(alert.annotations.get("closed_by").map(String::as_str), closed_by);
            }
            assert!(rig.sent_within(0).await.contains("-* -a"));
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_page_of_a_renamed_check_stays_until_the_new_one_has_a_verdict() {
    for (outcome, expected) in [(FAILS, ["+new -tcp", ""]), (Outcome::Success, ["", "-tcp"])] {
        let folder = Folder::new();
        let rig = Rig::new(folder.path(), &["1"]);
        rig.run(async {
            assert_eq!(rig.pages_after(&["1"], FAILS).await, "+tcp");
            rig.replace("1", &["new"]);
            assert_eq!(rig.pages_once_closed().await, "");
            assert_eq!(
                [rig.pages_after(&["1:new"], outcome).await, rig.pages_once_closed().await],
                expected
            );
        })
        .await;
    }
}
