//! Follows a service by a registry's watch, which it resumes after each interruption.

use std::{collections::BTreeMap, convert::Infallible};

use tokio::{sync::watch, time::sleep};
use tonic::Status;

use crate::{
    Instance,
    backoff::{Backoff, LONGEST},
    proto,
    registry::{Outcome, Registry, ended, in_time},
};

type Lists = watch::Sender<Outcome<Vec<Instance>>>;

/// Publishes the healthy instances with each change, and the error with each failure. Never returns.
pub(super) async fn follow(registry: &Registry, service: &str, lists: &Lists) {
    let mut watch = Watch {
        request: proto::WatchRequest { service: service.to_owned(), resume_token: String::new() },
        healthy: BTreeMap::new(),
        backoff: Backoff::up_to(LONGEST),
    };
    loop {
        let Err(status) = Box::pin(watch.run(registry, lists)).await;
        registry.note(lists, Err(registry.error(&status)));
        sleep(watch.backoff.pause()).await;
    }
}

struct Watch {
    request: proto::WatchRequest,
    /// By node and id.
    healthy: BTreeMap<(String, String), Instance>,
    backoff: Backoff,
}

impl Watch {
    async fn run(&mut self, registry: &Registry, lists: &Lists) -> Result<Infallible, Status> {
        let (mut client, request) = (registry.connect(), registry.request(self.request.clone()));
        let mut messages = in_time(client.watch(request)).await?.into_inner();
        let mut message = in_time(messages.message()).await?;
        self.backoff.reset();
        loop {
            self.apply(message.ok_or_else(ended)?);
            registry.note(lists, Ok(self.healthy.values().cloned().collect()));
            message = messages.message().await?;
        }
    }

    fn apply(&mut self, message: proto::WatchResponse) {
        if message.snapshot {
            self.healthy.clear();
        }
        for gone in message.removed {
            self.healthy.remove(&(gone.node.to_lowercase(), gone.id));
        }
        for one in message.changed {
            let key = (one.node.to_lowercase(), one.id.clone());
            match callable(one) {
                Some(instance) => self.healthy.insert(key, instance),
                None => self.healthy.remove(&key),
            };
        }
        self.request.resume_token = message.resume_token;
    }
}

/// The instance, if it is healthy and has a port.
fn callable(one: proto::Instance) -> Option<Instance> {
    let is_healthy = matches!(one.health(), proto::Health::Passing | proto::Health::Warning);
    let port = u16::try_from(one.port).ok().filter(|port| is_healthy && *port > 0)?;
    let meta = one.meta.into_iter().collect();
    Some(Instance { id: one.id, host: one.address, port, tags: one.tags, meta, is_local: false })
}
