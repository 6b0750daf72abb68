//! Brings the messages that wait for a receiver up to date, without I/O.
//!
//! At most three remain of an incident: how it last began, the latest news, and its end. Only the last of them
//! mentions anybody, and only while nobody has acknowledged it. Who has done so is told besides, unless it has ended.

use std::{borrow::Cow, sync::Arc};

use rollcall_judge::incident::Millis;

use super::message::{Event, Message, whole_seconds};

/// A message that has waited so long says that it is late.
const LATE: Millis = 60_000;

/// Whether somebody has to be called to an incident at present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Attention {
    /// It is critical, and not acknowledged.
    Needed,
    Acknowledged,
    /// It is minor, muted or over.
    NotNeeded,
    /// The daemon has just started, so that an acknowledgement or a recovery may not be known yet.
    Unknown,
}

/// What has happened while a message has waited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Meanwhile {
    /// Anything else, or the daemon has restarted and cannot tell.
    Changed,
    Acknowledged,
    Resolved,
}

/// What is to be sent in place of each waiting message of one incident or notice.
pub(super) fn revise(waiting: &[Arc<Message>], attention: Attention) -> Vec<Option<Arc<Message>>> {
    let revised = |(index, message): (usize, &Arc<Message>)| {
        if message.event == Event::Reminder {
            let is_latest = index + 1 == waiting.len();
            let is_all = waiting.iter().all(|it| it.event == Event::Reminder);
            let meanwhile = match attention {
                Attention::Needed => None,
                Attention::Unknown => Some(Meanwhile::Changed),
                Attention::Acknowledged | Attention::NotNeeded => return None,
            };
            return (is_latest && is_all).then(|| marked(message, meanwhile, false));
        }
        // A pager needs the end of every key that it has been given.
        let later = waiting[index + 1..].iter().filter(|it| {
            it.event != Event::Reminder
                && !it.is_acknowledgement()
                && it.receivers_key() == message.receivers_key()
        });
        if later.clone().any(|it| it.replaces(message)) {
            return None;
        }
        let meanwhile = match later.clone().next_back() {
            Some(last) if last.event.is_last() && !last.is_unresolved => Some(Meanwhile::Resolved),
            Some(_) => Some(Meanwhile::Changed),
            None => (attention == Attention::Acknowledged).then_some(Meanwhile::Acknowledged),
        };
        // A pager still rings for what the replaced messages would have rung for, such as a relapse.
        let would_ring = |it: &Arc<Message>| {
            (it.event == message.event && it.memory.rings_again)
                || (it.event.is_last() && message.event == Event::Opened)
        };
        let rings_again = !message.event.is_last()
            && matches!(meanwhile, None | Some(Meanwhile::Changed))
            && waiting[..=index].iter().any(would_ring);
        Some(marked(message, meanwhile, rings_again))
    };
    waiting.iter().enumerate().map(revised).collect()
}

/// Copies the message only if that changes it.
fn marked(message: &Arc<Message>, meanwhile: Option<Meanwhile>, rings_again: bool) -> Arc<Message> {
    let mut message = Arc::clone(message);
    if (meanwhile, rings_again) != (message.memory.meanwhile, message.memory.rings_again) {
        let memory = &mut Arc::make_mut(&mut message).memory;
        (memory.meanwhile, memory.rings_again) = (meanwhile, rings_again);
    }
    message
}

impl Message {
    /// Whether an earlier message is needless beside this one.
    fn replaces(&self, earlier: &Self) -> bool {
        match earlier.event {
            _ if earlier.is_acknowledgement() => self.event.is_last(),
            Event::Opened => self.event == Event::Opened,
            Event::Updated | Event::Improved => !self.event.is_last(),
            Event::Reminder | Event::Ended | Event::Merged => true,
        }
    }

    /// The message as it is sent at this time.
    pub(super) fn as_of(&self, now: Millis) -> Cow<'_, Self> {
        let mut message = Cow::Borrowed(self);
        if !self.is_test && now - self.memory.at >= LATE {
            message.to_mut().memory.is_late = true;
        }
        message
    }

    /// The line that says that it is late.
    pub(super) fn lateness(&self) -> Option<String> {
        let since = match self.memory.meanwhile {
            Some(Meanwhile::Resolved) => ", and has since been resolved",
            Some(Meanwhile::Acknowledged) => ", and has since been acknowledged",
            Some(Meanwhile::Changed) | None => "",
        };
        let at = whole_seconds(self.memory.at);
        self.memory.is_late.then(|| format!("Delivered late: this is from {at}{since}."))
    }
}
