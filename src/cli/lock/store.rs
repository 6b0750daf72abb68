//! The daemon operations that a lock needs: sessions, and keys held by them.

use std::time::Duration;

use anyhow::Context as _;
use http::StatusCode;
use serde::{Deserialize, Serialize};

use super::super::{
    client::{self, Call, Client},
    kv::{self, Pair},
};

/// The flags that mark a key as a lock, the same as in Consul's Go client.
pub(super) const LOCK_FLAGS: u64 = 3_304_740_253_564_472_344;

/// The operations of the daemon that locks need. Tests replace it.
pub(super) trait Store {
    /// Creates a session and returns its id.
    fn create(&self, session: &NewSession) -> impl Future<Output = anyhow::Result<String>>;

    /// Resets a session's TTL.
    fn renew(&self, session: &str) -> impl Future<Output = anyhow::Result<Renewal>>;

    /// Destroys a session and releases everything it holds.
    fn destroy(&self, session: &str) -> impl Future<Output = anyhow::Result<()>>;

    /// Reads a key with strong consistency; with `since`, waits for a change first.
    fn read(&self, key: &str, since: Option<Since>) -> impl Future<Output = anyhow::Result<State>>;

    /// Acquires the key for the session; returns false if that is not possible now.
    fn acquire(&self, claim: &Claim) -> impl Future<Output = anyhow::Result<bool>>;

    /// Releases the key; returns false if the session does not hold it.
    fn release(&self, claim: &Claim) -> impl Future<Output = anyhow::Result<bool>>;
}

/// A session to create.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct NewSession {
    name: String,
    #[serde(rename = "TTL")]
    ttl: String,
    lock_delay: String,
    behavior: &'static str,
    /// Empty. With the default, a cluster ends the session as soon as its daemon fails, while the
    /// holder counts on a whole TTL and cannot be told.
    node_checks: &'static [&'static str],
}

impl NewSession {
    pub(super) fn new(
        name: &str,
        ttl: impl Into<Duration>,
        lock_delay: impl Into<Duration>,
    ) -> Self {
        Self {
            name: name.to_owned(),
            ttl: client::duration(ttl.into()),
            lock_delay: client::duration(lock_delay.into()),
            behavior: "release",
            node_checks: &[],
        }
    }
}

/// A session's claim to a key.
#[derive(Debug, Clone)]
pub(super) struct Claim {
    pub(super) key: String,
    pub(super) session: String,
    /// A description of the holder, written as the key's value.
    pub(super) holder: String,
}

/// The result of renewing a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Renewal {
    Renewed,
    Gone,
}

/// The last known index, and how long to wait for a newer one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Since {
    pub(super) index: u64,
    pub(super) wait: Duration,
}

/// A key, if it exists, and the index at which it was read.
#[derive(Debug)]
pub(super) struct State {
    pub(super) pair: Option<Pair>,
    pub(super) index: u64,
}

impl State {
    /// The session that holds the key.
    pub(super) fn session(&self) -> Option<&str> {
        self.pair.as_ref()?.session.as_deref().filter(|session| !session.is_empty())
    }
}

impl Store for Client {
    async fn create(&self, session: &NewSession) -> anyhow::Result<String> {
        #[derive(Deserialize)]
        #[serde(rename_all = "UPPERCASE")]
        struct Created {
            id: String,
        }
        let body = serde_json::to_vec(session)?;
        let answer = self.call(&Call::put("/v1/session/create", body)).await?;
        Ok(answer.json::<Created>()?.id)
    }

    async fn renew(&self, session: &str) -> anyhow::Result<Renewal> {
        let path = format!("/v1/session/renew/{}", client::escape(session));
        let answer = self.call(&Call::put(&path, "")).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(Renewal::Gone);
        }
        answer.success()?;
        Ok(Renewal::Renewed)
    }

    async fn destroy(&self, session: &str) -> anyhow::Result<()> {
        let path = format!("/v1/session/destroy/{}", client::escape(session));
        self.call(&Call::put(&path, "")).await?.success().map(drop)
    }

    async fn read(&self, key: &str, since: Option<Since>) -> anyhow::Result<State> {
        // Without an explicit wait, the daemon waits five minutes.
        let wait = since.map_or(Duration::ZERO, |since| since.wait.max(Duration::from_millis(1)));
        let index = since.map(|since| since.index.to_string());
        let millis = since.map(|_| format!("{}ms", wait.as_millis()));
        let path = kv::path(
            key,
            [("consistent", Some(String::new())), ("index", index), ("wait", millis)],
        );
        // The daemon adds up to a sixteenth to the wait.
        let call = Call::get(&path).patient(wait + wait / 16);
        let answer = self.call(&call).await?;
        let index = answer.index;
        let pair = kv::pair(answer)?;
        Ok(State { pair, index: index.context("the response has no X-Consul-Index")? })
    }

    async fn acquire(&self, claim: &Claim) -> anyhow::Result<bool> {
        claim_by(self, claim, "acquire").await
    }

    async fn release(&self, claim: &Claim) -> anyhow::Result<bool> {
        claim_by(self, claim, "release").await
    }
}

async fn claim_by(client: &Client, claim: &Claim, verb: &str) -> anyhow::Result<bool> {
    let (session, flags) = (Some(claim.session.clone()), Some(LOCK_FLAGS.to_string()));
    let path = kv::path(&claim.key, [(verb, session), ("flags", flags)]);
    client.call(&Call::put(&path, claim.holder.clone())).await?.json()
}
