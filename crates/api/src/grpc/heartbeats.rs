//! A stream of heartbeats, whose end hints that its sender is gone.

use std::{collections::HashMap, sync::Arc};

use futures_util::{Stream, stream};
use http::Extensions;
use tokio::time::Instant;
use tonic::{Status, Streaming};

use rollcall_store::row::Health;

use super::{
    calls::{Calls, write},
    pb,
};
use crate::{auth::Caller, overload::Kind, places::Place};

/// One stream. Dropping it gives the hint, unless the daemon has ended it.
pub(super) struct Heartbeats {
    calls: Arc<Calls>,
    request: Extensions,
    /// When the last heartbeat of each check was recorded; `None` while one is being recorded.
    recorded_at: HashMap<String, Option<Instant>>,
    _place: Place,
}

impl Heartbeats {
    pub(super) const CALL: &'static str = "rollcall.v1.Registry/Heartbeat";

    pub(super) fn new(calls: Arc<Calls>, request: Extensions, place: Place) -> Self {
        Self { calls, request, recorded_at: HashMap::new(), _place: place }
    }

    /// Records and answers each heartbeat, until one is refused.
    pub(super) fn answer(
        self,
        incoming: Streaming<pb::HeartbeatRequest>,
    ) -> impl Stream<Item = Result<pb::HeartbeatResponse, Status>> {
        stream::try_unfold((self, incoming), async |(mut this, mut incoming)| {
            let Some(heartbeat) = incoming.message().await? else { return Ok(None) };
            let check_id = heartbeat.check_id.clone();
            if let Err(refused) = this.record(heartbeat).await {
                // A refusal says nothing about the sender's health.
                this.recorded_at.clear();
                return Err(refused);
            }
            Ok(Some((pb::HeartbeatResponse { check_id }, (this, incoming))))
        })
    }

    async fn record(&mut self, heartbeat: pb::HeartbeatRequest) -> Result<(), Status> {
        let _permit = self.calls.limiter.admit(Kind::Heartbeat, &self.request)?;
        let id = heartbeat.check_id.clone();
        if let Err(denied) = Caller::of(&self.request).require_own_check(&self.calls.view, &id) {
            return Err(self.calls.refuse(&self.request, Self::CALL, denied).await);
        }
        let status = match heartbeat.health() {
            pb::Health::Passing => Health::Passing,
            pb::Health::Warning => Health::Warning,
            pb::Health::Critical => Health::Critical,
            pb::Health::Unspecified => return Err(Status::invalid_argument("health is required")),
        };
        self.recorded_at.insert(id.clone(), None);
        let agent = Arc::clone(&self.calls.view.agent);
        let work = async move {
            agent.heartbeats.record(&heartbeat.check_id, status, &heartbeat.output).await
        };
        write(&self.calls, &self.request, Self::CALL, work).await?;
        self.recorded_at.insert(id, Some(Instant::now()));
        Ok(())
    }
}

impl Drop for Heartbeats {
    fn drop(&mut self) {
        if self.calls.stop.is_cancelled() || Caller::of(&self.request).is_revoked() {
            return;
        }
        for (id, last) in &self.recorded_at {
            self.calls.view.agent.heartbeats.suspect(id, last.unwrap_or_else(Instant::now));
        }
    }
}
