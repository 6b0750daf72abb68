//! A watch of a service: each change to its instances, once and in order.
//!
//! The store's deltas name rows, whereas a message shows whole instances as they were at one index.
//! So the instances that some deltas touch are copied from the tables, taken back to before these
//! deltas, and then taken through them one by one. A resumed watch does the same with the deltas that
//! the store remembers, so nothing is kept for a client that is away.
//!
//! A resumed watch gets a snapshot instead after a restart, from another daemon, after a reload
//! with access control on, or if the service has changed and some deltas since its token are
//! forgotten. So does a reader that falls far behind.

use std::{
    collections::{BTreeSet, VecDeque},
    hash::{BuildHasher as _, RandomState},
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt as _, Stream, stream};
use tokio::time::timeout;
use tonic::Status;

use rollcall_store::{Compacted, Delta, Index, Listener, Row, Store, Subscription, Topic, folded};

use super::{
    excerpt::{Excerpt, Owner},
    pb,
};
use crate::{
    auth::{Caller, Resource},
    places::Place,
};

/// Changes to other services wake a watch at most this often.
const FOREIGN_PAUSE: Duration = Duration::from_millis(100);

/// Binds resume tokens to this run of the daemon, to a service and to a caller's permissions: the
/// deltas after an index lead to the right state only if all three are the same.
#[derive(Debug, Default)]
pub(super) struct Tokens(RandomState);

/// One watch.
pub(super) struct Watch {
    store: Arc<Store>,
    /// In lower case.
    service: String,
    caller: Caller,
    /// What its tokens begin with.
    prefix: String,
    listener: Listener,
    _place: Place,
}

/// How far a watch has come.
struct Position {
    subscription: Subscription,
    /// At least those instances that are in the service before the deltas in `received`.
    members: BTreeSet<Owner>,
    /// The deltas that are being sent.
    replaying: VecDeque<Arc<Delta>>,
    /// The instances that these touch, as they are before the first.
    excerpt: Excerpt,
    /// The deltas after those.
    received: Vec<Arc<Delta>>,
}

impl Watch {
    pub(super) fn new(
        store: Arc<Store>,
        service: &str,
        caller: Caller,
        tokens: &Tokens,
        place: Place,
    ) -> Self {
        let service = folded(service).into_owned();
        let prefix = format!("{:016x}-", tokens.0.hash_one((&service, caller.cache_key())));
        let listener = store.listen(&[Topic::Service(service.as_str().into())]);
        Self { store, service, caller, prefix, listener, _place: place }
    }

    /// The messages after the one with this token. Whoever falls too far behind gets a snapshot.
    pub(super) fn messages(
        self,
        token: &str,
    ) -> impl Stream<Item = Result<pb::WatchResponse, Status>> + use<> {
        let after: Option<Index> =
            token.strip_prefix(self.prefix.as_str()).and_then(|index| index.parse().ok());
        stream::unfold((self, None::<Position>), move |(mut this, position)| async move {
            let (position, message) = match position {
                None => this.start(after).await,
                Some(mut position) => match this.next(&mut position).await {
                    Ok(message) => (position, message),
                    Err(Compacted) => this.start(None).await,
                },
            };
            Some((Ok(message), (this, Some(position))))
        })
    }

    /// Starts after an index if that is possible, and otherwise with a snapshot.
    async fn start(&self, mut after: Option<Index>) -> (Position, pb::WatchResponse) {
        let topics = [Topic::Service(self.service.as_str().into())];
        loop {
            let (seen, changed_at, members, all) = {
                let tables = self.store.read();
                let members: BTreeSet<_> = tables.service(&self.service).map(Owner::from).collect();
                let all = after.is_none().then(|| Excerpt::of(&tables, &members));
                (tables.seen(), tables.index_of(&topics), members, all)
            };
            if !self.store.settled(seen).await {
                continue;
            }
            // If the service has not changed, it does not matter which deltas are forgotten.
            let is_behind = |after: &Index| !(changed_at..=seen.index).contains(after);
            let from = after.filter(is_behind).unwrap_or(seen.index);
            let Ok(subscription) = self.store.subscribe(from) else {
                after = None;
                continue;
            };
            let mut message = self.message(from);
            if let Some(all) = all {
                message.snapshot = true;
                message.changed = members.iter().filter_map(|one| self.show(&all, one)).collect();
            }
            let (replaying, excerpt, received) = (VecDeque::new(), Excerpt::default(), Vec::new());
            return (Position { subscription, members, replaying, excerpt, received }, message);
        }
    }

    /// Waits for the next delta that makes a difference to the caller.
    async fn next(&mut self, at: &mut Position) -> Result<pb::WatchResponse, Compacted> {
        loop {
            while let Some(delta) = at.replaying.pop_front() {
                let message = self.replay(at, &delta);
                if !(message.changed.is_empty() && message.removed.is_empty()) {
                    return Ok(message);
                }
            }
            if at.received.is_empty() {
                at.received.extend(at.subscription.next().await?.iter().cloned());
            }
            at.drain()?;
            at.replaying = at.received.drain(..).collect();
            let joined = at.replaying.iter().flat_map(|delta| rows(delta));
            at.members.extend(joined.filter(|row| self.lists(row)).filter_map(Owner::of));
            let touched = at.touched(at.replaying.iter().flat_map(|delta| rows(delta)));
            // The subscription has the deltas of all services. The listener ends the pause as soon
            // as this one changes.
            if touched.is_empty() {
                at.replaying.clear();
                drop(timeout(FOREIGN_PAUSE, self.listener.changed()).await);
            } else {
                self.rewind(at, &touched).await?;
            }
        }
    }

    /// Makes the excerpt show these instances as they were before the deltas to replay.
    async fn rewind(&self, at: &mut Position, touched: &BTreeSet<Owner>) -> Result<(), Compacted> {
        let index = loop {
            let seen = {
                let tables = self.store.read();
                at.excerpt = Excerpt::of(&tables, touched);
                tables.seen()
            };
            if self.store.settled(seen).await {
                break seen.index;
            }
        };
        // All deltas up to what has settled are published.
        at.drain()?;
        let contained = at.replaying.iter().chain(&at.received).filter(|one| one.index <= index);
        for change in contained.flat_map(|delta| &delta.changes).rev() {
            at.excerpt.replace(change.after.as_ref(), change.before.as_ref());
        }
        Ok(())
    }

    /// Applies a delta to the excerpt, and returns the difference that it makes.
    fn replay(&self, at: &mut Position, delta: &Delta) -> pb::WatchResponse {
        let touched = at.touched(rows(delta));
        let before: Vec<_> = touched.iter().map(|one| self.show(&at.excerpt, one)).collect();
        for change in &delta.changes {
            at.excerpt.replace(change.before.as_ref(), change.after.as_ref());
        }
        let mut message = self.message(delta.index);
        for (one, before) in touched.iter().zip(before) {
            match self.show(&at.excerpt, one) {
                after if after == before => {}
                Some(after) => message.changed.push(after),
                None => message.removed.extend(before),
            }
        }
        if at.replaying.is_empty() {
            for (one, row) in at.excerpt.instances() {
                if !row.is_some_and(|row| self.lists(row)) {
                    at.members.remove(one);
                }
            }
            at.excerpt = Excerpt::default();
        }
        message
    }

    /// Whether the row is an instance of the service.
    fn lists(&self, row: &Row) -> bool {
        matches!(row, Row::Service(instance) if *folded(&instance.name) == *self.service)
    }

    /// An instance, if it is in the service and the caller may read it.
    fn show(&self, excerpt: &Excerpt, one: &Owner) -> Option<pb::Instance> {
        let (name, instance) = excerpt.instance(one)?;
        let is_shown = *folded(name) == *self.service
            && self.caller.reads(Resource::Services, name)
            && self.caller.reads(Resource::Nodes, &instance.node);
        is_shown.then_some(instance)
    }

    fn message(&self, index: Index) -> pb::WatchResponse {
        let resume_token = format!("{}{index}", self.prefix);
        pb::WatchResponse { resume_token, ..pb::WatchResponse::default() }
    }
}

impl Position {
    /// Receives all deltas that are published.
    fn drain(&mut self) -> Result<(), Compacted> {
        // Unconstrained, since a task that has used up its budget would find none.
        while let Some(deltas) = tokio::task::unconstrained(self.subscription.next()).now_or_never()
        {
            self.received.extend(deltas?.iter().cloned());
        }
        Ok(())
    }

    /// The members on which these rows have a bearing.
    fn touched<'a>(&self, rows: impl Iterator<Item = &'a Row>) -> BTreeSet<Owner> {
        let owners: BTreeSet<_> = rows.filter_map(Owner::of).collect();
        let covered = owners.iter().flat_map(|owner| {
            self.members.range::<Owner, _>(owner..).take_while(move |one| owner.covers(one))
        });
        covered.cloned().collect()
    }
}

/// The rows of a delta, from before and after it.
fn rows(delta: &Delta) -> impl Iterator<Item = &Row> {
    delta.changes.iter().flat_map(|change| change.before.iter().chain(&change.after))
}
