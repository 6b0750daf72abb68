//! Seeded simulations of instances that differ, whose latencies drift and whose errors come in bursts.

use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus};

use rollcall_model::Reason;

use super::*;

/// Two groups and their surroundings.
#[derive(Debug, Clone, Copy)]
struct Scene {
    /// Of the canary and the baseline.
    instances: [usize; 2],
    /// Of each instance.
    probes: usize,
    /// The standard deviation of the log latencies of instances.
    spread: f64,
    /// The mean error rate of both groups. That of an instance is between none and twice as much.
    errors: f64,
    /// The mean length of a row of errors.
    burst: f64,
    /// The canary's further errors, and the factor of its latency.
    regression: (f64, f64),
}

const USUAL: Scene = Scene {
    instances: [3, 3],
    probes: 300,
    spread: 0.1,
    errors: 0.002,
    burst: 3.0,
    regression: (0.0, 1.0),
};

const FAILED: Outcome = Outcome::Failure(Reason::Status);

fn key(instance: &str, check: &str) -> CheckKey {
    CheckKey { instance: instance.parse().unwrap(), check: check.parse().unwrap() }
}

fn seconds(count: usize) -> Duration {
    Duration::from_secs(count as u64)
}

/// Close to a standard normal variable.
fn noise(random: &mut Xoshiro256PlusPlus) -> f64 {
    (random.random::<f64>() + random.random::<f64>() + random.random::<f64>() - 1.5) * 2.0
}

impl Scene {
    fn decide(self, seed: u64, tolerance: Tolerance) -> Decision {
        let random = &mut Xoshiro256PlusPlus::seed_from_u64(seed);
        let mut samples = Samples::new(seconds(self.probes));
        for (group, (more, factor)) in
            [(Group::Canary, self.regression), (Group::Baseline, (0.0, 1.0))]
        {
            for instance in 0..self.instances[group as usize] {
                let key = &key(&format!("{group:?}-{instance}"), "http");
                let usual = 0.02 * factor * (self.spread * noise(random)).exp();
                let onset = self.errors * 2.0 * random.random::<f64>() / self.burst;
                let (mut drift, mut is_down) = (0.0, false);
                for probe in 0..self.probes {
                    drift = 0.9 * drift + 0.1 * noise(random);
                    let chance = if is_down { 1.0 - self.burst.recip() } else { onset };
                    is_down = random.random::<f64>() < chance;
                    let fails = is_down || random.random::<f64>() < more;
                    let outcome = if fails { FAILED } else { Outcome::Success };
                    let duration = Duration::from_secs_f64(usual * f64::exp(drift));
                    let at = seconds(probe);
                    samples.add(group, Sample { key, protocol: "http", at, outcome, duration });
                }
            }
        }
        decide(&samples.compare(tolerance))
    }

    /// How many runs end with go, inconclusive and roll back.
    fn count(self, runs: u64) -> [u64; 3] {
        self.count_with(runs, Tolerance::default())
    }

    fn count_with(self, runs: u64, tolerance: Tolerance) -> [u64; 3] {
        let mut counts = [0; 3];
        (0..runs).for_each(|seed| counts[self.decide(seed, tolerance) as usize] += 1);
        println!("{self:?}: {counts:?}");
        counts
    }
}

#[test]
fn of_1000_equal_groups_at_most_50_are_rolled_back() {
    let rough = Scene { probes: 100, spread: 0.3, errors: 0.03, burst: 5.0, ..USUAL };
    for scene in [
        Scene { probes: 100, ..USUAL },
        rough,
        Scene { instances: [1, 5], ..rough },
        Scene { instances: [2, 2], burst: 1.0, ..rough },
        Scene { instances: [1, 1], spread: 0.15, ..rough },
    ] {
        let [.., rollback] = scene.count(1000);
        assert!(rollback <= 50, "{scene:?}");
    }
}

#[test]
fn the_settings_of_the_manual_reach_a_verdict_with_one_pod_on_each_side() {
    let scene = Scene { instances: [1, 1], ..USUAL };
    let tolerance = Tolerance { latency: 1.0, ..Tolerance::default() };
    assert!(scene.count_with(100, tolerance)[0] >= 90);
    for regression in [(0.1, 1.0), (0.0, 3.0)] {
        let [go, _, rollback] = Scene { regression, ..scene }.count_with(100, tolerance);
        assert!(go == 0 && rollback >= 90);
    }
}

#[test]
fn equal_groups_go() {
    let [go, ..] = USUAL.count(100);
    assert!(go >= 90);
}

#[test]
fn more_errors_or_twice_the_latency_are_rolled_back() {
    for regression in [(0.05, 1.0), (0.0, 2.0)] {
        let [go, _, rollback] = Scene { regression, ..USUAL }.count(400);
        assert!(go == 0 && rollback >= 380);
        let [go, _, rollback] = Scene { regression, instances: [1, 1], ..USUAL }.count(100);
        assert!(go <= 2 && rollback >= 80);
    }
}

/// 200 probes of one instance in each group. `result` has the group and the probe's number.
fn steady(checks: [&str; 2], result: impl Fn(Group, usize) -> (Outcome, u64)) -> Vec<Comparison> {
    let mut samples = Samples::new(seconds(200));
    for group in [Group::Canary, Group::Baseline] {
        let key = &key(&format!("{group:?}"), checks[group as usize]);
        for probe in 0..200 {
            let (outcome, micros) = result(group, probe);
            let (at, duration) = (seconds(probe), Duration::from_micros(micros));
            samples.add(group, Sample { key, protocol: "tcp", at, outcome, duration });
        }
    }
    samples.compare(Tolerance::default())
}

#[test]
fn a_trifle_goes_however_certain_it_is() {
    for micros in [[11_000, 10_000], [500, 200]] {
        let compared = steady(["a"; 2], |group, _| (Outcome::Success, micros[group as usize]));
        assert_eq!(decide(&compared), Decision::Go, "{compared:?}");
    }
}

#[test]
fn one_burst_is_inconclusive_and_a_dead_canary_is_rolled_back() {
    for (failures, expected) in [(15, Decision::Inconclusive), (200, Decision::Rollback)] {
        let compared = steady(["a"; 2], |group, probe| {
            let fails = group == Group::Canary && probe < failures;
            (if fails { FAILED } else { Outcome::Success }, 5000)
        });
        assert_eq!(decide(&compared), expected, "{compared:?}");
    }
}

/// The decision about groups of so many instances, each probed so often, of which the first ones are
/// dead throughout.
fn with_dead(instances: usize, probes: usize, dead: [usize; 2]) -> Decision {
    let mut samples = Samples::new(seconds(probes));
    for group in [Group::Canary, Group::Baseline] {
        for instance in 0..instances {
            let key = &key(&format!("{group:?}-{instance}"), "http");
            let outcome = if instance < dead[group as usize] { FAILED } else { Outcome::Success };
            for probe in 0..probes {
                let (at, duration) = (seconds(probe), Duration::from_millis(5));
                samples.add(group, Sample { key, protocol: "http", at, outcome, duration });
            }
        }
    }
    decide(&samples.compare(Tolerance::default()))
}

#[test]
fn a_canary_of_which_most_instances_are_dead_is_rolled_back() {
    for (instances, dead, expected) in [
        (3, [2, 0], Decision::Rollback),
        (3, [2, 1], Decision::Rollback),
        (5, [3, 1], Decision::Rollback),
        (3, [1, 0], Decision::Inconclusive),
        (2, [1, 0], Decision::Inconclusive),
        (3, [2, 2], Decision::Inconclusive),
        (3, [3, 2], Decision::Inconclusive),
    ] {
        assert_eq!(with_dead(instances, 30, dead), expected, "{dead:?} of {instances}");
    }
}

#[test]
fn a_faultless_canary_goes_after_as_many_probes_as_the_manual_says() {
    let least = (1..200).find(|probes| with_dead(1, *probes, [0, 0]) == Decision::Go);
    assert_eq!(least, Some(93));
}

#[test]
fn nothing_goes_without_evidence() {
    assert_eq!(
        Scene { probes: 10, errors: 0.0, ..USUAL }.decide(1, Tolerance::default()),
        Decision::Inconclusive
    );
    assert_eq!(
        Scene { instances: [0, 3], ..USUAL }.decide(1, Tolerance::default()),
        Decision::Inconclusive
    );
    assert_eq!(
        Scene { instances: [0, 0], ..USUAL }.decide(1, Tolerance::default()),
        Decision::Inconclusive
    );
    assert_eq!(decide(&steady(["a"; 2], |_, _| (FAILED, 5000))), Decision::Inconclusive);
}

#[test]
fn a_canary_that_has_vanished_does_not_go() {
    for (slices, outcome, expected) in [
        (8, Outcome::Success, Decision::Go),
        (7, Outcome::Success, Decision::Inconclusive),
        (7, FAILED, Decision::Rollback),
    ] {
        let mut samples = Samples::new(seconds(SLICES * 50));
        for (group, slices, outcome) in
            [(Group::Canary, slices, outcome), (Group::Baseline, SLICES, Outcome::Success)]
        {
            let key = &key(&format!("{group:?}"), "http");
            for probe in 0..slices * 50 {
                let (at, duration) = (seconds(probe), Duration::from_millis(5));
                samples.add(group, Sample { key, protocol: "http", at, outcome, duration });
            }
        }
        assert_eq!(decide(&samples.compare(Tolerance::default())), expected, "{slices}");
    }
}

#[test]
fn checks_that_are_named_after_their_instances_are_compared_by_protocol() {
    let compared = steady(["a", "b"], |_, _| (Outcome::Success, 5000));
    assert_eq!((&*compared[0].check, decide(&compared)), ("tcp", Decision::Go));
    // Without errors, Wilson's interval ends at z² / (n + z²).
    let high = compared[0].errors.unwrap().high;
    assert!((high - 3.8415 / 203.8415).abs() < 1e-5, "{high}");
}

/// The error rate of one instance over 1,000 s. The results are milliseconds and outcomes; `None`
/// interrupts.
fn error_rate(results: impl IntoIterator<Item = (u64, Option<Outcome>)>) -> f64 {
    let (mut samples, key) = (Samples::new(seconds(1000)), &key("a", "http"));
    for (millis, outcome) in results {
        let (at, duration) = (Duration::from_millis(millis), Duration::from_millis(5));
        match outcome {
            Some(outcome) => {
                samples.add(Group::Canary, Sample { key, protocol: "http", at, outcome, duration });
            }
            None => samples.interrupt(Group::Canary, key),
        }
    }
    samples.compare(Tolerance::default())[0].canary.error_rate.unwrap()
}

/// A result every `step` seconds, from second `first` to second `last`.
fn every(step: usize, [first, last]: [u64; 2], outcome: Outcome) -> Vec<(u64, Option<Outcome>)> {
    (first..=last).step_by(step).map(|second| (second * 1000, Some(outcome))).collect()
}

#[test]
fn confirmations_do_not_add_to_a_short_failure() {
    let confirmed = vec![(500_000, Some(FAILED)), (500_333, Some(FAILED)), (500_666, Some(FAILED))];
    let (before, after) =
        (every(10, [10, 490], Outcome::Success), every(10, [510, 1000], Outcome::Success));
    let rate = error_rate([before, confirmed, after].concat());
    assert!((rate - 0.010_666).abs() < 1e-5, "{rate}");
}

#[test]
fn confirmations_that_succeed_do_not_hide_errors() {
    let rate = error_rate((1..=100).flat_map(|run| match run % 10 {
        5 => vec![(run * 10_000, Some(FAILED)), (run * 10_000 + 333, Some(Outcome::Success))],
        _ => vec![(run * 10_000, Some(Outcome::Success))],
    }));
    assert!((rate - 0.1).abs() < 1e-3, "{rate}");
}

#[test]
fn back_off_does_not_shorten_an_outage() {
    let results = [every(10, [10, 600], Outcome::Success), every(40, [640, 1000], FAILED)];
    let rate = error_rate(results.concat());
    assert!((rate - 0.4).abs() < 2e-3, "{rate}");
}

#[test]
fn the_time_of_an_interruption_counts_for_nothing() {
    let (before, after) = (every(10, [10, 90], Outcome::Success), every(10, [1000, 1000], FAILED));
    let rate = error_rate([before, vec![(95_000, None)], after].concat());
    assert!((rate - 0.1).abs() < 1e-9, "{rate}");
}
