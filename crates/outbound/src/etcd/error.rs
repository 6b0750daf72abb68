//! Why a call failed, and whether it may have had an effect.

use std::error::Error as StdError;

use tonic::{Code, ConnectError, Status};

/// Why a call failed. Only after [`Error::Unknown`] can it have had an effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No member was reached, or none has a leader.
    #[error("etcd is unavailable: {0}")]
    Unavailable(String),
    /// A write was sent, and may have been applied or be applied later.
    #[error("etcd has not confirmed the write, which may have been applied: {0}")]
    Unknown(String),
    #[error("etcd has compacted the revision")]
    Compacted,
    #[error("etcd does not know the lease")]
    LeaseNotFound,
    /// Too many bytes or operations.
    #[error("too large for etcd: {0}")]
    TooLarge(String),
    #[error("etcd refuses: {0}")]
    Refused(String),
}

const NO_SPACE: &str = "database space exceeded";

impl Error {
    /// Whether etcd takes no more writes until an operator has made room.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Unknown(text) if text.contains(NO_SPACE))
    }
}

/// Why an attempt at one member failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// The member has not acted on the request.
    Unserved(String),
    /// The member wants a new login, and has not acted on the request.
    LoggedOut(String),
    /// The member may have acted on the request.
    Unconfirmed(String),
    /// Every member would say this.
    Final(Error),
}

impl Failure {
    /// The error of a call that changes nothing.
    pub(super) fn of_read(self) -> Error {
        match self {
            Self::Unserved(text) | Self::Unconfirmed(text) => Error::Unavailable(text),
            Self::LoggedOut(text) => Error::Refused(text),
            Self::Final(error) => error,
        }
    }
}

impl From<Status> for Failure {
    /// etcd's own client tells errors apart by their texts too: the codes are too coarse.
    fn from(status: Status) -> Self {
        let causes = || std::iter::successors(status.source(), |&error| error.source());
        if let Some(text) = causes().last().map(ToString::to_string) {
            let is_unsent = causes().any(<dyn StdError>::is::<ConnectError>);
            return if is_unsent { Self::Unserved(text) } else { Self::Unconfirmed(text) };
        }
        let text = status.message().trim_start_matches("etcdserver: ").to_owned();
        let says = |parts: &[&str]| parts.iter().any(|part| text.contains(part));
        if says(&["invalid auth token", "revision of auth store is old", "user name is empty"]) {
            Self::LoggedOut(text)
        } else if says(&["no leader", "too many requests", "proposal dropped", "for learner"]) {
            Self::Unserved(text)
        } else if says(&["has been compacted"]) {
            Self::Final(Error::Compacted)
        } else if says(&["lease not found"]) {
            Self::Final(Error::LeaseNotFound)
        } else if says(&["request is too large", "too many operations", "larger than max"]) {
            Self::Final(Error::TooLarge(text))
        } else if says(&[NO_SPACE]) {
            // etcd applies the write that crosses its quota.
            Self::Final(Error::Unknown(text))
        } else if REFUSALS.contains(&status.code()) {
            Self::Final(Error::Refused(text))
        } else {
            Self::Unconfirmed(text)
        }
    }
}

const REFUSALS: [Code; 6] = [
    Code::InvalidArgument,
    Code::FailedPrecondition,
    Code::OutOfRange,
    Code::PermissionDenied,
    Code::Unauthenticated,
    Code::Unimplemented,
];
