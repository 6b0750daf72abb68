//! The alert about a service that is slow or warns.

use rollcall_model::clock::Timestamp;
use rollcall_monitor::{
    checks::discovered,
    notices::{Notices, Topic},
};

use super::{
    findings::Findings,
    rules::{Rules, Service},
};

/// What decides about the warning of one service.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outlook<'a> {
    /// `None` before the first survey.
    pub(super) notices: Option<&'a Notices>,
    pub(super) is_withheld: bool,
}

impl Rules {
    /// Adds the alert if the warning of a service is due, and keeps it as it is if that is withheld or may go on.
    pub(super) fn judge_warning(
        &self,
        service: Service<'_>,
        Outlook { notices, is_withheld }: Outlook<'_>,
        now: Timestamp,
        findings: &mut Findings,
    ) {
        let mut checks = service.instances.iter().flat_map(|view| &view.checks);
        let Some(check) = checks.find(|check| !discovered::has_stated_verdict(&check.meta)) else {
            return;
        };
        let name = check.service.shared();
        if name == self.exempt {
            return;
        }
        let topic = Topic::Warning(name.clone());
        let due = notices.and_then(|notices| notices.due.get(&topic));
        if let Some(notice) = due.filter(|_| !is_withheld) {
            findings.firing.push(self.template.service_warning(check, notice, now));
        } else if is_withheld
            || notices.is_none_or(|notices| notices.may_last(&topic, std::iter::once(&name)))
        {
            findings.undecided.insert(self.template.warning_labels(check));
        }
    }
}
