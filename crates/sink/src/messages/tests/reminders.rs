//! Reminders, and the acknowledgements that stop them.

use super::*;

const HOUR: u32 = 3600;

impl Rig {
    /// A chat that is reminded every hour.
    fn reminded(world: World) -> Self {
        let mut rig = Self::new(world);
        rig.audience.remind_every = Some(Duration::from_secs(HOUR.into()));
        rig
    }

    fn acknowledge(&mut self) {
        let open = self.world.history.incidents().find(|it| it.ended.is_none()).unwrap();
        let given = Acknowledgement::new(open, "ada".to_owned(), String::new(), self.world.now);
        self.acknowledgements.push(given);
        let told = self.within(1);
        assert!(
            matches!(&told[..], [only] if only.starts_with("Acknowledged by ada: ")),
            "{told:?}"
        );
    }

    fn reminders_within(&mut self, seconds: u32) -> usize {
        self.within(seconds).iter().filter(|it| it.starts_with("Reminder")).count()
    }
}

#[test]
fn a_critical_incident_is_recalled_until_it_ends_also_over_a_restart() {
    let mut rig = Rig::reminded(World::shop());
    rig.world.fail("redis web");
    rig.within(1);
    rig.is_silent_for(HOUR - 1);
    assert_eq!(
        rig.within(1),
        ["Reminder after 1h: redis is down: connection timed out (affects web)"]
    );
    assert!(rig.last().footer().ends_with(&format!("rollcall ack {}", rig.last().incident)));
    rig.is_silent_for(HOUR / 2);
    rig.plan = Plan::new(rig.all.iter().cloned(), rig.world.now);
    assert_eq!(rig.reminders_within(HOUR / 2), 1);
    rig.world.heal("redis web");
    assert_eq!((rig.reminders_within(2 * HOUR), rig.all.len()), (0, 4));
}

#[test]
fn a_warning_and_what_is_muted_are_not_recalled() {
    let mut rig = Rig::reminded(World::of(&["web-1", "web-2", "web-3", "db-1"]));
    rig.world.fail("web-1 db");
    assert_eq!(rig.within(5).len(), 2);
    rig.world.each("db", |_, instance| instance.failure.as_mut().unwrap().is_muted = true);
    rig.is_silent_for(2 * HOUR);
}

#[test]
fn an_acknowledgement_stops_reminders_until_the_incident_gets_worse() {
    let worsenings: [fn(&mut Rig); 2] = [
        |rig| _ = rig.world.fail("web-3"),
        |rig| {
            rig.world.heal("web");
            rig.within(100);
            rig.world.fail("web-1 web-2");
        },
    ];
    for (worsen, news) in worsenings.into_iter().zip(["Update: web is down", "Again: 2 of 3"]) {
        let mut rig = Rig::reminded(World::of(&["web-1", "web-2", "web-3"]));
        rig.world.fail("web-1 web-2");
        rig.within(10);
        rig.acknowledge();
        rig.is_silent_for(2 * HOUR);
        worsen(&mut rig);
        let told = rig.within(HOUR + 5);
        let [first, second] = &told[..] else { panic!("{told:?}") };
        assert!(first.starts_with(news) && second.starts_with("Reminder"), "{told:?}");
    }
}

#[test]
fn a_further_part_that_fails_rings_again_and_ends_an_acknowledgement() {
    let mut rig = Rig::reminded(World::of(&["wiki-1"]));
    rig.audience.remind_every = Some(Duration::from_secs(100));
    rig.world.fail_as("wiki", &Failure { parts: vec!["wiki:22".into()], ..Failure::default() });
    assert_eq!(rig.within(10), ["wiki is down: at wiki:22"]);
    rig.acknowledge();
    rig.is_silent_for(400);
    rig.world.each("wiki", |_, it| it.failure.as_mut().unwrap().parts.push("wiki:443".into()));
    assert_eq!(rig.within(5), ["Update: wiki is down: at wiki:22 and wiki:443"]);
    assert!(rig.last().bookkeeping.rings_again);
    assert_eq!(rig.reminders_within(105), 1);
}

#[test]
fn a_dependent_and_a_crash_loop_are_not_worse_but_a_later_outage_is_another() {
    let mut rig = Rig::reminded(World::shop());
    rig.world.fail("redis");
    rig.within(10);
    rig.acknowledge();
    rig.within(5);
    rig.world.fail("web");
    rig.within(60);
    rig.world.heal("redis web");
    rig.within(8);
    rig.world.fail("redis web");
    rig.is_silent_for(2 * HOUR);
    rig.world.heal("redis web");
    rig.within(600);
    rig.world.fail("redis");
    assert_eq!(rig.reminders_within(HOUR + 5), 1);
}

#[test]
fn an_acknowledged_warning_does_not_silence_the_outage_that_it_becomes() {
    let ways: [fn(&mut World); 2] =
        [|world| _ = world.fail("web-2"), |world| world.instances.retain(|id, _| id == "web-1")];
    for way in ways {
        let mut rig = Rig::reminded(World::of(&["web-1", "web-2", "web-3"]));
        rig.world.fail("web-1");
        rig.within(10);
        rig.acknowledge();
        rig.within(10);
        way(&mut rig.world);
        assert_eq!(rig.reminders_within(HOUR + 5), 1);
    }
}

#[test]
fn acknowledged_errors_are_worse_once_nothing_passes_for_a_minute() {
    let mut rig = Rig::reminded(World::of(&["web-1", "web-2", "web-3"]));
    rig.world.err("web");
    rig.within(10);
    rig.acknowledge();
    rig.within(10);
    rig.world.fail("web");
    rig.within(10);
    rig.world.heal("web");
    rig.is_silent_for(HOUR);
    rig.world.fail("web");
    assert_eq!(rig.within(90), ["Update: web is down: connection timed out"]);
    assert_eq!(rig.reminders_within(HOUR), 1);
}

#[test]
fn an_acknowledgement_holds_for_a_daemon_that_finds_the_incident_later() {
    let mut rig = Rig::reminded(World::of(&["web-1", "db-1"]));
    rig.world.fail("web");
    rig.within(10);
    rig.acknowledge();
    rig.within(600);
    (rig.world.history, rig.plan) = Default::default();
    rig.world.fail("db");
    let titles = rig.within(HOUR + 5);
    assert_eq!(
        titles[2..],
        ["Acknowledged by ada: web", "Reminder after 1h: db is down: connection timed out"]
    );
}

#[test]
fn chats_are_reminded_every_four_hours_and_templates_if_they_ask() {
    let hours = |mut config: Value| {
        config["url"] = "http://x/topic".into();
        hook(config).unwrap().config.reminders().map(|it| it.as_secs() / 3600)
    };
    for format in ["slack", "teams", "discord", "ntfy"] {
        assert_eq!(hours(json!({ "format": format })), Some(4));
        assert_eq!(hours(json!({ "format": format, "remind_every": "0s" })), None);
    }
    assert_eq!(hours(json!({ "format": "template", "template": "{}" })), None);
    assert_eq!(
        hours(json!({ "format": "template", "template": "{}", "remind_every": "2h" })),
        Some(2)
    );
}

#[test]
fn a_new_address_is_told_once_of_what_is_still_going_on() {
    let mut rig = Rig::new(World::of(&["web-1", "db-1"]));
    rig.world.fail("web").crash("db");
    rig.within(60);
    rig.world.heal("db").wait(1);
    let moved = rig.all.iter().filter_map(|it| it.for_new_address().map(Arc::new));
    rig.plan = Plan::new(moved, rig.world.now);
    assert_eq!(
        rig.within(600),
        ["web is down: connection timed out", "Resolved after 1m1s: db was down"]
    );
}
