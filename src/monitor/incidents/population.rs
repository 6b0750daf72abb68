//! The instances that incidents are about, wherever they are held, and how they are sampled.

use arcstr::ArcStr;

use crate::{
    judge::incident::{
        Millis, Sample, dependencies,
        sample::{Failure, State},
    },
    model::{Status, compact::Pairs},
    monitor::{checks::discovered, mutes::Mutes},
};

/// The metadata keys that may name an instance's node, and its zone. The first one present is used.
const NODE: [&str; 2] = [discovered::NODE, "consul_node"];
const ZONE: [&str; 2] = ["zone", "availability_zone"];

/// All instances: those of the check table, or those of a cluster.
pub(crate) trait Population: Send + Sync {
    /// Calls `look` for every instance. It must be quick.
    fn each(&self, look: &mut dyn FnMut(&dyn Subject));

    /// Whether a status may have changed since [`Self::each`] was last called.
    fn has_changed(&self) -> bool;

    /// Whether the statuses may be out of date.
    fn is_stale(&self) -> bool;

    /// Whether instances may be missing because their source cannot be read.
    fn is_incomplete(&self) -> bool {
        false
    }
}

/// An instance of a [`Population`].
pub(crate) trait Subject {
    fn service(&self) -> ArcStr;

    fn meta(&self) -> &Pairs;

    fn tags(&self) -> Vec<ArcStr>;

    fn status(&self) -> Status;

    /// Its host, and its node if the population knows that.
    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>);

    /// How it fails, without its attributes; `None` if it has just ceased to.
    fn failure(&self) -> Option<Failure>;

    /// When it was last seen to be well; `None` if that is in doubt.
    fn last_passed(&self) -> Option<Millis>;
}

pub(super) fn sample(population: &dyn Population, mutes: &Mutes) -> Sample {
    let mut sample = Sample::default();
    // Asked first: the instances of a source are there before it counts as read.
    sample.is_incomplete = population.is_incomplete();
    population.each(&mut |subject| {
        let state = match subject.status() {
            Status::Passing | Status::Warning => State::Passing,
            Status::Unknown => State::Unknown,
            Status::Maintenance => State::Maintenance,
            Status::Critical => subject.failure().map_or(State::Unknown, |failure| {
                let is_muted = mutes.cover(&subject.service(), || subject.tags());
                State::Failing(Box::new(Failure {
                    is_muted,
                    attributes: attributes(subject),
                    ..failure
                }))
            }),
        };
        let depends_on = subject.meta().get(dependencies::KEY).map(ArcStr::as_str);
        sample.count(&subject.service(), depends_on, state);
    });
    if sample.has_failures() {
        population.each(&mut |subject| {
            if matches!(subject.status(), Status::Passing | Status::Warning) {
                let passed = subject.last_passed().unwrap_or(Millis::MIN);
                sample.compare(&subject.service(), &attributes(subject), passed);
            }
        });
    }
    sample
}

fn attributes(subject: &dyn Subject) -> [Option<ArcStr>; 4] {
    let first = |keys: &[&str]| {
        keys.iter().find_map(|key| subject.meta().get(key).filter(|it| !it.is_empty())).cloned()
    };
    let (host, node) = subject.location();
    [host, first(&NODE).or(node), first(&ZONE), first(&["version"])]
}
