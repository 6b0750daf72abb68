//! Plays the timelines of `docs/paging.md`. A row without a notification gives a time to the script. The others are all
//! that may be heard, apart from updates and reminders.

use std::{fs, ops::RangeInclusive};

use super::{
    find,
    play::{Heard, Receiver, play},
    script::{Dice, Fault, MINUTE, Ms, SECOND, Script},
    seeds,
};

/// The second 0 of a timeline, when the daemon has settled.
const ZERO: Ms = 2 * MINUTE;

/// How long a world goes on after the last row.
const AFTERWARDS: Ms = 2 * MINUTE;

#[derive(Debug, Default)]
struct Timeline {
    causes: Vec<Ms>,
    notifications: Vec<(RangeInclusive<Ms>, String)>,
    end: Ms,
}

impl Timeline {
    fn read(title: &str) -> Self {
        let manual = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/paging.md");
        let manual = fs::read_to_string(manual).unwrap();
        let section = manual.split("\n#").find(|it| it.starts_with(&format!("## {title}\n")));
        let rows = section.unwrap().lines().filter(|it| it.starts_with("| ")).skip(1);
        let mut timeline = Self::default();
        for row in rows {
            let cells: Vec<_> = row.split('|').map(|it| it.trim_matches([' ', '*'])).collect();
            let (first, last) = cells[1].split_once(" to ").unwrap_or((cells[1], cells[1]));
            let [first, last] = [first, last].map(|it| ZERO + it.parse::<Ms>().unwrap() * SECOND);
            match cells[3] {
                "" => timeline.causes.push(first),
                what => timeline.notifications.push((first..=last, what.to_owned())),
            }
            timeline.end = last + AFTERWARDS;
        }
        timeline
    }
}

/// In the words of the manual.
fn notifications(heard: &Heard) -> Vec<(Ms, &'static str)> {
    let pages = heard.pages.iter().filter(|it| it.receiver == Receiver::Pager);
    let pages = pages.flat_map(|it| {
        [(it.rang, "a page")].into_iter().chain(it.ended.map(|at| (at, "the end of the page")))
    });
    let chat = heard.chat.iter().filter_map(|it| match &*it.event {
        "opened" if !it.is_critical => Some((it.at, "a ticket")),
        "ended" | "improved" => Some((it.at, "good news in the chat")),
        _ => None,
    });
    let mut all: Vec<_> = pages.chain(chat).collect();
    all.sort_unstable();
    all
}

/// `world` takes a seed, the times of the causes, and that of the end.
fn check(title: &str, world: fn(u64, &[Ms], Ms) -> Script) {
    let Timeline { causes, notifications: expected, end } = Timeline::read(title);
    let wrong = find(seeds(4, 60), |seed| {
        let heard = notifications(&play(&Script { length: end, ..world(seed, &causes, end) }));
        let mut pairs = heard.iter().zip(&expected);
        let is_right = heard.len() == expected.len()
            && pairs.all(|((at, what), (times, said))| times.contains(at) && what == said);
        let seconds = heard.iter().map(|(at, what)| format!("{} ms: {what}", at - ZERO));
        (!is_right).then(|| format!("WORLD_SEED={seed}: {:?}", seconds.collect::<Vec<_>>()))
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Without a tripwire.
fn single_url(seed: u64, end: Ms) -> Script {
    let mut script = Script::single(seed, end);
    script.services[0].keeps_connections = false;
    script
}

#[test]
fn a_site_goes_down() {
    check("A site goes down", |seed, at, end| {
        let mut script = single_url(seed, end);
        script.outage("assets", at[0]..at[1], false);
        script
    });
}

#[test]
fn one_instance_of_three_fails_and_then_another() {
    check("One instance of three fails, and then another", |seed, at, end| {
        let mut script = Script::only("assets", seed, end);
        script.fail(&[0], at[0]..Ms::MAX, Fault::Refuses);
        script.fail(&[1], at[1]..Ms::MAX, Fault::Refuses);
        script
    });
}

#[test]
fn a_rolling_restart() {
    check("A rolling restart", |seed, at, end| {
        let (mut script, away) = (Script::only("assets", seed, end), (at[1] - at[0]) / 3);
        for (instance, nth) in (0..3).zip(0..) {
            script.fail(&[instance], at[0] + nth * away..at[0] + (nth + 1) * away, Fault::Refuses);
        }
        script
    });
}

#[test]
fn a_database_takes_two_services_with_it() {
    check("A database takes two services with it", |seed, at, _| {
        let mut script = Script { max_backoff: None, ..Script::quiet(&mut Dice::new(seed), seed) };
        script.outage("db", at[0]..at[1], false);
        script
    });
}

#[test]
fn a_restart_and_then_an_outage() {
    check("A restart, and then an outage", |seed, at, end| {
        let mut script = Script { notify_after: 30 * SECOND, ..single_url(seed, end) };
        script.outage("assets", at[0]..at[1], false);
        script.outage("assets", at[2]..Ms::MAX, false);
        script
    });
}
