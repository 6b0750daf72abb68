//! The instances that services are judged by, wherever they are held.

use arcstr::ArcStr;

use rollcall_judge::{
    error_rate::Errors,
    incident::{Millis, Neighbour, Place, Sample, ServiceStates, StatedVerdict, sample::Failure},
    service::{Health, State},
};
use rollcall_model::compact::Pairs;

use crate::checks::{ChangeLog, Changes, Part};

/// All instances: those of the check table, of a cluster, or of a hub.
pub trait Population: Send + Sync {
    /// Resets [`Self::has_changed`].
    fn begin_sample(&self) {}

    /// Calls `look` for every instance. It must be quick.
    fn each(&self, look: &mut dyn FnMut(&dyn Subject));

    /// Calls `look` for every instance that is not counted because it brings its verdict. That may not be known yet.
    fn each_stated(&self, _look: &mut dyn FnMut(&dyn Subject, Option<Handover<'_>>)) {}

    /// Calls `look` for every instance that this daemon probes, if [`Self::each`] does not show their probes.
    fn each_probed(&self, _look: &mut dyn FnMut(&dyn Subject)) {}

    /// Takes what [`Self::each_probed`] has added to a sample's surroundings, and adds what other daemons have found.
    fn exchange(&self, _sample: &mut Sample) {}

    /// Tells other daemons of the last sample, and of the pages that have come of it.
    fn publish(&self, _services: &ServiceStates) {}

    /// Whether a status may have changed since the last sample began.
    fn has_changed(&self) -> bool;

    /// A signal of every change, if there is one.
    fn changes(&self) -> Option<Changes> {
        None
    }

    /// What the meters of errors say. The `earlier` ones, which have paged, go on if their checks are new.
    fn errors(&self, _earlier: &[Errors]) -> Vec<Errors> {
        Vec::new()
    }

    /// What has lately changed about the instances that this daemon checks.
    fn change_log(&self) -> Option<&ChangeLog> {
        None
    }

    /// Whether the statuses may be out of date.
    fn is_stale(&self) -> bool {
        false
    }

    /// Whether instances may be missing because their source cannot be read.
    fn is_incomplete(&self) -> bool {
        false
    }

    /// Whether the daemon has started without any saved result.
    fn is_first_run(&self) -> bool {
        false
    }
}

/// The verdict that an instance brings for its service.
#[derive(Debug)]
pub struct Handover<'a> {
    /// What incidents and pages go by.
    pub verdict: StatedVerdict,
    /// What badges and availability go by. It may be worse, since it needs no proof that an outage will last.
    pub shown: Health,
    /// The services whose outages explain its own, as if it had declared them as its dependencies.
    pub follows: &'a [ArcStr],
}

/// An instance of a [`Population`].
pub trait Subject {
    fn service(&self) -> ArcStr;

    /// Tells it apart from all other instances.
    fn key(&self) -> u64;

    /// Whether each of its checks has ever passed, if that is known.
    fn has_passed(&self) -> Option<bool> {
        None
    }

    /// Whether it is in the configuration with which the daemons of a cluster have just started for the first time.
    fn is_initial(&self) -> bool {
        false
    }

    /// `None` unless it can be probed from the check table.
    fn as_neighbour(&self) -> Option<Neighbour> {
        None
    }

    /// What its last probes have met, if that is known.
    fn places(&self) -> Vec<Place> {
        Vec::new()
    }

    fn meta(&self) -> &Pairs;

    fn tags(&self) -> Vec<ArcStr>;

    /// What it is a part of, unless it is a replica.
    fn part(&self) -> Option<Part> {
        Part::of_host("", self.meta())
    }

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

    /// Calls `look` with the id and the state of each of its checks, and with when that last changed.
    fn each_check(&self, look: &mut dyn FnMut(ArcStr, State, Millis));

    /// When it was last seen to be well; `None` if that is in doubt.
    fn last_passed(&self) -> Option<Millis>;
}
