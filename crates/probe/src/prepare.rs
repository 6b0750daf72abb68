//! Why a check cannot be prepared.

use rollcall_model::error::with_causes;

use super::{http, tls};

/// A check that cannot be prepared.
#[derive(Debug, thiserror::Error)]
pub enum PrepareError {
    /// Fields with values that are not allowed, alone or together.
    #[error("{0}")]
    Conflict(&'static str),
    /// A metadata entry cannot be sent.
    #[error("the metadata `{0}` cannot be sent")]
    Metadata(String),
    /// The credentials cannot be used.
    #[error(transparent)]
    Auth(#[from] http::AuthError),
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] tls::PrepareError),
}

impl PrepareError {
    /// The error and its causes, on one line.
    pub fn with_causes(&self) -> String {
        with_causes(self)
    }
}
