//! What a daemon of a cluster tells a chat or a pager when the leader changes.

use std::pin::Pin;

use tokio::time::timeout;

use super::*;

/// A daemon at which `web` has just gone down, and whose lease is five seconds.
struct Member<'a> {
    world: World,
    is_stale: bool,
    seat: Seat,
    incidents: Incidents,
    chat: &'a Chat,
    tasks: Pin<Box<dyn Future<Output = ()> + 'a>>,
}

impl Member<'_> {
    /// The messages within so many seconds.
    async fn within(&mut self, seconds: u32) -> Vec<Event> {
        for _ in 0..seconds {
            self.incidents
                .publish(Present { is_stale: self.is_stale, ..present(self.world.wait(1)) });
            timeout(Duration::from_secs(1), &mut self.tasks).await.unwrap_err();
        }
        let accepted = std::mem::take(&mut *self.chat.accepted.lock().unwrap());
        accepted.iter().map(|message| message.event).collect()
    }

    fn leads(&self, leads: bool) {
        self.seat.0.store(leads, Relaxed);
    }
}

async fn play(script: impl AsyncFnOnce(&mut Member<'_>)) {
    let (mut world, folder) = (World::of(&["web-1"]), tempfile::tempdir().unwrap());
    let _clock = clock::played::begin(clock::Timestamp::from_millis(world.fail("web").now));
    let (seat, incidents) = (Seat::default(), Incidents::default());
    let standby = Standby::new(Arc::new(seat.clone()), String::new(), Duration::from_secs(5));
    let mut announcer = Announcer {
        incidents: incidents.clone(),
        audience: Audience::default(),
        standby: Some(standby),
    };
    let metrics = Metrics::register(&Daemon::new()).notifications("chat");
    let delivery = Delivery::open("chat", folder.path().join("outbox"), metrics).await;
    let chat: Chat = Fake::new(Box::new(|_: &[Arc<Message>]| 200_u16) as _);
    let stop = CancellationToken::new();
    let tasks = Box::pin(async {
        tokio::join!(announcer.follow(&delivery), delivery.run(&chat, &stop));
    });
    script(&mut Member { world, is_stale: false, seat, incidents, chat: &chat, tasks }).await;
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
