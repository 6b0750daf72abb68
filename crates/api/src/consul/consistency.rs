//! How current a read of a cluster's catalog is.
//!
//! A read first lets the mirror catch up with etcd, unless it says `?stale`. If etcd is away, it is
//! answered from the mirror and marked as stale, unless it says `?consistent`. A single daemon's
//! catalog is always current.
//!
//! A stale response has `X-Consul-KnownLeader: false`, `X-Consul-LastContact` and
//! `X-Consul-Effective-Consistency: stale`.

use std::time::Duration;

use http::{HeaderMap, HeaderValue};

use rollcall_model::duration::Period;
use rollcall_store::{Index, Store};

use crate::{
    error::{ApiError, ApiResult},
    params::Params,
};

/// For how long the catalog of a response had been without etcd; `None` if it was current.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Staleness(Option<Duration>);

impl Staleness {
    /// Makes the catalog as current as a read asks for, and at least as current as the index that the
    /// client knows.
    pub(super) async fn prepare(catalog: &Store, params: &Params, known: Index) -> ApiResult<Self> {
        let is_behind = || known > catalog.read().index();
        if !catalog.is_mirror() || (params.is_stale() && !catalog.is_stale() && !is_behind()) {
            return Ok(Self(None));
        }
        let Err(error) = Box::pin(catalog.catch_up()).await else { return Ok(Self(None)) };
        let why = error.cause();
        if catalog.is_blank() {
            return Err(ApiError::no_leader(&format!("this daemon has no catalog yet: {why}")));
        }
        if is_behind() {
            return Err(ApiError::no_leader(&format!(
                "this daemon has not seen index {known} yet: {why}"
            )));
        }
        Self(Some(catalog.staleness().unwrap_or_default())).accepted(params, &why)
    }

    /// That of a read that has blocked since it was prepared.
    pub(super) fn after_waiting(catalog: &Store, params: &Params) -> ApiResult<Self> {
        Self(catalog.staleness()).accepted(params, "etcd is unavailable")
    }

    fn accepted(self, params: &Params, why: &str) -> ApiResult<Self> {
        let Some(age) = self.0 else { return Ok(self) };
        if params.has("consistent") {
            return Err(ApiError::no_leader(&format!("no consistent read is possible: {why}")));
        }
        let longest = params.get("max_stale").and_then(|text| text.parse::<Period>().ok());
        if longest.is_some_and(|longest| !longest.get().is_zero() && longest.get() < age) {
            return Err(ApiError::no_leader(&format!(
                "the catalog is older than max_stale: {why}"
            )));
        }
        Ok(self)
    }

    pub(super) const fn is_stale(self) -> bool {
        self.0.is_some()
    }

    /// The age, which is zero for a current response.
    pub(super) fn age(self) -> Duration {
        self.0.unwrap_or_default()
    }

    /// Tells of a stale response as Consul does when it has no leader.
    pub(super) fn mark(self, headers: &mut HeaderMap) {
        if let Some(age) = self.0 {
            let millis = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
            headers.insert("x-consul-knownleader", HeaderValue::from_static("false"));
            headers.insert("x-consul-lastcontact", HeaderValue::from(millis));
            headers.insert("x-consul-effective-consistency", HeaderValue::from_static("stale"));
        }
    }
}
