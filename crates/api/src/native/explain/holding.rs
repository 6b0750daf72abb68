//! What keeps a published status from following the probes, or makes it doubtful.
//!
//! Each source is a function that returns what it knows about a check, if anything. To add a
//! source, list it in [`all`].

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use rollcall_agent::upkeep::maintenance::{Reason, Requester};
use rollcall_judge::{
    Verdict,
    policy::{HeldBy, guard::Limit},
    self_health::{Confidence, MAX_SCORE, Symptom},
};
use rollcall_model::{Observation, Outcome, Turn, duration::Period};
use rollcall_store::row::{self, Health};

use super::Case;

/// Something that holds a status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// The source, in one word: `maintenance`, `guard`, `damping`, `flapping`, `doubt`, `back_off`,
    /// `stale`, `inconclusive`, `gap`, `first_result`, `forecast`, `publishing`, `unregistered`, and
    /// for shared checks `owner`, `quorum` and `vote`. Others may be added.
    pub source: String,
    /// A human-readable sentence without its full stop.
    pub text: String,
}

/// Everything that holds this check, most important first.
pub(super) fn all(case: &Case<'_>) -> Vec<Holding> {
    [
        maintenance,
        brake,
        flapping,
        self_health,
        back_off,
        stale,
        inconclusive,
        gap,
        first_result,
        publishing,
        unregistered,
    ]
    .into_iter()
    .filter_map(|source| source(case))
    .collect()
}

impl Holding {
    pub(super) fn new(source: &str, text: impl Into<String>) -> Self {
        Self { source: source.to_owned(), text: text.into() }
    }
}

/// The instance or its node is in maintenance.
fn maintenance(case: &Case<'_>) -> Option<Holding> {
    let registry = &case.view.check_table;
    let own = registry.maintenance(&case.check.instance);
    let (what, reason) =
        match (own, registry.node_maintenance().filter(|_| !case.check.slot.is_shared())) {
            (Some(reason), _) => ("the instance", reason),
            (None, Some(reason)) => ("the whole node", reason),
            (None, None) => return None,
        };
    Some(of_maintenance(what, &reason))
}

/// Says who has put `what` into maintenance, and until when.
pub(super) fn of_maintenance(what: &str, reason: &str) -> Holding {
    let Reason { by, until, text } = Reason::parse(reason);
    let who = match by {
        Requester::Operator => "an operator",
        Requester::Window => "a window",
        Requester::Annotation => "an annotation",
    };
    let until = until.map_or_else(|| "that ends".to_owned(), |end| end.to_string());
    let text = format!(
        "{who} put {what} into maintenance ({text}); until {until} it is published as critical, \
         whatever its probes say"
    );
    Holding::new("maintenance", text)
}

/// The guard or damping holds the published status.
fn brake(case: &Case<'_>) -> Option<Holding> {
    let standing = case.view.agent.publisher.standing(&case.check.key())?;
    let held = standing.held?;
    let why = match (held.by, held.limit) {
        (HeldBy::Guard, Some(Limit::All)) => "too many of all instances are critical at once",
        (HeldBy::Guard, Some(Limit::Service)) => {
            "too many instances of its service are critical at once"
        }
        (HeldBy::Guard, Some(Limit::Zone)) => "too many instances in its zone are critical at once",
        (HeldBy::Guard, Some(Limit::Doubt)) => {
            "the daemon doubts itself, so the fault may be its own"
        }
        (HeldBy::Guard, None) => "too many instances are critical at once",
        (HeldBy::Damping, _) => "it is flapping",
    };
    let text = format!(
        "{why}; it stays published as {}, held since {}, until {} at the latest",
        standing.published, held.since, held.until
    );
    Some(Holding::new(held.by.as_str(), text))
}

/// The check is flapping, but nothing is being held because of it.
fn flapping(case: &Case<'_>) -> Option<Holding> {
    let standing = case.view.agent.publisher.standing(&case.check.key())?;
    if !standing.is_flapping || standing.held.is_some() {
        return None;
    }
    let text = format!(
        "it is flapping ({:.0} points, 1000 for each change into or out of critical); a recovery \
         is only published once it is stable",
        standing.penalty
    );
    Some(Holding::new("flapping", text))
}

/// The daemon doubts itself.
fn self_health(case: &Case<'_>) -> Option<Holding> {
    let report = case.view.self_health.report(Instant::now());
    let symptoms: Vec<_> = report.symptoms.iter().map(Symptom::as_str).collect();
    let colon = if symptoms.is_empty() { "" } else { ": " };
    let seen = format!("score {} of {MAX_SCORE}{colon}{}", report.score, symptoms.join(", "));
    let text = match (report.abstaining, report.confidence) {
        (Some(since), _) => {
            let since = Period::from_secs(since.as_secs());
            format!("the daemon has doubted itself for {since} ({seen}); failures are ignored")
        }
        (None, Confidence::Doubtful) => {
            format!(
                "the daemon doubts itself ({seen}); targets that do not respond are not published \
                 as critical"
            )
        }
        (None, Confidence::Clear | Confidence::Confirmed) if report.score == 0 => return None,
        (None, Confidence::Clear | Confidence::Confirmed) => {
            format!("the daemon is degraded ({seen}); probes get longer timeouts")
        }
    };
    Some(Holding::new("doubt", text))
}

/// The check is probed less often than its interval says.
fn back_off(case: &Case<'_>) -> Option<Holding> {
    if case.stats.next_turn != Turn::BackOff {
        return None;
    }
    let text = "it is probed less often, because it has long been critical or asked for it; \
                `rollcall recheck` probes it now";
    Some(Holding::new("back_off", text))
}

/// The last result is too old.
fn stale(case: &Case<'_>) -> Option<Holding> {
    if !case.stats.stale {
        return None;
    }
    let age = case.stats.last_conclusive.map_or_else(
        || "there has been no result since the daemon started".to_owned(),
        |at| {
            let seconds = case.now.since(at).as_secs();
            format!("the last result is {} old", Period::from_secs(seconds))
        },
    );
    let text = format!("{age}; the status is kept, but may be out of date");
    Some(Holding::new("stale", text))
}

/// The last probes were inconclusive, because of a fault on our side.
fn inconclusive(case: &Case<'_>) -> Option<Holding> {
    let attempts = case.check.slot.attempts();
    let of_ours = |attempt: &&Observation| matches!(attempt.outcome, Outcome::Inconclusive(_));
    let text = match attempts.iter().rev().take_while(of_ours).count() {
        0 => return None,
        1 => "the last probe failed because of a local fault and does not count".to_owned(),
        n => format!("the last {n} probes failed because of local faults and do not count"),
    };
    Some(Holding::new("inconclusive", text))
}

/// The daemon missed a probe, or maintenance has ended, so the results before that no longer lead to
/// another verdict.
fn gap(case: &Case<'_>) -> Option<Holding> {
    let streak = case.stats.streak;
    let before = match streak.len() - streak.since_gap().len() {
        n if n == 0 || !case.machine().is_wavering() => return None,
        1 => "the result".to_owned(),
        n => format!("the {n} results"),
    };
    // Only the end of maintenance takes a verdict away.
    let was_judged = case.row.as_ref().is_some_and(|row| row.judged);
    let what = if was_judged && case.stats.verdict == Verdict::Unknown {
        "maintenance has ended"
    } else {
        "a probe was missed during a restart"
    };
    let text = format!("{what}; {before} before that cannot change the status any more");
    Some(Holding::new("gap", text))
}

/// There has been no verdict yet.
fn first_result(case: &Case<'_>) -> Option<Holding> {
    let row = case.row.as_ref()?;
    if row.judged || case.stats.verdict != Verdict::Unknown {
        return None;
    }
    let text = "there is no verdict yet; the initial status is published";
    Some(Holding::new("first_result", format!("{text}: {}", row.status())))
}

/// The verdict has not been published yet, and no other source says why.
fn publishing(case: &Case<'_>) -> Option<Holding> {
    let row = case.row.as_ref()?;
    let standing = case.view.agent.publisher.standing(&case.check.key());
    let is_held = standing.is_some_and(|standing| standing.held.is_some());
    // The votes tell why the verdict of a shared check is not its status.
    let is_outvoted =
        case.stats.verdict.as_str() != case.stats.status.as_str() && case.check.slot.is_shared();
    if is_held || is_outvoted || is_published(case.stats.verdict, row) {
        return None;
    }
    let verdict = case.stats.verdict;
    if verdict == Verdict::Warning && row.status == Health::Passing && row.remarks().forecast {
        let text = "the certificate is still valid, so its warning is published as passing";
        return Some(Holding::new("forecast", text));
    }
    Some(Holding::new(
        "publishing",
        format!("the verdict of the probes, {verdict}, has not been published yet"),
    ))
}

fn is_published(verdict: Verdict, row: &row::Check) -> bool {
    match verdict {
        Verdict::Unknown => true,
        Verdict::Passing => row.status == Health::Passing,
        Verdict::Warning => row.status == Health::Warning,
        Verdict::Critical => row.status == Health::Critical,
    }
}

/// The check is not in the store, so nothing is published.
fn unregistered(case: &Case<'_>) -> Option<Holding> {
    if case.row.is_some() {
        return None;
    }
    let text = "the check is not in the registry, so its status is not published";
    Some(Holding::new("unregistered", text))
}
