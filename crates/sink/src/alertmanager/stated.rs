//! Which alerts follow from the rulings of an authority, as `rules` says for the statuses of checks.

use rollcall_judge::alarm::Alarm;
use rollcall_model::clock::Timestamp;
use rollcall_monitor::authority::Ruling;

use super::{
    alert::{Alert, ISSUER},
    findings::Findings,
    rules::{Rules, Service},
};

impl Rules {
    /// What follows for a service from its `rulings`, of which the worst comes first. `issuer` is the id of their
    /// authority.
    pub(super) fn evaluate_rulings(
        &self,
        service: Service<'_>,
        rulings: &[Ruling],
        issuer: &str,
        now: Timestamp,
    ) -> Findings {
        let mut findings = Findings { exists: true, ..Findings::default() };
        let mut is_paging = service.state.page.is_firing();
        for ruling in rulings {
            let page = self.template.of_ruling(ruling, Alarm::Page, now);
            let ticket = self.template.of_ruling(ruling, Alarm::Ticket, now);
            let instance =
                service.instances.iter().find(|view| view.instance.id == ruling.instance);
            if instance.is_some_and(|view| view.maintenance.is_some()) {
                findings.in_maintenance.extend([page.labels, ticket.labels]);
                continue;
            }
            // Workloads of different kinds may have the same name, and so the same labels. The worst speaks for all.
            let is_new =
                |alert: &Alert| findings.firing.iter().all(|known| known.labels != alert.labels);
            match ruling.alarm {
                Some(Alarm::Page) if is_new(&page) => {
                    findings.replaced.insert(ticket.labels);
                    findings.firing.push(page);
                    is_paging = true;
                }
                // The ticket of a node says that it is still lost, so it begins before its page ends.
                Some(Alarm::Ticket) if is_new(&ticket) && (!is_paging || ruling.is_node) => {
                    findings.firing.push(ticket);
                }
                Some(Alarm::Page | Alarm::Ticket) | None => {}
            }
        }
        for alert in &mut findings.firing {
            alert.annotations.insert(ISSUER.into(), issuer.into());
        }
        findings
    }
}
