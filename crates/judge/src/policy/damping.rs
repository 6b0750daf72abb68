//! Damping of flapping checks.
//!
//! It follows RFC 2439, which damps flapping routes: every change into or out of critical adds a
//! penalty, which halves with every half-life. Above one threshold the check counts as flapping,
//! and its recoveries are not published until the penalty falls below another. Only good news is
//! suppressed: damping never delays a critical status, so flapping cannot hide an outage.
//!
//! The penalty is capped such that it always falls below `reuse` within `hold_at_most` (RFC 2439,
//! section 4.2 derives the ceiling from the maximum suppression time). Checks that have not changed
//! for a long time are forgotten, so memory is only used for those that do change.

use std::{collections::BTreeMap, time::Duration};

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::{CheckKey, duration::Period};

/// The penalty for one change, the same as for a route withdrawal in RFC 2439.
const PER_CHANGE: f64 = 1000.0;

/// A negligible penalty: a hundredth of that for one change.
const NOTHING: f64 = PER_CHANGE / 100.0;

/// Keeps flapping checks from returning too soon. Every change into or out of critical adds 1000
/// penalty points, which decay over time. A check with more points than `suppress` is flapping, and
/// stays published as critical until it has been stable.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Whether to hold back the recoveries of flapping checks. They are marked and counted in any
    /// case.
    pub enabled: bool,
    /// The time in which penalty points decay by half. A longer half-life remembers changes for
    /// longer. With 2m and the other settings at their defaults, a check that fails and recovers
    /// every 90 seconds or faster counts as flapping.
    pub half_life: Period,
    /// The number of points above which a check counts as flapping. 5000 is exceeded by the sixth
    /// change within a short time, so a deployment that restarts an instance twice does not reach
    /// it.
    #[schemars(range(min = 2))]
    pub suppress: u32,
    /// The number of points below which a check no longer counts as flapping. Must be less than
    /// `suppress`.
    #[schemars(range(min = 1))]
    pub reuse: u32,
    /// The maximum time that a check stays published as critical after it has become stable.
    pub hold_at_most: Period,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            half_life: Period::from_secs(120),
            suppress: 5000,
            reuse: 2000,
            hold_at_most: Period::from_secs(300),
        }
    }
}

impl Config {
    /// The maximum number of points: the most that decay to `reuse` within `hold_at_most`.
    pub fn ceiling(&self) -> f64 {
        let halvings = self.hold_at_most.get().as_secs_f64() / self.half_life.get().as_secs_f64();
        f64::from(self.reuse) * halvings.exp2()
    }

    /// Whether the settings allow checks to become flapping, and to become stable again.
    pub fn is_consistent(&self) -> bool {
        self.reuse < self.suppress
            && !self.half_life.get().is_zero()
            && self.ceiling() > f64::from(self.suppress)
    }
}

/// A change of a check's flapping state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    Flapping,
    Steady,
}

/// The history of a check that has changed recently.
#[derive(Debug, Clone, Copy)]
struct Flap {
    penalty: f64,
    at: Duration,
    is_flapping: bool,
    /// Since when the check has been healthy without interruption.
    well_since: Option<Duration>,
    /// Since when the check is kept critical although it is healthy.
    held_since: Option<Duration>,
}

#[derive(Debug)]
pub(super) struct Damper {
    pub(super) config: Config,
    flaps: BTreeMap<CheckKey, Flap>,
}

impl Damper {
    pub(super) const fn new(config: Config) -> Self {
        Self { config, flaps: BTreeMap::new() }
    }

    /// Records how often a check has changed since the last call, and its current state. Returns
    /// whether it has started or stopped flapping.
    pub(super) fn observe(
        &mut self,
        now: Duration,
        key: &CheckKey,
        flips: u32,
        is_critical: bool,
    ) -> Option<Mark> {
        if flips == 0 && !self.flaps.contains_key(key) {
            return None;
        }
        let flap = self.flaps.entry(key.clone()).or_insert(Flap {
            penalty: 0.0,
            at: now,
            is_flapping: false,
            well_since: None,
            held_since: None,
        });
        let penalty = decayed(&self.config, flap, now) + f64::from(flips) * PER_CHANGE;
        flap.penalty = penalty.min(self.config.ceiling());
        flap.at = now;
        flap.well_since = match flap.well_since {
            Some(since) if !is_critical && flips == 0 => Some(since),
            Some(_) | None => (!is_critical).then_some(now),
        };
        let steady = flap.well_since.map_or(Duration::ZERO, |since| now.saturating_sub(since));
        if !flap.is_flapping && flips > 0 && flap.penalty > f64::from(self.config.suppress) {
            flap.is_flapping = true;
            Some(Mark::Flapping)
        } else if flap.is_flapping
            && (flap.penalty < f64::from(self.config.reuse)
                || steady >= self.config.hold_at_most.get())
        {
            flap.is_flapping = false;
            Some(Mark::Steady)
        } else {
            None
        }
    }

    pub(super) fn is_flapping(&self, key: &CheckKey) -> bool {
        self.flaps.get(key).is_some_and(|flap| flap.is_flapping)
    }

    /// Keeps a check critical. Returns whether this is new.
    pub(super) fn hold(&mut self, now: Duration, key: &CheckKey) -> bool {
        let Some(flap) = self.flaps.get_mut(key) else { return false };
        let is_new = flap.held_since.is_none();
        flap.held_since.get_or_insert(now);
        is_new
    }

    /// Stops keeping a check critical. Returns whether it was kept.
    pub(super) fn release(&mut self, key: &CheckKey) -> bool {
        self.flaps.get_mut(key).is_some_and(|flap| flap.held_since.take().is_some())
    }

    /// Since when a healthy check has been kept critical, and the latest end of that.
    pub(super) fn held(&self, key: &CheckKey) -> Option<(Duration, Duration)> {
        let flap = self.flaps.get(key)?;
        let well = flap.well_since.unwrap_or(flap.at);
        Some((flap.held_since?, well + self.config.hold_at_most.get()))
    }

    /// The current penalty points of a check.
    pub(super) fn penalty(&self, key: &CheckKey, now: Duration) -> f64 {
        self.flaps.get(key).map_or(0.0, |flap| decayed(&self.config, flap, now))
    }

    /// The flapping checks.
    pub(super) fn flapping(&self) -> impl Iterator<Item = &CheckKey> {
        self.flaps.iter().filter(|(_, flap)| flap.is_flapping).map(|(key, _)| key)
    }

    /// The number of healthy checks that are kept critical.
    pub(super) fn count_held(&self) -> usize {
        self.flaps.values().filter(|flap| flap.held_since.is_some()).count()
    }

    /// Whether there is no history of any check.
    pub(super) fn is_empty(&self) -> bool {
        self.flaps.is_empty()
    }

    /// Forgets checks that have not changed for a long time.
    pub(super) fn begin(&mut self, now: Duration) {
        let config = &self.config;
        self.flaps.retain(|_, flap| flap.is_flapping || decayed(config, flap, now) >= NOTHING);
    }

    /// Forgets a removed check.
    pub(super) fn forget(&mut self, key: &CheckKey) {
        self.flaps.remove(key);
    }
}

fn decayed(config: &Config, flap: &Flap, now: Duration) -> f64 {
    let passed = now.saturating_sub(flap.at).as_secs_f64();
    flap.penalty * (-passed / config.half_life.get().as_secs_f64()).exp2()
}
