//! Worlds of pages: a daemon with default settings, or a cluster of three, watches a fleet on paused time. A seed makes a `script` of
//! what truly happens, `play` runs the real scheduler, judges and senders on it, and the `oracle` says which
//! pages were due, as `reminders` does for the reminders of a chat, and `teams` for receivers that have services of
//! their own. In the worlds of `blind_spots`, it is the daemon that fails. Those of `availability` ask what
//! each outage has cost.
//!
//! ```text
//! WORLD_SEEDS=1000 cargo test -p rollcall-sink -- tests:: --skip ::tests::
//! WORLD_SEED=123   cargo test -p rollcall-sink tests::no_world
//! ```

mod availability;
mod blind_spots;
mod jobs;
mod lookout;
mod oracle;
mod play;
mod rate_limits;
mod reminders;
mod scenes;
mod script;
mod sick;
mod teams;
mod timelines;
mod together;

use std::{ops::Range, thread};

use self::{
    play::{Heard, Receiver, play},
    script::{Act, Dice, Fault, MINUTE, Ms, SECOND, Script},
};

/// The seeds of a test that takes so many by default, and so many at full size.
fn seeds(usual: u64, full: u64) -> Range<u64> {
    let default = rollcall_testing::size(usual, full);
    let number = |name| Some(std::env::var(name).ok()?.parse::<u64>().expect(name));
    number("WORLD_SEED")
        .map_or_else(|| 0..number("WORLD_SEEDS").unwrap_or(default), |it| it..it + 1)
}

/// What `work` finds for the seeds, on two threads.
fn find<T: Send>(seeds: Range<u64>, work: impl Fn(u64) -> Option<T> + Sync) -> Vec<T> {
    let half = |first| seeds.clone().skip(first).step_by(2).filter_map(&work).collect::<Vec<_>>();
    thread::scope(|scope| {
        let other = scope.spawn(|| half(1));
        half(0).into_iter().chain(other.join().unwrap()).collect()
    })
}

fn fault_of(script: &Script) -> Option<String> {
    let heard = play(script);
    let of_receivers = if script.teams.is_empty() { reminders::check } else { teams::check };
    let fault = oracle::check(script, &heard).and_then(|()| of_receivers(script, &heard)).err()?;
    Some(format!(
        "WORLD_SEED={}: {fault}\n{}\n{}",
        script.seed,
        script.story.join("\n"),
        heard.log.join("\n")
    ))
}

#[test]
fn no_world_has_a_false_lost_or_double_page() {
    let faults = find(seeds(6, 60), |seed| fault_of(&Script::of(seed, 0)));
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

#[test]
fn two_silent_outages_stay_apart_when_all_checks_are_renamed() {
    let script = Script::of(72, 0);
    assert!(script.acts.iter().any(|(_, act)| matches!(act, Act::RenameChecks)));
    assert_eq!(fault_of(&script), None);
}

#[test]
fn no_world_of_three_daemons_has_a_false_lost_or_double_page() {
    let faults = find(seeds(3, 60), |seed| fault_of(&Script::of(seed, 2)));
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

#[test]
fn no_world_has_a_team_that_loses_a_page_through_another() {
    let peers = |seed| if seed % 4 == 3 { 2 } else { 0 };
    let faults = find(seeds(4, 60), |seed| fault_of(&Script::of(seed, peers(seed)).with_teams()));
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

#[test]
fn one_team_acknowledges_and_the_others_are_still_paged_after_their_delay() {
    let mut script = Script::quiet(&mut Dice::new(1), 1).with_teams();
    script.teams.iter_mut().for_each(|it| it.delay = 2 * MINUTE);
    (script.length, script.acts) = (9 * MINUTE, vec![(150 * SECOND, Act::AcknowledgeAs("data"))]);
    script.outage("db", MINUTE..6 * MINUTE, false);
    assert_eq!(fault_of(&script), None);
    let heard = play(&script);
    let rings = |team| heard.teams.get(team).map_or(0, |it| it.pages.len());
    assert_eq!(["data", "back", "front", "rest"].map(rings), [0, 1, 1, 0]);
}

#[test]
fn an_acknowledgement_outlasts_a_restart_and_ends_when_more_fails() {
    let mut script = Script::only("assets", 1, 20 * MINUTE);
    script.fail(&[0, 1], MINUTE..script.length, Fault::Refuses);
    script.fail(&[2], 15 * MINUTE..script.length, Fault::Refuses);
    script.acts = vec![(5 * MINUTE, Act::Acknowledge("assets")), (6 * MINUTE, Act::Restart(3000))];
    let heard = play(&script);
    let reminders = heard.chat.iter().filter(|it| it.event == "reminder");
    assert_eq!(reminders.map(|it| it.at / MINUTE).collect::<Vec<_>>(), [2, 4, 16, 18, 19]);
    assert!(
        heard.chat.iter().any(|it| it.event == "updated" && it.is_critical && it.at / MINUTE == 15)
    );
}

/// How long after `since` the first page rings at a receiver.
fn first_ring(heard: &Heard, receiver: Receiver, since: Ms) -> Option<Ms> {
    heard.pages.iter().find(|it| it.receiver == receiver).map(|it| it.rang - since)
}

#[test]
fn thirty_percent_of_errors_on_three_instances_page_within_three_minutes() {
    let all = seeds(10, 100);
    let late = find(all.clone(), |seed| {
        let mut script = Script::only("assets", seed, 4 * MINUTE);
        script.errors("assets", MINUTE..script.length, 300);
        let heard = play(&script);
        let rings =
            [Receiver::Pager, Receiver::Alertmanager].map(|it| first_ring(&heard, it, MINUTE));
        rings.contains(&None).then_some(seed)
    });
    assert!(late.len() * 100 <= all.count(), "{late:?}");
}

/// A third of the requests fail at random, as they do behind a balancer that has other clients.
#[test]
fn one_bad_back_end_of_three_behind_one_address_pages_within_two_minutes() {
    let all = seeds(100, 400);
    let late = find(all.clone(), |seed| {
        let mut script = Script::single(seed, 3 * MINUTE);
        script.errors("assets", MINUTE..script.length, 333);
        let heard = play(&script);
        let rings =
            [Receiver::Pager, Receiver::Alertmanager].map(|it| first_ring(&heard, it, MINUTE));
        rings.contains(&None).then_some((seed, heard.probes[&0]))
    });
    assert!(late.len() * 20 <= all.count(), "{late:?}");
}

#[test]
fn one_failed_probe_costs_a_single_address_a_few_more_and_pages_nobody() {
    let mut script = Script::single(1, 10 * MINUTE);
    let quiet = play(&script).probes[&0];
    // The tripwire has it probed at once, and the confirmation passes.
    script.outage("assets", MINUTE..MINUTE + 200, false);
    let heard = play(&script);
    assert!(matches!(heard.probes[&0] - quiet, 10..=17), "{quiet} {:?}", heard.probes);
    assert!(heard.pages.is_empty() && heard.chat.is_empty(), "{:?}", heard.log);
}

/// `ERROR_HOURS=720` makes it a month. `judge::error_rate` plays that to the test alone.
#[test]
fn hours_with_one_percent_of_errors_and_of_slow_answers_tell_nobody() {
    let hours: Ms = std::env::var("ERROR_HOURS").map_or(1, |it| it.parse().unwrap());
    let faults = find(seeds(2, 20), |seed| {
        let mut script = Script::only("assets", seed, hours * 60 * MINUTE);
        (script.noise, script.slow_noise) = (10, 10);
        let heard = play(&script);
        (!heard.pages.is_empty() || !heard.chat.is_empty()).then(|| heard.log.join("\n"))
    });
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}

#[test]
fn a_healthy_fleet_gets_one_probe_in_each_interval() {
    let script = Script::quiet(&mut Dice::new(1), 1);
    let intervals = usize::try_from(script.length / 10_000).unwrap();
    let probes = play(&script).probes;
    assert_eq!(probes.len(), script.instances.len());
    assert!(probes.values().all(|count| count.abs_diff(intervals) <= 1), "{probes:?}");
}

#[test]
fn a_total_outage_reaches_alertmanager_within_two_seconds_of_its_last_verdict() {
    let late = find(seeds(6, 20), |seed| {
        let mut script = Script::quiet(&mut Dice::new(seed), seed);
        script.length = 2 * MINUTE;
        script.outage("assets", MINUTE..script.length, seed % 2 == 0);
        let heard = play(&script);
        let after = first_ring(&heard, Receiver::Alertmanager, heard.last_verdict);
        after.is_none_or(|after| after > 2000).then_some((seed, after))
    });
    assert_eq!(late, []);
}
