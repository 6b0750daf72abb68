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
    /// The incident is critical, and not acknowledged.
    Needed,
    Acknowledged,
    /// The incident is minor, muted or over.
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
    let revised = |index: usize| {
        if waiting[index].event == Event::Reminder {
            revise_reminder(waiting, index, attention)
        } else {
            revise_news(waiting, index, attention)
        }
    };
    (0..waiting.len()).map(revised).collect()
}

/// What is to be sent in place of the reminder at `index`.
fn revise_reminder(
    waiting: &[Arc<Message>],
    index: usize,
    attention: Attention,
) -> Option<Arc<Message>> {
    // A reminder has no news, so it is needless beside a later one, and beside any other message.
    let is_latest = index + 1 == waiting.len();
    if !is_latest || waiting.iter().any(|message| message.event != Event::Reminder) {
        return None;
    }
    let meanwhile = match attention {
        Attention::Needed => None,
        // The reminder may not be due any more, so it goes without its mention.
        Attention::Unknown => Some(Meanwhile::Changed),
        Attention::Acknowledged | Attention::NotNeeded => return None,
    };
    Some(marked(&waiting[index], meanwhile, false))
}

/// What is to be sent in place of the message at `index`, which is no reminder.
fn revise_news(
    waiting: &[Arc<Message>],
    index: usize,
    attention: Attention,
) -> Option<Arc<Message>> {
    let message = &waiting[index];
    // Only messages under the same key count, since a pager needs the end of every key that it has been given.
    let mut later_news = waiting[index + 1..].iter().filter(|later| {
        later.event != Event::Reminder
            && !later.is_acknowledgement()
            && later.receivers_key() == message.receivers_key()
    });
    if later_news.clone().any(|later| later.replaces(message)) {
        return None;
    }
    let meanwhile = match later_news.next_back() {
        Some(last) if last.event.is_last() && !last.is_unresolved => Some(Meanwhile::Resolved),
        Some(_) => Some(Meanwhile::Changed),
        None => (attention == Attention::Acknowledged).then_some(Meanwhile::Acknowledged),
    };
    // A pager still rings for what the replaced messages would have rung for, such as a relapse.
    let would_ring = |earlier: &Arc<Message>| {
        (earlier.event == message.event && earlier.bookkeeping.rings_again)
            || (earlier.event.is_last() && message.event == Event::Opened)
    };
    let rings_again = !message.event.is_last()
        && matches!(meanwhile, None | Some(Meanwhile::Changed))
        && waiting[..=index].iter().any(would_ring);
    Some(marked(message, meanwhile, rings_again))
}

/// The message with these marks. It is only copied if they change it.
fn marked(message: &Arc<Message>, meanwhile: Option<Meanwhile>, rings_again: bool) -> Arc<Message> {
    let mut message = Arc::clone(message);
    let before = &message.bookkeeping;
    if before.meanwhile != meanwhile || before.rings_again != rings_again {
        let bookkeeping = &mut Arc::make_mut(&mut message).bookkeeping;
        bookkeeping.meanwhile = meanwhile;
        bookkeeping.rings_again = rings_again;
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
        if !self.is_test && now - self.bookkeeping.at >= LATE {
            message.to_mut().bookkeeping.is_late = true;
        }
        message
    }

    /// The line that says that the message is late, if it is.
    pub(super) fn lateness(&self) -> Option<String> {
        let since = match self.bookkeeping.meanwhile {
            Some(Meanwhile::Resolved) => ", and has since been resolved",
            Some(Meanwhile::Acknowledged) => ", and has since been acknowledged",
            Some(Meanwhile::Changed) | None => "",
        };
        let at = whole_seconds(self.bookkeeping.at);
        self.bookkeeping.is_late.then(|| format!("Delivered late: this is from {at}{since}."))
    }
}
