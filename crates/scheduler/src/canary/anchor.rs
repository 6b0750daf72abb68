//! An anchor from the configuration: a URL prepared for probing.

use std::sync::Arc;

use rollcall_probe::{self as probe, Endpoint, PrepareError, Probe, Target, UrlError};

/// A target that should always answer while the network works.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
pub struct Anchor {
    probe: Arc<Probe>,
    endpoint: Endpoint,
}

/// An invalid anchor.
#[derive(Debug, thiserror::Error)]
pub enum AnchorError {
    /// The URL is not valid for probes.
    #[error(transparent)]
    Url(#[from] UrlError),
    /// The probe could not be prepared.
    #[error("{}", .0.with_causes())]
    Prepare(PrepareError),
}

impl Anchor {
    /// The endpoint that is probed.
    pub fn endpoint(&self) -> &Endpoint {
        self.probe.destination(&self.endpoint).unwrap_or(&self.endpoint)
    }

    /// The anchor as a probe's target.
    pub fn target(&self) -> Target {
        Target::new(Arc::clone(&self.probe), self.endpoint.clone())
    }
}

impl TryFrom<String> for Anchor {
    type Error = AnchorError;

    fn try_from(url: String) -> Result<Self, AnchorError> {
        let (spec, endpoint) = probe::parse_short(&url)?;
        let probe = Probe::new(&spec).map_err(AnchorError::Prepare)?;
        Ok(Self { probe: Arc::new(probe), endpoint })
    }
}
