//! What a pod contributes to the verdict on its workload.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::{
    input::Context,
    node::{Effect, Nodes},
    probe::Failure,
    timing::MINUTE,
};

/// A container that has been restarted so often, and ran for less than that, is in a crash loop.
const LOOP_RESTARTS: u32 = 2;
pub(super) const LOOP_RUN: Millis = 10 * MINUTE;

/// kubelet's longest wait before it restarts a container.
pub(super) const BACK_OFF: Millis = 5 * MINUTE;

/// After so many restarts a crash loop has lasted for an hour.
const HOUR_OF_RESTARTS: u32 = 17;

/// How long a container has to come back after any other exit.
const RESTART: Millis = 30_000;

/// How long kubelet may take to report the result of a probe.
const REPORT: Millis = 3000;

/// How a pod counts. `docs/reference/hub.md` has the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// A pod that has to be replaced.
    Ignored,
    /// A pod that does not count, and neither does its place.
    Excused,
    Serving,
    Starting,
    Failing,
    Blocked,
}

impl State {
    /// Whether such a pod is part of the tally.
    pub(super) const fn counts(self) -> bool {
        !matches!(self, Self::Ignored | Self::Excused)
    }

    /// Whether such a pod counts, but does not serve.
    pub(super) const fn is_out(self) -> bool {
        matches!(self, Self::Starting | Self::Failing | Self::Blocked)
    }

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
    pub images: Vec<Image>,
    /// A hash of the images and the revision.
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
    /// How long kubelet lets it take to start.
    pub startup_budget: Millis,
    /// How long its annotation lets it take to start.
    pub startup_grace: Option<Millis>,
    /// The end of a container that has not been ready since.
    pub exit: Option<Exit>,
    pub obstacle: Option<Obstacle>,
    /// The init container that the others wait for.
    pub pending_init: Option<ArcStr>,
    pub eviction: Option<Box<Eviction>>,
    /// What its agent reports.
    pub failures: Vec<Failure>,
    /// Whether a report has counted too recently for a recovery to be proved.
    pub has_just_failed: bool,
}

/// The image that a container runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(ArcStr, ArcStr)", into = "(ArcStr, ArcStr)")]
pub struct Image {
    /// The name of the container.
    pub container: ArcStr,
    /// The name of the image, such as `web:1.8`.
    pub name: ArcStr,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Readiness {
    #[default]
    Never,
    Ready {
        since: Millis,
    },
    /// The pod was ready until then.
    Lost {
        since: Millis,
    },
}

/// The end of one run of a container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Exit {
    pub container: ArcStr,
    /// The exit code; `None` if kubelet has lost its record of the exit. The times are then upper bounds.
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

/// The removal of a pod by kubelet, the scheduler or a drain. A successor of the hub reads it.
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
    /// The scheduler's message, if no node is of the kind that it asks for.
    NoSuchNode(ArcStr),
    /// The scheduler's message for any other reason, such as lack of room.
    Unschedulable(ArcStr),
    /// A container that runs.
    StartupProbe(ArcStr),
    ReadinessProbe(ArcStr),
    Init(ArcStr),
    /// The type of a condition.
    Gate(ArcStr),
}

impl From<(ArcStr, ArcStr)> for Image {
    fn from((container, name): (ArcStr, ArcStr)) -> Self {
        Self { container, name }
    }
}

impl From<Image> for (ArcStr, ArcStr) {
    fn from(image: Image) -> Self {
        (image.container, image.name)
    }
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
    /// The state of the pod; `None` if it is starting or blocked, according to how long it has waited.
    pub(super) fn state(&self, context: Context<'_>, is_per_node: bool) -> Option<State> {
        let Context { nodes, now, .. } = context;
        let node = self.node.as_ref().map_or(Effect::Ready, |name| nodes.effect_of(name));
        let is_excused = !self.is_ending && self.excused_until.is_some_and(|until| now < until);
        // A DaemonSet wants pods only on the nodes that are ready.
        if is_excused || (is_per_node && node != Effect::Ready) {
            return Some(State::Excused);
        }
        if self.is_ending || node == Effect::Removed {
            return Some(State::Ignored);
        }
        if node == Effect::Failed {
            // The controller of a Job tries again elsewhere.
            return Some(if self.may_complete { State::Ignored } else { State::Failing });
        }
        // The pod of a Job counts as ready once any container has run, although the next may be stuck.
        if self.may_complete && self.is_stuck() {
            return None;
        }
        if let Readiness::Ready { since } = self.readiness {
            return Some(self.reported_state(since, context).unwrap_or(State::Serving));
        }
        // Kubernetes calls the pods of a node unready when the node is, and this one may be back in a moment.
        if node == Effect::Doubtful {
            return Some(State::Starting);
        }
        // A Job that is still retrying has not failed.
        if self.may_complete {
            return None;
        }
        self.unready_state(context, is_per_node)
    }

    /// The [state](Self::state) of a pod that is meant to serve, and is not ready although its node has not failed.
    fn unready_state(&self, context: Context<'_>, is_per_node: bool) -> Option<State> {
        let Context { nodes, outage_ended, now, .. } = context;
        let node_ready = self.node.as_ref().map_or(Millis::MIN, |name| nodes.ready_since(name));
        // The pod of a DaemonSet starts with its node.
        if let Readiness::Lost { since } = self.readiness
            && is_per_node
            && since <= node_ready
        {
            return None;
        }
        if let Some(exit) = &self.exit {
            // Controllers exit when they lose the API server, and wait for kubelet to try them again.
            if outage_ended
                .is_some_and(|ended| exit.at <= ended && now - ended < BACK_OFF + RESTART)
            {
                return Some(State::Starting);
            }
            if exit.is_loop() {
                return Some(State::Failing);
            }
            // A container may crash once and come back without a page.
            if now - exit.at < RESTART {
                return Some(State::Starting);
            }
        }
        if self.reported_state(node_ready, context) == Some(State::Failing) {
            return Some(State::Failing);
        }
        // A pod that has never been ready has its allowance.
        let Readiness::Lost { since } = self.readiness else { return None };
        // A kubelet that has been restarted calls pods unready until it has probed them.
        let may_be_unprobed = now - since.max(node_ready) < self.readiness_lag();
        Some(if may_be_unprobed { State::Starting } else { State::Failing })
    }

    /// The state by its agent's report, if there is one: failing, or starting while the report is in doubt.
    fn reported_state(&self, ready_since: Millis, context: Context<'_>) -> Option<State> {
        let failure = self.failure()?;
        // Without the API server, its agent could not withdraw a report, and a controller may well have failed.
        let since = ready_since.max(context.outage_ended.unwrap_or(Millis::MIN));
        let is_in_doubt = failure.is_in_doubt(since, context.now);
        Some(if is_in_doubt { State::Starting } else { State::Failing })
    }

    /// What its agent reports, as far as that counts. Until it has been ready it has its allowance.
    pub(super) fn failure(&self) -> Option<&Failure> {
        if self.readiness == Readiness::Never || self.may_complete {
            return None;
        }
        Failure::of_pod(&self.failures, self.readiness)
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
        self.node.as_ref().filter(|name| nodes.effect_of(name) == Effect::Failed)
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
        if let Some(exit) = &self.exit {
            return !exit.is_out_of_memory && !exit.has_not_run;
        }
        self.obstacle.as_ref().is_none_or(Obstacle::lets_run)
    }

    /// Whether it has not begun to run in time.
    pub(super) fn is_late(&self, allowance: Millis, now: Millis) -> bool {
        self.readiness == Readiness::Never && now - self.created >= allowance
    }

    /// How long it may take to become ready. `grace` is the time for pods that ask for no other.
    pub(super) fn allowance(&self, grace: Millis) -> Millis {
        let budget = if self.startup_budget > 0 { self.startup_budget + MINUTE } else { 0 };
        self.startup_grace.unwrap_or(grace.max(budget))
    }

    /// Since when it has not served, as far as that is known.
    pub(super) fn out_since(&self) -> Millis {
        // Without a readiness probe it is ready between all crashes.
        if let Some(exit) = &self.exit
            && exit.is_loop()
            && exit.restarts >= HOUR_OF_RESTARTS
        {
            return self.created;
        }
        match self.readiness {
            Readiness::Ready { since } => {
                self.failure().map_or(since, |failure| failure.since.max(since))
            }
            Readiness::Lost { since } => since,
            Readiness::Never => self.created,
        }
    }
}
