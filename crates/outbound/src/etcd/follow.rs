//! Lists keys and then watches them, through disconnects and compactions.
//!
//! A silent watch is checked with a linearizable read, which only a member in touch with the quorum
//! answers. etcd's progress requests would not do: before 3.4.25 their answers overtake events, and
//! some later versions do not answer a watch that has had no event.

use std::{collections::VecDeque, fmt, time::Duration};

use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    Error, Keys, Listing, READ,
    error::Failure,
    list_at,
    member::{Connection, Responses},
    pb,
    pool::Pool,
};

/// How long a watch may be silent before the member is checked.
const SILENCE: Duration = Duration::from_secs(1);
/// The least time between the starts of two attempts to watch.
const RETRY: Duration = Duration::from_millis(500);
/// The same after a refusal: a login costs etcd a tenth of a second of CPU time.
const RETRY_REFUSED: Duration = Duration::from_secs(5);

/// What has become of the keys.
#[derive(Debug, Clone, PartialEq)]
pub enum Update {
    /// These are all: at first, after a compaction, and after etcd has been restored from a backup,
    /// when the revision may be lower than before. It also ends a [`Update::CutOff`].
    Listed(Listing),
    /// All events of the next revision that has any.
    Changed { revision: i64, events: Vec<pb::Event> },
    /// Changes do not arrive. This is repeated after each failed attempt.
    CutOff(Error),
    /// Changes arrive again, beginning with those that were missed.
    Resumed,
}

/// The updates of a range of keys. Nothing is asked of etcd while nobody waits for the next.
pub struct Follow(BoxStream<'static, Update>);

impl Follow {
    pub(super) fn new(pool: Pool, keys: Keys) -> Self {
        let state = State {
            pool,
            keys,
            position: None,
            watch: None,
            ready: VecDeque::new(),
            not_before: None,
        };
        let updates = stream::unfold(state, |mut state| async move {
            let update = state.next().await;
            Some((update, state))
        });
        Self(updates.boxed())
    }

    /// Cancel-safe.
    pub async fn next(&mut self) -> Update {
        self.0.next().await.expect("the stream has no end")
    }
}

impl fmt::Debug for Follow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Follow").finish_non_exhaustive()
    }
}

struct State {
    pool: Pool,
    keys: Keys,
    /// Up to where all updates have been made.
    position: Option<Position>,
    watch: Option<Watch>,
    ready: VecDeque<Update>,
    /// The earliest time for the next attempt to watch.
    not_before: Option<Instant>,
}

#[derive(Clone, Copy)]
struct Position {
    cluster: u64,
    revision: i64,
}

struct Watch {
    member: usize,
    responses: Responses,
}

impl State {
    async fn next(&mut self) -> Update {
        loop {
            if let Some(update) = self.ready.pop_front() {
                return update;
            }
            let result = match self.watch.take() {
                Some(watch) => self.receive(watch).await,
                None => self.start().await,
            };
            let Err(error) = result else { continue };
            if error == Error::Compacted {
                (self.position, self.not_before) = (None, None);
            } else if matches!(error, Error::Refused(_)) {
                self.not_before = Some(Instant::now() + RETRY_REFUSED);
            }
            self.ready.push_back(Update::CutOff(error));
        }
    }

    /// Starts to watch, after a list unless the watch can go on where the last one ended.
    async fn start(&mut self) -> Result<(), Error> {
        if let Some(time) = self.not_before {
            sleep_until(time).await;
        }
        self.not_before = Some(Instant::now() + RETRY);
        let ping = self.keys.ping();
        let header = self.pool.call(READ, |to| to.range(ping.clone())).await?.header;
        let header = header.unwrap_or_default();
        let now = Position { cluster: header.cluster_id, revision: header.revision };
        let from = match self.position {
            Some(last) if last.cluster == now.cluster && last.revision <= now.revision => last,
            Some(_) | None => {
                self.position = None;
                let listing = list_at(&self.pool, self.keys.clone(), now.revision).await?;
                self.ready.push_back(Update::Listed(listing));
                *self.position.insert(now)
            }
        };
        // Not from the next revision: etcd would accept that even if it is the one that it has
        // compacted at, whose deletions are gone.
        let Keys { key, range_end } = self.keys.clone();
        let create = pb::WatchCreateRequest { key, range_end, start_revision: from.revision };
        let attempt = |to: Connection| open(to, ping.clone(), create.clone());
        let (member, responses) = self.pool.call_any(READ, attempt).await?;
        self.watch = Some(Watch { member, responses });
        if self.ready.is_empty() {
            self.ready.push_back(Update::Resumed);
        }
        Ok(())
    }

    /// Takes one response, and keeps the watch unless it has failed.
    async fn receive(&mut self, mut watch: Watch) -> Result<(), Error> {
        let (pool, member) = (&self.pool, watch.member);
        let ping = self.keys.ping();
        let result = tokio::select! {
            biased;
            result = response(&mut watch.responses) => {
                result.map_err(|failure| pool.avoid(member, failure))
            }
            failure = failure_of(pool, member, ping) => Err(failure),
        };
        for event in result.map_err(Failure::of_read)?.events {
            self.add(event);
        }
        self.watch = Some(watch);
        Ok(())
    }

    /// etcd never divides a revision between responses unless it is asked to.
    fn add(&mut self, event: pb::Event) {
        let revision = event.revision();
        if let Some(Update::Changed { revision: last, events }) = self.ready.back_mut()
            && *last == revision
        {
            events.push(event);
        } else if let Some(position) = &mut self.position
            && position.revision < revision
        {
            position.revision = revision;
            self.ready.push_back(Update::Changed { revision, events: vec![event] });
        }
    }
}

async fn open(
    to: Connection,
    ping: pb::RangeRequest,
    create: pb::WatchCreateRequest,
) -> Result<Responses, Failure> {
    // A watch would report an expired token as a lack of permission, and a compaction only
    // after it has been confirmed.
    to.clone().range(pb::RangeRequest { revision: create.start_revision, ..ping }).await?;
    let mut responses = to.watch(create).await?;
    // The first only confirms the watch.
    response(&mut responses).await?;
    Ok(responses)
}

async fn response(from: &mut Responses) -> Result<pb::WatchResponse, Failure> {
    match from.stream.message().await? {
        Some(response) if response.compact_revision != 0 => Err(Failure::Final(Error::Compacted)),
        Some(response) if response.canceled => {
            Err(Failure::Final(Error::Refused(response.cancel_reason)))
        }
        Some(response) => Ok(response),
        None => Err(Failure::Unserved("the watch has ended".into())),
    }
}

/// Checks a member until it fails.
async fn failure_of(pool: &Pool, member: usize, ping: pb::RangeRequest) -> Failure {
    let read = |to: Connection| to.range(ping.clone());
    loop {
        sleep(SILENCE).await;
        if let Err(failure) = pool.attempt(member, READ.timeout, &read).await {
            return failure;
        }
    }
}
