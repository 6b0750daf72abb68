//! Follows a service: by the registries' API, else by DNS, else from the last known list.

mod cache;
mod dns;
mod stream;

use std::{collections::HashSet, sync::Arc, time::Duration};

use tokio::{
    sync::{oneshot, watch},
    time::sleep,
};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{debug, info};

use self::cache::Cache;
use crate::{
    Error, Instance, Pick, balancer::Balancer, client::Settings, instance::DATACENTER,
    registry::Outcome,
};

/// How often DNS is asked while the first registry is unavailable.
const DNS_INTERVAL: Duration = Duration::from_secs(2);

/// Where the first registry's list comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Its API, which reports each change at once.
    Api,
    /// DNS, since the API is unavailable.
    Dns,
    /// Memory or disk, since nothing else answers.
    Cache,
}

/// The healthy instances of a service, kept up to date until the last clone is dropped.
#[derive(Debug, Clone)]
pub struct Discovery {
    service: Arc<str>,
    list: watch::Receiver<(Source, Arc<[Instance]>)>,
    balancer: Arc<Balancer>,
    _stop: Arc<DropGuard>,
}

impl Discovery {
    pub(crate) async fn start(settings: Arc<Settings>, service: &str) -> Result<Self, Error> {
        let (sender, list) = watch::channel((Source::Cache, Arc::from([])));
        let (service, balancer) = (Arc::<str>::from(service), Arc::<Balancer>::default());
        let follower = Follower {
            cache: settings.cache_dir.as_deref().map(|directory| Cache::new(directory, &service)),
            settings,
            service: Arc::clone(&service),
            own: None,
            others: None,
            list: sender,
            balancer: Arc::clone(&balancer),
        };
        let (stop, (started, start)) = (CancellationToken::new(), oneshot::channel());
        crate::spawn(stop.clone().run_until_cancelled_owned(Box::pin(follower.run(started))));
        let this = Self { service, list, balancer, _stop: Arc::new(stop.drop_guard()) };
        start.await.unwrap_or_else(|_| Err(Error::NoInstance(this.service.to_string())))?;
        Ok(this)
    }

    /// The instances that both registries list.
    pub fn instances(&self) -> Arc<[Instance]> {
        Arc::clone(&self.list.borrow().1)
    }

    /// Where the first registry's list comes from at the moment.
    pub fn source(&self) -> Source {
        self.list.borrow().0
    }

    /// Waits until the instances or their source have changed since this last returned.
    pub async fn changed(&mut self) {
        if self.list.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Picks the instance for a call, in any protocol. [`Channel`](crate::Channel) does so for gRPC
    /// and HTTP.
    ///
    /// Instances that are not ejected come first, then local ones, then those with the fewest calls in
    /// flight; equals take turns.
    pub fn pick(&self) -> Result<Pick, Error> {
        self.balancer.pick().ok_or_else(|| Error::NoInstance(self.service.to_string()))
    }
}

/// The task behind a [`Discovery`].
struct Follower {
    settings: Arc<Settings>,
    service: Arc<str>,
    cache: Option<Cache>,
    /// The last known list of the first registry.
    own: Option<Vec<Instance>>,
    /// The last known list of the second.
    others: Option<Vec<Instance>>,
    list: watch::Sender<(Source, Arc<[Instance]>)>,
    balancer: Arc<Balancer>,
}

type Lists = watch::Receiver<Outcome<Vec<Instance>>>;

impl Follower {
    async fn run(mut self, started: oneshot::Sender<Result<(), Error>>) {
        let (settings, service) = (Arc::clone(&self.settings), Arc::clone(&self.service));
        let (first, second) = (watch::Sender::new(None), watch::Sender::new(None));
        let following_second = async {
            if let Some(registry) = &settings.second {
                stream::follow(registry, &service, &second).await;
            }
        };
        tokio::join!(
            stream::follow(&settings.first, &service, &first),
            following_second,
            self.combine(first.subscribe(), second.subscribe(), started),
        );
    }

    /// Publishes a list whenever a source has news, and tells `started` when the first is complete.
    async fn combine(
        &mut self,
        mut first: Lists,
        mut second: Lists,
        started: oneshot::Sender<Result<(), Error>>,
    ) {
        let mut started = Some(started);
        loop {
            let (own, others) =
                (first.borrow_and_update().clone(), second.borrow_and_update().clone());
            let awaits_second = self.settings.second.is_some() && others.is_none();
            if let Some(Ok(others)) = others {
                self.others = Some(others);
            } else if let (Some(Ok(own)), Some(stale)) = (&own, &mut self.others) {
                // These are back at the first registry, which alone can tell when they fail.
                let back: HashSet<_> = own.iter().map(Instance::address).collect();
                stale.retain(|one| !back.contains(&one.address()));
            }
            let is_down = matches!(own, Some(Err(_)));
            if let Some(own) = own {
                let error = own.as_ref().err().cloned();
                self.update(own.ok()).await;
                if let Some(result) = self.start(error, awaits_second)
                    && let Some(started) = started.take()
                {
                    // The caller may have stopped waiting.
                    drop(started.send(result));
                }
            }
            tokio::select! {
                _ = first.changed() => {}
                _ = second.changed() => {}
                () = sleep(DNS_INTERVAL), if is_down => {}
            }
        }
    }

    /// How the start has gone, given the first registry's error; `None` if that is still open.
    fn start(&self, error: Option<Error>, awaits_second: bool) -> Option<Result<(), Error>> {
        match error {
            Some(refused @ Error::Refused { .. }) => Some(Err(refused)),
            _ if awaits_second && self.list.borrow().1.is_empty() => None,
            Some(error) if self.own.is_none() && self.others.is_none() => Some(Err(error)),
            Some(_) | None => Some(Ok(())),
        }
    }

    /// Publishes the list of the first registry's API, or else that of the best fallback.
    async fn update(&mut self, listed: Option<Vec<Instance>>) {
        let (source, fresh) = match listed {
            Some(listed) => (Source::Api, Some(listed)),
            None => self.fall_back().await,
        };
        let is_new = fresh.is_some() && fresh != self.own;
        if is_new {
            self.own = fresh;
        }
        let list = merged(
            self.own.as_deref().unwrap_or_default(),
            self.others.as_deref().unwrap_or_default(),
            self.settings.datacenter.as_deref(),
        );
        if self.list.borrow().0 != source {
            info!(service = &*self.service, ?source, "Following a service");
        }
        let next: (Source, Arc<[Instance]>) = (source, list.into());
        if *self.list.borrow() != next {
            self.balancer.set(&next.1);
            self.list.send_replace(next);
        }
        if let (true, Some(cache), Some(own)) = (is_new, &self.cache, &self.own) {
            cache.save(own).await;
        }
    }

    /// Asks DNS. If that has no answer, the last known list stays.
    async fn fall_back(&mut self) -> (Source, Option<Vec<Instance>>) {
        if let (None, Some(cache)) = (&self.own, &self.cache) {
            self.own = cache.load().await;
        }
        if let Some((server, domain)) = &self.settings.dns {
            let known = self.own.as_deref().unwrap_or_default();
            let name = format!("{}.service.{}.", self.service, domain.trim_matches('.'));
            match Box::pin(dns::look_up(*server, &name, known)).await {
                Ok(found) => return (Source::Dns, Some(found)),
                Err(error) => debug!(name, %error, "DNS has no answer"),
            }
        }
        (Source::Cache, None)
    }
}

/// The instances of both registries, each address once.
fn merged(own: &[Instance], others: &[Instance], datacenter: Option<&str>) -> Vec<Instance> {
    let mut seen = HashSet::new();
    let all = own.iter().map(|one| (one, true)).chain(others.iter().map(|one| (one, false)));
    let unique = all.filter(|(one, _)| seen.insert((one.host.clone(), one.port)));
    let placed = unique.map(|(one, is_own)| {
        let names = datacenter.zip(one.meta.get(DATACENTER));
        let is_local = names.map_or(is_own, |(ours, its)| ours.eq_ignore_ascii_case(its));
        Instance { is_local, ..one.clone() }
    });
    placed.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_is_local_by_its_metadata_or_else_by_its_registry() {
        let at = |port, datacenter: Option<&str>| {
            let meta = datacenter.iter().map(|name| (DATACENTER.to_owned(), (*name).to_owned()));
            Instance { port, meta: meta.collect(), ..Instance::default() }
        };
        let own = [at(1, None), at(2, Some("west"))];
        let others = [at(1, None), at(3, None), at(4, Some("east"))];
        let local = |datacenter| -> Vec<_> {
            merged(&own, &others, datacenter).iter().map(|one| (one.port, one.is_local)).collect()
        };
        assert_eq!(local(Some("east")), [(1, true), (2, false), (3, false), (4, true)]);
        assert_eq!(local(None), [(1, true), (2, true), (3, false), (4, false)]);
    }
}
