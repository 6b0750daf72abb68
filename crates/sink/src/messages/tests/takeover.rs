//! What a daemon of a cluster tells a chat or a pager when the leader changes.

use std::path::Path;

use std::pin::Pin;

use tokio::time::timeout;

use super::{super::view::FailureKey, *};

/// A daemon at which `web` has just gone down, and whose lease is five seconds.
struct Member<'a> {
    world: World,
    is_stale: bool,
    seat: Seat,
    incidents: Incidents,
    chat: &'a Chat,
    /// What the chat answers.
    status: Arc<AtomicU16>,
    tasks: Pin<Box<dyn Future<Output = ()> + 'a>>,
}

impl Member<'_> {
    /// The events within so many seconds.
    async fn within(&mut self, seconds: u32) -> Vec<Event> {
        self.messages(seconds).await.iter().map(|message| message.event).collect()
    }

    /// What a pager gets within so many seconds, such as `trigger web KEY`. This daemon's keys are `own`.
    async fn pages(&mut self, seconds: u32) -> Vec<String> {
        let line = |message: &Arc<Message>| {
            let body = Format::PagerDuty { routing_key: String::new() }
                .render(message, &Urgency::default());
            let body: Value = serde_json::from_str(&body).unwrap();
            let [action, key] = ["event_action", "dedup_key"].map(|it| body[it].as_str().unwrap());
            let key = key.trim_start_matches("rollcall-");
            let key = if key == message.key && key != "first" { "own" } else { key };
            format!("{action} {} {key}", message.bookkeeping.lead)
        };
        self.messages(seconds).await.iter().map(line).collect()
    }

    async fn messages(&mut self, seconds: u32) -> Vec<Arc<Message>> {
        for _ in 0..seconds {
            self.incidents
                .publish(IncidentState { is_stale: self.is_stale, ..present(self.world.wait(1)) });
            timeout(Duration::from_secs(1), &mut self.tasks).await.unwrap_err();
        }
        std::mem::take(&mut *self.chat.accepted.lock().unwrap())
    }

    fn leads(&self, leads: bool) {
        self.seat.0.store(leads, Relaxed);
    }

    /// Has the leader proclaim that the key `first` is open, for these services.
    fn hears(&self, services: &[&str]) {
        let [mut message, _] = Message::samples("former", None);
        message.bookkeeping.lead = services[0].into();
        message.bookkeeping.troubles =
            services.iter().map(|name| FailureKey::of(name, false)).collect();
        let open = json!({ "v": 1, "open": { "first": message.fallback_end("first") } });
        self.seat.1.lock().unwrap().leaders = Some(Arc::new(open));
    }

    fn proclaimed_keys(&self) -> Vec<String> {
        let proclaimed = self.seat.1.lock().unwrap();
        proclaimed.own["open"].as_object().into_iter().flat_map(|it| it.keys().cloned()).collect()
    }
}

async fn play(script: impl AsyncFnOnce(&mut Member<'_>)) {
    let mut world = World::of(&["web-1", "db-1"]);
    world.fail("web");
    play_in(tempfile::tempdir().unwrap().path(), world, script).await;
}

/// Returns the world as it is when the daemon has stopped.
async fn play_in(folder: &Path, world: World, script: impl AsyncFnOnce(&mut Member<'_>)) -> World {
    let _clock = clock::played::begin(clock::Timestamp::from_millis(world.now));
    let (seat, incidents) = (Seat::default(), Incidents::default());
    let standby = Standby::new(Arc::new(seat.clone()), String::new(), Duration::from_secs(5));
    let mut announcer = Announcer {
        incidents: incidents.clone(),
        observed: None,
        audience: Audience::default(),
        standby: Some(standby),
    };
    let metrics = Metrics::register(&Daemon::new()).notifications("chat");
    let delivery = Delivery::open("chat", folder.join("outbox"), metrics).await;
    let status = Arc::new(AtomicU16::new(200));
    let answer = Arc::clone(&status);
    let chat: Chat = Fake::new(Box::new(move |_: &[Arc<Message>]| answer.load(Relaxed)) as _);
    let stop = CancellationToken::new();
    let tasks = Box::pin(announcer.deliver(&delivery, &chat, &stop));
    let mut member = Member { world, is_stale: false, seat, incidents, chat: &chat, status, tasks };
    script(&mut member).await;
    stop.cancel();
    member.tasks.await;
    member.world
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_does_not_repeat_the_beginning_of_an_outage_that_is_over() {
    // Before the takeover, with and without its end told, and when the new owner has probed.
    for (recovery, takeover) in [(20, 40), (20, 25), (22, 20)] {
        play(async |member| {
            let mut told = Vec::new();
            for second in 0..100 {
                if second == recovery {
                    member.world.heal("web");
                }
                member.leads(second >= takeover);
                told.extend(member.within(1).await);
            }
            assert_eq!(told, [Event::Ended], "{recovery} {takeover}");
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_does_not_repeat_an_end_that_a_relapse_has_followed() {
    play(async |member| {
        member.within(5).await;
        member.world.heal("web");
        member.within(15).await;
        member.world.fail("web");
        member.within(15).await;
        member.leads(true);
        assert_eq!(member.within(100).await, [Event::Opened]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_does_not_repeat_a_warning_about_a_service_that_is_down_by_now() {
    for (fails_next, expected) in [("web-1", Severity::Warning), ("web", Severity::Critical)] {
        let (folder, mut world) =
            (tempfile::tempdir().unwrap(), World::of(&["web-1", "web-2", "web-3"]));
        world.fail("web-1");
        play_in(folder.path(), world, async |member| {
            member.within(25).await;
            member.world.fail(fails_next);
            member.within(20).await;
            member.leads(true);
            let told: Vec<_> = member.messages(100).await.iter().map(|it| it.severity).collect();
            assert_eq!(told, [expected]);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn what_fell_due_after_the_leader_had_failed_is_sent_at_once() {
    play(async |member| {
        assert_eq!(member.within(6).await, []);
        member.leads(true);
        assert_eq!(member.within(2).await, [Event::Opened]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_daemon_that_is_cut_off_repeats_nothing_old_and_ends_what_it_has_sent() {
    for (cut, repeated) in [(30, &[][..]), (6, &[Event::Opened])] {
        play(async |member| {
            member.within(cut).await;
            member.is_stale = true;
            member.leads(true);
            assert_eq!(member.within(30).await, repeated);
            member.world.heal("web");
            member.is_stale = false;
            member.leads(false);
            assert_eq!(member.within(100).await, vec![Event::Ended; repeated.len()]);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_wakes_from_a_pause_does_not_tell_what_it_knew_before() {
    play(async |member| {
        // The first message waits for another instance to be probed.
        let now = member.world.now;
        member.world = World { now, probed: Some(now - 1), ..World::of(&["web-1", "web-2"]) };
        member.world.fail("web-1");
        member.leads(true);
        assert_eq!(member.within(3).await, []);
        sleep(Duration::from_secs(60)).await;
        assert_eq!(member.within(1).await, []);
        member.world.wait(60).heal("web");
        member.leads(false);
        assert_eq!(member.within(100).await, []);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_goes_on_under_the_key_of_the_former_one() {
    for (takeover, repeated) in [(6, &["trigger web first"][..]), (200, &[])] {
        play(async |member| {
            member.hears(&["web"]);
            member.within(takeover).await;
            assert_eq!(member.proclaimed_keys(), [""; 0]);
            member.leads(true);
            assert_eq!(member.pages(100).await, repeated);
            assert_eq!(member.proclaimed_keys(), ["first"]);
            member.world.heal("web");
            assert_eq!(member.pages(300).await, ["resolve web first"]);
            assert_eq!(member.proclaimed_keys(), [""; 0]);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_of_the_leader_stands_for_one_incident_about_the_same_service() {
    for (services, expected) in [
        (&["mail"][..], ["trigger web own", "trigger db own"]),
        (&["db"], ["trigger web own", "trigger db first"]),
        (&["db", "web"], ["trigger web first", "trigger db own"]),
    ] {
        play(async |member| {
            member.hears(services);
            member.within(2).await;
            member.world.crash("db");
            member.within(2).await;
            member.leads(true);
            assert_eq!(member.pages(20).await, expected);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn of_incidents_that_merge_a_new_leader_keeps_the_one_that_the_former_has_kept() {
    play(async |member| {
        member.hears(&["db"]);
        member.within(2).await;
        member.world.crash("db");
        member.within(2).await;
        member.world.each("web", |_, instance| instance.depends_on = Some("db".to_owned()));
        member.within(2).await;
        member.leads(true);
        let pages = member.pages(20).await;
        assert!(pages.len() == 2 && pages[0] == "trigger web first", "{pages:?}");
        assert!(pages[1].starts_with("resolve db") && !pages[1].ends_with("first"), "{pages:?}");
        member.within(100).await;
        member.world.heal("web db");
        assert_eq!(member.pages(20).await, ["resolve db first"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_key_that_matches_no_incident_is_ended_once_its_services_pass() {
    for (seconds, expected) in [(15, &["trigger db first"][..]), (40, &["trigger db own"])] {
        play(async |member| {
            member.hears(&["db"]);
            member.within(2).await;
            member.leads(true);
            let has_ended = member.pages(seconds).await.contains(&"resolve db first".to_owned());
            assert_eq!(has_ended, seconds == 40);
            member.world.fail("db");
            assert_eq!(member.pages(100).await, expected);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_for_a_part_of_an_incident_stays_open_while_that_part_fails() {
    play(async |member| {
        member.world.each("db", |_, instance| instance.depends_on = Some("web".to_owned()));
        member.world.fail("db");
        member.leads(true);
        assert_eq!(member.pages(5).await, ["trigger web own"]);
        member.leads(false);
        member.hears(&["db"]);
        member.within(2).await;
        member.leads(true);
        assert_eq!(member.pages(300).await, [""; 0]);
        assert_eq!(member.proclaimed_keys().len(), 2);
        member.world.heal("web db");
        assert_eq!(member.pages(300).await, ["resolve db first", "resolve web own"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn if_two_leaders_have_sent_under_their_own_keys_both_are_ended() {
    play(async |member| {
        member.leads(true);
        assert_eq!(member.pages(5).await, ["trigger web own"]);
        member.leads(false);
        member.hears(&["web"]);
        member.within(5).await;
        member.leads(true);
        member.world.heal("web");
        assert_eq!(member.pages(100).await, ["resolve web own", "resolve web first"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_key_of_a_former_leader_survives_a_restart() {
    let (folder, mut world) = (tempfile::tempdir().unwrap(), World::of(&["web-1"]));
    world.fail("web");
    let world = play_in(folder.path(), world, async |member| {
        member.hears(&["web"]);
        member.within(100).await;
    });
    play_in(folder.path(), world.await, async |member| {
        member.leads(true);
        assert_eq!(member.pages(20).await, [""; 0]);
        member.world.heal("web");
        assert_eq!(member.pages(20).await, ["resolve web first"]);
    })
    .await;
}

#[test]
fn a_template_gets_the_key_that_the_receiver_knows() {
    let [mut message, _] = Message::samples("n1", None);
    message.bookkeeping.alias = Some("first".to_owned());
    assert_eq!(Template::new("{{ key }}".to_owned(), false).unwrap().render(&message), "first");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_was_frozen_sends_what_waited_only_if_it_leads_and_that_is_still_true() {
    for (relapses, leads, expected) in [
        (true, false, &[][..]),
        (false, false, &[]),
        (true, true, &[Event::Opened]),
        (false, true, &[Event::Ended]),
    ] {
        play(async |member| {
            member.leads(true);
            assert_eq!(member.within(20).await, [Event::Opened]);
            member.status.store(0, Relaxed);
            member.world.heal("web");
            member.within(15).await;
            sleep(Duration::from_secs(35)).await;
            member.world.wait(35);
            member.status.store(200, Relaxed);
            // It learns of the present only after it has woken.
            assert_eq!(member.within(2).await, []);
            member.leads(leads);
            if relapses {
                member.world.fail("web");
            }
            assert_eq!(member.within(200).await, expected, "{relapses} {leads}");
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn nor_does_one_that_had_made_room_send_an_end_that_is_no_longer_true() {
    play(async |member| {
        member.leads(true);
        member.within(20).await;
        member.status.store(0, Relaxed);
        member.world.heal("web");
        member.within(60).await;
        sleep(Duration::from_secs(35)).await;
        member.status.store(200, Relaxed);
        member.world.wait(35).fail("web");
        assert_eq!(member.within(200).await, [Event::Opened]);
    })
    .await;
}
