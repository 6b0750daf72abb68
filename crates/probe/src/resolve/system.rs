//! The system's resolver: `getaddrinfo`, as used by all other programs on the host, with
//! `/etc/hosts`, search domains and `nsswitch.conf`.
//!
//! It can block a thread for any length of time, so the number of concurrent lookups is limited; if
//! none is free, a probe waits within its own timeout. A lookup continues even if nobody is waiting
//! for it any more, and later requests for the same name wait for it instead of starting another.
//! So a name whose servers are slow takes one slot, however often it is probed. Lookups for checks
//! registered through the API get at most half of the slots, so that they cannot keep names in the
//! configuration from being resolved.

use std::{
    collections::HashMap,
    io,
    net::{IpAddr, ToSocketAddrs as _},
    sync::Arc,
};

use arcstr::ArcStr;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    task,
};

use rollcall_model::sync::Mutex;

use super::names::Miss;
use crate::fault;

/// Maximum number of concurrent lookups, over all probes. Lower than the number of blocking threads
/// of a prober thread, so that a dead resolver leaves some for other work.
const MAX_RUNNING: usize = 64;

/// How many addresses musl's `getaddrinfo` returns at most (`MAXADDRS`); it drops the rest.
const MUSL_MAX: usize = 48;

/// The result of a lookup.
type Found = Result<Vec<IpAddr>, Miss>;

/// Lookups in progress, by name; their results go to everybody who waits.
type UnderWay = Mutex<HashMap<ArcStr, watch::Receiver<Option<Found>>>>;

/// Resolves names with the system's resolver.
#[derive(Debug, Clone)]
pub(super) struct System {
    under_way: Arc<UnderWay>,
    permits: Arc<Semaphore>,
    /// Further slots to acquire, for callers that may not take all.
    share: Option<Arc<Semaphore>>,
    /// The function that looks up a name. Blocks.
    asking: fn(&str) -> io::Result<Vec<IpAddr>>,
}

/// Held by whoever starts a lookup; the lookup ends when it is dropped.
struct Leader {
    under_way: Arc<UnderWay>,
    name: ArcStr,
    published: watch::Sender<Option<Found>>,
}

impl Drop for Leader {
    fn drop(&mut self) {
        self.under_way.lock().remove(&self.name);
    }
}

impl Default for System {
    fn default() -> Self {
        Self {
            under_way: Arc::default(),
            permits: Arc::new(Semaphore::new(MAX_RUNNING)),
            share: None,
            asking: getaddrinfo,
        }
    }
}

impl System {
    /// The counterpart for checks registered through the API, with half of the slots.
    pub(super) fn for_api(&self) -> Self {
        Self {
            under_way: Arc::default(),
            permits: Arc::clone(&self.permits),
            share: Some(Arc::new(Semaphore::new(MAX_RUNNING / 2))),
            asking: self.asking,
        }
    }

    /// The addresses of a name, according to the system.
    pub(super) async fn find(&self, name: &ArcStr) -> Found {
        loop {
            let (leader, mut published) = self.join(name);
            let is_leader = leader.is_some();
            if let Some(leader) = leader {
                self.begin(leader).await?;
            }
            let published =
                published.wait_for(Option::is_some).await.ok().and_then(|found| found.clone());
            match published {
                Some(found) => return found,
                None if is_leader => return Err(ours(name, "the lookup was aborted")),
                // Whoever was to start the lookup has given up, so try again.
                None => {}
            }
        }
    }

    /// Joins the lookup of a name. If none is in progress, the caller becomes its leader and must
    /// start it.
    fn join(&self, name: &ArcStr) -> (Option<Leader>, watch::Receiver<Option<Found>>) {
        let mut under_way = self.under_way.lock();
        if let Some(published) = under_way.get(name) {
            return (None, published.clone());
        }
        let (published, waits) = watch::channel(None);
        under_way.insert(name.clone(), waits.clone());
        let (under_way, name) = (Arc::clone(&self.under_way), name.clone());
        (Some(Leader { under_way, name, published }), waits)
    }

    /// Like [`Self::find`], but fails if addresses may be missing.
    pub(super) async fn find_all(&self, name: &ArcStr) -> Found {
        let found = self.find(name).await?;
        if cfg!(target_env = "musl") && found.len() >= MUSL_MAX {
            let advice = "the C library returns at most 48 addresses; set `dial.resolver`";
            return Err(ours(name, advice));
        }
        Ok(found)
    }

    /// Starts a lookup as soon as a slot is free, which it holds until it ends.
    async fn begin(&self, leader: Leader) -> Result<(), Miss> {
        let closed = |_| ours(&leader.name, "the resolver is closed");
        let share = match &self.share {
            Some(share) => Some(place(share).await.map_err(closed)?),
            None => None,
        };
        let place = place(&self.permits).await.map_err(closed)?;
        let asking = self.asking;
        drop(task::spawn_blocking(move || {
            let found = judge(&leader.name, asking(&leader.name));
            leader.published.send_replace(Some(found));
            drop((leader, place, share));
        }));
        Ok(())
    }
}

async fn place(of: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, tokio::sync::AcquireError> {
    Arc::clone(of).acquire_owned().await
}

fn getaddrinfo(name: &str) -> io::Result<Vec<IpAddr>> {
    Ok((name, 0).to_socket_addrs()?.map(|address| address.ip()).collect())
}

fn ours(name: &str, text: &str) -> Miss {
    Miss::Ours(format!("cannot resolve `{name}`: {text}"))
}

/// Interprets the result of `getaddrinfo`: either the name has no address, or nothing is known. The
/// standard library preserves only the text of an error, so this recognises the texts of
/// `EAI_NONAME` and `EAI_NODATA` in glibc and musl. No other error counts against the target by
/// itself.
fn judge(name: &str, answer: io::Result<Vec<IpAddr>>) -> Found {
    const ABSENT: [&str; 4] = [
        "Name or service not known",
        "No address associated with hostname",
        "Name does not resolve",
        "Name has no usable address",
    ];
    let error = match answer {
        Ok(found) if found.is_empty() => {
            return Err(Miss::Absent(format!("`{name}` has no address")));
        }
        Ok(found) => return Ok(found),
        Err(error) => error,
    };
    let text = error.to_string();
    if fault::is_shortage(&error) {
        return Err(ours(name, &text));
    }
    let miss = if ABSENT.iter().any(|it| text.contains(it)) { Miss::Absent } else { Miss::Unknown };
    Err(miss(format!("cannot resolve `{name}`: {text}")))
}

#[cfg(test)]
mod tests;
