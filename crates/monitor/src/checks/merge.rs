//! Merges a list of registrations into the existing state.

use std::{
    collections::{BTreeMap, HashMap, HashSet, hash_map::Entry},
    sync::{Arc, Weak},
};

use arcstr::ArcStr;
use foldhash::fast::RandomState;

use rollcall_judge::{Machine, Streak};
use rollcall_model::{
    CheckId, CheckKey, InstanceId, ServiceName, clock,
    compact::{Interner, Pairs},
};
use rollcall_probe::ProbeType;
use rollcall_runtime::metrics::text;

use super::{
    Check, CheckSpec, Class, Command, Definition, Difference, Instance, InstanceView, Registration,
    Shape, Source, Start,
    change_log::{ChangeLog, is_established},
    checkpoint::{Checkpoint, Maintained},
    discovered,
    instances::{InstanceChecks, Instances},
};
use crate::state::ClassState;

/// Everything that is registered.
#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) instances: Instances,
    pub(super) maintenance: Maintained,
    classes: HashMap<(ServiceName, CheckId, ProbeType), ClassEntry, RandomState>,
    shapes: Interner<Shape>,
    pub(super) change_log: Arc<ChangeLog>,
}

/// What the checks of a class share.
#[derive(Debug)]
pub(super) struct ClassEntry {
    pub(super) class: Arc<Class>,
    /// How many checks there are.
    members: usize,
    /// The definition of the latest check. The next one usually has an equal one and shares it.
    pub(super) definition: Weak<Definition>,
}

/// What a merge reads and writes besides [`State`].
struct Merge<'a> {
    remembered: &'a mut Checkpoint,
    commands: Vec<Command>,
    /// Checks that were stopped or replaced. They leave their classes last, so that one whose checks
    /// are all replaced goes on counting.
    gone: Vec<Arc<Check>>,
}

impl State {
    /// An empty state, except for what is in maintenance.
    pub(super) fn new(maintenance: Maintained) -> Self {
        Self { maintenance, ..Self::default() }
    }

    /// All classes, each with its service and the id of its checks.
    pub(super) fn classes(&self) -> impl Iterator<Item = (&ServiceName, &CheckId, &ClassEntry)> {
        self.classes.iter().map(|((service, id, _), entry)| (service, id, entry))
    }

    /// An instance as readers see it.
    pub(super) fn view(&self, existing: &InstanceChecks) -> InstanceView {
        InstanceView {
            source: existing.source(),
            instance: existing.to_instance(),
            checks: existing.checks().to_vec(),
            maintenance: self.maintenance.get(existing.id()).or_else(|| {
                // A shared instance is not on this node.
                let is_shared = || existing.checks().iter().any(|check| check.slot.is_shared());
                self.maintenance.node.clone().filter(|_| !is_shared())
            }),
        }
    }

    /// Replaces the configured instances for which `contains` holds with this list. If `only` is given,
    /// no other is looked at. Returns what changed, and the commands to carry it out.
    pub(super) fn replace(
        &mut self,
        only: Option<&InstanceId>,
        contains: impl Fn(&str, &Pairs) -> bool,
        registrations: impl IntoIterator<Item = Registration>,
        remembered: &mut Checkpoint,
    ) -> (Difference, Vec<Command>) {
        let all = only.is_none().then(|| self.instances.values()).into_iter().flatten();
        let candidates = all.chain(only.and_then(|id| self.instances.get(id.as_str())));
        let configured = candidates.filter(|existing| existing.source() == Source::Config);
        let configured =
            configured.filter(|existing| contains(existing.id().as_str(), existing.meta()));
        let mut missing: HashSet<_, RandomState> =
            configured.map(|existing| existing.id().clone()).collect();
        let mut merge = Merge { remembered, commands: Vec::new(), gone: Vec::new() };
        let mut difference = Difference::default();
        // A new address of each service, in case its instance takes the place of one with another id.
        let mut added = HashMap::<_, _, RandomState>::default();
        for registration in registrations {
            let Instance { id, service, endpoint, .. } = &registration.instance;
            if !missing.remove(id) && !missing.is_empty() {
                added.entry(service.clone()).or_insert_with(|| endpoint.clone());
            }
            match self.merge(registration, Source::Config, &mut merge) {
                None => difference.registered += 1,
                Some(has_changed) => difference.changed += usize::from(has_changed),
            }
        }
        difference.deregistered = missing.len();
        let mut missing = Vec::from_iter(missing);
        missing.sort_unstable();
        for gone in missing.iter().filter_map(|id| self.instances.get(id.as_str())) {
            if let Some(new) = added.remove(gone.service()).filter(|_| is_established(gone)) {
                self.change_log.compare_addresses(
                    gone.service(),
                    &gone.to_instance().endpoint,
                    &new,
                );
            }
        }
        merge.commands.extend(missing.iter().flat_map(|id| self.remove(id)));
        self.leave_classes(&merge.gone);
        (difference, merge.commands)
    }

    /// Registers one instance, replacing any with the same id. Returns the resulting commands.
    pub(super) fn put(
        &mut self,
        registration: Registration,
        source: Source,
        remembered: &mut Checkpoint,
    ) -> Vec<Command> {
        let mut merge = Merge { remembered, commands: Vec::new(), gone: Vec::new() };
        self.merge(registration, source, &mut merge);
        self.leave_classes(&merge.gone);
        merge.commands
    }

    /// Adds a check to an instance, replacing any with the same id. Returns the resulting commands.
    pub(super) fn put_check(
        &mut self,
        id: &InstanceId,
        check_spec: CheckSpec,
        remembered: &mut Checkpoint,
    ) -> Vec<Command> {
        let Some(entry) = self.instances.get(id.as_str()) else { return Vec::new() };
        let (instance, position) = (entry.to_instance(), entry.search(&check_spec.definition.id));
        let existing = position.ok().map(|at| Arc::clone(&entry.checks()[at]));
        if existing.as_ref().is_some_and(|existing| existing.same_as(&instance, &check_spec)) {
            return Vec::new();
        }
        self.change_log.compare_check(entry, &instance, &check_spec);
        let mut merge = Merge { remembered, commands: Vec::new(), gone: Vec::new() };
        let check = self.succeed(&instance, check_spec, existing, &mut merge);
        self.instances.edit(id, |checks| match position {
            Ok(at) => checks[at] = check,
            Err(at) => checks.insert(at, check),
        });
        self.leave_classes(&merge.gone);
        merge.commands
    }

    /// Removes a check from its instance. Returns the resulting commands.
    pub(super) fn remove_check(&mut self, key: &CheckKey) -> Vec<Command> {
        let entry = self.instances.get(key.instance.as_str());
        let Some(at) = entry.and_then(|entry| entry.search(&key.check).ok()) else {
            return Vec::new();
        };
        let mut gone = Vec::new();
        self.instances.edit(&key.instance, |checks| gone.push(checks.remove(at)));
        self.leave_classes(&gone);
        vec![Command::Stop(key.clone())]
    }

    /// Removes an instance. Returns the resulting commands.
    pub(super) fn remove(&mut self, id: &InstanceId) -> Vec<Command> {
        self.maintenance.set(id, None);
        self.maintenance.shared.remove(id);
        let Some(existing) = self.instances.remove(id) else { return Vec::new() };
        self.leave_classes(existing.checks());
        existing.checks().iter().map(|check| Command::Stop(check.key())).collect()
    }

    /// Takes checks out of their classes, and removes those that have no other.
    fn leave_classes(&mut self, gone: &[Arc<Check>]) {
        for check in gone {
            check.slot.stop_counting_time(&check.class.slot.time);
            let key =
                (check.service.clone(), check.definition.id.clone(), check.target.probe_type());
            if let Entry::Occupied(mut entry) = self.classes.entry(key) {
                entry.get_mut().members -= 1;
                if entry.get().members == 0 {
                    entry.remove();
                }
            }
        }
    }

    /// Merges one registration with the previous one of the same instance. Returns whether they
    /// differ; `None` if there is no previous one.
    fn merge(
        &mut self,
        registration: Registration,
        source: Source,
        merge: &mut Merge<'_>,
    ) -> Option<bool> {
        let instance = registration.instance;
        let old = self.instances.get(instance.id.as_str());
        let is_other = old.map(|old| old.to_instance() != instance);
        match old {
            Some(old)
                if is_other == Some(true)
                    || has_other_checks(old, &instance, &registration.checks) =>
            {
                self.change_log.compare(old, &instance, &registration.checks);
            }
            Some(_) => {}
            None => {
                self.change_log.compare_newcomer(&instance, self.instances.of(&instance.service));
            }
        }
        let before = old.into_iter().flat_map(InstanceChecks::checks);
        let mut before: BTreeMap<_, _> =
            before.map(|check| (check.definition.id.clone(), Arc::clone(check))).collect();
        let commands_before = merge.commands.len();
        let mut checks = Vec::with_capacity(registration.checks.len());
        for check_spec in registration.checks {
            checks.push(match before.remove(&check_spec.definition.id) {
                Some(check) if is_other == Some(false) && check.same_as(&instance, &check_spec) => {
                    check
                }
                existing => self.succeed(&instance, check_spec, existing, merge),
            });
        }
        merge.commands.extend(before.values().map(|gone| Command::Stop(gone.key())));
        merge.gone.extend(before.into_values());
        checks.sort_unstable_by(|a, b| a.definition.id.cmp(&b.definition.id));
        self.instances.put(InstanceChecks::new(source, instance, checks));
        is_other.map(|is_other| is_other || merge.commands.len() > commands_before)
    }

    /// Creates a check in place of the one that has its id, if any does.
    fn succeed(
        &mut self,
        instance: &Instance,
        check_spec: CheckSpec,
        existing: Option<Arc<Check>>,
        merge: &mut Merge<'_>,
    ) -> Arc<Check> {
        // A different Consul id makes it a different check, of which nothing is known.
        let id = check_spec.consul_id.as_deref();
        let (same, other) = match existing.as_deref() {
            Some(existing) if existing.consul_id().as_deref() == id => (Some(existing), None),
            other => (None, other),
        };
        merge.commands.extend(other.map(|other| Command::Stop(other.key())));
        let check = self.run(instance, check_spec, same, merge);
        merge.gone.extend(existing);
        check
    }

    /// Creates a check from its previous or saved state, and has it run.
    fn run(
        &mut self,
        instance: &Instance,
        check_spec: CheckSpec,
        existing: Option<&Check>,
        merge: &mut Merge<'_>,
    ) -> Arc<Check> {
        let (class, definition) = self.join_class(instance, check_spec.definition);
        let check_spec = CheckSpec { definition, ..check_spec };
        let check = Check::new(instance, check_spec, class, &mut self.shapes);
        let maintenance = self.maintenance.of(&instance.id);
        let start = match existing {
            Some(existing) if existing.is_continued_by(&check) => {
                check.continue_from(existing);
                Start::InPlace
            }
            // The check goes on, but its results say nothing of the new target.
            Some(existing) => {
                if existing.is_pushed() != check.is_pushed() {
                    merge.commands.push(Command::Stop(check.key()));
                }
                check.slot.inherit_for_another_target(&existing.slot, clock::now());
                let verdict = check.slot.read_numbers().verdict;
                let machine = Machine::restore(verdict, Streak::NONE, maintenance);
                check.slot.judged(&machine);
                Start::Afresh(machine)
            }
            None => Start::Afresh(merge.remembered.recall(&check, maintenance)),
        };
        check.count_time();
        let check = Arc::new(check);
        merge.commands.push(Command::Run(Arc::clone(&check), start));
        check
    }

    /// Adds a check to its class. Returns the class, and the definition, shared with the rest of the
    /// class if it is equal.
    fn join_class(
        &mut self,
        instance: &Instance,
        definition: Arc<Definition>,
    ) -> (Arc<Class>, Arc<Definition>) {
        let protocol = definition.probe.probe_type();
        let key = (instance.service.clone(), definition.id.clone(), protocol);
        let entry = self.classes.entry(key).or_insert_with(|| {
            let mut labels = String::new();
            text::push_label(&mut labels, "check", definition.id.as_str());
            text::push_label(&mut labels, "service_name", instance.service.as_str());
            text::push_label(&mut labels, "protocol", protocol.as_str());
            discovered::push_labels(&mut labels, &instance.meta, discovered::CLASS_LABELS);
            let class = Arc::new(Class { labels: labels.into(), slot: ClassState::default() });
            ClassEntry { class, members: 0, definition: Weak::new() }
        });
        entry.members += 1;
        let shared = entry.definition.upgrade().filter(|existing| existing.is_same_as(&definition));
        let definition = shared.unwrap_or(definition);
        entry.definition = Arc::downgrade(&definition);
        (Arc::clone(&entry.class), definition)
    }

    /// Commands that announce the current maintenance state of these instances.
    pub(super) fn maintenance_commands<'a>(
        &self,
        instances: impl IntoIterator<Item = &'a InstanceChecks>,
        reason: Option<ArcStr>,
    ) -> Vec<Command> {
        let reason = reason.unwrap_or_else(|| "maintenance ended".into());
        let checks = instances.into_iter().flat_map(InstanceChecks::checks);
        checks
            .map(|check| Command::Maintain {
                key: check.key(),
                maintenance: self.maintenance.of(&check.instance),
                reason: reason.clone(),
            })
            .collect()
    }
}

/// Whether a registration has a check that its instance, which is otherwise the same, lacks.
fn has_other_checks(old: &InstanceChecks, instance: &Instance, checks: &[CheckSpec]) -> bool {
    let is_known = |new: &CheckSpec| {
        old.check(&new.definition.id).is_some_and(|check| check.same_as(instance, new))
    };
    !checks.iter().all(is_known)
}
