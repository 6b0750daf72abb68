//! Tells people of incidents, in a chat or on a pager.
//!
//! `plan` compares a receiver's `view` of the present incidents with what it was told last, and `message`
//! words the difference. A message waits in the outbox as data; `format` makes the body when it is sent,
//! so that no key is ever stored.

use std::{path::Path, sync::Arc, time::Duration};

use http::Response;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

mod aliases;
mod format;
mod message;
mod plan;
mod standby;
mod template;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod view;

pub(crate) use self::{
    format::Format,
    message::{Message, Severity, title, whole_seconds},
    standby::Standby,
    template::Template,
    view::Audience,
};
use self::{message::Event, plan::Plan};
use super::{
    Hook,
    delivery::{self, Delivery, Receiver},
    stall::{self, Stall},
};
use crate::{
    model::clock,
    monitor::incidents::Incidents,
    outbound::http::{Client, Error},
    runtime::metrics::outbound::Outbound as Metrics,
};

/// How often the incidents are looked at while one is active, since messages also fall due by time.
const TICK: Duration = Duration::from_secs(1);

/// The task of one webhook with a format.
#[derive(Debug)]
pub(crate) struct Announcer {
    pub(crate) incidents: Incidents,
    pub(crate) audience: Audience,
    /// In a cluster, only the leader sends.
    pub(crate) standby: Option<Standby>,
}

/// A receiver of messages.
#[derive(Debug)]
pub(crate) struct Messenger {
    pub(crate) client: Client,
    pub(crate) format: Format,
}

impl Announcer {
    /// Continues with the receiver's file in `folder`. `nth` tells apart webhooks with the same URL.
    pub(crate) async fn run(
        mut self,
        messenger: Messenger,
        (hook, nth): (&Hook, usize),
        (folder, metrics): (&Path, &Metrics),
        stop: CancellationToken,
    ) {
        let file = delivery::path(folder, "messages", &hook.outbox_name(), nth);
        let name = messenger.client.name();
        let delivery = Delivery::open(name, file, metrics.notifications(name)).await;
        tokio::join!(
            stop.run_until_cancelled(self.follow(&delivery)),
            delivery.run(&messenger, &stop)
        );
    }

    async fn follow(&mut self, delivery: &Delivery<Message>) {
        let mut plan = {
            let outbox = delivery.outbox();
            let told = outbox.subjects().filter_map(|key| outbox.latest(key)).cloned();
            Plan::new(told, clock::now().millis())
        };
        if let Some(standby) = &mut self.standby {
            standby.resume(delivery);
        }
        let (mut changes, mut stall) = (self.incidents.changes(), Stall::default());
        loop {
            // Meanwhile another daemon may have become the leader, and told of the incidents' ends.
            if self.standby.is_some() && stall.notice() {
                sleep(stall::CATCH_UP).await;
            }
            let present = Arc::clone(&changes.borrow_and_update());
            let due = plan.next(&present, &self.audience, clock::now().millis());
            match &mut self.standby {
                Some(standby) => standby.pass_on(due, &present, delivery),
                None => delivery.extend(due),
            }
            let is_idle =
                !present.history.is_active() && self.standby.as_ref().is_none_or(Standby::is_idle);
            if !is_idle {
                stall.expect(Instant::now() + TICK);
            }
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = sleep(TICK), if !is_idle => {}
            }
        }
    }
}

impl Messenger {
    pub(crate) async fn post(&self, message: &Message) -> Result<Response<String>, Error> {
        self.client.post_json(self.format.render(message).into_bytes()).await
    }
}

impl Receiver<Message> for Messenger {
    async fn send(&self, batch: &[Arc<Message>]) -> Result<(), Error> {
        for message in batch.iter().filter(|message| self.format.takes(message)) {
            // Only a new incident rings there, and the key of a resolved one opens a new one.
            if message.memory.rings_again && matches!(self.format, Format::PagerDuty { .. }) {
                self.post(&message.closed(Event::Ended)).await?;
            }
            self.post(message).await?;
        }
        Ok(())
    }
}
