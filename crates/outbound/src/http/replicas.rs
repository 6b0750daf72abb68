//! Talks to every address of a name, for servers whose replicas do not share what they are sent.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use bytes::Bytes;
use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use http::{HeaderMap, Method, Response};
use tokio::time::{Instant, timeout};

use rollcall_model::sync::Mutex;

use super::{
    Client, Connections, Error, exchange,
    names::{MAX_AGE, Resolver},
};

/// Most addresses of a name that are used.
const MAX_REPLICAS: usize = 32;

/// How long the others are waited for once one has accepted.
const STRAGGLER_WAIT: Duration = Duration::from_secs(1);

/// For how long one that has used up that time is not waited for again, so that it cannot slow down a backlog.
const STRAGGLER_PAUSE: Duration = Duration::from_secs(5);

/// A post that at least one replica has accepted.
#[derive(Debug)]
pub struct Posted<T> {
    /// That of the lowest address, so that it mostly comes from the same replica.
    pub answer: T,
    /// Whether a replica has missed it that has accepted earlier ones.
    pub is_partial: bool,
    /// If a replica is back, since when it has missed posts.
    pub missed_since: Option<Instant>,
}

/// The addresses that a name has or has lately had.
#[derive(Debug, Default)]
pub(super) struct Replicas(Mutex<BTreeMap<SocketAddr, Replica>>);

#[derive(Debug, Default)]
struct Replica {
    connections: Connections,
    accepted: Option<Instant>,
    missed_since: Option<Instant>,
    straggled: Option<Instant>,
}

impl Client {
    /// Like [`Self::post_json`], to all addresses at once. One is enough, since a name may have addresses at which
    /// nothing listens, as `localhost` often has. Through a proxy there is only one.
    pub async fn post_json_to_all(&self, body: Vec<u8>) -> Result<Posted<Response<String>>, Error> {
        let to = &self.destination;
        let Some(host) = to.url.domain().filter(|_| to.proxy.is_none()) else {
            let answer = self.post_json(body).await?;
            return Ok(Posted { answer, is_partial: false, missed_since: None });
        };
        let body = Bytes::from(body);
        let post = |address, connections: &mut Connections| {
            self.post_once(connections.pool(to, &Resolver::Fixed(address)), body.clone())
        };
        self.ready().await;
        self.call(|| async {
            let found = self.resolver.find(host).await;
            let addresses = found.map_err(|why| Error::Connect(format!("dns error: {why}")))?;
            self.replicas.post(addresses, post).await
        })
        .await
    }

    /// What the addresses that have been posted to answer to a `GET` with this parameter. Failures are left out, and
    /// do not count against the destination, which may allow only posts.
    pub async fn get_from_all(&self, (name, value): (&str, &str)) -> Vec<Bytes> {
        let mut to = self.destination.clone();
        to.url.query_pairs_mut().append_pair(name, value);
        let mut pools: Vec<_> = (self.replicas.0.lock().iter_mut())
            .map(|(address, it)| it.connections.pool(&to, &Resolver::Fixed(*address)))
            .collect();
        if pools.is_empty() {
            pools.push(self.pool());
        }
        let to = &to;
        let get = |pool| async move {
            let request = to.request(Method::GET, HeaderMap::new(), Bytes::new()).ok()?;
            let answer =
                to.attempt(&pool, request).await.ok().filter(|it| it.status().is_success())?;
            Some(exchange::read_body(answer).await.ok()?.into_body())
        };
        let answers = join_all(pools.into_iter().map(|pool| timeout(to.timeout, get(pool)))).await;
        answers.into_iter().flatten().flatten().collect()
    }
}

impl Replicas {
    async fn post<T, F: Future<Output = Result<T, Error>>>(
        &self,
        mut addresses: Vec<SocketAddr>,
        post: impl Fn(SocketAddr, &mut Connections) -> F,
    ) -> Result<Posted<T>, Error> {
        addresses.sort_unstable();
        addresses.dedup();
        addresses.truncate(MAX_REPLICAS);
        let (began, mut awaited, mut posts) = (Instant::now(), Vec::new(), FuturesUnordered::new());
        self.0.lock().retain(|address, it| {
            addresses.contains(address) || it.accepted.is_some_and(|at| at.elapsed() < MAX_AGE)
        });
        for &address in &addresses {
            let mut all = self.0.lock();
            let replica = all.entry(address).or_default();
            let posting = post(address, &mut replica.connections);
            posts.push(async move { (address, posting.await) });
            if replica.straggled.is_none_or(|at| at.elapsed() >= STRAGGLER_PAUSE) {
                awaited.push(address);
            }
        }
        let mut results = BTreeMap::new();
        while !results.values().any(Result::is_ok) && !posts.is_empty() {
            results.extend(posts.next().await);
        }
        let rest = async {
            while awaited.iter().any(|it| !results.contains_key(it)) {
                results.extend(posts.next().await);
            }
        };
        _ = timeout(STRAGGLER_WAIT, rest).await;

        let (mut is_partial, mut missed_since) = (false, None);
        let is_accepted = results.values().any(Result::is_ok);
        for (address, replica) in self.0.lock().iter_mut().filter(|_| is_accepted) {
            if results.get(address).is_some_and(Result::is_ok) {
                (replica.accepted, replica.straggled) = (Some(began), None);
                missed_since = replica.missed_since.take().into_iter().chain(missed_since).min();
            } else {
                replica.missed_since.get_or_insert(began);
                is_partial |= replica.accepted.is_some() && addresses.contains(address);
            }
            if awaited.contains(address) && !results.contains_key(address) {
                replica.straggled = Some(Instant::now());
            }
        }
        // Of failures, a server's answer says more than a refused connection.
        let best = results.into_values().min_by_key(|it| it.as_ref().err().map(Error::is_unsent));
        let answer = best.ok_or_else(|| Error::Connect("the name has no address".to_owned()))??;
        Ok(Posted { answer, is_partial, missed_since })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn all_get_a_post_and_none_holds_up_the_others() {
        let (replicas, start) = (Replicas::default(), Instant::now());
        // Each letter is an address, which accepts, is slow, refuses, hangs or is not listed. Then follow the
        // milliseconds of the post, whether it is partial, and the second since which one that is back has missed any.
        for (second, world, expected) in [
            (0, "asr", Some((500, false, None))),
            (10, "ahr", Some((1000, true, None))),
            (12, "ahr", Some((0, true, None))),
            (20, "asr", Some((500, false, Some(10)))),
            (30, "rrr", None),
            (40, "-aa", Some((0, false, Some(0)))),
            (50, "aaa", Some((0, false, Some(40)))),
        ] {
            tokio::time::sleep_until(start + Duration::from_secs(second)).await;
            let listed = (0..).zip(world.chars()).filter(|(_, it)| *it != '-');
            let listed = listed.map(|(port, _)| SocketAddr::from(([127, 0, 0, 1], port)));
            let post = |address: SocketAddr, _: &mut Connections| async move {
                match world.as_bytes()[usize::from(address.port())] {
                    b'r' => return Err(Error::Connect(String::new())),
                    b's' => sleep(Duration::from_millis(500)).await,
                    b'h' => std::future::pending().await,
                    _ => {}
                }
                Ok(())
            };
            let began = Instant::now();
            let seen = replicas.post(listed.collect(), post).await.ok().map(|it| {
                let since = it.missed_since.map(|at| (at - start).as_secs());
                (began.elapsed().as_millis(), it.is_partial, since)
            });
            assert_eq!(seen, expected, "{world} at {second} s");
        }
    }
}
