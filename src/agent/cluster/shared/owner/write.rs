//! Writes agreed verdicts to the catalog, as far as the guard and the damping permit, and keeps the
//! rows of configured instances there.
//!
//! Every write compares the claims of its slots with the tokens under which it was decided, so that a
//! daemon that has lost a slot cannot change it, however late its request arrives.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arcstr::ArcStr;
use futures_util::{FutureExt as _, future::BoxFuture};
use serde::Serialize;
use tokio::time::sleep;
use tracing::debug;

use super::{
    Answer, CHUNK, Owner,
    judge::{Case, Sources},
};
use crate::{
    agent::{
        cluster::shared::{
            Shared,
            board::{Board, encode},
            slots::Slot,
            subject::{self, NODE, Subject},
        },
        output,
        publish::{
            forecast,
            holds::{Candidate, Report},
        },
        rows,
    },
    judge::{Verdict, policy::HeldBy},
    model::{CheckId, Transition, clock},
    monitor::{checks::Registration, state::Stats},
    outbound::etcd::{compare, op},
    store::{
        Key, Tables, Tx, WriteError,
        etcd::{Failure, Fence, Fenced},
        row::{Check, Health, Index, Node, Origin, Remarks, Row},
    },
};

/// Most rows and slots in one write.
pub(super) const MAX_ROWS: usize = 250;
const MAX_SLOTS: usize = 60;

/// The pause after a write that another daemon's has overtaken, and after one that has failed.
const OVERTAKEN: Duration = Duration::from_millis(20);
const RETRY: Duration = Duration::from_millis(250);

/// The change of one row, provided that it is still as it was.
#[derive(Debug)]
pub(super) struct Edit {
    key: Key,
    seen: Option<Index>,
    /// `None` deletes it.
    row: Option<Row>,
}

/// A verdict on its way to the catalog.
#[derive(Debug)]
struct Update {
    subject: Subject,
    check: CheckId,
    verdict: Verdict,
    /// What the row will tell of it.
    stored: Verdict,
    transition: Option<Transition>,
    /// Whether it takes room that the guard has just given.
    takes_room: bool,
}

/// One write.
#[derive(Debug, Default)]
pub(super) struct Batch {
    tokens: BTreeMap<Slot, i64>,
    subjects: Vec<Subject>,
    edits: Vec<Edit>,
    updates: Vec<Update>,
}

#[derive(Debug)]
pub(super) enum Outcome {
    Committed,
    /// A claim has changed, or what the write was decided by.
    Overtaken,
    Failed(WriteError),
}

impl From<WriteError> for Outcome {
    fn from(error: WriteError) -> Self {
        Self::Failed(error)
    }
}

impl Batch {
    /// What lets only the owner of the slots write. `index` is that of the catalog which the guard knows.
    fn fence(&self, shared: &Shared, index: Index) -> Fence {
        #[derive(Serialize)]
        struct Writer<'a> {
            daemon: &'a str,
            token: i64,
        }
        let (keys, mut fence) = (&shared.keys, Fence::default());
        for (&slot, &token) in &self.tokens {
            fence.compares.push(compare::mod_revision(keys.claim(slot), token));
            fence
                .ops
                .push(op::put(keys.write(slot), encode(&Writer { daemon: &shared.name, token })));
        }
        // Otherwise each daemon could give away the same room.
        if self.updates.iter().any(|update| update.takes_room) {
            fence.compares.push(compare::unchanged_since(keys.guard(), index.cast_signed()));
            fence.ops.push(op::put(keys.guard(), ""));
        }
        fence
    }

    fn apply(&self, tx: &mut Tx<'_>) -> Result<(), Outcome> {
        let is_as_seen = |edit: &Edit| tx.row(&edit.key).map(|row| row.stamp().modify) == edit.seen;
        if !self.edits.iter().all(is_as_seen) {
            return Err(Outcome::Overtaken);
        }
        for Edit { key, row, .. } in &self.edits {
            if matches!(row, Some(Row::Service(_))) && tx.node(NODE).is_none() {
                tx.put(Node { name: NODE.into(), ..Node::default() });
            }
            match row {
                Some(row) => tx.put(row.clone()),
                None => tx.delete(key.clone()),
            };
        }
        Ok(())
    }
}

/// Whether the write with this receipt has been applied. Waits until etcd and the mirror can tell.
async fn is_applied(shared: &Shared, receipt: &str) -> bool {
    loop {
        if let Ok((found, _)) = shared.cluster.client.get(shared.keys.receipt(&shared.name)).await
            && shared.cluster.catalog.catch_up().await.is_ok()
        {
            return found.is_some_and(|kv| kv.value == receipt.as_bytes());
        }
        sleep(RETRY).await;
    }
}

/// The edit that makes a row this one; `None` if it is.
fn put(tables: &Tables, row: Row) -> Option<Edit> {
    let key = row.key();
    let existing = tables.row(&key);
    let is_same = existing.as_ref().is_some_and(|it| row.clone().stamped(it.stamp()) == *it);
    (!is_same).then(|| Edit { key, seen: existing.map(|it| it.stamp().modify), row: Some(row) })
}

fn delete(tables: &Tables, key: Key) -> Option<Edit> {
    Some(Edit { seen: Some(tables.row(&key)?.stamp().modify), key, row: None })
}

impl Owner {
    /// The next write, if any of the waiting instances needs one.
    pub(super) fn next_write(&mut self) -> Option<BoxFuture<'static, Answer>> {
        if self.unwritten.is_empty() || self.link.incarnation.is_none() {
            return None;
        }
        let batch = self.plan();
        if batch.edits.is_empty() {
            return None;
        }
        let (shared, receipt) = (Arc::clone(&self.shared), uuid::Uuid::new_v4().to_string());
        let mut fence = batch.fence(&shared, self.index);
        fence.ops.push(op::put(shared.keys.receipt(&shared.name), receipt.as_str()));
        let writing = async move {
            let catalog = &shared.cluster.catalog;
            let outcome = match catalog.transact_fenced(&fence, |tx| batch.apply(tx)).await {
                Ok(Fenced::Held { .. }) => Outcome::Committed,
                Ok(Fenced::Lost) => Outcome::Overtaken,
                Err(outcome) => outcome,
            };
            // Its transitions are this daemon's to report, even if the slots have moved by then.
            let is_unsure = matches!(&outcome, Outcome::Failed(error) if matches!(error.failure(), Some(Failure::Unknown(_))));
            if is_unsure && is_applied(&shared, &receipt).await {
                return Answer::Write(batch, Outcome::Committed);
            }
            Answer::Write(batch, outcome)
        };
        Some(writing.boxed())
    }

    fn plan(&mut self) -> Batch {
        let (agent, shared) = (Arc::clone(&self.agent), Arc::clone(&self.shared));
        let (mut batch, mut reports) = (Batch::default(), Vec::new());
        agent.publisher.shared_holds.begin();
        let (board, tables) = (shared.board.borrow(), shared.cluster.catalog.read());
        let may_delete = self.may_delete(&board);
        for _ in 0..CHUNK {
            if batch.edits.len() >= self.batch_size || batch.tokens.len() >= MAX_SLOTS {
                break;
            }
            let Some(subject) = self.unwritten.pop_first() else { break };
            // Without the claim, the next review brings it back.
            let Some(token) = self.token(&board, subject.slot) else { continue };
            let sources = Sources { board: &board, tables: &tables, subject: &subject };
            let before = batch.edits.len();
            batch
                .edits
                .extend(self.other_rows(sources, may_delete).into_iter().take(self.batch_size));
            if batch.edits.len() == before {
                self.with_cases(&subject, |owner, cases| {
                    for case in cases {
                        owner.judge(case, sources);
                        if batch.edits.len() < owner.batch_size && case.is_writable() {
                            owner.plan_status(case, sources, &mut batch, &mut reports);
                        }
                    }
                });
            }
            if batch.edits.len() > before {
                batch.tokens.insert(subject.slot, token);
                batch.subjects.push(subject);
            }
        }
        drop((board, tables));
        agent.publisher.report_holds(reports);
        batch
    }

    fn plan_status(
        &self,
        case: &mut Case,
        sources: Sources<'_>,
        batch: &mut Batch,
        reports: &mut Vec<Report>,
    ) {
        let Sources { tables, subject, .. } = sources;
        let (check, verdict) = (Arc::clone(&case.check), case.agreement.agreed);
        let Some(found) = subject.row(tables, &check.public_id()) else { return };
        let (row, own) = (found.unpack(), check.slot.read());
        let agreed = Stats { verdict, ..own.clone() };
        let candidate = Candidate { check: &check, stats: &agreed, row: &row };
        let holds = &self.agent.publisher.shared_holds;
        let decision = holds.decide(tables, &self.agent.check_table, candidate, reports);
        let Some(status) = rows::health(decision.status) else { return };
        let was_held = found.remarks().held;
        let is_judged = subject::agreed(found) != Verdict::Unknown;
        let is_held = decision.held.is_some();
        let forecast = !is_held && forecast::is_withheld(&check, &agreed, row.status);
        let before = (row.status, was_held, found.remarks().forecast);
        if is_judged && (status, is_held, forecast) == before {
            return;
        }
        // The row is not written again when only the age of a result changes.
        let fresh = Stats { stale: false, ..agreed };
        let (output, remarks) = output::worded(&case.output(&own), &fresh, decision.held);
        let remarks = Remarks { forecast, ..remarks };
        let from = case.agreement.begin_write();
        batch.updates.push(Update {
            subject: subject.clone(),
            check: check.definition.id.clone(),
            verdict,
            stored: if decision.held == Some(HeldBy::Damping) { Verdict::Passing } else { verdict },
            transition: (from != verdict).then(|| case.transition(from)),
            takes_room: status == Health::Critical && status != row.status && !was_held,
        });
        let since = if status == row.status { row.since } else { clock::now().millis() };
        let row = Check { status, judged: true, since, ..row }.with_output(output, remarks);
        batch.edits.extend(put(tables, row.run_as(check.definition.id.shared()).into()));
    }

    /// Whether all daemons have had the same configured instances for a while. Until then, what one of
    /// them lacks is not deleted.
    fn may_delete(&self, board: &Board) -> bool {
        let digest = self.configured.as_ref().map(|configured| configured.digest);
        board.daemons.values().all(|daemon| Some(daemon.configured) == digest)
            && self.link.daemons_changed.elapsed() >= self.lease_time()
    }

    /// What makes the rows of a configured instance follow the configuration, their statuses aside.
    pub(super) fn other_rows(&self, sources: Sources<'_>, may_delete: bool) -> Vec<Edit> {
        let Sources { tables, subject, .. } = sources;
        let Some(configured) = self.configured.as_ref().filter(|_| subject.is_configured()) else {
            return Vec::new();
        };
        let node = ArcStr::from(NODE);
        let Some(Registration { instance, checks }) = configured.instances.get(subject.instance())
        else {
            let key = may_delete.then(|| Key::Service(node, subject.instance().into()));
            return key.and_then(|key| delete(tables, key)).into_iter().collect();
        };
        let files = self.agent.files();
        let mut service = files.service_row(&node, instance);
        Arc::make_mut(&mut service.shape).origin = Origin::Catalog;
        let mut edits = Vec::from_iter(put(tables, service.into()));
        let mut ids = Vec::new();
        for check in checks {
            let mut row = files.check_row(&node, instance, check, clock::now());
            let existing = tables.check(NODE, &row.id);
            let shape = Arc::make_mut(&mut row.shape);
            shape.origin = Origin::Catalog;
            shape.run = existing.as_ref().map(|it| it.run.clone()).unwrap_or_default();
            ids.push(row.id.clone());
            edits.extend(put(tables, rows::going_on(row, existing.as_ref()).into()));
        }
        let existing =
            tables.instance_checks(NODE, subject.instance()).map(|row| ArcStr::from(row.id()));
        let gone = existing.filter(|id| may_delete && !ids.contains(id));
        edits.extend(gone.filter_map(|id| delete(tables, Key::Check(node.clone(), id))));
        edits
    }

    pub(super) fn written(&mut self, batch: Batch, outcome: &Outcome) {
        let (result, pause, failure) = match outcome {
            Outcome::Committed => ("committed", None, None),
            Outcome::Overtaken => ("fenced", Some(OVERTAKEN), None),
            Outcome::Failed(error) => {
                debug!(error = error.cause(), "Shared statuses not written; will retry");
                ("failed", Some(RETRY), error.failure())
            }
        };
        self.shared.metrics.writes.with_label_values(&[result]).inc();
        self.writing.end(pause);
        self.batch_size = match failure {
            Some(Failure::TooLarge(_)) => batch.edits.len().div_ceil(2),
            Some(_) | None => MAX_ROWS.min(self.batch_size * 2),
        };
        let is_committed = matches!(outcome, Outcome::Committed);
        let is_unsure = matches!(failure, Some(Failure::Unknown(_)));
        for update in batch.updates {
            self.with_cases(&update.subject, |_, cases| {
                match cases.iter_mut().find(|case| case.check.definition.id == update.check) {
                    Some(case) if is_committed => {
                        case.agreement.committed(update.verdict, update.stored);
                    }
                    Some(case) => case.agreement.failed(is_unsure.then_some(update.stored)),
                    None => {}
                }
            });
            if is_committed {
                update.transition.into_iter().for_each(|transition| self.report(transition));
            } else if update.takes_room {
                self.agent.publisher.shared_holds.discount(&update.subject.id);
            }
        }
        self.unjudged.extend(batch.subjects);
    }

    /// Has what the guard and the damping hold back decided again.
    pub(super) fn review_holds(&mut self) {
        let agent = Arc::clone(&self.agent);
        let holds = &agent.publisher.shared_holds;
        holds.begin();
        let catalog = self.shared.cluster.catalog.read();
        holds.forget_instances(|id| {
            let mut splits = id.as_str().match_indices('/').map(|(at, _)| id.as_str().split_at(at));
            !splits.any(|(node, rest)| catalog.checks_of(node, &rest[1..]).next().is_some())
        });
        drop(catalog);
        self.rechecks.extend(holds.overdue());
        for key in holds.pending() {
            let subject = self.known(&key.instance).map(|known| known.subject.clone());
            self.unwritten.extend(subject);
        }
        agent.publisher.report_holds(Vec::new());
    }
}
