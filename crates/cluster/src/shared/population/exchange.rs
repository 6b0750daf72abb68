//! What the daemons tell each other so that all find the same common causes, and give a page the same label.
//!
//! The catalog has neither the address or certificate that a probe has met, nor when one last passed. So each daemon
//! puts a [`Report`] on the board. It changes only while something fails. Reports count once every daemon has one,
//! since a daemon of an earlier release would be taken to have no instance that passes.

use std::collections::{BTreeMap, HashMap};

use arcstr::ArcStr;

use rollcall_judge::{
    incident::{Agreement, Millis, Sample, ServiceStates, Trace},
    page::timing::{RELAPSE, TOGETHER},
};
use rollcall_model::clock;

use super::own;
use crate::shared::{
    SharedChecks,
    board::{Board, Report, TracedFailure, encode},
};

/// Most failures, places and pages in a report.
const MAX_TRACES: usize = 200;
const MAX_PLACES: usize = 100;
const MAX_PAGES: usize = 2000;

/// Most bytes of reports that a daemon writes in an hour, so that failures which come and go cannot fill etcd. For the
/// rest of that hour it has no report.
const MAX_WRITTEN: usize = 16 << 20;

/// The period to which [`MAX_WRITTEN`] applies.
const HOUR: Millis = 3_600_000;

/// The traces of recent failures, by the key of the instance.
pub(super) type Traces = HashMap<u64, Trace>;

/// This daemon's side of the exchange. Each sample fills its report in three steps: [`Self::begin`] gives it the
/// traces, [`Self::share`] the places, and [`Self::publish`] the pages.
#[derive(Debug, Default)]
pub(super) struct Exchange {
    own: Report,
    /// The traces of all daemons. There are none unless every daemon has a report.
    pub(super) traces: Traces,
    written: Written,
    /// The last report as it is stored. An equal one is not written again, and so does not count.
    last: Vec<u8>,
}

/// How much of [`MAX_WRITTEN`] has been used.
#[derive(Debug, Default)]
struct Written {
    /// The hour of the last report, counted from the epoch.
    hour: Millis,
    bytes: usize,
}

/// Another daemon of the cluster.
struct Peer<'a> {
    name: &'a ArcStr,
    report: &'a Report,
}

impl Exchange {
    /// Begins a report with this daemon's traces, and gathers those of all daemons for the sample.
    pub(super) fn begin(&mut self, shared: &SharedChecks) {
        let horizon = horizon();
        self.own = Report { traces: own_traces(shared, horizon), ..Report::default() };
        let board = shared.board.borrow();
        let Some(peers) = peers(&board, &shared.context.name) else {
            // The daemon does without its own traces too, or it would find causes that the others cannot.
            self.traces = Traces::new();
            return;
        };
        // This daemon's report comes last, so its trace wins where another daemon has probed the same instance.
        let reports = peers.iter().map(|peer| peer.report).chain([&self.own]);
        self.traces = reports
            .flat_map(|report| &report.traces)
            .filter(|failure| failure.trace.since > horizon)
            .map(|failure| (failure.key, failure.trace.clone()))
            .collect();
    }

    /// Takes the places from a sample, and adds to it the places and pages of the other daemons. Call it when the
    /// sample's surroundings have this daemon's instances, and no others.
    pub(super) fn share(&mut self, shared: &SharedChecks, sample: &mut Sample, is_stale: bool) {
        // What passes at a place must be known for longer than what fails there.
        self.own.places =
            sample.surroundings.report(horizon() - TOGETHER).take(MAX_PLACES).collect();
        let board = shared.board.borrow();
        let own_name = &shared.context.name;
        let Some(peers) = peers(&board, own_name).filter(|_| !is_stale) else {
            sample.agreement = Agreement::Impossible;
            return;
        };
        let mut groups = HashMap::new();
        // The daemon with the first name leads. Its report is read last, so that its groups replace those of the rest.
        for Peer { report, .. } in peers.iter().rev() {
            // A single service has no other to share a cause with.
            if sample.has_several_services() {
                sample.surroundings.add_report(&report.places);
            }
            for (group, services) in &report.pages {
                let group = (!group.is_empty()).then_some(group);
                groups.extend(services.iter().map(|service| (service.clone(), group.cloned())));
            }
        }
        let leads = peers.iter().all(|peer| peer.name > own_name);
        sample.agreement = Agreement::Needed { groups, leads };
    }

    /// Completes the report with the pages that fire, and puts it on the board.
    pub(super) fn publish(&mut self, shared: &SharedChecks, services: &ServiceStates) {
        let firing = services.all().filter(|(_, state)| state.page.is_firing());
        self.own.pages = BTreeMap::new();
        for (service, state) in firing.take(MAX_PAGES) {
            let group = state.firing.group.clone().unwrap_or_default();
            self.own.pages.entry(group).or_default().push(service.clone());
        }
        let report = encode(&self.own);
        let hour = clock::now().millis() / HOUR;
        if hour != self.written.hour {
            self.written = Written { hour, bytes: 0 };
        }
        if report != self.last {
            self.written.bytes += report.len();
        }
        let key = shared.context.keys.report(&shared.context.name);
        shared.announcer.set(key, (self.written.bytes <= MAX_WRITTEN).then(|| report.clone()));
        self.last = report;
    }
}

/// The traces of this daemon's failures that began after `horizon`, the latest first.
fn own_traces(shared: &SharedChecks, horizon: Millis) -> Vec<TracedFailure> {
    let mut failures = Vec::new();
    own::each(shared, own::fails, &mut |subject| {
        if let Some(trace) = subject.failure().and_then(|failure| failure.trace)
            && trace.since > horizon
        {
            failures.push(TracedFailure { key: subject.key(), trace });
        }
    });
    failures.sort_unstable_by_key(|failure| (-failure.trace.since, failure.key));
    failures.truncate(MAX_TRACES);
    failures
}

/// The other daemons in the order of their names; `None` unless every daemon has a report.
fn peers<'a>(board: &'a Board, own_name: &str) -> Option<Vec<Peer<'a>>> {
    if !board.daemons.keys().all(|daemon| board.reports.contains_key(daemon)) {
        return None;
    }
    let others = board.reports.iter().filter(|(name, _)| name.as_str() != own_name);
    Some(others.map(|(name, report)| Peer { name, report }).collect())
}

/// The moment up to which failures are not reported, since they have been grouped already.
fn horizon() -> Millis {
    clock::now().millis() - RELAPSE
}
