//! What is on record of an incident after its end.

use super::*;
use crate::incident::{Acknowledgement, History, testing::World};

fn incidents(world: &World) -> Vec<&Incident> {
    let mut all: Vec<_> = world.history.incidents().collect();
    all.sort_by_key(|incident| incident.began);
    all
}

fn story(incident: &Incident) -> Vec<String> {
    let line = |Event { at, kind, services, text }: Event| {
        let seconds = (at - incident.began) / 1000;
        format!("{seconds} {} {} {text}", services.join(" "), kind.as_str()).trim_end().to_owned()
    };
    incident.chronicle().into_iter().map(line).collect()
}

fn cause(incident: &Incident) -> Vec<String> {
    incident.cause().into_iter().map(|fact| fact.text).collect()
}

fn change(world: &mut World, text: &str) {
    let change = Change { at: world.now, text: text.into() };
    world.changes.entry("api".into()).or_default().push(change);
}

#[test]
fn a_restart_adds_to_the_record_and_the_cause_stays_the_first() {
    let mut world = World::of(&["api-1"]);
    world
        .say("api", "too many clients, id 17")
        .wait(20)
        .say("api", "too many clients, id 4f")
        .wait(20);
    world.crash("api").wait(15);
    let first = "503 Service Unavailable: too many clients, id 17";
    assert_eq!(
        cause(incidents(&world)[0]),
        [
            "the only instance of api fails with connection_refused".to_owned(),
            format!("api failed in another way at first ({first})"),
        ]
    );
    assert_eq!(incidents(&world)[0].brief(), format!("the only instance of api fails ({first})"));

    let incident = incidents(world.heal("api").wait(1))[0];
    assert_eq!(
        story(incident),
        [
            &format!("0 api failed {first}"),
            "1 api paged",
            "41 api found connection refused",
            "56 api recovered"
        ]
    );
    assert_eq!(cause(incident), ["the only instance of api fails with an unexpected status"]);
    assert!(incident.services["api"].description.detail.contains("too many clients"));

    let incident = incidents(world.crash("api").wait(5).heal("api").wait(1))[0];
    assert_eq!(incident.services["api"].cause_in_short(), first, "nor does a relapse replace it");
}

#[test]
fn an_outage_that_grows_keeps_its_first_words_and_its_worst_numbers() {
    let mut world = World::of(&["api-1", "api-2", "api-3"]);
    world.say("api-1 api-2", "out of memory").wait(20).crash("api").wait(20).heal("api").wait(1);
    let member = &incidents(&world)[0].services["api"];
    assert_eq!(member.cause_in_short(), "503 Service Unavailable: out of memory");
    assert_eq!(member.description.failing, 3);
}

#[test]
fn a_ticket_is_not_the_cause_of_the_outage_after_it() {
    let mut world = World::of(&["api-1", "api-2", "api-3"]);
    world.crash("api-1").wait(600).say("api", "out of memory").wait(20).heal("api").wait(1);
    let member = &incidents(&world)[0].services["api"];
    assert_eq!(member.cause_in_short(), "503 Service Unavailable: out of memory");
}

#[test]
fn an_outage_stays_one_after_a_relapse_that_is_only_a_ticket_and_outlasts_many_tickets() {
    let mut world = World::of(&["api-1", "api-2", "api-3"]);
    world.crash("api").wait(20).heal("api").wait(10).crash("api-1").wait(20).heal("api").wait(1);
    assert_eq!(
        cause(incidents(&world)[0]),
        ["all 3 instances of api fail with connection_refused"]
    );
    let id = incidents(&world)[0].id.clone();
    for _ in 0..1010 {
        world.skip(300_000).crash("api-1").wait(1).heal("api").wait(1);
    }
    assert_eq!(incidents(world.skip(300_000)).len(), 1000);
    assert_eq!(incidents(&world)[0].id, id);
}

#[test]
fn the_cause_names_what_had_changed_before_and_not_the_repair() {
    let mut world = World::of(&["api-1"]);
    change(&mut world, "the new check http");
    change(world.skip(800_000), "version from 1 to 2");
    world.skip(119_000).crash("api").wait(30);
    change(&mut world, "version from 2 to 1");
    let incident = incidents(world.wait(1).crash("api").wait(5).heal("api").wait(1))[0];
    assert_eq!(cause(incident)[1..], ["api had changed 2m before: version from 1 to 2"]);
    let changes: Vec<_> =
        story(incident).into_iter().filter(|line| line.contains("changed")).collect();
    assert_eq!(
        changes,
        ["-120 api changed version from 1 to 2", "30 api changed version from 2 to 1"]
    );
}

/// `api` fails by itself. So many seconds after its recovery it fails again, and is then found to have done so with Redis.
fn outage_of_redis_after(pause: u32) -> (World, String) {
    let mut world = World::shop();
    world.say("api", "a bad release").wait(30).heal("api").wait(pause);
    let id = incidents(&world)[0].id.clone();
    world.probed = Some(world.now - 1);
    world.report("api", "redis").wait(4);
    world.probed = None;
    world.crash("redis").wait(10);
    (world, id)
}

#[test]
fn an_outage_with_another_root_has_its_own_date_and_leaves_the_earlier_one_whole() {
    for pause in [30, 120] {
        let (world, id) = outage_of_redis_after(pause);
        let [earlier, later] = incidents(&world)[..] else { panic!("{:?}", world.history) };
        assert_eq!(world.now - later.began, 14_000);
        assert_eq!((later.relapses, later.first_failure().unwrap().as_str()), (0, "redis"));
        assert!(!story(later).concat().contains("a bad release"), "{:?}", story(later));
        assert_eq!(earlier.ended, Some(earlier.began + 31_000));
        assert!(earlier.is_closed && !earlier.is_firing());
        assert!(earlier.services["api"].cause_in_short().ends_with("a bad release"));
        // A pager that still has the first page open must not ring again.
        let keeper = if pause < 90 { later } else { earlier };
        assert!(keeper.is_known_as(&id) && !later.is_known_as(&earlier.id), "{pause}");
    }
}

#[test]
fn a_note_stays_with_its_outage_although_the_id_has_gone_on() {
    let (mut world, id) = outage_of_redis_after(30);
    let earlier = Incident { id, ..incidents(&world)[0].clone() };
    world.history.add_acknowledgement(&Acknowledgement::note(
        &earlier,
        "bob".into(),
        "a leak".into(),
        world.now,
    ));
    let has_note = |incident: &Incident| story(incident).concat().contains("a leak");
    assert_eq!(incidents(&world).into_iter().map(has_note).collect::<Vec<_>>(), [true, false]);
}

#[test]
fn a_dependency_and_its_dependents_relapse_in_one_incident() {
    let mut world = World::shop();
    world.crash("redis api").wait(30).heal("redis api").wait(120).crash("api").wait(2);
    world.crash("redis").wait(10);
    let ongoing: Vec<_> =
        incidents(&world).into_iter().filter(|incident| incident.ended.is_none()).collect();
    assert_eq!((ongoing.len(), incidents(&world).len()), (1, 1));
}

#[test]
fn people_and_receivers_are_on_record_once_also_after_the_end() {
    let mut world = World::of(&["api-1", "mail-1"]);
    world.crash("api").wait(10);
    let given = Acknowledgement::new(incidents(&world)[0], "ada".into(), "on it".into(), world.now);
    for _ in 0..2 {
        let told = Remark::about(&"api".into(), Topic::Notified, "the pager", world.now - 8000);
        world.history.add_notification(told);
        world.history.add_acknowledgement(&given);
    }
    world.heal("api").wait(1).skip(599_000);
    let mut elsewhere = incidents(&world)[0].clone();
    elsewhere.id = "as another daemon knows it".to_owned();
    let note = Acknowledgement::note(&elsewhere, "bob".into(), "a leak".into(), world.now);
    assert!(!note.is_about(&elsewhere) && world.history.lacks(&note));
    world.history.add_acknowledgement(&note);
    assert!(!world.history.lacks(&note));
    assert_eq!(
        story(incidents(&world)[0])[2..],
        [
            "2 api notified the pager",
            "10 api acknowledged ada: on it",
            "11 api recovered",
            "611 api noted bob: a leak"
        ]
    );
}

#[test]
fn a_reader_is_shown_no_remark_about_a_hidden_service() {
    let mut world = World::shop();
    world.say("redis", "a secret").wait(1).crash("api").wait(10);
    let part = incidents(&world)[0].restricted(|name| name == "api").unwrap();
    assert_eq!(story(&part), ["1 api failed connection refused"]);
}

#[test]
fn a_journal_is_bounded_and_one_topic_does_not_crowd_out_another() {
    let mut world = World::of(&["api-1"]);
    for nth in 1..=100 {
        world.say("api", &format!("fault {}", "x".repeat(nth % 50))).wait(61);
        world.history.add_notification(Remark::about(
            &"api".into(),
            Topic::Notified,
            "the pager",
            world.now,
        ));
    }
    let journal = &incidents(&world)[0].journal;
    let count = |topic| journal.iter().filter(|remark| remark.topic == topic).count();
    assert_eq!(
        [Topic::Found, Topic::Paged, Topic::Notified].map(count),
        [MAX_FINDINGS, 1, MAX_REMARKS]
    );
    assert_eq!(journal.last().unwrap().at, world.now);
}

#[test]
fn a_standby_keeps_the_closed_incidents_that_its_leader_does_not_pass_on() {
    let mut world = World::of(&["api-1"]);
    world
        .crash("api")
        .wait(10)
        .heal("api")
        .wait(1)
        .skip(600_000)
        .crash("api")
        .wait(10)
        .heal("api")
        .wait(1);
    let mut adopted = History::default();
    adopted.keep_past_of(&world.history, world.now + 300_000);
    assert_eq!(adopted.incidents().filter(|incident| incident.is_closed).count(), 2);
    let mut adopted = world.history.clone();
    adopted.keep_past_of(&world.history, world.now + 300_000);
    assert_eq!(adopted, world.history);
}
