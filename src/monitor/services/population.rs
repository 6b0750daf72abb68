//! The instances that services are judged by, wherever they are held, and how they are sampled.

use arcstr::ArcStr;

use super::Sampled;
use crate::{
    judge::{
        incident::{Millis, Sample, dependencies, sample::Failure},
        service::State,
    },
    model::compact::Pairs,
    monitor::{
        checks::{NODE_INSTANCE, discovered},
        mutes::{Selector, Windows},
    },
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

    /// For the public, a certificate that is still valid passes, and an instance of a failed daemon does not.
    fn state(&self, for_operators: bool) -> State;

    /// Whether it fails with the service `_node`, which then stands for it in notifications.
    fn follows_node(&self) -> bool {
        false
    }

    /// Whether its state may be out of date, or its service may have instances that are not known.
    fn is_out_of_sight(&self) -> bool {
        false
    }

    /// Its host, and its node if the population knows that.
    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>);

    /// How it fails, without its attributes; `None` if it has just ceased to.
    fn failure(&self) -> Option<Failure>;

    /// When it was last seen to be well; `None` if that is in doubt.
    fn last_passed(&self) -> Option<Millis>;
}

/// The counts of all services, and the failures for incidents.
pub(super) fn sample(population: &dyn Population, windows: &Windows) -> (Sampled, Sample) {
    let (mut services, mut sample) = (Sampled::default(), Sample::default());
    // Asked first: the instances of a source are there before it counts as read.
    sample.is_incomplete = population.is_incomplete();
    population.each(&mut |subject| {
        let (name, mut state) = (subject.service(), subject.state(true));
        let is_in = |all: &[Selector]| all.iter().any(|it| it.covers(&name, || subject.tags()));
        if state == State::Critical {
            match subject.failure() {
                Some(failure) => {
                    let (is_muted, attributes) = (is_in(&windows.all), attributes(subject));
                    sample.fail(&name, Failure { is_muted, attributes, ..failure });
                }
                None => state = State::Pending,
            }
            if subject.follows_node() {
                sample.declare(&name, NODE_INSTANCE);
            }
        }
        if let Some(list) = subject.meta().get(dependencies::KEY) {
            sample.declare(&name, list);
        }
        sample.count(&name, state);
        let public =
            if is_in(&windows.announced) { State::Maintenance } else { subject.state(false) };
        let service = services.entry(name).or_default();
        service.counts.count(state);
        service.public.count(public);
        service.is_out_of_sight |= subject.is_out_of_sight();
    });
    if sample.has_failures() {
        population.each(&mut |subject| {
            if matches!(subject.state(true), State::Passing | State::Warning) {
                let passed = subject.last_passed().unwrap_or(Millis::MIN);
                sample.compare(&subject.service(), &attributes(subject), passed);
            }
        });
    }
    (services, sample)
}

fn attributes(subject: &dyn Subject) -> [Option<ArcStr>; 4] {
    let first = |keys: &[&str]| {
        keys.iter().find_map(|key| subject.meta().get(key).filter(|it| !it.is_empty())).cloned()
    };
    let (host, node) = subject.location();
    [host, first(&NODE).or(node), first(&ZONE), first(&["version"])]
}
