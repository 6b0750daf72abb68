//! Sends the tests of `rollcall notify test`: a sample to every receiver, or a page to those of one service.
//!
//! They go past the outboxes, so that each receiver's answer can be shown, and a failed test is not repeated.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
use bytes::Bytes;
use futures_util::future::{join, join_all};
use http::{HeaderMap, Method, Response};

use rollcall_model::{Cause, CheckKey, Status, Transition, clock, duration::Period};
use rollcall_monitor::{authority::Ruling, checks::Check, events::Event, profiles::Profile};
use rollcall_outbound::{
    Outbound,
    http::{Client, Destination, Error},
};

use super::{
    AlertingConfig, Hook,
    alertmanager::sample::{self, Fate},
    messages::{Message, Messenger, Severity},
    recipients::{Recipient, Recipients},
    webhook::Encode,
};

/// The receivers of a configuration, with their files as they were read for it.
#[derive(Debug)]
pub struct Samples {
    pub recipients: Recipients,
    /// One for each of the webhooks in `recipients`.
    pub hooks: Vec<Hook>,
    pub alertmanagers: Vec<Destination>,
    pub dead_mans_switch: Option<Destination>,
    pub alerting: AlertingConfig,
    pub node_name: String,
    pub site: Option<String>,
    /// Whether the daemon is an agent whose hub sends the pages.
    pub has_hub: bool,
    pub outbound: Outbound,
    pub encode: Encode,
}

/// The outage of a service that a test pretends.
#[derive(Debug)]
pub struct TestPage {
    pub service: ArcStr,
    pub profile: Profile,
    /// A warning if the service can only get tickets from this daemon.
    pub severity: Severity,
    /// One of its checks here, and a ruling on it. Its alerts take their labels from these.
    pub check: Option<Arc<Check>>,
    pub ruling: Option<Ruling>,
    pub is_in_cluster: bool,
}

/// What has become of the test for one receiver.
#[derive(Debug)]
pub struct Reply {
    /// Such as `webhook 1 (slack)`.
    pub receiver: String,
    /// Only the host and the port, since the rest of a URL may be secret.
    pub address: String,
    /// Whether the receiver has accepted it, and is not known to hold it back.
    pub is_delivered: bool,
    pub text: String,
}

impl Reply {
    fn new(receiver: String, to: &Destination, answer: Result<Response<String>, Error>) -> Self {
        let is_delivered = answer.is_ok();
        let text = match answer {
            Ok(answer) if answer.body().is_empty() => format!("accepted: {}", answer.status()),
            Ok(answer) => format!("accepted: {}: {}", answer.status(), answer.body()),
            Err(error) => format!("failed: {error}"),
        };
        Self { receiver, address: to.address(), is_delivered, text }
    }
}

impl Samples {
    /// Sends a sample to every receiver and resets the dead man's switch, or sends it to the `only` webhook of this number.
    pub async fn send_to_all(&self, only: Option<usize>) -> Vec<Reply> {
        let outbound = &self.outbound.unmetered();
        let webhooks = self.recipients.webhooks.iter();
        let webhooks = webhooks.filter(|webhook| only.is_none_or(|only| only == webhook.number));
        let webhooks = join_all(webhooks.map(|webhook| self.sample_to(webhook, outbound)));
        if only.is_some() {
            return webhooks.await;
        }
        let alertmanagers = (1..).zip(&self.alertmanagers).map(|(number, to)| async move {
            let client = Client::for_notifications(to.clone(), outbound);
            let posted = client.post_json_to_all(sample::without_service(&self.alerting)).await;
            Reply::new(format!("Alertmanager {number}"), to, posted.map(|posted| posted.answer))
        });
        let switch = self.dead_mans_switch.iter().map(|to| async move {
            let client = Client::for_notifications(to.clone(), outbound).without_retries();
            let answer = client.send(Method::GET, HeaderMap::new(), Bytes::new()).await;
            let answer = answer.map(|answer| answer.map(|_| String::new()));
            Reply::new("dead man's switch".to_owned(), to, answer)
        });
        let (webhooks, (alertmanagers, switch)) =
            join(webhooks, join(join_all(alertmanagers), join_all(switch))).await;
        webhooks.into_iter().chain(alertmanagers).chain(switch).collect()
    }

    /// Sends a page and its end to those who would get the real one.
    pub async fn page(&self, page: &TestPage) -> Vec<Reply> {
        let outbound = &self.outbound.unmetered();
        // No two tests share a pager's incident or a group of alerts, even if they begin together.
        let id = &format!("test-{:08x}", rand::random::<u32>());
        let webhooks = self.recipients.told_of(&page.service, &page.profile.labels, page.severity);
        let webhooks = webhooks.map(|webhook| self.page_to(webhook, page, id, outbound));
        let alertmanagers = (1..).zip(&self.alertmanagers).map(|(number, to)| async move {
            let client = Client::for_notifications(to.clone(), outbound);
            let alert = sample::of_page(page, id, &self.alerting, &self.node_name);
            let answer = client.post_json_to_all(alert).await.map(|posted| posted.answer);
            let mut reply = Reply::new(format!("Alertmanager {number}"), to, answer);
            if reply.is_delivered {
                let fate = Fate::read(&client, id).await;
                reply.is_delivered = !fate.is_held_back();
                reply.text = format!("{}; {fate}", reply.text);
            }
            reply
        });
        let (webhooks, alertmanagers) = join(join_all(webhooks), join_all(alertmanagers)).await;
        webhooks.into_iter().chain(alertmanagers).collect()
    }

    async fn sample_to(&self, webhook: &Recipient, outbound: &Outbound) -> Reply {
        let hook = &self.hooks[webhook.number - 1];
        let Some(messenger) = self.messenger(hook, outbound) else {
            let client = Client::for_notifications(hook.destination.clone(), outbound);
            let body = (self.encode)(&transition()).to_string().into_bytes();
            return Reply::new(
                webhook.to_string(),
                &hook.destination,
                client.post_json(body).await,
            );
        };
        let [opened, ended] = Message::samples(&self.node_name, self.alerting.links().overview());
        // A chat has nothing open that an end would close.
        let ended = messenger.format.keeps_state().then_some(&ended);
        open_and_end(webhook, hook, &messenger, &opened, ended).await
    }

    async fn page_to(
        &self,
        webhook: &Recipient,
        page: &TestPage,
        id: &str,
        outbound: &Outbound,
    ) -> Reply {
        let hook = &self.hooks[webhook.number - 1];
        let messenger = self.messenger(hook, outbound).expect("only chats and pagers get pages");
        let link = self.alerting.links().service(&page.service);
        let [opened, ended] = Message::of_test_page(page, id, &self.node_name, link);
        let mut reply = open_and_end(webhook, hook, &messenger, &opened, Some(&ended)).await;
        if webhook.delay > Duration::ZERO {
            let delay = Period::from(webhook.delay);
            reply.text = format!("{}; it hears of a real outage after {delay}", reply.text);
        }
        reply
    }

    /// `None` for a webhook of transitions.
    pub(super) fn messenger(&self, hook: &Hook, outbound: &Outbound) -> Option<Messenger> {
        Some(Messenger {
            format: hook.format.clone()?,
            client: Client::for_notifications(hook.destination.clone(), outbound),
            urgency: hook.urgency.clone(),
            site: self.site.clone(),
        })
    }
}

/// Posts a test and its end. The reply says if the test may have stayed open.
async fn open_and_end(
    webhook: &Recipient,
    hook: &Hook,
    messenger: &Messenger,
    opened: &Message,
    ended: Option<&Message>,
) -> Reply {
    let answer = Box::pin(messenger.post(opened)).await;
    // A receiver that has not answered may have taken it all the same.
    let is_refused =
        answer.as_ref().is_err_and(|error| error.is_unsent() || error.status().is_some());
    let mut reply = Reply::new(webhook.to_string(), &hook.destination, answer);
    if let Some(ended) = ended.filter(|_| !is_refused)
        && let Err(error) = Box::pin(messenger.post(ended)).await
    {
        reply.is_delivered = false;
        reply.text =
            format!("{}; its end failed, so it may still be open there: {error}", reply.text);
    }
    reply
}

/// A change to `passing`, since no later one would end a failure.
fn transition() -> Event {
    let valid = "the name is valid";
    let transition = Transition {
        service: "rollcall-test".parse().expect(valid),
        key: CheckKey {
            instance: "rollcall-test".parse().expect(valid),
            check: "test".parse().expect(valid),
        },
        from: Status::Unknown,
        to: Status::Passing,
        at: clock::now(),
        cause: Cause::Operator { reason: "only a test".into() },
    };
    Event { sequence: 0, transition }
}
