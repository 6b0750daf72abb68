//! Worlds in which one service is sick, and takes its dependents along: its errors rise and fall, or its latency rises
//! through the timeout. The oracle asks for one ring, the right root, the right share and the end in time.

use std::collections::BTreeSet;

use super::{
    play::Page,
    script::{SECOND, Span},
    *,
};

/// The timeout of the checks.
const TIMEOUT: Ms = 2 * SECOND;

/// The least percentage of failures that must page, and how long that may take.
const MUST_PAGE: Ms = 30;
const NOTICED: Ms = 4 * MINUTE;

/// How long a page may outlast the repair.
const AFTERMATH: Ms = 150 * SECOND;

/// By how many points a title may be off. It is not renewed for a change of less than 30.
const TOLERANCE: Ms = 40;

/// What truly happens.
#[derive(Debug)]
struct Sickness {
    root: &'static str,
    stages: Vec<Stage>,
}

#[derive(Debug)]
struct Stage {
    span: Span,
    /// The percentage of requests that fail.
    percent: Ms,
}

fn world(seed: u64, peers: usize) -> (Script, Sickness) {
    let dice = &mut Dice::new(seed);
    let mut script = Script { peers, ..Script::quiet(dice, seed) };
    script.notify_after = dice.pick(&[0, 30 * SECOND]);
    let root = dice.pick(&["db", "db", "api", "api", "site", "assets", "mail"]);
    let faults: Vec<_> = if dice.one_in(4) {
        [1200, 1900, 2150, 3000].map(Fault::Takes).into()
    } else {
        let fault = |_| match dice.within(1..11) {
            10 => Fault::Refuses,
            tenths => Fault::Errs(tenths * 100),
        };
        (0..3).map(fault).collect()
    };
    let mut stages = Vec::new();
    let mut at = dice.seconds(70..100);
    for fault in faults {
        let span = at..at + dice.seconds(120..300);
        at = span.end;
        script.fail(&script.instances_of(root), span.clone(), fault);
        let percent = if let Fault::Errs(of_1000) = fault {
            of_1000 / 10
        } else if let Fault::Takes(usual) = fault {
            ((usual * 5 / 4 - TIMEOUT) * 200 / usual).clamp(0, 100)
        } else {
            100
        };
        stages.push(Stage { span, percent });
    }
    script.length = at + 4 * MINUTE;
    (script, Sickness { root, stages })
}

/// The percentage of failures that a title states.
fn stated_percent(title: &str) -> Option<Ms> {
    let words: Vec<_> = title.trim_start_matches("Update: ").split(' ').collect();
    match words[..] {
        ["about", percent, "%", ..] => percent.parse().ok(),
        [failing, "of", all, "instances", ..] => {
            Some(100 * failing.parse::<Ms>().ok()? / all.parse::<Ms>().ok()?)
        }
        [_, "is", "down:" | "down", ..] => Some(100),
        _ => None,
    }
}

impl Sickness {
    fn span(&self) -> Span {
        self.stages[0].span.start..self.stages[self.stages.len() - 1].span.end
    }

    /// Whether a page may end then, because few requests have failed shortly before, or none.
    fn may_end(&self, at: Ms) -> bool {
        let is_mild = |stage: &Stage| {
            stage.percent <= 10 && (stage.span.start..stage.span.end + AFTERMATH).contains(&at)
        };
        at >= self.span().end || self.stages.iter().any(is_mild)
    }

    /// Takes the pages of one receiver.
    fn check(&self, pages: &[&Page]) -> Result<(), String> {
        let span = self.span();
        for (nth, page) in pages.iter().enumerate() {
            let ended = page.ended.ok_or("a page that never ends")?;
            if !(span.start..span.end + 30 * SECOND).contains(&page.rang) {
                return Err("a false page".to_owned());
            } else if nth > 0 && pages[nth - 1].ended > Some(page.rang) {
                return Err("a double page".to_owned());
            } else if !self.may_end(ended) {
                return Err("a false end".to_owned());
            } else if ended > span.end + AFTERMATH {
                return Err("a late end".to_owned());
            }
        }
        let is_long = |stage: &&Stage| stage.span.end - stage.span.start >= NOTICED;
        for stage in self.stages.iter().filter(is_long).filter(|stage| stage.percent >= MUST_PAGE) {
            let at = stage.span.end;
            let is_open = |page: &&&Page| page.rang <= at && page.ended >= Some(at);
            let page = pages.iter().find(is_open).ok_or("a lost page")?;
            if page.services.get(self.root).is_none_or(|named| *named > at) {
                return Err("a page without the root".to_owned());
            }
            let (_, title) = page.titles.iter().rfind(|(told, _)| *told <= at).ok_or("no title")?;
            let subject = title.split(" (").next().unwrap_or_default();
            let is_near = |percent: Ms| (percent - stage.percent).abs() <= TOLERANCE;
            if !subject.contains(self.root) || !stated_percent(title).is_some_and(is_near) {
                return Err(format!("`{title}` is the word for {stage:?}"));
            }
        }
        Ok(())
    }
}

fn fault_in((script, sickness): &(Script, Sickness)) -> Option<String> {
    let heard = play(script);
    [Receiver::Pager, Receiver::Alertmanager].into_iter().find_map(|receiver| {
        let pages: Vec<_> = heard.pages.iter().filter(|page| page.receiver == receiver).collect();
        let fault = sickness.check(&pages).err()?;
        let (story, log) = (script.story.join("\n"), heard.log.join("\n"));
        let (seed, delay) = (script.seed, script.notify_after);
        Some(format!("WORLD_SEED={seed}: {fault} at {receiver:?}, delay {delay}\n{story}\n{log}"))
    })
}

#[test]
fn a_sick_service_is_one_page_of_one_daemon() {
    let faults = find(seeds(4, 100), |seed| fault_in(&world(seed, 0)));
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

#[test]
fn a_sick_service_is_one_page_of_three_daemons() {
    let faults = find(seeds(2, 30), |seed| fault_in(&world(seed, 2)));
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

#[test]
fn one_sick_instance_of_three_is_a_ticket() {
    let faults = find(seeds(2, 20), |seed| {
        let mut script = Script { noise: 5, ..Script::only("assets", seed, 20 * MINUTE) };
        script.fail(&[0], MINUTE..script.length, Fault::Errs(600));
        let heard = play(&script);
        assert!(heard.pages.is_empty() && !heard.chat.is_empty(), "{seed}: {:?}", heard.log);
        // The instance recovers about fifteen times. Only its first recoveries may be told, before it has relapsed within
        // five minutes. An end is sent several times.
        let sent = heard.record.iter().filter_map(|line| line.split_once(" alert-end "));
        let alert_ends: BTreeSet<_> = sent.clone().map(|(_, alert)| alert).collect();
        let last_end = sent.map(|(at, _)| at.parse::<Ms>().unwrap()).max();
        let is_steady =
            alert_ends.len() <= 2 && last_end < Some(15 * MINUTE) && heard.resolved.len() <= 1;
        (!is_steady)
            .then(|| format!("WORLD_SEED={seed}: {alert_ends:#?}\n{}", heard.log.join("\n")))
    });
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn a_restart_beside_a_sick_instance_gets_the_whole_delay() {
    for seed in seeds(4, 30) {
        let mut script = Script { noise: 10, ..Script::only("assets", seed, 16 * MINUTE) };
        script.notify_after = 30 * SECOND;
        script.fail(&[0], MINUTE..script.length, Fault::Errs(600));
        script.fail(&[1], 13 * MINUTE..13 * MINUTE + 13 * SECOND, Fault::Refuses);
        let heard = play(&script);
        assert!(heard.pages.is_empty(), "{seed}: {:?}", heard.log);
    }
}

#[test]
fn two_restarts_of_13_seconds_do_not_add_up_to_30() {
    for seed in seeds(8, 40) {
        let mut script = Script::only("assets", seed, 4 * MINUTE);
        script.notify_after = 30 * SECOND;
        script.peers = if seed % 4 == 3 { 2 } else { 0 };
        for at in [MINUTE, 2 * MINUTE + Dice::new(seed).seconds(0..10)] {
            script.outage("assets", at..at + 13 * SECOND, false);
        }
        let heard = play(&script);
        assert!(heard.pages.is_empty() && heard.chat.is_empty(), "{seed}: {:?}", heard.log);
    }
}
