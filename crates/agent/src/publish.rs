//! Publishes the observed state, so that consumers see it.
//!
//! Prober threads record which checks have changed ([`rollcall_monitor::checks::DirtySet`]). Their
//! rows are updated here, many in one transaction. A change of status is published immediately.
//! Output alone is published every [`SAY_EVERY`], so that a check with different output each time
//! neither wakes all readers nor writes to the catalog each time. That of all checks is published
//! together, which wakes a reader once and not once for each instance.
//!
//! All changes pass the guard and the damping ([`rollcall_judge::policy`]), which may hold back a
//! status. These decisions are reviewed every [`RECONSIDER`].

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::{
    sync::watch,
    time::{MissedTickBehavior, interval, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use rollcall_judge::{Machine, Maintenance, Verdict, policy::Decision};
use rollcall_model::{
    CheckKey, Status,
    clock::{self, Timestamp},
};
use rollcall_monitor::{checks, state::Stats};
use rollcall_runtime::housekeeping;
use rollcall_store::{
    Key, Tx, WriteError,
    row::{Check, Health, Note, Remarks},
};

use super::{Delegate, LocalNode, Setup, notes, output, rows};
use crate::rows::key;

mod census;
mod forecast;
pub mod holds;
mod siblings;
mod standing;

use holds::{Candidate, Holds, Report, Scope};

/// How often output is published for checks whose status has not changed: Consul's
/// `check_update_interval`.
pub const SAY_EVERY: Duration = Duration::from_secs(300);

/// How often changed outputs are examined for what must not wait that long, such as the remark that a
/// result is stale.
const EXAMINE_EVERY: Duration = Duration::from_secs(5);

/// How often decisions to hold back a status are reviewed.
pub const RECONSIDER: Duration = Duration::from_secs(1);

/// Rows written in one transaction.
const CHUNK: usize = 1000;

/// The wait before retrying a failed write.
const RETRY: Duration = Duration::from_secs(1);

/// When an output is published that changes while the status does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Output {
    Now,
    /// At the next [`SAY_EVERY`].
    Later,
}

/// Writes observed statuses into the rows, as far as the policy permits.
#[derive(Debug)]
pub struct Publisher {
    local: LocalNode,
    pub holds: Holds,
    delegate: Option<Arc<dyn Delegate>>,
    /// Whether the configured instances have been scheduled since the start.
    configured: watch::Receiver<bool>,
}

/// The checks that one turn of the publisher's loop takes up.
#[derive(Debug, Default)]
struct Round {
    /// Those whose status may have changed.
    changed: Vec<CheckKey>,
    /// Those with a new output, which is published only if it must not wait.
    examined: Vec<CheckKey>,
    /// Those with a new output whose time has come.
    due: Vec<CheckKey>,
    is_last: bool,
}

impl Publisher {
    pub(super) fn new(local: &LocalNode, setup: &Setup, configured: watch::Receiver<bool>) -> Self {
        let holds = Holds::new(Scope::Node, local, setup.self_health.clone());
        Self { local: local.clone(), holds, delegate: setup.delegate.clone(), configured }
    }

    /// Publishes observed changes until `stop`, and then those that remain.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let (mut say, mut examine) =
            (housekeeping::later_ticks(SAY_EVERY), housekeeping::ticks(EXAMINE_EVERY));
        let mut reconsider = interval(RECONSIDER);
        reconsider.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let dirty = self.local.check_table.dirty();
        loop {
            let mut round = Round::default();
            tokio::select! {
                biased;
                () = stop.cancelled() => (round.due, round.is_last) = (dirty.take_all_outputs(), true),
                _ = say.tick() => round.due = dirty.take_all_outputs(),
                _ = examine.tick() => round.examined = dirty.take_outputs(),
                // Comes before new changes, which may arrive without pause, so that no hold exceeds
                // its limit.
                _ = reconsider.tick(), if !self.holds.is_idle() => {
                    self.probe_overdue().await;
                    round.changed = self.pending();
                }
                () = dirty.wait() => {}
            }
            round.changed.append(&mut dirty.take_changed());
            self.tell_delegate(&round.changed);
            let is_over = round.is_last;
            let is_written = self.publish_round(round).await;
            if is_over {
                return;
            }
            self.probe_siblings().await;
            if !is_written {
                // New changes have to wait too, since writing them would fail as well.
                drop(timeout(RETRY, stop.cancelled()).await);
            }
        }
    }

    /// Publishes changed statuses, and then changed outputs. Returns whether all is written.
    async fn publish_round(&self, round: Round) -> bool {
        let when = if round.is_last { Output::Now } else { Output::Later };
        let is_written = self.publish_or_retry(round.changed, when).await
            & self.publish_or_retry(round.examined, Output::Later).await
            & self.publish_or_retry(round.due, Output::Now).await;
        let dirty = self.local.check_table.dirty();
        if is_written {
            dirty.done();
        } else {
            dirty.failed();
        }
        is_written
    }

    /// Passes on the checks among these that the delegate publishes.
    fn tell_delegate(&self, changed: &[CheckKey]) {
        let Some(delegate) = &self.delegate else { return };
        let is_shared = |check: Arc<checks::Check>| check.slot.is_shared();
        for key in
            changed.iter().filter(|key| self.local.check_table.check(key).is_some_and(is_shared))
        {
            delegate.notice(key);
        }
    }

    /// Probes the held checks whose next result is long in coming.
    async fn probe_overdue(&self) {
        for key in self.holds.overdue() {
            self.local.check_table.recheck(&key).await;
        }
    }

    /// Publishes the current state of these checks. What cannot be written counts as changed again.
    /// Returns whether all of it was written.
    async fn publish_or_retry(&self, keys: Vec<CheckKey>, output: Output) -> bool {
        let Err((error, left)) = self.publish_with(keys, output).await else { return true };
        let error = &error as &dyn std::error::Error;
        warn!(error, "Status not published; will retry");
        for key in &left {
            self.local.check_table.dirty().changed(key);
        }
        false
    }

    /// Publishes the current state of these checks, output included. On failure, returns those that
    /// are left.
    pub(crate) async fn publish_now(
        &self,
        keys: Vec<CheckKey>,
    ) -> Result<(), (WriteError, Vec<CheckKey>)> {
        self.publish_with(keys, Output::Now).await
    }

    async fn publish_with(
        &self,
        keys: Vec<CheckKey>,
        output: Output,
    ) -> Result<(), (WriteError, Vec<CheckKey>)> {
        self.holds.begin();
        for (done, some) in keys.chunks(CHUNK).enumerate() {
            let (mut reports, mut dead) = (Vec::new(), Vec::new());
            let written = self.local.store.write(|tx| {
                // Looked up inside the transaction, so that nobody can register another check under
                // the same key in the meantime.
                let checks = some.iter().filter_map(|key| self.local.check_table.check(key));
                let mut changed = 0;
                for check in checks {
                    let Some(status) = self.update(tx, &check, &mut reports, output) else {
                        continue;
                    };
                    changed += 1;
                    if status == Health::Critical {
                        dead.extend(check.slot.last_sign());
                    }
                }
                Ok::<_, WriteError>(changed)
            });
            let written = written.await;
            self.holds.report(reports);
            if written.as_ref().is_ok_and(|changed| *changed > 0) {
                self.local.check_table.touch();
                let now = clock::now();
                for last in dead {
                    self.local.metrics.told(now.since(last));
                }
            }
            if let Err(error) = written {
                return Err((error, keys[done * CHUNK..].to_vec()));
            }
        }
        Ok(())
    }

    /// The checks that are held back or flapping, to be decided again. Forgets those that are gone,
    /// once everything from before a restart is scheduled again.
    fn pending(&self) -> Vec<CheckKey> {
        self.holds.begin();
        let (there, missing): (Vec<_>, Vec<_>) = (self.holds.pending().into_iter())
            .partition(|key| self.local.check_table.check(key).is_some());
        if *self.configured.borrow() {
            for key in &missing {
                self.holds.forget(key);
            }
            self.holds.forget_instances(|instance| !self.local.check_table.has(instance));
        }
        self.holds.report(Vec::new());
        there
    }

    /// What consumers should read as a check's output; `None` if that stays as it is. While results
    /// point to another status, it is that of the last one in favour of the current status, as in
    /// Consul.
    pub(super) fn output(&self, check: &checks::Check, stats: &Stats) -> Option<String> {
        check.current_output(stats).or_else(|| self.local.check_table.dirty().kept(&check.key()))
    }

    /// Updates a check's row with its current state, as far as consumers may see it. Returns the
    /// published status if it has changed.
    fn update(
        &self,
        tx: &mut Tx<'_>,
        check: &checks::Check,
        reports: &mut Vec<Report>,
        when: Output,
    ) -> Option<Health> {
        let (dirty, stats) = (self.local.check_table.dirty(), check.slot.read());
        let existing = tx.check_ref(&self.local.node, &check.public_id());
        // If the id now belongs to a check of another instance, that check updates the row.
        let existing =
            existing.filter(|existing| key(*existing).as_ref() == Some(&check.key()))?.unpack();
        let name: ArcStr = notes::mark_name(&existing.id).into();
        let reported = self.output(check, &stats);
        match notes::mark(&stats) {
            Some(mark) => drop(tx.put(Note { name, text: mark.into(), ..Note::default() })),
            None => drop(tx.delete(Key::Note(name))),
        }
        if stats.verdict == Verdict::Unknown {
            // Any hold under this key was for another check.
            self.holds.forget(&check.key());
            // Consumers go on avoiding it, but other daemons must not count a failure from within
            // maintenance towards a page.
            let machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
            if machine.awaits_results() && existing.judged && existing.status == Health::Critical {
                tx.put(Check { judged: false, ..existing });
            } else if self.local.check_table.graces().is_inconclusive(check)
                && let Some(row) = output::with_silence(&existing, &stats, true)
            {
                tx.put(row);
            }
            return None;
        }
        let candidate = Candidate { check, stats: &stats, row: &existing };
        let decision = self.holds.decide(tx, candidate, reports);
        let text = reported.as_deref().unwrap_or_else(|| existing.text());
        // During maintenance the verdict can change without a change of status.
        let changed = stats.changed.filter(|_| stats.status != Status::Maintenance);
        let mut row = decided(candidate, &decision, text, changed.unwrap_or_else(|| tx.now()))?;
        let is_alone = (row.status, row.judged) == (existing.status, existing.judged);
        let may_wait = when == Output::Later && is_alone;
        // A new remark never waits: it tells consumers how far to trust the status.
        let is_deferred = may_wait
            && text != existing.text()
            && row.remarks() == existing.remarks()
            && row.output == output::with_text(&existing, text);
        dirty.set_deferred(&check.key(), is_deferred);
        if is_deferred {
            if check.current_output(&stats).is_none() {
                notes::keep_output(tx, &existing.id, text);
            }
            row.output = existing.output.clone();
        } else if reported.is_some() {
            notes::forget_output(tx, &existing.id);
        }
        let changed = (row.status != existing.status).then_some(row.status);
        tx.put(row);
        changed
    }
}

/// The row that shows a decision with this text; `None` if there is no status to show. A new status
/// counts from `changed`.
pub fn decided(
    Candidate { check, stats, row }: Candidate<'_>,
    decision: &Decision,
    text: &str,
    changed: Timestamp,
) -> Option<Check> {
    let status = rows::health(decision.status)?;
    let (output, remarks) = output::worded(text, stats, decision.held);
    let is_shown = status != Health::Passing && check.slot.is_forecast();
    let forecast = !remarks.held && (is_shown || forecast::is_withheld(check, stats, row.status));
    // A check that has never been judged remains so while its status is held back.
    let judged = row.judged || decision.held.is_none();
    let since = if status == row.status { row.since } else { changed.millis() };
    let row = Check { status, judged, since, ..row.clone() };
    Some(row.with_output(output, Remarks { forecast, ..remarks }))
}
