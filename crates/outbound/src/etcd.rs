//! A client of etcd's v3 API.
//!
//! A call goes to the member that answered last, and to each other one at most once (`pool`). It
//! does not wait for an election: whether to try again is the caller's decision, for which an
//! [`Error`] says whether a write may have been applied. Leases (`lease`) and each watch (`follow`)
//! have connections of their own, so that a large answer delays neither.

use std::{sync::Arc, time::Duration};

use prost::Message as _;
use tokio::sync::watch;

pub mod compare;
mod config;
mod error;
mod follow;
mod lease;
mod member;
pub mod op;
pub mod pb;
mod pool;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

use self::pool::{Kind, Pool};
pub use self::{
    config::Config,
    error::Error,
    follow::{Follow, Update},
    lease::Lease,
};
use super::proxy::Proxies;

const READ: Kind = Kind { timeout: Duration::from_secs(3), may_repeat: true };
const WRITE: Kind = Kind { timeout: Duration::from_secs(5), may_repeat: false };
const PAGE: Kind = Kind { timeout: Duration::from_secs(15), may_repeat: true };

/// The size that pages of a list aim at. etcd 3.4 counts all remaining keys for each page, so small
/// pages make a list quadratic.
const PAGE_BYTES: usize = 8 << 20;
/// The keys of the first page, whose values may all be as large as etcd allows.
const FIRST_PAGE: usize = 128;

/// A client of one etcd cluster. It connects when it is first used.
#[derive(Debug, Clone)]
pub struct Client {
    calls: Arc<Pool>,
    leases: Arc<Pool>,
    is_full: watch::Sender<bool>,
}

/// The keys of a range at one revision, in order.
#[derive(Debug, Clone, PartialEq)]
pub struct Listing {
    pub revision: i64,
    pub kvs: Vec<pb::KeyValue>,
}

/// A range of keys as etcd takes it.
#[derive(Debug, Clone)]
struct Keys {
    key: Vec<u8>,
    range_end: Vec<u8>,
}

impl Keys {
    fn one(key: impl Into<Vec<u8>>) -> Self {
        Self { key: key.into(), range_end: Vec::new() }
    }

    fn prefix(prefix: impl Into<Vec<u8>>) -> Self {
        let prefix = prefix.into();
        let range_end = prefix_end(&prefix);
        // No key is empty.
        Self { key: if prefix.is_empty() { vec![0] } else { prefix }, range_end }
    }

    fn request(self) -> pb::RangeRequest {
        pb::RangeRequest { key: self.key, range_end: self.range_end, ..Default::default() }
    }

    /// The cheapest linearizable read that whoever may read these keys may make.
    fn ping(&self) -> pb::RangeRequest {
        pb::RangeRequest { key: self.key.clone(), count_only: true, ..Default::default() }
    }
}

/// The `range_end` of all keys that begin with `prefix`.
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let Some(last) = prefix.iter().rposition(|byte| *byte < u8::MAX) else { return vec![0] };
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    end
}

impl Client {
    /// One that connects directly.
    #[cfg(any(test, feature = "testing"))]
    pub fn new(config: &Config) -> Result<Self, String> {
        Self::through(config, &Proxies::default())
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn set_full(&self, is_full: bool) {
        self.is_full.send_replace(is_full);
    }

    pub fn through(config: &Config, proxies: &Proxies) -> Result<Self, String> {
        let proxies = proxies.for_etcd();
        let members = config.destinations()?.into_iter().map(|to| to.through(&proxies));
        Ok(Self::of(Pool::new(members.collect(), config.login()?)))
    }

    /// A client of the same cluster that shares nothing with this one.
    pub fn independent(&self) -> Self {
        Self::of(self.calls.independent())
    }

    fn of(calls: Pool) -> Self {
        Self {
            leases: Arc::new(calls.separate()),
            calls: Arc::new(calls),
            is_full: watch::Sender::default(),
        }
    }

    pub async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse, Error> {
        self.calls.call(READ, |to| to.range(request.clone())).await
    }

    /// A key, and the revision at which it was read.
    pub async fn get(&self, key: impl Into<Vec<u8>>) -> Result<(Option<pb::KeyValue>, i64), Error> {
        let request = Keys::one(key).request();
        let mut response = self.range(request).await?;
        Ok((response.kvs.pop(), response.revision()))
    }

    pub async fn txn(&self, request: pb::TxnRequest) -> Result<pb::TxnResponse, Error> {
        let result = self.calls.call(WRITE, |to| to.txn(request.clone())).await;
        if result.as_ref().is_err_and(Error::is_full) {
            self.is_full.send_if_modified(|is_full| !std::mem::replace(is_full, true));
        }
        result
    }

    /// True from a write that etcd had no space for until [`Client::test_space`] finds some.
    pub fn is_full(&self) -> watch::Receiver<bool> {
        self.is_full.subscribe()
    }

    /// Finds out whether etcd has space for this key, and writes nothing.
    pub async fn test_space(&self, key: &str) {
        if self.try_write(key).await.is_ok() {
            self.is_full.send_if_modified(std::mem::take);
        }
    }

    /// Fails as a write of this key would, and writes nothing.
    pub async fn try_write(&self, key: &str) -> Result<(), Error> {
        // No key has that revision, but etcd counts the cost of a branch that it does not take.
        let (compare, success) =
            (vec![compare::mod_revision(key, i64::MAX)], vec![op::put(key, "")]);
        self.txn(pb::TxnRequest { compare, success, failure: Vec::new() }).await.map(drop)
    }

    /// Lists the keys that begin with `prefix`, and then watches them.
    pub fn follow(&self, prefix: impl Into<Vec<u8>>) -> Follow {
        Follow::new(self.calls.separate(), Keys::prefix(prefix))
    }

    /// Like [`Client::follow`], for one key.
    pub fn follow_key(&self, key: impl Into<Vec<u8>>) -> Follow {
        Follow::new(self.calls.separate(), Keys::one(key))
    }
}

async fn list_at(pool: &Pool, keys: Keys, revision: i64) -> Result<Listing, Error> {
    let mut request = pb::RangeRequest { revision, ..keys.request() };
    let (mut kvs, mut limit) = (Vec::new(), FIRST_PAGE);
    loop {
        request.limit = i64::try_from(limit).unwrap_or(i64::MAX);
        let page = match pool.call(PAGE, |to| to.range(request.clone())).await {
            Err(Error::TooLarge(_)) if limit > FIRST_PAGE => {
                limit = FIRST_PAGE;
                continue;
            }
            result => result?,
        };
        let next = page.kvs.last().filter(|_| page.more).map(|kv| [&kv.key[..], &[0]].concat());
        limit = (limit * PAGE_BYTES / page.encoded_len().max(1)).clamp(8, limit * 16);
        kvs.extend(page.kvs);
        let Some(next) = next else { return Ok(Listing { revision, kvs }) };
        request.key = next;
    }
}
