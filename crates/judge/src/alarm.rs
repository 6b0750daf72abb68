//! Decides what wakes somebody, what is only a ticket, and what is not told at all.
//!
//! Messages and direct alerts take all that from here. The shipped rules get the [`Excuses`] as series, and the page
//! itself. When a page opens is for [`page`](crate::page) to say.

use crate::{
    incident::{ServiceFailure, ServiceState},
    page::Page,
};

/// How urgently people are told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Alarm {
    /// It can wait for working hours. Its severity is `warning`.
    Ticket,
    /// It wakes somebody. Its severity is `critical`.
    Page,
}

/// The reasons for which nobody is told that a service fails. What has been told already goes on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "several can hold at once, and the rules get each"
)]
pub struct Excuses {
    /// A window mutes all its failing instances.
    pub is_muted: bool,
    /// This daemon is an agent, and its hub tells people of all these failures.
    pub is_left_to_hub: bool,
    /// It has not failed for as long as `notify_after` demands.
    pub is_delayed: bool,
    /// It is only known to have failed before the daemon restarted.
    pub is_unconfirmed: bool,
    /// The dependency that it follows has just recovered. It either does so too, or gets an incident of its own.
    pub is_in_grace: bool,
}

impl Excuses {
    pub const fn any(self) -> bool {
        let Self { is_muted, is_left_to_hub, is_delayed, is_unconfirmed, is_in_grace } = self;
        is_muted || is_left_to_hub || is_delayed || is_unconfirmed || is_in_grace
    }
}

impl Alarm {
    /// The most that the outage of a service can give. A daemon that does not see all instances of its services cannot
    /// know that one is down.
    pub const fn ceiling(sees_all: bool, never_pages: bool) -> Self {
        if sees_all && !never_pages { Self::Page } else { Self::Ticket }
    }

    /// The alarm for a certificate that is due. Any daemon that has seen it knows enough to page.
    pub const fn of_certificate(is_urgent: bool, never_pages: bool) -> Self {
        if is_urgent && !never_pages { Self::Page } else { Self::Ticket }
    }
}

impl ServiceFailure {
    /// Whether it is news by itself: it has no excuse, and no dependency may yet turn out to be the cause.
    pub const fn is_news(&self) -> bool {
        !self.excuses.any() && self.awaited.dependencies.is_empty()
    }
}

impl ServiceState {
    /// How urgent its failure is, unless that has an excuse. Every failure is at least a ticket.
    pub fn alarm(&self, sees_all: bool) -> Alarm {
        if self.page == Page::Open && sees_all { Alarm::Page } else { Alarm::Ticket }
    }

    /// Whether a ticket may begin at a receiver that has one for each service, as Alertmanager does. A message is about
    /// a whole incident instead, and names the dependents too.
    pub fn may_begin_ticket(&self) -> bool {
        let Some(failure) = &self.failure else { return false };
        // Such a ticket is about one target, whose own result shows whether it is confirmed.
        let excuses = Excuses { is_unconfirmed: false, ..failure.excuses };
        !self.is_covered && !excuses.any() && failure.awaited.dependencies.is_empty()
    }

    /// Whether such a receiver is not to be given its page, although that may be open.
    pub fn is_page_withheld(&self) -> bool {
        self.is_covered || self.is_muted()
    }

    pub fn is_muted(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| failure.excuses.is_muted)
    }
}
