//! Gives this daemon's webhooks the transitions that the cluster keeps until they are posted.
//!
//! A transition of a shared check is committed together with the `sequence` of its post, so that
//! another daemon can make the same post if this one dies. etcd keeps it until every webhook
//! has dropped its [`Pending`].

use std::{collections::VecDeque, sync::Arc};

use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio_util::sync::{CancellationToken, DropGuard};

use rollcall_model::{Transition, sync::Mutex};

use super::events::Event;

/// How many posts can wait for a webhook's task, which takes them as they come. With more, one of this
/// daemon is made from its event, with another number, and an adopted one is dropped.
const WAITING: usize = 65_536;

/// Held as long as a post has not been made.
pub type Pending = Arc<DropGuard>;

/// A post about a committed transition.
#[derive(Debug, Clone)]
pub struct Post {
    /// Its `sequence` is that of the post.
    pub event: Arc<Event>,
    pub origin: Origin,
    pub pending: Pending,
}

/// Who has committed a transition, and who posts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// This daemon does both.
    Own,
    /// This daemon has committed it, but was away for so long that another has posted it.
    Ceded,
    /// A daemon that is gone has committed it. It has no event here.
    Adopted,
}

#[derive(Debug, Default)]
pub struct Posts(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The highest numbers that a commit has reserved, and that a webhook has used.
    reserved: u64,
    used: u64,
    webhooks: Vec<Webhook>,
}

#[derive(Debug)]
struct Webhook {
    committed: Sender<Post>,
    adopted: Sender<Post>,
}

/// The posts for one webhook.
#[derive(Debug)]
pub struct Inbox {
    /// Each comes before its event, and in the order of the events.
    committed: Receiver<Post>,
    before_their_events: VecDeque<Post>,
    adopted: Receiver<Post>,
}

impl Posts {
    /// Adds a webhook that has used the numbers up to `serial`.
    pub fn subscribe(&self, serial: u64) -> Inbox {
        let (committed, adopted) = (channel(WAITING), channel(WAITING));
        let mut state = self.0.lock();
        state.used = state.used.max(serial);
        state.webhooks.push(Webhook { committed: committed.0, adopted: adopted.0 });
        Inbox { committed: committed.1, before_their_events: VecDeque::new(), adopted: adopted.1 }
    }

    pub fn has_webhooks(&self) -> bool {
        let mut state = self.0.lock();
        state.webhooks.retain(|webhook| !webhook.committed.is_closed());
        !state.webhooks.is_empty()
    }

    /// Reserves a number that no webhook has used or will use for anything else, and that is higher
    /// than that of the last event.
    pub fn reserve(&self, last_event: u64) -> u64 {
        let mut state = self.0.lock();
        state.reserved = state.reserved.max(state.used).max(last_event) + 1;
        state.reserved
    }

    /// The number for any other post of a webhook that has used the numbers up to `serial`.
    pub fn number_after(&self, serial: u64) -> u64 {
        let mut state = self.0.lock();
        let number = serial.max(state.reserved) + 1;
        state.used = state.used.max(number);
        number
    }

    /// Gives transitions to all webhooks. The token is cancelled once they have been posted.
    pub fn offer(&self, events: Vec<Event>, origin: Origin) -> CancellationToken {
        let posted = CancellationToken::new();
        let pending = Arc::new(posted.clone().drop_guard());
        let state = self.0.lock();
        for event in events {
            let post = Post { event: event.into(), origin, pending: Arc::clone(&pending) };
            for Webhook { committed, adopted } in &state.webhooks {
                let to = if origin == Origin::Adopted { adopted } else { committed };
                drop(to.try_send(post.clone()));
            }
        }
        posted
    }
}

impl Inbox {
    /// The post for the transition of an event, if etcd keeps one. Earlier ones are dropped, since
    /// their events have been missed.
    pub fn post_of(&mut self, transition: &Transition) -> Option<Post> {
        let posts = &mut self.before_their_events;
        posts.extend(std::iter::from_fn(|| self.committed.try_recv().ok()));
        let place = posts.iter().position(|post| post.event.transition == *transition)?;
        posts.drain(..=place).next_back()
    }

    /// Waits for a post that another daemon has left.
    pub async fn adopted(&mut self) -> Option<Post> {
        self.adopted.recv().await
    }
}
