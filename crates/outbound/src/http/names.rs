//! The last known addresses of receivers, so that people can be told while DNS is down.
//!
//! Probes keep theirs for minutes, and forget a name that does not exist, since they have to give a verdict on it.
//! A notification has nothing to lose by trying, so here every failed lookup counts alike.

use std::{
    collections::{BTreeSet, HashMap},
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::future::{BoxFuture, FutureExt as _, Shared, join_all};
use hyper_util::client::legacy::connect::dns;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::warn;

use rollcall_model::sync::Mutex;

/// How long a lookup is waited for if there are addresses to fall back on. Its answer is also reused for so long.
const LOOKUP_WAIT: Duration = Duration::from_secs(1);

/// For how long an address is tried after the resolver has last given it.
pub(super) const MAX_AGE: Duration = Duration::from_secs(24 * 3600);

/// How often a name is looked up in advance, and how often while it has no known address.
const LEARN_EVERY: Duration = Duration::from_secs(300);
const RETRY_EVERY: Duration = Duration::from_secs(15);

/// Addresses with the port 0, or why there are none.
type Answer = Result<Vec<SocketAddr>, String>;

type Lookup = BoxFuture<'static, Answer>;

/// Clones share what they know.
#[derive(Debug, Clone, Default)]
pub struct Names(Arc<Mutex<HashMap<String, Name>>>);

#[derive(Debug, Default)]
struct Name {
    /// The latest lookup, with when it began. There is one at a time, since each holds a thread.
    lookup: Option<(Shared<Lookup>, Instant)>,
    known: Option<(Vec<SocketAddr>, Instant)>,
}

/// How a connection finds the addresses of its server, or of its proxy.
#[derive(Debug, Clone)]
pub(super) enum Resolver {
    System,
    Remembering(Names),
    Fixed(SocketAddr),
}

impl Names {
    /// Keeps the addresses of these hosts up to date, and forgets all others. Never returns.
    pub async fn learn(&self, hosts: &BTreeSet<String>) {
        self.0.lock().retain(|host, _| hosts.contains(host));
        let follow = async |host: &String| {
            let mut is_known = true;
            loop {
                let answer = self.find(host, || look_up(host)).await;
                // A misspelt name would otherwise show only when there is an outage to tell of.
                if is_known && let Err(error) = &answer {
                    warn!(host, error, "Cannot resolve the host of a receiver; will retry");
                }
                is_known = answer.is_ok();
                sleep(if is_known { LEARN_EVERY } else { RETRY_EVERY }).await;
            }
        };
        join_all(hosts.iter().map(follow)).await;
        std::future::pending::<()>().await;
    }

    /// The addresses that a host was last found at, without a lookup.
    pub(super) fn known(&self, host: &str) -> Vec<SocketAddr> {
        let mut all = self.0.lock();
        let Some(name) = all.get_mut(host) else { return Vec::new() };
        name.take_answer();
        name.known.clone().map(|(addresses, _)| addresses).unwrap_or_default()
    }

    async fn find(&self, host: &str, start: impl FnOnce() -> Lookup) -> Answer {
        let ((lookup, began), known) = {
            let mut all = self.0.lock();
            let name = all.entry(host.to_owned()).or_default();
            name.take_answer();
            let lookup = name.lookup.get_or_insert_with(|| (start().shared(), Instant::now()));
            (lookup.clone(), name.known.clone().filter(|(_, at)| at.elapsed() < MAX_AGE))
        };
        let Some((known, _)) = known else { return lookup.await };
        Ok(timeout_at(began + LOOKUP_WAIT, lookup).await.ok().and_then(Result::ok).unwrap_or(known))
    }
}

impl Name {
    /// Keeps what the latest lookup has found, also if nobody has waited for it.
    fn take_answer(&mut self) {
        let Some((lookup, began)) = self.lookup.clone() else { return };
        let Some(answer) = lookup.now_or_never() else { return };
        if let Ok(addresses) = answer {
            self.known = Some((addresses, began));
        }
        self.lookup.take_if(|_| began.elapsed() >= LOOKUP_WAIT);
    }
}

impl Resolver {
    pub(super) async fn find(&self, host: &str) -> Answer {
        match self {
            Self::System => look_up(host).await,
            Self::Remembering(names) => names.find(host, || look_up(host)).await,
            Self::Fixed(address) => Ok(vec![*address]),
        }
    }
}

impl tower::Service<dns::Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = String;
    type Future = BoxFuture<'static, Result<Self::Response, String>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), String>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: dns::Name) -> Self::Future {
        let own = self.clone();
        async move { Ok(own.find(name.as_str()).await?.into_iter()) }.boxed()
    }
}

fn look_up(host: &str) -> Lookup {
    let lookup = tokio::net::lookup_host((host.to_owned(), 0));
    async move { Ok(lookup.await.map_err(|error| error.to_string())?.collect()) }.boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_last_addresses_stand_in_for_a_lookup_that_fails_or_hangs() {
        let names = Names::default();
        let answer = |last: Option<u8>| {
            last.map(|it| vec![SocketAddr::from(([127, 0, 0, it], 0))]).ok_or(String::new())
        };
        // The seconds before a lookup and of it, what it finds, what is used, and after how many seconds.
        for (pause, takes, finds, expected) in [
            (0, 0, None, (None, 0)),
            (5, 4, Some(1), (Some(1), 4)),
            (5, 0, Some(2), (Some(2), 0)),
            (7200, 0, None, (Some(2), 0)),
            (5, 30, Some(3), (Some(2), 1)),
            // That lookup still hangs, so no other begins. Its answer counts when it comes.
            (5, 0, Some(9), (Some(2), 0)),
            (30, 0, None, (Some(3), 0)),
            (86_400, 0, None, (None, 0)),
        ] {
            sleep(Duration::from_secs(pause)).await;
            let start = || sleep(Duration::from_secs(takes)).map(move |()| answer(finds)).boxed();
            let began = Instant::now();
            let found = names.find("chat", start).await;
            assert_eq!((found, began.elapsed().as_secs()), (answer(expected.0), expected.1));
        }
    }
}
