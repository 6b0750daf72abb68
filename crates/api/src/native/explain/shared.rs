//! Explains shared checks: their votes, and those that another daemon probes.

use rollcall_cluster::shared::Ownership;
use rollcall_judge::quorum::Vote;
use rollcall_model::Status;
use rollcall_monitor::{
    checks::{CheckSpec, Instance, Registration},
    state::Stats,
};
use rollcall_probe::Target;
use rollcall_store::row;

use super::{Explanation, Holding, Observed, Published, Thresholds, holding::of_maintenance};
use crate::{auth::Caller, error::ApiResult, view::DaemonView};

/// The rule and each vote, while the owner of a check asks for votes.
pub(super) fn votes(view: &DaemonView, row: Option<&row::Check>) -> Vec<Holding> {
    let ownership = view.shared.as_deref().zip(row).and_then(|(shared, row)| shared.ownership(row));
    let Some(Ownership { votes, agree, is_stale, .. }) =
        ownership.filter(|it| !it.votes.is_empty())
    else {
        return Vec::new();
    };
    let critical = votes.iter().filter(|cast| cast.vote == Vote::Critical).count();
    let stale = if is_stale { " (as of the last contact with etcd)" } else { "" };
    let rule =
        format!("{critical} of {} daemons see it fail, and {agree} must{stale}", votes.len());
    let each = votes.iter().enumerate().map(|(at, cast)| {
        let zone = (!cast.zone.is_empty()).then(|| format!(" in zone {}", cast.zone));
        let reason = (!cast.reason.is_empty()).then(|| format!(", {}", cast.reason));
        let text = format!(
            "{}{}{}: {}{}",
            cast.daemon,
            zone.unwrap_or_default(),
            if at == 0 { " (owner)" } else { "" },
            cast.vote.as_str(),
            reason.unwrap_or_default(),
        );
        Holding::new("vote", text)
    });
    [Holding::new("quorum", rule)].into_iter().chain(each).collect()
}

/// The shared checks that `instance` or `instance:check` refers to, if another daemon probes them.
pub(super) fn elsewhere(
    view: &DaemonView,
    caller: &Caller,
    id: &str,
) -> ApiResult<Option<Vec<Explanation>>> {
    let splits = id.match_indices(':').map(|(at, _)| (&id[..at], Some(&id[at + 1..])));
    let found = [(id, None)].into_iter().chain(splits).find_map(|(instance, wanted)| {
        let mut found = view.shared.as_ref()?.registration(instance)?;
        found.checks.retain(|check| wanted.is_none_or(|id| check.definition.id.as_str() == id));
        (!found.checks.is_empty() && !view.check_table.has(&found.instance.id)).then_some(found)
    });
    let Some(Registration { instance, checks }) = found else { return Ok(None) };
    caller.require_observed(view, instance.service.as_str(), instance.id.as_str())?;
    Ok(Some(checks.iter().filter_map(|check| explain(view, &instance, check)).collect()))
}

fn explain(view: &DaemonView, instance: &Instance, check: &CheckSpec) -> Option<Explanation> {
    let (shared, definition) = (view.shared.as_deref()?, &check.definition);
    let (row, status) = shared.row(instance.id.as_str(), check.consul_id.as_ref()?)?;
    let owner = match shared.ownership(&row)?.owner {
        Some(owner) => format!("the daemon {owner} probes it and has its results"),
        None => "it is on its way to another daemon".to_owned(),
    };
    let maintenance = shared.maintenance(instance.id.as_str());
    let status = if maintenance.is_some() { Status::Maintenance } else { status };
    let mut holding = Vec::from_iter(maintenance.map(|it| of_maintenance("the instance", &it)));
    holding.push(Holding::new("owner", owner));
    holding.extend(votes(view, Some(&row)));
    let endpoint = check.endpoint.as_ref().unwrap_or(&instance.endpoint).clone();
    let known = Stats { status, changed: row.judged.then(|| row.since()), ..Stats::default() };
    Some(Explanation {
        id: format!("{}:{}", instance.id, definition.id),
        consul_id: Some(row.id.to_string()),
        service: instance.service.to_string(),
        instance: instance.id.to_string(),
        check: definition.id.to_string(),
        protocol: definition.probe.probe_type().to_string(),
        target: Target::new(std::sync::Arc::clone(&definition.probe), endpoint).url(),
        interval_seconds: definition.schedule.interval.as_secs_f64(),
        timeout_seconds: definition.schedule.timeout.as_secs_f64(),
        observed: Observed::of(&known),
        published: Some(Published::of(&row)),
        thresholds: Thresholds::of(&definition.thresholds),
        ahead: Vec::new(),
        next_probe: None,
        next_probe_seconds: None,
        next_probe_reason: None,
        holding,
        attempts: Vec::new(),
        transitions: Vec::new(),
    })
}
