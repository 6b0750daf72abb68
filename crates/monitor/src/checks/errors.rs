//! The errors of the checks in the table.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, HashMap, HashSet},
    ptr,
    sync::Arc,
    time::Duration,
};

use rollcall_judge::{
    Machine,
    error_rate::{Errors, Evidence, Probed, Reading, rounded},
    incident::Millis,
};
use rollcall_model::{CheckKey, Observation, Outcome, ServiceName, Status, clock};

use super::{Check, CheckTable, Class, Definition, InstanceChecks};
use crate::state::Running;

impl Definition {
    /// Whether it is probed at least once a minute.
    pub(crate) fn is_frequent(&self) -> bool {
        self.probe.pushed().is_none() && self.schedule.interval <= Duration::from_secs(60)
    }
}

impl Check {
    /// Adds a short run of failures that were inconclusive at first, and have turned out to be the target's.
    #[doc(hidden)]
    pub fn add_withheld_failures(&self, count: u8) {
        let now = clock::now().millis();
        self.class.slot.errors.amend(|Running { meter, errors }| {
            meter.add_withheld_failures(self.instance.as_str(), count, now);
            errors.last_failed = now;
        });
    }

    /// Stops the follow-ups for a while, because only they fail.
    #[doc(hidden)]
    pub fn end_follow_ups(&self) {
        self.class.slot.errors.amend(|running| running.meter.end_follow_ups());
    }
}

impl CheckTable {
    /// Probes a check at once, because a meter of errors wants results.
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

    /// Adds a result to the meter of its class. `before` is the check's state without it.
    #[inline]
    pub(crate) fn meter(&self, check: &Check, before: &Machine, observation: &Observation) {
        if matches!(observation.outcome, Outcome::Failure(_))
            || check.class.slot.errors.is_running()
        {
            self.add_to_meter(check, before, observation);
        }
    }

    #[cold]
    fn add_to_meter(&self, check: &Check, before: &Machine, observation: &Observation) {
        let class = &check.class.slot;
        // With rarer probes, it would take hours to see that errors have ended.
        let is_metered = class.errors.is_running() || check.definition.is_frequent();
        let counts = !matches!(before.status(), Status::Unknown | Status::Maintenance)
            && !matches!(observation.outcome, Outcome::Inconclusive(_));
        let probed = Probed {
            target: check.instance.as_str(),
            at: observation.started.millis(),
            fails: matches!(observation.outcome, Outcome::Failure(_)),
            failures_before: before.streak().failures(),
            passes_before: before.streak().successes(),
        };
        if is_metered
            && counts
            && class.errors.observe(observation, &probed, || class.time.targets())
        {
            self.touch();
        }
    }

    /// What all meters say that run. The errors that have `paged`, before a restart or under another name of their
    /// check, go on until probes show their end.
    #[doc(hidden)]
    pub fn errors(&self, paged: &[Errors]) -> Vec<Errors> {
        let state = self.read();
        let paged: HashMap<_, _> =
            paged.iter().map(|errors| (errors.service.as_str(), errors)).collect();
        let names = LazyCell::new(|| {
            let all = state.classes().map(|(service, check, _)| (service.as_str(), check.as_str()));
            all.collect::<HashSet<_>>()
        });
        let mut metered = BTreeMap::<&ServiceName, BTreeMap<_, &Class>>::new();
        for (service, check, entry) in state.classes() {
            let continues = |errors: &Errors| {
                let is_renamed = || !names.contains(&(service.as_str(), errors.check.as_str()));
                entry.definition.upgrade().is_some_and(|definition| definition.is_frequent())
                    && (errors.check == check.as_str() || is_renamed())
            };
            let meter = &entry.class.slot.errors;
            meter.follow(paged.get(service.as_str()).copied(), continues);
            if meter.is_running() {
                let classes = metered.entry(service).or_default();
                // Two protocols may share an id.
                classes.insert((check, classes.len()), &entry.class);
            }
        }
        let now = clock::now().millis();
        let mut all = Vec::new();
        for (service, classes) in metered {
            let instances = LazyCell::new(|| {
                let instances = state.instances.of(service).map(InstanceChecks::checks);
                instances.map(Instance::new).collect::<Vec<_>>()
            });
            let mut counted = HashSet::new();
            for ((check, _), class) in classes {
                let Some(errors) = read(class, || &instances, &mut counted, now) else { continue };
                all.push(Errors { service: service.shared(), check: check.shared(), ..errors });
            }
        }
        all
    }
}

/// An instance of a service that may have errors.
struct Instance<'a> {
    /// Its checks that are not in maintenance.
    checks: Vec<&'a Check>,
    /// Whether one of them is critical.
    is_critical: bool,
    /// Whether one that has no meter is, and so not by bad luck.
    is_dead: bool,
}

impl<'a> Instance<'a> {
    fn new(checks: &'a [Arc<Check>]) -> Self {
        let checks = checks.iter().map(Arc::as_ref);
        let checks: Vec<_> =
            checks.filter(|check| check.slot.status() != Status::Maintenance).collect();
        let mut critical =
            checks.iter().filter(|check| check.slot.status() == Status::Critical).peekable();
        let is_critical = critical.peek().is_some();
        let is_dead = critical.any(|check| !check.class.slot.errors.is_likely());
        Self { checks, is_critical, is_dead }
    }
}

/// Reads the meter of a class, and ends it if no target errs any more. The instances that err are added to those that
/// are `counted` for their service, by their indices.
fn read<'a>(
    class: &Class,
    instances: impl FnOnce() -> &'a Vec<Instance<'a>>,
    counted: &mut HashSet<usize>,
    now: Millis,
) -> Option<Errors> {
    // Before the lock, since this asks the meters too.
    let instances = if class.slot.errors.is_likely() { instances().as_slice() } else { &[] };
    let mut running = class.slot.errors.lock();
    let Running { meter, errors } = running.as_deref_mut()?;
    meter.prune(now);
    let evidence = meter.evidence();
    let mut errors = Errors {
        targets: 0,
        critical: 0,
        percent: 0,
        likely_percent: 0,
        is_recent: meter.is_recent(),
        is_isolated: evidence == Evidence::Isolated,
        wants_results: meter.wants_results(),
        ..errors.clone()
    };
    if instances.is_empty() {
        return Some(errors);
    }

    let gauge = meter.gauge(now);
    let (mut erring, mut sum) = (0, 0);
    for (index, instance) in instances.iter().enumerate() {
        let own = instance.checks.iter().find(|check| ptr::eq(Arc::as_ptr(&check.class), class));
        let reading = own.and_then(|check| {
            gauge.of(check.instance.as_str(), check.slot.status() == Status::Critical)
        });
        let Some(Reading { percent, errs }) = reading else { continue };
        sum += percent;
        erring += usize::from(errs);
        if errs && !instance.is_dead && counted.insert(index) {
            errors.targets += 1;
            errors.critical += usize::from(instance.is_critical);
        }
    }
    drop(running);
    match (evidence, sum.checked_div(erring)) {
        (Evidence::Found, Some(percent)) => errors.percent = rounded(percent),
        (Evidence::Found, None) => {
            class.slot.errors.reset();
            return None;
        }
        (_, percent) => errors.likely_percent = percent.map_or(0, rounded),
    }
    Some(errors)
}
