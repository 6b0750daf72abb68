//! Tells people of incidents and notices, in a chat or on a pager.
//!
//! `plan` compares an `audience`'s `view` of the present incidents with what it was told last, and `wording` words the
//! difference; `notices` does both for what is no outage. A message waits in the outbox as data; `format` makes the
//! body when it is sent, so that no key is ever stored. Until then, `backlog` keeps it up to date.

use std::{path::PathBuf, sync::Arc};

use http::Response;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

mod acknowledged;
mod aliases;
mod audience;
mod backlog;
mod format;
mod message;
mod notices;
mod plan;
mod sample;
mod standby;
mod successors;
mod template;
#[cfg(any(test, feature = "testing"))]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod urgency;
mod view;
mod wording;

use rollcall_model::clock;
use rollcall_monitor::{
    incidents::{Incidents, TICK},
    notices::Notices,
};
use rollcall_outbound::http::{Client, Error};
use rollcall_runtime::metrics::outbound::Outbound as Metrics;

pub use self::{
    audience::Audience,
    format::Format,
    message::{Account, Severity, Summary},
    standby::Standby,
};
use self::{
    backlog::Attention,
    message::Event,
    notices::{NoticePlan, Outlook},
    plan::Plan,
};
pub(crate) use self::{
    message::{Message, whole_seconds},
    notices::certificate_title,
    template::Template,
    urgency::{Urgency, idle_mention},
    wording::{inert, lasted},
};
use super::{
    delivery::{Delivery, Receiver},
    observed::{Observed, SURVEY_EVERY},
    stall::{self, Stall},
    witness::Witness,
};

/// The task of one webhook with a format.
#[derive(Debug)]
pub struct Announcer {
    pub incidents: Incidents,
    /// The source of notices, unless a hub tells of them.
    pub observed: Option<Arc<Observed>>,
    pub audience: Audience,
    /// In a cluster, only the leader sends.
    pub standby: Option<Standby>,
}

/// A receiver of messages.
#[derive(Debug)]
pub struct Messenger {
    pub client: Client,
    pub format: Format,
    pub urgency: Urgency,
    /// The name of the cluster or site, with which titles begin.
    pub site: Option<String>,
}

impl Announcer {
    /// Continues with the receiver's `file`.
    pub async fn run(
        mut self,
        messenger: Messenger,
        file: PathBuf,
        metrics: &Metrics,
        stop: CancellationToken,
    ) {
        let name = messenger.client.name();
        let delivery = Delivery::open(name, file, metrics.notifications(name)).await;
        self.deliver(&delivery, &messenger, &stop).await;
    }

    async fn deliver(
        &mut self,
        delivery: &Delivery<Message>,
        receiver: &impl Receiver<Message>,
        stop: &CancellationToken,
    ) {
        let name = &self.audience.name.clone();
        let incidents = &self.incidents.clone();
        let receiver = &Witness { receiver, name, incidents, news_of: Message::news };
        let following = stop.run_until_cancelled(self.follow(delivery));
        // In this order, so that the outbox is revised after a start or a stall before any of it is sent.
        tokio::join!(biased; following, delivery.run(receiver, stop));
    }

    async fn follow(&mut self, delivery: &Delivery<Message>) {
        // Waiting reminders fall due again at once, and must not pass for what a new address has been told.
        if !self.incidents.present().is_warming_up {
            delivery.revise(|waiting| backlog::revise(waiting, Attention::NotNeeded));
        }
        let told: Vec<_> = {
            let outbox = delivery.outbox();
            outbox.subjects().filter_map(|key| outbox.latest(key)).cloned().collect()
        };
        let mut notice_plan = NoticePlan::new(&told);
        let mut plan = Plan::new(told.into_iter(), clock::now().millis());
        // A channel without a sender has no notices, and never wakes the loop.
        let (_, closed) = watch::channel(None);
        let mut notices =
            self.observed.as_ref().map_or(closed, |observed| observed.notices.subscribe());
        if let Some(standby) = &mut self.standby {
            standby.resume(delivery);
        }
        let mut changes = self.incidents.changes();
        let mut stall = Stall::default();
        loop {
            self.catch_up(&mut stall, delivery).await;
            let latest = notices.borrow_and_update().clone();
            if let Some(latest) = latest {
                delivery.extend(self.notices_due(&mut notice_plan, &latest));
            }
            let present = Arc::clone(&changes.borrow_and_update());
            let due = plan.next(&present, &self.audience, clock::now().millis());
            match &mut self.standby {
                Some(standby) => standby.pass_on(due, &present, delivery),
                None => delivery.extend(due),
            }
            delivery.revise(|waiting| backlog::revise(waiting, plan.attention(&waiting[0].key)));
            // A daemon of a cluster is never idle, so that a stall shows as a late tick.
            let is_idle = !present.history.is_active() && self.standby.is_none();
            tokio::select! {
                () = stall.ended() => {}
                Ok(()) = changes.changed() => {}
                Ok(()) = notices.changed() => {}
                () = sleep(TICK), if !is_idle => {}
                () = sleep(SURVEY_EVERY), if !notice_plan.is_idle() => {}
            }
        }
    }

    /// After a stall, waits until the cluster's state is known again. Meanwhile another daemon may have become the
    /// leader, and told of ends and relapses.
    async fn catch_up(&mut self, stall: &mut Stall, delivery: &Delivery<Message>) {
        let Some(standby) = &mut self.standby else { return };
        while stall.notice() {
            standby.step_back(delivery);
            stall.expect(Instant::now() + stall::CATCH_UP);
            sleep(stall::CATCH_UP).await;
        }
        stall.expect(Instant::now() + TICK);
    }

    fn notices_due(&mut self, plan: &mut NoticePlan, notices: &Notices) -> Vec<Arc<Message>> {
        let due = plan.next(&Outlook {
            notices,
            profiles: &self.incidents.present().profiles,
            audience: &self.audience,
            leaders: self.standby.as_ref().and_then(Standby::leaders_notices).as_ref(),
            is_muted: &|service| self.incidents.mutes.cover(service),
            withholds_warning: &|service| self.incidents.withholds_warning(service),
            is_shared: &|service| {
                self.observed.as_ref().is_some_and(|observed| observed.is_shared(service))
            },
            now: clock::now().millis(),
        });
        if let Some(standby) = &mut self.standby {
            standby.notices = plan.topics(notices);
        }
        due
    }
}

impl Messenger {
    /// Posts a message. If the receiver refuses its content, it gets a second try without what is not essential.
    pub(crate) async fn post(&self, message: &Message) -> Result<Response<String>, Error> {
        let message = &message.as_of(clock::now().millis()).into_owned().at(self.site.as_deref());
        let body = self.format.render(message, &self.urgency);
        let error = match self.client.post_json(body.clone().into_bytes()).await {
            Err(error) if error.is_about_content() => error,
            result => return result,
        };
        let plain = self.format.render_without_extras(message);
        let Some(plain) = plain.filter(|plain| *plain != body) else { return Err(error) };
        let answer = self.client.post_json(plain.into_bytes()).await?;
        warn!(receiver = self.client.name(), %error, "A message was only accepted without its link, mention and priority");
        Ok(answer)
    }
}

impl Receiver<Message> for Messenger {
    async fn ready(&self) {
        self.client.ready().await;
    }

    async fn send(&self, batch: &[Arc<Message>]) -> Result<(), Error> {
        for message in batch.iter().filter(|message| self.format.takes(message)) {
            // Only a new incident rings at PagerDuty, and the key of a resolved one opens a new one.
            if message.bookkeeping.rings_again && matches!(self.format, Format::PagerDuty { .. }) {
                self.post(&message.closed(Event::Ended)).await?;
            }
            self.post(message).await?;
        }
        Ok(())
    }
}
