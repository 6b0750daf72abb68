//! What can go wrong.

/// An error of the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A setting is wrong, or a file that it names cannot be used.
    #[error("{0}")]
    Config(String),
    /// The registry has rejected the request or the token.
    #[error("{registry} refuses: {reason}")]
    Refused {
        /// Its URL.
        registry: String,
        /// What it answered.
        reason: String,
    },
    /// The registry does not answer, or cannot serve the request at the moment.
    #[error("{registry} is unavailable: {reason}")]
    Unavailable {
        /// Its URL.
        registry: String,
        /// What went wrong.
        reason: String,
    },
    /// No healthy instance of this service is known.
    #[error("no healthy instance of {0:?} is known")]
    NoInstance(String),
}

/// A message, followed by an error and its causes.
pub(crate) fn with_causes(text: &str, error: Option<&(dyn std::error::Error + 'static)>) -> String {
    let mut text = text.to_owned();
    for cause in std::iter::successors(error, |error| (*error).source()) {
        let cause = cause.to_string();
        if !text.ends_with(&cause) {
            text.extend([": ", cause.as_str()]);
        }
    }
    text
}
