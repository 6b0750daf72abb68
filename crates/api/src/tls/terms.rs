//! What a listener's handshakes are restricted to, beyond what the section `tls` can say.

use std::{collections::BTreeMap, fmt, sync::Arc};

use rustls::{
    SupportedProtocolVersion,
    crypto::{CryptoProvider, ring},
    pki_types::CertificateDer,
};

use super::names;

/// The default allows what is safe.
#[derive(Clone)]
pub struct Terms {
    /// Has the cipher suites and the curves.
    pub provider: Arc<CryptoProvider>,
    pub versions: Vec<&'static SupportedProtocolVersion>,
    /// PEM texts to use instead of files, by the settings that name those.
    pub inline: BTreeMap<&'static str, String>,
    /// If there are any, a client's certificate must have one of them as an alternative name.
    pub client_names: Vec<String>,
}

impl Terms {
    /// Whether a client with this verified certificate, or without any, may stay.
    pub(super) fn admit(&self, certificate: Option<&CertificateDer<'_>>) -> bool {
        let is_allowed = |name: &String| self.client_names.contains(name);
        self.client_names.is_empty()
            || certificate.and_then(names::alternative).is_some_and(|it| it.iter().any(is_allowed))
    }
}

impl Default for Terms {
    fn default() -> Self {
        Self {
            provider: Arc::new(ring::default_provider()),
            versions: rustls::DEFAULT_VERSIONS.to_vec(),
            inline: BTreeMap::new(),
            client_names: Vec::new(),
        }
    }
}

/// Omits the key.
impl fmt::Debug for Terms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Terms").field("versions", &self.versions).finish_non_exhaustive()
    }
}
