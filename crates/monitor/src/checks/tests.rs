//! The check table against lists that change, and over restarts.

use std::{num::NonZeroU32, time::Duration};

use super::*;
use tokio::sync::mpsc;

use rollcall_judge::Streak;
use rollcall_model::{
    Observation, Outcome, Reason,
    clock::{self, Timestamp},
};
use rollcall_probe::ProbeSpec;

use crate::state::Stats;

pub(super) fn definition(id: &str, seconds: u64) -> Arc<Definition> {
    let one = NonZeroU32::MIN;
    let interval = Duration::from_secs(seconds);
    Arc::new(Definition {
        id: id.parse().unwrap(),
        name: None,
        notes: None,
        probe: Arc::new(Probe::new(&ProbeSpec::Tcp(rollcall_probe::tcp::Spec::default())).unwrap()),
        schedule: Schedule {
            interval,
            timeout: interval,
            jitter: 0.05,
            initial_delay: Duration::ZERO,
            pace: Pace::default(),
        },
        thresholds: Thresholds::new(one, one, one).unwrap(),
        initial: Verdict::Unknown,
        slo_objective: 0.99,
    })
}

pub(super) fn registration(service: &str, id: &str, checks: &[&Arc<Definition>]) -> Registration {
    let check_spec = |definition: &&Arc<Definition>| CheckSpec {
        definition: Arc::clone(definition),
        endpoint: None,
        consul_id: None,
    };
    Registration {
        instance: Instance {
            id: id.parse().unwrap(),
            service: service.parse().unwrap(),
            endpoint: Endpoint { host: "127.0.0.1".parse().unwrap(), port: 80 },
            tags: Arc::default(),
            meta: Arc::default(),
        },
        checks: checks.iter().map(check_spec).collect(),
    }
}

struct Rig {
    check_table: CheckTable,
    commands: mpsc::Receiver<Vec<Command>>,
}

impl Rig {
    fn new(remembered: Checkpoint) -> Self {
        let (sender, commands) = mpsc::channel(10);
        Self { check_table: CheckTable::new(remembered, CommandSenders::probed(sender)), commands }
    }

    /// What was ordered since the last call.
    fn ordered(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        while let Ok(batch) = self.commands.try_recv() {
            lines.extend(batch.iter().map(|command| match command {
                Command::Run(check, Start::Afresh(machine)) => {
                    format!("run {} {}", check.key(), machine.status())
                }
                Command::Run(check, Start::InPlace) => format!("run {} in place", check.key()),
                Command::Stop(key) => format!("stop {key}"),
                Command::Maintain { key, maintenance, reason } => {
                    format!("maintain {key} {maintenance:?} {reason}")
                }
                Command::Recheck(key) => format!("recheck {key}"),
            }));
        }
        lines.sort();
        lines
    }
}

#[tokio::test]
async fn only_what_changed_is_ordered() {
    let mut rig = Rig::new(Checkpoint::default());
    let (up, port) = (definition("up", 10), definition("port", 10));
    let both = registration("web", "web-1", &[&up, &port]);
    let first =
        rig.check_table.replace(vec![both.clone(), registration("web", "web-2", &[&up])]).await;
    assert_eq!(first, Difference { registered: 2, ..Difference::default() });
    assert_eq!(
        rig.ordered(),
        ["run web-1:port unknown", "run web-1:up unknown", "run web-2:up unknown"]
    );

    let slower = definition("up", 20);
    let second = rig
        .check_table
        .replace(vec![
            registration("web", "web-1", &[&slower, &port]),
            registration("api", "api-1", &[]),
        ])
        .await;
    assert_eq!(second, Difference { registered: 1, deregistered: 1, changed: 1 });
    assert_eq!(rig.ordered(), ["run web-1:up in place", "stop web-2:up"]);

    let third = rig.check_table.replace(vec![registration("web", "web-1", &[&port])]).await;
    assert_eq!(third, Difference { deregistered: 1, changed: 1, ..Difference::default() });
    assert_eq!(rig.ordered(), ["stop web-1:up"]);
}

#[tokio::test]
async fn services_and_instances_are_listed_in_order() {
    let rig = Rig::new(Checkpoint::default());
    let up = definition("up", 10);
    let ids = [("web", "web-2"), ("api", "z"), ("web", "web-1")];
    rig.check_table.replace(ids.iter().map(|(s, i)| registration(s, i, &[&up]))).await;
    let listed: Vec<_> = rig.check_table.list().iter().map(|l| l.instance.id.to_string()).collect();
    assert_eq!(listed, ["z", "web-1", "web-2"]);
    assert_eq!(rig.check_table.service("web").len(), 2);
    assert!(rig.check_table.service("nope").is_empty());
    let names: Vec<_> = rig.check_table.services().iter().map(ToString::to_string).collect();
    assert_eq!(names, ["api", "web"]);
}

#[tokio::test]
async fn checks_of_one_id_in_a_service_are_counted_together() {
    let rig = Rig::new(Checkpoint::default());
    let up = definition("up", 10);
    let web = |id| registration("web", id, &[&up]);
    rig.check_table.replace(vec![web("a"), web("b"), registration("api", "c", &[&up])]).await;
    let class = |id: &str| Arc::as_ptr(&rig.check_table.instance(id).unwrap().checks[0].class);
    assert_eq!(class("a"), class("b"));
    assert_ne!(class("a"), class("c"));
}

#[tokio::test]
async fn maintenance_of_the_node_and_of_an_instance_are_separate() {
    let mut rig = Rig::new(Checkpoint::default());
    let up = definition("up", 10);
    rig.check_table
        .replace(vec![registration("web", "a", &[&up]), registration("web", "b", &[&up])])
        .await;
    rig.ordered();
    rig.check_table.maintain("a", Some("disk".into())).await.unwrap();
    rig.check_table.maintain_node(Some("kernel".into())).await;
    rig.check_table.maintain_node(None).await;
    assert_eq!(
        rig.ordered(),
        [
            "maintain a:up On disk",
            "maintain a:up On kernel",
            "maintain a:up On maintenance ended",
            "maintain b:up Off maintenance ended",
            "maintain b:up On kernel",
        ]
    );
    assert_eq!(
        rig.check_table.maintain("c", None).await.unwrap_err().to_string(),
        "unknown instance \"c\""
    );
}

#[tokio::test]
async fn maintenance_of_what_is_not_listed_any_more_ends() {
    let mut rig = Rig::new(Checkpoint::default());
    let up = definition("up", 10);
    let list =
        |ids: &[&str]| ids.iter().map(|id| registration("web", id, &[&up])).collect::<Vec<_>>();
    rig.check_table.replace(list(&["a", "b"])).await;
    for id in ["a", "b"] {
        rig.check_table.maintain(id, Some("disk".into())).await.unwrap();
    }
    rig.check_table.replace(list(&["b"])).await;
    rig.ordered();
    rig.check_table.replace(list(&["a", "b"])).await;
    assert_eq!(rig.ordered(), ["run a:up unknown"]);
    let maintained = |id: &str| rig.check_table.instance(id).unwrap().maintenance.is_some();
    assert_eq!((maintained("a"), maintained("b")), (false, true));
}

fn seen(rig: &Rig, id: &str, verdict: Verdict, last: Timestamp) {
    let stats = Stats {
        probes: 7,
        failures: 3,
        changes: 1,
        verdict,
        streak: Streak::new(-3).with_gap(254),
        last_started: Some(last),
        last_conclusive: Some(last),
        last_outcome: Some(Outcome::Failure(Reason::Status)),
        answer: rollcall_model::Answer::Http(503),
        changed: Some(last),
        detail: Some("refused".into()),
        ..Stats::default()
    };
    let listed = rig.check_table.instance(id).unwrap();
    let check = &listed.checks[0];
    // What a prober thread would have written, in two steps.
    check.slot.overwrite(&stats);
}

#[tokio::test]
async fn a_check_goes_on_where_a_restart_left_it() {
    let directory = tempfile::tempdir().unwrap();
    let up = definition("up", 10);
    let list = || ["a", "b"].map(|id| registration("web", id, &[&up])).to_vec();
    let rig = Rig::new(Checkpoint::default());
    rig.check_table.replace(list()).await;
    seen(&rig, "a", Verdict::Critical, clock::now());
    seen(&rig, "b", Verdict::Critical, Timestamp::from_seconds(1));
    rig.check_table.maintain("b", Some("disk".into())).await.unwrap();
    rig.check_table.save(directory.path(), || {}).unwrap();

    let mut rig = Rig::new(Checkpoint::load(directory.path()).unwrap());
    rig.check_table.replace(list()).await;
    assert_eq!(
        rig.ordered(),
        ["run a:up critical", "run b:up maintenance"],
        "fresh evidence counts, maintenance lasts"
    );
    let stats = |id: &str| rig.check_table.instance(id).unwrap().checks[0].slot.read();
    assert_eq!((stats("a").probes, stats("a").streak), (0, Streak::new(-3).with_gap(254)));
    assert_eq!(stats("a").detail.as_deref(), Some("refused"));
    assert_eq!(stats("a").last_outcome, Some(Outcome::Failure(Reason::Status)));
    assert_eq!(stats("a").answer, rollcall_model::Answer::Http(503));
    assert_eq!(
        (stats("b").changed, stats("b").streak),
        (Some(Timestamp::from_seconds(1)), Streak::new(-3).with_gap(254)),
        "old results stand"
    );
    assert_eq!(stats("b").verdict, Verdict::Critical);
}

#[tokio::test]
async fn results_after_the_last_save_count_after_a_kill() {
    let directory = tempfile::tempdir().unwrap();
    let (up, ids) = (definition("up", 10), ["saved", "new", "marked", "failing"]);
    let list = || ids.map(|id| registration("web", id, &[&up])).to_vec();
    let rig = Rig::new(Checkpoint::default());
    rig.check_table.replace(list()).await;
    let now = clock::now();
    let at = |seconds: i64| Timestamp::from_millis(now.millis() + seconds * 1000);
    seen(&rig, "saved", Verdict::Critical, at(0));
    rig.check_table.save(directory.path(), || {}).unwrap();
    let add = |id: &str, streak, started| {
        let check = &rig.check_table.instance(id).unwrap().checks[0];
        let observation = Observation::new(started, Duration::ZERO, Outcome::Success);
        rig.check_table.recent().begin().add(check, &observation, streak);
    };
    add("saved", Streak::new(-4), at(1));
    add("new", Streak::new(-1), at(1));
    add("saved", Streak::new(-20), at(2));
    add("marked", Streak::new(1), at(2));
    add("failing", Streak::new(-2).with_gap(254), at(2));
    let batch = rig.check_table.recent().take();
    checkpoint::log::Log::open(directory.path()).unwrap().append(&batch, &rig.check_table).unwrap();

    let rig = Rig::new(Checkpoint::load(directory.path()).unwrap());
    let known = |id: &str, verdict, streak| {
        let key = CheckKey { instance: id.parse().unwrap(), check: "up".parse().unwrap() };
        let since = Some(at(0));
        (
            key,
            Some(Known {
                verdict,
                since,
                streak,
                output: None,
                is_reported: false,
                is_held: false,
            }),
        )
    };
    // The store does not know yet of the last results of the marked ones.
    rig.check_table.remember([
        known("new", Verdict::Critical, None),
        known("marked", Verdict::Passing, Some((Streak::new(-2), at(1)))),
        known("failing", Verdict::Passing, Some((Streak::new(-1), at(1)))),
    ]);
    rig.check_table.replace(list()).await;
    let stats = |id: &str| rig.check_table.instance(id).unwrap().checks[0].slot.read();
    assert_eq!(stats("saved").streak, Streak::new(-20));
    assert_eq!(stats("saved").last_conclusive, Some(at(2)));
    assert_eq!((stats("saved").verdict, stats("saved").changed), (Verdict::Critical, Some(at(0))));
    assert_eq!((stats("new").verdict, stats("new").streak), (Verdict::Critical, Streak::new(-1)));
    assert_eq!(stats("marked").streak, Streak::new(1), "it had recovered");
    let failures = Streak::new(-2).with_gap(254);
    assert_eq!(stats("failing").streak, failures, "one more had failed");
}

#[tokio::test]
async fn what_was_recorded_is_known_after_a_kill_whatever_the_store_says() {
    let directory = tempfile::tempdir().unwrap();
    let (up, ids) = (definition("up", 10), ["told", "held", "moved", "unclear"]);
    let list = || ids.map(|id| registration("web", id, &[&up])).to_vec();
    let rig = Rig::new(Checkpoint::default());
    rig.check_table.replace(list()).await;
    rig.check_table.save(directory.path(), || {}).unwrap();
    let now = clock::now();
    let at = |seconds: i64| Timestamp::from_millis(now.millis() + seconds * 1000);
    let stats = |rig: &Rig, id: &str| rig.check_table.instance(id).unwrap().checks[0].slot.read();
    for (id, verdict) in ids.into_iter().zip([Verdict::Critical, Verdict::Critical]) {
        seen(&rig, id, verdict, at(1));
    }
    seen(&rig, "moved", Verdict::Passing, at(1));
    let unclear = Stats {
        last_started: Some(at(1)),
        last_outcome: Some(Outcome::Inconclusive(Reason::Dns)),
        detail: Some("no such host".into()),
        ..Stats::default()
    };
    rig.check_table.instance("unclear").unwrap().checks[0].slot.overwrite(&unclear);
    for id in ids {
        let stats = stats(&rig, id);
        let outcome = stats.last_outcome.unwrap();
        let observation = Observation::new(at(1), Duration::from_millis(4), outcome);
        let check = &rig.check_table.instance(id).unwrap().checks[0];
        let mut recording = rig.check_table.recent().begin();
        recording.add(check, &observation, stats.streak);
        recording.changed(check);
    }
    let elsewhere = || {
        let mut moved = registration("web", "moved", &[&up]);
        moved.instance.endpoint.port = 81;
        moved
    };
    rig.check_table.put(elsewhere(), Source::Config);
    let batch = rig.check_table.recent().take();
    checkpoint::log::Log::open(directory.path()).unwrap().append(&batch, &rig.check_table).unwrap();

    let rig = Rig::new(Checkpoint::load(directory.path()).unwrap());
    let known = |id: &str, verdict| {
        let key = CheckKey { instance: id.parse().unwrap(), check: "up".parse().unwrap() };
        let (since, output) = (Some(at(0)), Some("older".into()));
        let (streak, is_reported, is_held) = (None, false, false);
        (key, Some(Known { verdict, since, streak, output, is_reported, is_held }))
    };
    rig.check_table.remember([
        known("told", Verdict::Critical),
        known("held", Verdict::Passing),
        known("moved", Verdict::Passing),
        (known("unclear", Verdict::Unknown).0, None),
    ]);
    let [told, existing, _, unclear] = list().try_into().unwrap();
    rig.check_table.replace(vec![told, existing, elsewhere(), unclear]).await;
    let told = stats(&rig, "told");
    assert_eq!((told.detail.as_deref(), told.changed), (Some("refused"), Some(at(1))));
    assert_eq!(told.last_duration, Duration::from_millis(4));
    let existing = stats(&rig, "held");
    assert_eq!(
        (existing.verdict, existing.changed),
        (Verdict::Passing, Some(at(0))),
        "as published"
    );
    assert_eq!((existing.detail.as_deref(), existing.streak.failures()), (Some("refused"), 3));
    assert!(existing.streak.since_gap().is_empty(), "it takes new results");
    let moved = stats(&rig, "moved");
    assert_eq!((moved.last_outcome, moved.streak), (None, Streak::NONE), "nothing of the old one");
    assert_eq!(stats(&rig, "unclear").detail.as_deref(), Some("no such host"));
}

#[tokio::test]
async fn what_stays_is_seen_once_by_who_goes_through_all_in_parts() {
    let up = definition("up", 10);
    let id = |n: usize| format!("i{n:04}");
    let rig = Rig::new(Checkpoint::default());
    let service = |n: usize| ["api", "web", "zoo"][n % 3];
    rig.check_table.replace((0..3000).map(|n| registration(service(n), &id(n), &[&up]))).await;
    let everyone: Vec<_> = rig.check_table.checks().iter().map(|check| check.key()).collect();

    let mut walk = rig.check_table.walk();
    let mut seen: Vec<_> = walk.by_ref().take(2).flatten().map(|check| check.key()).collect();
    assert!(seen.len() < 2000, "in parts: {}", seen.len());
    assert_eq!(seen, everyone[..seen.len()], "by service name and id");
    // The one seen last goes with its whole service; others come before and after.
    let last = seen.last().unwrap().instance.clone();
    assert_eq!(rig.check_table.instance(last.as_str()).unwrap().instance.service.as_str(), "web");
    for n in (1..3000).step_by(3) {
        rig.check_table.remove(&id(n).parse().unwrap());
    }
    rig.check_table.put(registration("abc", "early", &[&up]), Source::Api);
    rig.check_table.put(registration("zoo", "i0001x", &[&up]), Source::Api);
    seen.extend(walk.flatten().map(|check| check.key()));

    let stays = |n: usize| n % 3 != 1;
    let stayed = |key: &&CheckKey| everyone.contains(key) && rig.check_table.check(key).is_some();
    assert_eq!(seen.iter().filter(stayed).count(), (0..3000).filter(|n| stays(*n)).count());
    assert!(seen.iter().any(|key| key.instance.as_str() == "i0001x"));
    assert!(!seen.iter().any(|key| key.instance.as_str() == "early"), "it is not gone back to");
    assert_eq!(seen.iter().collect::<HashSet<_>>().len(), seen.len());
}

#[test]
fn a_damaged_state_is_set_aside_and_told() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("state.json");
    for text in [
        "{\"version\": 1,",
        "{\"version\":99,\"saved\":0,\"node_maintenance\":null,\"maintenance\":{},\"checks\":[]}",
    ] {
        std::fs::write(&path, text).unwrap();
        let error = Checkpoint::load(directory.path()).unwrap_err();
        let checkpoint::Error::Damaged { aside, .. } = error else { panic!("{error}") };
        assert!(!path.exists());
        assert_eq!(std::fs::read_to_string(aside).unwrap(), text);
    }
    assert!(Checkpoint::load(directory.path()).is_ok(), "none at all is a fresh start");
}

#[tokio::test]
async fn an_instance_out_of_service_is_so_whatever_its_checks_say() {
    let rig = Rig::new(Checkpoint::default());
    rig.check_table.replace(vec![registration("web", "a", &[])]).await;
    let status = || rig.check_table.service("web")[0].status();
    assert_eq!(status(), Status::Passing, "no check, no complaint");
    rig.check_table.maintain("a", Some("disk".into())).await.unwrap();
    assert_eq!(status(), Status::Maintenance);
    rig.check_table.maintain("a", None).await.unwrap();
    rig.check_table.maintain_node(Some("kernel".into())).await;
    assert_eq!(rig.check_table.instance("a").unwrap().maintenance.as_deref(), Some("kernel"));
    rig.check_table.maintain_node(None).await;
    assert_eq!(status(), Status::Passing);
}

#[tokio::test]
async fn checks_that_are_registered_one_by_one_and_ask_the_same_share_one_definition() {
    let Rig { check_table, commands } = Rig::new(Checkpoint::default());
    let put = async |id: &str, seconds| {
        let own = definition("up", seconds);
        check_table.put(registration("web", id, &[&own]), Source::Api);
        check_table.flush().await;
        Arc::downgrade(&own)
    };
    let held = |id: &str| Arc::clone(&check_table.instance(id).unwrap().checks[0]);
    let first = put("a", 10).await;
    assert_eq!(put("b", 10).await.strong_count(), 0);
    assert!(Arc::ptr_eq(&held("a").definition, &held("b").definition));
    assert!(Arc::ptr_eq(held("b").target.probe(), &held("a").definition.probe));

    put("c", 20).await;
    assert!(!Arc::ptr_eq(&held("c").definition, &held("a").definition));
    assert_eq!(held("c").definition.schedule.interval.as_secs(), 20);
    put("b", 20).await;
    assert!(Arc::ptr_eq(&held("b").definition, &held("c").definition));

    let before = held("a");
    put("a", 10).await;
    assert!(Arc::ptr_eq(&before, &held("a")), "what is the same goes on undisturbed");
    drop(before);
    check_table.remove(&"a".parse().unwrap());
    check_table.flush().await;
    drop(commands);
    assert_eq!(first.strong_count(), 0, "nothing is held for what may come");
}

#[test]
fn a_check_and_its_instance_stay_small() {
    assert_eq!((size_of::<Check>(), size_of::<Option<InstanceChecks>>()), (208, 16));
}

#[tokio::test]
async fn a_check_of_another_id_under_the_same_name_takes_the_place_of_the_one_before() {
    let mut rig = Rig::new(Checkpoint::default());
    let up = definition("up", 10);
    let named = |id: &str| {
        let mut registration = registration("web", "web-1", &[&up]);
        registration.checks[0].consul_id = Some(id.into());
        registration
    };
    rig.check_table.replace(vec![named("one")]).await;
    assert_eq!(rig.ordered(), ["run web-1:up unknown"]);
    rig.check_table.replace(vec![named("two")]).await;
    // It may be asked by another engine: the one before must be stopped wherever it is.
    assert_eq!(rig.ordered(), ["run web-1:up unknown", "stop web-1:up"]);
}

#[tokio::test]
async fn checks_share_their_shape_and_still_know_their_instances() {
    let (rig, up) = (Rig::new(Checkpoint::default()), definition("up", 10));
    let given = ["web-1", "web-2"].map(|id| {
        let mut registration = registration("web", id, &[&up]);
        registration.checks[0].consul_id = Some(format!("service:{id}").into());
        registration.checks[0].endpoint = Some(Endpoint::new(id.parse().unwrap(), 9999));
        registration
    });
    rig.check_table.replace(given.clone()).await;
    let checks = rig.check_table.checks();
    assert!(std::ptr::eq::<Shape>(&raw const **checks[0], &raw const **checks[1]));
    assert_eq!(checks[1].public_id(), "service:web-2");
    assert_eq!(checks[1].to_instance(), given[1].instance);
}

#[tokio::test]
async fn a_new_version_check_or_address_is_a_change_and_a_further_instance_is_none() {
    let (up, port) = (definition("up", 10), definition("port", 10));
    let web = |id: &str, version: &str, checks: &[&Arc<Definition>]| {
        let mut registration = registration("web", id, checks);
        registration.instance.meta = Arc::new([("version".into(), version.into())].into());
        registration
    };
    let mut moved = web("web-9", "1", &[&up]);
    moved.instance.endpoint.port = 81;
    let first = web("web-1", "1", &[&up]);
    for (after, expected) in [
        (vec![first.clone(), web("web-2", "1", &[&up])], None),
        (vec![web("web-1", "2", &[&up])], Some("version from 1 to 2")),
        (vec![web("web-2", "2", &[&up]), web("web-3", "2", &[&up])], Some("version from 1 to 2")),
        (vec![web("web-1", "1", &[&up, &port])], Some("the new check port")),
        (vec![web("web-1", "1", &[&definition("up", 1)])], Some("the settings of the check up")),
        (vec![moved], Some("address from 127.0.0.1:80 to 127.0.0.1:81")),
    ] {
        // Before its first result, an instance is still being registered.
        for has_result in [true, false] {
            let rig = Rig::new(Checkpoint::default());
            rig.check_table.replace([first.clone()]).await;
            if has_result {
                let result = Observation::new(clock::now(), Duration::ZERO, Outcome::Success);
                rig.check_table.checks()[0].slot.record(&result, 0);
            }
            rig.check_table.replace(after.clone()).await;
            let changes = rig.check_table.change_log().recent(|_| true);
            let texts: Vec<_> = changes
                .iter()
                .flat_map(|(_, all)| all)
                .map(|change| change.text.as_str())
                .collect();
            assert_eq!(texts, Vec::from_iter(expected.filter(|_| has_result)));
        }
    }
}
