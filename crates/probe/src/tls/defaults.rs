//! The cryptography that all clients share.

use std::sync::{Arc, OnceLock};

use rustls::{
    CipherSuite,
    crypto::{CryptoProvider, GetRandomFailed, SecureRandom},
};

/// The cryptography provider shared by all clients.
pub(super) fn default_provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    Arc::clone(PROVIDER.get_or_init(|| {
        let mut provider = rustls::crypto::ring::default_provider();
        provider.cipher_suites.sort_by_key(|suite| !is_quick(suite.suite()));
        provider.secure_random = &ThreadRandom;
        super::algorithms::complete(&mut provider);
        #[cfg(target_arch = "x86_64")]
        super::x25519::speed_up(&mut provider);
        Arc::new(provider)
    }))
}

/// The random values of a `ClientHello`, without a system call for each: from the thread's cryptographic
/// generator, which the system seeds. Keys do not come from here.
#[derive(Debug)]
struct ThreadRandom;

impl SecureRandom for ThreadRandom {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        rand::fill(bytes);
        Ok(())
    }
}

/// Whether session keys are derived with SHA-256, which processors accelerate, rather than SHA-384:
/// a probe spends more time deriving keys than on anything else. Such suites are preferred if the
/// target leaves the choice to us.
const fn is_quick(suite: CipherSuite) -> bool {
    matches!(
        suite,
        CipherSuite::TLS13_AES_128_GCM_SHA256
            | CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
            | CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn random_values_are_not_repeated() {
        let [one, other] = [[0; 32]; 2].map(|mut bytes| {
            super::default_provider().secure_random.fill(&mut bytes).unwrap();
            bytes
        });
        assert_ne!(one, other);
    }
}
