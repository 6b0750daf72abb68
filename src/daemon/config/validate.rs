//! Validates settings beyond what the types of single keys express.

use std::{ops::RangeInclusive, time::Duration};

use super::{
    File, Overrides, diagnostic::Problem, exposure, holds, read::Reader, self_health, series,
    setting::Setting, tree::Node,
};
use crate::model;

/// The allowed range of the scheduler's tick.
pub(super) const TICKS: RangeInclusive<Duration> =
    Duration::from_millis(1)..=Duration::from_millis(100);

/// Checks constraints that involve several keys.
pub(super) fn file(reader: &mut Reader<'_>, root: &Node, file: &File, overrides: &Overrides) {
    listeners(reader, root, file, overrides);
    super::cluster::validate(reader, root, file, overrides);
    exposure::tls(reader, root, file);
    exposure::limits(reader, root, file);
    let setting = |section, key, flag| Setting { root, path: [section, key], flag };
    if let Some(name) = overrides.node_name.as_ref().or(file.node_name.as_ref())
        && let Err(error) = name.parse::<model::InstanceId>()
    {
        let problem = Problem::error(format!("invalid node name: {error}"));
        setting("node_name", "", overrides.node_name.is_some()).blame(
            reader,
            problem,
            &format!("set to {name:?}"),
        );
    }
    let filter = overrides.log_filter.as_ref().unwrap_or(&file.log.filter);
    if let Err(error) = crate::runtime::log::read_filter(filter) {
        let problem = Problem::error(format!("invalid log filter: {error}"))
            .help("use a level such as `info`, or a filter such as `rollcall=debug,info`");
        setting("log", "filter", overrides.log_filter.is_some()).blame(
            reader,
            problem,
            &format!("set to {filter:?}"),
        );
    }
    if let Err(error) = file.consul_check_tls.validate() {
        let problem = Problem::error(error.with_causes());
        setting("consul_check_tls", "", false).blame(reader, problem, "cannot be set up");
    }
    super::sinks::validate(reader, root, file);
    super::neighbours::validate(reader, root, file);
    if file.kubernetes.enabled && !cfg!(feature = "kubernetes") {
        let problem = Problem::error("this build of rollcall does not include Kubernetes")
            .help("build it with the feature `kubernetes`, which is on by default");
        setting("kubernetes", "enabled", false).blame(reader, problem, "set here");
    }
    bounds(reader, root, file);
    holds::validate(reader, root, file);
    super::decisions::validate(reader, root, file);
    series::warn(reader, root, &file.metrics);
    self_health::validate(reader, root, &file.self_health);
}

/// Checks that numbers are within their limits.
fn bounds(reader: &mut Reader<'_>, root: &Node, file: &File) {
    let setting = |section, key| Setting { root, path: [section, key], flag: false };
    if !TICKS.contains(&file.scheduler.tick.get()) {
        let problem = Problem::error("`tick` must be between 1ms and 100ms");
        let label = format!("set to {}", file.scheduler.tick);
        setting("scheduler", "tick").blame(reader, problem, &label);
    }
    if file.scheduler.threads.get() > 256 {
        let problem = Problem::error("`threads` must be at most 256");
        let label = format!("set to {}", file.scheduler.threads);
        setting("scheduler", "threads").blame(reader, problem, &label);
    }
    if file.grace_period.get() > Duration::from_secs(3600) {
        let problem = Problem::error("`grace_period` must be at most 1h");
        let label = format!("set to {}", file.grace_period);
        setting("grace_period", "").blame(reader, problem, &label);
    }
    if file.dns.udp_answer_limit > 8 {
        let problem = Problem::error("`udp_answer_limit` must be at most 8; 0 means no limit");
        let label = format!("set to {}", file.dns.udp_answer_limit);
        setting("dns", "udp_answer_limit").blame(reader, problem, &label);
    }
    if file.event_history > 1_000_000 {
        let problem = Problem::error("`event_history` must be at most 1,000,000");
        let label = format!("set to {}", file.event_history);
        setting("event_history", "").blame(reader, problem, &label);
    }
}

fn listeners(reader: &mut Reader<'_>, root: &Node, file: &File, overrides: &Overrides) {
    let insecure = overrides.insecure.unwrap_or(file.insecure);
    let (listen, dns) = (&file.listen, overrides.dns.unwrap_or(file.listen.dns));
    let all = [
        ("http", overrides.http.is_some(), overrides.http.or(Some(listen.http))),
        ("grpc", overrides.grpc.is_some(), overrides.grpc.or(Some(listen.grpc))),
        ("dns", overrides.dns.is_some(), dns.address()),
        ("metrics", false, listen.metrics.address()),
    ];
    let listening = |(key, flag, address): (_, _, Option<_>)| Some((key, flag, address?));
    let listening: Vec<_> = all.into_iter().filter_map(listening).collect();
    for (at, (key, flag, address)) in listening.iter().copied().enumerate() {
        let setting = Setting { root, path: ["listen", key], flag };
        if !address.ip().is_loopback()
            && !insecure
            && let Some(problem) = exposure::unprotected(file, key)
        {
            setting.blame(reader, problem, &format!("set to {address}"));
        }
        let mut before = listening[..at].iter();
        if let Some((first, ..)) = before.find(|(.., other)| *other == address)
            && address.port() != 0
        {
            let problem = Problem::error(format!(
                "`listen.{first}` and `listen.{key}` must use different ports"
            ));
            setting.blame(reader, problem, &format!("also set to {address}"));
        }
    }
}
