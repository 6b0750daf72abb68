//! Large responses, built without delaying small ones.
//!
//! Building a response of many megabytes takes seconds of CPU time and a multiple of its size in memory.
//! Few of them are built at once, aside from the threads that answer all others. A client that does not
//! read its responses keeps its share of the memory for large ones, and nothing else.

use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use arcstr::ArcStr;
use bytes::Bytes;
use http::StatusCode;
use serde_json::Value;
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::block_in_place,
    time::timeout,
};

use rollcall_model::sync::Mutex;
use rollcall_store::{
    PackedCheck,
    row::{Coordinate, Map, Node, Pair, Service, Session},
};

use super::error::{ApiError, ApiResult};

/// The size in bytes from which a response is large.
const LARGE: usize = 256 << 10;

/// How many are built at once.
const AT_ONCE: usize = 2;

/// How much memory large responses may take together until they are sent, in KiB, how much of it those
/// to one client address, and how long one waits for its part.
const ROOM: usize = 512 << 10;
const SHARE: usize = ROOM / 4;
const PATIENCE: Duration = Duration::from_secs(10);

/// Where large responses are built.
#[derive(Debug)]
pub(super) struct Offload {
    turns: Semaphore,
    room: Arc<Semaphore>,
    /// What is left of each client's share. Ends with the last response to the client.
    shares: Mutex<HashMap<IpAddr, Weak<Semaphore>>>,
}

impl Default for Offload {
    fn default() -> Self {
        Self {
            turns: Semaphore::new(AT_ONCE),
            room: Arc::new(Semaphore::new(ROOM)),
            shares: Mutex::default(),
        }
    }
}

/// Memory for a large response.
#[derive(Debug)]
pub(super) struct Reservation([OwnedSemaphorePermit; 2]);

/// A body that keeps its room until it is sent.
struct Roomed {
    body: Bytes,
    _room: Reservation,
}

impl AsRef<[u8]> for Roomed {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl Reservation {
    /// Gives back what a body of this size does not need. A selection may have left little of what was
    /// expected, and a cached body keeps its room.
    pub(super) fn shrunk_to(mut self, size: usize) -> Self {
        for permit in &mut self.0 {
            drop(permit.split(permit.num_permits().saturating_sub(size >> 10)));
        }
        self
    }

    /// Keeps the room for as long as the body exists.
    pub(super) fn of(self, body: Bytes) -> Bytes {
        Bytes::from_owner(Roomed { body, _room: self })
    }
}

impl Offload {
    /// Does the work for a response of about this size, in bytes.
    pub(super) async fn run<T>(&self, size: usize, work: impl FnOnce() -> T) -> T {
        if size < LARGE {
            return work();
        }
        // It is never closed.
        let _turn = self.turns.acquire().await;
        // Only there can the thread's other tasks go on elsewhere.
        let is_shared = Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread;
        if is_shared { block_in_place(work) } else { work() }
    }

    /// Memory for a response of about this size to a client; `None` if it is small.
    pub(super) async fn room(&self, client: IpAddr, size: usize) -> ApiResult<Option<Reservation>> {
        if size < LARGE {
            return Ok(None);
        }
        let part = |most: usize| u32::try_from((size >> 10).min(most)).unwrap_or(u32::MAX);
        let wait = async {
            // In this order, clients that wait for their own share are in nobody's way.
            let own = self.share(client).acquire_many_owned(part(SHARE)).await.ok()?;
            // One that is larger is sent alone, and leaves room for smaller ones.
            let all = Arc::clone(&self.room).acquire_many_owned(part(ROOM - SHARE)).await.ok()?;
            Some(Reservation([own, all]))
        };
        timeout(PATIENCE, wait).await.ok().flatten().map(Some).ok_or_else(|| {
            let text = "too many large responses are waiting for their clients; retry later";
            ApiError::new(StatusCode::TOO_MANY_REQUESTS, text).closing()
        })
    }

    fn share(&self, client: IpAddr) -> Arc<Semaphore> {
        let mut shares = self.shares.lock();
        if let Some(share) = shares.get(&client).and_then(Weak::upgrade) {
            return share;
        }
        shares.retain(|_, share| share.strong_count() > 0);
        let share = Arc::new(Semaphore::new(SHARE));
        shares.insert(client, Arc::downgrade(&share));
        share
    }
}

/// Something that a response shows.
pub(super) trait Shown {
    /// About how many bytes of JSON it takes.
    fn size(&self) -> usize;
}

impl Shown for () {
    fn size(&self) -> usize {
        0
    }
}

impl Shown for bool {
    fn size(&self) -> usize {
        0
    }
}

impl Shown for ArcStr {
    fn size(&self) -> usize {
        self.len() + 3
    }
}

impl<T: Shown + ?Sized> Shown for Arc<T> {
    fn size(&self) -> usize {
        T::size(self)
    }
}

impl<T: Shown> Shown for Option<T> {
    fn size(&self) -> usize {
        self.as_ref().map_or(0, T::size)
    }
}

impl<T: Shown> Shown for [T] {
    fn size(&self) -> usize {
        self.iter().map(T::size).sum()
    }
}

impl<T: Shown> Shown for Vec<T> {
    fn size(&self) -> usize {
        self.as_slice().size()
    }
}

impl<A: Shown, B: Shown> Shown for (A, B) {
    fn size(&self) -> usize {
        self.0.size() + self.1.size()
    }
}

impl Shown for Pair {
    fn size(&self) -> usize {
        // Values are encoded as base64.
        150 + self.key.len() + self.value.len() / 3 * 4
    }
}

impl Shown for Map {
    fn size(&self) -> usize {
        self.iter().map(|(key, value)| key.size() + value.size()).sum()
    }
}

impl Shown for Value {
    fn size(&self) -> usize {
        match self {
            Self::Null | Self::Bool(_) | Self::Number(_) => 5,
            Self::String(text) => text.len() + 3,
            Self::Array(items) => 3 + items.size(),
            Self::Object(members) => {
                3 + members.iter().map(|(key, value)| key.len() + 3 + value.size()).sum::<usize>()
            }
        }
    }
}

impl Shown for Node {
    fn size(&self) -> usize {
        300 + self.name.len() + self.address.len() + self.tagged_addresses.size() + self.meta.size()
    }
}

impl Shown for Service {
    fn size(&self) -> usize {
        let extras = self.extras.as_deref().map_or(0, |extras| {
            let addresses = extras.tagged_addresses.iter();
            let addresses = addresses.map(|(tag, tagged)| 25 + tag.len() + tagged.address.len());
            let mesh = extras.proxy.size() + extras.connect.size() + extras.locality.size();
            addresses.sum::<usize>() + mesh
        });
        let names = self.id.len() + self.name.len() + self.address.len();
        550 + names + self.tags.size() + self.meta.size() + extras
    }
}

impl Shown for PackedCheck {
    fn size(&self) -> usize {
        400 + self.name.len() + self.text_size()
    }
}

impl Shown for Session {
    fn size(&self) -> usize {
        300 + self.name.len() + self.all_checks().map(Shown::size).sum::<usize>()
    }
}

impl Shown for Coordinate {
    fn size(&self) -> usize {
        400
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn what_takes_long_delays_nobody_else() {
        let offload = Offload::default();
        let (go, wait) = std::sync::mpsc::channel::<()>();
        let small = async {
            let small = offload.run(1, || "small").await;
            // The only thread has another one take its place.
            tokio::task::yield_now().await;
            small
        };
        let mut others = tokio::task::JoinSet::new();
        others.spawn(async move {
            tokio::time::sleep(Duration::from_millis(1)).await;
            go.send(()).unwrap();
        });
        let large = offload.run(LARGE, || wait.recv_timeout(Duration::from_secs(60)));
        assert!(large.await.is_ok(), "the other task had no thread");
        assert_eq!(small.await, "small");
    }

    #[tokio::test(start_paused = true)]
    async fn who_does_not_read_keeps_a_share_and_leaves_the_rest() {
        const ALL: usize = ROOM << 11;
        let [idle, busy] = [1, 2].map(|n| IpAddr::from([10, 0, 0, n]));
        let offload = Offload::default();
        assert!(offload.room(idle, LARGE - 1).await.unwrap().is_none());
        let body = offload.room(idle, ALL).await.unwrap().unwrap().of(Bytes::from_static(b"huge"));
        let copy = body.clone();
        drop(body);
        assert!(offload.room(idle, LARGE).await.unwrap_err().text().contains("retry later"));
        assert!(offload.room(idle, 1).await.is_ok());
        // Even while the former waits.
        let waiting = offload.room(idle, LARGE);
        let (refused, served) = tokio::join!(waiting, offload.room(busy, SHARE << 10));
        assert!(refused.is_err() && served.is_ok());
        drop(served);
        assert!(offload.room(busy, ALL).await.is_err(), "two as large would be too much");
        assert_eq!(&*copy, b"huge");
        drop(copy);
        assert!(offload.room(idle, LARGE).await.unwrap().is_some());
        assert!(offload.room(busy, ALL).await.unwrap().is_some());
        assert!(offload.shares.lock().len() <= 2);
    }
}
