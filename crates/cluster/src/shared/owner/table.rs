//! Keeps the check table in step with the catalog, the configuration and the slots that are probed here.

use std::{sync::Arc, time::Duration};

use tracing::warn;

use rollcall_agent::{rows, upkeep::maintenance::Plan};
use rollcall_judge::{Streak, Verdict};
use rollcall_model::{
    CheckKey,
    clock::{self, Timestamp},
};
use rollcall_monitor::checks::{CheckSpec, Registration, checkpoint};
use rollcall_store::{
    CheckRef, Deltas, Tables,
    row::{Check, Row},
};

use super::{CHUNK, Known, Owner, Request, judge::Case};
use crate::shared::{
    board::Claim,
    slots::Slot,
    subject::{self, Configured, Definitions, NODE, Subject},
};

/// How late the first result of an adopted check may be before its run counts as missed.
const GRACE: Duration = Duration::from_millis(250);

impl Owner {
    /// Has everything looked at again.
    pub(super) fn read_catalog(&mut self, tables: &Tables) {
        // No slot is claimed on the strength of a saved copy.
        self.index = if tables.is_saved_copy() { 0 } else { tables.index() };
        self.outdate(|_| true);
        let (window, now) = (self.context.holds.window(), clock::now());
        for node in tables.nodes() {
            let is_out = |row: &CheckRef<'_>| {
                rows::published(row.status) == Verdict::Critical && now.since(row.since()) < window
            };
            for row in tables.each_check_on(&node.name).filter(is_out) {
                self.count_out(tables, &row.unpack());
            }
            if subject::is_shared_node(node) {
                self.outdate_node(tables, &node.name);
            }
        }
        self.announce_daemon();
    }

    pub(super) fn follow_catalog(&mut self, tables: &Tables, all: &[Deltas]) {
        for delta in all.iter().flat_map(|deltas| deltas.iter()) {
            self.index = delta.index;
            for change in &delta.changes {
                self.follow_row(tables, change.before.as_ref(), change.after.as_ref());
            }
        }
    }

    fn follow_row(&mut self, tables: &Tables, before: Option<&Row>, after: Option<&Row>) {
        if let (Some(Row::Check(before)), Some(Row::Check(after))) = (before, after) {
            if rows::published(before.status) != Verdict::Critical {
                self.count_out(tables, after);
            }
            self.count_recovery(tables, before);
            if (&before.definition, &before.service, &before.name, &before.notes)
                == (&after.definition, &after.service, &after.name, &after.notes)
            {
                return self.follow_status(tables, after);
            }
        }
        for row in before.into_iter().chain(after) {
            if let Row::Node(node) = row
                && subject::is_shared_node(node)
            {
                self.outdate_node(tables, &node.name);
            } else if let Row::Service(row) = row {
                self.outdated.extend(Subject::new(&row.node, &row.id));
                self.requests.push(Request::Touch(row.name.clone()));
            } else if let Row::Check(row) = row {
                self.outdated.extend(Subject::new(&row.node, &row.service));
            }
        }
    }

    /// Somebody has written the status of a check.
    fn follow_status(&mut self, tables: &Tables, row: &Check) {
        let Some(subject) = Subject::new(&row.node, &row.service) else { return };
        let share = &self.slots[subject.slot.index()];
        if share.is_probed {
            self.unjudged.insert(subject);
        } else if share.instances.contains_key(&subject.id) {
            let service = tables.instance(&row.node, &row.service);
            let name = service.map_or(rows::NODE_INSTANCE.into(), |service| service.name.clone());
            self.requests.push(Request::Touch(name));
        }
    }

    /// Has the guard count an instance that any daemon has taken out of service.
    fn count_out(&self, tables: &Tables, row: &Check) {
        if rows::published(row.status) == Verdict::Critical
            && let Some(subject) = Subject::new(&row.node, &row.service)
        {
            self.context.holds.count_out(subject.id, tables, row);
        }
    }

    /// `before` is a row as it was until a change.
    fn count_recovery(&self, tables: &Tables, before: &Check) {
        let is_critical = |row: CheckRef<'_>| rows::published(row.status) == Verdict::Critical;
        if rows::published(before.status) == Verdict::Critical
            && !tables.checks_of(&before.node, &before.service).any(is_critical)
            && let Some(subject) = Subject::new(&before.node, &before.service)
        {
            self.context.holds.discount(&subject.id);
        }
    }

    pub(super) fn follow_configuration(&mut self, configured: Arc<Configured>) {
        self.outdate(Subject::is_configured);
        self.outdated.extend(configured.instances.keys().filter_map(|id| Subject::new(NODE, id)));
        self.configured = Some(configured);
        self.announce_daemon();
    }

    fn outdate(&mut self, is_meant: impl Fn(&Subject) -> bool) {
        let all = self.slots.iter().flat_map(|share| share.instances.values());
        self.outdated.extend(all.map(|known| &known.subject).filter(|it| is_meant(it)).cloned());
    }

    fn outdate_node(&mut self, tables: &Tables, node: &str) {
        let ids = tables.each_instance_on(node).map(|row| row.id.as_str()).chain([""]);
        self.outdated.extend(ids.filter_map(|id| Subject::new(node, id)));
    }

    /// Starts or stops probing a slot.
    pub(super) fn set_probed(&mut self, slot: Slot, is_probed: bool, claim: Option<&Claim>) {
        let share = &mut self.slots[slot.index()];
        share.is_probed = is_probed;
        self.outdated.extend(share.instances.values().map(|known| known.subject.clone()));
        let streaks = claim.filter(|_| is_probed).into_iter().flat_map(|claim| &claim.streaks);
        self.handed.extend(streaks.map(|progress| (progress.0, *progress)));
    }

    /// Builds some of the outdated instances. Returns whether the check table has changed.
    pub(super) fn update_table(&mut self, tables: &Tables) -> bool {
        if self.outdated.is_empty() {
            self.handed = std::collections::HashMap::new();
            return false;
        }
        // Without the configuration, its instances would pass for unknown ones.
        let Some(configured) = self.configured.clone() else { return false };
        let admission = &Arc::clone(&self.context.admission);
        let definitions = Definitions { admission, tables, configured: &configured };
        let windows = Arc::clone(&self.open_windows);
        let (plan, mut has_changed) = (Plan::new(&windows, false, clock::now()), false);
        for _ in 0..CHUNK {
            let Some(subject) = self.outdated.pop_first() else { break };
            has_changed |= self.update(subject, definitions, &plan);
        }
        has_changed
    }

    fn update(&mut self, subject: Subject, definitions: Definitions<'_>, plan: &Plan<'_>) -> bool {
        let Definitions { tables, configured, .. } = definitions;
        let is_listed =
            subject.is_configured() && configured.instances.contains_key(subject.instance());
        let exists = is_listed || subject.is_in(tables);
        let share = &mut self.slots[subject.slot.index()];
        let is_probed = exists && share.is_probed;
        let before = share.instances.remove(&subject.id);
        let (mut former, unprobed, maintenance) =
            before.map(|it| (it.cases, it.unprobed, it.maintenance)).unwrap_or_default();
        let was_probed = !former.is_empty();
        // A new owner goes on from the catalog, and so reports an end that the former one has missed.
        let maintenance = if was_probed || !is_probed {
            maintenance.filter(|_| is_probed)
        } else {
            subject.maintenance(tables).or_else(|| self.due_maintenance(&subject, tables, plan))
        };
        let (registration, mut problems) =
            if is_probed { definitions.registration(&subject) } else { (None, Vec::new()) };
        let mut registration = registration.filter(|it| !it.checks.is_empty());
        if registration.is_some() && !was_probed && self.context.check_table.has(&subject.id) {
            problems.push("an instance of this daemon has the same id".to_owned());
            registration = None;
        }
        if problems.len() > unprobed {
            warn!(instance = %subject.id, problems = problems.join("; "), "Shared check not probed");
        }
        let cases = match registration {
            Some(registration) => {
                self.context.check_table.maintain_shared(&subject.id, maintenance.clone());
                self.schedule(&subject, registration, tables, &mut former)
            }
            None if was_probed => {
                self.context.check_table.remove(&subject.id);
                Vec::new()
            }
            None => Vec::new(),
        };
        for case in former {
            self.context.holds.forget(&case.check.key());
            self.requests.push(Request::Touch(case.check.service.shared()));
        }
        let has_changed = was_probed || !cases.is_empty();
        if has_changed {
            self.unannounced.insert(subject.slot);
        }
        if is_probed {
            self.unjudged.insert(subject.clone());
        }
        if exists {
            let instances = &mut self.slots[subject.slot.index()].instances;
            instances.insert(
                subject.id.clone(),
                Known {
                    subject,
                    cases,
                    unprobed: problems.len(),
                    has_other_rows: false,
                    maintenance,
                },
            );
        }
        has_changed
    }

    /// Puts an instance into the check table. The cases of checks that go on are taken from `former`.
    fn schedule(
        &mut self,
        subject: &Subject,
        registration: Registration,
        tables: &Tables,
        former: &mut Vec<Case>,
    ) -> Vec<Case> {
        for check in &registration.checks {
            let is_same = |case: &Case| {
                case.check.definition.id == check.definition.id
                    && case.check.consul_id().as_deref() == check.consul_id.as_deref()
            };
            if !former.iter().any(is_same) {
                self.adopt(subject, check, tables);
            }
        }
        self.requests.push(Request::Touch(registration.instance.service.shared()));
        self.context.check_table.put_shared(registration);
        let checks = self.context.check_table.instance(subject.id.as_str()).map(|view| view.checks);
        let is_out = self.context.check_table.maintenance(&subject.id).is_some();
        let cases = checks.unwrap_or_default().into_iter().map(|check| {
            let is_same = |case: &Case| {
                case.check.key() == check.key() && case.check.consul_id() == check.consul_id()
            };
            if let Some(at) = former.iter().position(is_same) {
                return former.swap_remove(at).continued_by(check);
            }
            let row = subject.status_row(tables, &check.public_id());
            Case::new(check, row, is_out, self.now)
        });
        let mut cases: Vec<_> = cases.collect();
        cases.shrink_to_fit();
        cases
    }

    /// Lets a check that is new here continue from its row and from what its former owner has handed
    /// over. That tells when its next result is due. Without it, the check is probed at once, and also
    /// if it fails: its alerts wait for that probe.
    fn adopt(&mut self, subject: &Subject, check: &CheckSpec, tables: &Tables) {
        let key = CheckKey { instance: subject.id.clone(), check: check.definition.id.clone() };
        let row = check.consul_id.as_ref().and_then(|id| subject.status_row(tables, id));
        let verdict = row.map_or(Verdict::Unknown, subject::agreed);
        let streak = self.handed.remove(&key.stable_hash());
        let streak =
            streak.map(|(_, signed, last)| (Streak::new(signed), Timestamp::from_millis(last)));
        let judged = row.filter(|_| verdict != Verdict::Unknown);
        let known = checkpoint::Known {
            verdict,
            since: judged.map(|row| row.since()),
            streak,
            output: (judged.filter(|_| verdict != Verdict::Passing))
                .map(|row| row.remarks().strip(&row.output()).into()),
            is_reported: true,
            is_held: false,
        };
        self.context.check_table.remember([(key.clone(), None), (key.clone(), Some(known))]);
        self.context.metrics.adopted.inc();
        let schedule = &check.definition.schedule;
        if judged.is_some() || schedule.initial_delay.is_zero() {
            let longest = schedule.interval.mul_f64((1.0 + 2.0 * schedule.jitter).clamp(1.0, 2.0));
            let left = |(_, last)| (longest + GRACE).saturating_sub(clock::now().since(last));
            let threshold = check.definition.thresholds.failures_before_critical();
            let is_failing = matches!(verdict, Verdict::Warning | Verdict::Critical);
            let calm = streak.filter(|(streak, _)| !is_failing && streak.failures() < threshold);
            self.expected.insert((self.now + calm.map_or(Duration::ZERO, left), key));
        }
    }

    /// Makes up for runs that came due while their checks moved here, however long that took.
    pub(super) fn queue_missed_runs(&mut self) {
        while self.expected.first().is_some_and(|(at, _)| *at <= self.now)
            && let Some((_, key)) = self.expected.pop_first()
        {
            let check = self.context.check_table.check(&key);
            if check.is_some_and(|check| check.slot.read_numbers().probes == 0) {
                self.rechecks.push_back(key);
            }
        }
    }
}
