//! Writes agreed verdicts to the catalog, as far as the guard and the damping permit, and keeps the
//! rows of configured instances there.
//!
//! Every write compares the claims of its slots with the tokens under which it was decided, so that a
//! daemon that has lost a slot cannot change it, however late its request arrives.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arcstr::ArcStr;
use serde::Serialize;
use tracing::debug;

use rollcall_agent::{
    output,
    publish::{
        self,
        holds::{Candidate, Report},
    },
    rows,
    upkeep::maintenance::Plan,
};
use rollcall_judge::{Verdict, policy::HeldBy};
use rollcall_model::{CheckId, Transition, clock};
use rollcall_monitor::{checks::Registration, state::Stats};
use rollcall_outbound::etcd::{compare, op};
use rollcall_store::{
    Key, Tables, Tx, WriteError,
    etcd::{Failure, Fence},
    row::{Check, Health, Index, Node, Origin, Row},
};

use super::{
    CHUNK, Owner, Request,
    judge::{Case, Duty, Sources},
};
use crate::shared::{
    Context,
    board::{Board, encode},
    maintenance,
    slots::Slot,
    subject::{self, NODE, Subject},
};

/// Most rows and slots in one write.
pub(super) const MAX_ROWS: usize = 250;
const MAX_SLOTS: usize = 60;

/// The pause after a write that another daemon's has overtaken, and after one that has failed.
const OVERTAKEN: Duration = Duration::from_millis(20);
pub(in crate::shared) const RETRY: Duration = Duration::from_millis(250);

/// The change of one row, provided that it is still as it was.
#[derive(Debug, Clone)]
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
pub(in crate::shared) struct Batch {
    pub(super) tokens: BTreeMap<Slot, i64>,
    subjects: Vec<Subject>,
    pub(super) edits: Vec<Edit>,
    updates: Vec<Update>,
}

#[derive(Debug)]
pub(in crate::shared) enum Outcome {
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
    fn fence(&self, context: &Context, index: Index) -> Fence {
        #[derive(Serialize)]
        struct Writer<'a> {
            daemon: &'a str,
            token: i64,
        }
        let (keys, mut fence) = (&context.keys, Fence::default());
        for (&slot, &token) in &self.tokens {
            fence.compares.push(compare::mod_revision(keys.claim(slot), token));
            fence
                .ops
                .push(op::put(keys.write(slot), encode(&Writer { daemon: &context.name, token })));
        }
        // Otherwise each daemon could give away the same room.
        if self.updates.iter().any(|update| update.takes_room) {
            fence.compares.push(compare::unchanged_since(keys.guard(), index.cast_signed()));
            fence.ops.push(op::put(keys.guard(), ""));
        }
        fence
    }

    pub(in crate::shared) fn transitions(&self) -> impl Iterator<Item = &Transition> {
        self.updates.iter().filter_map(|update| update.transition.as_ref())
    }

    pub(in crate::shared) fn apply(&self, tx: &mut Tx<'_>) -> Result<(), Outcome> {
        let is_as_seen = |edit: &Edit| tx.row(&edit.key).map(|row| row.stamp().modify) == edit.seen;
        if !self.edits.iter().all(is_as_seen) {
            return Err(Outcome::Overtaken);
        }
        for Edit { key, row, .. } in &self.edits {
            if matches!(row, Some(Row::Service(_))) && tx.node(NODE).is_none() {
                tx.put(Node { name: NODE.into(), ..Node::default() });
            }
            if let Some(Row::Check(row)) = row
                && !row.service.is_empty()
                && tx.instance(&row.node, &row.service).is_none()
            {
                return Err(Outcome::Overtaken);
            }
            match row {
                Some(row) => tx.put(row.clone()),
                None => tx.delete(key.clone()),
            };
        }
        Ok(())
    }
}

/// The edit that makes a row this one; `None` if it is.
fn put(tables: &Tables, row: Row) -> Option<Edit> {
    let key = row.key();
    let existing = tables.row(&key);
    let is_same = existing.as_ref().is_some_and(|it| row.clone().stamped(it.stamp()) == *it);
    (!is_same).then(|| Edit { key, seen: existing.map(|it| it.stamp().modify), row: Some(row) })
}

/// The edit that makes a row say whether any daemon has results for its check.
fn silence(case: &Case, Sources { tables, subject, .. }: Sources<'_>) -> Option<Edit> {
    let row = subject.status_row(tables, &case.check.public_id())?.unpack();
    let new = output::with_silence(&row, &case.check.slot.read_numbers(), case.is_silent?)?;
    put(tables, new.into())
}

fn delete(tables: &Tables, key: Key) -> Option<Edit> {
    Some(Edit { seen: Some(tables.row(&key)?.stamp().modify), key, row: None })
}

impl Owner {
    /// Asks for the next write, if any of the waiting instances needs one.
    pub(super) fn request_write(&mut self, board: &Board, tables: &Tables) {
        if !self.writing.is_free() || self.unwritten.is_empty() || self.link.incarnation.is_none() {
            return;
        }
        let batch = self.plan(board, tables);
        if !batch.edits.is_empty() {
            self.writing.is_taken = true;
            let fence = batch.fence(&self.context, self.index);
            self.requests.push(Request::Write(batch, fence));
        }
    }

    fn plan(&mut self, board: &Board, tables: &Tables) -> Batch {
        let (mut batch, mut reports) = (Batch::default(), Vec::new());
        self.context.holds.begin();
        let (may_delete, windows) = (self.may_delete(board), Arc::clone(&self.open_windows));
        let plan = Plan::new(&windows, false, clock::now());
        for _ in 0..CHUNK {
            if batch.edits.len() >= self.batch_size || batch.tokens.len() >= MAX_SLOTS {
                break;
            }
            let Some(subject) = self.unwritten.pop_first() else { break };
            // Without the claim, the next review brings it back.
            let Some(token) = self.token(board, subject.slot) else { continue };
            let sources = Sources { board, tables, subject: &subject, plan: &plan };
            let before = batch.edits.len();
            batch
                .edits
                .extend(self.other_rows(sources, may_delete).into_iter().take(self.batch_size));
            if batch.edits.len() == before {
                self.with_cases(&subject, |owner, cases| {
                    for case in cases {
                        owner.judge(case, sources);
                        let planned = batch.edits.len();
                        if planned < owner.batch_size && case.is_writable() {
                            owner.plan_status(case, sources, &mut batch, &mut reports);
                        }
                        if planned < owner.batch_size && batch.edits.len() == planned {
                            batch.edits.extend(silence(case, sources));
                        }
                    }
                });
            }
            if batch.edits.len() > before {
                batch.tokens.insert(subject.slot, token);
                batch.subjects.push(subject);
            }
        }
        self.context.holds.report(reports);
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
        // The owner's result may be old while its voters have new ones.
        let agreed = Stats { verdict, stale: false, ..own.clone() };
        let candidate = Candidate { check: &check, stats: &agreed, row: &row };
        let decision = self.context.holds.decide(tables, candidate, reports);
        // Not the time of the write, which may have waited for etcd.
        let is_in_service = case.duty == Duty::InService;
        let changed = own.changed.filter(|_| is_in_service).unwrap_or_else(clock::now);
        let Some(new) = publish::decided(candidate, &decision, &case.output(&own), changed) else {
            return;
        };
        // A failure that outlasts maintenance counts from its end.
        let is_confirmed = !row.judged && is_in_service && !row.run.is_empty();
        let since = if is_confirmed { changed.millis() } else { new.since };
        let new = Check { judged: case.is_judged(), since, ..new };
        // Nor when only its output does.
        let essence =
            |row: &Check| (row.status, row.judged, row.remarks().held, row.remarks().forecast);
        if subject::agreed(found) != Verdict::Unknown && essence(&new) == essence(&row) {
            return;
        }
        let is_taken_out = new.status == Health::Critical && new.status != row.status;
        let from = case.agreement.begin_write();
        batch.updates.push(Update {
            subject: subject.clone(),
            check: check.definition.id.clone(),
            verdict,
            stored: if decision.held == Some(HeldBy::Damping) { Verdict::Passing } else { verdict },
            transition: (from != verdict && is_in_service).then(|| case.transition(from)),
            takes_room: is_taken_out && !row.remarks().held,
        });
        let new = new.run_as(check.definition.id.shared());
        batch.edits.extend(put(tables, new.into()));
    }

    /// Whether all daemons have had the same configured instances for a while. Until then, what one of
    /// them lacks is not deleted.
    fn may_delete(&self, board: &Board) -> bool {
        let digest = self.configured.as_ref().map(|configured| configured.digest);
        board.daemons.values().all(|daemon| Some(daemon.configured) == digest)
            && self.now - self.link.daemons_changed >= self.lease_time()
    }

    /// What makes the rows of an instance as they should be, their statuses aside.
    pub(super) fn other_rows(&self, sources: Sources<'_>, may_delete: bool) -> Vec<Edit> {
        let mut edits = self.configured_rows(sources, may_delete);
        let is_deleted = |edit: &Edit| matches!((&edit.key, &edit.row), (Key::Service(..), None));
        if !edits.iter().any(is_deleted) {
            edits.extend(self.maintenance_row(sources));
        }
        edits
    }

    /// What begins, changes or ends the maintenance of an instance, if that is due.
    fn maintenance_row(&self, sources: Sources<'_>) -> Option<Edit> {
        let Sources { tables, subject, plan, .. } = sources;
        // What is not shared any more is not this daemon's to change.
        self.known(&subject.id)?;
        let due = self.due_maintenance(subject, tables, plan);
        if due == subject.maintenance(tables) {
            return None;
        }
        let Some(reason) = due else { return delete(tables, subject.maintenance_key()) };
        let instance = self.instance_row(subject, tables)?;
        put(tables, maintenance::row(tables, &instance, &reason, plan.now).into())
    }

    /// What makes the rows of a configured instance follow the configuration.
    fn configured_rows(&self, sources: Sources<'_>, may_delete: bool) -> Vec<Edit> {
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
        let files = &configured.files;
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
        let existing = tables.instance_checks(NODE, subject.instance());
        let existing =
            existing.filter(|row| !subject::is_maintenance(*row)).map(|row| ArcStr::from(row.id()));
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
        self.context.metrics.writes.with_label_values(&[result]).inc();
        self.writing.end(pause.map(|pause| self.now + pause));
        self.batch_size = match failure {
            Some(Failure::TooLarge(_)) => batch.edits.len().div_ceil(2),
            Some(_) | None => MAX_ROWS.min(self.batch_size * 2),
        };
        let is_committed = matches!(outcome, Outcome::Committed);
        let is_unsure = matches!(failure, Some(Failure::Unknown(_)));
        for update in batch.updates {
            let is_out = self.known(&update.subject.id).is_some_and(|it| it.maintenance.is_some());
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
                self.requests.extend(update.transition.filter(|_| !is_out).map(Request::Report));
            } else if update.takes_room {
                self.context.holds.discount(&update.subject.id);
            }
        }
        self.unjudged.extend(batch.subjects);
    }

    /// Has what the guard and the damping hold back decided again.
    pub(super) fn review_holds(&mut self, catalog: &Tables) {
        let holds = &self.context.holds;
        holds.begin();

        holds.forget_instances(|id| {
            let mut splits = id.as_str().match_indices('/').map(|(at, _)| id.as_str().split_at(at));
            !splits.any(|(node, rest)| catalog.checks_of(node, &rest[1..]).next().is_some())
        });

        self.rechecks.extend(holds.overdue());
        for key in holds.pending() {
            let subject = self.known(&key.instance).map(|known| known.subject.clone());
            self.unwritten.extend(subject);
        }
        holds.report(Vec::new());
    }
}
