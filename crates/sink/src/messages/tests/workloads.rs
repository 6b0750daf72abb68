//! The messages of a hub, and those that an agent leaves to it.

use rollcall_judge::workload::{
    Condition::{self, Degraded, Down},
    Evidence, Link, Verdict,
};

use super::*;

impl Rig {
    /// One pod of the service fails beside so many that serve, for a cause that may name the node `n3`.
    fn judge(&mut self, service: &'static str, condition: Condition, serving: usize, cause: &str) {
        let node = cause.contains("n3").then(|| "n3".into());
        let evidence =
            Evidence { cause: cause.into(), node, serving, failing: 1, ..Evidence::default() };
        let verdict = Verdict { condition, since: self.world.now, evidence, ..Verdict::default() };
        self.world.verdicts.insert(service, verdict);
    }

    /// It is down, and either leads the outage of its group, or follows it.
    fn link(&mut self, service: &'static str, group: &str, follows: bool) {
        self.judge(service, Down, 0, &format!("{service} crashes"));
        let evidence = &mut self.world.verdicts.get_mut(service).unwrap().evidence;
        let summary = follows.then(|| format!("{group} went down").into());
        evidence.link = Some(Link { group: group.into(), summary });
        evidence.hint = format!("See {service}");
    }

    /// The labels `incident` of the pages that are open.
    fn groups(&self) -> Vec<Option<&str>> {
        let mut all: Vec<_> =
            self.world.services.all().map(|(_, state)| state.firing.group.as_deref()).collect();
        all.dedup();
        all
    }

    fn recover(&mut self) {
        self.world.verdicts.values_mut().for_each(|it| *it = Verdict::default());
    }
}

fn pager_summary(rig: &Rig) -> String {
    let pager = Format::PagerDuty { routing_key: String::new() };
    let body = pager.render(rig.last(), &Urgency::default());
    let event: Value = serde_json::from_str(&body).unwrap();
    event["payload"]["summary"].as_str().unwrap().to_owned()
}

#[test]
fn a_lost_node_and_the_workloads_that_it_takes_down_are_one_incident() {
    let mut rig = Rig::new(World::default());
    rig.judge("mail", Down, 0, "the image is missing");
    assert_eq!(rig.within(1), ["mail is down: the image is missing"]);
    rig.is_silent_for(100);
    rig.judge("mail", Down, 0, "n3 is lost");
    rig.world.verdicts.get_mut("mail").unwrap().since -= 100_000;
    rig.judge("n3.node", Down, 0, "n3 is silent");
    rig.judge("db", Down, 0, "n3 is lost");
    assert_eq!(rig.within(1), ["n3.node is down: n3 is silent (affects db)"]);
    let cause = ["node n3 is lost, and with it pods of db", "db: n3 is lost", "n3 is silent"];
    assert_eq!(
        (rig.last().severity, &rig.last().cause[..]),
        (Severity::Critical, &cause.map(String::from)[..])
    );
    assert_eq!(pager_summary(&rig), "n3.node is down: n3 is silent (affects db)");
    assert_eq!(rig.world.failure("db").follows, None, "its own page is not withheld");
    rig.is_silent_for(60);
    rig.judge("web", Degraded, 2, "n3 is lost");
    assert_eq!(rig.within(1), ["Update: n3.node is down: n3 is silent (affects db and web)"]);
}

#[test]
fn a_database_and_those_that_go_down_after_it_are_one_page_in_any_order() {
    let all = [("db", "db", false), ("api", "db", true), ("web", "api", true)];
    for order in [[0, 1, 2], [1, 2, 0], [1, 0, 2]] {
        let (mut rig, mut titles) = (Rig::new(World::default()), Vec::new());
        for (service, group, follows) in order.map(|it| all[it]) {
            rig.link(service, group, follows);
            titles.extend(rig.within(10));
        }
        titles.extend(rig.within(200));
        assert_eq!(titles[1..], ["Update: db is down: db crashes (affects api and web)"]);
        assert_eq!(rig.last().lines().last().unwrap(), "See db");
        assert!(matches!(rig.groups()[..], [Some(_)]), "{:?}", rig.groups());
        assert_eq!(rig.world.failure("web").follows, None, "no alert is withheld");
        assert_eq!(rig.world.failure("db").cause, "db: db crashes");
    }
}

#[test]
fn a_workload_that_is_judged_before_its_database_has_not_failed_first() {
    let mut rig = Rig::new(World::default());
    rig.link("api", "db", true);
    rig.within(15);
    rig.link("db", "db", false);
    rig.within(1);
    assert_eq!(rig.world.history.incidents().next().unwrap().first_failure().unwrap(), "db");
}

#[test]
fn a_receiver_is_told_how_long_its_own_part_of_an_incident_has_lasted() {
    let mut rig = Rig::new(World::default());
    rig.audience.selection = only("api");
    rig.link("db", "db", false);
    rig.within(100);
    rig.link("api", "db", true);
    rig.within(60);
    rig.recover();
    assert_eq!(rig.within(60), ["Resolved after 1m1s: api was down"]);
}

#[test]
fn workloads_that_name_each_other_or_follow_a_lost_node_are_one_incident() {
    let mut rig = Rig::new(World::default());
    rig.link("a", "b", true);
    rig.link("b", "a", true);
    assert_eq!(rig.within(60).len(), 1);
    let mut rig = Rig::new(World::default());
    rig.judge("n3.node", Down, 0, "n3 is silent");
    rig.judge("db", Down, 0, "n3 is lost");
    rig.link("web", "db", true);
    assert_eq!(rig.within(60), ["n3.node is down: n3 is silent (affects db and web)"]);
}

#[test]
fn a_workload_that_has_lost_its_node_and_its_database_joins_only_one_of_the_outages() {
    let mut rig = Rig::new(World::default());
    rig.judge("n3.node", Down, 0, "n3 is silent");
    rig.link("db", "db", false);
    rig.link("api", "db", true);
    rig.link("web", "db", true);
    rig.world.verdicts.get_mut("web").unwrap().evidence.node = Some("n3".into());
    let mut titles = rig.within(60);
    titles.sort();
    assert_eq!(
        titles,
        ["db is down: db crashes (affects api and web)", "n3.node is down: n3 is silent"]
    );
}

#[test]
fn a_workload_that_names_a_declared_dependent_joins_the_outage_of_its_root() {
    let mut rig = Rig::new(World::default());
    rig.world.declared = Some(("api", "db"));
    rig.judge("db", Down, 0, "db crashes");
    rig.link("api", "api", false);
    rig.link("web", "api", true);
    assert_eq!(rig.within(60), ["db is down: db crashes (affects api and web)"]);
}

#[test]
fn a_much_later_outage_of_the_same_group_is_a_page_of_its_own() {
    let mut rig = Rig::new(World::default());
    rig.link("a.network", "the network", false);
    assert_eq!(rig.within(400).len(), 1);
    rig.link("b.network", "the network", false);
    assert_eq!(rig.within(1), ["b.network is down: b.network crashes"]);
    assert_eq!(rig.groups().len(), 2);
}

#[test]
fn a_quote_is_told_as_text_and_is_not_public() {
    let mut rig = Rig::new(World::default());
    rig.judge("web", Down, 0, r#"0 of 2 pods serve; it crashes: "<!channel>"; it is new"#);
    assert_eq!(rig.within(1), ["web is down: it crashes: \"<\u{200b}!channel>\"; it is new"]);
    let cause = rig.world.history.incidents().next().unwrap().cause();
    assert_eq!(cause[0].public(), "web: 0 of 2 pods serve; it crashes; it is new");
}

#[test]
fn a_count_of_pods_is_left_out_if_it_disagrees_with_the_title() {
    let lines = |cause| {
        let mut rig = Rig::new(World::default());
        rig.judge("web", Degraded, 2, cause);
        assert_eq!(rig.within(20), ["1 of 3 instances of web fails: it crashes"]);
        rig.last().lines()
    };
    assert_eq!(lines("2 of 3 pods serve; it crashes"), ["web: 2 of 3 pods serve"]);
    assert_eq!(lines("2 of 2 pods serve; it crashes"), [""; 0]);
}

#[test]
fn a_fix_that_fails_in_another_way_is_an_update_that_does_not_ring() {
    let mut rig = Rig::new(World::default());
    rig.judge("web", Down, 0, "it crashes");
    assert_eq!(rig.within(400).len(), 1);
    let evidence = &mut rig.world.verdicts.get_mut("web").unwrap().evidence;
    (evidence.cause, evidence.has_failed_fix) = ("the fix has no image".into(), true);
    assert_eq!(rig.within(400), ["Update: web is down: the fix has no image"]);
    assert!(!rig.last().bookkeeping.rings_again);
}

#[test]
fn the_first_message_waits_a_moment_for_the_pods_that_still_serve() {
    let partial = || {
        let mut rig = Rig::new(World::default());
        rig.judge("web", Down, 1, "its probe fails");
        rig.world.verdicts.get_mut("web").unwrap().evidence.failing = 2;
        rig.is_silent_for(2);
        rig
    };
    assert_eq!(partial().within(2), ["2 of 3 instances of web fail: its probe fails"]);
    let mut rig = partial();
    let evidence = &mut rig.world.verdicts.get_mut("web").unwrap().evidence;
    (evidence.serving, evidence.failing) = (0, 3);
    assert_eq!(rig.within(1), ["web is down: its probe fails"]);
}

#[test]
fn a_flood_rings_once_although_some_of_its_workloads_settle_later() {
    let mut rig = Rig::new(World::default());
    for (nth, service) in ["a", "b", "c", "d", "e", "f", "g", "h"].into_iter().enumerate() {
        rig.judge(service, Down, nth % 2, "it crashes");
    }
    rig.within(30);
    assert_eq!(rig.all.len(), 1, "{:?}", rig.all);
    assert!(matches!(rig.groups()[..], [Some(_)]), "{:?}", rig.groups());
}

#[test]
fn a_workload_that_is_degraded_is_a_warning_even_if_no_pod_serves() {
    let mut rig = Rig::new(World::default());
    rig.judge("backup", Degraded, 0, "its Job has failed (twice)");
    assert_eq!(rig.within(1), ["backup fails: its Job has failed (twice)"]);
    assert_eq!(rig.last().severity, Severity::Warning);
    assert_eq!(rig.world.failure("backup").outline.brief, "backup: its Job has failed (twice)");
    rig.recover();
    assert_eq!(rig.within(20), ["Resolved after 2s: backup failed"]);
}

#[test]
fn an_agent_says_nothing_of_failures_that_it_leaves_to_the_hub() {
    let mut rig = Rig::new(World::of(&["web-1", "web-2"]));
    rig.world.fail_as("web-1", &Failure { is_left_to_hub: true, ..Failure::default() });
    rig.is_silent_for(60);
    rig.world.fail("web-2");
    assert_eq!(rig.within(5), ["web is down"]);
}

#[test]
fn a_workload_that_agents_report_waits_for_their_probes_of_its_dependency() {
    let mut rig = Rig::new(World::default());
    rig.judge("db", Down, 0, "");
    rig.judge("web", Down, 0, "the check deep fails");
    let db = rig.world.verdicts.get_mut("db").unwrap();
    *db = Verdict::default();
    db.pods.serving = 3;
    rig.world.verdicts.get_mut("web").unwrap().evidence.is_reported = true;
    rig.world.declared = Some(("web", "db"));
    rig.is_silent_for(11);
    rig.judge("db", Down, 1, "the check sql fails");
    rig.world.verdicts.get_mut("db").unwrap().evidence.failing = 2;
    assert_eq!(rig.within(20).len(), 1);
    assert_eq!(rig.world.failure("web").follows.as_deref(), Some("db"));
}

#[test]
fn a_hundred_nodes_that_are_noticed_one_by_one_are_one_incident_and_three_messages() {
    let mut rig = Rig::new(World::default());
    let mut titles = Vec::new();
    for number in 0..100 {
        let node = format!("m{number:02}");
        for (service, cause) in
            [(format!("{node}.node"), "silent"), (format!("db{number}"), "lost")]
        {
            let service = service.leak();
            rig.judge(service, Down, 0, cause);
            rig.world.verdicts.get_mut(&*service).unwrap().evidence.node =
                Some(node.as_str().into());
        }
        titles.extend(rig.within(u32::from(number < 5 || number % 10 == 9)));
    }
    titles.extend(rig.within(600));
    assert_eq!(
        titles,
        [
            "m00.node is down: silent (affects db0)",
            "Update: 10 nodes are lost, and 10 services are down",
            "Update: 100 nodes are lost, and 100 services are down",
        ]
    );
    let cause = ["100 nodes are lost: m00.node, m01.node, m02.node and 97 more", "db0: lost"];
    assert_eq!(rig.last().cause[..2], cause);
    rig.recover();
    assert_eq!(rig.within(600).len(), 1);
}

#[test]
fn two_nodes_that_are_lost_together_are_one_message_at_once() {
    let mut rig = Rig::new(World::default());
    for node in ["a.node", "b.node"] {
        rig.judge(node, Down, 0, "silent");
        rig.world.verdicts.get_mut(node).unwrap().evidence.node = Some(node.into());
    }
    assert_eq!(rig.within(1), ["2 nodes are lost"]);
    assert_eq!(rig.last().cause[0], "2 nodes are lost: a.node and b.node");
    rig.world.verdicts.insert("a.node", Verdict::default());
    rig.is_silent_for(5);
    assert_eq!(rig.world.history.incidents().next().unwrap().brief(), "silent");
}
