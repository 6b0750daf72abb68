//! The paths that modules had in earlier releases, which log filters may use.

/// The path of a module in an earlier release, and its path today. A parent comes before its children.
const ALIASES: &[(&str, &str)] = &[
    ("agent::brakes", "agent::publish::holds"),
    ("agent::pushed", "agent::passive"),
    ("agent::reap", "agent::upkeep::reap"),
    ("agent::silence", "agent::ttl_clock"),
    ("agent::sources", "agent::reconcile::sources"),
    ("agent::sweep", "agent::upkeep::sweep"),
    ("agent::tag_expiry", "agent::upkeep::tag_expiry"),
    ("agent::cluster", "cluster"),
    ("agent::configured", "agent::reconcile::configured"),
    ("agent::datacenters", "outbound::datacenters"),
    ("api::guard", "api::middleware"),
    ("config", "daemon::config"),
    ("consul", "source::consul"),
    ("dns", "api::dns"),
    ("doubt", "judge::self_health"),
    ("event", "monitor::events"),
    ("leases", "store::expiry"),
    ("metrics", "runtime::metrics"),
    ("probe::watched", "net::watched"),
    ("publish", "judge::policy"),
    ("registry", "monitor::checks"),
    ("runtime::etcd", "outbound::etcd"),
    ("runtime::outbound", "outbound::http"),
    ("runtime::traces", "outbound::traces"),
    ("scheduler::shard::beyond", "scheduler::shard::extra"),
    ("source::consul::catalog", "source::consul"),
    ("tasks", "runtime::tasks"),
    ("telemetry", "runtime::log"),
    ("vantage", "scheduler::canary"),
];

/// A directive of a filter, with today's path of the module that it names.
pub(super) fn resolve(directive: &str) -> String {
    let resolved = directive.strip_prefix("rollcall::").and_then(|path| {
        ALIASES.iter().rev().find_map(|(alias, module)| {
            let rest = path.strip_prefix(alias)?;
            let is_whole = rest.is_empty() || rest.starts_with([':', '=', '[']);
            is_whole.then(|| format!("rollcall::{module}{rest}"))
        })
    });
    resolved.unwrap_or_else(|| directive.to_owned())
}
