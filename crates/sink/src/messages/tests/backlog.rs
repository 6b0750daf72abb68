//! What a chat gets of the messages that have waited for it.

use tokio::time::timeout;

use super::*;

/// Plays steps of 200 s to a chat that is reminded every minute and away from `away` on. Returns what it gets when
/// it is back.
async fn after(steps: &str) -> Vec<Message> {
    let mut world = World::of(&["web-1", "web-2", "web-3"]);
    let _clock = clock::played::begin(clock::Timestamp::from_millis(world.now));
    let (folder, incidents) = (tempfile::tempdir().unwrap(), Incidents::default());
    let audience = Audience { remind_every: Some(Duration::from_secs(60)), ..Audience::default() };
    let mut announcer =
        Announcer { incidents: incidents.clone(), observed: None, audience, standby: None };
    let metrics = Metrics::register(&Daemon::new()).notifications("chat");
    let delivery = Delivery::open("chat", folder.path().join("outbox"), metrics).await;
    let (status, stop) = (AtomicU16::new(200), CancellationToken::new());
    let chat = Fake::new(|_: &[Arc<Message>]| status.load(Relaxed));
    let mut tasks = Box::pin(announcer.deliver(&delivery, &chat, &stop));
    let mut given = Vec::new();
    for step in steps.split(' ') {
        match step {
            "away" => status.store(0, Relaxed),
            "starting" => world.is_warming_up = true,
            "down" => _ = world.fail("web"),
            "minor" => _ = world.heal("web-2 web-3").fail("web-1"),
            "up" => _ = world.heal("web"),
            "ack" => given.extend(
                world
                    .history
                    .incidents()
                    .map(|it| Acknowledgement::new(it, "ada".to_owned(), String::new(), world.now)),
            ),
            _ => assert_eq!(step, "wait"),
        }
        for _ in 0..200 {
            let acknowledgements = given.clone().into();
            timeout(TICK, &mut tasks).await.unwrap_err();
            incidents.publish(IncidentState { acknowledgements, ..present(world.wait(1)) });
        }
    }
    chat.within(0.0).await;
    status.store(200, Relaxed);
    timeout(TICK, &mut tasks).await.unwrap_err();
    chat.within(0.0).await.iter().map(|it| it.as_of(world.now).into_owned()).collect()
}

#[tokio::test(start_paused = true)]
async fn what_has_waited_is_sent_as_it_stands_now() {
    // `@` is a mention.
    for (steps, expected) in [
        ("down away", "@Reminder"),
        ("down away ack", "Acknowledged"),
        ("down away starting", "Reminder"),
        ("down away starting ack", "Acknowledged"),
        ("down away ack up", "Ended"),
        ("down away up", "Ended"),
        ("down away up down", "@Opened"),
        ("down away minor", "Improved"),
        ("away down", "@Opened"),
        ("away down ack", "Opened Acknowledged"),
        ("away down up", "Opened Ended"),
        ("away down up down up wait", "Opened Ended"),
        ("away down minor down minor down", "Opened @Updated"),
    ] {
        let word = |it: &Message| match it.acknowledged_by {
            Some(_) => "Acknowledged".to_owned(),
            None => format!("{}{:?}", if it.is_urgent() { "@" } else { "" }, it.event),
        };
        let words: Vec<_> = after(steps).await.iter().map(word).collect();
        assert_eq!(words.join(" "), expected, "{steps}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_message_says_when_it_is_from() {
    let pager = Format::PagerDuty { routing_key: String::new() };
    for (steps, since, severity) in [
        ("away down", "", "critical"),
        ("away down ack", ", and has since been acknowledged", "critical"),
        ("away down up", ", and has since been resolved", "info"),
    ] {
        let first = after(steps).await.remove(0);
        let line =
            format!("Delivered late: this is from {}{since}.", whole_seconds(first.bookkeeping.at));
        assert!(Format::Slack.render(&first, &Urgency::default()).contains(&line), "{steps}");
        let page = &body(&pager, &first, &Urgency::default())["payload"];
        assert!(page["summary"].as_str().unwrap().ends_with(&line));
        assert_eq!(page["severity"], severity);
    }
    assert_eq!(after("down away").await[0].lateness(), None);
}

#[tokio::test(start_paused = true)]
async fn a_relapse_rings_although_the_end_before_it_is_left_out() {
    for (steps, rings) in [("down away up down", true), ("down away up down ack", false)] {
        assert_eq!(after(steps).await[0].bookkeeping.rings_again, rings, "{steps}");
    }
}
