//! The `tag_expiry` section of the configuration.

use std::{num::NonZeroUsize, time::Duration};

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::{
    duration::Period,
    section::{Flaw, Section},
};

/// Tags and metadata whose names begin so tell the daemon something, and never expire.
const RESERVED: &str = "rollcall_";

/// Which tags and metadata of instances registered through the API expire. A pattern has the wildcards
/// `*`, `?` and `[]`, and matches a tag, a metadata key, or `key=value`. The first of the three tiers
/// that matches applies; what none matches is kept. See [Decisions](decisions.md#tag-expiry).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Config {
    /// Patterns of what is always kept.
    #[schemars(with = "Vec<String>")]
    pub core: Vec<Pattern>,
    /// What is kept for long. Default: nothing.
    pub operational: Option<Tier>,
    /// What is kept briefly. Default: nothing.
    pub temporary: Option<Tier>,
    /// How often to look for what has expired; 100ms to 1h.
    pub interval: Period,
    /// The most instances that one change of the registry covers.
    pub batch_size: NonZeroUsize,
    /// Whether to remove nothing. `rollcall tag-expiry` shows what would go.
    pub dry_run: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            core: Vec::new(),
            operational: None,
            temporary: None,
            interval: Period::from_secs(10),
            batch_size: NonZeroUsize::new(100).expect("not zero"),
            dry_run: false,
        }
    }
}

/// Tags and metadata with the same time to live.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Tier {
    /// Patterns of what belongs to the tier. Required.
    #[schemars(with = "Vec<String>")]
    pub patterns: Vec<Pattern>,
    /// How long it is kept after the instance was last registered. Required.
    pub ttl: Period,
    /// The time to live if all probes of the instance have failed since; shorter or longer than `ttl`.
    /// For lower failure rates it is in proportion between the two. Default: `ttl`.
    #[serde(default)]
    pub failing_ttl: Option<Period>,
}

/// A text with wildcards.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Pattern(glob::Pattern);

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let pattern = glob::Pattern::new(&text);
        pattern.map(Self).map_err(|error| format!("invalid pattern `{text}`: {}", error.msg))
    }
}

impl Config {
    /// The tiers that expire, with their names.
    #[doc(hidden)]
    pub fn tiers(&self) -> impl Iterator<Item = (&'static str, &Tier)> {
        let tiers = [("operational", &self.operational), ("temporary", &self.temporary)];
        tiers.into_iter().filter_map(|(name, tier)| Some((name, tier.as_ref()?)))
    }

    /// The tier of a tag, or of a metadata key with its value; `None` if it is kept.
    pub(super) fn tier_of(&self, name: &str, value: Option<&str>) -> Option<(&'static str, &Tier)> {
        let pair = value.map(|value| format!("{name}={value}"));
        let matches = |patterns: &[Pattern]| {
            patterns.iter().any(|Pattern(pattern)| {
                pattern.matches(name) || pair.as_ref().is_some_and(|pair| pattern.matches(pair))
            })
        };
        if name.starts_with(RESERVED) || matches(&self.core) {
            return None;
        }
        self.tiers().find(|(_, tier)| matches(&tier.patterns))
    }
}

impl Tier {
    /// The time to live at a failure rate from 0 to 1.
    pub(super) fn ttl_at(&self, failure_rate: f64) -> Duration {
        let [healthy, failing] = [self.ttl, self.failing_ttl.unwrap_or(self.ttl)].map(Period::get);
        let seconds =
            healthy.as_secs_f64() + (failing.as_secs_f64() - healthy.as_secs_f64()) * failure_rate;
        Duration::try_from_secs_f64(seconds).unwrap_or(healthy.max(failing))
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        let intervals = Duration::from_millis(100)..=Duration::from_secs(3600);
        let interval = Flaw::error("interval", "`interval` must be between 100ms and 1h");
        let zero = "a time to live must not be zero; what is to be kept belongs in `core`";
        let has_zero =
            |tier: &Tier| tier.failing_ttl.iter().chain([&tier.ttl]).any(|ttl| ttl.get().is_zero());
        let tiers = self
            .tiers()
            .filter(|(_, tier)| has_zero(tier))
            .map(|(name, _)| Flaw::error(name, zero));
        tiers.chain((!intervals.contains(&self.interval.get())).then_some(interval)).collect()
    }
}
