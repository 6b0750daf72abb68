//! A page waits until the failures behind it have been probed again.

use rollcall_monitor::notices::{THROTTLED, Topic};

use super::*;

impl Rig {
    /// What is sent within a second of a result and its sample.
    async fn sent_after(&self, id: &str, outcome: Outcome) -> String {
        let check = self.world.check(id);
        self.observe(id, outcome);
        if check.slot.is_shared() {
            self.agree_on(id, outcome);
        }
        sleep(Duration::from_millis(100)).await;
        self.sample();
        self.sent_within(900).await
    }

    /// Does what the owner of a shared check does after a vote.
    fn agree_on(&self, id: &str, outcome: Outcome) {
        let (check, at) = (self.world.check(id), clock::now());
        let (from, to) = (
            check.slot.status(),
            if outcome == FAILS { Status::Critical } else { Status::Passing },
        );
        check.slot.agree(to);
        if from != to {
            check.slot.changed(at);
            let observation = Observation::new(at, Duration::ZERO, outcome).into();
            let (service, cause) =
                (check.service.clone(), Cause::Probe { observation, consecutive: 1 });
            self.world.events.push(Transition { service, key: check.key(), from, to, at, cause });
        }
    }
}

/// Plays a script to three instances, of which `a` has failed.
async fn after_one_failure(is_shared: bool, script: impl AsyncFnOnce(&Rig)) {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a", "b", "c"]).without_samples();
    for id in ["a", "b", "c"] {
        rig.observe(id, Outcome::Success);
        if is_shared {
            rig.agree_on(id, Outcome::Success);
        }
    }
    rig.sample();
    rig.run(async {
        assert_eq!(rig.sent_after("a", FAILS).await, "+a");
        script(&rig).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_pages_only_when_an_instance_does_not_come_back() {
    for is_shared in [false, true] {
        after_one_failure(is_shared, async |rig| {
            assert_eq!(rig.sent_after("b", FAILS).await, "+b");
            assert_eq!(rig.sent_after("a", Outcome::Success).await, "-a");
            assert_eq!(rig.sent_after("c", FAILS).await, "+c");
            assert_eq!(rig.sent_after("b", FAILS).await, "");
            rig.observe("c", FAILS);
            assert_eq!(rig.sent_after("b", FAILS).await, "+*");
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn no_alert_begins_before_a_sample_has_shown_that_no_window_mutes_it() {
    for (is_muted, expected) in [(true, ""), (false, "+* +a")] {
        let folder = Folder::new();
        let rig = Rig::new(folder.path(), &["a"]).without_samples();
        rig.observe("a", FAILS);
        if is_muted {
            rig.alerter.incidents.mutes.set(vec![rollcall_monitor::mutes::Selector::default()]);
        }
        rig.run(async {
            assert_eq!(rig.sent_within(30_000).await, "");
            rig.sample();
            assert_eq!(rig.sent_within(5).await, expected);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_instance_counts_once_for_the_errors_of_its_checks_and_not_when_it_is_dead() {
    let _clock = clock::played::begin(clock::now());
    let rig = Rig::new("".as_ref(), &[]);
    rig.world.register_with("1", &["a", "b"]);
    let targets_after = |outcomes: &[Outcome], times| {
        for outcome in outcomes.repeat(times) {
            rig.observe("1:a", outcome);
            rig.observe("1:b", outcome);
        }
        let errors = rig.world.observed.check_table.errors(&[]);
        errors.iter().map(|it| it.targets).collect::<Vec<_>>()
    };
    assert_eq!(targets_after(&[Outcome::Success, FAILS], 20), [1, 0]);
    assert_eq!(targets_after(&[FAILS], 9), [1, 0], "that may be bad luck");
    tokio::time::advance(Duration::from_secs(60)).await;
    assert_eq!(targets_after(&[FAILS], 1), [0; 0]);
    assert_eq!(targets_after(&[Outcome::Success], 1), [0; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_answers_only_429_for_five_minutes_is_a_ticket() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &[]);
    rig.world.register_with_http("a");
    let answer = async |outcome: Outcome, seconds: u32| {
        let mut sent = String::new();
        for _ in 0..seconds / 10 {
            rig.observe("a", outcome);
            sent += &rig.sent_within(10_000).await;
        }
        let notices = rig.world.observed.notices.borrow().clone().unwrap();
        (sent, notices.due.contains_key(&Topic::NoResult(THROTTLED.into())))
    };
    rig.run(async {
        let busy = Outcome::Warning(Reason::Status);
        for (outcome, seconds) in [(busy, 200), (Outcome::Success, 10), (busy, 290)] {
            assert_eq!(answer(outcome, seconds).await, (String::new(), false));
        }
        assert_eq!(answer(busy, 30).await, ("+?".to_owned(), true));
        let (ends, is_due) = answer(Outcome::Success, 20).await;
        assert!(ends.starts_with("-?") && !ends.contains('+') && !is_due, "{ends}");
    })
    .await;
}
