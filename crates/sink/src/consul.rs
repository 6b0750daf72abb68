//! Writes the published statuses of the checks that come from a Consul back to it.
//!
//! There is no queue: each round compares what Consul shows with what is published here. So a
//! status that somebody has overwritten is repaired, and what was missed while Consul was away is
//! made up for. Every write is a check-and-set, which cannot bring back a check that is gone or undo
//! a new definition, in a transaction that fails unless this daemon has the [`lock`].

mod lock;
mod plan;

use std::{collections::HashMap, sync::Arc, time::Duration};

use arcstr::ArcStr;
use http::StatusCode;
use serde::Deserialize;
use serde_json::Value;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use rollcall_judge::Verdict;
use rollcall_model::{
    Outcome, Reason,
    clock::{self, Timestamp},
    verbatim,
};
use rollcall_monitor::{checks::CheckTable, state::Stats};
use rollcall_outbound::consul::Api;
use rollcall_runtime::metrics::outbound::Notifications;
use rollcall_source::consul::Followed;
use rollcall_store::{Store, Topic, folded, row::Health};

use self::{
    lock::Lock,
    plan::{Attempt, Finding, Write},
};

/// The longest and the shortest time between two rounds.
const POLL: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(100);

/// Limits of one transaction, within Consul's 64 operations and 512 KiB.
const MAX_OPERATIONS: usize = 60;
const MAX_BYTES: usize = 256 << 10;

/// How long a stop waits for the lock to be released.
const RELEASE: Duration = Duration::from_secs(2);

/// The task that writes.
#[derive(Debug)]
pub struct Writer {
    pub api: Arc<Api>,
    pub lock_key: String,
    pub node: ArcStr,
    pub store: Arc<Store>,
    pub check_table: Arc<CheckTable>,
    pub metrics: Notifications,
}

/// The last attempt for each check, by the id of its row.
type Attempts = HashMap<ArcStr, Attempt>;

/// Why an operation of a transaction has failed.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Refusal {
    op_index: usize,
    what: String,
}

/// Runs operations in one transaction. Returns those that have failed, in which case none is applied.
async fn transact(api: &Api, operations: Vec<Value>) -> Result<Vec<Refusal>, String> {
    let response =
        api.put("/v1/txn", &Value::Array(operations)).await.map_err(|e| e.to_string())?;
    if response.status() != StatusCode::CONFLICT {
        return Ok(Vec::new());
    }
    let mut answer = verbatim::parse(response.body()).unwrap_or_default();
    let errors = answer.get_mut("Errors").map(Value::take).unwrap_or_default();
    let refusals: Vec<Refusal> = serde_json::from_value(errors).unwrap_or_default();
    if refusals.is_empty() { Err("the transaction is refused".into()) } else { Ok(refusals) }
}

impl Writer {
    /// Runs until `stop`, and then leaves the lock to another daemon.
    pub async fn run(self, followed: watch::Receiver<Arc<[Followed]>>, stop: CancellationToken) {
        let mut lock = Lock::new(self.lock_key.clone(), self.node.clone());
        stop.run_until_cancelled(self.write_all(followed, &mut lock)).await;
        drop(timeout(RELEASE, lock.release(&self.api)).await);
    }

    async fn write_all(&self, mut followed: watch::Receiver<Arc<[Followed]>>, lock: &mut Lock) {
        let mut published = self.store.listen(&[Topic::NodeChecks(folded(&self.node).into())]);
        let (mut attempts, mut problem) = (Attempts::new(), None);
        loop {
            let all = Arc::clone(&followed.borrow_and_update());
            match self.round(&all, lock, &mut attempts).await {
                Ok(()) if problem.take().is_some() => info!("Consul can be written to again"),
                Ok(()) => {}
                Err(error) => {
                    self.metrics.errors.inc();
                    if problem.as_ref() != Some(&error) {
                        warn!(
                            consul = self.api.name(),
                            error, "Cannot write to Consul; will retry"
                        );
                    }
                    problem = Some(error);
                    sleep(POLL).await;
                }
            }
            sleep(PAUSE).await;
            tokio::select! {
                Ok(()) = followed.changed() => {}
                () = published.changed() => {}
                () = sleep(POLL) => {}
            }
        }
    }

    async fn round(
        &self,
        all: &[Followed],
        lock: &mut Lock,
        attempts: &mut Attempts,
    ) -> Result<(), String> {
        attempts.retain(|_, attempt| attempt.is_relevant());
        let mut rest = all;
        while let Some(fence) = lock.fence(&self.api).await? {
            let (mut batch, mut operations, mut bytes) = (Vec::new(), 0, 0);
            while operations < MAX_OPERATIONS
                && bytes < MAX_BYTES
                && let Some((one, others)) = rest.split_first()
            {
                rest = others;
                let found = self.finding(one);
                let write = found.and_then(|it| Write::of(one, &it, attempts.get(&one.row)));
                if let Some(write) = write {
                    operations += write.operations.len();
                    bytes += write.operations[0].to_string().len();
                    batch.push(write);
                }
            }
            if batch.is_empty() {
                break;
            }
            if !self.commit(&fence, batch, attempts).await? {
                lock.invalidate();
                break;
            }
        }
        Ok(())
    }

    /// Writes a batch, again without what is refused. Returns whether the fence has held.
    async fn commit(
        &self,
        fence: &Value,
        mut batch: Vec<Write<'_>>,
        attempts: &mut Attempts,
    ) -> Result<bool, String> {
        while !batch.is_empty() {
            let mut operations = vec![fence.clone()];
            operations.extend(batch.iter().flat_map(|write| write.operations.clone()));
            let began = Instant::now();
            let refusals = transact(&self.api, operations).await?;
            self.metrics.latency.observe(began.elapsed().as_secs_f64());
            // The first operation is the fence.
            if refusals.iter().any(|refusal| refusal.op_index == 0) {
                return Ok(false);
            }
            let (count, mut next) = (batch.len(), 1);
            batch.retain(|write| {
                let own = next..next + write.operations.len();
                next = own.end;
                let refusal = refusals.iter().find(|refusal| own.contains(&refusal.op_index));
                // One refusal undoes the whole transaction, so the other writes are sent again.
                if refusal.is_none() && !refusals.is_empty() {
                    return true;
                }
                self.report(write, refusal);
                attempts.insert(write.followed.row.clone(), write.attempt(refusal.is_none()));
                false
            });
            if batch.len() == count {
                return Err("Consul refuses an operation that was not sent".into());
            }
        }
        Ok(true)
    }

    fn report(&self, write: &Write<'_>, refusal: Option<&Refusal>) {
        let (node, check) = (&write.followed.theirs.node, &write.followed.theirs.id);
        self.metrics.sent.inc_by(refusal.is_none().into());
        match refusal.map(|refusal| &refusal.what) {
            None if write.deregisters() => {
                let service = &write.followed.theirs.service_id;
                info!(node, service, check, "Deregistered from Consul: critical for too long");
            }
            None => debug!(node, check, status = write.status, "Status written to Consul"),
            Some(error) if error.contains("index is stale") => {
                debug!(node, check, "The check has changed in Consul meanwhile");
            }
            Some(error) => {
                self.metrics.errors.inc();
                warn!(node, check, error, "Consul refuses a status");
            }
        }
    }

    /// What is published about a check, if it rests on a current result of its present definition.
    fn finding(&self, one: &Followed) -> Option<Finding> {
        let latest = self.check_table.check(&one.key)?.slot.read_numbers();
        if !is_of_target(&latest, one.since) {
            return None;
        }
        let tables = self.store.read();
        let row = tables.check_ref(&self.node, &one.row).filter(|row| row.judged)?;
        let (status, verdict) = match row.status {
            Health::Passing => ("passing", Verdict::Passing),
            Health::Warning => ("warning", Verdict::Warning),
            Health::Critical => ("critical", Verdict::Critical),
            Health::Other => return None,
        };
        let is_confirmed = verdict == latest.verdict;
        if !is_confirmed && row.since() < one.since {
            return None;
        }
        let lasted = clock::now().since(row.since().max(one.since));
        Some(Finding { status, output: row.output().into_owned(), lasted, is_confirmed })
    }
}

/// Whether there is a current result from after `since`. What the egress policy forbids says nothing about the target.
fn is_of_target(latest: &Stats, since: Timestamp) -> bool {
    // A daemon that has stalled reports a denial as inconclusive.
    let is_denied = latest.last_outcome.and_then(Outcome::reason) == Some(Reason::Denied);
    !is_denied && !latest.stale && latest.last_conclusive >= Some(since)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_is_no_finding_even_if_the_daemon_has_stalled() {
        let at = Timestamp::from_seconds(1);
        for (outcome, is_written) in [
            (Outcome::Failure(Reason::Status), true),
            (Outcome::Inconclusive(Reason::Status), true),
            (Outcome::Failure(Reason::Denied), false),
            (Outcome::Inconclusive(Reason::Denied), false),
        ] {
            let latest = Stats {
                last_outcome: Some(outcome),
                last_conclusive: Some(at),
                ..Stats::default()
            };
            assert_eq!(is_of_target(&latest, at), is_written, "{outcome:?}");
        }
    }
}
