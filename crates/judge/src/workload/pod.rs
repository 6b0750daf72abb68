//! What a pod contributes to the verdict on its workload.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{
    MINUTE, Millis, Setting,
    node::{self, Nodes},
    probe::Failure,
};

/// A container that has been restarted so often, and ran for less than that, is in a crash loop.
const LOOP_RESTARTS: u32 = 2;
pub(super) const LOOP_RUN: Millis = 10 * MINUTE;

/// kubelet's longest wait before it restarts a container.
const BACK_OFF: Millis = 5 * MINUTE;

/// After so many restarts a crash loop has lasted for an hour.
const HOUR_OF_RESTARTS: u32 = 17;

/// How long a container has to come back after any other exit.
const RESTART: Millis = 30_000;

/// How long kubelet may take to report the result of a probe.
const REPORT: Millis = 3000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// It has to be replaced.
    Ignored,
    /// It does not count, and neither does its place.
    Excused,
    Serving,
    Starting,
    Failing,
    Blocked,
}

impl State {
    pub(super) const fn is_trouble(self) -> bool {
        matches!(self, Self::Failing | Self::Blocked)
    }
}

/// What is kept of a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Pod {
    pub name: ArcStr,
    pub node: Option<ArcStr>,
    pub created: Millis,
    /// Tells apart the pods of different templates.
    pub revision: Option<ArcStr>,
    /// Its containers with their images, and a hash of these and the revision.
    pub images: Vec<(ArcStr, ArcStr)>,
    pub release: u64,
    /// Whether it has ended, is being deleted, or is about to be.
    pub is_ending: bool,
    /// Until when its owner wants it left out.
    pub excused_until: Option<Millis>,
    /// Whether it is meant to end. It counts as ready once any container has run.
    pub may_complete: bool,
    /// Whether it is meant to be out at times: it gives way to all other pods, or has ended its work without an error.
    pub may_idle: bool,
    pub readiness: Readiness,
    /// How long its readiness probe needs to find it ready.
    pub probe_period: Millis,
    /// How long kubelet lets it take to start, and how long its annotation does.
    pub startup_budget: Millis,
    pub startup_grace: Option<Millis>,
    /// The end of a container that has not been ready since.
    pub exit: Option<Exit>,
    pub obstacle: Option<Obstacle>,
    /// The init container that the others wait for.
    pub pending_init: Option<ArcStr>,
    pub eviction: Option<Box<Eviction>>,
    /// What its agent reports, and whether that has counted too recently for a recovery to be proved.
    pub failures: Vec<Failure>,
    pub has_just_failed: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Readiness {
    #[default]
    Never,
    Ready {
        since: Millis,
    },
    /// It was ready until then.
    Lost {
        since: Millis,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Exit {
    pub container: ArcStr,
    /// `None` if kubelet has lost its record of the exit. The times are then upper bounds.
    pub code: Option<i32>,
    pub is_out_of_memory: bool,
    pub memory_limit: Option<ArcStr>,
    /// Whether its program could not be started.
    pub has_not_run: bool,
    /// Whether it has run for long enough to have been killed for its liveness or startup probe.
    pub may_be_killed: bool,
    /// Its termination message, or that of its runtime.
    pub message: ArcStr,
    pub restarts: u32,
    pub at: Millis,
    /// For how long it had run.
    pub run: Millis,
}

/// That kubelet, the scheduler or a drain has taken a pod away. A successor of the hub reads it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Eviction {
    pub pod: ArcStr,
    pub at: Millis,
    pub message: ArcStr,
}

/// What keeps a pod from being ready, besides an exit. The first explains most.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// An image, and why it cannot be pulled if the status says so.
    Image(ArcStr, ArcStr),
    /// A container, and kubelet's message.
    Configuration(ArcStr, ArcStr),
    /// A container that waits for any other reason, and kubelet's message or that reason.
    Waiting(ArcStr, ArcStr),
    /// No container has started. kubelet mounts volumes, creates the sandbox and pulls images first.
    Setup,
    /// The scheduler's message, if a volume claim does not exist.
    NoClaim(ArcStr),
    /// The same if no node is of the kind that it asks for.
    NoSuchNode(ArcStr),
    /// The same for any other reason, such as lack of room.
    Unschedulable(ArcStr),
    /// A container that runs.
    StartupProbe(ArcStr),
    ReadinessProbe(ArcStr),
    Init(ArcStr),
    /// The type of a condition.
    Gate(ArcStr),
}

impl Obstacle {
    /// Whether containers run in spite of it.
    pub(super) const fn lets_run(&self) -> bool {
        matches!(
            self,
            Self::StartupProbe(_) | Self::ReadinessProbe(_) | Self::Init(_) | Self::Gate(_)
        )
    }
}

impl Exit {
    pub const fn is_loop(&self) -> bool {
        self.restarts >= LOOP_RESTARTS && self.run < LOOP_RUN
    }
}

impl Pod {
    /// `None` if it is starting or blocked, according to how long it has waited.
    pub(super) fn state(&self, setting: Setting<'_>, is_per_node: bool) -> Option<State> {
        use node::Effect::{Doubtful, Failed, Joining, Ready, Removed};
        let Setting { nodes, outage_ended, now, .. } = setting;
        let node = self.node.as_ref().map_or(Ready, |name| nodes.effect_of(name));
        let node_ready = self.node.as_ref().map_or(Millis::MIN, |name| nodes.ready_since(name));
        let is_excused = !self.is_ending && self.excused_until.is_some_and(|until| now < until);
        // Without the API server, its agent could not withdraw a report, and a controller may well have failed.
        let is_reported = |ready_since: Millis| {
            let since = ready_since.max(outage_ended.unwrap_or(Millis::MIN));
            self.failure().map(|it| !it.is_in_doubt(since, now))
        };
        let state = match (node, self.readiness) {
            _ if is_excused || (is_per_node && node != Ready) => State::Excused,
            _ if self.is_ending || node == Removed => State::Ignored,
            // Its controller tries again elsewhere.
            (Failed, _) if self.may_complete => State::Ignored,
            (Failed, _) => State::Failing,
            _ if self.may_complete && self.is_stuck() => return None,
            (_, Readiness::Ready { since }) => match is_reported(since) {
                Some(true) => State::Failing,
                Some(false) => State::Starting,
                None => State::Serving,
            },
            (Doubtful, _) => State::Starting,
            _ if self.may_complete => return None,
            // It starts with its node.
            (_, Readiness::Lost { since }) if is_per_node && since <= node_ready => return None,
            // Controllers exit when they lose the API server, and wait for kubelet to try them again.
            _ if self.exit.as_ref().zip(outage_ended).is_some_and(|(exit, ended)| {
                exit.at <= ended && now - ended < BACK_OFF + RESTART
            }) =>
            {
                State::Starting
            }
            _ if self.run_in_crash_loop().is_some() => State::Failing,
            _ if self.exit.as_ref().is_some_and(|exit| now - exit.at < RESTART) => State::Starting,
            _ if is_reported(node_ready) == Some(true) => State::Failing,
            // A kubelet that has been restarted calls pods unready until it has probed them.
            (_, Readiness::Lost { since })
                if now - since.max(node_ready) < self.readiness_lag() =>
            {
                State::Starting
            }
            (_, Readiness::Lost { .. }) => State::Failing,
            (Ready | Joining | Removed, Readiness::Never) => return None,
        };
        Some(state)
    }

    /// What its agent reports, as far as that counts. Until it has been ready it has its allowance.
    pub(super) fn failure(&self) -> Option<&Failure> {
        let counts = self.readiness != Readiness::Never && !self.may_complete;
        Failure::of_pod(&self.failures, self.readiness).filter(|_| counts)
    }

    /// Since when it is ready, unless its agent has only just found it failing.
    pub(super) const fn sound_since(&self) -> Option<Millis> {
        match self.readiness {
            Readiness::Ready { since } if !self.has_just_failed => Some(since),
            Readiness::Ready { .. } | Readiness::Lost { .. } | Readiness::Never => None,
        }
    }

    /// How long kubelet may take to call it ready once it is.
    pub(super) const fn readiness_lag(&self) -> Millis {
        self.probe_period + REPORT
    }

    /// Whether it runs, and only does not call itself ready.
    pub(super) const fn may_stand_by(&self) -> bool {
        !self.is_ending
            && matches!(self.obstacle, Some(Obstacle::ReadinessProbe(_) | Obstacle::Gate(_)))
    }

    /// Whether it is being taken away while it is ready.
    pub(super) const fn is_draining(&self) -> bool {
        self.is_ending && matches!(self.readiness, Readiness::Ready { .. })
    }

    pub(super) const fn fits_no_node(&self) -> bool {
        matches!(self.obstacle, Some(Obstacle::NoSuchNode(_)))
    }

    /// Its node, if that has failed.
    pub(super) fn lost_node(&self, nodes: &Nodes) -> Option<&ArcStr> {
        self.node.as_ref().filter(|name| nodes.effect_of(name) == node::Effect::Failed)
    }

    /// Its node, if that has come back and nothing else is known to keep the pod from being ready.
    pub(super) fn awaited_node(&self, nodes: &Nodes) -> Option<&ArcStr> {
        let Readiness::Lost { since } = self.readiness else { return None };
        let is_unexplained = self.exit.is_none() && self.obstacle.is_none();
        self.node.as_ref().filter(|name| is_unexplained && since <= nodes.ready_since(name))
    }

    /// For how long its container ran before the last crash of a loop.
    pub(super) fn run_in_crash_loop(&self) -> Option<Millis> {
        self.exit.as_ref().filter(|exit| exit.is_loop()).map(|exit| exit.run)
    }

    /// Whether it waits for something that seldom comes by itself.
    pub(super) const fn is_stuck(&self) -> bool {
        matches!(
            self.obstacle,
            Some(Obstacle::Image(..) | Obstacle::Configuration(..) | Obstacle::NoClaim(_))
        )
    }

    /// Whether its own program fails, as it would without something that it needs.
    pub(super) fn fails_while_running(&self) -> bool {
        self.exit.as_ref().map_or_else(
            || self.obstacle.as_ref().is_none_or(Obstacle::lets_run),
            |it| !it.is_out_of_memory && !it.has_not_run,
        )
    }

    /// Whether it has not begun to run in time.
    pub(super) fn is_late(&self, allowance: Millis, now: Millis) -> bool {
        self.readiness == Readiness::Never && now - self.created >= allowance
    }

    pub(super) fn allowance(&self, grace: Millis) -> Millis {
        let budget = if self.startup_budget > 0 { self.startup_budget + MINUTE } else { 0 };
        self.startup_grace.unwrap_or(grace.max(budget))
    }

    /// Since when it has not served, as far as that is known.
    pub(super) fn out_since(&self) -> Millis {
        // Without a readiness probe it is ready between all crashes.
        let has_looped =
            self.exit.as_ref().is_some_and(|it| it.is_loop() && it.restarts >= HOUR_OF_RESTARTS);
        match self.readiness {
            _ if has_looped => self.created,
            Readiness::Ready { since } => self.failure().map_or(since, |it| it.since.max(since)),
            Readiness::Lost { since } => since,
            Readiness::Never => self.created,
        }
    }
}
