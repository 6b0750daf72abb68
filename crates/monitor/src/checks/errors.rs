//! The intermittent errors of the checks in the table.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, HashMap, HashSet},
    ptr,
    sync::Arc,
    time::Duration,
};

use rollcall_judge::{
    Machine,
    error_rate::{Errors, Test},
};
use rollcall_model::{CheckKey, Observation, Outcome, ServiceName, Status};

use super::{Check, CheckTable, Class, Definition, InstanceChecks};

impl Definition {
    /// Whether it is probed at least once a minute.
    pub(crate) fn is_frequent(&self) -> bool {
        self.probe.pushed().is_none() && self.schedule.interval <= Duration::from_secs(60)
    }
}

impl Check {
    /// See [`Test::wants_results`].
    pub(crate) fn wants_results(&self) -> bool {
        self.class.slot.errors.wants_results()
    }

    /// See [`Test::add_withheld_failures`].
    #[doc(hidden)]
    pub fn add_withheld_failures(&self, count: u8) {
        self.class.slot.errors.amend(|test| test.add_withheld_failures(count));
    }

    /// See [`Test::end_follow_ups`].
    #[doc(hidden)]
    pub fn end_follow_ups(&self) {
        self.class.slot.errors.amend(Test::end_follow_ups);
    }
}

impl CheckTable {
    /// Probes a check at once, because its test for errors wants results.
    pub(crate) async fn follow_up(&self, key: &CheckKey) {
        self.follow_ups.lock().insert(key.clone());
        if !self.recheck(key).await {
            self.take_follow_up(key);
        }
    }

    /// Whether the command to recheck this check was given by [`Self::follow_up`]. The released
    /// [`Command`](super::Command) can get no variant that would say so.
    pub(crate) fn take_follow_up(&self, key: &CheckKey) -> bool {
        self.follow_ups.lock().remove(key)
    }

    /// Adds a result to the test of its class. `before` is the check's state without it.
    #[inline]
    pub(crate) fn test_for_errors(
        &self,
        check: &Check,
        before: &Machine,
        observation: &Observation,
    ) {
        if matches!(observation.outcome, Outcome::Failure(_))
            || check.class.slot.errors.is_running()
        {
            self.add_to_test(check, before, observation);
        }
    }

    #[cold]
    fn add_to_test(&self, check: &Check, before: &Machine, observation: &Observation) {
        let (class, run) = (&check.class.slot, before.streak().failures());
        // With rarer probes, it would take hours to see that errors have ended.
        let is_tested = class.errors.is_running() || check.definition.is_frequent();
        let counts = Test::counts(run)
            && !matches!(before.status(), Status::Unknown | Status::Maintenance)
            && !matches!(observation.outcome, Outcome::Inconclusive(_));
        if is_tested && counts && class.errors.observe(observation, run, || class.time.targets()) {
            self.touch();
        }
    }

    /// The errors of all tests that run. Those that were found `earlier`, before a restart or under
    /// another name of their check, go on until probes show their end.
    #[doc(hidden)]
    pub fn errors(&self, earlier: &[Errors]) -> Vec<Errors> {
        let state = self.read();
        let earlier: HashMap<_, _> = earlier.iter().map(|it| (it.service.as_str(), it)).collect();
        let names = LazyCell::new(|| {
            let all = state.classes().map(|(service, check, _)| (service.as_str(), check.as_str()));
            all.collect::<HashSet<_>>()
        });
        let mut tested = BTreeMap::<&ServiceName, Vec<_>>::new();
        for (service, check, entry) in state.classes() {
            let continued = || {
                let errors = *earlier.get(service.as_str())?;
                entry.definition.upgrade().filter(|it| it.is_frequent())?;
                let is_renamed = || !names.contains(&(service.as_str(), errors.check.as_str()));
                (errors.check == check.as_str() || is_renamed()).then(|| errors.clone())
            };
            if let Some(errors) = entry.class.slot.errors.read(continued) {
                let errors = Errors {
                    service: service.shared(),
                    check: check.shared(),
                    targets: 0,
                    ..errors
                };
                tested.entry(service).or_default().push((&*entry.class, errors));
            }
        }
        for (service, classes) in &mut tested {
            classes.sort_by(|a, b| a.1.check.cmp(&b.1.check));
            count_targets(state.instances.of(service).map(InstanceChecks::checks), classes);
        }
        tested.into_values().flatten().map(|(_, errors)| errors).collect()
    }
}

/// Counts each living instance for one of its classes with errors, and ends the tests that have none.
fn count_targets<'a>(
    instances: impl Iterator<Item = &'a [Arc<Check>]>,
    classes: &mut Vec<(&Class, Errors)>,
) {
    let found = classes.iter().enumerate().filter(|(_, (_, errors))| errors.percent > 0);
    let found: HashMap<_, _> = found.map(|(at, (class, _))| (ptr::from_ref(*class), at)).collect();
    let mut living = HashSet::new();
    for checks in instances.take_while(|_| !found.is_empty()) {
        let own = checks.iter().filter_map(|check| {
            let at = *found.get(&Arc::as_ptr(&check.class))?;
            let stats = check.slot.read_numbers();
            (stats.status != Status::Maintenance && !Test::is_dead(stats.streak.failures()))
                .then_some(at)
        });
        if let Some(first) = own.inspect(|at| _ = living.insert(*at)).min() {
            classes[first].1.targets += 1;
        }
    }
    let mut all = 0..;
    classes.retain(|(class, errors)| {
        let is_over = all.next().is_some_and(|at| errors.percent > 0 && !living.contains(&at));
        if is_over {
            class.slot.errors.reset();
        }
        !is_over
    });
}
