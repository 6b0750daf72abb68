//! Compares the probes of a canary with those of a baseline, and decides about a release. Pure.
//!
//! Probes are not independent samples: instances differ for reasons other than their version, and
//! trouble comes in bursts. So each difference gets three confidence intervals, and the widest counts:
//!
//! - Student's t over the means of the instances;
//! - paired t over slices of the period, in which load that both groups share cancels out;
//! - a floor for data that happen to be uniform: Newcombe's score interval for error rates. For
//!   latencies, [`INSTANCE_SPREAD`] widens the interval over slices.
//!
//! The interval over instances allows for one that is dead through the fault of its host. It does not
//! excuse a canary of which most instances are dead, however much they differ from the living.
//!
//! An error rate is a share of time: each result weighs as much as the time since the one before, so
//! that neither confirmations nor back-off change it. Latencies are compared as logarithms, which
//! makes their mean the geometric one.

use std::{
    array,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use statrs::distribution::{ContinuousCDF as _, Normal, StudentsT};

use rollcall_model::{CheckId, CheckKey, InstanceId, Outcome};

#[cfg(test)]
mod tests;

/// The number of slices of the period.
const SLICES: usize = 10;

/// In how many of them both groups need results.
const LEAST_SLICES: usize = 3;

/// For a go, the canary needs a result in one of this many slices at the end.
const LAST_SLICES: usize = 3;

/// The chance of rolling back a canary that equals its baseline, over all comparisons together.
const SIGNIFICANCE: f64 = 0.05;

/// The least standard deviation that is assumed of the log latencies of equal instances.
const INSTANCE_SPREAD: f64 = 0.15;

/// The weight of a result that comes at the same moment as the one before, in seconds.
const LEAST_WEIGHT: f64 = 1e-6;

/// One side of the comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Group {
    Canary,
    Baseline,
}

/// What to do with a release, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Decision {
    Go,
    Inconclusive,
    Rollback,
}

/// By how much a canary may be worse.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Tolerance {
    /// The difference of the error rates.
    pub errors: f64,
    /// The increase of the latency, as a share of the baseline's.
    pub latency: f64,
    /// An increase that is tolerated however fast the baseline is.
    pub latency_floor: Duration,
}

impl Default for Tolerance {
    fn default() -> Self {
        Self { errors: 0.02, latency: 0.4, latency_floor: Duration::from_millis(1) }
    }
}

/// The results of both groups. Its size does not depend on the number of probes.
#[derive(Debug)]
pub struct Samples {
    period: Duration,
    groups: [BTreeMap<CheckKey, Series>; 2],
}

/// A result of a probe.
#[derive(Debug, Clone, Copy)]
pub struct Sample<'a> {
    pub key: &'a CheckKey,
    pub protocol: &'static str,
    /// When it came, counted from the start of the period.
    pub at: Duration,
    pub outcome: Outcome,
    pub duration: Duration,
}

#[derive(Debug, Default)]
struct Series {
    protocol: &'static str,
    /// When the last result came; `None` if the next one does not follow on it.
    last: Option<Duration>,
    /// Whether the last result was a failure.
    is_dead: bool,
    /// One for each error, zero for each success, weighted by the seconds since the result before.
    errors: Slices,
    /// The same for results without one before, each with a weight of one.
    first_errors: Slices,
    /// The logarithms of the seconds that answers took.
    latency: Slices,
}

type Slices = [Sum; SLICES];

#[derive(Debug, Clone, Copy, Default)]
struct Sum {
    count: u32,
    weight: f64,
    /// Of the values times their weights.
    total: f64,
}

/// The comparison of one check.
#[derive(Debug, Clone, PartialEq)]
pub struct Comparison {
    /// The id of the check, or a protocol for the checks whose ids only one group has.
    pub check: String,
    pub canary: Figures,
    pub baseline: Figures,
    /// The canary's error rate less the baseline's; `None` if there are too few results.
    pub errors: Option<Test>,
    /// The canary's latency divided by the baseline's; `None` if there are too few answers.
    pub latency: Option<Test>,
}

/// What a group has shown. Each instance has the same weight in the rate and the latency.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Figures {
    pub instances: usize,
    pub probes: u32,
    pub error_rate: Option<f64>,
    /// The geometric mean in seconds.
    pub latency: Option<f64>,
}

/// An estimate with its confidence interval, and what follows from them.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Test {
    pub estimate: f64,
    pub low: f64,
    pub high: f64,
    /// The highest estimate that is tolerated.
    pub tolerated: f64,
    pub decision: Decision,
}

/// One measure of one group.
#[derive(Debug)]
struct Measure {
    /// The means of the instances that have values.
    instances: Vec<f64>,
    slices: Slices,
}

impl Sum {
    fn of(value: f64) -> Self {
        Self { count: 1, weight: 1.0, total: value }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            count: self.count.saturating_add(other.count),
            weight: self.weight + other.weight,
            total: self.total + other.total,
        }
    }

    fn weighted(self, by: f64) -> Self {
        Self { count: self.count, weight: self.weight * by, total: self.total * by }
    }

    fn over(values: &[f64]) -> Self {
        values.iter().copied().map(Self::of).fold(Self::default(), Self::plus)
    }

    fn mean(self) -> Option<f64> {
        (self.count > 0).then(|| self.total / self.weight)
    }
}

impl Series {
    /// Adds a result that stands for the time `from..to`, which may reach over several slices.
    fn spread(&mut self, error: f64, [from, to]: [Duration; 2], period: Duration) {
        let (first, last) = (slice(from, period), slice(to, period));
        let start = |slice| period.as_secs_f64() * number(slice) / number(SLICES);
        for (slice, sum) in self.errors.iter_mut().enumerate().take(last + 1).skip(first) {
            let begins = if slice == first { from.as_secs_f64() } else { start(slice) };
            let ends = if slice == last { to.as_secs_f64() } else { start(slice + 1) };
            let part = Sum::of(error).weighted((ends - begins).max(LEAST_WEIGHT));
            *sum = sum.plus(Sum { count: u32::from(slice == last), ..part });
        }
    }

    /// A result without one before it weighs as much as the others do on average.
    fn weighted_errors(&self) -> Slices {
        let all = self.errors.iter().copied().fold(Sum::default(), Sum::plus);
        let usual = if all.count == 0 { 1.0 } else { all.weight / f64::from(all.count) };
        array::from_fn(|slice| self.errors[slice].plus(self.first_errors[slice].weighted(usual)))
    }
}

fn slice(at: Duration, period: Duration) -> usize {
    let slice = at.as_micros() * SLICES as u128 / period.as_micros().max(1);
    usize::try_from(slice).unwrap_or(usize::MAX).min(SLICES - 1)
}

impl Samples {
    /// No results yet, of a period of this length.
    pub fn new(period: Duration) -> Self {
        Self { period, groups: Default::default() }
    }

    /// Leaves out the time from a check's last result to its next.
    pub fn interrupt(&mut self, group: Group, key: &CheckKey) {
        if let Some(series) = self.groups[group as usize].get_mut(key) {
            series.last = None;
        }
    }

    /// Adds a result. A warning is an error, but has a latency.
    pub fn add(&mut self, group: Group, sample: Sample<'_>) {
        let Sample { key, protocol, at, outcome, duration } = sample;
        if matches!(outcome, Outcome::Inconclusive(_)) {
            return;
        }
        let new = || Series { protocol, ..Series::default() };
        let series = self.groups[group as usize].entry(key.clone()).or_insert_with(new);
        let slice = slice(at, self.period);
        let add = |slices: &mut Slices, value| slices[slice] = slices[slice].plus(Sum::of(value));
        let error = f64::from(outcome != Outcome::Success);
        match series.last.replace(at) {
            Some(last) => series.spread(error, [last.min(at), at], self.period),
            None => add(&mut series.first_errors, error),
        }
        series.is_dead = matches!(outcome, Outcome::Failure(_));
        if !series.is_dead {
            add(&mut series.latency, duration.max(Duration::from_micros(1)).as_secs_f64().ln());
        }
    }

    /// Compares the groups check by check.
    pub fn compare(&self, tolerance: Tolerance) -> Vec<Comparison> {
        let mut groups_of: BTreeMap<&CheckId, [bool; 2]> = BTreeMap::new();
        for (group, all) in self.groups.iter().enumerate() {
            for key in all.keys() {
                groups_of.entry(&key.check).or_default()[group] = true;
            }
        }
        let mut checks: BTreeMap<&str, [Vec<_>; 2]> = BTreeMap::new();
        for (group, all) in self.groups.iter().enumerate() {
            for (key, series) in all {
                // Clients of Consul often name each check after its instance.
                let is_common = groups_of[&key.check] == [true; 2];
                let name = if is_common { key.check.as_str() } else { series.protocol };
                checks.entry(name).or_default()[group].push((&key.instance, series));
            }
        }
        // Bonferroni's correction, for two tests of each check.
        let level = 1.0 - SIGNIFICANCE / (2.0 * number(checks.len()));
        let compare = |(check, groups): (&str, [Vec<_>; 2])| {
            let errors = groups.each_ref().map(|all| Measure::of(all, Series::weighted_errors));
            let latency = groups.each_ref().map(|all| Measure::of(all, |series| series.latency));
            let [canary, baseline] = [0, 1].map(|group| Figures {
                instances: errors[group].instances.len(),
                probes: errors[group].count(),
                error_rate: errors[group].mean(),
                latency: latency[group].mean().map(f64::exp),
            });
            let has_canary_died = is_mostly_dead(&groups[Group::Canary as usize])
                && !is_mostly_dead(&groups[Group::Baseline as usize]);
            let errors = test_errors(&errors, has_canary_died, tolerance, level);
            let latency = test_latency(&latency, tolerance, level);
            Comparison { check: check.to_owned(), canary, baseline, errors, latency }
        };
        checks.into_iter().map(compare).collect()
    }
}

/// The worst decision of all tests. What could not be tested is inconclusive.
pub fn decide(comparisons: &[Comparison]) -> Decision {
    let tests = comparisons.iter().flat_map(|one| [one.errors, one.latency]);
    let decisions = tests.map(|test| test.map_or(Decision::Inconclusive, |test| test.decision));
    decisions.max().unwrap_or(Decision::Inconclusive)
}

/// Whether the last result of a check was a failure at more than half of a group's instances.
fn is_mostly_dead(group: &[(&InstanceId, &Series)]) -> bool {
    let all: BTreeSet<_> = group.iter().map(|(instance, _)| instance).collect();
    let dead = group.iter().filter(|(_, series)| series.is_dead);
    let dead: BTreeSet<_> = dead.map(|(instance, _)| instance).collect();
    dead.len() * 2 > all.len()
}

impl Measure {
    fn of(all: &[(&InstanceId, &Series)], measure: fn(&Series) -> Slices) -> Self {
        let (mut instances, mut slices) = (BTreeMap::<_, Sum>::new(), Slices::default());
        for (instance, series) in all {
            let own = instances.entry(instance).or_default();
            for (slice, sum) in slices.iter_mut().zip(measure(series)) {
                (*slice, *own) = (slice.plus(sum), own.plus(sum));
            }
        }
        Self { instances: instances.into_values().filter_map(Sum::mean).collect(), slices }
    }

    fn mean(&self) -> Option<f64> {
        Sum::over(&self.instances).mean()
    }

    fn count(&self) -> u32 {
        self.slices.iter().copied().fold(Sum::default(), Sum::plus).count
    }
}

impl Test {
    /// `equal` is the estimate for equal groups.
    fn new(estimate: f64, [low, high]: [f64; 2], equal: f64, tolerance: f64) -> Self {
        let tolerated = equal + tolerance;
        let decision = if estimate > tolerated && low > equal {
            Decision::Rollback
        } else if estimate <= tolerated && high < tolerated + tolerance {
            Decision::Go
        } else {
            Decision::Inconclusive
        };
        Self { estimate, low, high, tolerated, decision }
    }
}

fn test_errors(
    groups: &[Measure; 2],
    has_canary_died: bool,
    tolerance: Tolerance,
    level: f64,
) -> Option<Test> {
    let [canary, baseline] = groups;
    let estimate = canary.mean()? - baseline.mean()?;
    let slices = over_slices(groups, level)?;
    let margin = slices.max(over_instances(groups, level)?);
    let margin_below = if has_canary_died { slices } else { margin };
    let ([canary_below, canary_above], [baseline_below, baseline_above]) =
        (wilson(canary, level)?, wilson(baseline, level)?);
    let low = estimate - margin_below.max(canary_below.hypot(baseline_above));
    let high = estimate + margin.max(canary_above.hypot(baseline_below));
    let mut test = Test::new(estimate, [low.max(-1.0), high.min(1.0)], 0.0, tolerance.errors);
    // A canary that has crashed and left the registry has no errors.
    if canary.slices[SLICES - LAST_SLICES..].iter().all(|slice| slice.count == 0) {
        test.decision = test.decision.max(Decision::Inconclusive);
    }
    Some(test)
}

fn test_latency(groups: &[Measure; 2], tolerance: Tolerance, level: f64) -> Option<Test> {
    let [canary, baseline] = groups;
    let estimate = canary.mean()? - baseline.mean()?;
    let least = Normal::standard().inverse_cdf(level) * INSTANCE_SPREAD * size_factor(groups);
    let margin = over_slices(groups, level)?.hypot(least).max(over_instances(groups, level)?);
    let floor = tolerance.latency_floor.as_secs_f64() / baseline.mean()?.exp();
    let interval = [estimate - margin, estimate + margin].map(f64::exp);
    Some(Test::new(estimate.exp(), interval, 1.0, tolerance.latency.max(floor)))
}

/// Half the width of the interval over slices; `None` if too few have values of both groups.
fn over_slices([canary, baseline]: &[Measure; 2], level: f64) -> Option<f64> {
    let pairs = canary.slices.iter().zip(&baseline.slices);
    let differences: Vec<_> = pairs.filter_map(|(a, b)| Some(a.mean()? - b.mean()?)).collect();
    if differences.len() < LEAST_SLICES {
        return None;
    }
    let slices = number(differences.len());
    let variance = squares(&differences) / (slices - 1.0);
    Some(student(slices - 1.0, level)? * (variance / slices).sqrt())
}

/// Half the width of the interval over instances.
fn over_instances(groups: &[Measure; 2], level: f64) -> Option<f64> {
    let [canary, baseline] = groups;
    let freedom = number(canary.instances.len() + baseline.instances.len()) - 2.0;
    let variance = (squares(&canary.instances) + squares(&baseline.instances)) / freedom.max(1.0);
    // With one degree of freedom, the quantile is so high that three instances would show less than two.
    Some(student(freedom.max(2.0), level)? * variance.sqrt() * size_factor(groups))
}

fn student(freedom: f64, level: f64) -> Option<f64> {
    Some(StudentsT::new(0.0, 1.0, freedom).ok()?.inverse_cdf(level))
}

/// The standard error of the difference if instances have a standard deviation of one.
fn size_factor(groups: &[Measure; 2]) -> f64 {
    groups.iter().map(|group| number(group.instances.len()).recip()).sum::<f64>().sqrt()
}

/// How far Wilson's score interval reaches below and above a group's error rate.
fn wilson(group: &Measure, level: f64) -> Option<[f64; 2]> {
    let (rate, n) = (group.mean()?, f64::from(group.count()));
    let z = Normal::standard().inverse_cdf(level);
    let centre = (n * rate + z * z / 2.0) / (n + z * z);
    let half = z * (n * rate * (1.0 - rate) + z * z / 4.0).sqrt() / (n + z * z);
    Some([rate - (centre - half), centre + half - rate])
}

/// The sum of the squared deviations from the mean.
fn squares(values: &[f64]) -> f64 {
    let mean = Sum::over(values).mean().unwrap_or_default();
    values.iter().map(|value| (value - mean).powi(2)).sum()
}

fn number(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}
