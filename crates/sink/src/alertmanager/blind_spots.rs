//! The alerts about the daemon's blind spots.
//!
//! They have the names of the rules that say the same in Prometheus. Alertmanager groups by name, so that both
//! together are one page.

use std::sync::LazyLock;

use rollcall_model::{ServiceName, clock::Timestamp};
use rollcall_monitor::{
    blind_spots::{Cause, Statement},
    notices::Notices,
};

use super::{alert::label, findings::Findings, ledger::Ledger, template::Template};

/// The name under which the ledger keeps the alerts that are about no service.
pub(super) static DAEMON_ITSELF: LazyLock<ServiceName> =
    LazyLock::new(|| "_daemon".parse().expect("a valid name"));

/// The label with the name of the [`Cause`].
pub(super) const LABEL: &str = "blind_spot";

pub(super) const fn alert_name(cause: Cause) -> &'static str {
    match cause {
        Cause::CutOff | Cause::Abstaining => "RollcallAbstaining",
        Cause::Resolver => "RollcallResolverFailing",
        Cause::ApiServer | Cause::Watches => "RollcallKubernetesApiUnreachable",
        Cause::Reload => "RollcallConfigReloadFailed",
    }
}

/// What fires, and what stays as it is after a restart. `notices` is `None` before the first survey.
pub(super) fn evaluate(
    template: &Template,
    notices: Option<&Notices>,
    ledger: &Ledger,
    now: Timestamp,
) -> Findings {
    let due = notices.iter().flat_map(|notices| notices.due.values());
    let due: Vec<_> = due.filter_map(|notice| Statement::of(notice, "")).collect();
    let may_last = |cause: Cause| {
        due.iter().all(|statement| statement.cause != cause)
            && notices.is_none_or(|notices| notices.lasting.contains(&cause))
    };
    let known = ledger.firing().map(|alert| &alert.labels);
    let undecided = known.filter(|labels| Cause::named(label(labels, LABEL)).is_some_and(may_last));
    Findings {
        undecided: undecided.cloned().collect(),
        firing: due.iter().map(|statement| template.blind_spot(statement, now)).collect(),
        exists: true,
        ..Findings::default()
    }
}
