//! The last word to receivers that a reload has removed altogether, who would otherwise take silence for health.

use futures_util::future::{join, join_all};
use tracing::warn;

use rollcall_outbound::http::Client;

use super::{
    alertmanager::sample,
    messages::{Message, Severity},
    samples::Samples,
};

/// What is said below the title.
pub(super) const EFFECT: &str = "From now on it tells nobody of an outage, nor of the end of one that is open. If that is not intended, restore its webhooks or Alertmanagers and reload";

/// The title, without its full stop.
pub(super) fn headline(node: &str) -> String {
    format!("a reload has removed all receivers of rollcall on {node}")
}

impl Samples {
    /// Whether any of them tells people.
    pub fn reaches_people(&self) -> bool {
        !self.alertmanagers.is_empty() || self.hooks.iter().any(|it| it.format.is_some())
    }

    /// Sends it once, as a ticket. A pager gets it only if nobody else does.
    pub async fn say_farewell(&self) {
        let for_people = || self.hooks.iter().filter(|it| it.format.is_some());
        let least = for_people().map(|it| it.config.min_notice_severity()).min();
        let least = least.filter(|_| self.alertmanagers.is_empty()).unwrap_or(Severity::Warning);
        let hooks = for_people().filter(|it| it.config.min_notice_severity() <= least);
        let (message, outbound) = (&Message::farewell(&self.node_name), &self.outbound.unmetered());
        let messages =
            hooks.filter_map(|it| self.messenger(it, outbound)).map(|messenger| async move {
                (messenger.client.name().to_owned(), messenger.post(message).await)
            });
        let alerts = self.alertmanagers.iter().map(|destination| async {
            let client = Client::for_notifications(destination.clone(), outbound);
            let body = sample::farewell(&self.alerting, &self.node_name);
            (client.name().to_owned(), client.post_json(body).await)
        });
        let (messages, alerts) = join(join_all(messages), join_all(alerts)).await;
        for (receiver, answer) in messages.into_iter().chain(alerts) {
            if let Err(error) = answer {
                warn!(receiver, %error, "Cannot tell a receiver that all have been removed");
            }
        }
    }
}
