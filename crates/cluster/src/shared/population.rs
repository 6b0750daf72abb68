//! The instances of the whole cluster, as a population.
//!
//! Every daemon reads the same rows of the catalog, and so derives the same incidents. While these
//! cannot be read or written, it lays its [`own`] statuses over them.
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
    collections::HashMap,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use arcstr::ArcStr;
use tokio::time::Instant;

mod exchange;
mod node;
mod own;
#[cfg(test)]
mod tests;

use rollcall_agent::{ALIVE, NODE_INSTANCE, NODE_MAINTENANCE};
use rollcall_judge::{
    self as judge,
    error_rate::Errors,
    incident::{Millis, Sample, ServiceStates, sample::Failure},
    service::State,
};
use rollcall_model::{CheckKey, Outcome, Reason, Status, clock, compact::Pairs, hash, sync::Mutex};
use rollcall_monitor::{
    checks::{Changes, Part},
    cluster::ClusterChecks as _,
    services::{
        STARTUP,
        population::{Population, Subject},
    },
};
use rollcall_probe::http::reported_components;
use rollcall_store::{CheckRef, Checked, Tables, folded, row::Origin};

use self::{
    exchange::{Exchange, Traces},
    node::Node,
    own::{Lag, Overlay, Pass},
};
use super::{
    SharedChecks,
    board::{Found, encode},
    slots::Slot,
    subject,
};

/// The catalog does not say when a check last passed. This long ago is assumed.
const PASSED_AGO: Millis = 30_000;

/// How long a daemon that starts waits for the catalog, so that it names incidents as the others do.
const FIRST_READ: Duration = Duration::from_secs(5);

/// For so long a failed daemon may only be restarting, and Alertmanager still has its page.
const RESTART: Duration = Duration::from_secs(120);

/// Most checks whose errors a daemon shares.
const MAX_ERRORS: usize = 200;

/// The instances in a mirror of etcd.
#[derive(Debug)]
pub struct Catalog {
    shared: Arc<SharedChecks>,
    /// The index at the last look, and none that there is before the first.
    seen: AtomicU64,
    /// Those of the check table since then.
    changes: Mutex<Changes>,
    /// The version of the board's errors and reports at the last look.
    findings_seen: AtomicU64,
    overlay: Mutex<Overlay>,
    lag: Mutex<Lag>,
    exchange: Mutex<Exchange>,
    started: Instant,
}

/// What the owners of failing shared checks have found, by the instance's `NODE/ID` and the check.
type Reasons = HashMap<(subject::Subject, ArcStr), Reason>;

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
            started: Instant::now(),
        }
    }

    fn awaits_first_read(&self) -> bool {
        self.shared.catalog.is_blank() && self.started.elapsed() < FIRST_READ
    }

    /// Whether all daemons have just started, and this one for the first time. Those that join later bring new instances.
    fn is_new_cluster(&self) -> bool {
        let tables = self.shared.catalog.read();
        let mut members = tables.nodes().filter_map(|it| tables.check_ref(&it.name, ALIVE));
        self.shared.context.check_table.is_first_run()
            && self.started.elapsed() < STARTUP
            && members.all(|it| clock::now().since(it.since()) < STARTUP)
    }

    fn reasons(&self) -> Reasons {
        let board = self.shared.board.borrow();
        let calls = Slot::all().flat_map(|slot| board.slot(slot).calls.values());
        let found = calls.flat_map(|calls| &calls.checks).filter_map(|call| {
            let reason = Reason::named(&call.reason)?;
            let key = (subject::Subject::new(&call.node, &call.instance)?, call.check.clone());
            (call.vote == judge::quorum::Vote::Critical).then_some((key, reason))
        });
        found.collect()
    }
}

impl Population for Catalog {
    fn begin_sample(&self) {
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
        let (shared, store) = (&*self.shared, &self.shared.catalog);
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
        let (now, reasons) = (clock::now().millis(), self.reasons());
        let (reasons, traces) = (&reasons, &self.exchange.lock().traces);
        for name in names {
            // The mirror waits for one service at most.
            let tables = store.read();
            for instance in tables.checked_service(&name) {
                let rows =
                    Rows { shared, tables: &tables, reasons, traces, now, is_stale, is_initial };
                let (listed, row) = (Listed { rows, instance }, &instance.row);
                let is_own = row.origin.is_local() && row.node == shared.context.name;
                if listed.is_observed() && !pass.replaces((&row.node, &row.id), is_own, &listed) {
                    look(&listed);
                }
            }
        }
        let tables = store.read();
        let rows = Rows { shared, tables: &tables, reasons, traces, now, is_stale, is_initial };
        for node in tables.nodes().filter_map(|it| Node::new(rows, &it.name)) {
            if !pass.replaces((node.name, NODE_INSTANCE), *node.name == shared.context.name, &node)
            {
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

    fn errors(&self, earlier: &[Errors]) -> Vec<Errors> {
        let context = &self.shared.context;
        let mut all = context.check_table.errors(earlier);
        let found = all.iter().filter(|it| it.percent > 0).take(MAX_ERRORS);
        // Without what changes with every failure, since each change is a write.
        let steady = found.map(|it| Errors {
            last_failed: it.last_failed - it.last_failed % 10_000,
            detail: ArcStr::new(),
            ..it.clone()
        });
        let own = Some(Found { errors: steady.collect() }).filter(|it| !it.errors.is_empty());
        self.shared.announcer.set(context.keys.errors(&context.name), own.as_ref().map(encode));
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

/// Whether a daemon runs the check of a row, whose node may be one that `has_shared_checks`.
fn is_run(row: CheckRef<'_>, has_shared_checks: bool) -> bool {
    (has_shared_checks && subject::has_probe(row)) || (row.origin.is_local() && !row.run.is_empty())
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

/// The catalog at one look.
#[derive(Clone, Copy)]
struct Rows<'a> {
    shared: &'a SharedChecks,
    tables: &'a Tables,
    reasons: &'a Reasons,
    traces: &'a Traces,
    now: Millis,
    is_stale: bool,
    /// See [`Catalog::is_new_cluster`].
    is_initial: bool,
}

impl<'a> Rows<'a> {
    /// The checks that daemons run of a node itself.
    fn node_checks(self, node: &str) -> impl Iterator<Item = CheckRef<'a>> {
        let is_external = self.tables.node(node).is_some_and(|it| subject::is_external(it));
        self.tables.node_checks(node).filter(move |row| is_run(*row, is_external))
    }

    /// Those of them that are critical.
    fn node_failures(self, node: &str) -> impl Iterator<Item = CheckRef<'a>> {
        self.node_checks(node).filter(move |row| {
            !row.remarks().forecast && subject::observed(self.tables, *row) == Status::Critical
        })
    }

    fn is_in_maintenance(self, node: &str) -> bool {
        self.tables.check_ref(node, NODE_MAINTENANCE).is_some()
    }

    /// Why a check fails, if this daemon probes it or its owner has called for votes.
    fn reason(self, row: CheckRef<'_>) -> Option<Reason> {
        let context = &self.shared.context;
        let instance = if row.origin.is_local() {
            (row.node == context.name).then(|| row.service().parse().ok())??
        } else {
            let key = (subject::Subject::new(&row.node, row.service())?, row.id().into());
            if let Some(reason) = self.reasons.get(&key) {
                return Some(*reason);
            }
            key.0.id
        };
        let key = CheckKey { instance, check: row.run.clone().try_into().ok()? };
        let check = context.check_table.check(&key)?;
        let Outcome::Failure(reason) = check.slot.read_numbers().last_outcome? else { return None };
        // A heartbeat has no reason but its output.
        check.definition.probe.pushed().is_none().then_some(reason)
    }

    /// How a critical check makes an instance on its node fail.
    fn failure(self, row: CheckRef<'_>, instance: &str) -> Failure {
        let (remarks, stamp) = (row.remarks(), row.since().millis());
        let detail = remarks.strip(&row.output()).to_owned();
        Failure {
            instance: format!("{}/{instance}", row.node).into(),
            // A row that is held back has the time of the status before.
            since: if remarks.held { self.now } else { stamp },
            stamp,
            // Too late by the time that detection took, which errs on the side of a page.
            last_passed: (!remarks.held).then_some(stamp),
            reason: self.reason(row),
            components: reported_components(&row.kind, judge::tally::without_tally(&detail)),
            detail,
            ..Failure::default()
        }
    }
}

/// An instance of the catalog.
struct Listed<'a> {
    rows: Rows<'a>,
    instance: &'a Checked,
}

impl Listed<'_> {
    /// Whether a daemon has it in its check table. Others are only listed, by a client.
    fn is_observed(&self) -> bool {
        self.instance.row.origin.is_local() || self.checks().next().is_some()
    }

    /// Its checks that daemons run, with what these have observed.
    fn checks(&self) -> impl Iterator<Item = (CheckRef<'_>, Status)> {
        let node = self.rows.tables.node(&self.instance.row.node);
        let is_shared = node.is_some_and(|node| subject::is_shared_node(node));
        let all = self.instance.checks().filter(move |row| is_run(*row, is_shared));
        all.map(|row| (row, subject::observed(self.rows.tables, row)))
    }

    fn node_failure(&self) -> Option<CheckRef<'_>> {
        let row = &self.instance.row;
        self.rows.node_failures(&row.node).find(|it| it.origin.is_local())
    }
}

impl Subject for Listed<'_> {
    fn service(&self) -> ArcStr {
        self.instance.row.name.clone()
    }

    fn key(&self) -> u64 {
        key(&self.instance.row.node, &self.instance.row.id)
    }

    fn is_initial(&self) -> bool {
        let row = &self.instance.row;
        self.rows.is_initial && (row.origin == Origin::Config || row.node == subject::NODE)
    }

    fn meta(&self) -> &Pairs {
        &self.instance.row.meta
    }

    fn tags(&self) -> Vec<ArcStr> {
        self.instance.row.tags.iter().map(|tag| tag.as_str().into()).collect()
    }

    fn part(&self) -> Option<Part> {
        Part::of_host(&self.instance.row.node, self.meta())
    }

    fn follows_node(&self) -> bool {
        self.node_failure().is_some()
    }

    fn state(&self, for_operators: bool) -> State {
        if self.rows.is_in_maintenance(&self.instance.row.node)
            || self.instance.checks().any(subject::is_maintenance)
        {
            return State::Maintenance;
        }
        let state = |(row, status): (CheckRef<'_>, Status)| {
            let remarks = row.remarks();
            let is_excused = remarks.forecast && !for_operators && status != Status::Unknown;
            State::of(if is_excused { Status::Passing } else { status }, remarks.stale)
        };
        let row = &self.instance.row;
        let has_failed = || subject::failed_for(self.rows.tables, &row.node).is_some();
        let least = if !for_operators && has_failed() { State::Pending } else { State::Passing };
        let of_node = self.node_failure().map(|_| State::Critical);
        self.checks().map(state).chain(of_node).fold(least, State::max)
    }

    fn is_out_of_sight(&self) -> bool {
        self.rows.is_stale
    }

    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>) {
        location(&self.instance.row.node, &self.instance.row.address)
    }

    fn failure(&self) -> Option<Failure> {
        let critical = self.checks().filter(|(_, status)| *status == Status::Critical);
        let failure = |row| self.rows.failure(row, &self.instance.row.id);
        let own = critical.map(|(row, _)| failure(row)).reduce(Failure::with);
        let own = own.map(|it| Failure { trace: self.rows.traces.get(&self.key()).cloned(), ..it });
        own.or_else(|| self.node_failure().map(failure))
    }

    /// A daemon that is gone sends no alert, so its failures must not give the page its name.
    fn each_check(&self, look: &mut dyn FnMut(ArcStr, State, Millis)) {
        let is_gone =
            subject::failed_for(self.rows.tables, &self.instance.row.node) > Some(RESTART);
        for (row, status) in self.checks().filter(|(row, _)| !row.run.is_empty()) {
            let state =
                if is_gone { State::Inconclusive } else { State::of(status, row.remarks().stale) };
            look(row.run.clone(), state, row.since().millis());
        }
    }

    fn last_passed(&self) -> Option<Millis> {
        self.checks().next().map(|_| self.rows.now - PASSED_AGO)
    }
}
