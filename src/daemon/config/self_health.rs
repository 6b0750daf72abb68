//! Validates the settings of `self_health`.

use std::{ops::RangeInclusive, time::Duration};

use super::{destination, diagnostic::Problem, read::Reader, setting::Setting, tree::Node};
use crate::{judge::self_health::MAX_SCORE, model::duration::Period, scheduler::canary::Config};

/// The allowed range of `interval`.
const INTERVALS: RangeInclusive<Duration> = Duration::from_millis(500)..=Duration::from_secs(60);

/// Reports values out of range, and anchors that the egress policy denies.
pub(super) fn validate(reader: &mut Reader<'_>, root: &Node, config: &Config) {
    let setting = |key| Setting { root, path: ["self_health", key], flag: false };
    let mut blame = |key, given: String, problem: &str| {
        setting(key).blame(reader, Problem::error(problem), &given);
    };
    let (interval, timeout) = (config.interval.get(), config.timeout.get());
    let given = |period: Period| format!("set to {period}");
    if !INTERVALS.contains(&interval) {
        blame("interval", given(config.interval), "`interval` must be between 500ms and 1m");
    }
    if timeout.is_zero() || timeout > interval {
        let problem = "`timeout` must be above zero and not longer than `interval`";
        blame("timeout", given(config.timeout), problem);
    }
    if !(1..=MAX_SCORE).contains(&config.abstain_at) {
        let given = format!("set to {}", config.abstain_at);
        blame("abstain_at", given, "`abstain_at` must be between 1 and 8");
    }
    if config.anchors.len() > Config::MOST_ANCHORS {
        let given = format!("{} are listed", config.anchors.len());
        blame("anchors", given, "at most 16 `anchors` are allowed");
    }
    let nodes = root.get("self_health").and_then(|section| section.get("anchors"));
    for (anchor, node) in config.anchors.iter().zip(nodes.map(Node::items).unwrap_or_default()) {
        destination::validate(reader, &anchor.endpoint().host, reader.place(&node.span));
    }
}
