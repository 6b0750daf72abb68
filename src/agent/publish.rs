//! Publishes the observed state, so that consumers see it.
//!
//! Prober threads record which checks have changed ([`crate::monitor::checks::News`]). Their rows are
//! updated here, many in one transaction. A change of status is published immediately. Output alone
//! is published every [`SAY_EVERY`], so that a check with different output each time does not wake
//! all readers each time.
//!
//! All changes pass the guard and the damping ([`crate::judge::policy`]), which may hold back a status.
//! These decisions are reviewed every [`RECONSIDER`].

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Agent, holds::Told, key, pending_output, rows};
use crate::{
    judge::{Verdict, policy::Brake},
    model::{CheckKey, Status, clock},
    monitor::{checks, state::Facts},
    store::{
        Key, Tx, Unwritten,
        row::{Check, Health, Note},
    },
};

/// How often output is published for checks whose status has not changed.
pub const SAY_EVERY: Duration = Duration::from_secs(5);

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

impl Agent {
    /// Publishes observed changes until `stop`, and then those that remain.
    pub async fn publish(self: Arc<Self>, stop: CancellationToken) {
        let (mut say, mut reconsider) = (interval(SAY_EVERY), interval(RECONSIDER));
        reconsider.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let news = self.registry.news();
        loop {
            let (said, mut changed, is_over) = tokio::select! {
                biased;
                () = stop.cancelled() => (news.take_said(), Vec::new(), true),
                _ = say.tick() => (news.take_said(), Vec::new(), false),
                // Comes before new changes, which may arrive without pause, so that no hold exceeds
                // its limit.
                _ = reconsider.tick(), if !self.brakes.is_idle() => {
                    self.probe_overdue().await;
                    (Vec::new(), self.pending(), false)
                }
                () = news.wait() => (Vec::new(), Vec::new(), false),
            };
            changed.append(&mut news.take_changed());
            let later = if is_over { Output::Now } else { Output::Later };
            let is_written = self.tell_or_recall(changed, later).await
                & self.tell_or_recall(said, Output::Now).await;
            if is_written {
                news.done();
            } else {
                news.failed();
            }
            if is_over {
                return;
            }
            if !is_written {
                // New changes have to wait too, since writing them would fail as well.
                drop(timeout(RETRY, stop.cancelled()).await);
            }
        }
    }

    /// Probes the held checks whose next result is long in coming.
    async fn probe_overdue(&self) {
        for key in self.brakes.overdue() {
            self.registry.recheck(&key).await;
        }
    }

    /// Publishes the current state of these checks. What cannot be written counts as changed again.
    /// Returns whether all of it was written.
    async fn tell_or_recall(&self, keys: Vec<CheckKey>, output: Output) -> bool {
        let Err((error, left)) = self.tell_with(keys, output).await else { return true };
        let error = &error as &dyn std::error::Error;
        warn!(error, "Status not published; will retry");
        for key in &left {
            self.registry.news().changed(key);
        }
        false
    }

    /// Publishes the current state of these checks, output included. On failure, returns those that
    /// are left.
    pub async fn tell(&self, keys: Vec<CheckKey>) -> Result<(), (Unwritten, Vec<CheckKey>)> {
        self.tell_with(keys, Output::Now).await
    }

    async fn tell_with(
        &self,
        keys: Vec<CheckKey>,
        output: Output,
    ) -> Result<(), (Unwritten, Vec<CheckKey>)> {
        self.brakes.begin();
        for (done, some) in keys.chunks(CHUNK).enumerate() {
            let (mut told, mut dead) = (Vec::new(), Vec::new());
            let written = self.store.write(|tx| {
                // Looked up inside the transaction, so that nobody can register another check under
                // the same key in the meantime.
                let checks = some.iter().filter_map(|key| self.registry.check(key));
                let mut changed = 0;
                for check in checks {
                    let Some(status) = self.update(tx, &check, &mut told, output) else {
                        continue;
                    };
                    changed += 1;
                    if status == Health::Critical {
                        dead.extend(check.slot.last_sign());
                    }
                }
                Ok::<_, Unwritten>(changed)
            });
            let written = written.await;
            self.tell_of_brakes(told);
            if written.as_ref().is_ok_and(|changed| *changed > 0) {
                self.registry.touch();
                let now = clock::now();
                for last in dead {
                    self.metrics.told(now.since(last));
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
        self.brakes.begin();
        let (there, missing): (Vec<_>, Vec<_>) =
            (self.brakes.pending().into_iter()).partition(|key| self.registry.check(key).is_some());
        if *self.configured.borrow() {
            for key in &missing {
                self.brakes.forget(key);
            }
            self.brakes.bury(|instance| !self.registry.has(instance));
        }
        self.tell_of_brakes(Vec::new());
        there
    }

    /// What consumers should read as a check's output; `None` if that stays as it is. While results
    /// point to another status, it is that of the last one in favour of the current status, as in
    /// Consul.
    pub(super) fn said(&self, check: &checks::Check, facts: &Facts) -> Option<String> {
        check.said(facts).or_else(|| self.registry.news().kept(&check.key()))
    }

    /// Updates a check's row with its current state, as far as consumers may see it. Returns the
    /// published status if it has changed.
    fn update(
        &self,
        tx: &mut Tx<'_>,
        check: &checks::Check,
        told: &mut Vec<Told>,
        when: Output,
    ) -> Option<Health> {
        let (news, facts) = (self.registry.news(), check.slot.read());
        let held = tx.check_ref(&self.node, &check.public_id());
        // If the id now belongs to a check of another instance, that check updates the row.
        let held = held.filter(|held| key(*held).as_ref() == Some(&check.key()))?.unpack();
        let name: ArcStr = rows::mark_name(&held.id).into();
        let said = self.said(check, &facts);
        match rows::mark(&facts) {
            Some(mark) => drop(tx.put(Note { name, text: mark.into(), ..Note::default() })),
            None => drop(tx.delete(Key::Note(name))),
        }
        if facts.verdict == Verdict::Unknown {
            // Any hold under this key was for another check.
            self.brakes.forget(&check.key());
            return None;
        }
        let decision = self.brakes.decide((tx, &self.registry), (check, &facts), &held, told);
        let status = rows::health(decision.status)?;
        let is_said = said.is_some();
        let mut output = worded(said, &facts, &held.output, decision.held);
        // A check that has never been judged remains so while its status is held back.
        let judged = held.judged || decision.held.is_none();
        let is_alone = (status, judged) == (held.status, held.judged);
        let may_wait = when == Output::Later && is_alone;
        if may_wait && rows::differ_in_text(&held.output, &output) {
            news.said(&check.key());
            if check.said(&facts).is_none() {
                pending_output::keep(tx, &held.id, rows::without_note(&output));
            }
            output = held.output.clone();
        } else if is_said {
            pending_output::forget(tx, &held.id);
        }
        let since = match status == held.status {
            true => held.since,
            // During maintenance the verdict can change without a change of status.
            false if facts.status == Status::Maintenance => tx.now().millis(),
            false => facts.changed.unwrap_or_else(|| tx.now()).millis(),
        };
        let changed = (status != held.status).then_some(status);
        tx.put(Check { status, judged, since, output, ..held });
        changed
    }
}

/// The output to publish: what was said last, with notes if it is stale or its status is held back.
pub(super) fn worded(
    said: Option<String>,
    facts: &Facts,
    published: &str,
    brake: Option<Brake>,
) -> ArcStr {
    let said = said.unwrap_or_else(|| rows::without_note(published).to_owned());
    let said = if facts.stale { rows::with_note(&said, facts.last_conclusive) } else { said };
    brake.map_or_else(|| said.as_str().into(), |brake| rows::with_hold(&said, brake).into())
}
