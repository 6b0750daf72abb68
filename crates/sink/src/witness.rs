//! Notes in the journal of an incident which receivers have accepted its pages and tickets.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_judge::alarm::Alarm;
use rollcall_monitor::incidents::Incidents;
use rollcall_outbound::http::Error;

use super::delivery::Receiver;

/// What a notification tells a person of an incident.
#[derive(Debug)]
pub(crate) struct News {
    /// The service that it is about, or names first.
    pub(crate) service: ArcStr,
    pub(crate) alarm: Alarm,
    pub(crate) is_update: bool,
}

/// A receiver that has `news_of` look at each notification before it is sent, and notes the news once it is accepted.
pub(crate) struct Witness<'a, R, F> {
    pub(crate) receiver: &'a R,
    /// The receiver in the journal.
    pub(crate) name: &'a str,
    pub(crate) incidents: &'a Incidents,
    pub(crate) news_of: F,
}

impl<N, R, F> Receiver<N> for Witness<'_, R, F>
where
    N: Send + Sync,
    R: Receiver<N>,
    F: Fn(&N) -> Option<News> + Sync,
{
    async fn ready(&self) {
        self.receiver.ready().await;
    }

    async fn send(&self, batch: &[Arc<N>]) -> Result<(), Error> {
        let all: Vec<_> =
            batch.iter().filter_map(|notification| (self.news_of)(notification)).collect();
        self.receiver.send(batch).await?;
        for News { service, alarm, is_update } in all {
            self.incidents.note_delivery(&service, self.name, alarm, is_update);
        }
        Ok(())
    }
}
