//! The series of a hub. It has them in place of those of checks, which the rules would add to the agents' own.

use std::{collections::BTreeMap, sync::Arc};

use rollcall_judge::{
    incident::why::in_words,
    workload::{Condition, Tally, node},
};
use rollcall_monitor::{
    checks::CheckTable,
    hub::{Hub, Report, Role},
};
use rollcall_runtime::metrics::{catalogue, text::Writer};

use super::failures::write;

const MAINTENANCE: &str = "maintenance";

/// A hub at the moment of a scrape.
#[derive(Debug)]
pub(super) struct Series {
    hub: Arc<Hub>,
    /// For each of its reports.
    is_in_maintenance: Vec<bool>,
}

impl Series {
    pub(super) fn new(hub: Arc<Hub>, check_table: &CheckTable) -> Self {
        let view = |report: &Report| check_table.instance(report.subject.id.as_str());
        let each = hub.all().map(|it| view(it).is_some_and(|it| it.maintenance.is_some()));
        Self { is_in_maintenance: each.collect(), hub }
    }

    pub(super) fn write(&self, to: &mut Writer) {
        let is_ready = self.hub.reports.is_some() && self.hub.obstacle().is_none();
        let flag = |is_so: bool| std::iter::once((Vec::new(), u64::from(is_so)));
        write(to, &catalogue::HUB_READY, flag(is_ready));
        write(to, &catalogue::HUB_LEADER, flag(self.hub.role != Role::Standby));
        if is_ready {
            self.write_workloads(to);
            self.write_nodes(to);
        }
    }

    /// The reports, each with the name of its condition.
    fn reports(&self) -> impl Iterator<Item = (&Report, &'static str)> {
        self.hub.all().zip(&self.is_in_maintenance).map(|(report, is_in_maintenance)| {
            let own =
                report.node.map_or(report.verdict.condition.as_str(), node::Condition::as_str);
            (report, if *is_in_maintenance { MAINTENANCE } else { own })
        })
    }

    fn write_workloads(&self, to: &mut Writer) {
        let mut all: Vec<_> = self.reports().filter(|(it, _)| it.node.is_none()).collect();
        let mut counts = BTreeMap::new();
        for (report, condition) in all.iter().filter(|(it, _)| !it.subject.is_target) {
            for usual in Condition::ALL {
                counts.entry([&report.subject.namespace, usual.as_str()]).or_insert(0);
            }
            *counts.entry([&report.subject.namespace, *condition]).or_insert(0) += 1;
        }
        let counts =
            counts.into_iter().map(|(labels, count)| (labels.map(str::to_owned).into(), count));
        write(to, &catalogue::WORKLOADS, counts);

        all.retain(|(Report { verdict, .. }, _)| {
            let Tally { starting, failing, blocked, .. } = verdict.pods;
            verdict.condition != Condition::Fine || starting + failing + blocked > 0
        });
        // There is a limit to their number.
        all.sort_by_key(|(it, _)| std::cmp::Reverse(it.verdict.condition));
        let labels = |Report { subject, .. }: &Report, more: &[&str]| {
            let own = [subject.service.as_str(), &subject.namespace, &subject.kind];
            own.iter().chain(more).map(|it| (*it).to_owned()).collect()
        };
        let unwell = all
            .iter()
            .filter(|(it, name)| it.verdict.condition != Condition::Fine && *name != MAINTENANCE);
        let unwell = unwell.map(|(report, condition)| {
            let evidence = &report.verdict.evidence;
            let (cause, pods) = (in_words(&evidence.cause), evidence.pods.join(", "));
            (labels(report, &[condition, &cause, &pods, &evidence.hint]), since(report))
        });
        write(to, &catalogue::WORKLOAD_CONDITION, unwell);
        let pods = all.iter().flat_map(|(report, _)| {
            let Tally { serving, starting, failing, blocked, .. } = report.verdict.pods;
            [
                ("serving", serving),
                ("starting", starting),
                ("failing", failing),
                ("blocked", blocked),
            ]
            .map(|(state, count)| (labels(report, &[state]), count as u64))
        });
        write(to, &catalogue::WORKLOAD_PODS, pods);
    }

    fn write_nodes(&self, to: &mut Writer) {
        let nodes = || self.reports().filter(|(it, _)| it.node.is_some());
        let conditions = node::Condition::ALL.iter().map(|it| it.as_str()).chain([MAINTENANCE]);
        let count = |name: &str| nodes().filter(|it| it.1 == name).count() as u64;
        write(to, &catalogue::NODES, conditions.map(|name| (vec![name.to_owned()], count(name))));
        let gone = nodes().filter(|(it, _)| it.node >= Some(node::Condition::Leaving));
        let gone = gone.map(|(report, name)| {
            // The rules have to know that it is meant to be away.
            let name = if name == MAINTENANCE { node::Condition::Leaving.as_str() } else { name };
            let labels = [report.subject.service.as_str(), &report.subject.name, name];
            (labels.map(str::to_owned).into(), since(report))
        });
        write(to, &catalogue::NODE_CONDITION, gone);
    }
}

fn since(report: &Report) -> u64 {
    report.verdict.since.unsigned_abs() / 1000
}
