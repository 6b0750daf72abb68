//! Which incidents there are, and what they say.

use super::{
    History, Incident,
    sample::Failure,
    testing::{DAY, World},
};

impl World {
    fn incidents(&self) -> Vec<&Incident> {
        let mut all: Vec<_> = self.history.incidents().collect();
        all.sort_by_key(|it| (it.began, it.services.keys().next()));
        all
    }

    /// The services of each incident, in brackets if it has ended.
    fn shown(&self) -> Vec<String> {
        let line = |incident: &Incident| {
            let names = incident.services.keys().cloned().collect::<Vec<_>>().join(" ");
            if incident.ended.is_some() { format!("({names})") } else { names }
        };
        self.incidents().into_iter().map(line).collect()
    }

    fn cause(&self, index: usize) -> Vec<String> {
        cause(self.incidents()[index])
    }
}

fn cause(incident: &Incident) -> Vec<String> {
    incident.cause().into_iter().map(|fact| fact.text).collect()
}

fn timeline(incident: &Incident) -> Vec<String> {
    let line = |it: &super::Entry| {
        format!("{} {} {}", (it.at - incident.began) / 1000, it.service, it.step.as_str())
    };
    incident.timeline.iter().map(line).collect()
}

#[test]
fn dependents_belong_to_the_incident_of_their_dependency() {
    let mut world = World::shop();
    world.fail("redis").wait(2).report("api web", "redis").wait(600);
    assert_eq!(world.shown(), ["api redis web"]);
    let expected = [
        "redis went down; api and web depend on it",
        "the only instance of redis fails with timeout_connect",
        "all 2 failing instances of api report redis: DOWN (refused)",
        "all 2 failing instances of web report redis: DOWN (refused)",
    ];
    assert_eq!(world.cause(0), expected);
    world.heal("redis").wait(10).heal("api web-1").wait(10).heal("web").wait(1);
    assert_eq!(world.shown(), ["(api redis web)"]);
    assert_eq!(world.cause(0), expected, "a recovery does not rewrite it");
    assert_eq!(
        timeline(world.incidents()[0]).join(", "),
        "0 redis failed, 2 api failed, 2 web failed, \
         603 redis recovered, 613 api recovered, 623 web recovered"
    );
}

#[test]
fn dependents_that_fail_first_are_merged_under_the_first_id() {
    let mut world = World::shop();
    world.crash("web").wait(2).fail("api").wait(5);
    let ids: Vec<_> = world.incidents().iter().map(|it| it.id.clone()).collect();
    assert_eq!(world.shown(), ["web", "api"]);
    world.fail("redis").wait(1);
    assert_eq!(world.shown(), ["api redis web"]);
    let incident = world.incidents()[0];
    assert!(incident.id == ids[0] && incident.is_known_as(&ids[1]), "{incident:?}");
    assert_eq!(timeline(incident), ["0 web failed", "2 api failed", "7 redis failed"]);

    // A daemon that sees all of it at once.
    let mut late = World { history: History::default(), ..world.clone() };
    assert_eq!(late.wait(1).incidents()[0].id, ids[0]);
}

#[test]
fn a_dependency_is_not_blamed_for_what_it_cannot_have_caused() {
    let mut world = World::shop();
    world.fail("web").wait(61).fail("redis").wait(5);
    assert_eq!(world.shown(), ["web", "redis"], "web failed long before");

    let mut world = World::of(&["web-1 needs=redis", "redis-1", "redis-2"]);
    world.fail("redis-1").wait(1).fail("web").wait(5);
    assert_eq!(world.shown(), ["redis", "web"], "redis is not down");

    let mut world = World::shop();
    world.fail("redis web").wait(5).heal("redis web").wait(60).fail("web").wait(1);
    assert_eq!(world.shown(), ["(redis web)", "web"], "redis has recovered");
}

#[test]
fn a_dependent_that_has_passed_for_a_minute_without_its_dependency_is_news() {
    let mut world = World::shop();
    world.crash("redis").wait(59).crash("api").wait(1).crash("web").wait(1);
    assert_eq!(world.shown(), ["api redis", "web"]);
    world.history = serde_json::from_slice(&serde_json::to_vec(&world.history).unwrap()).unwrap();
    world.heal("web").wait(5).crash("web").wait(1);
    assert_eq!(world.shown(), ["api redis", "web"], "after a restart and a relapse");
    world.heal("redis").wait(5).crash("redis").wait(1);
    assert_eq!(world.shown(), ["api redis", "web"], "after a relapse of the dependency");
}

#[test]
fn a_dependent_that_relapses_has_not_served_through_the_outage_that_it_shared() {
    let mut world = three_of_db_and_api();
    world.fail("db api").wait(100).heal("api").wait(30).heal("db-2 db-3").wait(85);
    world.fail("api-1").wait(10).fail("api").wait(1).fail("db");
    assert_eq!(world.wait(120).shown(), ["api db"]);
    assert_eq!(world.failure("api").follows.as_deref(), Some("db"));
}

#[test]
fn a_later_outage_follows_the_dependency_that_began_with_it() {
    let mut world = World::of(&["site-1 needs=api", "api-1 needs=db,redis", "db-1", "redis-1"]);
    world.fail("redis").wait(120).fail("api").wait(2).fail("db site").wait(1);
    assert_eq!(world.shown(), ["redis", "api db site"]);
    assert_eq!(world.failure("site").follows.as_deref(), Some("db"));
}

#[test]
fn instances_that_fail_long_after_a_dependency_are_news_although_one_failed_with_it() {
    let mut world = World::shop();
    assert_eq!(world.fail("redis web-1").wait(120).shown(), ["redis web"]);
    assert_eq!(world.clone().fail("web-2").wait(1).failure("web").follows, None);
    world.instances.remove("web-2");
    assert_eq!(world.wait(1).failure("web").follows, None);
}

#[test]
fn a_success_between_two_samples_counts_against_a_dependency() {
    let mut world = World::shop();
    world.fail("redis").wait(59).now += 2000;
    let late = Failure { last_passed: Some(world.now - 500), ..Failure::default() };
    assert_eq!(world.fail_as("web", &late).wait(1).shown(), ["redis", "web"]);
}

#[test]
fn a_dependency_in_a_crash_loop_explains_only_those_that_crash_with_it() {
    let mut world = World::shop();
    for _ in 0..10 {
        world.crash("redis").wait(9).crash("api").wait(31).heal("redis api").wait(5);
    }
    assert_eq!(world.crash("redis api web").wait(1).shown(), ["api redis", "web"]);
}

#[test]
fn a_dependent_that_has_not_been_seen_to_pass_for_a_minute_still_follows() {
    let mut rarely_probed = World::shop();
    rarely_probed.fail("redis").wait(5).probed = Some(rarely_probed.now);
    assert_eq!(rarely_probed.wait(600).fail("web").wait(1).shown(), ["redis web"]);

    let mut flapping = World::shop();
    flapping.fail("redis web").wait(600).heal("web").wait(50).fail("web").wait(1);
    assert_eq!(flapping.shown(), ["redis web"]);

    let mut most = World::of(&["web-1 needs=redis", "web-2", "web-3", "redis-1"]);
    most.fail("redis web-1 web-2").wait(600).heal("redis web-1").wait(5).heal("web").wait(5);
    assert_eq!(most.fail("redis web").wait(1).shown(), ["redis web"]);

    let mut relapse = World::shop();
    relapse.fail("redis web").wait(100).heal("redis web").wait(90).fail("redis").wait(5);
    assert_eq!(relapse.fail("web").wait(1).shown(), ["redis web"]);
}

#[test]
fn a_dependent_that_stays_down_gets_its_own_incident() {
    let mut world = World::shop();
    world.fail("redis api web").wait(100).heal("redis api").wait(29);
    assert_eq!(world.shown(), ["api redis web"]);
    world.wait(3);
    assert_eq!(world.shown(), ["(api redis web)", "web"]);
    assert_eq!(world.cause(1)[0], "web still fails although redis has recovered");
    assert_ne!(world.incidents()[0].id, world.incidents()[1].id);
    world.fail("redis").wait(5);
    assert_eq!(world.shown(), ["api redis web", "web"], "it is known to have a fault of its own");
}

#[test]
fn a_dependent_that_is_not_probed_again_gets_more_time() {
    let mut world = World::shop();
    world.fail("redis web").wait(100).probed = Some(world.now);
    assert_eq!(world.heal("redis").wait(119).shown(), ["redis web"]);
    assert_eq!(world.wait(3).shown(), ["(redis web)", "web"]);
}

#[test]
fn a_chain_leads_to_its_root_and_splits_where_it_stays_down() {
    let mut world = World::of(&["web-1 needs=api", "api-1 needs=db", "db-1"]);
    world.fail("web").wait(1).fail("api").wait(1).fail("db").wait(1);
    assert_eq!(world.shown(), ["api db web"]);
    assert_eq!(
        world.cause(0)[..2],
        ["db went down; api depends on it", "api went down; web depends on it"]
    );
    assert_eq!(world.heal("db").wait(40).shown(), ["(api db web)", "api web"]);
}

#[test]
fn a_chain_holds_for_a_minute_where_its_middle_is_not_down() {
    let chain = World::of(&["site-1 needs=api", "api-1 needs=db", "api-2", "api-3", "db-1"]);
    let mut world = chain.clone();
    world.fail("db api-1").wait(1).fail("site").wait(1);
    assert_eq!(world.failure("site").follows.as_deref(), Some("db"));
    assert_eq!(world.wait(60).failure("site").follows, None, "api serves, so this is news");

    let mut world = chain;
    assert_eq!(world.fail("api-1").wait(1).fail("site").wait(1).shown(), ["api", "site"]);
}

#[test]
fn unrelated_outages_stay_two() {
    let mut world = World::of(&["web-1 needs=db,redis", "db-1", "redis-1"]);
    world.crash("db").wait(1).fail("redis web").wait(5);
    assert_eq!(world.shown(), ["db web", "redis"]);
    assert_eq!(world.heal("db").wait(5).shown(), ["(db web)", "redis web"]);

    // Services that answer share no cause by their host, nor by failing components.
    let mut world = World::of(&["a-1 host=h", "a-2 host=h", "b-1 host=h", "b-2 host=h"]);
    assert_eq!(world.clone().fail("a b").wait(5).shown(), ["a b"], "these do not answer");
    assert_eq!(world.report("a", "db").report("b", "redis").wait(5).shown(), ["a", "b"]);
    assert_eq!(world.cause(1)[0], "all 2 failing instances of b report redis: DOWN (refused)");
}

#[test]
fn flapping_is_one_incident() {
    let mut world = World::shop();
    for _ in 0..80 {
        world.fail("redis").wait(2).fail("web").wait(3).heal("redis").wait(2).heal("web").wait(50);
    }
    let incident = world.incidents()[0].clone();
    assert_eq!(world.shown(), ["(redis web)"]);
    assert_eq!((incident.relapses, incident.timeline.len()), (79, 100));
    assert_eq!(timeline(&incident)[0], "0 redis failed");
    world.wait(300).fail("redis").wait(1);
    assert_eq!(world.shown(), ["(redis web)", "redis"]);
    assert!(world.incidents()[0].is_closed && world.incidents()[0].id == incident.id);
}

#[test]
fn what_only_the_failing_have_is_named_once_the_others_have_passed() {
    let line = |n: usize| format!("web-{n} zone={} version={}", n % 2, 1 + usize::from(n < 4));
    let mut world = World::of(&(0..10).map(line).collect::<Vec<_>>());
    world.probed = Some(world.now - 1);
    world.fail("web-0 web-2").wait(1);
    assert_eq!(world.cause(0), ["2 of 10 instances of web fail with timeout_connect"]);
    world.fail("web-1 web-3").probed = None;
    assert_eq!(
        world.wait(1).cause(0),
        [
            "all 4 failing instances of web have version=2; the 6 with version=1 pass",
            "4 of 10 instances of web fail with timeout_connect"
        ]
    );
    assert_eq!(world.fail("web-4").wait(1).cause(0).len(), 1, "now they have nothing in common");
}

#[test]
fn a_place_where_nothing_passes_joins_its_services() {
    let lines =
        ["a-1 host=h zone=z", "a-2 host=i zone=z", "b-1 host=h zone=z", "b-2 host=i zone=z"];
    let mut world = World::of(&lines);
    world.fail("a-1").wait(3);
    assert_eq!(world.fail("b-1").wait(1).shown(), ["a b"]);
    let expected = "2 instances of 2 services fail at host=h; none passes there";
    assert_eq!(world.wait(1).cause(0)[0], expected);
    assert!(world.incidents()[0].services.values().all(|it| it.dependency.is_none()));
    assert_eq!(world.heal("a").wait(1).heal("b").wait(1).cause(0)[0], expected);

    assert_eq!(
        World::of(&lines).report("a-1 b-1", "db").wait(1).shown(),
        ["a", "b"],
        "they respond"
    );
    assert_eq!(World::of(&lines).fail("a-1").wait(61).fail("b-1").wait(1).shown(), ["a", "b"]);
    let mut world = World::of(&[&lines[..], &["c-1 host=h"]].concat());
    assert_eq!(world.fail("a-1 b-1").wait(1).shown(), ["a", "b"], "c passes there");
}

#[test]
fn ten_thousand_failures_are_one_incident() {
    let lines: Vec<_> = (0..10_000).map(|n| format!("s{n:04}-1 host=h{}", n / 2)).collect();
    let mut world = World::of(&lines);
    for prefixes in ["s0000", "s0002 s0004", "s1 s2 s3 s4 s5 s6 s7 s8 s9", "s01 s02", "s"] {
        let since = world.now;
        world.each(prefixes, |id, instance| {
            let new = Failure { instance: id.into(), since, stamp: since, ..Failure::default() };
            instance.failure.get_or_insert(new);
        });
        world.wait(1);
    }
    let sizes =
        |world: &World| world.incidents().iter().map(|it| it.services.len()).collect::<Vec<_>>();
    assert_eq!(sizes(&world), [10_000]);
    assert_eq!(world.cause(0)[0], "10000 services fail; s0000 failed first");
    world.heal("s").wait(1).skip(300_000);
    assert_eq!((sizes(&world)[0], world.incidents()[0].omitted), (100, 9900));
    assert!(serde_json::to_vec(&world.history).unwrap().len() < 100_000);
}

#[test]
fn the_third_page_in_two_minutes_takes_the_rest() {
    let mut world = World::of(&["a-1", "b-1", "c-1", "d-1", "e-1", "f-1", "g-1"]);
    for service in ["a", "b", "c", "d", "e"] {
        world.crash(service).wait(26);
    }
    assert_eq!(world.shown(), ["a", "b", "c d e"]);
    let group = |name: &str| world.state(name).firing.group.clone();
    assert!(group("b").is_none() && group("c").is_some() && group("e") == group("c"));
    world.history = serde_json::from_slice(&serde_json::to_vec(&world.history).unwrap()).unwrap();
    assert_eq!(world.crash("f").wait(1).crash("g").wait(1).shown()[3..], ["f g"], "b and c count");
}

#[test]
fn the_dependency_of_a_service_in_the_third_page_rings_no_fourth_time() {
    let mut world = World::of(&["a-1", "b-1", "c-1", "web-1 needs=db", "db-1"]);
    for service in ["a", "b", "c", "web", "db"] {
        world.crash(service).wait(5);
    }
    assert_eq!(world.shown(), ["a", "b", "c db web"]);
}

#[test]
fn warnings_have_a_burst_of_their_own_which_pages_leave() {
    let lines: Vec<_> = (0..60).map(|n| format!("s{:02}-{}", n / 3, n % 3)).collect();
    let mut world = World::of(&lines);
    for n in 0..20 {
        world.crash(&format!("s{n:02}-0")).wait(1);
    }
    assert_eq!(world.incidents().len(), 1);
    world.crash("s07-1 s07-2 s08-1 s08-2").wait(5);
    assert_eq!(world.shown()[1..], ["s07", "s08"]);
}

#[test]
fn a_burst_leads_with_what_is_known_and_with_what_failed_first() {
    let lines = ["a-1", "b-1", "c-1", "x-1 host=h", "y-1 host=h"];
    let mut world = World::of(&lines);
    world.crash("a b").wait(1).crash("c").wait(1).fail("x y").wait(1);
    let known = "nothing answers at host h";
    assert_eq!(
        world.cause(2)[0],
        format!("3 services fail; {known}, which affects 2; c failed first")
    );
    assert!(world.failure("x").cause.starts_with(known));
    let first_for =
        |shown: &str| cause(&world.incidents()[2].restricted(|it| it == shown).unwrap()).remove(0);
    assert_eq!(first_for("x"), known, "whoever hears only of x is told the cause too");
    assert_eq!(first_for("c"), "the only instance of c fails with connection_refused");
}

#[test]
fn an_incident_that_goes_on_keeps_only_so_many_past_services() {
    let mut world = World::of(&["db-1"]);
    world.fail("db").wait(1);
    for round in 0..10 {
        let jobs: Vec<_> = (0..200).map(|n| format!("job{round}x{n:03}-1 needs=db")).collect();
        world.instances.retain(|id, _| id == "db-1");
        world.instances.extend(World::of(&jobs).instances);
        world.fail("job").wait(1).skip(300_000);
    }
    let [incident] = world.incidents()[..] else { panic!("{:?}", world.shown()) };
    assert_eq!((incident.services.len(), incident.omitted), (1 + 200 + 500, 1300));
    assert_eq!(incident.services.values().filter(|it| it.ended.is_none()).count(), 201);
    let has = |name: &str| incident.services.contains_key(name);
    assert_eq!(["db", "job0x000", "job3x000", "job8x199"].map(has), [true, true, false, true]);
    world.heal("db job").wait(1).skip(300_000);
    assert_eq!(world.incidents()[0].services.len() + world.incidents()[0].omitted, 2001);
}

#[test]
fn many_dependents_that_fail_first_end_up_with_their_dependency() {
    let needing = (0..50).map(|n| format!("s{n:02}-1 needs=db"));
    let mut world = World::of(&needing.chain(["db-1".to_owned()]).collect::<Vec<_>>());
    world.fail("s00 s01").wait(1).fail("s1 s2").wait(1).fail("db").wait(1).fail("s3").wait(1);
    assert_eq!(world.incidents().len(), 1);
    assert_eq!(world.cause(0)[0], "db went down; s00, s01, s10 and 29 more depend on it");
}

#[test]
fn a_restart_neither_ends_nor_repeats_an_incident() {
    let mut world = World::shop();
    world.fail("redis web").wait(5);
    let (before, instances) = (world.history.clone(), std::mem::take(&mut world.instances));
    world.history = serde_json::from_slice(&serde_json::to_vec(&before).unwrap()).unwrap();
    world.is_warming_up = true;
    world.skip(DAY).instances = instances;
    world.each("redis web", |_, it| it.is_unknown = true).wait(5);
    world.each("web", |_, it| it.is_unknown = false).wait(5);
    world.each("redis", |_, it| it.is_unknown = false).wait(5);
    assert_eq!(world.history, before);

    world.is_warming_up = false;
    world.instances.clear();
    assert_eq!(world.wait(1).shown(), ["(redis web)"]);
    assert!(timeline(world.incidents()[0])[3].ends_with("web removed"));
}

#[test]
fn the_history_is_bounded_in_time_and_in_number() {
    let mut world = World::of(&["web-1"]);
    for _ in 0..1010 {
        world.fail("web").wait(1).heal("web").wait(1).skip(300_000);
    }
    assert_eq!(world.incidents().len(), 1000);
    assert_eq!(world.skip(430 * DAY - 400_000).incidents().len(), 1);
    assert_eq!(world.skip(100_000).incidents().len(), 0);

    let mut world = World::of(&["web-1", "web-2"]);
    world.fail("web-1").wait(1).heal("web").wait(1).skip(300_000);
    assert_eq!(world.skip(30 * DAY - 400_000).incidents().len(), 1);
    assert_eq!(world.skip(100_000).incidents().len(), 0, "a ticket is kept for 30 days");
}

#[test]
fn cycles_and_unknown_names_are_reported_and_ignored() {
    let lines = ["a-1 needs=b", "b-1 needs=c,,db", "c-1 needs=a", "d-1 needs=d,a,nil", "db-1"];
    let mut world = World::of(&lines);
    world.crash("a b c d-").wait(1);
    let problems: Vec<_> = world.problems.iter().map(ToString::to_string).collect();
    assert_eq!(
        problems,
        [
            "a, b and c depend on each other",
            "d depends on itself",
            "d depends on nil, which is no known service"
        ]
    );
    assert_eq!(world.shown(), ["a d", "b", "c"]);
}

#[test]
fn a_long_chain_is_one_incident() {
    let lines: Vec<_> = (0..5000).map(|n| format!("s{n}-1 needs=s{}", n + 1)).collect();
    let mut world = World::of(&lines);
    world.fail("s").wait(1);
    assert_eq!((world.incidents().len(), world.problems.len()), (1, 1));
    assert_eq!(world.cause(0)[0], "s4999 went down; s4998 depends on it");
}

#[test]
fn a_restricted_incident_names_no_other_service() {
    let mut world = World::shop();
    world.fail("redis api web").wait(1).heal("redis api").wait(40);
    for incident in world.incidents() {
        assert_eq!(incident.restricted(|name| name == "mail"), None);
        let part = incident.restricted(|name| name == "web").unwrap();
        assert_eq!(cause(&part), ["all 2 instances of web fail with timeout_connect"]);
        let all = format!("{part:?}");
        assert!(!all.contains("redis") && !all.contains("api"), "{all}");
    }
}

#[test]
fn a_dependent_suspects_its_dependency_until_that_has_been_probed() {
    let mut world = World::shop();
    world.probed = Some(world.now - 1);
    assert_eq!(world.fail("web").wait(19).failure("web").awaited.dependencies, ["redis"]);
    assert!(
        world.clone().wait(1).failure("web").awaited.dependencies.is_empty(),
        "it waits no longer"
    );
    let mut well = World { probed: None, now: world.now - 10_000, ..world.clone() };
    assert!(well.wait(1).failure("web").awaited.dependencies.is_empty());

    let web = world.fail("redis").wait(1).failure("web");
    assert_eq!((web.follows.as_deref(), web.awaited.dependencies.len()), (Some("redis"), 0));
    assert_eq!(
        world.failure("redis").cause,
        "redis went down; web depends on it. the only instance of redis fails (connection timed out)"
    );
}

#[test]
fn a_chain_follows_its_end_unless_that_is_muted() {
    let mut world = World::of(&["db-1", "api-1 needs=db", "web-1 needs=api"]);
    world.fail("db").report("api web", "db").wait(1);
    assert_eq!(world.failure("web").follows.as_deref(), Some("db"));
    let cause =
        "web depends on api, which went down. the only failing instance of web reports db: DOWN. ";
    assert!(world.failure("web").outline.brief.starts_with(cause));
    world.fail_as("db", &Failure { is_muted: true, ..Failure::default() }).wait(1);
    assert!(world.failure("db").excuses.is_muted);
    assert_eq!(world.failure("api").follows, None);
    assert_eq!(world.failure("web").follows.as_deref(), Some("api"), "they still page once");
}

#[test]
fn a_clock_that_is_set_back_does_not_prolong_a_grace() {
    let mut world = World::shop();
    world.fail("redis web").wait(5).heal("redis").wait(1).skip(-3_600_000).fail("web").wait(31);
    assert_eq!(world.failure("web").follows, None);
}

#[test]
fn a_relapse_is_not_explained_by_the_place_of_the_outage_before() {
    let mut world = World::of(&["db-1 host=a", "db-2 host=b", "web-1 host=a", "web-2 host=b"]);
    assert!(world.fail("db-1 web-1").wait(2).cause(0)[0].contains("host=a"));
    world.heal("db web").wait(60).report("web-2", "disk").wait(1);
    let cause = world.cause(0).join(". ");
    assert!(
        cause.contains("disk") && !cause.contains("host=a") && !cause.contains("db"),
        "{cause}"
    );
}

fn three_of_db_and_api() -> World {
    World::of(&["db-1", "db-2", "db-3", "api-1 needs=db", "api-2", "api-3"])
}

#[test]
fn errors_follow_those_of_a_dependency_only_if_they_began_with_them() {
    let mut world = three_of_db_and_api();
    assert_eq!(world.clone().err("db").wait(301).err("api").wait(1).shown(), ["db", "api"]);
    assert_eq!(world.err("db").wait(120).err("api").wait(1).shown(), ["api db"]);
    let errors = "about 30 % of the requests to db fail with 500";
    assert_eq!(world.cause(0), ["db fails intermittently; api depends on it", errors]);
    world.errors.remove(0);
    assert_eq!(world.wait(600).shown(), ["api db"], "it has not failed since");
    world.errors[0].last_failed = world.now;
    assert_eq!(world.wait(1).shown(), ["(api db)", "api"]);
}

#[test]
fn mild_errors_follow_a_dependency_for_five_minutes_after_its_recovery() {
    let follows_after = |percent, seconds| {
        let mut world = three_of_db_and_api();
        world.fail("db").err("api").wait(60).heal("db").errors[0].percent = percent;
        for _ in 0..seconds {
            world.errors[0].last_failed = world.now;
            world.wait(1);
        }
        world.failure("api").follows.is_some()
    };
    assert!(follows_after(30, 110) && !follows_after(30, 130));
    assert!(follows_after(20, 290) && !follows_after(20, 310));
}

#[test]
fn mild_errors_that_rise_leave_their_dependency_30_seconds_to_relapse() {
    let mut world = three_of_db_and_api();
    world.fail("db").err("api").wait(60).heal("db");
    for (percent, seconds, follows) in [(20, 150, true), (60, 25, true), (60, 10, false)] {
        world.errors[0].percent = percent;
        for _ in 0..seconds {
            world.errors[0].last_failed = world.now;
            world.wait(1);
        }
        assert_eq!(world.failure("api").follows.is_some(), follows, "{percent} % for {seconds} s");
    }
}

#[test]
fn errors_explain_a_dependent_that_is_dead_unless_it_has_long_done_without_their_service() {
    for is_cluster in [false, true] {
        let mut world = World { is_cluster, ..three_of_db_and_api() };
        world.err("db");
        assert_eq!(world.clone().wait(190).fail("api").wait(600).shown(), ["api db"]);
        assert_eq!(world.clone().wait(210).fail("api").wait(1).shown(), ["db", "api"]);
        assert_eq!(world.wait(600).fail("db api").wait(1).shown(), ["api db"], "it has got worse");
    }
}

#[test]
fn errors_at_one_instance_do_not_date_a_later_outage() {
    let mut world = three_of_db_and_api();
    world.err("db").errors[0].targets = 1;
    world.wait(3600).errors[0].targets = 3;
    assert_eq!(world.wait(5).fail("api").wait(1).shown(), ["api db"]);
}

#[test]
fn errors_at_one_instance_do_not_keep_the_others_out_of_the_page_for_their_host() {
    let mut world = World::of(&["a-1 host=g", "a-2 host=h", "b-1 host=h", "c-1 host=h"]);
    world.err("a").errors[0].targets = 1;
    assert_eq!(world.wait(600).fail("a-2 b c").wait(5).shown(), ["a b c"]);
}

#[test]
fn the_death_of_a_dependency_with_errors_explains_those_that_have_done_without_it() {
    let mut world = World::of(&["api-1 needs=db", "db-1"]);
    world.err("db").errors[0].targets = 1;
    world.wait(60).crash("db").wait(20).heal("db").wait(600);
    assert_eq!(world.clone().crash("api").wait(1).shown(), ["db", "api"]);
    assert_eq!(world.crash("db api").wait(1).shown(), ["api db"]);
    assert_eq!(world.wait(120).failure("api").follows.as_deref(), Some("db"));
}

#[test]
fn dependencies_are_not_followed_up_for_a_meter_that_stands_still() {
    let mut world = three_of_db_and_api();
    let errors = &mut world.err("api").errors[0];
    (errors.percent, errors.wants_results) = (0, true);
    assert!(world.wait(59).state("db").is_under_suspicion);
    assert!(world.wait(2).services.get("db").is_none_or(|db| !db.is_under_suspicion));
}

#[test]
fn most_instances_of_a_dependency_explain_a_dependent_that_failed_with_the_first() {
    let mut world = three_of_db_and_api();
    assert_eq!(world.fail("db-1").wait(1).fail("api").wait(200).shown(), ["db", "api"]);
    assert_eq!(world.fail("db-2").wait(5).shown(), ["api db"]);
    assert_eq!(world.state("api").firing.group, world.state("db").firing.group);
}

#[test]
fn errors_that_are_only_likely_count_beside_critical_instances_or_a_dependent_that_pages() {
    let mut world = three_of_db_and_api();
    let errors = &mut world.err("db").errors[0];
    (errors.percent, errors.likely_percent) = (0, 40);
    assert_eq!(world.wait(5).shown(), [""; 0]);
    assert_eq!(world.clone().fail("db-1 db-2").wait(1).failure("db").health.errors(), Some(40));
    assert_eq!(world.clone().err("api").wait(1).failure("api").follows.as_deref(), Some("db"));
    assert_eq!(world.wait(200).err("api").wait(1).shown(), ["api"], "they began too long before");
}

#[test]
fn an_incident_ends_with_the_words_for_its_worst_errors() {
    let mut world = three_of_db_and_api();
    world.err("db").errors[0].percent = 80;
    world.wait(100).errors[0].percent = 20;
    assert_eq!(world.wait(100).cause(0), ["about 20 % of the requests to db fail with 500"]);
    world.errors.clear();
    assert_eq!(world.wait(1).cause(0), ["about 80 % of the requests to db fail with 500"]);
}

#[test]
fn errors_at_all_living_instances_page_and_are_not_continued_after_a_long_absence() {
    let mut world = World::of(&["api-1", "api-2"]);
    world.err("api").errors[0].targets = 1;
    assert!(!world.fail("api-1").wait(30).failure("api").health.pages(), "it may be that one");
    assert_eq!(world.wait(40).failure("api").health.errors(), Some(70));
    let continued = [0, 600_000].map(|absence| world.history.errors(world.now + absence).len());
    assert_eq!(continued, [1, 0]);
}

#[test]
fn services_that_begin_to_fail_together_and_in_the_same_way_are_one_incident() {
    let world = || World::of(&["a-1", "b-1", "c-1"]);
    assert_eq!(world().fail("a").wait(15).fail("b").crash("c").wait(1).shown(), ["a b", "c"]);
    assert_eq!(world().fail("a").wait(16).fail("b").wait(1).shown(), ["a", "b"]);
    assert_eq!(world().say("a b", "no pool").say("c", "no disk").wait(1).shown(), ["a b", "c"]);
    for body in ["unhealthy", "Service Unavailable", "{\"a\": 1}"] {
        assert_eq!(world().say("a b", body).wait(1).shown(), ["a", "b"], "{body}");
    }
    assert_eq!(world().crash("a b").wait(1).shown(), ["a", "b"]);

    let mut world = world();
    world.fail("a").wait(9).fail("b").wait(1);
    let [first, second] = ["a", "b"].map(|name| &world.state(name).firing.group);
    assert!(first.is_some() && first == second, "they ring once in Alertmanager");
}

#[test]
fn a_service_that_an_answer_names_leads_the_page_if_it_fails_too() {
    let mut world = World::of(&["api-1", "mail-1", "redis-1"]);
    world.say("api", "Unable to connect to Redis").wait(8).crash("redis mail").wait(1);
    assert_eq!(world.shown(), ["api redis", "mail"]);
    let follows = |name: &str| world.incidents()[0].services[name].follows_another();
    assert_eq!([follows("api"), follows("redis")], [true, false]);
}

#[test]
fn the_likely_cause_is_the_service_that_their_answers_name_or_the_dependency_of_all() {
    let suspect = |needs: &str, body: &str| {
        let lines = [format!("a-1 needs={needs}"), format!("b-1 needs={needs}")];
        let mut world =
            World::of(&[&lines[..], &["db-1".to_owned(), "redis-1".to_owned()]].concat());
        assert_eq!(world.say("a b", body).wait(1).shown(), ["a b"]);
        world.incidents()[0].common_cause()?.suspect().map(str::to_owned)
    };
    assert_eq!(suspect("db", "too many clients").as_deref(), Some("db"));
    assert_eq!(suspect("db", "unhealthy").as_deref(), Some("db"));
    assert_eq!(suspect("db,redis", "Redis is loading").as_deref(), Some("redis"));
    assert_eq!(suspect("", "db: too many clients").as_deref(), Some("db"));
    assert_eq!(suspect("db,redis", "too many clients"), None);
    assert_eq!(suspect("db", "This redis is closed").as_deref(), Some("db"));
}

#[test]
fn a_place_is_still_named_if_another_service_falls_silent_with_those_there() {
    let mut world = World::of(&["a-1 host=h", "b-1 host=h", "c-1"]);
    assert_eq!(world.fail("a b c").wait(1).shown(), ["a b c"]);
    assert_eq!(world.cause(0)[0], "nothing answers at host h");
}
