//! The page of an instance: all that `explain` knows of each of its checks, and the buttons.

use askama::Template;
use axum::response::Response;

use rollcall_agent::jobs;
use rollcall_cluster::shared::Ownership;
use rollcall_model::{
    Status, Turn,
    clock::{self, Timestamp},
};
use rollcall_monitor::checks::{Check, Instance};

use super::{
    action,
    chart::{self, Plot, Step},
    directory::Directory,
    evidence::{self, Transition},
    filter::Filter,
    format::{self, Moment},
    page::{self, Frame, Problem},
    row::{self, Due, Expiry},
};
use crate::{
    auth::Resource,
    native::{Attempt, Certificate, Explanation, Holding, Workload},
    view::DaemonView,
};

#[derive(Template)]
#[template(path = "instance.html", config = "src/web/askama.toml")]
struct InstancePage<'a> {
    frame: Frame,
    instance: &'a Instance,
    address: String,
    status: Status,
    maintenance: Option<&'a str>,
    /// Whether the instance itself is in maintenance, and not only its node.
    is_out: bool,
    can_recheck: bool,
    can_maintain: bool,
    checks: Vec<CheckCard>,
    workload: Option<Workload>,
}

/// An explanation, with what the template cannot compute.
struct CheckCard {
    status: Status,
    explained: Explanation,
    name: Option<String>,
    notes: Option<String>,
    is_probed: bool,
    /// What holds its status: a heading and a sentence each.
    holding: Vec<(&'static str, String)>,
    /// What is probed, or how often a heartbeat must come.
    target: String,
    due: Option<Due>,
    /// If the check is shared.
    ownership: Option<Ownership>,
    since: Option<Moment>,
    published_since: Option<Moment>,
    /// The published output, if it says something else than the last result.
    published_output: Option<String>,
    facts: Vec<(&'static str, String)>,
    expiry: Option<Expiry>,
    certificate: Option<String>,
    plot: Plot,
    waterfall: Vec<Step>,
    /// Newest first, as are the transitions.
    attempts: Vec<AttemptRow>,
    transitions: Vec<Transition>,
}

struct AttemptRow {
    at: Moment,
    took: String,
    facts: String,
    attempt: Attempt,
}

pub(crate) async fn show(directory: Directory, filter: Filter) -> Result<Response, Problem> {
    let (view, id) = (directory.view(), filter.get("id"));
    let frame = Frame { notice: action::notice(&filter), ..Frame::new(view, id) };
    let mut listed = directory.instance(id)?;
    listed.checks.sort_by_cached_key(|check| {
        format::urgency(check.slot.current_status().unwrap_or_default())
    });
    let (instance, now) = (&listed.instance, clock::now());
    // The checks of the node are listed as an instance, which the registry does not have.
    let is_registered = view.store.read().instance(view.agent.node(), id).is_some();
    let response = page::html(&InstancePage {
        frame,
        instance,
        address: row::address(&listed),
        status: listed.current_status(),
        maintenance: listed.maintenance.as_deref(),
        is_out: view.check_table.maintenance(&instance.id).is_some(),
        can_recheck: row::can_recheck(&directory, &listed),
        can_maintain: is_registered && directory.may_operate(Resource::Services, &instance.service),
        checks: listed.checks.iter().map(|check| CheckCard::new(view, check, now)).collect(),
        workload: row::workload(view, instance),
    });
    view.agent.flushed().await;
    Ok(response)
}

impl CheckCard {
    fn new(view: &DaemonView, check: &Check, now: Timestamp) -> Self {
        let explained = Explanation::of(view, check, now);
        let Explanation { observed, published, attempts, transitions, .. } = &explained;
        let (definition, protocol) = (&check.definition, check.definition.probe.probe_type());
        let attempt_row = |attempt: &Attempt| {
            let mut facts = Vec::from_iter(attempt.reason.clone().filter(|_| protocol.is_probed()));
            facts.extend(evidence::facts(&attempt.probe, Some(protocol)));
            let wait = attempt.ask_again_seconds.map(format::wait);
            facts.extend(wait.map(|wait| format!("retry after {wait}")));
            AttemptRow {
                at: Moment::parse(&attempt.probe.started, now),
                took: format::latency(attempt.probe.duration_seconds),
                facts: facts.join(" · "),
                attempt: attempt.clone(),
            }
        };
        // The id may have belonged to another service, which the caller may not see.
        let own = transitions.iter().rev().filter(|event| event.service == explained.service);
        let output = published.as_ref().map(|published| &published.output);
        let mut certificates = attempts.iter().rev().map(|attempt| &attempt.probe.certificate);
        let expiry = observed.certificate_expiry.as_deref().and_then(Timestamp::parse);
        let last = attempts.last().map(|last| chart::waterfall(&last.probe, Some(protocol)));
        let current = check.slot.current_status();
        let took = row::timing(view, check).took().map(|it| ("Last run took", format::period(it)));
        Self {
            status: current.unwrap_or_default(),
            name: definition.name.as_ref().map(ToString::to_string),
            notes: definition.notes.as_ref().map(ToString::to_string),
            is_probed: protocol.is_probed(),
            holding: explained.holding.iter().filter_map(headed).collect(),
            target: target(view, check),
            due: Due::of(view, check, now),
            ownership: view.shared.as_deref().and_then(|it| it.ownership(&it.row_of(check)?.0)),
            since: observed
                .since
                .as_deref()
                .filter(|_| current.is_some())
                .map(|at| Moment::parse(at, now)),
            published_since: published
                .as_ref()
                .map(|published| Moment::parse(&published.since, now)),
            published_output: output
                .filter(|output| !output.is_empty() && Some(*output) != observed.detail.as_ref())
                .cloned(),
            facts: took.into_iter().chain(facts(check, &explained)).collect(),
            expiry: expiry.map(|at| Expiry::new(at, check, now)),
            certificate: certificates.find_map(Option::as_ref).map(describe),
            plot: Plot::new(&check.slot.attempts()),
            waterfall: last.unwrap_or_default(),
            attempts: attempts.iter().rev().map(attempt_row).collect(),
            transitions: own
                .map(|event| Transition::new(event.clone(), Some(protocol), now))
                .collect(),
            explained,
        }
    }
}

/// What holds a status, under a heading for people. Votes have a list of their own.
fn headed(holding: &Holding) -> Option<(&'static str, String)> {
    let heading = match holding.source.as_str() {
        "vote" => return None,
        "maintenance" => "Out of service",
        "guard" => "Failure held back",
        "damping" => "Recovery held back",
        "flapping" => "Unstable",
        "doubt" | "inconclusive" => "Trouble at the daemon",
        "back_off" => "Fewer probes",
        "stale" => "No recent result",
        "gap" => "Counting anew",
        "first_result" => "New",
        "forecast" => "Certificate",
        "publishing" | "unregistered" => "Not published",
        "quorum" => "Votes",
        _ => "Note",
    };
    Some((heading, holding.text.clone()))
}

fn target(view: &DaemonView, check: &Check) -> String {
    let Some(ttl) = row::time_to_live(check) else { return check.target.url() };
    match view.jobs.timetable(check.instance.as_str()).filter(|_| ttl == jobs::ENDLESS) {
        Some(runs) => {
            format!("a heartbeat within {} of each run at {runs}", format::period(runs.grace))
        }
        None => format!("a heartbeat at least every {}", format::period(ttl)),
    }
}

/// Why a probe is not at its usual time.
const fn occasion(turn: Turn) -> &'static str {
    match turn {
        Turn::Schedule => "",
        Turn::BackOff => ", later than usual",
        Turn::New => ", for a first result",
        Turn::Late => ", to make up for a missed one",
        Turn::Confirm => ", to confirm a failure",
        Turn::Asked => ", as the target has asked",
        Turn::Tripwire => ", after a sign of a change",
        Turn::Operator => ", on request",
    }
}

/// Where the judge stands, and the settings that it goes by.
fn facts(check: &Check, explained: &Explanation) -> Vec<(&'static str, String)> {
    let Explanation { observed, thresholds, .. } = explained;
    let streak = match (observed.consecutive_failures, observed.consecutive_successes) {
        (0, 0) => "no result in a row yet".to_owned(),
        (0, n) => format!("{} in a row", format::many(n, "success")),
        (n, _) => format!("{} in a row", format::many(n, "failure")),
    };
    let ahead = explained.ahead.iter().map(|ahead| {
        let more = format::many(ahead.more, &format!("more {}", ahead.result));
        format!("{} after {more}", ahead.status)
    });
    let schedule = &check.definition.schedule;
    let schedule = check.definition.probe.probe_type().is_probed().then(|| {
        let [interval, timeout] = [schedule.interval, schedule.timeout].map(format::period);
        let why = occasion(check.slot.read_numbers().next_turn);
        let next = explained.next_probe_seconds.map(format::wait);
        let next = next.map(|wait| format!("; next in {wait}{why}"));
        format!("every {interval}, timeout {timeout}{}", next.unwrap_or_default())
    });
    let (warning, critical) =
        (thresholds.failures_before_warning, thresholds.failures_before_critical);
    let warning = (warning < critical).then(|| format!(", warning after {warning}"));
    let thresholds = format!(
        "passing after {}, critical after {}{}",
        format::many(thresholds.success_before_passing, "success"),
        format::many(critical, "failure"),
        warning.unwrap_or_default(),
    );
    let totals = format!(
        "{}, {} failed, {} inconclusive; {}",
        format::many(observed.probes, "result"),
        format::number(observed.failures),
        format::number(observed.inconclusive),
        format::many(observed.changes, "status change"),
    );
    let facts = [
        ("Verdict", format!("{}: {streak}", observed.verdict)),
        ("Next status", ahead.collect::<Vec<_>>().join(", ")),
        ("Schedule", schedule.unwrap_or_default()),
        ("Thresholds", thresholds),
        ("Totals", totals),
        ("Consul id", explained.consul_id.clone().unwrap_or_default()),
    ];
    facts.into_iter().filter(|(_, text)| !text.is_empty()).collect()
}

fn describe(certificate: &Certificate) -> String {
    let Certificate { subject, issuer, is_for_name, start, chain_expiry } = certificate;
    let [start, end] = [start, chain_expiry].map(|at| at.split('T').next().unwrap_or_default());
    let name = if *is_for_name { "" } else { "; not for the requested name" };
    format!("{subject}, issued by {issuer}; valid from {start}, its chain until {end}{name}")
}
