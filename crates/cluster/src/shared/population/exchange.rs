//! What the daemons tell each other so that all find the same common causes, and give a page the same label.
//!
//! The catalog has neither the address or certificate that a probe has met, nor when one last passed. So each daemon puts
//! a [`Report`] on the board. It changes only while something fails. Reports count once every daemon has one, since
//! a daemon of an earlier release would be taken to have no instance that passes.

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
    board::{Board, Report, encode},
};

/// Most failures, places and pages in a report.
const MAX_TRACES: usize = 200;
const MAX_PLACES: usize = 100;
const MAX_PAGES: usize = 2000;

/// Most bytes of reports that a daemon writes in an hour, so that failures which come and go cannot fill etcd. For the
/// rest of that hour it has no report.
const MAX_WRITTEN: usize = 16 << 20;

/// By the key of the instance.
pub(super) type Traces = HashMap<u64, Trace>;

/// This daemon's report, while a sample fills it.
#[derive(Debug, Default)]
pub(super) struct Exchange {
    own: Report,
    /// Those of all daemons.
    pub(super) traces: Traces,
    /// The present hour, and the bytes that have been written in it.
    written: (Millis, usize),
    last: Vec<u8>,
}

/// The reports of the other daemons by their names, if every daemon has one.
fn peers<'a>(board: &'a Board, own: &'a str) -> Option<Vec<(&'a ArcStr, &'a Report)>> {
    let is_whole = board.daemons.keys().all(|it| board.reports.contains_key(it));
    is_whole.then(|| board.reports.iter().filter(|(daemon, _)| *daemon != own).collect())
}

/// Failures that began earlier have been grouped, and are not reported.
fn horizon() -> Millis {
    clock::now().millis() - RELAPSE
}

impl Exchange {
    pub(super) fn begin(&mut self, shared: &SharedChecks) {
        let (mut traces, horizon) = (Vec::new(), horizon());
        own::each(shared, own::fails, &mut |subject| {
            let trace = subject.failure().and_then(|it| it.trace).filter(|it| it.since > horizon);
            traces.extend(trace.map(|it| (subject.key(), it)));
        });
        traces.sort_unstable_by_key(|(key, it)| (-it.since, *key));
        traces.truncate(MAX_TRACES);
        let (own, board) = (Report { traces, ..Report::default() }, shared.board.borrow());
        let all = peers(&board, &shared.context.name).map(|peers| {
            let reports = peers.into_iter().map(|it| it.1).chain([&own]);
            let all = reports.flat_map(|it| &it.traces);
            all.filter(|(_, it)| it.since > horizon).cloned().collect()
        });
        (self.traces, self.own) = (all.unwrap_or_default(), own);
    }

    /// Call it when the sample's surroundings have this daemon's instances, and no others.
    pub(super) fn share(&mut self, shared: &SharedChecks, sample: &mut Sample, is_stale: bool) {
        // What passes at a place must be known for longer than what fails there.
        self.own.places =
            sample.surroundings.report(horizon() - TOGETHER).take(MAX_PLACES).collect();
        let (board, name) = (shared.board.borrow(), &shared.context.name);
        let Some(peers) = peers(&board, name).filter(|_| !is_stale) else {
            sample.agreement = Agreement::Impossible;
            return;
        };
        let mut groups = HashMap::new();
        for (_, report) in peers.iter().rev() {
            if sample.has_several_services() {
                sample.surroundings.add_report(&report.places);
            }
            for (group, services) in &report.pages {
                let group = Some(group).filter(|it| !it.is_empty());
                groups.extend(services.iter().map(|it| (it.clone(), group.cloned())));
            }
        }
        sample.agreement = Agreement::Needed { groups, leads: peers.iter().all(|it| it.0 > name) };
    }

    pub(super) fn publish(&mut self, shared: &SharedChecks, services: &ServiceStates) {
        let decided = services.all().filter(|(_, state)| state.page.is_firing());
        self.own.pages = BTreeMap::new();
        for (service, page) in decided.take(MAX_PAGES) {
            let group = page.firing.group.clone().unwrap_or_default();
            self.own.pages.entry(group).or_default().push(service.clone());
        }
        let (report, hour) = (encode(&self.own), clock::now().millis() / 3_600_000);
        let before = if self.written.0 == hour { self.written.1 } else { 0 };
        self.written = (hour, before + if report == self.last { 0 } else { report.len() });
        let key = shared.context.keys.report(&shared.context.name);
        shared.announcer.set(key, (self.written.1 <= MAX_WRITTEN).then(|| report.clone()));
        self.last = report;
    }
}
