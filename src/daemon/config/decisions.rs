//! Validates `recording` and `tag_expiry`.

use std::{ops::RangeInclusive, time::Duration};

use super::{File, diagnostic::Problem, read::Reader, setting::Setting, tree::Node};
use crate::{model::ServiceName, monitor::recording::MOST_RESULTS};

const INTERVALS: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(3600);

pub(super) fn validate(reader: &mut Reader<'_>, root: &Node, file: &File) {
    let mut report = |path, problem: String| {
        Setting { root, path, flag: false }.blame(reader, Problem::error(problem), "set here");
    };
    if !(1..=MOST_RESULTS).contains(&file.recording.max_results) {
        report(
            ["recording", "max_results"],
            "`max_results` must be between 1 and 1,000,000".into(),
        );
    }
    for name in &file.recording.services {
        if let Err(error) = name.parse::<ServiceName>() {
            report(["recording", "services"], format!("invalid service name {name:?}: {error}"));
        }
    }
    if !INTERVALS.contains(&file.tag_expiry.interval.get()) {
        report(["tag_expiry", "interval"], "`interval` must be between 100ms and 1h".into());
    }
    for (name, tier) in file.tag_expiry.tiers() {
        if tier.failing_ttl.iter().chain([&tier.ttl]).any(|ttl| ttl.get().is_zero()) {
            let problem = "a time to live must not be zero; what is to be kept belongs in `core`";
            report(["tag_expiry", name], problem.into());
        }
    }
}
