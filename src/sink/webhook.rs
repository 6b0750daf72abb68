//! Posts every change of status to a URL, one by one and in order.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::queue::{Overflow, Queue, Receiver};
use crate::{
    model::{Cause, Status, Transition},
    monitor::events::{Event, Missed, Subscription},
    runtime::{
        metrics::outbound::Outbound as Metrics,
        outbound::{Client, Error},
    },
};

/// How many changes may wait; beyond that the oldest are dropped.
const CAPACITY: usize = 10_000;

/// One webhook.
pub(crate) struct Poster<F> {
    pub(crate) client: Client,
    /// The only services whose changes are posted; all if there are none.
    pub(crate) services: Vec<String>,
    /// Makes the JSON of a change.
    pub(crate) encode: F,
}

impl<F: Fn(&Event) -> Vec<u8> + Sync> Poster<F> {
    pub(crate) async fn run(
        self,
        mut events: Subscription,
        metrics: Metrics,
        stop: CancellationToken,
    ) {
        let metrics = metrics.notifications(self.client.name());
        let queue = Queue::new(CAPACITY, Overflow::DropFirst, metrics);
        let following = async {
            while let Some(event) = events.next().await {
                match event {
                    Ok(event) if is_wanted(&event.transition, &self.services) => {
                        queue.extend([(event.sequence, event)]);
                    }
                    Ok(_) => {}
                    Err(Missed(count)) => queue.metrics.dropped.inc_by(count),
                }
            }
        };
        // Following goes on while the queue is drained after `stop`.
        tokio::select! {
            biased;
            () = following => {}
            () = queue.deliver(&self, &stop) => {}
        }
    }
}

/// Changes of the observed status are, except that a new check passes.
fn is_wanted(transition: &Transition, services: &[String]) -> bool {
    matches!(transition.cause, Cause::Probe { .. } | Cause::Operator { .. })
        && (transition.from, transition.to) != (Status::Unknown, Status::Passing)
        && (services.is_empty() || services.iter().any(|name| name == transition.service.as_str()))
}

impl<F: Fn(&Event) -> Vec<u8> + Sync> Receiver<Arc<Event>> for Poster<F> {
    const BATCH: usize = 1;

    fn name(&self) -> &str {
        self.client.name()
    }

    async fn send(&self, batch: &[Arc<Event>]) -> Result<(), Error> {
        self.client.ready().await;
        self.client.post_json((self.encode)(&batch[0])).await
    }
}
