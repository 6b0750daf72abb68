//! The instances of the whole cluster, as a population.
//!
//! Every daemon reads the same rows of the catalog, and so derives the same incidents. While these
//! cannot be read or written, it lays its [`own`] statuses over them; see [`overlay`].
//!
//! - A daemon knows the reasons and times of probes only for its own instances, and the reasons for
//!   shared checks. So a dependent gets the full 2 minutes to recover.
//! - Each daemon tests its own probes for intermittent errors, and puts what it finds on the board. So it does
//!   with what may show a common cause; see [`exchange`].
//! - The checks of nodes are the service `_node`. Those of a daemon's node also count for each instance there.
//! - The instances of a failed daemon keep their last statuses, but the public is not told that they serve.
//! - An incident that opens while etcd is away goes on when it is back. A daemon that starts
//!   without etcd knows only what it probes, and after a minute takes other services as removed.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use arcstr::ArcStr;
use tokio::time::Instant;

mod errors;
mod exchange;
mod listed;
mod node;
mod overlay;
mod own;
mod rows;
#[cfg(test)]
mod tests;

use rollcall_agent::{ALIVE, NODE_INSTANCE};
use rollcall_judge::{
    error_rate::Errors,
    incident::{Sample, ServiceStates},
};
use rollcall_model::{clock, hash, sync::Mutex};
use rollcall_monitor::{
    checks::{ChangeLog, Changes},
    cluster::ClusterChecks as _,
    services::{
        STARTUP,
        population::{Population, Subject},
    },
};
use rollcall_store::folded;

use self::{
    errors::Announced,
    exchange::Exchange,
    listed::Listed,
    node::Node,
    overlay::{Lag, Overlay, Pass},
    rows::Rows,
};
use super::{SharedChecks, board::encode, subject};

/// How long a daemon that starts waits for the catalog, so that it names incidents as the others do.
const FIRST_READ: Duration = Duration::from_secs(5);

/// The instances in a mirror of etcd.
#[derive(Debug)]
pub struct Catalog {
    shared: Arc<SharedChecks>,
    /// The catalog's index at the last look. Before the first it is one that no catalog has.
    seen: AtomicU64,
    /// The changes of the check table since the last look.
    changes: Mutex<Changes>,
    /// The version of the board's errors and reports at the last look.
    findings_seen: AtomicU64,
    overlay: Mutex<Overlay>,
    lag: Mutex<Lag>,
    exchange: Mutex<Exchange>,
    announced: Mutex<Announced>,
    started: Instant,
}

impl Catalog {
    pub fn new(shared: Arc<SharedChecks>) -> Self {
        Self {
            changes: Mutex::new(shared.context.check_table.changes()),
            shared,
            seen: AtomicU64::new(u64::MAX),
            findings_seen: AtomicU64::new(0),
            overlay: Mutex::default(),
            lag: Mutex::default(),
            exchange: Mutex::default(),
            announced: Mutex::default(),
            started: Instant::now(),
        }
    }

    fn awaits_first_read(&self) -> bool {
        self.shared.catalog.is_blank() && self.started.elapsed() < FIRST_READ
    }

    /// Whether all daemons have just started, and this one for the first time. A daemon that joins later brings new
    /// instances.
    fn is_new_cluster(&self) -> bool {
        let tables = self.shared.catalog.read();
        let mut members = tables.nodes().filter_map(|node| tables.check_ref(&node.name, ALIVE));
        self.shared.context.check_table.is_first_run()
            && self.started.elapsed() < STARTUP
            && members.all(|alive| clock::now().since(alive.since()) < STARTUP)
    }

    /// Puts this daemon's errors on the board, or takes them off if there are none.
    fn announce_errors(&self, own: &[Errors]) {
        let Some(found) = self.announced.lock().update(own) else { return };
        let value = (!found.errors.is_empty()).then(|| encode(&found));
        let context = &self.shared.context;
        self.shared.announcer.set(context.keys.errors(&context.name), value);
    }
}

impl Population for Catalog {
    fn begin_sample(&self) {
        // Before the first read a sample has no instances, so the changes stay unseen and call for another.
        if !self.awaits_first_read() {
            self.seen.store(self.shared.catalog.read().index(), Relaxed);
            self.changes.lock().look();
        }
        self.findings_seen.store(self.shared.board.borrow().findings_changed, Relaxed);
        self.exchange.lock().begin(&self.shared);
    }

    fn each_probed(&self, look: &mut dyn FnMut(&dyn Subject)) {
        own::each(&self.shared, |_| true, look);
    }

    fn exchange(&self, sample: &mut Sample) {
        self.exchange.lock().share(&self.shared, sample, self.is_stale());
    }

    fn publish(&self, services: &ServiceStates) {
        self.exchange.lock().publish(&self.shared, services);
    }

    fn each(&self, look: &mut dyn FnMut(&dyn Subject)) {
        let shared = &*self.shared;
        let store = &shared.catalog;
        if self.awaits_first_read() {
            return;
        }
        let mut overlay = self.overlay.lock();
        let is_stale = self.is_stale();
        let is_initial = self.is_new_cluster();
        let is_lagging = self.lag.lock().follow(shared);
        overlay.follow(is_stale || is_lagging, Instant::now());
        let mut pass = Pass::begin(shared, &mut overlay, look);
        let names: Vec<_> = store.read().service_names().cloned().collect();
        let now = clock::now().millis();
        let reasons = &rows::reasons(shared);
        let exchange = self.exchange.lock();
        let traces = &exchange.traces;
        for name in names {
            // The mirror waits for one service at most.
            let tables = store.read();
            let rows = Rows { shared, tables: &tables, reasons, traces, now, is_stale, is_initial };
            for instance in tables.checked_service(&name) {
                let listed = Listed { rows, instance };
                let row = &instance.row;
                let is_own = row.origin.is_local() && row.node == shared.context.name;
                if listed.is_observed() && !pass.replaces(&row.node, &row.id, is_own, &listed) {
                    look(&listed);
                }
            }
        }
        let tables = store.read();
        let rows = Rows { shared, tables: &tables, reasons, traces, now, is_stale, is_initial };
        for node in tables.nodes().filter_map(|row| Node::new(rows, &row.name)) {
            let is_own = *node.name == shared.context.name;
            if !pass.replaces(node.name, NODE_INSTANCE, is_own, &node) {
                look(&node);
            }
        }
        pass.end();
    }

    fn has_changed(&self) -> bool {
        self.shared.index() != self.seen.load(Relaxed)
            || self.changes.lock().are_there()
            || self.lag.lock().is_due()
            || self.shared.board.borrow().findings_changed != self.findings_seen.load(Relaxed)
    }

    fn change_log(&self) -> Option<&ChangeLog> {
        Some(self.shared.context.check_table.change_log())
    }

    fn errors(&self, earlier: &[Errors]) -> Vec<Errors> {
        let context = &self.shared.context;
        let mut all = context.check_table.errors(earlier);
        self.announce_errors(&all);
        let board = self.shared.board.borrow();
        let others = board.errors.iter().filter(|(daemon, _)| **daemon != context.name);
        all.extend(others.flat_map(|(_, found)| found.errors.iter().cloned()));
        all
    }

    fn is_stale(&self) -> bool {
        self.shared.is_stale() || self.shared.catalog.is_blank()
    }
}

/// See [`Subject::key`].
fn key(node: &str, instance: &str) -> u64 {
    hash::check(&folded(node), instance)
}

/// The host and the node of an instance.
fn location(node: &ArcStr, address: &str) -> (Option<ArcStr>, Option<ArcStr>) {
    if node == subject::NODE {
        return (Some(address.into()), None);
    }
    // Every node has a loopback address of its own.
    let is_loopback =
        address == "localhost" || address.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    let is_own = !address.is_empty() && !is_loopback;
    (is_own.then(|| address.into()), Some(node.clone()))
}
