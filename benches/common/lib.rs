//! What the benchmarks share: readings of the kernel and of the daemon, and the report.

#![allow(dead_code, reason = "each benchmark is a crate of its own, and uses a part of this")]

pub(crate) mod account;
pub(crate) mod gauge;
pub(crate) mod report;

pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Whether this argument was given.
pub(crate) fn has_flag(flag: &str) -> bool {
    std::env::args().any(|argument| argument == flag)
}

/// The argument after this one.
pub(crate) fn option(name: &str) -> Option<String> {
    std::env::args().skip_while(|argument| argument != name).nth(1)
}

/// Whether a part of a benchmark is to be run: `--only` names it, or is not given.
pub(crate) fn wants(part: &str) -> bool {
    option("--only").is_none_or(|only| only.split(',').any(|name| name == part))
}

/// How often to measure: `--rounds` times, or else once with `--quick` and five times without.
pub(crate) fn rounds() -> usize {
    let given = option("--rounds").and_then(|rounds| rounds.parse().ok());
    given.unwrap_or(if has_flag("--quick") { 1 } else { 5 })
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
pub(crate) fn figure(count: u64) -> f64 {
    count as f64
}
