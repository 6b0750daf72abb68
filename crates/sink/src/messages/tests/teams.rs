//! Receivers that have their own services, delays and acknowledgements.

use rollcall_judge::incident::sample::Routing;
use rollcall_monitor::profiles::Profile;

use super::*;

/// `db` belongs to the team `data`, and the rest to `shop`.
fn fleet() -> World {
    World::of(&[
        "db-1 team=data",
        "api-1 team=shop needs=db",
        "web-1 team=shop needs=api",
        "mail-1 team=shop",
    ])
}

impl Rig {
    fn of_team(world: World, team: &str) -> Self {
        let mut rig = Self::new(world);
        rig.audience.selection = Selection::among(&json!([{ "labels": { "team": team } }]));
        rig.audience.remind_every = Some(Duration::from_secs(600));
        rig
    }

    /// Waits five minutes.
    fn delayed_pager(world: World) -> Self {
        let mut rig = Self::of_team(world, "shop");
        (rig.audience.is_pager, rig.audience.min_severity) = (true, Severity::Critical);
        (rig.audience.delay, rig.audience.remind_every) = (Duration::from_secs(300), None);
        rig
    }

    fn acknowledge_only(&mut self, services: &str, by: &str, note: &str) {
        let open = self.world.history.incidents().find(|it| it.ended.is_none()).unwrap();
        let whole = Acknowledgement::new(open, by.to_owned(), note.to_owned(), self.world.now);
        self.acknowledgements
            .push(whole.narrowed(open, services.split(' ').map(Into::into).collect()));
    }
}

#[test]
fn a_team_learns_which_service_of_another_failed_first() {
    let mut rig = Rig::of_team(fleet(), "shop");
    rig.world.fail("db api web");
    let title = "api is down: connection timed out (affects web); it needs db, which failed first";
    assert_eq!(rig.within(60), [title]);

    let mut rig = Rig::new(fleet());
    rig.audience.selection = only("web");
    rig.world.fail("web");
    assert_eq!(rig.within(30), ["web is down: connection timed out"]);
    rig.world.fail("db api");
    let title = "Update: web is down: connection timed out; it needs db, which failed first";
    assert_eq!(rig.within(300), [title]);
}

#[test]
fn a_label_that_changes_in_an_outage_counts_from_the_next() {
    let [mut before, mut after] = ["shop", "post"].map(|team| Rig::of_team(fleet(), team));
    for (rig, first, second) in [(&mut before, 1, 0), (&mut after, 0, 1)] {
        rig.world.fail("mail");
        assert_eq!(rig.within(60).len(), first);
        rig.world.each("mail", |_, it| it.team = Some("post".to_owned()));
        rig.is_silent_for(300);
        rig.world.heal("mail");
        assert_eq!(rig.within(400).iter().filter(|it| it.starts_with("Resolved")).count(), first);
        rig.world.fail("mail");
        assert_eq!(rig.within(60).len(), second);
    }
}

#[test]
fn another_teams_acknowledgement_is_neither_told_nor_ends_reminders() {
    let mut rig = Rig::of_team(fleet(), "shop");
    rig.world.fail("db api web");
    rig.within(60);
    rig.acknowledge_only("db", "dana", "");
    assert!(
        matches!(&rig.within(600)[..], [only] if only.starts_with("Reminder")),
        "{:?}",
        rig.all
    );
    let footer = rig.last().footer();
    assert!(footer.ends_with(&rig.audience.selection.id_of(&rig.last().incident)), "{footer}");
    rig.acknowledge_only("api", "ada", "");
    assert_eq!(rig.within(3600), ["Acknowledged by ada: api"]);
}

#[test]
fn a_page_goes_on_when_its_team_is_renamed() {
    let mut rig = Rig::of_team(fleet(), "shop");
    rig.world.fail("mail");
    rig.within(60);
    rig.audience.selection = Selection::among(&json!([{ "labels": { "team": "post" } }]));
    rig.plan = Plan::new(rig.all.iter().cloned(), rig.world.now);
    rig.world.routing = Routing { key: Some(1), is_new: true };
    rig.is_silent_for(3);
    rig.world.each("mail", |_, it| it.team = Some("post".to_owned()));
    rig.is_silent_for(60);
    rig.world.routing.is_new = false;
    rig.is_silent_for(1);
    rig.world.each("mail", |_, it| it.team = Some("shop".to_owned()));
    rig.is_silent_for(60);
    rig.world.heal("mail");
    assert_eq!(rig.within(20), ["Resolved after 3m5s: mail was down"]);
}

#[test]
fn an_acknowledgement_of_the_whole_does_not_cover_another_teams_later_failure() {
    for (before, after, rings) in [("db", "api", 1), ("db api", "none", 0)] {
        let mut rig = Rig::delayed_pager(fleet());
        rig.world.fail(before);
        rig.is_silent_for(20);
        let open = rig.world.history.incidents().next().unwrap();
        let whole = Acknowledgement::new(open, "dana".to_owned(), String::new(), rig.world.now);
        rig.acknowledgements.push(whole);
        rig.is_silent_for(5);
        rig.world.fail(after);
        assert_eq!(rig.within(600).len(), rings, "{after}");
    }
}

#[test]
fn an_acknowledgement_does_not_put_off_the_reminder_of_what_it_leaves() {
    let mut rig = Rig::new(fleet());
    rig.audience.remind_every = Some(Duration::from_secs(600));
    rig.world.fail("db api");
    rig.within(500);
    rig.acknowledge_only("api", "ada", "");
    let told = rig.within(130);
    assert!(matches!(&told[..], [_, last] if last.starts_with("Reminder")), "{told:?}");
}

#[test]
fn each_acknowledgement_is_told_once_and_says_what_is_left() {
    let mut rig = Rig::new(fleet());
    rig.world.fail("db api web");
    rig.within(60);
    rig.acknowledge_only("api web", "ada", "rolling @here back");
    rig.acknowledge_only("api db", "bob", "");
    assert_eq!(rig.within(1), ["Acknowledged by ada: api and web"]);
    assert_eq!(rig.last().lines(), ["rolling @\u{200b}here back"]);
    assert!(!rig.last().is_urgent());
    rig.plan = Plan::new(rig.all.iter().cloned(), rig.world.now);
    assert_eq!(rig.within(600), ["Acknowledged by bob: db and api"]);
    assert_eq!(rig.last().lines(), ["Already acknowledged by ada"]);

    let mut rig = Rig::new(fleet());
    rig.world.fail("db api");
    rig.within(30);
    rig.acknowledge_only("api", "ada", "");
    rig.within(1);
    assert_eq!(rig.last().lines(), ["Not acknowledged: db"]);
    rig.world.fail("web");
    assert!(rig.within(2)[0].starts_with("Update: "), "news does not wait for it");
}

#[test]
fn only_a_template_that_knows_of_acknowledgements_gets_them() {
    let mut rig = Rig::new(fleet());
    rig.world.fail("mail");
    rig.within(60);
    rig.acknowledge_only("mail", "ada", "");
    rig.within(1);
    let takes = |source: &str| {
        Format::Template(Template::new(source.to_owned(), true).unwrap()).takes(rig.last())
    };
    assert_eq!(["{{ title }}", "{{ acknowledged_by }}"].map(takes), [false, true]);
}

#[test]
fn a_delayed_pager_rings_after_its_delay_also_over_a_restart() {
    let mut rig = Rig::delayed_pager(fleet());
    rig.world.fail("mail");
    rig.is_silent_for(200);
    rig.plan = Plan::default();
    rig.is_silent_for(100);
    assert_eq!(rig.within(1), ["mail is down: connection timed out"]);
    rig.acknowledge_only("mail", "ada", "");
    rig.is_silent_for(60);
    rig.world.heal("mail");
    assert_eq!(rig.within(100), ["Resolved after 6m2s: mail was down"]);
}

#[test]
fn a_delayed_pager_hears_nothing_of_what_has_ended_or_its_team_has_acknowledged() {
    let ways: [fn(&mut Rig); 3] = [
        |rig| _ = rig.world.heal("db api"),
        |rig| rig.acknowledge_only("api", "ada", ""),
        |rig| rig.acknowledge_only("db", "dana", ""),
    ];
    for (way, rings) in ways.into_iter().zip([0, 0, 1]) {
        let mut rig = Rig::delayed_pager(fleet());
        rig.world.fail("db api");
        rig.is_silent_for(290);
        way(&mut rig);
        assert_eq!(rig.within(3600).len(), rings);
    }
}

#[test]
fn a_delay_counts_from_the_page_and_rings_once_an_acknowledgement_no_longer_holds() {
    let mut rig = Rig::delayed_pager(World::of(&[1, 2, 3].map(|it| format!("web-{it} team=shop"))));
    rig.world.fail("web-1");
    rig.is_silent_for(3600);
    rig.world.fail("web-2");
    rig.is_silent_for(290);
    rig.acknowledge_only("web", "ada", "");
    rig.is_silent_for(600);
    rig.world.fail("web-3");
    assert_eq!(rig.within(1), ["web is down: connection timed out"]);
}

/// `db`, `api` and `web` each belong to another team, and the rig is that of `web`.
fn behind_two_teams(is_delayed: bool) -> Rig {
    let world = World::of(&[
        "db-1 team=data",
        "api-1 team=back needs=db",
        "web-1 team=shop needs=api",
        "jobs-1 team=shop needs=db",
    ]);
    let mut rig = Rig::delayed_pager(world);
    rig.audience.delay *= u32::from(is_delayed);
    rig.world.fail("db api web");
    rig
}

#[test]
fn a_delay_goes_on_when_a_service_moves_to_another_incident() {
    for team in ["back", "shop"] {
        let mut rig = behind_two_teams(true);
        rig.audience.selection = Selection::among(&json!([{ "labels": { "team": team } }]));
        rig.is_silent_for(100);
        rig.world.heal("db");
        rig.is_silent_for(200);
        assert_eq!(rig.within(2).len(), 1, "{team}");
    }
}

#[test]
fn an_acknowledgement_holds_until_the_outage_turns_out_to_be_the_teams_own() {
    for (own, rings) in [("web", 0), ("api", 1), ("api web", 1)] {
        let mut rig = behind_two_teams(true);
        let services: Vec<_> = own.split(' ').collect();
        rig.audience.selection = Selection::among(&json!([{ "services": services }]));
        rig.is_silent_for(100);
        rig.acknowledge_only(own, "ada", "");
        rig.world.heal("db");
        assert_eq!(rig.within(3600).len(), rings, "{own}");
        let says_why =
            |it: &Arc<Message>| it.cause[0] == "api still fails although db has recovered";
        assert!(rings == 0 || own != "api" || rig.all.iter().all(says_why), "{:?}", rig.all);
    }
}

#[test]
fn a_page_goes_on_when_its_service_comes_to_follow_another_teams_outage() {
    let mut rig = behind_two_teams(false);
    let down = "web is down: connection timed out";
    assert_eq!(rig.within(100), [format!("{down}; it needs db, which failed first")]);
    rig.world.each("web", |_, it| it.team = Some("post".to_owned()));
    rig.world.heal("db");
    assert_eq!(rig.within(400), [format!("Update: {down}; it needs api, which failed first")]);
    rig.plan = Plan::new(rig.all.iter().cloned(), rig.world.now);
    rig.is_silent_for(100);
    rig.world.heal("api web");
    assert_eq!(rig.within(200), ["Resolved after 10m1s: web was down"]);
    assert!(rig.all.iter().all(|it| it.key == rig.all[0].key && !it.bookkeeping.rings_again));
}

#[test]
fn a_relapse_of_the_first_incident_does_not_take_the_key_of_a_page_that_has_left_it() {
    let mut rig = behind_two_teams(false);
    rig.within(100);
    rig.world.heal("db");
    rig.within(150);
    rig.world.fail("db jobs");
    let title = "jobs is down: connection timed out; it needs db, which failed first";
    assert_eq!(rig.within(100), [title]);
    assert_ne!(rig.last().key, rig.all[0].key);
    rig.world.heal("db api web jobs");
    rig.within(200);
    let keys = |event| {
        let all = rig.all.iter().filter(|it| it.event == event);
        all.map(|it| &it.key).collect::<std::collections::BTreeSet<_>>()
    };
    assert_eq!(keys(Event::Ended), keys(Event::Opened));
}

#[test]
fn an_agent_rings_no_pager_for_what_never_pages() {
    let mut world = fleet();
    let mut present = present(world.fail("mail").wait(5));
    let audience = Audience { is_pager: true, is_partial: true, ..Audience::default() };
    assert_eq!(Plan::default().next(&present, &audience, world.now).len(), 1);
    let minor = Profile { never_pages: true, ..Profile::default() };
    present.profiles = Arc::new([("mail".into(), minor.into())].into());
    assert_eq!(Plan::default().next(&present, &audience, world.now).len(), 0);
}

#[test]
fn every_format_carries_the_site_the_labels_the_description_and_the_runbook_as_text() {
    let mut world = World::of(&["mail-1 team=<!here>"]);
    let mut present = present(world.fail("mail").wait(5));
    let (description, runbook_url) =
        (Some("Mail for @everyone".into()), Some("https://wiki.test/mail".into()));
    let profile = Profile { description, runbook_url, ..Profile::default() };
    present.profiles = Arc::new([("mail".into(), profile.into())].into());
    let message =
        Message::clone(&Plan::default().next(&present, &Audience::default(), world.now)[0]);
    let message = message.at(Some("north"));
    let template =
        "[{{ title }}, {{ labels.team | default(none) }}, {{ description }}, {{ runbook_url }}]";
    let (topic, routing_key) = ("topic".to_owned(), "key".to_owned());
    for format in [
        Format::Slack,
        Format::Teams,
        Format::Discord,
        Format::Ntfy { topic },
        Format::PagerDuty { routing_key },
        Format::Template(Template::new(template.to_owned(), true).unwrap()),
    ] {
        let body = format.render(&message, &Urgency::default());
        for part in [
            "[north] mail is down",
            "!here",
            "Mail for @\u{200b}everyone",
            "https://wiki.test/mail",
        ] {
            assert!(body.contains(part), "{part}: {body}");
        }
        assert!(!body.contains("<!here"), "{body}");
    }
}
