//! The reasons why the agent rejects a request.

use rollcall_model::limits::Exceeded;
use rollcall_probe::egress;
use rollcall_store::WriteError;

/// Why a request was rejected. Messages are taken from Consul where it has one.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Refused {
    /// The definition is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Checks registered through the API must not run programs.
    #[error(
        "Scripts are disabled on this agent from remote calls; to enable, configure \
         'enable_script_checks' to true (here: checks.exec: api)"
    )]
    Scripts,
    /// The check's destination is not allowed for checks registered through the API.
    #[error("Invalid check: {0}")]
    Denied(egress::Denied),
    /// The check's request is not allowed for checks registered through the API.
    #[error("Invalid check: {0}")]
    Improper(egress::Improper),
    /// No instance has this id.
    #[error(
        "Unknown service ID {0:?}. Ensure that the service ID is passed, not the service name."
    )]
    UnknownService(String),
    /// The check is for an instance that does not exist.
    #[error("ServiceID {0:?} does not exist")]
    NoSuchService(String),
    /// No check has this id.
    #[error("Unknown check ID {0:?}. Ensure that the check ID is passed, not the check name.")]
    UnknownCheck(String),
    /// The check does not accept pushed results.
    #[error("CheckID {0:?} does not have associated TTL")]
    NoTtl(String),
    /// The id belongs to another owner's instance.
    #[error(
        "the instance {id:?} is registered at {place} by another owner; deregister it first, use \
         another id, or set the same \"owner\" in the metadata of both"
    )]
    Owned {
        /// The id.
        id: String,
        /// The address of that instance.
        place: String,
    },
    /// There is no deregistered instance with this id to restore.
    #[error("no instance {0:?} has been deregistered for being critical in the last 24 hours")]
    NoTombstone(String),
    /// An instance with this id has been registered again.
    #[error("a new instance {0:?} is registered; deregister it first to restore the old one")]
    Exists(String),
    /// The id of one of its checks now belongs to another instance.
    #[error(
        "the check {check:?} now belongs to the instance {instance:?}; deregister that instance \
         first to restore the old one"
    )]
    Taken {
        /// The id of the check.
        check: String,
        /// The other instance.
        instance: String,
    },
    /// The change could not be written to disk.
    #[error(transparent)]
    Unwritten(#[from] WriteError),
    /// A pushed result counts, but could not be written to disk.
    #[error(
        "the result has been taken, but could not be written to disk; a restart forgets it: {}",
        .0.cause()
    )]
    Forgettable(WriteError),
}

#[doc(hidden)]
impl From<Exceeded> for Refused {
    fn from(exceeded: Exceeded) -> Self {
        Self::Invalid(exceeded.to_string())
    }
}
