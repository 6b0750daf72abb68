//! Which alerts follow from a hub's verdicts. `alerts/` has rules with the same names and labels.

use rollcall_judge::workload::{Condition, node};
use rollcall_model::clock::Timestamp;
use rollcall_monitor::hub::Report;

use super::{
    alert::{Alert, CHECK_DOWN, HUB_ID, NODE_LOST, WORKLOAD_DEGRADED},
    findings::Findings,
    rules::Service,
    template::Template,
};

/// What follows for the workloads or the node of one service, of which the worst comes first.
pub(super) fn evaluate(
    template: &Template,
    (hub_id, reports): (&str, &[Report]),
    Service { instances, page, .. }: Service<'_>,
    now: Timestamp,
) -> Findings {
    let mut findings = Findings { exists: !reports.is_empty(), ..Findings::default() };
    let mut is_paging = page.page.is_firing();
    for report in reports {
        let (page, ticket) = alerts(template, report, now);
        let view = instances.iter().find(|it| it.instance.id == report.subject.id);
        let is_in_maintenance = view.is_some_and(|it| it.maintenance.is_some());
        let is_known = |alert: &Alert| findings.firing.iter().any(|it| it.labels == alert.labels);
        match report.verdict.condition {
            _ if is_in_maintenance => findings.in_maintenance.extend([page.labels, ticket.labels]),
            Condition::Down if !is_known(&page) => {
                findings.replaced.insert(ticket.labels);
                findings.firing.push(page);
                is_paging = true;
            }
            Condition::Degraded
                if !is_known(&ticket)
                    && (!is_paging || report.node == Some(node::Condition::LongLost)) =>
            {
                findings.firing.push(ticket);
            }
            Condition::Fine | Condition::Degraded | Condition::Down => {}
        }
    }
    for alert in &mut findings.firing {
        alert.annotations.insert(HUB_ID.into(), hub_id.into());
    }
    findings
}

/// The page and the ticket that a workload or a node can have.
pub(super) fn alerts(template: &Template, report: &Report, now: Timestamp) -> (Alert, Alert) {
    let alert = |name, severity| template.of_report((name, severity), report, now);
    match report.node {
        Some(_) => (alert(NODE_LOST, "critical"), alert(NODE_LOST, "warning")),
        None => (alert(CHECK_DOWN, "critical"), alert(WORKLOAD_DEGRADED, "warning")),
    }
}
