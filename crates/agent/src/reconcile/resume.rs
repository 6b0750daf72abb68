//! Resumes after a restart what was registered through the API.
//!
//! Requests are served meanwhile. Those that need an instance which is not scheduled yet have it
//! scheduled first.

use std::{panic::resume_unwind, sync::Arc};

use tokio::{sync::mpsc, task::spawn_blocking};

use rollcall_monitor::checks::{Registration, Source};
use rollcall_store::row::{Origin, Service};

use super::Reconciler;
use crate::reconcile::run_for;

/// Instances per message between the threads.
const SOME: usize = 256;

/// Messages that may be queued between the threads.
const DEPTH: usize = 4;

/// An instance and its row, from which it was derived.
type Described = (Service, Registration);

impl Reconciler {
    /// Schedules everything that was registered through the API before the restart, from its state
    /// in the store. One thread reads the rows while this one registers the instances.
    pub async fn resume(self: &Arc<Self>) {
        let (to, mut described) = mpsc::channel(DEPTH);
        let reconciler = Arc::clone(self);
        let reading = spawn_blocking(move || reconciler.describe_all(&to));
        while let Some(some) = described.recv().await {
            self.resume_some(some);
            self.local.check_table.flush().await;
        }
        if let Err(error) = reading.await
            && let Ok(panicked) = error.try_into_panic()
        {
            resume_unwind(panicked);
        }
        self.resume_rest().await;
    }

    /// Schedules the checks of the node itself, and instances that are in the store but not in the
    /// check table: their deregistration was seen, and could not be written to disk.
    async fn resume_rest(&self) {
        loop {
            let (seen, rest): (_, Vec<_>) = {
                let tables = self.local.store.read();
                let here = tables.each_instance_on(&self.local.node);
                let rest = here.filter(|row| {
                    row.origin == Origin::Agent
                        && self.local.check_table.instance(&row.id).is_none()
                });
                (tables.seen(), rest.map(|row| row.id.clone()).collect())
            };
            for id in rest.iter().map(|id| &**id).chain([""]) {
                self.schedule(id).await;
            }
            if self.local.store.settled(seen).await {
                return;
            }
        }
    }

    /// Sends the registrations of all instances, as described by their rows.
    pub(crate) fn describe_all(&self, to: &mpsc::Sender<Vec<Described>>) {
        let all: Vec<_> = {
            let tables = self.local.store.read();
            let here = tables.each_instance_on(&self.local.node);
            here.filter(|row| row.origin == Origin::Agent).map(|row| row.id.clone()).collect()
        };
        for some in all.chunks(SOME) {
            let described = {
                let tables = self.local.store.read();
                let described = some.iter().filter_map(|id| {
                    let row = tables
                        .instance(&self.local.node, id)
                        .filter(|row| row.origin == Origin::Agent)?;
                    let (registration, _) = self.registration(&tables, id)?;
                    Some((row.clone(), registration))
                });
                described.collect()
            };
            if to.blocking_send(described).is_err() {
                // Nobody waits any more, because the daemon stops.
                return;
            }
        }
    }

    /// Registers these instances, except for those that a request has scheduled meanwhile.
    pub(crate) fn resume_some(&self, some: Vec<Described>) {
        let _latest = self.latest.lock();
        let (still, changed) = {
            let tables = self.local.store.read();
            let yet = some
                .into_iter()
                .filter(|(row, _)| self.local.check_table.instance(&row.id).is_none());
            let (still, changed): (Vec<Described>, Vec<Described>) = yet.partition(|(row, _)| {
                let existing = tables.instance(&self.local.node, &row.id);
                existing.is_some_and(|existing| existing.stamp == row.stamp)
            });
            let ids = still.iter().map(|(row, _)| &row.id);
            self.restore_state(&tables, ids.flat_map(|id| run_for(&tables, &self.local.node, id)));
            (still, changed)
        };
        for (_, registration) in still {
            self.local.check_table.put(registration, Source::Api);
        }
        for (row, _) in changed {
            self.apply_rows(&row.id);
        }
    }

    /// Has an instance scheduled whose rows exist, but not all of its checks yet: because it was registered
    /// before a restart, or only now. The instance is the node itself if the id is empty.
    pub(crate) async fn awake(&self, service: &str, origin: Origin) {
        if origin == Origin::Config {
            self.configured().await;
        } else {
            self.schedule(service).await;
        }
    }
}
