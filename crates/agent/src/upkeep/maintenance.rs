//! Begins and ends maintenance on time: what an operator has asked for with a duration, the windows of
//! the configuration, and what pods ask for.
//!
//! No timer is kept for an end. Each round compares what is in maintenance with what should be, by the
//! wall clock, so a restart, a reload or a failed write cannot make it miss one.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use arc_swap::ArcSwap;
use arcstr::ArcStr;
use tokio::time::sleep;
use tracing::{info, warn};

use rollcall_model::{clock, sync::Mutex};
use rollcall_monitor::{
    checks::{UnknownInstance, discovered::MAINTENANCE_UNTIL},
    mutes::Mutes,
};
use rollcall_runtime::{cpu::Stopwatch, housekeeping};
use rollcall_store::{Seen, Tables, WriteError, row::Service};

use crate::{Agent, LocalNode, Reconciler, maintain};

mod plan;
mod reason;
mod replica;
mod window;

pub use self::{
    plan::Plan,
    reason::{End, Reason, Requester},
    replica::instance_of,
    window::{MAX_WINDOWS, Window, Zone},
};

/// The time between rounds.
const EVERY: Duration = Duration::from_secs(1);

/// With very many instances, the pause is this many times as long as it took to look at them.
const PAUSE_FACTOR: u32 = 20;

/// Most instances that one transaction changes.
const BATCH: usize = 500;

/// The id of an instance, or an empty one for the node, and the reason of its maintenance, if any.
pub type State = (ArcStr, Option<ArcStr>);

/// Keeps the maintenance of the daemon's own instances and node in step with what is asked for.
#[derive(Debug)]
pub struct Planner {
    local: LocalNode,
    reconciler: Arc<Reconciler>,
    windows: ArcSwap<Vec<Window>>,
    /// What the open windows with `mute_only` cover.
    pub mutes: Mutes,
    reads_annotations: bool,
    /// The state of the store in which no instance had an annotation that asks for maintenance.
    unannotated_at: Mutex<Option<Seen>>,
    /// Whose rows could not be changed in the last round.
    unwritten: Mutex<BTreeSet<ArcStr>>,
}

/// An operator's request for maintenance.
#[derive(Debug)]
pub struct Request {
    pub reason: ArcStr,
    /// `None` if it lasts until an operator ends it.
    pub until: Option<End>,
}

impl Request {
    pub const fn without_end(reason: ArcStr) -> Self {
        Self { reason, until: None }
    }

    /// The last request decides about the end, but as in Consul, an operator's first reason stays.
    pub fn replacing(&self, current: Option<&ArcStr>, plan: &Plan<'_>) -> ArcStr {
        let first = current.map(|text| Reason::parse(text)).filter(|it| it.is_operators(plan.now));
        let text = first.map_or(self.reason.as_str(), |first| first.text);
        Reason { by: Requester::Operator, until: self.until, text }.to_string().into()
    }
}

impl Planner {
    pub fn new(agent: &Agent, windows: Vec<Window>, reads_annotations: bool) -> Self {
        let planner = Self {
            local: agent.local.clone(),
            reconciler: Arc::clone(&agent.reconciler),
            windows: ArcSwap::from_pointee(windows),
            mutes: Mutes::default(),
            reads_annotations,
            unannotated_at: Mutex::default(),
            unwritten: Mutex::default(),
        };
        planner.mute();
        planner
    }

    /// Replaces the windows, from the next round on.
    pub fn configure(&self, windows: Vec<Window>) {
        self.windows.store(windows.into());
        self.mute();
    }

    fn mute(&self) {
        self.mutes.set(self.windows().iter().filter_map(|it| it.mutes(clock::now())).collect());
    }

    pub fn windows(&self) -> Arc<Vec<Window>> {
        self.windows.load_full()
    }

    /// Whether an instance is in maintenance that no operator has asked for.
    pub fn is_planned(&self, id: &str) -> bool {
        let reason = maintain::reason(&self.local.store.read(), &self.local.node, id);
        reason.is_some_and(|text| Reason::parse(&text).by != Requester::Operator)
    }

    /// Begins the maintenance of instances for an operator, or ends it with `None`. An empty id stands
    /// for the node. Returns the new states of those that exist.
    pub async fn set(
        &self,
        ids: &[ArcStr],
        request: Option<Request>,
    ) -> Result<Vec<State>, WriteError> {
        for id in ids {
            let origin = self.own(&self.local.store.read(), id).map(|row| row.origin);
            if let Some(origin) = origin.filter(|_| self.local.check_table.instance(id).is_none()) {
                self.reconciler.awake(id, origin).await;
            }
        }
        let (windows, node, mut all) = (self.windows(), &self.local.node, Vec::new());
        for batch in ids.chunks(BATCH) {
            let _turn = self.reconciler.turn.write().await;
            let written = self.local.store.write(|tx| {
                let plan = Plan::new(&windows, self.reads_annotations, clock::now());
                let mut states = Vec::new();
                for id in batch {
                    match self.own(tx, id).cloned() {
                        None if !id.is_empty() => continue,
                        Some(instance) if request.is_none() => plan.dismiss(tx, &instance),
                        Some(_) | None => {}
                    }
                    let current = maintain::reason(tx, node, id);
                    let reason = request.as_ref().map(|it| it.replacing(current.as_ref(), &plan));
                    maintain::put(tx, node, id, reason.as_ref());
                    states.push((id.clone(), reason));
                }
                Ok::<_, WriteError>(states)
            });
            let states = written.await?;
            self.local.check_table.maintain_each(&states).await;
            all.extend(states);
        }
        Ok(all)
    }

    /// Like [`Self::set`], for one instance and without an end.
    pub async fn set_instance(
        &self,
        id: &str,
        request: Option<Request>,
    ) -> Result<(), maintain::Unmaintained> {
        if id.is_empty() || self.set(&[id.into()], request).await?.is_empty() {
            return Err(UnknownInstance(id.to_owned()).into());
        }
        Ok(())
    }

    /// Runs once the configured instances are scheduled. If their maintenance ended earlier, they would
    /// go on with the verdicts that they had during it.
    pub async fn run_when_configured(self: Arc<Self>) {
        self.reconciler.configured().await;
        self.run().await;
    }

    pub async fn run(self: Arc<Self>) {
        let mut changes = self.local.check_table.changes();
        loop {
            changes.look();
            let pause = self.round().await * PAUSE_FACTOR;
            if pause > EVERY {
                sleep(pause).await;
            } else if self.is_idle() {
                housekeeping::idle(changes.wait()).await;
            } else {
                housekeeping::tick(EVERY).await;
            }
        }
    }

    /// Whether there is nothing whose maintenance could begin or end.
    fn is_idle(&self) -> bool {
        let table = &self.local.check_table;
        table.is_empty() && table.node_maintenance().is_none() && self.windows().is_empty()
    }

    /// Changes what is due. Returns the CPU time that it took to find that.
    pub async fn round(&self) -> Duration {
        self.mute();
        let (stopwatch, windows) = (Stopwatch::start(), self.windows());
        let plan = Plan::new(&windows, self.reads_annotations, clock::now());
        let failed_before = std::mem::take(&mut *self.unwritten.lock());
        let is_retry = !failed_before.is_empty();
        let due: Vec<_> = self.due(&plan).union(&failed_before).cloned().collect();
        let took = stopwatch.stop();
        for batch in due.chunks(BATCH) {
            match self.apply(batch, &plan).await {
                Ok(()) => info!(instances = batch.len(), "Maintenance changed as planned"),
                Err(_) if is_retry => {}
                Err(error) => {
                    let error = &error as &dyn std::error::Error;
                    warn!(error, "Planned change of maintenance not stored; will retry");
                }
            }
        }
        self.drop_spent_notes(&plan).await;
        took
    }

    /// The row of an instance that this daemon is responsible for.
    fn own<'a>(&self, tables: &'a Tables, id: &str) -> Option<&'a Service> {
        tables.instance(&self.local.node, id).filter(|row| row.origin.is_local())
    }

    /// Whose maintenance is not as it should be.
    fn due(&self, plan: &Plan<'_>) -> BTreeSet<ArcStr> {
        let current: HashMap<_, _> = self.local.check_table.in_maintenance().into_iter().collect();
        let tables = self.local.store.read();
        let may_be_requested = plan.windows().next().is_some() || self.is_any_annotated(&tables);
        let rows = may_be_requested.then(|| tables.each_instance_on(&self.local.node));
        let further = rows
            .into_iter()
            .flatten()
            .filter(|row| plan.requests(row).next().is_some() && !current.contains_key(&row.id));
        let is_due = |id: &&ArcStr| {
            let reason = current.get(*id);
            plan.next(&tables, self.own(&tables, id), reason).as_ref() != reason
        };
        current.keys().chain(further.map(|row| &row.id)).filter(is_due).cloned().collect()
    }

    /// Whether an instance has the annotation. If none has, they are not read again until the store changes.
    fn is_any_annotated(&self, tables: &Tables) -> bool {
        let mut unannotated_at = self.unannotated_at.lock();
        if !self.reads_annotations || *unannotated_at == Some(tables.seen()) {
            return false;
        }
        let mut rows = tables.each_instance_on(&self.local.node);
        let is_any = rows.any(|row| row.meta.contains_key(MAINTENANCE_UNTIL));
        *unannotated_at = (!is_any).then(|| tables.seen());
        is_any
    }

    async fn apply(&self, ids: &[ArcStr], plan: &Plan<'_>) -> Result<(), WriteError> {
        let _turn = self.reconciler.turn.write().await;
        let node = &self.local.node;
        // Decided again, since an operator may have come in between.
        let next = |tables: &Tables, id: &ArcStr| {
            let current = maintain::reason(tables, node, id);
            (id.clone(), plan.next(tables, self.own(tables, id), current.as_ref()))
        };
        let written = self.local.store.write(|tx| {
            let states: Vec<State> = ids.iter().map(|id| next(tx, id)).collect();
            for (id, reason) in &states {
                maintain::put(tx, node, id, reason.as_ref());
            }
            Ok::<_, WriteError>(states)
        });
        let (states, result) = match written.await {
            Ok(states) => (states, Ok(())),
            // A full disk must not hide an outage: alerts follow the check table, so it ends there.
            Err(error) => {
                self.unwritten.lock().extend(ids.iter().cloned());
                let tables = self.local.store.read();
                let states = ids.iter().map(|id| next(&tables, id));
                (states.filter(|(_, reason)| reason.is_none()).collect(), Err(error))
            }
        };
        self.local.check_table.maintain_each(&states).await;
        result
    }

    async fn drop_spent_notes(&self, plan: &Plan<'_>) {
        if plan.spent_notes(&self.local.store.read()).is_empty() {
            return;
        }
        let written = self.local.store.write(|tx| {
            for key in plan.spent_notes(tx).into_iter().take(BATCH) {
                tx.delete(key);
            }
            Ok::<_, WriteError>(())
        });
        // They do no harm, and the next round tries again.
        drop(written.await);
    }
}
