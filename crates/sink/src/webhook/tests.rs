//! What a webhook is told, in paused time.

use std::sync::atomic::{AtomicU16, Ordering::Relaxed};

use serde_json::json;

use std::path::Path;

use super::*;
use crate::{
    WebhookConfig,
    testing::{Catalog, FAILS, Fake, World},
};

type Answer = Box<dyn Fn(&[Arc<Change>]) -> u16 + Sync>;

struct Rig {
    world: World,
    poster: Poster,
    status: Arc<AtomicU16>,
    fake: Fake<Change, Answer>,
}

fn encode(event: &Event) -> Value {
    let Transition { key, from, to, cause, .. } = &event.transition;
    json!({ "instance": key.instance.as_str(), "from": from.as_str(), "to": to.as_str(), "reason": cause.word() })
}

impl Rig {
    async fn new(folder: &Path, world: World, services: &[&str]) -> Self {
        let config = json!({ "url": "http://127.0.0.1:1", "services": services });
        let hook = serde_json::from_value::<WebhookConfig>(config).unwrap().read().unwrap();
        let observed = Arc::clone(&world.observed);
        let poster = Poster::open(
            &hook,
            ("hook", &world.metrics),
            folder.join("outbox.json"),
            observed,
            encode,
        )
        .await;
        let status = Arc::new(AtomicU16::new(200));
        let shared = Arc::clone(&status);
        let answer = Box::new(move |_: &[Arc<Change>]| shared.load(Relaxed));
        Self { world, poster, status, fake: Fake::new(answer) }
    }

    async fn start(folder: &Path, ids: &[&str]) -> Self {
        let rig = Self::new(folder, World::new(ids, None), &[]).await;
        rig.world.observed.complete();
        rig
    }

    async fn run(&self, test: impl Future<Output = ()>) {
        let (stop, events) = (CancellationToken::new(), self.world.events.follow(0).1);
        let test = async {
            test.await;
            stop.cancel();
        };
        let surveying = stop.run_until_cancelled(self.world.observed.survey());
        tokio::join!(Box::pin(self.poster.run_with(&self.fake, events, &stop)), surveying, test);
    }

    async fn bodies(&self, seconds: f64) -> Vec<Value> {
        let changes = self.fake.within(seconds).await;
        changes.iter().map(|change| serde_json::from_str(&change.body).unwrap()).collect()
    }

    /// What arrives within so many seconds, as `instance from>to reason`.
    async fn told(&self, seconds: f64) -> Vec<String> {
        let line = |body: Value| {
            let [id, from, to, reason] = ["instance", "from", "to", "reason"]
                .map(|key| body[key].as_str().unwrap().to_owned());
            format!("{id} {from}>{to} {reason}")
        };
        self.bodies(seconds).await.into_iter().map(line).collect()
    }

    /// Reports a transition of a shared check, as its owner does after the commit.
    fn commit(&self, id: &str, from: Status, to: Status) {
        let (check, cause) = (self.world.check(id), Cause::Operator { reason: "".into() });
        check.slot.agree(to);
        let (service, key, at) = (check.service.clone(), check.key(), clock::now());
        self.world.events.push(Transition { service, key, from, to, at, cause });
    }

    /// Offers the failure of `a` as the cluster does, and reports it unless it is another daemon's.
    fn offer(&self, sequence: u64, origin: Origin) -> CancellationToken {
        let transition = Transition {
            service: "web.shop".parse().unwrap(),
            key: CheckKey { instance: "a".parse().unwrap(), check: "tcp".parse().unwrap() },
            from: Status::Passing,
            to: Status::Critical,
            at: clock::now(),
            cause: Cause::Operator { reason: "".into() },
        };
        let event = Event { sequence, transition: transition.clone() };
        let posted = self.poster.posts.offer(vec![event], origin);
        if origin != Origin::Adopted {
            self.world.events.push(transition);
        }
        posted
    }

    /// What arrives within so many seconds, as `instance to sequence`.
    async fn numbered(&self, seconds: f64) -> Vec<String> {
        let line = |it: Value| format!("{} {} {}", it["instance"], it["to"], it["sequence"]);
        self.bodies(seconds).await.into_iter().map(|it| line(it).replace('"', "")).collect()
    }
}

const NOTHING: [&str; 0] = [];

#[tokio::test(start_paused = true)]
async fn whatever_was_announced_is_ended_also_when_its_check_is_removed_or_changed() {
    let folder = tempfile::tempdir().unwrap();
    let rig = Rig::start(folder.path(), &["a", "b", "c"]).await;
    rig.run(async {
        rig.world.observe("a", FAILS);
        rig.world.observe("b", FAILS);
        rig.world.observe("c", Outcome::Success);
        let expected =
            ["a unknown>critical connection_refused", "b unknown>critical connection_refused"];
        assert_eq!(rig.told(0.1).await, expected);
        assert_eq!(rig.told(100.0).await, NOTHING);
        for id in ["a", "b", "c"] {
            rig.world.remove(id);
        }
        rig.world.register("b");
        assert_eq!(rig.told(2.5).await, ["a critical>removed removed"]);
        rig.world.observe("b", Outcome::Success);
        assert_eq!(rig.told(100.0).await, ["b critical>passing ok"]);
    })
    .await;
    assert_eq!(rig.poster.delivery.outbox().subjects().count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_restart_loses_nothing_repeats_nothing_and_announces_no_old_failure() {
    let folder = tempfile::tempdir().unwrap();
    let before = Rig::start(folder.path(), &["a", "b", "c"]).await;
    before
        .run(async {
            before.world.observe("a", FAILS);
            before.world.observe("b", FAILS);
            assert_eq!(before.told(1.0).await.len(), 2);
            before.status.store(0, Relaxed);
            before.world.observe("c", FAILS);
        })
        .await;

    let rig = Rig::new(folder.path(), World::new(&["a", "c", "d", "e"], None), &[]).await;
    for id in ["a", "c", "d", "e"] {
        rig.world.restore(id, FAILS);
    }
    rig.run(async {
        assert_eq!(rig.told(20.0).await, ["c unknown>critical connection_refused"]);
        rig.world.observed.complete();
        assert_eq!(rig.told(3.0).await, ["b critical>removed removed"]);
        for id in ["a", "c", "d"] {
            rig.world.observe(id, FAILS);
        }
        rig.world.observe("e", Outcome::Success);
        let expected = ["e critical>passing ok", "d passing>critical connection_refused"];
        assert_eq!(rig.told(100.0).await, expected);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn thousands_of_changes_at_once_all_arrive_with_numbers_of_their_own() {
    let folder = tempfile::tempdir().unwrap();
    let ids: Vec<_> = (0..3000).map(|n| format!("i{n}")).collect();
    let rig = Rig::start(folder.path(), &ids.iter().map(String::as_str).collect::<Vec<_>>()).await;
    rig.run(async {
        for id in &ids {
            rig.world.observe(id, FAILS);
        }
        let bodies = rig.bodies(60.0).await;
        let distinct =
            |key: &str| bodies.iter().map(|it| it[key].to_string()).collect::<BTreeSet<_>>().len();
        assert_eq!(
            [bodies.len(), distinct("instance"), distinct("sequence"), distinct("to")],
            [3000, 3000, 3000, 1]
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_check_that_stays_unknown_or_stale_is_announced_and_ended() {
    let folder = tempfile::tempdir().unwrap();
    let rig = Rig::start(folder.path(), &["a", "b"]).await;
    rig.world.observe("a", Outcome::Success);
    rig.world.check("a").slot.grow_stale();
    rig.world.observe("b", Outcome::Inconclusive(Reason::Dns));
    rig.run(async {
        assert_eq!(rig.told(59.0).await, NOTHING);
        assert_eq!(
            rig.told(10.0).await,
            ["a passing>unknown stale", "b passing>unknown no_result"]
        );
        rig.world.observe("a", Outcome::Success);
        rig.world.observe("b", Outcome::Success);
        assert_eq!(rig.told(10.0).await, ["b unknown>passing ok", "a unknown>passing ok"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn services_are_chosen_by_patterns() {
    for (pattern, count) in [("web.shop", 1), ("web*", 1), ("*.shop", 1), ("web", 0)] {
        let folder = tempfile::tempdir().unwrap();
        let rig = Rig::new(folder.path(), World::new(&["a"], None), &[pattern]).await;
        rig.run(async {
            rig.world.observe("a", FAILS);
            assert_eq!(rig.told(20.0).await.len(), count, "{pattern}");
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_shared_check_is_announced_once_wherever_it_moves_and_ended_by_who_has_it() {
    let folder = tempfile::tempdir().unwrap();
    let catalog = Catalog::of(&[("a", Status::Critical), ("b", Status::Critical)]);
    let rig = Rig::new(folder.path(), World::new(&["a", "b"], Some(&catalog)), &[]).await;
    rig.world.observed.complete();
    rig.world.check("b").slot.agree(Status::Critical);
    rig.run(async {
        rig.commit("a", Status::Passing, Status::Critical);
        assert_eq!(rig.told(20.0).await, ["a passing>critical operator"], "b is inherited");
        rig.world.remove("a");
        assert_eq!(rig.told(20.0).await, NOTHING);
        catalog.statuses.lock().unwrap().clear();
        rig.world.remove("b");
        assert_eq!(rig.told(20.0).await, ["b critical>removed removed"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_late_post_about_a_check_that_has_moved_is_not_the_last_word() {
    let folder = tempfile::tempdir().unwrap();
    let catalog = Catalog::of(&[("a", Status::Critical)]);
    let rig = Rig::new(folder.path(), World::new(&["a"], Some(&catalog)), &[]).await;
    rig.world.observed.complete();
    rig.status.store(0, Relaxed);
    rig.run(async {
        rig.commit("a", Status::Passing, Status::Critical);
        rig.told(1.0).await;
        rig.world.remove("a");
        rig.told(100.0).await;
        catalog.set(0, Status::Passing);
        rig.status.store(200, Relaxed);
        let expected = ["a passing>critical operator", "a critical>passing catalog"];
        assert_eq!(rig.told(20.0).await, expected);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_post_of_an_owner_that_was_paused_after_its_commit_is_not_the_last_word() {
    let (folder, _clock) = (tempfile::tempdir().unwrap(), clock::played::begin(clock::now()));
    let catalog = Catalog::of(&[("a", Status::Passing)]);
    let rig = Rig::new(folder.path(), World::new(&["a"], Some(&catalog)), &[]).await;
    rig.world.observed.complete();
    rig.run(async {
        rig.told(100.5).await;
        rig.commit("a", Status::Passing, Status::Critical);
        clock::played::jump(30_000);
        assert_eq!(rig.told(0.4).await, ["a passing>critical operator"]);
        rig.world.remove("a");
        assert_eq!(rig.told(20.0).await, ["a critical>passing catalog"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_inherited_status_is_not_posted_until_it_is_confirmed() {
    let (folder, catalog) = (tempfile::tempdir().unwrap(), Catalog::of(&[]));
    let rig = Rig::new(folder.path(), World::new(&["a"], Some(&catalog)), &[]).await;
    rig.run(async {
        rig.commit("a", Status::Maintenance, Status::Unknown);
        assert_eq!(rig.told(1.0).await, ["a maintenance>unknown operator"]);
        rig.world.check("a").slot.agree_as(Status::Critical, true);
        assert_eq!(rig.told(100.0).await, NOTHING);
        rig.world.observe("a", FAILS);
        rig.world.check("a").slot.agree(Status::Critical);
        assert_eq!(rig.told(3.0).await, ["a unknown>critical connection_refused"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_transition_stays_in_etcd_until_it_is_posted_with_its_reserved_number() {
    let (folder, catalog) = (tempfile::tempdir().unwrap(), Catalog::of(&[("a", Status::Critical)]));
    let rig = Rig::new(folder.path(), World::new(&["b", "c"], Some(&catalog)), &[]).await;
    assert!(!catalog.posts.has_webhooks());
    rig.run(async {
        rig.told(0.1).await;
        assert!(catalog.posts.has_webhooks());
        let reserved = catalog.posts.reserve(6);
        rig.world.observe("b", FAILS);
        assert_eq!(rig.numbered(1.0).await, ["b critical 8"]);

        rig.status.store(0, Relaxed);
        let posted = rig.offer(reserved, Origin::Own);
        rig.told(5.0).await;
        assert!(!posted.is_cancelled());
        rig.status.store(200, Relaxed);
        rig.world.observe("c", FAILS);
        assert_eq!(rig.numbered(20.0).await, ["a critical 7", "c critical 10"]);
        assert!(posted.is_cancelled());
        assert_eq!(catalog.posts.reserve(3), 11);
    })
    .await;
    assert!(!catalog.posts.has_webhooks());
}

#[tokio::test(start_paused = true)]
async fn the_post_of_a_lost_daemon_is_made_by_its_successor_alone_and_is_not_the_last_word() {
    for (origin, in_catalog, expected) in [
        (Origin::Adopted, Status::Critical, &["a critical 70"][..]),
        (Origin::Adopted, Status::Passing, &["a critical 70", "a passing 71"]),
        (Origin::Ceded, Status::Critical, &[]),
    ] {
        let (folder, catalog) = (tempfile::tempdir().unwrap(), Catalog::of(&[("a", in_catalog)]));
        let rig = Rig::new(folder.path(), World::new(&[], Some(&catalog)), &[]).await;
        rig.world.observed.complete();
        rig.run(async {
            rig.told(100.5).await;
            let posted = rig.offer(70, origin);
            assert_eq!(rig.numbered(100.0).await, expected, "{origin:?}");
            assert!(posted.is_cancelled());
        })
        .await;
    }
}
