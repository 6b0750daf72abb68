//! The meter of errors, on seeded sequences of results.

use rollcall_model::hash;

use super::*;

const NAMES: [&str; 30] = [
    "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r", "s",
    "t", "u", "v", "w", "x", "y", "z", "A", "B", "C", "D",
];

/// Targets that are probed in turn, ten seconds apart each, and again at once after a failure. They get no follow-ups.
struct Fleet {
    /// For each target, its passes in a row, or its failures as a negative number.
    streaks: Vec<i32>,
    meter: Option<Meter>,
    draws: u64,
    turn: usize,
}

impl Fleet {
    fn new(targets: usize, seed: u64) -> Self {
        Self { streaks: vec![100; targets], meter: None, draws: seed << 32, turn: 0 }
    }

    fn now(&self) -> Millis {
        Millis::try_from(self.turn * 10_000 / self.streaks.len()).unwrap()
    }

    fn is_found(&self) -> bool {
        self.meter.as_ref().is_some_and(|meter| meter.evidence() == Evidence::Found)
    }

    /// What the meter says of each target.
    fn readings(&self) -> Vec<Option<Reading>> {
        let gauge = self.meter.as_ref().unwrap().gauge(self.now());
        NAMES
            .iter()
            .zip(&self.streaks)
            .map(|(name, streak)| gauge.of(name, *streak <= -3))
            .collect()
    }

    fn percent(&self) -> usize {
        let each = self.readings().into_iter().map(|reading| reading.map_or(100, |it| it.percent));
        each.sum::<usize>() / self.streaks.len()
    }

    /// One regular probe and its confirmations. `fails` gets the target and a number below 100.
    fn probe(&mut self, mut fails: impl FnMut(usize, u64) -> bool) {
        let targets = self.streaks.len();
        let index = self.turn % targets;
        self.turn += 1;
        loop {
            self.draws += 1;
            let before = self.streaks[index];
            let probed = Probed {
                target: NAMES[index],
                at: self.now(),
                fails: fails(index, hash::mix(self.draws) % 100),
                failures_before: before.min(0).unsigned_abs(),
                passes_before: before.max(0).unsigned_abs(),
            };
            self.streaks[index] = if probed.fails { before.min(0) - 1 } else { before.max(0) + 1 };
            if probed.begins_meter() || self.meter.is_some() {
                let meter = self.meter.get_or_insert_default();
                meter.set_targets(u32::try_from(targets).unwrap());
                if meter.observe(&probed) == Step::End {
                    self.meter = None;
                }
            }
            if !(-2..0).contains(&self.streaks[index]) {
                return;
            }
        }
    }

    /// Whether errors are found, or are over, within so many seconds at this rate.
    fn changes_within(&mut self, seconds: usize, percent: u64) -> bool {
        let before = self.is_found();
        (0..seconds * self.streaks.len() / 10).any(|_| {
            self.probe(|_, draw| draw < percent);
            self.is_found() != before
        })
    }

    /// Probes for so many seconds, while each target fails its own percentage.
    fn run(&mut self, seconds: usize, percents: &[u64]) -> &mut Self {
        for _ in 0..seconds * self.streaks.len() / 10 {
            self.probe(|target, draw| draw < percents[target]);
        }
        self
    }
}

fn found_of_1000(targets: usize, seconds: usize, percent: u64) -> usize {
    (0..1000).filter(|seed| Fleet::new(targets, *seed).changes_within(seconds, percent)).count()
}

#[test]
fn a_fifth_is_found_in_minutes_and_a_twentieth_is_not() {
    assert!(found_of_1000(3, 290, 30) >= 990);
    assert!(found_of_1000(3, 1200, 20) >= 980);
    assert!(found_of_1000(1, 900, 30) >= 990);
    assert!(found_of_1000(30, 290, 20) >= 990);
    assert!(found_of_1000(3, 1800, 10) <= 50);
    assert!(found_of_1000(3, 1800, 5) <= 2);
}

#[test]
fn a_month_of_one_percent_is_never_found() {
    assert!((0..20).all(|seed| !Fleet::new(3, seed).changes_within(30 * 86_400, 1)));
}

#[test]
fn errors_stay_found_while_they_last_and_end_within_three_minutes() {
    for seed in 0..100 {
        let mut fleet = Fleet::new(3, seed);
        assert!(fleet.changes_within(900, 30));
        assert!(!fleet.changes_within(3600, 30));
        assert!(fleet.changes_within(180, 0));
    }
}

#[test]
fn the_share_follows_the_errors_as_they_rise_and_fall() {
    let mut errors = Vec::new();
    for seed in 0..100 {
        let mut fleet = Fleet::new(3, seed);
        for percent in [30, 70, 30] {
            let measured = fleet.run(300, &[percent; 3]).percent();
            errors.push(measured.abs_diff(usize::try_from(percent).unwrap()));
        }
    }
    assert!(errors.iter().filter(|error| **error > 15).count() <= 30, "{errors:?}");
}

#[test]
fn only_the_targets_that_have_the_errors_err() {
    let erring = |percents: &[u64], seed| {
        let readings = Fleet::new(3, seed).run(600, percents).readings();
        readings.iter().filter(|reading| reading.is_none_or(|reading| reading.errs)).count()
    };
    let count =
        |percents, expected| (0..100).filter(|seed| erring(percents, *seed) == expected).count();
    assert!(count(&[50, 1, 1], 1) >= 98);
    assert!(count(&[50, 50, 1], 2) >= 98);
    assert!(count(&[30, 30, 30], 3) >= 98);
}

#[test]
fn a_target_that_errs_is_dead_after_a_minute_without_a_pass_and_one_that_has_crashed_at_once() {
    let mut fleet = Fleet::new(3, 1);
    let living =
        |fleet: &mut Fleet| fleet.readings().iter().map(Option::is_some).collect::<Vec<_>>();
    fleet.run(600, &[30, 30, 0]);
    assert_eq!(living(fleet.run(10, &[100, 30, 100])), [true, true, false]);
    assert_eq!(living(fleet.run(70, &[100, 30, 100])), [false, true, false]);
}

#[test]
fn a_stray_failure_is_no_error_when_the_sick_target_beside_it_dies() {
    let mut fleet = Fleet::new(3, 1);
    fleet.run(600, &[50, 0, 0]);
    let mut stray = true;
    for _ in 0..3 {
        fleet.probe(|target, _| target == 1 && std::mem::take(&mut stray));
    }
    let readings = fleet.run(90, &[100, 0, 0]).readings();
    let errs: Vec<_> = readings.iter().map(|reading| reading.map(|it| it.errs)).collect();
    assert_eq!(errs, [None, Some(false), Some(false)]);
}

#[test]
fn crashes_and_two_short_rollouts_are_no_errors() {
    let mut fleet = Fleet::new(3, 0);
    for turn in 0..10_000 {
        fleet.probe(|_, _| turn % 4 == 0);
        assert!(fleet.meter.as_ref().is_none_or(|meter| meter.evidence() == Evidence::Isolated));
    }
    let mut fleet = Fleet::new(20, 0);
    for turn in 0..200 {
        let mut failures = 0..if turn < 20 || (40..60).contains(&turn) { 2 } else { 0 };
        fleet.probe(|_, _| failures.next().is_some());
        assert!(!fleet.is_found());
    }
}

#[test]
fn errors_after_long_noise_have_an_onset_of_their_own() {
    let mut meter = Meter::default();
    let mut onsets = |every| {
        let probed = |nth: u32| Probed {
            target: "a",
            at: 0,
            fails: nth.is_multiple_of(every),
            failures_before: 0,
            passes_before: 9,
        };
        (0..240).filter(|nth| meter.observe(&probed(*nth)) == Step::Onset).count()
    };
    assert!(onsets(12) > 10);
    assert_eq!(onsets(3), 1);
}

#[test]
fn targets_that_die_after_their_first_pass_have_no_errors() {
    let mut fleet = Fleet { streaks: vec![1; 3], ..Fleet::new(3, 0) };
    for _ in 0..3 {
        fleet.probe(|_, _| true);
    }
    assert_eq!(fleet.meter.as_ref().map(Meter::evidence), Some(Evidence::Isolated));
    assert_eq!(fleet.readings(), [None; 3]);
}

#[test]
fn the_share_of_a_service_is_that_over_all_its_instances() {
    let at = |percent, since| Errors { targets: 1, percent, since, ..Errors::default() };
    let of = |all: &[Errors], failing| {
        let errors = Errors::of_service(all, Counts::failing_of(failing, 3))?;
        Some((errors.percent, errors.since, errors.serving()))
    };
    let three = [at(60, 2), at(30, 1), Errors { likely_percent: 60, ..at(0, 0) }];
    let two = &three[..2];
    assert_eq!(of(two, 0), Some((30, 1, 2)));
    assert_eq!(of(&three, 0), Some((50, 0, 3)));
    assert_eq!(of(two, 1), Some((60, 1, 2)), "the third is dead");
    assert_eq!(of(two, 3), Some((60, 1, 0)), "the two are critical by chance");
    assert_eq!(of(&two[..1], 2), None, "most are dead");
}
