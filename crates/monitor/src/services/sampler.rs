//! Takes a sample of a population: the counts of all services, and the failures for incidents.
//!
//! The first [`pass`] counts every instance and collects the failures. Only if there are any, a second one makes the
//! [`comparison`] with the instances that do not fail.

use std::{collections::BTreeSet, time::Duration};

use arcstr::ArcStr;
use tracing::warn;

mod comparison;
mod pass;

use rollcall_judge::{
    incident::{History, Millis, Sample},
    page::timing::has_passed,
};

use self::pass::{Counted, Pass, millis};
use super::{
    STARTUP, Sampled,
    newcomers::Roster,
    population::{Population, Subject},
};
use crate::{
    checks::discovered,
    mutes::Windows,
    profiles::{LabelKeys, Profiles},
};

/// The metadata key that says how long an outage must last before people are told.
pub const NOTIFY_AFTER: &str = "notify_after";

/// The longest such time.
pub const MAX_NOTIFY_AFTER: Duration = Duration::from_secs(86_400);

/// The metadata keys that may name an instance's node, and its zone. The first one present is used.
const NODE: [&str; 2] = [discovered::NODE, "consul_node"];
const ZONE: [&str; 2] = ["zone", "availability_zone"];

/// What one sample passes on to the next.
#[derive(Debug, Default)]
pub(super) struct Sampler {
    roster: Roster,
    /// Whether the roster had all instances, so that any other is new.
    is_roster_complete: bool,
    first_sampled: Option<Millis>,
    /// Whether the last sample may have lacked the instances of a source.
    was_incomplete: bool,
    /// The services with a [`NOTIFY_AFTER`] that cannot be used, so that each is logged only once.
    misconfigured: BTreeSet<ArcStr>,
}

/// What a sample is taken with.
#[derive(Debug, Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) windows: &'a Windows,
    /// The incidents after the last sample.
    pub(super) history: &'a History,
    /// The delay of the services that declare none.
    pub(super) notify_after: Duration,
    pub(super) label_keys: &'a LabelKeys,
    pub(super) now: Millis,
}

/// The result of sampling a population once.
pub(super) struct Snapshot {
    /// The counts that badges, availability and the status page go by.
    pub(super) services: Sampled,
    /// The counts and failures that incidents go by.
    pub(super) sample: Sample,
    /// The labels, description and runbook of each service.
    pub(super) profiles: Profiles,
}

impl Sampler {
    pub(super) fn take(&mut self, population: &dyn Population, context: Context<'_>) -> Snapshot {
        population.begin_sample();
        let Counted { snapshot, after, serving_wholes } = Pass::run(population, context, self);
        let Snapshot { services, mut sample, profiles } = snapshot;
        let failing = profiles.iter().filter(|(name, _)| sample.is_failing(name));
        sample.labels =
            failing.map(|(name, profile)| (name.clone(), profile.labels.clone())).collect();
        if let Some(log) = population.change_log() {
            sample.changes = log.recent(|service| sample.is_failing(service)).into_iter().collect();
        }
        for service in after.misconfigured.difference(&self.misconfigured) {
            warn!(%service, "`{NOTIFY_AFTER}` is ignored: it must be a duration such as `30s`, at most `1d`");
        }
        let is_roster_complete = !after.roster.is_empty() && !population.is_stale();
        let first_sampled = self.first_sampled.unwrap_or(context.now).min(context.now);
        sample.surroundings.started = first_sampled;
        let was_incomplete = sample.is_incomplete;
        *self = Self {
            is_roster_complete,
            first_sampled: Some(first_sampled),
            was_incomplete,
            ..after
        };
        comparison::add(population, &mut sample, serving_wholes);
        Snapshot { services, sample, profiles }
    }

    /// Whether the next sample may be the first to have some of the instances that the daemon has started with. A
    /// source that is never read must not make that last.
    fn awaits_initial_instances(&self, now: Millis) -> bool {
        let is_early = |first| !has_passed(first, millis(STARTUP), now);
        self.first_sampled.is_none_or(|first| self.was_incomplete && is_early(first))
    }
}

/// The host, node, zone and version of an instance, as far as it has them.
fn attributes(subject: &dyn Subject) -> [Option<ArcStr>; 4] {
    let first = |keys: &[&str]| {
        keys.iter().find_map(|key| subject.meta().get(key).filter(|text| !text.is_empty())).cloned()
    };
    let (host, node) = subject.location();
    [host, first(&NODE).or(node), first(&ZONE), first(&["version"])]
}
