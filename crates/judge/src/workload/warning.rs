//! What only Events tell. A verdict says which one would explain more, and the next verdict gets it.

use arcstr::ArcStr;

use rollcall_model::Millis;

/// What an inquiry asks about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    Pull,
    /// Why no container has started.
    Setup,
    /// Whether a probe has had a container killed.
    Kill,
    /// How a readiness or startup probe fails.
    Probe,
    /// Why a pod does not exist.
    Creation,
}

/// Which Event is wanted. It never depends on the [`Warning`] that answers it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inquiry {
    pub topic: Topic,
    /// The pod that the Event is about; `None` for the controller.
    pub pod: Option<ArcStr>,
    pub container: Option<ArcStr>,
    /// Older Events are about something else.
    pub since: Millis,
}

/// The newest Warning Event on a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    pub finding: Finding,
    pub message: ArcStr,
    /// When the hub first had one with this finding.
    pub noticed: Millis,
}

/// What a Warning Event says has gone wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finding {
    Pull,
    /// A `ConfigMap` or a Secret that is to be mounted does not exist.
    MissingVolume,
    Mount,
    Sandbox,
    /// Anything else that keeps containers from starting.
    Setup,
    LivenessKill,
    StartupKill,
    Probe,
    Refusal,
}

impl Finding {
    pub(crate) const fn topic(self) -> Topic {
        match self {
            Self::Pull => Topic::Pull,
            Self::MissingVolume | Self::Mount | Self::Sandbox | Self::Setup => Topic::Setup,
            Self::LivenessKill | Self::StartupKill => Topic::Kill,
            Self::Probe => Topic::Probe,
            Self::Refusal => Topic::Creation,
        }
    }
}
