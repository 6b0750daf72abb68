//! Which messages a receiver gets, and what is in them.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicU16, Ordering::Relaxed},
    },
    time::Duration,
};

use serde_json::{Value, json};

use rollcall_judge::incident::{Acknowledgement, Agreement, sample::Failure, testing::World};
use rollcall_monitor::{
    election::{Candidacy, Elections},
    incidents::IncidentState,
};
use rollcall_runtime::metrics::Daemon;

use super::*;
use crate::{
    Hook, WebhookConfig, delivery::Notification as _, selection::Selection, testing::Fake,
};

mod backlog;
mod notices;
mod reminders;
mod takeover;
mod teams;
mod wording;
mod workloads;

/// A world, and a receiver that follows it.
struct Rig {
    world: World,
    audience: Audience,
    plan: Plan,
    acknowledgements: Vec<Acknowledgement>,
    all: Vec<Arc<Message>>,
}

fn present(world: &World) -> IncidentState {
    IncidentState {
        history: world.history.clone().into(),
        services: world.services.clone().into(),
        is_warming_up: world.is_warming_up,
        ..IncidentState::default()
    }
}

fn only(services: &str) -> Selection {
    Selection::among(&json!([{ "services": [services] }]))
}

impl Rig {
    fn new(world: World) -> Self {
        let audience = Audience { node: "n1".to_owned(), ..Audience::default() };
        Self {
            world,
            audience,
            plan: Plan::default(),
            acknowledgements: Vec::new(),
            all: Vec::new(),
        }
    }

    /// The titles of the messages within so many seconds.
    fn within(&mut self, seconds: u32) -> Vec<String> {
        let before = self.all.len();
        for _ in 0..seconds {
            let acknowledgements = self.acknowledgements.clone().into();
            let present = IncidentState { acknowledgements, ..present(self.world.wait(1)) };
            self.all.extend(self.plan.next(&present, &self.audience, self.world.now));
        }
        self.all[before..].iter().map(|message| message.title.clone()).collect()
    }

    fn is_silent_for(&mut self, seconds: u32) {
        assert_eq!(self.within(seconds), [""; 0]);
    }

    fn ends_green(&self) -> bool {
        assert_eq!(self.last().event, Event::Ended);
        Format::Slack.render(self.last(), &Urgency::default()).contains('🟢')
    }

    fn last(&self) -> &Message {
        self.all.last().unwrap()
    }
}

#[test]
fn an_outage_and_its_consequences_are_told_under_one_key() {
    let mut rig = Rig::new(World::shop());
    rig.world.probed = Some(rig.world.now - 1);
    rig.world.report("web", "redis");
    rig.is_silent_for(5);
    rig.world.fail("redis");
    rig.is_silent_for(2);
    assert_eq!(rig.world.failure("redis").awaited.dependents, ["api"]);
    rig.world.probed = None;
    assert_eq!(rig.within(1), ["redis is down: connection timed out (affects web)"]);
    let expected = ["web (web-1 and web-2), which needs redis"];
    assert_eq!(rig.last().lines(), expected);
    rig.world.report("api", "redis");
    assert_eq!(
        rig.within(600),
        ["Update: redis is down: connection timed out (affects api and web)"]
    );
    rig.world.heal("redis api web");
    rig.is_silent_for(10);
    assert_eq!(rig.within(1), ["Resolved after 10m9s: redis was down, and with it api and web"]);
    assert_eq!(rig.all[0].key, rig.last().key);
    rig.is_silent_for(600);
}

#[test]
fn a_dependent_that_stays_down_is_told_by_itself() {
    let mut rig = Rig::new(World::shop());
    rig.world.fail("redis web");
    rig.within(60);
    rig.world.heal("redis");
    assert_eq!(
        rig.within(60),
        [
            "web is down: connection timed out",
            "Closed after 1m31s without full recovery: redis was down, and with it web"
        ]
    );
    assert_eq!(rig.all[1].cause[0], "web still fails although redis has recovered");
    assert_eq!(rig.last().cause[1], "still failing, in another incident: web");
    assert!(!rig.ends_green());
}

#[test]
fn only_a_recovery_is_green() {
    for (healed, removed, title) in [
        ("web", false, "Resolved after 6s: web was down"),
        ("web-1", false, "Improved after 6s: 1 of 2 instances of web fails"),
        ("none", true, "Closed after 6s without full recovery: web was down"),
    ] {
        let mut rig = Rig::new(World::of(&["web-1", "web-2"]));
        rig.audience.min_severity = Severity::Critical;
        rig.world.fail("web");
        rig.within(5);
        rig.world.heal(healed).instances.retain(|_, _| !removed);
        assert_eq!(rig.within(200), [title]);
        assert_eq!(rig.ends_green(), title.starts_with("Resolved"), "{title}");
    }
}

#[test]
fn the_first_message_waits_until_the_other_instances_have_been_probed() {
    let lines = ["web-1 version=2", "web-2 version=2", "web-3 version=1", "web-4 version=1"];
    let mut rig = Rig::new(World::of(&lines));
    rig.world.probed = Some(rig.world.now - 1);
    rig.world.fail("web-1");
    rig.is_silent_for(4);
    let mut never_probed = Rig::new(rig.world.clone());
    never_probed.is_silent_for(10);
    assert_eq!(never_probed.within(1), ["1 of 4 instances of web fails: connection timed out"]);

    rig.world.fail("web-2").probed = None;
    assert_eq!(rig.within(1), ["2 of 4 instances of web fail: connection timed out"]);
    assert!(rig.last().cause[0].contains("have version=2"), "{:?}", rig.last());
}

#[test]
fn a_rolling_restart_stays_a_warning() {
    let mut rig = Rig::new(World::of(&["web-1", "web-2", "web-3"]));
    rig.world.fail("web-1").probed = Some(rig.world.now + 1);
    assert_eq!(rig.within(5), ["1 of 3 instances of web fails: connection timed out"]);
    for (away, back) in [("web-2", "web-1"), ("web-3", "web-2")] {
        rig.world.fail(away);
        rig.is_silent_for(2);
        rig.world.heal(back);
        rig.is_silent_for(5);
    }
    rig.world.heal("web");
    assert_eq!(rig.within(20), ["Resolved after 20s: 1 of 3 instances of web failed"]);
}

#[test]
fn a_crash_loop_rings_once_and_ends_90_seconds_after_its_last_crash() {
    let mut rig = Rig::new(World::of(&["web-1"]));
    rig.audience.is_pager = true;
    for _ in 0..5 {
        rig.world.fail("web");
        rig.within(10);
        rig.world.heal("web");
        rig.within(35);
    }
    rig.is_silent_for(55);
    assert_eq!(rig.within(1), ["Resolved after 3m11s: web was down"]);
    assert_eq!(rig.all.len(), 2);
}

#[test]
fn a_failure_is_not_resolved_while_errors_are_suspected_and_then_becomes_their_page() {
    let mut rig = Rig::new(World::of(&["web-1", "web-2", "web-3"]));
    rig.world.err("web").errors[0].percent = 0;
    rig.world.fail("web-1");
    assert_eq!(rig.within(10), ["1 of 3 instances of web fails: connection timed out"]);
    rig.world.heal("web");
    rig.is_silent_for(100);
    rig.world.errors[0].percent = 30;
    assert_eq!(rig.within(1), ["Update: about 30 % of the requests to web fail: status 500"]);
    assert_eq!(rig.last().lines(), [""; 0]);
}

#[test]
fn a_partial_outage_or_errors_that_become_total_are_news_and_do_not_ring_again() {
    for has_errors in [false, true] {
        let mut rig = Rig::new(World::of(&["web-1", "web-2", "web-3"]));
        (rig.audience.is_pager, rig.audience.min_severity) = (true, Severity::Critical);
        _ = if has_errors { rig.world.err("web") } else { rig.world.fail("web-1 web-2") };
        assert_eq!(rig.within(600).len(), 1);
        rig.world.fail("web");
        assert_eq!(
            rig.within(if has_errors { 61 } else { 1 }),
            ["Update: web is down: connection timed out"]
        );
        assert!(!rig.last().bookkeeping.rings_again);
        rig.is_silent_for(600);
    }
}

#[test]
fn an_outage_that_release_0_3_has_told_is_no_news() {
    let mut rig = Rig::new(World::shop());
    rig.world.fail("redis web");
    rig.within(1);
    let mut told = rig.last().clone();
    told.bookkeeping.extent = None;
    rig.plan = Plan::new([told.into()].into_iter(), rig.world.now);
    rig.is_silent_for(600);
}

#[test]
fn a_page_does_not_wait_for_a_former_dependent() {
    let mut rig = Rig::new(World::shop());
    rig.audience.is_pager = true;
    rig.world.fail("redis web");
    rig.within(20);
    rig.world.heal("redis web");
    rig.is_silent_for(45);
    rig.world.fail("web");
    assert_eq!(rig.within(45), ["web is down: connection timed out"]);
    assert_eq!(rig.within(1).len(), 1);
    assert_eq!((rig.last().event, &rig.last().key), (Event::Ended, &rig.all[0].key));
}

#[test]
fn the_page_of_a_muted_services_dependent_closes_like_any_other() {
    let mut rig = Rig::new(World::shop());
    rig.audience.is_pager = true;
    rig.world.fail_as("redis", &Failure { is_muted: true, ..Failure::default() }).fail("web");
    assert_eq!(rig.within(20).len(), 1);
    rig.world.heal("redis web");
    rig.is_silent_for(90);
    assert_eq!(rig.within(1).len(), 1);
}

#[test]
fn flapping_gives_four_messages() {
    let mut rig = Rig::new(World::of(&["web-1"]));
    for _ in 0..20 {
        rig.world.fail("web");
        rig.within(30);
        rig.world.heal("web");
        rig.within(30);
    }
    rig.within(600);
    let titles: Vec<_> = rig.all.iter().map(|message| message.title.as_str()).collect();
    let ends = ["Resolved after 31s: web was down", "Resolved after 19m31s: web was down"];
    assert_eq!(
        titles,
        [
            "web is down: connection timed out",
            ends[0],
            "Again: web is down: connection timed out",
            ends[1]
        ]
    );
}

#[test]
fn an_instance_that_stays_dead_hides_no_later_outage() {
    for is_pager in [false, true] {
        let mut rig = Rig::new(World::of(&["web-1", "web-2", "web-3"]));
        rig.audience.min_severity = if is_pager { Severity::Critical } else { Severity::Warning };
        rig.world.fail("web-1");
        assert_eq!(rig.within(600).len(), usize::from(!is_pager));
        for page in
            ["web is down: connection timed out", "Again: web is down: connection timed out"]
        {
            rig.world.fail("web-2 web-3");
            assert_eq!(
                rig.within(1),
                [if is_pager { page } else { "Update: web is down: connection timed out" }]
            );
            rig.world.heal("web-2 web-3");
            rig.is_silent_for(90);
            assert!(rig.within(1)[0].ends_with(": 1 of 3 instances of web fails"));
            assert_eq!(rig.last().event, if is_pager { Event::Ended } else { Event::Improved });
        }
    }
}

#[test]
fn a_thousand_services_are_a_handful_of_messages() {
    let lines: Vec<_> = (0..1000).map(|n| format!("s{}x{n}-1", n % 10)).collect();
    let mut rig = Rig::new(World::of(&lines));
    for tenth in 0..10 {
        rig.world.fail(&format!("s{tenth}"));
        rig.within(1);
    }
    rig.within(70);
    rig.world.heal("s");
    rig.within(15);
    let titles: Vec<_> = rig.all.iter().map(|message| message.title.as_str()).collect();
    let end = "Resolved after 1m21s: 1000 services failed";
    assert_eq!(
        titles,
        [
            "100 services fail: connection timed out",
            "Update: 1000 services fail: connection timed out",
            end
        ]
    );
}

#[test]
fn the_services_that_are_seen_first_belong_to_the_burst() {
    let lines: Vec<_> = (0..100).map(|n| format!("s{n}-1")).collect();
    let mut rig = Rig::new(World::of(&lines));
    rig.world.fail("s0-");
    rig.within(3);
    rig.world.fail("s");
    assert_eq!(rig.within(1), ["Update: 100 services fail: connection timed out"]);
    rig.world.heal("s");
    assert_eq!(rig.within(60), ["Resolved after 5s: 100 services failed"]);
    assert_eq!(rig.all.len(), 3);
}

#[test]
fn incidents_that_turn_out_to_be_one_go_on_under_one_key() {
    let mut rig = Rig::new(World::shop());
    rig.world.fail("web").crash("api");
    assert_eq!(rig.within(30).len(), 2);
    rig.world.fail("redis");
    rig.within(60);
    rig.world.heal("redis web api");
    rig.within(20);
    let events: Vec<_> = rig.all[2..].iter().map(|message| message.event).collect();
    assert_eq!(events, [Event::Merged, Event::Updated, Event::Ended]);
    assert_eq!(
        rig.all[3].title,
        "Update: redis is down: connection timed out (affects api and web)"
    );
    let mut ended = [&rig.all[2].key, &rig.all[4].key];
    let mut opened = [&rig.all[0].key, &rig.all[1].key];
    ended.sort();
    opened.sort();
    assert_eq!(ended, opened);
    assert!(!Format::Slack.takes(&rig.all[2]));
}

#[test]
fn what_is_muted_is_told_when_the_window_ends() {
    let mut rig = Rig::new(World::shop());
    rig.world.fail_as("mail", &Failure { is_muted: true, ..Failure::default() });
    rig.is_silent_for(600);
    rig.world.each("mail", |_, instance| instance.failure.as_mut().unwrap().is_muted = false);
    assert_eq!(rig.within(1), ["mail is down"]);
}

#[test]
fn a_receiver_hears_only_of_its_services() {
    let mut rig = Rig::new(World::shop());
    rig.audience.selection = only("w*");
    rig.world.fail("redis mail").report("web api", "cache");
    assert_eq!(rig.within(60), ["web is down: cache: refused; it needs redis, which failed first"]);
    rig.world.heal("web");
    assert_eq!(rig.within(20), ["Resolved after 1m1s: web was down"]);
    for _ in 0..5 {
        rig.world.fail("web");
        rig.within(30);
        rig.world.heal("web");
        rig.within(30);
    }
    assert_eq!(
        (rig.all.len(), rig.last().title.as_str()),
        (3, "Again: web is down: connection timed out; it needs redis, which failed first")
    );
    let said = format!("{:?}", rig.all);
    assert!(!said.contains("mail") && !said.contains("api"), "{said}");
}

#[test]
fn a_daemon_that_sees_one_node_calls_nothing_critical() {
    let mut rig = Rig::new(World::of(&["web-1"]));
    rig.audience.is_partial = true;
    rig.world.fail("web");
    assert_eq!(rig.within(1), ["web is down on n1: connection timed out"]);
    assert_eq!(rig.last().severity, Severity::Warning);
}

#[test]
fn a_restart_tells_nothing_again_and_ends_what_is_forgotten() {
    let mut rig = Rig::new(World::of(&["web-1"]));
    rig.world.fail("web");
    rig.within(1);
    rig.plan = Plan::new(rig.all.iter().cloned(), rig.world.now);
    rig.world.each("web", |_, instance| instance.is_unknown = true);
    rig.is_silent_for(200);
    rig.world.each("web", |_, instance| instance.is_unknown = false);
    rig.is_silent_for(200);
    rig.world = World { is_warming_up: true, ..World::of(&["web-1"]) };
    rig.is_silent_for(60);
    rig.world.is_warming_up = false;
    assert_eq!(rig.within(1), ["No longer followed: web was down"]);
    assert!(!rig.ends_green());
}

#[test]
fn a_service_that_goes_down_within_a_known_incident_is_news() {
    let lines =
        ["x-1 host=a", "x-2 host=a", "web-1 host=a", "web-2 host=b", "web-3 host=c", "db-1 host=d"];
    let mut rig = Rig::new(World::of(&lines));
    rig.audience.min_severity = Severity::Critical;
    rig.world.fail("x web-1");
    assert_eq!(rig.within(600).len(), 1);
    for _ in 0..2 {
        rig.world.fail("web-2 web-3");
        assert_eq!(rig.within(1), ["Update: web and x fail: nothing answers at host a"]);
        assert!(rig.last().bookkeeping.rings_again);
        rig.world.heal("web-2 web-3");
        rig.is_silent_for(600);
    }
}

#[test]
fn a_dependency_that_has_recovered_is_not_called_down() {
    let mut rig = Rig::new(World::shop());
    rig.world.fail("redis");
    rig.within(60);
    rig.world.heal("redis");
    assert_eq!(rig.within(15).len(), 1);
    rig.world.fail("web");
    assert_eq!(rig.within(60), ["web is down: connection timed out"]);
}

#[test]
fn a_failure_from_before_a_restart_waits_for_a_probe() {
    let mut rig = Rig::new(World { is_warming_up: true, ..World::of(&["db-1"]) });
    rig.world.fail_as("db", &Failure { is_unconfirmed: true, ..Failure::default() });
    rig.is_silent_for(59);
    rig.world.is_warming_up = false;
    assert_eq!(rig.within(1), ["db is down"]);
}

#[test]
fn no_ticket_comes_before_a_page_that_has_gone_through_all_its_holds() {
    let mut rig = Rig::new(World::shop());
    rig.world.agreement = Agreement::Needed { groups: [].into(), leads: false };
    rig.world.report("mail", "disk");
    assert_eq!(rig.within(30).len(), 1);
    rig.world.probed = Some(rig.world.now - 1);
    rig.world.fail("web");
    assert_eq!(rig.within(60), ["web is down: connection timed out"]);
    assert_eq!(rig.last().severity, Severity::Critical);
}

#[test]
fn a_relapse_waits_for_its_cause_too() {
    let mut rig = Rig::new(World::shop());
    rig.world.fail("web");
    rig.within(30);
    rig.world.heal("web");
    rig.within(60);
    rig.world.probed = Some(rig.world.now - 1);
    rig.world.fail("web");
    rig.is_silent_for(5);
    rig.world.fail("redis").probed = None;
    assert_eq!(rig.within(1), ["redis is down: connection timed out (affects web)"]);
}

#[test]
fn muted_services_are_no_part_of_the_message_about_another() {
    let lines: Vec<_> = (0..7).map(|n| format!("db{n}-1")).chain(["web-1".to_owned()]).collect();
    let mut rig = Rig::new(World::of(&lines));
    rig.world.fail_as("db", &Failure { is_muted: true, ..Failure::default() }).fail("web");
    assert_eq!(rig.within(60), ["web is down: connection timed out"]);
    rig.world.heal("web");
    assert_eq!(rig.within(60), ["Resolved after 1m1s: web was down"]);
}

/// An election whose result the test sets.
#[derive(Debug, Clone, Default)]
struct Seat(Arc<AtomicBool>, Arc<Mutex<Proclaimed>>);

#[derive(Debug, Default)]
struct Proclaimed {
    own: Value,
    leaders: Option<Arc<Value>>,
}

impl Elections for Seat {
    fn campaign(&self, _: &str) -> Box<dyn Candidacy> {
        Box::new(self.clone())
    }
}

impl Candidacy for Seat {
    fn leads(&self) -> bool {
        self.0.load(Relaxed)
    }

    fn proclaim(&self, value: Value) {
        self.1.lock().unwrap().own = value;
    }

    fn proclamation(&self) -> Option<Arc<Value>> {
        self.1.lock().unwrap().leaders.clone().filter(|_| !self.leads())
    }
}

type Chat = Fake<Message, Box<dyn Fn(&[Arc<Message>]) -> u16 + Sync>>;

/// Plays a script to a daemon of a cluster at which `web` is down, and whose lease is three minutes.
async fn in_a_cluster(is_stale: bool, script: impl AsyncFnOnce(&Seat, &Chat, &AtomicU16)) {
    let (folder, seat) = (tempfile::tempdir().unwrap(), Seat::default());
    let (incidents, stop) = (Incidents::default(), CancellationToken::new());
    incidents
        .publish(IncidentState { is_stale, ..present(World::of(&["web-1"]).fail("web").wait(1)) });
    let standby = Standby::new(Arc::new(seat.clone()), String::new(), Duration::from_secs(180));
    let mut announcer = Announcer {
        incidents,
        observed: None,
        audience: Audience::default(),
        standby: Some(standby),
    };
    let metrics = Metrics::register(&Daemon::new()).notifications("chat");
    let delivery = Delivery::open("chat", folder.path().join("outbox"), metrics).await;
    let status = Arc::new(AtomicU16::new(200));
    let answer = Arc::clone(&status);
    let chat: Chat = Fake::new(Box::new(move |_: &[Arc<Message>]| answer.load(Relaxed)) as _);
    let playing = async {
        script(&seat, &chat, &status).await;
        stop.cancel();
    };
    tokio::join!(announcer.deliver(&delivery, &chat, &stop), playing);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_sends_what_the_last_one_may_not_have() {
    for (takeover, expected) in [(230.0, 1), (250.0, 0)] {
        in_a_cluster(false, async |seat, chat, _| {
            assert!(chat.within(takeover).await.is_empty());
            seat.0.store(true, Relaxed);
            assert_eq!(chat.within(100.0).await.len(), expected);
        })
        .await;
    }
    in_a_cluster(true, async |_, chat, _| assert_eq!(chat.within(5.0).await.len(), 1)).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_deliver_makes_room_until_it_can() {
    in_a_cluster(false, async |seat, chat, status| {
        // Besides those of the script and of the elections.
        let candidacies = || Arc::strong_count(&seat.0) - 2;
        status.store(0, Relaxed);
        seat.0.store(true, Relaxed);
        assert_eq!((chat.within(25.0).await.len(), candidacies()), (0, 1));
        assert_eq!((chat.within(10.0).await.len(), candidacies()), (0, 0));
        status.store(200, Relaxed);
        assert_eq!((chat.within(15.0).await.len(), candidacies()), (1, 1));
    })
    .await;
}

#[test]
fn without_etcd_only_what_was_told_without_it_is_ended() {
    for is_alone in [false, true] {
        let (mut world, mut plan) = (World::of(&["web-1"]), Plan::default());
        let mut count = |world: &World, is_stale| {
            plan.next(
                &IncidentState { is_stale, ..present(world) },
                &Audience::default(),
                world.now,
            )
            .len()
        };
        assert_eq!(count(world.fail("web").wait(1), is_alone), 1);
        assert_eq!(count(world.heal("web").wait(30), true), usize::from(is_alone));
        assert_eq!(count(&world, false), usize::from(!is_alone));
    }
}

fn body(format: &Format, message: &Message, urgency: &Urgency) -> Value {
    serde_json::from_str(&format.render(message, urgency)).unwrap()
}

fn hook(config: Value) -> Result<Hook, String> {
    serde_json::from_value::<WebhookConfig>(config).map_err(|error| error.to_string())?.read()
}

/// A message about many targets that write at length what chats act on.
fn hostile() -> Message {
    let detail = "\"}\n``` <!channel> @everyone [x](http://x) & \u{1b}[2J é".repeat(9);
    let components = vec![("db".to_owned(), detail.clone()).into()];
    let lines: Vec<_> = (0..30).map(|n| format!("{}{n}-1", "s".repeat(120))).collect();
    let mut rig = Rig::new(World::of(&lines));
    rig.world.fail_as("s", &Failure { detail, components, ..Failure::default() });
    rig.within(1);
    rig.last().clone()
}

#[test]
fn what_a_target_wrote_stays_text_and_is_cut_to_fit() {
    let template = Template::new("{\"text\": {{ title ~ text }}}".to_owned(), true).unwrap();
    let (topic, routing_key) = ("topic".to_owned(), "key".to_owned());
    let formats = [
        (Format::Slack, "/blocks/1/text/text"),
        (Format::Teams, "/attachments/0/content/body/2/inlines/0/text"),
        (Format::Discord, "/embeds/0/description"),
        (Format::Ntfy { topic }, "/message"),
        (Format::PagerDuty { routing_key }, "/payload/custom_details/evidence"),
        (Format::Template(template), "/text"),
    ];
    for (format, pointer) in formats {
        let body = format.render(&hostile(), &Urgency::default());
        let json: Value = serde_json::from_str(&body).unwrap();
        let text = json.pointer(pointer).unwrap().as_str().unwrap();
        assert!(text.contains("channel") && text.len() <= 3000, "{format:?}: {text}");
        assert!(!["<!", "@e", "\u{1b}"].iter().any(|it| text.contains(it)), "{format:?}: {text}");
        assert!(format != Format::Discord || text.matches("```").count() == 2, "{text}");
    }
}

#[test]
fn a_template_is_tried_before_it_is_needed() {
    let with = |template: &str, content_type: &str| {
        let headers = json!({ "Content-Type": content_type });
        hook(
            json!({ "url": "http://x", "format": "template", "template": template, "headers": headers }),
        )
    };
    let refusal = |template| with(template, "application/json").unwrap_err();
    assert!(refusal("{\"text\": \"{{ title }}\"}").contains("values come with their quotes"));
    assert!(refusal("{{ titel }}").contains("undefined"));
    assert!(refusal("{% if event == 'ended' %}{{ nothing }}{% endif %}{}").contains("undefined"));
    assert!(
        refusal("{% for a in range(999) %}{% for b in range(999) %}{% endfor %}{% endfor %}")
            .contains("fuel")
    );

    let [sample, _] = Message::samples("n1", None);
    let form = with("a={{ services[0].detail | urlencode }}", "application/x-www-form-urlencoded");
    assert_eq!(
        form.unwrap().format.unwrap().render(&sample, &Urgency::default()),
        "a=status%20503"
    );
    let brittle = with("{{ link | length }}", "application/json").unwrap().format.unwrap();
    assert!(
        brittle.render(&sample, &Urgency::default()).contains("example is down"),
        "a message is not lost to it"
    );
}

#[test]
fn keys_that_do_not_fit_together_are_refused() {
    let refusals = [
        (json!({}), "exactly one of `url` and `url_file`"),
        (json!({ "url_file": "/missing" }), "cannot read the credentials in /missing"),
        (json!({ "url": "http://x", "format": "pagerduty" }), "needs `routing_key_file`"),
        (json!({ "url": "http://x/", "format": "ntfy" }), "must end in the topic"),
        (json!({ "url": "http://x", "template": "{}" }), "`template` needs `format: template`"),
        (json!({ "url": "http://x", "min_severity": "critical" }), "other than `transitions`"),
        (json!({ "url": "http://x", "labels": { "team": "a" } }), "`labels` needs a `format`"),
        (json!({ "url": "http://x", "fallback": true }), "`fallback` needs a `format`"),
        (json!({ "url": "http://x", "delay": "1m" }), "`delay` needs a `format`"),
        (json!({ "url": "http://x", "format": "slack", "delay": "2d" }), "at most 1d"),
        (
            json!({ "url": "http://x", "format": "slack", "labels": { "team": [] } }),
            "needs a value",
        ),
        (json!({ "url": "http://x", "remind_every": "1h" }), "needs the `format` of a chat"),
        (json!({ "url": "http://x", "format": "slack", "remind_every": "5s" }), "at least 1m"),
        (json!({ "url": "http://x", "format": "slack", "mention": "@ada" }), "`<@MEMBER_ID>`"),
        (json!({ "url": "http://x", "format": "slack", "priority": 5 }), "needs `format: ntfy`"),
        (json!({ "url": "http://x", "format": "teams", "mention": "ada" }), "e-mail addresses"),
        (json!({ "url": "http://x/a", "format": "ntfy", "mention": "ada" }), "`mention` needs"),
        (json!({ "url": "http://x/a", "format": "ntfy", "priority": 6 }), "from 1 to 5"),
        (json!({ "url": "http://x", "headers": { "X-Key": { "file": "/missing" } } }), "/missing"),
    ];
    for (config, said) in refusals {
        let refusal = hook(config).unwrap_err();
        assert!(refusal.contains(said), "{refusal}");
    }
    let ntfy =
        hook(json!({ "url": "https://ntfy.example/alerts?auth=x", "format": "ntfy" })).unwrap();
    assert_eq!(ntfy.destination.url().as_str(), "https://ntfy.example/?auth=x");
    assert_eq!(ntfy.format, Some(Format::Ntfy { topic: "alerts".to_owned() }));
}
