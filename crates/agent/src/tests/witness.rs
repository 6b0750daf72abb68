//! Which results of other checks tell the guard that the daemon's network works.

use rollcall_model::clock::played;
use rollcall_monitor::checks::Command;
use rollcall_probe::parse_short;

use super::*;

const SILENT: Outcome = Outcome::Failure(Reason::TimeoutConnect);
const REFUSED: Outcome = Outcome::Failure(Reason::ConnectionRefused);

/// One passing instance for each URL, `i0` and so on, each in a service of its own. Nothing is probed.
async fn passing(urls: &[String]) -> (Rig, played::Played) {
    let clock = played::begin(Timestamp::from_seconds(1_800_000_000));
    let mut rig = Rig::new().await;
    let registration = |(n, url): (usize, &String)| {
        let (spec, endpoint) = parse_short(url).unwrap();
        let mut one = configured::registration(&format!("s{n}"), &format!("i{n}"), &[]);
        one.instance.endpoint = endpoint;
        one.checks = vec![configured::assigned("port", &spec)];
        one
    };
    rig.agent.configure(urls.iter().enumerate().map(registration).collect()).await;
    probe(&rig, 0..urls.len(), Outcome::Success).await;
    let publisher = Arc::clone(&rig.agent).publish(rig.stop.clone());
    rig.tasks.spawn("publisher", publisher);
    (rig, clock)
}

/// TCP checks of as many different addresses.
fn remote(count: usize) -> Vec<String> {
    (1..=count).map(|n| format!("tcp://192.0.2.{n}:80")).collect()
}

async fn probe(rig: &Rig, instances: std::ops::Range<usize>, outcome: Outcome) {
    for n in instances {
        rig.observe(&format!("i{n}"), "port", &[outcome]).await;
    }
}

fn outs(rig: &Rig) -> usize {
    rig.rows().iter().filter(|row| row.status == Health::Critical).count()
}

/// How many of the first seven instances are published as critical after 25 s and after 35 s, if
/// their probes end in `failure` and those of the eighth in `other`.
async fn published(urls: &[String], failure: Outcome, other: Outcome) -> [usize; 2] {
    let (rig, _clock) = passing(urls).await;
    let mut seen = Vec::new();
    for _ in 0..7 {
        probe(&rig, 0..7, failure).await;
        probe(&rig, 7..8, other).await;
        wait(5.0).await;
        seen.push(
            (0..7).filter(|n| rig.row(&format!("i{n}:port")).status == Health::Critical).count(),
        );
    }
    rig.end().await;
    [seen[4], seen[6]]
}

#[tokio::test(start_paused = true)]
async fn only_a_response_that_came_over_the_network_shows_that_it_works() {
    let (success, unsure) = (Outcome::Success, Outcome::Inconclusive(Reason::Internal));
    for (url, outcome, expected) in [
        ("tcp://192.0.2.99:80", success, 7),
        ("http://shop.example/", Outcome::Failure(Reason::Status), 7),
        ("tcp://192.0.2.99:80", SILENT, 4),
        ("tcp://192.0.2.99:80", REFUSED, 4),
        ("tcp://192.0.2.99:80", unsure, 4),
        ("udp://192.0.2.99:53", success, 4),
        ("tcp://127.0.0.1:80", success, 4),
        ("tcp://[::1]:80", success, 4),
        ("tcp://localhost:80", success, 4),
    ] {
        let urls = [remote(7), vec![url.to_owned()]].concat();
        let seen = published(&urls, SILENT, outcome).await;
        assert_eq!(seen, [4, expected], "{url} {outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_over_loopback_counts_for_targets_on_loopback() {
    let urls: Vec<_> = (1..=8).map(|n| format!("tcp://127.0.0.{n}:80")).collect();
    assert_eq!(published(&urls, SILENT, Outcome::Success).await, [4, 7]);
}

#[tokio::test(start_paused = true)]
async fn refusals_of_all_are_believed_of_one_host_but_not_of_many() {
    let one_host: Vec<_> = (1..=8).map(|n| format!("tcp://192.0.2.1:{n}")).collect();
    assert_eq!(published(&one_host, REFUSED, REFUSED).await, [4, 7]);
    assert_eq!(published(&remote(8), REFUSED, REFUSED).await, [4, 4]);
}

#[tokio::test(start_paused = true)]
async fn few_are_held_only_if_three_addresses_are_silent_and_nothing_answers() {
    let two_hosts = [remote(2), remote(2)].concat();
    for (urls, silent, expected) in [(remote(4), 4, 3), (remote(4), 3, 3), (two_hosts, 4, 4)] {
        let (rig, _clock) = passing(&urls).await;
        probe(&rig, 0..silent, SILENT).await;
        assert_eq!(outs(&rig), expected, "{urls:?}");
        rig.end().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_check_with_a_long_interval_is_probed_once_to_confirm_its_failure() {
    let (mut rig, _clock) = passing(&remote(6)).await;
    probe(&rig, 0..5, SILENT).await;
    let mut asked = Vec::new();
    for _ in 0..8 {
        wait(5.0).await;
        probe(&rig, 5..6, Outcome::Success).await;
        let commands = std::iter::from_fn(|| rig.commands.try_recv().ok()).flatten();
        asked.push(commands.filter(|command| matches!(command, Command::Recheck(_))).count());
    }
    assert_eq!((asked[..5].iter().sum(), asked.iter().sum(), outs(&rig)), (0_usize, 1_usize, 4));
    probe(&rig, 4..5, SILENT).await;
    wait(2.0).await;
    probe(&rig, 5..6, Outcome::Success).await;
    wait(2.0).await;
    assert_eq!(outs(&rig), 5);
    rig.end().await;
}

#[tokio::test(start_paused = true)]
async fn heartbeats_that_keep_coming_confirm_those_that_are_missing() {
    let (rig, _clock) = passing(&[]).await;
    for n in 0..8 {
        let check = json!({"TTL": "10s", "Status": "passing"});
        rig.put(json!({"ID": format!("i{n}"), "Name": "web", "Check": check})).await.unwrap();
    }
    let mut seen = Vec::new();
    for _ in 0..9 {
        rig.heartbeat("service:i7", "passing", "").await;
        wait(5.0).await;
        seen.push(outs(&rig));
    }
    assert_eq!((seen[0], seen[2], seen[6], seen[8]), (0, 4, 4, 7), "{seen:?}");
    rig.end().await;
}
