//! Decides which messages about services that are slow or warn a receiver is due.
//!
//! Those that fall due together share a ticket, and one that comes later gets another. Each service ends by itself,
//! and the ticket with its last.

use std::{collections::BTreeMap, mem, sync::Arc};

use arcstr::ArcStr;

use rollcall_judge::{incident::Millis, page::timing::has_passed};
use rollcall_monitor::notices::{Notice, Topic};

use super::{DEFERENCE, END_WAIT, Outlook};
use crate::messages::message::Message;

/// How long the first message waits for further services. That is the default interval, in which each gets a probe.
const GATHERING: Millis = 10_000;

/// What a receiver knows of warnings.
#[derive(Debug, Default)]
pub(super) struct WarningPlan {
    open: Vec<Ticket>,
    /// Since when each warning that is untold has been due.
    waiting: BTreeMap<Topic, Millis>,
}

/// Warnings that have been told in one message, and have not all ended.
#[derive(Debug)]
struct Ticket {
    last: Arc<Message>,
    /// Since when the warnings of some of its services have seemed to be over, without a break.
    over_since: BTreeMap<ArcStr, Millis>,
}

impl WarningPlan {
    /// Continues after these messages.
    pub(super) fn new(told: Vec<&Arc<Message>>) -> Self {
        let open = told.into_iter().map(|last| Ticket::after(Arc::clone(last))).collect();
        Self { open, waiting: BTreeMap::new() }
    }

    /// The topics that the receiver takes to be open.
    pub(super) fn topics(&self) -> impl Iterator<Item = Topic> {
        self.open.iter().flat_map(Ticket::services).cloned().map(Topic::Warning)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty() && self.waiting.is_empty()
    }

    /// The messages that are due now, if these warnings concern the receiver. They count as told from here on.
    pub(super) fn next(&mut self, due: Vec<Notice>, outlook: &Outlook<'_>) -> Vec<Arc<Message>> {
        let mut untold: BTreeMap<_, _> =
            due.into_iter().map(|notice| (notice.topic.clone(), notice)).collect();
        let mut messages = Vec::new();
        for ticket in &mut self.open {
            let topics = ticket.services().iter().cloned().map(Topic::Warning);
            let own: Vec<_> = topics.filter_map(|topic| untold.remove(&topic)).collect();
            messages.extend(ticket.follow_up(&own, outlook));
        }
        self.open.retain(|ticket| !ticket.services().is_empty());
        if let Some(first) = self.first_message(untold.into_values().collect(), outlook) {
            self.open.push(Ticket::after(Arc::clone(&first)));
            messages.push(first);
        }
        messages
    }

    /// The message about all `untold` warnings, once one of them has waited long enough.
    fn first_message(
        &mut self,
        mut untold: Vec<Notice>,
        outlook: &Outlook<'_>,
    ) -> Option<Arc<Message>> {
        untold.retain(|Notice { topic, .. }| {
            let has_leader_told = outlook.leaders.is_some_and(|topics| topics.contains(topic));
            let is_withheld =
                topic.warned().is_some_and(|service| (outlook.withholds_warning)(service));
            !has_leader_told && !is_withheld
        });
        let before = mem::take(&mut self.waiting);
        for Notice { topic, .. } in &untold {
            self.waiting.insert(topic.clone(), before.get(topic).copied().unwrap_or(outlook.now));
        }
        let wait = if outlook.leaders.is_some() { DEFERENCE } else { GATHERING };
        if !self.waiting.values().any(|since| has_passed(*since, wait, outlook.now)) {
            return None;
        }
        self.waiting.clear();
        let (first, further) = untold.split_first()?;
        Some(Arc::new(outlook.of_warnings(first, further)))
    }
}

impl Ticket {
    const fn after(last: Arc<Message>) -> Self {
        Self { last, over_since: BTreeMap::new() }
    }

    fn services(&self) -> &[ArcStr] {
        &self.last.bookkeeping.warned
    }

    /// The next message, if there is news. `due` are the notices of its services.
    fn follow_up(&mut self, due: &[Notice], outlook: &Outlook<'_>) -> Option<Arc<Message>> {
        let message = match due.split_first() {
            // A new address has not heard of the beginning.
            Some((first, further)) if self.last.bookkeeping.is_untold => {
                let (key, began) = (self.last.key.clone(), self.last.began.clone());
                Message { key, began, ..outlook.of_warnings(first, further) }
            }
            Some(_) | None => self.end(outlook)?,
        };
        *self = Self::after(Arc::new(message));
        Some(Arc::clone(&self.last))
    }

    /// The message about all its warnings that are over, once one of them has been so for long enough.
    fn end(&mut self, outlook: &Outlook<'_>) -> Option<Message> {
        let may_last = |service: &ArcStr| {
            outlook.notices.may_last(&Topic::Warning(service.clone()), std::iter::once(service))
                || (outlook.withholds_warning)(service)
        };
        let (left, over): (Vec<_>, Vec<_>) = self.services().iter().cloned().partition(may_last);
        let before = mem::take(&mut self.over_since);
        for service in &over {
            self.over_since
                .insert(service.clone(), before.get(service).copied().unwrap_or(outlook.now));
        }
        let is_due =
            self.over_since.values().any(|since| has_passed(*since, END_WAIT, outlook.now));
        is_due.then(|| outlook.end_of_warnings(&self.last, &over, left))
    }
}
