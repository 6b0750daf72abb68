//! Worlds in which the daemon cannot see for a while. The oracle asks that nobody is left without a word for longer
//! than the rule allows, and that nobody is woken sooner.

use std::{sync::Arc, time::Duration};

use serde_json::Value;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use rollcall_judge::self_health::{Reachability, Seen, SelfHealth};
use rollcall_model::{
    clock::{Timestamp, played},
    sync::Mutex,
};
use rollcall_monitor::{
    blind_spots::{Cause, State, Watch},
    incidents::Incidents,
};
use rollcall_probe::ResolverOutage;
use rollcall_runtime::metrics::Daemon;

use super::{
    find,
    script::{Dice, MINUTE, Ms, SECOND, Span},
    seeds,
};
use crate::{
    alertmanager::testing::run_posting,
    messages::{Announcer, Audience, Severity, testing::run_announcer},
    observed::Observed,
    testing::World,
};

/// What noticing a state and surveying may add to the times of the rule.
const SLACK: Ms = 15 * SECOND;

/// For how long last known addresses bridge a resolver's outage.
const BRIDGED: Ms = 10 * MINUTE;

/// One time of blindness.
#[derive(Debug, Clone)]
struct Episode {
    cause: Cause,
    span: Span,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Party {
    Chat,
    Pager,
    /// The pager of a team, beside a general one.
    Team,
    Alertmanager,
    Switch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Word {
    Ticket,
    Page,
    End,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Heard {
    at: Ms,
    by: Party,
    word: Word,
    text: String,
}

impl Episode {
    /// Since when outages cannot be noticed.
    const fn hidden_from(&self) -> Option<Ms> {
        match self.cause {
            Cause::Reload => None,
            Cause::Resolver => Some(self.span.start + BRIDGED),
            Cause::CutOff | Cause::Abstaining | Cause::ApiServer | Cause::Watches => {
                Some(self.span.start)
            }
        }
    }
}

fn script(seed: u64) -> Vec<Episode> {
    let (mut dice, mut end) = (Dice::new(seed), 0);
    let episode = |_| {
        let start = end + dice.seconds(120..300);
        let lengths = [5..59, 55..90, 90..299, 290..330, 330..1200];
        let length = dice.pick(&lengths.each_ref()).clone();
        end = start + dice.seconds(length);
        Episode { cause: dice.pick(Cause::ALL), span: start..end }
    };
    (0..3).map(episode).collect()
}

/// Plays the episodes on a daemon whose senders start again at each of the `restarts`.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn play(episodes: &[Episode], restarts: &[Ms]) -> Vec<Heard> {
    let _clock = played::begin(Timestamp::from_seconds(1_800_000_000));
    let (world, self_health) = (World::new(&[], None), SelfHealth::default());
    let (check_table, origin) = (&world.observed.check_table, Instant::now());
    let now = || Ms::try_from(origin.elapsed().as_millis()).unwrap();
    let instant = |at: Ms| origin + Duration::from_millis(at.try_into().unwrap());
    let present = |cause| episodes.iter().find(|it| it.cause == cause && it.span.contains(&now()));
    let heard = Mutex::new(Vec::new());
    let hear = |by, word, text: &Value| {
        heard.lock().push(Heard { at: now(), by, word, text: text.as_str().unwrap_or("").into() });
    };
    let watch = Watch {
        check_table: Arc::clone(check_table),
        self_health: self_health.clone(),
        gauges: Daemon::new().blind_spots,
        resolver: || {
            present(Cause::Resolver).map(|it| ResolverOutage {
                since: instant(it.span.start),
                unbridged_since: it.hidden_from().filter(|at| *at <= now()).map(instant),
                detail: String::new(),
            })
        },
    };
    let surroundings = async {
        let mut was_stopped = false;
        loop {
            let is_lost = present(Cause::Abstaining).is_some();
            let sight = if is_lost { Reachability::Fails } else { Reachability::Answers };
            let anchors = vec![Seen { sight, ..Seen::default() }];
            self_health.review(Instant::now(), Seen::default(), (anchors, false));
            match present(Cause::CutOff) {
                Some(it) => check_table.uplink().cut(instant(it.span.start)),
                None => check_table
                    .uplink()
                    .clear(Instant::now() - Duration::from_secs(1).min(origin.elapsed())),
            }
            for cause in [Cause::ApiServer, Cause::Watches, Cause::Reload] {
                let state = present(cause).map(|it| State {
                    since: instant(it.span.start),
                    hides_since: it.hidden_from().map(instant),
                    detail: String::new(),
                });
                check_table.blind_spots().set(cause, state);
            }
            let is_stopped = check_table.blind_spots().hiding_outages().is_some();
            if std::mem::replace(&mut was_stopped, is_stopped) != is_stopped {
                hear(Party::Switch, if is_stopped { Word::Page } else { Word::End }, &Value::Null);
            }
            sleep(Duration::from_secs(1)).await;
        }
    };
    let folder = tempfile::tempdir().unwrap();
    let senders = async {
        let end = episodes.last().map_or(0, |it| it.span.end) + 5 * MINUTE;
        for until in restarts.iter().chain([&end]) {
            let stop = CancellationToken::new();
            let stopping = async {
                tokio::time::sleep_until(instant(*until)).await;
                stop.cancel();
            };
            tokio::join!(Box::pin(send(&world, folder.path(), &stop, &hear)), stopping);
        }
    };
    tokio::select! {
        biased;
        () = surroundings => {}
        () = watch.run() => {}
        () = senders => {}
    }
    heard.lock().clone()
}

/// Runs a chat, two pagers and the direct alerts.
async fn send(
    world: &World,
    folder: &std::path::Path,
    stop: &CancellationToken,
    hear: &(impl Fn(Party, Word, &Value) + Sync),
) {
    let observe = || Observed::new(Arc::clone(&world.observed.check_table), None);
    let meaning = |is_end, severity: &Value| match severity.as_str() {
        _ if is_end => Word::End,
        Some("critical") => Word::Page,
        _ => Word::Ticket,
    };
    let observed = Arc::new(observe());
    observed.complete();
    let announce = |by: Party| {
        let audience = Audience {
            min_notice_severity: if by == Party::Chat {
                Severity::Warning
            } else {
                Severity::Critical
            },
            leaves_blind_spots: by == Party::Team,
            ..Audience::default()
        };
        let (incidents, observed) = (Incidents::default(), Some(Arc::clone(&observed)));
        let announcer = Announcer { incidents, observed, audience, standby: None };
        run_announcer(announcer, folder.join(format!("{by:?}")), stop, move |it| {
            hear(by, meaning(it["event"] == "ended", &it["severity"]), &it["title"]);
        })
    };
    let state = (Incidents::default(), folder.to_owned());
    let events = world.events.follow(u64::MAX).1;
    let alerts = run_posting((observe(), events), state, stop, |it, fires| {
        let labels = &it["labels"];
        let name = format!("{} {}", labels["alertname"], labels["severity"]).replace('"', "");
        hear(Party::Alertmanager, meaning(!fires, &labels["severity"]), &name.into());
    });
    tokio::join!(
        biased;
        observed.survey_until(stop),
        announce(Party::Chat),
        announce(Party::Pager),
        announce(Party::Team),
        alerts,
    );
}

/// The first breach of the rule in one episode.
fn breach(episode: &Episode, heard: &[Heard]) -> Option<String> {
    let Episode { span, .. } = episode;
    let last_moment = span.end + MINUTE + SLACK;
    let during: Vec<_> =
        heard.iter().filter(|it| (span.start..last_moment).contains(&it.at)).collect();
    let [ticket, switch, page] = [
        Some(span.start + MINUTE),
        episode.hidden_from().map(|at| at + MINUTE),
        episode.hidden_from().map(|at| at + 5 * MINUTE),
    ];
    let rule = [
        (Party::Chat, Word::Ticket, ticket),
        (Party::Chat, Word::Page, page),
        (Party::Pager, Word::Ticket, None),
        (Party::Pager, Word::Page, page),
        (Party::Team, Word::Page, None),
        (Party::Alertmanager, Word::Ticket, ticket),
        (Party::Alertmanager, Word::Page, page),
        (Party::Switch, Word::Page, switch),
    ];
    rule.into_iter().find_map(|(by, word, due)| {
        let of_party = || during.iter().filter(move |it| it.by == by);
        // Each alert has an end of its own, and old ends are repeated.
        let text = of_party().find(|it| it.word == word).map(|it| &it.text);
        let last = of_party().rfind(|it| by != Party::Alertmanager || Some(&it.text) == text);
        let times: Vec<_> = of_party().filter(|it| it.word == word).map(|it| it.at).collect();
        // Its end takes a moment to show, too.
        let due = due.filter(|due| *due < span.end + 5 * SECOND);
        let fault = match (due, times.first()) {
            (None, None) => return None,
            (None, Some(_)) => "false",
            (Some(due), None) if due + SLACK > span.end => return None,
            (Some(_), None) => "lost",
            (Some(due), Some(at)) if !(due..=due + SLACK).contains(at) => "untimely",
            _ if by != Party::Alertmanager && times.len() > 1 => "repeated",
            _ if last.is_some_and(|it| it.word != Word::End) => "endless",
            _ => return None,
        };
        Some(format!("{fault} {word:?} for {by:?} in {episode:?}: {during:?}"))
    })
}

#[test]
fn no_world_leaves_anybody_without_a_word_or_wakes_anybody_early() {
    let breaches = find(seeds(60, 600), |seed| {
        let episodes = script(seed);
        let heard = play(&episodes, &[]);
        episodes.iter().find_map(|it| breach(it, &heard)).map(|it| format!("seed {seed}: {it}"))
    });
    assert_eq!(breaches, [""; 0]);
}

#[test]
fn a_daemon_that_sees_sends_nothing() {
    assert_eq!(play(&[], &[2 * MINUTE]), []);
}

#[test]
fn lost_anchors_are_one_ticket_and_one_page_also_over_a_restart_of_the_senders() {
    let episode = Episode { cause: Cause::Abstaining, span: 2 * MINUTE..12 * MINUTE };
    let heard = play(std::slice::from_ref(&episode), &[9 * MINUTE]);
    assert_eq!(breach(&episode, &heard), None);
    let of = |by| heard.iter().filter(move |it| it.by == by);
    let titles: Vec<_> = of(Party::Chat).map(|it| it.text.as_str()).collect();
    let expected = [
        "rollcall doubts itself, and cannot notice outages",
        "Update: rollcall doubts itself, and cannot notice outages",
        "Resolved: rollcall no longer ignores failed probes",
    ];
    assert_eq!(titles, expected);
    let is_end_of_page =
        |it: &&Heard| it.word == Word::End && it.text == "RollcallAbstaining critical";
    assert!(of(Party::Alertmanager).find(is_end_of_page).unwrap().at >= episode.span.end);
}

#[tokio::test(start_paused = true)]
async fn a_chat_that_starts_again_is_not_told_of_what_has_ended_meanwhile() {
    let check_table = Arc::clone(&World::new(&[], None).observed.check_table);
    let observed = Arc::new(Observed::new(Arc::clone(&check_table), None));
    observed.complete();
    // As at a hub that begins to lead, the outbox does not have what was told while the API server was away.
    let events_of_term = async || {
        let (folder, stop) = (tempfile::tempdir().unwrap(), CancellationToken::new());
        let events = Mutex::new(Vec::new());
        let announcer = Announcer {
            incidents: Incidents::default(),
            observed: Some(Arc::clone(&observed)),
            audience: Audience::default(),
            standby: None,
        };
        let chat = run_announcer(announcer, folder.path().join("chat"), &stop, |message| {
            events.lock().push(message["event"].clone());
        });
        // A real survey takes a moment, in which the receivers already run.
        let survey = async {
            sleep(Duration::from_secs(1)).await;
            observed.survey_until(&stop).await;
        };
        let end_of_term = async {
            sleep(Duration::from_secs(120)).await;
            stop.cancel();
        };
        tokio::join!(Box::pin(chat), survey, end_of_term);
        events.lock().clone()
    };
    let outage = State::hiding(Instant::now(), String::new());
    check_table.blind_spots().set(Cause::ApiServer, Some(outage));
    assert_eq!(events_of_term().await, ["opened"]);
    check_table.blind_spots().set(Cause::ApiServer, None);
    assert_eq!(events_of_term().await, [""; 0]);
}
